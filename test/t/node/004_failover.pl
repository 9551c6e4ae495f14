# kill -9 of the leader's postmaster under load: how long until writes on the
# surviving servers succeed again. Default settings.
use strict;
use warnings;

use List::Util qw(min max);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my $db = $QuorumCluster::DB;
my $rounds = $ENV{FAILOVER_ROUNDS} // 10;
my $c = QuorumCluster->new(faults => 1, nodes => 3);
my @took_s;
my %errors;

$c->found;
$c->ddl($QuorumCluster::LOAD_SCHEMA);

for my $round (1 .. $rounds)
{
	my $leader = $c->wait_for_leader;
	my $load = $c->start_load(clients => 6, mode => 'insert');

	$c->wait_until('the load runs', sub { $c->acknowledged($load) > 100 });
	my $killed = QuorumCluster::now();
	$c->kill9_postmaster($leader);
	# begun after the kill, acknowledged by a survivor
	my $first = sub {
		my $ops = $c->read_load($load);
		return min(map { $_->{end} }
			  grep { $_->{verdict} eq 'A' && $_->{start} > $killed
				  && $_->{node}->name ne $leader->name } values %$ops);
	};
	my $resumed = $c->wait_until('writes succeed on a survivor', $first);
	push @took_s, $resumed - $killed;
	ok($c->no_process_left($leader), "round $round: the dead postmaster's children end");
	$c->restart($leader);
	my $ops = $c->stop_load($load);
	for my $op (values %$ops)
	{
		$errors{ $op->{state} }++
		  if $op->{node}->name ne $leader->name && $op->{verdict} ne 'A' && $op->{state} !~ /^(?:40001|open)$/;
	}
	$c->settle;
	$c->tables_equal('load', "round $round: all servers agree");
}

my @sorted = sort { $a <=> $b } @took_s;
my $median = ($sorted[ $#sorted / 2 ] + $sorted[ @sorted / 2 ]) / 2;
diag(sprintf 'writes again after: median %.0f ms, min %.0f, max %.0f (%d times)',
	1000 * $median, 1000 * $sorted[0], 1000 * $sorted[-1], scalar @sorted);
# within a second where a machine does nothing else (test/bench); here it may be busy
cmp_ok($median, '<', 10, 'writes succeed again soon (median)');
is_deeply(\%errors, {}, 'clients of survivors see no error but 40001');

my $leader = $c->wait_for_leader;
my ($successor, $origin) = $c->others($leader);
my $name = $leader->name;
ok($c->log_matches($leader, qr/this member leads the cluster in term \d+/), 'a leader logs its election');
ok($c->log_matches($origin, qr/"$name" leads the cluster in term \d+/), 'and so do the others');

# The leader dies before it has answered remove_member(). The request is repeated
# with its successor, which has already committed the removal.
my $session = $c->session($origin);
$c->settle;
$c->fault($successor, 'hung');	# at the next entry
$session->query_until(qr/begun/, "\\echo begun\nSELECT quorum.remove_member('$name');\n\\set result :SQLSTATE\n");
$c->comes_to_be($origin, 'SELECT count(*) FROM quorum.members', 2, 'the removal is appended');
$c->pause($origin);
$c->kill9($leader);
$c->no_fault($successor, 'hung');
$c->poll_no_quorum($successor);
$c->resume($origin);
like($session->query('\echo :result'), qr/00000/, 'remove_member() succeeds across a change of leader');
$session->quit;
ok($c->log_matches($successor, qr/knows of no leader, in term \d+/), 'the loss of a leader is logged');

# A commit that the Raft worker has not taken yet is withdrawn, and says why.
$c->wait_for_leader;
$origin->safe_psql('postgres', 'CREATE TABLE withdrawn (id int)');
my $raft_worker = $origin->safe_psql('postgres', "SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'");
my $client = WireClient->new($origin);
kill 'STOP', $raft_worker;
for my $case ([ 'cancel', 'error:57014 ready:I' ], [ 'terminate', 'error:57P01' ])
{
	$client->post(simple('INSERT INTO withdrawn VALUES (1)'));
	$c->comes_to_be($origin, "SELECT pg_$case->[0]_backend(pid) FROM pg_stat_activity WHERE wait_event_type = 'Extension' AND pid = " . $client->pid,
		't', "the commit waits, for a $case->[0]");
	is($client->replies, $case->[1], "... which is its only error");
}
kill 'CONT', $raft_worker;
$c->settle;
is($origin->safe_psql('postgres', 'SELECT count(*) FROM withdrawn'), 0, 'neither has committed');

done_testing();
