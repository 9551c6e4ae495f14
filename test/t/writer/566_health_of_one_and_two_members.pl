# With one writer, a single member is healthy. Two are not, since the loss of either stops commits.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($n1, $n2) = $c->nodes;

# The disk is the test machine's.
my $complaints = q(SELECT string_agg(check_name || ': ' || detail, '; ') FROM quorum.health WHERE state <> 'ok' AND check_name <> 'disk');

$c->comes_to_be($n1, $complaints, '', 'two members that both write are ok');
$c->ddl(q(SELECT quorum.set_writers('one')));
$c->comes_to_be($n1, $complaints, 'successor: no member could take over: without the writer, 1 of 2 voting members are no majority',
	'with one writer, health warns');
$n2->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->comes_to_be($n1, q(SELECT state, detail FROM quorum.health WHERE check_name = 'successor'),
	'ok|no member could take over: the cluster has only one', 'a single member says that it has no successor');
$c->comes_to_be($n1, $complaints, '', 'but raises no alarm');

done_testing();
