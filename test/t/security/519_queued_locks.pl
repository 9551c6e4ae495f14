# PostgreSQL checks some privileges only once it has the lock, so any role can wait for a strong one.
# The apply worker passes it in the queue.
#
# Set-up: quorum.max_apply_delay, so that only passing ends the wait.
# Set-up: quorum.schema_check_interval, since a comparison of schemas is a session that waits.
use strict;
use warnings;
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.max_apply_delay = '1h'\nquorum.schema_check_interval = 0\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $rows = 0;

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); CREATE ROLE nobody');

for my $table (qw(t quorum._last_term))
{
	for my $holds_it (0, 1)
	{
		my ($holder, $waiter) = PlainSession->several($n3, 2, '-c role=nobody');
		my $what = $table . ($holds_it ? ', of which it holds a weaker lock' : '');
		my $queued = "SELECT count(*) FROM pg_locks WHERE relation = '$table'::regclass AND mode = 'ShareRowExclusiveLock' AND NOT granted";

		$_->must("BEGIN; PREPARE p AS DELETE FROM $table") for $holder, $holds_it ? $waiter : ();
		$waiter->post("CREATE TRIGGER z AFTER INSERT ON $table EXECUTE FUNCTION suppress_redundant_updates_trigger()");
		$c->wait_until('it waits', sub { $c->ask($n3, $queued) eq '1' });
		$n1->safe_psql($db, sprintf "SELECT quorum.transfer_leadership('%s')", $c->wait_for_leader == $n1 ? 'n2' : 'n1');
		$n1->safe_psql($db, 'INSERT INTO t DEFAULT VALUES');
		$rows++;
		ok(QuorumCluster::poll(sub { $c->ask($n3, 'SELECT count(*) FROM t') eq $rows }), "the member goes on while a role waits for $what");
		is($c->ask($n3, $queued), 1, "$what: the role still waits");
		$holder->must('ROLLBACK');
		is($waiter->result($QuorumCluster::PATIENCE_S)->{state}, '42501', "$what: until it is refused");
		$waiter->must('ROLLBACK');
	}
}

done_testing();
