# A prepared transaction outlives its origin, restarts, the log, table syncs and repairs.
#
# Set-up: max_prepared_transactions, which is the subject.
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: wal_level, for a feed.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1,
	conf => "max_prepared_transactions = 5\nquorum.max_log_size = '16MB'\nwal_level = logical\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $listed = q(SELECT coalesce(string_agg(gid, ',' ORDER BY gid), '') FROM pg_prepared_xacts);
my $events = q(SELECT string_agg(what, ',' ORDER BY what) FROM event);

# Without a key, so that a transaction that is applied twice shows.
sub prepare { my ($node, $gid, $sql) = @_; return $node->safe_psql($db, "BEGIN; INSERT INTO event VALUES ('$gid'); " . ($sql // '') . "; PREPARE TRANSACTION '$gid'"); }
sub finish { my ($node, $how, $gid) = @_; return $node->safe_psql($db, "$how PREPARED '$gid'"); }

sub everywhere
{
	my ($sql, $wanted, $what) = @_;

	$c->settle;
	return is(join(' ', map { $c->ask($_, $sql) } $c->alive), join(' ', map { $wanted } $c->alive), $what);
}

$c->ddl(q(CREATE TABLE event (what text); CREATE TABLE account (id int PRIMARY KEY, amount int); INSERT INTO account VALUES (1, 0), (2, 0)));

# A session that ends between the entry and its own PREPARE

$c->hold_at($n2, 'prepare-decided');
my $session = $c->session($n2);
$session->query_until(qr/sent/, "BEGIN; INSERT INTO event VALUES ('a');\n\\echo sent\nPREPARE TRANSACTION 'a';\n");
my $pid = $c->wait_held_at($n2, 'prepare-decided');
$n2->safe_psql($db, "SELECT pg_terminate_backend($pid)");
$c->release_at($n2, 'prepare-decided');
$c->comes_to_be($n2, $listed, 'a', 'the apply worker prepares what a session has left');
like(slurp_file($n2->logfile), qr/DETAIL:\s+The transaction is prepared in the log/, 'whose client was not led to think it rolled back');
$session->{run}->kill_kill;

# The origin, which leads, dies; then a member between the two commits of a decision

my $leader = $c->wait_for_leader;
my ($one, $two) = $c->others($leader);
prepare($leader, 'b', 'CREATE TABLE made_by_b (id int PRIMARY KEY)');
prepare($leader, 'held', 'SELECT FROM account WHERE id = 1 FOR UPDATE');
$c->kill9($leader);
$c->wait_for_leader;
$c->fails_with($one, 'UPDATE account SET amount = 1 WHERE id = 1', '40001', qr/held by prepared/, 'a new leader knows the held keys');
finish($one, 'COMMIT', 'a');
$c->restart($leader);
everywhere("SELECT ($events), ($listed)", 'a|b,held', 'committed while its member was down');

$c->hold_at($two, 'prepared-committed');
finish($one, 'COMMIT', 'b');
$c->wait_held_at($two, 'prepared-committed');
$c->kill9($two);
$c->release_at($two, 'prepared-committed');
$c->restart($two);
everywhere("SELECT ($events), to_regclass('made_by_b'), count(*) FROM quorum._schema_log WHERE entry = (SELECT max(entry) FROM quorum._schema_log)",
	'a,b|made_by_b|1', 'a crash within COMMIT PREPARED applies it once');

# A member misses decisions and prepare entries, and the log is cut

prepare($n3, 'c', 'ALTER TABLE made_by_b ADD v int; INSERT INTO made_by_b VALUES (1, 1)');
prepare($n1, 'd');
$c->ask($n3, $listed);
my $log_offset = -s $n3->logfile;
$c->leave_behind($n3, sub {
	finish($n1, 'COMMIT', 'c');
	finish($n2, 'ROLLBACK', 'd');
	prepare($n2, 'e', 'UPDATE account SET amount = 5 WHERE id = 2');
});
$c->kill9($n1, $n2);
$c->restart($c->nodes);
everywhere("SELECT ($events), v, ($listed) FROM made_by_b", 'a,b,c|1|e,held', 'a restart of all, and a table sync');
like(slurp_file($n3->logfile, $log_offset), qr/starting table sync/, 'which has taken place');
for my $node ($n3, $n1)
{
	$c->wait_until($node->name . ' leads', sub { $c->try_sql($n2, sprintf "SELECT quorum.transfer_leadership('%s')", $node->name); ($c->leader // $n2) == $node });
	$c->fails_with($n1->name eq $leader->name ? $n2 : $n1, 'UPDATE account SET amount = 1 WHERE id = 1', '40001', qr/held by prepared/,
		'keys are held without their entry, by leader ' . $node->name);
}

# Verify and repair

is($n1->safe_psql($db, 'SELECT bool_and(same) FROM quorum.verify()'), 't', 'the members compare equal');
$n1->safe_psql($db, q(INSERT INTO made_by_b VALUES (2, 2)));
$c->settle;
$c->behind_the_back($n3, 'UPDATE made_by_b SET v = 0');
prepare($n1, 'f', 'UPDATE made_by_b SET v = 3 WHERE id = 2');
$c->ask($n3, $listed);
$n1->safe_psql($db, q(SELECT quorum.resync_table('made_by_b', 'n1', 'n3')));
everywhere("SELECT sum(v), ($listed) FROM made_by_b", '3|e,f,held', 'a repair of a row that is held');
finish($n3, 'COMMIT', 'f');

# A member joins, at first without room

my $n4 = $c->add_node(conf => "max_prepared_transactions = 1\n");
$n4->start;
$n4->safe_psql($db, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4);
$c->comes_to_be($n1, q(SELECT node_name, detail FROM quorum.health WHERE check_name = 'prepared' AND node_name IS NOT NULL),
	q(n4|its pg_prepared_xacts lacks 1 of the cluster's prepared transactions), 'health names a member with too few slots');
$c->fails_with($n1, q(BEGIN; INSERT INTO event VALUES ('no'); PREPARE TRANSACTION 'no'), '53200', qr/is 1 on member "n4"/, 'and so does PREPARE');
finish($n4, 'COMMIT', $_) for qw(held e);
everywhere("SELECT ($events), sum(amount), (SELECT sum(v) FROM made_by_b), ($listed) FROM account", 'a,b,c,e,f,held|5|4|', 'it commits them regardless');

# A feed has the rows at the index of the decision

$n1->safe_psql($db, 'CREATE PUBLICATION p FOR TABLE account');
my $position = $n1->safe_psql($db, q(SELECT quorum.create_feed('f', 'p')));
prepare($n1, 'g', 'INSERT INTO account VALUES (3, 0)');
$n2->safe_psql($db, 'INSERT INTO account VALUES (4, 0)');
$c->ask($_, $listed) for $c->nodes;
finish($n3, 'COMMIT', 'g');
my $changes = "SELECT string_agg(new_row->>'id', ',' ORDER BY log_index), max(log_index) FROM quorum.feed_changes('f', $position)";
$c->settle;
like(my $first = $c->ask($n1, $changes), qr/^4,3\|/, 'a feed delivers it when it commits');
is($c->ask($_, $changes), $first, 'with the same index on ' . $_->name) for $n2, $n3;

# A member that leaves keeps none

prepare($n4, 'h');
$n4->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->comes_to_be($n4, $listed, '', 'a former member gives up its prepared transactions');
is($c->ask($n1, $listed), 'h', 'which the cluster keeps');

done_testing();
