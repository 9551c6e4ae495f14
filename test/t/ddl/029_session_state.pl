# What a statement takes from its session (settings, temporary objects, rights) neither
# stops other members nor makes them differ; and sessions of one member wait for each
# other's table locks as on a single server.
#
# Set-up: quorum.max_member_lag, since a slow server holds its apply worker for longer.
use strict;
use warnings;

use MemberDiff;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => "quorum.max_member_lag = 0\n");
my ($n1, $n2) = $c->nodes;

$c->found;
$n2->safe_psql($db, 'CREATE TEMP TABLE shifts_oids ()');
$n1->safe_psql($db, q(
	CREATE SCHEMA local;
	SELECT quorum.add_database(except_schemas => '{local}');
	CREATE FUNCTION scaled(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS $$ BEGIN RETURN n * current_setting('app.scale')::int; END $$;
	CREATE TABLE t (id int PRIMARY KEY, v int);
	INSERT INTO t VALUES (1, 1), (2, 2)));
my $diff = MemberDiff->new($c);

sub replicates
{
	my ($what, $sql) = @_;
	my ($state, undef, $err) = $c->try_sql($n1, "SET app.scale = 3; $sql", on_error_stop => 1);
	my $stopped = $diff->standstill;

	die "$what: $stopped->{detail}" if $stopped;
	is(join("\n", $state ? $err : (), $diff->objects, $diff->rows), '', $what);
}

# --- constraints are not validated again ---

replicates('VALIDATE of a check', q(CREATE TABLE heir () INHERITS (t); INSERT INTO heir VALUES (3, 3);
	ALTER TABLE t ADD CONSTRAINT positive CHECK (scaled(v) > 0) NOT VALID; ALTER TABLE t VALIDATE CONSTRAINT positive));
replicates('VALIDATE and a new type of a foreign key whose rows follow', q(DROP TABLE heir; ALTER TABLE t DROP CONSTRAINT positive;
	BEGIN; CREATE TABLE kind (v int PRIMARY KEY); INSERT INTO kind VALUES (1), (2);
	ALTER TABLE t ADD CONSTRAINT fk FOREIGN KEY (v) REFERENCES kind NOT VALID; ALTER TABLE t VALIDATE CONSTRAINT fk;
	ALTER TABLE kind ALTER v TYPE bigint; COMMIT));
replicates('computed keys that a foreign key refers to', q(ALTER TABLE kind ALTER v TYPE int USING v + 0 * random();
	DROP TABLE kind CASCADE));
replicates('new tables that refer to each other', q(BEGIN; CREATE TABLE hen (id int PRIMARY KEY, egg int);
	CREATE TABLE egg (id int PRIMARY KEY, hen int REFERENCES hen); INSERT INTO hen VALUES (1, 1); INSERT INTO egg VALUES (1, 1);
	ALTER TABLE hen ADD FOREIGN KEY (egg) REFERENCES egg; COMMIT));
replicates('CLUSTER marks the index', 'CLUSTER t USING t_pkey');

# --- functions that are IMMUTABLE in name only ---

replicates('USING', 'ALTER TABLE t ALTER v TYPE int USING scaled(v)');
replicates('a generated column', 'ALTER TABLE hen ADD g int GENERATED ALWAYS AS (scaled(id)) STORED');
replicates('a partition key', q(CREATE TABLE parts (LIKE t) PARTITION BY LIST (scaled(id));
	CREATE TABLE parts_rest PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (9, 9)));
$c->fails_with($n1, "SET app.scale = 3; $_", '42704', qr/Member "n2" cannot execute/, "fails at the origin: $_")
  for 'CREATE INDEX ON t (scaled(v))', 'ALTER TABLE parts ATTACH PARTITION t FOR VALUES IN (3, 6)',
  'CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1)';

$n1->safe_psql($db, q(SET app.scale = 3; CREATE TABLE late (id int PRIMARY KEY); CREATE INDEX late_scaled ON late (scaled(id));
	INSERT INTO late VALUES (1), (2); INSERT INTO late VALUES (3)));
$c->comes_to_be($n2, 'SET app.scale = 3; SET enable_seqscan = off; SELECT count(*) FROM late WHERE scaled(id) > 0', 3,
	'rows for which an index expression fails are stored and found');
like($c->ask($n2, 'SELECT * FROM quorum.check_database()'), qr/late_scaled\|is invalid/, 'the index is reported');
$n2->safe_psql($db, 'SET app.scale = 3; REINDEX INDEX late_scaled');

# --- index code runs as the table's owner ---

replicates('a range type of a user', q(CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app; SET ROLE app;
	CREATE FUNCTION as_app(a int, b int) RETURNS float8 IMMUTABLE LANGUAGE plpgsql
		AS $$ BEGIN ASSERT current_user = 'app', 'called as ' || current_user; RETURN a - b; END $$;
	CREATE TYPE span AS RANGE (subtype = int, subtype_diff = as_app);
	CREATE TABLE spans (id int PRIMARY KEY, s span); CREATE INDEX ON spans USING gist (s);
	INSERT INTO spans SELECT g, span(g, g + 1) FROM generate_series(1, 1000) g));
replicates('a superuser locks the table', qq(CREATE UNIQUE INDEX ON spans ((id + as_app(2, 1)));
\\c
	BEGIN; LOCK TABLE spans; COMMIT; DROP TABLE spans));

# --- temporary objects ---

$c->fails_with($n1, "BEGIN; $_", '0A000', qr/cannot depend on temporary/, "refused without a trial: $_")
  for 'CREATE DOMAIN pg_temp.d AS int; ALTER TABLE t ADD d pg_temp.d',
  q(CREATE TEMP SEQUENCE s; ALTER TABLE t ALTER v SET DEFAULT nextval('s'));

replicates('what depends on a temporary table stays here', q(CREATE TEMP TABLE mine (a int); CREATE DOMAIN of_mine AS mine[];
	CREATE FUNCTION of_mine(mine) RETURNS int LANGUAGE sql AS 'SELECT 1'; DROP FUNCTION of_mine; DROP TABLE mine CASCADE));

# --- what only this server or session knows ---

replicates('a table for defaults, OIDs and system columns', q(CREATE TABLE own AS SELECT 't'::regclass AS r, 1 AS v;
	CREATE FUNCTION port() RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT current_setting('port') $$));
replicates($_, "ALTER TABLE own $_")
  for 'ADD p text DEFAULT port()', q(ADD o oid DEFAULT 'own'::regclass), 'ALTER v TYPE text USING xmin',
  q(ADD a aclitem; UPDATE own SET a = 'app=r/app', r = 'own'), 'ALTER r TYPE oid',
  'ADD f float8 DEFAULT random(), ALTER f SET DEFAULT 1';
replicates('tables that a statement changes without naming them', q(CREATE TABLE local.base (id int);
	CREATE TABLE derived () INHERITS (local.base); INSERT INTO derived VALUES (1); ALTER TABLE local.base ADD r float8 DEFAULT random();
	CREATE TYPE shape AS (a int); CREATE TABLE typed OF shape; INSERT INTO typed VALUES (1);
	CREATE DOMAIN dice AS float8 DEFAULT random(); ALTER TYPE shape ADD ATTRIBUTE r dice CASCADE));
replicates('a volatile cast', q(CREATE FUNCTION to_point(float8) RETURNS point LANGUAGE sql AS 'SELECT point($1, random())';
	CREATE CAST (float8 AS point) WITH FUNCTION to_point AS ASSIGNMENT; ALTER TABLE own ALTER f DROP DEFAULT, ALTER f TYPE point));
$c->fails_with($n1, 'CREATE TEMP TABLE t (); GRANT SELECT ON t, own TO app', '0A000', qr/temporary/, 'a temporary table hides another one');
$c->fails_with($n1, q(CREATE TABLE long (v text UNIQUE); SET default_toast_compression = lz4; INSERT INTO long VALUES (repeat('ab', 150000))),
	'54000', qr/Member "n2"/, 'a key that fits only with the compression of the session')
  if $c->ask($n1, q(SELECT 1 FROM pg_settings WHERE 'lz4' = ANY (enumvals)));
replicates('stored settings', q(SET work_mem = '7MB'; ALTER ROLE app SET work_mem FROM CURRENT; ALTER ROLE app SET role = app;
	CREATE FUNCTION f() RETURNS int LANGUAGE sql SET work_mem FROM CURRENT SET role = app SET app.scale FROM CURRENT AS 'SELECT 1'));
replicates('another database', q(CREATE DATABASE other; GRANT CONNECT ON DATABASE other TO app; COMMENT ON DATABASE other IS 'x';
	ALTER DATABASE other OWNER TO app; DROP DATABASE other));
replicates('EXPLAIN ANALYZE', q(EXPLAIN ANALYZE CREATE TABLE explained AS SELECT random(), NULL::regclass AS r, NULL::regproc AS p));
$c->fails_with($n1, $_->[0], $_->[1], qr/Member "n2"/, "a value that another member cannot read: $_->[1]")
  for [ q(CREATE TEMP TABLE mine (); UPDATE explained SET r = 'mine'), '42P01' ],
  [ q(UPDATE explained SET p = 'abs(int)'::regprocedure::oid), '42725' ];

# --- tables that change sides with their rows ---

replicates('a table becomes a partition of a new one', q(CREATE TABLE old AS SELECT 1 AS id; BEGIN;
	CREATE TABLE split (id int) PARTITION BY LIST (id); ALTER TABLE split ATTACH PARTITION old DEFAULT; COMMIT; INSERT INTO split VALUES (2)));
$c->fails_with($n1, 'CREATE TABLE local.root (LIKE t) PARTITION BY LIST (id); ALTER TABLE local.root ATTACH PARTITION t DEFAULT',
	'0A000', qr/which is not replicated/, 'but not of an ordinary one');
replicates('rows move out of the default partition', q(BEGIN; DELETE FROM split WHERE id = 1;
	CREATE TABLE local.one PARTITION OF split FOR VALUES IN (1); INSERT INTO split VALUES (1); COMMIT));
replicates('a partition is detached as an ordinary table and attached again',
	'ALTER TABLE split DETACH PARTITION local.one; ALTER TABLE split ATTACH PARTITION local.one FOR VALUES IN (1)');
replicates('a bulk load', 'ALTER TABLE own SET UNLOGGED; INSERT INTO own DEFAULT VALUES; ALTER TABLE own SET LOGGED');

# --- keys do not depend on settings, and stand for locks that were taken in passing ---

replicates('unique keys', q(CREATE TABLE named (rel regclass PRIMARY KEY); CREATE TABLE dated (id int PRIMARY KEY, v int, at timestamptz);
	CREATE UNIQUE INDEX ON dated (v) WHERE at > '2020-01-01 00:00+00';
	CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE moods (m mood[]); CREATE SEQUENCE drawn));
$c->hold_apply($n2, 'on');
$n1->safe_psql($db, q(SET timezone = 'UTC'; SET quorum.apply_ahead_size = -1; INSERT INTO named VALUES ('t'); INSERT INTO dated VALUES (1, 1, now());
	SELECT nextval('drawn')));
like(($c->try_sql($n2, "SET quorum.replay = off; SET quorum.read_timeout = '10ms'; SET quorum.commit_timeout = '20s'; SET quorum.apply_ahead_size = -1; $_"))[0], qr/40001|23505/, "conflicts: $_")
  for q(SET search_path = ''; INSERT INTO public.named VALUES ('public.t')),
  q(SET timezone = 'Asia/Tokyo'; INSERT INTO dated VALUES (2, 1, now())),
  q(BEGIN; REINDEX TABLE named; INSERT INTO t VALUES (20, 20); COMMIT), 'DROP SEQUENCE drawn';
$n1->safe_psql($db, q(ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'));
like(($c->try_sql($n2, q(SET quorum.replay = off; INSERT INTO moods VALUES ('{sad}'))))[0], qr/40001|22P02/, 'a row with a label that was renamed elsewhere');
$c->hold_apply($n2, 'off');
$c->settle;

# --- locks ---

my ($one, $two, $remote) = map { $c->session($_) } $n1, $n1, $n2;

sub start_waiting
{
	my ($session, $sql) = @_;

	$session->{stderr} = '';
	$session->query_until(qr/started/, "\\echo started\n$sql;\n");
	$c->wait_until('it waits', sub { $c->ask($n1, q(SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND application_name ~ '029')) });
}

$one->query('BEGIN; INSERT INTO t VALUES (10, 10)');
is(($c->try_sql($n1, 'BEGIN; LOCK TABLE t NOWAIT'))[0], '55P03', 'NOWAIT beside a local writer');
start_waiting($two, 'ALTER TABLE t ADD CONSTRAINT c CHECK (v > 0) NOT VALID');
is($c->state_of_error($one, 'COMMIT'), '', 'a schema change waits for a local writer');
is($c->state_of_error($two, 'SELECT'), '', 'and follows it');
$c->settle;

$remote->query('BEGIN; INSERT INTO t VALUES (11, 11)');
$n1->safe_psql($db, 'ALTER TABLE t VALIDATE CONSTRAINT c');
is($c->state_of_error($remote, 'COMMIT'), '', 'VALIDATE does not disturb writers');
$c->settle;

$_->query('BEGIN; LOCK TABLE t IN ACCESS SHARE MODE') for $one, $two;
$remote->query('BEGIN; INSERT INTO t VALUES (12, 12)');
start_waiting($one, q(SET deadlock_timeout = '5min'; LOCK TABLE t));
is($c->state_of_error($two, q(SET deadlock_timeout = '10ms'; LOCK TABLE t)), '40P01', 'a deadlock of LOCK TABLE');
$c->settle;
like($c->error_of($remote, 'COMMIT'), qr/lock on table "t"/, 'a writer of another member learns of the table');
$_->quit for $one, $two, $remote;

unlike(slurp_file($_->logfile), qr/could not apply entry|PANIC|TRAP:|leak|was terminated by signal (6|11)/, $_->name . ' never stopped')
  for $c->nodes;

done_testing();
