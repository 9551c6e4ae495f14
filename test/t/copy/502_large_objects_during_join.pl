# A large object whose transaction overlaps a join, or add_database(), is replicated, kept as the server's own, or refused.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1);
my ($one, $two, $late) = $c->nodes;
my $OBJECTS = q(SELECT string_agg(encode(lo_get(oid), 'escape'), ', ' ORDER BY oid) FROM pg_largeobject_metadata);
my $oid = 9000;

# Returns the session, whose transaction stays open.
sub create
{
	my ($node, $content) = @_;
	my $session = PlainSession->new($node);

	$session->must(sprintf "BEGIN; SET ROLE pg_monitor; SAVEPOINT s; SELECT lo_create(0); ROLLBACK TO s;
		SELECT lo_unlink(lo_create(0)), lo_from_bytea(%d, '%s')", ++$oid, $content);
	return $session;
}

for my $node ($c->nodes)
{
	$node->start;
	$node->safe_psql($db, 'CREATE EXTENSION pg_quorum');
}
$c->remove_node($late);
$one->safe_psql($db, 'SELECT quorum.create_cluster()');
$c->join_node($two);
$one->safe_psql($db, q(SELECT lo_from_bytea(8000, 'removed')));
my $removing = create($one, 'across adding');
my $adding = PlainSession->new($one);

$removing->must('RESET ROLE; SELECT lo_unlink(8000)');
$adding->post('SELECT quorum.add_database()');
$c->wait_until('it waits, or has ended', sub {
	$one->safe_psql($db, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'SELECT quorum.add_' AND wait_event_type IN ('Lock', 'Client'))) });
$removing->must('COMMIT');
is($adding->result($QuorumCluster::PATIENCE_S)->{error}, '', 'add_database() ends');
$c->ddl('CREATE TABLE t AS SELECT 1 AS id');
is($_->safe_psql($db, $OBJECTS), 'across adding', $_->name . ' has the changes that overlapped add_database()') for $one, $two;

my ($into_copy, $into_end, $across) = map { create($late, $_) } 'into the copy', 'into the end', 'across the join';
my $joining = PlainSession->new($late);

$c->hold_at($late, $_) for qw(join-table tablesync-commit);
$joining->post($c->join_sql($one));
$c->wait_held_at($late, 'join-table');
$_->must('COMMIT') for $into_copy, create($late, 'during the copy');
$c->release_at($late, 'join-table');

$c->wait_held_at($late, 'tablesync-commit');
is($into_end->run($_)->{state}, '55000', "once the cluster's objects are loaded, $_ is refused") for 'COMMIT', 'SELECT lo_create(0)';
$c->release_at($late, 'tablesync-commit');
is($joining->result($QuorumCluster::PATIENCE_S)->{error}, '', 'the join ends');

$across->must('COMMIT');
is($late->safe_psql($db, $OBJECTS), 'across adding, into the copy, across the join, during the copy', 'the server has all that it has committed');
$late->safe_psql($db, 'INSERT INTO t VALUES (2)');
$c->wait_until('the first member has applied that', sub { $one->safe_psql($db, 'SELECT count(*) FROM t') == 2 });
is($one->safe_psql($db, $OBJECTS), 'across adding, across the join', 'one that commits after the join is replicated');

done_testing();
