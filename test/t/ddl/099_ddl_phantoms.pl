# Other members run a statement at its place in the log. If a transaction that committed first
# would give it another effect there than it had at its origin, it is refused.
use strict;
use warnings;

use MemberDiff;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($n1, $n2) = $c->nodes;

$c->found;
$n1->safe_psql($db, 'CREATE ROLE app; CREATE ROLE admin SUPERUSER');
my $diff = MemberDiff->new($c);
my $session = $c->session($n2);

my $path = 'SET LOCAL search_path = "My tenant", public';
my $tenant = 'SET search_path = "My tenant"';
my $create = 'CREATE TABLE u ()';
my $grant = 'GRANT SELECT ON ALL TABLES IN SCHEMA public TO app';
my $defaults = 'ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO app';
my $like = 'CREATE TABLE u (LIKE t INCLUDING ALL)';

# the open transaction, what commits meanwhile, the SQLSTATE of COMMIT unless it is 40001
for (
	[ "$path; ALTER TABLE t ADD w int; UPDATE t SET w = 1", "$tenant; CREATE TABLE t ()" ],
	[ "$path; CREATE VIEW u AS TABLE t", "$tenant; CREATE TABLE t (id int)" ],
	[ "$path; GRANT SELECT ON t TO app", "$tenant; CREATE TABLE t ()" ],
	[ "$path; DROP FUNCTION f()", "$tenant; CREATE FUNCTION f() RETURNS int RETURN 2" ],
	[ 'SET LOCAL search_path = new, public; CREATE VIEW u AS SELECT', 'CREATE SCHEMA new' ],
	[ "$path; ALTER TABLE t ADD w int", "$tenant; $create", '' ],
	[ 'DROP TABLE IF EXISTS u, t', $create ],
	[ 'DROP TABLE IF EXISTS other, t', $create, '' ],
	[ 'DROP FUNCTION IF EXISTS f, g', 'CREATE FUNCTION g() RETURNS int RETURN 2' ],
	[ $grant, $create ],
	[ $create, $grant ],
	[ "CREATE TABLE other (); $grant", $create ],
	[ $grant, "$tenant; $create", '' ],
	[ $defaults, $create ],
	[ $create, $defaults ],
	[ $defaults, $defaults =~ s/TABLES/SEQUENCES/r . '; GRANT EXECUTE ON FUNCTION f TO app', '' ],
	[ $create, 'ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO app' ],
	# the privilege returns, so that it is not the trial that objects
	[ "SET LOCAL ROLE app; $create", 'REVOKE CREATE ON SCHEMA public FROM app; GRANT CREATE ON SCHEMA public TO app' ],
	# these take no right: alone, with a row, and where the catalog had NULL for the default privileges
	(map { [ "SET LOCAL ROLE app; $create", "SET client_min_messages = error; SET ROLE app; $_", '' ] } 'REVOKE ALL ON SCHEMA public FROM PUBLIC',
		'BEGIN; REVOKE ALL ON SCHEMA public FROM PUBLIC; RESET ROLE; INSERT INTO t VALUES (2); COMMIT', 'REVOKE ALL ON FUNCTION f FROM PUBLIC'),
	[ $create, 'GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO app; GRANT CREATE ON SCHEMA public TO app', '' ],
	[ 'SET LOCAL ROLE admin; ALTER TABLE t ADD w int', 'ALTER ROLE admin NOSUPERUSER; ALTER ROLE admin SUPERUSER' ],
	[ $like, 'CREATE INDEX ON t (id)' ],
	[ $like, 'CREATE INDEX CONCURRENTLY ON t (id)' ],
	[ $like, 'ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES t' ],
	[ $like, 'CREATE TABLE other (id int REFERENCES t)', '' ],
	[ 'CREATE TABLE p1 (LIKE p)', 'CREATE TABLE p2 (LIKE p); ALTER TABLE p ATTACH PARTITION p2 FOR VALUES IN (2)', '' ],
	[ $like, 'CREATE TABLE other (LIKE t); INSERT INTO t VALUES (2)', '' ],
	[ 'INSERT INTO rows_of_v TABLE rows_of_v', 'CREATE OR REPLACE VIEW v AS SELECT 1 AS a, 2 AS b' ])
{
	my ($open, $first, $state) = @$_;

	$n1->safe_psql($db, q(SET client_min_messages = warning; BEGIN; DROP SCHEMA IF EXISTS public, "My tenant" CASCADE;
		CREATE SCHEMA "My tenant"; CREATE SCHEMA public; GRANT ALL ON SCHEMA public TO app;
		CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE FUNCTION f() RETURNS int RETURN 1;
		CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE VIEW v AS SELECT 1 AS a; CREATE TABLE rows_of_v (r v); INSERT INTO rows_of_v VALUES ('(1)'); COMMIT));
	$c->settle;
	$session->query("BEGIN; SET LOCAL client_min_messages = warning; $open");
	$n1->safe_psql($db, $first);
	$c->settle;
	is($c->state_of_error($session, 'COMMIT'), $state // '40001', "$open | $first");
	die 'a member has stopped' if $diff->standstill;
	$c->wait_until('indexes are built', sub { $c->ask($n2, 'SELECT count(*) FROM quorum.index_job') eq '0' });
	is(join("\n", $diff->objects), '', 'the members are equal');
}

# The earlier entry only reads the table, but could not be applied under the later one's lock.
my $applier = $n2->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
$n1->safe_psql($db, 'CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()');
for my $open ('DROP TRIGGER g ON t', 'TRUNCATE t', 'LOCK t; INSERT INTO t VALUES (5)')
{
	$n1->safe_psql($db, 'SET client_min_messages = warning; DROP VIEW IF EXISTS u');
	$c->settle;
	$session->query("BEGIN; SET LOCAL quorum.commit_timeout = '10s'; SET LOCAL quorum.ddl_lock_timeout = 0; $open");
	kill 'STOP', $applier;
	$n1->safe_psql($db, 'CREATE VIEW u AS TABLE t');
	is($c->state_of_error($session, 'COMMIT'), '40001', "$open | a view that is not applied yet");
	kill 'CONT', $applier;
	$c->settle;
}
$session->quit;

done_testing();
