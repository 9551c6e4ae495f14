# Registers, the text keys of locks and the values of elections are private until their owner shares
# them. The grants follow their roles, and survive a restart, a join and a dump.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE ROLE ann; CREATE ROLE bob LOGIN; CREATE ROLE cy; CREATE ROLE heir;
	CREATE ROLE team ROLE cy;
	CREATE ROLE deputy IN ROLE ann; CREATE ROLE steward IN ROLE quorum_admin;
	CREATE ROLE auditor IN ROLE pg_read_all_data; CREATE ROLE watcher IN ROLE pg_monitor;
	GRANT CREATE ON SCHEMA public TO bob));

sub as
{
	my ($role, $sql, $node) = @_;

	return ($node // $n2)->safe_psql($db, "SET ROLE $role; $sql");
}

sub change { $c->ddl("SET ROLE $_[0]; SELECT quorum.$_[1]"); }

sub session
{
	my $session = PlainSession->new($_[1] // $n1);

	$session->must("SET ROLE $_[0]");
	return $session;
}

# A register, a lock and an election of that name. Returns the lease.
sub make
{
	my ($role, $name) = @_;
	my $lease = as($role, q(SELECT quorum.lease_open('1 h')));

	as($role, qq(SELECT quorum.register_set('$name', '"plum"'),
		quorum.advisory_lock('$name', '$lease'::uuid),
		quorum.election_campaign('$name', 'plum', lease => '$lease')));
	$c->settle;
	return $lease;
}

sub share
{
	my ($role, $function, $arguments) = @_;

	change($role,
		"$function(kind, $arguments) FROM unnest('{register, lock, election}'::text[]) kind");
}

# Which of those three the role can read.
sub reads
{
	my ($role, $name, $node) = @_;
	my ($state, $value) =
	  $c->try_sql($node // $n2, "SET ROLE $role; SELECT value FROM quorum.register_get('$name')");

	return join ' ', $state eq '42501' || ($state eq '' && $value eq '') ? ()
	  : $value eq '"plum"' ? 'register' : "error $state",
	  split /\n/, as($role,
		qq(SELECT 'lock' FROM quorum.locks WHERE key_type = 'text' AND key = '$name' UNION ALL
		SELECT 'election' FROM quorum.election_leader('$name') WHERE value = 'plum'), $node);
}
my $ALL = 'register lock election';

# ---------- private by default ----------

make('ann', 'pear');
is(reads($_, 'pear'), $ALL, "$_ reads") for qw(ann deputy steward auditor);
is(reads($_, 'pear'), '', "$_ does not") for qw(bob watcher);
$c->fails_with($n1, q(SET ROLE bob; SELECT quorum.register_get('pear')), '42501',
	qr/belongs to role "ann".*HINT.*grant_read/s, 'the refusal says what to do');
is(as('bob', q(SELECT count(*), count(key) FROM quorum.locks; )
	  . q(SELECT token > 0 FROM quorum.election_leader('pear'))),
	"2|0\nt", 'others see that locks are held, and who leads');
is(as('bob',
		q(SELECT quorum.try_advisory_lock('pear'), quorum.election_campaign('pear', 'mine', '0'))),
	'|', 'and roles still exclude each other');
is(as('bob',
		q(SELECT quorum.advisory_xact_lock(17) > 0; SELECT * FROM quorum.register_get('none'))),
	"t\n|0", 'a register that does not exist is no secret');

my ($holder, $waiter, $bob) = (session('ann'), session('ann'), session('bob', $n2));

$holder->must(q(SELECT quorum.advisory_lock('pear 2'), quorum.advisory_lock('pear lost'),
	quorum.advisory_lock(4711)));
$waiter->post(q(SELECT quorum.advisory_lock('pear 2')));
$n1->safe_psql($db, q(SELECT quorum.break_lock('pear lost', 'pear was stuck')));
$c->comes_to_be($n2, 'SET ROLE ann; SELECT key FROM quorum.locks WHERE NOT granted', 'pear 2',
	'a role sees its waiters on other members');
$c->settle;
is(as('ann', 'SELECT key, reason FROM quorum.lock_history'), 'pear lost|pear was stuck',
	'and the locks that it has lost');
is(as('bob', q(SELECT key FROM quorum.locks WHERE key_type = 'bigint')), 4711,
	'numbers are shown, as in pg_locks');

# All that a role can read: the relations of both schemas, and the functions behind the views.
my @sources = split /\n/, as('bob', q(SELECT oid::regclass::text FROM pg_class
	WHERE relkind IN ('r', 'v') AND has_table_privilege(oid, 'SELECT')
		AND (relnamespace = 'quorum'::regnamespace
			OR relname ~ '^pg_(quorum_|stats$|stat_activity$|locks$)')));

$n1->safe_psql($db, 'ANALYZE quorum.register, quorum.lock_grant, quorum.election_value');
for my $node ($n1, $n2)
{
	my $reader = session('bob', $node);

	is(join(' ', grep { $reader->run("SELECT t::text FROM $_ t")->{rows} =~ /pear|plum/ }
		  @sources, map { "quorum.$_()" } qw(_locks _lock_history _cluster dumped_state)), '',
		'nothing else shows them on ' . $node->name);
}
$bob->must(q(CREATE FUNCTION pg_temp.tell(text) RETURNS boolean LANGUAGE plpgsql COST 0.0001
	AS 'BEGIN RAISE NOTICE ''%'', $1; RETURN true; END'));
unlike($bob->run('SELECT FROM quorum.registers WHERE pg_temp.tell(value::text)')->{notices},
	qr/plum/, "nor a function in the view's WHERE");
for my $call (q(register_get('pear')), q(register_cas('pear', 9, '1')),
	q(register_delete('pear', 9)), q(_may_read('ann', 'lock', 0, 'x')))
{
	my ($state, undef, $said) = $c->try_sql($n2,
		"SET debug_print_plan = on; SET client_min_messages = log; SELECT quorum.$call",
		extra_params => [ '-U', 'bob' ]);

	is($state, '42501', "$call is refused");

	# A plan has its constants as decimal bytes.
	ok($said =~ s/\s+/ /gr !~ /plum|112 108 117 109/, 'without the value in a message or a plan');
}
$bob->must(q(CREATE MATERIALIZED VIEW spy AS SELECT data::text FROM quorum.dumped_state()
	UNION ALL SELECT value FROM quorum.election_leader('pear')));
$c->settle;
$c->ddl('REFRESH MATERIALIZED VIEW spy');
unlike(as('bob', 'TABLE spy'), qr/plum/, "nor the role's view that a superuser refreshes");
$c->ddl('DROP MATERIALIZED VIEW spy');
$holder->must('SELECT quorum.advisory_unlock_all()');
$waiter->result($QuorumCluster::PATIENCE_S);
$waiter->must('SELECT quorum.advisory_unlock_all()');

# The last to wait is the victim. It has nothing to do with the key between the other two.
$bob->must(q(SELECT quorum.advisory_lock('of bob')));
$holder->must(q(SELECT quorum.advisory_lock('wanted')));
$waiter->must(q(SELECT quorum.advisory_lock('pear 3')));
$holder->post(q(SELECT quorum.advisory_lock('pear 3')));
$waiter->post(q(SELECT quorum.advisory_lock('of bob')));
$c->wait_until('both wait',
	sub { $c->ask($n2, 'SELECT count(queue_position) FROM quorum.locks') eq '2' });
my $deadlock = $bob->run(q(SELECT quorum.advisory_lock('wanted')));

is(join(', ', $deadlock->{state}, sort $deadlock->{error} =~ /lock ("[^"]*"|of another role)/g),
	'40P01, "of bob", "wanted", of another role',
	'a deadlock names only the keys that its victim knows');
$bob->must('SELECT quorum.advisory_unlock_all()');
for my $session ($waiter, $holder)
{
	$session->result($QuorumCluster::PATIENCE_S);
	$session->must('SELECT quorum.advisory_unlock_all()');
}

# ---------- sharing ----------

$c->fails_with($n1, "SET ROLE bob; SELECT quorum.$_->[0]", $_->[1], undef, "refused: $_->[0]")
  for [ q(grant_read('register', 'pear', 'bob')), '42501' ],
  [ q(grant_read('lock', '', 'bob', true, 'ann')), '42501' ],
  [ q(revoke_read('register', 'pear', 'cy')), '42501' ],
  [ q(grant_read('saga', 'x', 'cy')), '22023' ],
  [ q(grant_read('lock', '', 'cy')), '22023' ],
  [ q(grant_read('lock', repeat('x', 1025), 'cy')), '22023' ],
  [ q(grant_read('lock', NULL, 'cy')), '22004' ], [ q(grant_read('lock', 'x', 'nobody')), '42704' ],
  [ q(grant_read('lock', 'x', 'cy', owner => 'public')), '42704' ],
  [ q(grant_read('lock', g::text, 'cy') FROM generate_series(0, 1000) g), '54000' ];
share('bob', 'grant_read', q('', 'cy', prefix => true));
is(reads('cy', 'pear'), '', 'a role shares only its own');
share('bob', 'revoke_read', q('', 'cy', prefix => true));
$c->ddl(q(BEGIN; SET ROLE ann; SELECT quorum.grant_read('register', 'pear', 'bob'); ROLLBACK));
is(reads('bob', 'pear'), '', 'ROLLBACK undoes a grant');

change('steward', q(grant_read('register', 'pear', 'bob')));
is(reads('bob', 'pear'), 'register', "an administrator shares another role's register");
share('ann', 'grant_read', q('pear', 'bob'));
is(reads('bob', 'pear'), $ALL, 'the owner shares each kind');
is(as('bob', q(SELECT string_agg(key_type, ' ' ORDER BY key_type) FROM quorum.locks )
	  . q(WHERE key = 'pear'; SELECT name FROM quorum.registers)),
	"election text\npear", 'the views show them');
$c->fails_with($n2, q(SET ROLE bob; SELECT quorum.register_set('pear', '1')), '42501', undef,
	'a reader does not write');
is(as($_->[0], 'SELECT count(*) FROM quorum.read_grants'), $_->[1], "$_->[0] sees $_->[1] grants")
  for [ ann => 3 ], [ bob => 3 ], [ cy => 0 ];

$bob->must(q(BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT quorum.register_get('pear')));
share('ann', 'revoke_read', q('pear', 'bob'));
is(reads('bob', 'pear'), '', 'the owner takes it back');
is($bob->run(q(SELECT quorum.register_get('pear')))->{state}, '42501',
	'also from an open transaction');
$bob->must('ROLLBACK');
is(as('ann', q(SELECT quorum.revoke_read('lock', 'pear', 'bob')), $n1), 'f',
	'a second time there is nothing to revoke');
share('ann', 'grant_read', q('pear', 'public'));
is(reads('watcher', 'pear'), $ALL, 'public stands for all roles');
share('ann', 'revoke_read', q('pear', 'public'));

share('ann', 'grant_read', q('pear', 'bob'));
share('ann', 'grant_read', q('50%_/', 'team', prefix => true));
make('ann', $_) for '50%_/a', '50 x/a';
is(reads('cy', '50%_/a'), $ALL, 'a prefix covers what is made later, for the members of a role');
is(reads('cy', '50 x/a'), '', 'and is no pattern');

# ---------- what the grants survive ----------

sub still_shared
{
	my ($what, $bob, $node) = @_;

	is(join(', ', map { reads(@$_, $node) } [ $bob, 'pear' ], [ 'cy', '50%_/a' ], [ 'cy', 'pear' ]),
		"$ALL, $ALL, ", $what);
}

$n2->stop('immediate');
$c->restart($n2);
$c->wait_for_leader;
$c->settle;
still_shared('a restart', 'bob');

my $n3 = $c->add_node;

$n3->start;
$n3->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n3);
still_shared('a join', 'bob', $n3);
is(as($_->[0], 'SELECT key FROM quorum.lock_history', $n3), $_->[1],
	"the new member shows $_->[0] the right history")
  for [ ann => 'pear lost' ], [ cy => '' ];

my $dump = PostgreSQL::Test::Utils::tempdir . '/dump';

command_ok([ 'pg_dump', '-Fc', '-f', $dump, '-d', $n1->connstr($db) ], 'pg_dump');
is(join(' ', (run_command([ 'pg_dump', '-d', $n1->connstr($db), '-U', 'bob' ]))[0]
	  =~ /^register\t.*"name": "(.*?)"/mg),
	'pear', "a role's dump has the registers that it may read");

$c->ddl('ALTER ROLE ann RENAME TO anna; ALTER ROLE bob RENAME TO rob; CREATE ROLE ann;
	CREATE ROLE bob');
still_shared('a rename of both roles', 'rob');
is(reads($_, 'pear'), '', "a new role $_ reads nothing") for qw(ann bob);
make('anna', '50%_/b');
is(reads('cy', '50%_/b'), $ALL, 'the prefix goes on under the new name');
$c->fails_with($n1, 'DROP ROLE team', '2BP01', qr/grantee of 3 read grants/,
	'a grantee cannot be dropped');

make('heir', '50%_/own');
$c->ddl('REASSIGN OWNED BY anna TO heir; REASSIGN OWNED BY rob TO heir');
still_shared('REASSIGN OWNED', 'rob');
is(reads('cy', '50%_/own'), '', 'which shares nothing that the heir had before');
is(reads('anna', 'pear'), '', 'and the former owner reads no more');
$c->ddl('DROP OWNED BY anna; DROP ROLE anna');
still_shared('DROP OWNED of the former owner', 'rob');
$c->ddl('DROP OWNED BY rob');
is(reads('rob', 'pear'), '', 'DROP OWNED takes the rights of a grantee');
$c->ddl('DROP OWNED BY heir; DROP ROLE heir, rob, team');
is($c->ask($n3, 'SELECT count(*) FROM quorum.read_grants'), 0, 'and the grants of an owner');
$_->stop('immediate') for $c->nodes;

$c = QuorumCluster->new(nodes => 1, prefix => 'restored')->found;
$n1 = $n2 = $c->node(1);
$c->ddl('CREATE ROLE ann; CREATE ROLE bob; CREATE ROLE cy');
like((run_command([ 'pg_quorum', '-d', $n1->connstr($db), 'restore', $dump ]))[1],
	qr/WARNING.*role "team" does not exist/, 'a restore names the roles that it lacks');
is(join(', ', map { reads($_, 'pear') } qw(ann bob cy)), 'register, register, ',
	'a restored register has its readers');
make('ann', 'pear');
is(reads('bob', 'pear'), $ALL, 'and so have the lock and the election');

# The history keeps 16,384 rows.
for my $round (1, 2)
{
	$n1->safe_psql($db, q(SET quorum.lock_max_hold = '1ms';
		SELECT FROM generate_series(1, 9) i,
			quorum.advisory_lock_many(ARRAY(SELECT i || '/' || g FROM generate_series(1, 1000) g));
		DO 'BEGIN WHILE EXISTS (SELECT FROM quorum.locks WHERE key ~ ''/'') '
			'LOOP PERFORM pg_sleep(0.1); END LOOP; END'));
}
is($c->ask($n1, 'SELECT count(*), count(key), count(role_hash) FROM quorum.lock_loss
		FULL JOIN quorum._lock_loser l(index, n, role_hash) USING (index, n)'),
	'16384|16384|16384', 'the holders of lost locks are forgotten with their history');

done_testing();
