#!/usr/bin/perl
#
# report.pl SRC - lines, comment lines, functions and assertions of each folder.
#
use strict;
use warnings;

my $src = shift or die "usage: report.pl SRC\n";
my @columns = qw(lines comments functions assertions);
my %sum;

foreach my $file (glob "$src/*.[ch] $src/*/*.[ch]")
{
	open my $in, '<', $file or die "$file: $!\n";
	my $text = do { local $/; <$in> };

	foreach my $row ($file =~ m{^\Q$src\E/(\w+)/} ? "$1" : '.', '(all)')
	{
		$sum{$row}{lines} += $text =~ tr/\n//;
		$sum{$row}{comments} += 1 + tr/\n// for $text =~ m{/\*.*?\*/}gs;
		$sum{$row}{functions} += () = $text =~ /\)\n\{/g;
		$sum{$row}{assertions} += () = $text =~ /^\t+\w*assert(?:_slow)?\(/gim;
	}
}
my $format = "%-12s" . " %10s" x @columns . "\n";
printf $format, '', @columns;
printf $format, $_, @{ $sum{$_} }{@columns} for sort keys %sum;
