# A new writer points pg_cron's jobs at its own port, even if the worker for that is terminated, or sagas have its slot.
# "make check-clients" also runs jobs.
#
# Set-up: shared_preload_libraries, for pg_cron.
# Set-up: max_worker_processes, so that sagas can use up the slots.
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

plan skip_all => 'pg_cron is not installed' unless -e `pg_config --sharedir` =~ s{\n}{/extension/pg_cron.control}r;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "shared_preload_libraries = 'pg_quorum, pg_cron'\n"
	  . "max_worker_processes = 9\nquorum.writers = one\nquorum.writer_timeout = '10min'\n")->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE EXTENSION pg_cron; SELECT cron.schedule('never', '0 0 31 2 *', 'SELECT')));
$c->hold_at($n2, 'cron-ports');
$n1->safe_psql($QuorumCluster::DB, q(SELECT quorum.move_writer('n2')));
kill 'TERM', $c->wait_held_at($n2, 'cron-ports');
$c->release_at($n2, 'cron-ports');
$c->comes_to_be($n2, 'SELECT nodeport FROM cron.job', $n2->port, "the job gets the new writer's port");
$c->comes_to_be($n2, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher'), 1, 'and the launcher runs');

# --- sagas in all free slots ---

sub running { return "SELECT count(*) FROM pg_stat_activity WHERE backend_type = '$_[0]'"; }

sub await_sagas { return $c->wait_until('sagas run', sub { $c->ask($n2, running('pg_quorum jobs') . q( AND wait_event = 'PgSleep')) == 2 }); }

$n2->safe_psql($QuorumCluster::DB, q(CREATE FUNCTION slow(jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT $1 FROM pg_sleep(600)';)
	  . join '', map { "CREATE ROLE $_ LOGIN; SET ROLE $_; SELECT quorum.start_saga('$_', '{slow}'); RESET ROLE;" } qw(a b));
await_sagas();
$n1->safe_psql($QuorumCluster::DB, q(SELECT quorum.move_writer('n1')));
$c->comes_to_be($n1, 'SELECT nodeport FROM cron.job', $n1->port, 'the job follows the writer');
$n2->safe_psql($QuorumCluster::DB, q(SELECT quorum.move_writer('n2')));
$c->comes_to_be($n2, 'SELECT nodeport FROM cron.job', $n2->port, 'also to a member whose slots are taken by long steps');

await_sagas();
$n2->safe_psql($QuorumCluster::DB, q(CREATE ROLE waiting LOGIN; SET ROLE waiting; SELECT quorum.start_saga('waiting', '{slow}')));
my $pid = $c->ask($n2, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum writer worker'));
$n2->safe_psql($QuorumCluster::DB, "SELECT pg_terminate_backend($pid)");
$c->comes_to_be($n2, running('pg_quorum writer worker') . " AND pid <> $pid", 1, 'nor do they keep the slot of a writer worker that has ended');

done_testing();
