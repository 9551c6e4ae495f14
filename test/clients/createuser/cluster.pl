# From another database, the tools change neither roles nor the replicated database.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

sub {
	my ($c) = @_;
	my $node = $c->node(1);

	$node->command_fails_like([ 'psql', '-Xc', 'CREATE USER x', 'template1' ], qr/this member alone.*HINT/s, 'createuser: its statement is refused in another database');
	$node->command_fails_like([ 'dropdb', '--force', $QuorumCluster::DB ], qr/cannot be dropped.*HINT/s, 'dropdb: refused for the replicated database');
};
