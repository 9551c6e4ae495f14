# A cluster does not call another cluster's committed transaction aborted.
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
my $new = QuorumCluster->new(nodes => 1, prefix => 'new')->found;
my $node = $new->node(1);

$new->ddl('CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE kim');
my $aborted = $new->wait_until('the incarnation is later', sub {
	$node->restart;
	my $id = $new->ask($node, 'BEGIN; INSERT INTO t VALUES (1); SELECT quorum.current_xact_id(); ROLLBACK');

	$id =~ /^1-(\d+)-/ && $1 > $incarnation && $id });

is($node->safe_psql($db, "SELECT quorum.xact_status('$committed')"), 'unknown', "another cluster's transaction is unknown");
is($node->safe_psql($db, "SET ROLE kim; SELECT quorum.xact_status('$aborted')"), 'aborted', 'its own is aborted, whichever role asks');

$_->stop('immediate') for $old->nodes, $new->nodes;
done_testing();
