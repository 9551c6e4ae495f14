# Which transactions close a table to other members' writers after a lost conflict: large ones,
# in whatever session and form they come back, and never small ones.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WireClient;

my $c = QuorumCluster->new(nodes => 2);
my ($there, $here) = $c->nodes;

$c->found;
$c->ddl(q{
	CREATE TABLE plain (id int PRIMARY KEY, v int DEFAULT 0);
	CREATE TABLE parted (LIKE plain INCLUDING ALL) PARTITION BY RANGE (id);
	CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (900);
	CREATE TABLE high PARTITION OF parted DEFAULT;
	CREATE TABLE loaded (n int);
	INSERT INTO plain SELECT generate_series(0, 1500);
	INSERT INTO parted TABLE plain});
$here->safe_psql('postgres', 'ANALYZE plain, parted');

my ($client, $small) = map { WireClient->new($_) } $here, $there;

# No other transaction uses row 0.
sub writers_of
{
	$c->settle;
	my $replies = $small->run("BEGIN; SET LOCAL lock_timeout = '50ms'; UPDATE $_[0] SET v = 1 WHERE id = 0");

	$small->run('ROLLBACK');
	return $replies =~ /55P03/ ? 'wait' : $replies =~ /UPDATE_1/ ? 'go on' : $replies;
}

# Returns the replies to its COMMIT, which follows that of a small transaction of the other member.
sub overtaken
{
	my ($session, $table, $sql) = @_;

	$session->run("BEGIN; $sql");
	$small->run("SET LOCAL lock_timeout = '5s'; UPDATE $table SET v = v + 1 WHERE id = 1");
	$c->settle;
	return $session->run('COMMIT');
}

my $LOST = 'error:40001 ready:I';
my $ONE = 'UPDATE plain SET v = v + 1 WHERE id = 1';
my $ALL = 'UPDATE plain SET v = v + 1 WHERE id > 0';

is(scalar(grep { overtaken($client, 'plain', "$ONE; SELECT pg_sleep(0.1)") eq $LOST } 1 .. 10), 10, 'a small transaction does not take its table, however often it loses');
$client->run('BEGIN; INSERT INTO plain SELECT generate_series(-600, -1)');
$small->run('INSERT INTO plain VALUES (-1)');
is($client->run('COMMIT'), $LOST, 'a load loses over a duplicate');
$client->run("BEGIN; $ALL");
is(writers_of('plain'), 'go on', 'after neither does a large one take the table');
$client->run('ROLLBACK');

is(overtaken($client, 'plain', $ALL), $LOST, 'a large one loses');
foreach my $next ('BEGIN READ ONLY; TABLE plain', "BEGIN; $ONE", "BEGIN; EXPLAIN $ALL", 'BEGIN; UPDATE plain SET v = 2 WHERE id + 0 > 1499 OR id + 0 < 0')
{
	$client->run($next);
	is(writers_of('plain'), 'go on', "its session goes on with $next");
	$client->run('ROLLBACK');
}
$client->run("BEGIN; SET LOCAL quorum.ddl_lock_timeout = 0; $ALL");
is(writers_of('plain'), 'go on', 'quorum.ddl_lock_timeout = 0 keeps no writer waiting');
$client->run('ROLLBACK');
$client->run("BEGIN; $ALL");
$c->settle;
$small->post(simple($ONE));
is($client->run('COMMIT') . ' ' . $small->replies, 'COMMIT ready:I UPDATE_1 ready:I', 'the large one commits, and then a small one that came meanwhile');
$c->settle;

# The planner cannot tell how many rows this changes.
my $SOME = q{UPDATE uneven SET v = v + 1 WHERE id > 0 AND id + 0 < current_setting('job.below')::int};

$c->ddl(q{CREATE TABLE uneven AS SELECT g AS id, 0 AS v FROM generate_series(0, 3000) g; ALTER TABLE uneven ADD PRIMARY KEY (id)});
$client->run('ANALYZE uneven; SET job.below = 3000');
is(overtaken($client, 'uneven', $SOME), $LOST, 'a large run of a query loses');
$client->run('SET job.below = 2');
$client->run("BEGIN; $SOME");
is(writers_of('uneven'), 'go on', 'a small run of it does not take the table');
$client->run('ROLLBACK');

$client->run(q(SET job.below = 3000; SET quorum.ddl_lock_timeout = '1ms'));
$client->run("BEGIN; $SOME");
$c->wait_until('the claim has timed out', sub { $small->run('UPDATE uneven SET v = 9 WHERE id = 1') =~ /^UPDATE_1 ready/ });
$c->settle;
is($client->run('COMMIT'), $LOST, 'a large run loses in spite of its claim');
$client->run('RESET quorum.ddl_lock_timeout; SET job.below = 2');
$client->run("BEGIN; $SOME");
is(writers_of('uneven'), 'wait', 'only then does the query claim the table from its first row');
$client->run('COMMIT');

my $LOAD = 'INSERT INTO loaded SELECT generate_series(1, 1000)';

foreach my $case (
	[ plain => $ALL ],
	[ parted => 'UPDATE parted SET v = v + 1 WHERE id > 0' ],
	[ parted => 'UPDATE low SET v = v + 1 WHERE id > 0' ],
	[ parted => 'INSERT INTO parted SELECT generate_series(1, 1000) ON CONFLICT (id) DO UPDATE SET v = 3' ],
	[ plain => 'MERGE INTO plain USING generate_series(1, 1000) g ON id = g WHEN MATCHED THEN UPDATE SET v = 4' ],
	[ plain => "WITH changed AS ($ALL) SELECT" ],
	[ plain => 'DO $$ BEGIN FOR i IN 1 .. 600 LOOP UPDATE plain SET v = 5 WHERE id = i; END LOOP; END $$' ],
	[ plain => "SELECT FROM plain WHERE id > 0 FOR UPDATE; $ONE" ],
	[ plain => "$ONE; $LOAD" ],
	[ plain => "$LOAD; $ONE" ],
	[ parted => 'DELETE FROM parted WHERE id > 0' ])
{
	my ($table, $sql) = @$case;
	my $first = overtaken(WireClient->new($here), $table, $sql);
	my $again = WireClient->new($here);

	$again->run("BEGIN; $sql");
	is(join(', ', $first, writers_of($table), $again->run('COMMIT'), writers_of($table)), "$LOST, wait, COMMIT ready:I, go on",
		"protected in another session: $sql");
}

$c->tables_equal([qw(plain parted loaded)], 'at the end');
done_testing();
