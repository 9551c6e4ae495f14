# The examples in the manual of the last release (PGQ_RELEASES) work on today's build.
#
# The release's own tests of its manual run them, with the release's own Perl modules and tools.
use strict;
use warnings;

use FindBin;
use lib $FindBin::RealBin;

use Differences;
use PostgreSQL::Test::Utils;
use Release;
use Tap;
use Test::More;

my $release = Release->last;
my @files = $release->manual_tests;

# The tests write into their tree. There, run.sh also finds the logs of their servers.
my $top = "$ENV{TESTDIR}/" . $release->commit;

system_or_bail('cp', '-r', $release->path('.'), $top);
mkdir "$top/templates";
chdir "$top/test" or die "$top/test: $!";
@ENV{qw(PGQ_TEST_DIR PGQ_TEMPLATES TESTDIR TESTDATADIR TESTLOGDIR)} =
  ("$top/test", "$top/templates", $top, "$top/tmp_check", "$top/tmp_check/log");

# Up to 1.3 the modules are in test/perl.
my @include = map { ('-I', "$top/test/$_") } qw(lib/perl perl);
my @failed;

ok(scalar @files, 'the release has tests of its manual');
for my $file (@files)
{
	push @failed, map { "$file: $_" } Tap::failures($file, $^X, @include, "$top/$file");
}
differences_are_listed(@failed);
done_testing();
