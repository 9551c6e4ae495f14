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
my $VARIES = "+ (varies)\n";

# The difference as the list has it, after the commits.
sub as_text
{
	my ($difference) = @_;
	my @lines = ("$difference->{file}: $difference->{statement}",
		(map { "- $_" } @{ $difference->{was} }), (map { "+ $_" } @{ $difference->{now} }));

	return join '', map { s/\s+$//r . "\n" } @lines;
}

# The listed differences: { commit, file, text }.
sub read_list
{
	my %is_release = map { $_ => 1 } slurp_file("$TOP/test/releases") =~ /^(\w+)/mg;
	my @listed;

	for my $paragraph (split /\n\n+/, slurp_file("$TOP/$NAME") =~ s/^#.*\n//mgr)
	{
		next unless $paragraph =~ /\S/;
		my ($entries) = "$paragraph\n" =~ /\A\n*Corrects: \S.*\n(?:\t.*\n)*((?s:.+))/
		  or die "$NAME: a paragraph must say what it corrects, and have a difference:\n$paragraph\n";

		for my $entry (split /^(?![-+\n])/m, $entries)
		{
			my ($commits, $text, $file) = $entry =~ /\A([0-9a-f,]+) ((\S+): .*\n(?:[-+].*\n)+)\n*\z/
			  or die "$NAME: this is no difference:\n$entry";

			for my $commit (split /,/, $commits)
			{
				$is_release{$commit} or die "$NAME: $commit is not in test/releases";
				push @listed, { commit => $commit, file => $file, text => $text };
			}
		}
	}
	return @listed;
}

# Does the listed difference cover the one that was found?
sub covers
{
	my ($listed, $found) = @_;
	my ($statement) = $listed =~ /\A(.*\n)\Q$VARIES\E\z/ or return $listed eq $found;

	return $found =~ /\A\Q$statement\E/ && $found !~ /^\+ (?:ERROR|FATAL|the output has ended)/m;
}

# One test for each file that has run: its differences are exactly the listed ones. The pattern
# matches all files that the caller is responsible for, so that no entry can name a file in vain.
sub differences_are_listed
{
	my ($release, $pattern, $files, @found) = @_;
	my $commit = $release->commit;
	my @listed = grep { $_->{commit} eq $commit && $_->{file} =~ $pattern } read_list();

	@$files or die "release $commit has no file like $pattern";
	for my $file (uniq(@$files, map { $_->{file} } @listed))
	{
		my @unseen = map { $_->{text} } grep { $_->{file} eq $file } @listed;
		my @unlisted;

		for my $text (map { as_text($_) } grep { $_->{file} eq $file } @found)
		{
			my $at = first { covers($unseen[$_], $text) } 0 .. $#unseen;

			defined $at ? splice(@unseen, $at, 1) : push(@unlisted, $text);
		}
		# A result that varies can be the old one by chance.
		my @gone = grep { !/^\Q$VARIES\E\z/m } @unseen;

		ok(!@unlisted && !@gone, "$file of release $commit");
		diag("These differences are not in $NAME:\n", map { "$commit $_" } @unlisted) if @unlisted;
		diag("These differences are in $NAME, but have gone:\n", map { "$commit $_" } @gone) if @gone;
	}
}

1;
