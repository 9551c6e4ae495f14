# Tap - runs a release's test that prints TAP, and returns the names of its failed tests.
package Tap;

use strict;
use warnings;

use IPC::Run;
use TAP::Parser;

# A run that breaks off counts as a failed test too. The whole output goes to our log.
sub failures
{
	my ($file, @command) = @_;
	my @failed;

	IPC::Run::run(\@command, '<', \undef, '>&', \my $output, IPC::Run::timeout(900));
	print "The output of $file:\n$output";
	my $parser = TAP::Parser->new({ tap => $output || "\n" });

	while (my $line = $parser->next)
	{
		push @failed, $line->description =~ s/^- //r if $line->is_test && !$line->is_ok;
	}
	push @failed, 'the run has broken off' unless $parser->tests_run && $parser->is_good_plan;
	return @failed;
}

1;
