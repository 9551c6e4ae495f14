# Settings do not change answers. A member and a plain server run the same statements (RandomQueries.pm),
# the member under drawn settings (Settings.pm). Rows, notices and errors must be the same, and the tables afterwards.
#
#	RANDOM_SECONDS	how long; else one schema
#	DATABASES		all: the statements run in a further database, as they do under every fourth seed
#	PGQ_SEED		the same statements again; new ones where only the time is given
# (make check-random)
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use RandomQueries;
use Settings;
use Test::More;

my $seed = $ENV{PGQ_SEED} // ($ENV{RANDOM_SECONDS} ? int(rand(2**31)) : 1);
my $has_databases = $ENV{DATABASES} ? $ENV{DATABASES} eq 'all' : $seed % 4 == 0;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, databases => $has_databases && 'all')->found;
my $plain_node = PostgreSQL::Test::Cluster->new('plain');

$plain_node->init;
$plain_node->start;
($QuorumCluster::HOME, $QuorumCluster::DB) = ($QuorumCluster::DB, 'template1') if $has_databases;
my ($member, $plain) = map { PlainSession->new($_) } $c->node(1), $plain_node;

# elsewhere() commits in a second session of the same server. Under test.busy, each statement that calls calls() does so once.
my $ELSEWHERE = <<'SQL';
CREATE TABLE noise (id int);
CREATE FUNCTION elsewhere(text DEFAULT 'INSERT INTO noise VALUES (1)') RETURNS int LANGUAGE plpgsql AS
	$$ BEGIN RETURN length(link.dblink_exec('second', $1)) * 0; END $$;
CREATE OR REPLACE FUNCTION calls() RETURNS int LANGUAGE plpgsql STABLE AS $$ DECLARE x text; BEGIN
	IF current_setting('test.busy') NOT IN ('', statement_timestamp()::text) THEN
		x := elsewhere() || set_config('test.busy', statement_timestamp()::text, false);
		PERFORM FROM noise;
	END IF;
	RETURN length(coalesce(current_setting('test.calls', true), '')); END $$;
SQL

$_->[0]->must("CREATE SCHEMA link; CREATE EXTENSION dblink SCHEMA link; SET test.busy = '';
	SELECT link.dblink_connect('second', \$\$" . $_->[1]->connstr($QuorumCluster::DB) . '$$)')
  for [ $member, $c->node(1) ], [ $plain, $plain_node ];

sub replays { return $member->must('SELECT succeeded FROM quorum.stat_replay'); }

sub answers
{
	my ($session, @statements) = @_;

	return join "\n", map { grep { $_ } @{ $session->run($_) }{qw(rows notices tag state error)} } @statements;
}

sub contents { return answers($_[0], map { "SELECT md5(array_agg(t ORDER BY id)::text) FROM $_ t" } @RandomQueries::TABLES); }

sub new_schema
{
	my $schema = RandomQueries::schema();

	$_->must("DROP SCHEMA public CASCADE; CREATE SCHEMA public; $schema $ELSEWHERE") for $member, $plain;
}

sub answers_alike
{
	my ($settings, $planner, @statements) = @_;
	my $replays = replays();

	note(join ";\n", '-- ' . $settings->name, @statements);
	$member->must("SET test.busy = 'on'; SET quorum.max_staleness = 0") if $settings->name =~ /read_consistency/ && $settings->name !~ /lose|serializable/;
	$member->must($settings->sql . $planner);
	$plain->must($settings->plain->sql . $planner);
	my ($got) = $settings->during($c, sub { answers($member, @statements) });

	# The dead rows of a lost attempt bear on plans, and so on the order of rows.
	answers($plain, 'BEGIN', (grep { !/^(BEGIN|COMMIT)/ } @statements), 'ROLLBACK') if $settings->has('lose') && replays() > $replays;
	my $wanted = answers($plain, @statements);

	$_->must('RESET ALL') for $member, $plain;
	$got .= "\n" . contents($member);
	$wanted .= "\n" . contents($plain);
	$_->must($RandomQueries::ROWS) for grep(/\bSET\b|DELETE|INSERT/, @statements) ? ($member, $plain) : ();
	return 1 if $got eq $wanted;
	diag(join "\n", $settings->name, $planner =~ tr/\n/ /r, @statements, map { tr/\n/ /r } "member: $got", "plain:  $wanted");
	return 0;
}

# --- drawn statements ---

my $until = QuorumCluster::now() + ($ENV{RANDOM_SECONDS} // 0);
do
{
	srand($seed);
	new_schema();
	my $differ = grep { !answers_alike(Settings->draw, RandomQueries::planner(), RandomQueries::transaction()) } 1 .. 60;
	is($differ, 0, 'seed ' . $seed++ . ': all answers are those of a plain server');
} while (QuorumCluster::now() < $until);
cmp_ok(replays(), '>', 0, 'some were replayed');
ok(answers_alike(Settings->new('lose'), '', 'UPDATE orders ' . 'o' x 64 . ' SET c = 0'), 'a replay does not repeat a notice of the parser');

# --- rows are read ahead only where that cannot be observed ---

srand(1);
new_schema();
for my $case (
	[ 'a condition that sees deleted rows', 'DELETE FROM orders WHERE has_twin(id, c)' ],
	[ 'a value that sees updated rows', 'UPDATE orders SET amount = total(c)' ],
	[ 'a stable function and a trigger', 'UPDATE parted SET amount = calls()' ],
	[ 'the order of notices', 'DELETE FROM parted WHERE said(id) > 0' ],
	[ 'the first of two errors', 'UPDATE orders SET amount = 200 / (5 - id)' ],
	[ 'triggers before an error', 'UPDATE parted SET amount = 1 / (5 - id)' ],
	[ 'rows before an error', 'SELECT 1 / (5 - id) FROM orders FOR UPDATE' ],
	[ 'an error behind LIMIT', 'SELECT 1 / (5 - id) FROM orders LIMIT 1 FOR UPDATE SKIP LOCKED' ],
	[ 'an error behind an outer LIMIT', 'SELECT * FROM (SELECT 1 / (5 - id) FROM orders FOR UPDATE) s LIMIT 2' ],
	[ 'an error behind EXISTS', 'SELECT EXISTS (SELECT FROM orders WHERE 1 / (5 - id) = 0 FOR SHARE)' ],
	[ 'an error behind FETCH', 'BEGIN', 'DECLARE cur CURSOR FOR SELECT 1 / (75 - id) FROM orders FOR UPDATE', 'FETCH 70 FROM cur', 'COMMIT' ],
	[ 'a subquery that skips deleted rows', 'DELETE FROM orders o WHERE EXISTS (SELECT FROM orders WHERE c = o.c AND id <> o.id FOR UPDATE)' ])
{
	my ($name, @statements) = @$case;

	ok(answers_alike(Settings->new("row_locks=$_"), '', @statements), "$name, $_") for qw(cluster adaptive);
}

# How many rows a statement locks in the cluster, and by how many entries. Only the home database shows that.
for my $case ($has_databases ? () : (
	[ '80|2', 'UPDATE orders SET amount = amount + 1' ],
	[ '30|1', 'DELETE FROM parted p USING orders o WHERE o.id = p.id' ],
	[ '80|2', 'SELECT count(*) FROM (SELECT FROM orders FOR UPDATE) s' ],
	[ '5|1', 'SELECT FROM orders ORDER BY total(c) LIMIT 5 FOR UPDATE' ],
	[ '5|1', 'WITH s AS (SELECT id FROM orders LIMIT 5 FOR UPDATE SKIP LOCKED) UPDATE orders o SET c = 0 FROM s WHERE s.id = o.id' ],
	[ '5|1', 'DELETE FROM orders WHERE id = ANY (ARRAY(SELECT id FROM orders LIMIT 5 FOR UPDATE SKIP LOCKED))' ],
	[ '70|2', 'DECLARE cur CURSOR FOR SELECT FROM orders FOR UPDATE; MOVE 70 IN cur' ],
	[ '2|2', 'SELECT FROM (SELECT FROM orders FOR UPDATE) s LIMIT 2' ],
	[ '1|1', 'SELECT EXISTS (SELECT FROM orders FOR UPDATE)' ]))
{
	$c->wait_until('no row is locked', sub { $member->must('SELECT count(*) FROM quorum.locks') == 0 });
	$member->must("BEGIN; SET LOCAL quorum.row_locks = cluster; $case->[1]");
	is($member->must('SELECT count(*), count(DISTINCT token) FROM quorum.locks'), $case->[0], "locks of $case->[1]");
	$member->must('ROLLBACK');
}

# --- SERIALIZABLE notes a scan that runs several times ---

$_->must(q(CREATE INDEX ON parted (c) INCLUDE (amount))) for $member, $plain;
for my $case ([ 'a partial index', q(orders WHERE state = 'open' AND) ], [ 'a covering index', 'parted WHERE' ])
{
	ok(answers_alike(Settings->new('serializable'), "SET jit = off; SET enable_seqscan = off; SET enable_$_ = off",
			"SELECT (SELECT count(*) FROM $case->[1] c = g AND amount + 1 > 2) FROM generate_series(1, 3) g"), "$case->[0], without $_")
	  for qw(bitmapscan indexscan);
}

# --- a statement keeps one snapshot, while others commit ---

$_->must(<<'SQL') for $member, $plain;
CREATE TABLE few (id int PRIMARY KEY); CREATE TABLE gone (id int); CREATE VIEW of_few AS TABLE few;
CREATE FUNCTION one_more() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN elsewhere('INSERT INTO few SELECT max(id) + 1 FROM few'); END $$;
CREATE FUNCTION own_row() RETURNS int LANGUAGE sql AS 'INSERT INTO few VALUES (0) RETURNING 0';
CREATE FUNCTION size() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN (SELECT count(*) FROM public.few); END';
CREATE FUNCTION late_size() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN elsewhere() + size(); END';
CREATE FUNCTION growth() RETURNS int LANGUAGE plpgsql STABLE AS
	'DECLARE n int := elsewhere(); BEGIN FOR n IN SELECT count(*) FROM few LOOP RETURN one_more() + size() - n; END LOOP; END';
CREATE FUNCTION deep(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT CASE WHEN $1 > 0 THEN deep($1 - 1) END FROM few LIMIT 1); END';
CREATE FUNCTION update_view() RETURNS void LANGUAGE sql AS 'SELECT FROM few; UPDATE of_few SET id = 0';
CREATE FUNCTION says_growth() RETURNS trigger LANGUAGE plpgsql STABLE AS 'BEGIN RETURN CASE said(growth()) WHEN 0 THEN NEW END; END';
CREATE PROCEDURE echo(INOUT int) LANGUAGE plpgsql AS 'BEGIN END';
CREATE RULE keep AS ON DELETE TO few DO ALSO INSERT INTO gone VALUES (OLD.id + one_more());
CREATE RULE three AS ON UPDATE TO of_few DO INSTEAD
	(UPDATE few SET id = id + one_more() WHERE id = OLD.id; NOTIFY x; INSERT INTO gone VALUES (OLD.id + one_more()); INSERT INTO gone VALUES (-OLD.id));
CREATE TABLE filled (id int, n int DEFAULT late_size());
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON filled INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.id = 0) EXECUTE FUNCTION says_growth();
SQL
for my $case (
	[ 'a rule beside DELETE', 'DELETE FROM few', 'TABLE gone', 'TABLE few' ],
	[ 'a rule in PL/pgSQL', q(DO 'BEGIN DELETE FROM few; END'), 'TABLE gone', 'TABLE few' ],
	[ 'rules instead of UPDATE', 'UPDATE of_few SET id = 0', 'TABLE gone' ],
	[ 'rules in an SQL function', 'SELECT update_view()', 'TABLE gone' ],
	[ "an expression's own change", q(DO 'DECLARE n int := own_row() + late_size(); BEGIN PERFORM said(n); END') ],
	[ "an argument's change", 'PREPARE own(int) AS SELECT count(*) + $1 FROM few', 'EXECUTE own(own_row() + elsewhere())', 'DEALLOCATE own' ],
	[ 'a deferred stable trigger', 'INSERT INTO filled VALUES (0, 0)' ],
	[ 'a stable function in a query', 'SELECT late_size() FROM few' ],
	[ 'after deep recursion', 'SELECT deep(10), late_size() FROM few' ],
	[ 'ten cursors', 'BEGIN', (map { "DECLARE c$_ CURSOR FOR SELECT size() FROM few" } 0 .. 9), 'SELECT one_more()', (map { "FETCH c$_" } 0 .. 9), 'COMMIT' ],
	[ 'a default of COPY', q(COPY filled (id) FROM PROGRAM 'echo 1'), 'TABLE filled' ],
	[ 'arguments of CALL', 'BEGIN', 'CALL echo(late_size())', 'CALL echo(growth())', 'COMMIT' ],
	[ 'estimates of the planner', 'COPY (SELECT id FROM few WHERE id = late_size()) TO STDOUT',
		'PREPARE planned AS SELECT id FROM few WHERE id = late_size()', 'EXECUTE planned', 'DEALLOCATE planned' ],
	[ 'ALTER TABLE', 'ALTER TABLE few ADD n int DEFAULT size() CHECK (size() + n > 0)', 'TABLE few', 'ALTER TABLE few DROP n' ])
{
	my ($name, @statements) = @$case;

	for my $level (qw(strong bounded_staleness))
	{
		$_->must('TRUNCATE few, gone, filled; INSERT INTO few VALUES (1)') for $member, $plain;
		ok(answers_alike(Settings->new("read_consistency=$level"), '', @statements), "$name, $level");
	}
}
ok( answers_alike(Settings->new('read_consistency=strong'), 'SET lock_timeout = 1', q(SELECT elsewhere('CREATE TABLE locked ()'), elsewhere('BEGIN; LOCK locked')),
		q(SELECT relname FROM pg_class WHERE oid = 'locked'::regclass), q(SELECT elsewhere('COMMIT'))),
	'a table that a constant names is not locked');

# --- what is evaluated besides the statement does not show ---

$_->must(q(CREATE TABLE codes (code text CHECK (code <> 'x'), id int); CREATE UNIQUE INDEX ON codes ((code::int));
	ALTER TABLE codes ADD PRIMARY KEY (id); INSERT INTO codes VALUES ('1', 1); CREATE TABLE searches (words text))) for $member, $plain;
ok(answers_alike(Settings->new('row_locks=cluster'), '', "INSERT INTO codes VALUES ('$_', 1) ON CONFLICT (id) DO UPDATE SET code = '2' RETURNING code"),
	"a unique value that cannot be computed: $_")
  for qw(x y);

# Before COMMIT, another transaction adds a row that the condition complains about.
sub reads_searches
{
	my ($function, $words) = @_;

	return 'BEGIN', "SELECT FROM searches WHERE numnode($function('simple', words)) > 0", 'DELETE FROM gone', 'INSERT INTO gone VALUES (1)',
	  "SELECT elsewhere('BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO searches VALUES (''$words''); COMMIT')", 'COMMIT';
}

ok(answers_alike(Settings->new('serializable'), '', reads_searches('plainto_tsquery', '?')), 'a repeated scan raises no notice');
like(answers($member, 'TRUNCATE searches', 'SET default_transaction_isolation = serializable', reads_searches('to_tsquery', 'top secret'), 'RESET ALL'),
	qr/\A(?!.*secret).*^40001$/ms, 'and its error does not quote a row that the transaction has not seen');

# --- a statement's own DDL lock does not make its snapshot too old ---

$_->must(q(CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM said(total(1)); RETURN NULL; END';
	CREATE TRIGGER look BEFORE TRUNCATE ON parted EXECUTE FUNCTION look())) for $member, $plain;
$c->settle;
ok(answers_alike(Settings->new('read_consistency=strong,replay=off,serializable'), '', 'TRUNCATE parted'), 'a trigger of TRUNCATE reads at level strong');

$c->settle;
$c->tables_equal(\@RandomQueries::TABLES, 'the members are equal');

done_testing();
