# What the mode changes for a session: the defaults of two settings, and the steps that one writer skips.
#
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.replay, since a replay would hide a refusal.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.writer_timeout = 60s\nquorum.replay = off")->found;
my ($here, $there) = $c->nodes;
my ($one, $two, $holder) = map { WireClient->new($here) } 1 .. 3;
my $other = WireClient->new($there);

sub answer { return join ' ', grep { defined } $_[0]->run($_[1]) =~ /\[(.+?)\]|error:(\w+)/g; }
sub shown { return answer($one, "$_[0]; SHOW quorum.serializable; SHOW quorum.cluster_advisory_locks"); }
sub switch_to { $here->safe_psql('postgres', "SELECT quorum.set_writers('$_[0]')"); $c->settle; }

# Its read is out of date at COMMIT, but one server orders it before the other.
sub reads_old_row
{
	$one->run("BEGIN ISOLATION LEVEL SERIALIZABLE; $_[0]; SELECT v FROM t WHERE id = 1; INSERT INTO log VALUES (1)");
	$two->run('BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL quorum.serializable = cluster; UPDATE t SET v = v + 1; COMMIT');
	return answer($one, 'COMMIT');
}

# The one writer's trial also locks the table there, but only once it gets to the statement.
sub holds_ddl_lock
{
	$one->run('BEGIN; ALTER TABLE t ADD w int');
	$c->settle;
	my $locks = answer($other, "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation = 't'::regclass AND application_name <> 'pg_quorum trial'");
	$one->run('ROLLBACK');
	$c->wait_until('it is released', sub { answer($other, "SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass") == 0 });
	return $locks > 0;
}

$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0); CREATE TABLE log (v int); CREATE TABLE a (); CREATE TABLE b ()');
is(shown(''), 'cluster on', 'the defaults with several writers');
is(reads_old_row(''), '40001', 'the cluster certifies reads');
ok(holds_ddl_lock(), 'a schema change takes a DDL lock');
$other->run('SELECT pg_advisory_lock(1)');

switch_to('one');
is(shown(''), 'local off', 'a running session follows the switch');
is(reads_old_row(''), '', "SERIALIZABLE is PostgreSQL's own");
is(reads_old_row('SET LOCAL quorum.serializable = cluster'), '40001', 'unless the session chooses otherwise');
is(shown('BEGIN; SET quorum.serializable = cluster; SET quorum.cluster_advisory_locks = on'), 'cluster on', 'chosen values are shown');
is(answer($one, 'SELECT pg_try_advisory_xact_lock(4)') . answer($other, 'SET LOCAL quorum.cluster_advisory_locks = on; SELECT pg_try_advisory_lock(4)'),
	'tf', 'and take effect');
is(shown('ROLLBACK'), 'local off', 'until they are rolled back');
is(shown('SET quorum.serializable = cluster; RESET ALL'), 'local off', 'or reset');
is($here->safe_psql('postgres', 'RESET ALL; SHOW quorum.serializable', connstr => $here->connstr('postgres') . ' options=-cquorum.serializable=cluster'),
	'cluster', 'a value of the connection is chosen too');

is(answer($one, 'SELECT pg_try_advisory_lock(1)'), 'f', 'a lock from before the switch still excludes');
is(answer($holder, "SELECT pg_try_advisory_lock(2); SELECT count(*) FROM quorum.lock_grant WHERE key = '2'"), 't 0', 'a new one needs no entry');
is(answer($one, 'SELECT pg_try_advisory_lock(2)'), 'f', "and excludes the writer's sessions");

ok(!holds_ddl_lock(), 'the writer takes no DDL lock');
is(answer($one, "SET LOCAL quorum.row_locks = cluster; UPDATE t SET v = 0; SELECT count(*) FROM quorum.lock_grant WHERE key LIKE '%/1'"), 0,
	'nor a row lock of the cluster');

$one->run('BEGIN ISOLATION LEVEL SERIALIZABLE; DROP TABLE a; CREATE TABLE c (id serial PRIMARY KEY)');
is(answer($two, 'BEGIN ISOLATION LEVEL SERIALIZABLE; DROP TABLE b; CREATE TABLE d (id serial PRIMARY KEY); COMMIT') . answer($one, 'COMMIT'), '',
	'SERIALIZABLE transactions create and drop unrelated tables');

$one->run('BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t');
switch_to('all');
is(answer($other, 'BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM log; UPDATE t SET v = 7; COMMIT'), '', 'the holder of a lock of the cluster goes on');
is(answer($one, 'INSERT INTO log VALUES (2); COMMIT'), '40001', 'no write skew across the switch');
is(shown('ROLLBACK'), 'cluster on', 'the defaults return');
like($holder->replies, qr/error:57P01/, 'a session ends whose lock other members do not know');

done_testing();
