#!/usr/bin/perl
#
# report.pl SRC - lines, comment lines, functions and assertions of each folder.
# report.pl SRC FOLDER... - do these folders have two assertions a function, on average?
#
use strict;
use warnings;
use List::Util qw(sum);

my $src = shift or die "usage: report.pl SRC [FOLDER...]\n";
my @columns = qw(lines comments functions assertions);
my %sum;

foreach my $file (glob "$src/{,*/,*/*/,*/*/*/}*.[ch]")
{
	open my $in, '<', $file or die "$file: $!\n";
	my $text = do { local $/; <$in> };

	foreach my $row ($file =~ m{^\Q$src\E/((?:features/)?\w+)/} ? "$1" : '.', '(all)')
	{
		$sum{$row}{lines} += $text =~ tr/\n//;
		$sum{$row}{comments} += 1 + tr/\n// for $text =~ m{/\*.*?\*/}gs;
		$sum{$row}{functions} += () = $text =~ /\)\n\{/g;
		$sum{$row}{assertions} += () = $text =~ /^\t+\w*assert(?:_slow)?\(/gim;
	}
}
if (@ARGV)
{
	my $functions = sum map { $sum{$_}{functions} } @ARGV;
	my $assertions = sum map { $sum{$_}{assertions} } @ARGV;
	my $failed = $assertions < 2 * $functions ? 1 : 0;

	print "  @ARGV: only $assertions assertions in $functions functions\n" if $failed;
	printf "assertions: %d passed, %d failed\n", 1 - $failed, $failed;
	exit $failed;
}
my $format = "%-22s" . " %10s" x @columns . "\n";
printf $format, '', @columns;
printf $format, $_, @{ $sum{$_} }{@columns} for sort keys %sum;
