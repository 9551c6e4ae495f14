# The pg_regress files of each earlier release (PGQ_RELEASES) give their results on today's build.
use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Differences;
use Release;
use Test::More;
use Transcript;

for my $release (Release->all)
{
	my @files = ('sql/init.sql', grep { $_ ne 'sql/init.sql' } $release->files('sql/*.sql'));

	differences_are_listed($release, qr{^sql/}, \@files,
		Transcript::differences($release, $ENV{PG_REGRESS}, \&Transcript::split_at_echoes, @files));
}
done_testing();
