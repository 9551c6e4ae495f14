# Servers with quorum.peers form a cluster although their set-up workers are interrupted, and lose no table over it.
#
# Set-up: quorum.peers, quorum.secret_file, quorum.database, which are the subject.
# Set-up: wal_level, for a slot.
# Set-up: no add_database(), since the servers call it.
# Set-up: replicate_ddl, without which a server that has yet to join makes no table.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB = 'shop';
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $c = QuorumCluster->new(nodes => 5, wait_points => 1, conf => "wal_level = logical\nquorum.database = 'shop'\nquorum.secret_file = '$secret'\n");
my ($founder, $copying, $creating, $used, $visited) = $c->nodes;
my $VOTES = q(SELECT is_voter FROM quorum.members JOIN quorum.status USING (node_id));
my $OTHER_DATABASES = q(SELECT count(*) FROM pg_database WHERE datname ~ 'quorum');
my $WAITS = q(backend_type ~ 'set-up' AND wait_event_type = 'Lock');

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
$c->comes_to_be($_, 'SELECT 1', 1, 'a server makes its database') for $creating, $used, $visited;
$holders[0]->query_safe(q(BEGIN; COMMENT ON DATABASE template0 IS 'locked'));
$_->query_safe(q(BEGIN; SET LOCAL quorum.replicate_ddl = off; COMMENT ON DATABASE shop IS 'locked')) for @holders[ 1, 2 ];
my ($user, $visitor) = map { $c->session($_) } $used, $visited;
$_->query('SET quorum.replicate_ddl = off') for $user, $visitor;
$visited->safe_psql('postgres', 'CREATE DATABASE pg_quorum_set_up');
$c->hold_at($copying, 'join-table');
kill 'INT', pid_of($copying, q(backend_type = 'pg_quorum member set-up'));
$c->restart($founder);

kill 'TERM', pid_of($creating, $WAITS);
pid_of($_, $WAITS) for $used, $visited;
$user->query('CREATE TABLE mine AS SELECT 7');
$visitor->query('CREATE TEMP TABLE passing (id int)');
$_->quit for $user, $visitor, @holders;
$c->wait_held_at($copying, 'join-table');
kill 'TERM', pid_of($copying, q(backend_type = 'pg_quorum member set-up'));
$c->release_at($copying, 'join-table');

$c->comes_to_be($copying, $VOTES, 't', 'a server joins although its worker was interrupted in the table sync');
$c->comes_to_be($creating, $VOTES, 't', 'or while it made the database again');
$c->comes_to_be($visited, $VOTES, 't', 'or although a session wrote meanwhile, but left nothing');
$c->comes_to_be($creating, $OTHER_DATABASES, 0, 'the replaced database is dropped');
$c->comes_to_be($visited, $OTHER_DATABASES, 1, 'and no other');

$c->comes_to_be($used, q(SELECT detail ~ 'encoding' FROM quorum.status), 't', 'a server whose database is in use says why it does not join');
is($used->safe_psql($db, 'TABLE mine'), 7, 'a table that was made meanwhile is kept');

# Each is made before the last is dropped. A new worker logs its failure again.
my $drop = 'DROP TABLE mine';
for (
	[ 'CREATE TABLE quorum.mine ()', 'DROP TABLE quorum.mine' ],
	[ 'CREATE PUBLICATION mine', 'DROP PUBLICATION mine' ],
	[ 'CREATE FOREIGN DATA WRAPPER mine', 'DROP FOREIGN DATA WRAPPER mine' ],
	[ 'CREATE EXTENSION citext SCHEMA pg_catalog', 'DROP EXTENSION citext' ],
	[ q(CREATE SUBSCRIPTION mine CONNECTION '' PUBLICATION p WITH (connect = off, slot_name = NONE)), 'DROP SUBSCRIPTION mine' ],
	[ q(SELECT pg_create_logical_replication_slot('mine', 'pgoutput')), q(SELECT pg_drop_replication_slot('mine')) ])
{
	my ($make, $next_drop) = @$_;

	$used->safe_psql($db, "SET quorum.replicate_ddl = off; $_") for $make, $drop;
	$drop = $next_drop;
	my $offset = -s $used->logfile;
	kill 'TERM', pid_of($used, q(backend_type = 'pg_quorum member set-up'));
	is($c->wait_until('the next attempt', sub { (slurp_file($used->logfile, $offset) =~ /(created database|failed(?=:.*encoding))/)[0] }),
		'failed', "the database is kept after $make");
}
$used->safe_psql($db, $drop);
$c->comes_to_be($used, $VOTES, 't', 'the server joins once it is empty');

done_testing();
