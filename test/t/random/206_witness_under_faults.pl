# Two data members and a witness under faults. Longer: make check-fault WITNESS=1
use strict;
use warnings;

use FaultRun;
use Test::More;

my $seed = $ENV{PGQ_SEED} // int(rand(2**31));
my $f = FaultRun->new(nodes => 3, witness => 1);

$f->run(workload => $_, faults => ['all'], seconds => $ENV{FAULT_SECONDS} || 4, seed => $seed++) for qw(append lock);
$f->finish;

done_testing();
