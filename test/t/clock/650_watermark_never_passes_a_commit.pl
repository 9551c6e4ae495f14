# quorum.hlc_watermark(): what holds it back, on which snapshot it counts, and how it goes on
# without a member.
#
# Set-up: max_prepared_transactions, since a prepared transaction has to hold it back.
# Set-up: quorum.election_timeout, so that a member of a slow machine is not cut off as silent.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "max_prepared_transactions = 2\nquorum.election_timeout = '2s'");

$c->ready_made;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY, stamp quorum.hlc NOT NULL DEFAULT quorum.hlc_now()); CREATE ROLE nobody');
my ($n1, $n2, $n3) = $c->nodes;

sub stamp_of { return $_[0]->safe_psql($db, 'SELECT quorum.hlc_now()'); }

sub passes
{
	my ($node, $stamp, $what) = @_;

	$c->comes_to_be($node, "SELECT quorum.hlc_watermark() >= '$stamp'", 't', $what);
}

# Health names a cause only when the watermark is a second old, which is five rounds.
sub is_held
{
	my ($node, $stamp, $cause, $what) = @_;

	$c->comes_to_be($node, "SELECT concat_ws(' ', node_name, detail) ~ \$re\$$cause\$re\$ FROM quorum.health WHERE check_name = 'watermark'",
		't', "health shows $what");
	is($node->safe_psql($db, "SELECT quorum.hlc_watermark() < '$stamp'"), 't', "$what holds it back");
}

# --- a healthy cluster ---

is($n1->safe_psql($db, q(SELECT count(*) FROM quorum.health WHERE check_name = 'watermark')), 0, 'health has no row before its first use');
passes($_, stamp_of($n1), 'it advances in an idle cluster, on ' . $_->name) for $c->nodes;

# Background jobs write an entry now and then, so this may take a second try.
ok(QuorumCluster::poll(sub {
	my ($index, $now) = split /\|/, $n1->safe_psql($db, 'SELECT commit_index, quorum.hlc_now() FROM quorum.status');

	$c->wait_until('it advances', sub { $c->ask($n1, "SELECT quorum.hlc_watermark() > '$now'") eq 't' });
	return $n1->safe_psql($db, 'SELECT commit_index FROM quorum.status') == $index;
}), 'without writing to the log');
$c->comes_to_be($n2, q(SELECT clock_timestamp() - quorum.hlc_watermark()::timestamptz < '1 s'), 't', 'it is less than a second old');
is($n2->safe_psql($db, 'SET ROLE nobody; SELECT quorum.hlc_watermark() IS NOT NULL'), 't', 'every role may call it');
is($n2->safe_psql($db, 'SELECT count(DISTINCT quorum.hlc_watermark()) FROM generate_series(1, 6) g WHERE pg_sleep(0.1 + 0 * g) IS NOT NULL'),
	1, 'a statement has one');
$n2->safe_psql($db, q(DO $$ DECLARE stamp quorum.hlc := quorum.hlc_watermark(); BEGIN
	SET LOCAL statement_timeout = '3 min';
	WHILE (SELECT quorum.hlc_watermark() = stamp) LOOP PERFORM pg_sleep(0.05); END LOOP; END $$));
pass('the statements of a function have later ones');

my $writer = $c->session($n2);
$writer->query_safe(q(BEGIN; INSERT INTO t VALUES (0, 'epoch'::timestamptz::quorum.hlc)));
passes($n3, stamp_of($n1), 'a transaction that draws no stamp holds nothing back');
$writer->query_safe('ROLLBACK');

my $pid = $writer->query_safe('SELECT pg_backend_pid()');
my $stamp = $writer->query_safe('BEGIN; INSERT INTO t VALUES (1) RETURNING stamp');
$n1->safe_psql($db, 'INSERT INTO t VALUES (2)');
is_held($n3, $stamp, "^n2 .* process $pid\$", 'an open transaction');

my %reader = map { $_ => $c->session($n3) } 'REPEATABLE READ', 'SERIALIZABLE';
$reader{$_}->query_safe("BEGIN ISOLATION LEVEL $_; SELECT 1") for keys %reader;
$c->node(1)->safe_psql($db, sprintf "SELECT quorum.transfer_leadership('%s')", ($c->others($c->wait_for_leader))[0]->name);
is($c->error_of($writer, 'COMMIT'), '', 'it commits, however old, and under another leader');
passes($n3, $stamp, 'then the watermark passes it');
for my $level (sort keys %reader)
{
	is($reader{$level}->query_safe("SELECT quorum.hlc_watermark() < '$stamp'"), 't', "but not in an earlier snapshot of $level");
	$reader{$level}->query_safe('COMMIT');
}
my $reader = $reader{SERIALIZABLE};
my $first = $reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT quorum.hlc_watermark()');
passes($n3, stamp_of($n3), 'it advances');
is($reader->query_safe('SELECT quorum.hlc_watermark(); COMMIT'), $first, 'while a transaction with one snapshot keeps its own');

$stamp = $writer->query_safe(q(BEGIN; SELECT set_config(name, 'on', true) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query') \gset
	SELECT quorum.hlc_now()));
is_held($n1, $stamp, "^n2 .* process $pid\$", 'the stamp of a parallel worker');
$writer->query_safe('ROLLBACK');
passes($n1, $stamp, 'until its transaction is rolled back');

$c->hold_apply($n3, 'on');
$stamp = $n1->safe_psql($db, 'INSERT INTO t VALUES (3) RETURNING stamp');
passes($n1, stamp_of($n1), 'a member that lags holds nothing back elsewhere');
is($n3->safe_psql($db, "SELECT quorum.hlc_watermark() < '$stamp'"), 't', 'and has the watermark of its own tables');
$c->hold_apply($n3, 'off');

# --- prepared transactions ---

$stamp = $n2->safe_psql($db, q(BEGIN; INSERT INTO t VALUES (4) RETURNING stamp; PREPARE TRANSACTION 'late'));
$c->kill9($n2);
$c->restart($n2);
is_held($_, $stamp, q(prepared transaction 'late'), 'a prepared transaction on ' . $_->name) for $n2, $n3;
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$c->wait_until('it is committed', sub { $c->ask($n1, q(COMMIT PREPARED 'late')); $c->ask($n1, 'SELECT id FROM t WHERE id = 4') });
passes($n3, $stamp, 'until it is committed');
is($reader->query_safe("SELECT quorum.hlc_watermark() < '$stamp'; COMMIT"), 't', 'and in a snapshot from before that');
$reader{$_}->quit for keys %reader;

# --- a member that stands still ---

$c->settle;
my $leader = $c->wait_for_leader;
my ($away, $other) = $c->others($leader);
my ($stamped, $plain, $sealed) = map { $c->session($away) } 1 .. 3;
$stamp = $stamped->query_safe('BEGIN; INSERT INTO t VALUES (5) RETURNING stamp');
$sealed->query_safe('BEGIN; INSERT INTO t VALUES (6) RETURNING stamp');
$plain->query_safe(q(BEGIN; INSERT INTO t VALUES (7, 'epoch'::timestamptz::quorum.hlc)));
$c->hold_apply($away, 'on');
$c->pause($away);
passes($other, stamp_of($other), 'the watermark goes on without a member that is silent');
$c->resume($away);
is($c->state_of_error($sealed, 'COMMIT'), '40001', 'its old stamps cannot commit');
$c->hold_apply($away, 'off');
$c->settle;
passes($away, stamp_of($other), 'and hold nothing back once it has returned');
like($c->error_of($stamped, 'COMMIT'), qr/40001.*watermark has passed/, 'nor can they commit then');
is($c->error_of($plain, 'COMMIT'), '', 'a transaction without stamps can');
$c->wait_until('it takes stamps again', sub { $c->ask($away, 'INSERT INTO t VALUES (8) ON CONFLICT DO NOTHING; SELECT id FROM t WHERE id = 8') });
$_->quit for $stamped, $plain, $sealed;

# --- a crash of the reader's member, while another is down ---

$c->settle;
$stamp = $other->safe_psql($db, 'SELECT quorum.hlc_watermark()');
$c->kill9($away, $other);
$c->restart($other);
is($c->wait_until('it has a watermark', sub { $c->ask($other, "SELECT quorum.hlc_watermark() >= '$stamp'") }), 't', 'it does not go back');
passes($other, stamp_of($other), 'and goes on');
is($other->safe_psql($db, q(SELECT string_agg(id::text, ' ' ORDER BY id) FROM t)), '1 2 3 4 7 8', 'the rows are those that have committed');

done_testing();
