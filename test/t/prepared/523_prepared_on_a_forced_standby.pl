# A standby is promoted and forced. Its original has got a new id since the base backup, and has then
# prepared a transaction on a replicated and an ordinary table.
#
# Set-up: max_prepared_transactions, to prepare it.
# Set-up: add_database, to have an ordinary table.
use strict;
use warnings;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => "max_prepared_transactions = 5\n")->found(add_database => 0);
my ($n1, $n2) = $c->nodes;

$c->ddl('CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE own (v int)');
$c->add_tables('t');
$n2->safe_psql($db, q(SELECT pg_create_physical_replication_slot('keeps_wal', true)));
my $standby = $c->copy_of($n2, 'standby', has_streaming => 1);

$n2->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->wait_until('n2 is removed', sub { $c->ask($n2, 'SELECT role FROM quorum.status') eq 'removed' });
$c->join_node($n2);
$n2->safe_psql($db, q(BEGIN; SET LOCAL quorum.mixed_transactions = allow; INSERT INTO t VALUES (1); INSERT INTO own VALUES (1); PREPARE TRANSACTION 'g'));
$c->settle;
$c->catch_up_and_promote($standby, $n2);
$_->stop('immediate') for $n1, $n2;
$standby->safe_psql($db, $_) for 'SELECT quorum.force_new_cluster()', q(COMMIT PREPARED 'g');
is($standby->safe_psql($db, 'SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM own)'), '1|1', 'both parts are committed');

done_testing();
