# A server is killed just after its log was removed or begun. Its WAL must have all that the old log
# had committed, and all that the new one relies on.
#
# Set-up: bgwriter_lru_maxpages, and a stopped WAL writer, so that a kill loses what was not flushed.
use strict;
use warnings;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1)->found;
my ($founder) = $c->nodes;
my $count = 'SELECT count(*) FROM t';

sub sql { my $node = shift; $node->safe_psql($db, $_) for @_; }

# kill9() ends a stopped process too.
sub stop_wal_writer
{
	my ($node) = @_;

	sql($node, 'CHECKPOINT');
	kill 'STOP', $node->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter')) or die "kill: $!";
}

sub new_sole_member
{
	my $node = $c->add_node(conf => "bgwriter_lru_maxpages = 0\n");

	$node->start;
	sql($node, 'CREATE EXTENSION pg_quorum', 'SELECT quorum.create_cluster()', 'SELECT quorum.add_database()', 'CREATE TABLE t (n int PRIMARY KEY)');
	return $node;
}

# --- the last member leaves ---

my $last = new_sole_member();
my $session = PlainSession->new($last);

stop_wal_writer($last);
$session->must("INSERT INTO t VALUES ($_)") for 1 .. 20;
$session->must('BEGIN; SELECT quorum.leave_cluster()');
$c->kill9($last);
$c->restart($last);
is($c->ask($last, $count), 20, 'the last member keeps its commits without the log');
$last->stop;

# --- a server that had a cluster of its own joins ---

$c->ddl('CREATE TABLE t (n int PRIMARY KEY)');
sql($founder, map { "INSERT INTO t VALUES ($_)" } 1 .. 30);

my $joiner = new_sole_member();

sql($joiner, 'INSERT INTO t VALUES (0)', 'DROP TABLE t', 'SELECT quorum.leave_cluster()');
stop_wal_writer($joiner);
$c->hold_at($joiner, 'log-opening');
$session = PlainSession->new($joiner);
$session->post($c->join_sql($founder));
$c->wait_held_at($joiner, 'log-opening');
$c->kill9($joiner);
$c->release_at($joiner, 'log-opening');
$c->restart($joiner);
$c->comes_to_be($joiner, $count, 30, "a joining server does not take its former index for the cluster's");

done_testing();
