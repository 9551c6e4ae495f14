# A statement that waits for a row which then moves to another partition gets 40001, and one whose row is deleted goes on without it.
# That is so on the member that applies the change as it is on the one that makes it.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->found;
my ($origin, $other) = $c->nodes;

$c->ddl(q(CREATE TABLE job (id int, state text, n int) PARTITION BY LIST (state);
	CREATE TABLE job_open (n int, state text, id int PRIMARY KEY); ALTER TABLE job ATTACH PARTITION job_open FOR VALUES IN ('open');
	CREATE TABLE job_done PARTITION OF job DEFAULT; CREATE TABLE last ()));

my @WAITERS = ('UPDATE job SET n = n + 1 WHERE id = 1', 'DELETE FROM job WHERE id = 2', 'SELECT FROM job WHERE id = 3 FOR SHARE');

sub waiting_on
{
	my ($node) = @_;
	my ($watcher, @sessions) = PlainSession->several($node, 1 + @WAITERS);

	$sessions[$_]->post($WAITERS[$_]) for 0 .. $#WAITERS;
	$c->wait_until('each waits', sub { $watcher->must(q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock')) == @WAITERS });
	return @sessions;
}

sub answers { return join ', ', map { $_->{state} || $_->{tag} } map { $_->result($QuorumCluster::PATIENCE_S) } @_; }

my $MOVED = '40001, 40001, 40001';
my $GONE = 'UPDATE 0, DELETE 0, SELECT 0';
my %right = (
	q(UPDATE job SET state = 'done') => $MOVED,
	q(UPDATE job SET n = 1; UPDATE job SET state = 'done') => $MOVED,
	q(MERGE INTO job USING (SELECT) s ON true WHEN MATCHED THEN UPDATE SET state = 'done') => $MOVED,
	q(DELETE FROM job) => $GONE,
	q(SAVEPOINT s; UPDATE job SET state = 'done'; ROLLBACK TO s; DELETE FROM job) => $GONE);

for my $change (sort keys %right)
{
	my $session = PlainSession->new($origin);

	$session->must(q(DELETE FROM job; INSERT INTO job SELECT generate_series(1, 3), 'open', 0));
	$c->settle;
	$c->hold_at($other, 'apply-row', '*: last *');
	$session->must("BEGIN; $change; INSERT INTO last DEFAULT VALUES");
	my @sessions = waiting_on($origin);
	$session->must('COMMIT');
	is(answers(@sessions), $right{$change}, "where it is made: $change");

	$c->wait_held_at($other, 'apply-row');
	@sessions = waiting_on($other);
	$c->release_at($other, 'apply-row');
	is(answers(@sessions), $right{$change}, "where it is applied: $change");
}

done_testing();
