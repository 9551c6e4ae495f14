# What a change of writers leaves to the session that asks for it and to holders of advisory locks,
# also on a member that has no slot for the writer worker.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: max_prepared_transactions, since those keep advisory locks, too.
# Set-up: quorum.max_member_lag, since the writer's apply worker is held.
# Set-up: max_worker_processes, which leaves one member without a free slot.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\nmax_prepared_transactions = 2\nquorum.max_member_lag = 10min\n")->found;
my ($n1, $n2) = $c->nodes;
my $LOCKS = q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory');

local $SIG{PIPE} = 'IGNORE';

sub sql { return $_[0]->safe_psql('postgres', $_[1]); }
sub state_on { return PlainSession->new($_[0])->run($_[1])->{state}; }
sub has_ended { return !eval { $_[0]->must('SELECT 1') }; }

# A session that has run this.
sub client
{
	my $session = PlainSession->new($_[0]);

	$session->must($_[1]);
	return $session;
}

$c->ddl('CREATE TABLE t (a int); CREATE UNLOGGED TABLE u (a int)');

# ---------- a lock that becomes free while the lease is over ----------

my ($holder, $waiter) = map { client($n1, $_) } 'SELECT pg_advisory_lock(1)', 'SELECT';
my $waiter_pid = $waiter->must('SELECT pg_backend_pid()');
$waiter->post('SELECT pg_advisory_lock(1)');
$c->wait_until('it waits', sub { sql($n1, $LOCKS) == 2 });
$c->pause($n2);
$c->wait_until('the lease is over', sub { $holder->must('SELECT quorum.is_writer()') eq 'f' });
$holder->must('SELECT pg_advisory_unlock(1)');
my $granted = $waiter->result(0.5);
kill 'INT', $waiter_pid;
is(($granted // $waiter->result($QuorumCluster::PATIENCE_S))->{state}, '57014', 'a writer that may have a successor passes no lock on');
$c->resume($n2);
is(sql($n1, $LOCKS), 0, 'the canceled call leaves none');

# ---------- commits that are interrupted behind an entry which is not applied yet ----------

sub commit_index { return sql($n1, 'SELECT commit_index FROM quorum.status'); }

# A session of that name, whose last statement has put an entry into the log.
sub waiting
{
	my ($name, $setup, $sql) = @_;
	my $session = client($n1, "SET application_name = $name; $setup");
	my $before = commit_index();

	$session->{pid} = $session->must('SELECT pg_backend_pid()');
	$session->post($sql);
	$c->wait_until("$name waits", sub { commit_index() > $before });
	return $session;
}

sql($n1, q(CREATE SEQUENCE s; CREATE TABLE other (a int)));
sql($n1, q(BEGIN; INSERT INTO other VALUES (1); PREPARE TRANSACTION 'finished'));
$c->hold_at($n1, 'statement-applied', '*_set_sequence*');
my $blocker = waiting('blocker', '', q(SELECT setval('s', 1)));
$c->wait_held_at($n1, 'statement-applied');

my $lost = waiting('lost', 'SET client_connection_check_interval = 10; BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t; INSERT INTO t VALUES (1)', 'COMMIT');
my $preparer = waiting('preparer', 'BEGIN; SELECT pg_advisory_xact_lock(5); INSERT INTO other VALUES (2)', q(PREPARE TRANSACTION 'locks'));
my $finisher = waiting('finisher', '', q(COMMIT PREPARED 'finished'));
my $looping = waiting('looping', '', 'DO $$ BEGIN INSERT INTO other VALUES (3); COMMIT; PERFORM pg_sleep(5); END $$');
my $id = $c->wait_until('a commit is in doubt',
	sub { (($c->try_sql($n1, 'SET quorum.commit_timeout = 300; INSERT INTO other VALUES (4)'))[2]
		  =~ /xact_status\('(.+?)'/)[0] });
my $asker = client($n1, 'SELECT');

close $lost->{socket};
kill 'TERM', $preparer->{pid};
kill 'INT', $finisher->{pid}, $looping->{pid};
$asker->post(qq(DO \$\$ BEGIN WHILE quorum.xact_status('$id') <> 'committed' LOOP END LOOP; END \$\$; SELECT count(*) FROM other WHERE a = 4));
my $finished = $finisher->result(0.5);
is($finished, undef, 'a canceled COMMIT PREPARED reports no commit that reads would miss');
is(sql($n1, 'SELECT pg_try_advisory_xact_lock(5)'), 'f', 'a terminated PREPARE keeps its advisory lock');
is(state_on($n1, 'BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t; INSERT INTO t VALUES (2)'), '40001', 'no write skew with a commit whose client is gone');

$c->release_at($n1, 'statement-applied');
is(($finished // $finisher->result($QuorumCluster::PATIENCE_S))->{state}, '', 'COMMIT PREPARED succeeds in the end');
is($asker->result($QuorumCluster::PATIENCE_S)->{rows}, 1, 'reads see what xact_status() has called committed');
is($looping->result($QuorumCluster::PATIENCE_S)->{state}, '57014', 'a cancel during its COMMIT stops a procedure');
$c->comes_to_be($n1, q(SELECT count(*) FROM pg_stat_activity WHERE application_name IN ('lost', 'preparer')), 0, 'the interrupted sessions end');
sql($n1, q(COMMIT PREPARED 'locks'));

# ---------- the caller ----------

my $caller = client($n1, q(BEGIN; INSERT INTO u VALUES (1); SELECT quorum.move_writer('n2')));
is($caller->run('COMMIT')->{state}, '40001', 'the caller commits no unlogged rows on the former writer');
ok(!has_ended($caller), '... and stays connected');

my $bystander = client($n2, q(BEGIN; SELECT quorum.move_writer('n2')));
$holder = client($n2, 'SELECT pg_advisory_lock(2)');
eval { $holder->run(q(SELECT quorum.move_writer('n1'))) };
$c->comes_to_be($n1, 'SELECT quorum.is_writer()', 't', 'the holder of an advisory lock moves the writer');
ok(has_ended($holder), '... and ends, since the new one can grant that lock');
ok(has_ended($bystander), 'an earlier call in its transaction spares no session');

# ---------- no worker slot ----------

$n2->append_conf('postgresql.conf', "max_worker_processes = 5\n");
$n2->restart;
$c->settle;
$holder = client($n2, 'SELECT pg_advisory_lock(3)');
sql($n2, q(SELECT quorum.set_writers('all')));
ok(has_ended($holder), 'the holder of a local lock ends without the worker');

$c->fails_with($n2, q(SET statement_timeout = '20s'; SELECT quorum.set_writers('one')), '53400', qr/max_worker_processes/,
	'a member that could not take over does not turn the mode on');
is(sql($n2, 'SELECT writers FROM quorum.status'), 'all', '... and all go on writing');

# A crash hands nothing over, so the appointment stays with a member that cannot accept it. The lead follows it there.
$n2->append_conf('postgresql.conf', "max_worker_processes = 8\n");
$n2->restart;
$c->settle;
sql($n2, q(SELECT quorum.set_writers('one')));
$c->kill9($n2);
$n2->append_conf('postgresql.conf', "max_worker_processes = 5\n");
$c->restart($n2);
$c->wait_until('it leads', sub { ($c->try_sql($n2, q(SELECT quorum.transfer_leadership('n2'))))[0] eq '' });
sql($n1, q(ALTER SYSTEM SET quorum.writer_timeout = '1500ms'; SELECT pg_reload_conf()));
$c->comes_to_be($n1, 'SELECT quorum.is_writer()', 't', 'the writer is replaced although the leader has no worker for that');

done_testing();
