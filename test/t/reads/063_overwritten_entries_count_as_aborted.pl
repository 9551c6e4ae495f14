# A former leader returns with entries that were never committed. The message that replaces
# them also says that their indexes are committed. quorum.xact_status() must not mix the two up.
#
# Set-up: quorum.election_timeout, so that the leader outlasts the pause of the others.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->ready_made;

$c->ddl('CREATE TABLE t (id int PRIMARY KEY)');
my $former = $c->wait_for_leader;
my @others = $c->others($former);
$former->safe_psql($db, q(ALTER SYSTEM SET quorum.election_timeout = '60s'; SELECT pg_reload_conf()));
my $session = $c->session($former);
my $id = $session->query_safe(q(BEGIN; INSERT INTO t VALUES (1); SELECT quorum.current_xact_id()));
my $last = $c->ask($former, 'SELECT last_index FROM quorum.status');

$c->pause($_) for @others;
$session->query_until(qr/begun/, "\\echo begun\nCOMMIT;\n");
$c->wait_until('it has the entry', sub { $c->ask($former, 'SELECT last_index FROM quorum.status') > $last });
$c->kill9($c->nodes);
$session->{run}->kill_kill;
$c->restart(@others);
$c->wait_for_leader;
$others[0]->safe_psql($db, "INSERT INTO t VALUES ($_)") for 2 .. 9;

$c->hold_at($former, 'commit-learned');
$c->restart($former);
$c->wait_held_at($former, 'commit-learned');
$session = $c->session($former);
$session->query_until(qr/begun/, "\\echo begun\nSELECT quorum.xact_status('$id');\n");
$c->wait_until('the question is posted', sub {
	$c->ask($former, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'SELECT quorum.xact_status' AND wait_event_type = 'Extension'));
});
$c->release_at($former, 'commit-learned');
like($session->query(''), qr/^(?:in progress|aborted)$/, 'an entry that is being replaced does not count as committed');
is($session->query("SELECT quorum.xact_status('$id', decide => true)"), 'aborted', 'its transaction is aborted');
$session->quit;
$c->settle;
is($_->safe_psql($db, 'SELECT min(id) FROM t'), 2, 'and ' . $_->name . ' lacks its row') for $c->nodes;

$_->stop('immediate') for $c->nodes;
done_testing();
