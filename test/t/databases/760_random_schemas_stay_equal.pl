# Random schemas and transactions in several databases, which are copied, renamed and dropped meanwhile.
# The test itself draws that only under every fourth seed, which its short run may not reach.
# (make check-random DATABASES=all)
use strict;
use warnings;

use FindBin;
use QuorumCluster;    # its set-up cannot wait until the test is loaded

$ENV{DATABASES} = 'all';
require "$FindBin::RealBin/../random/095_random.pl";
