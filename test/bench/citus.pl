# citus.pl - part "citus" of run.sh: what a transaction costs each member, with one, two and three clusters as
# the workers of a Citus coordinator.
#
# Three tables lie on that many clusters, and take turns. Each cluster has the same number of clients, which pause
# between transactions: on a saturated machine each further cluster would get less load, and batch less. Fails
# unless the cost of an UPDATE falls in proportion, give or take $SLACK.
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(max);

my $SLACK = 1.25;
my $ROWS = 60_000;
my $CLIENTS = 8;
my $PAUSE = "\\sleep 50 ms\n";
my $seconds = ($ENV{SECONDS_EACH} // 2) * max(1, 2 * ($ENV{ROUNDS} // (($ENV{BENCH} // '') eq 'full' ? 5 : 3)) - 4);

$| = 1;
unless (-e run(qw(pg_config --sharedir)) . '/extension/citus.control')
{
	print "Part citus is skipped: this PostgreSQL has no Citus.\n";
	exit;
}

my $conf = "max_prepared_transactions = 200\nmax_connections = 200\ncitus.node_conninfo = 'sslmode=disable'\n";
my ($coordinator) = @{ make_plain("shared_preload_libraries = citus\n$conf") };
my @clusters;

sql($coordinator, 'CREATE EXTENSION citus', '\i clusters.sql');
for my $n (1 .. 3)
{
	my $cluster = make_quorum(3, "shared_preload_libraries = 'citus, pg_quorum'\nquorum.read_consistency = strong\n$conf" . ($ENV{CONF} // ''));

	push @clusters, $cluster;
	sql($cluster->[0], 'CREATE EXTENSION citus');
	sql($coordinator, "CALL add_cluster('127.0.0.1', $cluster->[0]{port})",
		"CREATE TABLE on_$n (id int PRIMARY KEY, v int NOT NULL)",
		"SELECT create_distributed_table('on_$n', 'id', shard_count => 6, colocate_with => 'none')",
		"INSERT INTO on_$n SELECT generate_series(1, $ROWS), 0");
}

# In us. "script" has %s for the table.
sub cpu_per_member
{
	my ($script) = @_;
	my @sides = map {
		{ cluster => [ map { @$_ } @clusters[ 0 .. $_ - 1 ] ], loads => [ [ $coordinator, $PAUSE . $script =~ s/%s/on_$_/gr, $CLIENTS * $_ ] ] }
	} 1 .. 3;
	my @results = take_turns($seconds, @sides);

	return map { $results[$_]{cpu} / @{ $sides[$_]{cluster} } } 0 .. $#sides;
}

sub row
{
	my ($what, @cpu) = @_;

	printf "| %s | %.0f | %.0f (%.2f) | %.0f (%.2f) |\n", $what, $cpu[0], map { ($_, $_ / $cpu[0]) } @cpu[ 1, 2 ];
}

print "<!-- citus -->\n| CPU us per member and transaction | 1 cluster | 2 clusters | 3 clusters |\n| --- | --- | --- | --- |\n";
my @update = cpu_per_member("\\set id random(1, $ROWS)\nUPDATE %s SET v = v + 1 WHERE id = :id");
row('UPDATE of one row', @update);
row('transfer between two rows', cpu_per_member("\\set a random(1, $ROWS / 2)\n\\set b random($ROWS / 2 + 1, $ROWS)\nBEGIN;\n"
	  . "UPDATE %s SET v = v - 1 WHERE id = :a;\nUPDATE %s SET v = v + 1 WHERE id = :b;\nCOMMIT"));
print "\n<!-- end -->\n";
stop_cluster($_) for [$coordinator], @clusters;
die "the cost of an UPDATE does not fall in proportion\n" if grep { $update[$_] * ($_ + 1) > $SLACK * $update[0] } 1, 2;
