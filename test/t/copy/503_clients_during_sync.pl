# What clients do on a server during its table sync is neither lost nor mixed with the cluster's data.
#
# Set-up: max_prepared_transactions, for a prepared transaction.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "max_prepared_transactions = 2\nquorum.max_log_size = '16MB'\n")->found;
my $one = $c->node(1);
my $TABLE = 'CREATE TABLE known (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF known DEFAULT';

$c->ddl("$TABLE; INSERT INTO known VALUES (1); CREATE TABLE t (a serial, b int GENERATED ALWAYS AS IDENTITY);
	INSERT INTO t DEFAULT VALUES; CREATE MATERIALIZED VIEW m AS TABLE t");
my $late = $c->add_node;

sub fails_for
{
	my ($reason) = @_;

	$c->wait_until('the attempt fails, or copies', sub {
		$c->held_at($late, 'join-table') || $late->safe_psql($db, 'SELECT detail FROM quorum.status') =~ $reason });
	return !$c->held_at($late, 'join-table');
}

# --- a join ---

$late->start;
$late->safe_psql($db, "CREATE EXTENSION pg_quorum; $TABLE; BEGIN; SELECT lo_from_bytea(9000, 'mine'); PREPARE TRANSACTION 'g'");
my ($client, $joining) = PlainSession->several($late, 2);

$client->must('BEGIN; INSERT INTO part VALUES (1), (2)');
$c->hold_at($late, 'join-table');
$joining->post($c->join_sql($one));
$c->wait_until('the join waits', sub { $late->safe_psql($db, 'SELECT count(*) FROM pg_locks WHERE NOT granted') });
$client->must('COMMIT');
ok(fails_for(qr/has rows/), 'rows that are committed while the join waits hold it up');
is($client->run('DELETE FROM known RETURNING id')->{rows}, "1\n2", 'they are kept');
ok(fails_for(qr/prepared transaction/), 'so does a prepared large object');
$client->must(q(COMMIT PREPARED 'g'));

$c->wait_held_at($late, 'join-table');
is($client->run("SELECT $_")->{state}, '55000', "$_ is refused during the copy") for q(nextval('t_a_seq')), q(nextval('t_b_seq')), q(setval('t_a_seq', 9));
$c->release_at($late, 'join-table');
$c->comes_to_be($late, 'SELECT min(id) FROM known', 1, 'the join ends');
$c->settle;
is($client->must(q(SELECT nextval('t_a_seq') > 1)), 't', 'then the session draws new values');
is($client->run(q(SELECT encode(lo_get(9000), 'escape')))->{rows}, 'mine', 'the large object is kept');

# --- a catch-up ---

$c->leave_behind($late, sub { $one->safe_psql($db, 'REFRESH MATERIALIZED VIEW m') });
$c->hold_at($late, 'catch-up-saving');
$late->start;
$c->wait_held_at($late, 'catch-up-saving');
$client = PlainSession->new($late);
$client->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$c->release_at($late, 'catch-up-saving');
$c->settle;
is($client->run('SELECT count(*) FROM m')->{state}, '40001', 'an older snapshot does not see an empty materialized view');

done_testing();
