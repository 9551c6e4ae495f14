# The read level of sessions that set nothing. Where several members write, whatever uses a
# synchronous table sees every acknowledged commit, and nothing else waits or needs a majority.
#
# Set-up: quorum.max_member_lag, since a busy machine may hold the follower for longer.
# Set-up: replicate_ddl = off, for a materialized view of one member.
# Set-up: max_connections, since a session for each way to read waits at the same time.
# Set-up: add_database() leaves out a schema, which has the local tables.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, defaults => 1,
	conf => "quorum.max_member_lag = 0\nmax_connections = 60\n");

$c->found(add_database => 0);
$c->ddl(q(SELECT quorum.add_database(except_schemas => '{here}');
	SELECT quorum.set_writers('all')));
my $leader = $c->wait_for_leader;
my ($follower, $third) = $c->others($leader);
my ($writer, $reader) = map { PlainSession->new($_) } $leader, $follower;

$writer->must(q(
	CREATE TABLE r (id int PRIMARY KEY, v int NOT NULL);
	CREATE TABLE cart (id int PRIMARY KEY, v int);
	CREATE VIEW r_view AS SELECT max(v) AS v FROM r;
	CREATE MATERIALIZED VIEW r_mat AS TABLE r_view;
	CREATE FUNCTION by_volatile() RETURNS int LANGUAGE plpgsql
		AS 'BEGIN RETURN (TABLE r_view); END';
	CREATE FUNCTION by_stable() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE
		AS 'BEGIN RETURN (TABLE r_view); END';
	CREATE PROCEDURE by_call(INOUT x int) LANGUAGE plpgsql AS 'BEGIN x := (TABLE r_view); END';
	CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN NEW.v := (TABLE r_view); RETURN NEW; END';
	CREATE FUNCTION see_stable() RETURNS trigger LANGUAGE plpgsql STABLE
		AS 'BEGIN NEW.v := (TABLE r_view); RETURN NEW; END'));
$writer->must(q(SELECT quorum.add_table('cart', asynchronous => true)));
$writer->must(q(INSERT INTO r VALUES (0, 0); SELECT lo_from_bytea(77777, '0')));
$reader->must($_) for 'CREATE SCHEMA here', 'SET search_path = here, public', q(
	CREATE TABLE one AS SELECT 1 AS v;
	CREATE TABLE parent (id int PRIMARY KEY);
	CREATE FUNCTION own_volatile() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (TABLE one); END';
	CREATE FUNCTION own_stable() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE
		AS 'BEGIN RETURN (TABLE one); END';
	CREATE FUNCTION own_trigger() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN NEW.v := (TABLE one); RETURN NEW; END';
	CREATE PROCEDURE own_call(INOUT x int) LANGUAGE plpgsql
		AS 'BEGIN COMMIT; x := (TABLE one); END';
	CREATE TABLE child (id int REFERENCES parent ON DELETE CASCADE, v int,
		w int DEFAULT own_volatile());
	CREATE TRIGGER own BEFORE INSERT ON child FOR EACH ROW EXECUTE FUNCTION own_trigger();
	CREATE DOMAIN latest AS int CHECK (VALUE = by_stable());
	CREATE FUNCTION both_stable() RETURNS int LANGUAGE plpgsql STABLE
		AS 'BEGIN PERFORM FROM one; RETURN (TABLE r_view); END';
	CREATE FUNCTION outer_volatile() RETURNS int LANGUAGE plpgsql
		AS 'BEGIN RETURN both_stable(); END';
	CREATE TABLE triggered (v int);
	CREATE TRIGGER see BEFORE INSERT ON triggered FOR EACH ROW EXECUTE FUNCTION see();
	CREATE TABLE triggered_stable (v int);
	CREATE TRIGGER see BEFORE INSERT ON triggered_stable FOR EACH ROW EXECUTE FUNCTION see_stable();
	CREATE TABLE checked (v int CHECK (v = by_stable()));
	CREATE TABLE refers (v int REFERENCES r);
	CREATE TABLE ruled (v int);
	CREATE TABLE by_rule (v int);
	CREATE RULE copies AS ON INSERT TO ruled DO ALSO INSERT INTO by_rule TABLE r_view);
$follower->safe_psql($db, 'SET quorum.replicate_ddl = off;
	CREATE MATERIALIZED VIEW here.own_mat AS TABLE here.one; CREATE DATABASE apart');

sub session { return PlainSession->new($follower, "-c search_path=here,public @_"); }
sub level_of { return $_[0]->must('SHOW quorum.read_consistency'); }

# The last row of a result, or its error.
sub outcome
{
	my ($result) = @_;

	return $result->{state} ne '' ? "$result->{state} $result->{error}"
	  : (split /\n/, $result->{rows})[-1];
}

# What a member answers after it has lost its log, and so takes no part. It is left stopped.
sub answer_without_log
{
	my ($node) = @_;
	my $log = $node->data_dir . '/pg_quorum/log';

	rename $log, "$log.away" or die "$log: $!";
	$c->restart($node);
	my $answer = outcome(PlainSession->new($node)->run('SELECT count(*) FROM r'));
	$node->stop('immediate');
	return $answer;
}

# --- one client with connections to two members ---

is(level_of($reader), 'strong', 'the default is strong where several members write');
for my $begin ('', map { "BEGIN ISOLATION LEVEL $_;" } 'REPEATABLE READ', 'SERIALIZABLE')
{
	my @missed = grep {
		$writer->must("INSERT INTO r VALUES ($_, 0)");
		$reader->must($begin) if $begin;
		my $tag = $reader->run("UPDATE r SET v = 0 WHERE id = $_")->{tag} // 'error';
		$reader->run('COMMIT') if $begin;
		$tag ne 'UPDATE 1' || $writer->run("DELETE FROM r WHERE id = $_")->{tag} ne 'DELETE 1';
	} 100 .. 129;
	is("@missed", '', "a row is found on the other member at once: $begin");
}
is( join(' ', grep {
			$writer->must("CREATE TABLE new_$_ (id int PRIMARY KEY); ALTER TABLE r ADD new_$_ int");
			$reader->run("INSERT INTO new_$_ SELECT count(new_$_) FROM r")->{state} ne '';
		} 1 .. 3),
	'', 'and so are a new table and a new column');

# --- a member that lags ---

my $parallel = 'SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0; '
  . 'SET min_parallel_table_scan_size = 0; SET parallel_leader_participation = off;';

# Each gives 1.
my %local = (
	table => 'TABLE one',
	'materialized view' => 'TABLE own_mat',
	'triggers, foreign keys and defaults' => 'INSERT INTO parent VALUES (1); '
	  . 'INSERT INTO child VALUES (1) RETURNING v * w; DELETE FROM parent',
	function => 'SELECT own_volatile() FROM one',
	CALL => 'CALL own_call(0)',
	DO => q(DO 'BEGIN UPDATE one SET v = 1; END'; SELECT 1),
	COPY => q(COPY child (v) FROM PROGRAM 'echo 1'; COPY one TO STDOUT),
	temporary => 'CREATE TEMP TABLE z ON COMMIT DROP AS SELECT own_volatile(); TABLE z',
	block => 'BEGIN; TABLE one; COMMIT',
	catalogs => q(SELECT count(*) FROM information_schema.tables WHERE table_name = 'r'),
	asynchronous =>
	  'INSERT INTO cart VALUES (1, 1); UPDATE cart SET v = 1; DELETE FROM cart RETURNING v',
);

# These try the wait beforehand.
my %local_with_snapshot = (
	'stable function' => 'SELECT own_stable() FROM one',
	'parallel query' => "BEGIN; $parallel SELECT own_stable() FROM one; ROLLBACK",
	map { $_ => "BEGIN ISOLATION LEVEL $_; UPDATE one SET v = 1; TABLE one; COMMIT" }
	  'REPEATABLE READ', 'SERIALIZABLE');

# Each gives 7 once the member has the commit. A block is not replayed, so it must not need that.
my %replicated = (
	view => 'TABLE r_view',
	'materialized view' => 'TABLE r_mat',
	function => 'SELECT by_volatile() FROM one',
	'stable function' => 'BEGIN; SELECT by_stable() FROM one; COMMIT',
	'stable function outside a query' => 'BEGIN; SELECT outer_volatile(); COMMIT',
	'function in a parallel worker' => "$parallel SELECT by_stable() FROM one",
	'built-in function' =>
	  q(SELECT substring(query_to_xml('TABLE r_view', true, true, '')::text FROM '<v>(\d)') )
	  . q(FROM one),
	CALL => 'CALL by_call(0)',
	DO => q(DO 'BEGIN PERFORM FROM one; PERFORM set_config(''my.v'', v::text, false) FROM r_view; )
	  . q(END'; SHOW my.v),
	trigger => 'INSERT INTO triggered VALUES (0) RETURNING v',
	'stable trigger' => 'BEGIN; INSERT INTO triggered_stable VALUES (0) RETURNING v; COMMIT',
	constraint => 'BEGIN; INSERT INTO checked VALUES (7) RETURNING v; COMMIT',
	'domain, by a replay' => 'SELECT (v + 6)::latest FROM one',
	'foreign key' => 'INSERT INTO refers VALUES (7) RETURNING v',
	'foreign key of COPY' => q(COPY refers FROM PROGRAM 'echo 7'; SELECT 7),
	rule => 'BEGIN; INSERT INTO ruled VALUES (0); TABLE by_rule; COMMIT',
	COPY => 'COPY r (v) TO STDOUT',
	cursor => 'BEGIN; DECLARE x CURSOR FOR TABLE r_view; FETCH x; COMMIT',
	prepared => 'PREPARE p AS TABLE r_view; EXECUTE p',
	'large object' => q(SELECT encode(lo_get(77777), 'escape')),
	'both kinds of tables' => 'SELECT max(r.v) FROM r LEFT JOIN cart USING (id)',
	map { $_ => "BEGIN ISOLATION LEVEL $_; TABLE one; TABLE r_view; COMMIT" } 'REPEATABLE READ',
	'SERIALIZABLE');

$c->settle;
$c->hold_apply($follower, 'on');
$writer->must(q(INSERT INTO r VALUES (7, 7); SELECT lo_put(77777, 0, '7')));

# Any wait would last until the statement is canceled.
my $patient = session('-c quorum.read_timeout=0 -c statement_timeout=20s');
is(outcome($patient->run($local{$_})), 1, "no wait: $_") for sort keys %local;
is(outcome(session('-c quorum.read_timeout=50')->run($local_with_snapshot{$_})), 1,
	"no error from the lag: $_") for sort keys %local_with_snapshot;
like(outcome(session('-c quorum.read_timeout=50')->run($replicated{$_})), qr/^55000 /,
	"no stale rows after a wait in vain: $_")
  for 'materialized view', 'stable function', 'function in a parallel worker', 'REPEATABLE READ';
delete $replicated{'materialized view'};
is(outcome(session('-c quorum.read_consistency=eventual')->run('TABLE r_view')), 0,
	'an explicit level wins');

my %waiting = map { $_ => session('-c quorum.read_timeout=0 -c application_name=way') }
  keys %replicated;
$waiting{$_}->post($replicated{$_}) for keys %waiting;
$waiting{'extended protocol'} = session('-c quorum.read_timeout=0 -c application_name=way');
$waiting{'extended protocol'}->write_message(@$_)
  for [ P => pack 'Z*Z*n', '', 'TABLE r_view', 0 ], [ B => pack 'Z*Z*n3', '', '', 0, 0, 0 ],
  [ E => pack 'Z*N', '', 0 ], [ S => '' ];
$c->comes_to_be($follower, q(SELECT count(*) FROM pg_stat_activity
		WHERE application_name = 'way' AND wait_event_type = 'Extension'),
	scalar keys %waiting, 'all that use a replicated table wait', 20);
$c->hold_apply($follower, 'off');
is(outcome($waiting{$_}->result($QuorumCluster::PATIENCE_S)), 7, "fresh: $_")
  for sort keys %waiting;
%waiting = ();

# One wait serves a whole message, unless its code may expect news.
my $reads = 'PERFORM FROM r; PERFORM set_config(\'my.v\', (waited > interval \'0\')::text, false) '
  . 'FROM quorum.read_info()';
is(outcome($reader->run("DO \$\$ BEGIN PERFORM FROM r; $reads; END \$\$; SHOW my.v")), 'false',
	'the queries of a message share one wait');
is(outcome($reader->run("DO \$\$ BEGIN PERFORM pg_sleep(0) FROM r; $reads; END \$\$; SHOW my.v")),
	'true', 'but not across a sleep');

# --- the mode changes under open sessions ---

$writer->must(q(SELECT quorum.set_writers('one')));
$c->settle;
my $standby = session('-c quorum.read_timeout=50');
is(level_of($_), 'eventual', 'with one writer the default is eventual') for $writer, $standby;
$c->hold_apply($follower, 'on');
$writer->must('UPDATE r SET v = 8 WHERE id = 7');
is(outcome($standby->run('TABLE r_view')), 7, 'and a reader answers as a hot standby');
$c->hold_apply($follower, 'off');
$c->settle;
$third->stop;
is(answer_without_log($third), 2, 'also one that takes no part');
$standby->must('BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE r');
$writer->must(q(SELECT quorum.set_writers('all')));
$writer->must('UPDATE r SET v = 9 WHERE id = 7');
$c->settle;
is(outcome($standby->run('TABLE r_view; COMMIT')), 8,
	'a snapshot from before a change of mode stays usable');
is(level_of($_), 'strong', 'open sessions follow the mode') for $writer, $standby;

# --- without a majority ---

$leader->stop;
like(answer_without_log($leader),
	qr/^55000 .*cannot be reached, since.*SET quorum.read_consistency = 'eventual'/,
	'where several members write, one that takes no part gives no stale rows');
ok($c->poll_no_quorum($follower), 'the member has no majority');
my %all_local = (%local, %local_with_snapshot);
$patient = session('-c quorum.read_timeout=0 -c statement_timeout=20s');
is(outcome($patient->run($all_local{$_})), 1, "without a majority: $_") for sort keys %all_local;
is($follower->safe_psql('apart',
		'CREATE TABLE t (); BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM t; COMMIT'),
	0, 'and a database that is not replicated');
like(outcome(session('-c quorum.read_timeout=20')->run($replicated{$_})),
	qr/^55000 .*SET quorum.read_consistency = 'eventual'/, "the error names the choice: $_")
  for 'view', 'stable function', 'COPY', 'SERIALIZABLE';

my $admin = session('-c quorum.read_timeout=20');
my @views = split /\n/, $admin->must(q(SELECT oid::regclass FROM pg_class
	WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'v' AND relname !~ '^_'
		AND relname NOT IN (SELECT name FROM quorum._own_table) ORDER BY relname));
is(join(' ', grep { $admin->run("TABLE $_")->{error} =~ /read consistency/ } @views),
	'quorum.sagas', "of the extension's views, only programs' data needs the majority");
like($follower->safe_psql($db, "SET quorum.read_timeout = 20;\n\\d+ r\n\\dt+\n\\df"), qr/by_stable/,
	'psql describes tables');
{
	local $ENV{PGOPTIONS} = '-c quorum.read_timeout=20';
	my @dump = ('pg_dump', '-d', $follower->connstr($db));

	command_fails_like(\@dump, qr/read_consistency = 'eventual'/,
		'pg_dump gives no stale rows unasked');
	command_like([ @dump, '--schema-only' ], qr/CREATE TABLE public.r /, 'it dumps the schema');
	$ENV{PGOPTIONS} = '-c quorum.read_consistency=eventual';
	command_like(\@dump, qr/^7\t9\t/m, 'and the rows at level eventual');
}

$admin->must('SELECT quorum.force_new_cluster()');
$c->comes_to_be($follower, 'SHOW quorum.read_consistency', 'eventual',
	'a cluster of one has nothing to wait for');
is(outcome(session()->run('TABLE r_view')), 9, 'and reads its tables');

# --- a member that has left ---

my $former = $c->add_node;

$c->copy_extension($former);
$former->start;
$former->safe_psql($db, 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
$c->join_node($former, $follower);
my $stale = PlainSession->new($former);

$stale->must($_) for 'TABLE r_view', 'SELECT quorum.leave_cluster()';
like(outcome($stale->run('TABLE r_view')),
	qr/^55000 .*was removed.*SET quorum.read_consistency = 'eventual'/,
	'a removed member gives no stale rows');
is(outcome($stale->run('SET quorum.read_consistency = eventual; TABLE r_view')), 9,
	'unless the session asks for them');
is(outcome($stale->run('RESET ALL; DROP EXTENSION pg_quorum CASCADE; TABLE r_view')), 9,
	'or it becomes a plain server');

done_testing();
