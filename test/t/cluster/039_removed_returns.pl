# A member that was removed while it was down comes back and still answers the others' calls.
# They refuse it, and do not take their own refusal for news of their own removal.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, faults => 1)->found;
my ($n1, $n2, $n3) = $c->nodes;

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); CREATE SEQUENCE ticket; CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM t; SELECT lo_create(7)');
$n3->stop;
$n1->safe_psql($db, q(SELECT quorum.remove_member('n3')));

# Its own calls lead nowhere, so that it does not learn of its removal and stop listening.
my $nowhere = PostgreSQL::Test::Cluster::get_free_port();
$c->{links}{n3} = join ',', map { $c->raft_port($_) . "=$nowhere" } $n1, $n2;
$c->restart($n3);

ok($c->log_matches($_, qr/no connection to member 3 at \S+ the member was removed/), $_->name . ' has refused it') for $n1, $n2;

$n3->stop;
delete $c->{links}{n3};
$c->restart($n3);
$c->comes_to_be($n3, 'SELECT role FROM quorum.status', 'removed', 'their refusal tells it of its removal');
like(($c->try_sql($n3, 'CREATE VIEW late AS SELECT'))[2], qr/WARNING.*on this server only/, 'a client there learns that its statement stays there');
$c->fails_with($n3, $_, '25006', qr/was removed/, "it could not join again after $_") for 'ALTER SEQUENCE ticket RESTART', 'SELECT lo_unlink(7)',
  'REFRESH MATERIALIZED VIEW total';
is(($c->try_sql($n3, 'CREATE MATERIALIZED VIEW own AS SELECT 1; REFRESH MATERIALIZED VIEW own'))[0], '', 'it refreshes a view of its own');
ok(slurp_file($_->logfile) !~ /this member was removed/, $_->name . ' is still a member') for $n1, $n2;
$c->comes_to_be($n2, 'INSERT INTO t DEFAULT VALUES RETURNING true', 't', 'the cluster commits');

# It has the entry that removes it, and is down when that commits.
$c->join_node($n3);
$c->settle;
$c->wait_until('n1 leads', sub { $c->ask($n1, q(SELECT quorum.transfer_leadership('n1'); SELECT 1)) });
$c->settle;
$c->fault($n2, 'hung');
$c->wait_until('it has the entry', sub {
	$c->try_sql($n1, q(SET statement_timeout = '500ms'; SELECT quorum.remove_member('n3')));
	$c->ask($n3, 'SELECT count(*) FROM quorum.members') eq '2';
});
$c->kill9($n2);
$c->no_fault($n2, 'hung');
$_->stop for $n3, $n1;
$c->restart($n1, $n2);
$c->comes_to_be($n2, 'INSERT INTO t DEFAULT VALUES RETURNING true', 't', 'the others go on');
$c->restart($n3);
$c->comes_to_be($n3, 'SELECT role FROM quorum.status', 'removed', 'their refusal tells it that the entry has committed');

done_testing();
