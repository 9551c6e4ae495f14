#!/usr/bin/perl
#
# length.pl ROOT [--report] - the manual stays short, and describes today's version.
#
# Words are counted as by "wc -w". A page belongs to the part of doc/README.md that lists it.
# To get below a limit, remove what is said twice, and move what users cannot act on to the README
# of its folder in src.
#
use strict;
use warnings;

use List::Util qw(sum0);

my ($root, $report) = @ARGV;
chdir($root // '') or die "usage: length.pl ROOT [--report]\n";

my $MANUAL_LIMIT = 92_000;

# All that a new user has to read for a safe cluster, also on a server that is in use.
my @WAY_IN = qw(README.md doc/operating/installation.md);
my $WAY_IN_LIMIT = 3_000;

# A part may be a fifth longer than its budget, as long as the others make up for it.
my %BUDGET = (
	'Start' => 7_000,
	'Run a cluster' => 14_500,
	'Recover' => 9_000,
	'Write applications' => 16_500,
	'Reference of names' => 16_000,
	'Reference of behavior' => 12_000,
	'Internals' => 17_000);

sub slurp
{
	my ($path) = @_;

	open my $file, '<', $path or die "$path: $!\n";
	return do { local $/; <$file> };
}

sub words { return sum0 map { scalar(() = slurp($_) =~ /\S+/ag) } @_; }

my @pages = glob 'doc/*.md doc/*/*.md';
my %index = slurp('doc/README.md') =~ /^## ([^\n]*)\n(.*?)(?=^## |\z)/msg;
my @wrong;

sub limit
{
	my ($what, $limit, @files) = @_;
	my $words = words(@files);

	printf "%-22s %6d of %6d words\n", $what, $words, $limit if $report;
	push @wrong, "$what: $words words, but the limit is $limit" if $words > $limit;
}

for my $part (sort keys %BUDGET)
{
	my $table = $index{$part} // die "doc/README.md has no part \"$part\"\n";
	my @files = map { "doc/$_" } $table =~ m{^\| \[[^]]*\]\(([\w/-]+\.md)\)}mg;

	limit($part, $BUDGET{$part} * 6 / 5, @files, $part eq 'Start' ? 'doc/README.md' : ());
}
limit('the manual', $MANUAL_LIMIT, @pages);
limit('the way in', $WAY_IN_LIMIT, @WAY_IN);

# Only the changelog and the upgrade page name a release.
# Other numbers, as in "TLS 1.3", do not count.
my $releases = join '|', map { quotemeta } slurp('test/releases') =~ /^\w+\t(\d+\.\d+)\b/gm;
my $word = qr/\b(?:[Vv]ersion(?: is(?: still)?)?|pg_quorum|before|since)/;
my $named = qr/$word (?:$releases)(?![.\d]*\d)|the first release/;

for my $page ('README.md', grep { $_ ne 'doc/operating/upgrade.md' } @pages)
{
	push @wrong, "$page names an earlier version: \"$_\"" for slurp($page) =~ /($named)/g;
}

print "  $_\n" for @wrong;
printf "length: %d passed, %d failed\n", @wrong ? (0, 1) : (1, 0);
exit(@wrong ? 1 : 0);
