# Without any setting, a locking clause locks its rows on all members, and other statements
# pay nothing.
#
# Set-up: no add_database(), since several members are to write.
# Set-up: max_prepared_transactions, for a prepared transaction that has locked a row.
# Set-up: quorum.lease_timeout, so that a slow machine loses no lock by accident.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, defaults => 1,
	conf => "max_prepared_transactions = 2\nquorum.lease_timeout = '10min'\n");

$c->found(add_database => 0);
my ($n1, $n2, $n3) = $c->nodes;
$c->ddl(q(
	CREATE TABLE job (id int PRIMARY KEY, n int DEFAULT 0);
	CREATE TABLE bare (id int, n int DEFAULT 0);
	CREATE TABLE part (id int PRIMARY KEY, n int DEFAULT 0) PARTITION BY HASH (id);
	CREATE TABLE part0 PARTITION OF part FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE part1 PARTITION OF part FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	CREATE TABLE child (id int REFERENCES job);
	CREATE TABLE big (id int PRIMARY KEY);
	CREATE TABLE own (id int);
	CREATE TABLE merged (id int PRIMARY KEY);
	CREATE TABLE fenced (resource text, token bigint)));
$c->add_tables(qw(job bare part child big fenced));
$c->ddl(q(SELECT quorum.add_table('merged', asynchronous => true)));
$c->ddl(q(SELECT quorum.fence_table('fenced', 'resource', 'token')));
$c->ddl(q(
	INSERT INTO job SELECT generate_series(1, 4);
	INSERT INTO bare SELECT generate_series(1, 4);
	INSERT INTO part SELECT generate_series(1, 4);
	INSERT INTO big SELECT generate_series(1, 12000);
	INSERT INTO fenced VALUES ('r', 1)));

# The workers have no rights but those on the tables.
$c->ddl($_) for 'CREATE ROLE worker', q(
	CREATE VIEW jobs AS TABLE job;
	CREATE FUNCTION take() RETURNS int LANGUAGE plpgsql AS
		'DECLARE x int; BEGIN SELECT id INTO x FROM job ORDER BY id FOR UPDATE SKIP LOCKED; '
		'RETURN x; END'),
  map { "GRANT ALL ON $_ TO worker" } 'job, jobs, bare, part, child, big, merged, fenced', 'own';

my ($one, $two, $three, $beside_one, $beside_two) =
  map { PlainSession->new($_, '-c role=worker -c deadlock_timeout=50ms') } $n1, $n2, $n3, $n1, $n2;
my %pid = map { $_ => $_->must('SELECT pg_backend_pid()') } $one, $two, $three,
  $beside_one, $beside_two;

sub outcome { return $_[0]->{state} || $_[0]->{rows}; }
sub answer { return outcome($_[0]->result($QuorumCluster::PATIENCE_S)); }
sub ask { return outcome($_[0]->run($_[1])); }
sub lock_row { return "SELECT n FROM ${\ ($_[1] // 'job')} WHERE id = $_[0] FOR UPDATE"; }
sub add { return "UPDATE ${\ ($_[1] // 'job')} SET n = n + 1 WHERE id = $_[0]"; }

sub row_locks
{
	$c->settle;
	return $c->ask($n1, q(SELECT count(*) FROM quorum.locks WHERE key_type = 'row'));
}

sub begin_anew
{
	$_->must('ROLLBACK') for $one, $two, $three, $beside_one, $beside_two;
	$c->wait_until('no row is locked', sub { row_locks() eq '0' });
}

sub waits
{
	my ($session, $sql) = @_;

	$session->post($sql);
	$c->wait_until('it waits in the cluster',
		sub { $c->ask($c->leader, "SELECT count(*) FROM quorum.locks
			WHERE NOT granted AND pid = $pid{$session}") eq '1' });
}

sub waits_locally
{
	my ($node, $session, $sql) = @_;

	$session->post($sql);
	$c->wait_until('it waits in PostgreSQL', sub { $c->ask($node,
		"SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = $pid{$session}") eq '1' });
}

# --- two workers get two jobs ---

my $FIRST = 'ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED';
for my $sql (
	(map { "SELECT id FROM $_ $FIRST" } qw(job jobs bare part), 'job JOIN part USING (id)'),
	'SELECT id FROM job ORDER BY id LIMIT 1 FOR NO KEY UPDATE SKIP LOCKED',
	"UPDATE job SET n = 1 WHERE id = (SELECT id FROM job $FIRST) RETURNING id",
	"DELETE FROM part WHERE id IN (SELECT id FROM part $FIRST) RETURNING id",
	"DELETE FROM bare WHERE ctid IN (SELECT ctid FROM bare $FIRST) RETURNING id",
	"WITH taken AS (SELECT id FROM job $FIRST) UPDATE job j "
	  . "SET n = 1 FROM taken WHERE j.id = taken.id RETURNING j.id",
	'DECLARE c CURSOR FOR SELECT id FROM job ORDER BY id FOR UPDATE SKIP LOCKED; FETCH c',
	'SELECT take()',
	"SET LOCAL quorum.row_locks = adaptive; SELECT id FROM job $FIRST")
{
	is(join(' ', map { ask($_, "BEGIN; $sql") } $two, $three, $one), '1 2 3', $sql);
	begin_anew();
}

# --- waiting ---

for my $table (qw(job bare))
{
	$two->must('BEGIN; ' . lock_row(1, $table));
	is(ask($one, lock_row(1, $table) . ' NOWAIT'), '55P03', "$table: NOWAIT fails");
	waits($three, 'BEGIN; ' . lock_row(1, $table));
	$two->must(add(1, $table) . '; COMMIT');
	is(answer($three), 1, "a second FOR UPDATE waits, and sees the first one's change");
	is(ask($one, lock_row(1, $table) . ' NOWAIT'), '55P03', 'it has the changed row to itself');
	is(ask($three, add(1, $table) . ' RETURNING n; COMMIT'), 2, 'and commits');
	begin_anew();
}

is(join(' ', map { ask($_, 'BEGIN; SELECT id FROM job WHERE id = 1 FOR SHARE NOWAIT') } $two,
	$three), '1 1', 'FOR SHARE is shared');
is(ask($one, lock_row(1) . ' NOWAIT'), '55P03', 'and keeps FOR UPDATE out');
begin_anew();

# --- statements without a locking clause ---

$one->must(q(BEGIN; UPDATE job SET n = n WHERE id = 2; DELETE FROM part WHERE id = 2;
	INSERT INTO job VALUES (5); INSERT INTO child VALUES (3);
	INSERT INTO job VALUES (4) ON CONFLICT (id) DO UPDATE SET n = 1;
	INSERT INTO fenced VALUES ('r', 1); SELECT FROM job FOR KEY SHARE;
	MERGE INTO bare USING (VALUES (1)) v (id) ON bare.id = v.id WHEN MATCHED THEN DELETE;
	SELECT FROM job WHERE id = 5 FOR UPDATE));
$two->must('INSERT INTO own VALUES (1); COMMIT; INSERT INTO merged VALUES (1); COMMIT; BEGIN;
	SELECT FROM own, merged FOR UPDATE');
$three->must('BEGIN; SET LOCAL quorum.row_locks = certified; ' . lock_row(1));
is(row_locks(), 0, 'changes, foreign keys, new rows, '
	  . 'other kinds of tables and certified take no lock in the cluster');
begin_anew();

$two->must('BEGIN; ' . lock_row(2));
$three->must(add(2));
is(ask($two, 'UPDATE job SET n = 100 WHERE id = 2; COMMIT'), '40001',
	"a holder loses to another member's plain UPDATE that commits first");
begin_anew();
$two->must('BEGIN; ' . lock_row(2));
$three->must('BEGIN; ' . add(2));
$two->must(add(2) . '; COMMIT');
is(ask($three, 'COMMIT') . ' ' . ask($one, lock_row(2)), '40001 2',
	'otherwise the UPDATE loses, and no change is lost');
begin_anew();

$beside_two->must('BEGIN; SELECT FROM own FOR UPDATE');
waits_locally($n2, $two, 'DO $$ DECLARE x int := (' . lock_row(2) . '); BEGIN
	PERFORM FROM own FOR UPDATE; UPDATE job SET n = x + 10 WHERE id = 2; END $$');
$three->must(add(2));
$c->settle;
$beside_two->must('COMMIT');
is(answer($two) . ask($one, lock_row(2)), 13, 'without BEGIN, a holder that loses is replayed');
begin_anew();

# --- deadlocks ---

$two->must('BEGIN; ' . lock_row(3));
waits($three, 'SELECT count(*) FROM (SELECT FROM job WHERE id IN (3, 4) ORDER BY id FOR UPDATE) j');
is(ask($two, lock_row(4) . '; COMMIT') . ' ' . answer($three), '0 2',
	'transactions that lock rows in one order do not deadlock');

for ([ 'changed the row', 'UPDATE job SET n = n WHERE id = 3', ' SKIP LOCKED' ],
	[ 'inserted a child', 'INSERT INTO child VALUES (3)', '' ])
{
	my ($what, $sql, $policy) = @$_;

	begin_anew();
	$one->must("BEGIN; $sql");
	waits_locally($n1, $beside_one, lock_row(3));
	is(ask($one, lock_row(3) . "$policy; COMMIT") . ' ' . answer($beside_one), '0 0',
		"one that has $what goes before a session that waits for it");
}

begin_anew();
$one->must('BEGIN; ' . lock_row(3));
$two->must('BEGIN; ' . lock_row(4));
waits($one, lock_row(4));
$two->post(lock_row(3));
is(join(' ', sort map { answer($_) } $one, $two), '0 40P01', 'a deadlock between members is found');

begin_anew();
$one->must(q(BEGIN; SET LOCAL ROLE NONE; SET LOCAL deadlock_timeout = '1h'; SET LOCAL ROLE worker; )
	  . add(3));
$two->must('BEGIN; ' . add(4));
waits_locally($n1, $beside_one, lock_row(3));
waits_locally($n2, $beside_two, lock_row(4));
waits($one, lock_row(4));
is(ask($two, lock_row(3)), '40P01', "so is one through PostgreSQL's locks on two members");
answer($_) for $beside_two, $one;
$one->must('ROLLBACK');
answer($beside_one);

# --- prepared transactions ---

begin_anew();
$two->must('BEGIN; ' . lock_row(4) . '; ' . add(4) . q(; PREPARE TRANSACTION 'p'));
$c->wait_until('all have it',
	sub { $c->ask($n3, 'SELECT count(*) FROM pg_prepared_xacts') eq '1' });
waits_locally($n3, $three, lock_row(4));
$two->must(q(COMMIT PREPARED 'p'));
is(answer($three), 1, 'a prepared transaction keeps its row');

# --- many rows ---

begin_anew();
is(ask($two, 'BEGIN; SELECT count(*) FROM (SELECT FROM big ORDER BY id FOR UPDATE) b'), 12000,
	'a transaction locks more rows than its role may have locks');
is(row_locks(), 2560, 'it takes a quarter of the quota, in whole requests');
is(join(' ', map { ask($_, "BEGIN; SELECT id FROM job $FIRST") } $three, $one), '1 2',
	'and leaves room for others');
$two->must('ROLLBACK');
$c->wait_until('its locks are released', sub { row_locks() eq '2' });
is($c->ask($n1, 'SELECT count(*) FROM quorum.lock_memory'), 0,
	'they displace no token of other locks');

$_->append_conf('postgresql.conf', 'quorum.max_locks_per_role = 2'), $_->reload for $c->nodes;
$c->wait_until('the leader has the new quota',
	sub { ask($two, 'SELECT count(quorum.advisory_xact_lock(g)) FROM generate_series(1, 3) g')
		  eq '53400' });
is(ask($two, 'BEGIN; ' . lock_row(3) . "; SELECT id FROM part $FIRST; "
	  . "SELECT quorum.advisory_xact_lock(1) > 0; ROLLBACK"), "0\n1\nt",
	'with the quota of rows used up, neither a locking clause nor an advisory lock fails');
begin_anew();

# --- where it does not apply ---

$c->ddl(q(SELECT quorum.set_writers('one')));
my $on_writer = PlainSession->new($c->writer);
$on_writer->must('BEGIN; ' . lock_row(1));
is(row_locks(), 0, 'one writer needs no lock in the cluster');
$on_writer->must('ROLLBACK');
$c->writer->safe_psql($QuorumCluster::DB, q(SELECT quorum.set_writers('all')));
$c->settle;

my $alone = PlainSession->new($n3,
	'-c quorum.read_consistency=eventual -c quorum.commit_timeout=100ms');
$c->kill9($n1, $n2);
like(join(' ', @{ $alone->run(lock_row(1)) }{qw(state error)}),
	qr/^55000 .*quorum.row_locks = certified/, 'without a majority, the error names the choice');
is(ask($alone, 'SET quorum.row_locks = certified; ' . lock_row(1)), 2, 'which works');

done_testing();
