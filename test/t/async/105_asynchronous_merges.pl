# Concurrent changes of asynchronous tables: the table in doc/reference/merges.md, merge
# functions, causal reads, limits.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, faults => 1)->found;
my ($n1, $n2, $n3) = $c->nodes;

# The statements run on n1, n2, ... in turn, unseen by each other, and reach the log in this order.
sub concurrently
{
	my ($order, @sql) = @_;

	$c->merged;
	my @holders = map { $c->hold_changes($c->node($_)) } 1 .. @sql;
	$c->node($_)->safe_psql($db, $sql[ $_ - 1 ]) for 1 .. @sql;
	for (@$order)
	{
		$holders[ $_ - 1 ]->quit;
		$c->node($_)->safe_psql($db, q(SELECT quorum.wait_sent('1 min')));
	}
	$c->merged;
}

sub create_table
{
	my ($name, $columns, $more) = @_;

	$n1->safe_psql($db, "CREATE TABLE $name ($columns); SELECT quorum.add_table('$name', asynchronous => true);" . ($more // ''));
}

sub everywhere_is
{
	my ($sql, $expected, $what) = @_;

	is_deeply([ map { $_->safe_psql($db, $sql) } $c->nodes ], [ ($expected) x 3 ], $what);
}

sub configure
{
	my ($name, $value, @nodes) = @_;

	$_->safe_psql($db, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()") for @nodes;
	$_->poll_query_until($db, "SHOW $name", $value) for @nodes;
}

# --- the manual's table: a row for each line, a column for each method and type ---

my (@cases, %columns);
for (grep { /^\| (latest|counter|set|greatest|least) \|/ } split /\n/, slurp_file("$ENV{PGQ_TEST_DIR}/../doc/reference/merges.md"))
{
	my %case = (line => $_, id => scalar @cases);

	(undef, @case{qw(method type before earlier later result lost)}) = map { s/^[ `]+|[ `]+$//gr } split /\|/;
	$columns{ $case{column} = "$case{method}_$case{type}" =~ s/\W//gr } = \%case;
	push @cases, \%case;
}
cmp_ok(scalar @cases, '>', 25, 'the manual has its table');
create_table('pairs', join(', ', 'round int, id int, PRIMARY KEY (round, id)', map { "$_ $columns{$_}{type}" } sort keys %columns),
	join ';', map { "SELECT quorum.set_merge('pairs', '$_', '$columns{$_}{method}')" } sort keys %columns);

sub writes
{
	my ($round, $side) = @_;

	return join ';', map {
		$_->{$side} eq '-' ? "DELETE FROM pairs WHERE (round, id) = ($round, $_->{id})"
		  : "INSERT INTO pairs (round, id, $_->{column}) VALUES ($round, $_->{id}, nullif('$_->{$side}', 'NULL')::text::$_->{type})
			ON CONFLICT (round, id) DO UPDATE SET $_->{column} = excluded.$_->{column}"
	} @cases;
}

for my $first (1, 2)
{
	$n3->safe_psql($db, writes($first, 'before'));
	concurrently([ $first, 3 - $first ], writes($first, 'earlier'), writes($first, 'later') . '; VACUUM FREEZE pairs');
	my @got = split /\n/, $n3->safe_psql($db, join ';', map { qq(
		SELECT coalesce((SELECT coalesce($_->{column}::text, 'NULL') FROM pairs WHERE (round, id) = ($first, $_->{id})), '-'),
			(SELECT concat_ws(' ', coalesce(lost->>'$_->{column}', 'the DELETE'), lost_node, kind) FROM quorum.conflicts
			WHERE key = '{"round": $first, "id": $_->{id}}')) } @cases);
	for my $case (@cases)
	{
		my ($theirs, $mine) = @$case{ $first == 1 ? qw(earlier later) : qw(later earlier) };
		my $kind = $case->{before} eq '-' ? 'insert_exists' : $mine eq '-' ? 'delete_origin_differs'
		  : $theirs eq '-' ? 'update_deleted' : 'update_origin_differs';

		is(shift @got, "$case->{result}|" . ($case->{lost} && "$case->{lost} n1 $kind"), "n$first first: $case->{line}");
	}
}

# --- three members; constraints; indexes ---

create_table('t', q(id int PRIMARY KEY, a int DEFAULT 0, b int DEFAULT 0, n quorum.counter DEFAULT 0,
	total int GENERATED ALWAYS AS (a + b) STORED, CHECK (a + b < 1000)),
	'CREATE INDEX ON t ((1 / (a * b - 77))); INSERT INTO t SELECT generate_series(1, 20)');
$c->ddl(q(SELECT quorum.set_merge('t', 'a', 'latest')));
concurrently([ 1, 3, 2 ],
	'DELETE FROM t WHERE id = 1; UPDATE t SET a = 600 WHERE id = 2; UPDATE t SET a = 7 WHERE id IN (3, 4, 5)',
	'DELETE FROM t WHERE id = 1; UPDATE t SET b = 700 WHERE id = 2; UPDATE t SET b = 11 WHERE id = 3; UPDATE t SET b = 1 WHERE id = 4;'
	  . 'UPDATE t SET a = a + 2 WHERE id = 5;' x 150,
	'DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 3, 3); UPDATE t SET a = 9 WHERE id = 5');
my $outcome = q(SELECT a, b, total, (SELECT string_agg(concat_ws(' ', kind, lost->'a', reason), ',') FROM quorum.conflicts
	WHERE table_name = 't' AND key->'id' = to_jsonb(t.id)) FROM t WHERE id =);
everywhere_is("$outcome 1", '3|3|6|delete_origin_differs', 'DELETE, DELETE, and DELETE with a later INSERT');
everywhere_is("$outcome 2", '0|700|700|update_origin_differs 600', 'a merged row that violates a CHECK is replaced by the later one');
everywhere_is("$outcome 3", '7|0|7|rejected division by zero', 'one that an index cannot take is rejected');
everywhere_is("$outcome 4", '7|1|8|', '... and the rest of its batch is merged');
everywhere_is(q(SELECT count(*), count(DISTINCT lost_node) FROM quorum.conflicts WHERE key = '{"id": 5}'), '100|2',
	'a row keeps 100 open conflicts, of all members');

# --- a nested statement changes rows before the outer statement's changes are captured ---

$n1->safe_psql($db, q(CREATE FUNCTION nested() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		UPDATE t SET a = 6 WHERE id IN (7, 107); INSERT INTO t VALUES (7, 8) ON CONFLICT DO NOTHING; RETURN NULL; END $$;
	CREATE TRIGGER nested AFTER UPDATE ON t FOR EACH ROW WHEN (old.id = 6) EXECUTE FUNCTION nested();
	UPDATE t SET a = 5 WHERE id IN (6, 7); UPDATE t SET id = id + 100, a = 4 WHERE id IN (6, 7)));
$c->merged;
everywhere_is("$outcome ANY ('{7,107}') ORDER BY id", "8|0|8|\n6|0|6|", 'changes of a row arrive in the order in which they were made');

# --- values do not depend on the writer's settings ---

$n1->safe_psql($db, q(CREATE TYPE mood AS ENUM ('good'); CREATE TYPE pair AS (at date, rel regclass)));
create_table('kinds', 'id text, m mood, at timestamptz, i interval, f float, b bytea, p pair, big text, PRIMARY KEY (id, m, at)',
	q(SET DateStyle = 'SQL, DMY'; SET TimeZone = 'Asia/Kathmandu'; SET IntervalStyle = sql_standard; SET extra_float_digits = -5;
	INSERT INTO kinds SELECT '1:a''', 'good', '2026-02-01', '-1 day -2 hours', pi(), '\x00ff', ('2026-02-01', 't')::pair, string_agg(md5(g::text), '')
	FROM generate_series(1, 10000) g));
$c->ddl(q(SELECT quorum.set_merge('kinds', 'f', 'latest')));
concurrently([ 1, 2 ], 'UPDATE kinds SET f = f * 2', q(UPDATE kinds SET b = ''));
everywhere_is(q(SELECT i, f = 2 * pi(), b, p, length(big) FROM kinds), '-1 days -02:00:00|t|\x|(2026-02-01,t)|320000', 'values of many types');

# --- merge functions ---

create_table('notes', 'id int PRIMARY KEY, body text, calls quorum.counter DEFAULT 0', q(
	CREATE ROLE author; ALTER TABLE notes OWNER TO author;
	CREATE FUNCTION join_notes(base notes, kept notes, lost notes) RETURNS notes LANGUAGE plpgsql AS $$
	DECLARE result notes := coalesce(kept, lost);
	BEGIN
		IF result.id = 2 THEN RETURN NULL; ELSIF result.id = 3 THEN RESET ROLE; END IF;
		result.body := concat_ws(' ', base.body, kept.body, lost.body, current_user, current_setting('quorum.node_name'));
		result.calls := result.calls + 1;
		RETURN result;
	END $$;
	SELECT quorum.set_merge_function('notes', 'join_notes'); INSERT INTO notes SELECT generate_series(1, 4), 'base'));
$c->fails_with($n1, q(SELECT quorum.set_merge_function('t', 'join_notes')), '42P13', qr/HINT/, 'a function for other rows is refused');
concurrently([ 1, 2 ], q(UPDATE notes SET body = 'one'), q(UPDATE notes SET body = 'two' WHERE id < 4; DELETE FROM notes WHERE id = 4));
$c->comes_to_be($n3, 'SELECT count(call_on) FROM quorum.async_conflict', 0, 'the function is called');
$c->merged;
everywhere_is(q(SELECT body, calls, resolved, reason ~ 'cannot set parameter "role"' FROM notes n JOIN quorum.conflicts
	ON table_name = 'notes' AND key->'id' = to_jsonb(n.id) ORDER BY n.id),
	"base two one author n1|1|t|\ntwo|0|t|\ntwo|0|f|t\nbase one author n1|1|t|", 'once, as the owner, where the value lost; NULL and errors keep the row');
for my $case ([ 'ALTER FUNCTION join_notes RENAME TO unite', 'start q p author n1', 'a function that is renamed is still called' ],
	[ 'CREATE FUNCTION join_notes(notes, notes, notes) RETURNS notes RETURN $3', 'p', '... until another one takes its name' ])
{
	$n3->safe_psql($db, "$case->[0]; UPDATE notes SET body = 'start' WHERE id = 1");
	concurrently([ 1, 2 ], map { "UPDATE notes SET body = '$_' WHERE id = 1" } qw(p q));
	$c->wait_until('it is called', sub { $c->ask($n3, 'SELECT count(call_on) FROM quorum.async_conflict') eq '0' });
	$c->merged;
	everywhere_is('SELECT body FROM notes WHERE id = 1', @$case[ 1, 2 ]);
}
$n1->safe_psql($db, q(SELECT quorum.set_merge_function('notes', NULL); BEGIN; SELECT quorum.set_merge('notes', 'body', 'least'); ROLLBACK));
concurrently([ 1, 2 ], q(UPDATE notes SET body = 'x' WHERE id = 1), q(UPDATE notes SET body = 'y' WHERE id = 1));
everywhere_is('SELECT body FROM notes WHERE id = 1', 'y', 'the function can be removed, and set_merge rolled back');

# --- values that change, or fail, on their way through text and jsonb ---

my $odd = <<'END';
	'null', '{"b":1,  "a":"\ud83d"}', '[0:1]={"\"\\u0000\"",1}', $$a\"(,'$$
END
create_table('odd', 'id int PRIMARY KEY, v text, b jsonb, j json, a json[], s text, q tsquery', qq(
	CREATE FUNCTION take_lost(base odd, kept odd, lost odd) RETURNS odd LANGUAGE sql RETURN lost;
	SELECT quorum.set_merge_function('odd', 'take_lost'); INSERT INTO odd VALUES (1)));
concurrently([ 1, 2 ], "UPDATE odd SET (v, b, j, a, s) = ('one', $odd)", q(UPDATE odd SET v = 'two', j = '1e999999', a = '{}'));
$c->comes_to_be($n3, 'SELECT count(call_on) FROM quorum.async_conflict', 0, 'a function takes the row that has lost');
$c->merged;
everywhere_is(q(SELECT kind, kept->'j' FROM quorum.conflicts WHERE table_name = 'odd'), 'update_origin_differs|"1e999999"',
	'json that is no jsonb is merged like other values');
everywhere_is('SELECT v, b, j, a, s FROM odd', $n1->safe_psql($db, "SELECT 'one', $odd"), 'a merge function gets the values as they were written');

$n1->safe_psql($db, 'INSERT INTO odd (id, q) VALUES (2, ' . '!! ' x 40 . "'a'::tsquery), (3, 'a')");
$c->merged;
everywhere_is(q(SELECT array_agg(id ORDER BY id), (SELECT reason FROM quorum.conflicts WHERE table_name = 'odd' AND kind = 'rejected') FROM odd),
	'{1,3}|tsquery stack too small', 'a value that its type cannot read again does not stop the merge');

# --- an expression that fails while it is prepared ---

$n1->safe_psql($db, q(CREATE FUNCTION fits(int) RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN $1 < 10; END'; REVOKE ALL ON FUNCTION fits FROM PUBLIC));
create_table('denied', 'id int PRIMARY KEY, a int, b int, CHECK (fits(a + b))',
	'ALTER TABLE denied OWNER TO author; INSERT INTO denied SELECT generate_series(1, 3), 0, 0');
concurrently([ 1, 2 ], 'UPDATE denied SET a = 6', 'UPDATE denied SET b = 6');
everywhere_is('SELECT DISTINCT a, b FROM denied', '0|6', 'a CHECK that the owner may not call lets no merged row pass');

# --- a row lock delays the merge, and only what needs the merge ---

$n1->safe_psql($db, q(CREATE TABLE ledger (id int PRIMARY KEY)));
my $locker = $c->session($n2);
$locker->query('BEGIN; UPDATE t SET n = n + 1 WHERE id = 11');
my $token = $n1->safe_psql($db, q(UPDATE t SET n = n + 10 WHERE id IN (10, 11); SELECT quorum.wait_sent('1 min') \gset
	SHOW quorum.causal_token));
my $causal = "SET quorum.causal_token = '$token'; SET quorum.read_consistency = causal;";
is($n2->safe_psql($db, "$causal INSERT INTO ledger VALUES (1) RETURNING id"), 1, 'synchronous tables do not wait for a merge');
$c->fails_with($n2, "$causal $_", '',
	qr/WARNING.*may lack changes.*table "t" wait for the row locks/s,
	"$_ with the token of wait_sent warns")
  for 'TABLE t', 'COPY t TO STDOUT';
is($c->error_of($locker, 'UPDATE t SET n = n + 1 WHERE id = 10; COMMIT'), '', 'a session that deadlocks with the merge is not the victim');
$locker->quit;
$n2->safe_psql($db, "SELECT quorum.wait_for('$token', '1 min')");
is($n2->safe_psql($db, "$causal SELECT sum(n) FROM t"), 22, 'the causal read sees the merge');
$c->merged;
$c->tables_equal([qw(pairs t kinds notes quorum.conflicts)], 'rows and conflicts are the same on all members');

# --- a late change, while one member has a temporary child of its table ---

create_table('late', 'id int PRIMARY KEY');
my $parent = $c->session($n2);
$c->merged;
$parent->query_safe('CREATE TEMP TABLE child () INHERITS (late)');
my $sender = $c->hold_changes($n3);
$n3->safe_psql($db, 'INSERT INTO late VALUES (1)');
$n1->safe_psql($db, q(SELECT quorum.add_table('late', asynchronous => false)));
$sender->quit;
$c->merged;
everywhere_is('TABLE late', 1, 'a temporary child does not make its member reject a late change');
$parent->quit;

# --- limits ---

create_table('bulk', 'id int PRIMARY KEY, filler text');
my $holder = $c->hold_changes($n1);
$n1->safe_psql($db, join ';', map { "INSERT INTO bulk SELECT generate_series($_), repeat('x', 1000)" } '1, 700', '701, 1400', '1401, 3000');
configure('quorum.max_unsent', '1MB', $n1);
$c->fails_with($n1, 'INSERT INTO bulk VALUES (0)', '53400', qr/max_unsent/, 'writes fail past quorum.max_unsent');
$holder->quit;
$c->merged;
is($n2->safe_psql($db, 'SELECT count(*) FROM bulk GROUP BY xmin::text ORDER BY 1'), "700\n700\n1600", 'batches consist of whole transactions');
$c->comes_to_be($n1, 'INSERT INTO bulk VALUES (0) RETURNING id', 0, 'writes succeed again when the backlog is sent');

# Above 32 MB a transaction is split, but not those before it. Another member changes a row that is in both parts.
configure('quorum.max_unsent', '1GB', $n1);
concurrently([ 2, 1 ], q(INSERT INTO bulk SELECT generate_series(-1050, -1001), repeat('x', 100000);
	INSERT INTO bulk SELECT generate_series(-800, -501), repeat('x', 100000);
	BEGIN; UPDATE t SET n = n + 1 WHERE id = 12;
	INSERT INTO bulk SELECT generate_series(-330, -1), repeat('x', 100000); UPDATE t SET n = n + 10 WHERE id = 12; COMMIT),
	'UPDATE t SET n = n + 100 WHERE id = 12');
is($n3->safe_psql($db, 'SELECT count(*) FROM bulk WHERE id < 0 GROUP BY xmin::text ORDER BY 1'), "10\n50\n300\n320", 'a huge transaction arrives in parts');
everywhere_is('SELECT sum(length(filler)), (SELECT n FROM t WHERE id = 12) FROM bulk WHERE id < 0', '68000000|111', '... and all of it once');
configure('quorum.conflict_retention', '1s', $c->nodes);
$c->comes_to_be($n3, 'SELECT count(*) FROM quorum.conflicts', 0, 'conflicts expire');

# --- a clock that is one hour ahead ---

my $leader = $c->wait_for_leader;
my ($ahead) = $c->others($leader);
$holder = $c->hold_changes($leader);
$c->fault($ahead, clock => 3600_000_000);
$ahead->safe_psql($db, 'UPDATE t SET a = 1 WHERE id = 20');
$c->no_fault($ahead, 'clock');
is($ahead->safe_psql($db, q(SELECT quorum.wait_sent('1 min'))), 't', 'a change from the future is sent');
$leader->safe_psql($db, 'UPDATE t SET a = 2 WHERE id = 20');
$holder->quit;
$c->merged;
everywhere_is('SELECT a FROM t WHERE id = 20', 2, '... and loses against a write after that');
done_testing();
