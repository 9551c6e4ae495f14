# Before version 1.3, a leader's value follows its grant in an entry of its own. Observers still hear
# of each leader once, also of one that has no value.
#
# Set-up: no add_database(), since the cluster has version 1.2.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1);
my $node = $c->node(1);

$c->restart($node);
$node->safe_psql($db, q(CREATE EXTENSION pg_quorum VERSION '1.2'));
$node->safe_psql($db, 'SELECT quorum.create_cluster()');

my ($observer, $candidate) = map { $c->session($node) } 1, 2;
my $heard = '';

sub await { my ($pattern) = @_; $c->wait_until("$pattern arrives", sub { ($heard .= $observer->query('SELECT 1')) =~ $pattern }); }
sub campaign { return $candidate->query_safe("SELECT quorum.election_campaign($_[0])"); }
sub resign { $candidate->query_safe("SELECT quorum.election_resign('$_')") for @_; }
sub count { return scalar(() = $heard =~ /"token":$_[0]\}/g); }

$observer->query(q(SELECT quorum.election_observe('d'), quorum.election_observe('plain')));

# The notification waits only a second for the value, so a slower attempt does not count.
my ($token, $plain);
$c->wait_until('a campaign is quick', sub {
	resign('d', 'plain') if $token;
	my $begun = QuorumCluster::now();
	$token = campaign(q('d', 'v'));
	my $took = QuorumCluster::now() - $begun;
	$plain = campaign(q('plain'));
	return $took < 1;
});
await(qr/"token":$plain\}/);
is(count($plain), 1, 'a leader without a value is reported');
is(count($token), 1, 'one with a value is reported once');

resign('plain');
$plain = campaign(q('plain'));
resign('plain');
await(qr/"token":$plain\}.*"token":null/s);
is(count($plain), 1, 'a short leadership is reported before its end');
$_->quit for $observer, $candidate;

done_testing();
