# A joiner replaces its empty database by one like the founder's, and drops role quorum_member with
# the first. The other members can still log in to that joiner, as each schema change needs.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB = 'shop';
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my @addresses = map { '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } 0 .. 2;
my $c = QuorumCluster->new(nodes => 0);

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
my ($founder, @joiners) = map {
	my $node = PostgreSQL::Test::Cluster->new("s$_");

	$node->init;
	push @{ $c->{nodes} }, $node;
	$node;
} 0 .. 2;

$founder->start;
$founder->safe_psql('postgres',
	q(CREATE DATABASE shop TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'));
$founder->stop;
for my $i (0 .. 2)
{
	my $node = ($c->nodes)[$i];

	$node->append_conf('postgresql.conf', <<~END);
		shared_preload_libraries = pg_quorum
		listen_addresses = '127.0.0.1'
		quorum.database = shop
		quorum.node_name = s$i
		quorum.address = '$addresses[$i]'
		quorum.peers = '@{[ join ',', @addresses ]}'
		quorum.secret_file = '$secret'
		END
	$node->start;
}
$c->comes_to_be($founder, 'SELECT count(*) FROM quorum.members WHERE is_voter', 3, 'they form');
my $VERIFIER = q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member');
$c->wait_until('it writes', sub { $c->ask($founder, 'SELECT quorum.is_writer()') eq 't' });
isnt($c->ask($_, $VERIFIER), $c->ask($founder, $VERIFIER), $_->name . ' has its own password')
  for @joiners;
is(($c->try_sql($founder, 'CREATE ROLE app'))[2], '', 'a schema change is confirmed');

done_testing();
