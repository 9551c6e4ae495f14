# Registers while voters come and go: in each way, one after the other, two at once, and within a
# transaction. Housekeeping, which follows the voters in the background, is held up throughout.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $prefix = 'a';
my $GET = q(SELECT value FROM quorum.register_get('r'));

# On which member, and by which call, $node loses its vote while $stays keeps it.
my %WAYS = (
	removed => sub { my ($stays, $node) = @_; ($stays, sprintf q(SELECT quorum.remove_member('%s')), $node->name) },
	left => sub { ($_[1], 'SELECT quorum.leave_cluster()') },
	'read-only' => sub { my ($stays, $node) = @_; ($stays, sprintf q(SELECT quorum.alter_member('%s', kind => 'read_only')), $node->name) });

# The cluster, its leader and the others.
sub cluster_with_register
{
	my ($writers) = @_;
	my $c = QuorumCluster->new(prefix => $prefix++, wait_points => 1)->found;
	my $leader = $c->wait_for_leader;

	$c->hold_at($_, 'housekeeping') for $c->nodes;
	$leader->safe_psql($db, "SELECT quorum.set_writers('$writers')");
	$leader->safe_psql($db, q(SELECT quorum.register_set('r', '7')));
	$c->settle;
	return ($c, $leader, $c->others($leader));
}

# A write may reach only the two others, and a forced cluster has what its one member has accepted.
sub accepts
{
	my ($c, $node) = @_;

	$c->wait_until('it has accepted the value', sub {
		return 1 if $c->ask($node, 'SELECT value FROM quorum.register') eq '7';
		$node->safe_psql($db, q(SELECT quorum.register_set('r', '7')));
		return 0;
	});
}

sub takes_vote
{
	my ($way, @members) = @_;
	my ($caller, $sql) = $WAYS{$way}->(@members);
	my $session = PlainSession->new($caller);

	$session->post($sql);
	return $session;
}

sub succeeds
{
	my ($session, $name) = @_;
	my $result = $session->result($QuorumCluster::PATIENCE_S);

	return is($result && $result->{error} . $result->{notices}, '', $name);
}

sub reads
{
	my ($session, $name) = @_;
	my $result = $session->run($GET);

	return is($result->{rows} . $result->{error}, 7, $name);
}

for ([qw(removed one)], [qw(left all)], [qw(read-only all)])
{
	my ($way, $writers) = @$_;
	my ($c, $stays, @going) = cluster_with_register($writers);
	my $early = PlainSession->new($stays);

	$early->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$c->hold_at($_, 'voters-followed') for $c->nodes;
	my @calls = map { takes_vote($way, $stays, $_) } @going;
	$c->wait_until('both calls have found the registers up to date', sub { 2 == map { $c->held_at($_, 'voters-followed') } $c->nodes });
	$c->release_at($_, 'voters-followed') for $c->nodes;
	succeeds($_, "$way, two at once: the call") for @calls;
	$c->kill9($_) for @going;
	reads(PlainSession->new($stays), "$way, two at once: the last voter has the register");
	reads($early, 'also for a transaction whose snapshot is older');
	$stays->stop('immediate');
}

{
	my ($c, $leader, $stays, $other) = cluster_with_register('all');

	accepts($c, $leader);
	succeeds(takes_vote('read-only', $stays, $leader), 'the leader becomes read-only');
	succeeds(takes_vote('removed', $stays, $other), 'and another member is removed without a pause');
	reads(PlainSession->new($leader), 'the read-only member is the first to read the register');

	$c->kill9($_) for $stays, $other;
	$c->wait_until('a new cluster is forced', sub { ($c->try_sql($leader, 'SELECT quorum.force_new_cluster()'))[0] eq '' });
	reads(PlainSession->new($leader), 'a forced cluster has the register');
	$leader->stop('immediate');
}

{
	my ($c, $leader, @others) = cluster_with_register('all');

	succeeds(takes_vote('read-only', $leader, $_), 'a member becomes read-only') for @others;
	$leader->safe_psql($db, 'SELECT quorum._register_reconfigure()') for 1 .. 2;
	$c->settle;
	$leader->safe_psql($db, sprintf q(SELECT quorum.alter_member('%s', kind => 'data')), $_->name) for @others;
	$c->comes_to_be($_, 'SELECT bool_and(is_voter) FROM quorum.members', 't', 'and votes again') for @others;
	$c->kill9($leader);
	$c->wait_for_leader;
	reads(PlainSession->new($others[0]), 'the registers can then do without the voter that was alone');
	$_->stop('immediate') for @others;
}

{
	my ($c, $survivor, @lost) = cluster_with_register('all');
	my $new = $c->add_node;

	accepts($c, $survivor);
	$c->kill9($_) for @lost;
	$c->hold_at($new, 'housekeeping');
	$new->start;
	$new->safe_psql($db, 'CREATE EXTENSION pg_quorum');
	$c->wait_until('a new cluster is forced', sub { ($c->try_sql($survivor, 'SELECT quorum.force_new_cluster()'))[0] eq '' });
	$new->safe_psql($db, $c->join_sql($survivor));
	succeeds(takes_vote('left', $new, $survivor), 'a forced member leaves as soon as another has joined');
	reads(PlainSession->new($new), 'that one has the register');
	$_->stop('immediate') for $survivor, $new;
}

{
	my $c = QuorumCluster->new(nodes => 1)->found;
	my ($session, $early) = map { PlainSession->new($c->wait_for_leader) } 1 .. 2;

	$session->must($_) for 'CREATE ROLE owner', 'SET ROLE owner';
	$early->must('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$session->run(q(BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT quorum.register_set('r', '7')));
	reads($session, "a cluster's first register can be set under SERIALIZABLE");
	$session->run('COMMIT');
	is($early->run('DROP ROLE owner')->{state}, '2BP01', 'DROP ROLE sees it under an older snapshot');
	is($early->run(q(ROLLBACK; BEGIN; DROP OWNED BY owner; SELECT quorum.register_cas('r', 0, '5')))->{state}, '55006',
		'a transaction that has dropped it cannot replace it');
	$early->must('ROLLBACK');
	reads($session, 'so it is there after a rollback');

	$early->must($_) for 'ALTER SYSTEM SET post_auth_delay = 1', 'SELECT pg_reload_conf()';
	my $slow = $c->wait_until('logins are slow', sub { my $s = PlainSession->new($c->nodes); $s->must('SHOW post_auth_delay') eq '1s' && $s });
	reads($slow, 'an acceptor may need more than a second for its first answer');
}

done_testing();
