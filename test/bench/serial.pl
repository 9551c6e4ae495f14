# serial.pl - parts "serial" and "counts" of run.sh: the steps of a commit that more cores do not make faster.
#
# The transaction updates one row. "serial" times the steps, and needs a quiet machine. "counts" has their instructions
# outside the kernel, for which some servers restart under callgrind.
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(min sum0);

my $ROWS = 10_000;
my $CLIENTS = 64;
my $UPDATE = "\\set id random(0, $ROWS / $CLIENTS - 1) * $CLIENTS + :client_id\nUPDATE hot SET v = v + 1 WHERE id = :id";
my $SESSIONS = "pg_stat_activity WHERE application_name = 'pgbench'";
my $seconds = 2 * ($ENV{SECONDS_EACH} // 2);
my @STEPS = ('a session commits and wakes the next', "the leader's Raft worker", "a follower's apply worker",
	'native: WAL insertion, for each of its eight locks', "native: a standby's startup process");

sub with_table
{
	my ($cluster) = @_;

	sql($cluster->[0], 'CREATE TABLE hot (id int PRIMARY KEY, v int NOT NULL, filler text) WITH (fillfactor = 90)',
		"INSERT INTO hot SELECT g, 0, repeat('x', 80) FROM generate_series(0, $ROWS) g", 'VACUUM ANALYZE hot', 'CHECKPOINT');
	catch_up($cluster);
	return $cluster;
}

sub pid_of { return sql($_[0], "SELECT pid FROM pg_stat_activity WHERE backend_type ~ '$_[1]\$'"); }

sub commit_some
{
	my ($server, $clients, $each) = @_;

	write_file('serial.sql', "$UPDATE;\n");
	run(qw(pgbench -n -M prepared -f serial.sql -c), $clients, '-t', $each, '-p', $server->{port}, 'postgres');
	return $clients * $each;
}

# All clients' commits get into one round, and the machine has nothing else to do. How far apart do they end, at best?
sub commit_order_us
{
	my ($leader) = @_;
	my $worker = pid_of($leader, 'raft worker');
	my $load = start_load($leader, $UPDATE, $CLIENTS, 300);
	my $all_are = sub {
		my ($state) = @_;

		poll("all sessions are $state", sub { sql($leader, "SELECT count(*) FROM $SESSIONS AND state = '$state'") == $CLIENTS });
	};
	my @us;

	wait_connected($load);
	for (1 .. 21)
	{
		kill 'STOP', $worker;
		kill 'CONT', $load->{pid};
		$all_are->('active');
		kill 'STOP', $load->{pid};
		kill 'CONT', $worker;
		select undef, undef, undef, 0.05;    # polling would take a core from them
		$all_are->('idle');
		push @us, sql($leader, "SELECT 1e6 * extract(epoch FROM max(state_change) - min(state_change)) / (count(*) - 1) FROM $SESSIONS");
	}
	kill 'KILL', $load->{pid};
	return min(@us);
}

# The instructions in the dumps that these processes have made on behalf of a function. Removes those dumps.
sub take_counts
{
	my ($server, $pids, $function) = @_;

	return map { read_file($_) =~ /^desc: Trigger: \S*=$function\n(?s:.*)^totals: (\d+)/m && unlink($_) ? $1 + 0 : () }
	  glob "$server->{data}.counted.$pids.*";
}

# Since the last call for this process.
sub count_of_worker
{
	my ($server, $pid) = @_;
	my @counts;

	kill 'HUP', $pid;
	poll('callgrind has written its counts', sub { @counts = take_counts($server, $pid, 'ProcessConfigFile') });
	return sum0(@counts, take_counts($server, $pid, '\w+'));
}

# The load runs on $origin, at full speed, so that rounds have their usual size.
sub instructions_of_workers
{
	my ($origin, $server, @names) = @_;
	my @pids = map { pid_of($server, $_) } @names;
	my @instructions;

	for my $each (10, 30)    # the first pass fills the caches
	{
		my $commits = commit_some($origin, $CLIENTS, $each);

		catch_up([ $origin, $server ]);
		@instructions = map { count_of_worker($server, $_) / $commits } @pids;
	}
	return @instructions;
}

# Those that a session spends in XLogInsertRecord(), and their share of all.
sub instructions_of_insertion
{
	my ($server) = @{ with_table(make_plain("full_page_writes = off\nautovacuum = off")) };

	restart_counting($server);
	my $all = instructions($server, 'wal', $UPDATE, 200);
	my ($percent) = run(qw(callgrind_annotate --inclusive=yes --threshold=100 wal.callgrind)) =~ /([\d.]+)%\) +\S*:XLogInsertRecord /;

	stop_cluster([$server]);
	return $all * $percent / 100, $percent / 100;
}

my ($insertion, $insertion_share) = instructions_of_insertion();
my $quorum = with_table(make_quorum(3, "quorum.election_timeout = 5s\nquorum.max_member_lag = 0\nquorum.schema_check_interval = 0\nautovacuum = off"));
my $native = with_table(make_native('autovacuum = off'));
my ($leader, $follower) = @$quorum;
my ($primary, $standby) = @$native;

sub print_times
{
	my ($ours, $theirs) = take_turns($seconds, map { +{ cluster => $_, loads => [ [ $_->[0], $UPDATE, $CLIENTS ] ] } } $quorum, $native);
	my @us = (commit_order_us($leader), $ours->{"cpu replication $leader->{data}"}, $ours->{'cpu apply'} / 2,
		$theirs->{'cpu sessions'} * $insertion_share, $theirs->{'cpu apply'} / 2);

	print "<!-- serial -->\n| for one commit | us | computed ceiling, commits/s |\n| --- | --- | --- |\n";
	printf "| %s | %.1f | %.0f,000 |\n", $STEPS[$_], $us[$_], 1000 / $us[$_] for 0 .. $#STEPS;
	print "\n<!-- end -->\n";
}

sub print_counts
{
	# A session calls the first function when it has woken up, and wakes the next session in the second.
	restart_counting($leader, qw(--zero-before=flow_control_charge --dump-after=node_commit_order_done --dump-before=ProcessConfigFile));
	poll('it leads again', sub { eval { sql($follower, "SELECT quorum.transfer_leadership('$leader->{name}')"); 1 } });
	my @workers = instructions_of_workers($follower, $leader, 'raft worker', 'apply worker');

	commit_some($leader, 1, 50);
	my $order = median(take_counts($leader, '*', 'node_commit_order_done'));

	restart_counting($standby, '--dump-before=ProcessConfigFile');
	my @counts = ($order, @workers, $insertion, instructions_of_workers($primary, $standby, 'startup'));

	print "<!-- counts -->\n| for one commit | instructions |\n| --- | --- |\n";
	printf "| %s | %.0f |\n", $STEPS[$_], $counts[$_] for 0 .. $#STEPS;
	print "\n<!-- end -->\n";
}

$| = 1;
print_times() if $ENV{PARTS} =~ /serial/;
print_counts() if $ENV{PARTS} =~ /counts/;
stop_cluster($_) for $quorum, $native;
