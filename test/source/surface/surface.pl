#!/usr/bin/perl
#
# surface.pl ROOT ERRCODES [--append] - compare the public surface with public.list.
#
# Standard input has the rows of catalog.sql; the rest is read from the source tree
# ROOT. ERRCODES is PostgreSQL's errcodes.txt. With --append, what is public and not
# listed is added to the list. Nothing is ever removed from it.
# Prints TAP; test/lib/tools/run.sh runs it as layer "surface".
use strict;
use warnings;

use File::Basename;

my ($root, $errcodes, $append) = @ARGV;
die "usage: surface.pl ROOT ERRCODES [--append]\n" unless $errcodes && ($append // '--append') eq '--append';
my $list = dirname($0) . '/public.list';

# What this build has. True: it must be listed.
my %has;

sub slurp
{
	return join '', map {
		open my $file, '<', $_ or die "$_: $!\n";
		local $/;
		scalar <$file>;
	} @_;
}

sub source { return slurp(glob join ' ', map { "'$root'/$_" } @_); }
sub public { $has{$_} = 1 for @_; }

sub read_catalog
{
	while (<STDIN>)
	{
		/^(.*)\|([tf])$/ or die "not a row of catalog.sql: $_";
		$has{$1} ||= $2 eq 't';
	}
}

# Those that are raised, not those that are only caught.
sub read_sqlstates
{
	my ($c, $sql) = (source('src/{,*/,*/*/,*/*/*/}*.[ch]'), source('{src/*,src/*/*,src/*/*/*}/[0-9]*.sql'));
	my %code;

	for (split /\n/, slurp($errcodes))
	{
		my ($state, $macro, $condition) = /^(\w{5})\s+[EWS]\s+(\w+)\s*(\w*)/ or next;

		$code{$macro} = $code{$condition} = $code{$state} = $state;
	}
	$code{$1} = $2 =~ tr/', //dr while $c =~ /#define\s+(ERRCODE_\w+)\s+MAKE_SQLSTATE\(([^)]*)\)/g;
	$c =~ s/(?:[=!]=|case|#define)\s+ERRCODE_\w+//g;
	public map { "sqlstate $_" } grep { defined } @code{ $c =~ /\b(ERRCODE_\w+)/g };

	# PL/pgSQL takes a condition's name or any code.
	my $raise = qr/RAISE\s+(?:(?:EXCEPTION|WARNING|NOTICE)\s+)?/;
	public map { "sqlstate $_" } grep { defined } @code{ $sql =~ /\b$raise(\w+)/g };
	public map { 'sqlstate ' . ($code{$_} // $_) } $sql =~ /\b(?:${raise}SQLSTATE|ERRCODE\s*:?=)\s*'(\w+)'/g;
}

sub read_http
{
	my $sql = source('{src/*,src/*/*,src/*/*/*}/[0-9]*.sql');

	public map { "route $_" } $sql =~ m{\bpath = '(/[\w/]*)'}g,
	  source('src/features/monitor/http_server.c') =~ m{"(/[\w/-]*)"}g;
	while ($sql =~ /SELECT '(\w+)', '(gauge|counter|histogram|summary)', (?:NULL|'(?:[^']|'')*'),\s+(?:'([^']*)'|(label)\b)?/g)
	{
		public "metric pg_quorum_$1 $2" . ($3 ? " {$3}" : $4 ? ' {member}' : '');
	}
}

# A subcommand is one that --help shows and that a case of the script takes.
sub read_command
{
	return unless -e "$root/src/pg_quorum.sh";
	my %is_case = map { $_ => 1 } map { split /\s*\|\s*/ } source('src/pg_quorum.sh') =~ /^\s+([-\w]+(?:\s*\|\s*[-\w\\?]+)*)\)/mg;

	public map { "subcommand $_" } grep { $is_case{$_} } qx(bash '$root/src/pg_quorum.sh' --help) =~ /^  (\w[-\w]*)/mg;
	public map { "flag $_" =~ tr/\\//dr } grep { /^-/ } keys %is_case;
}

sub read_make_targets
{
	my $makefile = (source('Makefile') . source('test/Makefile')) =~ s/\\\n/ /gr;
	my %has_rule = map { $_ => 1 } map { split ' ' } $makefile =~ /^([-\w ]+):(?!=)/mg;

	public map { "make $_" } grep { $has_rule{$_} } map { split ' ' } $makefile =~ /^OWN_SETUP \+?= (.*)/mg;
}

# A setting's range may grow.
sub is_there
{
	my ($line) = @_;
	my ($setting, $min, $max) = $line =~ /^(setting \S+) from (\S+) to (\S+)$/;

	return exists $has{$line} || $setting && grep { /^\Q$setting\E from (\S+) to (\S+)$/ && $1 <= $min && $2 >= $max } keys %has;
}

read_catalog();
read_sqlstates();
read_http();
read_command();
read_make_targets();

my %listed = map { $_ => 1 } grep { !/^(#|$)/ } split /\n/, slurp($list);
my @gone = grep { !is_there($_) } sort keys %listed;
my @unlisted = grep { $has{$_} && !$listed{$_} } sort keys %has;

if ($append)
{
	open my $file, '>>', $list or die "$list: $!\n";
	print $file map { "$_\n" } @unlisted;
	close $file or die "$list: $!\n";
	print STDERR map { "appended: $_\n" } splice @unlisted;
}
print STDERR "Programs rely on these, which have vanished or changed; bring them back (see "
	  . "CONTRIBUTING.md):\n", map { "  $_\n" } @gone
  if @gone;
print STDERR "These are public and not listed; \"test/lib/tools/run.sh surface --append\" lists "
	  . "them, as a promise:\n", map { "  $_\n" } @unlisted
  if @unlisted;

print @gone ? 'not ' : '', "ok 1 - all that is listed is there\n";
print @unlisted ? 'not ' : '', "ok 2 - all that is public is listed\n";
