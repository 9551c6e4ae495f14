# prepared.pl - part "prepared" of run.sh: PREPARE TRANSACTION and COMMIT PREPARED, against COMMIT.
#
# The transaction updates one row. What it takes when it is rolled back is subtracted from both sides, so
# that only its end is compared. The same is measured on a plain server, which flushes twice.
use strict;
use warnings;

use lib '.';
use Bench;
use List::Util qw(max);

my $ROWS = 10_000;
my $seconds = ($ENV{SECONDS_EACH} // 2) * max(1, 2 * ($ENV{ROUNDS} // (($ENV{BENCH} // '') eq 'full' ? 5 : 3)) - 4);
my $cluster = make_quorum(3, "max_prepared_transactions = 10\n" . ($ENV{CONF} // ''));
my $plain = make_plain('max_prepared_transactions = 10');
my @ends = ('ROLLBACK', 'COMMIT', "PREPARE TRANSACTION 'bench';\nCOMMIT PREPARED 'bench'");

# Each side has rows of its own, since it is stopped in the middle of a transaction.
sub side
{
	my ($servers, $server, $i) = @_;
	my $script = sprintf "\\set id random(%d, %d)\nBEGIN;\nUPDATE hot SET v = v + 1 WHERE id = :id;\n%s", $i * $ROWS, ($i + 1) * $ROWS - 1, $ends[$i];

	return { cluster => $servers, loads => [ [ $server, $script, 1 ] ] };
}

$| = 1;
sql($_->[0], 'CREATE TABLE hot (id int PRIMARY KEY, v int NOT NULL)', 'INSERT INTO hot SELECT generate_series(0, ' . @ends * $ROWS . '), 0')
  for $cluster, $plain;
catch_up($cluster);
print "<!-- prepared -->\n| one client, ms | COMMIT | PREPARE and COMMIT PREPARED | ratio | both on a plain server |\n", '| --- ' x 5, "|\n";
for my $i (0, 1)
{
	my @ms = map { 1000 / $_->{tps} }
	  take_turns($seconds, (map { side($cluster, $cluster->[$i], $_) } 0 .. $#ends), map { side($plain, $plain->[0], $_) } 0, $#ends);
	my ($ordinary, $prepared, $native) = ($ms[1] - $ms[0], $ms[2] - $ms[0], $ms[4] - $ms[3]);

	printf "| on %s | %.2f | %.2f | %.2f | %.2f |\n", $i ? 'a follower' : 'the leader', $ordinary, $prepared, $prepared / $ordinary, $native;
}
print "\n<!-- end -->\n";
stop_cluster($_) for $cluster, $plain;
