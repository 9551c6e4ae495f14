# What is known about a member's damage stays with its rows: no copy of them outvotes or
# replaces good ones, and a server that takes its name does not take its marks.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
# Set-up: quorum.max_entry_size, so that a transaction is sent in chunks.
# Set-up: quorum.node_name, for a server that replaces another.
# Set-up: wal_level, for a feed.
# Set-up: replicate_ddl = off, to make a materialized view differ.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.max_log_size = '16MB'\nquorum.max_entry_size = '1MB'\nwal_level = logical\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $MARKS = q(SELECT string_agg(node_name || ':' || rel, ' ' ORDER BY node_name, rel::text) FROM quorum.differences);
my $SOURCE = 'SELECT source FROM quorum.join_progress';
my $servers = 0;

sub verify
{
	return $_[0]->safe_psql($db, q(SELECT string_agg(concat(node_name, ':', same), ' ' ORDER BY node_name) FROM quorum.verify('t')));
}

sub lose
{
	my ($node) = @_;

	$node->stop('immediate');
	$c->remove_node($node);
	$c->wait_for_leader;
}

sub replace
{
	my ($name) = @_;
	my $node = $c->add_node(name => 'new' . ++$servers, conf => "quorum.node_name = '$name'\n");

	$node->start;
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum;' . $c->join_sql($n1, replace => 1));
	return $node;
}

sub skip_on
{
	my ($node, $sql) = @_;

	$n1->safe_psql($db, "BEGIN; $sql; UPDATE t SET v = v + 1 WHERE id = 2; COMMIT");
	my $index = $c->wait_until('it has stopped', sub { $c->ask($node, 'SELECT detail FROM quorum.status') =~ /stopped at entry (\d+)/ && $1 });
	$c->wait_until('n1 knows that it has stopped', sub { $c->ask($n1, 'SELECT max(stopped_index) FROM quorum.members') eq $index });
	$node->safe_psql($db, "SELECT quorum.skip_entry($index, 'test')");
	$c->settle;
	$c->wait_until('n1 knows that it goes on', sub { $c->ask($n1, 'SELECT count(stopped_index) FROM quorum.members') eq '0' });
}

# The leader is the last choice as a source.
$c->ddl(q(SELECT quorum.alter_member('n1', priority => 1);
	CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0); CREATE PUBLICATION of_t FOR TABLE t));
$c->behind_the_back($n3, 'DELETE FROM t WHERE id = 2');
is(verify($n1), 'n1:t n2:t n3:f', 'a member lacks a row');

# --- it is no source ---

$c->leave_behind($n2, sub { is(verify($n1), 'n1:t n2: n3:f', 'it casts no doubt on a single other member') });
$n1->stop;
$n2->start;
$c->comes_to_be($n2, q(SELECT detail ~ 'table public.t is known to differ on member "n3"' FROM quorum.status), 't', 'a member does not catch up from it');
is($c->ask($n2, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM t'), 2, 'and keeps its rows');
$n1->start;
$c->settle;
is($c->ask($n2, $SOURCE), 'n1', 'until a sound member is back');

$c->try_sql($n1, q(SELECT quorum.transfer_leadership('n1')));
lose($n2);
$c->hold_at($n1, 'apply-late');
$n2 = replace('n2');
$c->release_at($n1, 'apply-late');
is($c->ask($n2, $SOURCE), 'n1', 'a new member copies from a sound one, even if that is a moment behind');
is(verify($n2), 'n1:t n2:t n3:f', 'and has the row');

# --- the marks follow rows into another table ---

$c->ddl(q(CREATE TABLE whole (id int) PARTITION BY LIST (id); CREATE TABLE part AS SELECT 1 AS id));
$c->behind_the_back($n3, 'DELETE FROM part');
$c->ddl(q(SELECT quorum.verify('part'); ALTER TABLE whole ATTACH PARTITION part DEFAULT));
is($c->ask($n1, $MARKS), 'n3:t n3:whole', 'by ATTACH PARTITION');
$c->ddl(q(ALTER TABLE whole DETACH PARTITION part; DROP TABLE whole));
is($c->ask($n1, $MARKS), 'n3:part n3:t', 'and by DETACH PARTITION');
$c->ddl('DROP TABLE part');

# --- what no comparison covers is not skipped ---

skip_on($n3, q(SET LOCAL quorum.idempotency_key = 'once'));
is($c->ask($n3, 'SELECT count(*) FROM quorum.idempotency'), 1, 'the member has the idempotency key of a skipped entry');

# --- a skipped entry's large objects ---

for my $size (1, 200000)
{
	$c->ddl('SELECT quorum.resync_large_objects()');
	skip_on($n3, "SELECT lo_from_bytea(0, string_agg(sha256(int4send(g)), '')) FROM generate_series(1, $size) g");
	is($c->ask($n1, $MARKS), 'n3:pg_largeobject n3:t', "a skipped large object of $size pieces is marked");
}

# --- and its refresh of a view ---

$c->ddl('CREATE MATERIALIZED VIEW total AS SELECT sum(v) FROM t');
skip_on($n3, 'REFRESH MATERIALIZED VIEW total');
is($c->ask($n1, $MARKS), 'n3:pg_largeobject n3:pg_matviews n3:t', 'a skipped REFRESH is marked');
$c->ddl('REFRESH MATERIALIZED VIEW total; SELECT quorum.verify()');
is($c->ask($n1, $MARKS), 'n3:pg_largeobject n3:t', 'until the view is refreshed and compared');

# --- its marks go with its rows ---

$c->only_on($n3, 'REFRESH MATERIALIZED VIEW total');
$c->ddl(q(SELECT quorum.verify('total')));
$n3->backup('damaged');
lose($n2);
$n2 = PostgreSQL::Test::Cluster->new('clone');
$n2->init_from_backup($n3, 'damaged');
$c->adopt_node($n2, PostgreSQL::Test::Cluster::get_free_port());
$n2->append_conf('postgresql.conf', "quorum.node_name = 'n2'\n");
$n2->start;
$n2->safe_psql($db, $c->join_sql($n1, replace => 1));
is(verify($n2), 'n1:t n2:f n3:f', 'it and its clone do not outvote the good copy');
$c->comes_to_be($n1, $MARKS, 'n2:pg_largeobject n2:pg_matviews n2:t n3:pg_largeobject n3:pg_matviews n3:t', 'the clone finds out about the rest by itself');
$n1->stop;
$c->wait_until('they have a leader', sub { $c->ask($n3, 'SELECT leader FROM quorum.status') =~ /n[23]/ });
is(verify($n3), 'n1: n2: n3:', 'nor do they clear each other while that is away');
$n1->start;
$c->wait_until('it leads', sub { $c->ask($n1, q(SELECT quorum.transfer_leadership('n1'); SELECT 1)) });

# --- and not with its name ---

lose($n3);
$n3 = replace('n3');
is($c->ask($n3, $MARKS), 'n2:pg_largeobject n2:pg_matviews n2:t', 'its successor has no marks');
$c->ddl(q(SELECT quorum.resync_table('t'); SELECT quorum.resync_large_objects(); REFRESH MATERIALIZED VIEW total; SELECT quorum.verify()));
is($c->ask($_, 'SELECT count(*), (SELECT count(*) FROM pg_largeobject_metadata) FROM t'), '2|2', $_->name . ' has everything') for $c->nodes;
$c->ddl(q(SELECT quorum.create_feed('f', 'of_t'); INSERT INTO t VALUES (3, 0)));
$c->comes_to_be($n3, q(SELECT count(*) FROM quorum.feed_changes('f')), 1, 'the successor serves a feed');
$c->comes_to_be($n3, q(SELECT count(*) FROM quorum.health WHERE check_name = 'differences' AND state = 'ok'), 3, 'health is ok');

# --- a member that has stopped at a missing row is no source, although it has no mark ---

$c->behind_the_back($n3, 'DELETE FROM t WHERE id = 2');
$c->leave_behind($n2, sub { });
$n1->safe_psql($db, 'UPDATE t SET v = v + 1 WHERE id = 2');
$c->wait_until('it has stopped', sub { $c->ask($n3, 'SELECT detail FROM quorum.status') =~ /stopped at entry/ });
$n2->start;
$c->wait_until('it has caught up', sub { $c->ask($n2, 'SELECT phase FROM quorum.join_progress') =~ /log|done/ });
is($c->ask($n2, $SOURCE), 'n1', 'a member does not catch up from one that has stopped');

# --- nor is one with a table in doubt, for a repair that has to copy all tables ---

$c->hold_at($n2, 'verify');
$n1->safe_psql($db, q(CREATE TABLE doubted (); COMMENT ON TABLE t IS 'missed'));
$c->settle($n1, $n2);
$n2->safe_psql($db, q(SET allow_system_table_mods = on; INSERT INTO quorum._unverified
	SELECT table_id FROM quorum.tables WHERE table_name = 'doubted'));
$c->fails_with($n3, q(SELECT quorum.resync_table('t', 'n2')), '55000', qr/doubted is known or suspected to differ/, 'the repair is refused');
$c->release_at($n2, 'verify');
$n3->safe_psql($db, q(SELECT quorum.resync_table('t', 'n1')));
$c->ddl('DROP TABLE doubted');

# --- a clone that has yet to compare its tables is no source either ---

$c->behind_the_back($n3, 'DELETE FROM t WHERE id = 2');
$c->ddl(q(SELECT quorum.verify('t')));
$c->ddl('CREATE TABLE u AS SELECT 1 AS id');
$c->behind_the_back($n3, 'DELETE FROM u');
$n3->backup('again');
$c->ddl(q(SELECT quorum.resync_table('u', 'n1', 'n3')));
lose($n2);
$n2 = PostgreSQL::Test::Cluster->new('unverified');
$n2->init_from_backup($n3, 'again');
$c->adopt_node($n2, PostgreSQL::Test::Cluster::get_free_port());
$n2->append_conf('postgresql.conf', "quorum.node_name = 'n2'\n");
$c->hold_at($n2, 'verify');
$n2->start;
$n2->safe_psql($db, $c->join_sql($n1, replace => 1));
is($c->ask($n2, 'SELECT rel FROM quorum._unverified JOIN quorum.tables USING (table_id) ORDER BY rel::text'), "t\nu",
	'it also doubts a table that was repaired after its backup, without a mark');
$c->fails_with($n1, q(SELECT quorum.resync_table('t', target => 'n1')), '55000', qr/not known which member/, 'no repair chooses it as the source');
$n1->stop;
$c->release_at($n2, 'verify');
$c->wait_until('they have a leader', sub { $c->ask($n3, 'SELECT leader FROM quorum.status') =~ /n[23]/ });
my @missed = $c->log_segments($n2, $n3);
$c->wait_until('the log is cut', sub { $c->try_sql($n3, q(INSERT INTO log_filler SELECT repeat('x', 1000000); DELETE FROM log_filler;) x 4); !grep { -e } @missed });
$n1->start;
$c->comes_to_be($n1, q(SELECT detail ~ 'is (known|suspected) to differ' FROM quorum.status), 't', 'the last good copy is not replaced by it');
is($c->ask($n1, 'SET quorum.read_consistency = eventual; SELECT count(*) FROM t'), 3, 'and keeps its rows');

done_testing();
