# A server that is to become a member by quorum.peers does not act as a plain one, also while
# its set-up cannot create the extension. An administrator gets in, and removes the obstacle.
#
# Set-up: quorum.peers, quorum.secret_file, which are the subject.
# Set-up: no add_database(), since the server calls it.
# Set-up: replicate_ddl = off, quorum.cluster_advisory_locks, for what is meant for this server alone.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $secret = PostgreSQL::Test::Utils::tempdir . '/secret';
my $absent = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $c = QuorumCluster->new(nodes => 0);
my $node = $c->add_node;

append_to_file($secret, "correct horse battery staple\n");
chmod 0600, $secret;
$node->start;
$node->safe_psql($db, q(
	DROP EXTENSION IF EXISTS pg_quorum;
	CREATE TABLE brought (id int);
	CREATE FUNCTION obstruct() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'obstructed'; END $$;
	CREATE EVENT TRIGGER obstruct ON ddl_command_start WHEN TAG IN ('CREATE EXTENSION') EXECUTE FUNCTION obstruct();
	ALTER EVENT TRIGGER obstruct ENABLE ALWAYS));
my $address = $node->safe_psql($db, 'SHOW quorum.address');
$node->append_conf('postgresql.conf', "quorum.peers = '$address, $absent'\nquorum.secret_file = '$secret'\n");
$node->restart;

my $session = do { local $QuorumCluster::PATIENCE_S = 30 + $QuorumCluster::PATIENCE_S; PlainSession->new($node) };
my @refused = (
	'CREATE TABLE early ()', 'SELECT 1 INTO early', 'EXPLAIN ANALYZE CREATE TABLE early AS SELECT 1', 'EXPLAIN ANALYZE SELECT 1 INTO early',
	q(DO 'BEGIN CREATE SCHEMA early; END'), 'CREATE ROLE early', 'GRANT ALL ON brought TO PUBLIC', 'DROP TABLE brought',
	'SELECT pg_advisory_lock(1)', 'SELECT pg_try_advisory_xact_lock_shared(1, 2)', 'SELECT lo_create(0)');
my @allowed = (
	'SELECT count(*) FROM brought', 'INSERT INTO brought VALUES (1)', 'TRUNCATE brought', 'ANALYZE brought',
	'EXPLAIN ANALYZE SELECT 1', 'SELECT pg_advisory_unlock_all()',
	'SET quorum.replicate_ddl = off; CREATE TABLE mine (); SELECT lo_create(0)', 'SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_xact_lock(1)');

sub answer
{
	my $result = $session->run("BEGIN; $_[0]");

	$session->must('ROLLBACK');
	return $result;
}

sub is_no_plain_server
{
	my ($when) = @_;

	is(answer($_)->{state}, '55000', "$when, refused: $_") for @refused;
	is(answer($_)->{error}, '', "$when, allowed: $_") for @allowed;
}

sub has_extension { return answer(q(SELECT 1 FROM pg_extension WHERE extname = 'pg_quorum'))->{rows}; }

ok($c->log_matches($node, qr/obstructed/) && !has_extension(), 'the set-up fails, and logs why');
is_no_plain_server('without the extension');
is(answer('CREATE TEMP TABLE mine ()')->{state}, '55000', 'temporary objects are not told apart yet');
like(answer($refused[0])->{error}, qr/quorum\.peers.*server log.*quorum\.replicate_ddl/, 'the error says what to do');
is(($node->psql('template1', 'BEGIN; CREATE TABLE elsewhere (); SELECT pg_advisory_lock(1)'))[2], '', 'other databases are plain ones');
is(answer('SET quorum.replicate_ddl = off; DROP FUNCTION obstruct CASCADE; RESET ALL; CREATE EXTENSION pg_quorum')->{error},
	'', 'a client may create the extension');

$session->must('SET quorum.replicate_ddl = off; DROP FUNCTION obstruct CASCADE; RESET ALL');
$c->wait_until('the set-up goes on', \&has_extension);
is_no_plain_server('with the extension');
is(answer('CREATE TEMP TABLE mine ()')->{error}, '', 'now temporary objects are allowed');

done_testing();
