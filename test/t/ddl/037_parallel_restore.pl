# pg_restore -j sets privileges and comments in several sessions at once, and does not retry.
use strict;
use warnings;

use MemberDiff;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my $node = $c->node(1);
my $archive = PostgreSQL::Test::Utils::tempdir . '/archive';

$node->safe_psql($db, 'CREATE ROLE app; CREATE ROLE reader; CREATE DATABASE source');
$node->safe_psql('source', join '', 'ALTER DEFAULT PRIVILEGES FOR ROLE app REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;', map { qq(
	CREATE SCHEMA s$_ AUTHORIZATION app; SET search_path = s$_; GRANT USAGE ON SCHEMA s$_ TO reader;
	CREATE TYPE e AS ENUM ('a'); COMMENT ON TYPE e IS 'e'; REVOKE ALL ON TYPE e FROM PUBLIC; GRANT USAGE ON TYPE e TO app;
	CREATE TABLE t (id serial PRIMARY KEY, e e); INSERT INTO t (e) VALUES ('a'); CREATE INDEX i ON t (e); CREATE INDEX j ON t (e, id);
	COMMENT ON INDEX i IS 'i'; CREATE TABLE u (id int REFERENCES t); CREATE VIEW v AS TABLE t;
	COMMENT ON INDEX j IS 'j'; COMMENT ON CONSTRAINT t_pkey ON t IS 'k'; CREATE STATISTICS st ON id, e FROM t; COMMENT ON STATISTICS st IS 's';
	CREATE POLICY p ON t TO reader USING (true); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE PUBLICATION p$_ FOR TABLE t, u;
	CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger(); COMMENT ON TRIGGER g ON t IS 'g';
	CREATE UNLOGGED TABLE l (id serial PRIMARY KEY, v int UNIQUE); CREATE INDEX li ON l (id); CREATE INDEX ON l (v); COMMENT ON INDEX li IS 'i';
	CREATE TABLE p (id int PRIMARY KEY, t int REFERENCES t) PARTITION BY LIST (id); CREATE INDEX ON p (t);
	CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); CREATE TABLE p2 PARTITION OF p DEFAULT; INSERT INTO p VALUES (1, 1), (2, 1);
	CREATE MATERIALIZED VIEW m AS TABLE t; CREATE INDEX ON m (id); CREATE INDEX ON m (e);
	CREATE FUNCTION f(e) RETURNS int RETURN 1; CREATE FUNCTION f(int) RETURNS int RETURN 1; CREATE FUNCTION g() RETURNS int RETURN 1;
	REVOKE ALL ON ALL FUNCTIONS IN SCHEMA s$_ FROM PUBLIC; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA s$_ TO reader;
	GRANT SELECT ON ALL TABLES IN SCHEMA s$_ TO reader; GRANT UPDATE (e) ON t TO reader; GRANT USAGE ON SEQUENCE t_id_seq TO reader;
	ALTER DEFAULT PRIVILEGES IN SCHEMA s$_ GRANT SELECT ON TABLES TO reader;
	ALTER DEFAULT PRIVILEGES IN SCHEMA s$_ GRANT SELECT ON SEQUENCES TO reader;) } 1 .. 5);
$node->command_ok([ 'pg_dump', '-Fc', '-f', $archive, 'source' ], 'pg_dump');
$node->command_ok([ 'pg_restore', '-j', 4, '-d', $db, $archive ], 'pg_restore -j');
$c->settle;
$c->comes_to_be($c->node(2), 'SELECT count(*) FROM quorum.index_job', 0, 'views are filled');

my $diff = MemberDiff->new($c);
is(join("\n", $diff->objects, $diff->rows), '', 'the members are equal');

done_testing();
