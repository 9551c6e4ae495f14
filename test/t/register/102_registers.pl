# Paxos registers on three members: linearizable from anywhere, also without a leader,
# over crashes of acceptors and changes of the voters.
#
# Set-up: quorum.node_name, for a server that replaces a member.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3)->ready_made;
my ($one, $two, $three) = $c->nodes;

sub get { return $_[0]->safe_psql($db, "SELECT value, version FROM quorum.register_get('$_[1]')") }

# an acceptor that has not applied the first set of voters yet
$c->hold_apply($three, 'on');
is($one->safe_psql($db, q(SELECT max(quorum.register_set('first', '1')) FROM generate_series(1, 20))), 20, 'one acceptor lags');
$c->hold_apply($three, 'off');
$c->settle;

is(get($one, 'a'), '|0', 'never set');
is($two->safe_psql($db, q(SELECT quorum.register_set('a', '{"on": true}'))), '1', 'set on one member');
is(get($three, 'a'), '{"on": true}|1', 'and read on another at once');
is($three->safe_psql($db, q(SELECT * FROM quorum.register_cas('a', 0, '1'))), 'f|{"on": true}|1', 'compare and set: another version');
is($three->safe_psql($db, q(SELECT * FROM quorum.register_cas('a', 1, '2', op => 'x'))), 't|2|2', 'compare and set');
is($one->safe_psql($db, q(SELECT * FROM quorum.register_cas('a', 1, '2', op => 'x'))), 't|2|2', 'the same operation counts once');
$c->fails_with($one, "SELECT quorum.$_", '22023', qr/another value/, "its name is not for $_")
  for q(register_cas('a', 1, '3', op => 'x')), q(register_delete('a', op => 'x'));

# an operation that is repeated late gets its own answer, or an error
sub cas { return $two->safe_psql($db, "SELECT * FROM quorum.register_cas('late', $_[0], '$_[1]', op => '$_[2]')"); }
is(cas(0, 1, 'first'), 't|1|1', 'a named operation');
$one->safe_psql($db, q(SELECT quorum.register_set('late', to_jsonb(-i)) FROM generate_series(2, 70) i));
is(cas(0, 1, 'first'), 't|1|1', 'returns its own value and version after many other writes');
is(cas(1, 1, 'never'), 'f|-70|70', 'and another one is known not to have been applied');
$c->fails_with($two, q(SELECT quorum.register_cas('late', 0, '5', op => 'first')), '22023', qr/another value/, 'its name is not for another value');
$c->fails_with($two, q(SELECT quorum.register_cas('late', 1, '5', op => 'pg_1')), '40003', qr/too often/, 'an unnamed one is forgotten by then');
# as if 255 more had followed
my ($ops) = grep { length } map { $_->safe_psql($db, q(SELECT ops FROM quorum.register WHERE name = 'late' AND version = 70)) } $c->nodes;
my $ballot = $two->safe_psql($db, 'SELECT quorum.hlc_now()');
$_->safe_psql($db, qq(SELECT FROM quorum.register_config, quorum._register_accept('late', '$ballot', version, current_user, '0', 325,
	'$ops' || (SELECT jsonb_agg(jsonb_build_array(i, true, 'op' || i, i, NULL)) FROM generate_series(71, 325) i)))) for $c->nodes;
is(cas(0, 1, 'first'), 't|1|1', '256 named operations are remembered');
is(cas(325, 2, 'last'), 't|2|326', 'one more');
$c->fails_with($two, q(SELECT quorum.register_cas('late', 0, '1', op => 'first')), '40003', qr/"first".*unknown.*HINT/s, 'then the answer is an error');
is(cas(1, 1, 'never'), 'f|2|326', 'but not for versions that no forgotten operation has made');
is($two->safe_psql($db, q(SELECT quorum.register_delete('late', op => 'end'))), 't', 'it is deleted');
$_->safe_psql($db, q(SELECT quorum._register_forget('{late}', now() + interval '1 min'))) for $c->nodes;
is(cas(325, 2, 'last'), 't|2|326', 'its operations outlast the removal of deleted registers');

# as version 1.0 has left it: versions 5 to 20
$_->safe_psql($db, q(SET allow_system_table_mods = on; INSERT INTO quorum.register
	SELECT node_id, 'old', b, b, current_user, '0', 20,
		(SELECT jsonb_object_agg('op' || i, i) FROM generate_series(5, 20) i)
	FROM quorum.status, (VALUES ('2026-01-01'::timestamptz::quorum.hlc)) v(b))) for $c->nodes;
is($two->safe_psql($db, q(SELECT quorum.register_set('old', '1'); SELECT * FROM quorum.register_cas('old', 4, '7', op => 'op5'))),
	"21\nt|7|5", 'operations of version 1.0 are remembered');
$c->fails_with($two, q(SELECT quorum.register_cas('old', 3, '7', op => 'op4')), '40003', qr/too often/, 'and so is that it has forgotten some');

$c->fails_with($one, q(SELECT quorum.register_set('', '1')), '22023', qr/bytes/, 'a name is needed');
sub nested { return "SELECT quorum.register_set('deep', (repeat('[', $_[0]) || '1' || repeat(']', $_[0]))::jsonb)" }
is($one->safe_psql($db, nested(1000) . "; SELECT quorum.register_delete('deep')"), "1\nt", 'a deeply nested value');
$c->fails_with($one, nested(1001), '54000', qr/1000 levels/, 'none comes near the limit of the stack');

# increments from all members at the same time: none lost, none twice
$one->safe_psql($db, q(SELECT quorum.register_set('n', '0')));
my $add = q(DO $$ DECLARE r record; BEGIN
	FOR i IN 1 .. 20 LOOP
		LOOP
			r := quorum.register_get('n');
			EXIT WHEN (quorum.register_cas('n', r.version, to_jsonb(r.value::int + 1))).applied;
		END LOOP;
	END LOOP; END $$);
my @runs = map { IPC::Run::start([ 'psql', '-XqAt', '-d', $_->connstr($db), '-c', $add ], '>', \my $out, '2>', \my $err) } $c->nodes;
$_->finish for @runs;
is(get($one, 'n'), '60|61', 'sixty increments from three members');

# a register belongs to the role that made it, and nobody makes too many
$c->ddl('CREATE ROLE bob LOGIN; CREATE ROLE carol LOGIN');
my @bob = (extra_params => [ '-U', 'bob' ]);
is($two->safe_psql($db, q(SELECT quorum.register_set('bob', '1')), @bob), '1', 'anybody makes registers');
is(($c->try_sql($one, q(SELECT quorum.register_set('bob', '2')), extra_params => [ '-U', 'carol' ]))[0], '42501', "and changes nobody else's");
$c->ddl(q(SELECT quorum.grant_read('register', 'bob', 'carol')));
is($one->safe_psql($db, q(SELECT value FROM quorum.register_get('bob')),
	extra_params => [ '-U', 'carol' ]), '1', 'but reads those that are shared');
$one->safe_psql($db,
	q(SET allow_system_table_mods = on; INSERT INTO quorum.register (node_id, name, promised, owner)
	SELECT node_id, 'spam' || i, quorum.hlc_now(), 'bob' FROM quorum.status, generate_series(1, 1000) i));
is(($c->try_sql($one, q(SELECT quorum.register_set('one more', '1')), @bob))[0], '54000', 'there is a quota');
is(($c->try_sql($one, q(SELECT quorum.register_set('bob', to_jsonb(repeat('x', 100000)))), @bob))[0], '54000', 'for their size, too');
$one->safe_psql($db,
	q(SET allow_system_table_mods = on; DELETE FROM quorum.register WHERE name LIKE 'spam%'));
is($one->safe_psql($db, q(SELECT version FROM quorum.register_get('never'); SELECT count(*) FROM quorum.register WHERE name = 'never')), "0\n0",
	'reading one that there is not writes nothing');

sub as_role { return $one->safe_psql($db, "SET ROLE $_[0]; SELECT * FROM quorum.register_$_[1]") }
my ($create, $delete) = (q(cas('reused', 0, '1', op => 'create')), q(delete('reused', op => 'delete')));
is(as_role('bob', $create) . as_role('NONE', $create), 't|1|1t|1|1', 'whoever may change a register can repeat its operation');
is(as_role('bob', $delete) . as_role('carol', $delete), 'tf', "a deletion is not taken for another role's");
$c->fails_with($one, q(SET ROLE bob; SELECT quorum.register_delete('reused', op => 'create')), '22023', qr/another value/, 'nor is a write for a deletion');
is(as_role('carol', $create) . ' ' . get($two, 'reused'), 't|1|1 1|1', 'another role creates it anew under the same name of the operation');
is(as_role('carol', $delete) . ' ' . get($two, 'reused'), 't |0', 'and deletes it');
$c->ddl('ALTER ROLE carol RENAME TO carla');
is(as_role($_, $create) . ' ' . get($two, 'reused'), 't|1|1 |0', "it still counts once for $_") for qw(bob carla);

# whose it is does not depend on the caller's snapshot
for my $case ([ 'REASSIGN OWNED BY carla TO bob', '42501 1|1' ], [ 'DROP OWNED BY carla', ' 2|1' ])
{
	my ($statement, $outcome) = @$case;
	my $name = substr $statement, 0, 4;
	my $early = $c->session($one);

	as_role('carla', "set('$name', '1')");
	$early->query('SET ROLE carla; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$c->ddl($statement);
	is($c->state_of_error($early, "SELECT quorum.register_set('$name', '2')") . ' ' . get($two, $name), $outcome, "a snapshot from before $statement");
	$early->quit;
}

# kill -9 when the promise is on disk, and before its answer is heard: it is kept
my $older = $two->safe_psql($db, 'SELECT quorum.hlc_now()');
my $promise = q(FROM quorum.register_config, quorum.hlc_now() b, quorum._register_prepare('n', b, version, 'bob'));
my $promised = $two->safe_psql($db, "SELECT b $promise WHERE ok");
$c->kill9($two);
$c->restart($two);
is($two->safe_psql($db, q(SELECT promised FROM quorum.register WHERE name = 'n')), $promised, 'a promise outlives kill -9');
$c->settle;
is($two->safe_psql($db, "SELECT ok FROM quorum.register_config, quorum._register_accept('n', '$older', version, 'bob', '0', 99, '{}')"),
	'f', 'an older ballot is refused after it');
is(get($two, 'n'), '60|61', 'and the value is what it was');

# the leader dies: no election is waited for
my $leader = $c->wait_for_leader;
my ($near, $far) = $c->others($leader);
my $gap = '';
my $writer = IPC::Run::start([ 'psql', '-XqAt', '-d', $near->connstr($db), '-c', q(DO $$ DECLARE
		last timestamptz := clock_timestamp(); gap interval := '0';
	BEGIN
		FOR i IN 1 .. 600 LOOP
			PERFORM quorum.register_set('gap', to_jsonb(i));
			gap := greatest(gap, clock_timestamp() - last); last := clock_timestamp();
		END LOOP;
		PERFORM set_config('my.gap', (extract(epoch FROM gap) * 1000)::int::text, false);
	END $$; SHOW my.gap) ], '>', \$gap, '2>', \my $gap_err);
$c->wait_until('it writes', sub { ($c->ask($far, q(SELECT version FROM quorum.registers WHERE name = 'gap')) || 0) > 100 });
$c->kill9($leader);
is($near->safe_psql($db, q(SELECT quorum.register_set('n', '61'))), '62', 'written after the leader has died');
$writer->finish;
chomp $gap;
like($gap, qr/^\d+$/, 'writes went on') or diag($gap_err);
diag("registers while the leader is killed: longest gap between two writes $gap ms");
is(get($far, 'n'), '61|62', 'read on the other member');
$near->safe_psql($db, q(SELECT quorum.register_set('on two', '7')));
$c->kill9($far);
my ($state, undef, $err) = $c->try_sql($near, q(SELECT quorum.register_set('n', '0')));
is($state, '55000', 'no majority: nothing was changed') or diag($err);
$c->restart($leader, $far);
is(get($leader, 'n'), '61|62', 'the member that was away reads the new value');

# other voters: registers come along
$c->settle;
my $four = $c->add_node;
$c->restart($four);
$four->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$four->safe_psql($db, $c->join_sql($near));
my $config = 'SELECT cardinality(new_voters), old_voters = new_voters FROM quorum.register_config';
is($four->safe_psql($db, $config), '4|t', 'when the join returns, the new member counts as a voter of registers');
cmp_ok(scalar(grep { $_->safe_psql($db, q(SELECT value FROM quorum.registers WHERE name = 'on two')) eq '7' } $c->nodes), '>=', 3,
	'a majority of the four has what two had');
$near->safe_psql($db, sprintf q(SELECT quorum.remove_member('%s')), $leader->name);
$c->remove_node($leader);
$c->comes_to_be($four, $config, '3|t', 'a removed member does not');
is(get($four, 'a'), '2|2', 'values stay');

# a member is replaced, and another one dies at once
my $five = $c->add_node(name => 'replacement', conf => sprintf "quorum.node_name = '%s'\n", $far->name);
$c->kill9($far);
$c->remove_node($far);
$c->restart($five);
$five->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$five->safe_psql($db, $c->join_sql($near, replace => 1));
$c->kill9($four);
is($five->safe_psql($db, q(SELECT quorum.register_set('a', '3'))), 3, 'registers have followed the replacement');

# down to one member, without a pause
$near->safe_psql($db, join ';', map { sprintf q(SELECT quorum.remove_member('%s')), $_->name } $four, $far);
is(get($near, 'a'), '3|3', 'and two removals in a row');

done_testing();
