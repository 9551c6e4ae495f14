# A member's counter in an asynchronous table does not fall while others only add to it.
#
# Set-up: quorum.max_log_size, so that a member needs a table sync.
# Set-up: replicate_ddl = off, to keep one member's merge worker from starting.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_log_size = '16MB'\n")->ready_made;
my $leader = $c->wait_for_leader;
my ($other, $watched) = $c->others($leader);
my $read = 'SELECT n, plain FROM hits';

$c->ddl(q(CREATE TABLE hits (id int PRIMARY KEY, n quorum.counter, plain int); INSERT INTO hits VALUES (1, 6, 6);
	CREATE TABLE filler (body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
	SELECT quorum.add_table('hits', asynchronous => true),
		quorum.set_merge('hits', 'plain', 'latest')));

# --- a column that is no counter shows the later of two concurrent writes, also a lower one ---

$c->merged;
my $lock = $c->session($watched);
$lock->query_safe('BEGIN; SELECT FROM hits FOR UPDATE');
$leader->safe_psql($db, q(UPDATE hits SET n = n + 1, plain = plain + 1; UPDATE hits SET n = n + 1, plain = plain + 1));
$c->comes_to_be($other, $read, '8|8', 'two increments have arrived');
$lock->query_safe('UPDATE hits SET n = n + 1, plain = plain + 1; COMMIT');
$lock->quit;
$c->merged;
is($other->safe_psql($db, $read), '9|7', 'a third that had not seen them adds to the counter, and replaces the plain column');

# --- a crash, with only what was flushed ---

kill 'STOP', $watched->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'));
$leader->safe_psql($db, 'UPDATE hits SET n = n + 1');
$c->comes_to_be($watched, $read, '10|7', 'an increment is merged');
$c->kill9($watched);
$watched->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''");
$c->restart($watched);
is($watched->safe_psql($db, $read), '10|7', 'and is there after a crash, before any worker has run');
$watched->safe_psql($db, 'ALTER SYSTEM RESET shared_preload_libraries');
$watched->restart;
$c->settle;

# --- a table sync from members that have merged less ---

my @locks = map { $c->session($_) } $leader, $other;
$_->query_safe('BEGIN; SELECT FROM hits FOR UPDATE') for @locks;
$watched->safe_psql($db, 'UPDATE hits SET n = n + 1');
$c->comes_to_be($watched, 'SELECT count(*) FROM quorum.async_change WHERE row_id <> 0', 0, 'one member has merged an increment');
my @missed = map { glob $_->data_dir . '/pg_quorum/log/log-*' } $leader, $other;
my $offset = -s $watched->logfile;
# Without a merge worker, the rows stay as the table sync leaves them.
$c->only_on($watched, q(CREATE OR REPLACE FUNCTION quorum._async_in_use() RETURNS boolean LANGUAGE sql RETURN false));
$watched->stop;
$c->wait_until('the log is cut', sub {
	$leader->safe_psql($db, "INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;\n" x 3);
	!grep { -e } @missed });
$watched->start;
$c->settle;
ok($watched->log_contains(qr/starting table sync/, $offset), 'it has caught up by a table sync');
is($watched->safe_psql($db, $read), '11|7', 'and still shows the increment');
$_->quit for @locks;

done_testing();
