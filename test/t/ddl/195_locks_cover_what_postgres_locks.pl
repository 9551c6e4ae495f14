# A statement's DDL locks are on the tables that PostgreSQL locks against writers, whether
# it names them or not. A role that may not run it locks nothing. A statement
# whose locks we do not know is refused.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);

$c->found;
$c->ddl(q(
	CREATE ROLE keeper; CREATE ROLE stranger; CREATE ROLE reader;
	CREATE TYPE mood AS ENUM ('sad');
	CREATE TYPE pair AS (x int);
	CREATE SEQUENCE numbers;
	CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * 2';
	CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
	CREATE EXTENSION pg_trgm;
	CREATE EXTENSION furnished;
	CREATE EXTENSION scripted;
	CREATE TABLE parent (id int PRIMARY KEY, u int, v int);
	CREATE UNIQUE INDEX parent_u ON parent (u);
	CREATE TABLE child (id int PRIMARY KEY, p int CONSTRAINT fk REFERENCES parent, v int);
	CREATE TABLE by_index (u int REFERENCES parent (u));
	CREATE TABLE target (id int PRIMARY KEY);
	CREATE TABLE parted (id int PRIMARY KEY, t int REFERENCES target) PARTITION BY LIST (id);
	CREATE TABLE part1 PARTITION OF parted FOR VALUES IN (1);
	CREATE TABLE part2 PARTITION OF parted FOR VALUES IN (2);
	CREATE TABLE loose (id int PRIMARY KEY, t int);
	CREATE TABLE to_parted (id int REFERENCES parted);
	CREATE TABLE to_part1 (id int REFERENCES part1);
	CREATE TABLE base (id int, v int);
	CREATE TABLE heir (FOREIGN KEY (v) REFERENCES target) INHERITS (base);
	CREATE TABLE typed OF pair;
	CREATE TABLE with_type (m mood);
	CREATE TABLE with_default (n int DEFAULT nextval('numbers'));
	CREATE TABLE with_check (n int CHECK (twice(n) > 0));
	CREATE TABLE with_index (t text); CREATE INDEX ON with_index USING gin (t gin_trgm_ops);
	CREATE TABLE with_trigger (); CREATE TRIGGER t BEFORE INSERT ON with_trigger FOR EACH ROW EXECUTE FUNCTION touch();
	CREATE TABLE with_policy (); CREATE POLICY p ON with_policy TO reader USING (true);
	CREATE VIEW seen AS SELECT * FROM base WHERE id IN (SELECT id FROM target);
	CREATE SCHEMA own AUTHORIZATION keeper;
	CREATE TABLE own.child (p int REFERENCES target);
	ALTER TABLE own.child OWNER TO keeper;
	CREATE VIEW peek AS SELECT * FROM target;
	ALTER VIEW peek OWNER TO stranger;
));

my ($other, $origin) = $c->nodes;
my $session = $origin->background_psql($db, on_error_stop => 0);

# The replicated tables on which a kind of process holds a lock that excludes writers.
sub locked_by
{
	my ($node, $backend_type) = @_;

	return $c->ask($node, qq(
		SELECT string_agg(DISTINCT rel::text COLLATE "C", ' ') FROM pg_locks JOIN pg_stat_activity USING (pid)
		JOIN quorum.tables ON rel = coalesce((SELECT inhparent FROM pg_inherits JOIN pg_class ON oid = inhrelid AND relispartition WHERE oid = relation), relation)
		WHERE backend_type = '$backend_type' AND mode ~ '^(Share|ShareRowExclusive|Exclusive|AccessExclusive)Lock'));
}

sub locks
{
	my ($sql, $tables) = @_;

	$session->query_safe("BEGIN; SET LOCAL client_min_messages = error; $sql");
	$c->settle;
	is(locked_by($origin, 'client backend'), $tables, "here: $sql");
	is(locked_by($other, 'pg_quorum apply worker'), $tables, "elsewhere: $sql");
	$session->query_safe('ROLLBACK');
	$c->wait_until('the locks are released', sub { locked_by($other, 'pg_quorum apply worker') eq '' });
}

# foreign keys
locks('DROP TABLE child', 'child parent');
locks('ALTER TABLE child DROP CONSTRAINT fk', 'child parent');
locks('ALTER TABLE child DROP COLUMN p', 'child parent');
locks('ALTER TABLE child DROP COLUMN v', 'child');
locks('ALTER TABLE child ALTER p TYPE bigint', 'child parent');
locks('ALTER TABLE parent ALTER id TYPE bigint', 'child parent');
locks('ALTER TABLE parent DROP CONSTRAINT parent_pkey CASCADE', 'child parent');
locks('DROP INDEX parent_u CASCADE', 'by_index parent');
locks('DROP TABLE parent CASCADE', 'by_index child parent');
locks('CREATE TABLE fresh (p int); ALTER TABLE fresh ADD FOREIGN KEY (p) REFERENCES parent', 'parent');
locks('CREATE SCHEMA fresh CREATE TABLE t (p int REFERENCES public.parent)', 'parent');
locks('SET LOCAL ROLE keeper; DROP TABLE own.child', 'own.child target');
locks('ALTER TABLE child ALTER CONSTRAINT fk DEFERRABLE', 'child');
if ($c->ask($origin, 'SHOW server_version_num') >= 180000)
{
	locks('ALTER TABLE child ALTER CONSTRAINT fk NOT ENFORCED', 'child parent');
	$c->ddl('ALTER TABLE child ALTER CONSTRAINT fk NOT ENFORCED');
	locks('ALTER TABLE child ALTER CONSTRAINT fk ENFORCED', 'child parent');
	$c->ddl('ALTER TABLE child ALTER CONSTRAINT fk ENFORCED');
}

# partitions and inheritance
locks('CREATE TABLE part3 PARTITION OF parted FOR VALUES IN (3)', 'parted target to_parted');
locks('ALTER TABLE parted ATTACH PARTITION loose FOR VALUES IN (3)', 'loose parted target to_parted');
locks('ALTER TABLE parted DETACH PARTITION part2', 'parted target to_parted');
locks('DROP TABLE part2 CASCADE', 'parted to_parted');
locks('DROP TABLE to_part1', 'parted to_part1');
locks('TRUNCATE parted CASCADE', 'parted to_part1 to_parted');
locks('ALTER TABLE loose SET UNLOGGED', 'loose');
locks('TRUNCATE base', 'base heir');
locks('ALTER TABLE base RENAME id TO other', 'base heir');
locks('ALTER TABLE base DROP COLUMN v CASCADE', 'base heir target');
locks('DROP TABLE base CASCADE', 'base heir target');
locks('LOCK TABLE base', 'base heir');
locks('LOCK TABLE ONLY base', 'base');
locks('LOCK TABLE seen IN SHARE MODE', 'base heir target');

# other objects
locks('DROP TYPE mood CASCADE', 'with_type');
locks('DROP SEQUENCE numbers CASCADE', 'with_default');
locks('DROP FUNCTION twice, touch CASCADE', 'with_check with_trigger');
locks('DROP EXTENSION pg_trgm CASCADE', 'with_index');
locks('ALTER EXTENSION furnished SET SCHEMA own', 'factor unit');
locks(q(ALTER EXTENSION scripted UPDATE TO '2'), 'config history untouched_rows');
locks('ALTER TYPE pair RENAME ATTRIBUTE x TO y CASCADE', 'typed');
locks('DROP SCHEMA own CASCADE', 'own.child target');
locks('DROP OWNED BY keeper, reader', 'own.child target with_policy');
locks('REASSIGN OWNED BY keeper TO reader', 'own.child');

my $OFF = 'DISABLE TRIGGER ALL';
locks("ALTER TABLE parent $OFF \\; ALTER TABLE child $OFF \\; ALTER TABLE part1 $OFF", 'child parent parted');

# A DDL lock would outlast the savepoint.
$session->query_safe('BEGIN; SET LOCAL ROLE stranger');
$session->query_safe("DO \$\$ BEGIN $_; RAISE 'permitted'; EXCEPTION WHEN insufficient_privilege THEN END \$\$")
  for 'DROP TABLE child', 'DROP TYPE mood CASCADE', 'DROP SEQUENCE numbers CASCADE', 'DROP SCHEMA own CASCADE', 'DROP OWNED BY keeper',
  'REASSIGN OWNED BY keeper TO stranger', 'ALTER TABLE child DROP CONSTRAINT fk', 'ALTER TABLE base RENAME id TO other',
  'CREATE TABLE fresh (p int REFERENCES parent)', 'TRUNCATE base', 'LOCK TABLE base', 'LOCK TABLE peek',
  'ALTER EXTENSION furnished SET SCHEMA public', q(ALTER EXTENSION scripted UPDATE TO '2');
$c->settle;
is(locked_by($other, 'pg_quorum apply worker'), '', 'statements that the role may not run lock nothing');
$session->quit;

$c->ddl(qq(
	CREATE FUNCTION unknown_statement() RETURNS void AS '$ENV{PGQ_TEST_DIR}/unknown_statements.so' LANGUAGE c;
	CREATE FUNCTION unknown_subcommand(text) RETURNS void AS '$ENV{PGQ_TEST_DIR}/unknown_statements.so' LANGUAGE c));
$c->fails_with($origin, "SELECT $_", '0A000', qr/does not know this kind of statement/, "refused: $_")
  for 'unknown_statement()', q(unknown_subcommand('parent'));

done_testing();
