# Members that apply slowly. A slow majority slows the writers, and keeps a bounded
# backlog. A slow minority slows no writer; it is taken out of service, and its log
# stays bounded. A member is made slow by an index function that sleeps there.
#
# Set-up: quorum.http_address, for /ready.
# Set-up: quorum.max_member_lag, quorum.max_log_size, so that they are reached soon.
# Set-up: quorum.schema_check_interval, so that no comparison of schemas adds entries to the log.
use strict;
use warnings;

use List::Util qw(max sum0);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 0, conf => "quorum.max_member_lag = 2s\nquorum.max_log_size = 16MB\n");
my %http = map { ("n$_" => '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port()) } 1 .. 3;

$c->add_node(conf => "quorum.http_address = '$http{$_}'\n") for sort keys %http;
my ($n1, $n2, $n3) = $c->nodes;
$c->found;
$c->ddl(q(
	CREATE FUNCTION slowly(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		PERFORM pg_sleep(coalesce(nullif(pg_read_file('row_seconds', 0, 10, true), ''), '0')::float8);
		RETURN n; END $$;
	CREATE TABLE t (id serial PRIMARY KEY, n int, body text);
	CREATE INDEX ON t (slowly(n));
	ALTER TABLE t ALTER body SET STORAGE EXTERNAL;
	CREATE TABLE quick (n int)));

sub set
{
	my ($name, $value, @nodes) = @_;

	for my $node (@nodes)
	{
		$node->append_conf('postgresql.conf', "$name = '$value'");
		$node->reload;
		$c->wait_until("$name is $value", sub { $c->ask($node, "SHOW $name") eq $value });
	}
}

sub slow_down
{
	my ($seconds, @nodes) = @_;

	for my $file (map { $_->data_dir . '/row_seconds' } @nodes)
	{
		append_to_file("$file.new", $seconds);
		rename "$file.new", $file or die "$file: $!";
	}
}

sub ready
{
	my ($node) = @_;

	return scalar qx(curl -s -m 10 -w '%{http_code}' http://$http{ $node->name }/ready);
}

sub paused_seconds
{
	return $c->ask($n1, q(SELECT value FROM quorum.metrics WHERE labels = 'wait="flow control"'));
}

sub rows_on { return $c->ask($_[0], 'SELECT count(*) FROM t'); }
sub backlog_of { return rows_on($n1) - rows_on($_[0]); }
sub is_behind { return ready($_[0]) =~ /max_member_lag.*503$/s; }

# So many transactions, each of one statement.
sub commit_many
{
	my ($count, $statement) = @_;

	$n1->safe_psql($db, "DO \$\$ BEGIN FOR i IN 1 .. $count LOOP $statement; COMMIT; END LOOP; END \$\$");
}

my $pausing = q(SELECT count(*) > 0 FROM quorum.waits WHERE wait_event = 'QuorumFlowControl' AND waits_for LIKE '%flow_control_lag%');

# --- a slow majority ---

# 25 rows a second: quorum.flow_control_lag is worth 25 of them. The writers could do 200.
slow_down(0.04, $n2, $n3);
my $script = PostgreSQL::Test::Utils::tempdir() . '/insert.sql';
append_to_file($script, "INSERT INTO t (n) VALUES (1);\n\\sleep 20 ms\n");
my $errors = '';
my $writers = IPC::Run::start([ qw(pgbench -n -c 4 -T 600 -f), $script, $n1->connstr($db) ], '>', \my $report, '2>', \$errors);

$c->comes_to_be($n1, $pausing, 't', 'writers are slowed, which quorum.waits shows');
ok(QuorumCluster::poll(sub { paused_seconds() > 1 }), 'and a metric');
ok(QuorumCluster::poll(sub { backlog_of($n2) < 50 || backlog_of($n3) < 50 }), 'the backlog comes down to about the setting');
my $goal = rows_on($n1) + 250;
my $largest = 0;
ok(QuorumCluster::poll(sub {
	my @backlogs = sort { $a <=> $b } backlog_of($n2), backlog_of($n3);
	$largest = max($largest, $backlogs[0]);
	return rows_on($n1) > $goal;
}, undef, 200_000), 'the writers go on');
cmp_ok($largest, '<', 150, 'and the backlog stays there');

# A pause is no part of the transaction.
$c->hold_apply($_, 'on') for $n2, $n3;
$c->wait_until('writers pause', sub { $c->ask($n1, $pausing) eq 't' });
my ($out, $err) = ('', '');
my $bulk = IPC::Run::start([ 'psql', '-XAt', '-d', $n1->connstr($db) . ' application_name=bulk', '-c',
		q(INSERT INTO t (n, body) VALUES (2, repeat('x', 100000))), '-c', q(SELECT 'next') ], '>', \$out, '2>', \$err);
$c->comes_to_be($n1, q(SELECT (SELECT count(*) FROM t WHERE n = 2), (SELECT count(*) FROM pg_locks l WHERE l.pid = w.pid), pg_cancel_backend(pid)
	FROM quorum.waits w WHERE application_name = 'bulk' AND wait_event = 'QuorumFlowControl'), '1|0|t',
	'a session pauses when it has committed and released its locks');
$bulk->finish;
is($out . $err, "INSERT 0 1\nnext\n", 'a cancel ends the pause, and is no error');
$bulk = IPC::Run::start([ 'psql', '-X', '-d', $n1->connstr($db) . ' application_name=bulk', '-c',
		q(DO $$ BEGIN INSERT INTO t (n, body) VALUES (2, repeat('x', 100000)); COMMIT; PERFORM pg_sleep(10); END $$) ], '>', \$out, '2>', \$err);
$c->wait_until('the procedure pauses', sub {
	$c->ask($n1, q(SELECT pg_cancel_backend(pid) FROM quorum.waits WHERE application_name = 'bulk' AND wait_event = 'QuorumFlowControl')) });
$bulk->finish;
like($err, qr/canceling statement/, 'but it stops a procedure');
$c->hold_apply($_, 'off') for $n2, $n3;

set('quorum.flow_control_lag', '0', $n1);
$c->comes_to_be($n1, $pausing, 'f', 'the setting turns flow control off');
my $backlog = backlog_of($n2);
ok(QuorumCluster::poll(sub { backlog_of($n2) > $backlog + 100 }), 'and then the backlog grows');
$writers->kill_kill;
is($errors, '', 'no writer has seen an error');
slow_down(0, $n2, $n3);
$c->settle;
set('quorum.flow_control_lag', '1s', $n1);

# --- a majority that stands still, as during one long entry ---

$c->hold_apply($_, 'on') for $n2, $n3;
my $before = paused_seconds();
$n1->safe_psql($db, 'INSERT INTO quick VALUES (0)');
$c->wait_until('the others have stood for a while', sub { is_behind($n2) && is_behind($n3) });
commit_many(100, 'INSERT INTO quick VALUES (i)');
cmp_ok(paused_seconds() - $before, '<', 2, 'small commits go on with hardly a pause');
$before = paused_seconds();
commit_many(1, q(INSERT INTO t (body) VALUES (repeat('x', 500000))));
cmp_ok(paused_seconds() - $before, '>', 0.1, 'large ones are slowed');
is(ready($n1), "ready\n200", 'the most advanced member stays in service');
$c->hold_apply($_, 'off') for $n2, $n3;
$c->settle;

# --- a slow minority ---

# A busy machine must not make n2 slow as well.
set('quorum.flow_control_lag', '10s', $n1);
set('quorum.max_member_lag', '1min', $n1, $n2);
$c->wait_until('n3 leads', sub { ($c->try_sql($n1, q(SELECT quorum.transfer_leadership('n3'))))[0] eq '' });
$c->wait_until('the pauses have ended', sub {
	$before = paused_seconds();
	commit_many(1, q(INSERT INTO t (body) VALUES (repeat('x', 100000))));
	return paused_seconds() == $before;
});
slow_down(1, $n3);
commit_many(400, 'INSERT INTO t (n) VALUES (i)');
ok(QuorumCluster::poll(sub { is_behind($n3) }), 'a member that is too far behind is not ready');
$c->comes_to_be($n1, q(SELECT leader IN ('n1', 'n2') FROM quorum.status), 't', 'gives the lead away');
commit_many(100, 'INSERT INTO t (n) VALUES (i)');
is(paused_seconds(), $before, 'and slows no writer');
$c->fails_with($n1, q(SELECT quorum.transfer_leadership('n3')), '55000', qr/"n3" cannot lead.*max_member_lag/, 'it does not accept the lead');
$c->fails_with($n3, 'INSERT INTO quick VALUES (1)', '25006', qr/too far behind.*max_member_lag.*Use another member/s, 'nor writes');
is($c->ask($n3, 'SHOW transaction_read_only'), 'on', 'which drivers see');
is($c->ask($n3, 'SELECT count(*) FROM quick'), '101', 'it can be read');
$c->comes_to_be($_, q(SELECT state, detail LIKE '%takes no writes%' FROM quorum.health WHERE check_name = 'lag' AND node_name = 'n3'),
	'critical|t', 'quorum.health on ' . $_->name . ' says so') for $n1, $n3;

my $leader = $c->wait_for_leader;
$c->kill9($leader);
my ($survivor) = grep { $_->name ne 'n3' } $c->alive;
$c->comes_to_be($n3, 'SELECT leader FROM quorum.status', $survivor->name, 'it votes, and the other member comes to lead');
$c->restart($leader);
$n3->restart;
ok(QuorumCluster::poll(sub { is_behind($n3) }), 'a restart does not hide its lag');

# --- its log ---

sub log_megabytes { return sum0(map { -s // 0 } glob $_[0]->data_dir . '/pg_quorum/log/log-*') >> 20; }
sub write_megabyte { $n1->safe_psql($db, q(BEGIN; INSERT INTO t (body) VALUES (repeat('x', 1000000)); DELETE FROM t WHERE body IS NOT NULL; COMMIT)); }
sub lacks_entries { return $c->ask($c->leader($n1, $n2), q(SELECT max(match_index) - min(match_index) > 3 FROM quorum.members)) eq 't'; }

set('quorum.flow_control_lag', '0', $n1);
$c->wait_for_leader;
$c->wait_until('n3 is sent no more', sub { write_megabyte(); log_megabytes($n3) > 16 && lacks_entries() });
$n2->stop;
is(($c->try_sql($n1, 'INSERT INTO quick VALUES (2)'))[0], '', 'a member with a full log gets entries when the majority needs it');
$c->restart($n2);
$c->settle($n1, $n2);
$largest = 0;
for (1 .. 70)
{
	write_megabyte();
	$largest = max($largest, log_megabytes($n3));
}
cmp_ok($largest, '<=', 16 + 3 * 16, 'otherwise its log stays within quorum.max_log_size and three segments');
ok($c->log_matches($n3, qr/this member needs a table sync/), 'and it gets the tables instead');
slow_down(0, $n3);
$c->settle;
$c->tables_equal([qw(t quick)], 'it catches up');
ok(QuorumCluster::poll(sub { ready($n3) eq "ready\n200" }), 'is ready');
is(($c->try_sql($n3, 'INSERT INTO quick VALUES (3)'))[0], '', 'and takes writes');

# --- a lag that a reader causes ---

set('quorum.schema_check_interval', '0', $c->alive);
set('quorum.max_apply_delay', '10min', $n3);
my $reader = $c->session($n3);
$reader->query_safe('BEGIN; SELECT count(*) FROM quick');
$n1->safe_psql($db, 'TRUNCATE quick');
$c->wait_until('n3 is behind', sub { is_behind($n3) });
ok(QuorumCluster::poll(sub { ($c->try_sql($n3, 'INSERT INTO t (n) VALUES (4)'))[0] eq '' }), 'a writer does not wait for a reader');
$reader->{run}->kill_kill;

done_testing();
