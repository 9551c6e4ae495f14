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

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY)');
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
ok(slurp_file($_->logfile) !~ /this member was removed/, $_->name . ' is still a member') for $n1, $n2;
$c->comes_to_be($n2, 'INSERT INTO t DEFAULT VALUES RETURNING true', 't', 'the cluster commits');

done_testing();
