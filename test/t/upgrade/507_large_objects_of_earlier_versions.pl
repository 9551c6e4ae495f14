# Large objects that a server had before they were replicated keep the ways that their changes took
# under an earlier release. The update scripts note those ways in two tables, as this test does.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my ($last, $other) = $c->nodes;

sub content { return $_[0]->safe_psql($db, "SELECT encode(lo_get($_[1]), 'escape')"); }

$c->ddl(q(SELECT lo_from_bytea(1, 'old'), lo_from_bytea(2, 'old')));
$_->safe_psql($db,
	'SET allow_system_table_mods = on; INSERT INTO quorum._own_large_object VALUES (1), (2);
		INSERT INTO quorum._shared_large_object VALUES (1)') for $c->nodes;

$c->ddl(q(SELECT lo_put(1, 0, 'new'); GRANT SELECT ON LARGE OBJECT 1 TO PUBLIC));
is_deeply([ map { content($_, 1) } $c->nodes ], [qw(new new)],
	'a change of a shared object reaches all copies');
is($last->safe_psql($db, q(SELECT bool_and(same) FROM quorum.verify('pg_largeobject'))), 't',
	'... and so does a GRANT');

$c->ddl(q(SELECT lo_put(2, 0, 'new')));
is_deeply([ sort map { content($_, 2) } $c->nodes ], [qw(new old)],
	'a change of any other stays on its member');

my $next = QuorumCluster->new(nodes => 1, prefix => 'next_')->found;

$other->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->comes_to_be($last, 'SELECT count(*) FROM quorum.members', 1, 'one member is left');
$last->safe_psql($db, 'SELECT quorum.leave_cluster()');
$next->join_node($last, $next->node(1));
like(($last->psql($db, 'GRANT UPDATE ON LARGE OBJECT 1 TO PUBLIC'))[2], qr/on this server only/, "in the server's next cluster it stays apart");

done_testing();
