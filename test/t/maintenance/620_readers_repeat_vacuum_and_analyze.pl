# The other members repeat the writer's ANALYZE, VACUUM, REINDEX and CLUSTER: in all their forms, no
# more than the client was allowed to do, and whenever they can be reached.
#
# Set-up: quorum.writers, which is the subject.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the writer.
# Set-up: autovacuum = off, so that only jobs analyze and vacuum.
# Set-up: max_prepared_transactions, for ANALYZE in a prepared transaction.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.writers = one\nquorum.writer_timeout = 60s\nautovacuum = off\nmax_prepared_transactions = 5\n")->found;
my ($n1, $n2, $n3) = $c->nodes;

sub sql { return $_[0]->safe_psql($db, $_[1]); }

# Each statement on its own, in one session.
sub run_on
{
	my ($node, $statements) = @_;
	my ($state, undef, $error) = $c->try_sql($node, $statements);

	die "$statements: $error" if $state ne '';
	return $error;
}

# What has happened to each relation of the test: how often it was analyzed and vacuumed, and its file.
sub traces
{
	return { map { my ($name, @rest) = split /\|/; ($name => \@rest) } split /\n/, sql($_[0], q(
		SELECT coalesce((SELECT 'toast of ' || t.relname FROM pg_class t LEFT JOIN pg_index i ON i.indrelid = t.reltoastrelid
				WHERE c.oid = i.indexrelid AND t.relname = 'a'), relname),
			pg_stat_get_analyze_count(oid), pg_stat_get_vacuum_count(oid), relfilenode
		FROM pg_class c WHERE relnamespace::regnamespace::text IN ('public', 'other') OR relname IN ('pg_largeobject', 'pg_largeobject_loid_pn_index')
			OR oid = (SELECT indexrelid FROM pg_index JOIN pg_class t ON t.reltoastrelid = indrelid WHERE t.relname = 'a'))) };
}

sub changes
{
	my ($node, $before) = @_;
	my $after = traces($node);

	return join ', ', map {
		my $name = $_;
		map { (qw(analyzed vacuumed rebuilt))[$_] . " $name" } grep { $before->{$name}[$_] ne $after->{$name}[$_] } 0 .. 2
	} sort keys %$before;
}

# Runs the statements or the code on n1, and returns what that did to each member.
sub effects
{
	my ($action) = @_;
	my @before = map { traces($_) } $n1, $n2, $n3;

	ref $action ? $action->() : run_on($n1, $action);
	$c->maintained;
	return map { changes($_, shift @before) } $n1, $n2, $n3;
}

sub is_repeated
{
	my ($action, $what) = @_;
	my ($own, @others) = effects($action);

	return ok($own ne '' && !(grep { $_ ne $own } @others), 'the readers repeat ' . ($what // $action)) || diag join "\n", $own, @others;
}

sub stays_local
{
	my ($action, $what) = @_;
	my (undef, @others) = effects($action);

	return is("@others", ' ', $what);
}

sub same_on_all
{
	my ($query, $wanted, $what) = @_;

	return is(join(' / ', map { sql($_, $query) } $c->alive), join(' / ', map { $wanted } $c->alive), $what);
}

is($c->writer->name, 'n1', 'n1 is the writer');
$c->ddl(q(
	CREATE ROLE app; CREATE ROLE stranger; CREATE SCHEMA other AUTHORIZATION app;
	CREATE TABLE a (id int PRIMARY KEY, x int, y int, note text);
	CREATE INDEX a_sum ON a ((x + y));
	CREATE STATISTICS a_xy ON x, y FROM a;
	CREATE TABLE p (id int PRIMARY KEY, x int) PARTITION BY RANGE (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (500);
	CREATE TABLE p2 PARTITION OF p DEFAULT;
	CREATE TABLE other."b, 'c'" (id int PRIMARY KEY, r int4range, EXCLUDE USING gist (r WITH &&));
	ALTER TABLE other."b, 'c'" OWNER TO app;
	INSERT INTO a SELECT i, i % 10, i % 10 FROM generate_series(1000, 1, -1) i;
	INSERT INTO p SELECT id, x FROM a;
	CREATE MATERIALIZED VIEW m AS SELECT id FROM a));
$c->maintained;

# ---------- ANALYZE ----------

my $analyzed = q(SELECT string_agg(attname, ',' ORDER BY attname) FROM pg_stats WHERE tablename = 'a');

is_repeated('ANALYZE a (x)');
same_on_all($analyzed, 'x', 'only for that column');
is_repeated('SET default_statistics_target = 7; ANALYZE a, p');
same_on_all(q(SELECT cardinality(histogram_bounds::text::int[]) FROM pg_stats WHERE (tablename, attname) = ('a', 'id')), 8, "with the session's target");
same_on_all(q(SELECT (SELECT count(*) FROM pg_stats WHERE tablename IN ('p', 'a_sum')), (SELECT count(*) FROM pg_stats_ext)), '3|1',
	'partitioned parents, expression indexes and extended statistics get theirs');
is_repeated('BEGIN READ ONLY; ANALYZE m; COMMIT');
is_repeated('BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE a SET x = x WHERE id = 1; ANALYZE a; COMMIT');
is_repeated('DO $$ BEGIN ANALYZE p1; REINDEX INDEX a_sum; END $$');
is_repeated(q(BEGIN; ANALYZE a; PREPARE TRANSACTION 'analyzed'; COMMIT PREPARED 'analyzed'; UPDATE a SET x = x WHERE id = 1));
stays_local('BEGIN; ANALYZE a; REINDEX TABLE a; ROLLBACK; BEGIN; SAVEPOINT s; ANALYZE p; ROLLBACK TO s; COMMIT', 'what is rolled back is not repeated');
stays_local('CREATE TEMP TABLE a (id int PRIMARY KEY); VACUUM ANALYZE a; REINDEX TABLE a', 'nor what concerns a temporary table');

# ---------- VACUUM, CLUSTER and REINDEX ----------

is_repeated('SET default_transaction_read_only = on; VACUUM (FREEZE, INDEX_CLEANUP auto, PARALLEL 0, SKIP_LOCKED) a, p');
same_on_all(q(SELECT relallvisible = relpages, age(relfrozenxid) < age(xmin) FROM pg_class WHERE relname = 'a'), 't|t', 'with its options');
is_repeated($_) for 'VACUUM FULL ANALYZE a', 'VACUUM (FULL false) p2', 'VACUUM FULL pg_largeobject', 'CLUSTER a USING a_pkey';
same_on_all('SELECT id FROM a LIMIT 1', 1, 'which sorts their rows');
is_repeated($_) for 'CLUSTER', 'CLUSTER p USING p_pkey', 'REINDEX TABLE a', 'REINDEX INDEX p_pkey', 'REINDEX TABLE CONCURRENTLY p', 'REINDEX SCHEMA other';
is_repeated('REINDEX TABLE ' . sql($n1, q(SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'a')), 'REINDEX of a TOAST table');
is_repeated(sub { command_ok([ 'vacuumdb', '--analyze', '-d', $n1->connstr($db) ], 'vacuumdb') }, 'vacuumdb');
is_repeated(sub { command_ok([ 'reindexdb', '-d', $n1->connstr($db) ], 'reindexdb') }, 'reindexdb');

# ---------- a statement that fails halfway ----------

# The statement fails with that SQLSTATE, after it has done this to all members.
sub fails_halfway
{
	my ($statement, $wanted_state, $done) = @_;
	my $state;
	my @effects = effects(sub { ($state) = $c->try_sql($n1, $statement) });

	return is(join(' / ', $state, @effects), join(' / ', $wanted_state, ($done) x 3), "the readers repeat the finished part of $statement");
}

my $holder = $c->session($n1);

$holder->query_safe('BEGIN; SELECT count(*) FROM p2 WHERE id = 600');
fails_halfway(q(SET lock_timeout = '1s'; VACUUM (FULL, ANALYZE) p1, p2, m), '55P03', 'analyzed p1, rebuilt p1, rebuilt p1_pkey');
fails_halfway(q(SET lock_timeout = '1s'; REINDEX TABLE p), '55P03', 'rebuilt p1_pkey');
fails_halfway(q(SET lock_timeout = '1s'; CLUSTER p USING p_pkey), '55P03', 'rebuilt p1, rebuilt p1_pkey');
$holder->quit;
fails_halfway('VACUUM ANALYZE m, p1 (missing), p2', '42703', 'analyzed m, vacuumed m, vacuumed p1');

my $survivor = $c->session($n1);

like($c->error_of($survivor, 'ANALYZE m, p1 (missing)'), qr/42703/, 'a session gets the error of such a statement');
is($c->error_of($survivor, 'UPDATE a SET x = x WHERE id = 1'), '', 'and goes on');
$survivor->quit;
$c->maintained;

# ---------- rights ----------

stays_local('SET ROLE stranger; VACUUM FULL ANALYZE a; ANALYZE; CLUSTER', 'a role gets nothing done to the tables of others');
is_repeated('SET ROLE app; VACUUM ANALYZE', "a role's VACUUM of the database, for its own tables");
$c->fails_with($n2, q(SELECT quorum._maintain(1, '[]')), '42501', qr/part of the log/, 'nobody calls the command of the log');
$c->fails_with($n2, 'SET ROLE app; SELECT quorum.cancel_maintenance_job(1)', '42501', qr/permission denied/, 'only administrators cancel jobs');

# ---------- the setting ----------

stays_local('SET quorum.replicate_maintenance = off; VACUUM ANALYZE a', 'the setting keeps maintenance on the writer');
is(join('/', effects(sub { run_on($n2, 'ANALYZE a') })), '/analyzed a/', 'what runs on a reader stays there');

# ---------- jobs that have to wait ----------

my $jobs = q(SELECT string_agg(concat_ws(' ', command, object_name, state), ', ' ORDER BY job_id) FROM quorum.maintenance_jobs);

$c->ddl('CREATE TABLE renamed (id int PRIMARY KEY, x int, y int, z int); CREATE TABLE dropped (id int PRIMARY KEY); INSERT INTO renamed VALUES (1, 1, 1, 1)');
$c->hold_at($n2, 'maintenance-job');
run_on($n1, 'ANALYZE m');
$c->wait_held_at($n2, 'maintenance-job');
for my $statement ('ANALYZE renamed (x)', 'ANALYZE renamed (y)', 'ANALYZE m', 'ANALYZE m', 'VACUUM dropped')
{
	run_on($n1, $statement);
	$c->wait_until('the request is sent', sub { sql($n1, $jobs) eq '' });
}
$c->comes_to_be($n2, "SET ROLE stranger; $jobs", 'ANALYZE m running, ANALYZE renamed waiting, ANALYZE m waiting, VACUUM dropped waiting',
	'repeated requests merge, but not into a job that has begun');
$c->comes_to_be($n1, q(SELECT node_name, state, detail FROM quorum.health WHERE check_name = 'maintenance'), 'n2|ok|jobs left: 4', 'health counts them');
$c->ddl('ALTER TABLE renamed RENAME TO new_name; ALTER TABLE new_name RENAME x TO w; DROP TABLE dropped');
$c->kill9($n2);
$c->release_at($n2, 'maintenance-job');
run_on($n1, 'ANALYZE new_name (id)');
$c->restart($n2);
$c->settle;
$c->maintained;
same_on_all($analyzed =~ s/'a'/'new_name'/r, 'id,w,y', 'jobs outlast a crash and a rename, and reach a member that was down');

$c->hold_at($n1, 'maintenance-sends');
run_on($n1, 'ANALYZE new_name');
$c->wait_held_at($n1, 'maintenance-sends');
$c->ddl('ALTER TABLE new_name RENAME TO newer_name');
$c->release_at($n1, 'maintenance-sends');
$c->maintained;
same_on_all($analyzed =~ s/'a'/'newer_name'/r, 'id,w,y,z', 'a request follows a rename that overtakes it');

# ---------- a new member ----------

$c->ddl(q(
	CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
	CREATE FOREIGN TABLE analyzed_file (line text) SERVER files OPTIONS (filename 'PG_VERSION');
	CREATE FOREIGN TABLE other_file (line text) SERVER files OPTIONS (filename 'PG_VERSION')));
run_on($n1, 'ANALYZE analyzed_file');
$c->maintained;

my $n4 = $c->add_node;

$n4->start;
sql($n4, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4, $n1);
$c->settle;
$c->comes_to_be($n4, q(SELECT string_agg(DISTINCT tablename, ',') FROM pg_stats WHERE schemaname = 'public'), 'a,a_sum,analyzed_file,m,newer_name,p,p1,p2',
	'a join ends with ANALYZE, also of the foreign tables that have statistics');
$c->comes_to_be($n4, q(SELECT count(*) FROM pg_class WHERE relname IN ('a', 'm', 'p1') AND relpages > 0 AND relallvisible = relpages), 3, 'and with VACUUM');
sql($n4, 'SELECT quorum.leave_cluster()');
$n4->stop;

# ---------- without a majority ----------

$c->ddl('CREATE TABLE alone AS SELECT 1 AS id');
$_->stop for $n2, $n3;
$n1->append_conf('postgresql.conf', 'quorum.writer_timeout = 3s');
$n1->reload;
$c->poll_no_quorum($n1);
$c->wait_until('the writer has retired', sub { $c->ask($n1, 'SELECT quorum.is_writer()') eq 'f' && slurp_file($n1->logfile) =~ /ceased to be the writer/ });
$c->wait_until('maintenance works without a majority', sub { ($c->try_sql($n1, 'VACUUM ANALYZE alone; REINDEX TABLE a'))[0] eq '' });
like(sql($n1, $jobs), qr/ANALYZE alone sending/, 'without a majority the request waits');
$c->restart($_) for $n2, $n3;
$c->writer;
$c->maintained;
same_on_all($analyzed =~ s/'a'/'alone'/r, 'id', 'until the others are back');

# ---------- several writers ----------

sql($c->writer, q(SELECT quorum.set_writers('all')));
$c->settle;
stays_local('VACUUM FULL ANALYZE a; REINDEX TABLE p', 'with several writers maintenance stays local');
is_repeated('SET quorum.replicate_maintenance = on; VACUUM FULL ANALYZE a; REINDEX TABLE p');
$c->schemas_equal('in the end');

done_testing();
