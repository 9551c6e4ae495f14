# A repair replaces rows under the target's writers. None of them takes such a row for deleted, and none prevents the repair.
#
# Set-up: max_connections, for a session for each statement.
# Set-up: quorum.max_apply_delay, a little longer than a repair waits for locks.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "max_connections = 40\nquorum.max_apply_delay = '13s'\n")->found;
my ($source, undef, $target) = $c->nodes;

$c->declare_wait_point;
$c->ddl(q(CREATE FUNCTION held(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN $1 * public.wait_point('indexing'); END $$;
	CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (5), (6);
	CREATE TABLE item (id int PRIMARY KEY, n int, follows int REFERENCES parent ON DELETE CASCADE, keeps int REFERENCES parent);
	INSERT INTO item SELECT g, 0, CASE g WHEN 5 THEN g END, CASE g WHEN 6 THEN g END FROM generate_series(1, 7) g;
	CREATE TABLE child (item int REFERENCES item);
	CREATE TABLE keyless (n int); INSERT INTO keyless VALUES (0);
	CREATE INDEX ON item (held(n)); CREATE INDEX ON keyless (held(n))));

# Each statement waits for a row that the repair has deleted. Like an application, we retry after 40001.
sub during_repair
{
	my ($table, %right) = @_;
	my @statements = sort keys %right;
	my ($admin, $watcher, @sessions) = PlainSession->several($target, 2 + @statements);

	$c->hold_at($target, 'indexing', '*apply worker*');
	$admin->post("SELECT quorum.resync_table('$table', source => 'n1', target => 'n3')");
	$c->wait_held_at($target, 'indexing');
	$sessions[$_]->post($statements[$_]) for 0 .. $#statements;
	$c->wait_until('each waits', sub { $watcher->must(q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock')) == @statements });
	$c->release_at($target, 'indexing');
	is($admin->result($QuorumCluster::PATIENCE_S)->{state}, '', "$table is repaired");
	for my $sql (@statements)
	{
		my $session = shift @sessions;
		my $result = $session->result($QuorumCluster::PATIENCE_S);

		$result = $session->run($sql) if $result->{state} eq '40001';
		is($result->{state} || $result->{tag}, $right{$sql}, $sql);
	}
	$c->settle;
}

$c->behind_the_back($target, 'UPDATE item SET n = -1');
during_repair('item',
	'UPDATE item SET n = n + 1 WHERE id = 1' => 'UPDATE 1',
	'DELETE FROM item WHERE id = 2' => 'DELETE 1',
	'SELECT FROM item WHERE id = 3 FOR UPDATE' => 'SELECT 1',
	'INSERT INTO child VALUES (4)' => 'INSERT 0 1',
	'DELETE FROM parent WHERE id = 5' => 'DELETE 1',
	'DELETE FROM parent WHERE id = 6' => '23503',
	'MERGE INTO item USING (SELECT) s ON id = 7 WHEN MATCHED THEN UPDATE SET n = n + 1' => 'MERGE 1');
is($source->safe_psql($db, q(SELECT string_agg(id || ':' || n, ' ' ORDER BY id) FROM item)), '1:1 3:0 4:0 6:0 7:1', 'each has had its effect');
during_repair('keyless', 'UPDATE keyless SET n = n + 1' => 'UPDATE 1');

# --- an idle transaction on a member that has stopped ---

$c->behind_the_back($target, 'DELETE FROM item WHERE id = 1; UPDATE item SET n = -1 WHERE id = 3');
my $idle = PlainSession->new($target);
$idle->must('BEGIN; UPDATE item SET n = n + 1 WHERE id = 3');
$source->safe_psql($db, 'UPDATE item SET n = n + 1 WHERE id = 1');
$c->wait_until('it stops', sub { $c->ask($target, 'SELECT detail FROM quorum.status') =~ /item/ });
is(($c->try_sql($target, q(SELECT quorum.resync_table('item', source => 'n1'))))[0], '', 'it does not prevent the repair');
$idle->run('ROLLBACK');

$c->settle;
$c->tables_equal([qw(parent item child keyless)], 'the members agree');

done_testing();
