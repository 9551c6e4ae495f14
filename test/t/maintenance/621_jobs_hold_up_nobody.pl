# Maintenance jobs hold up neither clients nor the log, rewrite on one member at a time, and show in
# health when they fail. A member's warning about a collation stays until its indexes are rebuilt.
# A member that lacks an index is a worse successor, and no report keeps a new writer without it.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: quorum.maintenance_warning_age, so that a job is soon overdue.
# Set-up: replicate_ddl = off, to give single members an old version of a collation.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nquorum.maintenance_warning_age = 1\n")->found;
my ($n1, $n2, $n3) = $c->nodes;
my $indexes = q(SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY indexrelid::regclass::text) FROM pg_index WHERE indrelid = 't'::regclass);

sub sql { return $_[0]->safe_psql($db, $_[1]); }
sub file_of { return sql($_[0], "SELECT pg_relation_filenode('$_[1]')"); }
sub health { return "SELECT string_agg(concat_ws(' ', node_name, state, regexp_replace(detail, '[0-9]+ s', 'N s')), ' / ') FROM quorum.health WHERE check_name = '$_[0]'"; }
sub hold_builds { $c->hold_at($_, 'build', 'pg_quorum index worker*') for @_; }
sub release_builds { $c->release_at($_, 'build') for @_; }

is($c->writer->name, 'n1', 'n1 is the writer');
$c->declare_wait_point;
$c->ddl(q(
	CREATE ROLE app; CREATE ROLE stranger;
	CREATE FUNCTION slow(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM public.wait_point('build'); RETURN i; END $$;
	CREATE TABLE t (id int PRIMARY KEY, v int);
	ALTER TABLE t OWNER TO app;
	CREATE UNIQUE INDEX t_slow ON t (slow(id));
	INSERT INTO t SELECT generate_series(1, 10), 0));
$c->maintained;

# ---------- REINDEX beside the log ----------

# The writer changes the table until the job on n2 has come to this.
sub write_until
{
	my ($what, $query) = @_;

	return $c->wait_until($what, sub { sql($n2, $query) eq 't' || !sql($n1, 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING 1') });
}

sub begin_concurrent_reindex
{
	hold_builds($n2);
	sql($n1, 'REINDEX INDEX t_slow');
	write_until('n2 reindexes concurrently', q(SELECT to_regclass('t_slow_ccnew') IS NOT NULL));
	$c->wait_held_at($n2, 'build');
}

my $file = file_of($n2, 't_slow');

begin_concurrent_reindex();
sql($n1, 'INSERT INTO t VALUES (11, 0)');
$c->comes_to_be($n2, 'SELECT count(*) FROM t', 11, 'a member applies the log while it reindexes');
$c->comes_to_be($n3, health('maintenance'), 'n2 warning REINDEX of public.t_slow is not done after N s; jobs left: 2', 'health names a job that is overdue');
$c->kill9($n2);
release_builds($n2);
$c->restart($n2);
$c->wait_until('n2 has rebuilt the index', sub { $c->ask($n2, 'SELECT count(*) FROM quorum.maintenance_jobs') eq '0' });
isnt(file_of($n2, 't_slow'), $file, 'the index is rebuilt after a crash');
is(sql($n2, $indexes), 't_pkey t_slow', 'and nothing is left of the first attempt');

begin_concurrent_reindex();
$c->ddl('BEGIN; DROP INDEX t_slow; DROP FUNCTION slow; COMMIT');
is(sql($n2, $indexes), 't_pkey', 'a migration does not meet the index of a REINDEX that it cancels');
release_builds($n2);
$c->ddl(q(
	CREATE FUNCTION slow(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM public.wait_point('build'); RETURN i; END $$;
	CREATE INDEX t_slow ON t (slow(id))));
$c->maintained;

# ---------- one member at a time ----------

hold_builds($n2, $n3);
my %file = map { $_->name => file_of($_, 't') } $n2, $n3;

sql($n1, 'VACUUM FULL t');
my $first = $c->wait_until('a reader rewrites', sub { (grep { $c->held_at($_, 'build') } $n2, $n3)[0] });
my ($second) = grep { $_ != $first } $n2, $n3;
my $rewrite = q(SELECT state, attempts FROM quorum.maintenance_jobs WHERE command = 'VACUUM FULL');

$c->comes_to_be($second, q(SELECT now() - requested_at > '2 s' FROM quorum.maintenance_jobs), 't', 'the other reader has the job too');
is(sql($second, $rewrite), 'waiting|0', 'but does not begin it meanwhile');
release_builds($second);

# The first attempts yield to the changes that arrive.
$c->wait_until('the job makes the apply worker wait', sub {
	sql($n1, 'UPDATE t SET v = v + 1 WHERE id = 1');
	sql($first, q(SELECT count(*) FROM quorum.maintenance_jobs, pg_stat_activity
		WHERE attempts > 3 AND backend_type = 'pg_quorum apply worker' AND wait_event = 'relation')) && $c->held_at($first, 'build');
});
pass('the rewrite of a busy table goes on in the end, and the writer commits meanwhile');
$second->stop;
sql($n1, 'INSERT INTO t VALUES (12, 0)');
$c->comes_to_be($first, q(SELECT count(*) FROM t), 12, 'the job yields when the cluster needs its member');
release_builds($first);
$c->restart($second);
$c->maintained;
isnt(file_of($_, 't'), $file{ $_->name }, $_->name . ' has rewritten the table in the end') for $n2, $n3;

# ---------- a job that fails ----------

$c->ddl(q(CREATE OR REPLACE FUNCTION slow(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN IF current_setting('quorum.node_name') = 'n2' THEN RAISE 'a secret'; END IF; RETURN i; END $$));
sql($n1, 'ANALYZE t');
$c->comes_to_be($n3, health('maintenance'), 'n2 warning ANALYZE of public.t fails; jobs left: 1', 'health names a job that fails');
is(join('/', map { sql($n2, "SET ROLE $_; SELECT last_error FROM quorum.maintenance_jobs") } qw(app stranger)), 'a secret/', 'only the owner sees its error');
is(sql($n2, 'SELECT quorum.cancel_maintenance_job(job_id), quorum.cancel_maintenance_job(1) FROM quorum.maintenance_jobs'), 't|f', 'an administrator removes it');
$c->maintained;
$c->ddl('DROP INDEX t_slow');

# ---------- a new version of a collation ----------

# An index is corrupt if its keys were compared differently when it was built. Turning its key around does that.
$c->ddl(q(
	CREATE COLLATION words (locale = 'C');
	CREATE FUNCTION spelled(w text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN reverse(w); END $$;
	CREATE TABLE word (id int PRIMARY KEY, w text COLLATE words, plain text);
	CREATE INDEX word_w ON word (spelled(w));
	CREATE INDEX word_plain ON word (plain);
	INSERT INTO word SELECT i, md5(i::text), i FROM generate_series(1, 300) i;
	CREATE OR REPLACE FUNCTION spelled(w text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM public.wait_point('build'); RETURN w; END $$));

my $found = q(SET enable_seqscan = off; SELECT count(*) FROM generate_series(1, 300) i WHERE (SELECT true FROM word WHERE spelled(w) = md5(i::text)));
my $version = q(SELECT collversion FROM pg_collation WHERE collname = 'words');
my $database_version = q(SELECT datcollversion IS NOT DISTINCT FROM pg_database_collation_actual_version(oid) FROM pg_database WHERE datname = current_database());

is(sql($n2, $found), 0, 'the index is corrupt');
$c->only_on($_, q(UPDATE pg_collation SET collversion = 'old' WHERE collname = 'words')) for $n2, $n3;
hold_builds($n2);
$c->try_sql($n1, 'REINDEX INDEX word_w; ALTER COLLATION words REFRESH VERSION');
$c->comes_to_be($n3, $version, '', "a reader gets the new version, also if the writer's was current");
is(sql($n3, $found), 300, 'with a sound index');
$c->comes_to_be($n1, health('indexes'), 'n2 warning it has yet to build an index (for the new version of collation public.words)', 'health names the other');
is(sql($n2, $version), 'old', 'which keeps the old version until its index is rebuilt');
$c->comes_to_be($n1, health('successor'), 'ok n3 would take over', 'and is the worse successor');
release_builds($n2);
$c->maintained;
is(sql($n2, $version) . '/' . sql($n2, $found), '/300', 'afterwards it has both');

$file = file_of($n2, 'word_plain');
$c->only_on($n2, q(UPDATE pg_database SET datcollversion = 'old' WHERE datname = current_database()));
$c->try_sql($n1, "ALTER DATABASE $db REFRESH COLLATION VERSION");
$c->maintained;
is(sql($n2, $database_version), 't', "the version of the database's collation is refreshed too");
isnt(file_of($n2, 'word_plain'), $file, 'after its indexes were rebuilt');

SKIP:
{
	skip 'a server has no ICU', 3 unless $c->has_icu;
	$version =~ s/words/german/;
	$c->ddl(q(CREATE COLLATION german (provider = icu, locale = 'de', version = 'old'); SET client_min_messages = error;
		CREATE INDEX word_german ON word (spelled(plain) COLLATE german)));
	$file = file_of($n2, 'word_german');
	hold_builds($n2);
	$c->try_sql($n1, 'ALTER COLLATION german REFRESH VERSION');
	$c->settle;
	is(sql($n2, $version), 'old', 'the statement in the log does not silence the warning');
	release_builds($n2);
	$c->maintained;
	is(sql($n2, $version), sql($n1, $version), 'a job does');
	isnt(file_of($n2, 'word_german'), $file, 'which rebuilds the index, although no REINDEX was run');
}

# ---------- a report holds up a new index ----------

my $report = $c->session($n2);

$c->comes_to_be($n1, health('successor'), 'ok n2 would take over', 'n2 is the successor');
$report->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class');
sql($n1, 'CREATE INDEX CONCURRENTLY t_v ON t (v)');
$c->comes_to_be($n1, health('indexes'), 'n2 warning it has yet to build an index (public.t_v)', 'health says that a reader lacks an index');
$c->comes_to_be($n1, health('successor'), 'ok n3 would take over', 'and another would take over');
sql($n1, 'ANALYZE t');
$c->comes_to_be($n2, q(SELECT state, attempts FROM quorum.maintenance_jobs WHERE now() - requested_at > '1 s'), 'waiting|0', 'ANALYZE waits for the index');
is($c->error_of($report, 'SELECT 1'), '', 'the report goes on while its member is a reader');

my $innocent = $c->session($n2);

sql($n2, q(SELECT quorum.move_writer('n2')));
$c->comes_to_be($n2, q(SELECT indisvalid FROM pg_index WHERE indexrelid = 't_v'::regclass), 't', 'but does not keep the new writer from building the index');
is($c->error_of($innocent, 'SELECT 1'), '', 'other sessions stay');
$innocent->quit;
eval { $report->quit };
$c->maintained;
$c->schemas_equal('in the end');

done_testing();
