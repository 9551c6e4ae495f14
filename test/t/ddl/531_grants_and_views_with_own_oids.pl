# Statements that meet each member's own OIDs: GRANT and REVOKE with a choice of grantors, and
# materialized views that name objects which other members lack. Also statements that the other
# members cannot run as they were written, or in the order in which they began.
#
# Set-up: replicate_ddl = off, for objects of one member.
use strict;
use warnings;

use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 1)->found;
my $n1 = $c->node(1);

sub run { return $_[0]->safe_psql($db, $_[1]); }
sub on_all { $c->settle; return join ' ', map { my @r = $c->try_sql($_, $_[0]); $r[0] || $r[1] } $c->nodes; }

sub join_another
{
	my $node = $c->add_node;

	$node->start;
	run($node, 'CREATE EXTENSION pg_quorum');
	$c->join_node($node, $n1);
	return $node;
}

# A server that joins creates the roles in the order of their names, so it would prefer abe to zoe.
# Neither of them may use the schema.
my @objects = ('TABLE s.t', 'SEQUENCE s.q', 'FUNCTION s.f(s.mood)', 'TYPE s.mood', 'SCHEMA open', "DATABASE $db", 'LANGUAGE sql',
	'FOREIGN DATA WRAPPER w', 'FOREIGN SERVER far', 'PARAMETER log_statement');
run($n1, q(CREATE ROLE zoe; CREATE ROLE abe; CREATE ROLE "Kim's"; CREATE ROLE lee; CREATE ROLE issuer IN ROLE zoe, abe;
	CREATE ROLE top; CREATE ROLE middle IN ROLE top; CREATE ROLE bottom IN ROLE middle;
	CREATE SCHEMA s; CREATE SCHEMA open; GRANT USAGE ON SCHEMA s TO issuer, bottom;
	CREATE TABLE s.t (a int, b text); CREATE TABLE s.columns (a int, b int); CREATE SEQUENCE s.q; CREATE TYPE s.mood AS ENUM ();
	CREATE FUNCTION s.f(s.mood) RETURNS int RETURN 1; CREATE FOREIGN DATA WRAPPER w; CREATE SERVER far FOREIGN DATA WRAPPER w;
	GRANT SELECT (a) ON s.columns TO zoe, abe WITH GRANT OPTION; GRANT SELECT (b) ON s.columns TO abe WITH GRANT OPTION;
	GRANT SELECT ON s.t TO top, middle WITH GRANT OPTION));
my $n2 = join_another();
run($n1, join '', map { "GRANT ALL ON $_ TO zoe, abe WITH GRANT OPTION;" } @objects);
is(on_all(q(SELECT 'zoe'::regrole < 'abe'::regrole)), 't f', 'the members have the groups in different orders');

# --- grantors ---

my $acls = join ' UNION ALL ', map { "SELECT unnest($_" } 'relacl) FROM pg_class', 'attacl) FROM pg_attribute', 'proacl) FROM pg_proc',
  'typacl) FROM pg_type', 'nspacl) FROM pg_namespace', 'datacl) FROM pg_database', 'lanacl) FROM pg_language',
  'fdwacl) FROM pg_foreign_data_wrapper', 'srvacl) FROM pg_foreign_server', 'paracl) FROM pg_parameter_acl';

sub grantors_of
{
	return on_all("SELECT string_agg(grantor || ':' || n, ',' ORDER BY grantor) FROM (SELECT split_part(item::text, '/', 2) AS grantor,
		count(*) AS n FROM ($acls) a (item) WHERE item::text ~ '^\"?$_[0].*=' GROUP BY 1) g");
}

for my $writers ('all', 'one')
{
	my $as_issuer = sub { is(($c->try_sql($n1, "SET ROLE issuer; $_[0]"))[0], '', "$writers: $_[1]") };

	if ($writers eq 'one')
	{
		run($n1, q(SELECT quorum.set_writers('one')));
		run($c->writer, q(SELECT quorum.move_writer('n1'))) if $c->writer != $n1;
	}

	is(($c->try_sql($n1, 'SET ROLE bottom; GRANT SELECT ON s.t TO lee'))[0], '', "$writers: GRANT through a chain of groups");
	is(grantors_of('lee'), 'middle:1 middle:1', "$writers: the nearest one is the grantor");
	run($n1, 'SET ROLE bottom; REVOKE SELECT ON s.t FROM lee');

	$as_issuer->(join('', map { qq(GRANT ALL ON $_ TO "Kim's" WITH GRANT OPTION;) } @objects), 'GRANT on each kind of object');
	is(grantors_of('Kim'), 'zoe:10 zoe:10', "$writers: all members record the origin's grantor");
	$c->schemas_equal("$writers: and the same privileges");
	is(on_all(q(SELECT count(*) FROM pg_shdepend WHERE refobjid = '"Kim''s"'::regrole)), '10 10', "$writers: with their dependencies");

	run($n1, q(GRANT bottom TO "Kim's"; SET ROLE "Kim's"; GRANT SELECT ON s.t TO lee; RESET ROLE; REVOKE bottom FROM "Kim's"));
	$as_issuer->(q(REVOKE GRANT OPTION FOR SELECT ON s.t FROM "Kim's" CASCADE), 'REVOKE of a grant option');
	is(on_all(q(SELECT has_table_privilege('lee', 's.t', 'SELECT'), has_table_privilege('Kim''s', 's.t', 'SELECT'))), 'f|t f|t',
		"$writers: it cascades on all members");
	$as_issuer->(join('', map { qq(REVOKE ALL ON $_ FROM "Kim's";) } @objects), 'REVOKE on each kind of object');
	is(grantors_of('Kim'), ' ', "$writers: nothing is left");

	$as_issuer->('GRANT SELECT (a, b) ON s.columns TO lee; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA s TO lee, PUBLIC', 'columns, and ON ALL');
	is(grantors_of('lee'), 'abe:1,zoe:2 abe:1,zoe:2', "$writers: each column has its own grantor");
	$as_issuer->('REVOKE SELECT (a, b) ON s.columns FROM lee; REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA s FROM lee, PUBLIC', 'the reverse');
	is(on_all(q(SELECT count(*) FROM pg_shdepend WHERE refobjid = 'lee'::regrole)), '0 0', "$writers: no dependency is left");
	$c->schemas_equal("$writers: the schemas are equal");
}

# --- temporary and permanent objects in one DROP ---

run($n1, q(CREATE TYPE twin AS ENUM (); CREATE TYPE "Gone" AS ENUM (); CREATE FUNCTION gone(s.mood[], OUT int) RETURN 1;
	CREATE FUNCTION gone() RETURNS int RETURN 1; CREATE AGGREGATE counted(*) (sfunc = int8inc, stype = bigint, initcond = 0)));
is(($c->try_sql($n1, q(CREATE TYPE pg_temp.twin AS ENUM (); CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1;
	CREATE AGGREGATE pg_temp.a(*) (sfunc = int8inc, stype = bigint, initcond = 0); DROP AGGREGATE pg_temp.a(*), counted(*);
	DROP TYPE twin, "Gone"; DROP FUNCTION IF EXISTS pg_temp.f, gone(s.mood[]), gone(missing))))[0], '', 'DROP of both kinds');
is(on_all(q(SELECT to_regtype('twin'), to_regtype('"Gone"'), to_regproc('gone'), to_regproc('counted'))), 'twin||gone| twin||gone|',
	'all members drop the permanent ones, and keep one that a temporary type has hidden');

# --- objects that are created in the middle of another statement ---

run($n1, q(CREATE FUNCTION runs(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 1; END';
	CREATE FUNCTION nested() RETURNS int RETURN runs(current_setting('nested.sql'));
	CREATE TABLE half AS SELECT 1 AS v; CREATE FUNCTION halves() RETURNS SETOF half LANGUAGE sql AS 'TABLE half'));
sub midway { return ($c->try_sql($n1, "SET nested.sql = '$_[0]'; ALTER TABLE half ADD $_[1] int DEFAULT abs(nested())"))[0]; }
is(midway('CREATE VIEW apart AS TABLE s.t; CREATE SEQUENCE ticket; CREATE TYPE pair AS (a int); CREATE FUNCTION two() RETURNS int RETURN 2', 'w'),
	'', 'a default creates objects that have nothing to do with its table');
is(midway('CREATE VIEW whole AS SELECT * FROM halves()', 'x'), '0A000', 'but no view that would have other columns elsewhere');
is(midway('CREATE FUNCTION abs(int) RETURNS int RETURN 2', 'x'), '', 'a function whose name the statement uses is harmless here');
$c->settle;
$c->schemas_equal('the members have the same objects');

# --- materialized views ---

for my $writers ('one', 'all')
{
	my $view = "tables_$writers";

	run($n1, q(SELECT quorum.set_writers('all'))) if $writers eq 'all';
	$c->only_on($n1, "CREATE SCHEMA $view; CREATE UNLOGGED TABLE $view.t (a text); CREATE ROLE $view; GRANT ALL ON $view.t TO $view;
		CREATE FUNCTION $view.f() RETURNS int RETURN 1");
	is(($c->try_sql($n1, "CREATE TEMP TABLE mine (a text);
		CREATE MATERIALIZED VIEW $view AS SELECT relid::regclass AS rel, relname, random() FROM pg_stat_all_tables;
		CREATE UNIQUE INDEX ON $view (rel); REFRESH MATERIALIZED VIEW CONCURRENTLY $view; REFRESH MATERIALIZED VIEW $view"))[0], '',
		"$writers: a view of all tables");
	is(($c->try_sql($n1, "CREATE MATERIALIZED VIEW kinds_$writers AS SELECT relnamespace::regnamespace, reltype::regtype, relacl,
		ARRAY[oid::regclass, 's.t'] AS rels, to_regrole('$view'), to_regproc('$view.f'), to_regprocedure('$view.f()')
		FROM pg_class WHERE oid = to_regclass('$view.t')"))[0], '', "$writers: a view with other kinds of names");
}

run($n1, 'CREATE DOMAIN callable AS regproc; CREATE FUNCTION s.f() RETURNS int RETURN 1');
is(($c->try_sql($n1, q(CREATE MATERIALIZED VIEW calls AS SELECT oid::regproc AS p, oid::regproc::callable AS d, oid::regprocedure::text AS name
		FROM pg_proc WHERE proname IN ('abs', 'f') UNION ALL SELECT aggfnoid, aggfinalfn, aggfnoid::regprocedure::text FROM pg_aggregate;
	CREATE MATERIALIZED VIEW operators AS SELECT oid::regoper AS o, oid::regoperator::text AS name FROM pg_operator)))[0], '',
	'views of overloaded functions and operators');

my $in_use = run($n1, 'SELECT array_agg(oid) FROM pg_class');
my $only_on_n2 = run($n2, "SELECT max(oid) FROM pg_class WHERE oid <> ALL ('$in_use')");
run($n1, "CREATE MATERIALIZED VIEW dropped AS SELECT ${only_on_n2}::oid::regclass AS rel");
is(on_all(q(SELECT rel::text ~ '^[0-9]+$' FROM dropped)), 't t', 'the number of a missing object names nothing on another member either');

# --- a join ---

run($n1, 'CREATE TABLE named (rel regclass)');
like(($c->try_sql($n1, q(INSERT INTO named VALUES ('tables_one.t'))))[0], qr/^(3F000|42P01)$/, 'a table still takes no name that a member lacks');

join_another();
for my $writers ('all', 'one')
{
	my $rows = run($n1, "SELECT count(DISTINCT rel), sum(random::numeric) FROM tables_$writers");

	is(on_all("SELECT count(DISTINCT rel), sum(random::numeric) FROM tables_$writers"), "$rows $rows $rows",
		"$writers: all members have the rows, also one that has joined");
	is(on_all("SELECT count(*) FROM tables_$writers, pg_class c WHERE c.oid = 's.t'::regclass AND rel IN (c.oid, reltoastrelid)"), '2 2 2',
		"$writers: they name each member's own table and TOAST table");
	is(($c->try_sql($n2, "SELECT rels[1]::text ~ '^[0-9]+\$', rels[2] FROM kinds_$writers"))[1], 't|s.t',
		"$writers: a missing object appears as a number");
}
is(on_all(q(SELECT count(*) FILTER (WHERE p::regprocedure::text <> name OR d::text ~ '^[0-9]') FROM calls WHERE name !~ '^tables_')), '0 0 0',
	'each member has the function that was meant, also in a domain');
is(on_all('SELECT count(*) FROM operators WHERE o::regoperator::text <> name'), '0 0 0', 'and the operator');
is(run($n1, q(SELECT count(*) FILTER (WHERE same), count(*) FROM quorum.verify() WHERE table_name ~ '((tables|kinds)_(all|one)|calls|operators)$')), '18|18',
	'verify() finds the views equal');

for ([ q('abs(int)'::regprocedure::regproc), q('now'::regproc) ], [ q('s.t'::regclass), q('named'::regclass) ])
{
	is(run($n1, "BEGIN; CREATE MATERIALIZED VIEW one AS SELECT $_->[0];
		CREATE MATERIALIZED VIEW other AS SELECT $_->[1]; SELECT quorum.table_digest('one') = quorum.table_digest('other'); ROLLBACK"),
		'f', "the digest of a view tells $_->[0] from $_->[1]");
}

done_testing();
