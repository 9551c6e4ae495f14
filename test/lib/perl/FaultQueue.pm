# FaultQueue - workers on all members take jobs by FOR UPDATE SKIP LOCKED (DefaultClients.pm).
#
# No job may be handed to two workers at once, be done twice, or get lost. The table of finished
# jobs has no key that would catch a second worker, so only the row lock stands in the way.
package FaultQueue;

use strict;
use warnings;

use FaultClient;
use QuorumCluster;
use Time::HiRes qw(usleep);

BEGIN { *now = \&QuorumCluster::now; }

our @TABLES = qw(fault_queue fault_finished);
our $SCHEMA = q(
	CREATE TABLE fault_queue (id bigint PRIMARY KEY, is_taken boolean NOT NULL DEFAULT false);
	CREATE TABLE fault_finished (job bigint, attempt bigint););

my $FOREVER = 9**9**9;
my $WAITING = 'SELECT id FROM fault_queue WHERE NOT is_taken';
my $NEXT = "$WAITING ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";

# The statement that takes a job, and those that remove job # after the work.
my @WAYS = (
	[ $NEXT, 'DELETE FROM fault_queue WHERE id = #' ],
	[ $NEXT, 'UPDATE fault_queue SET is_taken = true WHERE id = #' ],
	["DELETE FROM fault_queue WHERE id = ($NEXT) RETURNING id"],
	["WITH j AS ($NEXT) UPDATE fault_queue q SET is_taken = true FROM j WHERE q.id = j.id "
		  . "RETURNING q.id"]);

# The journal gets three times for each attempt. The worker asks for a job at "began", and has it
# from "handed" on. At "held" it sends the last statement that succeeds, so its transaction lives
# until then.
sub attempt
{
	my ($client, $number) = @_;
	my ($take, @remove) = @{ $WAYS[ rand @WAYS ] };
	my $gives_back = rand() < 0.1;
	my $began = now();
	my ($verdict, $job) = $client->run('BEGIN', $take);
	my %attempt = (number => $number, job => $job, began => $began, handed => now(),
		held => $began);

	return if $verdict ne 'A';
	return $client->run('COMMIT') if $job eq '';
	usleep(rand(40_000));
	for my $statement ("INSERT INTO fault_finished VALUES (#, $number)", @remove,
		$gives_back ? 'ROLLBACK' : 'COMMIT')
	{
		my $sent = now();

		($verdict) = $client->run($statement =~ s/#/$job/r);
		$attempt{verdict} = $statement eq 'COMMIT' ? $verdict : 'R';
		last if $verdict ne 'A';
		$attempt{held} = $sent;
	}
	$client->note(attempt => \%attempt);
}

# One round of a worker. The number is unique, and names both a new job and the worker's attempt.
sub work
{
	my ($client, $number) = @_;
	my ($verdict) = $client->run("INSERT INTO fault_queue VALUES ($number)");

	$client->note(job => { id => $number, verdict => $verdict });
	attempt($client, $number);
	usleep(rand(100_000));
}

# Does the remaining jobs, as attempt 0. It is not true yet while a job is locked.
sub drain
{
	my ($c) = @_;
	my $node = $c->{databases} ? $c->writer : $c->node(1);

	return $c->ask($node, qq(
		WITH j AS (DELETE FROM fault_queue
			WHERE id IN ($WAITING FOR UPDATE SKIP LOCKED) RETURNING id)
		INSERT INTO fault_finished SELECT id, 0 FROM j;
		SELECT NOT EXISTS ($WAITING))) eq 't';
}

# A worker that is cut off can lose its lock to a later one, and learns of that late. It must not
# commit then.
sub may_have_lost
{
	my ($first, $second, $was_disturbed) = @_;

	return $first->{held} != $FOREVER && $first->{began} < $second->{handed}
	  && $was_disturbed->($first->{began}, $second->{handed});
}

# These are attempts at one job. Two of them clash if neither can have ended before the other got
# the job.
sub clashes
{
	my ($was_disturbed, @attempts) = @_;
	my @wrong;

	while (my $one = shift @attempts)
	{
		push @wrong, map {
			"job $one->{job} was handed to two workers, on $one->{member} and $_->{member}"
		} grep {
			$one->{held} > $_->{handed} && $_->{held} > $one->{handed}
			  && !may_have_lost($one, $_, $was_disturbed)
			  && !may_have_lost($_, $one, $was_disturbed);
		} @attempts;
	}
	return @wrong;
}

# What is wrong with the journal, given the rows of that member after drain(). The function tells
# whether a fault was at work between two times.
sub judge
{
	my ($journal, $node, $was_disturbed) = @_;
	my %verdict_of = map { $_->{id} => $_->{verdict} } FaultClient::entries($journal, 'job');
	my (%times_done, %has_committed, %attempts, @wrong);

	for (split /\n/,
		$node->safe_psql($QuorumCluster::DB, 'SELECT job, attempt FROM fault_finished'))
	{
		my ($job, $number) = split /\|/;

		$times_done{$job}++;
		$has_committed{$number} = 1;
	}
	for my $attempt (FaultClient::entries($journal, 'attempt'))
	{
		my $has_committed = $has_committed{ $attempt->{number} };

		push @wrong, "the work on job $attempt->{job} was "
		  . ($has_committed ? 'refused, and is stored' : 'acknowledged, and is lost')
		  if $attempt->{verdict} eq ($has_committed ? 'R' : 'A');

		# A job that is done never comes free.
		$attempt->{held} = $FOREVER if $has_committed;
		push @{ $attempts{ $attempt->{job} } }, $attempt;
	}
	return @wrong,
	  (map { "job $_ was done $times_done{$_} times" } grep { $times_done{$_} > 1 }
		  sort keys %times_done),
	  (map { "job $_ was done, but never accepted" } grep { ($verdict_of{$_} // 'R') eq 'R' }
		  sort keys %times_done),
	  (map { "job $_ is lost" } grep { $verdict_of{$_} eq 'A' && !$times_done{$_} }
		  sort keys %verdict_of),
	  map { clashes($was_disturbed, @{ $attempts{$_} }) } sort keys %attempts;
}

1;
