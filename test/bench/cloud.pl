# cloud.pl - part "cloud" of run.sh: one writer against native replication, on network volumes in several zones.
#
# It runs under cloud/zones.sh, which delays each flush and each packet between the servers. Clients use Unix
# sockets, so they are next to their server. Flushes and bytes are those of all three servers together.
#
#	CLOUD_ROWS	a pattern for the rows to measure
use strict;
use warnings;

use lib '.';
use Bench;
use Fcntl qw(O_RDWR);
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

sub bytes_and_flushes { return (unpack 'q4', read_file($ENV{CLOUD}))[ 2, 3 ]; }

# Work for a row: it takes a cluster, and returns the number of commits and their rate.
# With many clients, a short run would measure the page faults of new sessions.
sub pgbench
{
	my ($script, $clients, $options) = @_;

	return sub {
		local $ENV{PGOPTIONS} = $options // '';
		write_file('cloud.sql', "$script;\n");
		my $report = run(qw(pgbench -n -M prepared -f cloud.sql), "--max-tries=$Bench::TRIES", '-c', $clients,
			'-T', $clients < 64 ? $seconds : 3 * $seconds, '-p', $_[0][0]{port}, 'postgres');
		my @figures = $report =~ /actually processed: (\d+)\n.*failed transactions: 0 .*^tps = ([\d.]+)/ms or die "pgbench failed: $report";

		return @figures;
	};
}

sub updates { return "single-row UPDATE, $_[0] client" . ($_[0] > 1 ? 's' : ''); }

# The text of a row, the factor of the delays, and its work.
my @rows = grep { $_->[0] =~ ($ENV{CLOUD_ROWS} // '.') } (
	(map { [ updates($_), 1, pgbench($UPDATE, $_) ] } 1, 4, 16, 64),
	(map { [ updates($_) . ', ten times the delays', 10, pgbench($UPDATE, $_) ] } 4, 16, 64),
	[ 'order entry, 12 clients', 1, pgbench(order_entry(1, 12), 12) ],
	[ 'order entry, 12 clients, ten times the delays', 10, pgbench(order_entry(1, 12), 12) ],
	[ 'a migration of 200 statements', 1, \&Migrations::commits_and_rate ],
	[ 'strong reads on the writer, 4 clients', 1, pgbench("${ID}SELECT v FROM many WHERE id = :id", 4, '-c quorum.read_consistency=strong') ]);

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

# Returns the rate, and the bytes and flushes for each commit.
sub measure
{
	my ($cluster, $work) = @_;
	my @before = bytes_and_flushes();
	my ($commits, $rate) = $work->($cluster);

	catch_up($cluster);
	my @after = bytes_and_flushes();
	return [ $rate, map { ($after[$_] - $before[$_]) / $commits } 0, 1 ];
}

$| = 1;
my $quorum = make_quorum(3, "quorum.writers = one\n" . ($ENV{CONF} // ''));
poll('the first member is the writer', sub { sql($quorum->[0], 'SELECT quorum.is_writer()') eq 't' });
my @clusters = map { with_tables($_) } $quorum, make_native();

print "<!-- cloud -->\n| flushes of 2 ms, round trips of 0.6 ms | pg_quorum, commits/s | native | flushes per commit | native ",
  "| bytes between zones per commit | native | ratio of the rates |\n", '| --- ' x 8, "|\n";
for (@rows)
{
	my ($text, $factor, $work) = @$_;
	my @runs = ([], []);

	set_delays($factor);
	for my $round (1 .. $rounds)
	{
		push @{ $runs[$_] }, measure($clusters[$_], $work) for $round % 2 ? (0, 1) : (1, 0);
	}
	my ($ours, $native) = map { my $side = $_; [ map { my $i = $_; median(map { $_->[$i] } @$side) } 0 .. 2 ] } @runs;

	printf "| %s | %.0f | %.0f | %.2f | %.2f | %.0f | %.0f | %.2f |\n", $text,
	  (map { $ours->[$_], $native->[$_] } 0, 2, 1), $ours->[0] / $native->[0];
}
print "\n<!-- end -->\n";
set_delays(0);
stop_cluster($_) for @clusters;
