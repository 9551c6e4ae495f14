# While the cluster is below 1.2, each batch of entries uses a table that the way back drops.
use strict;
use warnings;
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($old, $new) = $c->nodes;

$c->found(version => '1.1');
$c->ddl('CREATE TABLE t (id serial PRIMARY KEY)');
$new->safe_psql($db, 'ALTER EXTENSION pg_quorum UPDATE');
my $session = PlainSession->new($new);

$session->must(q(BEGIN; ALTER EXTENSION pg_quorum UPDATE TO '1.1'));
$old->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
$c->wait_until('the apply worker waits',
	sub { $c->ask($new, q(SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker')) eq 'Lock' });
$session->must('COMMIT');
$c->comes_to_be($new, 'SELECT count(*) FROM t', 1, 'the entry is applied');
unlike(PostgreSQL::Test::Utils::slurp_file($new->logfile), qr/could not apply/, 'at the first attempt');

done_testing();
