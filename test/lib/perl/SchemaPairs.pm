# SchemaPairs - pairs of statements on related objects, most of which PostgreSQL runs side by side.
#
#	my ($objects, $first, $second) = @$_ for SchemaPairs::shuffled();	# draws from rand()
#
# Each pair needs a new schema, whose name replaces #. Each statement is valid by itself.
package SchemaPairs;

use strict;
use warnings;

use List::Util qw(shuffle);

# The objects; statements that use them; statements that change them.
my @SUBJECTS = (
	[ 'CREATE TABLE t (id serial PRIMARY KEY, a int, b int); CREATE INDEX i ON t (a); CREATE STATISTICS st ON a, b FROM t',
		[ 'CREATE TABLE n (LIKE t INCLUDING ALL)', "COMMENT ON INDEX i IS 'x'", 'GRANT SELECT ON t_id_seq TO PUBLIC',
			'GRANT SELECT ON ALL SEQUENCES IN SCHEMA # TO PUBLIC', 'CREATE STATISTICS IF NOT EXISTS st2 ON id, a FROM t' ],
		[ 'ALTER INDEX i RENAME TO j', "COMMENT ON STATISTICS st IS 'y'", 'ALTER SEQUENCE t_id_seq RENAME TO q', 'DROP SEQUENCE t_id_seq CASCADE',
			'ALTER TABLE t OWNER TO pg_monitor', 'CREATE STATISTICS st3 ON id, b FROM t' ] ],
	[ 'CREATE TABLE p (a int) PARTITION BY LIST (a); CREATE TABLE p1 PARTITION OF p DEFAULT; CREATE INDEX i ON p1 (a); CREATE TABLE x (a int)',
		[ 'CREATE INDEX ON p (a)', 'INSERT INTO p VALUES (1)', 'CREATE TABLE n (LIKE p1 INCLUDING ALL)', 'GRANT SELECT (a) ON p1, x TO PUBLIC' ],
		[ 'CREATE INDEX j ON p (a)', 'ALTER TABLE p ATTACH PARTITION x FOR VALUES IN (2)', 'ALTER TABLE p RENAME a TO b', 'ALTER TABLE p DETACH PARTITION p1' ] ],
	[ "CREATE TYPE e AS ENUM ('a'); CREATE DOMAIN d AS e; CREATE DOMAIN dd AS d; CREATE TABLE t (id int); INSERT INTO t VALUES (1)",
		[ "ALTER TABLE t ADD a dd; UPDATE t SET a = 'a'", 'ALTER TABLE t ADD a d', "CREATE MATERIALIZED VIEW v AS SELECT '{a}'::e[]", 'CREATE DOMAIN n AS d',
			"ALTER TYPE e ADD VALUE 'b' BEFORE 'a'" ],
		[ "ALTER TYPE e RENAME VALUE 'a' TO 'z'", "ALTER DOMAIN d SET DEFAULT 'a'", "ALTER DOMAIN d ADD CHECK (VALUE <> 'a')", 'ALTER DOMAIN d SET NOT NULL' ] ],
	[ "CREATE TYPE c AS (a int); CREATE FUNCTION f() RETURNS c LANGUAGE sql AS 'SELECT NULL::#.c'",
		[ 'CREATE TABLE n OF c', 'CREATE VIEW v AS SELECT * FROM f()', 'CREATE VIEW v AS SELECT (f()).*', 'CREATE TABLE n AS SELECT f()' ],
		[ 'ALTER TYPE c ADD ATTRIBUTE b int CASCADE', 'ALTER TYPE c RENAME ATTRIBUTE a TO b CASCADE', 'ALTER TYPE c ALTER ATTRIBUTE a TYPE text CASCADE' ] ],
	[ "CREATE TYPE e AS ENUM ('a'); CREATE FUNCTION f(varchar, varchar) RETURNS int RETURN 1; CREATE FUNCTION g(e) RETURNS text RETURN 'g'",
		[ "CREATE VIEW v AS SELECT 'a'::varchar || 'b'::varchar AS x", "CREATE VIEW v AS SELECT 'a'::e::text; CREATE TABLE t (); INSERT INTO t SELECT;"
			  . "ALTER TABLE t ADD a varchar DEFAULT 'a'::e::text", 'GRANT ALL ON FUNCTION f TO pg_monitor' ],
		[ 'CREATE OPERATOR || (LEFTARG = varchar, RIGHTARG = varchar, FUNCTION = f)', 'CREATE CAST (e AS text) WITH FUNCTION g',
			'CREATE FUNCTION f() RETURNS int RETURN 2' ] ],
	[ 'CREATE TABLE t (a int); CREATE TABLE u (a int); CREATE PUBLICATION #p FOR TABLE t',
		[ 'ALTER PUBLICATION #p SET TABLE t (a)', 'ALTER PUBLICATION #p DROP TABLE t' ],
		[ 'ALTER PUBLICATION #p ADD TABLE u', 'ALTER PUBLICATION #p SET TABLE t, u' ] ],
	[ 'CREATE TEXT SEARCH CONFIGURATION c (COPY = simple); CREATE COLLATION o FROM "C"',
		[ 'CREATE TEXT SEARCH CONFIGURATION n (COPY = c)', 'CREATE COLLATION n FROM o' ],
		[ 'ALTER TEXT SEARCH CONFIGURATION c DROP MAPPING FOR word', 'DROP COLLATION o; CREATE COLLATION o FROM "POSIX"' ] ],
	[ 'CREATE ROLE #a; CREATE ROLE #b; CREATE VIEW v AS SELECT 1 a; CREATE VIEW w AS SELECT 1; GRANT SELECT ON v TO #a;'
		  . 'ALTER DEFAULT PRIVILEGES FOR ROLE #a IN SCHEMA # GRANT SELECT ON TABLES TO PUBLIC',
		[ 'GRANT SELECT ON ALL TABLES IN SCHEMA # TO #b', 'DROP OWNED BY #a', 'ALTER DEFAULT PRIVILEGES FOR ROLE #a, #b IN SCHEMA # REVOKE ALL ON TABLES FROM PUBLIC' ],
		[ 'GRANT SELECT ON w TO #a', 'ALTER VIEW w OWNER TO #a', 'ALTER DEFAULT PRIVILEGES FOR ROLE #b IN SCHEMA # GRANT SELECT ON TABLES TO PUBLIC' ] ]);

sub shuffled
{
	my @pairs;

	for (@SUBJECTS)
	{
		my ($objects, $uses, $changes) = @$_;

		for my $use (@$uses)
		{
			push @pairs, [ $objects, $use, $_ ], [ $objects, $_, $use ] for @$changes;
		}
	}
	return shuffle(@pairs);
}

1;
