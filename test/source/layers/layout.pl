#!/usr/bin/perl
#
# layout.pl SRC - what pgindent would not leave as it is, and how files begin.
#
# Not pgindent itself, which is not at hand everywhere: only what is certain. The
# types that it has to know are in typedefs.list (layout.pl SRC --typedefs writes it).
#
use strict;
use warnings;

my $src = shift or die "usage: layout.pl SRC [--typedefs]\n";
my $list = ($0 =~ s{[^/]*$}{}r) . 'typedefs.list';
my (%types, @wrong);

foreach my $file (glob "$src/{,*/,*/*/,*/*/*/}*.[ch]")
{
	open my $in, '<', $file or die "$file: $!\n";
	my @lines = <$in>;
	close $in;
	my $name = $file =~ s{.*/}{}r;
	my $text = join '', @lines;

	$types{$1} = 1 while $text =~ /^typedef [^;{]*\{.*?^\}\s*(\w+);/gms;
	$types{$1} = 1 while $text =~ /^typedef [^;{(]*?(\w+);/gm;
	$types{$1} = 1 while $text =~ /^typedef [^;{]*\(\*(\w+)\)/gm;

	push @wrong, "$file: does not begin with a box that has its name and purpose"
	  unless $text =~ m{\A/\*-+\n \*\n \* \Q$name\E\n \*\t\t\S};
	push @wrong, "$file: has " . @lines . " lines; 1,000 are enough for one subject" if @lines > 1000;
	for my $i (0 .. $#lines)
	{
		my $at = "$file:" . ($i + 1);

		push @wrong, "$at: blanks at the end" if $lines[$i] =~ /[ \t]\n\z/;
		push @wrong, "$at: blanks where a tab belongs" if $lines[$i] =~ /^\t* {4}/ && $lines[$i] !~ /^\s*\*/;
		push @wrong, "$at: // comment" if $lines[$i] =~ m{^\s*//};
	}
}
if (@ARGV)
{
	open my $out, '>', $list or die "$list: $!\n";
	print $out map { "$_\n" } sort { lc $a cmp lc $b || $a cmp $b } keys %types;
	exit 0;
}
my %numbered;
foreach my $test (glob "$src/../test/t/*.pl $src/../test/t/*/*.pl")
{
	push @wrong, "$test: its number is already used" if $test =~ m{/(\d+)_[^/]*$} && $numbered{$1}++;
}

# Debian builds a package for each major in its list, so that list must end where compat.h does.
my ($compat, $pgversions) = map { local (@ARGV, $/) = $_; scalar <> } "$src/compat.h", "$src/../debian/pgversions";
my ($oldest, $refused) = map { $compat =~ /^#if PG_VERSION_NUM $_ (\d\d)\d{4}\b.*\n#error/m } '<', '>=';
my $majors = join ' ', $oldest .. $refused - 1;
push @wrong, "debian/pgversions: must list $majors" if join(' ', $pgversions =~ /^([^#\s].*)/gm) ne $majors;

open my $in, '<', $list or die "$list: $!\n";
my %listed = map { chomp; ($_ => 1) } <$in>;
my @missing = grep { !$listed{$_} } sort keys %types;
push @wrong, "$list: lacks @missing; run perl test/source/layers/layout.pl src --typedefs"
  if @missing;

print map { "  $_\n" } @wrong;
printf "layout: %d passed, %d failed\n", @wrong ? (0, 1) : (1, 0);
exit(@wrong ? 1 : 0);
