# A transaction that loses a conflict is run again in its session (quorum.replay): the client gets
# exactly the messages of a transaction that came later, or else those that it would get without replays.
#
# Set-up: quorum.max_member_lag, since a slow server holds its apply worker for longer.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.max_member_lag = 0\n");
my ($there, $here) = $c->nodes;

$c->found;
$c->ddl(q{
	CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL DEFAULT 0 CHECK (v < 1000));
	CREATE TABLE gate (id int PRIMARY KEY);
	CREATE TABLE entry (id serial PRIMARY KEY, at timestamptz DEFAULT now(), note text);
	CREATE SEQUENCE plain;
	CREATE SCHEMA other;
	CREATE TABLE other.hidden AS SELECT 42 AS answer;
	INSERT INTO t SELECT generate_series(1, 3);
	INSERT INTO gate VALUES (1);
	CREATE FUNCTION loud(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '%', n; RETURN 1; END $$;
	CREATE FUNCTION outside() RETURNS int LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_stat_reset(); RETURN 1; END $$;
	CREATE PROCEDURE commits() LANGUAGE plpgsql AS 'BEGIN PERFORM FROM gate FOR UPDATE; COMMIT; END';
	CREATE PROCEDURE twice() LANGUAGE plpgsql AS $$ BEGIN
		UPDATE t SET v = v + 1 WHERE id = 2; COMMIT;
		UPDATE t SET v = v + 1 WHERE id = 1; PERFORM FROM gate FOR UPDATE; END $$});

my ($client, $keeper, $winner) = map { WireClient->new($_) } $here, $here, $there;
my $ADD = 'UPDATE t SET v = v + 1 WHERE id = 1';
my $SHOW = "$ADD RETURNING v";
my $GATE = 'SELECT FROM gate FOR UPDATE';

# One statement that changes the row and then waits at the gate.
my $SLOW = "WITH changed AS ($SHOW) SELECT v, (SELECT id FROM gate WHERE v > 0 FOR UPDATE) FROM changed";

sub counter { return $c->ask($here, "SELECT $_[0] FROM quorum.stat_replay"); }
sub losses { return counter('attempts + not_possible'); }
sub rows { $c->settle; return $c->ask($there, 'SELECT string_agg(v::text, $$ $$ ORDER BY id) FROM t'); }
sub start { $client->run('RESET ALL'); $client->run("SET $_") for @_; $client->run('UPDATE t SET v = 0'); $c->settle; }
sub win { $winner->run('UPDATE t SET v = v + ' . ($_[0] // 100) . ' WHERE id = 1') eq 'UPDATE_1 ready:I' or die; }

# The messages reach a member that has not applied the winner: certification refuses them.
sub refused
{
	my ($messages, $amount) = @_;
	my $before = losses();

	$c->hold_apply($here, 'on');
	win($amount);
	$client->post($messages);
	$c->wait_until('it has lost', sub { losses() > $before });
	$c->hold_apply($here, 'off');
	return $client->replies;
}

sub wait_at_gate
{
	$c->wait_until('it waits at the gate', sub { $c->ask($here, 'SELECT cardinality(pg_blocking_pids(' . $client->pid . '))') eq '1' });
}

# The winner arrives while the messages wait at the gate: the apply worker cancels them.
sub canceled
{
	my ($messages, $amount, $in_replay) = @_;
	my $before = losses();

	$keeper->run("BEGIN; $GATE");
	$client->post($messages);
	wait_at_gate();
	win($amount);
	$c->wait_until('it has lost', sub { losses() > $before });
	$c->settle;
	my $replies = $in_replay && $in_replay->();
	$keeper->run('ROLLBACK');
	return $replies // $client->replies;
}

# The winner arrives while the client is idle in this block. Returns the replies before that.
sub overtaken
{
	my $replies = join ' ', map { $client->run($_) } 'BEGIN', @_;

	win();
	$c->settle;
	return $replies;
}

# --- without BEGIN, by default ---

start();
is(refused(simple($SHOW)), 'T [101] UPDATE_1 ready:I', 'refused: simple query');
is(refused(bound("UPDATE t SET v = v + \$1 WHERE id = 1 RETURNING v", 5) . SYNC), '1 2 T [206] UPDATE_1 ready:I', 'refused: at Sync');
$client->post(parse($SHOW, 'named'), SYNC)->replies;
is(refused(bind_to('named', 1) . execute() . SYNC), '2 [' . pack('N', 307) . '] UPDATE_1 ready:I', 'refused: prepared, binary');
is(refused(parse($SHOW) . bind_to('', 0) . execute(1) . SYNC), '1 2 [408] s ready:I', 'refused: with a row limit');
is(refused(bound($SHOW) . bound($SHOW) . SYNC), '1 2 T [509] UPDATE_1 1 2 T [510] UPDATE_1 ready:I', 'refused: a batch');
is(rows(), '510 0 0', 'each was done once');
unlike(PostgreSQL::Test::Utils::slurp_file($here->logfile), qr/ERROR/, 'the server log has no error');

start();
is(canceled(simple($SLOW)), 'T [101|1] SELECT_1 ready:I', 'canceled: simple query');
is(canceled(bound($SLOW) . SYNC), '1 2 T [202|1] SELECT_1 ready:I', 'canceled: Execute, then Sync');
is(canceled(bound($SHOW) . bound($GATE) . bound($SHOW) . SYNC),
	'1 2 T [303] UPDATE_1 1 2 T [] SELECT_1 1 2 T [304] UPDATE_1 ready:I', 'canceled: in the middle of a pipeline');
is($client->post(bind_to('', 0), execute(), SYNC)->replies, '2 [305] UPDATE_1 ready:I', 'the unnamed statement is the last one');
is(canceled(simple("$SHOW; $GATE; $SHOW; COMMIT; UPDATE t SET v = 1 WHERE id = 2")),
	'T [406] UPDATE_1 T [] SELECT_1 T [407] UPDATE_1 notice:there is no transaction in progress COMMIT UPDATE_1 ready:I',
	'canceled: in the middle of a query string');
is(canceled(bound($SLOW) . FLUSH, undef, sub { $keeper->run('ROLLBACK'); $client->replies('C') }),
	'1 2 T [508|1] SELECT_1', 'canceled: Execute, then Flush');
is(rows(), '507 1 0', 'that is not committed');
is($client->post(SYNC)->replies, 'ready:I', 'before its Sync');
my $long = join '', map { bound('UPDATE t SET v = v + 1 WHERE id = 3') } 1 .. 500;
is(canceled(bound($SLOW) . $long . SYNC), '1 2 T [609|1] SELECT_1' . ' 1 2 n UPDATE_1' x 500 . ' ready:I',
	'canceled: before more messages than the server has read');
is(rows(), '609 1 500', 'each was done once');

# A pipeline is no block before PostgreSQL 18, and a replay does not make it one.
for my $rest ((map { [ $GATE, $_ ] } 'CALL commits()', "PREPARE TRANSACTION 'p'", 'LOCK t'), [ 'SET LOCAL work_mem = 100', $GATE ], [ 'CALL commits()' ])
{
	my $messages = join(FLUSH, map { bound($_) } $ADD, @$rest) . SYNC;

	start();
	is(canceled($messages), $client->post($messages)->replies, 'a pipeline gets the same replies with and without a replay: ' . join('; ', @$rest));
}

start();
is(refused(simple("UPDATE t SET v = v + loud(7) WHERE id = 1")), 'notice:7 UPDATE_1 ready:I', 'a notice is not repeated');
my $listener = WireClient->new($there);
$listener->run('LISTEN news; LISTEN last');
refused(simple("$ADD RETURNING pg_notify('news', '')"));
$client->run('NOTIFY last');
is($listener->replies('A') . ' ' . $listener->replies('A'), 'notify:news notify:last', 'nor a notification');
$client->run('LISTEN own');
is(refused(simple("$ADD; NOTIFY own")), 'UPDATE_1 NOTIFY notify:own ready:I', "the session's own comes before it is ready");

start();
my $idle = 'UPDATE t SET v = 1 WHERE id = 0';
like(refused(bound($idle) x 400 . bound($SHOW) . SYNC), qr/UPDATE_0 1 2 T \[101\] UPDATE_1 ready:I$/, 'a batch whose first replies have left');
my $MANY = "WITH changed AS ($SHOW) SELECT g, %s FROM changed, generate_series(1, 9000) g";
like(refused(simple(sprintf $MANY, 'v')), qr/^T \[1\|202\] .* \[9000\|202\] SELECT_9000 ready:I$/, 'a long result is held back');
start("quorum.max_replay_size = '64kB'");
is(refused(simple(sprintf $MANY, 0)), join(' ', 'T', (map { "[$_|0]" } 1 .. 9000), 'SELECT_9000 ready:I'), 'or continued, if it begins the same');
like(refused(simple(sprintf $MANY, 'v')), qr/\|102\] error:40001 ready:I$/, 'but not otherwise');
is(rows(), '201 0 0', 'which changes nothing');

start("default_transaction_isolation = serializable");
is(refused(simple($SHOW)), 'T [101] UPDATE_1 ready:I', 'SERIALIZABLE');

# --- a transaction that begins with a prepared SELECT, which is recorded late ---

my $READ = 'SELECT v + $1, $2::text FROM t WHERE id = 1';
my $RAISE = 'SELECT loud(v) FROM t WHERE id = $1 + 1';

start();
is($client->post(bound($READ, 5, 'x'), SYNC)->replies, '1 2 T [5|x] SELECT_1 ready:I', 'a read by itself');
is(refused(bound($READ, 5, 'x') . bound($SHOW) . SYNC), '1 2 T [105|x] SELECT_1 1 2 T [101] UPDATE_1 ready:I', 'a read is replayed with what follows it');
is(refused(bound($READ, 5, 'x') . FLUSH . bound($SHOW) . SYNC), '1 2 T [106|x] SELECT_1 1 2 T [102] UPDATE_1 error:40001 ready:I',
	'unless the client has seen another result');
is(refused(bound($RAISE, 1) . bound($SHOW) . SYNC), '1 2 T notice:0 [1] SELECT_1 1 2 T [302] UPDATE_1 ready:I', 'a read with a notice');
$c->ddl(q(CREATE FUNCTION add(n int) RETURNS int LANGUAGE sql AS 'UPDATE t SET v = v + n WHERE id = 1 RETURNING v'));
is(refused(bound('SELECT add($1)', 7) . SYNC), '1 2 T [409] SELECT_1 ready:I', 'a SELECT that writes');
is(canceled(bound('SELECT add($1) UNION ALL SELECT (SELECT id FROM gate FOR UPDATE)', 7) . SYNC), '1 2 T [516] [1] SELECT_2 ready:I',
	'and is canceled after its first row');
is(rows(), '516 0 0', 'each was done once');

# A lone read that has produced a row, and would run for hours if a truncation did not cancel it.
sub truncated
{
	$winner->run('UPDATE span SET n = 1e12');
	$c->settle;
	$client->post(bind_to('long', 0), execute(), SYNC);
	$c->wait_until('it runs', sub {
		$c->ask($here, q(SELECT state = 'active' AND query_start > xact_start FROM pg_stat_activity WHERE pid = ) . $client->pid) eq 't' });
	$winner->run('TRUNCATE span; INSERT INTO span VALUES (3)');
	$keeper->run('SET LOCAL quorum.read_consistency = strong; TABLE gate');    # ends its grace period
	return $client->replies;
}

$c->ddl('CREATE TABLE span AS SELECT 0::bigint AS n');
start();
$client->post(parse('SELECT n FROM span UNION ALL SELECT count(*) FROM (SELECT generate_series(1, n) FROM span) s', 'long'), SYNC)->replies;
is(truncated(), '2 [3] [3] SELECT_2 ready:I', 'a lone read that is canceled shows only the rows of its replay');
start('quorum.replay = off');
$client->post($_, SYNC)->replies for bind_to('long', 0) . execute(), bind_to('missing', 0);
like(truncated(), qr/ error:40001 ready:I$/, 'without replays it gets 40001, also after an error outside a transaction');

# --- what the replay finds ---

start();
is(refused(simple($SHOW), 999), 'error:23514 ready:I', 'a new error is reported');
start();
is(canceled(bound($SLOW) . bound('UPDATE t SET v = 1 WHERE id = 2') . SYNC, 999), '1 2 T error:23514 ready:I',
	'and ends its pipeline');
is(rows(), '999 0 0', 'of which nothing is done');
start();
is(canceled(bound($SHOW) . FLUSH . bound($GATE) . bound($ADD) . SYNC), '1 2 T [1] UPDATE_1 1 2 T error:40001 ready:I',
	'a result that the client has seen must not change');
like($client->{error}, qr/A replay did not give the results/, 'the error says so');
is(rows(), '100 0 0', 'nothing of it is done');

$c->ddl(q(CREATE TABLE reordered AS SELECT 1 AS id, 'a' AS a, 'b' AS b));
$keeper->run("BEGIN; $GATE");
$client->post(bound("UPDATE reordered SET id = 1 WHERE EXISTS ($GATE) RETURNING *"), SYNC);
wait_at_gate();
$winner->run(q(SET quorum.ddl_lock_timeout = 0; ALTER TABLE reordered DROP a, ADD a text DEFAULT 'a'));
$winner->run('RESET ALL');
$keeper->run('SET LOCAL quorum.read_consistency = strong; TABLE t; ROLLBACK');
is($client->replies, '1 2 T error:40001 ready:I', 'nor must the names of the columns that were described to it');

# --- limits ---

start('quorum.replay = off');
is(refused(simple($SHOW)), 'T [1] error:40001 ready:I', 'off');
start('quorum.max_replays = 1');
$c->hold_apply($here, 'on');
win();
is($client->run($SHOW), 'T [1] error:40001 ready:I', 'quorum.max_replays');
like($client->{error}, qr/refused as well: 1\./, 'the error has the number');
$c->hold_apply($here, 'off');
start("quorum.max_replay_size = '64kB'");
is(refused(simple("$ADD -- " . 'x' x 70_000)), 'error:40001 ready:I', 'quorum.max_replay_size');
start();
is(canceled(simple($SLOW), undef, sub { wait_at_gate(); $client->cancel; $client->replies }), 'error:57014 ready:I',
	'a replay can be canceled');
start("statement_timeout = '1s'");
$c->hold_apply($here, 'on');
win();
is($client->run($ADD), 'error:57014 ready:I', 'statement_timeout covers all attempts');
$c->hold_apply($here, 'off');
start();
like(refused(simple("SELECT pg_sleep(5); COMMIT; SET statement_timeout = '5s'; $ADD")), qr/SET UPDATE_1 ready:I$/, 'but not the earlier statements of a query string');
is(refused(simple("$ADD; COMMIT; BEGIN; SET LOCAL idle_in_transaction_session_timeout = '10ms'")) =~ s/.* BEGIN //r . ' ' . $client->replies('E'),
	'SET ready:T error:25P03', 'a block that a replay has begun does not stay idle beyond its timeout');
$client = WireClient->new($here);
start('quorum.replay = transaction');
$client->run('BEGIN');
canceled(simple("$SLOW; COMMIT; SET idle_session_timeout = '10ms'"));
is($client->replies('E'), 'error:57P05', 'nor does a session whose block a replay has ended');
$client = WireClient->new($here);
start('quorum.replay = transaction', "idle_session_timeout = '1h'");
$client->run($_) for 'LISTEN idle', 'BEGIN';
canceled(simple("$SLOW; COMMIT"));
$winner->run('NOTIFY idle');
is($client->replies('A'), 'notify:idle', 'and it gets notifications meanwhile');

# --- effects that a rollback does not undo ---

foreach my $call ('outside()', 'quorum.current_xact_id()', "setval('plain', 5)", 'pg_advisory_lock(1), pg_advisory_unlock(1)')
{
	start();
	like(canceled(simple("SELECT $call; $SLOW")), qr/SELECT_1 error:40001 ready:I$/, "no replay after $call");
}
$c->ddl(q(CREATE FUNCTION turns() RETURNS void LANGUAGE plpgsql AS 'BEGIN END'));
start();
like(canceled(simple("SELECT turns(); $SLOW")), qr/SELECT_1 ready:I$/, 'a harmless function');
$c->ddl(q(CREATE OR REPLACE FUNCTION turns() RETURNS void LANGUAGE internal AS 'pg_stat_reset'));
like(canceled(simple("SELECT turns(); $SLOW")), qr/SELECT_1 error:40001 ready:I$/, 'is judged again when it is replaced');
$c->ddl('CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw');
start();
$client->run(q(CREATE FOREIGN TABLE program (line text) SERVER files OPTIONS (program 'echo')));
$c->settle;
is(refused(simple("$ADD AND EXISTS (TABLE program)")), 'error:40001 ready:I', 'nor after reading a foreign table');
$c->ddl(sprintf q(
	CREATE EXTENSION postgres_fdw;
	CREATE SERVER neighbor FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%d', dbname 'template1');
	CREATE USER MAPPING FOR PUBLIC SERVER neighbor;
	CREATE TABLE tree (k int) PARTITION BY LIST (k);
	CREATE TABLE near PARTITION OF tree FOR VALUES IN (1)), $here->host, $here->port);
$here->safe_psql('template1', 'CREATE TABLE far (k int)');
start('quorum.mixed_transactions = allow');
is(refused(simple("INSERT INTO tree VALUES (1); $ADD")), 'INSERT_0_1 UPDATE_1 ready:I', 'a row for a partition is replayed');
$c->ddl('CREATE FOREIGN TABLE far PARTITION OF tree FOR VALUES IN (2) SERVER neighbor');
$client->run('INSERT INTO tree VALUES (2)');
is(refused(simple("INSERT INTO tree VALUES (2); $ADD")), 'INSERT_0_1 error:40001 ready:I', 'but not one for a foreign partition');
is($here->safe_psql('template1', 'SELECT count(*) FROM far'), 2, 'which gets it once');
$c->ddl(q(
	CREATE EXTENSION tcn;
	ALTER FUNCTION triggered_change_notification SECURITY DEFINER;
	CREATE TRIGGER in_c AFTER INSERT ON entry FOR EACH ROW EXECUTE FUNCTION triggered_change_notification()));
start();
is(refused(simple("INSERT INTO entry VALUES (0); $ADD")), 'INSERT_0_1 error:40001 ready:I', 'no replay after a trigger in C that is SECURITY DEFINER');
$c->ddl('DROP TRIGGER in_c ON entry');
start();
is(refused(simple("PREPARE p AS SELECT; $ADD")), 'PREPARE error:40001 ready:I', 'nor after PREPARE');
start();
is(canceled(simple('CALL twice()')), 'error:40001 ready:I', 'nor in a procedure that has committed');
is(rows(), '100 1 0', 'whose first part is done once');
start();
is($client->run("DO \$\$ BEGIN PERFORM nextval('plain'); RAISE serialization_failure; END \$\$") . $client->run("SELECT currval('plain')"),
	'error:40001 ready:IT [6] SELECT_1 ready:I', "nor of an application's own 40001");

# --- work of a pipeline that is no statement of its own ---

$c->ddl(q{
	CREATE PROCEDURE goes_on() LANGUAGE plpgsql AS $$ DECLARE x text; BEGIN COMMIT; x = set_config('work_mem', '1MB', true); END $$;
	CREATE FUNCTION opens() RETURNS refcursor LANGUAGE plpgsql AS $$ DECLARE c refcursor = 'opened'; BEGIN OPEN c FOR EXECUTE 'SELECT 7'; RETURN c; END $$;
	CREATE FUNCTION counts() RETURNS bool LANGUAGE sql AS 'UPDATE t SET v = v + 1 WHERE id = 2 RETURNING true';
	CREATE DOMAIN counted AS int CHECK (counts());
	CREATE FUNCTION waits() RETURNS int LANGUAGE sql AS 'SELECT id FROM gate FOR UPDATE'});
foreach my $case (
	[ 'the end of a procedure', \&refused, bound('CALL goes_on()') . bound($ADD) . SYNC ],
	[ "a function's cursor", \&refused, bound('SELECT opens()') . PlainQuery::message('E', pack 'Z*N', 'opened', 0) . bound($ADD) . SYNC ],
	[ "a parameter's check that writes", \&refused, bound($ADD) . bound('SELECT $1::counted', 1) . SYNC ],
	# From 18 on, an empty query does not end a pipeline's transaction.
	QuorumCluster::major() < 18 ? [ 'an empty query', \&refused, bound($ADD) . simple('') ] : (),
	[ 'a FunctionCall message', \&canceled,
		bound($ADD) . PlainQuery::message('F', pack 'Nnnn', $c->ask($here, q(SELECT 'waits'::regproc::oid)), 0, 0, 0) ])
{
	my ($what, $loses, $messages) = @$case;

	start();
	like($loses->($messages) . ' ' . rows(), qr/ error:40001 ready:I 100 0 0$/, "no replay without $what");
}
$c->ddl(q(
	CREATE FUNCTION at_last() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM counts(), waits(); RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER at_last AFTER UPDATE ON t INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.id = 1) EXECUTE FUNCTION at_last()));
is(canceled(bound($ADD) . SYNC) . ' ' . rows(), '1 2 n UPDATE_1 ready:I 201 2 0', 'a deferred trigger at Sync is replayed');
$c->ddl('DROP TRIGGER at_last ON t');

# --- blocks ---

my $BLOCKS = 'quorum.replay = transaction';

start();
overtaken($ADD);
is($client->run('COMMIT'), 'error:40001 ready:I', 'by default a block is not replayed');

start($BLOCKS);
my $before = overtaken('SET LOCAL search_path = other, public', "INSERT INTO entry (note) VALUES ('once') RETURNING id, at", $ADD,
	'SAVEPOINT s', 'UPDATE t SET v = 5 WHERE id = 2');
is($client->post(bound('SELECT answer, v FROM hidden, t WHERE id = 1'), SYNC)->replies, '1 2 T [42|101] SELECT_1 ready:T',
	'a block that was rolled back while idle goes on, with its settings');
is($client->run('ROLLBACK TO s; COMMIT'), 'ROLLBACK COMMIT ready:I', 'and its savepoints');
is(rows(), '101 0 0', 'it is done once');
is('[' . $c->ask($there, 'SELECT id, at FROM entry') . ']', ($before =~ /(\[.*\])/)[0], 'with the id and time that it had returned');

# pgbench prepares a statement while its other connections stand still, and one of those may have the row by then.
start($BLOCKS);
overtaken($ADD);
$keeper->run("BEGIN; $ADD");
is($client->post(parse('SELECT v FROM t WHERE id = 1', 'later'), SYNC)->replies, '1 ready:T', 'preparing a statement does not wait for the rows of a replay');
is($client->post(parse($SHOW), about('D', 'later'), about('C', ''), SYNC)->replies, '1 t T 3 ready:T', 'nor does describing or closing one');
$keeper->run('COMMIT');
is($client->post(bind_to('later', 0), execute(), SYNC)->replies, '2 [102] SELECT_1 ready:T', 'running it does');
is($client->run('COMMIT') . ' ' . rows(), 'COMMIT ready:I 102 0 0', 'and the block is done once');

start($BLOCKS);
overtaken($ADD);
is($client->post(parse('SELEKT'), SYNC)->replies, 'error:42601 ready:E', 'an error in such a request fails the block');
$client->run('ROLLBACK');
is($client->run($SHOW) . ' ' . rows(), 'T [101] UPDATE_1 ready:I 101 0 0', 'which leaves nothing');

foreach my $setting ('SET LOCAL search_path = other, public', "SELECT set_config('search_path', 'other, public', true)")
{
	start($BLOCKS);
	overtaken($setting, $ADD);
	is($client->post(parse('TABLE hidden'), SYNC)->replies, '1 ready:T', "a statement is prepared under $setting");
	$client->run('ROLLBACK');
}

start($BLOCKS);
$client->run('BEGIN');
is(canceled(simple($SLOW)), 'T [101|1] SELECT_1 ready:T', 'a block that is canceled');
$client->run('COMMIT');
$c->settle;
is(refused(simple("BEGIN; $SHOW; COMMIT")), 'BEGIN T [202] UPDATE_1 COMMIT ready:I', 'a block that is refused');
is(refused(bound('BEGIN') . bound($ADD) . bound('COMMIT') . bound($SHOW) . SYNC),
	'1 2 n BEGIN 1 2 n UPDATE_1 1 2 n COMMIT 1 2 T [304] UPDATE_1 ready:I', 'its COMMIT in the middle of a pipeline');
is(rows(), '304 0 0', 'each was done once');

start();
overtaken("SET LOCAL $BLOCKS", $ADD);
is($client->run('COMMIT'), 'COMMIT ready:I', 'SET LOCAL is early enough');

foreach my $case (
	[ 'has read the row', 'SELECT v FROM t WHERE id = 1 FOR UPDATE' ],
	[ 'has got another notice', "$ADD RETURNING loud(v)" ],
	[ 'has changed a number of rows that changes', "$ADD AND v = 0" ],
	[ 'would get an error', 'UPDATE t SET v = v + 950 WHERE id = 1' ],
	[ 'holds an advisory lock', 'SELECT pg_advisory_xact_lock(1)', $ADD ],
	[ 'has a cursor', 'DECLARE c CURSOR FOR SELECT', $ADD ],
	[ 'has seen an error', 'SAVEPOINT a', 'SELECT 1/0', 'ROLLBACK TO a', $ADD ],
	[ 'has used an old currval()', "SELECT currval('entry_id_seq') > 0", 'INSERT INTO entry DEFAULT VALUES', $ADD ],
	[ 'was chained', 'COMMIT AND CHAIN', $ADD ])
{
	my ($what, @statements) = @$case;

	start($BLOCKS);
	overtaken(@statements);
	is($client->run('UPDATE t SET v = 1 WHERE id = 2') . ' ' . $client->run('ROLLBACK') . ' ' . rows(),
		'error:40001 ready:E ROLLBACK ready:I 100 0 0', "a block that $what fails");
}

start($BLOCKS);
overtaken('ROLLBACK', "SELECT pg_advisory_xact_lock(1); BEGIN; $ADD");
is($client->run('COMMIT'), 'error:40001 ready:I', 'so does one that has taken an advisory lock before its BEGIN');

start($BLOCKS);
$client->run($_) for 'BEGIN', $SHOW, 'SAVEPOINT s';
is(canceled(simple($GATE)), 'T error:40001 ready:E', 'a replay that differs before a savepoint');
is($client->run('ROLLBACK TO s'), 'error:40001 ready:E', 'cannot be resumed from there');
is($client->run('ROLLBACK') . ' ' . rows(), 'ROLLBACK ready:I 100 0 0', 'and leaves nothing');

# Another session has the row by the time that the client goes on. Ends the block.
sub behind_keeper
{
	my ($messages, @statements) = @_;

	start($BLOCKS, "lock_timeout = '10s'");
	overtaken($ADD, @statements);
	$keeper->run("BEGIN; $ADD");
	my $replies = $client->post($messages)->replies;
	$_->run('ROLLBACK') for $keeper, $client;
	return $replies;
}

$before = losses();
is(behind_keeper(simple('/* done */ ABORT')), 'ROLLBACK ready:I', 'ROLLBACK of a lost block');
is(behind_keeper(bound('ROLLBACK AND CHAIN') . SYNC, 'SET LOCAL work_mem = 100'), '1 2 n ROLLBACK ready:T', 'and of one with settings');
is(losses(), $before, 'replays nothing');
is(behind_keeper(simple('SELECT 1'), "SET LOCAL statement_timeout = '300ms'"), 'error:57014 ready:E', 'statement_timeout ends the replay of a block');
is(behind_keeper(simple('COMMIT'), "SET statement_timeout = '300ms'") . ' ' . rows(), 'error:57014 ready:I 100 0 0', 'also at COMMIT');

start();
overtaken('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE', $ADD);
is($client->run('ROLLBACK AND CHAIN; SHOW transaction_isolation; ROLLBACK'), 'ROLLBACK T [serializable] SHOW ROLLBACK ready:I', 'a lost block passes its isolation level on');
overtaken($ADD);
is($client->post(PlainQuery::message('F', pack 'Nnnn', $c->ask($here, q(SELECT 'session_user'::regproc::oid)), 0, 0, 0))->replies, 'error:40001 ready:E',
	'and fails at a FunctionCall message too');
$client->run('ROLLBACK');

$c->ddl('CREATE ROLE clerk; GRANT ALL ON t TO clerk');
start($BLOCKS);
overtaken("SET LOCAL DateStyle = 'DMY'", 'SET LOCAL log_min_duration_statement = 99999', 'SET LOCAL ROLE clerk', $ADD);
is($client->post(bound('SELECT $1::date, current_user', '01/02/2020'), SYNC)->replies, '1 2 T [2020-02-01|clerk] SELECT_1 ready:T',
	'parameters are read under the settings of a lost block');
is($client->run("COMMIT; SELECT '01/02/2020'::date, current_user = session_user"), 'COMMIT T [2020-01-02|t] SELECT_1 ready:I', 'which end with it');

# --- whose cancel it is ---

sub cancel_client { $keeper->run('SELECT pg_cancel_backend(' . $client->pid . ')'); }

start("lock_timeout = '10s'");
$keeper->run("BEGIN; $GATE");
overtaken($ADD);
$client->run('ROLLBACK');
$client->post(simple('DELETE FROM gate'));
wait_at_gate();
cancel_client();
is($client->replies, 'error:57014 ready:I', "a cancel right after a lost block is the client's");

$client->post(simple($SLOW));
wait_at_gate();
my $VICTIMS = 'SELECT sessions_canceled FROM quorum.stat_replication';
$before = $here->safe_psql('postgres', $VICTIMS);
kill 'STOP', $client->pid;
cancel_client();
win();
$c->wait_until('it is a victim', sub { $c->ask($here, $VICTIMS) > $before });
kill 'CONT', $client->pid;
is($client->replies, 'error:57014 ready:I', 'so is one that arrives together with that of a conflict');
$keeper->run('ROLLBACK');
is(rows(), '200 0 0', 'neither statement is done');

my $ended = WireClient->new($here);
$ended->run("BEGIN; $ADD");
win();
$c->settle;
$ended->run('ROLLBACK');
$keeper->run('SELECT pg_terminate_backend(' . $ended->pid . ')');
is($ended->replies('E'), 'error:57P01', "a termination right after a lost block is the administrator's");

start($BLOCKS);
overtaken($ADD);
cancel_client();
is($client->run('COMMIT'), 'COMMIT ready:I', 'a cancel of an idle session does not reach its replay');

# --- state of the session that a rollback does not restore, or that a replay reads again ---

foreach my $use ('FETCH c INTO n', 'MOVE c', 'CLOSE c')
{
	start();
	$client->run('CLOSE ALL; DECLARE held CURSOR WITH HOLD FOR SELECT generate_series(1, 9)');
	is(refused(simple("DO \$\$ DECLARE c refcursor = 'held'; n int; BEGIN $use; $ADD; END \$\$")), 'error:40001 ready:I', "no replay after $use of a held cursor");
}
start();
$client->run($_) for 'DECLARE held CURSOR WITH HOLD FOR SELECT generate_series(1, 9)', 'FETCH held';
is(refused(simple($ADD)) . ' ' . $client->run('FETCH held; CLOSE held'), 'UPDATE_1 ready:I T [2] FETCH_1 CLOSE_CURSOR ready:I', 'one that is left alone is no obstacle');
is(canceled(parse('SELECT 1') . PlainQuery::message('B', pack 'Z*Z*nnn', 'waiting', '', 0, 0, 0) . bound($SLOW)
	  . PlainQuery::message('E', pack 'Z*N', 'waiting', 0) . SYNC), '1 2 1 2 T error:40001 ready:I', 'no replay while a portal waits to be executed');
is(canceled(parse('SELECT 1') . bind_to('', 0) . parse($SLOW, 'slow') . PlainQuery::message('B', pack 'Z*Z*nnn', 'first', 'slow', 0, 0, 0)
	  . PlainQuery::message('E', pack 'Z*N', 'first', 0) . execute() . SYNC), '1 2 1 2 error:40001 ready:I', 'nor while the unnamed one does');

start();
my $ONCE = "$ADD AND CASE WHEN current_setting('app.%s', true) IS NULL THEN set_config('app.%1\$s', 'x', true) = 'x' END";
is(refused(simple(sprintf $ONCE, 'guard')), 'error:40001 ready:I', 'nor after testing and creating a setting');
is(refused(simple("SELECT FROM set_config('app.tenant', '1', true); $ADD AND id = current_setting('app.tenant', true)::int")),
	'T [] SELECT_1 UPDATE_1 ready:I', 'but after creating and then reading one');

start();
$client->run('CREATE TEMP SEQUENCE numbers');
is(refused(simple("$ADD RETURNING (SELECT max(nextval('numbers')) FROM generate_series(1, 30000))")), 'T [30000] UPDATE_1 ready:I',
	'a replay gets all values of a sequence again');
like(refused(simple("$ADD RETURNING (SELECT last_value FROM numbers), nextval('numbers')")), qr/error:40001/, 'no replay after reading a sequence as a table');

$c->ddl('CREATE TABLE restarted (id serial PRIMARY KEY)');
$keeper->run("BEGIN; $GATE");
$client->post(simple("INSERT INTO restarted DEFAULT VALUES; $GATE"));
wait_at_gate();
$winner->run('TRUNCATE restarted RESTART IDENTITY');
$c->settle;
$keeper->run('ROLLBACK');
is($client->replies . ' ' . $winner->run('INSERT INTO restarted DEFAULT VALUES'), 'INSERT_0_1 T [] SELECT_1 ready:I INSERT_0_1 ready:I',
	'a replay draws new values from a sequence that was restarted');

start();
$client->post(parse("$ADD RETURNING date '01/02/2020'", 'dated'), SYNC)->replies;
$client->run("SET DateStyle = 'DMY'");
is(refused(bind_to('dated', 0) . execute() . SYNC), '2 [2020-01-02] UPDATE_1 ready:I', 'a prepared statement keeps the constants that it was prepared with');
start('escape_string_warning = off');
like(canceled(simple("SET standard_conforming_strings = off; $SLOW; SELECT length('\\n')")), qr/\[2\] SELECT_1 ready:I$/,
	'a query string is read as it was when it arrived');

start();
is(refused(simple("$ADD AND v = 0")) . ' ' . $client->run('SELECT quorum.xact_status(quorum.last_xact_id())'),
	'UPDATE_0 ready:I T [committed] SELECT_1 ready:I', 'the id of an attempt that has lost is forgotten');

for my $seed ('setseed(0.5)', "set_config('seed', '0.5', false)")
{
	$client = WireClient->new($here);
	start();
	is(refused(simple("$ADD AND random() < 2")), 'UPDATE_1 ready:I', 'random() is replayed');
	$client->run("SELECT $seed");
	is(refused(simple("$ADD AND random() < 2")), 'error:40001 ready:I', "but not after $seed");
}

start();
is(refused(simple("DO 'DECLARE z text; BEGIN BEGIN SHOW app.z INTO z; EXCEPTION WHEN undefined_object THEN SET app.z = 1; END; $ADD; END'")),
	'error:40001 ready:I', 'nor is a block that has created a setting after a failed SHOW');

sub peak_kb { return (PostgreSQL::Test::Utils::slurp_file('/proc/' . $client->pid . '/status') =~ /VmPeak:\s*(\d+)/)[0]; }

# No list is long: a server that is built for Valgrind copies a list for each element that it adds.
my $UPSERT = 'INSERT INTO t SELECT id FROM (VALUES ' . join(',', map { "($_" . ',1' x 299 . ')' } 1 .. 300) . ') s (id) WHERE id = 1 ON CONFLICT (id) DO UPDATE SET v = 1';
start();
$c->hold_apply($here, 'on');
win();
my @peaks = map { $client->run("SET quorum.max_replays = $_"); $client->run($UPSERT); peak_kb() } 1, 5;
$c->hold_apply($here, 'off');
like($client->{error}, qr/refused as well: 5\./, 'a long statement keeps losing');
cmp_ok($peaks[1] - $peaks[0], '<', 10_000, "and further attempts take no further memory (kB: @peaks)");

is(counter('succeeded > 0 AND differed > 0 AND given_up > 0'), 't', 'quorum.stat_replay counts the outcomes');
$c->tables_equal('t', 'at the end');
done_testing();
