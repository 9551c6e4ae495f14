# An attempt to join leaves an instance id behind, and perhaps an empty log. Copies of such a
# server are servers of their own, and it can still begin a new cluster, from which a dump or clone can be made at once.
use strict;
use warnings;
use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1)->found;
my $n1 = $c->node(1);

sub id_of { return $c->ask($_[0], 'SELECT node_id FROM quorum.status'); }

sub tries_in_vain
{
	my ($node) = @_;
	my $nobody = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();

	$node->psql($db, "SELECT quorum.join_cluster('$nobody')", stderr => \my $error);
	$error =~ /could not join/ or die $error;
}

sub clone
{
	my ($source, $name) = @_;
	my $node = $c->copy_of($source, $name);

	$node->start;
	return $node;
}

# Under the name n3.
sub twin_of
{
	my ($source, $name) = @_;
	my $node = $c->copy_of($source, $name);

	unlink glob $node->data_dir . '/wait_points/*';
	$node->append_conf('postgresql.conf', "quorum.node_name = 'n3'");
	$node->start;
	return $node;
}

sub joins
{
	my ($node, $via) = @_;

	$c->adopt_node($node, $c->raft_port($node));
	$c->join_node($node, $via);
}

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES');

# --- an image of a server from before it joined ---

joins(clone($n1, 'n2'), $n1);
my $n3 = $c->add_node;

$n3->start;
$n3->safe_psql($db, 'CREATE EXTENSION pg_quorum');
tries_in_vain($n3);
my ($early, $twin) = map { twin_of($n3, $_) } qw(early twin);

# One image is admitted first, and a backup is made of it as soon as it has a log.
my $session = PlainSession->new($early);

$c->hold_at($early, 'log-opening');
$session->post($c->join_sql($n1));
$c->wait_held_at($early, 'log-opening');
my $id = $c->ask($n1, q(SELECT node_id FROM quorum.members WHERE node_name = 'n3'));
my $restored = twin_of($early, 'restored');

$early->stop('immediate');
$c->comes_to_be($restored, q(SELECT role, detail ~ 'or a copy' FROM quorum.status), 'stopped|t', 'a backup of a brand-new log is known as a copy');
$restored->stop;
$c->join_node($n3, $n1);
cmp_ok(id_of($n3), '>', $id, 'a server that may be asking again needs no "replace", but gets a new id');
$id = id_of($n3);

$n1->safe_psql($db, q(SELECT quorum.alter_member('n3', kind => 'read_only')));
$c->fails_with($twin, $c->join_sql($n1) =~ s/\)$/, kind => 'read_only')/r, '42710', qr/n3/, 'it is not taken for the running read-only member');
$n1->safe_psql($db, q(SELECT quorum.alter_member('n3', kind => 'data')));
$c->wait_until('n3 votes', sub { $c->ask($n1, 'SELECT bool_and(is_voter) FROM quorum.members') eq 't' });
$n3->stop;
$c->remove_node($n3);
$c->fails_with($twin, $c->join_sql($n1), '42710', qr/n3/, 'nor for the voter that is down');
$twin->safe_psql($db, $c->join_sql($n1, replace => 1));
cmp_ok(id_of($twin), '>', $id, 'it replaces that voter under a new id');
$twin->stop;

# --- the cluster is lost just after it has admitted a backup ---

my $backup = clone($n1, 'backup');

$session = PlainSession->new($backup);
$c->hold_at($backup, 'log-opened');
$session->post($c->join_sql($n1));
$c->wait_held_at($backup, 'log-opened');
$_->stop('immediate'), $c->remove_node($_) for $c->nodes;
$c->release_at($backup, 'log-opened');
$backup->restart;
$c->adopt_node($backup, $c->raft_port($backup));
$backup->safe_psql($db, 'SELECT quorum.force_new_cluster()');
is($backup->safe_psql($db, 'INSERT INTO t DEFAULT VALUES; SELECT count(*) FROM t'), 2, 'a server that has never heard its leader can be forced');

# --- clones of a server that has tried to join before it was forced ---

my $forced = clone($backup, 'forced');

tries_in_vain($forced);
$backup->stop;
$c->remove_node($backup);
$forced->safe_psql($db, 'SELECT quorum.force_new_cluster()');
$c->adopt_node($forced, $c->raft_port($forced));
$c->settle;
my @clones = map { clone($forced, $_) } qw(first second);

joins($_, $forced) for @clones;
isnt(slurp_file($clones[0]->data_dir . '/pg_quorum/instance'), slurp_file($clones[1]->data_dir . '/pg_quorum/instance'), 'each draws an instance id of its own');
$c->settle;
$c->tables_equal('t', 'and has the rows');

# --- a member with a backlog is forced ---

my $last = $clones[0];

$c->hold_apply($last, 'on');
$forced->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
my $index = $c->ask($forced, 'SELECT commit_index FROM quorum.status');

$c->wait_until('it has the entry', sub { $c->ask($last, "SELECT commit_index >= $index FROM quorum.status") eq 't' });
$_->stop('immediate'), $c->remove_node($_) for $c->others($last);
$c->poll_no_quorum($last);
my $former_cluster = $c->ask($last, 'SELECT cluster_id FROM quorum.status');
my $began = QuorumCluster::now();

$session = PlainSession->new($last);
$session->post(q(SELECT quorum.force_new_cluster(); SELECT count(*) FROM t));
$c->wait_until('it leads', sub { $c->ask($last, "SELECT role = 'leader' AND has_quorum AND cluster_id <> '$former_cluster' FROM quorum.status") eq 't' });
$c->hold_apply($last, 'off');
ok($session->result($QuorumCluster::PATIENCE_S)->{rows} =~ /\n3\z/ || QuorumCluster::now() - $began > 10,
	'the call waits up to 10 s until the tables have the whole log');

done_testing();
