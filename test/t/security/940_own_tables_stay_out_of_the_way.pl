# Scripts that go through all tables do not find the extension's. A client that names one cannot
# change it, and a member whose table differs all the same is noticed and repaired.
#
# Set-up: quorum.auto_repair_delay and quorum.schema_check_interval, so that a repair is
# due quickly.
# Set-up: replicate_ddl = off, since the refusal must not depend on it.
use strict;
use warnings;

use IPC::Run;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(
	conf => "quorum.auto_repair_delay = 1\nquorum.schema_check_interval = 1\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $NOT_SYSTEM = q(NOT IN ('pg_catalog', 'information_schema'));
my %lists = (
	pg_tables => "SELECT format('%I.%I', schemaname, tablename) FROM pg_tables "
	  . "WHERE schemaname $NOT_SYSTEM",
	information_schema => "SELECT format('%I.%I', table_schema, table_name)
		FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND table_schema $NOT_SYSTEM",
	pg_class => "SELECT oid::regclass::text FROM pg_class "
	  . "WHERE relkind IN ('r', 'p', 'S') AND relnamespace::regnamespace::text $NOT_SYSTEM",
	pg_stat_user_tables => 'SELECT relid::regclass::text FROM pg_stat_user_tables');

# --- lists of tables ---

is($n1->safe_psql($db, $lists{$_}), '', "a new database has no tables in $_") for sort keys %lists;
is($n1->safe_psql($db, q(SELECT relname FROM pg_class
	WHERE oid >= 16384 AND relnamespace = 'pg_catalog'::regnamespace AND relname !~ '^pg_quorum_'
	UNION ALL SELECT typname FROM pg_type WHERE oid >= 16384
		AND typnamespace = 'pg_catalog'::regnamespace AND typname !~ '^_*pg_quorum_')),
	'', "no name in pg_catalog can hide a user's");

$c->ddl('CREATE TABLE saga (id int PRIMARY KEY); CREATE ROLE app;
	CREATE PUBLICATION everything FOR ALL TABLES');
is($n1->safe_psql($db, 'SELECT tablename FROM pg_publication_tables'), 'saga',
	'a publication of all tables has none of ours');
$c->ddl('DROP PUBLICATION everything');
for my $list (sort keys %lists)
{
	for my $form ('TRUNCATE %s CASCADE', 'DELETE FROM %s')
	{
		$c->ddl("INSERT INTO saga VALUES (1);
			DO \$\$ DECLARE t text; BEGIN FOR t IN $lists{$list} "
			  . "LOOP EXECUTE format('$form', t); END LOOP; END \$\$");
	}
}
$c->ddl('INSERT INTO saga VALUES (2)');
is($n3->safe_psql($db, 'TABLE saga'), 2, 'replication goes on after loops that empty all tables');

# --- statements that name our tables ---

my $admin = PlainSession->new($n1);
my @tables = split /\n/, $n1->safe_psql($db,
	q(SELECT name FROM quorum._own_table WHERE name !~ '^(saga|idempotency$|dump$)'));

sub not_refused
{
	return join "\n", grep {
		my $r = $admin->run($_);
		$r->{state} ne '42501' || $r->{error} !~ /system table of pg_quorum/
	} @_;
}

cmp_ok(scalar @tables, '>', 60, 'the tables are found');
is(not_refused(map { ("DELETE FROM $_", "TRUNCATE $_ CASCADE", "INSERT INTO $_ TABLE $_") }
	  map { ("quorum.$_", "pg_quorum_$_") } @tables),
	'', 'a superuser changes none of them');

$admin->must(q(CREATE TEMP VIEW v AS TABLE quorum._version;
	CREATE TEMP TABLE child (version text NOT NULL);
	CREATE FUNCTION pg_temp.nothing() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN RETURN NULL; END'));
my @statements = (
	'DELETE FROM v',
	'MERGE INTO pg_quorum__version USING (SELECT) s ON true WHEN MATCHED THEN DELETE',
	'DROP INDEX pg_quorum_saga_due', 'ALTER INDEX pg_quorum_saga_due RENAME TO x',
	'DROP POLICY steer ON pg_quorum_saga',
	'ALTER TABLE pg_quorum__version OWNER TO app', 'DROP TABLE pg_quorum__version CASCADE',
	'ALTER TABLE quorum.saga DISABLE TRIGGER ALL, ADD x int',
	'CREATE OR REPLACE VIEW quorum._version AS SELECT text \'1.0\' AS version',
	'ALTER EXTENSION pg_quorum DROP VIEW quorum._version',
	'CREATE TABLE refers (id int REFERENCES pg_quorum_replicated_table)',
	q{SELECT quorum.execute_ddl('ALTER TABLE quorum._version ADD x int')}, map {
		(   "UPDATE $_ SET version = '1.0'", "WITH d AS (DELETE FROM $_) SELECT",
			"COPY $_ FROM '/dev/null'", "DO 'BEGIN DELETE FROM $_; END'",
			"ALTER TABLE $_ ADD x int", "ALTER TABLE $_ RENAME TO x",
			"ALTER TABLE $_ SET SCHEMA public",
			"CREATE UNIQUE INDEX ON $_ (version)", "CREATE POLICY p ON $_ USING (false)",
			"CREATE TRIGGER t BEFORE INSERT ON $_ FOR EACH ROW EXECUTE FUNCTION pg_temp.nothing()",
			"CREATE RULE r AS ON INSERT TO $_ DO INSTEAD NOTHING",
			"CREATE TABLE heir () INHERITS ($_)", "ALTER TABLE child INHERIT $_")
	} qw(quorum._version pg_quorum__version));

for my $setting ('RESET ALL', 'SET session_replication_role = replica',
	'SET quorum.replicate_ddl = off')
{
	$admin->must($setting);
	is(not_refused(@statements), '', "nor in any other way, after $setting");
}
$admin->must('RESET ALL');
$c->fails_with($n1, 'DELETE FROM quorum.replicated_table', '42501', qr/DETAIL.*HINT/s,
	'the error explains itself');

# What a loop over the catalogs would run is skipped (952_loops_over_the_catalogs.pl).
like($admin->run($_)->{notices}, qr/belongs to pg_quorum, skipping/, "skipped: $_")
  for 'DROP TRIGGER "!pg_quorum_capture" ON pg_quorum_saga',
  'ALTER TABLE quorum.saga DISABLE TRIGGER ALL', 'DROP TABLE quorum._version CASCADE',
  'ALTER TABLE quorum._version OWNER TO app',
  'SET search_path = quorum; DROP FUNCTION capture CASCADE; RESET ALL',
  'ALTER OPERATOR FAMILY quorum.hlc_ops USING btree OWNER TO app',
  'REVOKE ALL ON FUNCTION quorum.join_token FROM quorum_admin';
is($admin->run($_)->{state}, '42501', "refused: $_")
  for 'ALTER SCHEMA quorum RENAME TO x', 'ALTER FUNCTION quorum.capture SET SCHEMA public',
  'ALTER VIEW quorum.health RENAME TO x',
  'ALTER VIEW quorum.status SET (security_invoker = true)', 'ALTER TYPE quorum.hlc RENAME TO x';
is($admin->run('GRANT ALL ON saga, quorum.lock_grant TO app')->{state}, '0A000',
	'a list of relations with one of ours is refused');

# Our function calls the step, but the step is the user's.
$c->ddl(q(CREATE FUNCTION wipe(jsonb) RETURNS jsonb LANGUAGE plpgsql
	AS 'BEGIN DELETE FROM quorum._version; RETURN $1; END';
	SELECT quorum.start_saga('wipe', '{wipe}')));
$c->comes_to_be($n1, q(SELECT error ~ 'system table of pg_quorum' FROM quorum.saga), 't',
	'nor by the step of a saga');

# --- what still works on the documented names ---

is($admin->run($_)->{error}, '', "allowed: $_")
  for q(COPY quorum.replicated_table TO '/dev/null'),
  'SELECT FROM quorum._version FOR UPDATE', 'DELETE FROM quorum.saga',
  'TRUNCATE quorum.saga CASCADE', 'DELETE FROM quorum.idempotency', 'REINDEX TABLE quorum.saga';
$n1->safe_psql($db, 'VACUUM ANALYZE quorum.saga');
$c->comes_to_be($n1,
	q(SELECT vacuum_count FROM pg_stat_all_tables WHERE relname = 'pg_quorum_saga'), 1,
	'VACUUM reaches the table');

my $READS = q(SELECT has_table_privilege('app', 'quorum.lock_loss', 'SELECT'), )
  . q(has_table_privilege('app', 'pg_quorum_lock_loss', 'SELECT'));
for my $target ('quorum.lock_loss', 'ALL TABLES IN SCHEMA quorum')
{
	$c->ddl("GRANT SELECT ON $target TO app");
	is($n2->safe_psql($db, $READS), 't|t', "GRANT ON $target reaches the table");
	$c->ddl("REVOKE SELECT ON $target FROM app");
	is($n2->safe_psql($db, $READS), 'f|f', 'and so does REVOKE');
}

# On one server, neither of these grants shows the password of a user mapping.
$c->ddl('CREATE FOREIGN DATA WRAPPER far; CREATE SERVER far FOREIGN DATA WRAPPER far');
$c->ddl(q(CREATE USER MAPPING FOR CURRENT_USER SERVER far OPTIONS (password 'planted')));
my $LOGGED = q(SELECT count(*) FROM quorum._schema_log WHERE position('planted' IN statements) > 0);
is($n1->safe_psql($db, $LOGGED), 1, 'the log of schema statements has a password');
is($n1->safe_psql($db, "BEGIN; GRANT $_ TO app; SET LOCAL ROLE app; $LOGGED; ROLLBACK"), 0,
	"which GRANT $_ does not show")
  for 'SELECT ON ALL TABLES IN SCHEMA quorum', 'pg_read_all_data';

# --- a table that differs ---

my $DIFFERENCES = q(SELECT string_agg(table_name || ' ' || node_name, ', ' ORDER BY 1) )
  . q(FROM quorum.verify() WHERE NOT same);
my $leader = $c->wait_for_leader;
my ($damaged) = $c->others($leader);
my $name = $damaged->name;

$leader->safe_psql($db, q(SELECT quorum.advisory_lock('held', quorum.lease_open('10 min'))));
$c->settle;
is($leader->safe_psql($db, $DIFFERENCES), '', 'the members agree');

# Each member is at another entry, except in the rounds that compare them at one log index.
my $script = "$PostgreSQL::Test::Utils::tmp_check/locks.sql";
append_to_file($script, q(SELECT quorum.lease_close(l) FROM quorum.lease_open('1 min') l,
	quorum.advisory_lock('k' || :client_id, l);
	SELECT quorum.advisory_xact_lock(1);));
my $load = IPC::Run::start(
	[ 'pgbench', '-n', '-c4', '-T600', '-f', $script, $leader->connstr($db) ], '>&', \my $output);
is(join('', map { $leader->safe_psql($db,
		'SELECT * FROM quorum._compare_schemas() WHERE object IS NOT NULL') } 1 .. 10),
	'', 'also while locks come and go');
$load->kill_kill;

sub set_repair
{
	$_->safe_psql($db, "ALTER SYSTEM SET quorum.auto_repair = $_[0]; SELECT pg_reload_conf()")
	  for $c->nodes;
}

set_repair('off');
$damaged->safe_psql($db, 'SET allow_system_table_mods = on; DELETE FROM quorum.lock_grant;
	DELETE FROM quorum.replicated_database;
	DELETE FROM quorum.replicated_table');
$c->comes_to_be($_,
	q(SELECT count(*) > 0 FROM quorum.health WHERE state <> 'ok' AND check_name ~ 'schema'), 't',
	'health on ' . $_->name . ' reports tables that differ') for $leader, $damaged;
like($leader->safe_psql($db, $DIFFERENCES), qr/table quorum\.$_ $name/, "verify() names $_")
  for qw(lock_grant replicated_database replicated_table);
set_repair('on');
$c->comes_to_be($leader,
	"SELECT outcome FROM quorum.repairs WHERE node_name = '$name' AND method = 'rebuild'",
	'repaired', 'the member repairs itself');
$c->ddl('INSERT INTO saga VALUES (3)');
$c->tables_equal([qw(saga quorum.lock_grant quorum.replicated_database)],
	'and has the rows of the others again');

done_testing();
