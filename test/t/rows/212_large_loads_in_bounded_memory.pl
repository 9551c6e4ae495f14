# COPY, UPDATE, DELETE and pg_restore of many rows, with the default settings. Memory and the
# commits of others are watched meanwhile.
#
# "make check-large" sets LARGE_MEGABYTES. All three servers then share a /dev/shm of 64 MB, in a
# mount namespace, and the other commits have a time limit, which means something only on a machine
# that is otherwise idle. Without that variable the same steps run on a few megabytes.
#
#	LARGE_ROW_BYTES=n	100 by default
#	LARGE_STEPS=pattern	only these; UPDATE and DELETE include COPY; "other" runs further statements
#	LARGE_NATIVE=1		for comparison: a primary and two standbys without the extension
#
# Set-up: fsync, since the disk is what large transactions can fill.
# Set-up: shared_buffers, to have the default of PostgreSQL.
# Set-up: shared_preload_libraries, empty for the comparison with native replication.
# Set-up: synchronous_standby_names, for that comparison.
use strict;
use warnings;

BEGIN
{
	exec qw(unshare --user --map-current-user --keep-caps --mount sh -c), 'mount -t tmpfs -o size=64m tmpfs /dev/shm && exec "$@"', 'sh', $^X, $0
	  if $ENV{LARGE_MEGABYTES} && !$ENV{LARGE_IN_NAMESPACE}++;
}

use IPC::Run;
use List::Util qw(max sum0);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

my $megabytes = $ENV{LARGE_MEGABYTES} || 20;
my $row_bytes = $ENV{LARGE_ROW_BYTES} // 100;
my $rows = int($megabytes * 2**20 / $row_bytes);
my $db = $QuorumCluster::DB;
my $steps = $ENV{LARGE_STEPS} // '^(COPY|UPDATE|DELETE|pg_restore)';
my $native = $ENV{LARGE_NATIVE};

# Without fsync, the kernel collects gigabytes of unwritten pages, behind which the log's flushes then wait.
my $c = QuorumCluster->new(nodes => $native ? 0 : 3, conf => "fsync = on\nshared_buffers = 128MB\n");

$QuorumCluster::PATIENCE_S = 600 + $megabytes;
like(`df -k /dev/shm`, qr/ 65536 /, '/dev/shm has 64 MB') if $ENV{LARGE_MEGABYTES};

my @servers = $native ? start_native() : start_members();
my ($leader, @followers) = my @writers = $native ? ($servers[0]) x 3 : @servers;

ddl('CREATE TABLE large (id bigint PRIMARY KEY, body text); CREATE TABLE small (id serial PRIMARY KEY)');

# The leader comes first.
sub start_members
{
	$c->found;
	my $first = $c->wait_for_leader;

	return ($first, $c->others($first));
}

# Any one standby acknowledges a commit.
sub start_native
{
	my $primary = $c->add_node(conf => "shared_preload_libraries = ''\nsynchronous_standby_names = 'ANY 1 (*)'\n");
	my @standbys = map { PostgreSQL::Test::Cluster->new("standby$_") } 1, 2;

	$primary->start;
	$primary->backup('base');
	for my $standby (@standbys)
	{
		my $slot = $standby->name;

		$primary->safe_psql($db, "SELECT pg_create_physical_replication_slot('$slot')");
		$standby->init_from_backup($primary, 'base', has_streaming => 1);
		$standby->append_conf('postgresql.conf', "primary_slot_name = '$slot'\nmax_standby_streaming_delay = -1\n");
		$standby->start;
	}
	return ($primary, @standbys);
}

sub settle
{
	return $c->settle if !$native;
	$leader->wait_for_catchup($_) for @servers[ 1, 2 ];
	return;
}

sub ddl
{
	$leader->safe_psql($db, $_[0]);
	settle();
	return;
}

sub proc_file
{
	open my $file, '<', "/proc/$_[0]" or return '';
	local $/;
	return <$file> // '';
}

# Of a server: the most private memory of one process and its name, and all of /dev/shm, in MB.
sub memory_of
{
	my ($private, $name, %segments) = (0, '');

	for my $pid ($c->pids($_[0]))
	{
		my $mb = sum0(proc_file("$pid/status") =~ /^(?:RssAnon|VmSwap):\s+(\d+)/mg) / 1024;

		($private, $name) = ($mb, proc_file("$pid/cmdline") =~ s/[\0\s]+$//r) if $mb > $private;
		$segments{$_} = -s // 0 for proc_file("$pid/maps") =~ m{(/dev/shm/PostgreSQL\.\d+)}g;
	}
	return ($private, $name, sum0(values %segments) / 2**20);
}

# Seconds of CPU time that a server's apply worker has used. Commits wait for all of it, though not at once.
sub apply_time
{
	return 0 if $native;
	my $pid = $c->ask($_[0], q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));

	return (split ' ', proc_file("$pid/schedstat"))[0] / 1e9;
}

# A process that flushes a small file of its own ten times a second. The result ends it, and returns the longest time that took.
sub watch_disk
{
	my $probe = q(open my $file, '>', shift or die $!; my $longest = 0; $SIG{TERM} = sub { print $longest; exit };
		for (;;) { my $begun = time; sysseek $file, 0, 0; syswrite $file, 'x'; $file->sync; $longest = max($longest, time - $begun); sleep 0.1 });
	my $process = IPC::Run::start([ $^X, '-MIO::File', '-MList::Util=max', '-MTime::HiRes=time,sleep', '-e', $probe, $leader->basedir . '/probe' ],
		'>', \my $longest);

	return sub { $process->signal('TERM'); $process->finish; $longest };
}

# Runs the client, and small commits on all members until it has ended and its chunks are gone.
sub watch
{
	my ($what, @command) = @_;
	my ($private, $process, $shared, $slowest, $failed, $took) = (0, '', 0, 0, 0);
	my $slowest_at = 0;
	my %applying = map { $_->name => apply_time($_) } @servers;
	my $slowest_flush = watch_disk();
	my $begun = time;
	my $client = IPC::Run::start(\@command, '<', \undef, '>&', \my $output);

	QuorumCluster::poll(sub {
		for my $node (@writers)
		{
			my $before = time;
			$failed++ if $c->ask($node, 'INSERT INTO small DEFAULT VALUES RETURNING 1') ne '1';
			($slowest, $slowest_at) = (time - $before, $before - $begun) if time - $before > $slowest;

			my ($mb, $name, $shm) = memory_of($node);
			($private, $process) = ($mb, $name) if $mb > $private;
			$shared = max($shared, $shm);
		}
		$client->pump_nb if $client->pumpable;
		return 0 if $client->pumpable;
		$took //= time - $begun;
		return $native || $c->ask($leader, 'SELECT EXISTS (TABLE quorum.staged_rows)') eq 'f';
	}, 10 * $QuorumCluster::PATIENCE_S, 100_000) or die "$what does not end";
	ok($client->finish, "$what commits") or diag $output;
	diag sprintf '%s of %d MB: %.0f s; private memory %.0f MB (%s); /dev/shm %.0f MB; slowest other commit %.2f s, after %.0f s; slowest flush of the disk %.2f s; apply worker %.1f s',
	  $what, $megabytes, $took, $private, $process, $shared, $slowest, $slowest_at, $slowest_flush->(),
	  max(map { apply_time($_) - $applying{ $_->name } } @servers);
	cmp_ok($private, '<', 300, "$what: private memory");
	cmp_ok($shared, '<', 64, "$what: shared memory");
	is($failed, 0, "$what: others commit");
	cmp_ok($slowest, '<', 1, "$what: and are not held up") if $ENV{LARGE_MEGABYTES};
	settle();
	return;
}

sub psql { return ('psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-d', $_[0]->connstr($db), '-c', $_[1]); }

sub has_rows
{
	my ($wanted, $what) = @_;
	my @sums = map { $_->safe_psql($db, 'SELECT count(*), sum(hashtext(id || body)) FROM large') } @servers;

	is_deeply(\@sums, [ ("$wanted|" . $sums[0] =~ s/.*\|//r) x 3 ], "$what: all members have the same rows");
	return;
}

my $dump = PostgreSQL::Test::Utils::tempdir() . '/dump';
my $width = max($row_bytes - 16, 1);

# A third of each row is random, so it compresses about as well as real ones.
my $program = PostgreSQL::Test::Utils::tempdir() . '/rows.awk';
my $random = int($width / 3 / 9);
append_to_file($program, sprintf 'BEGIN { for (i = 1; i <= %d; i++) { printf "%%d,", i; for (k = 0; k < %d; k++) printf "%%09d", rand() * 1e9; print "%s" } }',
	$rows, $random, 'x' x ($width - 9 * $random));
my $source = qq(PROGRAM 'awk -f $program' (FORMAT csv));

if (grep { /$steps/ } qw(COPY UPDATE DELETE))
{
	watch('COPY', psql($followers[0], "\\copy large FROM $source"));
	has_rows($rows, 'COPY');
}
if ('UPDATE' =~ $steps)
{
	watch('UPDATE', psql($leader, q(UPDATE large SET body = upper(body))));
	has_rows($rows, 'UPDATE');
}
if ('DELETE' =~ $steps)
{
	watch('DELETE', psql($followers[1], 'DELETE FROM large'));
	has_rows(0, 'DELETE');
}

# Other ways to write as much: name, preparation, transaction. Each leaves table large with all rows.
my $select = "SELECT g::bigint AS id, repeat('x', $width) AS body FROM generate_series(1, $rows) g";
my $empty = 'CREATE TABLE large (id bigint PRIMARY KEY, body text)';
for (
	[ 'other: CREATE TABLE AS', '', "CREATE TABLE large AS $select" ],
	[ 'other: a new table', '', "$empty; COPY large FROM $source" ],
	[ 'other: after TRUNCATE', $empty, "TRUNCATE large; COPY large FROM $source" ],
	[ 'other: rows changed twice', $empty, "INSERT INTO large $select; UPDATE large SET body = upper(body)" ],
	[ 'other: a foreign key', 'CREATE TABLE large (id bigint PRIMARY KEY, body text, small int DEFAULT 0 REFERENCES small)',
		"COPY large (id, body) FROM $source" ],
	[ 'other: WITH', "$empty; INSERT INTO large $select", 'WITH gone AS (DELETE FROM large RETURNING *) INSERT INTO large SELECT -id, body FROM gone' ],
	[ 'other: a volatile default', "$empty; INSERT INTO large $select", 'ALTER TABLE large ADD r float DEFAULT random()' ],
	[ 'other: add_table', "$empty; SELECT quorum.remove_table('large'); INSERT INTO large $select", q(SELECT quorum.add_table('large')) ],
	[ 'other: large objects', "$empty; INSERT INTO large SELECT id, '' FROM ($select) s",
		"SELECT count(lo_from_bytea(0, (SELECT string_agg(sha512(int4send(i)), '') FROM generate_series(1, 16384) i))) FROM generate_series(1, $megabytes)" ])
{
	my ($what, $preparation, $sql) = @$_;

	next if $what !~ $steps;
	ddl('DROP TABLE large; INSERT INTO small VALUES (0) ON CONFLICT DO NOTHING');
	$followers[0]->safe_psql($db, $preparation);
	settle();
	watch($what, psql($followers[0], $sql));
	has_rows($rows, $what);
}
if ('pg_restore' =~ $steps)
{
	ddl('DROP TABLE large');
	$leader->safe_psql($db, 'CREATE DATABASE plain');
	$leader->safe_psql('plain', "CREATE TABLE large (id bigint PRIMARY KEY, body text); COPY large FROM $source");
	run_log([ 'pg_dump', '-Fc', '-Z1', '-f', $dump, $leader->connstr('plain') ]) or die 'pg_dump failed';
	$leader->safe_psql($db, 'DROP DATABASE plain');
	watch('pg_restore', 'pg_restore', '--exit-on-error', '-d', $followers[0]->connstr($db), $dump);
	has_rows($rows, 'pg_restore');
}

done_testing();
