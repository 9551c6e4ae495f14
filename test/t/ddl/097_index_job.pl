# A migration goes on while another member has still to create or drop its indexes, or to
# fill its materialized views. That member ends up with what the origin has.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($origin, $other) = $c->nodes;

my $create = 'CREATE INDEX CONCURRENTLY # ON t (v)';
my $create_f = 'CREATE INDEX CONCURRENTLY # ON t (f(v))';
my $drop = 'DROP INDEX CONCURRENTLY #';
my $function = 'CREATE FUNCTION f(int) RETURNS int IMMUTABLE RETURN $1';
my $parent = 'CREATE TABLE p (id int PRIMARY KEY, v int) PARTITION BY RANGE (id)';
my $attach = 'ALTER TABLE p ATTACH PARTITION t DEFAULT';
my $view = 'CREATE MATERIALIZED VIEW m AS SELECT 1';

# Schema (with a table t), set-up, migration. # is a name of the case's own.
my @cases = (
	[ waits => '', $create ],
	[ drop_table => '', "$create; DROP TABLE t; CREATE TABLE t (v int); CREATE INDEX # ON t (v DESC)" ],
	[ drop_column => '', "$create; ALTER TABLE t DROP v; CREATE INDEX # ON t (id)" ],
	[ replace_column => '', "$create; ALTER TABLE t DROP v, ADD v int" ],
	[ replace_function => $function, "$create_f; DROP FUNCTION f CASCADE; $function" ],
	[ rename_column => 'ALTER TABLE t ADD x int', "$create INCLUDE (x); ALTER TABLE t RENAME x TO y" ],
	[ other_column => 'ALTER TABLE t ADD w int', "$create; ALTER TABLE t DROP w" ],
	[ other_schema => 'CREATE INDEX # ON waits.t (id)', "$create; DROP INDEX waits.#" ],
	[ copy_created => '', "$create; CREATE TABLE u (LIKE t INCLUDING ALL)" ],
	[ copy_dropped => 'CREATE INDEX # ON t (v)', "$drop; CREATE TABLE u (LIKE t INCLUDING ALL)" ],
	[ attach => "$parent; CREATE INDEX ON p (v)", "$create; $attach" ],
	[ index_parent => "$parent; $attach", "$create; CREATE INDEX ON p (v)" ],
	[ free_function => "$function; CREATE INDEX # ON t (f(v))", "$drop; DROP FUNCTION f" ],
	[ free_column => 'CREATE INDEX # ON t ((v + 1))', "$drop; ALTER TABLE t ALTER v TYPE text" ],
	[ rename_label => "CREATE TYPE e AS ENUM ('old'); ALTER TABLE t ADD w e",
		"$create WHERE w = 'old'; ALTER TYPE e RENAME VALUE 'old' TO 'new'" ],
	[ move_table => 'CREATE TABLE waits.moved (v int); CREATE INDEX # ON waits.moved (v)',
		'DROP INDEX CONCURRENTLY waits.#; ALTER TABLE waits.moved SET SCHEMA move_table' ],
	[ shadowed => 'CREATE INDEX # ON waits.t (id); CREATE INDEX # ON t (v)',
		"$drop; SET search_path = shadowed, waits; DROP INDEX #" ],
	[ shadowing => 'CREATE INDEX # ON waits.t (id)', "$create; SET search_path = shadowing, waits; DROP INDEX #" ],
	[ rename_view => '', "BEGIN; $view; ALTER MATERIALIZED VIEW m RENAME TO n; ALTER MATERIALIZED VIEW n RENAME TO o; COMMIT" ],
	[ replace_view => '', "BEGIN; $view; DROP MATERIALIZED VIEW m; $view WITH NO DATA; COMMIT" ]);

sub in_schema
{
	my ($schema, $sql) = @_;

	return "SET search_path = $schema; " . $sql =~ s/#/${schema}_index/gr;
}

sub accepted
{
	my ($node, $schema, $sql) = @_;
	my ($state, undef, $error) = $c->try_sql($node, in_schema($schema, $sql));

	is($state, '', "$schema: accepted on " . $node->name) or diag($error);
	$c->settle;
}

sub set_up
{
	$origin->safe_psql($db, join ';', map { in_schema($_->[0], "SET client_min_messages = warning;
		DROP SCHEMA IF EXISTS $_->[0] CASCADE; CREATE SCHEMA $_->[0]; CREATE TABLE t (id int PRIMARY KEY, v int); $_->[1]") } @_);
	$c->settle;
}

sub wait_for_jobs
{
	$c->wait_until('all jobs are done', sub { !grep { $c->ask($_, 'SELECT count(*) FROM quorum.index_job') ne '0' } $c->nodes });
}

sub compare
{
	wait_for_jobs();
	for my $schema (map { $_->[0] } @_)
	{
		my $relations = "SELECT relname, relispopulated, relispartition, indisvalid, pg_get_indexdef(oid)
			FROM pg_class LEFT JOIN pg_index ON indexrelid = oid WHERE relnamespace = '$schema'::regnamespace ORDER BY 1";

		is($other->safe_psql($db, $relations), $origin->safe_psql($db, $relations), "$schema: equal");
	}
}

# The steps run on the origin and on the other member in turn, while its index worker waits for a lock.
sub alternate
{
	my ($schema, @steps) = @_;
	my $holder = $c->session($other);

	$holder->query('BEGIN; LOCK quorum.index_job IN SHARE UPDATE EXCLUSIVE MODE');
	accepted($_ % 2 ? $other : $origin, $schema, $steps[$_]) for 0 .. $#steps;
	$holder->quit;
}

$c->found;

# --- the migration goes on at its origin ---

set_up(@cases);
# no index is completed while this snapshot exists
my $old = $c->session($other);
$old->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
accepted($origin, @$_[ 0, 2 ]) for @cases;
is($other->safe_psql($db, q(SELECT count(*) FROM quorum.index_job WHERE schema_name IN ('waits', 'other_column'))),
	'2', 'indexes that no statement needed are left to the index worker');
$old->quit;
compare(@cases);

# --- it goes on at the member that has the job ---

# The session that holds up the index worker would be waited for like a report.
$_->safe_psql($db, 'ALTER SYSTEM SET quorum.max_apply_delay = 0; SELECT pg_reload_conf()') for $c->nodes;
set_up(@cases);
alternate($_->[0], split /;/, $_->[2] =~ s/^BEGIN;|COMMIT$//gr, 2) for @cases;
compare(@cases);

# --- rows that an index cannot take, from a member that does not have it ---

my $text = 'ALTER TABLE t ALTER v TYPE text';
my $long = q(INSERT INTO t SELECT 1, string_agg(md5(g::text), '') FROM generate_series(1, 200) g);
my $rewrite = 'ALTER TABLE t ALTER id TYPE bigint';
my @unfit = (
	[ too_long => $text, $create, $long, 'ALTER INDEX # RENAME TO renamed' ],
	[ brin => $text, 'CREATE INDEX CONCURRENTLY # ON t USING brin (v)',
		"BEGIN; INSERT INTO t VALUES (2, 'x'); " . $long =~ s/200/2000/r . "; INSERT INTO t VALUES (3, 'y'); COMMIT", 'DROP INDEX #' ],
	[ not_dropped => "$text; CREATE INDEX # ON t (v)", "$drop; $long" ],
	[ rewritten => $text, $create, $long, "ALTER INDEX # RENAME TO renamed; DELETE FROM t; $rewrite" ],
	[ failed_build => "$text; $long", '', $rewrite ]);

set_up(@unfit);
$c->fails_with($origin, in_schema(failed_build => $create), '54000', undef, 'an invalid index on one member');
alternate($_->[0], @$_[ 2 .. $#$_ ]) for @unfit;
compare(@unfit);
for my $node ($c->nodes)
{
	# An index that becomes valid is built again on the members where it is not.
	accepted($node, too_long => 'DELETE FROM t; REINDEX INDEX renamed');
	wait_for_jobs();
}
is($_->safe_psql($db, 'SELECT count(*) FROM pg_index WHERE NOT indisvalid'), '0', 'REINDEX repairs it') for $c->nodes;

# --- a merge rejects such rows, so all members have the indexes of an asynchronous table at once ---

my $async = q(SELECT quorum.add_table('t', asynchronous => true));
my $exists = q(SELECT '#'::regclass);
my @merged = (
	[ async_before => $async, $create, $exists ],
	[ async_after => '', "$create; $async", $exists ],
	[ async_there => '', $create, "$async; $exists" ]);

set_up(@merged);
alternate($_->[0], @$_[ 2, 3 ]) for @merged;
compare(@merged);

# --- the job commits with the last transaction of its statement ---

my @own = ([ own_created => '', $create ], [ own_dropped => 'CREATE INDEX # ON t (v)', $drop ]);

set_up(@own);
my $applier = $origin->safe_psql($db, q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
kill 'STOP', $applier;
is(($c->try_sql($origin, in_schema($_->[0], "$_->[2]; CREATE TABLE u (LIKE t INCLUDING ALL)")))[0], '',
	"$_->[0]: the next statement does not need the apply worker") for @own;
kill 'CONT', $applier;
compare(@own);

push @own, [ own_refreshed => "$view WITH NO DATA", 'REFRESH MATERIALIZED VIEW m' ];
set_up(@own);
$c->fails_with($origin, in_schema($_->[0], "SET quorum.debug_fail_decided = on; $_->[2]"),
	'08007', undef,
	"$_->[0]: the local commit fails") for @own;
$c->settle;
compare(@own);

# --- options of the statement ---

set_up([ options => 'CREATE MATERIALIZED VIEW m AS TABLE t; CREATE UNIQUE INDEX # ON m (id)' ]);
$_->safe_psql($db, q(SET allow_in_place_tablespaces = on; CREATE TABLESPACE everywhere LOCATION '')) for $c->nodes;
accepted($origin, options => q(SET allow_in_place_tablespaces = on; CREATE TABLESPACE here LOCATION '';
	CREATE INDEX CONCURRENTLY a ON t (v) TABLESPACE everywhere; CREATE INDEX CONCURRENTLY b ON t (v) TABLESPACE here));
wait_for_jobs();
is($other->safe_psql($db, q(SELECT indexname, tablespace FROM pg_indexes WHERE indexname IN ('a', 'b') ORDER BY 1)),
	"a|everywhere\nb|", 'the tablespace, where it exists');

my $reader = $c->session($other);
$reader->query('BEGIN; TABLE options.m');
accepted($origin, options => 'INSERT INTO t VALUES (1); REFRESH MATERIALIZED VIEW CONCURRENTLY m');
wait_for_jobs();
is($reader->query('SELECT count(*) FROM options.m'), '1', 'refreshed beside a reader');
$reader->quit;
alternate(options => 'INSERT INTO t VALUES (2); REFRESH MATERIALIZED VIEW CONCURRENTLY m; DROP INDEX #');
wait_for_jobs();
is($other->safe_psql($db, 'SELECT count(*) FROM options.m'), '2', 'and without the index that this needs');

done_testing();
