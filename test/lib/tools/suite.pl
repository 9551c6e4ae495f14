#!/usr/bin/perl
#
# suite.pl SUITE - print the TAP files of a suite, one a line.
#
#	check		the files of test/check.list (make check)
#	long		the files of test/long.list (make check-long)
#	world		every file in test/t (make check-world)
#	ci NUMBER PART	one of the four parts, 0 to 3, that .ci/run adds to make check and
#					check-releases
#
# The suite ci has only a tenth of the files that long.list marks "rotates". NUMBER, which .ci/run
# takes from the commit, chooses the tenth, and the order of the parts.
# In every suite the files of long.list come first, because a long file that started last would run
# alone while the other cores are idle.
#
use strict;
use warnings;

use File::Find;
use FindBin;

my $TURNS = 10;
my $PARTS = 4;
my ($suite, $number, $part) = @ARGV;

chdir "$FindBin::Bin/../../.." or die "$FindBin::Bin: $!\n";

# The lines of a list, each as a file and the word behind it.
sub read_list
{
	my ($list) = @_;

	open my $in, '<', "test/$list" or die "test/$list: $!\n";
	return map { [ /^(\S+)\s*(\S*)/ ] } grep { /^[^#\s]/ } <$in>;
}

my @long = read_list('long.list');
my @rotating = map { $_->[0] } grep { $_->[1] eq 'rotates' } @long;
my %is_long = map { $_->[0] => 1 } @long;
my %in_check = map { $_->[0] => 1 } read_list('check.list');
my %in_releases = map { $_->[0] => 1 } grep { $_->[1] eq 'releases' } @long;
my %turn_of = map { $rotating[$_] => $_ % $TURNS } 0 .. $#rotating;
my @short;

find({ no_chdir => 1, wanted => sub { push @short, $_ if /\.pl$/ && !$is_long{$_} } }, 'test/t');

my %belongs = (
	check => sub { $in_check{$_} },
	long => sub { $is_long{$_} },
	world => sub { 1 },
	ci => sub { !$in_check{$_} && !$in_releases{$_}
		  && (!exists $turn_of{$_} || $turn_of{$_} == $number % $TURNS) });

die "usage: suite.pl check|long|world|ci NUMBER PART\n"
  unless $belongs{ $suite // '' } && ($suite ne 'ci' || "@ARGV" =~ /^ci \d+ \d$/);
my @files = grep { $belongs{$suite}->() } (map { $_->[0] } @long), sort @short;

@files = @files[ grep { ($_ + int($number / $TURNS)) % $PARTS == $part } 0 .. $#files ]
  if $suite eq 'ci';
print "$_\n" for @files;
