# A removal that would cost the registers is refused, and one that has not happened is not confirmed.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;

sub removal { return sprintf q(SELECT quorum.remove_member('%s')), $_[0]->name; }

{
	my $c = QuorumCluster->new(prefix => 'a')->found;
	my ($stays, $closed, $gone) = $c->nodes;
	my $hba = $closed->data_dir . '/pg_hba.conf';

	$stays->safe_psql($db, q(SELECT quorum.register_set('r', '7')));
	rename $hba, "$hba.open" or die $!;
	append_to_file($hba, "local all all reject\n");
	$closed->restart;
	$stays->safe_psql($db, removal($gone));
	my ($state, undef, $error) = $c->try_sql($stays, removal($closed), timeout => 40 + $QuorumCluster::PATIENCE_S);    # it may try twice for 20 s
	like("$state $error", qr/^55000 .*is needed until the registers/s, 'a member stays while the registers cannot do without it');

	rename "$hba.open", $hba or die $!;
	$closed->reload;
	is(($c->try_sql($stays, removal($closed)))[0], '', 'it can go once it takes logins');
	is(($c->try_sql($stays, q(SELECT value FROM quorum.register_get('r'))))[1], 7, 'and the register is there');
	$_->stop('immediate') for $c->nodes;
}

{
	my $c = QuorumCluster->new(prefix => 'b')->found;
	my $leader = $c->wait_for_leader;
	my ($caller, $named) = $c->others($leader);
	my $session = PlainSession->new($caller);
	my $pid = $session->must('SELECT pg_backend_pid()');
	my $worker = $session->must(q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));

	kill 'STOP', $worker;
	$session->post(removal($named));
	$c->wait_until('the call waits', sub { $c->ask($caller, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid") =~ /Extension|LWLock/ });
	$leader->safe_psql($db, removal($caller));
	kill 'CONT', $worker;
	my $state = $session->result($QuorumCluster::PATIENCE_S)->{state};
	like($state, qr/^(?:40003|55000)$/, 'the removal of the calling member does not pass for that of another');
	is($leader->safe_psql($db, 'SELECT count(*) FROM quorum.members'), 2, 'which is still a member');
}

done_testing();
