# All clients on the leader: followers are idle, and one of them gets its entries late
# (src/node/raft_worker/pacing.c). That must cost neither progress nor an acknowledged commit.
#
# Set-up: quorum.idle_member_delay, which is the subject.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.idle_member_delay = '200ms'\n")->found;

$c->ddl($QuorumCluster::LOAD_SCHEMA);
my $leader = $c->wait_for_leader;
my @followers = $c->others($leader);

my $load = $c->start_load(nodes => [$leader], clients => 8, mode => 'insert');

sub commits_go_on
{
	my $before = $c->acknowledged($load);

	ok(QuorumCluster::poll(sub { $c->acknowledged($load) > $before + 500 }), "commits go on $_[0]");
}

sub has_acknowledged
{
	my ($node, $what) = @_;
	my $operations = $c->read_load($load);
	my %there = map { $_ => 1 } split /\n/, $node->safe_psql($db, q(SET quorum.read_consistency = strong; SELECT client || ' ' || n FROM load));

	is(scalar(grep { $operations->{$_}{verdict} eq 'A' && !$there{$_} } keys %$operations), 0, $what);
}

for my $follower (@followers)
{
	commits_go_on('with idle followers');
	has_acknowledged($follower, 'a strong read on an idle follower sees all of them');
	commits_go_on('afterwards');
	$c->pause($follower);
	commits_go_on('while ' . $follower->name . ' is stopped');
	$c->resume($follower);
}
commits_go_on('with both again');

# These commits do not wake the WAL writer (src/pg/walwriter.c), and nothing else flushes for them.
my $lsn = $leader->lsn('insert');
$c->comes_to_be($leader, "SELECT pg_current_wal_flush_lsn() >= '$lsn'", 't', 'their WAL is flushed all the same');
$c->kill9($leader);
$c->stop_load($load);
$c->settle;
has_acknowledged($_, 'they survive the leader on ' . $_->name) for @followers;
done_testing();
