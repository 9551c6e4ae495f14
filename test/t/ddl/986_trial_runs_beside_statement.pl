# The one writer's schema statements run on the readers before COMMIT, and long ones even while
# they run on the writer. Whatever goes wrong with that, all members get the writer's result.
#
# Set-up: quorum.writers, since only the one writer does so.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.max_transaction_size, so that a table of a megabyte counts as large.
# Set-up: max_prepared_transactions, for a prepared schema change.
# Set-up: autovacuum, since a trial gives up when a worker waits for its table.
# Set-up: replicate_ddl = off, so that a reader has an object that the writer lacks, or lacks a row.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
QuorumCluster::without_auto_repair();
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\n"
	  . "quorum.max_transaction_size = '16MB'\nmax_prepared_transactions = 2\nautovacuum = off\n")
  ->found;
my $writer = $c->writer;
my @readers = $c->others($writer);
my ($client, $gate) = PlainSession->several($writer, 2);
my $TRIAL =
  q(FROM pg_stat_activity WHERE application_name = 'pg_quorum trial' AND backend_xid IS NOT NULL);
my $WAITS = "wait_event = 'ClientRead' AND pid IN (SELECT pid FROM pg_locks "
  . "WHERE mode IN ('ShareLock', 'AccessExclusiveLock') AND locktype = 'relation')";

sub on_all
{
	my ($sql) = @_;

	$c->settle;
	return join ' ', map { $_->safe_psql($db, $sql) } $c->nodes;
}

sub answer { return $client->result($QuorumCluster::PATIENCE_S); }

# The transaction of a reader's trial, once that has run a statement and waits for the next piece.
sub early_trial
{
	return QuorumCluster::poll(sub { $c->ask($readers[0], "SELECT backend_xid $TRIAL AND $WAITS") },
		$_[0] // ());
}

sub no_trial_stays
{
	my ($name) = @_;

	$c->comes_to_be($readers[0], "SELECT count(*) $TRIAL", 0, $name);
}

# The statement cannot end on the writer until we open the gate. A loaded reader may give up, so it
# has several attempts.
sub runs_beside
{
	my ($sql, $undo, $name) = @_;

	ok(QuorumCluster::poll(sub {
		$c->settle;
		$gate->must('BEGIN; LOCK gate');
		$client->post($sql);
		my $xid = early_trial(5);

		$gate->must('COMMIT');
		my $error = answer()->{error};
		die $error if $error;
		$c->settle;
		return 1
		  if $xid && $readers[0]->safe_psql($db, "SELECT pg_xact_status('$xid')") eq 'committed';
		$client->must($undo);
		return 0;
	}), "$name is tried beside its statement, and that trial commits");
}

$client->must(q(CREATE TABLE t AS SELECT g AS id, g % 7 AS n, g AS m
	FROM generate_series(1, 20000) g; CREATE TABLE small (id int, n int);
	CREATE TABLE gate ();
	CREATE FUNCTION pass_gate() RETURNS event_trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM FROM gate; END'));
$client->must('CREATE EVENT TRIGGER gate ON ddl_command_end EXECUTE FUNCTION pass_gate()');

runs_beside('CREATE TABLE new (id serial PRIMARY KEY, b text)', 'DROP TABLE new', 'a new table');
runs_beside('ALTER TABLE t ADD PRIMARY KEY (id)', 'ALTER TABLE t DROP CONSTRAINT t_pkey', 'a key');
runs_beside('CREATE INDEX i ON small (n)', 'DROP INDEX i', 'an index');
runs_beside('CREATE INDEX ON small (n) INCLUDE (id)', 'DROP INDEX small_n_id_idx',
	'an index without a name');
runs_beside(
	q(ALTER TABLE t ALTER m TYPE text USING CASE WHEN n > 0 THEN (m * 2)::text ELSE 'none' END),
	'ALTER TABLE t ALTER m TYPE int USING id', 'a rewrite by built-in functions');
$c->settle;
$c->tables_equal('t', 'which gives equal rows');
runs_beside('ALTER TABLE t ALTER n TYPE bigint', 'ALTER TABLE t ALTER n TYPE int',
	'a wider integer');
is(on_all('SELECT pg_typeof(n), sum(n) FROM t GROUP BY 1'), join(' ', ('bigint|59998') x 3),
	'whose values are equal');
$client->must('DROP EVENT TRIGGER gate');

# --- forecasts that do not come true ---

$client->must('CREATE TEMPORARY TABLE mine (a int); CREATE TABLE copied (LIKE mine)');
is(on_all('SELECT count(a) FROM copied'), '0 0 0',
	'a statement is sent in another form than it has');
$client->must('CREATE/**/INDEX/* on */ON ONLY (small) (id); CREATE INDEX ON small (id);
	CREATE INDEX ON small ((id + 1))');
is(on_all(q(SELECT string_agg(relname, ',' ORDER BY relname COLLATE "C") FROM pg_class )
	  . q(WHERE relname ~ '^small_(id|expr)_idx')),
	join(' ', ('small_expr_idx,small_id_idx,small_id_idx1') x 3), 'indexes get the same names');

# --- rewrites ---

# Readers that convert their own rows notice this one. Otherwise they get it.
my $spoiled = 100;

sub spoil_row
{
	$c->settle;
	$c->behind_the_back($writer, 'UPDATE t SET n = ' . ++$spoiled . ' WHERE id = 1');
}

$client->must(q(CREATE FUNCTION own(bigint) RETURNS text IMMUTABLE RETURN 'a'));
for my $sql ((map { "ALTER TABLE t ALTER m TYPE $_" } 'varchar USING random()',
	'text USING upper(m)', q(varchar USING m < 'a'), 'text USING sin(id)', 'varchar USING own(n)',
		q(text USING timezone('CET', timestamp '2020-01-01') IS NULL), 'text USING id'),
	'SET LOCAL quorum.require_same_result = off; ALTER TABLE t ALTER m TYPE int USING id')
{
	spoil_row();
	is($client->run($sql)->{error}, '', "$sql passes");
	is(on_all('SELECT n FROM t WHERE id = 1'), "$spoiled $spoiled $spoiled",
		"and sends the writer's rows");
}

spoil_row();
like($client->run('ALTER TABLE t ALTER m TYPE bigint')->{error}, qr/"t" differs from the origin/,
	'converted rows are compared');
$c->behind_the_back($writer, 'UPDATE t SET n = n - 1 WHERE id = 1');

$client->must(q(CREATE ROLE owner; ALTER TABLE t OWNER TO owner;
	ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY));
$client->must(q(BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET m = 0 WHERE id = 2;
	SET LOCAL ROLE owner; ALTER TABLE t ALTER m TYPE bigint;
	SAVEPOINT s; ALTER TABLE t ALTER m TYPE numeric USING m + 1; RELEASE s; RESET ROLE;
	DELETE FROM t WHERE id = 3; COMMIT));
$c->untried($writer, 'ALTER TABLE t ALTER m TYPE bigint USING m - 1', $readers[0]);
is(on_all('SELECT sum(m) FROM t'), '200009995 200009995 200009995',
	'rewrites among rows, under a policy, and from the log');

$client->must('INSERT INTO small VALUES (1, 1), (1, 2); BEGIN; SAVEPOINT s');
is($client->run('ALTER TABLE small ADD UNIQUE (id)')->{state}, '23505',
	"a statement fails with the writer's own error");
$client->must('ROLLBACK TO s; ALTER TABLE small ADD UNIQUE (n); COMMIT');
is(on_all(q(SELECT conname FROM pg_constraint WHERE conrelid = 'small'::regclass)),
	'small_n_key small_n_key small_n_key', 'and its transaction goes on');

$client->must('BEGIN; ALTER TABLE small ADD kept int; SAVEPOINT s; ALTER TABLE small ADD undone int;
	ROLLBACK TO s; COMMIT');
is(on_all(q(SELECT attname FROM pg_attribute WHERE attrelid = 'small'::regclass AND attnum > 2)),
	'kept kept kept', 'a savepoint undoes what was sent');

# --- statements and rows in one transaction ---

$client->must(q(BEGIN; INSERT INTO new (b) VALUES ('a'); ALTER TABLE new ADD c int;
	UPDATE new SET c = 1; CREATE INDEX ON new (c);
	ALTER TABLE new ADD d int DEFAULT 2; TRUNCATE small; UPDATE new SET c = c + d; COMMIT));
is(on_all('SELECT c, (SELECT count(*) FROM small) FROM new'), '3|0 3|0 3|0',
	'a transaction of many pieces');
like(on_all('SELECT md5(statements) FROM quorum._schema_log ORDER BY entry DESC LIMIT 1'),
	qr/^(\w+) \1 \1$/, 'is kept alike for members that catch up');

$client->must(q(BEGIN; SET LOCAL quorum.apply_ahead_size = '16kB'; DROP TABLE IF EXISTS nothing;
	INSERT INTO copied SELECT generate_series(1, 20000);
	ALTER TABLE copied ADD b int DEFAULT 1; COMMIT));
is(on_all('SELECT sum(b) FROM copied'), '20000 20000 20000',
	'a statement follows rows that are on their way');

$client->must(q(BEGIN; ALTER TABLE new ADD p int; PREPARE TRANSACTION 'p'));
$client->must(q(COMMIT PREPARED 'p'));
$client->must('ALTER TABLE new ADD q int');
is(on_all('SELECT count(p) + count(q) FROM new'), '0 0 0',
	'a prepared transaction, and the next one');

$c->only_on($readers[1], 'CREATE VIEW taken AS SELECT');
like($client->run('CREATE TABLE taken (id int PRIMARY KEY)')->{error},
	qr/already exists.*cannot execute/, "a reader's objection reaches the client");
$c->only_on($readers[1], 'DROP VIEW taken');

# --- a transaction that stays open ---

my $column = 'c0';
sub leave_open
{
	$c->wait_until('a trial has begun', sub {
		$c->settle;
		$client->must('BEGIN; ALTER TABLE new ADD ' . ++$column . ' int');
		return 1 if early_trial(5);
		$client->must('ROLLBACK');
		return 0;
	});
}

sub commits_everywhere
{
	$client->must('COMMIT');
	is(on_all("SELECT count($column) FROM new"), '0 0 0', $_[0]);
}

leave_open();
is($_->safe_psql($db, 'SELECT count(*) FROM new'), 1,
	'an open transaction stops no query on ' . $_->name) for @readers;
commits_everywhere('and commits');

leave_open();
$gate->must('INSERT INTO small VALUES (2, 2)');
is(on_all('SELECT count(*) FROM small'), '1 1 1', 'nor does it stop the log');
$client->must('ROLLBACK');
no_trial_stays('its rollback ends the trial');

leave_open();
$c->kill9($readers[0]);
$client->must('COMMIT');
$c->restart($readers[0]);
is(on_all("SELECT count($column) FROM new"), '0 0 0', 'a reader is lost meanwhile');

leave_open();
$c->kill9($writer);
no_trial_stays('the loss of the writer ends the trial');
$c->restart($writer);
is(on_all("SELECT count(*) FROM pg_attribute WHERE attname = '$column'"), '0 0 0',
	'which leaves nothing');

$c->schemas_equal('all members have the same schema');
unlike(slurp_file($_->logfile), qr/could not apply entry|another result here/,
	$_->name . ' never stopped or differed') for $c->nodes;

done_testing();
