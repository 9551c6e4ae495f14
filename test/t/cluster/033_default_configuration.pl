# Servers as Debian's pg_createcluster makes them: peer on the socket, scram-sha-256 on
# loopback. They form a cluster with nothing but a token, and without one nobody gets in.
#
# Set-up: listen_addresses, as pg_createcluster sets it.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = 'postgres';
my $c = QuorumCluster->new(nodes => 0);
my @nodes = map {
	# what pg_createcluster gives to initdb, and its listen_addresses
	$c->add_node(init => [ extra => [ '--auth-local=peer', '--auth-host=scram-sha-256' ] ],
		conf => "listen_addresses = '127.0.0.1'\n")
} 1 .. 3;
my ($one, $two, $three) = @nodes;

$c->restart(@nodes);
$_->safe_psql($db, 'CREATE EXTENSION pg_quorum') for $c->alive;
$one->safe_psql($db, 'SELECT quorum.create_cluster()');
$one->safe_psql($db, q(CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 10)));
$one->safe_psql($db, q(SELECT quorum.add_database()));

# --- the secret ---

my $secret = $one->data_dir . '/pg_quorum/pgsql_tmp.secret';
is(sprintf('%o', (stat $secret)[2] & 07777), '600', 'create_cluster() has made a secret for the server alone');
my $token = $one->safe_psql($db, 'SELECT quorum.join_token()');
my $address = $c->address($one);

$c->fails_with($two, "SELECT quorum.join_cluster('$address')", '28000', qr/HINT:.*quorum\.join_token\(\)/s, 'no token');
$c->fails_with($two, "SELECT quorum.join_cluster('$address', '${token}ff')", '28000', qr/secrets differ/, 'a wrong token');
$c->fails_with($two, "SELECT quorum.join_cluster('$address', 'sesame')", '22023', qr/not a token/, 'garbage');
$one->safe_psql($db, q(CREATE ROLE plain LOGIN PASSWORD 'correct horse'));
$c->fails_with($one, 'SET ROLE plain; SELECT quorum.join_token()', '42501', undef, 'a token is for quorum_admin');

# --- joining, and what that leaves ---

for my $node ($two, $three)
{
	is(($c->try_sql($node, "SELECT quorum.join_cluster('$address', '$token')"))[0], '', $node->name . ' joins with the token');
}
$c->settle;
$c->tables_equal('t', 'the rows came over SCRAM');
is($c->ask($two, q(SELECT count(*) FROM pg_authid WHERE rolname = 'quorum_member' AND rolpassword LIKE 'SCRAM-SHA-256$%')),
	'1', 'members log in by a role with a password');

my $password = q(SELECT rolpassword FROM pg_authid WHERE rolname = 'plain');
is($c->ask($two, $password), $c->ask($one, $password), 'users log in there with the same password');

# after a restart there is another password, and members know it
my $old = $one->safe_psql($db, q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member'));
$one->restart;
$c->settle;
isnt($one->safe_psql($db, q(SELECT rolpassword FROM pg_authid WHERE rolname = 'quorum_member')), $old,
	'a start makes a new password');
$three->safe_psql($db, 'SELECT quorum.leave_cluster()');
$c->wait_until('it knows', sub { $c->ask($three, 'SELECT role FROM quorum.status') eq 'removed' });
is(($c->try_sql($three, "SELECT quorum.join_cluster('$address')"))[0], '', 'who was a member needs no token');
$c->settle;
$c->tables_equal('t', 'and has the rows');

# --- logs ---

unlike(slurp_file($_->logfile), qr/SCRAM-SHA-256\$|$token/, $_->name . ' logged no secret') for @nodes;

done_testing();
