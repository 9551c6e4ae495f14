# A new writer points pg_cron's jobs at its own port, even if the worker for that is terminated.
# "make check-clients" also runs jobs.
#
# Set-up: shared_preload_libraries, for pg_cron.
# Set-up: max_worker_processes, for its launcher.
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

plan skip_all => 'pg_cron is not installed' unless -e `pg_config --sharedir` =~ s{\n}{/extension/pg_cron.control}r;

my $c = QuorumCluster->new(nodes => 2, wait_points => 1, conf => "shared_preload_libraries = 'pg_quorum, pg_cron'\n"
	  . "max_worker_processes = 12\nquorum.writers = one\nquorum.writer_timeout = '10min'\n")->found;
my ($n1, $n2) = $c->nodes;

$c->ddl(q(CREATE EXTENSION pg_cron; SELECT cron.schedule('never', '0 0 31 2 *', 'SELECT')));
$c->hold_at($n2, 'cron-ports');
$n1->safe_psql($QuorumCluster::DB, q(SELECT quorum.move_writer('n2')));
kill 'TERM', $c->wait_held_at($n2, 'cron-ports');
$c->release_at($n2, 'cron-ports');
$c->comes_to_be($n2, 'SELECT nodeport FROM cron.job', $n2->port, "the job gets the new writer's port");
$c->comes_to_be($n2, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_cron launcher'), 1, 'and the launcher runs');

done_testing();
