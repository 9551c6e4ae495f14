# Release - the last release, as test/lib/tools/release.sh has staged it.
package Release;

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;

# Skips the whole test if that release is not staged, as in a tree without history.
sub last
{
	my ($class) = @_;
	my $commit = (slurp_file("$ENV{PGQ_TEST_DIR}/releases") =~ /^(\w+)/mg)[-1];
	my ($stage) = ($ENV{PGQ_RELEASES} // '') =~ m{\b$commit=(\S*?/releases/$commit)/};

	plan skip_all => "release $commit is not built" unless $stage;
	return bless { commit => $commit, source => "$stage/source" }, $class;
}

sub commit { return $_[0]{commit}; }
sub path { return "$_[0]{source}/$_[1]"; }

# The release's own tests of its manual, relative to its top. They keep their numbers when
# they move.
sub manual_tests
{
	my ($self) = @_;
	my @files = sort glob "'$self->{source}'/test/t/*/{197,390}_*.pl";

	return map { substr $_, length "$self->{source}/" } @files;
}

1;
