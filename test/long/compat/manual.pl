# The examples in the manual of each earlier release (PGQ_RELEASES) work on today's build.
#
# The release's own tests of its manual run them, with the release's own Perl modules and tools.
# first_manuals.pl has the releases without such tests.
use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Differences;
use PostgreSQL::Test::Utils;
use Release;
use Tap;
use Test::More;

my @releases = grep { $_->manual_tests } Release->all;

plan skip_all => 'none of these releases has tests of its manual' unless @releases;

for my $release (@releases)
{
	# The tests write into their tree. There, run.sh also finds the logs of their servers.
	my $top = "$ENV{TESTDIR}/" . $release->commit;
	my @files = $release->manual_tests;

	system_or_bail('cp', '-r', $release->path('.'), $top);
	mkdir "$top/templates";
	chdir "$top/test" or die "$top/test: $!";
	local @ENV{qw(PGQ_TEST_DIR PGQ_TEMPLATES TESTDIR TESTDATADIR TESTLOGDIR)} =
	  ("$top/test", "$top/templates", $top, "$top/tmp_check", "$top/tmp_check/log");

	differences_are_listed($release, qr{^test/t/}, \@files,
		map { Tap::differences($_, $^X, '-I', "$top/test/lib/perl", "$top/$_") } @files);
}
done_testing();
