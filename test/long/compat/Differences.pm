# Differences - compares the differences that a test has found with those in differences.list.
#
# A difference is { file, statement, was, now }, where was and now are lists of lines.
package Differences;

use strict;
use warnings;

use Exporter 'import';
use List::Util qw(first uniq);
use PostgreSQL::Test::Utils;
use Test::More;

our @EXPORT = qw(differences_are_listed);

# This is read early, since manual.pl sets the variable to the tests of a release.
my $TOP = "$ENV{PGQ_TEST_DIR}/..";
my $NAME = 'test/long/compat/differences.list';

# The difference as the list has it.
sub as_text
{
	my ($difference) = @_;
	my @lines = ("$difference->{file}: $difference->{statement}",
		(map { "- $_" } @{ $difference->{was} }), (map { "+ $_" } @{ $difference->{now} }));

	return join '', map { s/\s+$//r . "\n" } @lines;
}

# The listed differences: { file, text }.
sub read_list
{
	my @listed;

	for my $paragraph (split /\n\n+/, slurp_file("$TOP/$NAME") =~ s/^#.*\n//mgr)
	{
		next unless $paragraph =~ /\S/;
		my ($entries) = "$paragraph\n" =~ /\A\n*Reason: \S.*\n(?:\t.*\n)*((?s:.+))/
		  or die "$NAME: a paragraph must give its reason, and have a difference:\n$paragraph\n";

		for my $entry (split /^(?![-+\n])/m, $entries)
		{
			my ($text, $file) = $entry =~ /\A((\S+): .*\n(?:[-+].*\n)+)\n*\z/
			  or die "$NAME: this is no difference:\n$entry";

			push @listed, { file => $file, text => $text };
		}
	}
	return @listed;
}

# One test for each file that has run or is listed: its differences are exactly the listed ones.
sub differences_are_listed
{
	my ($release, $files, @found) = @_;
	my $commit = $release->commit;
	my @listed = read_list();

	@$files or die "release $commit has no test of its manual";
	for my $file (uniq(@$files, map { $_->{file} } @listed))
	{
		my @unseen = map { $_->{text} } grep { $_->{file} eq $file } @listed;
		my @unlisted;

		for my $text (map { as_text($_) } grep { $_->{file} eq $file } @found)
		{
			my $at = first { $unseen[$_] eq $text } 0 .. $#unseen;

			defined $at ? splice(@unseen, $at, 1) : push(@unlisted, $text);
		}

		ok(!@unlisted && !@unseen, "$file of release $commit");
		diag("These differences are not in $NAME:\n", @unlisted) if @unlisted;
		diag("These differences are in $NAME, but have gone:\n", @unseen) if @unseen;
	}
}

1;
