# quorum.row_locks = adaptive: a row on which members have conflicted is locked in the whole cluster,
# without an entry of its own. Other rows cost nothing, and no wait is endless.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 3);

$c->ready_made;
$c->ddl(q(
	CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL DEFAULT 0);
	CREATE TABLE part (id text PRIMARY KEY, v int NOT NULL DEFAULT 0) PARTITION BY LIST (id);
	CREATE TABLE part_all PARTITION OF part DEFAULT;
	CREATE TABLE tag (id serial PRIMARY KEY, gone int, name text UNIQUE, mail text, later int UNIQUE DEFERRABLE, n int DEFAULT 1);
	ALTER TABLE tag DROP gone;
	CREATE UNIQUE INDEX ON tag (lower(mail)) WHERE n > 0;
	CREATE ROLE clerk;
	GRANT ALL ON tag, tag_id_seq TO clerk;
	INSERT INTO t SELECT generate_series(1, 20);
	INSERT INTO part VALUES ('1');
	ALTER DATABASE postgres SET quorum.row_locks = adaptive;
	ALTER DATABASE postgres SET quorum.hot_row_time = '1h'));

my ($n1, $n2, $n3) = $c->nodes;
my ($one, $two, $three, $beside_two) = map { WireClient->new($_) } $n1, $n2, $n3, $n2;

sub add { return "UPDATE @{[ $_[1] // 't' ]} SET v = v + 1 WHERE id = '$_[0]'"; }
sub take { return "SELECT v FROM t WHERE id = $_[0] FOR UPDATE"; }
sub hot { return $c->ask($_[0], 'SELECT hot FROM quorum.stat_hot_rows'); }

sub requests_of
{
	my ($node, $client, $sql) = @_;
	my $before = $c->ask($node, 'SELECT requests FROM quorum.stat_hot_rows');

	$client->run($sql) =~ /UPDATE_\d+ ready:I/ or die $client->{error};
	$c->settle;
	return $c->ask($node, 'SELECT requests FROM quorum.stat_hot_rows') - $before;
}

sub waits
{
	my ($node, $client, $sql) = @_;

	$client->post(simple($sql));
	$c->wait_until('it waits for the row',
		sub { $c->ask($node, 'SELECT waits_for FROM quorum.waits WHERE pid = ' . $client->pid) =~ /row lock/ });
}

# One conflict, which n2 loses to the apply worker.
sub heat
{
	my $before = hot($n3);

	$two->run('BEGIN; ' . add(@_));
	$one->run(add(@_));
	$c->settle;
	$two->run('COMMIT') eq 'error:40001 ready:I' or die 'no conflict';
	$c->wait_until('all members know', sub { !grep { hot($_) <= $before } $c->nodes });
}

# --- cold and hot ---

is(requests_of($n2, $two, add(1)), 0, 'a cold row is not locked');
heat(1);
my $index = $c->settle;
is(requests_of($n3, $three, add(1)), 1, 'after a conflict it is, on a member that had no part in it');
is($c->settle - $index, 1, 'with no entry but that of the transaction');
is(requests_of($n3, $three, add(2)), 0, 'its neighbor is not');
is(requests_of($n3, $three, "BEGIN; SET LOCAL quorum.hot_row_time = '1ms'; @{[ add(1) ]}; COMMIT AND NO CHAIN; " . add(2)), 0,
	'nor is the row itself after quorum.hot_row_time');
heat(1, 'part');
is(requests_of($n3, $three, add(1, 'part')), 1, 'a row of a partitioned table');

# --- waiting ---

$one->run('BEGIN; UPDATE t SET v = 10 WHERE id = 1');
waits($n3, $three, 'BEGIN; ' . take(1));
waits($n2, $two, 'BEGIN; ' . take(1));
$one->run('COMMIT');
is($three->replies, 'BEGIN T [10] SELECT_1 ready:T', 'the first in the queue sees what the holder has committed');
is($three->run('UPDATE t SET v = 11 WHERE id = 1; COMMIT'), 'UPDATE_1 COMMIT ready:I', 'and commits');
is($two->replies, 'BEGIN T [11] SELECT_1 ready:T', 'then the second');
is($one->run(take(1) . ' NOWAIT'), 'T error:55P03 ready:I', 'NOWAIT');
is($one->run('SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED'), 'T [2] SELECT_1 ready:I', 'SKIP LOCKED');
is($one->run("SET LOCAL lock_timeout = '50ms'; " . add(1)), 'SET error:55P03 ready:I', 'lock_timeout');
waits($n1, $one, add(1));
$one->cancel;
is($one->replies, 'error:57014 ready:I', 'a wait can be canceled');

# --- what releases it ---

foreach my $case ([ 'ROLLBACK', 'ROLLBACK' ], [ 'a COMMIT without changes', 'COMMIT' ], [ 'ROLLBACK TO', 'ROLLBACK TO s' ],
	[ 'the end of the session', 'SELECT pg_terminate_backend(pg_backend_pid())' ])
{
	$two->run('ROLLBACK');
	$two->run('BEGIN; SAVEPOINT s; ' . take(1));
	waits($n3, $three, add(1));
	$two->run($case->[1]);
	is($three->replies, 'UPDATE_1 ready:I', "released by $case->[0]");
}
is($c->ask($n3, 'SELECT given_up FROM quorum.stat_hot_rows'), 0, 'none of these waits has timed out');
$two = WireClient->new($n2);

# --- deadlocks ---

$c->settle;
heat(2);
$two->run('BEGIN; ' . add(1));
$three->run('BEGIN; ' . add(2));
waits($n2, $two, add(2));
is($three->run(add(1) . '; COMMIT'), 'UPDATE_1 COMMIT ready:I', 'of a deadlock between members one commits');
is($two->replies . ' ' . $two->run('ROLLBACK'), 'error:40001 ready:E ROLLBACK ready:I', 'and the other is refused');

$two->run("BEGIN; SET LOCAL deadlock_timeout = '100ms'; " . add(3));
$beside_two->run("BEGIN; SET LOCAL deadlock_timeout = '100ms'; " . add(1));
$two->post(simple(add(1) . '; COMMIT'));
$beside_two->post(simple(add(3) . '; COMMIT'));
is(join(' ', sort map { $_->replies } $two, $beside_two), 'UPDATE_1 COMMIT ready:I error:40P01 ready:E',
	'a deadlock with a cold row on one member is found by PostgreSQL');
$_->run('ROLLBACK') for $two, $beside_two;

# --- many rows ---

$c->settle;
heat($_) for 4 .. 9;
is(requests_of($n3, $three, add(20)), 1, 'conflicts on eight rows make the table hot');
is(requests_of($n3, $three, 'UPDATE t SET v = 0'), 1, 'one request is for several rows');

# --- quorum.row_locks = cluster ---

# A session that is stopped after its proposal cannot release anything.
$_->run('SET quorum.row_locks = cluster') for $two, $three;
$two->run('BEGIN; UPDATE t SET v = 50 WHERE id = 1');
waits($n3, $three, take(1));
$c->settle;
my $worker = $c->ask($n2, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));
kill 'STOP', $worker;
$two->post(simple('COMMIT'));
$c->wait_until('it has proposed', sub { $c->ask($n2, 'SELECT waits_for FROM quorum.waits WHERE pid = ' . $two->pid) =~ /majority/ });
kill 'STOP', $two->pid;
kill 'CONT', $worker;
is($three->replies, 'T [50] SELECT_1 ready:I', "a transaction's entry hands its row locks on");
kill 'CONT', $two->pid;
is($two->replies, 'COMMIT ready:I', 'and commits');
$c->comes_to_be($n2, 'SELECT count(*) FROM quorum.locks', 0, 'no lock is left');
$_->run('RESET quorum.row_locks') for $two, $three;

# --- INSERT ---

sub tag { return "INSERT INTO tag (name) VALUES ('$_[0]')"; }
sub count_up { return tag($_[0]) . ' ON CONFLICT (name) DO UPDATE SET n = tag.n + 1 RETURNING n'; }

# What the second of two blocks gets, which waits until the first has ended.
sub second
{
	my ($first, $second, $end) = @_;

	$c->settle;
	$two->run("BEGIN; $first");
	$three->run('BEGIN');
	waits($n3, $three, $second // $first);
	$two->run($end // 'COMMIT');
	return $three->replies . ' ' . $three->run('COMMIT');
}

# COMMIT does not wait for the entry that releases its row locks.
sub locks_of
{
	$c->settle;
	$c->wait_until('earlier locks are released', sub { $c->ask($n2, 'SELECT count(*) FROM quorum.locks') eq '0' });
	my $count = $two->run("BEGIN; $_[0]") =~ /ready:T/ && $c->settle && $c->ask($n2, 'SELECT count(*) FROM quorum.locks');

	$two->run('ROLLBACK');
	return $count;
}

my $DUPLICATE = 'error:23505 ready:E ROLLBACK ready:I';
my $COMMITTED = 'ready:T COMMIT ready:I';

$_->run('SET quorum.row_locks = cluster') for $two, $three;
is(second('INSERT INTO t VALUES (21)'), $DUPLICATE, 'the second INSERT of a key waits, and gets a unique violation');
$_->run('SET ROLE clerk') for $two, $three;
is(second(tag('a')), $DUPLICATE, 'so does that of another unique value');
is(second(map { "INSERT INTO tag (mail) VALUES ('$_')" } 'Ada', 'ADA'), $DUPLICATE, 'or of a computed one');
is(second(tag('b'), undef, 'ROLLBACK'), "INSERT_0_1 $COMMITTED", 'it succeeds after a rollback');
is(second(tag('c') . ' ON CONFLICT (name) DO NOTHING'), "INSERT_0_0 $COMMITTED", 'DO NOTHING finds the row');
is(second(count_up('d')), "T [2] INSERT_0_1 $COMMITTED", 'DO UPDATE finds a new row');
is(second(q(UPDATE tag SET n = 10 WHERE name = 'd'), count_up('d')), "T [11] INSERT_0_1 $COMMITTED", 'and waits for an old one');
is(locks_of(tag('d') . ' ON CONFLICT (name) DO NOTHING'), 0, 'a value that exists is not locked');
is(locks_of('INSERT INTO tag (later) VALUES (1)'), 0, 'nor one that is drawn, NULL or checked later');
is(locks_of('INSERT INTO tag (name) SELECT generate_series(1, 9)'), 0, 'nor many rows');
is(locks_of(join ';', map { tag($_) } 1 .. 40), 32, 'a long transaction locks only its first values');
$_->run('RESET ROLE; RESET quorum.row_locks') for $two, $three;

my $hot = hot($n3);
$c->settle;
$two->run('BEGIN; ' . count_up('d'));
$one->run(count_up('d'));
is($two->run('COMMIT'), 'error:40001 ready:I', 'adaptive: DO UPDATE loses a cold row');
$c->wait_until('it is hot', sub { !grep { hot($_) <= $hot } $c->nodes });
is(second(count_up('d')), "T [14] INSERT_0_1 $COMMITTED", 'and waits for a hot one');

# --- failures ---

$two->run('BEGIN; ' . take(1));
waits($n3, $three, add(1));
$n2->safe_psql('postgres', "SELECT quorum.transfer_leadership('n2')");
$two->run(add(1) . '; COMMIT');
is($three->replies, 'UPDATE_1 ready:I', 'a wait ends after a change of leader');

$c->settle;
$three->run('BEGIN; ' . take(1));
waits($n1, $one, add(1));
$c->kill9($n3);
is($one->replies, 'UPDATE_1 ready:I', "and after the death of the holder's member");
is($c->ask($n1, 'SELECT given_up FROM quorum.stat_hot_rows'), 0, 'which the leader has noticed');

done_testing();
