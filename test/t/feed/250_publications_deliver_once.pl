# Ordinary publications and logical slots on a member: they show nothing of schema
# quorum, each transaction by itself, and never miss a change silently.
#
# Set-up: wal_level, for logical decoding.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: shared_preload_libraries, for a subscriber without the extension.
# Set-up: quorum.debug_apply_hold and quorum.debug_fail_decided, for a backlog and for sessions that fail.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "wal_level = logical\nquorum.max_log_size = '16MB'\n");
my ($n1, $n2, $n3) = $c->nodes;
my $plain = QuorumCluster->new(nodes => 1, prefix => 'plain', conf => "shared_preload_libraries = ''\n")->node(1);
my $schema = 'CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE keyless (v int);';

$c->ready_made;
$c->ddl("$schema INSERT INTO t VALUES (1, 'first'); CREATE PUBLICATION everything FOR ALL TABLES");

sub new_slot
{
	my ($node, $name) = @_;

	$node->safe_psql($db, "SELECT pg_create_logical_replication_slot('$name', 'test_decoding')");
}

# Commits of entries are asynchronous.
sub decoded
{
	my ($node, $slot, $only_local) = @_;

	$node->safe_psql($db, 'SELECT pg_replication_origin_progress(\'pg_quorum\', true)');
	return $node->safe_psql($db, qq(SELECT string_agg(data, '; ') FROM pg_logical_slot_get_changes('$slot', NULL, NULL,
		'include-xids', '0', 'skip-empty-xacts', '1', 'only-local', '@{[ $only_local // 0 ]}')));
}

sub inserted { return join '; ', map { "BEGIN; table public.t: INSERT: id[integer]:$_ v[text]:null; COMMIT" } @_; }

# --- FOR ALL TABLES ---

is($n3->safe_psql($db, 'SELECT string_agg(schemaname || \'.\' || tablename, \' \' ORDER BY tablename) FROM pg_publication_tables'),
	'public.keyless public.t', 'FOR ALL TABLES has no table of schema quorum');
$c->fails_with($n1, $_, '22023', qr/cannot have tables of schema quorum/, $_)
  for 'CREATE PUBLICATION p FOR TABLE pg_quorum_token_key',
  'CREATE PUBLICATION p FOR TABLES IN SCHEMA quorum',
  'BEGIN; CREATE PUBLICATION p; ALTER PUBLICATION p ADD TABLE pg_quorum_saga';

$plain->start;
$plain->safe_psql($db, $schema);
$plain->safe_psql($db, "CREATE SUBSCRIPTION s CONNECTION \$\$@{[ $n3->connstr($db) ]}\$\$ PUBLICATION everything");
$c->comes_to_be($plain, q(SELECT count(*) FROM pg_subscription_rel WHERE srsubstate = 'r'), '2', 'a plain server subscribes');
new_slot($n3, 'all_changes');
$n1->safe_psql($db, q(SELECT quorum.advisory_lock('k'); SELECT quorum.register_set('r', '1');
	SELECT quorum.start_saga('s', '{NULL}'); INSERT INTO t VALUES (2)));
$c->settle;
$n3->safe_psql($db, q(SELECT quorum.advisory_lock('l'); INSERT INTO t VALUES (3)));
is(decoded($n3, 'all_changes'), inserted(2, 3), 'locks, registers and sagas are not decoded');
$c->comes_to_be($plain, 'SELECT sum(id) FROM t', '6', 'the subscriber gets the writes of all members');

# --- one transaction for each entry ---

$c->hold_apply($n3, 'on');
$n1->safe_psql($db, join '', map { "INSERT INTO t VALUES ($_);" } 10 .. 39);
$c->hold_apply($n3, 'off');
$c->settle;
is(decoded($n3, 'all_changes'), inserted(10 .. 39), 'a backlog arrives transaction by transaction');

# --- only local changes ---

$n3->safe_psql($db, 'INSERT INTO t VALUES (40)');
$n1->safe_psql($db, 'INSERT INTO t VALUES (41)');
$c->settle;
is(($c->try_sql($n3, 'SET quorum.debug_fail_decided = on; INSERT INTO t VALUES (42)'))[0], '08007',
	'a session fails after the decision');
$c->settle;
is(decoded($n3, 'all_changes', 1), inserted(40, 42), 'only-local has the writes of this member, and no others');

# Only decoding hides the origin of their commit records, which is where a member looks after
# a crash.
$n3->safe_psql($db, "CHECKPOINT;\n" . "INSERT INTO keyless VALUES (1);\n" x 20 . q(SELECT pg_replication_origin_progress('pg_quorum', true)));
$c->kill9($n3);
$c->restart($n3);
$c->settle;
is($n3->safe_psql($db, 'SELECT count(*) FROM keyless'), '20', 'after a crash they are not applied twice');

# --- repair ---

sub lost_slots { return $n3->safe_psql($db, q(SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots WHERE wal_status = 'lost')); }

$c->behind_the_back($n3, q(UPDATE t SET v = 'wrong' WHERE id = 1));
$c->comes_to_be($plain, 'SELECT v FROM t WHERE id = 1', 'wrong', 'the subscriber follows its member');
$n1->safe_psql($db, q(SELECT quorum.resync_table('t', source => 'n1', target => 'n3')));
$c->comes_to_be($plain, 'SELECT v FROM t WHERE id = 1', 'first', 'and gets the difference of a repair');
is(lost_slots(), '', 'its slot stays valid');

$n1->safe_psql($db, q(SELECT quorum.resync_table('keyless', source => 'n1', target => 'n3')));
is(lost_slots(), 'all_changes s', 'without a replica identity there is no difference to give: slots are invalidated');
is($plain->safe_psql($db, 'SELECT count(*) FROM keyless'), '20', 'and the subscriber has no duplicates');
$plain->safe_psql($db, 'DROP SUBSCRIPTION s');
$n3->safe_psql($db, q(SELECT pg_drop_replication_slot('all_changes')));

# --- the member's own deletes need no replica identity ---

is(($c->try_sql($n3, 'SET quorum.debug_fail_decided = on; CREATE TABLE late AS SELECT 1 AS v'))[0],
	'08007', 'CREATE TABLE fails after the decision');
$c->comes_to_be($n3, q(SELECT count(*) FROM quorum.tables WHERE table_name = 'late'), '1', 'the apply worker creates the table, which has no key');

# --- table sync ---

$c->ddl('CREATE TABLE log_filler (body text, id serial PRIMARY KEY)');
for my $case ([ 'rows', 'INSERT INTO t VALUES (50)' ], [ 'schema', 'ALTER TABLE t ADD COLUMN w int; INSERT INTO t VALUES (51)' ])
{
	my ($slot, $missed) = @$case;

	new_slot($n3, $slot);
	$c->leave_behind($n3, sub { $n1->safe_psql($db, $missed) });
	$c->restart($n3);
	$c->settle;
	$c->tables_equal('t', "missed $slot: a member catches up under FOR ALL TABLES");
	$c->fails_with($n3, "SELECT pg_logical_slot_peek_changes('$slot', NULL, NULL)", '55000', qr/invalidated/, "missed $slot: its slot is invalidated");
	ok($c->log_matches($n3, qr/slot "$slot" was invalidated\n.*DETAIL:  A table sync/), "missed $slot: the log says why");
}
$c->kill9($n3);
$c->restart($n3);
is(lost_slots(), 'rows schema', 'that survives a crash');

done_testing();
