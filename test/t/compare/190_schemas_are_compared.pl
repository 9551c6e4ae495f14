# Members compare their schemas: after a join, in quorum.verify(), and periodically.
# Set-up: replicate_ddl = off, to make the members differ.
# Set-up: no add_database() at first, since objects from before it are local until then.
# Set-up: quorum.schema_check_interval, to wait less for the periodic check.
# Set-up: quorum.copy_conninfo, so that a trial cannot be made.
# Set-up: timezone, datestyle, intervalstyle, bytea_output, quote_all_identifiers, to differ between the servers.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $c->nodes;

# What quorum.verify() finds besides rows, a line for each member and object.
sub differences
{
	return $n1->safe_psql($db, q(SET client_min_messages = error;
		SELECT node_name || ': ' || detail FROM quorum.verify() WHERE same IS NOT TRUE ORDER BY table_name COLLATE "C", node_name));
}

sub configure
{
	my ($setting, @nodes) = @_;

	$_->safe_psql($db, "ALTER SYSTEM SET $setting; SELECT pg_reload_conf()") for @nodes;
}

my $health = q(SELECT string_agg(concat_ws(' ', node_name, state, detail), '; ') FROM quorum.health WHERE check_name = 'schema');

# Much of this is printed differently after a dump and restore, or under other settings.
my $schema = q{
	CREATE ROLE kim LOGIN PASSWORD 'secret' VALID UNTIL '2100-01-01 00:00+00';
	CREATE ROLE staff;
	GRANT staff TO kim;
	ALTER ROLE kim SET search_path = "$user", public, 'Odd Name';
	CREATE SCHEMA app AUTHORIZATION kim;
	CREATE EXTENSION citext;
	CREATE TYPE mood AS ENUM ('sad', 'happy');
	ALTER TYPE mood ADD VALUE 'ok' BEFORE 'happy';
	CREATE TYPE span AS RANGE (subtype = float8);
	ALTER TYPE span OWNER TO kim;
	CREATE DOMAIN code AS varchar(3) DEFAULT 'a' CHECK (VALUE IN ('a', 'b'));
	CREATE COLLATION german (provider = icu, locale = 'de');
	CREATE TABLE t (gone int, id serial PRIMARY KEY, m mood, name varchar(9) COLLATE german DEFAULT NULL CHECK (name IN ('a', 'b')),
		at timestamptz DEFAULT '2020-01-02 03:04+00', n int CHECK (n BETWEEN 1 AND 9 AND id > 0), b bytea DEFAULT '\x00ff',
		twice int GENERATED ALWAYS AS (n * 2) STORED, span interval day to second DEFAULT '1 day');
	ALTER TABLE t DROP COLUMN gone;
	CREATE INDEX t_name ON t (lower(name)) WHERE name IN ('a', 'b');
	CREATE TABLE parent (a int PRIMARY KEY);
	CREATE TABLE child (b int) INHERITS (parent);
	ALTER TABLE parent ADD COLUMN c int NOT NULL DEFAULT 1;
	CREATE TABLE parted (at timestamptz, id int GENERATED ALWAYS AS IDENTITY, t int REFERENCES t, PRIMARY KEY (at, id)) PARTITION BY RANGE (at);
	CREATE TABLE parted_1 PARTITION OF parted FOR VALUES FROM ('2020-01-01 00:00+00') TO ('2021-01-01 00:00+00');
	CREATE VIEW v AS SELECT id, 'x' AS kind, (n + 1) * 2 AS n FROM t WHERE name IN ('a', 'b') UNION SELECT 1, 'y', NULL;
	CREATE VIEW sums AS SELECT (n + 1) * 2 AS n FROM t;
	CREATE FUNCTION f(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT 1';
	CREATE FUNCTION g() RETURNS bigint LANGUAGE sql RETURN (SELECT count(*) FROM t);
	CREATE FUNCTION noop() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END';
	CREATE UNLOGGED TABLE scratch (id int);
	CREATE TRIGGER tr BEFORE UPDATE ON scratch FOR EACH ROW WHEN (new.id > 1) EXECUTE FUNCTION noop();
	CREATE RULE r AS ON INSERT TO sums DO INSTEAD NOTHING;
	CREATE POLICY p ON t TO kim USING (id IN (SELECT a FROM parent));
	CREATE SEQUENCE s;
	GRANT SELECT ON v TO kim WITH GRANT OPTION;
	GRANT UPDATE (n) ON t TO staff;
	SET ROLE kim; GRANT SELECT ON v TO staff; RESET ROLE;
	ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT SELECT ON TABLES TO staff;
	GRANT EXECUTE ON FUNCTION pg_reload_conf TO staff;
	GRANT SET ON PARAMETER log_statement TO staff;
	REVOKE EXECUTE ON FUNCTION citext_hash FROM PUBLIC;
	COMMENT ON COLUMN t.n IS 'a number'};

$n3->append_conf('postgresql.conf', q(
	timezone = 'Asia/Tokyo'
	datestyle = 'German'
	intervalstyle = iso_8601
	bytea_output = escape
	quote_all_identifiers = on));
$c->restart($n1, $n2);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $n1, $n2;
$n1->safe_psql($db, 'CREATE VIEW early AS SELECT 1 AS a; SELECT quorum.create_cluster()');
$n2->safe_psql($db, 'CREATE VIEW before_join AS SELECT 1; CREATE ROLE before_join');
$c->join_node($n2);

# --- what is local ---

$c->only_on($n2, 'CREATE OR REPLACE VIEW early AS SELECT 2 AS a');
is(differences(), '', 'objects from before the cluster are local if it replicates only some tables');
$c->ddl('SELECT quorum.add_database()');
is(differences(), "n1: view public.early differs\nn2: view public.early differs", 'but not if it replicates the database');
$c->only_on($n2, 'CREATE OR REPLACE VIEW early AS SELECT 1 AS a');

$c->ddl($c->icu_or_c($schema));
$c->only_on($n1, q(CREATE VIEW whoami AS SELECT 'n1' AS name; CREATE VIEW copied AS SELECT 1; CREATE ROLE only_here IN ROLE staff));
$c->only_on($n2, q(CREATE VIEW whoami AS SELECT 'n2' AS name; CREATE FUNCTION mine() RETURNS int RETURN 1; ALTER FUNCTION mine RENAME TO renamed));
$n2->safe_psql('template1', 'SET quorum.replicate_ddl = off; CREATE ROLE of_another_database; ALTER ROLE CURRENT_USER PASSWORD \'own\'');

# --- a join ---

# A function that cannot be restored, and rows that need it.
$c->ddl(q(CREATE FUNCTION lost() RETURNS int LANGUAGE internal AS 'pg_backend_pid';
	CREATE MATERIALIZED VIEW lost AS SELECT lost() WITH NO DATA));
$_->safe_psql($db, q(SET quorum.replicate_ddl = off; UPDATE pg_proc SET prosrc = 'nothing' WHERE proname = 'lost')) for $n1, $n2;
$c->restart($n3);
$n3->safe_psql($db, q(CREATE EXTENSION pg_quorum; CREATE ROLE kim LOGIN PASSWORD 'secret' VALID UNTIL '2100-01-01 00:00+00'));
$c->fails_with($n3, $c->join_sql($n1), '55000',
	qr/schema of this server is not the cluster's: materialized view public\.lost is missing; it cannot create function public\.lost/,
	'a join that lacks an object fails, and names it');
ok($c->log_matches($n3, qr/SQL statement "SELECT quorum\._check_sync\(.{0,100}\)"$/m), 'its CONTEXT does not quote the digests of the source');
is($c->ask($n1, q(SELECT is_voter FROM quorum.members WHERE node_name = 'n3')), 'f', 'that server does not vote');
$n1->safe_psql($db, 'DROP FUNCTION lost CASCADE');
$n3->reload;
$c->comes_to_be($n1, q(SELECT is_voter FROM quorum.members WHERE node_name = 'n3'), 't', 'it joins once the cause is gone');
$c->comes_to_be($n3, $health, 'n3 critical role kim differs', 'a role that it had before is reported at once if it differs');
$c->only_on($n3, q(ALTER ROLE kim SET search_path = "$user", public, 'Odd Name'));

$c->only_on($n1, 'DROP VIEW copied');
my $session = $c->session($n2);
$session->query_safe('CREATE TEMP TABLE tmp (id serial PRIMARY KEY); CREATE FUNCTION on_tmp(tmp) RETURNS int LANGUAGE sql AS $$SELECT 1$$');
$n2->safe_psql($db, q(INSERT INTO parent VALUES (0)));
isnt(($c->try_sql($n2, 'CREATE INDEX CONCURRENTLY leftover ON parent ((1 / a))'))[0], '', 'a concurrent index fails');
is(differences(), '', 'local objects, salts, settings, dropped columns and the way through a dump are no differences');
is($c->ask($_, $health), '', 'health on ' . $_->name . ' has none') for $c->nodes;

$session->query_safe('BEGIN; LOCK scratch');
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum._compare_schemas()'), 0, 'a locked table is neither waited for nor a difference');
$session->query_safe('ROLLBACK');
is($session->query_safe(q(BEGIN; SELECT quorum._schema_listing() IS NULL;
	SELECT count(*) FROM pg_locks JOIN pg_class c ON c.oid = relation WHERE pid = pg_backend_pid() AND relnamespace = 'public'::regnamespace;
	COMMIT)), "f\n0", 'the listing keeps no lock on a table');
$session->quit;

# --- differences ---

my %changes = (
	'collation public.german differs' => 'ALTER COLLATION german OWNER TO kim',
	'database postgres differs' => 'ALTER DATABASE postgres SET work_mem = 1234',
	'default acl for role ' . $c->ask($n1, 'SELECT user') . ' in schema app on tables differs' =>
	  'ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT INSERT ON TABLES TO staff',
	'default value for public.parent.c differs' =>
	  q(UPDATE pg_attrdef SET adbin = (SELECT adbin FROM pg_attrdef WHERE adrelid = 't'::regclass AND adnum = 1) WHERE adrelid = 'parent'::regclass),
	'extension citext differs' => q(UPDATE pg_extension SET extversion = '1.4' WHERE extname = 'citext'),
	'function public.f(integer) differs' => q(CREATE OR REPLACE FUNCTION f(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT 2'),
	'function public.g() is missing' => 'DROP FUNCTION g',
	'index public.t_name differs' => q(UPDATE pg_index SET indpred = NULL WHERE indexrelid = 't_name'::regclass),
	'membership of role kim in role staff is missing' => 'REVOKE staff FROM kim',
	'password of role staff differs' => q(ALTER ROLE staff PASSWORD 'guess'),
	'policy p on public.t differs' => q(UPDATE pg_policy SET polqual = NULL),
	'privileges of PUBLIC on function public.citext_hash(public.citext) is missing' => 'GRANT EXECUTE ON FUNCTION citext_hash TO PUBLIC',
	'privileges of role staff on parameter log_statement is missing' => 'REVOKE SET ON PARAMETER log_statement FROM staff',
	'role kim differs' => 'ALTER ROLE kim SUPERUSER',
	'rule r on public.sums is missing' => 'DROP RULE r ON sums',
	'schema app differs' => q(UPDATE pg_namespace SET nspowner = 'staff'::regrole WHERE nspname = 'app'),
	'sequence public.s differs' => q(UPDATE pg_sequence SET seqincrement = 2 WHERE seqrelid = 's'::regclass),
	'table constraint t_check on public.t differs' => q(UPDATE pg_constraint SET convalidated = false WHERE conname = 't_check'),
	'table public.t differs' => q(UPDATE pg_attribute SET attacl = NULL WHERE attrelid = 't'::regclass),
	'trigger tr on public.scratch differs' => 'ALTER TABLE scratch DISABLE TRIGGER tr',
	'type public.mood differs' => q(UPDATE pg_enum SET enumsortorder = 9 WHERE enumlabel = 'ok'),
	'version of collation public.german differs' => q(UPDATE pg_collation SET collversion = '1.0' WHERE collname = 'german'),
	'view public.sums differs' => 'CREATE OR REPLACE VIEW sums AS SELECT n + 1 * 2 AS n FROM t',
	'view public.v differs' => 'REVOKE SELECT ON v FROM kim CASCADE');

my $unnamed = 14;

if ($c->skips_icu('the version of a collation'))
{
	delete $changes{'version of collation public.german differs'};
	$unnamed--;
}
# The logged digest of a role would prove n2 right, so this one gets its name without a listing.
$c->ddl('CREATE ROLE nameless');
$c->only_on($_, 'ALTER ROLE nameless RENAME TO leaver') for $c->nodes;
configure('quorum.schema_check_interval = 1', $c->nodes);
$c->only_on($_, 'DROP ROLE leaver') for $n1, $n3;
$c->comes_to_be($_, $health, 'n2 critical role leaver is missing on other members', 'a missed DROP shows on ' . $_->name . ' unasked') for $c->nodes;
ok($c->log_matches($n2, qr/schema of this member is not the cluster's: role leaver/), 'and in the log of its member');
$c->only_on($n2, 'DROP ROLE leaver');
$c->comes_to_be($_, $health, '', 'it goes from ' . $_->name . ' when it is mended') for $c->nodes;

$c->only_on($n3, join ";\n", map { $changes{$_} } sort keys %changes);
is(differences(), join("\n", map { "n3: $_" } sort keys %changes), 'verify names each object that differs, on the member that is outvoted');
like($c->ask($n2, $health), qr/^n3 critical collation public\.german differs, .*, and $unnamed more$/, 'health names the first of them');

# --- a trial that cannot be made ---

my $trials = q(SELECT concat_ws(' ', node_name, state, detail ~ 'not tried.*"stranger" does not exist') FROM quorum.health WHERE check_name = 'trials');

configure('quorum.schema_check_interval = 0', $c->nodes);
configure(q(quorum.copy_conninfo = 'user=stranger'), $n1);
$c->comes_to_be($n1, 'SHOW quorum.copy_conninfo', 'user=stranger', 'a member cannot log in on the others');
$c->fails_with($n1, 'CREATE VIEW untried AS SELECT',
	'55000', qr/no other member has confirmed/, 'a schema change then fails');
$c->comes_to_be($n3, $trials, 'n1 warning t', 'health says that its trial could not be made, and why');
configure(q(quorum.copy_conninfo = ''), $n1);
$c->comes_to_be($n3, $trials, '', 'that goes when the cause does');

# --- objects that go while they are listed ---

my $lister = PlainSession->new($n1);
$c->ddl(q(CREATE TYPE fleeting AS ENUM ('a'); CREATE DOMAIN fleeting_domain AS fleeting DEFAULT 'a';
	CREATE TABLE fleeting_table (k fleeting DEFAULT 'a') PARTITION BY LIST (k); CREATE TABLE fleeting_a PARTITION OF fleeting_table FOR VALUES IN ('a');
	CREATE FUNCTION fleeting_function(k fleeting DEFAULT 'a') RETURNS int RETURN 1));
$lister->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT');
$c->ddl('DROP TABLE fleeting_table; DROP TYPE fleeting CASCADE');
is($lister->run('SELECT quorum._schema_listing()')->{error} || '', '', 'a type can be dropped while expressions with its values are printed');
$lister->must('ROLLBACK');

# --- rights ---

$c->ddl('CREATE ROLE steward IN ROLE quorum_admin; CREATE ROLE nobody');
is($n1->safe_psql($db, q(SET ROLE steward; SET client_min_messages = error;
	SELECT count(*), count(digest) FROM quorum.verify() WHERE table_name LIKE 'password%')), '1|0', 'an administrator gets no digest of a password');
$c->fails_with($n1, 'SET ROLE steward; SELECT quorum._schema_listing()', '42501', undef,
	'nor from the listing');
$c->fails_with($n1, "SET ROLE nobody; SELECT quorum.$_", '42501', undef, "others may not call $_")
  for '_schema_listing()', q(_object_digests('{}', '{}', '{}')), '_compare_schemas()',
  q(_note_differences('{}', '{}')), q(_add_origins('local'));

done_testing();
