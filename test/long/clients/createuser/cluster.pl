# From another database, the tools change roles in the cluster, and do not drop the replicated database.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

sub {
	my ($c) = @_;
	my $node = $c->node(1);

	$node->command_ok([ 'psql', '-Xc', 'CREATE USER x', 'template1' ], 'createuser: its statement is accepted in another database');
	$c->comes_to_be($c->node(2), q(SELECT to_regrole('x')), 'x', 'createuser: and reaches the other members');
	$node->command_fails_like([ 'dropdb', '--force', $QuorumCluster::DB ], qr/cannot be dropped.*HINT/s, 'dropdb: refused for the replicated database');
};
