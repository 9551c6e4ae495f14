# What an administrator may do, or a disk, while a server joins; and files of its past that are in the way.
#
# Set-up: quorum.election_timeout, so that a leader waits for its paused follower.
# Set-up: add_database, which comes after a backup.
use strict;
use warnings;
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(faults => 1, conf => "quorum.election_timeout = 20s\n")->found;
my ($n1, $n2, $n3) = $c->nodes;

sub is_removed
{
	my ($node) = @_;

	$c->wait_until('it knows', sub { $c->ask($node, 'SELECT role FROM quorum.status') eq 'removed' });
}

sub last_id { return $c->ask($n1, 'SELECT max(node_id) FROM quorum.members'); }

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES');
$n1->safe_psql($db, q(SELECT quorum.remove_member('n3')));
is_removed($n3);

# --- while the leader cannot answer ---

my $session = PlainSession->new($n3);
my $join = $c->join_sql($n1);

$c->pause($n2);
$session->post($join);
$c->wait_until('it has asked', sub { last_id() eq '4' });
$n3->reload;
$c->fails_with($n3, 'SELECT quorum.force_new_cluster()', '55006', qr/trying to join/, 'a server that is joining cannot be forced');
$c->resume($n2);
$c->comes_to_be($n3, 'SELECT role FROM quorum.status', 'follower', 'a reload meanwhile does no harm');
$session->result($QuorumCluster::PATIENCE_S);

# --- with a full disk ---

my $id = last_id();
my $full = $c->add_node;

$c->restart($full);
$full->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->try_sql($full, $c->join_sql($n1) =~ s/:\d+'/:@{[ $c->raft_port($full) ]}'/r);    # draws its instance id
$c->fault($full, 'full');
$c->fails_with($full, $c->join_sql($n1), '58030', qr/No space/, "attempt $_ with a full disk") for 1, 2;
$c->no_fault($full, 'full');
$c->join_node($full);
is(last_id(), $id + 1, 'those attempts have used up no member id');

# --- a backup that has a member's files, but not its log ---

my $partial = $c->copy_of($n2, 'partial');

system('rm', '-r', $partial->data_dir . '/pg_quorum/log') == 0 or die;
$partial->append_conf('postgresql.conf', 'quorum.election_timeout = 1s');
$partial->start;
is($partial->psql($db, 'SELECT quorum.force_new_cluster(); INSERT INTO t DEFAULT VALUES'), 0, 'a backup without its log is forced by one call');
$partial->stop;

# --- a member that has left one cluster is removed from the next ---

$n2->safe_psql($db, 'SELECT quorum.leave_cluster()');
is_removed($n2);
$_->stop, $c->remove_node($_) for $c->others($n2);
$n2->safe_psql($db, 'SELECT quorum.force_new_cluster()');
my $next = $c->copy_of($n2, 'next');

$next->start;
$c->adopt_node($next, $c->raft_port($next));
$c->join_node($next, $n2);
$next->safe_psql($db, q(SELECT quorum.remove_member('n2')));
is_removed($n2);
$c->fails_with($n2, sprintf("SELECT quorum.join_cluster('%s')", $c->address($next)), '28000', qr/new token/, 'it needs a token to come back');
$_->stop for $c->nodes;

# --- a backup from before add_database(), whose tables lack their last term ---

my $old = QuorumCluster->new(nodes => 1, prefix => 'old')->found(add_database => 0);
my $founder = $old->node(1);

$founder->safe_psql($db, q(SELECT lo_from_bytea(4711, 'first')));
my $early = $old->copy_of($founder, 'early');

$founder->safe_psql($db, $_) for 'SELECT quorum.add_database()', q(SELECT lo_put(4711, 0, 'later'));
$early->start;
$early->safe_psql($db, 'SET allow_system_table_mods = on; DELETE FROM quorum._last_term');
$old->adopt_node($early, $old->raft_port($early));
$old->join_node($early, $founder);
$old->comes_to_be($early, q(SELECT encode(data, 'escape') FROM pg_largeobject), 'later',
	'its large object becomes that of the cluster');

done_testing();
