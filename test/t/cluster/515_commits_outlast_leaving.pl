# What a server has committed outlasts the step by which it leaves its cluster, and an interrupted
# step leaves no way back into that cluster with other rows.
use strict;
use warnings;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1)->found;
my ($founder) = $c->nodes;
my $leave = 'SELECT quorum.leave_cluster()';
my $force = 'SELECT quorum.force_new_cluster()';

sub sql { my $node = shift; $node->safe_psql($db, $_) for @_; }

sub new_member
{
	my $node = $c->add_node;

	$node->start;
	sql($node, 'CREATE EXTENSION pg_quorum', $c->join_sql($founder));
	return $node;
}

sub posted
{
	my ($node, $sql) = @_;
	my $session = PlainSession->new($node);

	$session->post($sql);
	return $session;
}

$c->ddl('CREATE TABLE t (n int PRIMARY KEY); CREATE TABLE cart (n int PRIMARY KEY)');
sql($founder, q(SELECT quorum.add_table('cart', asynchronous => true)));

# --- a member leaves with unsent changes of an asynchronous table ---

my $leaver = new_member();
my $holder = $c->hold_changes($leaver);

sql($leaver, 'INSERT INTO cart SELECT generate_series(1, 100)');
my $leaving = posted($leaver, $leave);
my $early = $leaving->result(3);

$holder->quit;
is_deeply([ @{ $early // $leaving->result($QuorumCluster::PATIENCE_S) }{qw(error notices)} ], [ '', '' ], 'a member leaves');
$c->comes_to_be($founder, 'SELECT count(*) FROM cart', 100, 'its asynchronous writes have gone before it');
$leaver->stop;

# --- a client writes just before the removal takes effect ---

$leaver = new_member();
$c->hold_at($leaver, 'voters-followed');
$leaving = posted($leaver, $leave);
$c->wait_held_at($leaver, 'voters-followed');
$holder = $c->hold_changes($leaver);
sql($leaver, 'INSERT INTO cart VALUES (101)');
$c->release_at($leaver, 'voters-followed');
like($leaving->result($QuorumCluster::PATIENCE_S)->{notices}, qr/changes of asynchronous tables/, 'the call warns of what stays behind');
$holder->quit;
$leaver->stop;

# --- a new cluster is forced, but the call or a step before it does not commit; a standby follows ---

my %interruptions = (
	rollback => sub { sql($_[0], "BEGIN; $force; ROLLBACK") },
	drop => sub { sql($_[0], 'BEGIN; DROP EXTENSION pg_quorum CASCADE; ROLLBACK', $force) },
	crash => sub {
		my ($node) = @_;

		$c->hold_at($node, 'log-opened');
		my $session = posted($node, $force);

		$c->wait_held_at($node, 'log-opened');
		$c->kill9($node);
		$c->release_at($node, 'log-opened');
		$c->restart($node);
	});

for my $how (sort keys %interruptions)
{
	my $member = new_member();
	my $standby = PostgreSQL::Test::Cluster->new("standby_$how");

	$member->backup('base');
	$standby->init_from_backup($member, 'base', has_streaming => 1);
	chmod 0600, $standby->data_dir . '/pg_quorum/secret';
	$c->adopt_node($standby, PostgreSQL::Test::Cluster::get_free_port());
	$standby->start;
	sql($member, $leave);
	$interruptions{$how}->($member);
	$c->wait_until('it leads', sub { $c->ask($member, 'SELECT has_quorum FROM quorum.status') eq 't' });
	sql($member, 'INSERT INTO t VALUES (-1)', 'CHECKPOINT');
	$member->wait_for_catchup($standby);
	$standby->promote;
	$member->stop;
	sql($founder, ('INSERT INTO t SELECT count(*) FROM t') x 20);
	$c->fails_with($standby, $c->join_sql($founder), '55000', qr/have gone on outside their cluster/, "after a $how, its standby does not join the old cluster");
	$standby->stop;
	$founder->psql($db, sprintf "SELECT quorum.remove_member('%s')", $standby->name);
}

# --- the last member leaves before it has merged another one's changes; the first attempt is rolled back ---

$leaver = new_member();
my $locker = PlainSession->new($founder);

$locker->must('BEGIN; SELECT FROM cart WHERE n = 1 FOR UPDATE');
sql($leaver, 'DELETE FROM cart WHERE n = 1', q(SELECT quorum.wait_sent('1 min')), 'DELETE FROM cart WHERE n = 2', $leave);
$leaver->stop;
$leaving = posted($founder, "BEGIN; $leave; SELECT count(*) FROM cart WHERE n <= 2");
$c->wait_until('the leave and the merge wait', sub { $c->ask($founder, 'SELECT count(*) FROM pg_locks WHERE NOT granted') >= 2 });
$locker->must('COMMIT');
is($leaving->result($QuorumCluster::PATIENCE_S)->{rows}, "\n0", 'the last member merges what it has received');
$leaving->must('ROLLBACK');
sql($founder, $leave);
is($c->ask($founder, 'SELECT count(*) FROM cart WHERE n <= 2'), 0, 'also when the call is repeated without a log');
$founder->stop;

# --- the last member leaves, and waits for a transaction whose session ends in its commit ---

$c = QuorumCluster->new(nodes => 1, wait_points => 1, prefix => 'last')->found;
my ($last) = $c->nodes;

$c->ddl('CREATE TABLE t (n int PRIMARY KEY)');
my $writer = PlainSession->new($last);
my $pid = $writer->must('SELECT pg_backend_pid()');

$writer->must('BEGIN; INSERT INTO t VALUES (1)');
$leaving = posted($last, $leave);
$c->wait_until('the leave waits for the table', sub { $c->ask($last, q(SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass AND NOT granted)) eq '1' });
$c->hold_at($last, $_) for qw(apply-before-sync verdict);
$c->wait_held_at($last, 'apply-before-sync');
$writer->post('COMMIT');
$c->wait_held_at($last, 'verdict');
kill 'TERM', $pid;
$c->wait_until('the session is gone', sub { !kill 0, $pid });
$c->release_at($last, 'verdict');
$early = $leaving->result(3);
$c->release_at($last, 'apply-before-sync');
my $state = ($early // $leaving->result($QuorumCluster::PATIENCE_S))->{state};

sql($last, $leave) if $state eq '40001';
is($c->ask($last, 'SELECT cluster_id IS NULL, (SELECT count(*) FROM t) FROM quorum.status'), 't|1', 'the last member applies the entry before it removes the log');

done_testing();
