# The rows of StateMatrix.pm that 371_answers_in_every_state.pl does not reach.
#
# Set-up: max_prepared_transactions, for the operations on prepared transactions.
# Set-up: quorum.peers, quorum.secret_file, to stop a cluster while it is being founded.
# Set-up: quorum.max_member_lag, quorum.debug_apply_hold, so that a member falls behind.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use StateMatrix;
use Test::More;

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "max_prepared_transactions = 2\nquorum.secret_file = '$secret'\nquorum.max_log_size = '16MB'\n");
my ($n1, $n2, $n3) = $c->nodes;

# --- a server that has nothing to do with a cluster ---

$n3->start;
$n3->safe_psql($db, "CREATE EXTENSION pg_quorum; $StateMatrix::SCHEMA");
StateMatrix::check($n3, 'plain');
$n3->safe_psql($db, 'DROP TABLE matrix; DROP SEQUENCE matrix_sequence');

# --- a cluster that is being founded ---

$_->append_conf('postgresql.conf', sprintf "quorum.peers = '%s, %s'\n", $c->address($n1), $c->address($n2)) for $n1, $n2;
$c->hold_at($n2, 'tablesync-attempt');
$_->start for $n1, $n2;
$c->wait_held_at($n2, 'tablesync-attempt');
StateMatrix::check($n1, 'founding');
$c->release_at($n2, 'tablesync-attempt');
$c->comes_to_be($n1, 'SHOW transaction_read_only', 'off', 'the cluster is founded');
$c->join_node($n3, $n1);
$c->ddl("$StateMatrix::SCHEMA CREATE TABLE t (id serial PRIMARY KEY)");

# --- a member that is too far behind ---

$n3->safe_psql($db, q(ALTER SYSTEM SET quorum.max_member_lag = '1s'));
$c->hold_apply($n3, 'on');
$c->wait_until('it is behind', sub {
	$n1->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
	$n3->safe_psql($db, 'SHOW transaction_read_only') eq 'on';
});
StateMatrix::check($n3, 'behind');
$n3->safe_psql($db, 'ALTER SYSTEM RESET quorum.max_member_lag');
$c->hold_apply($n3, 'off');
$c->settle;

# --- a member whose Raft worker hangs ---

my $worker = $n3->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));

kill 'STOP', $worker;
$c->comes_to_be($n3, 'SHOW transaction_read_only', 'on', 'it notices that it hangs');
StateMatrix::check($n3, 'hanging');
kill 'CONT', $worker;
$c->settle;

# --- a member that catches up by a table sync ---

$c->leave_behind($n3, sub { $n1->safe_psql($db, 'INSERT INTO t DEFAULT VALUES') });
$c->hold_at($n3, 'tablesync-attempt');
$n3->start;
$c->wait_held_at($n3, 'tablesync-attempt');
$c->wait_until('it has a majority', sub { $c->ask($n3, 'SELECT has_quorum FROM quorum.status') eq 't' });
StateMatrix::check($n3, 'syncing');
$c->release_at($n3, 'tablesync-attempt');
$c->settle;

# --- a member that has lost its majority ---

$_->stop('immediate') for $n1, $n2;
$c->comes_to_be($n3, 'SHOW transaction_read_only', 'on', 'it has given up on the election');
StateMatrix::check($n3, 'cut_off');

# --- a member that has yet to open its log, and one that finds none ---

$n3->stop;
$c->hold_at($n3, 'log-opening');
$n3->start;
$c->wait_held_at($n3, 'log-opening');
StateMatrix::check($n3, 'starting');
rename $n3->data_dir . '/pg_quorum/log', $n3->data_dir . '/lost' or die "rename: $!";
$c->release_at($n3, 'log-opening');
$c->wait_until('it has no cluster', sub { $c->ask($n3, 'SELECT role FROM quorum.status') eq 'stopped' });
StateMatrix::check($n3, 'log_missing');

$n3->stop('immediate');
done_testing();
