# PREPARE TRANSACTION on replicated tables: what it holds, who can finish it, and what it may contain.
#
# Set-up: max_prepared_transactions, which is the subject.
# Set-up: quorum.max_entry_size, so that a small transaction is staged.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "max_prepared_transactions = 4\nquorum.max_entry_size = '64kB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $listed = q(SELECT coalesce(string_agg(gid, ',' ORDER BY gid), '') FROM pg_prepared_xacts);
my $impatient = q(SET lock_timeout = '50ms';);

sub prepare { my ($node, $gid, $sql) = @_; return $node->safe_psql($db, "BEGIN; $sql; PREPARE TRANSACTION '$gid'"); }
sub finish { my ($node, $how, $gid) = @_; return $node->safe_psql($db, "$how PREPARED '$gid'"); }

sub everywhere
{
	my ($sql, $wanted, $what) = @_;

	$c->settle;
	return is(join(' ', map { $c->ask($_, $sql) } $c->nodes), join(' ', ($wanted) x 3), $what);
}

$c->ddl(q(CREATE TABLE account (id int PRIMARY KEY, amount int); INSERT INTO account SELECT g, 100 FROM generate_series(1, 9) g;
	CREATE TABLE note (id serial PRIMARY KEY, body text); CREATE VIEW rich AS SELECT 1 AS one;
	CREATE ROLE ann; CREATE ROLE bob; GRANT ALL ON account TO ann));

# Rows

prepare($n1, 'a', 'UPDATE account SET amount = 1 WHERE id = 1; SAVEPOINT s; DELETE FROM account; ROLLBACK TO s; SAVEPOINT t; INSERT INTO account VALUES (10, 10)');
is($c->ask($_, $listed), 'a', 'listed at once on ' . $_->name) for $n3, $n2, $n1;
everywhere('SELECT sum(amount) FROM account', 900, 'invisible until it is decided');
$c->fails_with($_, "$impatient UPDATE account SET amount = 2 WHERE id = 1", '55P03', undef, 'a writer waits on ' . $_->name) for $n1, $n2;
$c->fails_with($n3, "$impatient INSERT INTO account VALUES (10, 0)", '55P03', undef, 'so does a duplicate key');
$c->fails_with($n2, "$impatient ALTER TABLE account ADD x int", '55P03', undef, 'and a schema change');
$c->fails_with($n2, q(BEGIN; UPDATE account SET amount = 2 WHERE id = 2; PREPARE TRANSACTION 'a'), '42710', qr/already in use/, 'its name is taken');
$n3->safe_psql($db, 'UPDATE account SET amount = 102 WHERE id = 2');
is($n2->safe_psql($db, q(COMMIT PREPARED 'a'; SELECT sum(amount) FROM account)), 813, 'committed on another member, and visible there');
everywhere("SELECT sum(amount), ($listed) FROM account", '813|', 'and everywhere');
$c->fails_with($n3, q(ROLLBACK PREPARED 'a'), '42704', qr/does not exist/, 'the first decision counts');
$c->fails_with($n3, q(BEGIN; COMMIT PREPARED 'a'), '25001', undef, 'no decision within a transaction');

is($c->ask($n1, q(SELECT count(*) FROM quorum.check_database() c WHERE c::text ~ 'max_prepared')), 0, 'check_database() does not advise against it');

prepare($n2, 'a', 'DELETE FROM account');
finish($n3, 'ROLLBACK', 'a');
everywhere("SELECT count(*), ($listed) FROM account", '10|', 'rolled back on another member');

for my $node ($n1, $n2)
{
	my $waiter = $c->session($node);

	prepare($n1, 'w', 'UPDATE account SET amount = amount + 1 WHERE id = 3');
	$c->ask($node, $listed);
	$waiter->query('SET quorum.replay = off; BEGIN');
	$waiter->query_until(qr/sent/, "\\echo sent\nUPDATE account SET amount = amount * 2 WHERE id = 3; COMMIT;\n");
	$c->wait_until('it waits', sub { $c->ask($node, 'SELECT count(*) FROM pg_locks WHERE NOT granted') eq '1' });
	finish($n3, 'COMMIT', 'w');
	$waiter->query('SELECT 1');
	is($waiter->{stderr}, '', 'a writer that has waited commits on ' . $node->name);
	$waiter->quit;
	$c->settle;
}
everywhere('SELECT amount FROM account WHERE id = 3', 406, 'each on top of the prepared change');

# A member that has not applied the log yet

$c->hold_at($n3, 'apply-row');
$n1->safe_psql($db, q(INSERT INTO note (body) VALUES ('holds n3 up')));
$c->wait_held_at($n3, 'apply-row');
my $late = $c->session($n3);
$late->query('BEGIN; UPDATE account SET amount = 0 WHERE id = 4');
prepare($n1, 'first', 'UPDATE account SET amount = 4 WHERE id = 4');
like($c->error_of($late, q(PREPARE TRANSACTION 'second')), qr/40001/, 'a conflict is reported at PREPARE');
$late->query_until(qr/sent/, "\\echo sent\nCOMMIT PREPARED 'first';\n");
$late->{stderr} = '';
$c->release_at($n3, 'apply-row');
is($late->query('SELECT amount FROM account WHERE id = 4') . $late->{stderr}, 4, 'a decision waits until the member knows the transaction');
$late->quit;

# A member is about to prepare what has been rolled back meanwhile

$c->hold_at($n3, 'apply-row');
prepare($n1, 'gone', 'UPDATE account SET amount = 0 WHERE id = 4');
$c->wait_held_at($n3, 'apply-row');
finish($n1, 'ROLLBACK', 'gone');
my $rollback = $c->state_of($n1)->{commit};
my $next = $c->session($n3);
$next->query_until(qr/sent/, "\\echo sent\nUPDATE account SET amount = 44 WHERE id = 4;\n");
$c->wait_until('it is in the log', sub { $c->state_of($n3)->{commit} > $rollback });
$c->release_at($n3, 'apply-row');
is($next->query('SELECT amount FROM account WHERE id = 4') . $next->{stderr}, 44, 'the next writer of its row commits');
$next->quit;

# Keys without a lock on the other members

prepare($n1, 'locks', 'SELECT FROM account WHERE id = 5 FOR UPDATE; SELECT FROM note');
$c->fails_with($n2, 'UPDATE account SET amount = 0 WHERE id = 5', '40001', qr/held by prepared transaction "locks"/, 'a locked row is held');
$c->fails_with($n2, 'TRUNCATE note', '40001', qr/held by prepared/, 'so is a table that was read');
finish($n2, 'COMMIT', 'locks');

prepare($n1, 'reads', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT FROM account WHERE id = 20; INSERT INTO account VALUES (21, 0)');
$c->fails_with($n2, 'BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM account WHERE id = 21; INSERT INTO account VALUES (20, 0); COMMIT',
	'40001', undef, 'no write skew with a prepared transaction');
$c->fails_with($n2, q(BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM account WHERE id > 20; INSERT INTO note (body) VALUES ('none above 20');
	PREPARE TRANSACTION 'stale'), '40001', qr/held by prepared/, 'what has read past its rows is not prepared, since it could commit second');
$c->try_sql($n2, q(ROLLBACK PREPARED 'stale'));
finish($n2, 'ROLLBACK', 'reads');

prepare($n1, 'cluster', 'SET LOCAL quorum.row_locks = cluster; UPDATE account SET amount = 5 WHERE id = 5');
finish($n2, 'COMMIT', 'cluster');
is($n3->safe_psql($db, 'SET quorum.row_locks = cluster; UPDATE account SET amount = amount + 1 WHERE id = 5 RETURNING amount'), 6,
	'cluster-wide row locks are released');

# A lock without a key

prepare($n1, 'view', 'SELECT FROM rich; UPDATE account SET amount = 6 WHERE id = 6');
$n2->safe_psql($db, 'DROP VIEW rich');
everywhere("SELECT to_regclass('rich'), ($listed)", '|view', 'no member stops behind a lock that has no key');
finish($n1, 'COMMIT', 'view');
everywhere('SELECT amount FROM account WHERE id = 6', 6, 'and the transaction commits');

# Rights and errors

prepare($n1, 'ann', 'SET LOCAL ROLE ann; UPDATE account SET amount = 7 WHERE id = 7');
everywhere('SELECT owner FROM pg_prepared_xacts', 'ann', 'its owner');
$c->fails_with($n2, q(SET ROLE bob; ROLLBACK PREPARED 'ann'), '42501', qr/permission denied to finish/, 'another role cannot finish it');
$c->ddl('ALTER ROLE ann RENAME TO anna; CREATE ROLE ann');
$c->fails_with($n2, q(SET ROLE ann; ROLLBACK PREPARED 'ann'), '42501', undef, 'nor can one that has taken over the name');
is(($c->try_sql($n2, q(SET ROLE anna; COMMIT PREPARED 'ann')))[0], '', 'its owner can');

my $write = 'UPDATE account SET amount = 0 WHERE id = 8';
for my $case ([ 'NOTIFY x', qr/NOTIFY/ ], [ 'LISTEN x', qr/LISTEN/ ], [ 'CREATE TEMP TABLE t ()', qr/temporary/ ],
	[ 'SELECT pg_export_snapshot()', qr/exported/ ], [ 'SELECT pg_advisory_xact_lock(1)', qr/locks of the cluster/ ],
	map { [ "SET quorum.cluster_advisory_locks = off; SELECT $_(1), pg_advisory_xact_lock(1)", qr/both session-level/ ] } qw(pg_advisory_lock pg_advisory_lock_shared))
{
	$c->fails_with($n1, "BEGIN; $write; $case->[0]; PREPARE TRANSACTION 'no'", '0A000', $case->[1], "refused after $case->[0]");
}
$c->fails_with($n1, "BEGIN; $write; PREPARE TRANSACTION '" . 'x' x 200 . "'", '22023', qr/too long/, 'a name that is too long');
everywhere($listed, '', 'none of them is prepared');

prepare($c->node($_ % 3 + 1), "p$_", '') for 1 .. 4;
$c->fails_with($n3, "BEGIN; $write; PREPARE TRANSACTION 'p5'", '53200', qr/max_prepared_transactions is 4/, 'the limit is for the whole cluster');
is($c->ask($n2, q(SET quorum.prepared_warning_age = 0; SELECT state, detail ~ '"p1"' FROM quorum.health WHERE check_name = 'prepared')), 'warning|t',
	'health names the oldest');
finish($n1, 'COMMIT', "p$_") for 1 .. 4;
everywhere(q(SELECT count(*) FROM quorum.health WHERE check_name = 'prepared' AND state <> 'ok'), 0, 'empty transactions are finished on any member');

$c->ddl(q(CREATE TABLE own (id int); SELECT quorum.remove_table('own')));
prepare($n1, 'own', 'INSERT INTO own VALUES (1)');
is($c->ask($n2, $listed), '', 'a transaction on ordinary tables stays on its server');
$c->fails_with($n1, "BEGIN; $write; PREPARE TRANSACTION 'own'", '42710', undef, 'its name is taken there');
is($n1->safe_psql($db, q(COMMIT PREPARED 'own'; SELECT count(*) FROM own)), 1, 'and is finished there');
prepare($n1, 'mixed', "SET LOCAL quorum.mixed_transactions = allow; INSERT INTO own VALUES (2); $write");
finish($n2, 'COMMIT', 'mixed');
$c->comes_to_be($n1, 'SELECT count(*) FROM own', 2, 'the ordinary half of a mixed one is committed too');

# What it may contain

prepare($n1, 'large', q(INSERT INTO note (body) SELECT repeat(md5(g::text), 30) FROM generate_series(1, 3000) g; SELECT lo_from_bytea(4711, 'object')));
isnt($c->ask($n1, 'SELECT count(*) FROM quorum.staged_rows'), 0, 'a large transaction is staged');
is($n1->safe_psql($db, 'SELECT quorum._expire_staged_rows(node_id) FROM quorum.status'), 0, 'its rows do not expire');
finish($n3, 'COMMIT', 'large');
$_->safe_psql($db, q(INSERT INTO note (body) VALUES ('next'))) for $c->nodes;
everywhere(q(SELECT count(*), encode(lo_get(4711), 'escape') FROM note), '3004|object', 'it commits, with its serial values and its large object');

for my $round (1, 2)
{
	$n1->safe_psql($db, q(BEGIN; SET LOCAL quorum.idempotency_key = 'order 1'; UPDATE account SET amount = amount + 1 WHERE id = 9;
		PREPARE TRANSACTION 'once'; COMMIT PREPARED 'once'));
}
everywhere('SELECT amount FROM account WHERE id = 9', 101, 'an idempotency key counts');

prepare($n1, 'one', q(CREATE TABLE shard1 (id serial PRIMARY KEY, v text); INSERT INTO shard1 (v) VALUES ('a'), ('b'); CREATE INDEX ON shard1 (v)));
prepare($n2, 'two', q(CREATE TABLE shard2 (id int PRIMARY KEY); INSERT INTO shard2 VALUES (1); CREATE ROLE carl));
prepare($n1, 'three', q(CREATE TABLE shard3 (id int PRIMARY KEY)));
everywhere("SELECT to_regclass('shard1'), ($listed)", '|one,three,two', 'tables are created in several prepared transactions');
finish($n3, 'COMMIT', $_) for qw(two one);
finish($n3, 'ROLLBACK', 'three');
$n2->safe_psql($db, q(INSERT INTO shard1 (v) VALUES ('c'); INSERT INTO shard2 VALUES (2)));
everywhere(q(SELECT count(DISTINCT id), (SELECT count(*) FROM shard2), to_regclass('shard3') FROM shard1), '3|2|', 'and are replicated');

for my $how (qw(ROLLBACK COMMIT))
{
	prepare($n2, 'ddl', q(ALTER TABLE shard1 ADD w float DEFAULT random(); UPDATE shard1 SET v = 'z'; TRUNCATE note; INSERT INTO note (body) VALUES ('x');
		DROP TABLE shard2; CREATE INDEX ON account (amount)));
	$c->ask($n3, $listed);
	$c->fails_with($n3, "$impatient INSERT INTO note (body) VALUES ('y')", '55P03', undef, "writers wait for a prepared schema change, before $how");
	finish($n1, $how, 'ddl');
	everywhere(q(SELECT count(*), to_regclass('shard2') FROM note), $how eq 'COMMIT' ? '1|' : '3004|shard2', "ALTER, TRUNCATE, DROP and CREATE INDEX: $how");
}
$n3->safe_psql($db, q(INSERT INTO shard1 (v, w) VALUES ('d', 1)));

$c->ddl('CREATE FUNCTION twice(float) RETURNS float IMMUTABLE RETURN 2 * $1; CREATE SCHEMA AUTHORIZATION carl');
for my $case ([ 'DROP ROLE bob', 'REVOKE ALL ON note FROM bob' ],
	[ 'CREATE ROLE dora IN ROLE bob', 'ALTER ROLE bob RENAME TO rob' ], [ 'ALTER TABLE shard1 ALTER w TYPE numeric USING twice(w)', 'DROP FUNCTION twice' ],
	[ 'CREATE FUNCTION typed(shard1.v%TYPE) RETURNS int RETURN 1', 'ALTER TABLE shard1 DROP v' ],
	[ 'DROP OWNED BY carl', 'ALTER TABLE note OWNER TO carl' ])
{
	prepare($n1, 'names', $case->[0]);
	like(($c->try_sql($n2, "$impatient $case->[1]"))[0], qr/^(40001|55P03)$/, "no $case->[1] beside a prepared $case->[0]");
	finish($n3, 'ROLLBACK', 'names');
	$c->settle;
}

my $alter = $c->session($n2);
prepare($n1, 'rows', $write);
$c->ask($_, $listed) for $n2, $n3;
$alter->query_until(qr/sent/, "\\echo sent\nALTER TABLE account ADD later int;\n");
$c->wait_until('it waits', sub { $c->ask($n2, 'SELECT count(*) FROM pg_locks WHERE NOT granted') eq '1' });
everywhere($listed, 'rows', 'members go on while a schema change waits');
finish($n3, 'COMMIT', 'rows');
$alter->query('SELECT 1');
is($alter->{stderr}, '', 'which succeeds after the decision');
$alter->quit;

# VACUUM FULL and REINDEX of the database get to the extension's table

for my $case ([ 'VACUUM FULL', $n1, '' ], [ 'VACUUM FULL', $n2, "$listed;" ], [ 'REINDEX TABLE', $n1, q(BEGIN; PREPARE TRANSACTION 'own'; COMMIT PREPARED 'own';) ])
{
	my ($statement, $node, $first) = @$case;
	my $maintenance = $c->session($node);

	prepare($n1, 'early', $write);
	$c->ask($node, $listed);
	$maintenance->query_until(qr/sent/, "\\echo sent\n$statement quorum._prepared;\n");
	$c->wait_until('it waits', sub { $c->ask($node, 'SELECT count(*) > 0 FROM pg_locks WHERE NOT granted') eq 't' });
	prepare($n3, 'late', '');
	is(($c->try_sql($node, "SET statement_timeout = '20s'; $first COMMIT PREPARED 'early'; COMMIT PREPARED 'late'"))[2], '',
		"two phases go on while $statement waits on " . $node->name);
	$maintenance->query('SELECT 1');
	is($maintenance->{stderr}, '', 'which succeeds');
	$maintenance->quit;
}

# A dump

prepare($n1, 'undumped', q(INSERT INTO note (body) VALUES ('in doubt')));
$c->ask($n2, $listed);
my ($dump, $complaints) = run_command([ 'pg_dump', '-d', $n2->connstr($db) ]);
like($dump, qr/^COPY public.note /m, 'pg_dump does not wait for prepared rows') or diag $complaints;
unlike($dump, qr/in doubt|undumped/, 'and has nothing of them');
finish($n3, 'ROLLBACK', 'undumped');

# All members at once, on few rows

my $script = PostgreSQL::Test::Utils::tempdir . '/transfer';
my $total = $c->ask($n2, 'SELECT sum(amount) FROM account');
append_to_file($script, q(\set a random(1, 4)
BEGIN;
UPDATE account SET amount = amount - 1 WHERE id = :a;
UPDATE account SET amount = amount + 1 WHERE id = :a + 4;
PREPARE TRANSACTION 'load :member';
COMMIT PREPARED 'load :member';
));
# A transaction that is left prepared is to fail the test, and not to make it hang.
local $ENV{PGOPTIONS} = '-c lock_timeout=120s';
my @loads = map { IPC::Run::start([ qw(pgbench -n -t 40 --max-tries=1000 -D), "member=$_", '-f', $script, $c->node($_)->connstr($db) ], '>&', \my $output) } 1 .. 3;
is(scalar(grep { $_->finish } @loads), 3, 'conflicts are reported at PREPARE only');
everywhere('SELECT sum(amount) FROM account', $total, 'and the sum stays');

$c->settle;
$c->tables_equal($_, $_) for qw(account note shard1);
everywhere('SELECT count(*), count(DISTINCT entry) FROM quorum._prepared', '0|0', 'nothing is left');
is($c->ask($_, 'SELECT array_agg(entry ORDER BY entry) FROM quorum._schema_log'), $c->ask($n1, 'SELECT array_agg(entry ORDER BY entry) FROM quorum._schema_log'),
	'the same schema log on ' . $_->name) for $n2, $n3;
unlike(slurp_file($_->logfile), qr/could not apply|not in pg_prepared_xacts/, $_->name . ' has never stopped') for $c->nodes;

done_testing();
