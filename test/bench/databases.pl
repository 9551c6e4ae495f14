# databases.pl - part "databases" of run.sh: what quorum.databases = all costs.
#
# Both sides have three members and one writer. One replicates its home database only, the other all databases.
#
#	DATABASES	how many tenants have a database (250; at least 100, or 0 for the rates alone)
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(max shuffle sum0);
use Outage;
use Time::HiRes qw(sleep time);

my $ROWS = 100_000;
my $CLIENTS = 16;
my $TENANTS = 100;
my $seconds = $ENV{SECONDS_EACH} // 2;
my $rounds = $ENV{ROUNDS} // 3;
my $many = $ENV{DATABASES} // 250;
my @FOUR = map { "shop$_" } 1 .. 4;
my @SCHEMA = (
	'CREATE TABLE account (id int PRIMARY KEY, v int NOT NULL, filler text)',
	"INSERT INTO account SELECT g, 0, repeat('x', 80) FROM generate_series(1, $ROWS) g", 'VACUUM ANALYZE account');

# The comparison of rows runs once a day, but also after each start, and would fill this short run.
my $CONF = "quorum.verify_rate = 0\nquorum.writers = one\n" . ($ENV{CONF} // '') . "\n";
my $home_only = make_quorum(3, $CONF);

# After a kill, PostgreSQL would otherwise sync each file by itself, for minutes.
my $all = make_quorum(3, "${CONF}quorum.databases = all\nmax_connections = 150\n"
	  . "recovery_init_sync_method = syncfs\n");

sub sql_in
{
	my ($server, $database, @sql) = @_;

	return run(qw(psql -XqAt -v ON_ERROR_STOP=1 -d), $database, '-p', $server->{port}, map { ('-c', $_) } @sql);
}

# Commits a second, counted until all members have the changes. The clients are spread over the databases.
sub rate
{
	my ($cluster, @databases) = @_;
	my @reports = map {
		open my $report, '-|', qw(pgbench -n -M prepared -f update.sql -p), $cluster->[0]{port}, '-c', $CLIENTS / @databases,
		  '-T', int($seconds + 0.999), $_ or die $!;
		$report;
	} @databases;
	my ($commits, $took) = (0, 0);

	for my $report (@reports)
	{
		my $text = join '', readline $report;
		my ($count, $tps) = $text =~ /actually processed: (\d+).*^tps = ([\d.]+)/ms;

		close $report && $tps or die "pgbench failed: $text";
		$commits += $count;
		$took = max($took, $count / $tps);
	}
	return $commits / ($took + catch_up($cluster));
}

sub print_rates
{
	# Each load has four pgbench processes, so that only the databases differ.
	my @loads = (
		[ '`databases = home`', $home_only, ('postgres') x 4 ],
		[ '`databases = all`, in the home database', $all, ('postgres') x 4 ],
		[ 'in one further database', $all, ($FOUR[0]) x 4 ],
		[ 'in four further databases', $all, @FOUR ]);
	my %rates;

	write_file('update.sql', "\\set id random(1, $ROWS)\nUPDATE account SET v = v + 1 WHERE id = :id;\n");
	sql($_->[0], @SCHEMA) for $home_only, $all;
	sql($all->[0], "CREATE DATABASE $FOUR[0]");
	sql_in($all->[0], $FOUR[0], @SCHEMA);
	sql($all->[0], "CREATE DATABASE $_ TEMPLATE $FOUR[0]") for @FOUR[ 1 .. 3 ];
	catch_up($_) for $home_only, $all;

	# Round 0 warms up.
	for my $round (0 .. $rounds)
	{
		$rates{ $_->[0] }[$round] = rate(@$_[ 1 .. $#$_ ]) for shuffle @loads;
	}
	print "| single-row UPDATE, $CLIENTS clients | commits/s | ratio |\n| --- | --- | --- |\n";
	my @medians = map { median(@{ $rates{ $_->[0] } }[ 1 .. $rounds ]) } @loads;

	printf "| %s | %.0f | %.2f |\n", $loads[$_][0], $medians[$_], $medians[$_] / $medians[0]
	  for keys @loads;
}

# Each database gets an unlogged table, which a change of writer has to empty.
sub create_tenants
{
	my @schema = (
		'CREATE TABLE pulse (n int PRIMARY KEY)', 'INSERT INTO pulse VALUES (0)',
		'CREATE TABLE counter (id int PRIMARY KEY, v int NOT NULL)',
		"INSERT INTO counter SELECT g, 0 FROM generate_series(1, $TENANTS) g",
		'CREATE UNLOGGED TABLE scratch (n int)');

	sql($home_only->[0], @schema);
	sql_in($all->[0], 'template1', @schema);
	sql($all->[0], map { "CREATE DATABASE tenant$_" } 1 .. $many);
	catch_up($all);
}

# The CPU time of all three servers for one commit, in microseconds. The second value leaves out
# background work such as autovacuum, which is the same for any load, and so flatters the ratio.
# The clients are the same for any number of databases. Without a rate they do not pause.
sub cpu_of_commit
{
	my ($databases, $rate) = @_;
	my $count = sub { sql($all->[0], $all->[0]{position}) };
	my $cpu = sub { 1e6 * sum0(map { cpu_time($_) } @$all) };
	my @clients = map {
		spawn('client', qw(pgbench -n -M prepared -f count.sql -T 600 -D), "id=$_",
			$rate ? ('-R', $rate / $TENANTS, '-L', 200) : (), '-p', $all->[0]{port},
			'tenant' . (1 + $_ % $databases));
	} 1 .. $TENANTS;

	poll('all clients have begun', sub {
		sql($all->[0], "SELECT count(*) FROM pg_stat_activity WHERE query ~ '^UPDATE counter'")
		  == $TENANTS;
	});

	# The counters are read while no commit is on its way, since reading them takes a while.
	kill 'STOP', @clients;
	catch_up($all);
	my ($commits, $spent, $before) = ($count->(), $cpu->(), Bench::sample($all)->{threads});
	kill 'CONT', @clients;
	sleep $seconds;
	kill 'STOP', @clients;
	catch_up($all);
	($commits, $spent) = ($count->() - $commits, $cpu->() - $spent);
	my $after = Bench::sample($all)->{threads};
	my $direct = sum0(map { $after->{$_}[1] - ($before->{$_}[1] // 0) }
		  grep { $after->{$_}[0] ne 'other' } keys %$after);

	kill 'KILL', @clients;
	waitpid $_, 0 for @clients;
	poll('their sessions have ended', sub {
		!sql($all->[0], "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'");
	});
	return [ $spent / $commits, $direct / $commits ];
}

sub print_spread
{
	write_file('count.sql', "UPDATE counter SET v = v + 1 WHERE id = :id;\n");
	print "\n| CPU of three servers for a commit, $TENANTS clients | over 8 databases, us "
	  . "| over $TENANTS, us | ratio |\n| --- | --- | --- | --- |\n";
	for my $rate (500, 0)
	{
		my %costs;

		for (1 .. $rounds)
		{
			push @{ $costs{$_} }, cpu_of_commit($_, $rate) for 8, $TENANTS;
		}
		for my $i (0, 1)
		{
			my ($few, $spread) = map { median(map { $_->[$i] } @{ $costs{$_} }) } 8, $TENANTS;

			printf "| %s, %s | %.0f | %.0f | %.2f |\n",
			  $rate ? "$rate commits/s" : 'without a pause',
			  $i ? 'sessions, Raft and apply workers' : 'all processes',
			  $few, $spread, $spread / $few;
		}
	}
}

# Waits until a failover would work. Returns the writer, then the others.
sub settled
{
	my ($cluster) = @_;
	my $writer;

	poll('the cluster is healthy', sub {
		($writer) = grep { sql($_, 'SELECT quorum.is_writer()') eq 't' } @$cluster;
		return $writer && sql($writer, "SELECT state FROM quorum.health WHERE check_name = 'successor'") eq 'ok';
	});
	my @members = ($writer, grep { $_ != $writer } @$cluster);
	catch_up(\@members);
	return @members;
}

# Seconds from the kill of the writer to the first commit on another member.
sub pause
{
	my ($cluster, $database) = @_;
	my ($writer, @readers) = settled($cluster);

	sleep rand 0.5;    # at any moment between two heartbeats
	kill 'KILL', pids($writer);
	my $begun = time;
	poll('another member writes', sub {
		grep { eval { sql_in($_, $database, 'INSERT INTO scratch VALUES (1)', 'UPDATE pulse SET n = n + 1'); 1 } } @readers;
	});
	my $took = time - $begun;
	start_again($writer);
	return $took;
}

sub print_pauses
{
	my (@one, @all);

	for (1 .. $rounds)
	{
		push @one, pause($home_only, 'postgres');
		push @all, pause($all, "tenant$many");
	}
	print "\n| the writer is killed | median of $rounds pauses, s | worst, s |\n| --- | --- | --- |\n";
	printf "| %s | %.2f | %.2f |\n", $_->[0], median(@{ $_->[1] }), max(@{ $_->[1] })
	  for [ '`databases = home`', \@one ], [ "`databases = all`, $many databases", \@all ];
}

$| = 1;
print "<!-- databases -->\n";
print_rates();
if ($many > 0)
{
	create_tenants();
	print_spread();
	print_pauses();
}
print "\n<!-- end -->\n";
stop_cluster($_) for $home_only, $all;
