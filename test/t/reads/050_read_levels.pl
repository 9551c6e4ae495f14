# Read levels: each level, by each way in which a statement reads, in each
# isolation level, on a follower whose tables lag behind. A cell is fresh or an
# error; never old.
#
# The lag is made by quorum.debug_apply_hold. First all cells run against a
# follower that stays behind, with a short quorum.read_timeout; then again, at
# the same time, against one that is let go while they wait.
#
# Set-up: quorum.max_member_lag, since a busy machine may hold the follower for longer.
use strict;
use warnings;

use IPC::Run ();
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_member_lag = 0\n");

$c->ready_made;
my $leader = $c->wait_for_leader;
my ($follower, $third) = $c->others($leader);
my $schema = q(
	CREATE TABLE r (id int PRIMARY KEY, v int NOT NULL);
	CREATE VIEW r_view AS SELECT v FROM r WHERE id = 1;
	CREATE MATERIALIZED VIEW r_mat AS SELECT v FROM r WHERE id = 1;
	CREATE FUNCTION sql_volatile() RETURNS int LANGUAGE sql VOLATILE AS 'SELECT v FROM r WHERE id = 1';
	CREATE FUNCTION sql_stable() RETURNS int LANGUAGE sql STABLE AS 'SELECT v FROM r WHERE id = 1';
	CREATE FUNCTION sql_two() RETURNS int LANGUAGE sql VOLATILE AS 'SELECT v FROM r WHERE id = 1; SELECT v FROM r WHERE id = 1';
	CREATE FUNCTION sql_set() RETURNS SETOF int LANGUAGE sql VOLATILE AS 'SELECT v FROM r WHERE id = 1';
	CREATE FUNCTION pl_volatile() RETURNS int LANGUAGE plpgsql VOLATILE AS 'BEGIN RETURN (SELECT v FROM r WHERE id = 1); END';
	CREATE FUNCTION pl_stable() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN (SELECT v FROM r WHERE id = 1); END';
	CREATE FUNCTION pl_stable_in_volatile() RETURNS int LANGUAGE plpgsql VOLATILE AS 'DECLARE x int; BEGIN x := pl_stable(); RETURN x; END';
	CREATE FUNCTION pl_dynamic() RETURNS int LANGUAGE plpgsql AS 'DECLARE x int; BEGIN EXECUTE ''SELECT v FROM r WHERE id = 1'' INTO x; RETURN x; END';
	CREATE FUNCTION pl_loop() RETURNS int LANGUAGE plpgsql AS 'DECLARE x record; y int; BEGIN FOR x IN SELECT v FROM r WHERE id = 1 LOOP y := x.v; END LOOP; RETURN y; END';
	CREATE FUNCTION pl_loop_stable() RETURNS int LANGUAGE plpgsql STABLE AS 'DECLARE x record; y int; BEGIN FOR x IN SELECT v FROM r WHERE id = 1 LOOP y := x.v; END LOOP; RETURN y; END';
	CREATE FUNCTION pl_cursor() RETURNS int LANGUAGE plpgsql AS 'DECLARE c CURSOR FOR SELECT v FROM r WHERE id = 1; y int; BEGIN OPEN c; FETCH c INTO y; CLOSE c; RETURN y; END';
	CREATE FUNCTION pl_caught() RETURNS int LANGUAGE plpgsql AS 'DECLARE y int; BEGIN BEGIN SELECT v INTO y FROM r WHERE id = 1; EXCEPTION WHEN division_by_zero THEN NULL; END; RETURN y; END';
	CREATE FUNCTION pl_returns_query() RETURNS SETOF int LANGUAGE plpgsql AS 'BEGIN RETURN QUERY SELECT v FROM r WHERE id = 1; END';
	CREATE PROCEDURE pl_proc(INOUT x int) LANGUAGE plpgsql AS 'BEGIN SELECT v INTO x FROM r WHERE id = 1; END';
	CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SELECT v INTO NEW.x FROM r WHERE id = 1; RETURN NEW; END';
);
$c->ddl($schema);
$leader->safe_psql($db, q(INSERT INTO r SELECT g, 0 FROM generate_series(1, 2000) g; CREATE TABLE child (id int REFERENCES r);
	SELECT lo_from_bytea(77777, '0'), quorum.start_saga('s', '{NULL}')));
$c->settle;

my @levels = qw(bounded_staleness read_your_writes causal strong);
my $value = 0;
my $scripts = 0;

# What a way to read prints last is the value that it saw.
my %way = (
	simple => 'SELECT v FROM r WHERE id = 1;',
	view => 'SELECT v FROM r_view;',
	subquery => 'SELECT (SELECT v FROM r WHERE id = 1);',
	'several statements at once' => 'SELECT 1\; SELECT v FROM r WHERE id = 1;',
	'generic plan' => 'SET plan_cache_mode = force_generic_plan; PREPARE p(int) AS SELECT v FROM r WHERE id = $1; EXECUTE p(1);',
	'custom plan' => 'SET plan_cache_mode = force_custom_plan; PREPARE p(int) AS SELECT v FROM r WHERE id = $1; EXECUTE p(1);',
	'cached plan, again' => 'PREPARE p AS SELECT v FROM r WHERE id = 1; SET quorum.read_consistency = eventual; EXECUTE p; SET quorum.read_consistency = :level; EXECUTE p;',
	cursor => 'BEGIN :iso; DECLARE x CURSOR FOR SELECT v FROM r WHERE id = 1; FETCH x; COMMIT;',
	'cursor with hold' => 'DECLARE x CURSOR WITH HOLD FOR SELECT v FROM r WHERE id = 1; FETCH x;',
	'row by row' => "\\set FETCH_COUNT 1\nSELECT v FROM r WHERE id = 1;",
	'sql function' => 'SELECT sql_volatile();',
	'stable sql function' => 'SELECT sql_stable();',
	'sql function of two' => 'SELECT sql_two();',
	'sql set function' => 'SELECT * FROM sql_set();',
	'plpgsql function' => 'SELECT pl_volatile();',
	'stable plpgsql function' => 'SELECT pl_stable();',
	'stable in volatile' => 'SELECT pl_stable_in_volatile();',
	'dynamic SQL' => 'SELECT pl_dynamic();',
	'plpgsql loop' => 'SELECT pl_loop();',
	'stable plpgsql loop' => 'SELECT pl_loop_stable();',
	'plpgsql cursor' => 'SELECT pl_cursor();',
	'exception block' => 'SELECT pl_caught();',
	'RETURN QUERY' => 'SELECT * FROM pl_returns_query();',
	'function beside a table' => 'SELECT pl_stable() FROM r WHERE id = 2;',
	CALL => 'CALL pl_proc(0);',
	DO => q(DO $$ DECLARE x int; BEGIN SELECT v INTO x FROM r WHERE id = 1; PERFORM set_config('my.v', x::text, false); END $$; SHOW my.v;),
	'DO with COMMIT' => q(DO $$ DECLARE x int; BEGIN COMMIT; SELECT v INTO x FROM r WHERE id = 1; PERFORM set_config('my.v', x::text, false); END $$; SHOW my.v;),
	'COPY query' => 'COPY (SELECT v FROM r WHERE id = 1) TO STDOUT;',
	'CREATE TABLE AS' => 'CREATE TEMP TABLE z AS SELECT v FROM r WHERE id = 1; SET quorum.read_consistency = eventual; SELECT v FROM z;',
	'SELECT INTO' => 'SELECT v INTO TEMP z FROM r WHERE id = 1; SET quorum.read_consistency = eventual; SELECT v FROM z;',
	'CREATE TABLE AS EXECUTE' => 'PREPARE p AS SELECT v FROM r WHERE id = 1; CREATE TEMP TABLE z AS EXECUTE p; SET quorum.read_consistency = eventual; SELECT v FROM z;',
	'REFRESH' => 'REFRESH MATERIALIZED VIEW r_mat; SET quorum.read_consistency = eventual; SELECT v FROM r_mat;',
	'INSERT SELECT' => 'CREATE TEMP TABLE z (v int); INSERT INTO z SELECT v FROM r WHERE id = 1; SET quorum.read_consistency = eventual; SELECT v FROM z;',
	RETURNING => 'CREATE TEMP TABLE z (v int); INSERT INTO z SELECT v FROM r WHERE id = 1 RETURNING v;',
	'writable CTE' => 'CREATE TEMP TABLE z (v int); WITH w AS (INSERT INTO z SELECT v FROM r WHERE id = 1 RETURNING v) SELECT v FROM w;',
	'UPDATE from' => 'CREATE TEMP TABLE z AS SELECT 0 AS v; UPDATE z SET v = r.v FROM r WHERE r.id = 1 RETURNING z.v;',
	trigger => 'CREATE TEMP TABLE z (x int); CREATE TRIGGER t BEFORE INSERT ON z FOR EACH ROW EXECUTE FUNCTION see(); INSERT INTO z VALUES (0) RETURNING x;',
	'default of COPY' => q(CREATE TEMP TABLE z (id int, x int DEFAULT pl_stable()); COPY z (id) FROM PROGRAM 'echo 1'; SELECT x FROM z;),
	'default of a new column' => 'CREATE TEMP TABLE z AS SELECT; ALTER TABLE z ADD x int DEFAULT pl_stable(); SELECT x FROM z;',
	rule => 'CREATE TEMP TABLE z (x int); CREATE RULE copies AS ON DELETE TO z DO INSTEAD ' .
	  '(INSERT INTO z SELECT v FROM r WHERE id = 2; INSERT INTO z SELECT v FROM r WHERE id = 1); DELETE FROM z; SELECT max(x) FROM z;',
	'row lock' => 'SELECT v FROM r WHERE id = 1 FOR SHARE;',
	'EXPLAIN ANALYZE' => q(EXPLAIN (ANALYZE, COSTS OFF) SELECT 1 / (CASE WHEN v = :value THEN 1 ELSE 0 END) FROM r WHERE id = 1; SELECT :value;),
	parallel => 'SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0; SET min_parallel_table_scan_size = 0; SET max_parallel_workers_per_gather = 2; SET enable_indexscan = off; SET enable_bitmapscan = off; SELECT max(v) FROM r WHERE id <= 1;',
	'SET LOCAL' => 'SET quorum.read_consistency = eventual; BEGIN :iso; SET LOCAL quorum.read_consistency = :level; SELECT v FROM r WHERE id = 1; COMMIT;',
	'second in a block' => 'BEGIN :iso; SELECT 1; SELECT v FROM r WHERE id = 1; COMMIT;',
	'after a savepoint' => 'BEGIN :iso; SAVEPOINT a; SELECT v FROM r WHERE id = 1; COMMIT;',
	'level raised late' => 'BEGIN :iso; SET LOCAL quorum.read_consistency = eventual; SELECT v FROM r WHERE id = 1; SET LOCAL quorum.read_consistency = :level; SELECT v FROM r WHERE id = 1; COMMIT;',
	'AND CHAIN' => 'BEGIN :iso; COMMIT AND CHAIN; SELECT v FROM r WHERE id = 1; COMMIT;',
	'large object' => q(SELECT encode(lo_get(77777), 'escape');),
	'large object in plpgsql' => q(DO $$ DECLARE x text := encode(lo_get(77777), 'escape'); BEGIN PERFORM set_config('my.v', x, false); END $$; SHOW my.v;),
	# libpq looks up the functions by a query, the first time
	'large object by fastpath' => "SET quorum.read_consistency = eventual;\n\\lo_export 77777 /dev/null\nSET quorum.read_consistency = :level;\n\\lo_export 77777 /dev/stdout",
	saga => 'SELECT error FROM quorum.sagas;',
	'read only' => 'BEGIN :iso READ ONLY; SELECT v FROM r WHERE id = 1; COMMIT;',
);
# COPY of a table prints all of it
$way{'COPY table'} = 'CREATE TEMP TABLE all_r (id int, v int); \copy all_r FROM PROGRAM ' .
  q('true') . "\nCOPY r TO STDOUT \\g | awk '\$1 == 1 { print \$2 }'\n";

my @isolations = ('READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE');

sub script
{
	my ($level, $iso, $way, $token, $timeout) = @_;
	my $name = $iso;
	my $text = $way{$way};

	$text =~ s/:level/$level/g;
	$text =~ s/:iso/ISOLATION LEVEL $iso/g;
	$text =~ s/:value/$value/g;
	return "\\set VERBOSITY verbose\n\\set ON_ERROR_STOP 1\nSET default_transaction_isolation = '\L$name\E';\n"
	  . "SET quorum.read_timeout = '$timeout'; SET quorum.max_staleness = '1ms';\n"
	  . ($token ? "SET quorum.causal_token = '$token';\n" : '')
	  . "SET quorum.read_consistency = $level;\n$text\n";
}

sub begin
{
	my ($node, $name, $script) = @_;
	my $cell = { name => $name, out => '', err => '' };
	my $file = "$PostgreSQL::Test::Utils::tmp_check/cell_" . ++$scripts;

	open my $to, '>', $file or die "$file: $!";
	print $to $script;
	close $to;
	local $ENV{PGAPPNAME} = 'cell';
	$cell->{handle} = IPC::Run::start(
		[ 'psql', '-X', '-q', '-A', '-t', '-d', $node->connstr($db), '-f', $file ],
		'>', \$cell->{out}, '2>', \$cell->{err});
	return $cell;
}

# 'fresh', an SQLSTATE, or what else it said
sub verdict
{
	my ($cell) = @_;

	$cell->{handle}->finish;
	my ($state) = $cell->{err} =~ /(?:ERROR|FATAL|PANIC):\s+([0-9A-Z]{5}):/;
	return $state if defined $state;
	my @lines = split /\n/, $cell->{out};
	my $last = $lines[-1] // 'nothing';
	return $last eq $value ? 'fresh' : "OLD OR WRONG: $last (not $value) $cell->{err}";
}

# A new value, acknowledged by the leader; its token.
sub change
{
	my $out;

	$value++;
	$out = $leader->safe_psql($db,
		"DO \$\$ BEGIN UPDATE r SET v = $value WHERE id = 1; PERFORM lo_put(77777, 0, '$value'); UPDATE quorum.saga SET error = $value; END \$\$;
		SELECT quorum.current_token()");
	die "no token" if length($out) < 20;
	# older than any staleness that is asked for here
	Time::HiRes::usleep(5000);
	return $out;
}

# What a cell may come to.
sub expected_let_go
{
	my ($level, $iso, $cell, $changed_at) = @_;
	my $way = $cell->{name};
	my ($missed) = $cell->{err} =~ /taken before entry (\d+)/;

	return qr/^fresh$/ if $iso eq 'READ COMMITTED';
	# A staleness of 1 ms runs out between BEGIN and the query. If a background worker commits
	# just then, the transaction's snapshot is rightly too old for that later entry.
	return qr/^40001$/ if $level eq 'bounded_staleness' && ($missed // 0) > $changed_at;
	# the snapshot is taken before anything can be done, and there is no replay
	return qr/^(?:fresh|40001)$/ if $way =~ /COPY|CHAIN|late/;
	return qr/^fresh$/;
}

# --- a follower that stays behind: error in each cell, and monitoring answers ---

# One session for all ways of a level and an isolation level: a line that says
# which way comes next, then what it prints.
sub begin_in_turn
{
	my ($level, $iso, $token) = @_;
	my $all = '';

	for my $way (sort keys %way)
	{
		my $script = script($level, $iso, $way, $token, '20ms');
		$script =~ s/^.*ON_ERROR_STOP.*\n//m;
		$all .= "\\unset FETCH_COUNT\nROLLBACK;\nDISCARD ALL;\n\\warn way $way\n\\echo way $way\n$script";
	}
	return begin($follower, $iso, "\\set VERBOSITY verbose\nSET client_min_messages = error;\n$all");
}

sub bad_in_turn
{
	my ($cell) = @_;
	my (%state, %out, @bad);

	$cell->{handle}->finish;
	for (split /^way /m, $cell->{err})
	{
		my ($way, $rest) = /^(.*?)\n(.*)/s or next;
		($state{$way}) = $rest =~ /(?:ERROR|FATAL|PANIC):\s+([0-9A-Z]{5}):/;
	}
	for (split /^way /m, $cell->{out})
	{
		my ($way, $rest) = /^(.*?)\n(.*)/s or next;
		$out{$way} = $rest;
	}
	for my $way (sort keys %way)
	{
		my $state = $state{$way} // 'no error';
		# the data cannot be had; where a snapshot is there already, either error is true
		push @bad, "$cell->{name}, $way: $state, " . ($out{$way} // '')
		  if $state !~ /^(?:55000|40001)$/;
	}
	return @bad;
}

$c->hold_apply($follower, 'on');
my $token = change();
for my $level (@levels)
{
	my @cells = map { begin_in_turn($level, $_, $token) } @isolations;
	my @bad = map { bad_in_turn($_) } @cells;
	ok(!@bad, sprintf "%s, behind: an error in each of %d cells", $level, @isolations * keys %way)
	  or diag(join "\n", @bad);
}
my $begun = QuorumCluster::now();
$follower->safe_psql($db, 'SET quorum.read_consistency = strong;
	SELECT * FROM quorum.status; SELECT * FROM quorum.members; SELECT * FROM quorum.tables;
	SELECT * FROM quorum.stat_replication; SELECT * FROM quorum.clock_status; SELECT * FROM quorum.read_info();
	SELECT quorum.current_token(); SELECT now(); SELECT 1; SELECT count(*) FROM pg_stat_activity;
	CREATE TEMP TABLE own (x int); INSERT INTO own VALUES (2); COPY own TO STDOUT; SELECT x FROM own WHERE x > 1');
cmp_ok(QuorumCluster::now() - $begun, '<', 20, 'monitoring does not wait');
is(($c->try_sql($follower, q(SET quorum.read_timeout = '100ms'; SET quorum.read_consistency = strong;
	SELECT * FROM quorum.check_database(); SELECT quorum._step_function(NULL) FROM quorum.status)))[0], '',
	'nor do the catalog queries of its stable functions');
is($follower->safe_psql($db, 'SELECT v FROM r WHERE id = 1'), '0', 'eventual reads what is there');
is($third->safe_psql($db, 'SET quorum.read_consistency = strong; SELECT v FROM r WHERE id = 1'), $value,
	'another follower is not held up');
is($leader->safe_psql($db, 'SET quorum.read_consistency = strong; SELECT v FROM r WHERE id = 1'), $value,
	'nor the leader');
my ($state, undef, $err) = $c->try_sql($follower,
	"SET quorum.read_timeout = '100ms'; SET quorum.read_consistency = strong; SELECT * FROM r;");
is($state, '55000', 'the error');
like($err, qr/"strong".*quorum\.read_timeout \(100 ms\).*DETAIL:.*entry \d+.*entry \d+.*HINT:/s, 'says what is missing');
$leader->safe_psql($db, 'INSERT INTO r VALUES (0, 0)');
$c->fails_with($follower, "SET quorum.read_timeout = '20ms'; SET quorum.read_consistency = strong; $_->[1]", '55000', qr/read_timeout/, "$_->[0] waits")
  for [ 'COPY FROM', "COPY child FROM STDIN;\n0\n\\.\n" ], [ 'election_leader', q(SELECT quorum.election_leader('boss')) ],
  [ 'lo_put', q(SELECT lo_put(77778, 0, '')) ], [ 'lo_unlink', 'SELECT lo_unlink(77778)' ],
  [ 'finish_step', q(SELECT quorum.finish_step('new', 1)) ],
  [ 'a large object that the plan hides', 'SELECT count(lo_get(o)) FROM generate_series(77777, 77777) o WHERE lo_get(o) IS NOT NULL GROUP BY o UNION SELECT 1' ];
$c->hold_apply($follower, 'off');

# --- let go while they wait: fresh in each cell where that can be ---

for my $level (@levels)
{
	my @bad;
	my %count;

	for my $iso (@isolations)
	{
		# in the transaction's isolation levels most ways differ by nothing
		my @ways = grep { $iso eq 'READ COMMITTED' || $way{$_} =~ /:iso/ || /simple|table|pl_stable|generic/ } sort keys %way;
		$c->settle;
		$c->hold_apply($follower, 'on');
		my $token = change();
		my $changed_at = $c->ask($leader, 'SELECT applied_index FROM quorum.status');
		my @cells = map { begin($follower, $_, script($level, $iso, $_, $token, '60s')) } @ways;
		$c->wait_until('all cells wait or are done', sub {
			$_->{handle}->pump_nb for @cells;
			my $open = grep { $_->{handle}->pumpable } @cells;
			my $waiting = $c->ask($follower, q(SELECT count(*) FROM pg_stat_activity
				WHERE application_name = 'cell' AND state = 'active' AND wait_event_type = 'Extension'));
			return $waiting >= $open - 1;
		});
		$c->hold_apply($follower, 'off');
		for my $cell (@cells)
		{
			my $got = verdict($cell);
			$count{$got}++;
			push @bad, "$iso, $cell->{name}: $got" if $got !~ expected_let_go($level, $iso, $cell, $changed_at);
		}
	}
	ok(!@bad, "$level, let go: " . join(', ', map { "$count{$_} $_" } sort keys %count))
	  or diag(join "\n", @bad);
}

# --- extended protocol: pgbench fails on what is not fresh ---

for my $level (@levels)
{
	for my $mode (qw(extended prepared))
	{
		$c->hold_apply($follower, 'on');
		my $token = change();
		my $file = $PostgreSQL::Test::Utils::tmp_check . "/script";
		open my $out, '>', $file or die;
		print $out "SELECT 1 / (CASE WHEN v = $value THEN 1 ELSE 0 END) FROM r WHERE id = 1;\n";
		close $out;
		my ($o, $e) = ('', '');
		my $run;
		{
			local $ENV{PGOPTIONS} = "-c quorum.read_consistency=$level -c quorum.read_timeout=60s -c quorum.max_staleness=1ms -c quorum.causal_token=$token";
			local $ENV{PGAPPNAME} = 'bench';
			$run = IPC::Run::start([ 'pgbench', '-n', '-t', 3, '-M', $mode, '-f', $file, '-h', $follower->host, '-p', $follower->port, $db ],
				'>', \$o, '2>', \$e);
		}
		$c->wait_until('pgbench waits', sub {
			return $c->ask($follower, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'bench' AND wait_event_type = 'Extension')) > 0;
		});
		$c->hold_apply($follower, 'off');
		ok($run->finish, "$level, $mode protocol: fresh") or diag($o, $e);
	}
}

# --- functions with a level of their own, roles, EXPLAIN, read_info ---

$c->ddl(q(
	CREATE FUNCTION own_level() RETURNS int LANGUAGE plpgsql SET quorum.read_consistency = strong AS 'BEGIN RETURN (SELECT v FROM r WHERE id = 1); END';
	CREATE FUNCTION own_level_stable() RETURNS int LANGUAGE plpgsql STABLE SET quorum.read_consistency = strong AS 'BEGIN RETURN (SELECT v FROM r WHERE id = 1); END';
	CREATE ROLE strict LOGIN SUPERUSER; ALTER ROLE strict SET quorum.read_consistency = strong;
));
$c->hold_apply($follower, 'on');
change();
my @cells = map { begin($follower, $_, "\\set VERBOSITY verbose\n$_;\n") }
  ('SELECT own_level()', 'SELECT own_level_stable() FROM r WHERE id = 2');
push @cells, begin($follower, 'strict', "\\c - strict\nSELECT v FROM r WHERE id = 1;\n");
$c->wait_until('the three wait', sub {
	return $c->ask($follower, q(SELECT count(*) FROM pg_stat_activity
		WHERE wait_event_type = 'Extension' AND state = 'active' AND backend_type = 'client backend')) == 3; });
$c->hold_apply($follower, 'off');
is(verdict($cells[0]), 'fresh', 'a function with a level of its own');
is(verdict($cells[1]), '40001', 'a stable one that is called with an older snapshot');
is(verdict($cells[2]), 'fresh', 'a role with a level');
is($follower->safe_psql($db, 'SELECT own_level_stable() FROM r WHERE id = 2'), $value, 'which is fine when the snapshot has all');

my $explain = $follower->safe_psql($db, 'SET quorum.read_consistency = strong; EXPLAIN ANALYZE SELECT * FROM r');
like($explain, qr/^Read Consistency: level=strong index=\d+ waited=\d+\.\d+ ms$/m, 'EXPLAIN ANALYZE');
unlike($follower->safe_psql($db, 'SET quorum.read_consistency = strong; EXPLAIN SELECT * FROM r'), qr/Read Consistency/, 'not EXPLAIN alone');
for my $format (qw(json xml yaml))
{
	my $out = $follower->safe_psql($db, "SET quorum.read_consistency = causal; EXPLAIN (ANALYZE, FORMAT $format) SELECT * FROM r");
	like($out, qr/Read.Consistency.{1,6}causal/, "EXPLAIN (FORMAT $format)");
	$follower->safe_psql($db, "SELECT \$e\$$out\$e\$::json") if $format eq 'json';
}
like($follower->safe_psql($db, 'SET quorum.read_consistency = strong; SELECT 1 FROM r LIMIT 1; SELECT level, served_index <= known_commit_index, served_index > 0, waited >= interval \'0\', staleness < interval \'5s\', node_name FROM quorum.read_info()'),
	qr/^strong\|t\|t\|t\|t\|@{[$follower->name]}$/m, 'read_info');

# --- what a statement had settled before its wait: the snapshot of a stable function, and the plan ---

$c->ddl(q(
	CREATE FUNCTION two_reads() RETURNS text LANGUAGE plpgsql STABLE AS
		'DECLARE x int := (SELECT v FROM r WHERE id = 1); BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN (SELECT v - x FROM r WHERE id = 1); END';
	CREATE FUNCTION in_loop() RETURNS text LANGUAGE plpgsql STABLE AS
		'DECLARE x int; BEGIN FOR x IN SELECT v FROM r WHERE id = 1 LOOP PERFORM pg_advisory_xact_lock_shared(1); RETURN (SELECT v - x FROM r WHERE id = 1); END LOOP; END';
	CREATE FUNCTION catches() RETURNS text LANGUAGE plpgsql STABLE AS
		'BEGIN RETURN (SELECT v / 0 FROM r WHERE id = 1); EXCEPTION WHEN division_by_zero THEN RETURN 0; END';
	CREATE FUNCTION calls(which text) RETURNS text LANGUAGE plpgsql SET quorum.read_consistency = strong SET quorum.cluster_advisory_locks = off AS
		'BEGIN RETURN CASE which WHEN ''two_reads'' THEN two_reads() WHEN ''in_loop'' THEN in_loop() ELSE catches() END; END';
	CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE first PARTITION OF parted FOR VALUES FROM (0) TO (10);
	CREATE TABLE part (id int PRIMARY KEY); CREATE TABLE parent (id int); CREATE TABLE heir (id int PRIMARY KEY);
	INSERT INTO part VALUES (10); INSERT INTO heir VALUES (10);
));

sub until_cells_wait
{
	my ($count, $type) = @_;

	$c->wait_until("$count cells wait: $type", sub {
		$c->ask($follower, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'cell' AND state = 'active' AND wait_event_type = '$type'") eq $count });
}

sub answer_of { $_[0]{handle}->finish; return $_[0]{out} . $_[0]{err} =~ s/.*ERROR:  (\w{5}):.*/$1/sr; }

my $gate = $c->session($follower);
$gate->query('SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(1)');
$c->hold_apply($follower, 'on');
$leader->safe_psql($db, 'ALTER TABLE parted ATTACH PARTITION part FOR VALUES FROM (10) TO (20); ALTER TABLE heir INHERIT parent');
change();
my @stable = map { begin($follower, $_, "SELECT calls('$_');\n") } qw(two_reads in_loop);
my $catcher = begin($follower, 'catches', "SELECT calls('catches');\n");
my @planned = map { begin($follower, $_->[0], "\\set VERBOSITY verbose\n$_->[1]\n") }
  [ 'a new partition', 'SET quorum.read_consistency = strong; TABLE parted;' ],
  [ 'a new child', 'SET quorum.read_consistency = strong; TABLE parent;' ],
  [ 'a new partition of a kept plan', 'PREPARE p AS TABLE parted; EXECUTE p; SET quorum.read_consistency = strong; EXECUTE p;' ],
  [ 'in a block', 'SET quorum.read_consistency = strong; BEGIN; TABLE parted;' ];
until_cells_wait(@stable + 1 + @planned, 'Extension');
$c->hold_apply($follower, 'off');
like(answer_of(pop @planned), qr/^(?:10\n|40001)$/, 'a block does not miss a new partition');
is(answer_of($_), "10\n", "a strong read has the rows of $_->{name}") for @planned;
is(answer_of($catcher), "0\n", 'an exception block leaves the snapshot that it has replaced to its caller');
until_cells_wait(scalar @stable, 'Lock');
change();
$c->settle;
$gate->quit;
is(answer_of($_), "0\n", "a stable function in a simple expression keeps one snapshot: $_->{name}") for @stable;

# --- other changes that need no lock of the reader: each gives what a later statement would ---

$c->ddl(q(
	CREATE SCHEMA live; CREATE SCHEMA staged; CREATE TABLE live.t AS SELECT 'old' AS v; CREATE TABLE staged.t AS SELECT 'new' AS v;
	CREATE SCHEMA front; CREATE TABLE hidden AS SELECT 'old' AS v; CREATE TABLE late (id int PRIMARY KEY); INSERT INTO late VALUES (20);
	CREATE FUNCTION inlined() RETURNS text LANGUAGE sql RETURN 'old';
	CREATE ROLE staff; CREATE ROLE ann IN ROLE staff; CREATE TABLE private AS SELECT 'old' AS v; GRANT SELECT ON private TO ann;
	ALTER TABLE private ENABLE ROW LEVEL SECURITY; CREATE POLICY of_staff ON private TO staff USING (true);
	CREATE TYPE side AS ENUM ('live', 'staged'); CREATE TABLE sides (s side, v text); INSERT INTO sides VALUES ('live', 'old'), ('staged', 'new');
	CREATE PROCEDURE reads_object(INOUT x text) LANGUAGE plpgsql AS 'BEGIN x := encode(lo_get(77777), ''escape''); END';
));

sub strong_session { return PlainSession->new($follower, '-c quorum.read_consistency=strong -c quorum.read_timeout=60s -c application_name=cell'); }

# name, what the session has done before, its statement, a pattern for the answer
my @changes = (
	[ 'schemas that trade names', '', 'TABLE live.t', 'new' ],
	[ 'a table earlier in the search path', 'SET search_path = front, public', 'TABLE hidden', 'new' ],
	[ 'an inlined function', '', 'SELECT inlined() FROM r WHERE id = 1', 'new' ],
	[ 'an inlined function in a kept plan', 'PREPARE p AS SELECT inlined() FROM r WHERE id = 1; EXECUTE p', 'EXECUTE p', 'new' ],
	# the planner calls the function for its estimate, and so waits before the statement has its snapshot
	[ 'a partition that arrives during planning', '', 'SELECT count(*) FROM parted WHERE id > pl_stable() * 0', '2|40001' ],
	[ 'labels that trade names', '', q(SELECT v FROM sides WHERE s = 'live'), 'new' ],
	[ 'the role of a policy', 'SET ROLE ann', 'SELECT count(*) FROM private', '0' ],
	[ 'a large object in the second CALL', q(BEGIN; CALL reads_object('')), q(CALL reads_object('')), $value + 1 ],
	[ 'what is not its concern, without a replay', 'SET quorum.replay = off', 'SELECT v FROM r WHERE id = 1', $value + 1 ]);
my @sessions = map { my $session = strong_session(); $session->must($_->[1]); $session } @changes;
my $fetcher = strong_session();
$fetcher->must('BEGIN; DECLARE c CURSOR FOR SELECT pl_stable() FROM r');
$c->hold_apply($follower, 'on');
$leader->safe_psql($db, q(BEGIN; ALTER SCHEMA live RENAME TO former; ALTER SCHEMA staged RENAME TO live; CREATE TABLE front.hidden AS SELECT 'new' AS v;
	CREATE OR REPLACE FUNCTION inlined() RETURNS text LANGUAGE sql RETURN 'new'; REVOKE staff FROM ann;
	ALTER TYPE side RENAME VALUE 'live' TO 'former'; ALTER TYPE side RENAME VALUE 'staged' TO 'live';
	ALTER TABLE parted ATTACH PARTITION late FOR VALUES FROM (20) TO (30); COMMIT));
change();
$sessions[$_]->post($changes[$_][2]) for 0 .. $#changes;
until_cells_wait(scalar @changes, 'Extension');
$c->hold_apply($follower, 'off');
like(join('', @{ $sessions[$_]->result(60) }{qw(rows state)}), qr/^(?:$changes[$_][3])$/, "a strong read and $changes[$_][0]") for 0 .. $#changes;
is(join('', @{ $fetcher->run('FETCH c') }{qw(rows error)}), $value - 1, "a cursor's stable function has reached the level with the cursor");
$_->must('ROLLBACK') for @sessions, $fetcher;

# --- code that runs outside of a query ---

$c->ddl(q(
	CREATE FUNCTION rate() RETURNS text LANGUAGE sql RETURN 'old';
	CREATE PROCEDURE replaced(INOUT x text) LANGUAGE plpgsql AS 'BEGIN PERFORM FROM r; x := ''old''; END';
	CREATE PROCEDURE revoked(INOUT x text) LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN PERFORM FROM r; END';
	CREATE PROCEDURE echo(INOUT x text) LANGUAGE plpgsql AS 'BEGIN PERFORM FROM r; END';
));
my @calls = (
	[ 'a procedure that was replaced', '', q(CALL replaced('')), 'new' ],
	[ 'a procedure that was revoked', 'SET ROLE ann', q(CALL revoked('')), '42501' ],
	[ 'an argument of CALL', '', 'CALL echo(rate())', 'new' ],
	[ 'an argument of EXECUTE', 'PREPARE p(text) AS SELECT $1 FROM r LIMIT 1', 'EXECUTE p(rate())', 'new' ],
	[ 'an expression in DO', '', q(DO 'DECLARE x text := rate(); BEGIN PERFORM set_config(''my.v'', x, false) FROM r; END'; SHOW my.v), 'new' ],
	[ 'a procedure after BEGIN has waited', '', q(BEGIN ISOLATION LEVEL REPEATABLE READ; CALL replaced(''); COMMIT), 'new' ]);
@sessions = map { my $session = strong_session(); $session->must($_->[1]); $session } @calls;
$c->hold_apply($follower, 'on');
$leader->safe_psql($db, q(BEGIN; CREATE OR REPLACE FUNCTION rate() RETURNS text LANGUAGE sql RETURN 'new'; REVOKE ALL ON PROCEDURE revoked FROM PUBLIC;
	CREATE OR REPLACE PROCEDURE replaced(INOUT x text) LANGUAGE plpgsql AS 'BEGIN PERFORM FROM r; x := ''new''; END'; COMMIT));
$sessions[$_]->post($calls[$_][2]) for 0 .. $#calls;
until_cells_wait(scalar @calls, 'Extension');
$c->hold_apply($follower, 'off');
is(join('', @{ $sessions[$_]->result(60) }{qw(rows state)}), $calls[$_][3], "a strong read and $calls[$_][0]") for 0 .. $#calls;

# --- a reader that waits and has what a schema change needs gives way ---

$c->hold_apply($follower, 'on');
my $reader = begin($follower, 'reader',
	"\\set VERBOSITY verbose\nSET quorum.read_consistency = strong; BEGIN; SELECT pg_sleep(0); SELECT v FROM r WHERE id = 1; COMMIT;\n");
$leader->safe_psql($db, 'ALTER TABLE r ADD COLUMN more int');
my $second = begin($follower, 'second',
	"\\set VERBOSITY verbose\nSET quorum.read_consistency = eventual; BEGIN; SELECT count(*) FROM r; SET quorum.read_consistency = strong; SELECT v AS second FROM r WHERE id = 1; COMMIT;\n");
$c->wait_until('the second waits', sub {
	return $c->ask($follower, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'cell' AND query ~ 'second' AND wait_event_type = 'Extension')) >= 1; });
$c->hold_apply($follower, 'off');
is(verdict($second), '40001', 'a reader that holds a lock that the applier needs is aborted');
like($second->{err}, qr/in favour of/, 'and told why');
verdict($reader);
$c->settle;

# --- without a quorum ---

$c->kill9($leader, $third);
$c->poll_no_quorum($follower);
$begun = QuorumCluster::now();
is($c->ask($follower, 'SELECT v FROM r WHERE id = 1'), $value, 'eventual reads go on without a quorum');
for my $level (qw(strong bounded_staleness))
{
	$c->fails_with($follower, "SET quorum.read_timeout = '500ms'; SET quorum.max_staleness = '100ms'; SET quorum.read_consistency = $level; SELECT v FROM r WHERE id = 1;",
		'55000', qr/read_timeout/, "$level ends with an error without a quorum");
}
is($c->ask($follower, 'SET quorum.read_consistency = causal; SELECT v FROM r WHERE id = 1'), $value,
	'causal needs none for what is here');
cmp_ok(QuorumCluster::now() - $begun, '<', 30, 'in time');
my @views = split /\n/, $c->ask($follower,
	q(SELECT viewname FROM pg_views WHERE schemaname = 'quorum' AND viewname !~ '^_'
		AND viewname NOT IN (SELECT name FROM quorum._own_table) ORDER BY 1));
for my $isolation ('read committed', 'repeatable read')
{
	my $monitor = PlainSession->new($follower);

	$monitor->must("SET quorum.read_timeout = '10ms'; SET default_transaction_isolation = '$isolation'; SET quorum.read_consistency = strong");
	is(join(' ', grep { $monitor->run("TABLE quorum.$_")->{state} } @views), 'prepared_xacts sagas',
		"$isolation: of the extension's views, only those with programs' data need a quorum for strong");
}
$c->restart($leader, $third);
$c->wait_for_leader;
is($follower->safe_psql($db, 'SET quorum.read_consistency = strong; SELECT v FROM r WHERE id = 1'), $value,
	'strong reads are back by themselves');

done_testing();
