# After a crash, only a server's tables show which of its last entries were committed. However late its
# apply worker reads them, no leader, join or new cluster goes on as if they had fewer.
#
# Set-up: quorum.database names no database for a while, so that the apply worker cannot start.
use strict;
use warnings;
use File::Path qw(rmtree);
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1)->found;
my ($n1, $n2, $n3) = $c->nodes;
my $history = q(SELECT state FROM quorum.health WHERE check_name = 'history');
my $rows = q(SELECT string_agg(what, ',' ORDER BY what) FROM t);

sub crash { $_->stop('immediate') for @_; }
sub snapshot { $c->copy_dir($_[0]->data_dir, $_[0]->basedir . '/snapshot'); }
sub set_back { $c->copy_dir($_[0]->basedir . '/snapshot', $_[0]->data_dir); }

sub commit
{
	my ($node, $what) = @_;

	$c->wait_for_leader;
	$node->safe_psql($db, "INSERT INTO t VALUES ('$what')");
	$node->safe_psql($db, 'CHECKPOINT');
	$c->settle;
}

# The worker pauses a second longer after each failure, so these take 15 s or more.
sub run_without_apply_worker
{
	my ($node) = @_;
	my $offset = -s $node->logfile;

	$node->append_conf('postgresql.auto.conf', "quorum.database = 'absent'");
	$c->restart($node);
	$c->wait_until('the apply worker has failed six times',
		sub { (() = slurp_file($node->logfile, $offset) =~ /apply worker  FATAL:  database "absent" does not exist/g) >= 6 });
	crash($node);
	$node->append_conf('postgresql.auto.conf', "quorum.database = '$db'");
}

# Starts the server, and gives the statement a head start over its apply worker.
sub ahead_of_apply_worker
{
	my ($node, $sql) = @_;

	$c->hold_at($node, 'apply-starting');
	$c->restart($node);
	$c->wait_held_at($node, 'apply-starting');
	my $session = PlainSession->new($node);

	$session->post($sql);
	my $early = $session->result(3);
	$c->release_at($node, 'apply-starting');
	return $early // $session->result(2 * $QuorumCluster::PATIENCE_S);
}

sub set_back_and_mark
{
	crash($n1);
	set_back($n1);
	system_or_bail('pg_quorum', 'mark-copy', $n1->data_dir);
}

# --- the history splits at the last commit ---

$c->ddl('CREATE TABLE t (what text PRIMARY KEY)');
crash($n3);
$c->settle;
crash($n2);
snapshot($n2);
$c->restart($n2);
commit($n1, 'earlier');
crash($n1, $n2);
snapshot($n1);
set_back($n2);
$c->restart($n2, $n3);
commit($n2, 'later');

run_without_apply_worker($n1);
$c->restart($n1);
$c->comes_to_be($_, $history, 'critical', 'health on ' . $_->name . ' names the split') for $c->nodes;
is($c->ask($n1, $rows), 'earlier', 'the member keeps its commit, and takes none of the other side');

set_back_and_mark();
$c->restart($n1);
$c->fails_with($n1, $c->join_sql($n2, replace => 1), '55000', qr/history has split/, 'a marked copy cannot join with those tables');
is($c->ask($n1, $rows), 'earlier', 'it keeps them');

set_back_and_mark();
like(ahead_of_apply_worker($n1, $c->join_sql($n2, replace => 1))->{error}, qr/history has split/, 'nor before its apply worker has started');
is($c->ask($n1, $rows), 'earlier', 'it keeps them then, too');

# --- tables without a log, as after pg_upgrade ---

my $n4 = $c->add_node;

$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$n4->safe_psql($db, 'SELECT quorum.create_cluster(); SELECT quorum.add_database(); CREATE TABLE own (n int); INSERT INTO own VALUES (1)');
my $index = $n4->safe_psql($db, 'SELECT applied_index FROM quorum.status');

$n4->stop;
rmtree($n4->data_dir . '/pg_quorum');
is(ahead_of_apply_worker($n4, 'SELECT quorum.create_cluster()')->{error}, '', 'a cluster is created before the apply worker has started');
is($c->ask($n4, "INSERT INTO own VALUES (2); SELECT applied_index > $index, (SELECT count(*) FROM own) FROM quorum.status"),
	't|2', "it goes on behind the tables' index");

done_testing();
