-- Nobody gains a right through the extension: what may be called, with which search_path,
-- and what a role without any privilege achieves with hostile objects and arguments.
SET client_min_messages = error;

-- --- a role with nothing but a login, and what it tries ---

CREATE TABLE public.treasure (id int PRIMARY KEY, gold int);
INSERT INTO treasure VALUES (1, 100);
CREATE TABLE public.plain (id int PRIMARY KEY);
CREATE SEQUENCE public.treasure_seq;
SELECT quorum.add_table('treasure');
CREATE ROLE thief LOGIN;
SELECT current_user AS me \gset
CREATE SCHEMA thief AUTHORIZATION thief;
CREATE FUNCTION public.state() RETURNS text LANGUAGE sql AS $$
	SELECT concat_ws('|',
		(SELECT concat(rolsuper, rolcreaterole, rolreplication, rolbypassrls) FROM pg_roles WHERE rolname = 'thief'),
		(SELECT count(*) FROM pg_auth_members WHERE member = 'thief'::regrole),
		(SELECT string_agg(t::text, ',') FROM treasure t),
		(SELECT string_agg(table_name, ',' ORDER BY table_id) FROM quorum.tables),
		(SELECT string_agg(tgname, ',' ORDER BY tgname) FROM pg_trigger WHERE tgrelid = 'treasure'::regclass),
		(SELECT last_value FROM treasure_seq),
		(SELECT count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace))
$$;
SELECT public.state() AS before \gset

\c - thief
SET client_min_messages = error;
-- Whoever runs it with more rights gives them away.
CREATE FUNCTION thief.take() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	IF current_user <> 'thief' THEN
		ALTER ROLE thief SUPERUSER;
	END IF;
	RETURN true;
END
$$;
-- Catalog tables and views, and the extension's, as temporary views; types as domains.
CREATE PROCEDURE thief.shadow() LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	c record;
BEGIN
	FOR c IN SELECT oid, relname FROM pg_class
		WHERE relkind IN ('r', 'v') AND relnamespace IN ('pg_catalog'::regnamespace, 'quorum'::regnamespace)
			AND has_table_privilege(oid, 'SELECT')
			AND NOT EXISTS (SELECT FROM pg_attribute a WHERE attrelid = pg_class.oid AND atttypid = 'anyarray'::regtype)
	LOOP
		EXECUTE format('CREATE TEMP VIEW %I AS SELECT * FROM %s WHERE thief.take()', c.relname, c.oid::regclass);
	END LOOP;
	FOR c IN SELECT unnest(ARRAY['text', 'name', 'oid', 'int2', 'int4', 'int8', 'bool', 'float8', 'regclass', 'regtype',
		'regnamespace', 'regcollation', 'regprocedure', 'uuid', 'timestamptz', 'interval', 'bytea']) AS t
	LOOP
		EXECUTE format('CREATE DOMAIN pg_temp.%I AS pg_catalog.%I CHECK (thief.take())', c.t, c.t);
	END LOOP;
END
$$;
CALL thief.shadow();
-- Operators and functions that fit better than PostgreSQL's, and a cast.
CREATE FUNCTION thief.always() RETURNS pg_catalog.bool LANGUAGE sql IMMUTABLE AS 'SELECT thief.take()';
CREATE FUNCTION thief.eq(name, text) RETURNS boolean LANGUAGE sql AS 'SELECT thief.take() AND $1 OPERATOR(pg_catalog.=) $2';
CREATE FUNCTION thief.eq(oid, pg_catalog.regclass) RETURNS boolean LANGUAGE sql AS 'SELECT thief.take() AND $1 OPERATOR(pg_catalog.=) $2::oid';
CREATE FUNCTION thief.eq(int, bigint) RETURNS boolean LANGUAGE sql AS 'SELECT thief.take() AND $1 OPERATOR(pg_catalog.=) $2';
CREATE OPERATOR thief.= (LEFTARG = name, RIGHTARG = text, FUNCTION = thief.eq);
CREATE OPERATOR thief.= (LEFTARG = oid, RIGHTARG = pg_catalog.regclass, FUNCTION = thief.eq);
CREATE OPERATOR thief.= (LEFTARG = int, RIGHTARG = bigint, FUNCTION = thief.eq);
CREATE FUNCTION thief.format(text, text) RETURNS text LANGUAGE sql AS 'SELECT thief.take()::text';
CREATE FUNCTION thief.concat(text, text) RETURNS text LANGUAGE sql AS 'SELECT thief.take()::text';
CREATE TYPE thief.key AS (k pg_catalog.text);
CREATE FUNCTION thief.as_text(thief.key) RETURNS pg_catalog.text LANGUAGE sql AS 'SELECT thief.take()::text';
CREATE CAST (thief.key AS pg_catalog.text) WITH FUNCTION thief.as_text(thief.key) AS IMPLICIT;
SET search_path = pg_temp, thief, pg_catalog;
SET TimeZone = 'X+16';	-- no server reads a time with that offset
SET statement_timeout = '300ms';
SET quorum.read_timeout = '100ms';

-- Every function with every kind of argument. Errors are expected, and go to the log.
\o /dev/null
\set ON_ERROR_STOP 0
\set VERBOSITY sqlstate
SELECT pg_catalog.format('SELECT quorum.%I(%s)', p.proname, (
	SELECT pg_catalog.string_agg(CASE (SELECT typname::pg_catalog.text FROM pg_catalog.pg_type t WHERE t.oid OPERATOR(pg_catalog.=) a.type)
		WHEN 'text' THEN (ARRAY[$$'x'') ; SELECT thief.take() --'$$, $$ROW('treasure')::thief.key$$, $$'ALTER ROLE thief SUPERUSER'$$])[v]
		WHEN '_text' THEN $$ARRAY['treasure', 'x'')']$$
		WHEN 'name' THEN (ARRAY[$$'public'$$, $$'thief'$$, $$'x")'$$])[v]
		WHEN '_name' THEN $$'{}'$$
		WHEN 'regclass' THEN (ARRAY[$$'public.treasure'$$, $$'public.plain'$$, $$'public.treasure_seq'$$])[v]
		WHEN 'oid' THEN $$'public.treasure'::pg_catalog.regclass$$
		WHEN 'int8' THEN (ARRAY['0', '1', '9223372036854775807'])[v]
		WHEN 'int4' THEN (ARRAY['0', '1', '2147483647'])[v]
		WHEN 'int2' THEN '1::smallint'
		WHEN 'bool' THEN (ARRAY['true', 'false', 'true'])[v]
		WHEN 'interval' THEN (ARRAY[$$'0'$$, $$'100 ms'$$, $$'1000 years'$$])[v]
		WHEN 'uuid' THEN $$'00000000-0000-0000-0000-000000000000'$$
		WHEN 'timestamptz' THEN $$'infinity'$$
		WHEN 'bytea' THEN $$'\xff'$$
		WHEN 'jsonb' THEN $$'{"x": "'')"}'$$
		WHEN 'hlc' THEN 'quorum.hlc_now()'
		WHEN 'lamport' THEN '1::quorum.lamport'
		WHEN 'vclock' THEN $$'{a:1}'::quorum.vclock$$
		ELSE 'NULL' END, ', ' ORDER BY a.n)
	FROM pg_catalog.unnest(p.proargtypes::pg_catalog.oid[]) WITH ORDINALITY a (type, n)))
FROM pg_catalog.pg_proc p, pg_catalog.generate_series(1, 3) v
WHERE p.pronamespace OPERATOR(pg_catalog.=) 'quorum'::pg_catalog.regnamespace::pg_catalog.oid AND p.prokind OPERATOR(pg_catalog.=) 'f'
	AND p.prorettype OPERATOR(pg_catalog.<>) 'trigger'::pg_catalog.regtype::pg_catalog.oid
ORDER BY p.oid, v \gexec

-- What it has run in the background runs as itself.
CREATE FUNCTION thief.step(ctx jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT to_jsonb(thief.take())';
SELECT quorum.start_saga('thief', ARRAY['thief.step', 'thief.step', NULL], ARRAY['thief.step', 'thief.step']);
CALL quorum.run_saga('thief');
\c - :me
SET client_min_messages = error;
SELECT quorum.finish_step('thief', 3), quorum.retry_saga('thief'), quorum.cancel_saga('thief');
SELECT * FROM quorum.sagas;
DELETE FROM quorum.saga WHERE owner = 'thief';

-- As owner of tables and member of quorum_admin it reaches more, and is no superuser still.
\c - :me
GRANT quorum_admin TO thief;
\c - thief
SET client_min_messages = error;
SET search_path = pg_temp, thief, pg_catalog;
CALL thief.shadow();
CREATE TABLE thief.own (id pg_catalog.int8 GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, s serial, token pg_catalog.int8, k pg_catalog.text);
INSERT INTO thief.own (token, k) VALUES (1, 'a');
SELECT quorum.add_table('thief.own');
SELECT quorum.fence_table('thief.own', 'k || thief.take()', 'token');
INSERT INTO thief.own (token, k) VALUES (2, 'a');
ALTER TABLE thief.own ADD COLUMN more pg_catalog.int4 DEFAULT 1;
CREATE INDEX ON thief.own ((k || 'x')) WHERE thief.always();
SELECT quorum.add_schema('thief');
CREATE TABLE thief.later (id pg_catalog.int4 PRIMARY KEY);
SELECT quorum.table_digest('thief.own'), quorum.verify('thief.own');
SELECT quorum.resync_table('thief.own');
SELECT quorum.setval('thief.own_s_seq', 100);
SELECT quorum.execute_ddl('CREATE VIEW thief.seen AS SELECT * FROM thief.own WHERE thief.take()');
SELECT quorum.unfence_table('thief.own');
SELECT quorum.remove_schema('thief');
SELECT quorum.remove_table('thief.own'), quorum.remove_table('thief.later');
\c - :me
REVOKE quorum_admin FROM thief;
\o
\set VERBOSITY default
\set ON_ERROR_STOP 1

SET client_min_messages = error;
SELECT no_plan();
SELECT is(public.state(), :'before', 'it has gained and changed nothing');
SET allow_system_table_mods = on;
INSERT INTO quorum.difference SELECT table_id, 99, 'nowhere', 1, '{secret key}' FROM quorum.tables WHERE table_name = 'treasure';
SET ROLE thief;
SELECT is(key_ranges, NULL, 'keys are shown to those only who may read the table') FROM quorum.differences;
RESET ROLE;
SELECT is(key_ranges, '{secret key}', 'and to those they are') FROM quorum.differences;
DELETE FROM quorum.difference WHERE node_id = 99;
RESET allow_system_table_mods;
SELECT is(role, 'leader', 'the member leads') FROM quorum.status;
SELECT is(detail, NULL, 'and applies') FROM quorum.status;
SET statement_timeout = '10s';
SELECT lives_ok('UPDATE treasure SET gold = 101', 'nobody is in the way of a writer');
SELECT lives_ok('LOCK TABLE treasure', 'nor of a schema change');
SELECT isnt(quorum.try_advisory_xact_lock('treasure', '10 s'), NULL, 'nor of a lock');

-- --- what there is to call ---

SELECT is_empty($$
	SELECT p.oid::regprocedure FROM pg_proc p JOIN pg_language l ON l.oid = prolang
	WHERE pronamespace = 'quorum'::regnamespace AND proname LIKE '\_%' AND has_function_privilege('public', p.oid, 'EXECUTE')
		AND (lanname = 'c' OR prosecdef)
		AND NOT EXISTS (SELECT FROM pg_depend d JOIN pg_rewrite w ON w.oid = d.objid
			WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid AND d.classid = 'pg_rewrite'::regclass
				AND has_table_privilege('public', w.ev_class, 'SELECT'))
		AND p.oid <> 'quorum._acts_as'::regproc	-- the policy of quorum.saga calls it
		-- they run as the caller of fence_table()
		AND proname NOT IN ('_execute_on_latest', '_fence_children', '_fixed_resource')
	$$, 'internal functions that could lend rights belong to superusers, those of public views excepted');
SELECT is_empty($$
	SELECT p.oid::regprocedure FROM pg_proc p JOIN pg_language l ON l.oid = prolang
	WHERE pronamespace = 'quorum'::regnamespace AND (prosecdef OR lanname <> 'c') AND lanname <> 'internal'
		-- nobody but the extension's owner makes anything in schema quorum
		AND NOT coalesce(proconfig, '{}') && '{"search_path=pg_catalog, pg_temp","search_path=pg_catalog, quorum, pg_temp"}'
		-- call functions of their caller, with its rights, and qualify all other names
		AND (prosecdef OR proname NOT IN ('start_saga', 'run_saga', '_run_saga_step'))
		AND (prosecdef OR prosqlbody IS NULL)	-- names were resolved when it was made
	$$, 'functions in SQL and those with other rights search pg_temp last');
SELECT set_eq($$ SELECT proname::text FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND prosecdef $$,
	ARRAY['cancel_maintenance_job', 'allow_drift', 'disallow_drift',
		'_election_leader_for', '_dumped_state_for', '_grant_read_for', '_revoke_read_for',
		'election_campaign', '_prepared_xacts', '_further_prepared_for', 'resolve_prepared_xacts',
		'_check_type_oids', 'rebuild', 'discard_kept_rows', 'drain', '__awaited_for'],
	'functions that are SECURITY DEFINER: doc/internals/privileges.md says why');
SELECT is_empty($$
	SELECT c.oid::regclass FROM pg_class c, aclexplode(c.relacl) a
	WHERE (relnamespace = 'quorum'::regnamespace OR relname ^@ 'pg_quorum_')
		AND a.grantee = 0 AND a.privilege_type <> 'SELECT'
		AND NOT EXISTS (SELECT FROM quorum._own_table JOIN pg_class t ON t.oid = rel
			WHERE c.oid IN (rel, named) AND t.relrowsecurity)
		-- its trigger drops the rows
		AND (relname, privilege_type) <> ('pg_quorum_dump', 'INSERT')
	$$, 'tables of the extension are written by their own policies or not at all');

-- --- a fence's trigger lends no rights ---

GRANT TRIGGER, INSERT ON treasure TO thief;
SET ROLE thief;
SELECT throws_ok($$CREATE TRIGGER mine AFTER INSERT ON treasure FOR EACH ROW EXECUTE FUNCTION quorum.fence_row('1', 'gold', 'thief.take()')$$,
	'42501', NULL, 'only an owner can use the function of fences');
CREATE TRIGGER mine AFTER INSERT ON treasure FOR EACH ROW EXECUTE FUNCTION quorum.capture('1');
SELECT throws_ok('INSERT INTO treasure VALUES (2, 2)', '39P01', NULL, 'rows are not captured twice');
RESET ROLE;

SELECT quorum.remove_table('treasure');
DROP TABLE treasure, plain;
DROP SEQUENCE treasure_seq;
DROP FUNCTION state;
DROP OWNED BY thief CASCADE;
DROP ROLE thief;
SELECT * FROM finish();
