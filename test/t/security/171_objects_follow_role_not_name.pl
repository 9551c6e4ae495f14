# Sagas, idempotency keys, registers and leases belong to a role, not to its name.
#
# Set-up: replicate_ddl = off, for role statements that stay on one server.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3)->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

$c->ddl(q(CREATE ROLE ann LOGIN; CREATE ROLE heir LOGIN;
	CREATE TABLE effect (id serial PRIMARY KEY, what text, who name DEFAULT current_user); GRANT ALL ON effect, effect_id_seq TO PUBLIC;
	CREATE FUNCTION step(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $$ INSERT INTO public.effect (what) VALUES (ctx->>'saga') RETURNING ctx $$));

sub as { my ($role, $sql) = @_; return $n2->safe_psql($db, "SET ROLE $role; $sql"); }
sub keyed { return "SET quorum.idempotency_key = '$_[0]'; INSERT INTO effect (what) VALUES ('key'); SELECT quorum.transaction_was_duplicate()"; }

# A write returns when a majority has it; this one when the members have it that are asked below.
sub set_register
{
	my ($role, $name) = @_;

	$c->wait_until('n1 and n2 have the register', sub {
		my $version = as($role, "SELECT quorum.register_set('$name', '1')");
		!grep { $c->ask($_, "SELECT version FROM quorum.registers WHERE name = '$name'") ne $version } $n1, $n2 });
}

# One object of each kind, by that name. The saga waits before its second step. Returns the tokens of two locks.
sub make_objects
{
	my ($role, $name) = @_;
	my $lease = as($role, "SELECT quorum.lease_open('1 h', '$name')");

	as($role, qq(SELECT quorum.start_saga('$name', ARRAY[NULL, 'step']);) . keyed($name));
	set_register($role, $name);
	$c->wait_until('the saga waits', sub { $c->ask($n2, "SELECT next_try FROM quorum.sagas WHERE name = '$name'") eq 'infinity' });
	my @tokens = map { as($role, "SELECT quorum.advisory_lock('$name $_', '$lease'::uuid)") } 1, 2;
	$c->settle;
	return @tokens;
}

sub owners_are
{
	my ($name, $wanted, $what) = @_;

	$c->comes_to_be($_, qq(SELECT (SELECT owner FROM quorum.sagas WHERE name = '$name'), (SELECT role FROM quorum.idempotency WHERE key = '$name'),
		(SELECT owner FROM quorum.registers WHERE name = '$name'), (SELECT max(role) FROM quorum.lock_usage WHERE leases > 0)),
		join('|', ($wanted) x 4), "$what, on " . $_->name) for $n1, $n2;
}

sub unlock { my ($role, $key, $token) = @_; return ($c->try_sql($n2, "SET ROLE $role; SELECT quorum.advisory_unlock_token('$key', $token)"))[1]; }

# --- DROP ROLE ---

my @tokens = make_objects('ann', 'a');
my $all = qr/1 saga in.*1 idempotency key in.*1 register in.*1 lease in database postgres/s;
$c->fails_with($n1, 'DROP ROLE ann', '2BP01', $all, 'an owner cannot be dropped');
for my $sql ('DROP ROLE ann', 'ALTER ROLE ann RENAME TO bea')
{
	$c->fails_with($n1, "SET quorum.replicate_ddl = off; $sql", '2BP01', $all, "not on one server: $sql");
	like(($n1->psql('template1', "SET quorum.replicate_ddl = off; $sql"))[2], $all, "nor from another database: $sql");
}
is(($n1->psql('template1', 'SET quorum.replicate_ddl = off; CREATE ROLE here; ALTER ROLE here RENAME TO there; DROP ROLE there'))[2], '', 'a role without objects can');
$n1->safe_psql('template1', "SET quorum.replicate_ddl = off; CREATE ROLE unknown; ALTER DATABASE $db ALLOW_CONNECTIONS false");
like(($n1->psql('template1', 'SET quorum.replicate_ddl = off; DROP ROLE unknown'))[2],
	qr/ERROR: .*not currently accepting connections.*CONTEXT: +asking database "$db" what role "unknown" owns there/s,
	"unless the cluster's database cannot be asked");
$n1->safe_psql('template1', "SET quorum.replicate_ddl = off; ALTER DATABASE $db ALLOW_CONNECTIONS true; DROP ROLE unknown");

# --- RENAME ---

$c->ddl('BEGIN; ALTER ROLE ann RENAME TO bea; DROP OWNED BY bea; ROLLBACK');
owners_are('a', 'ann', 'ROLLBACK leaves everything');
$n3->stop;
$c->ddl('ALTER ROLE ann RENAME TO bea; CREATE ROLE ann LOGIN');
owners_are('a', 'bea', 'objects follow RENAME');
is(as('bea', keyed('a')), 't', 'its key is still used');
is(as('bea', q(SELECT quorum.register_set('a', '2') > 1)), 't', 'it writes its register');
is(unlock('ann', 'a 1', $tokens[0]), 'f', 'a new role of the old name releases no lock');
is(unlock('bea', 'a 1', $tokens[0]), 't', 'the renamed one does');
$c->fails_with($n2, q(SET ROLE ann; SELECT quorum.register_set('a', '3')), '42501', qr/belongs to role "bea"/, 'the new role writes no register');
is(as('ann', q(SELECT quorum.register_set('new', '1'); SELECT quorum.register_set('new', '2'))), "1\n2", 'but its own');
$c->comes_to_be($n2, q(SELECT owner FROM quorum.registers WHERE name = 'new'), 'ann', 'under its name');
$n3->start;
$c->settle;
$c->fails_with($n3, 'DROP ROLE ann', '2BP01', qr/1 register in/, 'a member that was down knows of registers that it lacks');
$c->pause($_) for $n1, $n2;
$c->fails_with($n3, 'SET quorum.replicate_ddl = off; DROP ROLE ann', '55000', qr/no majority/,
	'and does not take silence for none');
$c->resume($_) for $n1, $n2;
$c->settle;
is($n3->safe_psql($db, q(SET ROLE bea; SELECT quorum.register_set('a', '2') > 1)), 't', 'and whose they are');

# --- REASSIGN OWNED ---

as('heir', keyed('a'));
$c->ddl('REASSIGN OWNED BY bea TO heir; DROP ROLE bea');
owners_are('a', 'heir', 'objects are reassigned');
is(unlock('heir', 'a 2', $tokens[1]), 't', 'the heir releases a lock');
as('heir', q(SELECT quorum.finish_step('a', 1)));
$c->comes_to_be($n1, q(SELECT who FROM effect WHERE what = 'a'), 'heir', 'and the saga goes on as the heir');

# Before 16, every member of a role can become it.
if (QuorumCluster::major() >= 16)
{
	$c->ddl(q(CREATE ROLE boss LOGIN CREATEDB; CREATE ROLE clerk LOGIN; GRANT boss TO clerk WITH INHERIT TRUE, SET FALSE;
		SET ROLE clerk; SELECT quorum.start_saga('gift', '{NULL, step}')));
	$c->fails_with($n1, 'SET ROLE clerk; REASSIGN OWNED BY clerk TO boss', '42501', qr/SET ROLE/, 'no saga is given to a role that its giver cannot become');
	$c->ddl('GRANT boss TO clerk WITH SET TRUE; SET ROLE clerk; REASSIGN OWNED BY clerk TO boss');
	is($n2->safe_psql($db, q(SELECT owner FROM quorum.saga WHERE name = 'gift')), 'boss', 'with that right it is');

	my $seen = q(SET ROLE clerk; SELECT count(*) FROM quorum.saga WHERE name = 'gift');
	is($n1->safe_psql($db, $seen), 1, "a role's member sees its sagas");
	$c->ddl('GRANT boss, quorum_admin TO clerk WITH INHERIT FALSE, SET FALSE');
	is($n1->safe_psql($db, $seen), 0, 'but not by a membership that gives no rights');
}

# --- DROP OWNED ---

$c->fails_with($n1, 'SET ROLE heir; SELECT quorum.advisory_lock(1); DROP OWNED BY heir', '55006', qr/holds locks/,
	'a role gets no new quota beside the locks that it holds');
$c->fails_with($n1, "SET ROLE heir; BEGIN; DROP OWNED BY heir; SELECT quorum.$_", '55006', qr/Commit it first/,
	'nor by a statement that can be rolled back: ' . s/\(.*//r)
  for 'advisory_lock(2)', q(lease_open('1 s')), q(register_set('stray', '1'));

$c->ddl(q(CREATE ROLE greedy; SET ROLE greedy; SELECT quorum.register_set('g1', '1')));
my ($dropper, $holder) = map { $c->session($n1) } 1, 2;
$dropper->query_safe('SET ROLE greedy; BEGIN; DROP OWNED BY greedy');
$holder->query_safe('SET ROLE greedy; SELECT quorum.advisory_lock(3)');
$dropper->query_safe(q(COMMIT; SELECT quorum.register_set('g2', '1')));
$c->settle;
is($c->state_of_error($dropper, 'DROP OWNED BY greedy'), '55006', 'nor again and again, by locks that it takes meanwhile');
$holder->query_safe('SELECT quorum.advisory_unlock(3)');
$c->comes_to_be($n1, 'SET ROLE greedy; DROP OWNED BY greedy; SELECT 1', 1, 'until it has released them');
$_->quit for $dropper, $holder;

$c->ddl('DROP OWNED BY heir; DROP ROLE heir; CREATE ROLE heir LOGIN');
is($n2->safe_psql($db, q(SELECT * FROM quorum.register_get('a'))) =~ s/\|.*//r, '', 'a dropped register has no value');
owners_are('a', '', 'objects are dropped');
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.leases', 0, 'the lease is closed');
set_register('ann', 'a');
$c->comes_to_be($n2, q(SELECT owner FROM quorum.registers WHERE name = 'a'), 'ann', "the register's name is free");

# --- concurrent statements, and what 1.0 has left ---

my $session = $c->session($n2);
$session->query(q(SET ROLE heir; BEGIN; SELECT quorum.start_saga('late', '{step}')));
$c->ddl('DROP ROLE heir');
is($c->state_of_error($session, 'COMMIT'), '40001', 'a saga cannot be started while its role is dropped');
$session->query('RESET ROLE; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
as('ann', keyed('late'));
is($c->state_of_error($session, 'ALTER ROLE ann RENAME TO bea'), '40001', "RENAME does not miss what is newer than its snapshot");
$session->quit;

$c->ddl(q(BEGIN; SELECT quorum.start_saga('orphan', '{step}'); UPDATE quorum.saga SET owner = 'gone' WHERE name = 'orphan'; COMMIT;
	CREATE ROLE gone SUPERUSER LOGIN));
is($n2->safe_psql($db, q(SELECT owner, state FROM quorum.sagas WHERE name = 'orphan')), 'pg_dropped_role|running',
	"a dropped role's step does not run as a later superuser of that name");

# --- a server that joins ---

$c->ddl('ALTER ROLE ann RENAME TO cleo');
my $n4 = $c->add_node;
$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
is($n4->safe_psql($db, q(SET ROLE cleo; SELECT quorum.register_set('new', '3'))), 3, 'a new member knows whose a register is');

done_testing();
