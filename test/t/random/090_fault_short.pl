# Histories of clients on all nodes while servers are killed, stopped and cut
# off, judged by the checkers of test/long/fault: some seconds of each workload. With an odd
# seed, and in a last run that leaves one member idle, any load counts as heavy. One run has one writer.
#
#	FAULT_WORKLOADS, FAULT_FAULTS	names, separated by commas
#	FAULT_SECONDS, PGQ_SEED			of one run
#	FAULT_NODES, FAULT_CLIENTS, FAULT_LEVELS, FAULT_CONF
#	FAULT_WITNESS					the last member is a witness
#	FAULT_WRITERS					one: the workloads of test/long/fault/client have one writer
#	FAULT_LIE						reads are eventual, whatever they are called: must fail
#	DEFAULTS						tables or peers: no settings (Defaults.pm), and so none of the
#									last runs
#	FAULT_RUNS						how often, with seeds that follow
# (make check-fault; test/long/fault/README.md)
use strict;
use warnings;

use Defaults;
use FaultRun;
use Test::More;

my @faults = split /,/, $ENV{FAULT_FAULTS} || 'all';
my $seconds = $ENV{FAULT_SECONDS} || 6;
my $seed = $ENV{PGQ_SEED} // int(rand(2**31));
my $one_writer = ($ENV{FAULT_WRITERS} // '') eq 'one';
my $defaults = Defaults::way();
my $f = FaultRun->new(nodes => $ENV{FAULT_NODES} || 3, conf => $ENV{FAULT_CONF},
	witness => $ENV{FAULT_WITNESS},
	defaults => $defaults);
my @workloads = $ENV{FAULT_WORKLOADS} ? split /,/, $ENV{FAULT_WORKLOADS} : $f->workloads;

for my $i (1 .. $ENV{FAULT_RUNS} || 1)
{
	for my $workload (@workloads)
	{
		$f->{cluster}->always_busy($seed % 2 ? 'on' : 'off') if !$defaults;
		my $good = $f->run_script(workload => $workload, faults => \@faults, seconds => $seconds, seed => $seed);
		$seed++, next if $good;
		last if defined $good;
		$f->run(workload => $workload, faults => \@faults, seconds => $seconds, seed => $seed++, lie => $ENV{FAULT_LIE},
			one_writer => $one_writer,
			$ENV{FAULT_CLIENTS} ? (clients => $ENV{FAULT_CLIENTS}) : (),
			$ENV{FAULT_LEVELS} ? (levels => $ENV{FAULT_LEVELS}) : ()) or last;
	}
	last unless Test::More->builder->is_passing;
}
$f->run(workload => 'row', faults => [qw(kill-leader pause-leader one-way)], seconds => $seconds, seed => $seed, one_writer => 1)
  if Test::More->builder->is_passing && !$ENV{FAULT_WORKLOADS} && !$defaults;
$f->run_busy(workload => 'append', faults => \@faults, seconds => $seconds, seed => $seed)
  if Test::More->builder->is_passing && !$ENV{FAULT_LIE} && !$one_writer && !$defaults
  && $f->data_nodes >= 3;
$f->finish;

done_testing();
