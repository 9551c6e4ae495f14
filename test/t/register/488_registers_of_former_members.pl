# What a server's registers are after it has left, returned, gone on alone, and joined another cluster.
use strict;
use warnings;

use File::Path qw(rmtree);
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;

sub get { return $_[0]->safe_psql($db, "SELECT * FROM quorum.register_get('$_[1]')"); }

sub leave
{
	my ($node) = @_;

	$node->safe_psql($db, 'SELECT quorum.leave_cluster()');
	$node->poll_query_until($db, q(SELECT role = 'removed' FROM quorum.status)) or die 'it is still a member';
}

my $other = QuorumCluster->new(nodes => 1, prefix => 'other')->found;
my ($founder) = $other->nodes;
$founder->safe_psql($db, q(SELECT quorum.register_set('k', '"own"')));

my $c = QuorumCluster->new(nodes => 2)->found;
my ($n1, $n2) = $c->nodes;
$n2->safe_psql($db, q(SELECT quorum.register_set('k', '"foreign"'), quorum.register_set('deleted', '1')));
leave($n1);
$n2->safe_psql($db, q(SELECT quorum.register_delete('deleted'), quorum.register_delete('k')));
$n1->safe_psql($db, $c->join_sql($n2) =~ s/\)$/, kind => 'read_only')/r);
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.register WHERE version > 0', 0, 'a member that returns forgets its former values');

leave($n1);
$n2->safe_psql($db, q(SELECT quorum.register_set('k', '"foreign"')));
$n1->safe_psql($db, $c->join_sql($n2) =~ s/\)$/, kind => 'read_only')/r);
is($n1->safe_psql($db, 'SELECT name FROM quorum.register WHERE version > 0'), 'k', 'and has the current ones after its join, though no majority needs it');
leave($n1);
$n1->safe_psql($db, 'SELECT quorum.force_new_cluster()');
is(get($n1, 'k') . ' ' . get($n1, 'deleted'), '"foreign"|1 |0', 'with which it goes on alone');

$n2->safe_psql($db, 'SELECT quorum.leave_cluster()');
$n2->safe_psql($db, $other->join_sql($founder));
is($n2->safe_psql($db, 'SELECT node_id FROM quorum.status'), 2, 'the last member of a cluster gets the same id in another');
is(get($founder, 'k'), '"own"|1', 'and brings no value along');

my $early = PlainSession->new($n1);
$early->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$n1->safe_psql($db, 'CREATE TABLE late (id int PRIMARY KEY)');
$early->must('SELECT quorum.leave_cluster(); COMMIT');
is($early->run('DROP EXTENSION pg_quorum')->{error}, '', 'the last member also releases a table that is newer than its snapshot');
$_->stop('immediate') for $n1, $n2, $founder;

# --- the cluster is lost before a member that returns has compared its registers ---

$c = QuorumCluster->new(nodes => 2, prefix => 'lost', wait_points => 1)->found;
my ($lost, $survivor) = $c->nodes;
$c->hold_at($_, 'housekeeping') for $c->nodes;
$lost->safe_psql($db, q(SELECT quorum.register_set('before', '1')));
my $token = $lost->safe_psql($db, 'SELECT applied_index FROM quorum.status');
leave($survivor);
$c->hold_at($survivor, 'register-check');
get($lost, 'before');
$lost->safe_psql($db, 'SELECT quorum._register_reconfigure()');
my $join = PlainSession->new($survivor);
$join->post($c->join_sql($lost) =~ s/\)$/, kind => 'read_only')/r);
$c->wait_held_at($survivor, 'register-check');
$c->wait_until('it has accepted a value under its new id', sub {
	$lost->safe_psql($db, q(SELECT quorum.register_set('after', '2')));
	$c->ask($survivor, q(SELECT 1 FROM quorum.register WHERE name = 'after' AND version > 0)) });
$lost->stop('immediate');
$survivor->stop('immediate');

# As after pg_upgrade, of a cluster without tables. It gets id 1, which was that of the only voter.
rmtree($survivor->data_dir . '/pg_quorum');
$survivor->start;
$survivor->safe_psql($db, 'SELECT quorum.force_new_cluster()');
cmp_ok($survivor->safe_psql($db, 'SELECT last_index FROM quorum.status'), '>', $token, 'indexes, and so fencing tokens, continue');
like(get($survivor, 'after'), qr/^2\|/, "a forced member does not pass for the former cluster's voter of its id");
is(get($survivor, 'before'), '1|1', 'and keeps what it has under a former id alone');

done_testing();
