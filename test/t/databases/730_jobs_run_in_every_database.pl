# Jobs, tidying up and the take-over happen in every database, and an idle database is left alone.
#
# Set-up: quorum.schema_check_interval, since its visits would count as those of an idle server.
# Set-up: quorum.writer_timeout, so that a busy machine changes no writer.
# Set-up: quorum.xact_status_retention, so that tables are trimmed soon.
# Set-up: quorum.maintenance_warning_age, so that a job is late soon.
# Set-up: replicate_ddl = off, to make a member differ.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(databases => 'all', wait_points => 1,
	conf => "quorum.schema_check_interval = 0\nquorum.writer_timeout = '30s'\n")->ready_made;
my ($n1, $n2, $n3) = $c->nodes;
my ($app, $copy) = map { $c->in($_) } qw(app copy);

sub health { return "SELECT string_agg(DISTINCT detail, '; ') FROM quorum.health WHERE check_name = '$_[0]' AND state <> 'ok'"; }
sub sql { return $n1->safe_psql(@_); }

sub is_surveyed
{
	my ($node) = @_;

	return $c->wait_until('all surveys are current', sub {
		$c->ask($node, 'SELECT count(*) FROM quorum._surveyed WHERE catalog_news = quorum._catalog_news(database)') eq
		  $c->ask($node, 'SELECT count(*) FROM quorum._further_databases()');
	});
}

sql('postgres', 'CREATE DATABASE app');
$app->ddl(q(CREATE ROLE tenant; CREATE SEQUENCE ticket; CREATE TABLE t (id int PRIMARY KEY, v int) WITH (autovacuum_enabled = off); INSERT INTO t SELECT i, i FROM generate_series(1, 500) i;
	CREATE FUNCTION fickle(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
		BEGIN RETURN $1 / (coalesce(current_setting('test.fails', true), '') <> 'on')::int; END $$;
	ALTER TABLE t OWNER TO tenant));
sql('postgres', 'CREATE DATABASE copy TEMPLATE app');
$c->settle;

# --- maintenance ---

my $ANALYZED = q(SELECT count(*) FROM pg_stats WHERE tablename = 't');
my $FILES = q(SELECT pg_relation_filenode('t'), pg_relation_filenode('t_pkey'));

sql('copy', 'ANALYZE t');
$copy->comes_to_be($_, $ANALYZED, 2, 'ANALYZE reaches ' . $_->name) for $n2, $n3;
is($n2->safe_psql('app', $ANALYZED), 0, 'but not the table of the same OID in another database');

my %files = map { $_ => $n2->safe_psql($_, $FILES) } qw(app copy);

sql('app', 'VACUUM FULL t');
sql('copy', 'REINDEX TABLE t');
ok(QuorumCluster::poll(sub { $c->in($_)->ask($n2, $FILES) ne $files{$_} }), "the rebuild in $_ reaches a reader") for qw(app copy);
$c->maintained;

$c->hold_at($n2, 'maintenance-job');
sql('app', 'VACUUM t');
$c->wait_held_at($n2, 'maintenance-job');
$n2->safe_psql('postgres', 'ALTER SYSTEM SET quorum.maintenance_warning_age = 1; SELECT pg_reload_conf()');
ok(QuorumCluster::poll(sub { $c->ask($n1, health('maintenance')) =~ /VACUUM of public.t is not done .* in database "app"; jobs left: 1/ }),
	'health on another member names a job that is late, and its database');
$c->release_at($n2, 'maintenance-job');
$n2->safe_psql('postgres', 'ALTER SYSTEM RESET quorum.maintenance_warning_age; SELECT pg_reload_conf()');
$c->maintained;

# --- index jobs ---

$n3->append_conf('postgresql.conf', 'test.fails = on');
$n3->reload;
sql('copy', 'CREATE INDEX CONCURRENTLY late ON t (fickle(v))');
$c->comes_to_be($n1, health('indexes') . q( AND node_name = 'n3' AND detail ~ 'yet to build'),
	'it has yet to build an index (public.late in database "copy")', 'a member that lacks an index is a worse successor');
$c->comes_to_be($n1, health('index jobs'), 'its index job for public.late in database "copy" keeps failing', 'health names a failing job');
$c->kill9($n3);
$n3->append_conf('postgresql.conf', 'test.fails = off');
$c->restart($n3);
$copy->comes_to_be($n3, q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('late')), 't', 'the job is resumed after a crash');
$c->comes_to_be($n1, health('index jobs'), '', 'and health is quiet again');

# --- tidying up ---

sql('copy', q(SET allow_system_table_mods = on; INSERT INTO quorum.staged_rows )
	  . q(SELECT 'left', 1, 1, node_id, '3', '', '', 0, now(), 0, '' FROM quorum.status));
$copy->comes_to_be($n1, 'SELECT count(*) FROM quorum.staged_rows', 0, 'staged rows of an ended transaction are removed');

$n2->safe_psql('app', q(SET allow_system_table_mods = on;
	INSERT INTO quorum._commit_time VALUES (now() - interval '1 h'), (now())));
$n2->safe_psql('postgres', 'SELECT pg_reload_conf()');	# A reload has the databases surveyed again.
$app->comes_to_be($n2, q(SELECT count(*) FROM quorum._commit_time WHERE committed < now() - interval '30 min'), 0, 'old commit times are removed');

# --- the take-over ---

$app->ddl('CREATE UNLOGGED TABLE scratch (id serial, v int)');
sql('app', 'INSERT INTO scratch (v) VALUES (1), (2)');
my $ticket = sql('copy', q(SELECT max(nextval('ticket')) FROM generate_series(1, 5)));
my $BUILT = q(SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('by_v'));
my $report = $copy->session($n2);

$report->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t');
sql('copy', 'CREATE INDEX CONCURRENTLY by_v ON t (v)');
$copy->comes_to_be($n2, $BUILT, 'f', 'an index job on a reader waits for a report');
sql('postgres', q(SELECT quorum.move_writer('n2')));
$copy->comes_to_be($n2, $BUILT, 't', 'and is finished once that member is the writer');
eval { $report->quit };
cmp_ok($n2->safe_psql('copy', q(SELECT nextval('ticket'))), '>', $ticket, 'a sequence goes on ascending');
is($n2->safe_psql('app', q(SELECT nextval('ticket'))), 1, 'and that of the template is untouched');
$app->comes_to_be($n1, q(SELECT pg_relation_size('scratch')), 0, 'the former writer empties the unlogged table of a further database');
$n2->safe_psql('copy', 'CREATE UNLOGGED TABLE scratch AS SELECT 1 AS id');
$n2->safe_psql('postgres', 'CREATE DATABASE third TEMPLATE copy');
$c->settle;

$n1->safe_psql('postgres', q(SELECT quorum.move_writer('n1')));
$n1->safe_psql($_, 'INSERT INTO scratch (id) VALUES (7)') for qw(app copy third);
$n2->safe_psql('postgres', q(SELECT quorum.move_writer('n2')));
is(join(' ', map { $n2->safe_psql($_, 'SELECT count(*) FROM scratch') } qw(app copy third)), '0 0 0', 'a new writer has empty ones in all');
is($n2->safe_psql('app', 'INSERT INTO scratch (v) VALUES (1) RETURNING id'), 1, 'and their sequences begin again');

# --- drift and check_database() ---

$c->comes_to_be($n2, q(SELECT string_agg(detail, '; ') FROM quorum.health WHERE state <> 'ok' AND check_name NOT IN ('disk', 'settings')), '',
	'health is ok, and does not take replicated databases for local ones');
is(($c->try_sql($n2, "SET ROLE tenant; TABLE quorum.$_"))[0], '', "any role may read quorum.$_") for qw(health members status metrics repairs drift);
$c->fails_with($n2, q(SET ROLE tenant; SELECT quorum._ask_database(1, 'SELECT 1')), '42501', qr/permission denied/, 'but not visit a database');
$copy->ddl('SET allow_system_table_mods = on; GRANT CREATE ON SCHEMA quorum TO tenant');
$c->comes_to_be($n2, health('privileges'), 'role tenant has CREATE on schema quorum in database "copy"', 'health names a risky privilege');
$copy->ddl('CREATE EXTENSION citext');
$copy->only_on($n3, q(UPDATE pg_extension SET extversion = '1.4' WHERE extname = 'citext'));
$n3->reload;
ok(QuorumCluster::poll(sub { $c->ask($n2, health('extensions')) =~ /extension citext in database "copy" differs: .*1\.4 .* on n3/ }),
	'drift covers the extensions of a further database');
is($n2->safe_psql('copy', q(SELECT count(*) FROM quorum.check_database() WHERE severity = 'error' OR object ^@ 'database ')), 0,
	'check_database() accepts a further database');
is($n2->safe_psql('postgres', q(SELECT workers FROM quorum._workers_needed() WHERE purpose ~ 'further')), 4, 'and counts a worker for each');

# --- an idle server ---

# A visit is no session to pg_stat_database, but it commits transactions there.
my $COMMITS = q(SELECT xact_commit FROM pg_stat_database WHERE datname = 'template1');

sub commits_during_work
{
	is_surveyed($n1);
	my $before = sql('postgres', $COMMITS);
	for my $round (1 .. 5)
	{
		$n2->safe_psql('app', 'UPDATE t SET v = v + 1 WHERE id = 1; ANALYZE t');
		$c->maintained;
	}
	return sql('postgres', $COMMITS) - $before;
}

# The routine survey and autovacuum each come once a minute, and may fall into an attempt.
my $commits = commits_during_work();
$commits < 15 or $commits = commits_during_work() for 1 .. 3;
cmp_ok($commits, '<', 15, 'work in one database, and health, cause no visits to another');

my $offset = -s $n1->logfile;

$c->hold_at($n1, 'survey');
$n2->safe_psql('third', 'ANALYZE t');
$c->wait_held_at($n1, 'survey');
$n2->safe_psql('postgres', "DROP DATABASE $_") for qw(third copy app);
is($n2->safe_psql('postgres', 'SELECT count(*) FROM quorum._other_databases()'), 0, 'a database that is being dropped is not taken for a local one');
$c->release_at($n1, 'survey');
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum._survey', 1, 'a visit does not keep a database, whose survey goes with it');
unlike(slurp_file($n1->logfile, $offset), qr/visiting worker|could not examine/, 'and its end is not logged');

$c->in('template1')->ddl('CREATE TABLE kept (id int)');
my ($state, undef, $err) = $c->try_sql($n3, 'SELECT quorum.leave_cluster()');

is($state, '', 'a member leaves');
unlike($err, qr/stay on this server/, 'and is not warned of databases that the others have too');

done_testing();
