# The limits of doc/reference/sizes.md: the largest value passes, and the next one is refused.
# And sizes that are no limits, although the code counts up to them.
#
#	LARGE=1		with the cases that take minutes (make check-limits)
#
# Set-up: max_locks_per_transaction, for thousands of tables in one statement.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $large = $ENV{LARGE};
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => $large ? "max_locks_per_transaction = 512\n" : '');
my ($n1, $n2) = $c->nodes;

$c->found;
$c->ddl('CREATE TABLE t (n int); CREATE TABLE other (n int)');

# --- refusals: what, limit, SQLSTATE, statement ---

for (
	[ 'bytes of a lock key', 1024, '22023', q(SELECT quorum.advisory_xact_lock(repeat('x', %d))) ],
	[ 'keys in one call', 1024, '54000', q(SELECT quorum.advisory_lock_many(array_agg(g::text)) FROM generate_series(1, %d) g) ],
	[ 'days to wait for a lock', 366, '22023', q(SELECT quorum.try_advisory_xact_lock('a', '%d days')) ],
	[ 'bytes of the name of a lease', 63, '22023', q(SELECT quorum.lease_close(quorum.lease_open('1 min', repeat('x', %d)))) ],
	[ 'bytes of the value of a candidate', 8192, '54000', q(SELECT quorum.election_campaign('e', repeat('x', %d))) ],
	[ 'bytes of the name of a register', 1024, '22023', q(SELECT quorum.register_set(repeat('x', %d), '1')) ],
	[ 'bytes of the value of a register', 65536, '54000', q(SELECT quorum.register_set('r', to_jsonb(repeat('x', %d - 2)))) ],
	[ 'bytes of an idempotency key', 255, '22023',
		q(SELECT set_config('quorum.idempotency_key', repeat('x', %d), false); INSERT INTO t VALUES (1)) ],
	[ 'bytes of the name of a Lamport counter', 63, '42622', q(SELECT quorum.lamport_tick(repeat('x', %d))) ],
	[ 'bytes of a name in a vclock', 255, '22P02', q(SELECT ('{' || repeat('x', %d) || ':1}')::quorum.vclock) ],
	[ 'nodes in a vclock', 65535, '54000',
		q(SELECT ('{' || string_agg('n' || g || ':1', ',') || '}')::quorum.vclock IS NULL FROM generate_series(1, %d) g) ])
{
	my ($what, $limit, $sqlstate, $sql) = @$_;

	is_deeply([ map { ($c->try_sql($n2, sprintf $sql, $_))[0] } $limit, $limit + 1 ], [ '', $sqlstate ], "$limit $what");
}

$c->ddl('CREATE ROLE counting');
is_deeply([ map { ($c->try_sql($n2, "SET ROLE counting; SELECT count(quorum.lamport_tick('c' || g)) FROM generate_series(1, $_) g"))[0] } 128, 129 ],
	[ '', '54000' ], '128 Lamport counters of a role');

# --- large rows ---

$c->ddl(q(CREATE TABLE tall (a text, b text);
	CREATE TABLE loose (id int PRIMARY KEY, a text); SELECT quorum.add_table('loose', asynchronous => true)));
$c->fails_with($n2, q(INSERT INTO loose VALUES (1, repeat('x', 128 << 20))), '54000', qr/too large/, 'an asynchronous row of 128 MB');
if ($large)
{
	is(($c->try_sql($n2, q(INSERT INTO loose VALUES (1, repeat('x', 127 << 20))), timeout => 600))[0], '', 'one of 127 MB');
	$c->fails_with($n2, q(INSERT INTO tall SELECT s, s FROM repeat('x', 513 << 20) s), '54000', undef, 'a row of more than 1 GB');
	is(($c->try_sql($n2, q(INSERT INTO tall SELECT s, s FROM repeat('x', 500 << 20) s), timeout => 600))[0], '', 'one of 1000 MB');
	$c->merged;
	$c->settle;
	is($c->ask($n1, 'SELECT octet_length(b) >> 20, (SELECT octet_length(a) >> 20 FROM loose) FROM tall'), '500|127', 'both arrive');
}

# --- PostgreSQL's own limits ---

$c->ddl('CREATE TABLE widest (' . join('', map { "c$_ int2 DEFAULT $_, " } 1 .. 1600) . 'PRIMARY KEY (' . join(', ', map { "c$_" } 1 .. 32) . '));
	INSERT INTO widest (c32) VALUES (1), (2)');
$n2->safe_psql($db, 'UPDATE widest SET c32 = 3, c1600 = 0 WHERE c32 = 1; DELETE FROM widest WHERE c32 = 2');
$c->settle;
is($c->ask($n1, 'SELECT c32, c1599, c1600 FROM widest'), '3|1599|0', '1600 columns, 32 of them in the key');

# --- more sequences than a member keeps blocks for ---

if ($large)
{
	$n1->safe_psql($db, q(DO $$ BEGIN FOR i IN 1 .. 4200 LOOP EXECUTE format('CREATE SEQUENCE s%s', i);
		IF i % 200 = 0 THEN COMMIT; END IF; END LOOP; END $$), timeout => 600);
	$c->settle;
	my %drawn;
	$drawn{$_}++ for map { split /\n/, $_->safe_psql($db, q(SELECT g, nextval('s' || g) FROM generate_series(1, 4200) g), timeout => 600) } $n1, $n1, $n2;
	is(scalar keys %drawn, 3 * 4200, '4200 sequences in use give no value twice');
}

# --- many tables ---

my $tables = $large ? 4100 : 70;
my $all = join ', ', map { "m$_" } 1 .. $tables;

$n1->safe_psql($db, "DO \$\$ BEGIN FOR i IN 1 .. $tables LOOP EXECUTE format('CREATE TABLE m%s (n int)', i);
	IF i % 200 = 0 THEN COMMIT; END IF; END LOOP; END \$\$");
$c->ddl("ALTER TABLE m1 ADD PRIMARY KEY (n); ALTER TABLE m$tables ADD FOREIGN KEY (n) REFERENCES m1;
	INSERT INTO m1 VALUES (1); INSERT INTO m$tables VALUES (1)");

for my $node ($n1, $n2)
{
	is(($c->try_sql($node, "TRUNCATE $all", timeout => 600))[0], '', "one TRUNCATE of $tables tables, on " . $node->name);
	$c->settle;
	is($c->ask($_, "SELECT count(*) FROM (TABLE m1 UNION ALL TABLE m$tables) m"), '0', 'empties them on ' . $_->name) for $c->nodes;
	$c->ddl("INSERT INTO m1 VALUES (1); INSERT INTO m$tables VALUES (1)");
}

my $migration = $c->session($n1);
$migration->query_safe(join '', 'BEGIN;', map { "ALTER TABLE m$_ ADD v int;" } 1 .. 69);
$c->settle;
my $writer = IPC::Run::start([ 'psql', '-Xq', '-d', $n2->connstr($db), '-c', 'INSERT INTO m69 VALUES (1)' ], '2>', \my $errors);
$c->comes_to_be($n2, 'SELECT wait_event FROM quorum.waits', 'QuorumDdlLock', 'a writer waits for the last table of a long migration');
is($c->error_of($migration, 'COMMIT'), '', 'which therefore commits');
$migration->quit;
$writer->finish;
is($errors, '', 'and so does the writer');

# --- more open schema changes than a member has DDL locks for ---

my $waiting = PostgreSQL::Test::Utils::tempdir() . '/alter.sql';
append_to_file($waiting, q(\set table :client_id + 1
	BEGIN;
	ALTER TABLE m:table ADD w int;
	SELECT wait_point('altered');
	COMMIT;
));
$c->declare_wait_point;
$c->hold_at($n1, 'altered');
my $changes = IPC::Run::start([ qw(pgbench -n -c 65 -t 1 -f), $waiting, $n1->connstr($db) ], '>&', \my $report);
$c->comes_to_be($n1, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'SELECT wait_point'), '65', '65 schema changes are open');
$c->release_at($n1, 'altered');
$changes->finish;
$c->settle;
is($c->ask($n2, q(SELECT count(*) FROM pg_attribute WHERE attname = 'w')), '65', 'and all commit') or diag $report;

# --- a long backlog behind an entry that cannot be applied ---

$n2->safe_psql($db, q(ALTER SYSTEM SET quorum.debug_apply_fails = 't'; SELECT pg_reload_conf()));
my $stopped = $c->wait_until('n2 stops', sub {
	$c->ask($n1, 'INSERT INTO t VALUES (2)');
	return $c->ask($n2, 'SELECT max(stopped_index) FROM quorum.members');
});
my $entries = $large ? 20000 : 8300;
command_ok([ qw(pgbench -n -c 10 -t), $entries / 10, '-f', do {
	my $script = PostgreSQL::Test::Utils::tempdir() . '/insert.sql';
	append_to_file($script, 'INSERT INTO other VALUES (1)');
	$script;
}, $n1->connstr($db) ], "$entries entries follow one that n2 cannot apply");
$c->comes_to_be($n2, "SELECT commit_index - applied_index >= $entries FROM quorum.status", 't', 'n2 has them');
is(($c->try_sql($n2, "SELECT quorum.skip_entry($stopped, 'a test')", timeout => 120))[0], '', 'quorum.skip_entry() gets through');
$n2->safe_psql($db, 'ALTER SYSTEM RESET quorum.debug_apply_fails; SELECT pg_reload_conf()');
$c->settle;
$c->tables_equal('other', 'and n2 catches up');

# --- locks from before the 65536 entries that a starting member reads again ---

if ($large)
{
	my $lease = $n1->safe_psql($db, q(SELECT quorum.lease_open('1 h')));
	my $token = $n1->safe_psql($db, "SELECT quorum.advisory_lock('released', '$lease'::uuid)");
	my $script = PostgreSQL::Test::Utils::tempdir() . '/insert.sql';

	$c->settle;
	$n1->safe_psql($db, 'ALTER SYSTEM SET quorum.flow_control_lag = 0; SELECT pg_reload_conf()');
	$n2->safe_psql($db, 'ALTER SYSTEM SET quorum.debug_apply_hold = on');
	$n2->restart;
	$c->wait_for_leader;
	$n1->safe_psql($db, "SELECT quorum.advisory_unlock_token('released', $token); SELECT quorum.advisory_lock('held', '$lease'::uuid)");
	append_to_file($script, 'INSERT INTO other VALUES (1)');
	command_ok([ qw(pgbench -n -M prepared -c 50 -t 1400 -f), $script, $n1->connstr($db) ], '70000 entries follow a lock that n2 has not applied');
	$n2->restart;
	$c->comes_to_be($n2, 'SELECT commit_index - applied_index > 70000 FROM quorum.status', 't', 'n2 starts with all of them to apply');
	$n2->safe_psql($db, 'ALTER SYSTEM RESET quorum.debug_apply_hold; SELECT pg_reload_conf()');
	$c->wait_until('n2 catches up', sub { $c->ask($n2, 'SELECT commit_index = applied_index FROM quorum.status') eq 't' }, 600);
	$c->wait_until('n2 leads', sub { $c->try_sql($n1, q(SELECT quorum.transfer_leadership('n2'))); $c->wait_for_leader->name eq 'n2' });
	is($n1->safe_psql($db, q(SELECT quorum.try_advisory_lock('held') IS NULL, quorum.try_advisory_lock('released') IS NULL)), 't|f',
		'as the leader it knows which locks are held');
}

done_testing();
