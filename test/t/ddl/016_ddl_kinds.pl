# Every kind of schema statement, issued on servers that do not lead, in
# transactions that mix them with rows: schema and rows are the same everywhere.
#
# Set-up: no add_database(), until add_schema() has been tried.
# Set-up: replicate_ddl = off, to see it refused, and to leave an invalid index on one member.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);
my @tables;
my $turn = 0;

sub same_everywhere
{
	my ($what) = @_;

	$c->settle;
	$c->schemas_equal("$what: one schema");
	@tables = split /\n/, $c->node(1)->safe_psql($db, 'SELECT rel FROM quorum.tables ORDER BY 1');
	$c->tables_equal(\@tables, "$what: rows equal") if @tables;
}

# On the two that do not lead, in turn.
sub step
{
	my ($what, $sql) = @_;
	my $node = $c->node(2 + $turn++ % 2);
	my ($state, undef, $err) = $c->try_sql($node, $sql, on_error_stop => 1);

	is($state, '', "$what: runs") or diag($err);
	same_everywhere($what);
}

# Before it has done anything, with a hint.
sub refused
{
	my ($what, $sql, $pattern) = @_;
	my $node = $c->node(2 + $turn++ % 2);
	my ($state, undef, $err) = $c->try_sql($node, $sql, on_error_stop => 1);

	is($state, '0A000', "$what: refused") or diag($err);
	like($err, $pattern, "$what: says why");
	like($err, qr/HINT:/, "$what: with a hint");
	same_everywhere($what);
}

$c->found(add_database => 0);
$c->ddl(q(CREATE ROLE app LOGIN; CREATE ROLE other; GRANT ALL ON SCHEMA public TO app));

# --- a schema all of whose tables are replicated ---

$c->ddl(q(CREATE SCHEMA ours; CREATE TABLE ours.child (id int PRIMARY KEY, p int); CREATE TABLE ours.parent (id serial PRIMARY KEY, v int);
	ALTER TABLE ours.child ADD FOREIGN KEY (p) REFERENCES ours.parent ON DELETE CASCADE; CREATE UNLOGGED TABLE ours.scratch (id int); CREATE TABLE moving (id int PRIMARY KEY, v int);
	CREATE SCHEMA keyless; CREATE TABLE keyless.good (id int PRIMARY KEY); CREATE TABLE keyless.bad (id int)));
$c->node(2)->safe_psql($db, 'INSERT INTO ours.parent (v) VALUES (1), (2); INSERT INTO ours.child SELECT id, id FROM ours.parent; INSERT INTO moving VALUES (1, 1)');
$turn = 0;	# where the rows are
step('add_schema', q(SELECT quorum.add_schema('ours'); INSERT INTO ours.parent (v) VALUES (3)));
is($c->node(1)->safe_psql($db, q(SELECT string_agg(rel::text, ' ' ORDER BY rel::text) FROM quorum.tables WHERE schema_name = 'ours')),
	'ours.child ours.parent', 'the tables that were there, with what they refer to first');
is($c->node(1)->safe_psql($db, 'SELECT count(*) FROM ours.parent'), '3', 'and their rows');
step('a table more', q(BEGIN; CREATE TABLE ours.later (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, p int REFERENCES ours.parent, t text); INSERT INTO ours.later (p) SELECT id FROM ours.parent; COMMIT; INSERT INTO ours.later (p) VALUES (NULL)));
step('by search_path, partitioned', q(SET search_path = ours; CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY HASH (id); CREATE TABLE parted_0 PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0); INSERT INTO parted VALUES (1); CREATE TABLE IF NOT EXISTS parted (x int); CREATE TABLE "like" (LIKE later INCLUDING ALL); INSERT INTO "like" (t) VALUES ('x')));
$turn = 0;
step('moved into it', q(BEGIN; ALTER TABLE moving SET SCHEMA ours; INSERT INTO ours.moving VALUES (2, 2); COMMIT));
is($c->node(3)->safe_psql($db, q(SELECT string_agg(rel::text, ' ' ORDER BY rel::text COLLATE "C") FROM quorum.tables WHERE schema_name = 'ours')),
	'ours."like" ours.child ours.later ours.moving ours.parent ours.parted', 'all of them are replicated');
is($c->node(3)->safe_psql($db, 'SELECT count(*) FROM ours.moving'), '2', 'with the rows that they had');
step('the schema renamed, its rights', q(ALTER SCHEMA ours RENAME TO mine; CREATE TABLE mine.more (id int PRIMARY KEY); INSERT INTO mine.more VALUES (1); GRANT USAGE ON SCHEMA mine TO app; GRANT SELECT ON ALL TABLES IN SCHEMA mine TO app; ALTER SCHEMA mine OWNER TO app; COMMENT ON SCHEMA mine IS 'ours'));
step('by a role that may not add tables', q(SET ROLE app; CREATE TABLE mine.of_app (id int PRIMARY KEY); INSERT INTO mine.of_app VALUES (1)));
step('temporary and unlogged ones stay here', q(CREATE TEMP TABLE temp_one (id int); DROP TABLE temp_one));
step('a table without a key', q(CREATE TABLE mine.keyless (id int); INSERT INTO mine.keyless VALUES (1), (1); DELETE FROM mine.keyless WHERE ctid = '(0,1)'; ALTER TABLE mine.keyless ADD PRIMARY KEY (id); ALTER TABLE mine.keyless DROP CONSTRAINT keyless_pkey; UPDATE mine.keyless SET id = 2));
refused('a table that refers to an ordinary one', q(CREATE TABLE mine.edge (id int PRIMARY KEY, k int REFERENCES keyless.good)), qr/keyless|good/);
step('CREATE TABLE AS in it', q(BEGIN; CREATE TABLE mine.computed AS SELECT g AS x, random() AS r FROM generate_series(1, 3) g; ALTER TABLE mine.computed ADD PRIMARY KEY (x); COMMIT));
refused('with DDL turned off', q(SET quorum.replicate_ddl = 'off'; CREATE TABLE mine.off (id int PRIMARY KEY)), qr/must go through the cluster/);
$c->fails_with($c->node(2), q(SELECT quorum.add_schema('pg_catalog')), '42809', qr/system schema/, 'a system schema');
$c->fails_with($c->node(2), q(SELECT quorum.add_schema('nowhere')), '3F000', qr/nowhere/, 'a schema that is not there');
$c->fails_with($c->node(2), q(SET ROLE other; SELECT quorum.add_schema('keyless')), '42501', qr/owner/, 'somebody else');
step('remove_schema', q(SELECT quorum.remove_schema('mine'); CREATE TABLE mine.ordinary (id int); DROP TABLE mine.ordinary; DROP SCHEMA mine CASCADE));

# --- the whole database ---

$c->ddl(q(
	SELECT quorum.add_database(except_schemas => '{keyless}');
	CREATE TABLE a (id int PRIMARY KEY, v int, t text);
	CREATE TABLE b (id int PRIMARY KEY, a int);
	CREATE TABLE p (id int, v int, PRIMARY KEY (id)) PARTITION BY RANGE (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (100);
	CREATE TABLE plain (id int); SELECT quorum.remove_table('plain');
	CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.t := coalesce(NEW.t, '') || '!'; RETURN NEW; END $$;
	CREATE TYPE mood AS ENUM ('sad', 'happy');
));
$c->node(2)->safe_psql($db, q(INSERT INTO a SELECT g, g, 't' || g FROM generate_series(1, 20) g; INSERT INTO b VALUES (1, 1), (2, 2); INSERT INTO p VALUES (1, 1)));

# --- what touches replicated tables, with the setting as it comes ---

step('columns', q(BEGIN; INSERT INTO a VALUES (100, 1); ALTER TABLE a ADD COLUMN c1 int DEFAULT 5, ADD COLUMN c2 text NOT NULL DEFAULT 'x';
	INSERT INTO a VALUES (101, 1, 't', 2, 'y'); ALTER TABLE a RENAME COLUMN c1 TO c3; ALTER TABLE a ALTER c3 TYPE bigint, ALTER c2 SET STORAGE EXTERNAL, ALTER v SET STATISTICS 50;
	UPDATE a SET c3 = 7 WHERE id = 100; ALTER TABLE a ALTER t SET DEFAULT 'd', ALTER c2 DROP NOT NULL; INSERT INTO a (id) VALUES (102); COMMIT));
step('a generated column', q(ALTER TABLE a ADD COLUMN g int GENERATED ALWAYS AS (v * 2) STORED; UPDATE a SET v = v + 1 WHERE id < 5));
step('constraints', q(BEGIN; ALTER TABLE a ADD CONSTRAINT positive CHECK (v > 0) NOT VALID; INSERT INTO a VALUES (103, 1); ALTER TABLE a VALIDATE CONSTRAINT positive;
	ALTER TABLE b ADD CONSTRAINT b_a FOREIGN KEY (a) REFERENCES a ON DELETE CASCADE NOT VALID; ALTER TABLE b VALIDATE CONSTRAINT b_a; ALTER TABLE a RENAME CONSTRAINT positive TO above_zero;
	ALTER TABLE b ALTER CONSTRAINT b_a DEFERRABLE INITIALLY DEFERRED; INSERT INTO b VALUES (5, 200); INSERT INTO a VALUES (200, 200); COMMIT; DELETE FROM a WHERE id = 200));
step('a unique constraint, an exclusion one', q(ALTER TABLE a ADD CONSTRAINT u UNIQUE (id, v), ADD CONSTRAINT e EXCLUDE (id WITH =); INSERT INTO a VALUES (104, 4)));
step('constraints go', q(ALTER TABLE a DROP CONSTRAINT u, DROP CONSTRAINT e; ALTER TABLE b DROP CONSTRAINT b_a; INSERT INTO b VALUES (6, 999)));
step('indexes', q(BEGIN; CREATE INDEX a_v ON a (v) WHERE v > 3; CREATE UNIQUE INDEX a_t ON a (lower(t), id) INCLUDE (v); UPDATE a SET t = 'T' || id; ALTER INDEX a_v RENAME TO a_v2;
	ALTER INDEX a_v2 SET (fillfactor = 70); COMMENT ON INDEX a_v2 IS 'index'; DROP INDEX a_t; CREATE INDEX IF NOT EXISTS a_v2 ON a (v); COMMIT; REINDEX INDEX a_v2; CLUSTER a USING a_pkey; VACUUM FULL a));
step('a primary key that is exchanged', q(BEGIN; CREATE UNIQUE INDEX b_new ON b (id); ALTER TABLE b REPLICA IDENTITY USING INDEX b_new; ALTER TABLE b DROP CONSTRAINT b_pkey, ADD CONSTRAINT b_pk PRIMARY KEY (id); UPDATE b SET a = 3; COMMIT));
step('triggers', q(BEGIN; CREATE TRIGGER tt BEFORE INSERT OR UPDATE ON a FOR EACH ROW EXECUTE FUNCTION touch(); INSERT INTO a VALUES (105, 5, 'x'); ALTER TRIGGER tt ON a RENAME TO t2;
	COMMENT ON TRIGGER t2 ON a IS 'trigger'; ALTER TABLE a DISABLE TRIGGER t2; INSERT INTO a VALUES (106, 6, 'y'); ALTER TABLE a ENABLE ALWAYS TRIGGER t2; UPDATE a SET v = 1 WHERE id < 4; DROP TRIGGER t2 ON a; COMMIT));
step('rules and policies', q(BEGIN; CREATE RULE nothing AS ON INSERT TO a WHERE NEW.id = -1 DO INSTEAD NOTHING; CREATE POLICY mine ON a TO app USING (v = 5); ALTER TABLE a ENABLE ROW LEVEL SECURITY;
	ALTER POLICY mine ON a USING (v > 0); INSERT INTO a VALUES (107, 8); INSERT INTO a VALUES (-1, 1); ALTER TABLE a FORCE ROW LEVEL SECURITY; COMMENT ON POLICY mine ON a IS 'p'; ALTER POLICY mine ON a RENAME TO theirs; DROP RULE nothing ON a; COMMIT));
step('rights, owner, comments', q(BEGIN; GRANT SELECT, INSERT (id, v) ON a TO app; REVOKE ALL ON b FROM PUBLIC; GRANT ALL ON TABLE a, b TO other WITH GRANT OPTION; REVOKE UPDATE ON a FROM other;
	COMMENT ON TABLE a IS 'table a'; COMMENT ON COLUMN a.v IS 'column v'; COMMENT ON CONSTRAINT above_zero ON a IS 'c'; ALTER TABLE b OWNER TO app; COMMIT));
step('statistics, options', q(BEGIN; CREATE STATISTICS a_stat (dependencies) ON v, c3 FROM a; ALTER TABLE a SET (fillfactor = 80, autovacuum_enabled = off); ALTER TABLE a RESET (autovacuum_enabled); ALTER STATISTICS a_stat SET STATISTICS 10; ALTER STATISTICS a_stat RENAME TO a_stat2; COMMIT));
step('statistics go', q(DROP STATISTICS a_stat2));
step('partitions', q(BEGIN; CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (100) TO (200); INSERT INTO p VALUES (150, 1), (2, 2); CREATE INDEX p_v ON p (v); ALTER TABLE p ADD COLUMN w int DEFAULT 3; UPDATE p SET id = id + 100 WHERE id = 2;
	CREATE TABLE p3 PARTITION OF p FOR VALUES FROM (200) TO (300) PARTITION BY RANGE (id); CREATE TABLE p31 PARTITION OF p3 DEFAULT; INSERT INTO p VALUES (250, 1, 1); ALTER TABLE p2 ADD CONSTRAINT small CHECK (v < 1000); TRUNCATE p31; COMMIT));
step('a partition goes', q(BEGIN; ALTER TABLE p DETACH PARTITION p2; DELETE FROM p WHERE id < 5; DROP TABLE p3; COMMIT));
step('and comes back', q(SET quorum.replicate_ddl = 'all'; BEGIN; DROP TABLE p2; CREATE TABLE p2 (id int NOT NULL, v int, w int); COMMIT; ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (100) TO (200); INSERT INTO p VALUES (140, 4, 4)));
step('sequences', q(BEGIN; ALTER TABLE a ADD COLUMN n int NOT NULL DEFAULT 0; ALTER TABLE a ALTER n DROP DEFAULT; ALTER TABLE a ALTER n ADD GENERATED BY DEFAULT AS IDENTITY; COMMIT; ALTER TABLE a ALTER n RESTART; ALTER SEQUENCE a_n_seq RESTART WITH 1000; ALTER SEQUENCE a_n_seq RENAME TO a_n2;));
step('renamed and moved', q(SET quorum.replicate_ddl = 'all'; BEGIN; ALTER TABLE b RENAME TO bb; CREATE SCHEMA s2; ALTER TABLE bb SET SCHEMA s2; INSERT INTO s2.bb VALUES (50, 50); COMMIT; DROP STATISTICS IF EXISTS nothing));
step('TRUNCATE', q(BEGIN; INSERT INTO a (id, v) VALUES (300, 1); TRUNCATE a RESTART IDENTITY; INSERT INTO a (id, v) VALUES (1, 1); COMMIT));
step('TRUNCATE of a partition that another table refers to', q(CREATE TABLE refers (id int PRIMARY KEY, p int REFERENCES p1); INSERT INTO p VALUES (7, 7, 7); INSERT INTO refers VALUES (1, 7);
	TRUNCATE p1 CASCADE; INSERT INTO refers VALUES (2, NULL); TRUNCATE p CASCADE; INSERT INTO p VALUES (8, 8, 8); DELETE FROM p));
step('and is dropped', q(DROP TABLE refers));
step('a search_path and a role travel', q(SET quorum.replicate_ddl = 'all'; CREATE SCHEMA app AUTHORIZATION app; SET ROLE app; SET search_path = app, public; CREATE TABLE of_app (id int PRIMARY KEY, d timestamptz DEFAULT '2026-01-01'); ALTER TABLE of_app ALTER d SET DEFAULT '2026-02-03 04:05'));
step('a default that depends on settings', q(SET timezone = 'Asia/Tokyo'; SET datestyle = 'german'; ALTER TABLE a ADD COLUMN z timestamptz DEFAULT '02.03.2026 04:05'; ALTER TABLE a ADD COLUMN iv interval DEFAULT '1 2:00'));
is($c->node(1)->safe_psql($db, "SET timezone = 'UTC'; SELECT z FROM a WHERE id = 1"), '2026-03-01 19:05:00+00', 'the value is that of the session');
step('a function that makes statements', q(DO $$ BEGIN EXECUTE 'ALTER TABLE a ADD COLUMN in_do int'; EXECUTE 'CREATE INDEX ON a (in_do)'; END $$));
step('a savepoint that is rolled back', q(BEGIN; SAVEPOINT x; ALTER TABLE a ADD COLUMN never int; ROLLBACK TO x; ALTER TABLE a ADD COLUMN ever int; COMMIT));
step('INHERITS', q(SET quorum.replicate_ddl = 'all'; BEGIN; CREATE TABLE heir (x int, PRIMARY KEY (id)) INHERITS (a); COMMIT; DROP TABLE heir));

# --- other objects, with "all" ---

my $all = q(SET quorum.replicate_ddl = 'all'; );
step('types', $all . q(BEGIN; CREATE TYPE color AS ENUM ('red', 'green'); CREATE TYPE pair AS (x int, y text); CREATE DOMAIN posint AS int CHECK (VALUE > 0); CREATE TYPE fr AS RANGE (subtype = float8);
	CREATE TABLE typed (id int PRIMARY KEY, c color, p pair, d posint, r fr); INSERT INTO typed VALUES (1, 'red', row(1, 'x'), 1, '[1,2]'); COMMIT));
step('a label more', $all . q(ALTER TYPE color ADD VALUE 'blue' BEFORE 'green'; INSERT INTO typed VALUES (2, 'blue'); ALTER TYPE color RENAME VALUE 'red' TO 'crimson'; ALTER TYPE pair ADD ATTRIBUTE z int; ALTER DOMAIN posint ADD CHECK (VALUE < 100); COMMENT ON TYPE color IS 'colors'));
step('a label more, of a type from an earlier transaction', $all . q(ALTER TYPE mood ADD VALUE IF NOT EXISTS 'ok'));
step('functions and schemas', $all . q(BEGIN; CREATE SCHEMA lib; CREATE FUNCTION lib.twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * 2'; ALTER TABLE a ADD COLUMN tw int DEFAULT lib.twice(4); INSERT INTO a (id, v) VALUES (2, 2);
	CREATE OR REPLACE FUNCTION lib.twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + $1'; ALTER FUNCTION lib.twice(int) OWNER TO app; GRANT USAGE ON SCHEMA lib TO app; GRANT EXECUTE ON FUNCTION lib.twice(int) TO app;
	CREATE PROCEDURE lib.pr() LANGUAGE sql AS 'SELECT 1'; CREATE AGGREGATE lib.su(int) (SFUNC = int4pl, STYPE = int); COMMIT; ALTER SCHEMA lib RENAME TO lib2));
step('views', $all . q(BEGIN; CREATE VIEW av AS SELECT id, v FROM a; GRANT SELECT ON av TO app; CREATE OR REPLACE VIEW av AS SELECT id, v, 1 AS one FROM a; ALTER VIEW av RENAME TO av2; CREATE MATERIALIZED VIEW mv AS SELECT 1 AS x WITH NO DATA; COMMIT));
step('extensions', $all . q(CREATE EXTENSION pg_trgm; ALTER TABLE a ADD COLUMN tr text; CREATE INDEX a_tr ON a USING gin (tr gin_trgm_ops); UPDATE a SET tr = 'some text'));
step('DROP ... CASCADE', $all . q(DROP SCHEMA lib2 CASCADE; DROP VIEW av2; DROP EXTENSION pg_trgm CASCADE; DROP MATERIALIZED VIEW mv));
step('temporary tables are left alone', $all . q(CREATE TEMP TABLE tmp AS SELECT 1 AS x; ALTER TABLE tmp ADD COLUMN y int; CREATE INDEX ON tmp (x); COMMENT ON TABLE tmp IS 'x'; BEGIN; INSERT INTO a (id, v) VALUES (77, 7); CREATE TEMP TABLE t2 (x int) ON COMMIT DROP; COMMIT; DROP TABLE tmp));

# --- CONCURRENTLY: on each member by itself ---

sub jobs_done
{
	$c->settle;
	$c->wait_until('the index workers are done', sub {
		for my $node ($c->nodes) { return 0 if $c->ask($node, 'SELECT count(*) FROM quorum.index_job') ne '0'; } 1 });
}

sub concurrently
{
	my ($what, $sql) = @_;
	my $node = $c->node(2 + $turn++ % 2);
	my ($state, undef, $err) = $c->try_sql($node, $sql, on_error_stop => 1);

	is($state, '', "$what: runs") or diag($err);
	jobs_done();
	same_everywhere($what);
}

concurrently('CREATE INDEX CONCURRENTLY', q(CREATE INDEX CONCURRENTLY a_c ON a (v) WHERE v > 2));
concurrently('without a name', q(SET search_path = s2; CREATE INDEX CONCURRENTLY ON bb USING hash (a)));
concurrently('IF NOT EXISTS, there already', q(CREATE INDEX CONCURRENTLY IF NOT EXISTS a_c ON a (v)));
is($c->node($_)->safe_psql($db, q(SELECT count(*) FROM pg_indexes WHERE indexname IN ('a_c', 'bb_a_idx'))), '2', "both are on n$_") for 1 .. 3;
# an attempt that did not get to its end
$c->node(2)->safe_psql($db, 'DROP INDEX CONCURRENTLY a_c');
jobs_done();
$c->only_on($c->node(1), q(CREATE INDEX a_c ON plain (id); UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'a_c'::regclass));
concurrently('over an invalid one', q(CREATE INDEX CONCURRENTLY a_c ON a (v)));
# a transaction in the way, then the worker is killed, then the log wants the table
my $in_the_way = $c->node(1)->background_psql($db, on_error_stop => 0);
$in_the_way->query_safe('BEGIN');
$in_the_way->query_safe('UPDATE a SET v = v WHERE id = 1');
$c->node(2)->safe_psql($db, q(CREATE INDEX CONCURRENTLY a_c2 ON a (t)));
$c->wait_until('the worker waits', sub { $c->ask($c->node(1), q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_quorum index worker' AND wait_event_type = 'Lock')) eq '1' });
$c->node(1)->safe_psql($db, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'pg_quorum index worker'));
$c->wait_until('another one waits', sub { $c->ask($c->node(1), q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_quorum index worker' AND wait_event_type = 'Lock')) eq '1' });
is(($c->try_sql($c->node(3), 'ALTER TABLE a ADD COLUMN over_it int'))[0], '', 'the log goes first');
$in_the_way->quit;
jobs_done();
same_everywhere('after a worker that was killed and cancelled');
concurrently('DROP INDEX CONCURRENTLY', q(DROP INDEX CONCURRENTLY a_c2));
concurrently('REINDEX CONCURRENTLY', q(REINDEX TABLE CONCURRENTLY a));
step('dropped before the others have it', q(CREATE INDEX CONCURRENTLY a_c3 ON a (t); DROP INDEX a_c3; CREATE INDEX CONCURRENTLY a_c3 ON a (v); DROP INDEX a_c3; CREATE INDEX a_c3 ON a (v, t)));
step('a unique one', q(CREATE UNIQUE INDEX CONCURRENTLY a_uc ON a (id, v); DROP INDEX CONCURRENTLY a_uc));
$c->fails_with($c->node(1), $_, '25001', qr/CONCURRENTLY cannot/, "refused as on one server: $_")
  for 'BEGIN; CREATE UNIQUE INDEX CONCURRENTLY ON a (id, v)', 'DO $$ BEGIN CREATE UNIQUE INDEX CONCURRENTLY ON a (id, v); END $$',
  'BEGIN; DROP INDEX CONCURRENTLY a_pkey', 'BEGIN; ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY';
step('a partition', q(ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY; ALTER TABLE p ATTACH PARTITION p1 FOR VALUES FROM (0) TO (100)));

# Without CONCURRENTLY, on a large table: the others build it later too. An old snapshot keeps them from its end.
step('a large table', q(CREATE TABLE large (id int PRIMARY KEY, v int, body text); INSERT INTO large SELECT g, g, repeat('x', 450) FROM generate_series(1, 20000) g));
my $old = $c->node(1)->background_psql($db, on_error_stop => 0);
$old->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ');
$old->query_safe('SELECT 1 FROM pg_class LIMIT 1');
my $indexes = q(SELECT count(*) FROM pg_index WHERE indrelid = 'large'::regclass AND indisvalid);
$c->node(2)->safe_psql($db, q(BEGIN; CREATE INDEX ON large (v) WHERE v > 5; UPDATE large SET v = 0 WHERE id = 1; COMMIT));
$c->settle;
is($c->node(1)->safe_psql($db, 'SELECT v FROM large WHERE id = 1'), '0', 'the transaction that creates an index on a large table is applied');
is($c->node($_)->safe_psql($db, $indexes), $_ == 2 ? 2 : 1, "the index is built on its own: n$_") for 1, 2;
$c->node(3)->safe_psql($db, 'ALTER TABLE large RENAME v TO w');
$c->settle;
is($c->node(1)->safe_psql($db, $indexes), '2', 'before its column gets another name it is built');
$old->quit;
jobs_done();
same_everywhere('and all are equal');
$c->node(2)->safe_psql($db, 'DROP TABLE large');

$c->fails_with($c->node(2), q(BEGIN; CREATE INDEX CONCURRENTLY ON a (v); COMMIT), '25001', qr/transaction block/, 'inside a transaction');
$c->fails_with($c->node(2), q(CREATE INDEX CONCURRENTLY ON a (nothing)), '42703', qr/nothing/, 'with an error');
same_everywhere('nothing has come of those');

# --- the edge of what is replicated ---

$c->ddl(q(CREATE TABLE at_edge (id int PRIMARY KEY); SELECT quorum.remove_table('at_edge')));
my (undef, undef, $warned) = $c->try_sql($c->node(2), 'ALTER TABLE at_edge ADD FOREIGN KEY (id) REFERENCES a; DROP TABLE at_edge');
like($warned, qr/WARNING:.*holds for changes made on this server only/, 'a foreign key from an ordinary table is warned of');
$c->settle;

# --- refused ---

refused('a foreign key to what is not replicated', q(ALTER TABLE a ADD FOREIGN KEY (v) REFERENCES keyless.good), qr/not replicated/);
refused('our own trigger', q(ALTER TRIGGER "!pg_quorum_capture" ON a RENAME TO mine),
	qr/belongs to pg_quorum/);

# --- what this server has computed goes to the others ---

step('rows of a query', q(CREATE TABLE computed AS SELECT 1 AS x; SELECT 1 AS x INTO computed2));
step('a materialized view that the others have still to fill', q(CREATE MATERIALIZED VIEW mv AS SELECT 1 AS x; CREATE INDEX ON mv (x); REFRESH MATERIALIZED VIEW mv; DROP MATERIALIZED VIEW mv));
step('temporary functions and types', q(CREATE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE DOMAIN pg_temp.dom AS int; CREATE TYPE pg_temp.en AS ENUM ('a');
	CREATE TEMP TABLE st (x int, y int); CREATE STATISTICS pg_temp.sts ON x, y FROM st; DROP STATISTICS pg_temp.sts; DROP DOMAIN pg_temp.dom; DROP FUNCTION pg_temp.f()));
step('a foreign partition', q(CREATE FOREIGN DATA WRAPPER fdw; CREATE SERVER far FOREIGN DATA WRAPPER fdw; CREATE TABLE mixedp (x int) PARTITION BY LIST (x); SELECT quorum.remove_table('mixedp');
	CREATE FOREIGN TABLE farp PARTITION OF mixedp FOR VALUES IN (1) SERVER far; ALTER TABLE mixedp DETACH PARTITION farp; ALTER TABLE mixedp ATTACH PARTITION farp FOR VALUES IN (1);
	DROP TABLE mixedp; DROP FOREIGN DATA WRAPPER fdw CASCADE));
step('a table with a temporary child', q(CREATE TABLE par (v text); CREATE TEMP TABLE chi (PRIMARY KEY (v)) INHERITS (par); ALTER TABLE par ALTER v TYPE int USING length(v)));
step('tables that change their tablespace', q(SET allow_in_place_tablespaces = on; CREATE TABLESPACE here LOCATION ''; CREATE TABLE spaced (a int) TABLESPACE here;
	ALTER TABLE ALL IN TABLESPACE here SET TABLESPACE pg_default; DROP TABLESPACE here));
step('a tablespace that the others lack', q(SET allow_in_place_tablespaces = on; CREATE TABLESPACE here LOCATION '';
	ALTER TABLE spaced SET TABLESPACE here, ADD b int; ALTER TABLE spaced SET TABLESPACE pg_default; DROP TABLESPACE here));
step("a schema with another role's table changes its owner", q(CREATE ROLE landlord; CREATE ROLE heir ROLE landlord; GRANT CREATE ON DATABASE postgres TO landlord;
	CREATE SCHEMA estate AUTHORIZATION landlord; CREATE TABLE estate.rented (); SET ROLE landlord; ALTER SCHEMA estate OWNER TO heir));
step('a partition bounded by the moment', q(CREATE TABLE p9 PARTITION OF p FOR VALUES FROM (extract(epoch FROM now())::int) TO (2147483647)));
step('one bounded by chance', q(CREATE TABLE p7 PARTITION OF p FOR VALUES FROM ((random() * 1000)::int + 1000) TO (3000)));
step('another one that is attached', q(CREATE TABLE p8 (LIKE p9); ALTER TABLE p ATTACH PARTITION p8 FOR VALUES FROM ((random() * 1000)::int + length('()') + 3000) TO (5000)));
step('a volatile default', q(INSERT INTO a (id, v) VALUES (900, 1), (901, 2); ALTER TABLE a ADD COLUMN r1 float8 DEFAULT random()));
step('now() as a default for rows that are there', q(ALTER TABLE a ADD COLUMN r2 timestamptz DEFAULT now()));
step('a default of the moment', q(ALTER TABLE a ADD COLUMN r3 timestamptz DEFAULT 'now'));
step('a new serial column', q(ALTER TABLE a ADD COLUMN s serial));
step('a volatile USING', q(ALTER TABLE a ALTER COLUMN tw TYPE float8 USING random()));
step('all triggers', q(ALTER TABLE a DISABLE TRIGGER ALL; INSERT INTO a (id, v) VALUES (902, 1); ALTER TABLE a ENABLE TRIGGER ALL; INSERT INTO a (id, v) VALUES (903, 1)));

# --- what changes replicated tables in passing ---

step('a column whose type goes', q(DROP TYPE color CASCADE));
step('replicated and others together', q(CREATE TABLE b2 (id int PRIMARY KEY); DROP TABLE b2, plain));
step('unlogged', q(CREATE TABLE b3 (id int PRIMARY KEY); ALTER TABLE b3 SET UNLOGGED));
step('DROP OWNED', q(DROP OWNED BY app));

is($c->node($_)->safe_psql($db, 'SELECT defects FROM quorum.stat_replication'), '0', "n$_ had no defect") for 1 .. 3;
unlike(slurp_file($_->logfile), qr/PANIC|TRAP:|was terminated by signal (6|11)|could not apply entry/, $_->name . ' logged no crash')
  for $c->nodes;

done_testing();
