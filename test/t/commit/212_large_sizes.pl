# COPY, UPDATE, DELETE and pg_restore of LARGE_MEGABYTES each, with the default settings:
# "make check-large". Memory, shared memory and the commits of others are watched meanwhile.
# The time of those commits means something only on a machine that is otherwise idle.
use strict;
use warnings;

use IPC::Run;
use List::Util qw(max sum0);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

my $megabytes = $ENV{LARGE_MEGABYTES} or plan skip_all => 'make check-large runs it';
my $row_bytes = $ENV{LARGE_ROW_BYTES} // 100;
my $rows = int($megabytes * 2**20 / $row_bytes);
my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3);

$QuorumCluster::PATIENCE_S = 600 + $megabytes;
$c->found;
my $leader = $c->wait_for_leader;
my @followers = $c->others($leader);
$c->ddl('CREATE TABLE large (id bigint PRIMARY KEY, body text); CREATE TABLE small (id serial PRIMARY KEY)');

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

# Runs the client, and small commits on all members until it has ended and its chunks are gone.
sub watch
{
	my ($what, @command) = @_;
	my ($private, $process, $shared, $slowest, $failed, $took) = (0, '', 0, 0, 0);
	my $begun = time;
	my $client = IPC::Run::start(\@command, '<', \undef, '>&', \my $output);

	QuorumCluster::poll(sub {
		for my $node ($c->nodes)
		{
			my $before = time;
			$failed++ if $c->ask($node, 'INSERT INTO small DEFAULT VALUES RETURNING 1') ne '1';
			$slowest = max($slowest, time - $before);

			my ($mb, $name, $shm) = memory_of($node);
			($private, $process) = ($mb, $name) if $mb > $private;
			$shared = max($shared, $shm);
		}
		$client->pump_nb if $client->pumpable;
		return 0 if $client->pumpable;
		$took //= time - $begun;
		return $c->ask($leader, 'SELECT EXISTS (TABLE quorum.staged_rows)') eq 'f';
	}, 10 * $QuorumCluster::PATIENCE_S, 100_000) or die "$what does not end";
	ok($client->finish, "$what commits") or diag $output;
	diag sprintf '%s of %d MB: %.0f s; private memory %.0f MB (%s); /dev/shm %.0f MB; slowest other commit %.2f s',
	  $what, $megabytes, $took, $private, $process, $shared, $slowest;
	cmp_ok($private, '<', 300, "$what: private memory");
	cmp_ok($shared, '<', 64, "$what: shared memory");
	is($failed, 0, "$what: others commit");
	cmp_ok($slowest, '<', 1, "$what: and are not held up");
	$c->settle;
	return;
}

sub psql { return ('psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-d', $_[0]->connstr($db), '-c', $_[1]); }

sub has_rows
{
	my ($wanted, $what) = @_;
	my @sums = map { $_->safe_psql($db, 'SELECT count(*), sum(hashtext(id || body)) FROM large') } $c->nodes;

	is_deeply(\@sums, [ ("$wanted|" . $sums[0] =~ s/.*\|//r) x 3 ], "$what: all members have the same rows");
	return;
}

my $dump = PostgreSQL::Test::Utils::tempdir() . '/dump';
my $width = max($row_bytes - 16, 1);

watch('COPY', psql($followers[0], qq(\\copy large FROM PROGRAM 'seq -f "%.0f,@{[ 'x' x $width ]}" $rows' (FORMAT csv))));
has_rows($rows, 'COPY');
watch('UPDATE', psql($leader, q(UPDATE large SET body = upper(body))));
has_rows($rows, 'UPDATE');
run_log([ 'pg_dump', '-Fc', '-Z1', '-t', 'large', '-f', $dump, $leader->connstr($db) ]) or die 'pg_dump failed';
watch('DELETE', psql($followers[1], 'DELETE FROM large'));
has_rows(0, 'DELETE');
$c->ddl('DROP TABLE large');
watch('pg_restore', 'pg_restore', '--exit-on-error', '-d', $followers[0]->connstr($db), $dump);
has_rows($rows, 'pg_restore');

done_testing();
