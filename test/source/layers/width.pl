#!/usr/bin/perl
#
# width.pl ROOT - new lines of C, SQL, Perl and shell stay within 100 columns.
#
# A line is new if it was added since the last release, committed or not. A tab is 4 columns.
# A line may be wider if no break would help, because one word of it is too long: a URL, say, or
# one of Perl's regular expressions. What follows __DATA__ is a list, and does not count.
#
use strict;
use warnings;

use List::Util qw(any first);
use Text::Tabs qw(expand);

chdir(shift // '') or die "usage: width.pl ROOT\n";

my $LIMIT = 100;
$Text::Tabs::tabstop = 4;

# A regular expression counts as one word, with its blanks.
my $BRACES = qr/(?<braces>\{(?:\\.|[^\\{}]|(?&braces))*\})/;
my $SLASHES = qr{/(?:\\.|[^\\/])*/};
my $PERL_WORD = qr/(?:\b(?:qr|m)(?:$SLASHES|$BRACES)|[=!]~ $SLASHES|\S)+/;

sub lines_of
{
	my ($path) = @_;

	open my $in, '<', $path or die "$path: $!\n";
	return map { chomp; utf8::decode($_); $_ } <$in>;
}

sub git
{
	open my $out, '-|', qw(git -c core.quotePath=off), @_ or die "git: $!\n";
	chomp(my @lines = <$out>);
	close $out or die "git @_ has failed\n";
	return @lines;
}

# The numbers of the new lines of each file. A file that git does not know yet has only new ones.
sub new_lines
{
	my ($release) = @_;
	my ($file, %numbers);

	for (git(qw(diff -M -l0 -U0 --inter-hunk-context=0 --no-color --no-ext-diff --relative),
			'--dst-prefix=new/', '--diff-filter=d', $release, '--'))
	{
		$file = $1 if m{^\+\+\+ new/(.*?)\t?$};
		push @{ $numbers{$file} }, $1 .. $1 + ($2 // 1) - 1 if /^@@ \S+ \+(\d+)(?:,(\d+))? @@/;
	}
	for my $added (grep { -f && -T } git(qw(ls-files --others --exclude-standard)))
	{
		$numbers{$added} = [ 1 .. (() = lines_of($added)) ];
	}
	return %numbers;
}

# A script without a suffix names its language in its first line.
sub language
{
	my ($file) = @_;

	return $1 if $file =~ /\.(c|h|sql|sh)$/;
	return 'perl' if $file =~ /\.p[lm]$/;
	return '' if $file =~ m{\.[^/]*$} || !-f $file;
	return ((lines_of($file))[0] // '') =~ /^#!.*\b(perl|bash|sh)\b/ ? $1 : '';
}

# Would a word be too wide even on a continuation line of its own?
sub has_long_word
{
	my ($line, $language) = @_;
	my ($indent) = $line =~ /^(\s*)/;
	my $word = $language eq 'perl' ? $PERL_WORD : qr/\S+/;
	my @words;

	push @words, $& while $line =~ /$word/g;
	return any { length expand("$indent\t$_") > $LIMIT } @words;
}

my ($release) = map { /^(\w+)\t.*\trolling$/ } lines_of('test/releases')
  or die "test/releases marks no commit as rolling\n";

if (system("git cat-file -e $release^{commit} 2>/dev/null") != 0)
{
	print "  width.pl: skipped, since git does not have commit $release here\n";
	print "width: 0 passed, 0 failed\n";
	exit 0;
}

my %numbers = new_lines($release);
my @wrong;

# The scripts of a release are frozen.
for my $file (grep { !m{^src/upgrade/released/} } sort keys %numbers)
{
	my $language = language($file) or next;
	my @lines = lines_of($file);
	my $end = (first { $lines[$_] eq '__DATA__' } keys @lines) // @lines;

	for my $number (grep { $_ <= $end } @{ $numbers{$file} })
	{
		my $line = $lines[ $number - 1 ];
		my $width = length expand($line);

		push @wrong, "$file:$number: has $width columns, but the limit is $LIMIT"
		  if $width > $LIMIT && !has_long_word($line, $language);
	}
}

print "  $_\n" for @wrong;
printf "width: %d passed, %d failed\n", @wrong ? (0, 1) : (1, 0);
exit(@wrong ? 1 : 0);
