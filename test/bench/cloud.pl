# cloud.pl - part "cloud" of run.sh: one writer against native replication, on network volumes in
# several zones.
#
# It runs under cloud/zones.sh, which delays each flush and each packet between the servers. Clients
# use Unix sockets, so they are next to their server. Flushes and bytes are those of all three
# servers together. The last release runs beside the two, for the rows that a change must not slow.
#
#	CLOUD_ROWS	a pattern for the rows to measure
use strict;
use warnings;

use lib '.';
use Bench;
use Fcntl qw(O_RDWR);
use List::Util qw(sum0);
use Migrations;

my ($FLUSH_US, $ONE_WAY_US, $ROWS) = (2000, 300, 100_000);
my $ID = "\\set id random(1, $ROWS)\n";
my $UPDATE = "${ID}UPDATE many SET v = v + 1 WHERE id = :id";
my $seconds = $ENV{SECONDS_EACH} // 2;
my $rounds = $ENV{ROUNDS} // 3;

sysopen my $cloud, $ENV{CLOUD}, O_RDWR or die "$ENV{CLOUD}: $!";

# The file is a struct Cloud of cloud/cloud.h.
sub set_delays
{
	my ($factor) = @_;

	sysseek $cloud, 0, 0;
	syswrite $cloud, pack 'q q', $factor * $FLUSH_US, $factor * $ONE_WAY_US;
}

# Bytes and flushes so far, and the clock ticks for which the processors were idle and not.
sub counters
{
	my @ticks = (split ' ', read_file('/proc/stat'))[ 1 .. 8 ];
	my $idle = $ticks[3] + $ticks[4];

	return (unpack 'q4', read_file($ENV{CLOUD}))[ 2, 3 ], $idle, sum0(@ticks) - $idle;
}

# Work for a row: it takes a cluster, and returns the number of commits and their rate.
# With many clients, a short run would measure the page faults of new sessions.
sub pgbench
{
	my ($script, $clients, $options) = @_;

	return sub {
		local $ENV{PGOPTIONS} = $options // '';
		write_file('cloud.sql', "$script;\n");
		my $report = run(qw(pgbench -n -M prepared -f cloud.sql), "--max-tries=$Bench::TRIES",
			'-c', $clients, '-T', $clients < 64 ? $seconds : 3 * $seconds,
			'-p', $_[0][0]{port}, 'postgres');
		my @figures = $report =~ /processed: (\d+)\n.*failed transactions: 0 .*^tps = ([\d.]+)/ms
		  or die "pgbench failed: $report";

		return @figures;
	};
}

sub updates { return "single-row UPDATE, $_[0] client" . ($_[0] > 1 ? 's' : ''); }

# The text of a row, the factor of the delays, and its work. Longer delays have the effect of
# faster processors, or of a machine for each server.
sub with_both_delays
{
	my ($text, $work) = @_;

	return [ $text, 1, $work ], [ "$text, ten times the delays", 10, $work ];
}

my @rows = grep { $_->[0] =~ ($ENV{CLOUD_ROWS} // '.') } (
	[ updates(1), 1, pgbench($UPDATE, 1) ],
	(map { with_both_delays(updates($_), pgbench($UPDATE, $_)) } 4, 16, 64),
	with_both_delays('order entry, 12 clients', pgbench(order_entry(1, 12), 12)),
	with_both_delays('a migration of 200 statements', \&Migrations::commits_and_rate),
	[ 'strong reads on the writer, 4 clients', 1, pgbench("${ID}SELECT v FROM many WHERE id = :id",
		4, '-c quorum.read_consistency=strong') ]);

sub with_tables
{
	my ($cluster) = @_;

	sql($cluster->[0], 'CREATE TABLE many (id int PRIMARY KEY, v int NOT NULL, filler text)',
		"INSERT INTO many SELECT g, 0, repeat('x', 80) FROM generate_series(1, $ROWS) g");
	load($cluster, $UPDATE, 16, 2);
	if (grep { $_->[0] =~ /order entry/ } @rows)
	{
		sql($cluster->[0], grep { /^(CREATE|INSERT)/ } split /\n/, read_file('schema.sql'));
		load($cluster, order_entry(1, 12), 12, 2);
	}
	sql($cluster->[0], 'ANALYZE');
	catch_up($cluster);
	return $cluster;
}

# Returns the rate, the bytes and flushes for each commit, and the percentage of busy processors.
sub measure
{
	my ($cluster, $work) = @_;
	my @before = counters();
	my ($commits, $rate) = $work->($cluster);
	my ($idle, $busy) = map { (counters())[$_] - $before[$_] } 2, 3;

	catch_up($cluster);
	my @after = counters();
	return [ $rate, (map { ($after[$_] - $before[$_]) / $commits } 0, 1),
		100 * $busy / ($idle + $busy) ];
}

sub one_writer
{
	local $ENV{PATH} = "$_[0]$ENV{PATH}";
	my $cluster = make_quorum(3, "quorum.writers = one\n" . ($ENV{CONF} // ''));

	poll('the first member writes', sub { sql($cluster->[0], 'SELECT quorum.is_writer()') eq 't' });
	return $cluster;
}

$| = 1;
my @clusters = map { with_tables($_) } one_writer(''), make_native(),
  one_writer("$ENV{RELEASE_BIN}:");

print "<!-- cloud -->\n| flushes of 2 ms, round trips of 0.6 ms | pg_quorum, commits/s | native ",
  "| flushes per commit | native | bytes between zones per commit | native | cores busy, % ",
  "| native | the last release's ratio | ratio of the rates |\n", '| --- ' x 11, "|\n";
for (@rows)
{
	my ($text, $factor, $work) = @$_;
	my @sides = $factor == 1 ? (0, 1, 2) : (0, 1);
	my @runs;

	set_delays($factor);
	for my $round (1 .. $rounds)
	{
		push @{ $runs[$_] }, measure($clusters[$_], $work) for $round % 2 ? @sides : reverse @sides;
	}
	my ($ours, $native, $former) = map {
		my $side = $_;
		[ map { my $i = $_; median(map { $_->[$i] } @$side) } 0 .. 3 ]
	} @runs;

	printf "| %s | %.0f | %.0f | %.2f | %.2f | %.0f | %.0f | %.0f | %.0f | %s | %.2f |\n", $text,
	  (map { $ours->[$_], $native->[$_] } 0, 2, 1, 3),
	  $former ? sprintf('%.2f', $former->[0] / $native->[0]) : '', $ours->[0] / $native->[0];
}
print "\n<!-- end -->\n";
set_delays(0);
stop_cluster($_) for @clusters;
