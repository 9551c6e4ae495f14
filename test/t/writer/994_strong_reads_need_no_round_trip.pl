# Strong reads on the one writer ask no other member, and still miss nothing that was acknowledged
# elsewhere while the writer was cut off, paused or deposed.
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that only the test changes the writer.
use strict;
use warnings;

use Links;
use PlainSession;
use QuorumCluster;
use Test::More;

my $ONE_WAY_MS = 30;
my $c = QuorumCluster->new(defaults => 1, faults => 1,
	conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\n");
my $links = Links->new($c);

local $SIG{PIPE} = 'IGNORE';

$c->found;
$c->ddl(q(CREATE TABLE t (v int); INSERT INTO t VALUES (0);
	CREATE FUNCTION step(jsonb) RETURNS jsonb RETURN $1));
my ($n1, $n2, $n3) = $c->nodes;

sub strong { return PlainSession->new($_[0], '-c quorum.read_consistency=strong'); }

sub has_round_trip
{
	my ($session) = @_;

	$session->must('TABLE t');
	return $session->must("SELECT waited >= '$ONE_WAY_MS ms' FROM quorum.read_info()") eq 't';
}

sub n1_writes_and_leads
{
	$c->wait_until('n1 is the writer', sub {
		($c->try_sql($n1, q(SELECT quorum.set_writers('one'); SELECT quorum.move_writer('n1'))))[0]
			  eq '';
	});
	$c->wait_until('n1 leads',
		sub { $c->ask($n1, q(SELECT role, quorum.is_writer() FROM quorum.status)) eq 'leader|t' or
		  $c->ask($c->wait_for_leader, q(SELECT quorum.transfer_leadership('n1'))) && 0 });
	$c->settle;
}

n1_writes_and_leads();
$links->where('slow', sub { 1 }, $ONE_WAY_MS);
my $session = strong($n1);
ok(QuorumCluster::poll(sub { !has_round_trip($session) }),
	'a strong read on the writer makes no round trip') or die;
ok(has_round_trip(strong($n2)), 'one on a reader does');

my $begun = QuorumCluster::now();
$session->must('SET synchronous_commit = off; UPDATE t SET v = 0');
cmp_ok(QuorumCluster::now() - $begun, '>=', 2 * $ONE_WAY_MS / 1000,
	'synchronous_commit = off does not spare a commit its round trip');

# The first two need no change of writer, and so do not wait for the end of the writer's own lease.
my $value = 0;
my @changes = (
	[ 'a saga that a reader has started', 'SELECT max(name) FROM quorum.sagas',
		q(SELECT quorum.start_saga('%d', '{step}', '{NULL}')) ],
	[ 'a row from after the end of the mode', 'TABLE t', q(SELECT quorum.set_writers('all')),
		'UPDATE t SET v = %d' ],
	[ "a successor's row", 'TABLE t', q(SELECT quorum.move_writer('n2')), 'UPDATE t SET v = %d' ]);
my $of_n1 = sub { $_[0] == $n1 || $_[1] == $n1 };
my %faults = (
	'has lost its connections' => [ sub { $links->where('refuse', $of_n1) }, sub { } ],
	'is cut off' => [ sub { $links->where('cut', $of_n1) }, sub { } ],
	'was paused' => [ sub { $c->pause($n1); $links->where('refuse', $of_n1) },
		sub { $c->resume($n1) } ]);

for ((map { [ 'has lost its connections', $_ ] } @changes), [ 'is cut off', $changes[0] ],
	[ 'was paused', $changes[2] ])
{
	my ($fault, $change) = @$_;
	my ($what, $read, @writes) = @$change;
	my $other = PlainSession->new($n2);

	$links->where('slow', sub { 1 }, $ONE_WAY_MS);
	$session = strong($n1);
	$c->wait_until('the writer reads without a round trip', sub { !has_round_trip($session) });
	$session->must('SET statement_timeout = 500');
	$links->mend;
	$faults{$fault}[0]->();
	$value++;
	for my $write (@writes)
	{
		$c->wait_until("n2 has run $write",
			sub { $other->run($write =~ s/%d/$value/r)->{state} eq '' });
	}
	$session->post($read);
	$faults{$fault}[1]->();
	my $result = $session->result($QuorumCluster::PATIENCE_S) // die "no answer\n";
	like($result->{state} || $result->{rows}, qr/^(57014|55000)$/,
		"a writer that $fault does not answer without $what");
	$links->mend;
	n1_writes_and_leads();
	is(strong($n1)->must($read), $value, '... and has that when it is back');
}

$c->ddl(q(SELECT quorum.set_writers('all')));
$links->where('slow', sub { 1 }, $ONE_WAY_MS);
$session = strong($c->wait_for_leader);
my $trips = 0;
ok(QuorumCluster::poll(sub { ($trips = has_round_trip($session) ? $trips + 1 : 0) >= 10 }),
	'where all members write, the leader gives up the lease');

$links->stop;
done_testing();
