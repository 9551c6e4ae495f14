# A server has one merge worker, also when that outlives the scheduler that started it.
# Two would both make the next batch, and its increments would count twice.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1)->found;
my $node = $c->wait_for_leader;
my $rounds = 0;

$c->ddl(q(CREATE TABLE hits (id int PRIMARY KEY, n quorum.counter); INSERT INTO hits VALUES (1, 0);
	CREATE FUNCTION step(jsonb) RETURNS jsonb RETURN NULL::jsonb;
	SELECT quorum.add_table('hits', asynchronous => true)));

sub pid_of
{
	my ($type) = @_;

	return $c->wait_until("the $type runs", sub {
		($c->ask($node, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum $type'") =~ /^(\d+)$/m)[0] });
}

sub end_process
{
	my ($signal, $type) = @_;
	my $pid = pid_of($type);

	kill $signal, $pid;
	$c->wait_until("the $type is replaced", sub { pid_of($type) != $pid });
	$c->settle;
}

sub one_merges
{
	my ($when) = @_;

	$rounds++;
	# Only the scheduler runs these, so it has been through its loop when they are done.
	for my $saga ("first $rounds", "second $rounds")
	{
		$node->safe_psql($db, "SELECT quorum.start_saga('$saga', '{step}')");
		$c->wait_until("saga $saga is done", sub { $c->ask($node, "SELECT state FROM quorum.saga WHERE name = '$saga'") eq 'done' });
	}
	$node->safe_psql($db, 'UPDATE hits SET n = n + 1');
	$c->merged;
	$c->comes_to_be($node, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_quorum merge worker'), 1, "one merge worker $when");
	is($node->safe_psql($db, 'SELECT n FROM hits'), $rounds, 'and each increment counts once');
}

one_merges('at first');

end_process('TERM', 'scheduler');
one_merges('after a restart of the scheduler');

end_process('KILL', 'apply worker');
one_merges('after a crash');

end_process('TERM', 'merge worker');
one_merges('after its own restart');

# The scheduler has no handle for the worker that leaves here.
end_process('TERM', 'scheduler');
$c->ddl('DROP TABLE hits');
$c->comes_to_be($node, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_quorum merge worker'), 0, 'none without such tables');
$c->ddl(qq(CREATE TABLE hits (id int PRIMARY KEY, n quorum.counter); INSERT INTO hits VALUES (1, $rounds);
	SELECT quorum.add_table('hits', asynchronous => true)));
one_merges('when there is one again');

done_testing();
