# A block of a sequence runs low while the apply worker is in the middle of another claim of that sequence.
# The leader would refuse a claim ahead of time, so no session may end up waiting for one.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1)->ready_made;
my ($busy, $rival) = $c->nodes;

# With a cache, a member keeps its block while another one claims.
$c->ddl('CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY (CACHE 2) PRIMARY KEY)');

# Steady use makes the blocks large enough to be claimed ahead of time.
$busy->safe_psql($db, 'INSERT INTO t SELECT FROM generate_series(1, 500)');
$c->settle;

$c->hold_at($busy, 'claim-applied');
$rival->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
$c->wait_held_at($busy, 'claim-applied');

$c->hold_at($busy, 'awaiting-claim');
my $session = $c->session($busy);
my $pid = $session->query('SELECT pg_backend_pid()');

$session->query_until(qr/begun/, "\\echo begun\nINSERT INTO t SELECT FROM generate_series(1, 5000);\n");
$c->wait_until('the session has used up its blocks', sub {
	$c->held_at($busy, 'awaiting-claim')
	  || $busy->safe_psql($db, "SELECT state = 'active' AND wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = $pid") eq 't';
});
is(scalar $c->held_at($busy, 'awaiting-claim'), 0, 'the session does not wait for a claim that the leader must refuse');

$c->release_at($busy, $_) for 'awaiting-claim', 'claim-applied';
is($session->query('SELECT count(*) FROM t'), 5501, '... and gets all its values when the other claim is applied');
$session->quit;
$c->settle;
$c->tables_equal(['t'], '... and all members have the rows');

done_testing();
