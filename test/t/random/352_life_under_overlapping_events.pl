# A cluster's whole life: clients use everything that holds state, while events overlap (LifeRun.pm).
# After each round all that was acknowledged is there, nothing that was refused is, and health is ok.
#
#	LIFE_SECONDS	new clusters, of several rounds each, for so long; else one round, and one with all databases
#	PGQ_SEED		of the first cluster, which decides its shape and events; the next ones count up
#	LIFE_EVENTS		the events of each cluster's rounds, such as 'absent,wiped forced'; what is left out is drawn
#	DATABASES		all: every cluster replicates all databases; else every fourth one does
#	DEFAULTS		tables or peers: no cluster has settings (Defaults.pm)
# (make check-life)
use strict;
use warnings;

use Defaults;
use File::Basename;
use LifeRun;
use List::Util qw(head);
use Test::More;

my $ROUNDS = 5;
my @SHAPES = ([ nodes => 3 ], [ nodes => 3, witness => 1 ], [ nodes => 5 ]);

my $seconds = $ENV{LIFE_SECONDS};
my @seeds = $ENV{PGQ_SEED} // ($seconds ? int(rand(2**21)) : (3, 21));
my @events = split ' ', $ENV{LIFE_EVENTS} // ($seconds ? '' : 'absent,wiped');
my ($last_release) = ($ENV{PGQ_RELEASES} // '') =~ /=(\S+)\s*$/;
my $defaults = Defaults::way();
my $until = QuorumCluster::now() + ($seconds // 0);

sub goes_on { return Test::More->builder->is_passing && QuorumCluster::now() < $until; }

while (defined(my $seed = shift @seeds))
{
	my $databases = $ENV{DATABASES} ? $ENV{DATABASES} eq 'all' : $seed % 4 == 1 && "@events" !~ /upgraded|switched|widened/;
	my $is_old = !$defaults && $last_release
	  && (@events ? $events[0] =~ /^upgraded/ : $seed % 4 == 0);
	my @rounds = !@events && $is_old && $databases ? qw(upgraded widened) : @events;
	my @shape = $defaults ? (nodes => $seed % 3 == 2 ? 5 : 3, defaults => $defaults)
	  : (@{ $SHAPES[ $seed % @SHAPES ] }, install_path => $is_old ? dirname($last_release) : undef,
		is_single => !$is_old && ($seed % 4 == 1 || $seed % 4 == 2), databases => $databases && !$is_old && 'all', few_slots => $databases && $seed % 5 < 2);
	my $life = LifeRun->new(@shape, prefix => "s$seed${defaults}n");

	for my $round (1 .. $ROUNDS)
	{
		my @lines;

		eval { @lines = $life->round($seed * 1000 + $round * 10, split /,/, $rounds[ $round - 1 ] // ''); 1 } or @lines = $@;
		ok(!@lines, "seed $seed, round $round: $life->{title}") or diag(join "\n", head(20, @lines));
		last if !goes_on();
	}
	$life->finish;
	push @seeds, $seed + 1 if goes_on();
}

done_testing();
