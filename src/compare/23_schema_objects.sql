-- The objects of the database, each with a digest that is the same on all members (schema_check.c)
--
-- Nothing here may depend on OIDs, numbers of columns, settings or the major version, nor on
-- whether an object was made by its statement or restored from a dump. The bodies are strings, so
-- that pg_upgrade does not bind them to catalog columns that change.

-- What PostgreSQL prints for an object, or NULL if it is being changed. Printing can lock tables;
-- the rollback releases them, since all of them may not fit the lock table.
CREATE FUNCTION quorum._print(what text, id oid, expression pg_node_tree DEFAULT NULL) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	printed text;
BEGIN
	printed := CASE what
		WHEN 'expression' THEN CASE WHEN expression IS NULL THEN '' ELSE pg_get_expr(expression, id, true) END
		WHEN 'constraint' THEN pg_get_constraintdef(id, true)
		WHEN 'function' THEN pg_get_function_sqlbody(id)
		WHEN 'partition key' THEN pg_get_partkeydef(id)
		WHEN 'rule' THEN pg_get_ruledef(id, true)
		WHEN 'statistics' THEN pg_get_statisticsobjdef_columns(id)
		WHEN 'trigger' THEN pg_get_triggerdef(id, true)
		WHEN 'view' THEN pg_get_viewdef(id, true) END;
	RAISE raise_exception;
EXCEPTION WHEN raise_exception OR lock_not_available OR internal_error OR undefined_table OR undefined_column THEN
	RETURN printed;
END
$$;

-- Printed SQL in which no name contains a quote of either kind, as the next two functions assume.
CREATE FUNCTION quorum._without_odd_names(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT CASE WHEN strpos(printed, '"') = 0 THEN printed ELSE (
		SELECT string_agg(CASE WHEN token[1] ~ $re$^".*['"].$re$ THEN '"' || md5(token[1]) || '"' ELSE token[1] END, '' ORDER BY n)
		FROM regexp_matches(printed, $re$'[^']*'|(?:"[^"]*")+|[^'"]+$re$, 'g') WITH ORDINALITY t(token, n)) END;
END;

-- Printed SQL without what a dump and restore change: casts move, and output columns get names.
-- Releases also differ in a few noise words.
CREATE FUNCTION quorum._without_casts(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT regexp_replace(CASE WHEN printed ~ '(UPDATE|INTO|DELETE FROM) '
			THEN regexp_replace(printed, '((?:UPDATE|INTO|DELETE FROM) (?:ONLY )?(?:"[^"]*"|[^ "])+) AS ', '\1 ', 'g') ELSE printed END,
		$re$(?x) ('[^']*') | \sON\s(TRUE|true)\M | \sNO\sINDENT | \sAS\s("[^"]*"|[a-z_][a-z0-9_]*)
		| ::("[^"]*"|[a-z0-9_.])+ (\s(varying|precision|year|month|day|hour|minute|second|to)\M)*
			(\([-0-9,]+\))? (\swith(out)?\stime\szone)? (\[\])* $re$, '\1', 'g');
END;

-- And without what majors print differently: qualifiers, parentheses and layout.
CREATE FUNCTION quorum._without_layout(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT regexp_replace(printed, $re$('[^']*')|("[^"]*"|[a-z_][a-z0-9_]*)\.|[\s()]+$re$, '\1', 'g');
END;

-- Each major has more keywords to quote, and more types that it names without their schema.
CREATE FUNCTION quorum._object_name(classid oid, objid oid) RETURNS text
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT type || ' ' || replace(regexp_replace(identity, '"([a-z_]+)"', '\1', 'g'), 'pg_catalog.', '')
	FROM pg_identify_object(classid, objid, 0);
END;

-- Without grantors, which a dump may change, and without MAINTAIN, which ALL includes from 17 on.
CREATE FUNCTION quorum._privileges(acl aclitem[]) RETURNS text
LANGUAGE sql STABLE STRICT
BEGIN ATOMIC
	SELECT string_agg(DISTINCT concat_ws(' ', CASE grantee WHEN 0 THEN '' ELSE pg_get_userbyid(grantee) END,
		privilege_type, is_grantable) COLLATE "C", ',')
	FROM aclexplode(nullif(acl, '{}')) WHERE privilege_type <> 'MAINTAIN';
END;

CREATE FUNCTION quorum._privilege_changes(was aclitem[], now aclitem[], OUT grantee oid, OUT change text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT grantee, concat_ws(' ', privilege_type, max(side), bool_or(is_grantable))
	FROM (SELECT 'revoked', * FROM aclexplode(nullif(was, '{}')) UNION ALL SELECT 'granted', * FROM aclexplode(nullif(now, '{}'))) p(side)
	WHERE privilege_type <> 'MAINTAIN' GROUP BY grantee, privilege_type HAVING count(DISTINCT side) = 1;
END;

-- Options or settings in any order. Recent minor versions keep pg_attver among a column's options.
CREATE FUNCTION quorum._options(options text[]) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
BEGIN ATOMIC
	SELECT string_agg(o, ',' ORDER BY replace(o, '"', '') COLLATE "C")
	FROM unnest(options) u, replace(u, ', ', ',') o WHERE NOT u ^@ 'pg_attver=';
END;

-- One row for each object that a schema statement can create, and for some that initdb has made.
--
--	as_of	the version of the cluster, which decides what is described
--	rel		the relation that it is, or is a part of
--	facts	its definition as far as the catalogs' columns show it
--	printed	the rest, as PostgreSQL prints it; NULL if that cannot be had now
--	exact	what can be compared only within one major
--
-- It is inlined, so that only the columns which the caller uses are computed. Plain tables,
-- indexes and defaults are described without opening them.
CREATE FUNCTION quorum._catalog_objects(as_of text, OUT classid oid, OUT objid oid, OUT namespace oid, OUT rel oid,
	OUT owner oid, OUT acl aclitem[], OUT facts text, OUT printed text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT tableoid, oid, oid, 0::oid, nspowner, coalesce(nspacl, acldefault('n', nspowner)), '', '', '' FROM pg_namespace
	UNION ALL
	-- A dump can change the order of the columns of an inheritance child.
	SELECT c.tableoid, c.oid, relnamespace, c.oid, relowner, coalesce(relacl, acldefault('r', relowner)),
		concat_ws('|', relkind, relpersistence, relrowsecurity, relforcerowsecurity, relreplident, nullif(reloftype, 0)::regtype,
			quorum._options(reloptions), CASE WHEN relkind IN ('r', 'm') THEN (SELECT amname FROM pg_am WHERE oid = relam) END,
			(SELECT amname FROM pg_am WHERE oid = relam AND relkind = 'p'), n.weak_not_nulls,
			p.parents, CASE relkind WHEN 'f' THEN (SELECT concat(quorum._object_name('pg_foreign_server'::regclass, ftserver),
				quorum._options(ftoptions)) FROM pg_foreign_table WHERE ftrelid = c.oid) END,
			(SELECT string_agg(concat_ws('|', attname, format_type(atttypid, atttypmod), nullif(attcollation, 0)::regcollation,
					attnotnull, attgenerated, CASE WHEN NOT relispartition THEN attidentity END,
					CASE WHEN relkind IN ('r', 'p', 'm') THEN concat(attstorage, attcompression, coalesce(attstattarget, -1)) END,
					quorum._options(attoptions), quorum._options(attfdwoptions), quorum._privileges(attacl)),
					E'\n' ORDER BY CASE WHEN relispartition OR p.parents IS NULL THEN attnum END, attname)
				FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)),
		CASE relkind WHEN 'v' THEN quorum._print('view', c.oid) WHEN 'm' THEN quorum._print('view', c.oid)
			WHEN 'p' THEN quorum._print('partition key', c.oid) ELSE '' END ||
			CASE WHEN relpartbound IS NULL THEN '' ELSE quorum._print('expression', 0, relpartbound) END,
		-- From 16 on, only a view that CREATE OR REPLACE RULE has made has OLD and NEW. It prints qualifiers, until it is dumped.
		CASE WHEN relkind <> 'v' OR (SELECT ev_action::text LIKE '%:aliasname old %' FROM pg_rewrite WHERE ev_class = 'pg_roles'::regclass) THEN ''
			ELSE (SELECT '' FROM pg_rewrite WHERE ev_class = c.oid AND ev_type = '1' AND ev_action::text NOT LIKE '%:aliasname old %') END
	FROM pg_class c LEFT JOIN (SELECT inhrelid, string_agg(inhparent::regclass::text, ',' ORDER BY inhseqno) AS parents
		FROM pg_inherits GROUP BY inhrelid) p ON inhrelid = c.oid
	LEFT JOIN (SELECT conrelid, string_agg(concat(attname, convalidated, connoinherit), ',' ORDER BY attname) AS weak_not_nulls
		FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = conkey[1]
		WHERE contype = 'n' AND coninhcount = 0 AND (connoinherit OR NOT convalidated) GROUP BY conrelid) n ON conrelid = c.oid
	WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND c.oid >= 16384
	UNION ALL
	SELECT c.tableoid, c.oid, relnamespace, coalesce(refobjid, c.oid), relowner, coalesce(relacl, acldefault('s', relowner)),
		concat_ws('|', relpersistence, seqtypid::regtype, seqstart, seqincrement, seqmin, seqmax, seqcache, seqcycle,
			refobjid::regclass, (SELECT attname FROM pg_attribute WHERE attrelid = refobjid AND attnum = refobjsubid)), '', ''
	FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
	LEFT JOIN pg_depend ON classid = c.tableoid AND objid = c.oid AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i')
	UNION ALL
	-- That of a partitioned index stands for those of the partitions.
	SELECT c.tableoid, c.oid, relnamespace, indrelid, 0::oid, NULL,
		concat_ws('|', indrelid::regclass, (SELECT amname FROM pg_am WHERE oid = relam), indisunique, indnullsnotdistinct,
			indisclustered, indisreplident, indnkeyatts, indoption, quorum._options(reloptions),
			(SELECT string_agg(concat_ws('|', (SELECT attname FROM pg_attribute WHERE attrelid = indrelid AND attnum = k),
					(SELECT opcname FROM pg_opclass WHERE oid = class), nullif(coll, 0)::regcollation), ',' ORDER BY n)
				FROM unnest(indkey::int2[], indclass::oid[], indcollation::oid[]) WITH ORDINALITY u(k, class, coll, n))),
		CASE WHEN NOT indisvalid THEN NULL WHEN indexprs IS NULL AND indpred IS NULL THEN ''
			ELSE quorum._print('expression', indrelid, indexprs) || ' WHERE ' || quorum._print('expression', indrelid, indpred) END, ''
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE NOT relispartition AND c.oid >= 16384
	UNION ALL
	-- DEFAULT NULL is stored only if it needs a cast.
	SELECT d.tableoid, d.oid, relnamespace, adrelid, 0::oid, NULL, '',
		quorum._print('expression', CASE WHEN strpos(adbin::text, '{VAR ') > 0 THEN adrelid ELSE 0 END, adbin), ''
	FROM pg_attrdef d JOIN pg_class c ON c.oid = adrelid
	WHERE CASE WHEN strpos(adbin::text, ':constisnull true') > 0 AND strpos(adbin::text, '{VAR ') = 0
		THEN quorum._without_casts(quorum._print('expression', 0, adbin)) <> 'NULL' ELSE true END
	UNION ALL
	-- NOT NULL is a constraint only in newer majors. Inherited ones are named and validated in several ways.
	SELECT tableoid, oid, connamespace, conrelid, 0::oid, NULL, concat_ws('|', contype, condeferrable, condeferred,
			CASE WHEN contype = 'f' THEN conindid::regclass END),
		CASE WHEN contype IN ('p', 'u') THEN '' ELSE quorum._print('constraint', oid) END, ''
	FROM pg_constraint WHERE contype IN ('p', 'u', 'x', 'f', 'c') AND conrelid <> 0 AND conparentid = 0 AND coninhcount = 0 AND oid >= 16384
	UNION ALL
	SELECT t.tableoid, t.oid, relnamespace, tgrelid, 0::oid, NULL, concat(tgenabled, tgfoid::regproc), quorum._print('trigger', t.oid), ''
	FROM pg_trigger t JOIN pg_class c ON c.oid = tgrelid WHERE NOT tgisinternal AND NOT tgname ^@ '!pg_quorum'
	UNION ALL
	SELECT r.tableoid, r.oid, relnamespace, ev_class, 0::oid, NULL, ev_enabled::text, quorum._print('rule', r.oid), ''
	FROM pg_rewrite r JOIN pg_class c ON c.oid = ev_class WHERE rulename <> '_RETURN' AND r.oid >= 16384
	UNION ALL
	SELECT p.tableoid, p.oid, relnamespace, polrelid, 0::oid, NULL,
		concat_ws('|', polcmd, polpermissive, quorum._options(ARRAY(SELECT DISTINCT unnest(polroles)::regrole::text))),
		quorum._print('expression', polrelid, polqual) || ' CHECK ' || quorum._print('expression', polrelid, polwithcheck), ''
	FROM pg_policy p JOIN pg_class c ON c.oid = polrelid
	UNION ALL
	SELECT tableoid, oid, stxnamespace, stxrelid, stxowner, NULL, concat_ws('|', stxrelid::regclass, stxkind, coalesce(stxstattarget, -1)),
		quorum._print('statistics', oid), ''
	FROM pg_statistic_ext
	UNION ALL
	SELECT tableoid, t.oid, typnamespace, 0::oid, typowner, coalesce(typacl, acldefault('T', typowner)),
		concat_ws('|', typtype, typnotnull, format_type(nullif(typbasetype, 0), typtypmod), nullif(typcollation, 0)::regcollation,
			CASE typtype
			WHEN 'b' THEN concat_ws('|', typlen, typbyval, typalign, typstorage, typinput, typoutput, typreceive, typsend, typdefault)
			WHEN 'e' THEN ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)::text
			WHEN 'r' THEN (SELECT concat_ws('|', rngsubtype::regtype, rngmultitypid::regtype, rngcollation::regcollation, rngcanonical,
				rngsubdiff, quorum._object_name('pg_opclass'::regclass, rngsubopc)) FROM pg_range WHERE rngtypid = t.oid)
			WHEN 'c' THEN (SELECT string_agg(concat_ws('|', attname, format_type(atttypid, atttypmod), attcollation::regcollation), ',' ORDER BY attnum)
				FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped) END),
		CASE typtype WHEN 'd' THEN concat(quorum._print('expression', 0, typdefaultbin),
			(SELECT string_agg(' ' || conname || ' ' || quorum._print('constraint', oid), '' ORDER BY conname)
				FROM pg_constraint WHERE contypid = t.oid AND contype = 'c')) ELSE '' END, ''
	FROM pg_type t
	WHERE t.oid >= 16384 AND typisdefined AND typtype <> 'm' AND typarray <> 0
		AND (typrelid = 0 OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c'))
	UNION ALL
	SELECT tableoid, p.oid, pronamespace, 0::oid, proowner, coalesce(proacl, acldefault('f', proowner)),
		concat_ws('|', (SELECT lanname FROM pg_language WHERE oid = prolang), prokind, prosecdef, proleakproof, proisstrict, provolatile,
			proparallel, procost, prorows, prosupport, proretset, prorettype::regtype, array_to_string(proallargtypes::regtype[], ','), proargmodes,
			proargnames, probin, md5(prosrc), quorum._options(proconfig),
			(SELECT concat_ws('|', aggkind, aggtransfn, aggfinalfn, aggcombinefn, aggserialfn, aggdeserialfn, aggmtransfn, aggminvtransfn,
				aggmfinalfn, aggsortop::regoperator, aggtranstype::regtype, agginitval, aggminitval) FROM pg_aggregate WHERE aggfnoid = p.oid)),
		CASE WHEN proargdefaults IS NULL THEN '' ELSE quorum._print('expression', 0, proargdefaults) END ||
			CASE WHEN prosqlbody IS NULL THEN '' ELSE quorum._print('function', p.oid) END, ''
	FROM pg_proc p WHERE p.oid >= 16384
	UNION ALL
	SELECT tableoid, oid, oprnamespace, 0::oid, oprowner, NULL, concat_ws('|', oprcode, oprrest, oprjoin, oprcanmerge, oprcanhash), '', ''
	FROM pg_operator WHERE oid >= 16384 AND oprcode <> 0
	UNION ALL
	SELECT tableoid, oid, opcnamespace, 0::oid, opcowner, NULL, concat_ws('|', opcintype::regtype, opcdefault), '', ''
	FROM pg_opclass WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, f.oid, opfnamespace, 0::oid, opfowner, NULL, quorum._options(ARRAY(
		SELECT concat(amopstrategy, amoppurpose, amopopr::regoperator) FROM pg_amop WHERE amopfamily = f.oid
		UNION ALL SELECT concat(amprocnum, amproc::regprocedure) FROM pg_amproc WHERE amprocfamily = f.oid)), '', ''
	FROM pg_opfamily f WHERE f.oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, concat_ws('|', castfunc::regprocedure, castcontext, castmethod), '', ''
	FROM pg_cast WHERE oid >= 16384
	UNION ALL
	-- The column that has the locale was renamed, and ICU locales are normalized from 16 on.
	SELECT tableoid, oid, collnamespace, 0::oid, collowner, NULL, concat_ws('|', collprovider, collisdeterministic, collcollate, collctype), '',
		(to_jsonb(c) - '{oid,collnamespace,collowner,collencoding,collversion}'::text[])::text
	FROM pg_collation c WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, connamespace, 0::oid, conowner, NULL, concat_ws('|', conforencoding, contoencoding, conproc, condefault), '', ''
	FROM pg_conversion WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, c.oid, cfgnamespace, 0::oid, cfgowner, NULL, quorum._options(ARRAY(
		SELECT concat_ws('|', maptokentype, mapseqno, mapdict::regdictionary) FROM pg_ts_config_map WHERE mapcfg = c.oid)), '', ''
	FROM pg_ts_config c WHERE c.oid >= 16384
	UNION ALL
	SELECT tableoid, oid, dictnamespace, 0::oid, dictowner, NULL, concat(quorum._object_name('pg_ts_template'::regclass, dicttemplate), dictinitoption), '', ''
	FROM pg_ts_dict WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, prsnamespace, 0::oid, 0::oid, NULL, concat_ws('|', prsstart, prstoken, prsend, prsheadline, prslextype), '', ''
	FROM pg_ts_parser WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, tmplnamespace, 0::oid, 0::oid, NULL, concat_ws('|', tmplinit, tmpllexize), '', '' FROM pg_ts_template WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, concat_ws('|', trffromsql, trftosql), '', '' FROM pg_transform
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, lanowner, coalesce(lanacl, acldefault('l', lanowner)), concat(lanpltrusted, lanplcallfoid::regproc), '', ''
	FROM pg_language WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, concat(amtype, amhandler), '', '' FROM pg_am WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, fdwowner, coalesce(fdwacl, acldefault('F', fdwowner)),
		concat_ws('|', fdwhandler::regproc, fdwvalidator::regproc, quorum._options(fdwoptions)), '', ''
	FROM pg_foreign_data_wrapper
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, srvowner, coalesce(srvacl, acldefault('S', srvowner)),
		concat_ws('|', quorum._object_name('pg_foreign_data_wrapper'::regclass, srvfdw), srvtype, srvversion, quorum._options(srvoptions)), '', ''
	FROM pg_foreign_server
	UNION ALL
	-- The view hides the options from roles without rights.
	SELECT 'pg_user_mapping'::regclass::oid, umid, 0::oid, 0::oid, 0::oid, NULL, quorum._options(umoptions),
		CASE WHEN current_setting('is_superuser')::boolean THEN '' END, ''
	FROM pg_user_mappings
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, evtowner, NULL, concat_ws('|', evtevent, evtfoid::regproc, evtenabled, evttags), '', ''
	FROM pg_event_trigger
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, pubowner, NULL, concat(puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pubviaroot,
		nullif(to_jsonb(p) ->> 'pubgencols', 'n')), '', ''
	FROM pg_publication p
	UNION ALL
	SELECT p.tableoid, p.oid, relnamespace, prrelid, 0::oid, NULL,
		ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs) ORDER BY 1)::text,
		quorum._print('expression', prrelid, prqual), ''
	FROM pg_publication_rel p JOIN pg_class c ON c.oid = prrelid
	UNION ALL
	SELECT tableoid, oid, pnnspid, 0::oid, 0::oid, NULL, '', '', '' FROM pg_publication_namespace
	UNION ALL
	SELECT tableoid, oid, defaclnamespace, 0::oid, 0::oid, defaclacl, '', '', '' FROM pg_default_acl
	UNION ALL
	-- A dump has no owner for it, and a newer major may lack the version.
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, extnamespace::regnamespace::text, '', extversion
	FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum')
	UNION ALL
	-- The conversion of the first release sets three settings, on those members that have not configured them.
	SELECT tableoid, d.oid, 0::oid, 0::oid, datdba, coalesce(datacl, acldefault('d', datdba)),
		concat_ws('|', datconnlimit, quorum._options(ARRAY(SELECT s FROM pg_db_role_setting, unnest(setconfig) s
			WHERE setdatabase = d.oid AND setrole = 0 AND s !~ '^quorum\.(commit_timeout|replicate_ddl|max_lease_time)='))), '', ''
	FROM pg_database d WHERE datname = current_database()
	UNION ALL
	-- Each server has its own bootstrap superuser, and its own password for quorum_member.
	SELECT 'pg_authid'::regclass::oid, r.oid, 0::oid, 0::oid, 0::oid, NULL,
		concat_ws('|', rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit,
			rolvaliduntil, quorum._options(rolconfig), '', (SELECT quorum._options(setconfig) FROM pg_db_role_setting
				WHERE setrole = r.oid AND setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database()))), '', ''
	FROM pg_roles r WHERE r.oid >= 16384 AND rolname <> 'quorum_member';
END;

-- Those of PostgreSQL, of sessions and of this extension.
CREATE FUNCTION quorum._system_namespaces() RETURNS oid[]
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT array_agg(oid) FROM pg_namespace WHERE nspname ^@ 'pg_' OR nspname IN ('information_schema', 'quorum');
END;

-- The verifiers of passwords, for callers that could read them anyway.
CREATE FUNCTION quorum._password_digests(OUT role oid, OUT digest text) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF has_table_privilege('pg_authid', 'SELECT') THEN
		RETURN QUERY SELECT oid, md5(concat(rolpassword)) FROM pg_authid;
	END IF;
END
$$;

-- What members compare.
--
--	origin		cluster: every member must have it. unknown: those that have it must agree.
--				local: it is compared only if it is the cluster's on another member.
--	mark		its row in quorum._object_origin, for a table sync to pass on
--	tolerated	a difference does not fail a table sync, which cannot mend it
--	digest		NULL: this member does not vote on it now
--
-- Catalogs often have no statistics to speak of, and a nested loop would take quadratic time.
CREATE FUNCTION quorum._schema_objects(as_of text, OUT classid oid, OUT objid oid, OUT object text, OUT origin text, OUT mark text,
	OUT tolerated boolean, OUT digest text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp SET lock_timeout = '20ms'
SET jit = off SET work_mem = '64MB' SET max_parallel_workers_per_gather = 0 SET enable_nestloop = off
SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres SET extra_float_digits = 1 SET bytea_output = hex
SET lc_monetary = 'C' SET quote_all_identifiers = off SET standard_conforming_strings = on
AS $$
	WITH RECURSIVE tree(rel) AS (
		SELECT relid FROM quorum.replicated_table WHERE relid IS NOT NULL
		UNION SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = rel
	), replicated AS MATERIALIZED (
		-- The planner expects millions of rows from a recursion, and would not hash them for IN.
		SELECT DISTINCT rel FROM tree
	), stored AS MATERIALIZED (
		SELECT DISTINCT atttypid, attcollation FROM pg_attribute
		WHERE (attrelid IN (TABLE replicated) OR attrelid IN (SELECT indexrelid FROM pg_index WHERE indrelid IN (TABLE replicated)))
			AND attnum > 0 AND NOT attisdropped
	), of_extension AS MATERIALIZED (
		SELECT d.classid, d.objid, extname FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e'
	), whole AS (
		SELECT CASE WHEN EXISTS (TABLE quorum.replicated_database) THEN 'cluster' ELSE 'local' END AS origin
	), at_home AS (
		-- The home database alone lists what all databases share.
		SELECT current_database() = current_setting('quorum.database')
	), comments AS MATERIALIZED (
		SELECT classoid, objoid, string_agg(line, E'\n' ORDER BY line COLLATE "C") AS lines FROM (
			SELECT classoid, objoid, objsubid, description FROM pg_description WHERE objoid >= 16384 AND classoid <> 'pg_extension'::regclass
			UNION ALL SELECT classoid, objoid, objsubid, provider || ' ' || label FROM pg_seclabel
			UNION ALL SELECT classoid, objoid, 0, description FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass
			UNION ALL SELECT classoid, objoid, 0, provider || ' ' || label FROM pg_shseclabel
		) c, concat((SELECT attname FROM pg_attribute WHERE attrelid = objoid AND attnum = objsubid AND objsubid > 0), '|', description) line
		GROUP BY 1, 2
	), named AS MATERIALIZED (
		-- Only older majors have the word "on" in the name of a transform.
		SELECT o.*, CASE WHEN o.classid = 'pg_transform'::regclass
				THEN replace(quorum._object_name(o.classid, o.objid), ' on language ', ' language ')
				ELSE quorum._object_name(o.classid, o.objid) END AS object,
			o.rel IN (TABLE replicated) AS is_replicated,
			o.rel IN (SELECT oid FROM pg_class WHERE relkind IN ('r', 'p')) AS is_of_table,
			o.rel IN (SELECT e.objid FROM of_extension e WHERE e.classid = 'pg_class'::regclass) AS is_of_extension,
			o.classid = 'pg_type'::regclass AND o.objid IN (
				SELECT coalesce(nullif(typelem, 0), oid) FROM stored JOIN pg_type ON oid = atttypid) AS is_stored
		-- OFFSET keeps the other conditions from being planned once for each catalog.
		FROM (SELECT * FROM quorum._catalog_objects(as_of) WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
		-- An extension or a range type stands for what it has made, except for replicated tables.
		WHERE (o.classid, o.objid) NOT IN (
			SELECT e.classid, e.objid FROM of_extension e WHERE e.classid <> 'pg_class'::regclass OR e.objid NOT IN (TABLE replicated)
			UNION ALL
			SELECT d.classid, d.objid FROM pg_depend d
			WHERE (deptype = 'i' AND d.classid IN ('pg_proc'::regclass, 'pg_cast'::regclass))
				OR (refclassid = 'pg_type'::regclass AND refobjid IN (
					SELECT t.oid FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE nspname ^@ 'pg_temp_')))
	), marked AS (
		-- While all databases are replicated, every role is the cluster's.
		SELECT n.*, CASE WHEN n.classid = 'pg_authid'::regclass AND quorum._databases_mode() <> 'home'
				THEN CASE i.origin WHEN 'witness' THEN 'witness' WHEN 'dropped' THEN 'local' ELSE 'cluster' END ELSE coalesce(m.origin, i.origin) END AS mark,
			CASE WHEN NOT is_replicated THEN t.origin END AS table_mark,
			quorum._without_casts(coalesce(quorum._without_odd_names(printed), printed)) AS bare
		FROM named n
		LEFT JOIN (SELECT name, min(origin) AS origin FROM quorum._object_origin GROUP BY name) m ON m.name = n.object
		LEFT JOIN quorum._object_origin i ON (i.classid, i.objid) = (n.classid, n.objid)
		LEFT JOIN quorum._object_origin t ON (t.classid, t.objid) = ('pg_class'::regclass, n.rel)
		WHERE object IS NOT NULL AND (is_replicated OR NOT is_of_extension)
	), objects AS MATERIALIZED (
		SELECT m.classid, m.objid, object,
			CASE WHEN is_replicated AND m.objid = rel THEN 'cluster'
				-- A member may skip what fails on the rows of a table that is not replicated.
				WHEN is_of_table AND NOT is_replicated AND (m.classid = 'pg_constraint'::regclass OR object ^@ 'index ') THEN 'local'
				-- A failed CREATE INDEX CONCURRENTLY leaves an invalid index on its member only.
				WHEN printed IS NULL AND object ^@ 'index ' THEN 'local'
				WHEN mark = 'local' AND is_stored THEN 'unknown'
				WHEN coalesce(mark, table_mark) = 'founder' THEN
					CASE WHEN is_replicated OR is_stored OR namespace IN (
							SELECT oid FROM pg_namespace JOIN quorum.replicated_schema ON schema_name = nspname)
						OR (EXISTS (TABLE quorum.replicated_database) AND namespace NOT IN (
							SELECT oid FROM pg_namespace JOIN quorum.replicated_database ON nspname = ANY (except_schemas)))
					THEN 'cluster' ELSE 'local' END
				ELSE coalesce(mark, table_mark, CASE m.classid WHEN 'pg_authid'::regclass THEN 'local' ELSE 'cluster' END) END AS origin,
			mark, mark IS NOT DISTINCT FROM 'local' OR (is_of_table AND NOT is_replicated) OR is_of_extension AS tolerated,
			md5(replace(concat_ws('|', CASE WHEN NOT is_of_extension THEN concat(pg_get_userbyid(nullif(owner, 0)), '|', quorum._privileges(acl)) END,
				facts, lines) || quorum._without_layout(bare), '"', '')) AS digest,
			md5(nullif(m.exact || bare, '')) AS exact
		FROM marked m LEFT JOIN comments ON (classoid, objoid) = (m.classid, m.objid)
	), roles AS (
		SELECT * FROM objects WHERE classid = 'pg_authid'::regclass
	)
	SELECT * FROM objects WHERE classid <> 'pg_authid'::regclass OR (TABLE at_home)
	UNION ALL
	-- In the home database these are part of the role's digest.
	SELECT 0, 0, 'settings of ' || object, origin, NULL, true, md5(quorum._options(setconfig)), NULL
	FROM roles JOIN pg_db_role_setting ON setrole = objid JOIN pg_database d ON d.oid = setdatabase
	WHERE datname = current_database() AND NOT (TABLE at_home)
	UNION ALL
	-- A role that was made on each server has a verifier with another salt on each.
	SELECT 0, 0, 'password of ' || object, CASE origin WHEN 'cluster' THEN 'unknown' ELSE 'local' END, NULL, tolerated, p.digest, NULL
	FROM roles JOIN quorum._password_digests() p ON role = objid WHERE (TABLE at_home)
	UNION ALL
	-- From 16 on, a role is a member of those that it creates, with neither INHERIT nor SET.
	SELECT 0, 0, format('membership of role %s in role %s', pg_get_userbyid(member), pg_get_userbyid(roleid)),
		CASE WHEN bool_or('local' IN (m.origin, r.origin)) THEN 'local' ELSE max(greatest(m.origin, r.origin)) END,
		NULL, bool_or(m.tolerated OR r.tolerated) IS TRUE, bool_or(admin_option)::text,
		concat(bool_or(options @> '{"inherit_option": true}'), bool_or(options @> '{"set_option": true}'))
	FROM pg_auth_members a CROSS JOIN to_jsonb(a) options
	LEFT JOIN roles m ON m.objid = member LEFT JOIN roles r ON r.objid = roleid AND r.object <> 'role quorum_admin'
	WHERE coalesce(m.objid, r.objid) IS NOT NULL AND NOT options @> '{"inherit_option": false, "set_option": false}'
		AND pg_get_userbyid(member) <> 'quorum_member' AND (TABLE at_home)
	GROUP BY member, roleid
	UNION ALL
	-- What has been granted and revoked on the objects of PostgreSQL and of extensions.
	SELECT 0, 0, format('privileges of %s on %s', coalesce(r.object, 'PUBLIC'), quorum._object_name(g.classid, g.objid)),
		coalesce(r.origin, (TABLE whole)), NULL, true, quorum._options(array_agg(DISTINCT change)), NULL
	FROM (
		SELECT tableoid, oid, pronamespace, proowner, proacl, acldefault('f', proowner) FROM pg_proc WHERE proacl IS NOT NULL
		UNION ALL SELECT tableoid, oid, relnamespace, relowner, relacl, acldefault('r', relowner) FROM pg_class WHERE relacl IS NOT NULL
	) g(classid, objid, namespace, owner, acl, standard)
	LEFT JOIN pg_init_privs i ON (classoid, objoid, objsubid) = (g.classid, g.objid, 0)
	CROSS JOIN quorum._privilege_changes(coalesce(initprivs, standard), acl) LEFT JOIN roles r ON r.objid = grantee
	WHERE acl <> coalesce(initprivs, standard) AND grantee <> owner AND (grantee = 0 OR r.objid IS NOT NULL) AND (namespace = 'pg_catalog'::regnamespace
		OR (g.classid, g.objid) IN (SELECT e.classid, e.objid FROM of_extension e WHERE extname <> 'pg_quorum'))
	GROUP BY g.classid, g.objid, r.object, r.origin
	UNION ALL
	SELECT 0, 0, format('privileges of %s on parameter %s', coalesce(r.object, 'PUBLIC'), parname),
		coalesce(r.origin, (TABLE whole)), NULL, true, quorum._options(array_agg(DISTINCT change)), NULL
	FROM pg_parameter_acl CROSS JOIN quorum._privilege_changes(NULL, paracl) LEFT JOIN roles r ON r.objid = grantee
	WHERE (grantee = 0 OR r.objid IS NOT NULL) AND (TABLE at_home) GROUP BY parname, r.object, r.origin
	UNION ALL
	SELECT 0, 0, 'settings of all roles', (TABLE whole), NULL, true, md5(quorum._options(setconfig)), NULL
	FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0 AND (TABLE at_home)
	UNION ALL
	-- The list of further databases. Majors spell ICU's locales differently, and initdb comments on its own databases.
	SELECT 0, 0, 'database ' || quote_ident(datname), 'cluster', NULL, false,
		md5(concat_ws('|', oid, encoding, datlocprovider, datcollate, datctype, datistemplate, datallowconn, datconnlimit,
			pg_get_userbyid(datdba), quorum._privileges(coalesce(datacl, acldefault('d', datdba))),
			CASE WHEN oid >= 16384 THEN shobj_description(oid, 'pg_database') END,
			(SELECT quorum._options(setconfig) FROM pg_db_role_setting WHERE setdatabase = d.oid AND setrole = 0))), NULL
	FROM pg_database d
	WHERE datname NOT IN ('template0', current_database()) AND datconnlimit <> -2 AND (TABLE at_home)
		-- The table has the mode that a table sync has just copied, while quorum.status still shows this server's former one.
		AND EXISTS (SELECT FROM quorum._databases WHERE state = 'all')
	UNION ALL
	-- Both the version that the indexes were built with, and the library's.
	SELECT 0, 0, 'version of ' || quorum._object_name(tableoid, oid), 'unknown', NULL, true,
		concat_ws('|', collversion, pg_collation_actual_version(oid)), NULL
	FROM pg_collation WHERE collprovider <> 'd' AND oid IN (
		SELECT attcollation FROM stored
		UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table WHERE partrelid IN (TABLE replicated))
	UNION ALL
	SELECT 0, 0, 'version of the default collation', 'unknown', NULL, true,
		concat_ws('|', datcollversion, pg_database_collation_actual_version(oid)), NULL
	FROM pg_database WHERE datname = current_database()
		AND EXISTS (SELECT FROM stored WHERE attcollation = 'default'::regcollation)
$$;

-- Indexes that are maintained, but may lack rows. A twin has the same definition, as during REINDEX CONCURRENTLY.
-- Expressions are compared as they are stored, because printing one would lock its table.
CREATE VIEW quorum._invalid_index AS
WITH defined AS NOT MATERIALIZED (
	SELECT indexrelid, indrelid, indisready, indisvalid, relname, relnamespace, relkind,
		indisexclusion OR indisunique AND (indexprs IS NOT NULL OR indpred IS NOT NULL OR NOT indimmediate) AS may_be_given_up,
		regexp_replace((indisunique, indnullsnotdistinct, indkey, indcollation, indclass, indexprs, indpred,
			(SELECT conexclop FROM pg_constraint WHERE conrelid = indrelid AND conindid = indexrelid AND contype = 'x'))::text,
			' :(location|list_start|list_end) -?[0-9]+', '', 'g') AS definition
	FROM pg_index i JOIN pg_class c ON c.oid = indexrelid)
SELECT indexrelid, indrelid, relname, relnamespace, may_be_given_up,
	ARRAY(SELECT t.indexrelid FROM defined t WHERE t.indrelid = d.indrelid AND t.indisvalid AND t.definition = d.definition) AS valid_twins
FROM defined d WHERE indisready AND NOT indisvalid AND relkind = 'i';
REVOKE ALL ON quorum._invalid_index FROM PUBLIC;

-- Those for which this member commits no values (src/rows/invalid_index.c).
CREATE VIEW quorum._unenforced_index AS
SELECT indexrelid, format('%I.%I', nspname, i.relname) COLLATE "default" AS index_name
FROM quorum._invalid_index i JOIN pg_namespace n ON n.oid = i.relnamespace JOIN pg_class t ON t.oid = indrelid
WHERE may_be_given_up AND valid_twins = '{}'
	AND (t.relkind = 'm' OR coalesce(pg_partition_root(indrelid), indrelid) IN (SELECT relid FROM quorum.replicated_table));
GRANT SELECT ON quorum._unenforced_index TO PUBLIC;

-- With index jobs to do, a member does not vote on indexes.
CREATE FUNCTION quorum._schema_listing_as_of(version text) RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('major', current_setting('server_version_num')::integer / 10000, 'version', version,
		'has_jobs', EXISTS (SELECT FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'),
		'unenforced', ARRAY(SELECT index_name FROM quorum._unenforced_index),
		'key_indexes', ARRAY(SELECT json_build_array(conrelid::regclass, conname, conindid::regclass) FROM pg_constraint
			WHERE oid IN (SELECT foreign_key FROM quorum._other_key_indexes())),
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM quorum._schema_objects(version) o
$$;

-- This member's answer in a comparison.
CREATE FUNCTION quorum._schema_listing() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._schema_listing_as_of((TABLE quorum._version))
$$;
