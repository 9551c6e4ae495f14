# A member requests the pages of many rows before it applies them (src/apply_entry/prefetch.c).
# test/lib/tools/slow_reads.c counts the apply worker's reads, and knows which of them
# were announced.
#
# Set-up: shared_buffers and quorum.prefetch_distance, so that small tables exceed the memory of one member.
# Set-up: fsync, without which backend_flush_after has no effect.
use strict;
use warnings;
use feature 'state';

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->ready_made;
my ($origin, $warm, $cold) = $c->nodes;
my $disk = $cold->data_dir . '/slow_reads';
my $ROWS = 12_000;
my $CHANGES = 300;
my $delay_us = 300;    # of each read

# The low fill factors spread few rows over many pages.
$c->ddl(qq(
	CREATE DOMAIN positive AS bigint CHECK (VALUE > 0);
	CREATE TABLE t (gone int, id int PRIMARY KEY WITH (fillfactor = 10), n int, a positive, b int, email varchar(50), note text) WITH (fillfactor = 20);
	ALTER TABLE t DROP gone;
	INSERT INTO t SELECT 2 * g, 0, g, nullif(g % 3, 0), md5(g::text) FROM generate_series(1, $ROWS) g;
	CREATE INDEX ON t (b DESC NULLS LAST, a DESC) INCLUDE (id) WITH (fillfactor = 10);
	CREATE INDEX ON t (lower(email)) WITH (fillfactor = 20) WHERE email IS NOT NULL;
	CREATE TABLE full_pages (id int PRIMARY KEY WITH (fillfactor = 10), n int, code text, filler text);
	INSERT INTO full_pages SELECT 2 * g, 0, repeat(md5(g::text), 5), repeat('x', 400) FROM generate_series(1, $ROWS) g;
	CREATE INDEX ON full_pages (code);
	CREATE TABLE parts (id int PRIMARY KEY WITH (fillfactor = 10), n int) PARTITION BY HASH (id);
	CREATE TABLE part0 PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 0) WITH (fillfactor = 10);
	CREATE TABLE part1 (n int, id int NOT NULL) WITH (fillfactor = 10);
	ALTER TABLE parts ATTACH PARTITION part1 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	INSERT INTO parts SELECT 2 * g, 0 FROM generate_series(1, $ROWS) g;
	CREATE TYPE state AS ENUM ('new', 'open');
	CREATE TABLE tickets (id int, state state, n int, PRIMARY KEY (state, id) WITH (fillfactor = 10)) WITH (fillfactor = 10);
	INSERT INTO tickets SELECT 2 * g, 'open', 0 FROM generate_series(1, $ROWS) g;
	CREATE TABLE users (id int PRIMARY KEY WITH (fillfactor = 10), n int, email text, filler text);
	INSERT INTO users SELECT 2 * g, g, md5(g::text), repeat('x', 400) FROM generate_series(1, $ROWS) g;
	CREATE UNIQUE INDEX ON users (lower(email)) WITH (fillfactor = 20);
	CREATE INDEX ON users (n, id) WITH (fillfactor = 10);
	CREATE TABLE hot AS SELECT g AS id, 0 AS n FROM generate_series(1, 30) g;
	ALTER TABLE hot ADD PRIMARY KEY (id);
	CREATE TABLE small (id int PRIMARY KEY, n int);
	INSERT INTO small VALUES (1, 0)));
$cold->append_conf('postgresql.conf', "shared_buffers = '1MB'\nquorum.prefetch_distance = 16\nautovacuum = off\nfsync = on\n");
append_to_file($disk, '');
$cold->stop;
{
	local $ENV{LD_PRELOAD} = "$ENV{PGQ_TEST_DIR}/slow_reads.so";
	$c->restart($cold);
}
$c->settle;

sub apply_pid { return $cold->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker')); }
sub prefetched { return $cold->safe_psql($db, q(SELECT value FROM quorum.metrics WHERE name = 'pg_quorum_prefetched_pages_total')); }

# Numbers of rows all over the tables. None comes twice.
sub scattered
{
	state $drawn = 0;

	return map { ++$drawn * 7919 % $ROWS + 1 } 1 .. $CHANGES;
}

# One transaction for each statement.
sub backlog
{
	$c->hold_apply($cold, 'on');
	$origin->safe_psql($db, join ";\n", @_);
	$c->hold_apply($cold, 'off');
}

# The apply worker's reads for each row of these statements: those that it has waited for, and those that it has announced.
sub reads
{
	open my $file, '+<:raw', $disk or die "$disk: $!";
	syswrite $file, pack('q5', $delay_us, apply_pid(), 0, 0, 0);
	backlog(@_);
	$c->settle;
	my (undef, undef, $waited, $announced) = unpack 'q4', slurp_file($disk);

	note "$waited reads were waited for, $announced were announced";
	return ($waited / $CHANGES, $announced / $CHANGES);
}

# Each row needs so many pages, of which some are in shared buffers by chance.
sub is_prefetched
{
	my ($name, $pages, @statements) = @_;
	my ($waited, $announced) = reads(@statements);

	cmp_ok($waited, '<', 0.3, "$name: few reads are waited for");
	cmp_ok($announced, '>', $pages - 0.7, "$name: the pages are announced");
}

sub flushes { return (unpack 'q5', slurp_file($disk))[-1]; }
sub update_of { my ($table, $change) = @_; return map { "UPDATE $table SET $change WHERE id = 2 * $_" } scattered(); }

# ---------- what is prefetched ----------

# The worker fills its caches here.
$c->set_for_apply($cold, 'quorum.prefetch_distance', 0);
my $before = prefetched();
my ($waited, $announced) = reads(update_of('t', 'n = n + 1'));
cmp_ok($waited, '>', 1.3, 'with a distance of 0 the worker waits for each leaf and each row');
is($announced + prefetched() - $before, 0, '... and nothing is announced or counted');
$c->set_for_apply($cold, 'quorum.prefetch_distance', 16);

$before = prefetched();
is_prefetched('a HOT update', 2, update_of('t', 'n = n + 1'));
cmp_ok(prefetched() - $before, '>', 1.3 * $CHANGES, 'the metric counts the pages');
cmp_ok(prefetched() - $before, '<', 2.7 * $CHANGES, 'the other indexes are not read for a HOT update');
is_prefetched('an update of an indexed column', 4, update_of('t', 'a = a + 1'));
is_prefetched('an update on a full page', 3, update_of('full_pages', 'n = n + 1'));
is_prefetched('an insert', 3, map { "INSERT INTO t VALUES (2 * $_ + 1, 0, $_, nullif($_ % 3, 0), upper(md5('x$_')))" } scattered());
is_prefetched('a delete', 2, map { "DELETE FROM t WHERE id = 2 * $_" } scattered());
is_prefetched('partitions', 2, update_of('parts', 'n = n + 1'));
is_prefetched('an enum in the key', 2, map { "$_ AND state = 'open'" } update_of('tickets', 'n = n + 1'));
is_prefetched('one cold row among 30 cached ones', 2, map { "WITH h AS (UPDATE hot SET n = n + 1) $_" } update_of('parts', 'n = n + 1'));

# The third update finds entries of dead versions in the unique index.
$c->set_for_apply($cold, 'quorum.prefetch_distance', 4096);
my @repeated = update_of('users', 'n = n + 1');
is_prefetched("update $_ of a row with a unique expression, with a distance beyond shared buffers", 4, @repeated) for 1 .. 3;
$c->set_for_apply($cold, 'quorum.prefetch_distance', 16);
is_prefetched('one transaction with more rows than the distance', 2, 'BEGIN', update_of('parts', 'n = n + 1'), 'COMMIT');

# Up to 31 pages of the previous transaction still wait to be flushed.
reads(update_of('t', 'n = n + 1'));
cmp_ok(flushes(), '<', 32, 'the pages that small transactions evict are left to the kernel');
reads('BEGIN', update_of('t', 'n = n + 1'), 'COMMIT');
cmp_ok(flushes(), '>', 32, 'those of a larger one are flushed');

# On the cold member, other processes evict even the pages that are in constant use.
my $cached_changes = 'UPDATE small SET n = n + 1;' x $CHANGES;
$origin->safe_psql($db, $cached_changes);
$origin->safe_psql($db, 'UPDATE hot SET n = n + 1;' x 300);    # these rows use up any credit of earlier reads
$c->settle;
$c->hold_at($warm, 'prefetch');
$origin->safe_psql($db, $cached_changes);
$c->settle;
is($warm->safe_psql($db, 'SELECT n FROM small'), 2 * $CHANGES, 'nothing is prefetched while the pages are in shared buffers');
$c->release_at($warm, 'prefetch');

# ---------- only a hint ----------

# From here on the member prefetches for every row.
$c->set_for_apply($cold, 'quorum.debug_always_busy', 'on');
$c->set_for_apply($cold, 'quorum.max_parallel_apply_workers', 0);

# Each function of a user says when it is called on the cold member.
$c->ddl(q(
	CREATE FUNCTION noted(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RAISE LOG 'called by a user'; RETURN n; END$$;
	CREATE FUNCTION compare(a int, b int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.noted(btint4cmp(a, b)); END';
	CREATE OPERATOR CLASS own_ops FOR TYPE int USING btree AS
		OPERATOR 1 <, OPERATOR 2 <=, OPERATOR 3 =, OPERATOR 4 >=, OPERATOR 5 >, FUNCTION 1 compare(int, int);
	CREATE DOMAIN checked AS int CHECK (noted(VALUE) > 0);
	CREATE TABLE coded (id checked PRIMARY KEY, n int, list checked[]);
	CREATE INDEX ON coded (noted(n));
	CREATE INDEX ON coded ((n + noted(1)));
	CREATE INDEX ON coded (n) WHERE noted(n) > noted(0);
	CREATE INDEX ON coded (n own_ops);
	CREATE INDEX ON coded (list);
	INSERT INTO coded SELECT g, g, ARRAY[g] FROM generate_series(1, 10) g));

# The window has included the later entries, and the worker is held before the first row.
sub hold_after_window
{
	$c->hold_at($cold, 'apply-row', '*: small 2');
	backlog('BEGIN', ('UPDATE small SET n = n + 1') x 2, 'COMMIT', @_);
	return $c->wait_held_at($cold, 'apply-row');
}

sub locks_on
{
	return $cold->safe_psql($db, "SELECT count(*) FROM pg_locks WHERE pid = $_[0] AND relation = '$_[1]'::regclass");
}

my $log_start = -s $cold->logfile;
my $pid = hold_after_window('INSERT INTO coded VALUES (11, 11, ARRAY[11])', 'UPDATE coded SET n = -n WHERE id = 1');
unlike(slurp_file($cold->logfile, $log_start), qr/called by a user/, "prefetching calls no user's function");
is(locks_on($pid, 'coded'), 0, '... and keeps no lock');
$c->release_at($cold, 'apply-row');
$c->settle;
like(slurp_file($cold->logfile, $log_start), qr/called by a user/, 'applying does call them');

$c->hold_at($cold, 'prefetch');
backlog('UPDATE small SET n = n + 1', 'UPDATE coded SET n = 0 WHERE id = 2', 'ALTER TABLE parts ALTER n TYPE text', update_of('parts', q(n = 'x')));
$pid = $c->wait_held_at($cold, 'prefetch');
is(locks_on($pid, 'coded'), 1, 'a window includes later entries');
is(locks_on($pid, 'parts'), 0, '... but ends at a schema change');
$c->release_at($cold, 'prefetch');
$c->settle;

# REINDEX has an exclusive lock on the index, and lets the table be read.
my $session = $c->session($cold);
$session->query_safe('BEGIN; REINDEX INDEX coded_pkey');
hold_after_window('UPDATE coded SET n = 0 WHERE id = 3');
is($session->query_safe('SELECT 1'), 1, 'prefetching neither waits for a lock nor cancels its holder');
$session->query_safe('ROLLBACK');
$session->quit;
$c->release_at($cold, 'apply-row');
$c->settle;

$log_start = -s $cold->logfile;
$c->hold_at($cold, 'prefetch-fails');
($waited) = reads(update_of('t', 'n = n + 1'));
cmp_ok($waited, '>', 0.6, 'if prefetching fails, the rows are applied without it');
unlike(slurp_file($cold->logfile, $log_start), qr/WARNING|ERROR/, '... and nothing is reported');
$c->release_at($cold, 'prefetch-fails');

my %ends = (
	'a cancel' => sub { $cold->safe_psql($db, "SELECT pg_cancel_backend($_[0])") },
	'a termination' => sub { $cold->safe_psql($db, "SELECT pg_terminate_backend($_[0], 60000)") },
	'kill -9' => sub { $c->kill9($cold); $c->release_at($cold, 'prefetch'); $c->restart($cold) });
for my $how (sort keys %ends)
{
	$c->hold_at($cold, 'prefetch');
	backlog((update_of('t', 'a = a + 1'))[ 0 .. 30 ]);
	$ends{$how}->($c->wait_held_at($cold, 'prefetch'));
	$c->release_at($cold, 'prefetch');
	$c->settle;
	$c->tables_equal([qw(t full_pages parts coded small)], "after $how while prefetching");
}

done_testing();
