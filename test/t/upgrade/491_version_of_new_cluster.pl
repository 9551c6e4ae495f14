# A server has the version of its new cluster from the start, whatever cluster it was in before.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1);
my ($first, $second) = map { $c->node($_) } 1, 2;
my $CREATE = 'SELECT quorum.cluster_version() FROM quorum.create_cluster()';

for my $node ($first, $second)
{
	$node->start;
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
}
my $current = $first->safe_psql($db, 'SHOW quorum.version');

sub create_with_late_commit
{
	my $session = PlainSession->new($first);

	$c->hold_at($first, 'statement-applied', '*_raise_version*');
	$session->post($CREATE);
	$c->wait_held_at($first, 'statement-applied');
	my $early = $session->result(0.3);
	$c->release_at($first, 'statement-applied');
	return ($early // $session->result($QuorumCluster::PATIENCE_S))->{rows};
}

is(create_with_late_commit(), $current, 'create_cluster() returns when SQL sees the version');
$first->safe_psql($db, 'SELECT quorum.add_database(); CREATE TABLE long_log (n int);' . 'INSERT INTO long_log VALUES (1);' x 200);
$first->safe_psql($db, 'DROP TABLE long_log; SELECT quorum.leave_cluster()');
is(create_with_late_commit(), $current, 'also on the last member of another cluster');

# The index at which the former cluster's version rose says nothing about the next cluster.
$first->safe_psql($db, 'SELECT quorum.leave_cluster()');
$second->safe_psql($db, "$CREATE; SELECT quorum.add_database(); CREATE TABLE price (amount money PRIMARY KEY)");
$first->safe_psql($db, $c->join_sql($second));
my $session = PlainSession->new($first);

$session->must('BEGIN; INSERT INTO price VALUES (1)');
$second->safe_psql($db, 'INSERT INTO price VALUES (2)');
$c->settle;	# such keys conflict in any version while both commits are under way
is($session->run('COMMIT')->{error}, '', 'after a join to a shorter log, different rows do not conflict');

done_testing();
