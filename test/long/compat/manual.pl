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

differences_are_listed($release, \@files, map { Tap::differences($_, $^X, @include, "$top/$_") } @files);
done_testing();
