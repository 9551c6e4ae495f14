# SERIALIZABLE across members (src/rows/serializable). A reader on one member reads, a rival on another
# changes something and commits, and then the reader commits a write of its own. It must be refused if
# its read would now give something else, and should not be otherwise.
#
# Set-up: replicate_ddl = off, for indexes that one member lacks.
# Set-up: autovacuum = off, since statistics change the plans, and with them what is read.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "autovacuum = off\n")->ready_made;

$c->ddl($c->icu_or_c(<<'SQL'));
	CREATE EXTENSION citext; CREATE EXTENSION tablefunc; CREATE EXTENSION pg_trgm;
	CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
	CREATE TYPE mood AS ENUM ('sad', 'glad');
	CREATE DOMAIN code AS varchar(10);
	CREATE TABLE note (what text);
	CREATE TABLE doctor (name text PRIMARY KEY, on_call boolean);
	INSERT INTO doctor VALUES ('alice', true), ('bob', true);
	CREATE TABLE booking (id int PRIMARY KEY, room int, during int4range);

	CREATE TABLE t (w int, id int, grp int, v int, other int, PRIMARY KEY (w, id));
	CREATE INDEX ON t (grp, v);
	CREATE INDEX ON t ((v % 100)) WHERE grp = 3;
	CREATE TABLE typed (id int8 PRIMARY KEY, txt text, blurred text COLLATE nocase, ci citext, ch char(5), c code, n numeric,
		f float4, d date, m mood, tags int[], r int4range, h int, due date, word text);
	CREATE INDEX ON typed (due); CREATE INDEX ON typed USING gist (word gist_trgm_ops);
	CREATE INDEX ON typed (txt); CREATE INDEX ON typed (blurred); CREATE INDEX ON typed (ci);
	CREATE INDEX ON typed USING gin (tags); CREATE INDEX ON typed USING gist (r);
	CREATE INDEX ON typed USING hash (h); CREATE INDEX ON typed USING brin (d);
	CREATE TABLE heap (a int, b int); CREATE INDEX ON heap (b, a);
	CREATE TABLE early (a int NOT NULL); CREATE UNIQUE INDEX ON early (a); CREATE TABLE late (LIKE early INCLUDING INDEXES);
	CREATE TABLE part (k int, id int, v int, PRIMARY KEY (k, id)) PARTITION BY LIST (k);
	CREATE TABLE part1 PARTITION OF part FOR VALUES IN (1);
	CREATE TABLE part2 (v int, id int NOT NULL, k int NOT NULL); ALTER TABLE part ATTACH PARTITION part2 FOR VALUES IN (2);
	CREATE TABLE bare (k int) PARTITION BY LIST (k);
	CREATE TABLE elder (id int, v int); CREATE TABLE younger () INHERITS (elder);
	CREATE TABLE child (id int PRIMARY KEY, w int, parent int, FOREIGN KEY (w, parent) REFERENCES t);
	CREATE TABLE mail (address text); CREATE UNIQUE INDEX ON mail (lower(address));
	CREATE TABLE queue (id int PRIMARY KEY, grp int, priority int); CREATE INDEX ON queue (grp, priority DESC, id);
	CREATE VIEW first_group WITH (security_barrier) AS SELECT id, v FROM t WHERE grp = 1;
	CREATE FUNCTION v_of(int) RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE AS
		'BEGIN RETURN (SELECT v FROM t WHERE w = 1 AND id = $1); END';
	CREATE TABLE watched (v int);
	CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.v = v_of(1); RETURN NEW; END';
	CREATE TRIGGER fill BEFORE INSERT ON watched FOR EACH ROW EXECUTE FUNCTION fill();
	CREATE ROLE tenant; GRANT ALL ON t, note TO tenant;
	ALTER TABLE t ENABLE ROW LEVEL SECURITY;
	CREATE POLICY own ON t USING (grp = current_setting('app.grp')::int);

	CREATE PROCEDURE refill() LANGUAGE sql AS $$
		DELETE FROM child; DELETE FROM t; DELETE FROM typed; DELETE FROM heap; DELETE FROM part; DELETE FROM elder;
		DELETE FROM mail; DELETE FROM queue;
		INSERT INTO t SELECT w, id, id, 10 * id, 0 FROM generate_series(1, 2) w, generate_series(1, 4) id;
		INSERT INTO typed VALUES (1, 'a', 'Ab', 'Ab', 'a', 'a', 1.0, 0, '2020-01-01', 'sad', '{1}', int4range(1, 5), 1);
		INSERT INTO heap VALUES (1, 1), (2, 2);
		INSERT INTO part VALUES (1, 1, 1), (2, 1, 1), (2, 2, 2);
		INSERT INTO younger VALUES (1, 1);
		INSERT INTO mail VALUES ('Kim'), ('Lee');
		INSERT INTO queue SELECT g, 1, 5 FROM generate_series(10, 13) g;
	$$;
SQL
my %lacks_index = (heap => 2, early => 2, late => 1);
$c->only_on($c->node($lacks_index{$_}), "UPDATE pg_index SET indisvalid = false, indisready = false, indislive = false WHERE indrelid = '$_'::regclass")
  for sort keys %lacks_index;

my ($reader, $rival, $third) = map { PlainSession->new($_) } $c->nodes;

$_->must("SET quorum.write_consistency = applied_all; SET default_transaction_isolation = serializable") for $reader, $rival, $third;
$reader->must('SET client_min_messages = debug1');

my %plans = (
	sequential => 'SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off',
	index => 'SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off',
	bitmap => 'SET LOCAL enable_seqscan = off; SET LOCAL enable_indexscan = off',
	parallel => q(SELECT set_config(name, CASE WHEN name ~ 'force|debug' THEN 'on' ELSE '0' END, true) FROM pg_settings
		WHERE name ~ '^(force_parallel_mode|debug_parallel_query|parallel_(setup|tuple)_cost|parallel_leader_part.*)$'));

# 'refused'; 'repeated': it committed after repeating its scans; or 'unnoticed'.
sub outcome
{
	my ($read, $change, $plan) = @_;

	$reader->must('CALL refill()');
	$reader->must("BEGIN; SET LOCAL jit = off; " . ($plans{ $plan // '' } // ''));
	$reader->run($_)->{state} =~ /^(|22012)$/ or die "$_ has failed" for ref $read ? @$read : $read;
	$reader->must(q(INSERT INTO note VALUES ('x')));
	$rival->must($change);
	my $result = $reader->run('COMMIT');

	return $result->{notices} =~ /repeated the scans/ ? 'repeated' : 'unnoticed' if $result->{state} eq '';
	return $result->{state} eq '40001' && $result->{error} =~ /transaction read from table/ ? 'refused' : $result->{error};
}

sub set_v { return "UPDATE t SET v = v + 1 WHERE w = 1 AND id = $_[0]"; }
sub add_typed { return "INSERT INTO typed (id, $_[0]) VALUES (2, $_[1])"; }
sub generic { return "SET LOCAL plan_cache_mode = force_generic_plan; PREPARE p AS $_[0]; EXECUTE p($_[1]); DEALLOCATE p"; }

my $point = 'SELECT v FROM t WHERE w = 1 AND id = 1';
my $oldest = 'SELECT id FROM queue WHERE grp = 1 ORDER BY priority DESC, id LIMIT 1';
my $loops = 'SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off';

# Name, read, a change that affects it, one that no key of it meets, one that only repeating tells apart.
my @with_each_plan = (
	[ 'a row by its key', $point, set_v(1), set_v(2) ],
	[ 'one of its columns', $point, 'DELETE FROM t WHERE w = 1 AND id = 1', 'UPDATE t SET other = 1' ],
	[ 'a row that is missing', 'SELECT FROM t WHERE w = 1 AND id = 9', 'INSERT INTO t VALUES (1, 9)', 'INSERT INTO t VALUES (2, 9)' ],
	[ 'a key that changes', 'SELECT FROM t WHERE w = 3', 'UPDATE t SET w = 3 WHERE w = 1', 'UPDATE t SET w = 4 WHERE w = 1' ],
	[ 'an aggregate', 'SELECT sum(v) FROM t WHERE w = 1', set_v(4), 'UPDATE t SET other = 1' ],
	[ 'groups', 'SELECT count(*) FROM t GROUP BY other', 'UPDATE t SET other = id', 'UPDATE t SET other = other' ],
	[ 'a whole row', 'SELECT t FROM t WHERE w = 1 AND id = 1', 'UPDATE t SET other = 1', set_v(2) ],
	[ 'an interval', 'SELECT id FROM t WHERE w = 1 AND id > 2 AND id < 7', 'INSERT INTO t VALUES (1, 6)', undef, 'INSERT INTO t VALUES (1, 7)' ],
	[ 'a row comparison', 'SELECT id FROM t WHERE (w, id) > (2, 3)', 'INSERT INTO t VALUES (3, 0)', undef, 'INSERT INTO t VALUES (2, 0)' ],
	[ 'a list', 'SELECT v FROM t WHERE w IN (1, 5) AND id IN (1, 3, NULL)', set_v(3), set_v(2) ],
	[ 'OR', 'SELECT v FROM t WHERE w = 1 AND id = 1 OR grp = 3', set_v(3), undef, set_v(2) ],
	[ 'IS NULL', 'SELECT FROM t WHERE grp IS NULL', 'INSERT INTO t VALUES (1, 9)', undef, 'INSERT INTO t VALUES (1, 9, 9)' ],
	[ 'another column', 'SELECT v FROM t WHERE grp = 1', 'UPDATE t SET grp = 1 WHERE id = 2', set_v(2), 'UPDATE t SET other = 1' ],
	[ 'a row that leaves', 'SELECT v FROM t WHERE grp = 1', 'UPDATE t SET grp = NULL WHERE id = 1' ],
	[ 'a partial index', 'SELECT FROM t WHERE grp = 3 AND v % 100 = 20', 'UPDATE t SET grp = 3 WHERE id = 2', set_v(2), set_v(3) ],
	[ 'an index of one member', 'SELECT FROM heap WHERE b = 3 AND a = 4', 'INSERT INTO heap VALUES (4, 3)', 'INSERT INTO heap VALUES (5, 5)' ],
	[ 'a join', 'SELECT t.v FROM heap JOIN t ON t.w = heap.a AND t.id = heap.b', 'UPDATE heap SET b = 3', 'UPDATE t SET other = 1' ],
	[ 'a merge join', 'SET LOCAL enable_hashjoin = off; SET LOCAL enable_nestloop = off; SELECT FROM heap JOIN t ON w = a', 'INSERT INTO t VALUES (2, 9)' ],
	[ 'a subquery', 'SELECT (SELECT v FROM t WHERE w = a AND id = b) FROM heap', 'UPDATE t SET v = 0 WHERE w = 2 AND id = 2', set_v(2) ],
	[ 'a subquery that runs once', 'SELECT v FROM t WHERE w = 1 AND id = (SELECT max(b) FROM heap)', set_v(2), set_v(1) ],
	[ 'NOT EXISTS', 'SELECT FROM heap WHERE NOT EXISTS (SELECT FROM t WHERE grp = a + 4)', 'INSERT INTO t VALUES (9, 9, 6)' ],
	[ 'parameters', generic('SELECT v FROM t WHERE w = $1::int8 AND id = ANY ($2::int2[])', "1, '{2,3}'"), set_v(3), set_v(1) ],
	[ 'a computed value', generic('SELECT v FROM t WHERE w = 1 AND id = $1 + 1', 1), set_v(2), set_v(1) ],
	[ 'a view', 'SELECT * FROM first_group', set_v(1), set_v(2) ],
	[ 'row security', 'SET LOCAL ROLE tenant; SET LOCAL app.grp = 2; SELECT v FROM t', set_v(2), set_v(1) ],
	[ 'a function', 'SELECT v_of(a) FROM heap', set_v(2), set_v(3) ],
	[ 'a partition', 'SELECT v FROM part WHERE k = 2 AND id = 1', 'UPDATE part2 SET v = 0', 'UPDATE part SET v = 0 WHERE k = 1' ],
	[ 'a row that moves', 'SELECT FROM part1 WHERE id = 2', 'UPDATE part SET k = 1 WHERE id = 2', 'UPDATE part SET v = 0 WHERE id = 1' ],
	[ 'inheritance', 'SELECT v FROM elder WHERE id = 2', 'INSERT INTO younger VALUES (2)', 'INSERT INTO younger VALUES (3)' ],
	[ 'the oldest of a queue', $oldest, 'INSERT INTO queue VALUES (20, 1, 6)', 'INSERT INTO queue VALUES (20, 2, 6)', 'INSERT INTO queue VALUES (20, 1, 5)' ],
	[ 'taking it', "DELETE FROM queue WHERE id = ($oldest FOR UPDATE)", 'INSERT INTO queue VALUES (9, 1, 5)', undef, 'INSERT INTO queue VALUES (20, 1, 5)' ],
	[ 'the newest', 'SELECT id FROM queue ORDER BY id DESC LIMIT 2', 'DELETE FROM queue WHERE id = 12', undef, 'DELETE FROM queue WHERE id = 11' ],
	[ 'an empty queue', 'SELECT id FROM queue WHERE id > 15 ORDER BY id LIMIT 1', 'INSERT INTO queue VALUES (99)' ],
	[ 'a cursor', 'DECLARE c CURSOR FOR SELECT id FROM queue ORDER BY id; FETCH 2 c', 'DELETE FROM queue WHERE id = 11', undef, 'DELETE FROM queue WHERE id = 12' ],
	[ 'a scroll cursor', 'DECLARE c SCROLL CURSOR FOR SELECT id FROM queue ORDER BY id; FETCH 3 c; FETCH BACKWARD 2 c', 'DELETE FROM queue WHERE id = 12' ],
	[ 'a rewound cursor', 'DECLARE c SCROLL CURSOR FOR SELECT id FROM queue ORDER BY id; FETCH 3 c; FETCH FIRST c', 'DELETE FROM queue WHERE id = 12' ],
	[ 'GIN', q(SELECT FROM typed WHERE tags @> '{7}'), add_typed('tags', q('{7,8}')), undef, add_typed('tags', q('{8}')) ],
	[ 'GiST', q(SELECT FROM typed WHERE r && int4range(6, 9)), add_typed('r', 'int4range(8, 9)'), undef, add_typed('r', 'int4range(9, 10)') ],
	[ 'hash', 'SELECT FROM typed WHERE h = 7', add_typed('h', 7), add_typed('h', 8) ],
	[ 'BRIN', q(SELECT FROM typed WHERE d > '2021-01-01'), add_typed('d', q('2022-01-01')), undef, add_typed('d', q('2019-01-01')) ]);

my @with_any_plan = (
	[ 'int2 with int8', 'SELECT FROM typed WHERE id = -2::int2', 'INSERT INTO typed VALUES (-2)', 'INSERT INTO typed VALUES (2)' ],
	[ 'numeric with int', 'SELECT FROM t WHERE w = 7.0', 'INSERT INTO t VALUES (7, 1)', undef, 'INSERT INTO t VALUES (8, 1)' ],
	[ 'name with text', q(SELECT FROM typed WHERE txt = 'b'::name COLLATE "C"), add_typed('txt', q('b')), add_typed('txt', q('c')) ],
	[ 'float8 with float4', 'SELECT FROM typed WHERE f = 0::float8', add_typed('f', q('-0')), add_typed('f', 1) ],
	[ 'timestamp with date', q(SELECT FROM typed WHERE d = '2022-01-01'::timestamp), add_typed('d', q('2022-01-01')) ],
	[ 'a time zone', q(SET LOCAL TimeZone = 'Etc/GMT-9'; SELECT FROM typed WHERE d = '2021-12-31 15:00+0'::timestamptz; RESET TimeZone),
		add_typed('d', q('2022-01-01')) ],
	[ 'a time zone in an index condition', "$plans{index}; SET LOCAL TimeZone = 'Etc/GMT-9';
		SELECT FROM typed WHERE due = '2021-12-31 15:00+0'::timestamptz; SET LOCAL TimeZone = 'UTC'", add_typed('due', q('2022-01-01')) ],
	[ 'one that stays', "$plans{index}; SELECT FROM typed WHERE due < now()", add_typed('due', q('2000-01-01')), undef, add_typed('due', q('infinity')) ],
	[ 'another setting in an index condition', "$plans{index}; SET LOCAL pg_trgm.similarity_threshold = 0.1;
		SELECT FROM typed WHERE word % 'hello'; SET LOCAL pg_trgm.similarity_threshold = 0.9", add_typed('word', q('help')) ],
	[ 'the scale of a numeric', 'SELECT FROM typed WHERE n = 2', add_typed('n', '2.000'), add_typed('n', '2.001') ],
	[ 'blanks', q(SELECT FROM typed WHERE ch = 'b '), add_typed('ch', q('b')), add_typed('ch', q('c')) ],
	[ 'a domain', q(SELECT FROM typed WHERE c IN ('b', 'c')), add_typed('c', q('c')), add_typed('c', q('d')) ],
	[ 'long text', q(SELECT FROM typed WHERE txt = repeat('x', 9000)), add_typed('txt', q(repeat('x', 9000))), undef, add_typed('txt', q(repeat('y', 9000))) ],
	[ 'a collation that ignores case', q(SELECT FROM typed WHERE blurred = 'cd'), add_typed('blurred', q('CD')), undef, add_typed('blurred', q('ce')) ],
	[ 'the same in the query', q(SELECT FROM typed WHERE txt = 'cd' COLLATE nocase), add_typed('txt', q('CD')) ],
	[ 'citext', q(SELECT FROM typed WHERE ci = 'cd'), add_typed('ci', q('CD')), add_typed('ci', q('ce')) ],
	[ 'an enum', q(SELECT FROM typed WHERE m = 'glad'), add_typed('m', q('glad')), undef, add_typed('m', q('sad')) ],
	[ '<> ALL', 'SELECT FROM t WHERE w NOT IN (1, 2)', 'INSERT INTO t VALUES (3, 1)', undef, 'INSERT INTO t VALUES (2, 9)' ],
	[ 'a filter that fails on the new row', 'SELECT FROM t WHERE 1 / v > 5', 'INSERT INTO t VALUES (3, 1, 1, 0)' ],
	[ 'a value that must not be computed', generic('SELECT FROM t WHERE $1 = 0 OR v = 1 / $1', 0), 'INSERT INTO t VALUES (3, 1)' ],
	[ 'a setting that changes under a cursor', q(SET LOCAL app.grp = 1; DECLARE c CURSOR FOR SELECT v FROM t WHERE other + id = current_setting('app.grp')::int;
		FETCH 1 c; SET LOCAL app.grp = 2; FETCH ALL c), set_v(2) ],
	[ 'a unique index that the rival lacks', 'SELECT FROM early WHERE a = 1', 'INSERT INTO early VALUES (1)' ],
	[ 'one that the reader lacks', 'SELECT FROM late WHERE a = 1', 'INSERT INTO late VALUES (1)' ],
	[ 'a nested loop', "$loops; $plans{index}; SET LOCAL enable_material = off; SELECT v FROM heap LEFT JOIN t ON w = 1 AND id = b + 3", 'INSERT INTO t VALUES (1, 5)', 'INSERT INTO t VALUES (1, 6)' ],
	[ 'a subquery in an index condition', "$loops; $plans{index};
		SELECT FROM heap o JOIN queue ON id = (SELECT o.a + 30)", 'INSERT INTO queue VALUES (32)', 'INSERT INTO queue VALUES (33)' ],
	[ 'min()', "$plans{index}; SELECT min(id) FROM t WHERE w = 1", 'INSERT INTO t VALUES (1, 0)', undef, 'INSERT INTO t VALUES (1, 9)' ],
	[ 'EXISTS', 'SELECT EXISTS (SELECT FROM heap WHERE a = 1)', 'DELETE FROM heap', undef, 'INSERT INTO heap VALUES (1)' ],
	[ 'WITH', 'WITH RECURSIVE r(n) AS (SELECT 1 UNION SELECT b + 1 FROM r JOIN heap ON a = n) SELECT * FROM r', 'INSERT INTO heap VALUES (3, 3)' ],
	[ 'a subquery in VALUES', "VALUES (($point)), (2)", set_v(1), set_v(2) ],
	[ 'TABLESAMPLE', 'SELECT v FROM t TABLESAMPLE SYSTEM (100)', set_v(1) ],
	[ 'ctid', 'SET LOCAL enable_seqscan = off; SELECT v FROM t WHERE ctid = (SELECT ctid FROM t WHERE w = 1 AND id = 1)', set_v(1), set_v(2) ],
	[ 'the ctid of rows that swap values', 'SET LOCAL enable_seqscan = off; SELECT id FROM t WHERE ctid = (SELECT ctid FROM t WHERE grp = 1 AND w + 0 = 1)',
		'UPDATE t SET grp = 3 - grp, v = 30 - v WHERE id < 3' ],
	[ 'ctid with rows that are read ahead', 'SET LOCAL quorum.row_locks = adaptive; SET LOCAL enable_seqscan = off; SAVEPOINT s;
		DELETE FROM t WHERE ctid = ANY (ARRAY(SELECT ctid FROM t WHERE w = 1 AND id < 3)) RETURNING v; ROLLBACK TO s', set_v(1), set_v(3) ],
	[ 'an interval of ctid', q(SET LOCAL enable_seqscan = off; SELECT v FROM t WHERE ctid > '(0,0)'), set_v(1) ],
	[ 'COPY of a table', 'SELECT FROM heap WHERE a = 9; COPY heap TO STDOUT', 'UPDATE heap SET b = 0', set_v(1) ],
	[ 'COPY of a query', "COPY ($point) TO STDOUT", set_v(1), set_v(2) ],
	[ 'a temporary copy', "CREATE TEMP TABLE copied ON COMMIT DROP AS SELECT v FROM t WHERE grp = 1", set_v(1), undef, 'UPDATE t SET other = 1' ],
	[ 'EXPLAIN ANALYZE', "EXPLAIN ANALYZE $point", set_v(1), set_v(2) ],
	[ 'a function in C', q(SELECT * FROM crosstab('SELECT w::text, id, v FROM t WHERE w = 1') AS (w text, v int)), set_v(1) ],
	[ 'a trigger', 'INSERT INTO watched VALUES (0)', set_v(1), set_v(2) ],
	[ 'a foreign key', 'INSERT INTO child VALUES (1, 1, 1)', undef, set_v(1) ],
	[ 'SKIP LOCKED with a lock that admits updates', 'SELECT FROM t WHERE v = 10 FOR KEY SHARE SKIP LOCKED', set_v(1) ],
	(map { [ "SKIP LOCKED with a lock that is rolled back, $_", "$plans{$_}; DECLARE c CURSOR FOR SELECT FROM queue ORDER BY id FOR UPDATE SKIP LOCKED;
		FETCH c; SAVEPOINT s; FETCH c; ROLLBACK TO s", 'DELETE FROM queue WHERE id = 11' ] } qw(index sequential)),
	[ 'UPDATE of no row', 'UPDATE t SET v = 0 WHERE w = 7', 'INSERT INTO t VALUES (7, 1)', 'INSERT INTO t VALUES (8, 1)' ],
	[ 'MERGE', 'MERGE INTO heap USING (VALUES (7)) s(n) ON a = n WHEN NOT MATCHED THEN INSERT VALUES (n)', 'INSERT INTO heap VALUES (7)' ],
	[ 'a condition of MERGE', 'MERGE INTO t USING (VALUES (1)) s(n) ON w = n AND id = n WHEN MATCHED AND other = 1 THEN DELETE', 'UPDATE t SET other = 1' ],
	[ 'DO NOTHING', 'INSERT INTO t VALUES (1, 1), (1, 9) ON CONFLICT DO NOTHING', 'DELETE FROM t WHERE id = 1', 'DELETE FROM t WHERE id = 2' ],
	[ 'DO NOTHING in WITH', 'WITH i AS (INSERT INTO t VALUES (1, 1) ON CONFLICT (w, id) DO NOTHING) SELECT', 'DELETE FROM t WHERE id = 1', set_v(1) ],
	[ 'DO NOTHING in a partition', 'INSERT INTO part VALUES (2, 1) ON CONFLICT (k, id) DO NOTHING', 'DELETE FROM part2 WHERE id = 1', 'DELETE FROM part2 WHERE id = 2' ],
	[ 'DO NOTHING by an expression', q(INSERT INTO mail VALUES ('KIM') ON CONFLICT DO NOTHING), q(DELETE FROM mail WHERE address = 'Kim'), q(INSERT INTO mail VALUES ('Jo')) ],
	[ 'DO UPDATE', 'INSERT INTO t VALUES (1, 1) ON CONFLICT (w, id) DO UPDATE SET v = t.v + 1', undef, set_v(2) ],
	[ 'DO UPDATE that is rolled back', 'SAVEPOINT s; INSERT INTO t VALUES (1, 1) ON CONFLICT (w, id) DO UPDATE SET other = 1 RETURNING v; ROLLBACK TO s', set_v(1), set_v(2) ],
	[ 'DO UPDATE that fails', [ 'SAVEPOINT s; INSERT INTO t VALUES (1, 9), (1, 1) ON CONFLICT (w, id) DO UPDATE SET other = 1 / (t.v - 10)', 'ROLLBACK TO s' ],
		set_v(1) ],
	[ 'a read that is rolled back', "SAVEPOINT s; $point; ROLLBACK TO s", set_v(1), set_v(2) ],
	[ 'an UPDATE that is rolled back', 'SAVEPOINT s; UPDATE t SET other = 1 WHERE w = 1 AND id = 1 RETURNING v; ROLLBACK TO s', set_v(1), set_v(2) ],
	[ 'an error that is caught', [ 'SAVEPOINT s; SELECT 1 / (v - 10) FROM t WHERE w = 1 AND id = 1', 'ROLLBACK TO s' ], set_v(1) ],
	[ 'a filter that fails on a new row', 'SELECT FROM heap WHERE 10 / b = 3', 'INSERT INTO heap VALUES (5, 0)', undef, 'INSERT INTO heap VALUES (5, 1)' ],
	[ 'a savepoint that is read-only', "SAVEPOINT s; SET TRANSACTION READ ONLY; $point; RELEASE s", set_v(1), 'UPDATE heap SET b = 0' ],
	[ 'more reads than work_mem holds', 'SET LOCAL work_mem = 64; SELECT count(v_of(g)) FROM generate_series(300, 1, -1) g', set_v(1), 'UPDATE t SET other = 1' ],
	[ 'more changes than are marked', 'SELECT FROM heap WHERE a = 4000', 'INSERT INTO heap SELECT g, g FROM generate_series(1, 4000) g',
		undef, 'INSERT INTO heap SELECT g, g FROM generate_series(1, 3999) g' ],
	[ 'a change at another level', $point, undef, 'BEGIN ISOLATION LEVEL REPEATABLE READ; ' . set_v(1) . '; COMMIT' ],
	[ 'a change that is local', $point, undef, 'BEGIN; SET LOCAL quorum.serializable = local; ' . set_v(1) . '; COMMIT' ],
	[ 'a read that is local', "SET LOCAL quorum.serializable = local; $point", undef, set_v(1) ],
	[ 'a read after a schema statement', [ 'SAVEPOINT s; ALTER TABLE watched ADD c int DEFAULT 1 / 0', "ROLLBACK TO s; $point" ], set_v(1) ],
	[ 'a read before one', "$point; ALTER TABLE watched ALTER v DROP DEFAULT", set_v(1), set_v(2) ],
	[ 'a schema change beside it', $point, undef, undef, q(COMMENT ON TABLE t IS 'rows') ],
	[ 'a new partition', 'SELECT FROM part WHERE k = 3', 'BEGIN ISOLATION LEVEL READ COMMITTED; CREATE TABLE part3 (LIKE part);
		ALTER TABLE part ATTACH PARTITION part3 FOR VALUES IN (3); COMMIT; INSERT INTO part VALUES (3, 1)' ],
	[ 'a first partition', 'SELECT FROM bare', 'CREATE TABLE bare1 (k int); INSERT INTO bare1 VALUES (1); ALTER TABLE bare ATTACH PARTITION bare1 DEFAULT' ],
	[ 'a new child', 'SELECT FROM younger', 'BEGIN ISOLATION LEVEL READ COMMITTED; CREATE TABLE youngest () INHERITS (younger); COMMIT;
		INSERT INTO youngest VALUES (1)' ]);

sub try_case
{
	my ($case, $plan) = @_;
	my ($name, $read, %change) = ($case->[0], $case->[1], refused => $case->[2], unnoticed => $case->[3], repeated => $case->[4]);
	my @wanted = grep { defined $change{$_} } $plan && $plan eq 'parallel' ? 'refused' : sort keys %change;

	return if $read =~ /blurred|nocase/ && $c->skips_icu($name);
	is_deeply([ map { outcome($read, $change{$_}, $plan) } @wanted ], \@wanted, $name . ($plan ? ", $plan" : ''));
}

for my $plan (sort keys %plans) { try_case($_, $plan) for @with_each_plan; }
try_case($_) for @with_any_plan;

# ---------- whole anomalies ----------

sub commit_all
{
	$_->post('COMMIT') for @_;
	return join ',', sort map { $_->result($QuorumCluster::PATIENCE_S)->{state} || 'ok' } @_;
}

sub doctors
{
	$reader->must('UPDATE doctor SET on_call = true');
	$_->must("BEGIN; $_[0]; SELECT count(*) FROM doctor WHERE on_call") for $reader, $rival;
	$reader->must(q(UPDATE doctor SET on_call = false WHERE name = 'alice'));
	$rival->must(q(UPDATE doctor SET on_call = false WHERE name = 'bob'));
	return commit_all($reader, $rival);
}

is(doctors(''), '40001,ok', 'one doctor stays on call');
is(doctors('SET LOCAL quorum.serializable = local'), 'ok,ok', 'none does with quorum.serializable = local');

my %rounds;
for my $room (1 .. 100)
{
	my $id = 3 * $room;

	$_->must("BEGIN; SELECT FROM booking WHERE room = $room AND during && int4range(1, 3); INSERT INTO booking VALUES (${\ $id++}, $room, int4range(1, 3))")
	  for $reader, $rival, $third;
	$rounds{ commit_all($reader, $rival, $third) }++;

	# A session that keeps losing would lock the table, and the others would wait for it.
	next if $room % 2;
	$_->must(q(INSERT INTO note VALUES ('x'))) for $reader, $rival, $third;
}
is_deeply(\%rounds, { '40001,40001,ok' => 100 }, 'of three members that book a room at once, one gets it');

# PostgreSQL alone would let the first commit, which the report has then shown to be wrong.
my $neighbour = PlainSession->new($c->node(1));
$neighbour->must('SET quorum.write_consistency = applied_all');
$reader->must("BEGIN; $point; " . set_v(2));
$neighbour->must('BEGIN ISOLATION LEVEL SERIALIZABLE; ' . set_v(1) . '; COMMIT');
$third->must('SELECT sum(v) FROM t');
is($reader->run('COMMIT')->{state}, '40001', 'a report on another member sees a state of the serial order');

$reader->must('CALL refill()');
$reader->must("BEGIN; $oldest FOR UPDATE SKIP LOCKED");
is($neighbour->must("BEGIN ISOLATION LEVEL SERIALIZABLE; DELETE FROM queue WHERE id = ($oldest FOR UPDATE SKIP LOCKED) RETURNING id"), 11,
	'SKIP LOCKED takes the second row');
$reader->must('ROLLBACK');
$rival->must('DELETE FROM queue WHERE id = 10');
is($neighbour->run('COMMIT')->{error}, '', 'and commits although the first is gone');

# The leader has to refuse it: the rival's change has not met the row's lock yet.
$reader->must(q(BEGIN; INSERT INTO part VALUES (2, 1) ON CONFLICT (k, id) DO UPDATE SET v = 0 WHERE part.v > 1; INSERT INTO note VALUES ('x')));
$c->hold_at($c->node(1), 'apply-row');
$rival->must('BEGIN; SET LOCAL quorum.write_consistency TO DEFAULT; UPDATE part SET v = 2; COMMIT');
my $proposed = $neighbour->must('SELECT proposed_bytes FROM quorum.stat_replication');
$reader->post('COMMIT');
$c->node(1)->poll_query_until($neighbour->must('SELECT current_database()'), "SELECT proposed_bytes > $proposed FROM quorum.stat_replication")
  or die 'nothing was proposed';
$c->release_at($c->node(1), 'apply-row');
is($reader->result($QuorumCluster::PATIENCE_S)->{state}, '40001', 'DO UPDATE has read the row that its condition leaves alone');

for my $statement ('ALTER TABLE t ADD CHECK (v >= 0)', 'ALTER TABLE heap ADD FOREIGN KEY (a, b) REFERENCES t NOT VALID',
	'ALTER TABLE heap VALIDATE CONSTRAINT heap_a_b_fkey', 'ALTER TABLE t ADD luck float8 DEFAULT random()')
{
	$reader->must('BEGIN; SELECT');
	$rival->must(set_v(1) . '; INSERT INTO heap VALUES (1, 1)');
	is($reader->run("$statement; COMMIT")->{error}, '', "rows that are newer than the snapshot do not refuse $statement");
}

# ---------- who pays ----------

sub proposed_bytes
{
	my $bytes = 'SELECT proposed_bytes FROM quorum.stat_replication';
	my $before = $neighbour->must($bytes);

	$reader->must($_[0]);
	return $neighbour->must($bytes) - $before;
}

$reader->must("BEGIN; $point");
$rival->must(set_v(1));
is(proposed_bytes("$point; COMMIT"), 0, 'a transaction that only reads sends nothing, and commits');

my $local = proposed_bytes("BEGIN; SET LOCAL quorum.serializable = local; $point; " . set_v(2) . '; COMMIT');
is(proposed_bytes("BEGIN ISOLATION LEVEL $_; $point; " . set_v(2) . '; COMMIT'), $local, "$_ sends no more than without it")
  for 'READ COMMITTED', 'REPEATABLE READ';
cmp_ok(proposed_bytes("$point; " . set_v(2)), '>', $local, 'SERIALIZABLE does');

$c->settle;
$c->tables_equal($_, 'in the end') for qw(t note booking);

done_testing();
