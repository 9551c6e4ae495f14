# The isolation specs of each earlier release (PGQ_RELEASES) give their results on today's build.
use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Differences;
use Release;
use Test::More;
use Transcript;

my $runner = $ENV{PG_REGRESS} =~ s{regress/pg_regress$}{isolation/pg_isolation_regress}r;
my $first = 'specs/isolation_init.spec';

for my $release (Release->all)
{
	my @files = ($first, grep { $_ ne $first } $release->files('specs/*.spec'));

	differences_are_listed($release, qr{^specs/}, \@files,
		Transcript::differences($release, $runner, \&Transcript::split_at_permutations, @files));
}
done_testing();
