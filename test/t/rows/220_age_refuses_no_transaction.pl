# Age alone refuses nothing (src/rows/key_history.c). Transactions stay open while the log is
# truncated and a restarted member becomes the leader, which then knows nothing of their time.
# Each has a rival on another member that commits first. It is refused if and only if they conflict.
#
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "quorum.max_log_size = 16MB\n")->ready_made;
my ($origin, $rival, $third) = $c->nodes;

$c->ddl(q(
	CREATE TABLE t (id int PRIMARY KEY, v int DEFAULT 0, u int UNIQUE);
	INSERT INTO t SELECT g, 0, g FROM generate_series(1, 100) g;
	CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t);
	CREATE TABLE note (what text);
	CREATE TABLE locked (id int PRIMARY KEY);
	CREATE TABLE big (id int PRIMARY KEY, body text);
	CREATE TABLE altered (id int PRIMARY KEY);
	CREATE TABLE filler (body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
	CREATE SCHEMA first; CREATE SCHEMA second; CREATE TABLE second.hidden (id int)));
$c->declare_wait_point;

my $note = q(INSERT INTO note VALUES ('x'));

# name, the old transaction, its rival, what the refusal names or undef
my @cases = (
	[ 'other rows of the table', 'UPDATE t SET v = 1 WHERE id = 1', 'UPDATE t SET v = 2 WHERE id = 2', undef ],
	[ 'other unique values', 'INSERT INTO t VALUES (201, 0, 201)', 'INSERT INTO t VALUES (202, 0, 202)', undef ],
	[ 'a child of another parent', 'DELETE FROM t WHERE id = 3', 'INSERT INTO child VALUES (1, 4)', undef ],
	[ 'a child of an updated parent', 'UPDATE t SET v = 1 WHERE id = 5', 'INSERT INTO child VALUES (2, 5)', undef ],
	[ 'children of one parent', 'INSERT INTO child VALUES (3, 6)', 'INSERT INTO child VALUES (4, 6)', undef ],
	[ 'a lock that a savepoint has released',
		"SAVEPOINT s; DELETE FROM t WHERE id = 7; ROLLBACK TO s; $note", 'UPDATE t SET v = 2 WHERE id = 7', undef ],
	[ 'a schema change', 'ALTER TABLE altered ADD c int; INSERT INTO altered VALUES (1, 1)', 'CREATE TABLE unrelated ()', undef ],
	[ 'a write set that has spilled', q(INSERT INTO big SELECT g, repeat('x', 1500) FROM generate_series(1, 7000) g),
		q(INSERT INTO big VALUES (0, '')), undef ],

	# Applying these rivals needs none of the old transaction's locks.
	[ 'a child of a deleted parent', 'DELETE FROM t WHERE id = 11', 'INSERT INTO child VALUES (5, 11)', qr/row with key \(id\)/ ],
	[ 'a child of a changed key', 'UPDATE t SET id = 212 WHERE id = 12', 'INSERT INTO child VALUES (6, 12)', qr/row with key \(id\)/ ],
	[ 'the same in a released savepoint', 'SAVEPOINT s; DELETE FROM t WHERE id = 13; RELEASE s',
		'INSERT INTO child VALUES (7, 13)', qr/row with key \(id\)/ ],
	[ 'FOR SHARE of an updated row', 'UPDATE t SET v = 1 WHERE id = 14',
		"BEGIN; SELECT FROM t WHERE id = 14 FOR SHARE; $note; COMMIT", qr/row with key \(id\)/ ],
	[ 'FOR UPDATE on both sides', "SELECT FROM t WHERE id = 15 FOR UPDATE; $note",
		"BEGIN; SELECT FROM t WHERE id = 15 FOR UPDATE; $note; COMMIT", qr/row with key \(id\)/ ],
	[ 'LOCK TABLE', 'INSERT INTO locked VALUES (1)',
		"BEGIN; SET LOCAL quorum.ddl_lock_timeout = 0; LOCK locked IN SHARE MODE; $note; COMMIT", qr/Table "locked" was used/ ],
	[ 'a table that hides the altered one', 'SET LOCAL search_path = first, second; ALTER TABLE hidden ADD c int',
		'CREATE TABLE first.hidden (id int)', qr/schema of the database/ ],

	# These abort it when they are applied.
	[ 'the same row', 'UPDATE t SET v = 1 WHERE id = 21', 'UPDATE t SET v = 2 WHERE id = 21', qr/lock on table "t"/ ],
	[ 'the same unique value', 'INSERT INTO t VALUES (222, 0, 301)', 'INSERT INTO t VALUES (223, 0, 301)', qr/lock on table "t"/ ],
	[ 'a unique value that came and went', 'INSERT INTO t VALUES (216, 0, 300); DELETE FROM t WHERE id = 216',
		'INSERT INTO t VALUES (217, 0, 300)', qr/lock on table "t"/ ],
	[ 'the parent of a new child', 'INSERT INTO child VALUES (8, 23)', 'DELETE FROM t WHERE id = 23', qr/lock on table "t"/ ]);

sub begin
{
	my $session = $c->session($origin);

	is($c->error_of($session, "BEGIN; $_[0];"), '', "$_[1]: begun");
	return $session;
}

sub history { return glob $origin->data_dir . '/base/pgsql_tmp/pgsql_tmp_quorum_keys/*-*'; }

# Returns when no member has the present entries any more, and a restarted one leads.
sub forget
{
	my ($leader) = @_;
	my @segments = map { glob $_->data_dir . '/pg_quorum/log/log-*' } $c->nodes;

	$c->wait_until('the logs are cut', sub {
		$rival->safe_psql($db, q(INSERT INTO filler SELECT repeat('x', 1000000); DELETE FROM filler;) x 4);
		return !grep { -e } @segments;
	});
	my $worker = q(FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker');
	my $pid = $leader->safe_psql($db, "SELECT pid $worker");
	$leader->safe_psql($db, "SELECT pg_terminate_backend($pid)");
	$c->wait_until('the Raft worker is another', sub { $c->ask($leader, "SELECT count(*) $worker AND pid <> $pid") });
	$c->wait_until('it leads', sub {
		$c->ask($leader, sprintf "SELECT quorum.transfer_leadership('%s')", $leader->name);
		return $c->wait_for_leader->name eq $leader->name;
	});
	$c->settle;
}

my @sessions = map { begin($_->[1], $_->[0]) } @cases;
my $late = begin('DELETE FROM t WHERE id = 31', 'a conflict that the log still has');
my $then_locked = begin('UPDATE t SET v = 1 WHERE id = 32', 'a row that it changes after its rival');
my $at_leader = begin('UPDATE t SET v = 1 WHERE id = 34', 'at the leader');

# A schema statement gets most of its keys when it ends, with the index of its start.
$c->hold_at($origin, 'slow-statement');
my $slow = $c->session($origin);
$slow->query_until(qr/sent/, "\\echo sent\nCREATE TABLE slow AS SELECT wait_point('slow-statement');\n");
$c->wait_held_at($origin, 'slow-statement');

$rival->safe_psql($db, join ";\n", (map { $_->[2] } @cases), 'UPDATE t SET v = 2 WHERE id = 33');
forget($third);
ok(scalar history(), 'the origin has saved keys');
ok(!glob($third->data_dir . '/base/pgsql_tmp/pgsql_tmp_quorum_keys/*-*'), 'a member without old transactions has none');

for my $i (0 .. $#cases)
{
	my ($name, undef, undef, $refusal) = @{ $cases[$i] };
	my $error = $c->error_of($sessions[$i], 'COMMIT;');

	$refusal ? like($error, qr/40001.*$refusal/s, "$name: refused") : is($error, '', "$name: committed");
	$sessions[$i]->quit;
}

$rival->safe_psql($db, 'INSERT INTO child VALUES (9, 31)');
$c->settle;
like($c->error_of($late, 'COMMIT;'), qr/40001.*row with key \(id\) of table "t" was used by log entry \d+ of node 2/s,
	'a conflict that the log still has: refused');
is($c->error_of($then_locked, 'UPDATE t SET v = v + 1 WHERE id = 33; COMMIT;'), '', 'a row that it changes after its rival: committed');
$c->release_at($origin, 'slow-statement');
is($c->error_of($slow, 'SELECT 1;'), '', 'a slow schema statement: committed');

$_->quit for $late, $then_locked, $slow;
forget($origin);
is($c->error_of($at_leader, 'COMMIT;'), '', 'at the leader, after a restart of its Raft worker: committed');
is($c->ask($origin, 'SELECT conflicts_too_old FROM quorum.stat_replication'), 0, 'none was refused for its age');

ok(QuorumCluster::poll(sub { !history() }), 'the history goes with the last old transaction');

$at_leader->query_safe('BEGIN; UPDATE t SET v = 1 WHERE id = 35;');
forget($origin);
unlink history();
like($c->error_of($at_leader, 'COMMIT;'), qr/40001.*older than the changes/s, 'without the history: refused');
$at_leader->quit;

$c->settle;
$c->tables_equal([qw(t child note locked big altered slow)], 'the members agree');
is($c->ask($third, q(SELECT string_agg(id || ':' || v, ' ' ORDER BY id) FROM t WHERE v <> 0)),
	'1:1 2:2 5:1 7:2 21:2 32:1 33:3 34:1', 'on what was committed');
is($c->ask($third, 'SELECT count(*) FROM child WHERE parent NOT IN (SELECT id FROM t)'), 0, 'no child is an orphan');
done_testing();
