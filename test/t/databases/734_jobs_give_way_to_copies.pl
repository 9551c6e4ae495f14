# The maintenance jobs of a member give way to a copy of its databases. Also: which jobs there are,
# where health sends the administrator to look for them, and how the copy shows its progress.
#
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: quorum.maintenance_warning_age, so that a job is late soon.
# Set-up: quorum.max_log_size, so that a member falls behind the log.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "quorum.writer_timeout = '30s'\nquorum.maintenance_warning_age = 1\nquorum.max_log_size = '16MB'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my $app = $c->in('app');
my $JOBS = q(SELECT string_agg(concat_ws(' ', command, object_name, state), ', ' ORDER BY command, object_name) FROM quorum.maintenance_jobs);
my $FILES = q(SELECT pg_relation_filenode('small'), pg_relation_filenode('large_pkey'));

sub health { return "SELECT $_[0] FROM quorum.health WHERE (check_name, node_name) = ('maintenance', 'n2')"; }

# A table of more than 8 MB is reindexed concurrently. The value in "packed" is far larger than its table.
$n1->safe_psql('postgres', 'CREATE DATABASE app');
$app->ddl(q(CREATE TABLE large (id int PRIMARY KEY) WITH (fillfactor = 10); INSERT INTO large SELECT generate_series(1, 25000);
	CREATE TABLE small (id int PRIMARY KEY); INSERT INTO small VALUES (1);
	CREATE TABLE other (id int PRIMARY KEY); INSERT INTO other VALUES (1)));
$c->in('template1')->ddl(q(CREATE TABLE packed (id int PRIMARY KEY, v text); INSERT INTO packed SELECT i, repeat('x', 1000000) FROM generate_series(1, 12) i));
$c->settle;
$c->maintained;

# --- which jobs there are ---

my @files = split /\|/, $n2->safe_psql('app', $FILES);

$c->hold_at($n2, 'maintenance-job');
$n1->safe_psql('app', 'REINDEX INDEX large_pkey');
$c->wait_held_at($n2, 'maintenance-job');
$n1->safe_psql('app', $_) for 'VACUUM FULL ANALYZE quorum._async_adopted', 'REINDEX TABLE quorum._async_adopted',
  'VACUUM FULL quorum.replicated_table', 'VACUUM FULL quorum.replicated_table', 'VACUUM FULL small';
$app->comes_to_be($n2, $JOBS, 'CLEAN UP large waiting, REINDEX large_pkey running, '
	  . 'VACUUM FULL pg_quorum_replicated_table waiting, VACUUM FULL small waiting',
	'an unused table of the extension gets no job, and equal requests get one');
$c->comes_to_be($n1, health(q(hint ~ 'only the jobs of the database that you are connected to')), 't', 'health says that each database shows its own jobs');

# --- a copy from that member ---

my $report = $app->session($n2);

$report->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM other');
$c->release_at($n2, 'maintenance-job');
$app->comes_to_be($n2, q(SELECT phase FROM pg_stat_progress_create_index), 'waiting for old snapshots', 'a report keeps the REINDEX running');

my $caller = PlainSession->new($n3);

$c->hold_at($n3, 'database-next');
$caller->post(q(SELECT quorum.rebuild('n2')));
$c->wait_held_at($n3, 'database-next');
$app->comes_to_be($n2, q(SELECT state, last_error ~ 'cancel' FROM quorum.maintenance_jobs WHERE command = 'REINDEX'), 'waiting|t', 'the copy has ended that job');
$report->quit;
$n1->safe_psql('app', 'ANALYZE other');
$app->comes_to_be($n2, q(SELECT count(*) FROM pg_stats WHERE tablename = 'other'), 1, 'ANALYZE goes on during the copy');
$c->comes_to_be($n1, health('detail'), 'REINDEX of public.large_pkey waits for a table sync in database "app"; jobs left: 4', 'health says why the others wait');
is($n2->safe_psql('app', $FILES), join('|', @files), 'and they have replaced no file');

my $PROGRESS = 'SELECT %s FROM quorum._join_progress()';

$c->hold_at($n3, 'rebuild-saved');
$c->release_at($n3, 'database-next');
$c->wait_held_at($n3, 'rebuild-saved');
is($n3->safe_psql('postgres', sprintf $PROGRESS, 'bytes_done > 12000000, bytes_done <= bytes_total, attempts'), 't|t|1',
	'the first attempt has saved the copy, and its total is not below what it has copied');
$c->release_at($n3, 'rebuild-saved');
is($caller->result(3 * $QuorumCluster::PATIENCE_S)->{error}, '', 'the rebuild ends');

$c->maintained;
is($n2->safe_psql('app', "SELECT a <> $files[0], b <> $files[1] FROM ($FILES) f(a, b)"), 't|t', 'the jobs are done afterwards');
is($_->safe_psql('app', 'SELECT count(*) FROM pg_index WHERE NOT indisvalid'), 0, 'no invalid index is left on ' . $_->name) for $n2, $n3;
$c->databases_equal('all members are equal');

# --- a member that is behind the log saves and loads in one attempt ---

$c->in('template1')->ddl('DROP TABLE packed');
$n1->safe_psql('postgres', 'CREATE DATABASE again');
$c->settle;
$c->leave_behind($n3, sub {
	$n1->safe_psql('app', 'INSERT INTO small VALUES (2)');
	$n1->safe_psql('postgres', $_) for 'DROP DATABASE again', 'CREATE DATABASE again';
});
$c->ddl('TRUNCATE log_filler');    # Table "large" is then the only one of its size.
$c->hold_at($n3, $_) for 'database-next', 'databases-dropped';
$c->restart($n3);
$c->wait_held_at($n3, 'database-next');

# The copy may need the locks of this statement. Member n2 only votes meanwhile, as a witness would.
$c->hold_apply($n2, 'on');
$n1->safe_psql('app', 'INSERT INTO small VALUES (3)');
is(($c->in('again')->try_sql($n1, q(SET statement_timeout = '45s'; CREATE TABLE t ())))[0], '',
	'a schema change does not wait for a copying member that has an earlier database of that name');
$c->hold_apply($n2, 'off');
$c->release_at($n3, 'database-next');
$c->wait_held_at($n3, 'databases-dropped');
is($n3->safe_psql('postgres', sprintf $PROGRESS, 'bytes_total > 8000000'), 't', 'the total of all databases stays when the loading begins');
$c->release_at($n3, 'databases-dropped');
$c->settle;
$c->databases_equal('the member has caught up');

done_testing();
