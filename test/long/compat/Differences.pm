# Differences - compares the tests of a release that have failed with those in differences.list.
package Differences;

use strict;
use warnings;

use Exporter 'import';
use PostgreSQL::Test::Utils;
use Test::More;

our @EXPORT = qw(differences_are_listed);

# This is read early, since manual.pl sets the variable to the tests of a release.
my $TOP = "$ENV{PGQ_TEST_DIR}/..";
my $NAME = 'test/long/compat/differences.list';

sub read_list
{
	my @paragraphs = grep { /\S/ } split /\n\n+/, slurp_file("$TOP/$NAME") =~ s/^#.*\n//mgr;

	return map {
		/\A\n*Reason: \S.*\n(?:\t.*\n)*((?s:\S.+))/
		  or die "$NAME: a paragraph must give its reason, and have a difference:\n$_\n";
		split /\n/, $1;
	} @paragraphs;
}

# Takes "FILE: TEST" for each test that has failed. Exactly these must be listed.
sub differences_are_listed
{
	my %is_found = map { $_ => 1 } @_;
	my %is_listed = map { $_ => 1 } read_list();

	is(join("\n", grep { !$is_listed{$_} } sort keys %is_found), '',
		"all differences are in $NAME");
	is(join("\n", grep { !$is_found{$_} } sort keys %is_listed), '', 'none of them has gone');
}

1;
