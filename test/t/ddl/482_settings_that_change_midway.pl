# The role, a setting or an object changes between the parsing of a statement and its end.
# Then all members get the same result, or the statement is refused.
#
# Set-up: event triggers that run the SET which app.EVENT has, and once the statement of once.EVENT.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2)->found;
my $origin = $c->node(1);
my $FAILS = qr/Member "n2"/;
my $DIFFERS = qr/has another result on another member/;

$c->ddl(q(CREATE ROLE kim; GRANT ALL ON SCHEMA public TO kim; CREATE SCHEMA other; CREATE SCHEMA empty;
	CREATE FUNCTION switch() RETURNS event_trigger LANGUAGE plpgsql AS $$DECLARE once text = current_setting('once.' || tg_event, true); BEGIN
		PERFORM set_config('once.' || tg_event, '', false);
		EXECUTE coalesce(once, '');
		EXECUTE coalesce('SET ' || current_setting('app.' || tg_event, true), ''); END$$));
$c->ddl("CREATE EVENT TRIGGER $_ ON $_ EXECUTE FUNCTION switch()") for qw(ddl_command_start table_rewrite ddl_command_end);
$c->ddl("SET search_path = $_; CREATE TABLE t (id int PRIMARY KEY, a timestamp, b timestamp); CREATE INDEX i ON t (a); GRANT SELECT ON t TO kim;
	CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM t; INSERT INTO t SELECT generate_series(1, 2), '2020-01-01', '2020-01-01'")
  for qw(public other);

sub gives
{
	my ($what, $sql, $query, $wanted) = @_;

	$origin->safe_psql($db, "SET TimeZone = 1; $sql");
	$c->settle;
	is_deeply([ map { $_->safe_psql($db, "SET TimeZone = 0; $query") } $c->nodes ], [ ($wanted) x 2 ], $what);
}

sub refused
{
	my ($what, $set, $sql, $before, $state, $text) = @_;

	$c->fails_with($origin, ($before // '') . "; SET app.ddl_command_start = '$set'; $sql", $state // '0A000', $text // qr/event trigger has changed/, "refused: $what");
}

# --- in the middle, and at the end ---

gives('a rewrite whose trigger sets the time zone', q(SET app.table_rewrite = 'TimeZone = 9'; ALTER TABLE t ALTER a TYPE timestamptz),
	'SELECT DISTINCT a FROM t', '2019-12-31 15:00:00+00');
gives('a rewrite whose new check sets it', q(ALTER TABLE t ALTER b TYPE timestamptz, ADD CHECK (set_config('TimeZone', '9', true) <> '')),
	'SELECT b::time FROM t ORDER BY id', "23:00:00\n15:00:00");
gives('a refresh whose trigger sets the search path afterwards', q(SET app.ddl_command_end = 'search_path = other'; REFRESH MATERIALIZED VIEW counted),
	'TABLE counted', 2);

# --- functions of the statement ---

$c->ddl(q(CREATE TABLE parted (id int) PARTITION BY LIST (id); CREATE TABLE f (id int); INSERT INTO f VALUES (1);
	CREATE DOMAIN d int; CREATE DOMAIN other.d text;
	CREATE FUNCTION p(int) RETURNS bool IMMUTABLE RETURN true; CREATE FUNCTION other.p(int) RETURNS bool IMMUTABLE RETURN false;
	CREATE FUNCTION sets(text, text) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN PERFORM set_config($1, $2, true); RETURN 1; END';
	CREATE FUNCTION scoped() RETURNS int STABLE SECURITY DEFINER SET TimeZone = 9 SET search_path = other RETURN 1; CREATE ROLE boss SUPERUSER));
my $dated = q(CHECK (to_timestamp(id) < '2020-01-01'));
for (
	"ALTER TABLE f ADD a1 int DEFAULT sets('TimeZone', '9'), ADD $dated",
	"ALTER TABLE f ADD a2 int DEFAULT sets('TimeZone', '9'), ADD a3 timestamptz DEFAULT '2020-01-01', ADD a4 int DEFAULT sets('TimeZone', '1')",
	"ALTER TABLE f ADD a5 int DEFAULT sets('search_path', 'other'), ADD a6 d",
	"ALTER TABLE f ADD a7 int DEFAULT sets('search_path', 'other'), ADD EXCLUDE (id WITH =) WHERE (p(id))",
	"ALTER TABLE f ADD a8 int DEFAULT sets('role', 'boss'), OWNER TO CURRENT_USER",
	"CREATE TABLE p1 PARTITION OF parted ($dated) FOR VALUES IN (sets('TimeZone', '9'))",
	"CREATE TABLE p2 PARTITION OF parted (FOREIGN KEY (id) REFERENCES t) FOR VALUES IN (length(set_config('search_path', 'other', true)))")
{
	$c->fails_with($origin, "SET TimeZone = 1; $_", '0A000', $DIFFERS, "refused: $_");
}
gives('a function with SET clauses', "ALTER TABLE f OWNER TO kim; ALTER TABLE f ADD b int DEFAULT scoped() UNIQUE, ADD CONSTRAINT dated $dated",
	q(SELECT b, pg_get_constraintdef(oid) ~ '23:00' FROM f, pg_constraint WHERE conname = 'dated'), '1|t');
gives('the query of a materialized view', q(CREATE MATERIALIZED VIEW zoned AS SELECT sets('TimeZone', '9')), 'TABLE zoned', 1);
gives('a rewrite with a new sequence', q(SET app.table_rewrite = 'TimeZone = 9'; ALTER TABLE f ADD s serial), 'SELECT s FROM f', 1);

# --- cached statements ---

for my $way ([ procedure => '%s' ], [ EXPLAIN => 'FOR line IN EXPLAIN ANALYZE %s LOOP END LOOP' ])
{
	my $create = sprintf $way->[1], q(CREATE MATERIALIZED VIEW cached AS SELECT timestamptz '2020-01-01' AS at);

	$c->ddl("CREATE OR REPLACE PROCEDURE make() LANGUAGE plpgsql AS \$\$DECLARE line text; BEGIN DROP MATERIALIZED VIEW IF EXISTS cached; $create; END\$\$");
	gives("a cached materialized view: $way->[0]", 'CALL make(); SET TimeZone = 9; CALL make()',
		q(SELECT at::time, pg_get_viewdef('cached') ~ '15:00' FROM cached), '15:00:00|t');
}

# --- at the start ---

gives('a query that keeps its meaning', q(SET app.ddl_command_start = 'search_path = empty, public'; CREATE MATERIALIZED VIEW same AS TABLE t),
	'SELECT count(*) FROM empty.same', 2);
gives('a query that is not sent', q(SET app.ddl_command_start = 'TimeZone = 9';
	DO $$DECLARE n int = 1; BEGIN CREATE TABLE dated AS SELECT n, timestamptz '2020-01-01'; END$$), 'TABLE dated', '1|2019-12-31 23:00:00+00');
gives('a table that stays a temporary one', q(CREATE TEMP TABLE t (); SET app.ddl_command_start = 'search_path = other'; ALTER TABLE t ADD u int;
	CREATE TABLE public.copied AS SELECT count(u) FROM t), 'TABLE copied', 0);

refused('a query of another table', 'search_path = other', 'CREATE MATERIALIZED VIEW public.v1 AS SELECT FROM t', '', '0A000', $DIFFERS);
refused('a query of no table', 'search_path = empty', 'CREATE MATERIALIZED VIEW public.v2 AS SELECT FROM t', '', '42P01', $FAILS);
refused('a schema that the role may not use', 'ROLE kim', 'CREATE MATERIALIZED VIEW v3 AS TABLE other.t', '', '42501', $FAILS);
refused('another time', 'TimeZone = 9', q(CREATE MATERIALIZED VIEW v4 AS SELECT timestamptz '2020-01-01'), 'SET TimeZone = 1', '0A000', $DIFFERS);
refused('another string', 'standard_conforming_strings = off', q(CREATE VIEW v5 AS SELECT 'a\tb'), '', '0A000', $DIFFERS);
refused($_, 'search_path = other', $_) for 'CREATE INDEX CONCURRENTLY ON t (b)', 'DROP INDEX CONCURRENTLY i', 'REFRESH MATERIALIZED VIEW counted';
refused('a replicated table for a temporary one', 'search_path = public, pg_temp', 'ALTER TABLE t ADD u int', 'CREATE TEMP TABLE t ()');
refused('a replicated table in a local statement', 'search_path = other', 'ALTER TABLE t ADD u int',
	'SET search_path = empty; SET quorum.replicate_ddl = replicated');

# --- triggers that change the statement's objects ---

$c->ddl('CREATE TABLE audit (v int); INSERT INTO audit VALUES (1), (1); CREATE MATERIALIZED VIEW m AS TABLE audit');
for (
	[ 'CREATE TEMP TABLE t ()', 'DROP TABLE pg_temp.t', 'ALTER TABLE t ADD w1 int' ],
	[ '', 'CREATE TEMP TABLE t ()', 'ALTER TABLE t ADD w2 int' ],
	[ '', 'ALTER TABLE other.t ADD w3 int', 'CREATE MATERIALIZED VIEW v6 AS TABLE other.t WITH NO DATA', $DIFFERS ])
{
	$c->fails_with($origin, "$_->[0]; SET once.ddl_command_start = '$_->[1]'; $_->[2]", '0A000', $_->[3] // qr/event trigger has changed/, "refused: after $_->[1]");
}
gives('a trigger that creates the table', q(SET once.ddl_command_start = 'CREATE TABLE late ()'; ALTER TABLE late ADD v int), 'SELECT count(v) FROM late', 0);
gives('an index that needs the refreshed rows', q(TRUNCATE audit; SET once.ddl_command_end = 'CREATE UNIQUE INDEX u ON m (v)'; REFRESH MATERIALIZED VIEW m),
	q(SELECT to_regclass('u')), 'u');
gives('a view that is renamed after its refresh', q(INSERT INTO audit VALUES (7); SET once.ddl_command_end = 'ALTER MATERIALIZED VIEW m RENAME TO n';
	REFRESH MATERIALIZED VIEW m), 'TABLE n', 7);
gives("a row in the table that is rewritten: $_->[0]", "SET once.table_rewrite = 'INSERT INTO audit VALUES (1)'; ALTER TABLE audit ADD $_->[0]",
	'SELECT count(id), sum(v) FROM audit', $_->[1]) for [ 'id serial', '2|8' ], [ 'twice int GENERATED ALWAYS AS (2 * v) STORED', '3|9' ];

gives('a trigger that makes USING volatile', q(SET once.ddl_command_start = 'CREATE FUNCTION sqrt(int) RETURNS text RETURN current_setting(''quorum.node_name'')';
	ALTER TABLE f ALTER s TYPE text USING sqrt(s)), 'SELECT s FROM f', 'n1');
$c->fails_with($origin, q(SET once.ddl_command_start = 'ALTER TABLE f RENAME TO absent'; ALTER TABLE absent ADD r float DEFAULT random()),
	'0A000', qr/event trigger has changed/, 'refused: a table that gets the name');

# --- changes in the middle ---

$c->ddl(q(CREATE TYPE label AS ENUM ('a', 'b'); CREATE TABLE half AS SELECT 1 AS v;
	CREATE FUNCTION runs(text) RETURNS int SET search_path = other, public LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 1; END';
	CREATE FUNCTION runs_once(text) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN runs($1); END'));

# The other member runs the nested statement first. That is accepted if the result is the same.
sub nested
{
	my ($what, $sql, $wanted) = @_;
	my ($state, undef, $err) = $c->try_sql($origin, $sql);

	return is($state . ($err =~ $FAILS ? '' : " $err"), $wanted, "refused $what") if $wanted;
	is($state, '', "accepted $what") or diag($err);
	$c->settle;
	$c->schemas_equal('with the same schema');
	$c->tables_equal('half', 'and the same rows');
}

for (
	[ 'ALTER DOMAIN d SET DEFAULT 2', 'c1 d', '' ],
	[ q(ALTER TYPE label RENAME VALUE 'a' TO 'z'; ALTER TYPE label RENAME VALUE 'b' TO 'a'), q(c2 label DEFAULT 'a'), '0A000' ],
	[ 'CREATE VIEW whole AS TABLE half', 'c3 int', '0A000' ],
	[ q(CREATE TEMP TABLE nested AS SELECT runs('CREATE VIEW whole AS TABLE half')), 'c4 int', '0A000' ],
	[ 'CREATE TABLE backup (LIKE half INCLUDING DEFAULTS)', 'CHECK (true), ALTER v SET DEFAULT 7', '0A000' ],
	[ 'CREATE TABLE half_c (d serial)', 'c_d serial', '0A000' ],
	[ 'CREATE TABLE half_c (e int CHECK (e > 0))', 'c_e int CHECK (c_e > 0)', '0A000' ],
	[ 'CREATE TABLE child () INHERITS (half)', 'c5 int', '' ],
	[ 'ALTER TABLE audit ADD noted int; DROP TABLE late', 'c6 int', '' ])
{
	nested("in a rewrite: $_->[0]", "SET once.table_rewrite = \$\$$_->[0]\$\$; ALTER TABLE half ADD $_->[1], ALTER v TYPE int USING v + 0", $_->[2]);
}
$c->ddl('DROP TABLE child');
nested("in a query: $_->[0]", "SET search_path = other, public; CREATE MATERIALIZED VIEW v7 AS SELECT runs('$_->[0]'), p(v) FROM half", $_->[1])
  for [ 'ALTER FUNCTION other.p RENAME TO q', '0A000' ], [ 'CREATE TABLE half (v int)', '0A000' ], [ 'CREATE INDEX half ON t (id)', '42809' ];
$c->fails_with($origin, q(CREATE TABLE shape AS SELECT 1 AS v; CREATE MATERIALIZED VIEW shapes AS SELECT shape FROM shape;
	ALTER TABLE shape ADD w int, ADD CHECK (runs('REFRESH MATERIALIZED VIEW shapes') = 1)), '0A000', qr/in the middle of ALTER TABLE/, 'refused: rows of the altered type');
gives('statements on other tables', q(SET once.table_rewrite = 'CREATE TABLE hal (id serial PRIMARY KEY, n text); INSERT INTO hal (n) VALUES (5); CREATE INDEX ON hal (n); GRANT SELECT ON hal TO kim';
	ALTER TABLE half ALTER v TYPE int USING v + 0), 'SET ROLE kim; SELECT n FROM hal', 5);
gives('a stable default that writes its table', q(ALTER TABLE half ADD d1 int DEFAULT runs_once('UPDATE half SET v = 2')), 'SELECT v FROM half', 2);
gives('the same within another statement',
	q(ALTER TABLE half ADD d2 int DEFAULT runs_once('CREATE TEMP TABLE nested AS WITH u AS (UPDATE half SET v = 3) SELECT')), 'SELECT v FROM half', 3);
gives('a volatile one, whose row the rewrite does not see', q(ALTER TABLE half ADD d3 int DEFAULT runs('UPDATE half SET v = 4')), 'SELECT v FROM half', 3);

$c->settle;
$c->schemas_equal('the members have the same schema');

done_testing();
