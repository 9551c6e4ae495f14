# Workers that start on demand do not pile up or keep anything when they, or the processes
# that started them, are canceled, terminated or killed.
#
# Set-up: wal_level = logical, for a feed.
# Set-up: max_worker_processes = 5 in a second cluster, so that no slot is to spare.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "wal_level = logical\n")->found;
my $leader = $c->wait_for_leader;
my ($other) = $c->others($leader);

sub pids_titled
{
	my ($node, $title) = @_;

	return grep { (eval { slurp_file("/proc/$_/cmdline") } // '') =~ /: pg_quorum $title/ } $c->pids($node);
}

# Returns when another process has taken its place.
sub replace
{
	my ($node, $signal, $title) = @_;
	my $old = $c->wait_until("the $title runs", sub { (pids_titled($node, $title))[0] });

	kill $signal, $old;
	$c->wait_until("the $title is replaced", sub { !kill(0, $old) && pids_titled($node, $title) });
}

sub ends
{
	my ($pid, $what) = @_;

	ok(QuorumCluster::poll(sub { !kill 0, $pid }), $what);
}

$c->declare_wait_point;
$c->ddl(q(CREATE TABLE item (id int PRIMARY KEY); INSERT INTO item VALUES (1); CREATE PUBLICATION items FOR TABLE item;
	CREATE TABLE effect (n int);
	CREATE FUNCTION step(jsonb) RETURNS jsonb LANGUAGE sql AS $$
		SELECT public.wait_point('step'); INSERT INTO public.effect VALUES (1) RETURNING NULL::jsonb $$));

# --- a new scheduler could neither count nor evict the workers of the last one ---

$c->hold_at($_, 'step') for $c->nodes;
$leader->safe_psql($db, q(SELECT quorum.start_saga('trip', '{step}')));
my $worker = $c->wait_held_at($leader, 'step');
replace($leader, 'INT', 'scheduler');
ends($worker, 'the worker of a saga ends with its scheduler');
$c->release_at($_, 'step') for $c->nodes;
$c->comes_to_be($leader, 'SELECT state, (SELECT count(*) FROM effect) FROM quorum.sagas', 'done|1', 'and its step is done once');

# --- a feed's slot that is half made ---

$leader->safe_psql($db, q(SELECT quorum.create_feed('changes', 'items')));
$c->settle;
my $long = $c->session($other);
$long->query_safe('BEGIN; SELECT txid_current()');
$c->wait_until('the slot is lost', sub { ($c->try_sql($other, 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots'))[0] eq '' });
$worker = $c->wait_until('the next one waits for the transaction', sub {
	$c->ask($other, q(SELECT pid FROM pg_stat_activity
		WHERE backend_type = 'pg_quorum slot worker' AND wait_event = 'transactionid')) });
$leader->safe_psql($db, q(SELECT quorum.drop_feed('changes')));
$c->settle;
kill 'INT', $worker;
$c->comes_to_be($other, 'SELECT count(*) FROM pg_replication_slots', 0,
	'a slot worker that is canceled keeps no slot');
$long->quit;

# --- an index job that fails for ever ---

$c->ddl(sprintf q(CREATE FUNCTION picky(i int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
	BEGIN IF current_setting('quorum.node_name') = '%s' THEN RAISE 'not here'; END IF; RETURN i; END $$), $other->name);
$leader->safe_psql($db, 'CREATE INDEX CONCURRENTLY ON item (picky(id))');

sub no_index_worker_stays
{
	my ($when) = @_;

	$c->settle;
	my $attempts = $other->safe_psql($db, 'SELECT coalesce(max(attempts), 0) FROM quorum.index_job');
	$c->comes_to_be($other, "SELECT attempts > $attempts + 1 FROM quorum.index_job", 't', "the job is tried again $when");
	ok(QuorumCluster::poll(sub { !pids_titled($other, 'index worker') }), "and keeps no worker slot meanwhile $when");
}

no_index_worker_stays('at first');
$c->hold_at($other, 'index-worker');
replace($other, 'TERM', $_) for 'index worker of', 'scheduler';
$c->release_at($other, 'index-worker');
no_index_worker_stays('after its worker and the scheduler were terminated');
replace($other, 'KILL', 'maintenance');
no_index_worker_stays('after a crash');
$_->stop for $c->nodes;

# --- a trial needs no slot for a worker ---

$c = QuorumCluster->new(nodes => 2, prefix => 'tight', conf => "max_worker_processes = 5\n")->found;
my ($origin, $member) = $c->nodes;
my $session = $c->session($origin);
$session->query_safe('CREATE TABLE item (id int PRIMARY KEY)');
$c->settle;
replace($member, 'TERM', 'apply worker');
$session->query_safe('ALTER TABLE item ADD n int DEFAULT 7; INSERT INTO item VALUES (1)');
$c->comes_to_be($member, 'TABLE item', '1|7', 'the member goes on, also with a new apply worker');
$session->quit;

done_testing();
