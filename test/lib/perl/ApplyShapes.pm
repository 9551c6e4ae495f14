# ApplyShapes - tables and transactions that are hard to apply, for the test that counts
# the work (t/apply/221_applying_costs_no_more_than_writing.pl) and the benchmark that measures it
# (bench/shapes.pl).
#
# Each shape has a name, a size for the benchmark, and the SQL for a size: `schema` makes and
# fills table t, `work` is a script for psql. With `backlog` the followers get it all at once.
package ApplyShapes;

use strict;
use warnings;

sub numbers { return "generate_series(1, $_[0]) g"; }

# A permutation of 1 .. n, for any n that 7919 does not divide.
sub scattered { return map { $_ * 7919 % $_[1] + 1 } 1 .. $_[0]; }

sub keyless
{
	my ($n, @indexes) = @_;

	return join ';', 'CREATE TABLE t (flag int, part int, id int, name text, v int)',
	  "INSERT INTO t SELECT 1, g % 10, g, 'Name ' || g, 0 FROM " . numbers($n), map { "CREATE INDEX ON t $_" } @indexes;
}

sub keyed
{
	return "CREATE TABLE t (id int PRIMARY KEY, v int, filler text); INSERT INTO t SELECT g, 0, repeat('x', 60) FROM " . numbers($_[0]);
}

sub partitioned
{
	my ($n) = @_;

	return join ';', 'CREATE TABLE t (part int, id int, v int, PRIMARY KEY (part, id)) PARTITION BY LIST (part)',
	  map { "CREATE TABLE t$_ PARTITION OF t FOR VALUES IN ($_)" } 0 .. $n - 1;
}

# The origin goes straight to each row, in an order that is not the table's.
my $BY_CTID = q(DO $$ DECLARE at tid; BEGIN FOR at IN SELECT ctid FROM t ORDER BY hashint4(id) LOOP
	DELETE FROM t WHERE ctid = at; END LOOP; END $$);
my $BY_ANY_CTID = $BY_CTID =~ s/hashint4\(id\)/hashtid(ctid)/r;
my $SHUFFLED = q(SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_material = off;
	UPDATE t SET v = 1 FROM (SELECT ctid AS at FROM t ORDER BY hashint4(id) OFFSET 0) o WHERE t.ctid = o.at);

sub one_by_one
{
	my ($format, $count, $rows) = @_;

	return join ";\n", map { sprintf $format, $_ } scattered($count, $rows);
}

our @SHAPES = (
	{ name => 'no key, no index: DELETE', size => 50_000, schema => sub { keyless($_[0]) }, work => sub { 'DELETE FROM t' } },
	{ name => 'no key, no index: DELETE in random order', size => 20_000, schema => sub { keyless($_[0]) }, work => sub { $BY_CTID } },
	{ name => 'no key, index with one value: DELETE', size => 50_000,
		schema => sub { keyless($_[0], '(flag)') }, work => sub { 'DELETE FROM t' } },
	{ name => 'no key, index with one value: UPDATE in random order', size => 20_000,
		schema => sub { keyless($_[0], '(flag)') }, work => sub { $SHUFFLED } },
	{ name => 'no key, index with ten values: UPDATE of one', size => 200_000,
		schema => sub { keyless($_[0], '(part)') }, work => sub { 'UPDATE t SET v = 1 WHERE part = 3' } },
	{ name => 'no key, a poor and a good index: single rows', size => 50_000,
		schema => sub { keyless($_[0], '(flag, part)', '(id)') }, work => sub { one_by_one('UPDATE t SET v = 1 WHERE id = %d', $_[0] / 200, $_[0]) } },
	{ name => 'no key, hash index: single rows', size => 50_000,
		schema => sub { keyless($_[0], 'USING hash (id)') }, work => sub { one_by_one('DELETE FROM t WHERE id = %d', $_[0] / 200, $_[0]) } },
	{ name => 'no key, partial index on an expression: single rows', size => 50_000,
		schema => sub { keyless($_[0], '(lower(name)) WHERE v = 0') },
		work => sub { one_by_one(q(DELETE FROM t WHERE lower(name) = 'name %d' AND v = 0), $_[0] / 200, $_[0]) } },
	{ name => 'no key, GIN index: single rows', size => 25_000,
		schema => sub { keyless($_[0], 'USING gin ((ARRAY[id]))') }, work => sub { one_by_one('DELETE FROM t WHERE ARRAY[id] @> ARRAY[%d]', $_[0] / 100, $_[0]) } },
	{ name => 'no key, equal rows under a unique index: DELETE', size => 50_000,
		schema => sub { 'CREATE TABLE t (u int UNIQUE); INSERT INTO t SELECT NULL FROM ' . numbers($_[0]) }, work => sub { 'DELETE FROM t' } },
	{ name => 'no key: values shift in random order', size => 20_000,
		schema => sub { 'CREATE TABLE t AS SELECT g AS id FROM ' . numbers($_[0]) }, work => sub { $SHUFFLED =~ s/v = 1/id = id + 1/r } },
	{ name => 'no key: rows are doubled, and deleted in random order', size => 20_000,
		schema => sub { keyless($_[0]) }, work => sub { "BEGIN; INSERT INTO t TABLE t; $BY_ANY_CTID; COMMIT" } },
	{ name => 'no key: equal rows are added singly, and deleted in random order', size => 20_000,
		schema => sub { 'CREATE TABLE t (id int)' }, work => sub { 'BEGIN;' . "INSERT INTO t VALUES (1);\n" x $_[0] . "$BY_ANY_CTID; COMMIT" } },
	{ name => 'no key, a composite value: DELETE in random order', size => 10_000,
		schema => sub { 'DROP TYPE IF EXISTS pair; CREATE TYPE pair AS (x int, y text); CREATE TABLE t AS SELECT (g, g)::pair FROM ' . numbers($_[0]) },
		work => sub { $BY_ANY_CTID } },
	{ name => 'no key: DELETE after a rewrite', size => 20_000,
		schema => sub { keyless($_[0]) }, work => sub { 'BEGIN; ALTER TABLE t ALTER v TYPE bigint; DELETE FROM t; COMMIT' } },
	{ name => 'text key: DELETE of every other row', size => 50_000,
		schema => sub { 'CREATE TABLE t (id text PRIMARY KEY, v int); INSERT INTO t SELECT md5(g::text), g FROM ' . numbers($_[0]) },
		work => sub { 'DELETE FROM t WHERE v % 2 = 0' } },
	{ name => 'backlog: the same 100 rows', size => 20_000, backlog => 1,
		schema => sub { keyed(100) }, work => sub { "UPDATE t SET v = v + 1;\n" x ($_[0] / 100) } },
	{ name => 'backlog: the same row', size => 500, backlog => 1,
		schema => sub { keyed(1) }, work => sub { "UPDATE t SET v = v + 1;\n" x $_[0] } },
	{ name => 'backlog: the same 100 rows, no key', size => 20_000, backlog => 1,
		schema => sub { keyless(100) }, work => sub { "UPDATE t SET v = v + 1;\n" x ($_[0] / 100) } },
	{ name => '500 columns: UPDATE', size => 2000,
		schema => sub { 'CREATE TABLE t (id int PRIMARY KEY' . join('', map { ", c$_ int DEFAULT $_" } 1 .. 499) . '); INSERT INTO t SELECT g FROM ' . numbers($_[0]) },
		work => sub { 'UPDATE t SET c1 = 0' } },
	{ name => 'compressed values: INSERT of copies', size => 300,
		schema => sub {
			"CREATE TABLE t (id int PRIMARY KEY, body text); INSERT INTO t SELECT g, (SELECT string_agg('word ' || i * i % 997, ' ') "
			  . 'FROM generate_series(1, 3000) i) FROM ' . numbers($_[0]);
		},
		work => sub { 'INSERT INTO t SELECT -id, body FROM t' } },
	{ name => '20 indexes: UPDATE', size => 3000,
		schema => sub { join ';', keyed($_[0]), map { "CREATE INDEX ON t ((id * $_ % 1000), v)" } 1 .. 19 }, work => sub { 'UPDATE t SET v = 1' } },
	{ name => 'a partition for 500 rows: INSERT in turn', size => 50_000,
		schema => sub { partitioned($_[0] / 500) }, work => sub { 'INSERT INTO t SELECT g % ' . $_[0] / 500 . ', g, 0 FROM ' . numbers($_[0]) } },
	{ name => 'a partition for 500 rows: backlog of single rows', size => 50_000, backlog => 1,
		schema => sub { partitioned($_[0] / 500) },
		work => sub { my $n = shift; join ";\n", map { sprintf 'INSERT INTO t VALUES (%d, %d, 0)', $_ % ($n / 500), $_ } 1 .. $n / 100 } });

1;
