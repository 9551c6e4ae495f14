# Servers with quorum.peers form a cluster although their set-up workers are interrupted, and lose no table over it.
#
# Set-up: quorum.peers, quorum.secret_file, quorum.database, which are the subject.
# Set-up: no add_database(), since the servers call it.
# Set-up: replicate_ddl, without which a server that has yet to join makes no table.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB = 'shop';
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $c = QuorumCluster->new(nodes => 5, wait_points => 1, conf => "quorum.database = 'shop'\nquorum.secret_file = '$secret'\n");
my ($founder, $copying, $creating, $used, $visited) = $c->nodes;
my $VOTES = q(SELECT is_voter FROM quorum.members JOIN quorum.status USING (node_id));
my $WAITS = q(backend_type = 'pg_quorum database set-up' AND wait_event_type = 'Lock');

sub pid_of
{
	my ($node, $condition) = @_;

	return $c->wait_until($condition, sub { $node->safe_psql('postgres', "SELECT pid FROM pg_stat_activity WHERE $condition") });
}

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;

# The others have to make their database again, like this one.
$c->restart($founder);
$founder->safe_psql('postgres', q(CREATE DATABASE shop TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'));
$founder->safe_psql($db, 'CREATE TABLE brought AS SELECT 1 AS id');
$founder->stop;
$_->append_conf('postgresql.conf', sprintf "quorum.peers = '%s'", join ',', map { $c->address($_) } $c->nodes) for $c->nodes;

$c->restart($c->others($founder));
my @holders = map { $_->background_psql('postgres') } $creating, $used, $visited;
$_->query_safe(q(BEGIN; COMMENT ON DATABASE template0 IS 'locked')) for @holders;
$c->hold_at($copying, 'join-table');
kill 'INT', pid_of($copying, q(backend_type = 'pg_quorum member set-up'));
$c->restart($founder);

kill 'TERM', pid_of($creating, $WAITS);
pid_of($_, $WAITS) for $used, $visited;
$used->safe_psql($db, 'SET quorum.replicate_ddl = off; CREATE TABLE mine AS SELECT 7');
$visited->safe_psql($db, 'CREATE TEMP TABLE passing (id int)');
$_->quit for @holders;
$c->wait_held_at($copying, 'join-table');
kill 'TERM', pid_of($copying, q(backend_type = 'pg_quorum member set-up'));
$c->release_at($copying, 'join-table');

$c->comes_to_be($copying, $VOTES, 't', 'a server joins although its worker was interrupted in the table sync');
$c->comes_to_be($creating, $VOTES, 't', 'or while it made the database again');
$c->comes_to_be($visited, $VOTES, 't', 'or although a session wrote meanwhile, but left nothing');

$c->wait_until('the worker ends', sub {
	!$used->safe_psql('postgres', q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum database set-up')) });
is($used->safe_psql($db, 'TABLE mine'), 7, 'a table that was made meanwhile is kept');
is($used->safe_psql($db, q(SELECT datname FROM pg_database WHERE datname ~ 'quorum')), '', 'and no second database');
$c->comes_to_be($used, q(SELECT detail ~ 'encoding' FROM quorum.status), 't', 'its server says why it does not join');
$used->safe_psql($db, 'SET quorum.replicate_ddl = off; DROP TABLE mine');
$c->comes_to_be($used, $VOTES, 't', 'and joins once the table is gone');

done_testing();
