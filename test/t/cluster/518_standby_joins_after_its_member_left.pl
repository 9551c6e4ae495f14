# A standby has followed its member out of the cluster, and has a row that was written there.
# It does not bring that row back in. Nor does one that has followed half a join begin a cluster.
use strict;
use warnings;
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1);
my ($n1, $n2) = $c->nodes;

sub standby_of
{
	my ($source, $name) = @_;

	$source->safe_psql($db, "SELECT pg_create_physical_replication_slot('$name', true)");
	return $c->copy_of($source, $name, has_streaming => 1);
}

sub goes_outside
{
	my ($source, $standby, $how) = @_;

	$source->safe_psql($db, "SELECT quorum.$how()");
	$source->safe_psql($db, q(INSERT INTO t VALUES ('outside');) . q(UPDATE t SET v = v WHERE v = 'outside';) x 20);
	$c->catch_up_and_promote($standby, $source);
	$source->stop;
	$c->remove_node($source);
}

# --- by a forced cluster, of which tables that an earlier release has written keep no trace ---

$c->found;
$c->ddl(q(CREATE TABLE t (v text PRIMARY KEY); INSERT INTO t VALUES ('first')));
my $forced = standby_of($n2, 'forced');

$n2->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->wait_until('n2 is removed', sub { $c->ask($n2, 'SELECT role FROM quorum.status') eq 'removed' });
goes_outside($n2, $forced, 'force_new_cluster');
$forced->safe_psql($db, 'SET allow_system_table_mods = on; DELETE FROM quorum._last_term');
$c->fails_with($forced, $c->join_sql($n1), '55000', qr/history has split/, 'tables with more entries than the cluster cannot join');
$n1->safe_psql($db, "INSERT INTO t VALUES ('$_')") for 1 .. 40;
$c->adopt_node($forced, $c->raft_port($forced));
$c->join_node($forced);
$c->settle;
$c->tables_equal('t', 'tables that do not tell their cluster are replaced');

# --- by leave_cluster() on a member that has lost its log ---

my $left = standby_of($forced, 'left');

$n1->safe_psql($db, q(SELECT quorum.remove_member('forced')));
$forced->stop;
system('rm', '-r', $forced->data_dir . '/pg_quorum/log') == 0 or die;
$forced->start;
goes_outside($forced, $left, 'leave_cluster');
$c->fails_with($left, $c->join_sql($n1), '55000', qr/gone on outside/, 'tables that have become ordinary ones cannot join');
is($c->ask($left, q(SELECT count(*) FROM t WHERE v = 'outside')), 1, 'and keep their rows');

# --- into a first copy ---

my $joiner = $c->add_node(name => 'joiner');

$joiner->start;
$joiner->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my $halfway = standby_of($joiner, 'halfway');
my $session = PlainSession->new($joiner);

$c->hold_at($joiner, 'tablesync-commit');
$session->post($c->join_sql($n1));
$c->wait_held_at($joiner, 'tablesync-commit');
$c->catch_up_and_promote($halfway, $joiner);
$c->fails_with($halfway, "SELECT quorum.$_()", '55000', qr/incomplete/, "$_ refuses tables in the middle of a first copy")
  for qw(force_new_cluster create_cluster);

done_testing();
