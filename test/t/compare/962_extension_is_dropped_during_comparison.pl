# A member compares its new copy by itself. If it leaves meanwhile, DROP EXTENSION waits for that
# comparison before it locks any table, so that the two cannot deadlock.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, wait_points => 1)->found;
my $new = $c->add_node;

$c->ddl('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
$c->hold_at($new, 'verify');
$new->start;
$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($new);
$c->wait_held_at($new, 'verify');

my ($admin, $watcher) = PlainSession->several($new, 2);
my $pid = $admin->must('SELECT pg_backend_pid()');

$admin->must('SELECT quorum.leave_cluster()');
$admin->post('DROP EXTENSION pg_quorum CASCADE');
$c->wait_until('it waits',
	sub { $watcher->must("SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") });
is($watcher->must("SELECT count(*) FROM pg_locks
		WHERE (pid, locktype, mode) = ($pid, 'relation', 'AccessExclusiveLock')"),
	0, 'DROP EXTENSION has locked no table while the comparison runs');
$c->release_at($new, 'verify');
is($admin->result($QuorumCluster::PATIENCE_S)->{error} // '', '', 'and succeeds afterwards');

done_testing();
