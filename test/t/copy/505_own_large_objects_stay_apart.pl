# The large objects that a server had before it joined stay apart from the cluster's.
#
# Set-up: max_prepared_transactions, for a prepared transaction.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1, conf => "max_prepared_transactions = 2\nquorum.max_log_size = '16MB'\n")->found;
my ($one, $two, $late) = ($c->node(1), $c->add_node, $c->add_node);

sub content { return $_[0]->safe_psql($db, "SELECT encode(lo_get(oid), 'escape') FROM pg_largeobject_metadata WHERE oid = $_[1]"); }

for my $node ($two, $late)
{
	$node->start;
	$node->safe_psql($db, sprintf q(CREATE EXTENSION pg_quorum; SELECT lo_from_bytea(i, 'own') FROM generate_series(1, %d) i), $node == $late ? 8 : 1);
	$node->safe_psql($db, q(SELECT lo_create(20); BEGIN; SELECT lo_put(20, 0, 'orphan'); PREPARE TRANSACTION 'g'; SELECT lo_unlink(20); COMMIT PREPARED 'g'));
	$c->join_node($node);
}

# A mark would keep the sound members from serving the catch-ups below.
is($one->safe_psql($db,
		q(SELECT count(*) FILTER (WHERE same) FROM quorum.verify('pg_largeobject'))),
	3, "a server's own objects are no difference");

for my $change (q(SELECT lo_put(1, 0, 'new')), 'SELECT lo_truncate(lo_open(1, 131072), 1)', 'GRANT ALL ON LARGE OBJECT 1 TO PUBLIC', 'SELECT lo_unlink(1)')
{
	like(($late->psql($db, $change))[2], qr/WARNING: .* on this server only/, "$change warns");
	$c->settle;
	is(content($two, 1), 'own', '... and spares the object of another member');
}
is($one->safe_psql($db, 'TABLE pg_largeobject_metadata'), '', 'a member without the object gets none');

$late->safe_psql($db, q(SELECT lo_unlink(2), lo_unlink(3), lo_from_bytea(2, 'again')));
$c->ddl(q(SELECT lo_from_bytea(3, 'again')));
$late->safe_psql($db, q(SELECT lo_put(2, 0, 'A'), lo_put(3, 0, 'A')));
$c->settle;
is(content($one, $_), 'Again', "an OID that is used again is the cluster's: $_") for 2, 3;

sub collides
{
	my ($oid, $how) = @_;

	$c->comes_to_be($late, "SELECT detail ~ 'large object $oid exists both' FROM quorum.status", 't', "$how: a collision is reported");
	is(($c->try_sql($late, "BEGIN READ WRITE; SELECT lo_unlink($oid); COMMIT"))[1], 1, "$how: the member's object can be removed");
	$c->settle;
	is(content($late, $oid), 'x', "$how: then it gets the cluster's");
}

$one->safe_psql($db, q(SELECT lo_from_bytea(4, 'x')));
collides(4, 'from the log');
for my $case ([ 5, '', 'in a catch-up' ], [ 6, 'CREATE TABLE t ()', 'with closed tables' ])
{
	my ($oid, $statement, $how) = @$case;

	$c->leave_behind($late, sub { $one->safe_psql($db, "SELECT lo_from_bytea($oid, 'x'); $statement") });
	$late->start;
	collides($oid, $how);
}

for my $mixed (qw(error allow))
{
	$c->fails_with($late, qq(SET quorum.mixed_transactions = $mixed; BEGIN; INSERT INTO t DEFAULT VALUES; SELECT lo_put(7, 0, 'O'); PREPARE TRANSACTION 'g'),
		'0A000', qr/would lose/, "a change of one is not prepared with replicated rows: $mixed");
	$c->try_sql($late, q(ROLLBACK PREPARED 'g'));
}
is(($c->try_sql($late, q(BEGIN; GRANT ALL ON LARGE OBJECT 7 TO PUBLIC; PREPARE TRANSACTION 'g'; COMMIT PREPARED 'g')))[0], '', 'a GRANT alone is prepared');

$one->safe_psql($db, 'SELECT lo_create(7)');
my $stopped = $c->wait_until('it stops', sub { $c->ask($late, 'SELECT max(stopped_index) FROM quorum.members') });

$late->safe_psql($db, "SELECT quorum.skip_entry($stopped, 'to keep the object')");
$c->ddl(q(SELECT lo_put(7, 0, 'x'); SELECT lo_truncate(lo_open(7, 131072), 0); SELECT lo_unlink(7)));
is(content($late, 7), 'own', 'after a skipped collision, later entries spare the object');

my ($removing, $sending) = PlainSession->several($late, 2);

$two->safe_psql($db, q(BEGIN; SELECT lo_put(1, 2048, 'appended'); PREPARE TRANSACTION 'append'));
$removing->must('BEGIN; SELECT lo_unlink(8)');
$sending->post('SELECT quorum.resync_large_objects()');
$c->wait_until('it waits, or has ended', sub {
	$late->safe_psql($db, q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'SELECT quorum.resync' AND wait_event_type IN ('Lock', 'Client'))) });
$removing->must('COMMIT');
is($sending->result($QuorumCluster::PATIENCE_S)->{error}, '', 'a resync ends');
$c->wait_until('another member waits for its writer, or has applied it', sub {
	$two->safe_psql($db, 'SELECT 1 FROM pg_locks WHERE NOT granted') || content($two, 7) });
$two->safe_psql($db, q(COMMIT PREPARED 'append'));
$c->settle;
is_deeply([ map { content($one, $_) } 7, 8 ], [ 'own', '' ], 'it sends the changes that overlapped it');
is_deeply([ map { $c->ask($_, 'SELECT loid FROM pg_largeobject EXCEPT SELECT oid FROM pg_largeobject_metadata') } $c->nodes ], [ ('') x 3 ],
	'no member keeps a page without its object');

done_testing();
