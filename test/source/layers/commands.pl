#!/usr/bin/perl
#
# commands.pl SRC - does each command of the log (rows/log_command.h) name a function that the extension creates?
#
use strict;
use warnings;

use File::Find;

my $src = shift or die "usage: commands.pl SRC\n";
my (@commands, %created);

find(sub {
	return unless /^\d+_.*\.sql$|\.c$/;
	open my $in, '<', $_ or die "$File::Find::name: $!\n";
	while (my $line = <$in>)
	{
		push @commands, $1 if $line =~ /(?:^\t\[LOG_\w+\]|\bLogCommandInfo \w+) = \{"(\w+)"/;
		$created{$1} = 1 if $line =~ /^CREATE FUNCTION quorum\.(\w+)/;
	}
}, $src);
@commands or die "found no table of commands\n";

my @missing = grep { !$created{$_} } @commands;
print "  the log's command $_ is no function of the extension\n" for @missing;
printf "commands: %d passed, %d failed\n", @missing ? (0, 1) : (1, 0);
exit(@missing ? 1 : 0);
