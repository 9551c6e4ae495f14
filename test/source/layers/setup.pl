#!/usr/bin/perl
#
# setup.pl TEST - do the TAP tests set up their clusters as users do?
#
# Users call add_database(), let schema statements replicate, and leave the settings alone. A test
# may depart from that where it is its subject, and then names each departure, with the reason:
#
#	# Set-up: no add_database(), since add_table() is the subject.
#	# Set-up: replicate_ddl = off, to make the members differ.
#	# Set-up: quorum.max_log_size, so that the log is cut.
#
use strict;
use warnings;

chdir(shift // '') or die "usage: setup.pl TEST\n";
my @files = glob 't/*.pl t/*/*.pl';
my $failed = 0;

# The words that the "Set-up:" lines of a file with this code have to hold.
sub departures
{
	my ($code) = @_;
	my %found;

	$found{add_database} = 1 if $code =~ /\badd_database\s*=>\s*0/;
	$found{add_database} = 1 if $code =~ /\bcreate_cluster\(/ && $code !~ /->(?:found|ready_made)\b|\badd_database\(/;
	$found{replicate_ddl} = 1 if $code =~ /->only_on\b|replicate_ddl\s*(?:=|TO)\s*'?off/i;
	foreach my $conf ($code =~ /(?:\bconf\s*=>|\$\w*conf\s*\.?=)(.*?);$/gims)
	{
		$found{$_} = 1 for $conf =~ /(?:^\s*|["'(]|\\n)([a-z][\w.]*) ?= ?[^>~\s]/gm;
	}
	return grep { !/^log_/ } sort keys %found;
}

foreach my $file (@files)
{
	open my $in, '<', $file or die "$file: $!\n";
	my $text = do { local $/; <$in> };
	my $declared = join "\n", $text =~ /^# Set-up: (.*, .*)$/gm;
	my @missing = grep { $declared !~ /\b\Q$_\E\b/ } departures($text =~ s/^\s*#.*$//gmr);

	print "  test/$file: no line \"# Set-up: $_, REASON\"\n" for @missing;
	$failed = 1 if @missing;
}
printf "set-up: %d passed, %d failed\n", 1 - $failed, $failed;
exit($failed ? 1 : 0);
