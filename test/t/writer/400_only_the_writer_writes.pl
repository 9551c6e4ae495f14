# One writer: what the other members refuse, moving it, failover, both fences, and switching the mode.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: max_prepared_transactions, for one that outlasts its writer.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $c = QuorumCluster->new(conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\nmax_prepared_transactions = 5\n")->found;
my ($n1, $n2, $n3) = $c->nodes;

sub sql { return $_[0]->safe_psql('postgres', $_[1]); }
sub on_each { my ($sql) = @_; return join ' ', map { sql($_, $sql) } $c->alive; }
sub set_timeout { sql($_, "ALTER SYSTEM SET quorum.writer_timeout = '$_[0]'; SELECT pg_reload_conf()") for $c->alive; }
sub pid_of { return sql($_[0], "SELECT pid FROM pg_stat_activity WHERE backend_type ~ '^pg_quorum $_[1]'"); }

# A session that has run this.
sub client
{
	my ($node, $sql) = @_;
	my $session = $c->session($node);

	$session->query_safe($sql);
	return $session;
}

sub send_last
{
	my ($session, $sql) = @_;

	$session->query_until(qr/sent\n/, "\\echo sent\n$sql;\n\\q\n");
}

sub last_words
{
	my ($session) = @_;

	$session->{run}->finish;
	return $session->{stdout} . $session->{stderr};
}

is($c->writer, $n1, 'the founder is the writer');
$c->ddl(q(
	CREATE TABLE t (id serial PRIMARY KEY, v int);
	INSERT INTO t (v) VALUES (0), (0);
	CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY HASH (id);
	CREATE TABLE part PARTITION OF parts FOR VALUES WITH (MODULUS 1, REMAINDER 0);
	CREATE VIEW of_t AS TABLE t;
	CREATE MATERIALIZED VIEW stored AS TABLE t;
	CREATE UNLOGGED TABLE scratch (id int);
	CREATE TABLE loose (id bigint PRIMARY KEY DEFAULT quorum.next_id());
	SELECT quorum.remove_table('loose');
	SELECT quorum.add_table('loose', asynchronous => true);
	CREATE TABLE own (id serial);
	SELECT quorum.remove_table('own');
	CREATE ROLE app;
	BEGIN; UPDATE t SET v = 7 WHERE id = 2; PREPARE TRANSACTION 'open'));
is(on_each(q(SELECT writers, writer, quorum.is_writer(), current_setting('transaction_read_only') FROM quorum.status)),
	'one|n1|t|off one|n1|f|on one|n1|f|on', 'the others show as read-only');

# ---------- the other members ----------

$c->fails_with($n2, $_, '25006', qr/not the cluster's writer.*"n1"/s, "refused: $_") for
  'INSERT INTO t VALUES (9)', 'UPDATE t SET v = 1 WHERE false', 'DELETE FROM of_t WHERE false', 'DELETE FROM parts',
  'WITH d AS (DELETE FROM t WHERE false) SELECT', 'MERGE INTO t USING parts ON false WHEN MATCHED THEN DELETE',
  'SELECT FROM t WHERE false FOR UPDATE', 'SELECT FROM of_t FOR KEY SHARE', 'SELECT FROM parts FOR SHARE', 'SELECT FROM scratch FOR UPDATE',
  'INSERT INTO scratch VALUES (1)', 'TRUNCATE scratch', 'TRUNCATE parts', q(COPY t FROM '/dev/null'), 'BEGIN; LOCK parts',
  'CREATE TABLE u ()', 'CREATE UNLOGGED TABLE u ()', 'SELECT 1 INTO u', 'CREATE INDEX CONCURRENTLY ON part (id)', 'CREATE ROLE other',
  'REFRESH MATERIALIZED VIEW stored', 'SELECT lo_create(0)', 'NOTIFY c', q(SELECT pg_notify('c', '')),
  q(SELECT quorum.remove_table('parts'));
$c->fails_with($n2, "$_ PREPARED 'open'", '08006', qr/not the cluster's writer.*"n1"/s,
	"refused in class 08: $_ PREPARED") for qw(COMMIT ROLLBACK);
$c->fails_with($n2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t', '0A000', qr/serializable mode/, 'and SERIALIZABLE');

is(($c->try_sql($n2, $_))[0], '', "allowed: $_") for
  'EXPLAIN DELETE FROM t', 'BEGIN; LOCK t IN ACCESS SHARE MODE', 'VACUUM ANALYZE t', 'LISTEN c',
  'CREATE TEMP TABLE m AS TABLE t; CREATE INDEX ON m (v); UPDATE m SET v = t.v FROM t; SELECT FROM m FOR UPDATE; DROP TABLE m',
  'INSERT INTO own DEFAULT VALUES', 'INSERT INTO loose DEFAULT VALUES', 'SET quorum.read_consistency = strong; TABLE t',
  'SELECT quorum.advisory_lock(1), quorum.hlc_now()', q(SELECT quorum.register_set('r', '1'));
$c->comes_to_be($n1, 'SELECT count(*) FROM loose', 1, 'an asynchronous change reaches the writer');

$c->fails_with($n1, $_->[0], $_->[1], undef, $_->[0]) for
  [ q(SELECT quorum.set_writers('two')), '22023' ], [ 'SELECT quorum.set_writers(NULL)', '22004' ], [ q(SELECT quorum.move_writer('n9')), '42704' ],
  [ q(SET ROLE app; SELECT quorum.move_writer('n2')), '42501' ], [ q(SET ROLE app; SELECT quorum.set_writers('all')), '42501' ];

# ---------- elections and planned moves ----------

my $open = client($n1, 'BEGIN; UPDATE t SET v = 1 WHERE id = 1');
sql($n1, q(SELECT quorum.transfer_leadership('n3')));
$c->kill9($n3);
is($c->error_of($open, 'COMMIT; BEGIN; UPDATE t SET v = -1 WHERE id = 1'), '', 'an election alone closes no connection');
$c->restart($n3);

my $reader = client($n2, 'TABLE t');
is(sql($n1, q(SELECT quorum.move_writer('n2'); SELECT writer FROM quorum.status)), "\nn2", 'the writer moves, past a prepared transaction, and spares the caller');
send_last($open, 'COMMIT');
like(last_words($open), qr/FATAL:  57P01/, 'its other connections are closed');
is($reader->query_safe(q(COMMIT PREPARED 'open'; SELECT sum(v) FROM t)), 8, "a reader's session goes on, and may write");
$reader->quit;
$c->comes_to_be($n2, 'SELECT role FROM quorum.status', 'leader', 'the lead follows the writer');

# ---------- the fences ----------

# Neither worker can tell n2's sessions that it has been replaced.
my $writing = client($n2, 'SELECT lo_create(5); BEGIN; INSERT INTO parts VALUES (1)');
my %reading = map { $_ => client($n2, 'TABLE t') } 'TABLE t', 'COPY t TO STDOUT', 'SELECT lo_get(5)', 'SELECT count(*) FROM pg_tables';
my @stopped = map { pid_of($n2, $_) } 'raft', 'writer';
$c->wait_until('they stand still, and hold no lock that quorum.status needs', sub {
	kill 'STOP', @stopped;
	return 1 if $c->ask($n2, 'SELECT 1 FROM quorum.status');
	kill 'CONT', @stopped;
	return 0;
});
set_timeout('3s');
my $next = $c->writer($n1, $n3);
set_timeout('10min');
sql($next, 'UPDATE t SET v = 2 WHERE id = 1');
is(sql($n2, q(SELECT quorum.is_writer(), writer FROM quorum.status)), 'f|', 'a silent writer is replaced, and does not claim to be one');
send_last($writing, 'COMMIT');
send_last($reading{$_}, $_) for keys %reading;
$c->comes_to_be($n2, q(SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND wait_event_type = 'Extension' AND backend_type ~ 'client'),
	5, 'its sessions wait');
kill 'CONT', $stopped[0];
like(last_words($reading{$_}), qr/\A\S* ?FATAL:  57P01/, "no stale read: $_") for sort keys %reading;
like(last_words($writing), qr/57P01|40001/, 'and its COMMIT is refused');
kill 'CONT', $stopped[1];
$c->settle;
is(on_each('SELECT count(*) FROM parts'), '0 0 0', '... on all members');
is($c->writer, $next, 'it stays a reader');

# ---------- failover, long before the time-out ----------

for my $end ([ 'kill -9', sub { $c->kill9(@_) } ], [ 'a shutdown', sub { $_[0]->stop } ])
{
	my $former = $c->writer;
	my $v = sql($former, 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v');

	$end->[1]->($former);
	$next = $c->writer;
	is(sql($next, 'SELECT v FROM t WHERE id = 1 FOR UPDATE'), $v, "after $end->[0] another member writes, and has the last commit");
	$c->restart($former);
	is($c->writer, $next, '... and remains the writer');
}

# Without a majority.
my $idle = client($next, 'TABLE t');
my $pid = $idle->query_safe('SELECT pg_backend_pid()');
set_timeout('1500ms');
$c->pause($_) for $c->others($next);
ok(QuorumCluster::poll(sub { !kill 0, $pid }), 'a writer that is cut off closes its connections');
is(sql($next, 'SELECT count(*) FROM t'), 2, 'new ones can read');
$c->fails_with($next, 'DELETE FROM t', '25006', undef, 'but not write');
$idle->quit;
$c->resume($_) for $c->others($next);
$c->wait_until('the time-out is long again', sub { eval { set_timeout('10min'); 1 } });

# ---------- switching the mode ----------

$next = $c->writer;
$open = client($next, 'BEGIN; INSERT INTO parts VALUES (2)');
sql($n3, q(SELECT quorum.set_writers('all')));
$c->settle;
is($c->state_of_error($open, 'COMMIT'), '40001', 'a transaction that has relied on one writer does not outlast it');
is($c->error_of($open, 'INSERT INTO parts VALUES (2)'), '', 'its session does');
$open->quit;
is(on_each('INSERT INTO t DEFAULT VALUES; SELECT writers, writer, quorum.is_writer() FROM quorum.status'), 'all||t all||t all||t', 'all members write');
$c->fails_with($n1, q(SELECT quorum.move_writer('n2')), '55000', qr/set_writers/, 'and there is no writer to move');

my @open = map { client($c->node($_), "BEGIN; INSERT INTO parts VALUES (1$_)") } 1 .. 3;
my %without_table = map { $_ => client($n3, "BEGIN; $_") } q(SELECT lo_put(5, 0, 'x')), 'CREATE TABLE late AS SELECT 1';
my $apply = pid_of($n3, 'apply');
$c->settle;
kill 'STOP', $apply;
sql($n2, q(SELECT quorum.set_writers('one')));
like(join(',', map { $c->state_of_error($_, 'COMMIT') } @open), qr/^(25006|40001),,40001$/, "only the new writer's transaction commits, even if a member has not heard of it");
is($c->state_of_error($without_table{$_}, 'COMMIT'), '40001', "... also one that uses no table: $_") for sort keys %without_table;
kill 'CONT', $apply;
$_->quit for @open, values %without_table;

$c->kill9($c->nodes);
$c->restart($c->nodes);
$next = $c->writer;
is(sql($next, 'INSERT INTO parts VALUES (3); SELECT array_agg(id ORDER BY id) FROM parts'), '{2,3,12}', 'the mode outlasts a crash of all members');

# ---------- membership ----------

sql($next, 'SELECT quorum.leave_cluster()');
my $last = $c->writer($c->others($next));
pass('a writer that leaves has a successor');
sql($last, "SELECT quorum.remove_member('${\ $_->name}')") for grep { $_ != $last } $c->others($next);
is(sql($last, 'SELECT quorum.leave_cluster(); INSERT INTO scratch VALUES (1); SHOW transaction_read_only'), "\noff", 'the last one becomes a plain server');

done_testing();
