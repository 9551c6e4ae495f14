# PREPARE TRANSACTION after statements that concern many objects, or rows that are not replicated:
# GRANT ON ALL, default privileges, SET LOGGED, and schema changes of asynchronous tables.
#
# Set-up: max_prepared_transactions, which is the subject.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "max_prepared_transactions = 4\n")->found;
my ($n1, $n2) = $c->nodes;
my $natives = q(SELECT string_agg(gid || transaction, ' ' ORDER BY gid) FROM pg_prepared_xacts);

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub state_on { return ($c->try_sql(@_))[0]; }
sub on_all { $c->settle; return join ' ', map { $c->ask($_, $_[0]) } $c->nodes; }

sub prepares
{
	my ($sql, $what) = @_;

	is(($c->try_sql($n1, "BEGIN; $sql; PREPARE TRANSACTION 'p'"))[0], '', "prepared: $what");
	$c->ask($_, $natives) for $c->nodes;
}

# Sends the statement, and returns when the node has a process that waits for a lock of that table.
sub start_waiting
{
	my ($session, $sql, $node, $table) = @_;

	$session->query_until(qr/sent/, "\\echo sent\n$sql;\n");
	$c->wait_until('the statement waits', sub {
		$c->ask($node, "SELECT count(*) FROM pg_locks WHERE relation = '$table'::regclass AND NOT granted") });
}

sub finish { my $session = shift; $session->query('SELECT'); $session->quit; return $session->{stderr}; }

$c->ddl('CREATE ROLE reader; CREATE VIEW seen AS SELECT 1 AS one');

for my $writers ('all', 'one')
{
	my $decider = $writers eq 'all' ? $n2 : $n1;
	my $s = "of_$writers";
	my $readable = sub { on_all("SELECT has_table_privilege('reader', '$_[0]', 'SELECT')") };
	my $commit = sub { $c->try_sql($decider, q(COMMIT PREPARED 'p')); $c->settle };

	if ($writers eq 'one')
	{
		run($n1, q(SELECT quorum.set_writers('one')));
		run($c->writer, q(SELECT quorum.move_writer('n1'))) if $c->writer != $n1;
	}

	prepares("CREATE SCHEMA $s; CREATE TABLE $s.a (); GRANT SELECT ON ALL TABLES IN SCHEMA $s TO reader;
		ALTER DEFAULT PRIVILEGES IN SCHEMA $s GRANT SELECT ON TABLES TO reader; CREATE TABLE $s.b ()", "$writers: a new schema");
	is(state_on($decider, "SET lock_timeout = '1s'; CREATE TABLE beside_$s (); CREATE ROLE beside_$s"), '',
		"$writers: roles, and tables of other schemas, are created meanwhile");
	$commit->();
	is($readable->("$s.a") . ' ' . $readable->("$s.b"), 't t t t', "$writers: all members have its privileges");

	for ([ "REVOKE ALL ON ALL TABLES IN SCHEMA $s FROM reader", 'a' ],
		[ "ALTER DEFAULT PRIVILEGES IN SCHEMA $s REVOKE SELECT ON TABLES FROM reader", 'later' ])
	{
		my ($statement, $table) = @$_;

		prepares($statement, "$writers: $statement");

		# As on one server, the only writer creates a table with the default privileges that are committed.
		is(state_on($decider, "SET lock_timeout = '100ms'; CREATE TABLE $s.meanwhile ()"),
			$writers eq 'all' ? '40001' : $table eq 'a' ? '55P03' : '', "$writers: a new table in that schema");
		$commit->();
		run($n1, "CREATE TABLE IF NOT EXISTS $s.$table ()");
		is($readable->("$s.$table"), 'f f', "$writers: and takes effect for table $table");
	}

	$c->ddl("CREATE TYPE $s.mood AS ENUM (); CREATE COLLATION $s.plain FROM \"C\"");
	prepares("DROP TYPE IF EXISTS $s.mood, $s.missing", "$writers: DROP IF EXISTS of several types");
	like(state_on($decider, "SET lock_timeout = '100ms'; CREATE TYPE $s.missing AS ENUM ()"), qr/^(40001|55P03)$/,
		"$writers: the missing one cannot be created meanwhile");
	is(state_on($decider, "SET lock_timeout = '1s'; CREATE TYPE $s.other AS ENUM ()"), '', "$writers: another one can");
	$commit->();

	for my $statement ("DROP COLLATION IF EXISTS $s.plain, $s.missing", "SELECT quorum.add_schema('$s')",
		"SELECT quorum.remove_schema('$s')", 'SELECT quorum.add_database()', 'ALTER DEFAULT PRIVILEGES GRANT USAGE ON TYPES TO reader')
	{
		prepares($statement, "$writers: $statement");
		$commit->();
	}

	$c->ddl("CREATE UNLOGGED TABLE $s.loaded (id int)");
	run($n1, "INSERT INTO $s.loaded VALUES (1)");
	prepares("INSERT INTO $s.loaded VALUES (2); ALTER TABLE $s.loaded SET LOGGED", "$writers: SET LOGGED");
	$commit->();
	is(on_all("SELECT sum(id) FROM $s.loaded"), '3 3', "$writers: all members have the rows");

	# The merge of a change to $s.checked runs code, so it must not be overtaken by a schema change.
	$c->ddl("CREATE TABLE $s.loose (id int PRIMARY KEY); CREATE TABLE $s.checked (id int PRIMARY KEY CHECK (id > 0))");
	$c->ddl("SELECT quorum.add_table('$s.$_', asynchronous => true)") for 'loose', 'checked';
	prepares("ALTER TABLE $s.loose ADD v int DEFAULT 5", "$writers: ALTER of an asynchronous table");
	run($n2, "INSERT INTO $s.checked VALUES (1); SELECT quorum.wait_sent('1 s')");
	$commit->();
	run($n2, "INSERT INTO $s.loose VALUES (1)");
	$c->merged;
	is(on_all("SELECT l, c, (SELECT count(*) FROM quorum.differences) FROM $s.loose l, $s.checked c"), '(1,5)|(1)|0 (1,5)|(1)|0',
		"$writers: changes are merged behind it");
	$c->schemas_equal("$writers: the schemas are equal");
}
run($n1, q(SELECT quorum.set_writers('all')));

is(($c->try_sql($n1, 'BEGIN; CREATE UNLOGGED TABLE fresh (id int); INSERT INTO fresh VALUES (1); ALTER TABLE fresh SET LOGGED; COMMIT'))[2],
	'', 'no notice says that the rows of a new table stay here if SET LOGGED follows');
is(on_all('TABLE fresh'), '1 1', 'they reach all members');

# --- SET LOGGED, when its native transactions yield ---

$c->ddl('CREATE UNLOGGED TABLE staged (id int)');
run($n1, 'INSERT INTO staged VALUES (1)');
prepares('INSERT INTO staged VALUES (2); ALTER TABLE staged RENAME TO final; ALTER TABLE final SET LOGGED', 'a renamed table');

for my $node ($c->nodes)
{
	my $before = $c->ask($node, $natives);
	my $writer = $c->session($node);
	my $vacuum = $c->session($node);

	# The VACUUM FULL keeps the next PREPARE from its table, until all native transactions have yielded.
	start_waiting($writer, 'SET quorum.replay = off; INSERT INTO staged VALUES (100)', $node, 'staged');
	start_waiting($vacuum, 'VACUUM FULL quorum._prepared', $node, 'pg_quorum__prepared');
	run($node, q(BEGIN; INSERT INTO of_all.a DEFAULT VALUES; PREPARE TRANSACTION 'next'; COMMIT PREPARED 'next'));
	finish($vacuum);
	like(finish($writer), qr/40001.*"p" makes it a logged table/s, 'no row slips into the table on ' . $node->name);
	like($c->ask($node, $natives), qr/^(?!$before$)p\d+$/, 'the transaction is prepared again on ' . $node->name);
}
$c->try_sql($n2, q(COMMIT PREPARED 'p'));
is(on_all('SELECT sum(id) FROM final'), '3 3', 'both members commit it');

# --- SET LOGGED waits for the other members' transactions ---

$c->ddl('CREATE UNLOGGED TABLE busy (id int)');
run($n1, 'INSERT INTO busy VALUES (1)');
for ([ 'ALTER TABLE busy SET LOGGED', 'INSERT INTO busy VALUES (7)', qr/55000.*would destroy/s ],
	[ 'BEGIN; ALTER TABLE busy ADD v int; ALTER TABLE busy SET LOGGED; COMMIT', 'INSERT INTO busy VALUES (8)', qr/55000.*would destroy/s ],
	[ 'ALTER TABLE busy SET LOGGED', 'TRUNCATE busy', qr/^$/ ])
{
	my ($statement, $last, $outcome) = @$_;
	my ($reader, $migration) = map { $c->session($_) } $n2, $n1;

	$reader->query('BEGIN; TABLE busy');
	start_waiting($migration, $statement, $n2, 'busy');
	$c->wait_until('it has waited for longer than a trial does', sub {
		run($n2, q(SELECT count(*) FROM pg_locks WHERE NOT granted AND waitstart < now() - interval '1.2 s')) });
	$reader->query("$last; COMMIT");
	$reader->quit;
	like(finish($migration), $outcome, "$statement waits for a transaction that ends with $last");
}
is(on_all('TABLE busy'), '1 1', 'the table is replicated');

done_testing();
