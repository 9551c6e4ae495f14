# A member that passes over entries closes the sessions that listen, and only those.
# Set-up: quorum.max_log_size, so that the log is cut.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.max_log_size = '16MB'\n")->ready_made;
my ($one, $two, $late) = $c->nodes;

my %listens = (
	'an idle listener' => ['LISTEN news'],
	'a listener in a transaction' => [ 'LISTEN news', 'BEGIN' ],
	'a listener with a channel left' => [ 'LISTEN news; LISTEN other', 'UNLISTEN other' ],
	'a listener whose UNLISTEN was rolled back' => [ 'LISTEN news', 'BEGIN; UNLISTEN *; ROLLBACK' ],
	'the observer of an election' => [q(SELECT quorum.election_observe('boss'))]);
my %does_not = (
	'a session that has never listened' => ['SELECT 1'],
	'a session after UNLISTEN' => [ 'LISTEN news', 'UNLISTEN news' ],
	'a session after DISCARD ALL' => [ 'LISTEN news', 'DISCARD ALL' ],
	'a session whose LISTEN was rolled back' =>
	  ['BEGIN; SAVEPOINT s; LISTEN news; ROLLBACK TO s; COMMIT']);

sub session_after
{
	my $session = PlainSession->new($late);

	$session->must($_) for @_;
	return $session;
}

# What the server sends to a session that sends nothing, up to its first error.
sub last_words
{
	my ($session) = @_;

	while (my ($type, $body) = PlainQuery::next_message($session->{socket}, \$session->{buffer},
		$QuorumCluster::PATIENCE_S))
	{
		return $body =~ tr/\0/ /r if $type eq 'E';
	}
	return 'nothing';
}

sub closes_listeners
{
	my ($event, $code) = @_;
	my %all = (%listens, %does_not);
	my %session = map { $_ => session_after(@{ $all{$_} }) } keys %all;

	$code->();
	$c->settle;
	for my $who (sort keys %listens)
	{
		like(last_words($session{$who}), qr/FATAL.*57P01.*missed notifications.*repeat LISTEN/,
			"$event closes $who") or return;
	}
	is($session{$_}->run('SELECT 1')->{rows}, '1', "$event spares $_") for sort keys %does_not;
}

$c->ddl('CREATE TABLE t (id int PRIMARY KEY)');

closes_listeners('a catch-up', sub {
	$c->leave_behind($late, sub { $one->safe_psql($db, 'INSERT INTO t VALUES (1); NOTIFY news') },
		sub {
		$c->pause($late);

		# More than its sockets hold, or it could follow the log after all.
		$one->safe_psql($db,
			q(INSERT INTO log_filler SELECT repeat('x', 1000000); DELETE FROM log_filler;) x 40);
	});
	$c->resume($late);
});

my $listener = session_after('LISTEN news');

$c->hold_apply($late, 'on');
$one->safe_psql($db, 'NOTIFY news');
$c->hold_apply($late, 'off');
is((PlainQuery::next_message($listener->{socket},
		\$listener->{buffer}, $QuorumCluster::PATIENCE_S))[0],
	'A', 'a member that only lags delivers the notification');

closes_listeners('a rebuild', sub { $late->safe_psql($db, 'SELECT quorum.rebuild()') });

closes_listeners('skip_entry()', sub {
	$c->fail_apply($late, 't');
	$one->safe_psql($db, 'BEGIN; INSERT INTO t VALUES (2); NOTIFY news; COMMIT');
	my $index = $c->wait_until('the member has stopped',
		sub { $c->ask($late, q(SELECT stopped_index FROM quorum.members WHERE node_name = 'n3')) });

	$late->safe_psql($db, "SELECT quorum.skip_entry($index, 'a test')");
});

done_testing();
