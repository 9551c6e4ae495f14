#!/usr/bin/perl
#
# manual.pl ROOT - what the documentation refers to exists: pages, headings, files
# of the source tree, objects of schema quorum, and messages.
#
use strict;
use warnings;

use File::Basename;
use File::Find;

chdir(shift // '') or die "usage: manual.pl ROOT\n";
my @files = grep { -f } glob '*';
find({ no_chdir => 1, wanted => sub {
	push @files, $_ if -f && -T && !m{^src/upgrade/released/|\.[od]$};
} }, qw(contrib doc sql src test));
my @pages = grep { /\.md$/ } @files;
my @manual = ('README.md', grep { m{^doc/} } @pages);
my @guides = (@manual, grep { m{^(?:src|test)/} } @pages);	# the manual leaves details to these
my ($passed, $failed) = (0, 0);

sub slurp
{
	my ($path) = @_;

	open my $file, '<', $path or die "$path: $!\n";
	return do { local $/; <$file> };
}

sub check
{
	my ($what, @problems) = @_;

	print "  $_: $what\n" for @problems;
	@problems ? $failed++ : $passed++;
}

sub prose { return slurp($_[0]) =~ s/^```.*?^```//msgr; }

# As GitHub makes them of the headings.
sub anchors
{
	return map { lc =~ s/[^\w -]//gr =~ tr/ /-/r } prose($_[0]) =~ /^#+ (.*)/mg;
}

sub leads_somewhere
{
	my ($page, $link) = @_;
	my ($path, $anchor) = split /#/, $link;

	$path = length $path ? dirname($page) . "/$path" : $page;
	return -e $path && (!defined $anchor || grep { $_ eq $anchor } anchors($path));
}

# "FILE: MATCH" for each match of the pattern, in these files, that is not good.
sub bad_matches
{
	my ($pattern, $is_good, @in) = @_;

	return map {
		my $file = $_;
		map { "$file: $_" } grep { !$is_good->($file, $_) } slurp($file) =~ /$pattern/g;
	} @in;
}

# With adjacent C strings joined, and quotes as a user sees them.
my $source = join "\n", map { slurp($_) =~ s/"\s*\n\s*"//gr =~ s/\\"/"/gr =~ s/\b''\b/'/gr } grep { m{^src/.*\.(c|h|sql)$} } @files;

# Three dots stand for a conversion such as %s.
sub is_message
{
	my ($quoted) = @_;
	my $pattern = join '%\w+', map { quotemeta } split /\.\.\./, $quoted, -1;

	return $source =~ /["']$pattern/;
}

my $index = slurp('doc/README.md');
my @messages = map { /`([^`]+)`/g } slurp('doc/operating/troubleshooting.md') =~ s/.*^## By message//msr =~ /^\| (`.*?) \|/mg;
die "doc/operating/troubleshooting.md quotes no messages\n" unless @messages;

check('broken link', bad_matches(qr/\]\((?!https?:)([^)\s]+)\)/, \&leads_somewhere, @pages));
check('no such page', bad_matches(qr{(?<![\w/.])(doc/[\w/-]+\.md)}, sub { -e $_[1] },
	# it names the pages of earlier releases
	grep { $_ ne 'test/long/compat/differences.list' } @files));
check('no such file', bad_matches(qr{`((?:src|test)/[\w/.-]+)`}, sub { -e $_[1] }, @guides),
	bad_matches(qr{`(\w+/[\w/]+\.[ch])`}, sub { -e $_[1] || -e "src/$_[1]" }, 'doc/internals/formats.md'));
check('not in doc/README.md', grep { m{^doc/(.*)} && $1 ne 'README.md' && index($index, "]($1)") < 0 } @manual);
check('no such object or setting', bad_matches(qr/\b(quorum\.\w++)(?![*\/])/,
	sub { $_[1] eq 'quorum.conf' || $source =~ /\Q$_[1]\E\b/ }, @guides));
# A terminal hands psql a pasted block as one line.
check('a command of psql that lines follow must end with \\\\', bad_matches(qr/(\\(?:gset|gexec|i )[^\\`\n]*)\n(?!```)/, sub { 0 }, @manual));
check('no such message in the source', grep { !is_message($_) } @messages);

print "manual: $passed passed, $failed failed\n";
exit($failed ? 1 : 0);
