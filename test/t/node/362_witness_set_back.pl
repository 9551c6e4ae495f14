# A witness whose disk is set back recovers its registers. While it lacks entries, it does
# not keep the last data member from forcing a new cluster.
#
# Set-up: quorum.member_kind, for the witness.
use strict;
use warnings;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my $witness = $c->add_node(conf => "quorum.member_kind = witness\n");
my ($n1, $n2) = $c->found->nodes;
my $snapshot = $witness->basedir . '/snapshot';

sub set_back
{
	$c->copy_dir($snapshot, $witness->data_dir);
	$c->restart($witness);
}

$c->ddl(q(SELECT quorum.register_set('r', '1')));
$witness->stop;
$c->copy_dir($witness->data_dir, $snapshot);
$n1->safe_psql($db, q(SELECT quorum.register_set('r', '2'); CREATE TABLE t AS SELECT 1));
set_back();
$c->comes_to_be($witness, q(SELECT value FROM quorum.register WHERE name = 'r'), 2, 'the witness gets the value that it lacks');
$c->comes_to_be($n1, q(SELECT count(*) FROM quorum.health WHERE state <> 'ok' AND check_name <> 'disk'), 0, 'health is ok');

my $index = $c->settle;
$c->wait_until('n1 knows what the witness has', sub { $c->ask($n1, "SELECT min(applied_index) >= $index FROM quorum.members") eq 't' });
$_->stop('immediate') for $witness, $n2;
$c->poll_no_quorum($n1);
set_back();
$c->comes_to_be($n1, q(SELECT detail ~ 'does not vote' FROM quorum.health WHERE check_name = 'contact' AND node_name = 'n3'), 't', 'health names the member that has lost entries');
is(($c->try_sql($n1, 'SELECT quorum.force_new_cluster(); INSERT INTO t VALUES (2)'))[0], '', 'it does not count toward a majority');

done_testing();
