# What a member that was set back has beside the log is neither dropped nor brought back to life:
# its registers while another voter is down, and its asynchronous changes in a table sync.
#
# Set-up: quorum.max_log_size, so that the member needs a table sync.
use strict;
use warnings;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(faults => 1, conf => "quorum.max_log_size = '16MB'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $snapshot = $n2->basedir . '/snapshot';

sub snapshot
{
	$c->pause($n2);
	$c->copy_dir($n2->data_dir, $snapshot);
	$c->resume($n2);
	unlink "$snapshot/postmaster.pid";    # that process may not be reaped yet when the copy starts
}

sub set_back
{
	$n2->stop('immediate');
	$c->copy_dir($snapshot, $n2->data_dir);
	$c->wait_for_leader;
}

$c->ddl(q(CREATE TABLE hits (id int PRIMARY KEY, n quorum.counter, body text); INSERT INTO hits VALUES (1, 0), (2, 0);
	SELECT quorum.add_table('hits', asynchronous => true); SELECT quorum.register_set('purged', '1'), quorum.register_set('missed', '2')));

# --- a register that one acceptor lacks was purged, or has never reached it ---

$n1->safe_psql($db, q(SELECT quorum._register_operate(r, NULL, NULL, NULL, false, current_user, 'rewrite') FROM unnest('{purged, missed}'::text[]) r));
snapshot();
$n1->safe_psql($db, q(SELECT quorum.register_delete('purged'); SET allow_system_table_mods = on;
	DELETE FROM quorum.register WHERE name = 'missed'));
$c->comes_to_be($n1, q(SELECT FROM quorum._register_purge('0 s'); SELECT count(*) FROM quorum.register WHERE name = 'purged'), 0, 'a register is purged');
set_back();
$n3->stop;
$c->restart($n2);
is($c->ask($n1, q(SELECT version FROM quorum.register_get('purged'))), 0, 'it stays deleted');
is($c->ask($n1, q(SELECT value FROM quorum.register_get('missed'))), 2, 'the other one stays set');
$c->restart($n3);
$c->settle;

# --- it had sent only a part of the snapshot's changes ---

$n2->safe_psql($db, 'UPDATE hits SET n = n + 1');
$c->merged;
my $sending = $c->hold_changes($n2);
my $merging = $n2->background_psql($db);
$n2->safe_psql($db, q(UPDATE hits SET n = n + 10, body = repeat('x', 1100000) WHERE id = 2; UPDATE hits SET n = n + 100 WHERE id = 1));
snapshot();
$merging->query_safe('BEGIN; SELECT FROM quorum.async_progress FOR UPDATE');
$sending->quit;
$c->comes_to_be($n1, 'SELECT sum(n) FROM hits', 12, 'the first batch is sent');
$c->leave_behind($n2, sub { }, \&set_back);
$merging->quit;
$c->restart($n2);
$c->settle;
$c->merged;
is($c->ask($n1, 'SELECT sum(n) FROM hits'), 112, 'the rest is sent after a table sync');

# --- it is written to before its clock is right ---

snapshot();
my $bound = $n2->safe_psql($db, q(SELECT now() + '3 s'));
$c->wait_until("the snapshot's clock is past", sub { $c->ask($n2, "SELECT now() > '$bound'") eq 't' });
$n2->safe_psql($db, 'UPDATE hits SET n = 1000 WHERE id = 1');
$c->merged;
$c->leave_behind($n2, sub { }, \&set_back);
$c->pause($_) for $n1, $n3;
$c->fault($n2, clock => -600_000_000);
$c->restart($n2);
$n2->safe_psql($db, 'SET quorum.read_consistency = eventual; UPDATE hits SET n = n + 2000 WHERE id = 1');
$c->no_fault($n2, 'clock');
$c->resume($_) for $n1, $n3;
$c->settle;
$c->merged;
is($c->ask($n1, 'SELECT n FROM hits WHERE id = 1'), 3000, 'a new change is not taken for one that was sent');

done_testing();
