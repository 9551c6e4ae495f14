# A cluster does not call another cluster's committed transaction aborted.
# Set-up: max_prepared_transactions, for a participant in a two-phase commit.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $old = QuorumCluster->new(nodes => 1, prefix => 'old')->found;

$old->ddl('CREATE TABLE t (id int PRIMARY KEY)');

# The counter is above any that the new cluster uses in what may be the same incarnation.
$old->node(1)->safe_psql($db, "BEGIN; SELECT quorum.current_xact_id(); ROLLBACK;\n" x 100);
my $committed = $old->node(1)->safe_psql($db, 'BEGIN; INSERT INTO t VALUES (1); SELECT quorum.current_xact_id(); COMMIT');
my ($incarnation) = $committed =~ /^1-(\d+)-/;

# Its member has the same number, and a later incarnation.
my $new = QuorumCluster->new(nodes => 1, prefix => 'new', conf => "max_prepared_transactions = 1\n")->found;
my $node = $new->node(1);

$new->ddl('CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE kim; GRANT ALL ON t TO kim');
my $aborted = $new->wait_until('the incarnation is later', sub {
	$node->restart;
	my $id = $new->ask($node, 'BEGIN; INSERT INTO t VALUES (1); SELECT quorum.current_xact_id(); ROLLBACK');

	$id =~ /^1-(\d+)-/ && $1 > $incarnation && $id });

is($node->safe_psql($db, "SELECT quorum.xact_status('$committed')"), 'unknown', "another cluster's transaction is unknown");
is($node->safe_psql($db, "SET ROLE kim; SELECT quorum.xact_status('$aborted')"), 'aborted', 'its own is aborted, whichever role asks');

# The id of a renamed role is not recognized, which must not leave its participants prepared.
my $gid = $node->safe_psql($db, 'SET ROLE kim; BEGIN; INSERT INTO t VALUES (2); SELECT quorum.prepare_gid(); ROLLBACK');

$node->safe_psql('template1', "BEGIN; PREPARE TRANSACTION '$gid'");
$new->ddl(sprintf q(ALTER ROLE kim RENAME TO lee; CREATE FOREIGN DATA WRAPPER plain;
	CREATE SERVER participant FOREIGN DATA WRAPPER plain OPTIONS (host '%s', port '%d', dbname 'template1');
	CREATE USER MAPPING FOR quorum_admin SERVER participant; SELECT quorum.resolve_prepared_xacts()), $node->host, $node->port);
is($node->safe_psql($db, 'SELECT count(*) FROM pg_prepared_xacts'), 0, "the resolver rolls back a renamed role's transaction");

$_->stop('immediate') for $old->nodes, $new->nodes;
done_testing();
