# release.pl - part "release" of run.sh: ordinary commits, against the same on the last release.
#
# The members of 1.3 talk in plain text, so the ratio includes the cost of encryption. Two clusters
# of one build can differ by a few percent, so each side has several. The part fails if today's
# build is more than 3 % slower.
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(sum0);

my ($CLUSTERS, $ROWS, $BOUND) = (3, 100_000, 0.97);
my $UPDATE = "\\set id random(1, $ROWS)\nUPDATE many SET v = v + 1 WHERE id = :id";
my $misses = 0;

sub new_cluster
{
	local $ENV{PATH} = "$_[0]$ENV{PATH}";
	my $cluster = make_quorum(3, $ENV{CONF} // '');

	sql($cluster->[0], 'CREATE TABLE many (id int PRIMARY KEY, v int NOT NULL, filler text)',
		"INSERT INTO many SELECT g, 0, repeat('x', 80) FROM generate_series(1, $ROWS) g");
	load($cluster, $UPDATE, 16, 2);
	return $cluster;
}

# The mean of one figure over the clusters of today's build, and over those of the release.
sub means
{
	my ($key, @results) = @_;

	return map {
		my $side = $_;
		sum0(map { $results[ 2 * $_ + $side ]{$key} } 0 .. $CLUSTERS - 1) / $CLUSTERS
	} 0, 1;
}

$| = 1;
my @clusters = map { new_cluster(''), new_cluster("$ENV{RELEASE_BIN}:") } 1 .. $CLUSTERS;

print "| single-row UPDATE | commits/s | on the last release | ratio | ratio of CPU time |\n",
	'| --- ' x 5, "|\n";
for my $clients (1, 4, 16)
{
	my @results = take_turns(2 * ($ENV{SECONDS_EACH} // 2),
		map { { cluster => $_, loads => [ [ $_->[0], $UPDATE, $clients ] ] } } @clusters);
	my ($rate, $former_rate) = means('tps', @results);
	my ($cpu, $former_cpu) = means('cpu', @results);

	printf "| %s | %.0f | %.0f | %.2f | %.2f |\n", $clients == 1 ? '1 client' : "$clients clients",
	  $rate, $former_rate, $rate / $former_rate, $cpu / $former_cpu;
	$misses++ if $rate < $BOUND * $former_rate;
}
stop_cluster($_) for @clusters;
exit $misses;
