#!/usr/bin/perl
#
# words.pl ROOT - no word that a glossary has retired, in code or documentation.
#
# The glossaries are doc/internals/glossary.md and src/glossary.md. The words in code type in the
# last column of their tables are retired everywhere. The phrases that the last section of the
# latter lists are retired only in the manual and the READMEs of test, since older source files keep
# them. No term may have two entries.
#
use strict;
use warnings;

chdir(shift // '') or die "usage: words.pl ROOT\n";

sub slurp
{
	my ($path) = @_;

	open my $in, '<', $path or die "$path: $!\n";
	return do { local $/; <$in> };
}

my $glossary = slurp('doc/internals/glossary.md') . "\n" . slurp('src/glossary.md');
my @retired = map { /`([\w ]+)`/g } $glossary =~ /\|([^|\n]*)\|$/mg;
my @ambiguous = map { /`([\w ']+)`/g }
  $glossary =~ /rejects these phrases in the manual:(.*?)\n\n/s;
die "the glossaries list no words to reject\n" unless @retired && @ambiguous;

my @manual = grep { !/glossary/ } glob 'README.md doc/*.md doc/*/*.md';
my @source = grep { !/old.names|glossary/ } glob 'src/{,*/,*/*/,*/*/*/}{*.c,*.h,*.md,[0-9]*.sql}';
my @tests = glob 'test/{,*/,*/*/}README.md';
my $failed = 0;
my %entries;

sub reject
{
	my ($words, @files) = @_;
	my $pattern = join '|', @$words;

	foreach my $file (@files)
	{
		# A phrase may continue on the next line, also within a comment.
		my $text = slurp($file) =~ s/\s*\n[\s*]*/ /gr;

		next unless "$file $text" =~ /(?<![a-z])($pattern)s?(?![a-z])/i;
		print "  $file: \"$1\"; see doc/internals/glossary.md and src/glossary.md\n";
		$failed = 1;
	}
}

$entries{$_}++ for map { /^\| (.*?) \|/mg } $glossary =~ /^\| term \|.*?\n\| -.*?\n(.*?\n)\n/msg;
for (grep { $entries{$_} > 1 } sort keys %entries)
{
	print "  the glossaries have two entries for \"$_\"\n";
	$failed = 1;
}

# The generated pages repeat released names and descriptions, which stay.
@manual = grep { slurp($_) !~ /\A<!-- Generated/ } @manual;
reject(\@retired, @manual, @source, @tests);
reject(\@ambiguous, @manual, @tests);
printf "words: %d passed, %d failed\n", 1 - $failed, $failed;
exit($failed ? 1 : 0);
