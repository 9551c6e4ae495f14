# Schema statements whose result must not depend on the member: materialized views, SET LOGGED,
# statements on a member that lags or has stopped.
#
# Set-up: quorum.max_log_size, so that the log is cut.
# Set-up: quorum.read_timeout, so that a statement waits for a member that is held.
# Set-up: replicate_ddl = off, to make a view differ and a member stop.
use strict;
use warnings;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(wait_points => 1, conf => "quorum.max_log_size = '16MB'\nquorum.read_timeout = '60s'\n")->found;
my ($n1, $n2, $n3) = $c->nodes;

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub on_all { my ($sql) = @_; $c->settle; return join ' ', map { my @r = $c->try_sql($_, $sql); $r[0] || $r[1] } $c->nodes; }
sub same_rows { my ($view, $what) = @_; $c->settle; $c->tables_equal($view, $what); }

# Starts the statement, and returns when it has ended or waits.
sub start
{
	my ($node, $sql) = @_;
	my $session = $c->session($node);
	my $pid = $session->query('SELECT pg_backend_pid()');

	$session->query_until(qr/sent/, "\\echo sent\n/* started */ $sql;\n");
	$c->wait_until('the statement has begun', sub {
		run($node, "SELECT query ~ 'started' AND wait_event IS NOT NULL FROM pg_stat_activity WHERE pid = $pid") eq 't' });
	return $session;
}

sub finish { my $state = $c->state_of_error($_[0], 'SELECT 1'); $_[0]->quit; return $state; }

# --- materialized views ---

$c->ddl(q(CREATE ROLE kim; GRANT ALL ON SCHEMA public TO kim; SET ROLE kim;
	CREATE TYPE mood AS ENUM ('glad'); CREATE TABLE t (id int PRIMARY KEY, note text); CREATE TABLE calls (n int);
	CREATE FUNCTION noted() RETURNS int LANGUAGE sql AS 'INSERT INTO public.calls VALUES (1) RETURNING n';
	CREATE MATERIALIZED VIEW v AS SELECT id, random(), repeat('x', 500), ARRAY['glad'::mood], 't'::regclass FROM t; CREATE UNIQUE INDEX ON v (id);
	CREATE MATERIALIZED VIEW writes AS SELECT noted();
	CREATE MATERIALIZED VIEW emptied AS SELECT 1;
	INSERT INTO t SELECT generate_series(1, 6);
	CREATE MATERIALIZED VIEW needs_key AS SELECT id, note, random() FROM t GROUP BY id));
is(on_all('SELECT count(*) FROM calls'), '1 1 1', 'the query of a view runs once');
same_rows('needs_key', 'CREATE');
run($n1, 'SET ROLE kim; BEGIN; REFRESH MATERIALIZED VIEW v; DELETE FROM t; COMMIT');
is(on_all('SELECT count(*) FROM v'), '6 6 6', 'a view has the rows of its refresh');
run($n2, 'INSERT INTO t SELECT generate_series(1, 3000); REFRESH MATERIALIZED VIEW CONCURRENTLY v; DELETE FROM t WHERE id > 3');
same_rows('v', 'CONCURRENTLY, with many rows');
is(on_all('SELECT id FROM v WHERE id = 2900'), '2900 2900 2900', 'its index has them');
run($n3, 'BEGIN; SAVEPOINT s; REFRESH MATERIALIZED VIEW v; ROLLBACK TO s; INSERT INTO t VALUES (4); COMMIT');
is(on_all('SELECT count(*) FROM v'), '3000 3000 3000', 'a refresh that is rolled back');
run($n3, 'REFRESH MATERIALIZED VIEW v WITH NO DATA');
is(on_all('TABLE v'), '55000 55000 55000', 'WITH NO DATA');

my $early = $c->session($n2);
$early->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$c->ddl('REFRESH MATERIALIZED VIEW v');
is($early->query('SET enable_seqscan = off; SELECT count(*), (SELECT id FROM v WHERE id = 2) FROM v'), '4|2', 'a snapshot sees the rows of a view that is filled later');
$c->ddl('REFRESH MATERIALIZED VIEW v');
is($early->query('SELECT count(*) FROM v; COMMIT'), '4', 'its reader outlasts a refresh on another member');
$early->query('BEGIN; SELECT count(*) FROM v');
my $waiting = start($n2, 'REFRESH MATERIALIZED VIEW v');
$c->wait_until('it waits for the reader', sub { run($n2, q(SELECT count(*) FROM pg_locks WHERE relation = 'v'::regclass AND NOT granted)) });
is($c->state_of_error($early, 'REFRESH MATERIALIZED VIEW v; COMMIT') . finish($waiting), '', 'a reader refreshes a view while another refresh waits for it');
$early->quit;

my $first = $c->session($n1);
$first->query('BEGIN; REFRESH MATERIALIZED VIEW v');
my $second = start($n2, 'REFRESH MATERIALIZED VIEW v');
is($c->state_of_error($first, 'COMMIT') . finish($second), '', 'two members refresh a view at once');
same_rows('v', 'afterwards');

$first->query('BEGIN; REFRESH MATERIALIZED VIEW v');
run($n2, q(ALTER TYPE mood RENAME VALUE 'glad' TO 'happy'));
$c->settle;
is($c->state_of_error($first, 'COMMIT'), '40001', 'a refresh conflicts with a change of the types that it stores');
$first->quit;

my $differing = 'SELECT table_name, node_name FROM quorum.verify() WHERE same IS NOT TRUE';
my $health = q(SELECT count(*) FROM quorum.health WHERE hint ~ 'REFRESH MATERIALIZED VIEW');
$c->settle;
is(run($n1, $differing), '', 'verify() finds equal views');
$c->only_on($n3, 'REFRESH MATERIALIZED VIEW v');
is(run($n1, $differing), 'public.v|n3', 'and one that differs');
is(run($n1, $health), '1', 'health says what to do');
is(($c->try_sql($n1, q(SELECT node_name, same, row_count FROM quorum.verify('v'))))[1], "n1|t|4\nn2|t|4\nn3|f|4", 'verify() of one view');
run($n2, 'REFRESH MATERIALIZED VIEW v');
is(run($n1, $differing) . run($n1, $health), '0', 'REFRESH repairs it');

$c->leave_behind($n3, sub { run($n1, 'REFRESH MATERIALIZED VIEW v; REFRESH MATERIALIZED VIEW emptied WITH NO DATA; DELETE FROM t') });
$c->restart($n3);
same_rows([qw(v needs_key)], 'after a catch-up');

# Neither the index nor the domain is evaluated for a copy, also if caches are invalidated in the middle of it.
$c->ddl(q(CREATE DOMAIN low AS int; CREATE TABLE odd AS SELECT '{9}'::low[] AS a, 1 AS n;
	CREATE FUNCTION fickle() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'; CREATE INDEX ON odd ((n + fickle()));
	ALTER DOMAIN low ADD CHECK (VALUE < 5) NOT VALID; CREATE OR REPLACE FUNCTION fickle() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1 / 0; END'));
my $n4 = $c->add_node;
$n4->start;
$c->hold_at($_, 'discard-caches') for $c->nodes;
run($n4, 'CREATE EXTENSION pg_quorum');
$c->join_node($n4, $n1);
$c->release_at($_, 'discard-caches') for $c->nodes;
$c->ddl('DROP FUNCTION fickle CASCADE');
same_rows('odd', 'a join under invalidations');
same_rows([qw(v needs_key)], 'after a join');
is(on_all('TABLE emptied'), '55000 55000 55000 55000', 'a view without data stays so');
run($n4, 'INSERT INTO t VALUES (1); REFRESH MATERIALIZED VIEW v');
same_rows('v', 'the new member refreshes it');
run($n1, q(SELECT quorum.remove_member('n4')));
$n4->stop;
$c->remove_node($n4);

# --- SET LOGGED ---

my $count = 'SELECT count(*) FROM u';
$c->ddl('CREATE UNLOGGED TABLE u (id int)');
run($c->node($_), "INSERT INTO u SELECT $_ * generate_series(1, 100)") for 1 .. 3;
$c->fails_with($n1, "SET quorum.apply_ahead_size = $_->[0]; ALTER TABLE u SET LOGGED", '55000', qr/would destroy/,
	"SET LOGGED is refused while others have rows, $_->[1]") for [ 'DEFAULT', 'by default' ], [ -1, 'without applying ahead' ];
is(on_all('SELECT max(id) FROM u'), '100 200 300', 'they keep them');
run($n2, 'TRUNCATE u');
run($n3, 'UPDATE u SET id = id / 3');
run($n1, 'ALTER TABLE u SET LOGGED');
is(on_all($count), '100 100 100', 'it is accepted if they have none, or the same');
run($n1, 'ALTER TABLE u SET UNLOGGED; DELETE FROM u WHERE id > 50; ALTER TABLE u ALTER id TYPE bigint; ALTER TABLE u SET LOGGED');
is(on_all($count), '50 50 50', 'or only those that SET UNLOGGED has left');
$c->ddl('ALTER TABLE u SET UNLOGGED');
run($n2, 'INSERT INTO u VALUES (0)');
$c->fails_with($n1, 'ALTER TABLE u ALTER id TYPE int; ALTER TABLE u SET LOGGED', '55000', qr/would destroy/, 'but no row besides them');
my $reader = $c->session($n2);
$reader->query('BEGIN; TABLE u');
$c->fails_with($n1, 'ALTER TABLE u SET LOGGED', '55P03', qr/"n2"/, 'a member that cannot lock the table to look at its rows objects');
$reader->quit;

$c->ddl('CREATE TABLE moved AS SELECT 1 AS id; ALTER TABLE moved SET UNLOGGED; ALTER TABLE moved ALTER id TYPE bigint');
is(($c->try_sql($n2, 'INSERT INTO moved VALUES (2); ALTER TABLE moved SET LOGGED'))[0] . on_all('SELECT count(*) FROM moved'), '2 2 2',
	'SET UNLOGGED and SET LOGGED on different members');
run($n1, 'BEGIN; ALTER TABLE moved SET UNLOGGED; INSERT INTO moved VALUES (3); COMMIT');
$c->fails_with($n2, 'ALTER TABLE moved SET LOGGED', '55000', qr/would destroy/, 'but not if the first has added rows');

for my $size ('DEFAULT', -1)
{
	$c->ddl('DROP TABLE moved; CREATE UNLOGGED TABLE moved ()');
	$c->hold_at($n1, 'tried');
	my $session = $c->session($n1);
	$session->query_until(qr/sent/, "\\echo sent\nSET quorum.apply_ahead_size = $size; ALTER TABLE moved SET LOGGED;\n");
	$c->wait_held_at($n1, 'tried');
	run($n2, 'INSERT INTO moved DEFAULT VALUES');
	$c->release_at($n1, 'tried');
	is(finish($session), '55000', "nor after a row that follows the trial, with apply_ahead_size = $size");
	$c->only_on($n2, 'TRUNCATE moved');
}

# --- copies of a temporary table ---

$c->ddl(q(CREATE TABLE parent (p int CHECK (p > 0));
	CREATE TEMP TABLE model (id int GENERATED ALWAYS AS IDENTITY (START 5 INCREMENT 2) PRIMARY KEY, n bigint GENERATED BY DEFAULT AS IDENTITY CHECK (n > 0));
	CREATE STATISTICS pg_temp.pairs ON id, n FROM model; COMMENT ON COLUMN model.n IS 'a'; COMMENT ON INDEX model_pkey IS 'b';
	COMMENT ON CONSTRAINT model_n_check ON model IS 'c'; COMMENT ON STATISTICS pg_temp.pairs IS 'd';
	CREATE TABLE like_a (LIKE model INCLUDING ALL, t int REFERENCES t, s serial) INHERITS (parent)));
is(($c->try_sql($n1, 'CREATE TEMP TABLE model (id int PRIMARY KEY); CREATE TABLE like_b (LIKE model INCLUDING ALL) PARTITION BY HASH (id)'))[2], '', 'a partitioned copy');
$c->settle;
my @dumps = map { (PostgreSQL::Test::Utils::run_command([ 'pg_dump', '-s', '-d', $_->connstr($db) ]))[0] =~ s/^\\.*//gmr } $n1, $n2;
is_deeply((map { [ grep { /like_/ } split /\n\n/ ] } reverse @dumps), 'LIKE a temporary table gives all members the same definition');
is(($c->try_sql($n2, 'INSERT INTO like_a DEFAULT VALUES RETURNING id'))[1], '5', 'with its identity');
$c->ddl('DROP TABLE like_a');

# --- objects that are newer than the snapshot ---

for my $level ('REPEATABLE READ', 'SERIALIZABLE')
{
	my $old = $c->session($n1);

	$old->query("BEGIN ISOLATION LEVEL $level; SELECT 1");
	$c->ddl('CREATE MATERIALIZED VIEW newer AS SELECT random(); CREATE UNLOGGED TABLE loaded AS SELECT 1; CREATE TABLE gone ()');
	is($c->error_of($old, 'REFRESH MATERIALIZED VIEW newer; ALTER TABLE loaded SET LOGGED; DROP TABLE gone; COMMIT'), '', "$level uses the current catalog");
	same_rows([qw(newer loaded)], 'all get its rows');
	is(on_all(q(SELECT count(relid) FROM quorum.replicated_table WHERE table_name = 'gone')), '0 0 0', 'and forget the table that it drops');
	$old->quit;
	$c->ddl('DROP MATERIALIZED VIEW newer; DROP TABLE loaded');
}

# --- a member that lags ---

for (
	[ 'DROP TABLE u', 'CREATE TABLE IF NOT EXISTS u (id int)', $count, '0' ],
	[ 'ALTER TABLE u DROP id', 'ALTER TABLE u ADD IF NOT EXISTS id int', 'SELECT count(id) FROM u', '0' ],
	[ 'CREATE TABLE w ()', 'DROP TABLE IF EXISTS w', 'TABLE w', '42P01' ],
	[ 'CREATE TABLE w ()', 'ALTER TABLE w ADD id int', 'SELECT count(id) FROM w', '0' ],
	[ 'CREATE TABLE x AS SELECT 1', 'TRUNCATE x', 'SELECT count(*) FROM x', '0' ],
	[ 'CREATE ROLE lee', 'DROP ROLE IF EXISTS lee', q(SELECT 'lee'::regrole), '42704' ])
{
	my ($missed, $statement, $query, $answer) = @$_;

	$c->hold_at($n2, 'apply-row');
	run($n1, 'INSERT INTO calls VALUES (2)');
	$c->wait_held_at($n2, 'apply-row');
	run($n1, "SET quorum.apply_ahead_size = -1; $missed");
	my $session = start($n2, $statement);
	$c->release_at($n2, 'apply-row');
	is(finish($session) . on_all($query), "$answer $answer $answer", "$statement decides on the current catalog");
}

# --- a member that has stopped, or is alone ---

my $temporary = 'DROP TABLE IF EXISTS mine; CREATE TEMP TABLE mine (id int); CREATE INDEX ON mine (id); DROP TABLE mine';
$c->only_on($n3, 'CREATE VIEW taken AS SELECT');
$n3->stop;
$c->wait_for_leader;
run($n1, 'CREATE TABLE taken (id int)');
$c->restart($n3);
$c->wait_until('n3 stops', sub { $c->ask($n3, 'SELECT detail FROM quorum.status') =~ /already exists/ });
$c->fails_with($n3, $_, '25006', undef, "on a stopped member: $_")
  for 'CREATE TABLE more ()', 'CREATE TABLE IF NOT EXISTS t ()', 'CREATE ROLE more', 'ALTER TABLE t ADD more int', 'TRUNCATE t',
  'REFRESH MATERIALIZED VIEW v';
is(($c->try_sql($n3, $temporary))[0], '', 'temporary tables work there');
$c->only_on($n3, 'DROP VIEW taken');
is(on_all('SELECT count(id) FROM taken'), '0 0 0', 'and so does its repair');

$_->stop for $n2, $n3;
$c->poll_no_quorum($n1);
$c->fails_with($n1, 'CREATE TABLE IF NOT EXISTS t ()', '55000', qr/no quorum/, 'without a majority the catalog is not known to be current');
is(($c->try_sql($n1, $temporary))[0], '', 'but temporary tables work');

done_testing();
