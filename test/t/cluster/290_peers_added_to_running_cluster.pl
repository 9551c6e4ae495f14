# A cluster that was formed by SQL gets quorum.peers member by member, and from then on
# heals itself.
#
# Set-up: quorum.peers, quorum.secret_file, quorum.address, quorum.node_name, which are the subject.
# Set-up: quorum.lease_timeout, so that a lost member is replaced soon.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.lease_timeout = 2s\n");
my ($one, $two, $three) = $c->found->nodes;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $lines = sprintf "quorum.peers = '%s'\nquorum.secret_file = '$secret'\n", join ', ', map { $c->address($_) } $c->nodes;
my $members = q(SELECT string_agg(node_name, ' ' ORDER BY node_id) FROM quorum.members WHERE is_voter AND reachable
	HAVING count(*) = (SELECT count(*) FROM quorum.members));

$c->ddl('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
my $cluster = $c->ask($one, 'SELECT cluster_id FROM quorum.status');
append_to_file($secret, slurp_file($one->data_dir . '/pg_quorum/pgsql_tmp.secret'));
chmod 0600, $secret;

sub add_peers
{
	my ($node, $voters) = @_;

	$node->stop;
	$node->append_conf('postgresql.conf', $lines);
	$c->restart($node);
	$c->comes_to_be($node, $members, $voters,
		$node->name . ' has the setting, and is the same member');
}

# An empty server at that one's address, with nothing but the common lines and that name.
sub wipe
{
	my ($node, $name) = @_;

	$node->stop('immediate');
	$c->remove_node($node);

	my $empty = $c->add_node(name => $node->name . '_again', conf => $lines . "quorum.node_name = '$name'\nquorum.address = '${\ $c->address($node)}'\n");
	$empty->{_name} = $name;
	$c->restart($empty);
	return $empty;
}

add_peers($one, 'n1 n2 n3');
$three = wipe($three, 'n3');
$c->comes_to_be($one, $members, 'n1 n2 n3',
	'a wiped member replaces itself beside a member without the setting');
$c->comes_to_be($three, 'TABLE t', 1, '... and has the rows');

add_peers($two, 'n1 n2 n3');
$one = wipe($one, 'renamed');
$c->comes_to_be($two, $members, 'n2 n3 renamed', 'one that comes back under another name takes the place at its address');
is($c->ask($one, 'SELECT cluster_id, id FROM quorum.status, t'), "$cluster|1", '... in the same cluster');

$_->stop('immediate') for $c->nodes;
done_testing();
