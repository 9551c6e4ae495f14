# Transactions that exceed an entry: their rows are staged in chunks, and their keys are replaced
# by claims (src/rows/large/large_xact.c, claim.c). 212 has the real sizes.
#
# Set-up: quorum.max_entry_size and quorum.apply_ahead_size, so that some thousand rows are many.
# Set-up: quorum.replay, so that a statement that is refused says so.
use strict;
use warnings;

use MemberDiff;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "quorum.replay = off\nquorum.max_entry_size = '64kB'\nquorum.apply_ahead_size = '16kB'\n");
my $AHEAD = q(FROM pg_stat_activity WHERE application_name = 'pg_quorum apply ahead');

$c->ready_made;
my ($origin, $third) = $c->others($c->wait_for_leader);
my $other = $c->wait_for_leader;
$c->ddl(q(
	CREATE TABLE t (id int PRIMARY KEY, n int);
	CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t);
	CREATE TABLE small (id int PRIMARY KEY);
	CREATE TABLE keyless (id int, body text);
	CREATE TABLE audited (id int PRIMARY KEY, n int);
	CREATE FUNCTION renumber() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN UPDATE audited SET n = n + 1 WHERE id = NEW.id + 1 OR id = NEW.id; RETURN NULL; END';
	CREATE TRIGGER renumber AFTER INSERT ON audited FOR EACH ROW EXECUTE FUNCTION renumber();
	CREATE TABLE parted (id int PRIMARY KEY, n int) PARTITION BY HASH (id);
	CREATE TABLE parted_0 PARTITION OF parted FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE parted_1 PARTITION OF parted FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	CREATE ROLE plain LOGIN;
	GRANT ALL ON t, keyless TO plain));
my $diff = MemberDiff->new($c);
my $session = $c->session($origin);
my $second = $c->session($origin);
my $remote = $c->session($other);
my $next = 0;

# Inserts 8,000 new rows, whose keys begin at $next: 130 kB of records and 96 kB of keys.
sub rows
{
	$next += 10000;
	return "INSERT INTO @{[ $_[0] // 't' ]} SELECT g, g FROM generate_series($next, $next + 7999) g";
}

sub progress { return $c->ask($origin, "SELECT $_[0] FROM quorum.transaction_progress"); }
sub succeeds { return is($c->error_of($_[0], $_[1]), '', $_[2]); }
sub start { $_[0]{stderr} = ''; return $_[0]->query_until(qr/begun/, "\\echo begun\n$_[1];\n"); }
sub finish { $_[0]->query('SELECT'); return $_[0]{stderr} =~ /ERROR:\s+(\w{5})/ ? $1 : ''; }

sub is_everywhere
{
	my ($sql, $wanted, $what) = @_;

	$c->settle;
	$c->wait_until('no chunk is left', sub { !grep { $c->ask($_, 'SELECT count(*) FROM quorum.staged_rows') ne '0' } $c->nodes });
	is(join("\n", $c->ask($other, $sql), $diff->rows), $wanted, "$what: on all members");
}

sub commits
{
	my ($what, $sql, $query, $wanted) = @_;

	succeeds($session, $sql, "$what: commits");
	is_everywhere($query, $wanted, $what);
}

# ---------- chunks ----------

$c->hold_at($origin, 'chunk-staged', '*: 2');
succeeds($session, 'BEGIN; ' . rows(), 'a large INSERT');
is(progress('phase, bytes > 65536, bytes_staged, claimed_tables'), 'writing|t|0|1', 'the view shows it while it runs');
is($origin->safe_psql($db, 'SELECT count(*) FROM quorum.transaction_progress', connstr => $origin->connstr($db) . ' user=plain'),
	'0', 'but not to another role');
start($session, 'COMMIT');
$c->wait_held_at($origin, 'chunk-staged');
is(progress('phase, bytes_staged BETWEEN 32768 AND bytes - 1'), 'staging|t', 'and while its rows are staged');
is(progress('(SELECT sum(length(records)) FROM quorum.staged_rows) < bytes_staged * 0.9'),
	$c->ask($origin, q(SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression')),
	'compressed, if the servers can');
is($c->ask($origin, 'SELECT count(*) FROM quorum.add_table_progress'), '0', 'it is no table that is being added');
my $streamed = $c->ask($other, "SELECT backend_xid $AHEAD");
$_->safe_psql($db, 'INSERT INTO small VALUES (' . $_->port . ')') for $c->nodes;
is($c->ask($other, 'SELECT count(*) FROM t'), '0', 'others commit meanwhile, and see nothing of it');
$c->release_at($origin, 'chunk-staged');
is(finish($session), '', 'it commits');
is_everywhere('SELECT count(*) FROM t', '8000', 'INSERT');
is($c->ask($other, "SELECT pg_xact_status('$streamed')"), 'committed', 'the rows that were streamed are the ones that count');
is(progress('count(*)'), '0', 'the view is empty again');

commits('UPDATE by a role without rights', 'SET ROLE plain; UPDATE t SET n = 1; RESET ROLE', 'SELECT sum(n) FROM t', '8000');
commits('savepoints', 'BEGIN; ' . rows() . '; SAVEPOINT s; ' . rows() . '; DELETE FROM t; ROLLBACK TO s; ' . rows() . '; COMMIT',
	'SELECT count(*) FROM t', '24000');
commits('DELETE', 'DELETE FROM t WHERE n > 1', 'SELECT count(*) FROM t', '8000');
commits('records that a trigger puts out of order', 'INSERT INTO audited SELECT g, 0 FROM generate_series(1, 2000) g',
	'SELECT sum(n) FROM audited', '3999');
commits('partitions, with statements in between',
	'BEGIN; ' . rows('parted') . '; TRUNCATE parted; ' . rows('parted') . '; ALTER TABLE parted ADD extra int; UPDATE parted SET extra = 2; COMMIT',
	'SELECT sum(extra) FROM parted', '16000');
commits('one row that exceeds an entry', "INSERT INTO keyless SELECT 1, string_agg(md5(g::text), '') FROM generate_series(1, 10000) g",
	'SELECT length(body) FROM keyless', '320000');
commits('SERIALIZABLE, twice', 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET n = n + 1; COMMIT; ' x 2, 'SELECT sum(n) FROM t', '24000');
commits('without ahead sessions', 'BEGIN; SET LOCAL quorum.apply_ahead_size = -1; UPDATE t SET n = 2; COMMIT', 'SELECT sum(n) FROM t', '16000');

# ---------- long statements ----------

# The last row of each statement notes whether earlier ones were captured, and so not queued.
# A vacuum could make room for that row before the others, where UPDATE would find it first.
$c->ddl(q(
	CREATE FUNCTION captured(id int) RETURNS int LANGUAGE plpgsql STABLE AS
		'BEGIN RETURN CASE id WHEN 8000 THEN (SELECT count(*) FROM quorum.transaction_progress) ELSE 0 END; END';
	CREATE TABLE long (id int PRIMARY KEY, n int, parent int) WITH (autovacuum_enabled = off);
	CREATE FUNCTION note_captured() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := captured(NEW.id); RETURN NEW; END';
	CREATE TRIGGER note_captured BEFORE INSERT ON long FOR EACH ROW EXECUTE FUNCTION note_captured()));
commits('COPY is captured while it runs', "COPY long (id) FROM PROGRAM 'seq 9000' WHERE id <= 8000", 'SELECT count(*), sum(n) FROM long', '8000|1');
commits('so is INSERT', 'DELETE FROM long; INSERT INTO long SELECT generate_series(1, 8000)', 'SELECT sum(n) FROM long', '1');
$c->ddl('ALTER TABLE long ADD FOREIGN KEY (parent) REFERENCES long');
commits('and an UPDATE beside the triggers of a foreign key', 'UPDATE long SET n = 2 * captured(id)', 'SELECT sum(n) FROM long', '2');
commits('a foreign key is still checked at the end of the statement',
	'DELETE FROM long; INSERT INTO long SELECT g, 0, 8000 FROM generate_series(1, 8000) g', 'SELECT count(*), sum(n) FROM long', '8000|1');
commits('also in COPY', "DELETE FROM long; COPY long (id, parent) FROM PROGRAM 'seq -f %.0f,8000 8000' CSV", 'SELECT count(*), sum(n) FROM long', '8000|1');
$c->fails_with($origin, "COPY long (id, parent) FROM PROGRAM 'seq -f %.0f,-1 8001 12000' CSV", '23503', undef, 'where it can fail');

# The memory of trigger events, when the first or last trigger of a statement fires. Each event takes 12 or 16 bytes.
$c->ddl(q(
	CREATE TABLE head (id int PRIMARY KEY);
	CREATE TABLE line (id int, head int REFERENCES head ON DELETE CASCADE) PARTITION BY HASH (id);
	CREATE TABLE line_0 PARTITION OF line FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE line_1 PARTITION OF line FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	CREATE INDEX ON line (head);
	CREATE TABLE moved (LIKE line);
	INSERT INTO head SELECT generate_series(0, 99);
	CREATE FUNCTION note_events() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		PERFORM set_config('test.events', greatest(sum(total_bytes), current_setting('test.events')::int)::text, false)
		FROM pg_backend_memory_contexts WHERE name = 'AfterTriggerEvents'; RETURN NULL; END $$;
	CREATE TRIGGER note_events AFTER INSERT OR DELETE ON line EXECUTE FUNCTION note_events()));
for (
	[ 'INSERT with a foreign key', 'INSERT INTO line SELECT g, g % 100 FROM generate_series(1, 20000) g', 1, '20000|0' ],
	[ 'WITH', 'WITH gone AS (DELETE FROM line RETURNING *) INSERT INTO moved TABLE gone', 0, '0|20000' ],
	[ 'COPY with a foreign key', "COPY line FROM PROGRAM 'seq -f %.0f,1 20000' CSV", 1, '20000|20000' ],
	[ 'the action of a foreign key', 'UPDATE line SET head = id % 100; DELETE FROM head', 0, '0|20000' ])
{
	my ($what, $sql, $events_per_row, $wanted) = @$_;

	commits($what, "SET test.events = 0; $sql", 'SELECT (SELECT count(*) FROM line), count(*) FROM moved', $wanted);
	cmp_ok($session->query('SHOW test.events'), '<', 20000 * 12 * ($events_per_row + 0.5), "$what: the queue has PostgreSQL's own events only");
}

# A follower takes a combo command id for each pair of ids under which rows are made and changed.
for my $ahead ("'16kB'", -1)
{
	commits("rows that are changed twice, apply_ahead_size $ahead",
		"BEGIN; SET LOCAL quorum.apply_ahead_size = $ahead; DELETE FROM keyless; @{[ rows('keyless') ]}; UPDATE keyless SET id = -id; COMMIT",
		'SELECT count(*), count(DISTINCT cmin::text) < 4 FROM keyless WHERE id < 0', '8000|t');
}

# ---------- shared memory ----------

my $raft_worker = $c->ask($origin, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));
commits('entries of rising sizes', "DELETE FROM keyless; SET quorum.max_entry_size = '16MB'; SET quorum.apply_ahead_size = -1;"
	  . join('', map { "INSERT INTO keyless SELECT 1, repeat('x', $_ << 20);" } 3 .. 5) . 'RESET quorum.max_entry_size; RESET quorum.apply_ahead_size',
	'SELECT sum(length(body)) >> 20 FROM keyless', '12');
is_deeply([ grep { ((-s $_) // 0) > 3 << 20 } PostgreSQL::Test::Utils::slurp_file("/proc/$raft_worker/maps") =~ m{(/dev/shm/PostgreSQL\.\d+)}g ], [], 'leave no segments in /dev/shm');

# ---------- settings ----------

is($origin->safe_psql($db, 'SHOW quorum.max_transaction_size'), '2147483647kB', 'by default there is no cap, and none is shown');
$c->fails_with($origin, "SET quorum.max_transaction_size = '100kB'; " . rows(), '54000', qr/exceeds quorum.max_transaction_size/, 'a cap holds');
$c->fails_with($origin, "SET ROLE plain; SET quorum.max_entry_size = '100MB'", '42501', undef, 'the size of entries is for superusers');
$c->fails_with($origin, "SET quorum.max_entry_size = '1kB'", '22023', undef, 'and has a lower bound');

# ---------- claims, and other members ----------

succeeds($remote, 'BEGIN; INSERT INTO t VALUES (-1, 0)', 'another member has written the table');
succeeds($session, "SET quorum.ddl_lock_timeout = '1ms'; BEGIN; UPDATE t SET n = 3", 'when a large UPDATE claims it');
$c->settle;
is($c->state_of_error($remote, 'COMMIT'), '40001', 'the small transaction is refused');
$c->fails_with($other, "SET lock_timeout = '10ms'; $_", '55P03', qr/has claimed table "t"/, "waits for the claim: $_")
  for 'INSERT INTO t VALUES (-1, 0)', 'INSERT INTO child VALUES (1, 10000)', "COPY t FROM STDIN;\n\\.";
$c->fails_with($other, "SET quorum.ddl_lock_timeout = '10ms'; SET lock_timeout = '30s'; SELECT $_; INSERT INTO t VALUES (-1, 0)",
	'40001', qr/has claimed table "t"/, "the wait is bounded, since the claimant may need $_")
  for 'pg_advisory_lock(1)', q(quorum.advisory_lock('x'));
is($c->ask($other, 'SELECT sum(n) FROM t'), '16000', 'readers do not wait');
start($remote, 'UPDATE t SET n = n + 100 WHERE id = 10000');
$c->comes_to_be($other, 'SELECT count(*) FROM quorum.waits WHERE waits_for LIKE \'%large transaction%\'', '1', 'quorum.waits shows a writer');
succeeds($session, 'COMMIT; RESET quorum.ddl_lock_timeout', 'the large transaction commits');
is(finish($remote), '', 'and then the writer');
is_everywhere('SELECT sum(n) FROM t', '24100', 'neither update is lost');

succeeds($session, 'BEGIN; DELETE FROM t WHERE id = 10001', 'a transaction deletes a row');
$other->safe_psql($db, 'INSERT INTO child VALUES (1, 10001)');
is($c->state_of_error($session, rows()), '40001', 'a conflict from before the claim is not dropped with the keys');
succeeds($session, 'ROLLBACK', 'rolled back');
succeeds($remote, 'DELETE FROM child; UPDATE t SET n = 3 WHERE id = 10000', 'the claim ends with a rollback');

# With its apply worker held, a member does not know of the claim.
$c->settle;
$c->hold_at($other, 'apply-row');
$origin->safe_psql($db, 'INSERT INTO small VALUES (0)');
$c->wait_held_at($other, 'apply-row');
succeeds($session, 'BEGIN; SET LOCAL quorum.apply_ahead_size = -1; UPDATE t SET n = 4', 'a claim that one member has not applied');
is($c->state_of_error($remote, 'UPDATE t SET n = n + 100 WHERE id = 10000'), '40001', 'certification refuses a writer there');
$c->release_at($other, 'apply-row');
commits('the claimant', 'COMMIT', 'SELECT sum(n) FROM t', '32000');

# ---------- claims, and sessions of the same member ----------

my $small = $c->session($origin);
succeeds($small, 'BEGIN; INSERT INTO t VALUES (-1, 0)', 'a small transaction is open');
succeeds($_, 'BEGIN; ' . rows(), 'a large one beside it, on the same table') for $session, $second;
is(progress('sum(claimed_tables)'), '2', 'both have claimed it');
$origin->safe_psql($db, 'INSERT INTO t VALUES (-2, 0)');
succeeds($_, 'COMMIT', 'all three commit') for $session, $second, $small;
is_everywhere('SELECT count(*) FROM t', '24002', 'loads side by side');

# A transaction that has failed after its proposal holds no lock, so only keys can order it.
my ($one_row, $all_rows) = map { "UPDATE t SET n = n + 1 WHERE id $_" } '= 10000', '< 18000';

sub in_doubt
{
	$c->hold_at($origin, 'apply-row', '*: t *');
	is($c->state_of_error($second, "BEGIN; SET LOCAL quorum.debug_fail_decided = on;
			$_[0]; SELECT quorum.current_xact_id(); COMMIT"),
		'40003', "$_[1] is in doubt");
	return $c->wait_held_at($origin, 'apply-row');
}

in_doubt($all_rows, 'a large transaction');
is($c->state_of_error($session, $one_row), '40001', 'a small one that changes the same row is refused');
$c->release_at($origin, 'apply-row');
is_everywhere('SELECT n FROM t WHERE id = 10000', '5', 'the large one');

in_doubt($one_row, 'a small transaction');
start($session, "BEGIN; $one_row; $all_rows; COMMIT");
$c->wait_until('the claim waits to be applied', sub { $c->ask($origin, "SELECT 1 FROM quorum.waits WHERE query LIKE '%< 18000%'") });
$c->release_at($origin, 'apply-row');
is(finish($session), '40001', 'a large one that changes the same row is refused');
is_everywhere('SELECT n FROM t WHERE id = 10000', '6', 'the small one');

# ---------- failures ----------

$_->quit for $second, $small, $remote;
$c->hold_at($origin, 'chunk-staged', '*: 2');
start($session, rows());
$c->wait_held_at($origin, 'chunk-staged');
$c->kill9($other);
my $joined = $c->add_node;
$c->restart($other);
$c->wait_for_leader;
$joined->start;
$joined->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($joined, $third);
$c->release_at($origin, 'chunk-staged');
is(finish($session), '', 'the leader is killed and a member joins between two chunks');
is_everywhere('SELECT count(*) FROM t', '32002', 'the transaction');

for my $point ([ 'chunk-staged', '*: 2' ], ['claimant-proposes'])
{
	$c->hold_at($origin, @$point);
	my $doomed = $c->session($origin);
	start($doomed, rows());
	$c->wait_held_at($origin, $point->[0]);
	$c->kill9($origin);
	$doomed->{run}->kill_kill;
	$c->release_at($origin, $point->[0]);
	$c->restart($origin);
	is_everywhere('SELECT count(*) FROM t', '32002', "origin killed at $point->[0]: nothing");
}

$c->hold_at($third, 'apply-row', '*apply worker: t 5000');
$origin->safe_psql($db, 'SET quorum.apply_ahead_size = -1; ' . rows());
$c->wait_held_at($third, 'apply-row');
$c->kill9($c->nodes);
$c->release_at($third, 'apply-row');
$c->restart($c->nodes);
is_everywhere('SELECT count(*) FROM t', '40002', 'all are killed while one applies it: everything');

$session->{run}->kill_kill;
done_testing();
