# A transaction commits no changes once a lock that it or its session holds has been granted to
# another, although it never calls check_fence().
#
# Set-up: max_prepared_transactions, for a transaction that is prepared under a lock.
# Set-up: quorum.lease_timeout, so that a slow machine loses no lock by accident.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 5\nquorum.lease_timeout = '10min'\n");

$c->ready_made;
$c->ddl(q(
	CREATE TABLE booking (what text);
	CREATE TABLE counter (id int PRIMARY KEY, n int);
	INSERT INTO counter VALUES (1, 0);
	CREATE TABLE own (what text);
	SELECT quorum.remove_table('own');
	CREATE TABLE merged (what text PRIMARY KEY);
	SELECT quorum.add_table('merged', asynchronous => true);
	CREATE UNLOGGED TABLE unlogged (what text)));

my $leader = $c->wait_for_leader;
my ($here, $third) = $c->others($leader);
my ($holder, $rival) = map { PlainSession->new($_) } $here, $leader;
my $key = 0;

sub states { return join ' ', map { $holder->run($_)->{state} || 'ok' } @_; }
sub insert { return "INSERT INTO ${\ ($_[0] // 'booking')} VALUES ('$key')"; }
sub rows { $c->settle; return $holder->must("SELECT count(*) FROM ${\ ($_[0] // 'booking')} WHERE what = '$key'"); }

sub take_away
{
	$rival->must("SELECT quorum.break_lock($key, 'a test')");
	$rival->must("SELECT quorum.advisory_xact_lock$_[0]($key)") if defined $_[0];
}

sub lose { take_away($_[0] // ''); $c->settle; }
sub begin_anew { $holder->must($_) for 'ROLLBACK', 'DISCARD ALL'; $key++; }

# --- each kind of lock, lost before COMMIT on a member that knows it, and on one that does not ---

# Elections cannot be broken, so all of these run out.
for my $lags (0, 1)
{
	for (
		[ 'quorum.advisory_xact_lock_shared(%d)', 'quorum.advisory_xact_lock(%d)', '40001' ],
		[ 'quorum.advisory_lock(%d)', 'quorum.advisory_xact_lock_shared(%d)', 'Q0001' ],
		[ 'quorum.advisory_xact_lock(%d)', 'quorum.advisory_xact_lock(%d)', '40001' ],
		[ q(quorum.advisory_lock_shared('%d')), q(quorum.advisory_xact_lock('%d')), 'Q0001' ],
		[ q(quorum.advisory_lock(%d, quorum.lease_open('1 h'))), 'quorum.advisory_xact_lock(%d)', 'Q0001' ],
		[ q(quorum.election_campaign('%d')), q(quorum.election_campaign('%d')), 'Q0001' ])
	{
		my ($mine, $theirs, $state) = @$_;

		begin_anew();
		$holder->must("SET quorum.lock_max_hold = '200ms'; BEGIN; " . insert() . sprintf("; SELECT $mine", $key));
		$c->hold_apply($here, 'on') if $lags;
		$rival->must(sprintf "SELECT $theirs", $key);
		$c->settle unless $lags;
		my $got = states('COMMIT');
		$c->hold_apply($here, 'off') if $lags;
		is("$got, " . rows(), "$state, 0", ($mine =~ s/\(%d, q.*/ under a lease/r =~ s/\(.*//r) . ($lags ? ' on a member that lags' : ''));
		$rival->must('SELECT quorum.advisory_unlock_all()');
	}
}

begin_anew();
$holder->must("BEGIN; SELECT quorum.advisory_xact_lock($key); " . insert());
my $raft = $holder->must(q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));
my $pid = $holder->must('SELECT pg_backend_pid()');
my $watcher = PlainSession->new($here);
kill 'STOP', $raft;
$holder->post('COMMIT');
$c->wait_until('COMMIT waits', sub { $watcher->must("SELECT query || wait_event_type FROM pg_stat_activity WHERE pid = $pid") eq 'COMMITExtension' });
take_away('');
kill 'CONT', $raft;
is($holder->result($QuorumCluster::PATIENCE_S)->{state} . ', ' . rows(), '40001, 0', 'a COMMIT that is under way');

# --- what is guarded ---

for my $table (qw(own merged unlogged))
{
	begin_anew();
	is(states("SELECT quorum.advisory_lock($key)", insert($table), "DELETE FROM $table", 'BEGIN; ' . insert($table)), 'ok ok ok ok',
		"a holder writes table $table");
	$c->hold_apply($here, 'on');
	take_away('');
	my $got = states('COMMIT');
	$c->hold_apply($here, 'off');
	is("$got, " . rows($table), 'Q0001, 0', 'but not after its loss');
}
is(states('CREATE TABLE late ()', 'TRUNCATE booking', 'NOTIFY news'), 'Q0001 Q0001 Q0001', 'nor can it run other statements that change something');
is(states('TABLE booking', 'CREATE TEMP TABLE scratch (a int)', 'INSERT INTO scratch VALUES (1)'), 'ok ok ok', 'it can read, and use temporary tables');

# --- finding out, and recovering ---

for my $recovery ('SELECT quorum.advisory_unlock(KEY)', 'SELECT quorum.advisory_unlock_all()', 'DISCARD ALL', 'SELECT quorum.advisory_lock(KEY)')
{
	begin_anew();
	$holder->must("SELECT quorum.advisory_lock($key)");
	lose();
	is(states('BEGIN', insert(), 'ROLLBACK', insert(), $recovery =~ s/KEY/$key/r, insert()), 'ok Q0001 ok Q0001 ok ok', "writes fail until $recovery");
}

begin_anew();
$holder->must("SELECT quorum.advisory_lock($key)");
lose();
is(states("BEGIN; SELECT quorum.advisory_unlock($key), quorum.advisory_lock($key)", insert(), 'COMMIT'), 'ok ok ok', 'a transaction can begin with the recovery');

for my $call ('advisory_unlock(KEY)', 'advisory_unlock_all()', 'advisory_lock(KEY)')
{
	begin_anew();
	$holder->must("SELECT quorum.advisory_lock($key); BEGIN; " . insert());
	lose();
	is(states('SELECT quorum.' . $call =~ s/KEY/$key/r, 'COMMIT'), 'ok Q0001', "$call does not rescue earlier changes");
}

begin_anew();
$holder->must("BEGIN; SELECT quorum.advisory_xact_lock($key)");
lose();
is(states("SELECT quorum.advisory_xact_lock($key)", insert()), 'ok 40001', 'nor does a second transaction lock');

begin_anew();
$holder->must("BEGIN; SELECT quorum.advisory_xact_lock($key); SAVEPOINT s");
lose();
is(states(insert(), 'ROLLBACK TO s', 'COMMIT'), '40001 ok 40001', 'nor does a savepoint');

begin_anew();
$holder->must("BEGIN; SELECT quorum.check_fence($key, quorum.advisory_xact_lock($key))");
lose();
is(states(insert()), 'Q0001', 'a caller of check_fence gets its usual error');

for my $order ([ 0, 1, 2 ], [ 1, 0, 2 ], [ 1, 2, 0 ])
{
	begin_anew();
	my $token = $holder->must("SELECT quorum.advisory_lock($key)");
	my @steps = (sub { lose(); () }, sub { states("BEGIN; SELECT quorum.check_fence($key, $token)") }, sub { states(insert()) });
	my @errors = grep { /Q0001/ } (map { $steps[$_]->() } @$order), states('COMMIT');

	is("@errors, " . rows() . ', ' . states(insert()), 'Q0001, 0, ok', "after check_fence has failed, the session can write other things (@$order)");
}

# --- what must commit ---

begin_anew();
$holder->must("SELECT quorum.advisory_lock($key)");
take_away(undef);
$c->settle;
my $result = $holder->run(insert());
like("$result->{state}|$result->{notices}", qr/^\|lock "$key" was taken away/, 'a revoked lock that no other has had gives a warning');
$rival->must("SELECT quorum.advisory_xact_lock($key)");
$c->settle;
is(states(insert()), 'Q0001', 'and an error once it is granted again');

for (
	[ 'advisory_lock(KEY)', 'SELECT quorum.advisory_unlock(KEY)', 'a lock that was released before COMMIT' ],
	[ 'advisory_lock(KEY)', 'SELECT quorum.advisory_unlock_all()', 'all locks were released before COMMIT' ],
	[ q(advisory_lock(KEY, quorum.lease_open('1 h', 'KEY'))), q(SELECT quorum.lease_close(lease) FROM quorum.locks WHERE key = 'KEY'), 'a closed lease' ],
	[ q(advisory_lock(KEY, quorum.lease_open('1 h'))), q(SELECT quorum.advisory_unlock_token(KEY, token) FROM quorum.locks WHERE key = 'KEY'), "a lease's released lock" ],
	[ 'advisory_xact_lock(KEY)', 'ROLLBACK TO s', 'a lock that went with its savepoint' ])
{
	my ($lock, $unlock, $what) = @$_;

	begin_anew();
	$holder->must(('BEGIN; ' . insert() . "; SAVEPOINT s; SELECT quorum.$lock; $unlock") =~ s/KEY/$key/gr);
	$rival->must("SELECT quorum.advisory_xact_lock($key)");
	is(states('COMMIT'), 'ok', "no guard: $what");
}

begin_anew();
$holder->must("BEGIN; SELECT quorum.advisory_xact_lock_shared($key); " . insert());
$rival->must("SELECT quorum.advisory_xact_lock_shared($key)");
is(states('COMMIT'), 'ok', 'shared holders do not refuse one another');
is(states(map { "SELECT pg_advisory_xact_lock$_->[0]($key), pg_advisory_xact_lock$_->[1]($key); " . insert() } [ '', '_shared' ], [ '_shared', '' ]),
	'ok ok', 'nor do the two modes of one session');

begin_anew();
$holder->must("SELECT quorum.advisory_lock($key, quorum.lease_open('1 h'))");
lose();
is(states(insert()), 'ok', "a lease's lock does not burden the next client of its connection");

begin_anew();
$holder->must("SELECT quorum.advisory_lock($key)");
$c->settle;
my $last_index = 'SELECT last_index FROM quorum.status';
my $before = $rival->must($last_index);
$holder->must('TABLE booking') for 1 .. 50;
cmp_ok($rival->must($last_index) - $before, '<', 50, "a holder's reads need no entries");

is(states('CREATE TABLE migrated AS SELECT generate_series(1, 20000) a', 'ALTER TABLE migrated ADD b int DEFAULT 1', 'CREATE INDEX CONCURRENTLY ON migrated (a)',
	'UPDATE migrated SET b = 2', 'VACUUM ANALYZE migrated', 'BEGIN ISOLATION LEVEL SERIALIZABLE; DELETE FROM migrated WHERE a = 1; COMMIT', 'DROP TABLE migrated'),
	'ok ok ok ok ok ok ok', 'a migration runs under a lock');

# --- replays ---

begin_anew();
my $replays = 'SELECT succeeded FROM quorum.stat_replay';
$before = $watcher->must($replays);
$watcher->must('SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(0)');
$holder->post(qq(DO \$\$ BEGIN
	PERFORM quorum.advisory_xact_lock($key);
	SET LOCAL quorum.cluster_advisory_locks = off;
	PERFORM pg_advisory_xact_lock(0);
	${\ insert()};
	END \$\$));
$c->wait_until('it holds its lock', sub { $watcher->must("SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") });
lose();
$watcher->must('SELECT pg_advisory_unlock(0)');
is(join(', ', $holder->result($QuorumCluster::PATIENCE_S)->{state} || 'ok', rows(), $watcher->must($replays) - $before), 'ok, 1, 1',
	'a statement that has lost its own lock is replayed');

begin_anew();
$holder->must("SELECT quorum.advisory_lock($key)");
$c->settle;
$c->hold_apply($here, 'on');
$rival->must('UPDATE counter SET n = n + 1');
take_away('');
$holder->post('UPDATE counter SET n = n + 10');
$c->hold_apply($here, 'off');
is($holder->result($QuorumCluster::PATIENCE_S)->{state} . ', ' . $rival->must('SELECT n FROM counter'), 'Q0001, 1', 'a replay does not get past a lost lock');

# --- prepared transactions ---

begin_anew();
is(states("SELECT quorum.advisory_lock($key)", 'BEGIN; ' . insert() . q(; PREPARE TRANSACTION 'p'), q(COMMIT PREPARED 'p')), 'ok ok ok',
	'a holder prepares and commits');
$holder->must('BEGIN; ' . insert());
$c->hold_apply($here, 'on');
take_away('');
is(states(q(PREPARE TRANSACTION 'p')), 'Q0001', 'PREPARE TRANSACTION is fenced');
$c->hold_apply($here, 'off');

begin_anew();
$holder->must("SELECT quorum.advisory_lock($key)");
$holder->must('BEGIN; ' . insert() . q(; PREPARE TRANSACTION 'p'));
take_away('');
is(states(q(COMMIT PREPARED 'p'), q(ROLLBACK PREPARED 'p')) . ', ' . rows(), 'Q0001 ok, 0', "so is the session's COMMIT PREPARED");

# --- one writer ---

begin_anew();
$rival->must(q(SELECT quorum.set_writers('one')));
my $writer = $c->writer;
my ($reader) = $c->others($writer);
for ([ $writer, $reader, 'booking', 'the one writer' ], [ $reader, $writer, 'merged', 'a reader' ])
{
	($holder, $rival) = map { PlainSession->new($_) } @$_[ 0, 1 ];
	my ($table, $where) = @$_[ 2, 3 ];

	$key++;
	$holder->must("SELECT quorum.advisory_lock($key); " . insert($table));
	$holder->must("BEGIN; DELETE FROM $table");
	take_away('');
	is(states('COMMIT') . ', ' . rows($table), 'Q0001, 1', "a holder on $where is fenced");
}

# PostgreSQL's locks are those of the writer's server, and an asynchronous change has no key of the writer.
$holder = PlainSession->new($writer);
$key++;
$holder->must("BEGIN; SELECT pg_advisory_xact_lock($key); " . insert('merged'));
$c->pause($writer);
$c->wait_until('another member is the writer', sub { grep { $c->ask($_, 'SHOW transaction_read_only') eq 'off' } $c->others($writer) });
$holder->post('COMMIT');
$c->resume($writer);
eval { $holder->result($QuorumCluster::PATIENCE_S) };    # its connection is closed
$holder = PlainSession->new($writer);
is(rows('merged'), 0, 'a deposed writer commits nothing under a lock of its server');

# --- without a majority ---

$c->ddl(q(SELECT quorum.set_writers('all')));
$holder = PlainSession->new($reader);
$key++;
$holder->must("SELECT quorum.advisory_lock($key)");
$c->wait_until('the lock is safe', sub { $holder->must(q(SELECT quorum.lock_safe_time() > '5min')) eq 't' });
$c->kill9($c->others($reader));
$c->poll_no_quorum($reader);
is(states(insert('own'), insert('merged')), 'ok ok', 'a safe lock keeps no table from being written without a majority');

done_testing();
