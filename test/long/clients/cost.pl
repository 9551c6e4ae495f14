# For doc/using/applications.md: what writing on all three members costs, and how
# often a read on another member misses a write. SECONDS_EACH: 5 by default.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $seconds = $ENV{SECONDS_EACH} // 5;
my $dir = PostgreSQL::Test::Utils::tempdir();
my $c = QuorumCluster->new(nodes => 3)->found;
my %workload = (
	'different rows' => "\\set id random(1, 30000)\nUPDATE t SET n = n + 1 WHERE id = :id",
	'one counter' => 'UPDATE t SET n = n + 1 WHERE id = 1',
	'one job queue' => 'UPDATE t SET n = n + 1 WHERE id = (SELECT id FROM t ORDER BY n, id LIMIT 1 FOR UPDATE SKIP LOCKED)');

append_to_file("$dir/$_", "$workload{$_};\n") for keys %workload;
$c->node(1)->safe_psql($db, q(CREATE TABLE seen (id serial PRIMARY KEY);
	CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0); CREATE INDEX ON t (n, id); INSERT INTO t SELECT generate_series(1, 30000)));

# Two clients that do not retry.
sub start_pgbench
{
	my ($node, $name, $output) = @_;

	return IPC::Run::start([ qw(pgbench -n -c 2 -M prepared -T), $seconds, '-f', "$dir/$name", $node->connstr($db) ], '>&', $output);
}

sub total
{
	$c->settle;
	return $c->node(1)->safe_psql($db, 'SELECT sum(n) FROM t');
}

sub measure_writes
{
	my ($name, $row_locks, @nodes) = @_;
	my ($committed, $refused, @output) = (0, 0);
	my $before = total();
	my $what = "$name, $row_locks, " . ($nodes[0] == $nodes[1] ? 'one member' : 'three members');
	local $ENV{PGOPTIONS} = "-c quorum.row_locks=$row_locks";

	$_->safe_psql($db, 'VACUUM ANALYZE t') for $c->nodes;
	$_->finish for map { start_pgbench($nodes[$_], $name, \$output[$_]) } 0 .. 2;
	$committed += $_ for "@output" =~ /actually processed: (\d+)/g;
	$refused += $_ for "@output" =~ /failed transactions: (\d+)/g;
	is(total() - $before, $committed, "$what: each commit counts once") or diag(@output);
	is($refused, 0, "$what: none is refused") if $what =~ /cluster|one member/;
	return sprintf '%d/s, %d%% refused', $committed / $seconds, 100 * $refused / ($committed + $refused) + 0.5;
}

# A new connection would take longer than these open ones, and miss less.
sub measure_reads
{
	my ($level) = @_;
	my $leader = $c->wait_for_leader;
	my ($writer, $reader) = map { $c->session($_) } $leader, ($c->others($leader))[0];
	my $load = start_pgbench($leader, 'different rows', \my $output);
	my ($stale, $reads, $ms) = (0, 0, 0);

	$reader->query("SET quorum.read_consistency = $level;\n\\timing on");
	for (my $end = QuorumCluster::now() + $seconds; QuorumCluster::now() < $end; $reads++)
	{
		my $id = $writer->query('INSERT INTO seen DEFAULT VALUES RETURNING id');

		$reader->query("SELECT count(*) FROM seen WHERE id = $id") =~ /^(\d)\nTime: ([\d.]+)/m or die 'the read failed';
		$stale += 1 - $1;
		$ms += $2;
	}
	$load->finish;
	$_->quit for $writer, $reader;
	is($stale, 0, 'strong reads are never stale') if $level eq 'strong';
	return sprintf '%d of %d | %.1f ms', $stale, $reads, $ms / $reads;
}

my @lines = ('workload | one member | three members | three, row_locks = cluster');
push @lines, join ' | ', $_, measure_writes($_, 'certified', ($c->wait_for_leader) x 3),
  measure_writes($_, 'certified', $c->nodes), measure_writes($_, 'cluster', $c->nodes)
  for sort keys %workload;
push @lines, 'level | stale reads | time of a read', map { "$_ | " . measure_reads($_) } qw(eventual read_your_writes strong);
diag("| $_ |") for @lines;

done_testing();
