# PostgreSQL checks some privileges only once it has the lock, so any role can wait for a strong one.
# The workers pass it in the queue.
#
# Set-up: quorum.max_apply_delay, so that only passing ends the wait.
# Set-up: quorum.schema_check_interval, since a comparison of schemas is a session that waits.
# Set-up: max_connections, for a session for each of the extension's tables.
use strict;
use warnings;
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.max_apply_delay = '1h'\n"
	  . "quorum.schema_check_interval = 0\nmax_connections = 140\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $rows = 0;

sub trigger_on { return "CREATE TRIGGER z AFTER INSERT ON $_[0] EXECUTE FUNCTION suppress_redundant_updates_trigger()"; }

$c->ddl('CREATE TABLE t (id serial PRIMARY KEY); CREATE ROLE nobody');

for my $table (qw(t pg_quorum__last_term))
{
	for my $holds_it (0, 1)
	{
		my ($holder, $waiter) =
		  PlainSession->several($n3, 2, '-c allow_system_table_mods=on -c role=nobody');
		my $what = $table . ($holds_it ? ', of which it holds a weaker lock' : '');
		my $queued = "SELECT count(*) FROM pg_locks WHERE relation = '$table'::regclass AND mode = 'ShareRowExclusiveLock' AND NOT granted";

		$_->must("BEGIN; PREPARE p AS DELETE FROM $table") for $holder, $holds_it ? $waiter : ();
		$waiter->post(trigger_on($table));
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

# A user's table and all of the extension's at once.
$c->ddl(q(CREATE TABLE k (id int PRIMARY KEY, v int); SELECT quorum.add_table('k', asynchronous => true)));
{
	my @tables = ('k', split /\n/, $c->ask($n3,
		q(SELECT oid::regclass FROM pg_class WHERE oid IN (SELECT rel FROM quorum._own_table))));
	my ($writer) = PlainSession->several($n3, 1);
	my ($holder, @waiters) = PlainSession->several($n3, 1 + @tables,
		'-c allow_system_table_mods=on -c role=nobody');
	my $queued = q(SELECT count(*) FROM pg_locks WHERE mode = 'ShareRowExclusiveLock' AND NOT granted);

	$writer->must('BEGIN; INSERT INTO k VALUES (3, 0)');
	$holder->must('BEGIN');
	$holder->must("PREPARE p$_ AS DELETE FROM $tables[$_]") for keys @tables;
	$waiters[$_]->post(trigger_on($tables[$_])) for keys @tables;
	$c->wait_until('they wait', sub { $c->ask($n3, $queued) eq @tables });
	$writer->must('COMMIT');
	$n1->safe_psql($db, $_) for 'INSERT INTO k VALUES (1, 0)', 'INSERT INTO t DEFAULT VALUES';
	$rows++;
	ok(QuorumCluster::poll(sub { $c->ask($n3, 'SELECT count(*) FROM t') eq $rows }), 'all tables: the member applies');
	ok(QuorumCluster::poll(sub { $c->ask($n3, 'SELECT count(*) FROM k') eq '2' }), 'all tables: it merges');
	ok(QuorumCluster::poll(sub { $c->ask($n1, 'SELECT count(*) FROM k') eq '2' }), 'all tables: it sends');
	is($c->ask($n3, $queued), scalar @tables, 'all tables: the role still waits');
	$holder->must('ROLLBACK');
	$_->result($QuorumCluster::PATIENCE_S) for @waiters;
}

# A lock that is held does keep the merge waiting.
{
	my ($holder) = PlainSession->several($n3, 1);
	my $warned = q(SELECT node_name, state FROM quorum.health WHERE check_name = 'merges');

	$holder->must('BEGIN; SELECT FROM k FOR UPDATE');
	$n1->safe_psql($db, 'UPDATE k SET v = 1');
	ok(QuorumCluster::poll(sub { $c->ask($_, $warned) eq 'n3|warning' }), $_->name . ' warns of a merge that does not move') for $n1, $n3;
	$holder->must('ROLLBACK');
	ok(QuorumCluster::poll(sub { $c->ask($n1, $warned) eq '' }), 'until it moves');
	is($c->ask($n3, 'SELECT sum(v) FROM k'), 2, 'and has the change');
}

done_testing();
