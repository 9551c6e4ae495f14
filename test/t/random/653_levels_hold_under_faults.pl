# Under faults, consumers that poll by the watermark get every row once, with several writers and
# with one, and causal sessions behind PgBouncer find what they know of in both kinds of table.
#
#	FAULT_SECONDS, PGQ_SEED		of one run
use strict;
use warnings;

use FaultRun;
use Test::More;

my $seed = $ENV{PGQ_SEED} // int(rand(2**31));
my $f = FaultRun->new(nodes => 3);

for my $run ([ causal => 'all' ], [ watermark => 'all' ], [ watermark => 'one' ])
{
	local $ENV{FAULT_WRITERS} = $run->[1];

	$f->run_script(workload => $run->[0], faults => ['all'], seconds => $ENV{FAULT_SECONDS} || 10, seed => $seed++) or last;
}
$f->finish;

done_testing();
