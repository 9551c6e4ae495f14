#!/usr/bin/perl
#
# versions.pl SRC - does the code test only for versions after the last release?
#
# A rolling upgrade begins at the last release. So each catalog, peer and writing cluster has at
# least that version, and a test for it or for an earlier one guards a branch that nothing reaches.
# Only stored data can be older. old_versions.list has the files that deal with it, and src/upgrade
# is left out as a whole.
#
use strict;
use warnings;

use FindBin;
use lib $FindBin::Bin;
use Layers;

my $LIST = 'test/source/layers/old_versions.list';

# The constants of node/version.h, but for their definition; and a version in SQL that is given to
# a function such as require_version(), or is compared with the result of one.
my $IN_C = qr/(?<!#define )\bPGQ_V(\d+)_(\d+)\b/;
my $IN_SQL = qr/version\w*(?:\(|\(\)\s*[<>=]+)\s*'+(\d+)\.(\d+)'/;

read_layers(shift);

sub number { return 100 * $_[0] + $_[1]; }

my ($major, $minor) = (slurp('../test/releases') =~ /^\w+\t(\d+)\.(\d+)\b/gm)[ -2, -1 ];
my %allowed = slurp("../$LIST") =~ /^([^#\s]+)\t+(\d+)\t+\S/gm;
my @wrong;

defined $minor or die "test/releases names no release\n";
for my $file (grep { !m{^upgrade/} } below_src('*.{c,h,sql}'))
{
	my $code = $file =~ /\.sql$/ ? slurp($file) =~ s/^\s*?--.*//gmr : without_comments($file);
	my $expected = delete $allowed{$file} // 0;
	my @lines;

	while ($code =~ /(?|$IN_C|$IN_SQL)/g)
	{
		next if number($1, $2) > number($major, $minor);

		my $before = substr $code, 0, $-[0];

		push @lines, 1 + $before =~ tr/\n//;
		push @wrong, "$file:$lines[-1]: an old entry is told by entry_predates()"
		  if $expected > 0 && $before =~ /version_(?:at_least|require)\(\z/;
	}
	if (@lines > $expected)
	{
		push @wrong, map { "$file:$_: tests for version $major.$minor or an earlier one" } @lines;
	}
	elsif (@lines < $expected)
	{
		push @wrong, "$LIST allows $expected tests in $file, which has " . @lines;
	}
}
push @wrong, map { "$LIST names $_, which does not exist" } sort keys %allowed;
conclude('layers', @wrong);
