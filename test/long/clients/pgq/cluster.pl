# PgQ is refused at CREATE EXTENSION, and named by check_database() where it is installed already.
# So is TimescaleDB, by its name: neither Debian 12 nor conda-forge has a package.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

sub {
	my ($c) = @_;
	my $node = $c->node(1);

	$c->fails_with($node, 'CREATE EXTENSION pgq', '0A000', qr/transaction ids.*HINT/s, 'pgq: refused');
	$c->fails_with($node, 'CREATE EXTENSION timescaledb', '0A000', qr/chunks.*HINT/s, 'timescaledb: refused');
	is($node->safe_psql($QuorumCluster::DB, q(SET quorum.replicate_ddl = off; SET quorum.mixed_transactions = allow; BEGIN; CREATE EXTENSION pgq;
		SELECT severity FROM quorum.check_database() WHERE object = 'extension pgq' AND problem ~ 'transaction ids'; ROLLBACK)), 'error', 'pgq: named');
};
