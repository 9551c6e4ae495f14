# Tap - runs a release's test that prints TAP, and returns its failures as differences.
package Tap;

use strict;
use warnings;

use IPC::Run;
use TAP::Parser;

# A failed test is a difference, with the diagnostics as its result. So is a run that breaks off.
sub differences
{
	my ($file, @command) = @_;
	my (@found, $failure);

	IPC::Run::run(\@command, '<', \undef, '>&', \my $output, IPC::Run::timeout(900));
	print "The output of $file:\n$output";
	my $parser = TAP::Parser->new({ tap => $output || "\n" });

	while (my $line = $parser->next)
	{
		undef $failure if $line->is_test || $line->is_plan;
		if ($line->is_test && !$line->is_ok)
		{
			push @found, $failure = { file => $file, statement => $line->description =~ s/^- //r, was => ['ok'], now => ['not ok'] };
		}
		elsif ($failure && $line->is_comment && $line->comment !~ /^(?:Failed test|at \S+ line \d+|Looks like|$)/)
		{
			push @{ $failure->{now} }, $line->comment;
		}
	}
	push @found, { file => $file, statement => 'the end', was => ['all tests run'], now => [ grep { defined } (split /\n/, $output)[ -3 .. -1 ], 'broken off' ] }
	  unless $parser->tests_run && $parser->is_good_plan;
	return @found;
}

1;
