# A fresh token is never refused with "the shared secrets differ". That would happen if the founder
# gave it out before having its secret, or while its address still leads to a member of
# another cluster.
#
# Set-up: no add_database(), since only joining is the subject.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $other = QuorumCluster->new(nodes => 1, prefix => 'other')->found(add_database => 0);
my $c = QuorumCluster->new(nodes => 2, wait_points => 1);
my ($founder, $joiner) = $c->nodes;
my $TOKEN = 'SELECT quorum.join_token()';

$c->set_raft_port($founder, $other->raft_port($other->node(1)));
$c->copy_extension($_) for $c->nodes;
$c->restart($c->nodes);
$_->safe_psql($db, 'CREATE EXTENSION IF NOT EXISTS pg_quorum') for $c->nodes;
$c->comes_to_be($founder, 'SELECT role <> $$starting$$ FROM quorum.status', 't',
	'the Raft worker has looked for a log');

my $creating = PlainSession->new($founder);

$c->hold_at($founder, 'log-opening');
$creating->post('SELECT quorum.create_cluster()');
$c->wait_held_at($founder, 'log-opening');
$c->fails_with($founder, $TOKEN, '55000', undef,
	'there is no token while the founder has only written its secret');
$c->release_at($founder, 'log-opening');
like($creating->result($QuorumCluster::PATIENCE_S)->{notices}, qr/no server can join/,
	'create_cluster() says that the port is taken');

my ($state, $token, $error) = $c->try_sql($founder, $TOKEN);

like("$state $error", qr/^55000 .*does not listen.*already in use.*HINT/s,
	'nor is there a token while another cluster has the port')
  or diag(($c->try_sql($joiner, sprintf q(SELECT quorum.join_cluster('%s', '%s')),
	$c->address($founder), $token))[2]);

# The joiner has tried another token before.
$c->fails_with($joiner,
	sprintf(q(SELECT quorum.join_cluster('%s', 'pgq1-%s')), $c->address($founder), '30' x 32),
	'28000', qr/secrets differ.*HINT.*another cluster/s, 'a refusal names both possible causes');
$other->node(1)->stop;
$token = $c->wait_until('there is a token', sub { $c->ask($founder, $TOKEN) });
is(($c->try_sql($joiner, sprintf q(SELECT quorum.join_cluster('%s', '%s')),
		$c->address($founder), $token))[0],
	'', 'the first token works at once');

done_testing();
