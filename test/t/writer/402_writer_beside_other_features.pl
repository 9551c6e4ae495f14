# One writer beside other features: what a reader cannot do to it, and what outlasts a change of writers.
#
# Set-up: max_prepared_transactions, for those that outlast their writer.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.writer_timeout = '10min'\nmax_prepared_transactions = 5\n")->found;
my ($n1, $n2) = $c->nodes;
my $SERIALIZABLE = 'BEGIN ISOLATION LEVEL SERIALIZABLE';

sub sql { return $_[0]->safe_psql('postgres', $_[1]); }
sub state_on { return PlainSession->new($_[0])->run($_[1])->{state}; }

# A session that has run this.
sub client
{
	my $session = PlainSession->new($_[0]);

	$session->must($_[1]);
	return $session;
}

# Two of these with different ids are a write skew.
sub skew { return "SELECT sum(v) FROM t; UPDATE t SET v = v + 1 WHERE id = $_[0]"; }

$c->ddl(q(
	CREATE ROLE app;
	CREATE TABLE t (id serial PRIMARY KEY, v int); INSERT INTO t (v) VALUES (0), (0); ALTER TABLE t OWNER TO app;
	CREATE VIEW of_t AS TABLE t;
	CREATE TABLE loaded AS SELECT unnest('{1,1}'::int[]) AS a;
	CREATE TABLE done (a int);
	CREATE UNLOGGED TABLE altered (a int);
	CREATE UNLOGGED TABLE indexed (a int);
	CREATE DOMAIN base AS int; CREATE DOMAIN derived AS base; CREATE UNLOGGED TABLE typed (a derived);
	CREATE TABLE own (a int); SELECT quorum.remove_table('own');
	CREATE FUNCTION step(jsonb) RETURNS jsonb LANGUAGE sql AS 'INSERT INTO public.done VALUES (1) RETURNING NULL::jsonb'));
sql($n2, 'INSERT INTO altered VALUES (NULL); INSERT INTO indexed VALUES (1), (1); INSERT INTO typed VALUES (NULL)');
sql($n2, "$SERIALIZABLE; ${\ skew(1)}; PREPARE TRANSACTION 'p'");
my $parsed = client($n1, "$SERIALIZABLE; PREPARE q AS TABLE t");
my $goes_on = client($n1, "$SERIALIZABLE; TABLE done");
$c->ddl(q(SELECT quorum.set_writers('one')));
is($goes_on->run('INSERT INTO done VALUES (0); COMMIT')->{state}, '', "the first writer's serializable transactions go on");
is($parsed->run('TABLE done')->{state}, '40001', 'a snapshot from when all wrote is not left to PostgreSQL, even if no query has used it');
$parsed->must('ROLLBACK');
is(state_on($n1, "$SERIALIZABLE; ${\ skew(2)}; COMMIT"), '40001', 'no write skew with a transaction that was prepared while all wrote');
sql($n1, q(COMMIT PREPARED 'p'));

# ---------- a reader ----------

is(state_on($n2, $_), '25006', "refused: $_") for 'BEGIN; LOCK of_t', q(SELECT pg_logical_emit_message(true, 'a', 'b')), q(DELETE FROM own; SELECT setval('t_id_seq', 1));
is(state_on($n2, $_), '0A000', "refused: $_") for "$SERIALIZABLE; COPY t TO STDOUT", 'TABLE altered', 'CREATE TEMP TABLE m AS TABLE altered';
is(sql($n2, 'COPY indexed TO STDOUT'), "1\n1", 'its unlogged rows from before can be dumped');

my $open = client($n1, 'BEGIN; UPDATE t SET v = 0');
sql($n2, 'SET ROLE app; REINDEX TABLE t');
is($open->run('COMMIT')->{state}, '', "its maintenance aborts none of the writer's transactions");

is(state_on($n2, q(DO $$ BEGIN PERFORM quorum.start_saga('s', '{step}'); CALL quorum.run_saga('s'); END $$)), '25006', "it does not fail a saga's step");
sql($n2, q(SELECT quorum.start_saga('later', '{step}')));
$c->comes_to_be($n2, q(SELECT state FROM quorum.sagas WHERE name = 'later'), 'done', '... which the writer runs');

SKIP:
{
	skip 'partitioned tables cannot be unlogged', 4 if QuorumCluster::major() >= 18;
	like(PlainSession->new($n1)->run('CREATE UNLOGGED TABLE parts (a int) PARTITION BY LIST (a); CREATE TABLE part PARTITION OF parts DEFAULT')->{notices},
		qr/"part" is a partition of an unlogged table/, 'a logged table whose rows it will not get says so');
	like(sql($n1, q(SELECT problem FROM quorum.check_database() WHERE object = 'table public.part')), qr/not replicated/, '... and check_database() lists it');

	$c->ddl('CREATE UNLOGGED TABLE split (a int) PARTITION BY LIST (a); CREATE UNLOGGED TABLE rest PARTITION OF split DEFAULT; CREATE UNLOGGED TABLE second (a int)');
	$c->ddl(q(SELECT quorum.set_writers('all')));
	sql($n2, 'INSERT INTO split VALUES (1); INSERT INTO second VALUES (1)');
	$c->ddl(q(SELECT quorum.set_writers('one')));
	is(state_on($n1, 'CREATE UNLOGGED TABLE first PARTITION OF split FOR VALUES IN (1)'), '', 'its rows in a default partition prevent no other');
	$c->ddl('ALTER TABLE split ATTACH PARTITION second FOR VALUES IN (2)');
	is(sql($n2, q(SELECT relispartition FROM pg_class WHERE relname = 'second')), 't', 'it attaches a table in which it has rows that do not fit');
}

$c->ddl('ALTER TABLE loaded SET UNLOGGED');
is(sql($n2, 'COPY loaded TO STDOUT'), '', 'SET UNLOGGED leaves it no copy');
$c->ddl('DELETE FROM loaded; INSERT INTO altered VALUES (1); ALTER TABLE loaded ADD PRIMARY KEY (a); ALTER TABLE altered ADD PRIMARY KEY (a); CREATE UNIQUE INDEX ON indexed (a)');
is(sql($n2, q(SELECT count(*) FROM pg_indexes WHERE tablename IN ('loaded', 'altered', 'indexed'))), 3, 'its unlogged rows cost it no constraint');
is(state_on($n1, 'ALTER DOMAIN base SET NOT NULL'), '', '... nor one of a domain');
is(sql($n1, 'TABLE altered'), 1, "the writer's rows stay");

# ---------- a prepared transaction that yields its locks, as it also does to a table sync ----------

sql($n1, "$SERIALIZABLE; SELECT pg_advisory_xact_lock(4); TABLE done; ${\ skew(1)}; PREPARE TRANSACTION 'p'");
my ($spans, $waiter, $vacuum) = map { client($n1, $_) } "$SERIALIZABLE; TABLE t", 'SELECT', 'SELECT';
$waiter->post(q(SELECT pg_advisory_xact_lock(4); SELECT count(*) FROM quorum._prepared WHERE gid = 'p'));
$c->wait_until('a session waits for it', sub { sql($n1, q(SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'advisory')) });
$vacuum->post('VACUUM FULL quorum._prepared');

# Whoever comes to that table behind VACUUM makes it yield, and a worker may be first.
$c->wait_until('VACUUM waits, or has run', sub {
	sql($n1, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'VACUUM FULL' AND (wait_event_type = 'Lock' OR state = 'idle'))) });
sql($n1, q(BEGIN; PREPARE TRANSACTION 'behind'; COMMIT PREPARED 'behind'));
$vacuum->result($QuorumCluster::PATIENCE_S);
is($spans->run('INSERT INTO done VALUES (3); COMMIT')->{state}, '40001', 'no write skew with one that has yielded since the read');
is(state_on($n1, "$SERIALIZABLE; ${\ skew(2)}; COMMIT"), '40001', '... or before it');
is(sql($n1, 'SELECT pg_try_advisory_xact_lock(4)'), 'f', 'its advisory lock is held');
sql($n1, q(COMMIT PREPARED 'p'));
is($waiter->result($QuorumCluster::PATIENCE_S)->{rows} =~ s/\s//gr, 0, '... also against a session that was waiting for it');

# ---------- without the lease ----------

$c->pause($n2);
$c->wait_until('the lease is over', sub { $open->must('SELECT quorum.is_writer()') eq 'f' });
$open->must(q(SET statement_timeout = '300ms'));
is($open->run('SELECT pg_try_advisory_lock(1)')->{state}, '57014', 'a writer that may have a successor grants no advisory lock');
$c->resume($n2);

# ---------- changes of writers ----------

for my $change ([ $n1, $n2, q(move_writer('n2')) ], [ $n2, $n1, q(set_writers('all')) ])
{
	my ($from, $to, $call) = @$change;

	$c->writer;
	my ($has_read, $has_snapshot, $has_parsed) = map { client($to, $_) } 'BEGIN; TABLE t', "$SERIALIZABLE; SELECT", "$SERIALIZABLE; PREPARE q AS TABLE t";
	sql($from, "$SERIALIZABLE; SELECT pg_advisory_xact_lock(5), pg_advisory_xact_lock_shared(6); SAVEPOINT s; SELECT pg_advisory_xact_lock(7); ROLLBACK TO s;
		${\ skew(1)}; PREPARE TRANSACTION 'p'");
	is(state_on($from, "$SERIALIZABLE; TABLE t; COMMIT"), '', 'on its own writer, a prepared transaction is left to PostgreSQL');
	sql($to, "SELECT quorum.$call");
	$c->wait_until('no worker is about to close the holders of advisory locks', sub {
		sql($to, q(SELECT writers = 'one' OR NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type ~ 'writer worker') FROM quorum.status)) eq 't';
	});

	is($has_read->run('INSERT INTO done VALUES (2)')->{state}, '40001', "$call: a transaction that has read as a reader's does not write");
	is($has_read->run('ROLLBACK; INSERT INTO done VALUES (2)')->{state}, '', '... but the next one does');
	is($has_snapshot->run('TABLE done')->{state}, '40001', "a reader's snapshot does not become a serializable one");
	is($has_parsed->run('TABLE done')->{state}, '40001', '... nor does one that no query has used');

	is(state_on($to, "$SERIALIZABLE; $_; COMMIT"), '40001', "the prepared changes are not missed by: $_") for skew(2), 'TABLE of_t', 'COPY t TO STDOUT';
	is(sql($to, 'SELECT pg_try_advisory_xact_lock_shared(5), pg_try_advisory_xact_lock(6), pg_try_advisory_xact_lock_shared(6), pg_try_advisory_xact_lock(7)'),
		'f|f|t|t', 'its advisory locks are held');
	is(state_on($to, q(SET lock_timeout = '50ms'; SELECT pg_advisory_lock(5))), '55P03', '... and waited for');

	my $early = client($to, "$SERIALIZABLE; TABLE done");
	$has_read->post('SELECT pg_advisory_xact_lock(5)');
	sql($to, q(COMMIT PREPARED 'p'));
	is($has_read->result($QuorumCluster::PATIENCE_S)->{state}, '', '... until the decision');
	is($early->run(skew(2))->{state}, '40001', 'a snapshot from before the decision is still refused');
	is($early->run("ROLLBACK; $SERIALIZABLE; ${\ skew(2)}; COMMIT")->{state}, '', 'a later one is not');
}

# ---------- serializable transactions that outlast a writer ----------

my $until_all = client($n2, "$SERIALIZABLE; TABLE t");
$c->ddl("SELECT quorum.set_writers('one'); $SERIALIZABLE; ${\ skew(1)}; COMMIT; SELECT quorum.set_writers('all')");
is($until_all->run('UPDATE t SET v = v + 1 WHERE id = 2; COMMIT')->{state}, '40001', 'no write skew with a writer that has come and gone');

my $until_move = client($n2, "$SERIALIZABLE; TABLE t");
sql($n1, "SELECT quorum.set_writers('one'); $SERIALIZABLE; ${\ skew(1)}; COMMIT");

# ---------- prepared transactions and unlogged tables ----------

sql($n1, q(
	BEGIN; INSERT INTO altered VALUES (2); PREPARE TRANSACTION 'unlogged';
	BEGIN; SELECT pg_advisory_xact_lock(8), txid_current(); PREPARE TRANSACTION 'lock';
	INSERT INTO indexed VALUES (3); BEGIN; COMMENT ON INDEX indexed_a_idx IS 'x'; PREPARE TRANSACTION 'index';
	SELECT quorum.move_writer('n2')));
is($until_move->run('UPDATE t SET v = v + 1 WHERE id = 2; COMMIT')->{state}, '40001', 'no write skew with the predecessor');
is(sql($n2, 'SELECT pg_try_advisory_xact_lock(8)'), 'f', 'one that has touched no replicated table keeps its advisory lock');
is(state_on($n2, "COMMIT PREPARED '$_'"), '', "... and the next writer finishes it: $_") for qw(unlogged lock);
is(state_on($n1, q(SET statement_timeout = '20s'; SELECT quorum.move_writer('n1'))), '', 'its lock on an index does not hold up a take-over');
is(sql($n1, q(COMMIT PREPARED 'index'; TABLE indexed; TABLE altered)), '', '... which empties the tables');

# ---------- a saga's step that outlasts its writer ----------

sql($n1, q(CREATE FUNCTION slow_step(jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$ BEGIN
		LOCK public.altered IN EXCLUSIVE MODE;
		PERFORM pg_sleep(600) WHERE NOT EXISTS (SELECT FROM public.done WHERE a = 9);
		RETURN NULL;
	END $$));
sql($n1, q(SELECT quorum.start_saga('slow', '{slow_step}')));
$c->wait_until('it runs', sub { sql($n1, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep')) });
sql($n1, q(INSERT INTO done VALUES (9); SELECT quorum.move_writer('n2')));
is(state_on($n2, q(SET statement_timeout = '20s'; SELECT quorum.move_writer('n1'))), '', 'its lock on an unlogged table does not hold up a take-over');
$c->comes_to_be($n1, q(SELECT state FROM quorum.sagas WHERE name = 'slow'), 'done', '... and it is run again');

# ---------- a smart shutdown ----------

sql($_, q(ALTER SYSTEM SET quorum.writer_timeout = '3s'; SELECT pg_reload_conf())) for $c->nodes;

# This session is not closed, and so keeps the majority alive.
my $other_database = $n1->background_psql('template1');
kill 'TERM', $n1->{_pid};
$c->comes_to_be($n2, 'SELECT quorum.is_writer()', 't', 'a writer that takes no new connections is replaced');
$n1->stop;
$other_database->quit;

done_testing();
