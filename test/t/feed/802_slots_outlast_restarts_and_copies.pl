# A slot of the cluster on members whose WAL positions lie gigabytes apart, through a restart of
# all, a table sync and a change of the mode. With PGQ_MAJORS (make check-copies), n3 has the
# newest major.
#
# Set-up: wal_level, for logical decoding.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: max_worker_processes, for a table sync beside the slot worker.
use strict;
use warnings;

use Copying;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotConsumer;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2,
	conf => "wal_level = logical\nquorum.max_log_size = '16MB'\nmax_worker_processes = 12\n");
my ($newest) = reverse Copying::newer_majors();

$c->add_node($newest ? (install_path => $newest) : ());
$newest ? $c->found : $c->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $consumer = SlotConsumer->new('s', $db);
my $rows = 0;

sub health
{
	return "SELECT string_agg(detail || ' ' || hint, '; ') FROM quorum.health "
	  . "WHERE check_name = 'slots'";
}

sub move_to
{
	my ($to) = @_;

	$c->wait_until('the writer moves', sub {
		$c->ask($c->writer, "SELECT quorum.move_writer('${\ $to->name}')");
		$c->ask($to, 'SELECT quorum.is_writer()') eq 't' });
}

sub write_row
{
	my ($node) = @_;

	$rows++;
	$c->wait_until('a row is written',
		sub { !($c->try_sql($node, "INSERT INTO t VALUES ($rows) ON CONFLICT DO NOTHING"))[0] });
}

# Writes one more row, and requires that the consumer then has each row once.
sub continues_on
{
	my ($node, $what) = @_;

	write_row($node);
	QuorumCluster::poll(sub { $consumer->read($node, 1e6, 0.5); $consumer->ids('t')->{$rows} });
	is_deeply($consumer->ids('t'), { map { $_ => 1 } 1 .. $rows }, $what)
	  or diag $consumer->{error};
}

sub reads_until_whole
{
	my ($node, $what) = @_;

	ok(QuorumCluster::poll(sub {
		$consumer->read($c->writer, 1e6, 1.5);
		$c->ask($node, q(SELECT is_whole AND seen_in = pg_postmaster_start_time()
			FROM quorum._slot_state JOIN quorum._slot_copy USING (id))) eq 't' }), $what);
}

sub reset_wal
{
	my ($node, $file) = @_;

	$node->stop;
	system_or_bail('pg_resetwal', '-l', $file, $node->data_dir);
	$c->restart($node);
}

$c->ddl('CREATE TABLE t (id int PRIMARY KEY)');
reset_wal($n1, '000000010000000200000000');
$c->wait_until('there is one writer',
	sub { !($c->try_sql($n2, q(SELECT quorum.set_writers('one'))))[0] });
move_to($n2);
ok($consumer->create($n2), 'a slot is made') or diag $consumer->{error};
continues_on($n2, 'it delivers');

# --- WAL that is far ahead, and far behind ---

is($n1->safe_psql($db, 'SELECT restart > flushed, restart_lsn <= flushed
		FROM quorum._labeled_slot, pg_replication_slots'),
	't|t', 'a member whose WAL is ahead shows no restart_lsn above the position');
write_row($n2);
move_to($n1);
continues_on($n1, 'that member continues the slot');
write_row($n1);
move_to($n3);
continues_on($n3, 'and so does one whose WAL is then far behind');

my $before = $consumer->{commit};

ok(QuorumCluster::poll(sub { $consumer->read($n3, 1, 1.5); $consumer->{commit} > $before }),
	'it sends keepalives');
my ($file) = ($c->wait_until('health names the gap', sub {
	$c->ask($n2, health()) =~ /pg_resetwal -l (\w+)/ && $1;
}));

reset_wal($n2, $file);
reads_until_whole($n2, 'after the pg_resetwal that health has named, the member gets a new copy');
write_row($c->writer);
move_to($n2);
continues_on($n2, 'and continues the slot');
$c->comes_to_be($n2, health(), '', 'without a warning');

# --- a restart of all, and a table sync ---

write_row($n2);
$c->kill9($c->nodes);
$c->restart($c->nodes);
move_to($n1);
continues_on($n1, 'the slot outlasts a crash of all members');

$c->leave_behind($n2, sub { write_row($n1) });
$c->restart($n2);
$c->settle;
like($c->wait_until('health names the copy', sub { $c->ask($n2, health()) }),
	qr/"s" (lacks the changes|has no copy)/, 
	'after a table sync, a member lacks changes');
continues_on($c->writer, 'which the writer has');
reads_until_whole($n2, 'until the consumer has gone on');
write_row($c->writer);
move_to($n2);
continues_on($n2, 'it then continues the slot');

# --- all members write ---

$n2->safe_psql($db, q(SELECT quorum.set_writers('all')));
$c->settle;
write_row($n1);
continues_on($n3, 'while all members write, any of them continues the slot');

# A consumer that stays connected must not hold up a shutdown.
my $tool = IPC::Run::start([ 'pg_recvlogical', '-d', $n2->connstr($db),
	qw(-S s --start -s 1 -F 1 -f -) ], '>', \my $out, '2>&1');

$c->wait_until('it reads',
	sub { $c->ask($n2, 'SELECT count(flush_lsn) FROM pg_stat_replication') });
ok($n2->stop('fast', fail_ok => 1), 'a server shuts down under its consumer');
$tool->kill_kill;

# --- a new cluster ---

$n3->stop;
$c->poll_no_quorum($n1);
$n1->safe_psql($db, 'SELECT quorum.force_new_cluster()');
QuorumCluster::poll(sub { !$consumer->read($n1, 1) && $consumer->{error} =~ /former cluster/ });
like($consumer->{error}, qr/^55000 .* belongs to a former cluster/,
	'after force_new_cluster() the consumer gets an error');
is("@{ $consumer->{faults} }", '', 'its positions have always ascended');

done_testing();
