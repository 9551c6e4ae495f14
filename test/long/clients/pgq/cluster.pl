# While all members write, PgQ is refused at CREATE EXTENSION, and named by check_database() where
# it is installed already. TimescaleDB is refused by its name: neither Debian 12 nor conda-forge has
# it.
use strict;
use warnings;

use Members;
use QuorumCluster;
use Test::More;

sub {
	my ($c) = @_;
	my $node = $Members::ONE_WRITER ? $c->writer : $c->node(1);

	$c->fails_with($node, 'CREATE EXTENSION timescaledb', '0A000', qr/chunks.*HINT/s, 'timescaledb: refused');
	return if $Members::ONE_WRITER;
	$c->fails_with($node, 'CREATE EXTENSION pgq', '0A000', qr/transaction ids.*HINT/s,
		'pgq: refused');
	is($node->safe_psql($QuorumCluster::DB, q(SET quorum.replicate_ddl = off; SET quorum.mixed_transactions = allow; BEGIN; CREATE EXTENSION pgq;
		SELECT severity FROM quorum.check_database() WHERE object = 'extension pgq' AND problem ~ 'transaction ids'; ROLLBACK)), 'error', 'pgq: named');
};
