# When the volumes of all members are full, the statements that free space work, as on one server.
#
# test/lib/tools/faults.c fakes the volumes. To check that fake against real file systems, mount
# 150 MB or more on each of FOLDER/n1, FOLDER/n2 and FOLDER/n3, and set FULL_VOLUMES=FOLDER.
#
# Set-up: autovacuum = off, so that only the test takes and frees space.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $mounts = $ENV{FULL_VOLUMES};
my $c = QuorumCluster->new(nodes => 3, faults => !$mounts, conf => "autovacuum = off\n");

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub reserve_of { return $_[0]->data_dir . '/pg_quorum/pgsql_tmp.reserve'; }
sub ballast_of { return "$mounts/" . $_[0]->name . '/ballast'; }

# The WAL stays where it is, since PostgreSQL itself stops when it has no room for that.
sub move_to_mount
{
	my ($node) = @_;
	my $data = $node->data_dir;
	my $moved = "$mounts/" . $node->name . '/pgdata';

	system_or_bail('mv', "$data/pg_wal", "$data.wal");
	system_or_bail('mv', $data, $moved);
	symlink($moved, $data) && symlink("$data.wal", "$moved/pg_wal") or die "symlink: $!";
}

sub fill
{
	my ($node) = @_;

	return $c->fill_volume($node) if !$mounts;

	# ext4 gives some blocks back when it has written what it had accepted.
	run_log([ 'dd', 'if=/dev/zero', 'of=' . ballast_of($node), "bs=$_", 'oflag=append,dsync', 'conv=notrunc' ]) for qw(4M 64k 4k);
}

sub fill_all { fill($_) for $c->nodes; }

sub make_room
{
	$mounts ? unlink ballast_of($_) : $c->no_fault($_, 'volume') for $c->nodes;
	$c->wait_until($_->name . ' has its reserve', sub { (-s reserve_of($_) // 0) == 32 << 20 }) for $c->nodes;
}

sub works
{
	my ($sql, $what) = @_;
	my ($state, undef, $err) = $c->try_sql($c->writer, $sql);

	is($state, '', $what) or diag($err);
	$c->settle;
}

sub is_gone
{
	my ($name) = @_;

	is(join('', map { sql($_, "SELECT to_regclass('$name') IS NULL") } $c->nodes), 'ttt', "no member has $name");
}

sub comes_to_fail
{
	my ($sql, $pattern, $what) = @_;

	ok(QuorumCluster::poll(sub { ($c->try_sql($c->writer, $sql))[2] =~ $pattern }), $what);
}

$c->found;
for my $node ($mounts ? $c->nodes : ())
{
	$node->stop;
	move_to_mount($node);
	$c->restart($node);
	$c->settle;
}
$c->ddl(join "\n", q(SELECT quorum.set_writers('one');), q(CREATE TABLE counter (n int); INSERT INTO counter VALUES (0);),
	map { "CREATE TABLE $_ (id int PRIMARY KEY, body text); ALTER TABLE $_ ALTER body SET STORAGE PLAIN;
		INSERT INTO $_ SELECT g, repeat('x', 2000) FROM generate_series(1, 400) g;" } qw(a b c d e f));
$c->ddl(q(CREATE INDEX a_body ON a (id, length(body)); SELECT quorum.lamport_tick('counter')));
make_room();

# ---------- the small files ----------

my $writer = $c->writer;
fill_all();
$c->fails_with($writer, q(INSERT INTO a SELECT g, repeat('x', 2000) FROM generate_series(1001, 1100) g), '53100', qr/could not extend/,
	'the volumes are full');

my $clock = $writer->data_dir . '/pg_quorum/clock';
my %bounds;
$c->wait_until('the clock has written several bounds', sub { sql($writer, 'SELECT quorum.hlc_now()'); $bounds{ slurp_file($clock) } = 1; keys %bounds > 2 });
is(($c->try_sql($writer, q(SELECT quorum.lamport_observe('counter', '1000000000'))))[0], '', 'the clocks go on');
$c->comes_to_be($writer, q(SELECT string_agg(DISTINCT check_name, ' ') FROM quorum.health WHERE state = 'critical' AND check_name IN ('disk', 'clock')),
	'disk', 'health names the disk, and not the clock');

my ($reader) = $c->others($writer);
$reader->stop;
$c->restart($reader);
works('UPDATE counter SET n = n + 1', 'a member restarts, and an update that needs no block commits');
ok(-e reserve_of($_), $_->name . ' still has its reserve') for $c->nodes;

# ---------- the ways out ----------

fill_all();

# This statement does not fit into the last page of quorum._schema_log.
my $long_drop = 'DROP TABLE IF EXISTS b' . join '', map { ', t' . unpack 'H*', pack 'd*', map { rand } 1 .. 3 } 1 .. 300;
works($long_drop, 'DROP TABLE, for which the members need new blocks');
is_gone('b');

make_room();
fill_all();
$c->comes_to_be($writer, q(SELECT count(*) FROM quorum.health WHERE check_name = 'disk' AND detail ~ '^\d+ (bytes|kB)'), 3, 'the volumes are full again');
works('DROP INDEX a_body', 'DROP INDEX');

# TRUNCATE has to build an empty index before it can commit.
make_room();
$c->ddl('CREATE ROLE guest; CREATE ROLE cleaner; GRANT SELECT, DELETE ON c TO guest; GRANT TRUNCATE ON c TO cleaner');
my $guest = $c->session($writer);
$guest->query('SET ROLE guest; CREATE TEMP TABLE own ();');
fill_all();
$guest->query('TRUNCATE own;');
$c->fails_with($writer, 'SET ROLE guest; TRUNCATE c', '42501', undef, 'a role may not truncate the table');
$c->fails_with($writer, 'BEGIN READ ONLY; TRUNCATE c', '25006', undef, 'nor may a read-only transaction');
$c->fails_with($reader, 'TRUNCATE c', '25006', undef, 'nor a reader');
ok(-e reserve_of($_), 'neither these nor a temporary table release the reserve of ' . $_->name) for $writer, $reader;
works('SET ROLE cleaner; TRUNCATE c', 'TRUNCATE');
$guest->quit;

# ---------- readers that have stopped, since their volumes were full before the writer's ----------

make_room();
fill($_) for $c->others($writer);
sql($writer, q(INSERT INTO d SELECT g, repeat('x', 2000) FROM generate_series(1001, 1400) g));
$c->comes_to_be($writer, q(SELECT count(*) FROM quorum.health WHERE check_name = 'apply' AND detail ~ 'No space'), 2, 'the readers stop at an insert');
like(sql($writer, q(SELECT hint FROM quorum.health WHERE check_name = 'apply' AND state <> 'ok')), qr/\A(Enlarge its volume.*\n?){2}\z/,
	'health advises to make room');
like(($c->try_sql($writer, 'UPDATE counter SET n = n + 1'))[2], qr/WARNING(?!.*skip_entry).*HINT.*quorum.health/s,
	'the warning at a commit does not advise to skip the entry');
fill($writer);
works('DROP TABLE d', 'DROP TABLE commits, and the readers get there');
is_gone('d');

# ---------- the logs cannot grow either ----------

# A message is in the log, but in no table. One segment of the log has 16 MB.
make_room();

# PostgreSQL itself would need space for a new visibility map, and to redo inserts after a crash.
sql($_, 'VACUUM e; CHECKPOINT') for $c->nodes;
fill_all();
my $fills_log = q(UPDATE counter SET n = n + 1; SELECT pg_logical_emit_message(true, 'test', repeat('x', 1000000)));
comes_to_fail("BEGIN; $fills_log; COMMIT", qr/53100: could not commit.*HINT: +Drop or truncate/s, 'when the logs cannot grow, updates are refused');
$c->comes_to_be($c->writer, q(SELECT string_agg(check_name, ' ' ORDER BY check_name) FROM quorum.health WHERE state = 'critical' AND detail ~ 'too many members have a full disk'),
	'quorum writer', 'health says that clients cannot commit');
works('DELETE FROM e WHERE id > 200', 'DELETE');
works('VACUUM (INDEX_CLEANUP off) e', 'VACUUM');
fill_all();

$writer = $c->writer;
$c->kill9($writer);
works('DROP TABLE f', 'DROP TABLE, after the writer has crashed');
$c->restart($writer);
$c->settle;
is_gone('f');
ok(QuorumCluster::poll(sub { ($c->try_sql($c->writer, q(INSERT INTO c VALUES (1))))[0] eq '' }), 'inserts work again');
$c->settle;
$c->tables_equal($_, "table $_ in the end") for qw(c e counter);

# ---------- one reader's log is full, and the others go on ----------

sub verdict { return "SELECT state, detail FROM quorum.health WHERE check_name = '$_[0]' AND node_name IS NULL"; }

make_room();
$c->settle;
$writer = $c->writer;
my ($full, $next) = $c->others($writer);

fill($full);
$c->wait_until('the log of the reader is short of room', sub {
	sql($writer, "BEGIN; $fills_log; COMMIT");
	$c->ask($full, 'SELECT detail FROM quorum.status') =~ /No space left on device for the log/;
});
$c->comes_to_be($writer, verdict('quorum'),
	sprintf('warning|2 of 3 voting members reached, %s leads; not counted while the disk is full: %s', $writer->name, $full->name),
	'health does not count that reader');
$c->comes_to_be($writer, verdict('successor'), 'warning|no member could take over: without the writer, 1 of 3 voting members are no majority',
	'and promises no failover');
ok(-e reserve_of($full), 'the reader keeps its reserve while its log takes entries');

# The rest of its segments cannot take these, so a DROP would never get into its log.
QuorumCluster::poll(sub { sql($writer, "BEGIN; $fills_log; COMMIT"); !-e reserve_of($full) });
works('DROP TABLE a', 'a reader whose log is used up spends its reserve, and gets to a later DROP');
is_gone('a');

# This reader has not applied the next appointment.
make_room();
$c->hold_apply($full, 'on');
sql($writer, sprintf q(SELECT quorum.move_writer('%s')), $next->name);
$c->comes_to_be($full, verdict('writer'), 'ok|' . $next->name . ' takes writes', 'a member that has stopped applying knows the new writer');
$c->hold_apply($full, 'off');

# ---------- a file system that cannot even overwrite ----------

if (!$mounts)
{
	make_room();
	$c->fault($reader, 'full');
	$c->wait_until('the clock has reached its bound', sub { ($c->try_sql($reader, 'SELECT quorum.hlc_now()'))[0] eq '58030' });
	$c->comes_to_be($reader, sprintf(q(SELECT hint ~ 'disk is full' FROM quorum.health WHERE check_name = 'clock' AND node_name = '%s'), $reader->name),
		't', 'if the clock file cannot be written, health advises to check the disk');
	$c->no_fault($reader, 'full');
}

done_testing();
