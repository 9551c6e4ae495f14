# An administrator changes the writer while the cluster appoints one by itself. That happens easily,
# since the loss of the writer is what prompts both. The administrator's choice prevails.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\n");
my ($n1, $n2, $n3) = $c->nodes;

$c->found;
$c->comes_to_be($n3, 'SELECT writer FROM quorum.status', 'n1', 'the founder is the writer');

# Calls the function on n3, and runs the code after the call has looked at the present appointment.
# Returns the call's SQLSTATE if it fails, and then the writers and the writer.
sub call_around
{
	my ($call, $meanwhile) = @_;
	my $session = PlainSession->new($n3);

	$c->hold_at($n3, 'writer-is-changed');
	$session->post("SELECT quorum.$call");
	$c->wait_held_at($n3, 'writer-is-changed');
	$meanwhile->();
	$c->release_at($n3, 'writer-is-changed');

	my $result = $session->result($QuorumCluster::PATIENCE_S);

	return ($result->{error} ? "$result->{state} " : '')
	  . $c->ask($n3, 'SELECT writers, writer FROM quorum.status');
}

sub fail_over
{
	$c->kill9($n1);
	$c->writer($n2, $n3) == $n2 or die 'another member than n2 has taken over';
}

is(call_around(q(move_writer('n3')), \&fail_over), 'one|n3', 'a move outlasts a failover');

$c->restart($n1);
$c->ddl(q(SELECT quorum.move_writer('n1')));
is(call_around(q(set_writers('all')), \&fail_over), 'all|', 'so does the choice of all writers');

$c->restart($n1);
$n1->safe_psql($QuorumCluster::DB, q(SELECT quorum.set_writers('one')));
is(call_around(q(move_writer('n3')),
		sub { $n2->safe_psql($QuorumCluster::DB, q(SELECT quorum.set_writers('all'))) }),
	'55000 all|', 'a move does not undo the choice of all writers');

done_testing();
