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

$c->found;
$origin->safe_psql($db, 'SELECT quorum.add_database()');
$origin->safe_psql($db, in_schema($_->[0], "CREATE SCHEMA $_->[0]; CREATE TABLE t (id int PRIMARY KEY, v int); $_->[1]"))
  for @cases;
$c->settle;

# no index is completed while this snapshot exists
my $old = $c->session($other);
$old->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
for (@cases)
{
	my ($state, undef, $error) = $c->try_sql($origin, in_schema($_->[0], $_->[2]));

	is($state, '', "$_->[0]: accepted") or diag($error);
}
$c->settle;
is($other->safe_psql($db, q(SELECT count(*) FROM quorum.index_job WHERE schema_name IN ('waits', 'other_column'))),
	'2', 'indexes that no statement needed are left to the index worker');
$old->quit;

$c->wait_until('all jobs are done', sub { $c->ask($other, 'SELECT count(*) FROM quorum.index_job') eq '0' });
for my $schema (map { $_->[0] } @cases)
{
	my $relations = "SELECT relname, relispopulated, relispartition, indisvalid, pg_get_indexdef(oid)
		FROM pg_class LEFT JOIN pg_index ON indexrelid = oid WHERE relnamespace = '$schema'::regnamespace ORDER BY 1";

	is($other->safe_psql($db, $relations), $origin->safe_psql($db, $relations), "$schema: equal");
}

done_testing();
