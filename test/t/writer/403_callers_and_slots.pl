# What a change of writers leaves to the session that asks for it and to holders of advisory locks,
# also on a member that has no slot for the writer worker.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: max_worker_processes, which leaves one member without a free slot.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, conf => "quorum.writers = one\nquorum.writer_timeout = '10min'\n")->found;
my ($n1, $n2) = $c->nodes;
my $LOCKS = q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory');

local $SIG{PIPE} = 'IGNORE';

sub sql { return $_[0]->safe_psql('postgres', $_[1]); }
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
