# RandomQueries - statements whose answer depends on how they are executed: subqueries over partial and
# covering indexes, cursors, volatile functions that see the statement's own changes, and rows
# whose evaluation fails. Two servers with the same rows and plans give the same answers.
#
#	RandomQueries::schema();		# draws from rand(): call srand before
#	$RandomQueries::ROWS;			# fills the tables again
#	RandomQueries::planner();		# SET statements
#	RandomQueries::transaction();	# a list of statements
package RandomQueries;

use strict;
use warnings;

use RandomSql;

BEGIN { *pick = \&RandomSql::pick; *chance = \&RandomSql::chance; *int_to = \&RandomSql::int_to; }

our @TABLES = qw(orders parted);

# More rows than one request locks.
our $ROWS = <<'SQL';
TRUNCATE orders, parted;
INSERT INTO orders SELECT g, g % 7, g * 5 % 13, CASE WHEN g % 3 = 0 THEN 'done' ELSE 'open' END FROM generate_series(1, 80) g;
INSERT INTO parted SELECT * FROM orders WHERE id <= 30;
SQL

my $OBJECTS = <<'SQL';
CREATE TABLE orders (id int PRIMARY KEY, c int, amount int CHECK (amount < 100), state text) WITH (autovacuum_enabled = off);
CREATE TABLE parted (LIKE orders INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (15) WITH (autovacuum_enabled = off);
CREATE TABLE parted_high PARTITION OF parted DEFAULT WITH (autovacuum_enabled = off);
CREATE INDEX ON orders (c) WHERE state = 'open';
CREATE FUNCTION has_twin(int, int) RETURNS boolean LANGUAGE sql AS 'SELECT count(*) > 0 FROM orders WHERE id <> $1 AND c = $2';
CREATE FUNCTION total(int) RETURNS int LANGUAGE sql AS 'SELECT sum(amount) % 13 FROM orders WHERE c = $1';
CREATE FUNCTION said(int) RETURNS int LANGUAGE plpgsql STABLE AS $$ BEGIN RAISE NOTICE '%', $1; RETURN $1; END $$;
CREATE FUNCTION calls() RETURNS int LANGUAGE sql STABLE AS $$ SELECT length(coalesce(current_setting('test.calls', true), '')) $$;
CREATE FUNCTION counted() RETURNS int LANGUAGE sql AS $$ SELECT length(set_config('test.calls', repeat('x', (calls() + 1) % 50), true)) $$;
CREATE FUNCTION watch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM said(-OLD.id), counted(); RETURN coalesce(NEW, OLD); END $$;
CREATE TRIGGER watch BEFORE UPDATE OR DELETE ON parted FOR EACH ROW EXECUTE FUNCTION watch();
SQL

sub create_index
{
	return 'CREATE INDEX ON ' . pick(@TABLES) . ' ' . pick('(c)', '(amount DESC)', '(c, amount)', '((amount + 1))', '(state, id)') .
	  pick('', ' INCLUDE (amount)', ' INCLUDE (id, c, amount, state)') . pick('', " WHERE state = 'open'", ' WHERE amount > 2') . ";\n";
}

sub schema { return join '', $OBJECTS, (map { create_index() } 0 .. 3), $ROWS, "ANALYZE orders, parted;\n"; }

sub planner
{
	return join '', "SET jit = off;\n",
	  map { "SET enable_$_ = off;\n" } (chance(0.6) ? 'seqscan' : ()), grep { chance(0.3) } qw(bitmapscan sort hashjoin nestloop material);
}

# In what follows, t$level is the row, and those of lower levels are in scope.

sub value
{
	my ($level) = @_;
	my ($t, $n) = ("t$level", int_to(12));

	return '(' . query($level + 1, pick('count(*)::int', 'max(amount)', 'amount')) . ')' if $level < 2 && chance(0.15);
	return pick("$t.c", "$t.amount", "$t.amount + 1", "$t.amount * 9", "200 / ($t.id - $n)", "total($t.c)", "said($t.id)", 'counted()', 'calls()');
}

sub condition
{
	my ($level) = @_;
	my ($t, $n) = ("t$level", int_to(6));

	return pick('EXISTS', 'NOT EXISTS', "$t.id IN") . ' (' . limited_query($level + 1, 'id') . ')' if $level < 2 && chance(0.15);
	return pick(("$t.state = 'open'") x 2, "$t.amount > 2", "$t.amount + 1 > $n", "$t.c IN (1, $n)", "($t.c = $n OR $t.id < 9)",
		"has_twin($t.id, $t.c)", (value($level) . " <> $n") x 2);
}

sub where
{
	my ($level) = @_;
	my @outer = $level > 1 && chance(0.8) ? "t$level.c = t" . ($level - 1) . '.c' : ();

	return 'WHERE ' . join ' AND ', @outer, map { condition($level) } 0 .. int_to(1);
}

sub query { my ($level, $what) = @_; return "SELECT $what FROM " . pick(@TABLES) . " t$level " . where($level); }
sub locking { return ' FOR ' . pick('UPDATE', 'NO KEY UPDATE', 'SHARE') . pick('', ' SKIP LOCKED', ' NOWAIT'); }

sub limited_query
{
	return query(@_) . pick('', ' ORDER BY id', ' ORDER BY amount DESC, id') . pick('', ' LIMIT 1', ' LIMIT 3 OFFSET 1') . pick('', locking());
}

sub statement
{
	my ($table, $returning) = (pick(@TABLES), pick('', ' RETURNING t1.id, ' . value(1)));
	my $rows = limited_query(1, 'id, ' . value(1) . ' AS v');

	return pick(
		$rows,
		"SELECT *, counted() FROM ($rows) s" . pick('', ' LIMIT 2'),
		('SELECT (' . query(2, 'count(*)') . ') FROM generate_series(1, 3) t1 (c)') x 2,
		'SELECT * FROM generate_series(1, 3) t1 (c), LATERAL (' . limited_query(2, 'amount') . ') s',
		"UPDATE $table t1 SET amount = " . value(1) . ' ' . where(1) . $returning,
		"DELETE FROM $table t1 " . where(1) . $returning,
		"WITH s AS ($rows) UPDATE $table t1 SET amount = v FROM s WHERE s.id = t1.id$returning",
		"INSERT INTO $table AS t1 (id, c) $rows ON CONFLICT (id) DO " . pick('NOTHING', 'UPDATE SET amount = ' . value(1)),
		"MERGE INTO $table t1 USING ($rows) s ON s.id = t1.id WHEN MATCHED AND v > 5 THEN DELETE WHEN MATCHED THEN UPDATE SET amount = v");
}

sub cursor
{
	my $query = query(1, 'id, ' . value(1));
	my ($table) = $query =~ /FROM (\w+) t1/;
	my ($declare, $move) = @{ pick(
		[ "SCROLL CURSOR FOR $query", 'FETCH BACKWARD 2 FROM cur' ],
		[ "CURSOR FOR $query" . locking(), "DELETE FROM $table WHERE CURRENT OF cur" ]) };

	return "DECLARE cur $declare", map { ('FETCH ' . pick(1, 3, 66) . ' FROM cur', pick($move, statement())) } 0 .. int_to(1);
}

sub transaction
{
	return statement() if chance(0.7);
	return 'BEGIN', (chance(0.5) ? cursor() : (statement(), statement())), 'COMMIT';
}

1;
