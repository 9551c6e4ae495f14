# A reader's old snapshot keeps the jobs pending that would free space, and such a reader is not the
# first choice as writer.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.maintenance_warning_age, so that the test decides when a job is overdue.
# Set-up: autovacuum = off, so that only jobs free space.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.maintenance_warning_age = 1d\nautovacuum = off\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my @tables = qw(rewritten vacuumed clustered reindexed);
my $jobs = q(SELECT string_agg(command || ' ' || attempts, ', ' ORDER BY command) FROM quorum.maintenance_jobs);
my $small = q(SELECT string_agg(name, ' ') FROM unnest('{rewritten,vacuumed,clustered,reindexed_pkey}'::text[]) name WHERE pg_relation_size(name) <= 2 * 8192);

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub health { return "SELECT string_agg(concat_ws(' ', node_name, detail), ' / ') FROM quorum.health WHERE check_name = '$_[0]'"; }

sub begin_report
{
	my $report = $c->session($n2);

	$report->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	return $report;
}

is($c->writer->name, 'n1', 'n1 is the writer');
$c->ddl(join ';', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ SELECT generate_series(1, 2000)" } @tables);
$c->maintained;

# ---------- jobs wait ----------

my $report = begin_report();

sql($n1, join ';', map { "DELETE FROM $_ WHERE id > 10" } @tables);
sql($n1, 'VACUUM FULL rewritten; VACUUM vacuumed; CLUSTER clustered USING clustered_pkey; REINDEX INDEX reindexed_pkey; ANALYZE rewritten');
$c->comes_to_be($n2, q(SELECT count(*) FROM pg_stats WHERE tablename = 'rewritten'), 1, 'ANALYZE does not wait for a report');
$c->comes_to_be($n2, $jobs, 'CLUSTER 0, REINDEX 0, VACUUM 0, VACUUM FULL 0', 'the jobs that free space do');
$c->comes_to_be($n1, health('maintenance'), 'n2 jobs left: 4', 'on that reader alone');

# ---------- the choice of a writer ----------

# A stall can make n3 less fit for a moment, and fitness counts first.
ok(QuorumCluster::poll(sub {
	run_command([ 'pg_quorum', '-q', '-d', $n1->connstr($db), 'switchover' ]);
	my $chosen = $c->writer->name;

	$c->wait_until('n1 is the writer again', sub { $c->try_sql($n1, q(SELECT quorum.move_writer('n1'))); $c->writer->name eq 'n1' });
	$chosen eq 'n3';
}), 'a switchover without a name skips the reader that has jobs left');

$n2->append_conf('postgresql.conf', 'quorum.maintenance_warning_age = 1');
$n2->reload;
$c->comes_to_be($n1, health('maintenance'), 'n2 VACUUM FULL of public.rewritten waits for an older transaction; jobs left: 4', 'health says why a job is overdue');
$c->comes_to_be($n1, health('successor'), 'n3 would take over', 'a failover would skip that reader too');

# ---------- overlapping reports ----------

my $later_report = begin_report();

sql($n1, 'DELETE FROM vacuumed; VACUUM vacuumed; ANALYZE vacuumed');
$c->comes_to_be($n2, q(SELECT pg_stat_get_analyze_count('vacuumed'::regclass) > 0), 't', 'a second request has arrived');
$report->quit;
$c->comes_to_be($n2, $small, 'rewritten vacuumed clustered reindexed_pkey', 'the space is freed when the report ends, although a later one runs');
$c->comes_to_be($n2, $jobs, 'VACUUM 0', 'the second request waits for the later report');
$later_report->quit;
$c->maintained;
is(sql($n2, q(SELECT pg_relation_size('vacuumed'))), 0, 'and is then done too');

done_testing();
