# The checker of the workload "watermark" finds the rows that a consumer misses if it polls by
# hlc_now(), even without faults.
use strict;
use warnings;

use FaultRun;
use Test::More;

my $f = FaultRun->new(nodes => 3);
my $FINDING = qr/got the row of .* 0 times/;
my @found;

$ENV{FAULT_LIE} = 1;
QuorumCluster::poll(sub {
	$f->run_script(workload => 'watermark', faults => ['none'], seconds => 3, seed => 1,
		findings => \@found);
	return grep { $_ =~ $FINDING } @found;
}, 300);
like("@found", $FINDING, 'the workload fails');
$f->finish;

done_testing();
