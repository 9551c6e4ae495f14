# A statement that finds its row changed by another member goes on as if the change were local:
# it follows an update, skips a deleted row, and gets 40001 for one that has moved to another partition.
# A new key in an asynchronous table counts as such a move.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, wait_points => 1)->ready_made;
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

# The statement has its snapshot before the change is stored. Returns the rows afterwards.
sub update_across
{
	my ($table, $condition, $change) = @_;
	my $session = PlainSession->new($other);

	$c->hold_at($other, 'begun');
	$session->post("UPDATE $table SET n = n + 1 WHERE (SELECT wait_point('begun')) = 1 AND $condition");
	$c->wait_held_at($other, 'begun');
	$change->();
	$c->release_at($other, 'begun');
	return answers($session) . ': ' . $session->must("SELECT string_agg(t::text, ' ' ORDER BY id) FROM $table t");
}

my $db = $QuorumCluster::DB;
$c->declare_wait_point;

# A hash index offers the newest of equal rows first.
$c->ddl('CREATE TABLE keyless (id int, n int); CREATE INDEX ON keyless USING hash (id); INSERT INTO keyless VALUES (1, 0), (2, 0)');
is(update_across('keyless', 'id >= 2', sub { $c->ddl('UPDATE keyless SET id = id + 1') }),
	'UPDATE 1: (2,0) (3,1)', 'rows without a key that are equal for a moment');

# A scan of the table offers the oldest first.
for my $index ('', 'CREATE INDEX ON twins USING hash (id)')
{
	for ([ max => 'UPDATE 1: (1,1)' ], [ min => 'UPDATE 0: (1,0)' ])
	{
		my ($which, $answer) = @$_;
		my $change = "BEGIN; INSERT INTO twins VALUES (1, 0); DELETE FROM twins WHERE ctid = (SELECT $which(ctid) FROM twins); COMMIT";

		$c->ddl("DROP TABLE IF EXISTS twins; CREATE TABLE twins (id int, n int); INSERT INTO twins VALUES (1, 0); $index");
		is(update_across('twins', 'id = 1', sub { $c->ddl($change) }), $answer, "a duplicate is added, and the row with $which(ctid) deleted; $index");
	}
}

$c->ddl(q(CREATE TABLE merged (id int PRIMARY KEY, n int); INSERT INTO merged VALUES (1, 0); SELECT quorum.add_table('merged', asynchronous => true)));
$c->ddl(q(SELECT quorum.set_merge('merged', 'n', 'latest')));
my $holder = $c->hold_changes($other);
$c->ddl(q(DELETE FROM merged; SELECT quorum.wait_sent('5min')));
$other->safe_psql($db, 'UPDATE merged SET n = 10');
is(update_across('merged', 'id = 1', sub { $holder->quit; $c->merged }), 'UPDATE 1: (1,11)', 'a row of an asynchronous table whose deletion loses');
$c->merged;

for (
	[ 'UPDATE merged SET id = 3 WHERE id = 1', '40001: (2,20) (3,10)' ],
	[ 'UPDATE merged SET id = -id; UPDATE merged SET id = 3 + id', '40001: (1,20) (2,10)' ],
	[ 'UPDATE merged SET id = 3 WHERE id = 1; UPDATE merged SET id = 1 WHERE id = 3', 'UPDATE 1: (1,11) (2,20)' ],
	[ 'UPDATE merged SET id = 3 WHERE id = 2; DELETE FROM merged WHERE id = 1', 'UPDATE 0: (3,20)' ])
{
	my ($change, $answer) = @$_;

	$c->ddl('DELETE FROM merged; INSERT INTO merged VALUES (1, 10), (2, 20)');
	$c->merged;
	is(update_across('merged', 'n = 10', sub { $c->ddl("BEGIN; $change; COMMIT"); $c->merged }), $answer, "asynchronous: $change");
	$c->merged;
}

$c->ddl('ALTER TABLE merged ADD long text, ALTER long SET STORAGE EXTERNAL');
$c->ddl(q(DELETE FROM merged; INSERT INTO merged SELECT g, g, repeat('x', 50000) FROM generate_series(1, 2) g));
$c->merged;
$c->ddl('BEGIN; UPDATE merged SET id = -id; UPDATE merged SET id = 3 + id; COMMIT');
$c->merged;
is($other->safe_psql($db, q(VACUUM merged; SELECT id, n FROM merged WHERE long = repeat('x', 50000) ORDER BY id)),
	"1|2\n2|1", 'rows that exchange their keys keep a TOAST value that they have in common');

$c->ddl(q(CREATE TABLE counted (id int PRIMARY KEY, n quorum.counter); INSERT INTO counted SELECT generate_series(1, 3), 10;
	SELECT quorum.add_table('counted', asynchronous => true)));
$holder = $c->hold_changes($other);
$other->safe_psql($db, 'UPDATE counted SET id = -id; UPDATE counted SET id = 3 WHERE id = -3');
$c->ddl(q(UPDATE counted SET n = n + 1 WHERE id > 1; UPDATE counted SET id = -id WHERE id < 3; SELECT quorum.wait_sent('5min')));
$holder->quit;
$c->merged;
is($_->safe_psql($db, q(SELECT string_agg(t::text, ' ' ORDER BY id) FROM counted t)), '(-2,11) (-1,10) (3,11)',
	'a counter that moves to another key is no increment there, on ' . $_->name) for $origin, $other;
is($origin->safe_psql($db, q(SELECT key->'id', lost->'n' FROM quorum.conflicts WHERE table_name = 'counted' AND kind = 'insert_exists' ORDER BY 1)),
	"-2|10\n3|10", 'a value that loses is recorded');

done_testing();
