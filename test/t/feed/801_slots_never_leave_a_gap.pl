# What a slot of the cluster delivers on a later writer, and what becomes of it when members join,
# are repaired or lack its WAL: the consumer gets all changes, or an error.
#
# Set-up: wal_level, for logical decoding.
# Set-up: max_prepared_transactions, since those are decoded too.
# Set-up: max_wal_size and min_wal_size, so that a slot soon keeps too much.
# Set-up: checkpoint_completion_target, so that the many checkpoints hold up nothing.
# Set-up: max_worker_processes, for the merge worker beside the slot worker.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf =>
	  "wal_level = logical\nmax_prepared_transactions = 5\nmax_worker_processes = 12\n"
	  . "max_wal_size = 32MB\nmin_wal_size = 32MB\ncheckpoint_completion_target = 0\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;

sub run { return $c->writer->safe_psql($db, $_[0]); }
sub create { return "SELECT pg_create_logical_replication_slot('$_[0]', 'test_decoding')"; }

sub changes
{
	return "pg_logical_slot_$_[0]_changes('$_[1]', ${\ ($_[2] // 'NULL, NULL')}, 'include-xids', "
	  . "'0', 'only-local', '1')";
}

sub get
{
	return run(
		q(SELECT string_agg(regexp_replace(data, '^table public\.|id\[integer\]:', '', 'g'), '; ') )
		  . q(FROM ) . changes('get', @_));
}

sub health
{
	return "SELECT coalesce(string_agg(detail, '; '), '') ~ '$_[1]' FROM quorum.health "
	  . "WHERE check_name = '$_[0]'";
}

sub move_to
{
	my ($to) = @_;

	$c->wait_until('the writer moves', sub {
		$c->ask($c->writer, "SELECT quorum.move_writer('${\ $to->name}')");
		$c->ask($to, 'SELECT quorum.is_writer()') eq 't' });
}

# Waits until the other members know what the consumer has confirmed.
sub stored
{
	$c->wait_until('the position is stored', sub {
		$c->ask($c->writer, 'SELECT bool_and(confirmed >= flushed) FROM quorum._slot_state')
		  eq 't' });
	$c->settle;
}

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY)));
$c->ddl(q(SELECT quorum.set_writers('one')));
move_to($n1);
is(run('SELECT count(*) FROM quorum._position'), 0, 'without slots, entries have no positions');

# --- the SQL functions ---

run(create('s'));
is(run('INSERT INTO t VALUES (1); SELECT count(*) FROM ' . changes('peek', 's')), 3,
	'a commit can be read at once');
my $between = run('SELECT pg_current_wal_lsn()');

run("INSERT INTO t VALUES ($_)") for 2 .. 5;
is(get('s', "'$between', NULL"), 'BEGIN; t: INSERT: 1; COMMIT',
	'upto_lsn takes pg_current_wal_lsn()');
is(get('s', 'NULL, 1'), 'BEGIN; t: INSERT: 2; COMMIT', 'upto_nchanges ends with a transaction');
my $third = run('SELECT max(lsn) FROM ' . changes('peek', 's', 'NULL, 1'));

is(run("SELECT end_lsn FROM pg_replication_slot_advance('s', '$third')"), $third,
	'a slot is advanced to a position');
$c->fails_with($c->writer, "SELECT pg_replication_slot_advance('s', '$between')", '55000',
	qr/cannot advance/, 'but not back');
run(q(SELECT pg_copy_logical_replication_slot('s', 'twin')));
run(q(SELECT pg_logical_emit_message(false, 'p', 'alone')));
like(get('s'), qr/^BEGIN; t: INSERT: 4; COMMIT; BEGIN; t: INSERT: 5; COMMIT; message: .*alone$/,
	'a message outside a transaction arrives');
is(get('s'), '', 'once');
$c->fails_with($c->writer, 'SET ROLE pg_monitor; SELECT * FROM ' . changes('peek', 's'), '42501',
	undef, 'a role needs REPLICATION');

run(q(BEGIN; INSERT INTO t VALUES (6); )
	  . q(SELECT pg_logical_emit_message(true, 'p', 'within'); COMMIT));
run(q(BEGIN; INSERT INTO t VALUES (7); PREPARE TRANSACTION 'before'));
run(q(BEGIN; INSERT INTO t VALUES (8); PREPARE TRANSACTION 'across'));
run(q(COMMIT PREPARED 'before'));
my $commits = 'SELECT string_agg(lsn::text, \' \') FROM ' . changes('peek', 's')
  . " WHERE data = 'COMMIT'";
my $on_first = run($commits);

# The next writer's WAL is ahead of the positions.
$n2->safe_psql($db, 'SELECT pg_switch_wal(); SELECT txid_current(); SELECT pg_switch_wal()');
stored();
move_to($n2);
is(run($commits), $on_first, 'transactions have the same positions on the next writer');
run(q(COMMIT PREPARED 'across'));
run('TRUNCATE t');
like(get('s'),
	qr/^BEGIN; t: INSERT: 6; message: [^;]*within; COMMIT; BEGIN; t: INSERT: 7; COMMIT; BEGIN; t: INSERT: 8; COMMIT; BEGIN; t: TRUNCATE[^;]*; COMMIT$/,
	'messages, prepared transactions and TRUNCATE arrive there');
like(get('twin'), qr/^BEGIN; t: INSERT: 4;/, 'and a copy of the slot has failed over, too');
run(q(SELECT pg_drop_replication_slot('twin'); ) . create('twin')
	  . q(; SELECT pg_drop_replication_slot('twin')));

# --- a walsender ---

run('INSERT INTO t VALUES (9)');
command_like([ 'pg_recvlogical', '-d', $c->writer->connstr($db),
		qw(-S s --start --no-loop -f - -o only-local=1 -E), run('SELECT pg_current_wal_lsn()') ],
	qr/\ABEGIN \d+\ntable public.t: INSERT: id\[integer\]:9\nCOMMIT \d+\n\z/,
	'a walsender goes on where the SQL functions have ended');
$c->wait_until('the slot is free',
	sub { run('SELECT bool_or(active) FROM pg_replication_slots') eq 'f' });
get('s');

# --- a temporary slot, and an asynchronous table ---

run(q(CREATE TABLE merged (id int PRIMARY KEY); )
	  . q(SELECT quorum.add_table('merged', asynchronous => true)));
my (undef, $out, $err) = $c->try_sql($c->writer,
	q(SELECT FROM pg_create_logical_replication_slot('brief', 'test_decoding', true);
		INSERT INTO t VALUES (0); SELECT count(*) FROM ) . changes('get', 'brief'));

like($out, qr/3$/, 'a temporary slot delivers');
like($err, qr/leaves out tables.*merged/s, 'and a new slot warns of a table that it leaves out');
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum._slot', 1,
	'the cluster forgets a temporary slot with its session');
get('s');

# --- names ---

$n3->safe_psql($db, create('local'));
$c->fails_with($_, create('local'), '42710', qr/exists on member "n3"/,
	$_->name . ' refuses the name of a local slot') for $n1, $n2;
$n3->safe_psql($db, q(SELECT pg_drop_replication_slot('local')));
$c->fails_with($n3, 'SELECT * FROM ' . changes('get', 's'), '25006',
	qr/only on the cluster's writer/, 'a reader serves no copy');
$c->comes_to_be($_, q(SELECT string_agg(slot_name, ' ') FROM pg_replication_slots), 's',
	$_->name . ' has only the slot that is left') for $c->nodes;

# --- a member without a free slot ---

my $filler = q(FROM generate_series(1, current_setting('max_replication_slots')::int - 1) n);

$n3->safe_psql($db, "SELECT pg_create_physical_replication_slot('filler' || n) $filler");
like(($c->try_sql($n2, create('late')))[2],
	qr/member "n3" will not have the first changes.*slots are in use/s,
	'a member that cannot make its copy is named');
$c->comes_to_be($n3, health('slots', 'has no copy on this member: all replication slots'), 't',
	'and says why');
$n3->safe_psql($db, "SELECT pg_drop_replication_slot('filler' || n) $filler");
$c->comes_to_be($n3,
	q(SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'late' AND NOT active), 1,
	'it makes the copy later');
run(q(SELECT pg_drop_replication_slot('late')));
$c->wait_until('the slot is forgotten', sub { run('SELECT count(*) FROM quorum._slot') == 1 });

# --- a new member ---

stored();
run('INSERT INTO t VALUES (10)');
my $n4 = $c->add_node;

$c->copy_extension($n4);
$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION IF NOT EXISTS pg_quorum');
$c->join_node($n4, $n2);
$c->comes_to_be($n4, health('slots', 'lacks the changes before'), 't',
	'a new member says that it lacks changes');
move_to($n4);
run('INSERT INTO t VALUES (11)');
$c->fails_with($n4, 'SELECT * FROM ' . changes('get', 's'), 'Q0010', qr/does not have the changes/,
	'as the writer it gives an error');
move_to($n1);
is(get('s'), 'BEGIN; t: INSERT: 10; COMMIT; BEGIN; t: INSERT: 11; COMMIT',
	'the next writer has all changes');
run('INSERT INTO t VALUES (12)');
$on_first = run($commits);
stored();
move_to($n4);
is(run($commits), $on_first,
	'once the consumer has passed its start, the new member continues the slot');
get('s');
move_to($n1);
get('s');

# --- a repair ---

run('INSERT INTO t VALUES (13)');
stored();
$c->wait_until('the table is repaired', sub {
	!($c->try_sql($n1, q(SELECT quorum.resync_table('t', source => 'n1', target => 'n3'))))[0];
});
$c->comes_to_be($n3, 'SELECT quorum._missing_slot()', 's',
	'a repaired member cannot continue the slot');
$c->comes_to_be($n1,
	q(SELECT count(*) FROM quorum._writer_candidates() c JOIN quorum.members USING (node_id)
		WHERE node_name = 'n3' AND c::text ~ 'could not continue'), 1,
	'and is a worse successor');
is(get('s'), 'BEGIN; t: INSERT: 13; COMMIT', 'the writer can');
ok(QuorumCluster::poll(sub { run('SELECT quorum._tick(0)'); get('s'); $c->ask($n3,
		q(SELECT quorum._missing_slot() = '')) eq 't' }),
	'the repaired member can again when the consumer has gone on');

# --- WAL ---

sub waste_wal
{
	run(q(SELECT pg_logical_emit_message(true, 'p', 'x'); SELECT pg_switch_wal();) x $_[0]
		  . 'INSERT INTO t SELECT max(id) + 1 FROM t');
}

waste_wal(3);
$c->comes_to_be($_, health('slots', 'keeps .* of WAL'), 't',
	$_->name . ' warns of a slot that keeps much WAL') for $c->nodes;
ok(QuorumCluster::poll(sub {
	run('CHECKPOINT; SELECT quorum._tick(0)');
	get('s');
	!grep { $c->ask($_, health('slots', '.')) ne 'f' } $c->nodes }, undef, 500_000),
	'confirming frees it on all members');
is($_->safe_psql($db, 'SELECT restart_lsn <= confirmed_flush_lsn FROM pg_replication_slots'), 't',
	$_->name . ' shows no restart_lsn above the confirmed position') for $c->nodes;

stored();
$_->safe_psql($db, q(ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'; SELECT pg_reload_conf()))
  for $c->nodes;
waste_wal(4);
for my $node ($c->nodes)
{
	# A member whose WAL was ahead has had less to pad.
	ok(QuorumCluster::poll(sub {
		$node->safe_psql($db, 'SELECT pg_switch_wal(); CHECKPOINT');
		$c->ask($node, health('slots', 'invalidated')) eq 't' }),
		$node->name . ' gives up a slot at max_slot_wal_keep_size');
}
$c->fails_with($c->writer, 'SELECT * FROM ' . changes('get', 's'), '55000', undef,
	'its consumer gets an error');
run(q(SELECT pg_drop_replication_slot('s')));
$c->comes_to_be($_,
	'SELECT count(*), (SELECT ticked FROM quorum._position) FROM pg_replication_slots', '0|0',
	$_->name . ' drops it, and counts no more positions') for $c->nodes;

done_testing();
