# A running server dissolves its cluster and founds another with the same tables, in several ways.
# Nothing of the former is left but these tables.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1)->found;
my $node = $c->node(1);
my $LEAVE = 'SELECT quorum.leave_cluster()';
my $FOUND = 'SELECT quorum.create_cluster(); SELECT quorum.add_database()';
my $MOVE_ON = q(SELECT setval('item_id_seq', (SELECT max(id) + 1000 FROM item)));
my $round = 0;

sub answer { return join '', $c->try_sql($node, $_[0]); }

sub use_cluster
{
	my ($how) = @_;

	$round++;
	is(answer(q(SELECT quorum.cluster_version() = current_setting('quorum.version'))), 't', "$how: the version is current");
	is(answer(q(SELECT quorum.try_advisory_lock('leased', '0', quorum.lease_open('1h')) IS NOT NULL)), 't', "$how: no lock is held");
	is(answer('INSERT INTO item DEFAULT VALUES RETURNING id / 1000'), $round - 1, "$how: a sequence goes on from its value");
	is(answer(q(INSERT INTO job VALUES ('r', 1); INSERT INTO child_job VALUES ('r', 1))), '', "$how: no fence is left");
	$c->try_sql($node, q(SELECT quorum.add_table('cart', asynchronous => true)));
	$c->try_sql($node, "INSERT INTO cart VALUES ($round)");
	$c->comes_to_be($node, q(SELECT quorum.wait_sent('1s'), count(*) FROM cart), "t|$round", "$how: asynchronous tables are merged");
	$c->try_sql($node, q(INSERT INTO item SELECT FROM generate_series(1, 40); DROP TABLE IF EXISTS job_fence));
	is(answer(q(SELECT quorum.fence_table('job', 'resource', 'token'); INSERT INTO job VALUES ('r', 2))), '', "$how: a table can be fenced");
	return;
}

$c->ddl('CREATE TABLE item (id serial PRIMARY KEY); CREATE TABLE cart (id int PRIMARY KEY);
	CREATE TABLE job (resource text, token bigint); CREATE TABLE child_job () INHERITS (job)');
use_cluster('at first');

$node->safe_psql($db, "$LEAVE; $MOVE_ON; $FOUND");
use_cluster('after leaving');

my $founder = PlainSession->new($node);
$c->hold_at($node, 'batch-prepared');
$founder->must(q(SELECT quorum._async_put_command(0, '{}')));    # a sign of life, which locks no table
my $sender = $c->wait_held_at($node, 'batch-prepared');
$founder->must("BEGIN; $LEAVE; $MOVE_ON; SELECT quorum.create_cluster()");
my $last_index = answer('SELECT last_index FROM quorum.status');
$c->release_at($node, 'batch-prepared');
$c->wait_until('the merge worker has gone on', sub { answer("SELECT last_index > $last_index OR pg_blocking_pids($sender) <> '{}' FROM quorum.status") eq 't' });
is(answer('SELECT last_index FROM quorum.status'), $last_index, 'a batch of the former cluster does not get into the log');
$founder->must($_) for 'COMMIT', 'SELECT quorum.add_database()';
use_cluster('in one transaction');

$node->safe_psql($db, "BEGIN; $LEAVE; ROLLBACK");
$node->restart;
$node->safe_psql($db, "$LEAVE; $MOVE_ON; $FOUND");
use_cluster('after leaving at the second attempt');

$node->safe_psql($db, "$LEAVE; $MOVE_ON; BEGIN; DROP EXTENSION pg_quorum CASCADE; CREATE EXTENSION pg_quorum; COMMIT; $FOUND");
use_cluster('with the extension created again');

# ---------- a fence that an earlier release has left behind ----------

my $item_id = $node->safe_psql($db, q(SELECT table_id FROM quorum.replicated_table WHERE relid = 'item'::regclass));

$c->ddl("CREATE TABLE stale (resource text, token bigint);
	CREATE TRIGGER quorum_fence AFTER INSERT OR UPDATE ON stale FOR EACH ROW EXECUTE FUNCTION quorum.fence_row('$item_id', 'token', 'resource');
	SELECT quorum.unfence_table('stale')");
is(answer(q(SELECT to_regclass('item'))), 'item', 'removing a fence of a former cluster drops no table of this one');

done_testing();
