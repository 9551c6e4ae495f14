# A server joins a cluster whose database has used many transaction ids. It uses up ids in batches
# until it is level with the writer, and that disturbs neither its hot standby nor its open and
# prepared transactions, even if it crashes on the way. Its counter passes into the next epoch.
#
# Set-up: max_prepared_transactions and track_commit_timestamp, since batches must coexist with both.
# Set-up: autovacuum = off, since it would object to a counter that pg_resetwal has set back.
# Set-up: max_connections and max_wal_senders, so that the standby has little room for running ids.
# Set-up: wal_keep_size, so that the test can count the records.
# Set-up: quorum.writer_timeout, so that the writer stays while the crash leaves it no majority.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $point = 'writer-uses-up-xids';
my $next_xid = 'pg_snapshot_xmax(pg_current_snapshot())::text::bigint';

# A file of pg_xact has this many ids. The counter can be set to its start without creating it.
my $segment = 2**20;

# With so few connections, a hot standby has room for only about 2,200 running ids.
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => q(
	max_connections = 16
	max_wal_senders = 3
	max_prepared_transactions = 2
	track_commit_timestamp = on
	autovacuum = off
	wal_keep_size = '128MB'
	quorum.writer_timeout = '10min'
));
my ($old, $new) = $c->nodes;

sub sql { return $_[0]->safe_psql($db, $_[1]); }

system_or_bail('pg_resetwal', '-e', 1, '-x', 3 * $segment, $old->data_dir);
$new->start;
sql($new, 'VACUUM FREEZE');
$new->stop;
system_or_bail('pg_resetwal', '-x', 2**32 - $segment, '-u', 2**32 - $segment, $new->data_dir);
my $gap = 4 * $segment;

$c->hold_at($new, $point);
$c->found;
$c->ddl(q(
	SELECT quorum.set_writers('one');
	CREATE TABLE event (id int PRIMARY KEY, xid xid8 DEFAULT pg_current_xact_id());
	INSERT INTO event VALUES (1);
	BEGIN; INSERT INTO event VALUES (2); PREPARE TRANSACTION 'open';
));
$c->wait_held_at($new, $point);
$c->comes_to_be($new, 'SELECT gid FROM pg_prepared_xacts', 'open', 'the new member has the prepared transaction');

$new->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($new, 'base', has_streaming => 1);
$standby->start;

# ---------- the first half, beside an open transaction ----------

my $session = PlainSession->new($new);
my $open_xid = $session->must('BEGIN; SELECT pg_current_xact_id()');
my $first_lsn = sql($new, 'SELECT pg_current_wal_insert_lsn()');

$c->hold_at($new, $point, '*: 1?????? left');
$c->wait_until('half of the gap is closed', sub { sql($new, "SELECT $next_xid > $open_xid + $gap / 2 - 200000") eq 't' });
cmp_ok(sql($new, 'SELECT pg_snapshot_xmin(pg_current_snapshot())'), '<=', $open_xid, 'the open transaction still holds back xmin');
is(sql($new, "SELECT pg_xact_status('$open_xid'), pg_xact_status(($open_xid + 500000)::text::xid8)"),
	'in progress|aborted', 'it is in progress, and the ids that were used up are aborted');
$session->must('COMMIT');
is(sql($new, "SELECT pg_xact_commit_timestamp('$open_xid'::xid8::xid) IS NOT NULL"), 't', 'it commits');

my $last_lsn = sql($new, 'SELECT pg_switch_wal()');
my ($statistics) = run_command([ 'pg_waldump', '--stats', '-p', $new->data_dir . '/pg_wal', '-s', $first_lsn, '-e', $last_lsn ]);
my ($records) = $statistics =~ /^Transaction\s+(\d+)/m or die "pg_waldump printed: $statistics";
cmp_ok($gap / 2 / $records, '>', 200, 'each record of the WAL uses up hundreds of ids');

# ---------- the second half, after a crash ----------

$c->kill9($new);
$c->release_at($new, $point);
$c->restart($new);
my $ceiling = sql($old, 'SELECT xid_ceiling FROM quorum._writer');
$c->comes_to_be($new, "SELECT $next_xid > $ceiling - 120000", 't', 'after a crash the member closes the rest of the gap');
cmp_ok(sql($new, 'SELECT pg_current_xact_id()'), '<', sql($old, 'SELECT pg_current_xact_id()'), q(it stays below the writer's counter));

sql($new, sprintf q(SELECT quorum.move_writer('%s')), $new->name);
sql($new, q(COMMIT PREPARED 'open'; INSERT INTO event VALUES (3)));
my $events = q(SELECT string_agg(id::text, ' ' ORDER BY xid) FROM event);
is(sql($new, $events), '1 2 3', 'it becomes the writer, commits the prepared transaction, and ids ascend');
$c->comes_to_be($standby, $events, '1 2 3', 'its hot standby has followed');

done_testing();
