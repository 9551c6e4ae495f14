# Schema statements whose result must not depend on the member: foreign partitions, materialized views, SET LOGGED,
# computed values, event triggers, temporary objects, statements on a member that lags or has stopped.
#
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: quorum.read_timeout, so that a statement waits for a member that is held.
# Set-up: replicate_ddl = off, to make a view differ and a member stop.
use strict;
use warnings;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.max_log_size = '16MB'\nquorum.read_timeout = '60s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub on_all { my ($sql) = @_; $c->settle; return join ' ', map { my @r = $c->try_sql($_, $sql); $r[0] || $r[1] } $c->nodes; }
sub same_rows { my ($view, $what) = @_; $c->settle; $c->tables_equal($view, $what); }

# Starts the statement, and returns when it has ended or waits.
sub start
{
	my ($node, $sql) = @_;
	my $session = $c->session($node);
	my $pid = $session->query('SELECT pg_backend_pid()');

	$session->query_until(qr/sent/, "\\echo sent\n/* started */ $sql;\n");
	$c->wait_until('the statement has begun', sub {
		run($node, "SELECT query ~ 'started' AND wait_event IS NOT NULL FROM pg_stat_activity WHERE pid = $pid") eq 't' });
	return $session;
}

sub finish { my $state = $c->state_of_error($_[0], 'SELECT 1'); $_[0]->quit; return $state; }

# --- foreign partitions, which stay for the catch-up and the join below ---

$c->ddl(sprintf q(CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw; CREATE EXTENSION postgres_fdw;
	CREATE SERVER n1 FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%d', dbname '%s'); CREATE USER MAPPING FOR PUBLIC SERVER n1;
	CREATE UNLOGGED TABLE archive (id int, r float8); CREATE TABLE spread (id int) PARTITION BY LIST (id);
	CREATE TABLE spread_here PARTITION OF spread FOR VALUES IN (1); INSERT INTO spread VALUES (1);
	CREATE FOREIGN TABLE spread_far PARTITION OF spread FOR VALUES IN (2) SERVER n1 OPTIONS (table_name 'archive')), $n1->host, $n1->port, $db);
$c->fails_with($n1, $_, '0A000', qr/both replicated tables and foreign table/, "$_ is a mixed transaction")
  for 'INSERT INTO spread VALUES (1), (2)', 'UPDATE spread SET id = 2 WHERE id = 1';
run($n2, 'INSERT INTO spread VALUES (2); INSERT INTO spread_far VALUES (2)');
is(on_all('SELECT sum(id) FROM spread'), '5 5 5', 'rows of a foreign partition are not replicated');
$c->ddl(q(CREATE FOREIGN TABLE spread_file PARTITION OF spread FOR VALUES IN (3) SERVER files OPTIONS (program 'echo 3,', format 'csv');
	ALTER TABLE spread ADD r float8 DEFAULT random()));
is(on_all('SELECT sum(id) FROM spread'), '8 8 8', 'nor are they truncated when the others are sent');

$c->ddl('CREATE SCHEMA imported');
$n3->stop;
$c->wait_for_leader;
run($n1, 'IMPORT FOREIGN SCHEMA public LIMIT TO (archive, spread) FROM SERVER n1 INTO imported; ALTER TABLE archive ADD later int');
$c->restart($n3);
is(on_all('SELECT * FROM imported.archive LIMIT 1'), '2| 2| 2|', 'IMPORT FOREIGN SCHEMA asks the server once');

# --- materialized views ---

$c->ddl(q(CREATE ROLE kim; GRANT ALL ON SCHEMA public TO kim; SET ROLE kim;
	CREATE TYPE mood AS ENUM ('glad'); CREATE TABLE t (id int PRIMARY KEY, note text); CREATE TABLE calls (n int);
	CREATE FUNCTION noted() RETURNS int LANGUAGE sql AS 'INSERT INTO public.calls VALUES (1) RETURNING n';
	CREATE MATERIALIZED VIEW v AS SELECT id, random(), repeat('x', 500), ARRAY['glad'::mood], 't'::regclass FROM t; CREATE UNIQUE INDEX ON v (id);
	CREATE MATERIALIZED VIEW writes AS SELECT noted();
	CREATE MATERIALIZED VIEW emptied AS SELECT 1;
	INSERT INTO t SELECT generate_series(1, 6);
	CREATE MATERIALIZED VIEW needs_key AS SELECT id, note, random() FROM t GROUP BY id));
is(on_all('SELECT count(*) FROM calls'), '1 1 1', 'the query of a view runs once');
run($n1, 'EXPLAIN ANALYZE CREATE MATERIALIZED VIEW explained AS SELECT noted()');
is(on_all('SELECT count(*) FROM calls, explained'), '2 2 2', 'also under EXPLAIN ANALYZE');
same_rows('needs_key', 'CREATE');
run($n1, 'SET ROLE kim; BEGIN; REFRESH MATERIALIZED VIEW v; DELETE FROM t; COMMIT');
is(on_all('SELECT count(*) FROM v'), '6 6 6', 'a view has the rows of its refresh');
run($n2, 'INSERT INTO t SELECT generate_series(1, 3000); REFRESH MATERIALIZED VIEW CONCURRENTLY v; DELETE FROM t WHERE id > 3');
same_rows('v', 'CONCURRENTLY, with many rows');
is(on_all('SELECT id FROM v WHERE id = 2900'), '2900 2900 2900', 'its index has them');
run($n3, 'BEGIN; SAVEPOINT s; REFRESH MATERIALIZED VIEW v; ROLLBACK TO s; INSERT INTO t VALUES (4); COMMIT');
is(on_all('SELECT count(*) FROM v'), '3000 3000 3000', 'a refresh that is rolled back');
run($n1, q(CREATE FUNCTION catches(a int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1 / (a - a); EXCEPTION WHEN OTHERS THEN RETURN a; END';
	CREATE MATERIALIZED VIEW caught AS SELECT generate_series(1, 3) AS a; CREATE UNIQUE INDEX ON caught (catches(a))));
run($n1, 'REFRESH MATERIALIZED VIEW caught');
is(on_all('SELECT sum(a) FROM caught'), '6 6 6', 'an index whose function catches an error');
run($n3, 'REFRESH MATERIALIZED VIEW v WITH NO DATA');
is(on_all('TABLE v'), '55000 55000 55000', 'WITH NO DATA');

my $early = $c->session($n2);
$early->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$c->ddl('REFRESH MATERIALIZED VIEW v');
is($early->query('SET enable_seqscan = off; SELECT count(*), (SELECT id FROM v WHERE id = 2) FROM v'), '4|2', 'a snapshot sees the rows of a view that is filled later');
$c->ddl('REFRESH MATERIALIZED VIEW v');
is($early->query('SELECT count(*) FROM v; COMMIT'), '4', 'its reader outlasts a refresh on another member');
$early->query('BEGIN; SELECT count(*) FROM v');
my $waiting = start($n2, 'REFRESH MATERIALIZED VIEW v');
$c->wait_until('it waits for the reader', sub { run($n2, q(SELECT count(*) FROM pg_locks WHERE relation = 'v'::regclass AND NOT granted)) });
is($c->state_of_error($early, 'REFRESH MATERIALIZED VIEW v; COMMIT') . finish($waiting), '', 'a reader refreshes a view while another refresh waits for it');
$early->quit;

my $first = $c->session($n1);
$first->query('BEGIN; REFRESH MATERIALIZED VIEW v');
my $second = start($n2, 'REFRESH MATERIALIZED VIEW v');
is($c->state_of_error($first, 'COMMIT') . finish($second), '', 'two members refresh a view at once');
same_rows('v', 'afterwards');

$first->query('BEGIN; REFRESH MATERIALIZED VIEW v');
run($n2, q(ALTER TYPE mood RENAME VALUE 'glad' TO 'happy'));
$c->settle;
is($c->state_of_error($first, 'COMMIT'), '40001', 'a refresh conflicts with a change of the types that it stores');
$first->quit;

my $differing = 'SELECT table_name, node_name FROM quorum.verify() WHERE same IS NOT TRUE';
my $health = q(SELECT count(*) FROM quorum.health WHERE hint ~ 'REFRESH MATERIALIZED VIEW');
$c->settle;
is(run($n1, $differing), '', 'verify() finds equal views');
$c->only_on($n3, 'REFRESH MATERIALIZED VIEW v');
is(run($n1, $differing), 'public.v|n3', 'and one that differs');
is(run($n1, $health), '1', 'health says what to do');
is(($c->try_sql($n1, q(SELECT node_name, same, row_count FROM quorum.verify('v'))))[1], "n1|t|4\nn2|t|4\nn3|f|4", 'verify() of one view');
run($n2, 'REFRESH MATERIALIZED VIEW v');
is(run($n1, $differing) . run($n1, $health), '0', 'REFRESH repairs it');

$c->leave_behind($n3, sub { run($n1, 'REFRESH MATERIALIZED VIEW v; REFRESH MATERIALIZED VIEW emptied WITH NO DATA; DELETE FROM t') });
$c->restart($n3);
same_rows([qw(v needs_key spread)], 'after a catch-up');

# Neither the index nor the domain is evaluated for a copy, also if caches are invalidated in the middle of it.
$c->ddl(q(CREATE DOMAIN low AS int; CREATE TABLE odd AS SELECT '{9}'::low[] AS a, 1 AS n;
	CREATE FUNCTION fickle() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'; CREATE INDEX ON odd ((n + fickle()));
	ALTER DOMAIN low ADD CHECK (VALUE < 5) NOT VALID; CREATE OR REPLACE FUNCTION fickle() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1 / 0; END'));
# A server that joins creates these in the order of their names.
$c->ddl(q(CREATE TABLE indexed (a int) PARTITION BY LIST (a); CREATE UNIQUE INDEX indexed_z ON indexed (a) WHERE a > 0; CREATE INDEX indexed_b ON indexed (a);
	CREATE ROLE zoe; CREATE ROLE abe; CREATE ROLE both_groups IN ROLE zoe, abe; GRANT SELECT ON indexed TO zoe, abe WITH GRANT OPTION;
	GRANT INSERT ON indexed TO abe WITH GRANT OPTION));
my $n4 = $c->add_node;
$n4->start;
$c->hold_at($_, 'discard-caches') for $c->nodes;
run($n4, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4, $n1);
$c->release_at($_, 'discard-caches') for $c->nodes;
$c->ddl('DROP FUNCTION fickle CASCADE');
same_rows('odd', 'a join under invalidations');
same_rows([qw(v needs_key spread)], 'after a join');
is(on_all('TABLE emptied'), '55000 55000 55000 55000', 'a view without data stays so');
run($n4, 'INSERT INTO t VALUES (1); REFRESH MATERIALIZED VIEW v');
same_rows('v', 'the new member refreshes it');
run($n1, 'SET ROLE both_groups; GRANT SELECT ON indexed TO kim');
is(on_all(q(SELECT relacl::text ~ 'kim=r/zoe' FROM pg_class WHERE relname = 'indexed')), 't t t t', 'no member chooses a grantor by its own OIDs');
$c->ddl(q(CREATE TABLE indexed_1 PARTITION OF indexed FOR VALUES IN (1); CREATE TABLE indexed_2 (a int); ALTER TABLE indexed ATTACH PARTITION indexed_2 DEFAULT;
	CREATE TABLE indexed_3 (LIKE indexed INCLUDING ALL); SET ROLE both_groups; GRANT INSERT ON indexed TO kim));
is(on_all(q(SELECT count(*) FROM pg_indexes WHERE indexname ~ '^indexed_._a_idx$' AND indexdef ~ 'UNIQUE')), '3 3 3 3', 'nor the name of a copied index');
run($n1, q(SELECT quorum.remove_member('n4')));
$n4->stop;
$c->remove_node($n4);
$c->behind_the_back($n3, 'DELETE FROM spread_here');
is(run($n1, $differing), 'public.spread|n3', 'verify() of a table with foreign partitions');
run($n3, q(SELECT quorum.resync_table('spread')));
is(on_all('SELECT sum(id) FROM spread'), '8 8 8', 'and its repair');

# --- SET LOGGED ---

my $count = 'SELECT count(*) FROM u';
$c->ddl('CREATE UNLOGGED TABLE u (id int)');
run($c->node($_), "INSERT INTO u SELECT $_ * generate_series(1, 100)") for 1 .. 3;
$c->fails_with($n1, "SET quorum.apply_ahead_size = $_->[0]; ALTER TABLE u SET LOGGED", '55000', qr/would destroy/,
	"SET LOGGED is refused while others have rows, $_->[1]") for [ 'DEFAULT', 'by default' ], [ -1, 'without applying ahead' ];
is(on_all('SELECT max(id) FROM u'), '100 200 300', 'they keep them');
run($n2, 'TRUNCATE u');
run($n3, 'UPDATE u SET id = id / 3');
run($n1, 'ALTER TABLE u SET LOGGED');
is(on_all($count), '100 100 100', 'it is accepted if they have none, or the same');
run($n1, 'ALTER TABLE u SET UNLOGGED; DELETE FROM u WHERE id > 50; ALTER TABLE u ALTER id TYPE bigint; ALTER TABLE u SET LOGGED');
is(on_all($count), '50 50 50', 'or only those that SET UNLOGGED has left');
$c->ddl('ALTER TABLE u SET UNLOGGED');
run($n2, 'INSERT INTO u VALUES (0)');
$c->fails_with($n1, 'ALTER TABLE u ALTER id TYPE int; ALTER TABLE u SET LOGGED', '55000', qr/would destroy/, 'but no row besides them');
my $reader = $c->session($n2);
$reader->query('BEGIN; TABLE u');
$c->fails_with($n1, q(SET lock_timeout = '100ms'; ALTER TABLE u SET LOGGED), '55P03', qr/"n2"/, 'a member that cannot lock the table to look at its rows objects');
$reader->quit;

$c->ddl('CREATE TABLE moved AS SELECT 1 AS id; ALTER TABLE moved SET UNLOGGED; ALTER TABLE moved ALTER id TYPE bigint');
is(($c->try_sql($n2, 'INSERT INTO moved VALUES (2); ALTER TABLE moved SET LOGGED'))[0] . on_all('SELECT count(*) FROM moved'), '2 2 2',
	'SET UNLOGGED and SET LOGGED on different members');
run($n1, 'BEGIN; ALTER TABLE moved SET UNLOGGED; INSERT INTO moved VALUES (3); COMMIT');
$c->fails_with($n2, 'ALTER TABLE moved SET LOGGED', '55000', qr/would destroy/, 'but not if the first has added rows');

for my $size ('DEFAULT', -1)
{
	$c->ddl('DROP TABLE moved; CREATE UNLOGGED TABLE moved ()');
	$c->hold_at($n1, 'tried');
	my $session = $c->session($n1);
	$session->query_until(qr/sent/, "\\echo sent\nSET quorum.apply_ahead_size = $size; ALTER TABLE moved SET LOGGED;\n");
	$c->wait_held_at($n1, 'tried');
	$c->fails_with($n2, q(SET lock_timeout = '10ms'; INSERT INTO moved DEFAULT VALUES), '55P03', undef,
		"no row can follow the trial, with apply_ahead_size = $size");
	$c->release_at($n1, 'tried');
	is(finish($session), '', 'and the statement commits');
}

# --- copies of a temporary table ---

$c->ddl(q(CREATE TABLE parent (p int CHECK (p > 0));
	CREATE TEMP TABLE model (id int GENERATED ALWAYS AS IDENTITY (START 5 INCREMENT 2) PRIMARY KEY, n bigint GENERATED BY DEFAULT AS IDENTITY CHECK (n > 0));
	CREATE STATISTICS pg_temp.pairs ON id, n FROM model; COMMENT ON COLUMN model.n IS 'a'; COMMENT ON INDEX model_pkey IS 'b';
	COMMENT ON CONSTRAINT model_n_check ON model IS 'c'; COMMENT ON STATISTICS pg_temp.pairs IS 'd';
	CREATE TABLE like_a (LIKE model INCLUDING ALL, t int REFERENCES t, s serial) INHERITS (parent)));
is(($c->try_sql($n1, 'CREATE TEMP TABLE model (id int PRIMARY KEY); CREATE TABLE like_b (LIKE model INCLUDING ALL) PARTITION BY HASH (id)'))[2], '', 'a partitioned copy');
$c->settle;
my @dumps = map { (PostgreSQL::Test::Utils::run_command([ 'pg_dump', '-s', '-d', $_->connstr($db) ]))[0] =~ s/^\\.*//gmr } $n1, $n2;
is_deeply((map { [ grep { /like_/ } split /\n\n/ ] } reverse @dumps), 'LIKE a temporary table gives all members the same definition');
is(($c->try_sql($n2, 'INSERT INTO like_a DEFAULT VALUES RETURNING id'))[1], '5', 'with its identity');
$c->ddl('DROP TABLE like_a');

# --- what the origin has computed or resolved ---

sub alike
{
	my ($what, $sql, @tables) = @_;

	is(($c->try_sql($n1, $sql))[2] =~ s/^NOTICE.*\n(?:LOCATION.*\n?)?//gmr, '', "$what: succeeds");
	$c->settle;
	$c->wait_until('jobs are done', sub { !grep { $c->ask($_, 'SELECT count(*) FROM quorum.index_job') } $c->nodes });
	$c->schemas_equal("$what: the same schema");
	$c->tables_equal(\@tables, "$what: the same rows") if @tables;
}

$c->ddl(q(CREATE SCHEMA scratch; SELECT quorum.add_database('{scratch}'); CREATE DOMAIN chance AS float8 DEFAULT random();
	CREATE FUNCTION weigh(mood) RETURNS float8 RETURN random(); CREATE CAST (mood AS float8) WITH FUNCTION weigh AS ASSIGNMENT;
	CREATE TABLE numbered (id int PRIMARY KEY); INSERT INTO numbered VALUES (2), (1); CREATE TABLE drawn AS SELECT;
	CREATE TABLE moods AS SELECT '{happy}'::mood[] AS v; CREATE TABLE cast_after AS SELECT 1 AS v));
run($n2, 'CLUSTER numbered USING numbered_pkey');
alike('defaults that the statement replaces', 'ALTER TABLE numbered ADD n serial, ALTER n SET DEFAULT 0; ALTER TABLE drawn ADD r chance, ALTER r SET DEFAULT 0',
	qw(numbered drawn));
alike('implicit casts', q(ALTER TABLE moods ALTER v TYPE float8[]; ALTER TABLE cast_after ALTER v TYPE float8 USING 'happy'::mood), qw(moods cast_after));
alike('bounds', q(CREATE TABLE listed (id bigint) PARTITION BY LIST (id); CREATE TABLE by_oid PARTITION OF listed FOR VALUES IN ('listed'::regclass::oid);
	CREATE FOREIGN TABLE by_pid PARTITION OF listed FOR VALUES IN (-pg_backend_pid()) SERVER files OPTIONS (filename '/dev/null');
	CREATE SCHEMA parts CREATE TABLE a PARTITION OF public.listed FOR VALUES IN (pg_backend_pid() + 1e10)
		CREATE TABLE b PARTITION OF public.listed FOR VALUES IN (pg_backend_pid() + 2e10)));
alike('constants that the session prints inexactly', q(SET extra_float_digits = -5; SET DateStyle = 'SQL, DMY'; SET TimeZone = 'Asia/Shanghai';
	CREATE TABLE ranged (f float8) PARTITION BY RANGE (f); CREATE TABLE ranged_1 PARTITION OF ranged FOR VALUES FROM (pi()) TO (random() + 4);
	CREATE TEMP TABLE dated (at timestamptz DEFAULT '2020-01-01', s text); CREATE TABLE public.dated (LIKE dated INCLUDING ALL); DISCARD TEMP;
	CREATE UNIQUE INDEX ON dated (s) WHERE at > '2020-01-01'; CREATE INDEX CONCURRENTLY ON dated (s) WHERE at > '31/01/2020';
	SET standard_conforming_strings = off; CREATE INDEX CONCURRENTLY ON dated (at) WHERE s = chr(1) || E'\\\\\\\\'));
alike('CONCURRENTLY IF NOT EXISTS with a name that is taken',
	'CREATE INDEX listed_id ON listed (id);' . join ';', map { "CREATE INDEX CONCURRENTLY IF NOT EXISTS $_ ON numbered (id)" } qw(numbered_pkey listed listed_id));
run($n1, q(CREATE TABLE toasted WITH (fillfactor = 50, toast.autovacuum_enabled = off) AS SELECT 'a'::text));
is(on_all(q(SELECT t.reloptions || c.reloptions FROM pg_class c JOIN pg_class t ON t.oid = c.reltoastrelid WHERE c.relname = 'toasted')),
	join(' ', ('{autovacuum_enabled=off,fillfactor=50}') x 3), 'CREATE TABLE AS keeps the options of TOAST');

$c->ddl('TRUNCATE calls; CREATE UNLOGGED TABLE own_rows ()');
run($_, 'INSERT INTO own_rows DEFAULT VALUES') for $n1, $n2;
run($n1, 'ALTER TABLE own_rows ADD n int DEFAULT noted()');
is(on_all('SELECT count(*) FROM calls'), '1 1 1', "a default for a member's own rows changes no replicated table");
$c->ddl('DROP TABLE own_rows');

alike('children of foreign and typed tables', q(CREATE FOREIGN TABLE far (id int) SERVER n1; CREATE TABLE near () INHERITS (far);
	CREATE TYPE shape AS (id int); CREATE UNLOGGED TABLE shaped OF shape; CREATE TABLE shaped_too () INHERITS (shaped);
	INSERT INTO near VALUES (1); INSERT INTO shaped_too VALUES (1);
	ALTER FOREIGN TABLE far ADD r float8 DEFAULT random(); ALTER TYPE shape ADD ATTRIBUTE r chance CASCADE;
	CREATE SEQUENCE ticket; ALTER TABLE near ADD n bigint DEFAULT 7; ALTER TABLE far ADD n bigint DEFAULT nextval('ticket');
	CREATE ROLE escaped PASSWORD U&'a!0062' UESCAPE '!' LOGIN), qw(near shaped_too));

# --- a stable default rewrites nothing ---

$c->ddl(q(CREATE TABLE kept (id int, r float8 DEFAULT random()) PARTITION BY LIST (id); CREATE TABLE kept_1 PARTITION OF kept FOR VALUES IN (1);
	CREATE TABLE kept_2 PARTITION OF kept DEFAULT; INSERT INTO kept VALUES (1), (2);
	CREATE FUNCTION tenant() RETURNS text STABLE RETURN current_setting('app.tenant', true)));
my $older = $c->session($n2);
$older->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
alike('stable defaults', q(ALTER TABLE kept ADD IF NOT EXISTS r float8 DEFAULT random(), ADD nothing text DEFAULT tenant(); SET app.tenant = 'a", ''b';
	ALTER TABLE kept ADD who text NOT NULL DEFAULT tenant(), ADD UNIQUE (id, who), ADD pid int DEFAULT pg_backend_pid(), ALTER pid SET DEFAULT 0,
		ADD rel regclass DEFAULT 'kept'), 'kept');
is($older->query('SET enable_seqscan = off; SELECT count(*), min(who), count(nothing), min(rel::text) FROM kept WHERE id > 0 AND pid > 0'), q(2|a", 'b|0|kept),
	'an older snapshot on another member sees the rows with their values');
$older->quit;
alike('those that are not sent as values', q(SET app.tenant = 'c'; SET array_nulls = off; ALTER TABLE kept ADD list text[] DEFAULT ARRAY[tenant(), NULL];
	ALTER TABLE kept ADD again text DEFAULT tenant(), ALTER r TYPE numeric), 'kept');

# --- a CHECK that a replicated table shares with an unlogged one ---

$c->ddl(q(CREATE DOMAIN small AS int; CREATE DOMAIN tiny AS small; CREATE TABLE checked (v tiny); CREATE UNLOGGED TABLE checked_own () INHERITS (checked)));
run($n2, 'INSERT INTO checked_own VALUES (9)');
$c->fails_with($n1, "BEGIN; $_; COMMIT", '23514', qr/checked_own.*"n2"/s, $_)
  for 'ALTER TABLE checked ADD CHECK (v < 9)', 'ALTER TABLE checked ADD w int DEFAULT 9 CHECK (v < w)', 'ALTER DOMAIN small ADD CHECK (VALUE < 9)',
  'ALTER TABLE checked ADD CONSTRAINT late CHECK (v < 9) NOT VALID; ALTER TABLE checked VALIDATE CONSTRAINT late',
  'ALTER DOMAIN small ADD CONSTRAINT late CHECK (VALUE < 9) NOT VALID; ALTER DOMAIN small VALIDATE CONSTRAINT late',
  QuorumCluster::major() >= 18 ? 'ALTER TABLE checked ADD g int GENERATED ALWAYS AS (9) VIRTUAL, ADD CHECK (v < g)' : ();
alike('checks that all rows satisfy', 'ALTER TABLE checked ADD CHECK (v < 10); ALTER DOMAIN small ADD CHECK (VALUE < 10)');
$c->untried($n1, 'ALTER TABLE checked ADD CONSTRAINT late CHECK (v < 9)', $n2);
is(on_all(q(SELECT count(*), (SELECT count(*) FROM pg_constraint WHERE conname = 'late' AND NOT convalidated) FROM checked WHERE v >= 9)), '0|0 1|1 0|0',
	'after the decision it stays NOT VALID where a row violates it');
$c->ddl('DROP TABLE checked CASCADE');

# --- statements that need the rows and indexes of their transaction ---

$c->ddl(q(CREATE TABLE codes AS SELECT 1 AS a, 1 AS b, 1 AS c; CREATE TABLE twice AS VALUES (1), (1); CREATE MATERIALIZED VIEW of_twice AS TABLE twice;
	CREATE TYPE wide AS (n bigint); CREATE TABLE typed OF wide; INSERT INTO typed VALUES (1e15)));
alike($_, "BEGIN; $_; COMMIT") for 'CREATE UNIQUE INDEX ON codes (a); ALTER TABLE numbered ADD FOREIGN KEY (n) REFERENCES codes (a) NOT VALID',
  'CREATE UNIQUE INDEX by_b ON codes (b); ALTER TABLE codes ADD PRIMARY KEY USING INDEX by_b',
  'TRUNCATE twice; REFRESH MATERIALIZED VIEW of_twice; CREATE UNIQUE INDEX ON of_twice (column1)',
  'DELETE FROM typed; ALTER TYPE wide ALTER ATTRIBUTE n TYPE int CASCADE';

# --- partitions and children of new tables ---

$c->ddl(q(CREATE TABLE scratch.own (id int); CREATE TABLE scratch.top (id bigint) PARTITION BY LIST (id);
	CREATE UNLOGGED TABLE scratch.leaf PARTITION OF scratch.top DEFAULT; CREATE TABLE scratch.moving PARTITION OF scratch.top FOR VALUES IN (1)));
my $new_table = 'CREATE TABLE fresh (id int) PARTITION BY LIST (id)';
$c->fails_with($n1, $_, '0A000', qr/cannot be unlogged/, $_) for "BEGIN; $new_table; CREATE UNLOGGED TABLE fresh_1 PARTITION OF fresh DEFAULT; COMMIT",
  'ALTER TABLE listed ATTACH PARTITION scratch.top DEFAULT', 'CREATE SCHEMA fresh CREATE UNLOGGED TABLE p PARTITION OF public.listed DEFAULT';
is(run($n1, q(SELECT object FROM quorum.check_database() WHERE problem ~ 'unlogged partition')), 'table scratch.leaf', 'check_database() names one');
run($n2, 'INSERT INTO scratch.own VALUES (1)');
$c->fails_with($n1, "BEGIN; $new_table; ALTER TABLE fresh ATTACH PARTITION scratch.own DEFAULT; COMMIT", '55000', qr/has rows.*"n2"/s,
	'a new table gets no partition in which another member has rows');
run($n2, 'TRUNCATE scratch.own');
run($n1, 'INSERT INTO scratch.own VALUES (2)');
alike('children of a new table', 'BEGIN; CREATE TABLE base (id int); ALTER TABLE scratch.own INHERIT base;
	CREATE TABLE scratch.heir () INHERITS (base); INSERT INTO scratch.heir VALUES (3); COMMIT', 'base');
alike('a partition of an ordinary table moves', 'ALTER TABLE scratch.moving SET SCHEMA public');

# --- foreign keys of partitions ---

$c->ddl(q(CREATE TABLE scratch.target (id int PRIMARY KEY); CREATE TABLE target (id int PRIMARY KEY) PARTITION BY LIST (id);
	CREATE TABLE scratch.target_1 PARTITION OF target DEFAULT; CREATE TABLE source (id int) PARTITION BY LIST (id);
	CREATE TABLE source_1 PARTITION OF source (FOREIGN KEY (id) REFERENCES scratch.target_1) FOR VALUES IN (1)));
$c->fails_with($n1, $_, '0A000', qr/has a foreign key/, $_) for 'ALTER TABLE target DETACH PARTITION scratch.target_1', q(SELECT quorum.remove_table('target')),
  "BEGIN; $new_table; CREATE TABLE fresh_1 PARTITION OF fresh DEFAULT; ALTER TABLE fresh_1 ADD FOREIGN KEY (id) REFERENCES scratch.target; COMMIT",
  'CREATE SCHEMA fresh CREATE TABLE p PARTITION OF public.source (FOREIGN KEY (id) REFERENCES scratch.target) DEFAULT';

# --- event triggers ---

$c->ddl(q(CREATE TABLE zoned AS SELECT '2020-01-01'::timestamp AS at; CREATE VIEW scratch.zoned AS SELECT; GRANT ALL ON SCHEMA scratch TO kim;
	CREATE FUNCTION switch() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SET LOCAL ' || current_setting('app.switch'); END$$;
	CREATE EVENT TRIGGER switch ON ddl_command_start EXECUTE FUNCTION switch()));
$c->fails_with($n1, q(SET app.switch = 'search_path = scratch'; ALTER TABLE zoned RENAME TO other), '0A000', qr/has changed the role or the search path/,
	'a trigger does not make a statement mean another table');
alike('a trigger that changes the role or a setting', q(SET app.switch = 'ROLE kim'; CREATE TABLE of_kim (); SET app.switch = 'search_path = scratch';
	CREATE VIEW elsewhere AS SELECT; SET app.switch = 'TimeZone = 9'; ALTER TABLE zoned ALTER at TYPE timestamptz; DROP EVENT TRIGGER switch), 'zoned');

$c->ddl(q(TRUNCATE calls; CREATE FUNCTION remember() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
		IF tg_tag <> 'CREATE TABLE AS' THEN CREATE TEMP TABLE former ON COMMIT DROP AS SELECT noted(); END IF; END$$;
	CREATE EVENT TRIGGER remember ON ddl_command_start EXECUTE FUNCTION remember()));
alike('statements whose trigger creates a temporary table', q(CREATE UNIQUE INDEX ON codes (c); CREATE VIEW one AS SELECT 1; DROP TABLE drawn;
	GRANT ALL ON codes TO kim; COMMENT ON TABLE codes IS 'a'; CREATE MATERIALIZED VIEW chosen AS SELECT random()), 'chosen');
$c->ddl(q(DROP EVENT TRIGGER remember; TRUNCATE calls; CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM public.noted(); END';
	CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit(); ALTER EVENT TRIGGER audit ENABLE ALWAYS;
	DROP VIEW one; DROP EVENT TRIGGER audit));
is(on_all('SELECT count(*) FROM calls'), '1 1 1', 'a trigger that is enabled ALWAYS fires at the origin only');

# --- temporary objects that hide permanent ones ---

my $hiding = 'CREATE DOMAIN pg_temp.chance AS int; CREATE TEMP TABLE codes (); CREATE FUNCTION pg_temp.brief() RETURNS int RETURN 1';
$c->fails_with($n1, "$hiding; $_", '0A000', qr/temporary.*HINT/s, $_) for 'GRANT ALL ON DOMAIN chance, low TO kim',
  'CREATE POLICY p ON numbered USING (EXISTS (TABLE codes))', 'CREATE SCHEMA fresh CREATE TABLE t (LIKE codes)',
  'CREATE OR REPLACE FUNCTION weigh(mood) RETURNS float8 RETURN (SELECT count(*) FROM codes)', 'CREATE VIEW typed_so AS SELECT NULL::codes IS NULL',
  q(ALTER TABLE kept ALTER rel SET DEFAULT 'codes'), 'CREATE SCHEMA fresh GRANT ALL ON codes TO kim';
run($n1, q(GRANT SELECT ON codes TO zoe; SET ROLE zoe; SELECT lo_create(7); CREATE TEMP TABLE of_zoe (); RESET ROLE; REASSIGN OWNED BY zoe TO abe;
	ALTER TABLE of_zoe OWNER TO zoe; DROP OWNED BY zoe));
is(on_all(q(SELECT has_table_privilege('zoe', 'codes', 'SELECT'), lomowner::regrole FROM pg_largeobject_metadata)), 'f|abe f|abe f|abe',
	'DROP OWNED and REASSIGN OWNED of a role that has only a temporary table');
alike('privileges that change in a column, an option or for the owner alone', q(GRANT UPDATE (a) ON codes TO abe; GRANT UPDATE (a) ON codes TO abe WITH GRANT OPTION;
	GRANT SELECT (b) ON codes TO zoe; REVOKE ALL ON ALL TABLES IN SCHEMA public FROM zoe; REVOKE ALL ON of_kim FROM kim; REVOKE ALL ON zoned FROM PUBLIC));
alike('statements on them', "$hiding; COMMENT ON DOMAIN chance IS 'mine'; GRANT ALL ON FUNCTION pg_temp.brief TO kim;
	CREATE OR REPLACE FUNCTION pg_temp.brief() RETURNS int RETURN 2; DISCARD TEMP");
is(on_all(q(SELECT obj_description('chance'::regtype) IS NULL)), 't t t', 'leave the permanent ones alone');

# --- objects that are newer than the snapshot ---

for my $level ('REPEATABLE READ', 'SERIALIZABLE')
{
	my $old = $c->session($n1);

	$old->query("BEGIN ISOLATION LEVEL $level; SELECT 1");
	$c->ddl('CREATE MATERIALIZED VIEW newer AS SELECT random(); CREATE UNLOGGED TABLE loaded AS SELECT 1; CREATE TABLE gone ()');
	is($c->error_of($old, 'REFRESH MATERIALIZED VIEW newer; ALTER TABLE loaded SET LOGGED; DROP TABLE gone; COMMIT'), '', "$level uses the current catalog");
	same_rows([qw(newer loaded)], 'all get its rows');
	is(on_all(q(SELECT count(relid) FROM quorum.replicated_table WHERE table_name = 'gone')), '0 0 0', 'and forget the table that it drops');
	$old->quit;
	$c->ddl('DROP MATERIALIZED VIEW newer; DROP TABLE loaded');
}

# --- a member that lags ---

for (
	[ 'DROP TABLE u', 'CREATE TABLE IF NOT EXISTS u (id int)', $count, '0' ],
	[ 'ALTER TABLE u DROP id', 'ALTER TABLE u ADD IF NOT EXISTS id int', 'SELECT count(id) FROM u', '0' ],
	[ 'CREATE TABLE w ()', 'DROP TABLE IF EXISTS w', 'TABLE w', '42P01' ],
	[ 'CREATE TABLE w ()', 'ALTER TABLE w ADD id int', 'SELECT count(id) FROM w', '0' ],
	[ 'CREATE TABLE x AS SELECT 1', 'TRUNCATE x', 'SELECT count(*) FROM x', '0' ],
	[ 'CREATE ROLE lee', 'DROP ROLE IF EXISTS lee', q(SELECT 'lee'::regrole), '42704' ])
{
	my ($missed, $statement, $query, $answer) = @$_;

	$c->hold_at($n2, 'apply-row');
	run($n1, 'INSERT INTO calls VALUES (2)');
	$c->wait_held_at($n2, 'apply-row');
	run($n1, "SET quorum.apply_ahead_size = -1; $missed");
	my $session = start($n2, $statement);
	$c->release_at($n2, 'apply-row');
	is(finish($session) . on_all($query), "$answer $answer $answer", "$statement decides on the current catalog");
}

# --- a member that has stopped, or is alone ---

my $temporary = 'DROP TABLE IF EXISTS mine; CREATE TEMP TABLE mine (id int); CREATE INDEX ON mine (id); DROP TABLE mine';
$c->only_on($n3, 'CREATE VIEW taken AS SELECT');
$n3->stop;
$c->wait_for_leader;
run($n1, 'CREATE TABLE taken (id int)');
$c->restart($n3);
$c->wait_until('n3 stops', sub { $c->ask($n3, 'SELECT detail FROM quorum.status') =~ /already exists/ });
$c->fails_with($n3, $_, '25006', undef, "on a stopped member: $_")
  for 'CREATE TABLE more ()', 'CREATE TABLE IF NOT EXISTS t ()', 'CREATE ROLE more', 'ALTER TABLE t ADD more int', 'TRUNCATE t',
  'REFRESH MATERIALIZED VIEW v', 'CREATE MATERIALIZED VIEW more AS SELECT';
is(($c->try_sql($n3, $temporary))[0], '', 'temporary tables work there');
$c->only_on($n3, 'DROP VIEW taken');
is(on_all('SELECT count(id) FROM taken'), '0 0 0', 'and so does its repair');

$_->stop for $n2, $n3;
$c->poll_no_quorum($n1);
$c->fails_with($n1, 'CREATE TABLE IF NOT EXISTS t ()', '', qr/WARNING.*no quorum/s, 'without a majority the catalog is not known to be current');
is(($c->try_sql($n1, $temporary))[0], '', 'but temporary tables work');

done_testing();
