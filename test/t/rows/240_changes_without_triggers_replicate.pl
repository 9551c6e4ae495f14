# What code in C does to replicated tables and sequences reaches all members, or is refused.
#
# Set-up: dynamic_library_path, for the functions in C.
# Set-up: quorum.cluster_advisory_locks, to hold a statement on one server.
use strict;
use warnings;

use Neighbor;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => $Neighbor::CONF)->found;
my ($n1, $n2) = $c->nodes;

$c->ddl($Neighbor::FUNCTIONS . q(
	CREATE TABLE t (id int PRIMARY KEY, v text UNIQUE);
	CREATE TABLE keyless (id int, v text);
	CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t);
	CREATE TABLE p (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
	CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20);
	CREATE TABLE merged (id int PRIMARY KEY, v text);
	CREATE TABLE ordinary (id int, v text);
	CREATE SEQUENCE s;
	CREATE ROLE plain LOGIN));
$c->ddl(q(SELECT quorum.remove_table('ordinary'); SELECT quorum.add_table('merged', asynchronous => true)));

my ($s1, $s2) = map { $c->session($_) } $n1, $n2;

sub rows_of { return "SELECT string_agg(id || v, ' ' ORDER BY id, v) FROM $_[0]"; }

# The statements succeed on n1, and leave these rows on both members.
sub leaves
{
	my ($sql, $table, $rows, $what) = @_;
	my $error = $c->error_of($s1, $sql);

	$c->settle;
	is(join('; ', $error, map { $c->ask($_, rows_of($table)) } $n1, $n2), "; $rows; $rows", $what);
}

# --- rows ---

leaves(q(SELECT c_insert('t', g, chr(96 + g)) FROM generate_series(1, 3) g), 't', '1a 2b 3c', 'insertions');
leaves(q(SELECT c_update('t', 1, 1, 'x'), c_update('t', 2, 4, 'b')), 't', '1x 3c 4b', 'updates, of the key too');
leaves(q(SELECT c_delete('t', 3), c_insert('t', 3, 'c2')), 't', '1x 3c2 4b', 'a row is replaced by one command');
leaves(q(BEGIN; SELECT c_insert('t', 5, 'e'); UPDATE t SET v = 'f' WHERE id = 5; SELECT c_update('t', 5, 5, 'g');
	INSERT INTO t VALUES (6, 'h'); SELECT c_delete('t', 6); SELECT c_delete('t', 1); INSERT INTO t VALUES (1, 'x2'); COMMIT),
	't', '1x2 3c2 4b 5g', 'among statements that depend on them');
leaves(q(BEGIN; SAVEPOINT a; SELECT c_delete('t', 1); INSERT INTO t VALUES (7, 'no'); ROLLBACK TO a;
	SAVEPOINT b; SAVEPOINT c; DELETE FROM t WHERE id = 4; SELECT c_delete('t', 3); RELEASE c; SAVEPOINT d;
	SELECT c_delete('t', 5); COMMENT ON TABLE t IS 'no'; ROLLBACK TO d; RELEASE b; COMMIT), 't', '1x2 5g', 'savepoints');
leaves(q(BEGIN; SELECT c_insert('keyless', 1, 'a') FROM generate_series(1, 2); SELECT c_insert('keyless', 2, 'b');
	SELECT c_update('keyless', 1, 3, 'c'); COMMIT), 'keyless', '2b 3c 3c', 'a table without a key');
leaves(q(BEGIN; SELECT c_delete('keyless', 3); ALTER TABLE keyless ADD UNIQUE (id), ADD extra int, ALTER v TYPE varchar(9);
	SELECT c_insert('keyless', 4, 'd'); CLUSTER keyless USING keyless_id_key; SELECT c_delete('keyless', 2); COMMIT),
	'keyless', '4d', 'before and after statements that rewrite the table');
leaves(q(BEGIN; CREATE TABLE fresh (id int, v text); SELECT c_insert('fresh', 1, 'a'); SELECT quorum.add_table('fresh');
	SELECT c_insert('fresh', 2, 'b'); COMMIT), 'fresh', '1a 2b', 'before and after add_table()');
leaves(q(SELECT c_insert('fresh', 3, string_agg(md5(g::text), '')) FROM generate_series(1, 500) g;
	VACUUM fresh; SELECT c_delete('fresh', 3)), 'fresh', '1a 2b', 'a value in the TOAST table, on a page that was all-visible');
leaves(q(SET client_min_messages = error; SET track_counts = off; SELECT c_delete('fresh', 1); RESET ALL), 'fresh', '2b', 'with track_counts off');
leaves(q(SET ROLE plain; SELECT c_insert('fresh', 4, 'd'); RESET ROLE), 'fresh', '2b 4d', 'as a role without privileges');
is($c->error_of($s1, q(BEGIN; SELECT c_insert('merged', 1, 'a'); UPDATE merged SET v = 'b'; SELECT c_update('merged', 1, 1, 'c'); COMMIT)), '',
	'an asynchronous table is written');
$c->comes_to_be($n2, rows_of('merged'), '1c', 'and merged');

# --- TRUNCATE ---

leaves(q(SELECT c_insert('p1', 1, 'a'), c_insert('p2', 11, 'k')), 'p', '1a 11k', 'partitions');
leaves(q(SELECT c_truncate('p1')), 'p', '11k', 'one is truncated');
leaves(q(BEGIN; INSERT INTO p VALUES (12, 'no'); SELECT c_truncate('p2'); INSERT INTO p VALUES (11, 'no'); SELECT c_truncate('p2');
	INSERT INTO p VALUES (11, 'l'), (2, 'b'); SELECT c_insert('p2', 13, 'm'); COMMIT), 'p', '2b 11l 13m', 'twice, between rows');
leaves(q(BEGIN; TRUNCATE p; INSERT INTO p VALUES (3, 'no'), (14, 'n'); SELECT c_truncate('p1'); SELECT c_insert('p1', 4, 'd');
	SAVEPOINT a; SELECT c_truncate('p2'); ROLLBACK TO a; COMMIT), 'p', '4d 14n', 'after a statement, and in a savepoint');
leaves(q(BEGIN; SELECT c_truncate('fresh'); INSERT INTO fresh SELECT g, 'no' FROM generate_series(1, 3) g; SELECT c_truncate('fresh');
	INSERT INTO fresh SELECT g, 'z' FROM generate_series(1, 4) g; COMMIT), 'fresh', '1z 2z 3z 4z', 'a whole table');
leaves(q(BEGIN; TRUNCATE keyless; INSERT INTO keyless VALUES (1, 'a'); ALTER TABLE keyless ALTER extra TYPE bigint; INSERT INTO keyless VALUES (2, 'b');
	COMMIT), 'keyless', '1a 2b', 'a rewrite is no truncation');

# --- conflicts ---

$c->error_of($s1, q(BEGIN; SELECT c_delete('t', 5)));
$c->error_of($s2, q(INSERT INTO child VALUES (1, 1)));
is($c->state_of_error($s2, q(UPDATE t SET v = 'first' WHERE id = 5)), '', 'another member changes a row that is deleted from C');
is($c->state_of_error($s1, 'COMMIT'), '40001', 'and the deletion is refused');

# The index expression holds the first INSERT between its check for a conflict and its insertion.
$c->ddl(q(CREATE FUNCTION held(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF current_setting('test.hold', true) = 'on' THEN PERFORM pg_advisory_xact_lock_shared(1); END IF; RETURN $1; END $$;
	CREATE TABLE raced (id int, v text); CREATE INDEX ON raced (held(id)); CREATE UNIQUE INDEX ON raced (id)));
my $holder = $c->session($n1);
$holder->query_safe('SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(1)');
$s1->query_until(qr/sent/, "BEGIN; SET LOCAL test.hold = on; SET LOCAL quorum.cluster_advisory_locks = off;\n\\echo sent\nINSERT INTO raced VALUES (1, 'late') ON CONFLICT (id) DO UPDATE SET v = 'both';\n");
$c->wait_until('the upsert waits', sub { $c->ask($n1, q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted)) eq '1' });
$holder->query_safe(q(INSERT INTO raced VALUES (1, 'early'), (2, 'b'); SELECT pg_advisory_unlock(1)));
is($s1->query(q(SELECT pg_stat_get_xact_tuples_deleted('raced'::regclass))), 1, 'an upsert that loses a race counts a deletion');
leaves(q(SELECT c_delete('raced', 2); COMMIT), 'raced', '1both', 'which is not taken for one from C');
$holder->quit;
leaves(q(INSERT INTO t SELECT 1, 'no' FROM c_delete('fresh', 1), c_insert('fresh', 0, 'c') ON CONFLICT DO NOTHING), 'fresh', '0c 2z 3z 4z',
	'nor is a row that is replaced from C during an upsert');

# --- what is refused ---

$c->fails_with($n1, q(INSERT INTO t SELECT 8, 'h' FROM c_insert('t', 9, 'i')), '0A000',
	qr/table "t" was changed without firing triggers.*HINT: .*statement of its own/s, 'rows that cannot be distinguished');
$c->fails_with($n1, q(SELECT c_insert('t', 9, 'i'), c_insert('ordinary', 1, 'a')), '0A000', qr/both replicated tables and ordinary table "ordinary"/,
	'a replicated and an ordinary table');
$c->fails_with($n1, q(SELECT c_truncate('merged')), '0A000', qr/cannot be truncated/, 'truncating an asynchronous table');
$c->fails_with($n1, q(SELECT c_insert(c_create_table('hidden'), 1, 'a')), '0A000', qr/table "hidden" was created without a statement.*HINT/s,
	'a table that is created from C');
my $keyed = q(BEGIN; SET LOCAL quorum.idempotency_key = 'once'; SELECT c_insert('fresh', 5, 'once'); COMMIT);
leaves($keyed, 'fresh WHERE id = 5', '5once', 'under an idempotency key');
$c->fails_with($n1, $keyed, '0A000', qr/repeats an idempotency key/, 'and its repetition');
leaves('', 't', '1x2 5first', 'none of these has left a row');

# --- sequences ---

sub draw { my ($session, $sql) = @_; my $values = $session->query_safe($sql); $c->settle; return $values; }
$s1->{stderr} = $s2->{stderr} = '';
is(join(' ', map { draw($_, q(SELECT c_nextval('s'))) } $s1, $s2, $s1, $s1, $s2), '1 2 3 4 5', 'values from C are unique');
is(draw($s1, q(SELECT c_nextval('s'), nextval('s'), c_nextval('s'))), '6|7|8', 'also beside nextval()');
is(draw($s2, q(SELECT c_nextval('s'))), 9, 'and the other member goes on behind them');
$s1->query_safe(q(BEGIN; SELECT c_nextval('s')));
is(draw($s2, q(SELECT nextval('s'))), 10, 'a member takes a value that an open transaction of another has drawn');
is($c->state_of_error($s1, 'COMMIT'), '40001', 'which is refused');
$s1->{stderr} = '';
$s1->query_safe(q(BEGIN; SELECT c_nextval('s')));
$n1->safe_psql($db, q(SELECT c_nextval('s')));
is($c->state_of_error($s1, 'COMMIT'), '', 'sessions of one member do not conflict');
draw($s1, q(SELECT c_setval('s', 3)));
is(draw($s2, q(SELECT nextval('s'))), 4, 'setval() from C');
draw($s1, q(SELECT c_setval('s', 3)));
is(draw($s2, q(SELECT nextval('s'))), 4, 'again, to the value that currval() has');
draw($s1, q(SELECT c_setval('s', 500, false)));
is(draw($s2, q(SELECT nextval('s'))), 500, 'forward, without is_called');
draw($s1, q(SELECT c_nextval('s'), c_setval('s', 20, false)));
is(draw($s2, q(SELECT nextval('s'))), 20, 'back, after a draw');
draw($s1, q(BEGIN; SELECT c_setval('s', 30, false); ALTER SEQUENCE s OWNED BY t.id; COMMIT));
is(draw($s2, q(SELECT nextval('s'))), 30, 'beside a statement that locks the sequence');
draw($s1, q(BEGIN; CREATE SEQUENCE new_s; SELECT c_nextval('new_s'); COMMIT));
is(draw($s2, q(SELECT nextval('new_s'))), 2, 'a sequence of the same transaction');
$c->fails_with($n1, q(CREATE SEQUENCE cached CACHE 5; SELECT c_nextval('cached')), '0A000', qr/HINT: .*CACHE 1/, 'a sequence with a cache');

# --- other kinds of process ---

my $log_size = -s $n1->logfile;
leaves(q(SELECT c_in_worker($$INSERT INTO t VALUES (2, 'sql')$$), c_in_worker($$SELECT c_insert('t', 3, 'c' || c_nextval('new_s'))$$)),
	't', '1x2 2sql 3c3 5first', 'a worker whose output is redirected');
unlike(slurp_file($n1->logfile, $log_size), qr/PANIC|ERROR|ignored/, 'and nothing fails after its commit');
leaves(q(SELECT c_break_channel(); DELETE FROM t WHERE id = 2), 't', '1x2 3c3 5first', 'an error after the commit record');
like(slurp_file($n1->logfile, $log_size), qr/LOG: .* was ignored: this channel takes no such message/, 'is only logged');

$c->merged;
is($c->ask($n1, 'SELECT count(*) FROM quorum.verify() WHERE same IS NOT TRUE'), 0, 'the members are equal');

$s2->quit;
$n2->stop;
$c->poll_no_quorum($n1);
is($c->error_of($s1, 'SELECT last_value FROM pg_sequences'), '', 'reading sequences needs no majority');
$s1->quit;

done_testing();
