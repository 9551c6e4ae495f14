# migrations.pl - part "migrations" of run.sh: schema changes on the one writer, against native
# replication.
#
# The clock runs until the client has its last answer. The two sides take turns, and each begins
# with its followers idle.
#	MIGRATIONS	a pattern for the rows
use strict;
use warnings;

use lib '.';
use Bench;
use Migrations;

my $rounds = $ENV{ROUNDS} // 3;
my @sides = (make_quorum(3, "quorum.writers = one\n" . ($ENV{CONF} // '')), make_native());

sql($sides[0][0], 'SELECT quorum.add_database()');
$| = 1;
print "<!-- migrations -->\n| | seconds | native | ratio of rates |\n", '| --- ' x 4, "|\n";
for my $case (grep { $_->{name} =~ ($ENV{MIGRATIONS} // '.') } @Migrations::CASES)
{
	my @runs = map { [ map { Migrations::seconds_of($case, $_) } @sides ] } 1 .. $rounds;
	my ($ours, $native) = map { my $side = $_; median(map { $_->[$side] } @runs) } 0, 1;

	printf "| %s | %.2f | %.2f | %.2f |\n", $case->{name}, $ours, $native, $native / $ours;
}
printf "\nWith a report on each reader, ALTER TABLE takes %.2f s.\n",
	Migrations::seconds_beside_reports($sides[0]) if 'reports' =~ ($ENV{MIGRATIONS} // '.');
print "\n<!-- end -->\n";
stop_cluster($_) for @sides;
