# Elections over three servers.
#
# Set-up: quorum.lease_timeout, since leases have to run out.
# Set-up: max_notify_queue_pages, where the server has it, to fill the queue.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => q(
quorum.lease_timeout = '1s'
) . (QuorumCluster::major() >= 17 ? "max_notify_queue_pages = 64\n" : ''));

$c->ready_made;

# --- one leader at a time, observed everywhere ---

my @observers = map { $_->background_psql($db) } $c->nodes;
is($observers[0]->query(q(SELECT quorum.election_observe('boss'))), 'quorum_election_boss', 'the channel');
$observers[$_]->query(q(SELECT quorum.election_observe('boss'))) for 1, 2;

my %seen;						# by observer: psql tells with the answer to the next query

sub told
{
	my ($what, $pattern) = @_;

	for my $s (@observers)
	{
		ok(QuorumCluster::poll(sub { ($seen{$s} .= $s->query('SELECT 1')) =~ $pattern }, 20), "$what: told")
		  or diag($seen{$s});
	}
}

my @candidates = map { $_->background_psql($db, on_error_stop => 0) } $c->nodes;
$candidates[1]->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
my $token = $candidates[0]->query(q(SELECT quorum.election_campaign('boss', 'at one')));
cmp_ok($token, '>', 0, 'elected');
told('elected', qr/"quorum_election_boss" with payload "\{"election":"boss","token":$token\}"/);
$c->settle;
for my $node ($c->nodes)
{
	is($c->ask($node, q(SELECT token, value, node_name FROM quorum.election_leader('boss'))),
		"$token|at one|n1", $node->name . ' knows the leader');
}
is($candidates[1]->query(q(SELECT token, value FROM quorum.election_leader('boss'); COMMIT)), "$token|at one",
	'so does a transaction with an earlier snapshot');
is($candidates[1]->query(q(SELECT quorum.election_campaign('boss', 'at two', '100 ms') IS NULL)), 't', 'no second one');
$candidates[$_]->query_until(qr/sent/, "\\echo sent\nSELECT 'token ' || quorum.election_campaign('boss', 'at ' || $_);\n") for 1, 2;
$c->wait_until('two stand by', sub { $c->ask($c->leader, q(SELECT count(*) FROM quorum.locks WHERE NOT granted)) eq '2' });
is($candidates[0]->query(q(SELECT quorum.election_resign('boss'))), 't', 'resigned');
told('resigned', qr/"token":null/);
my $next;
$c->wait_until('the next one leads', sub { $next = $c->ask($c->node(1), q(SELECT node_name FROM quorum.election_leader('boss') WHERE value IS NOT NULL)) });
like($next, qr/^n[23]$/, 'one of those that stood by');
my ($second) = $candidates[ $next eq 'n2' ? 1 : 2 ]->query('SELECT 1') =~ /token (\d+)/;
cmp_ok($second, '>', $token, 'with a later token');
told('the next one', qr/"token":$second\}/);

# a leader whose server dies is followed by who stands by
my $dead = $c->node($next eq 'n2' ? 2 : 3);
my $heir = $next eq 'n2' ? 2 : 1;
my $begun = QuorumCluster::now();
$c->kill9($dead);
my ($third) = $candidates[$heir]->query('SELECT 1') =~ /token (\d+)/;
cmp_ok($third // 0, '>', $second, sprintf('the leader dies: the next one after %.1f s', QuorumCluster::now() - $begun));
splice @observers, $dead->name eq 'n2' ? 1 : 2, 1;
told('after its death', qr/"token":$third\}/);
$candidates[$_]->quit for 0, $heir;
$_->quit for @observers;
$c->restart($dead);
$c->settle;
$c->wait_until('nobody leads', sub { $c->ask($c->node(1), q(SELECT count(token) FROM quorum.election_leader('boss'))) eq '0' });

SKIP:
{
	skip 'the NOTIFY queue has a fixed size of 8 GB', 1 if QuorumCluster::major() < 17;
	my $idle = $c->session($c->node(2));

	$idle->query('LISTEN other; BEGIN');
	$c->node(1)->safe_psql($db, q(SELECT quorum.election_campaign(repeat(chr(1), 1000) || g), quorum.election_resign(repeat(chr(1), 1000) || g)
		FROM generate_series(1, 40) g; SELECT quorum.election_campaign('last', lease => quorum.lease_open('1 h'))));
	$c->comes_to_be($c->node(2), q(SELECT token IS NOT NULL, pg_notification_queue_usage() > 0.9 FROM quorum.election_leader('last')), 't|t',
		'a member whose NOTIFY queue is full goes on applying elections');
	$idle->quit;
}

$c->settle;
$c->tables_equal([qw(quorum.election_value quorum.lock_grant quorum.lock_lease)], 'tables equal');

done_testing();
