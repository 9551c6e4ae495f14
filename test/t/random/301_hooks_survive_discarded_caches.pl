# A tour through every hook and worker, short enough for servers that run a thousand times slower.
# It looks for pointers that outlive a cache entry or a memory context (make check-assert).
#
#	PGQ_DISCARD_CACHES=1	all processes drop their caches at every chance; needs a server with assertions
#	PGQ_VALGRIND=1			the servers run under Valgrind (test/lib/tools/stage.sh)
# Neither holds while the cluster is set up. Without them the tour takes seconds.
#
# Set-up: wal_level, max_prepared_transactions, max_worker_processes, quorum.http_address, so that all workers run.
# Set-up: quorum.debug_always_busy, so that entries are applied in parallel.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $valgrind = delete $ENV{PGQ_VALGRIND};
my $http = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 1,
	conf => "wal_level = logical\nmax_prepared_transactions = 4\nmax_worker_processes = 16\nquorum.debug_always_busy = on\n");
my ($n1, $n2) = ($c->node(1), $c->add_node(conf => "quorum.http_address = '$http'\n"));

$c->found;
$c->ddl(<<'SQL');
	CREATE TYPE mood AS ENUM ('sad', 'glad');
	CREATE TABLE t (id serial PRIMARY KEY, v int, m mood);
	CREATE INDEX ON t (v) WHERE m = 'sad';
	INSERT INTO t VALUES (-1, 1, 'sad'), (-2, 2, 'sad');
	CREATE TABLE child (id int REFERENCES t) PARTITION BY LIST (id);
	CREATE TABLE child_all PARTITION OF child DEFAULT;
	CREATE TABLE word (w text);
	CREATE FUNCTION origin_only() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN ASSERT current_setting('quorum.node_name') = 'n1'; RETURN NULL; END $$;
	CREATE TRIGGER origin_only AFTER TRUNCATE ON word EXECUTE FUNCTION origin_only();
	ALTER TABLE word ENABLE ALWAYS TRIGGER origin_only;
	CREATE FUNCTION looked_up(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN PERFORM FROM public.word; RETURN $1; END';
	CREATE TABLE cart (id int PRIMARY KEY, v int);
	SELECT quorum.add_table('cart', asynchronous => true);
	CREATE FUNCTION step(jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT $1';
	CREATE TABLE parcel (id int PRIMARY KEY);
	CREATE PUBLICATION parcels FOR TABLE parcel;
	SELECT quorum.create_feed('parcels', 'parcels');
SQL

if ($valgrind || $ENV{PGQ_DISCARD_CACHES})
{
	$QuorumCluster::PATIENCE_S = $ENV{PGCTLTIMEOUT} = 900;
	$ENV{PGQ_VALGRIND} = $valgrind if $valgrind;
	for my $node ($c->nodes)
	{
		$node->stop;
		$node->append_conf('postgresql.conf', join "\n", 'autovacuum = off', "quorum.election_timeout = '10s'", "quorum.lease_timeout = '1h'",
			"quorum.max_clock_offset = '1min'", "quorum.ddl_lock_timeout = '10min'", 'debug_discard_caches = ' . ($ENV{PGQ_DISCARD_CACHES} // 0),
			map { "quorum.$_ = 0" } qw(read_timeout applied_timeout commit_timeout max_evaluation_time max_member_lag flow_control_lag schema_check_interval));
	}
	$c->restart($c->nodes);
}

# The observer keeps its caches.
my ($one, $observer) = map { PlainSession->new($_) } $n1, $n2;
$observer->must('SET debug_discard_caches = 0');

sub observe { my ($sql) = @_; return $c->wait_until($sql, sub { $observer->must($sql) eq 't' }); }

sub gives
{
	my ($session, $name, $sql, $rows) = @_;
	my $result = $session->run($sql);

	return is($result->{error} || $result->{rows}, $rows // '', $name);
}

sub hold_apply { $observer->must($_) for "ALTER SYSTEM SET quorum.debug_apply_hold = $_[0]", 'SELECT pg_reload_conf()'; }

observe('SELECT has_quorum AND detail IS NULL FROM quorum.status');

# --- a session's first statement ---

for my $level (qw(eventual bounded_staleness read_your_writes causal strong))
{
	gives(PlainSession->new($n2, "-c quorum.read_consistency=$level"), "a first read, $level", 'SELECT count(*) FROM t', 2);
}

my $two = PlainSession->new($n2, '-c quorum.read_consistency=strong');
hold_apply('on');
$c->wait_until('a strong read has to wait', sub {
	$one->must('UPDATE t SET v = v WHERE id = -1');
	return $observer->run(q(SET LOCAL quorum.read_timeout = 300; SET LOCAL quorum.read_consistency = strong; SELECT FROM t))->{state} ne '';
});
$two->post('SELECT count(*) FROM t');
observe(q(SELECT count(*) > 0 FROM pg_stat_activity WHERE query = 'SELECT count(*) FROM t' AND wait_event_type = 'Extension'));
$observer->must('ANALYZE t');
hold_apply('off');
is(($two->result($QuorumCluster::PATIENCE_S) // {})->{rows}, 2, 'a first read waits while its table is analyzed');

# --- rows ---

gives($one, 'a sequence, a savepoint, a notification', q(BEGIN; INSERT INTO t (v) VALUES (3) RETURNING id;
	SAVEPOINT s; DELETE FROM t WHERE false; ROLLBACK TO s; NOTIFY news; COMMIT), 1);
gives($one, 'a partition and a foreign key', 'INSERT INTO child VALUES (1)');
gives($one, "row locks, $_", "SET LOCAL quorum.row_locks = $_; SELECT id FROM t WHERE id = 1 FOR UPDATE;
	INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET v = t.v + 1", 1) for qw(cluster adaptive);
gives($one, 'COPY', q(COPY word FROM PROGRAM 'echo a'; COPY word TO STDOUT), "a\n");
gives($one, 'TRUNCATE', 'TRUNCATE word');
gives($one, 'a large object', q(SELECT lo_from_bytea(4711, 'x')), 4711);
gives($one, 'PREPARE TRANSACTION', q(BEGIN; INSERT INTO parcel VALUES (1); PREPARE TRANSACTION 'p'));
gives($two, 'COMMIT PREPARED', q(COMMIT PREPARED 'p'));

gives($two, 'SERIALIZABLE notes scans', q(BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL enable_seqscan = off; SET LOCAL jit = off;
	SELECT (SELECT count(*) FROM t WHERE v = g AND m = 'sad' AND id + 1 < 2) FROM generate_series(1, 2) g), "1\n1");
$one->must(q(BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO t VALUES (9, 1, 'sad'); COMMIT));
gives($two, 'and repeats them', 'INSERT INTO parcel VALUES (2); COMMIT');

$two->must('BEGIN; SET LOCAL quorum.replay = transaction; UPDATE t SET v = v + 1 WHERE id = 1');
$one->must('SET LOCAL quorum.write_consistency = applied_all; UPDATE t SET v = v + 1 WHERE id = 1');
gives($two, 'an apply conflict and a replay', 'COMMIT; SELECT v FROM t WHERE id = 1', 7);

# --- the schema ---

gives($one, 'CREATE TABLE AS', 'CREATE TABLE made AS SELECT 1 AS id');
gives($one, 'a rewrite', 'ALTER TABLE made ADD r float8 DEFAULT random()');
gives($one, 'an index job', 'CREATE INDEX CONCURRENTLY ON made (id)');
gives($one, 'DROP TABLE', 'DROP TABLE made');
gives($one, 'an index whose function reads its table', 'CREATE UNIQUE INDEX ON word (looked_up(w))');
gives($one, 'gets a row', q(BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO word VALUES ('b'); COMMIT));

# --- features ---

$one->must('SELECT quorum.hlc_watermark() < quorum.hlc_now()');
my $token = $one->must('SHOW quorum.causal_token');
$one->must('UPDATE t SET v = 0 WHERE id = 9; ANALYZE quorum.token_key');
isnt($one->must('SHOW quorum.causal_token'), $token, 'a commit advances the causal token');
gives($one, 'an advisory lock', 'SELECT pg_try_advisory_xact_lock(1)', 't');
gives($one, 'an idempotency key', q(BEGIN; SET LOCAL quorum.idempotency_key = 'k'; INSERT INTO parcel VALUES (3); COMMIT));
gives($one, 'a feed', q(SELECT count(*) FROM quorum.feed_changes('parcels')), 3);
$one->must('INSERT INTO cart VALUES (1, 1)');
ok(observe('SELECT count(*) = 1 FROM cart'), 'an asynchronous table');
$observer->must(q(SELECT quorum.start_saga('trip', ARRAY['step'])));
ok(observe(q(SELECT state = 'done' FROM quorum.sagas)), 'a saga');

# Under Valgrind the metrics can take longer than the worker allows a query.
my ($route, $answer) = $valgrind ? ('ready', qr/^ready$/) : ('metrics', qr/applied_index/);
ok(QuorumCluster::poll(sub { `curl -s --noproxy '*' http://$http/$route` =~ $answer }), 'the HTTP worker');

# --- table sync ---

gives($one, 'a repair', q(SELECT quorum.resync_table('t', source => 'n1', target => 'n2')));
gives($one, 'a consistency check', q(SELECT bool_and(same), count(*) FROM quorum.verify('t')), 't|2');
gives($observer, 'all has arrived', 'SELECT (TABLE word), (TABLE child), count(*) FROM parcel', 'b|1|3');

done_testing();
