# Rooms are booked under transaction locks while servers stand still and are cut off
# (test/lib/perl/FaultBookings.pm). No night may be booked twice.
use strict;
use warnings;

use FaultRun;
use Test::More;

my $f = FaultRun->new(nodes => 3);

$f->run_script(workload => 'booking', faults => [qw(pause pause-raft isolate)], seconds => 8, seed => $ENV{PGQ_SEED} // int(rand(2**31)));
$f->finish;

done_testing();
