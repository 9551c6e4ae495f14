# An index job that has not run yet ends with its table; it is not for the next one of that name.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($origin, $other) = $c->nodes;

$c->found;
$origin->safe_psql($db, 'SELECT quorum.add_database(); CREATE TABLE kept (v int); CREATE TABLE "t ON u" (v int)');
$c->settle;

# the index worker waits for this lock
my $holder = $c->session($other);
$holder->query('BEGIN; LOCK quorum.index_job IN SHARE UPDATE EXCLUSIVE MODE');
$origin->safe_psql($db, q(
	CREATE INDEX CONCURRENTLY "kept ON x USING y" ON kept (v);
	CREATE INDEX CONCURRENTLY again ON "t ON u" (v);
	DROP TABLE "t ON u";
	CREATE TABLE "t ON u" (v int)));
$c->settle;
is($other->safe_psql($db, 'SELECT index_name FROM quorum.index_job'), 'kept ON x USING y', 'only the job of the dropped table is gone')
  or die 'the next statement would stop the member';
is(($c->try_sql($origin, 'CREATE INDEX again ON "t ON u" (v)'))[0], '', 'its name is free');
$c->settle;
$holder->quit;

done_testing();
