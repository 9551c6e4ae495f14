# shapes.pl - part "shapes" of run.sh: does applying cost more than writing did?
#
# For each of ApplyShapes, at its size and at ten times that: the CPU time of all processes of the busier follower,
# divided by that of the origin. Fails if a ratio is above $LIMIT, or grows with the size.
#	SHAPES		a pattern for their names
use strict;
use warnings;

use lib '.';
use ApplyShapes;
use Bench;
use List::Util qw(max);

my $LIMIT = 1.5;
my $GROWTH = 0.3;    # more than the runs of one size differ; a quadratic cost adds several times the ratio
my $rounds = $ENV{ROUNDS} // (($ENV{BENCH} // '') eq 'full' ? 3 : 1);

# A comparison of schemas costs a follower as much as a small shape, and would fall into one at random.
my $cluster = make_quorum(3, "autovacuum = off\nquorum.schema_check_interval = 0\nmax_locks_per_transaction = 256\n" . ($ENV{CONF} // ''));
my ($origin, @followers) = @$cluster;

sub hold_apply { sql($_, "ALTER SYSTEM SET quorum.debug_apply_hold = $_[0]", 'SELECT pg_reload_conf()') for @followers; }

# Waits in one session each: polling would cost the followers more than some shapes do.
sub wait_applied { sql($_, 'SET quorum.read_consistency = strong', 'SET quorum.read_timeout = 0', 'SELECT FROM marker') for @followers; }

sub measure
{
	my ($shape, $size) = @_;

	write_file('shape_schema.sql', "BEGIN;\n" . $shape->{schema}->($size) . ";\nCOMMIT;\n");
	write_file('shape_work.sql', $shape->{work}->($size) . ";\n");
	run(qw(psql -Xq -v ON_ERROR_STOP=1 -d postgres -f shape_schema.sql -p), $origin->{port});
	catch_up($cluster);
	poll('the indexes are built', sub { !grep { sql($_, 'SELECT count(*) FROM pg_index WHERE NOT indisvalid') } @$cluster });
	sql($_, 'VACUUM ANALYZE t') for @$cluster;
	hold_apply('on') if $shape->{backlog};

	my @before = map { cpu_time($_) } @$cluster;
	run(qw(psql -Xq -v ON_ERROR_STOP=1 -d postgres -f shape_work.sql -p), $origin->{port});
	hold_apply('off') if $shape->{backlog};
	wait_applied();
	my ($wrote, @applied) = map { cpu_time($cluster->[$_]) - $before[$_] } 0 .. $#$cluster;

	sql($origin, 'DROP TABLE t');
	return max(@applied) / $wrote;
}

$| = 1;
sql($origin, 'CREATE TABLE marker ()');
print "<!-- shapes -->\n| a follower's CPU time / the origin's | n | at n | at 10 n |\n| --- | --- | --- | --- |\n";
my @failed;
for my $shape (grep { $_->{name} =~ ($ENV{SHAPES} // '.') } @ApplyShapes::SHAPES)
{
	my ($small, $large) = map { my $size = $_; median(map { measure($shape, $size) } 1 .. $rounds) } $shape->{size}, 10 * $shape->{size};

	printf "| %s | %d | %.2f | %.2f |\n", $shape->{name}, $shape->{size}, $small, $large;
	push @failed, $shape->{name} if max($small, $large) > $LIMIT || ($large > 1 && $large > $small + $GROWTH);
}
print "\n<!-- end -->\n";
stop_cluster($cluster);
die "applying costs too much:\n", map { "  $_\n" } @failed if @failed;
