# What a server holds when its cluster ends is its own: the next cluster neither takes it away nor
# waits for what the former had left undone.
#
# Set-up: wal_level, for a publisher.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, conf => "wal_level = logical\n");
my ($mover, $other) = $c->nodes;
my $LEAVE = 'SELECT quorum.leave_cluster()';
my $FOUND = 'SELECT quorum.create_cluster(); SELECT quorum.add_database()';

for my $node ($mover, $other)
{
	$node->start;
	$node->safe_psql($db, "CREATE EXTENSION pg_quorum; $FOUND; CREATE TABLE event (n int)");
}

# ---------- a subscription ----------

$other->safe_psql($db, 'CREATE PUBLICATION events FOR TABLE event');
$mover->safe_psql($db, 'CREATE SUBSCRIPTION events CONNECTION $$' . $other->connstr($db) . '$$ PUBLICATION events WITH (copy_data = false)');
$other->safe_psql($db, "INSERT INTO event VALUES ($_)") for 1 .. 3;
$c->wait_until('the rows arrive', sub { $c->ask($mover, 'SELECT count(*) FROM event') eq '3' });
$mover->safe_psql($db, $LEAVE);
$_->stop('immediate') for $mover, $other;
$c->restart($other, $mover);
$c->wait_until('the publisher writes', sub { $c->ask($other, 'INSERT INTO event VALUES (4) RETURNING n') eq '4' });
$c->wait_until('the next row arrives', sub { $c->ask($mover, 'SELECT max(n) FROM event') eq '4' });
is($c->ask($mover, 'SELECT array_agg(n ORDER BY n) FROM event'), '{1,2,3,4}', 'a subscription repeats nothing after a crash');
$mover->safe_psql($db, 'DROP SUBSCRIPTION events; DROP TABLE event');

# ---------- large objects and unlogged tables ----------

$mover->safe_psql($db, "$FOUND; SELECT lo_create(4711)");
$c->fails_with($mover, "BEGIN; $LEAVE; " . $c->join_sql($other), '25001', qr/Leave again/, 'a join does not wait for its own transaction');
$c->fails_with($mover, $c->join_sql($other), '55000', qr/former cluster/, 'nor does it replace the large objects of the former cluster');
$mover->safe_psql($db, "$LEAVE; $FOUND; CREATE TABLE draft AS SELECT 1 AS id; ALTER TABLE draft SET UNLOGGED");
$other->safe_psql($db, 'CREATE UNLOGGED TABLE draft (id int)');
$mover->safe_psql($db, "SET allow_system_table_mods = on; INSERT INTO quorum.resync_state VALUES (1,
	900, 900, true, ''); INSERT INTO quorum._schema_difference VALUES (2, 't', ''); $LEAVE");
is($c->ask($mover, 'SELECT EXISTS (TABLE quorum.resync_state), EXISTS (TABLE quorum._schema_difference)'), 'f|f', 'the results of repairs and comparisons end');
$c->join_node($mover, $other);
$c->fails_with($other, 'ALTER TABLE draft SET LOGGED', '55000', qr/would destroy/, 'unlogged rows are no copy of the next cluster');
is($c->ask($mover, 'SELECT (TABLE draft), oid FROM pg_largeobject_metadata'), '1|4711', 'the server keeps both');

# ---------- entries that were never applied ----------

$c->ddl('DROP PUBLICATION events');
$c->behind_the_back($mover, 'DELETE FROM event');
$other->safe_psql($db, 'UPDATE event SET n = n + 1;' x 40);
$c->wait_until('the member has stopped', sub { $c->ask($mover, 'SELECT detail FROM quorum.status') =~ /stopped at entry/ });
$other->safe_psql($db, q(SELECT quorum.remove_member('n1')));
$c->wait_until('it is removed', sub { $c->ask($mover, 'SELECT role FROM quorum.status') eq 'removed' });

# An attempt to apply the entry may abort this.
$c->wait_until('it has a new extension',
	sub { ($c->try_sql($mover, 'BEGIN; DROP EXTENSION pg_quorum; CREATE EXTENSION pg_quorum; COMMIT'))[0] eq '' });
is(($c->try_sql($mover, "$FOUND; INSERT INTO event VALUES (1)"))[0], '', 'a member that had stopped founds a cluster that takes writes');
$c->comes_to_be($mover, q(SELECT same FROM quorum.verify('event')), 't', 'and that can log in to its member');

done_testing();
