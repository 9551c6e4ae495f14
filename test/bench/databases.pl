# databases.pl - part "databases" of run.sh: what quorum.databases = all costs.
#
# Both sides have three members and one writer. One replicates its home database only, the other all databases.
#
#	DATABASES	how many the change of writer is measured with (50)
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(max shuffle);
use Outage;
use Time::HiRes qw(sleep time);

my $ROWS = 100_000;
my $CLIENTS = 16;
my $seconds = $ENV{SECONDS_EACH} // 2;
my $rounds = $ENV{ROUNDS} // 3;
my $many = $ENV{DATABASES} // 50;
my @FOUR = map { "shop$_" } 1 .. 4;
my @SCHEMA = (
	'CREATE TABLE account (id int PRIMARY KEY, v int NOT NULL, filler text)',
	"INSERT INTO account SELECT g, 0, repeat('x', 80) FROM generate_series(1, $ROWS) g", 'VACUUM ANALYZE account');

# The comparison of rows runs once a day, but also after each start, and would fill this short run.
my $CONF = "quorum.verify_rate = 0\nquorum.writers = one\n" . ($ENV{CONF} // '');
my $home_only = make_quorum(3, $CONF);
my $all = make_quorum(3, "${CONF}quorum.databases = all\n");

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

	printf "| %s | %.0f | %.2f |\n", $loads[$_][0], $medians[$_], $medians[$_] / $medians[0] for keys @loads;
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
	my @schema = ('CREATE TABLE pulse (n int PRIMARY KEY)', 'INSERT INTO pulse VALUES (0)', 'CREATE UNLOGGED TABLE scratch (n int)');
	my $have = sql($all->[0], "SELECT count(*) FROM pg_database WHERE datname <> 'template0'");
	my (@one, @all);

	# A take-over empties the unlogged table in each database.
	sql($home_only->[0], @schema);
	sql_in($all->[0], 'template1', @schema);
	sql($all->[0], "CREATE DATABASE tenant$_") for $have + 1 .. $many;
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
print_pauses() if $many > 0;
print "\n<!-- end -->\n";
stop_cluster($_) for $home_only, $all;
