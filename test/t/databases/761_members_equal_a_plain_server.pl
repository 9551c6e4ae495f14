# The model test and its saboteur, on a cluster that replicates all databases. Each repair
# copies them all, so CI has time for only some kinds of step.
# (make check-model DATABASES=all)
use strict;
use warnings;

use FindBin;
use QuorumCluster;    # its set-up cannot wait until the test is loaded

$ENV{DATABASES} = 'all';
$ENV{MODEL_STEPS} = 'sabotaged in|past the log';
require "$FindBin::RealBin/../random/189_members_equal_a_plain_server.pl";
