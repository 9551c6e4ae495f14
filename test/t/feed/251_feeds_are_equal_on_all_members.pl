# Change feeds: every member delivers the same transactions, whole and in order,
# or says that it cannot.
#
# Set-up: wal_level, for logical decoding.
# Set-up: max_wal_size, so that a feed holds more than that.
# Set-up: quorum.max_entry_size, so that a small transaction is sent in chunks.
# Set-up: quorum.debug_apply_fails, for an entry to skip.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "wal_level = logical\nquorum.max_log_size = '16MB'\n");
my ($n1, $n2, $n3) = $c->nodes;

$c->ready_made;
$c->ddl(q(
	CREATE ROLE consumer LOGIN REPLICATION; CREATE ROLE admin LOGIN IN ROLE quorum_admin;
	CREATE SCHEMA shop;
	CREATE TABLE shop.t (id int PRIMARY KEY, v text, j jsonb);
	ALTER TABLE shop.t ALTER v SET STORAGE EXTERNAL;
	CREATE TABLE shop.loose (id int PRIMARY KEY); SELECT quorum.add_table('shop.loose', asynchronous => true);
	CREATE TABLE cut (id int PRIMARY KEY, shown text, secret text) PARTITION BY RANGE (id);
	CREATE TABLE cut_1 PARTITION OF cut FOR VALUES FROM (0) TO (100);
	CREATE PUBLICATION shop FOR TABLES IN SCHEMA shop;
	CREATE PUBLICATION "Some, rows" FOR TABLE cut (id, shown) WHERE (id > 10) WITH (publish_via_partition_root);
));

sub as_role { return "SET ROLE $_[0]; $_[1]"; }
sub index_now { $c->settle; return $n1->safe_psql($db, 'SELECT quorum.snapshot_index()'); }

# One line for each transaction.
sub changes
{
	my ($node, $arguments, $more) = @_;

	return $node->safe_psql($db, as_role('consumer', qq(
		SELECT string_agg(concat_ws(' ', @{[ $more // '' ]} operation, table_name, old_row, new_row), '; ' ORDER BY ordinality)
		FROM quorum.feed_changes($arguments) WITH ORDINALITY GROUP BY log_index ORDER BY min(ordinality))));
}

# Runs the statements on n1, and compares what each member delivers.
sub delivers
{
	my ($feed, $sql, $wanted, $what) = @_;
	my $before = index_now();

	$n1->safe_psql($db, $sql);
	$c->settle;
	is(changes($_, "'$feed', $before"), $wanted, "$what, on " . $_->name) for $n1, $n2;
}

# --- creating ---

my (undef, $start, $warning) = $c->try_sql($n2, as_role('consumer', q(SELECT quorum.create_feed('all', 'shop'))));
like($warning, qr/leaves out tables that are asynchronous.*\nDETAIL:  shop\.loose/, 'a feed names the tables that it leaves out');
$n3->safe_psql($db, q(SELECT quorum.create_feed('some', 'Some, rows')));
like($n3->safe_psql($db, as_role('admin', q(SELECT problem FROM quorum.check_database() WHERE object = 'max_worker_processes'))),
	qr/\bfeeds: 1\b/, 'check_database() counts one worker for all feeds');

$n1->safe_psql($db, q(INSERT INTO shop.t VALUES (1, 'one', 'null'), (2, NULL, '{"a": 1}')));
$c->settle;
$n2->safe_psql($db, q(BEGIN; UPDATE shop.t SET v = 'uno' WHERE id = 1; SAVEPOINT s; DELETE FROM shop.t; ROLLBACK TO s;
	UPDATE shop.t SET id = 3 WHERE id = 2; COMMIT; INSERT INTO shop.loose VALUES (1)));
$c->merged;
$n3->safe_psql($db, 'DELETE FROM shop.t WHERE id = 3; TRUNCATE shop.t');
$c->settle;
my @four = (
	'insert t {"j": "null", "v": "one", "id": "1"}; insert t {"j": "{\"a\": 1}", "v": null, "id": "2"}',
	'update t {"id": "1"} {"j": "null", "v": "uno", "id": "1"}; update t {"id": "2"} {"j": "{\"a\": 1}", "v": null, "id": "3"}',
	'delete t {"id": "3"}', 'truncate t');
is(changes($_, "'all', $start"), join("\n", @four), 'the transactions of all members, on ' . $_->name) for $c->nodes;
is(changes($_, "'all'", 'log_index, commit_time,'), changes($n1, "'all'", 'log_index, commit_time,'), 'with the same indexes and times on ' . $_->name)
  for $n2, $n3;
is(changes($n1, "'all', max_changes => 1"), $four[0], 'max_changes splits no transaction');
is(changes($n1, "'all', max_changes => 3"), "$four[0]\n$four[1]", 'and ends with the one that reaches it');
my $second = $n1->safe_psql($db, q(SELECT max(log_index) FROM quorum.feed_changes('all', max_changes => 3)));
is(changes($n3, "'all', $second"), "$four[2]\n$four[3]", 'another member continues at that index');

# --- what a publication means ---

delivers('some', q(INSERT INTO cut VALUES (5, 'a', 'x'), (15, 'b', 'y'); UPDATE cut SET id = 20 WHERE id = 5),
	qq(insert cut {"id": "15", "shown": "b"}\ninsert cut {"id": "20", "shown": "a"}), 'row filter, column list and partition root');

$n1->safe_psql($db, q(INSERT INTO shop.t VALUES (1, repeat('x', 9000))));
delivers('all', q(UPDATE shop.t SET j = '1'; DELETE FROM shop.t), qq(update t {"id": "1"} {"j": "1", "id": "1"}\ndelete t {"id": "1"}),
	'an unchanged TOAST value is left out');

my $before = index_now();
$n1->safe_psql($db, q(INSERT INTO shop.t VALUES (2, convert_from('\xc3a9', 'UTF8'))));
is($n1->safe_psql($db, qq(SET client_encoding = LATIN1; SELECT new_row->>'v' = (SELECT v FROM shop.t) FROM quorum.feed_changes('all', $before))),
	't', 'the client\'s encoding does not reach the values');

# --- rows that the origin has not written ---

delivers('all', q(BEGIN; CREATE TABLE shop.u (id int PRIMARY KEY); INSERT INTO shop.u VALUES (1), (2); DELETE FROM shop.u WHERE id = 1; COMMIT),
	'insert u {"id": "2"}', 'a new table with rows');
delivers('all', q(ALTER TABLE shop.u ADD COLUMN n int DEFAULT (random() * 0)::int),
	'truncate u; insert u {"n": "0", "id": "2"}', 'a column with a volatile default');
delivers('some', q(CREATE TABLE cut_2 (LIKE cut); ALTER TABLE cut ATTACH PARTITION cut_2 FOR VALUES FROM (100) TO (200); INSERT INTO cut VALUES (100)),
	'insert cut {"id": "100", "shown": null}', 'a new partition');
$before = index_now();
$n1->safe_psql($db, q(CREATE TABLE shop.wide AS SELECT g AS id, (SELECT string_agg(md5((g * i)::text), '') FROM generate_series(1, 2000) i) AS v
	FROM generate_series(1, 80) g));
$c->settle;
is($_->safe_psql($db, qq(SELECT count(*), count(DISTINCT log_index), count(w.id) FROM quorum.feed_changes('all', $before)
		LEFT JOIN shop.wide w ON (id::text, v) = (new_row->>'id', new_row->>'v'))), '80|1|80', 'a large new table is one transaction, on ' . $_->name)
  for $n1, $n2;

# --- a transaction whose rows travel in several entries ---

$before = index_now();
$n1->safe_psql($db, q(SET quorum.max_entry_size = '64kB'; BEGIN; INSERT INTO shop.u SELECT generate_series(1001, 13000), 0;
	SAVEPOINT s; DELETE FROM shop.u; ROLLBACK TO s; UPDATE shop.u SET n = 1 WHERE id > 12000; COMMIT));
cmp_ok(index_now(), '>', $before + 1, 'a large transaction takes several entries');
is($_->safe_psql($db, qq(SELECT count(*), count(DISTINCT log_index) FROM quorum.feed_changes('all', $before, 1))), '13000|1',
	'and is delivered as one, on ' . $_->name) for $n1, $n2;

# --- rights and bad input ---

$c->fails_with($n1, as_role('admin', "SELECT quorum.$_"), '42501', qr/REPLICATION/, "without REPLICATION: $_")
  for q(create_feed('x', 'shop')), q(feed_changes('all')), q(confirm_feed('all', 1)), q(drop_feed('all'));
$c->fails_with($n1, as_role('consumer', $_), '42501', undef, "not even with it: $_")
  for 'UPDATE quorum._feed SET confirmed = 0', q(SELECT quorum._feed_ask('SELECT 1', 1000)), 'INSERT INTO quorum._sent_row VALUES (1)';
$c->fails_with($n1, $_->[0], $_->[1], $_->[2], $_->[0]) for
  [ q(SELECT quorum.create_feed('all', 'shop')), '42710', qr/already exists/ ],
  [ q(SELECT quorum.create_feed('x', 'none')), '42704', qr/publication "none"/ ],
  [ q(SELECT quorum.create_feed('', 'shop')), '22023', qr/1 to 63 bytes/ ],
  [ q(SELECT quorum.create_feed(NULL, 'shop')), '22004', qr/must not be null/ ],
  [ q(BEGIN; INSERT INTO shop.t VALUES (9); SELECT quorum.create_feed('x', 'shop')), '25001', qr/performed writes/ ],
  [ q(SELECT quorum.feed_changes('none')), '42704', qr/feed "none" does not exist/ ],
  [ q(SELECT quorum.drop_feed('none')), '42704', qr/feed "none" does not exist/ ],
  [ q(SELECT quorum.feed_changes('all', 1)), '22023', qr/It begins after entry $start/ ],
  [ q(SELECT quorum.feed_changes('all', 999999999)), '22023', qr/log has no entry/ ],
  [ q(SELECT quorum.confirm_feed('all', 999999999)), '22023', qr/log has no entry/ ],
  [ q(SELECT quorum.feed_changes('all', max_changes => 0)), '22023', qr/at least 1/ ],
  [ 'DROP PUBLICATION shop', '2BP01', qr/feed "all" depends/ ],
  [ 'ALTER PUBLICATION shop RENAME TO other', '2BP01', qr/feed "all" depends/ ];

# --- a feed is created while its publication goes ---

$c->ddl('CREATE PUBLICATION brief');
my $session = $c->session($n1);
my $create = q(SELECT quorum.create_feed('brief', 'brief'));
$session->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT');
$n2->safe_psql($db, $create);
$c->settle;
is($c->state_of_error($session, 'DROP PUBLICATION brief'), '2BP01', 'a feed keeps its publication from an older snapshot');
$session->query("ROLLBACK; SELECT quorum.drop_feed('brief'); BEGIN; $create");
$c->fails_with($n1, 'SET lock_timeout = 10; DROP PUBLICATION brief', '55P03', undef, 'one that is being created locks it');
$n2->safe_psql($db, 'ALTER PUBLICATION brief RENAME TO gone');
is($c->state_of_error($session, 'COMMIT'), '40001', 'and conflicts with its renaming on another member');
$c->settle;
$session->query('ROLLBACK');
$session->quit;

# --- an entry that snapshots see before it counts as applied ---

$before = index_now();
$c->hold_at($n3, 'catalogs-committed');
$n1->safe_psql($db, 'CREATE TABLE shop.seen AS SELECT 1 AS id');
$c->wait_held_at($n3, 'catalogs-committed');
cmp_ok($n3->safe_psql($db, 'SELECT quorum.snapshot_index()'), '>', $before, 'snapshot_index() has an entry');
$c->fails_with($n3, "SET statement_timeout = 300; SELECT quorum.feed_changes('all', $before)", '57014', undef, 'so feed_changes() waits for it');
$c->release_at($n3, 'catalogs-committed');
is(changes($n3, "'all', $before"), 'insert seen {"id": "1"}', 'and delivers it');

# --- confirming ---

my $confirmed = index_now();
my $lsn = $n3->safe_psql($db, 'SELECT pg_current_wal_flush_lsn()');
$n1->safe_psql($db, q(INSERT INTO shop.t VALUES (10)));
$n2->safe_psql($db, as_role('consumer', "SELECT quorum.confirm_feed('all', $confirmed), quorum.confirm_feed('all', $start)"));
$c->comes_to_be($n3, qq(SELECT confirmed_index, confirmed_flush_lsn >= '$lsn' FROM quorum.feeds JOIN pg_replication_slots USING (slot_name) WHERE name = 'all'),
	"$confirmed|t", 'a confirmation advances the slots of other members');
my $tenth = 'insert t {"j": null, "v": null, "id": "10"}';
$c->kill9($n3);
$c->restart($n3);
$c->settle;
is(changes($n3, "'all'"), $tenth, 'what is not confirmed stays, also through a crash');

# --- members that cannot deliver ---

# It refuses to leave a gap, and delivers again from a later index.
sub has_gap
{
	my ($node, $after, $others, $what) = @_;
	my $since = $c->wait_until('it has a slot again', sub { $c->ask($node, qq(SELECT available_after FROM quorum.feeds WHERE name = 'all' AND available_after > $after)) });

	$c->fails_with($node, "SELECT quorum.feed_changes('all', $after)", 'Q0010', qr/one of these members: $others\./, "$what: an error that names other members");
	$n1->safe_psql($db, q(UPDATE shop.t SET j = 'true' WHERE id = 10));
	$c->settle;
	like(changes($node, "'all', $since"), qr/^update t \{"id": "10"\} \{"j": "true", "v": null, "id": "10"\}$/, "$what: later changes are delivered");
}

$n1->safe_psql($db, q(SELECT quorum.resync_table('shop.t', source => 'n1', target => 'n3')));
has_gap($n3, $confirmed, 'n1, n2', 'after a repair');

$before = index_now();
$c->fail_apply($n3, 't');
$n1->safe_psql($db, q(UPDATE shop.t SET j = '2'));
my $stopped = $c->wait_until('it has stopped', sub { $c->ask($n3, 'SELECT max(stopped_index) FROM quorum.members') });
$n3->safe_psql($db, "SELECT quorum.skip_entry($stopped, 'test'); ALTER SYSTEM RESET quorum.debug_apply_fails; SELECT pg_reload_conf()");
$c->settle;
like(changes($n2, "'all', $before"), qr/^update t .*"j": "2"/, 'the others deliver an entry that one has skipped');
$c->fails_with($n3, "SELECT quorum.feed_changes('all', $before)", 'Q0010', qr/one of these members: n1, n2\./, 'that one does not');
$n3->safe_psql($db, q(SELECT quorum.create_feed('stale', 'shop')));
$c->fails_with($n3, q(SELECT quorum.feed_changes('stale')), 'Q0010', qr/skipped an entry/, 'nor later changes, while its rows may differ');
$n1->safe_psql($db, q(SELECT quorum.drop_feed('stale'); SELECT quorum.resync_table('shop.t')));
has_gap($n3, $before, 'n1, n2', 'after a skipped entry was made up for');

$before = index_now();
$c->leave_behind($n3, sub { $n1->safe_psql($db, 'INSERT INTO shop.t VALUES (11)') });
$c->restart($n3);
$c->settle;
has_gap($n3, $before, 'n1, n2', 'after a table sync');

$before = index_now();
$n1->safe_psql($db, 'INSERT INTO shop.t VALUES (12)');
$c->settle;
$c->wait_until('the slot is advanced', sub { $c->ask($n3, q(SELECT pg_replication_origin_progress('pg_quorum', true),
	pg_replication_slot_advance(slot_name, 'FFFF/0') FROM quorum.feeds WHERE name = 'all')) });
has_gap($n3, $before, 'n1, n2', 'after its slot was advanced from outside');

my $n4 = $c->add_node;
$c->restart($n4);
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
has_gap($n4, $confirmed, 'n1, n2', 'a new member');

# --- a consumer that has stopped ---

$n4->safe_psql($db, q(ALTER SYSTEM SET max_wal_size = '32MB'; SELECT pg_reload_conf()));
$n4->safe_psql($db, q(SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal();) x 4);
$c->comes_to_be($n4, q(SELECT state FROM quorum.health, quorum.feeds WHERE check_name = 'feeds' AND name = 'all' AND detail ~ slot_name),
	'warning', 'health warns of the WAL that it holds');
$c->comes_to_be($n4, q(SELECT confirmed_flush_lsn > pg_current_wal_flush_lsn() - 16000000 FROM quorum.feeds JOIN pg_replication_slots USING (slot_name)
	WHERE name = 'some'), 't', 'a feed without changes to confirm moves on by itself');

# --- no slot stays behind ---

$n4->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->comes_to_be($n4, 'SELECT count(*) FROM pg_replication_slots', '0', 'a server that has left drops its slots');
$c->remove_node($n4);
$n2->safe_psql($db, as_role('consumer', 'SELECT quorum.drop_feed(name) FROM quorum.feeds'));
{
	local $QuorumCluster::PATIENCE_S = 60 + $QuorumCluster::PATIENCE_S;    # a slot whose feed was never seen is kept for a minute
	$c->comes_to_be($_, q(SELECT count(*) FROM pg_replication_slots), '0', 'dropped feeds leave no slot on ' . $_->name) for $c->nodes;
}
$c->comes_to_be($n1, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'feed'), '0', 'and no worker');

# --- a new log ---

$n1->safe_psql($db, q(SELECT quorum.create_feed('old', 'Some, rows')));
$_->stop for $n2, $n3;
$c->poll_no_quorum($n1);
is(changes($n1, "'old', " . $n1->safe_psql($db, 'SELECT quorum.snapshot_index()')), '', 'reading needs no majority');
$n1->safe_psql($db, 'SELECT quorum.force_new_cluster()');
$c->fails_with($n1, q(SELECT quorum.feed_changes('old')), '55000', qr/belongs to a former cluster/, 'a feed does not go on after force_new_cluster()');

done_testing();
