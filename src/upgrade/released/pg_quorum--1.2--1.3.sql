\echo Use "ALTER EXTENSION pg_quorum UPDATE" to load this file. \quit

SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

DROP FUNCTION quorum._saga_failed(saga text, error text);

DROP FUNCTION quorum._election_acquire(name text, wait interval, lease uuid);

DROP FUNCTION quorum._compare_listings(node_ids bigint[], listings json[]);

DO $$
BEGIN
	UPDATE pg_catalog.pg_default_acl SET defaclrole = 0 WHERE pg_catalog.pg_get_userbyid(defaclrole) OPERATOR(pg_catalog.=) current_user;
END
$$;

DO $$
DECLARE
	wanted text := (SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'pg_quorum');
	loaded text;
BEGIN
	LOAD 'MODULE_PATHNAME';
	loaded := coalesce(current_setting('quorum.version', true), '1.0');
	IF string_to_array(loaded, '.')::integer[] < string_to_array(wanted, '.')::integer[] THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('version %s of pg_quorum is installed, but this server still runs the library of version %s', wanted, loaded),
			HINT = 'Restart the server first; "pg_quorum upgrade" does both.';
	END IF;

	-- This is no error, because the types work, and a dump must restore on such a server.
	-- The conversion of the first release leaves the library out on purpose (src/first_release/convert.sh).
	IF (SELECT context <> 'postmaster' FROM pg_catalog.pg_settings WHERE name = 'quorum.database')
		AND pg_catalog.current_setting('application_name') <> 'pg_quorum conversion' THEN
		RAISE WARNING object_not_in_prerequisite_state USING
			MESSAGE = 'pg_quorum is not in shared_preload_libraries, so only its data types work',
			HINT = 'Add pg_quorum to shared_preload_libraries and restart the server.';
	END IF;
END
$$;

DO $$
BEGIN
	IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'quorum_admin') THEN
		CREATE ROLE quorum_admin NOLOGIN;
	END IF;
END
$$;

DO $$
BEGIN
	DELETE FROM pg_catalog.pg_depend USING pg_catalog.pg_extension e
	WHERE (classid, objid, refclassid) = (e.tableoid, e.oid, 'pg_catalog.pg_namespace'::regclass) AND extname = 'pg_quorum';
	UPDATE pg_catalog.pg_extension SET extnamespace = 'pg_catalog'::regnamespace
	WHERE extname = 'pg_quorum' AND extnamespace <> 'pg_catalog'::regnamespace;
END
$$;

CREATE FUNCTION quorum.remove_member(name text, force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.remove_member(text, boolean) IS 'force: even if no other member could be the one writer';

CREATE FUNCTION quorum.leave_cluster(force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.leave_cluster(boolean) IS 'force: even if no other member could be the one writer';

REVOKE ALL ON FUNCTION quorum.remove_member(text, boolean), quorum.leave_cluster(boolean) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.remove_member(text, boolean), quorum.leave_cluster(boolean) TO quorum_admin;

COMMENT ON COLUMN quorum.status.detail IS
	'why it takes no part or does not apply the log, why no member is ready to be the writer, or which of its tables differ; NULL if all is well';

CREATE FUNCTION quorum._states() RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_states' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._forget_xid_ceiling(nominee bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_forget_xid_ceiling' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.move_writer(name text, force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_move_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.move_writer(text, boolean) IS
	'force: also if that member is a last choice. If it has yet to use up transaction ids, it writes at once, and ids go back';

REVOKE ALL ON FUNCTION quorum.move_writer(text, boolean) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.move_writer(text, boolean) TO quorum_admin;

CREATE TABLE quorum._databases (state text NOT NULL CHECK (state IN ('founding', 'all', 'releasing')));

REVOKE ALL ON quorum._databases FROM PUBLIC;

GRANT SELECT ON quorum._databases TO PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._databases', '1.3');

CREATE FUNCTION quorum._set_databases(state text, node bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_databases' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.set_databases(databases text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_databases' LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.set_databases(text) IS
	'all: every database but template0 is replicated. home: only quorum.database is. Needs one writer that is the only member with tables, '
	'and closes the connections to the other databases. A rollback does not undo it';

REVOKE ALL ON FUNCTION quorum.set_databases(text) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.set_databases(text) TO quorum_admin;

CREATE FUNCTION quorum._databases_mode() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED RETURN nullif(current_setting('quorum._status_databases', true), '');

CREATE OR REPLACE FUNCTION quorum._replicate_own_table(rel regclass, number bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('CREATE TRIGGER "!pg_quorum_capture" AFTER INSERT OR UPDATE OR DELETE ON %s
		FOR EACH ROW EXECUTE FUNCTION quorum.capture(%L)', rel, 4000000000 + number);
	EXECUTE format('CREATE TRIGGER "!pg_quorum_truncate" AFTER TRUNCATE ON %s
		FOR EACH STATEMENT EXECUTE FUNCTION quorum.capture_truncate()', rel);
	EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER "!pg_quorum_capture", ENABLE ALWAYS TRIGGER "!pg_quorum_truncate"', rel);
END
$$;

CREATE OR REPLACE FUNCTION quorum._table_definition(rel regclass) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp SET jit = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
	partition_key text := pg_get_partkeydef(rel);
	definition text;
BEGIN
	SELECT string_agg(part, ', ' ORDER BY kind, rank, part COLLATE "C") INTO definition FROM (
		SELECT 1 AS kind, attnum::int AS rank,
			quote_ident(attname) || ' ' || format_type(atttypid, atttypmod)
			|| CASE WHEN attcollation <> typcollation THEN ' collate ' || attcollation::regcollation ELSE '' END
			|| CASE WHEN attnotnull THEN ' not null' ELSE '' END
			|| CASE attgenerated WHEN 's' THEN ' stored' WHEN 'v' THEN ' virtual' ELSE '' END AS part
		FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
		UNION ALL
		SELECT 2, 0, pg_get_constraintdef(oid) FROM pg_constraint
		WHERE conrelid = rel AND contype IN ('p', 'u', 'x', 'f', 'c')
		UNION ALL
		SELECT 3, 0, regexp_replace(pg_get_indexdef(indexrelid), '^CREATE UNIQUE INDEX .* ON (ONLY )?.* USING ', 'unique index ')
		FROM pg_index i
		WHERE indrelid = rel AND indisunique AND NOT EXISTS
			(SELECT FROM pg_constraint c WHERE c.conrelid = rel AND c.conindid = i.indexrelid AND c.contype IN ('p', 'u', 'x'))
	) parts;

	-- Starting a query costs more than its few rows, so only a partitioned table gets this one.
	IF partition_key IS NULL THEN
		RETURN definition;
	END IF;
	RETURN concat_ws(', ', definition, 'partition by ' || partition_key, string_agg(part, ', ' ORDER BY part COLLATE "C")) FROM (
		SELECT 'partition ' || quote_ident(c.relname) || ' ' || pg_get_expr(c.relpartbound, c.oid) AS part
		FROM pg_partition_tree(rel) p JOIN pg_class c ON c.oid = p.relid WHERE p.level > 0
	) parts;
END
$$;

CREATE FUNCTION quorum._other_key_indexes(OUT foreign_key oid, OUT other oid) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT k.oid, indexrelid FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_index ON indrelid = confrelid AND indexrelid <> conindid
	WHERE contype = 'f' AND conparentid = 0 AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL
		AND indnkeyatts = cardinality(confkey) AND (indkey::int2[])[0:indnkeyatts - 1] @> confkey
$$;

CREATE FUNCTION quorum._use_index(table_name text, constraint_name text, index_name text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE family AS (
		SELECT oid, confrelid, conindid FROM pg_constraint JOIN quorum._other_key_indexes() ON foreign_key = oid
		WHERE conrelid = to_regclass(table_name) AND conname = constraint_name AND other = to_regclass(index_name)
		UNION ALL SELECT c.oid, c.confrelid, c.conindid FROM family f JOIN pg_constraint c ON conparentid = f.oid
	), moved AS (
		SELECT oid AS id, conindid AS former, indexrelid FROM family JOIN pg_index ON indrelid = confrelid
		WHERE indexrelid = to_regclass(index_name) OR indexrelid IN (SELECT relid FROM pg_partition_tree(to_regclass(index_name)))
	), constraints AS (
		UPDATE pg_constraint SET conindid = indexrelid FROM moved WHERE oid = id
	), triggers AS (
		UPDATE pg_trigger SET tgconstrindid = indexrelid FROM moved WHERE tgconstraint = id
	)
	UPDATE pg_depend SET refobjid = indexrelid FROM moved
	WHERE (classid, objid, refclassid, refobjid) = ('pg_constraint'::regclass, id, 'pg_class'::regclass, former)
$$;

CREATE FUNCTION quorum._hold_databases() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_hold_databases' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._hold_databases() FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum._hold_databases() TO quorum_admin;

CREATE FUNCTION quorum._is_being_copied() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_being_copied' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._is_being_copied() FROM PUBLIC;

CREATE FUNCTION quorum._share_snapshot(snapshot text, database oid) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_share_snapshot' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._share_snapshot(text, oid) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum._share_snapshot(text, oid) TO quorum_admin;

CREATE FUNCTION quorum._join_database() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_database' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE TABLE quorum._commit_time (committed timestamptz NOT NULL);

REVOKE ALL ON quorum._commit_time FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._commit_time');

CREATE OR REPLACE FUNCTION quorum._catalog_objects(as_of text, OUT classid oid, OUT objid oid, OUT namespace oid, OUT rel oid,
	OUT owner oid, OUT acl aclitem[], OUT facts text, OUT printed text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT tableoid, oid, oid, 0::oid, nspowner, coalesce(nspacl, acldefault('n', nspowner)), '', '', '' FROM pg_namespace
	UNION ALL
	-- A dump can change the order of the columns of an inheritance child.
	SELECT c.tableoid, c.oid, relnamespace, c.oid, relowner, coalesce(relacl, acldefault('r', relowner)),
		concat_ws('|', relkind, relpersistence, relrowsecurity, relforcerowsecurity, relreplident, nullif(reloftype, 0)::regtype,
			quorum._options(reloptions), CASE WHEN relkind IN ('r', 'm') THEN (SELECT amname FROM pg_am WHERE oid = relam) END,
			quorum._since_1_2(as_of, (SELECT amname FROM pg_am WHERE oid = relam AND relkind = 'p')), quorum._since_1_2(as_of, n.weak_not_nulls),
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
			CASE WHEN contype = 'f' AND quorum._version_number(as_of) >= '{1,3}' THEN conindid::regclass END),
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
		quorum._since_1_2(as_of, nullif(to_jsonb(p) ->> 'pubgencols', 'n'))), '', ''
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

CREATE OR REPLACE FUNCTION quorum._schema_objects(as_of text, OUT classid oid, OUT objid oid, OUT object text, OUT origin text, OUT mark text,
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
			UNION ALL SELECT classoid, objoid, 0, label FROM (
				SELECT classoid, objoid, quorum._since_1_2(as_of, provider || ' ' || label) AS label FROM pg_shseclabel) s WHERE label IS NOT NULL
		) c, concat((SELECT attname FROM pg_attribute WHERE attrelid = objoid AND attnum = objsubid AND objsubid > 0), '|', description) line
		GROUP BY 1, 2
	), named AS MATERIALIZED (
		-- Only older majors have the word "on" in the name of a transform.
		SELECT o.*, CASE WHEN o.classid = 'pg_transform'::regclass AND quorum._version_number(as_of) >= '{1,3}'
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
			quorum._without_casts(coalesce(quorum._since_1_2(as_of, nullif(quorum._without_odd_names(printed), printed)), printed)) AS bare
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

CREATE OR REPLACE FUNCTION quorum._schema_listing_as_of(version text) RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('major', current_setting('server_version_num')::integer / 10000, 'version', version,
		'has_jobs', EXISTS (SELECT FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'),
		'unenforced', ARRAY(SELECT index_name FROM quorum._unenforced_index),
		'key_indexes', ARRAY(SELECT json_build_array(conrelid::regclass, conname, conindid::regclass) FROM pg_constraint
			WHERE oid IN (SELECT foreign_key FROM quorum._other_key_indexes())),
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM quorum._schema_objects(version) o
$$;

CREATE FUNCTION quorum._further_databases() RETURNS SETOF oid
AS 'MODULE_PATHNAME', 'quorum_further_databases' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

CREATE FUNCTION quorum._catalog_news(database oid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_catalog_news' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._visit(database oid, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_visit' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._ask_database(database oid, query text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	answer text;
BEGIN
	IF database <> 0 THEN
		RETURN quorum._visit(database, query);
	END IF;
	EXECUTE query INTO answer;
	RETURN answer;
END
$$;

CREATE FUNCTION quorum._in_database(database oid) RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((SELECT format(' in database "%s"', datname) COLLATE "default" FROM pg_database WHERE oid = database), '')
$$;

CREATE FUNCTION quorum._visit_in_turn(turn bigint, databases oid[], query text) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	database oid := databases[turn % nullif(cardinality(databases), 0) + 1];
BEGIN
	RETURN coalesce(quorum._visit(database, query)::bigint, 0);
EXCEPTION
	WHEN lock_not_available OR configuration_limit_exceeded THEN
		RETURN 0;
	WHEN OTHERS THEN
		RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM || quorum._in_database(database);
END
$$;

CREATE TABLE quorum._survey (
	database oid PRIMARY KEY,
	facts jsonb NOT NULL,		-- the columns of quorum._surveyed
	catalog_news bigint,		-- _catalog_news() before the catalogs were last read
	has_failed boolean NOT NULL	-- for some time, no newer survey could be taken
);

REVOKE ALL ON quorum._survey FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._survey');

CREATE VIEW quorum._surveyed AS
SELECT database, quorum._in_database(database) AS place, catalog_news, has_failed, f.*
FROM quorum._survey JOIN quorum._further_databases() d(database) USING (database), jsonb_to_record(facts) f(
	marks jsonb, schema_differences jsonb, is_damaged boolean, has_unverified boolean, has_staged_rows boolean,
	index_jobs bigint, index_owners oid[], missing_index text, failing_job text,
	has_requests boolean, maintenance_jobs bigint, maintenance_owners oid[], maintenance_runs boolean, maintenance_trouble text,
	comparison_round timestamptz, comparison_is_due boolean, incomparable_tables text[],
	has_unlogged boolean, tablespaces oid[], unenforced_indexes text[], needs_trimming boolean,
	risky_privileges text[], inventory jsonb);

REVOKE ALL ON quorum._surveyed FROM PUBLIC;

CREATE VIEW quorum._all_differences AS
SELECT node_id, rel::text, '' AS place FROM quorum.differences
UNION ALL
SELECT node_id, rel, place
FROM quorum._survey, quorum._in_database(database) place, jsonb_to_record(facts) f(marks jsonb),
	jsonb_to_recordset(marks) m(node_id bigint, rel text)
WHERE place <> '' AND quorum._databases_mode() <> 'home';

CREATE OR REPLACE VIEW quorum.members AS
SELECT m.*, EXISTS (SELECT FROM quorum._all_differences d WHERE d.node_id = m.node_id) AS differs, t.kind, t.priority, t.zone
FROM quorum._members() m LEFT JOIN quorum._member_traits() t USING (node_id);

DO $$
BEGIN
	COMMENT ON COLUMN quorum.members.kind IS 'data, witness or read_only';
	COMMENT ON COLUMN quorum.members.priority IS 'the voter of highest priority that keeps up is made the leader';
	COMMENT ON COLUMN quorum.members.zone IS 'the place that it would fail with, as given to alter_member()';
END
$$;

COMMENT ON COLUMN quorum.members.differs IS 'whether quorum.differences has a table of this member; at home, that of any database';

CREATE OR REPLACE VIEW quorum.status AS
SELECT s.cluster_id, s.node_name, s.node_id, s.role, s.leader, s.term, s.commit_index, s.applied_index,
	s.last_index, s.has_quorum,
	nullif(concat_ws('; ', nullif(current_setting('quorum._status_vacancy', true), ''), coalesce(s.detail, (SELECT 'rows differ from the other members'': ' ||
		string_agg(rel || place, ', ' ORDER BY place, rel) || '; see quorum.differences and quorum.resync_table'
		FROM quorum._all_differences d WHERE d.node_id = s.node_id))), '') AS detail,
	quorum._writers() AS writers, quorum._writer_name() AS writer, quorum._databases_mode() AS databases
FROM quorum._status() s;

COMMENT ON COLUMN quorum.status.databases IS 'home or all: which databases are replicated; founding or releasing while that changes';

CREATE VIEW quorum._all_schema_differences AS
SELECT *, '' AS place FROM quorum._schema_difference
UNION ALL
SELECT d.*, place FROM quorum._surveyed, jsonb_to_recordset(schema_differences) d(node_id bigint, object text, problem text);

CREATE TABLE quorum._result_mark (
	after_index bigint NOT NULL,
	object text NOT NULL,
	problem text NOT NULL
);

REVOKE ALL ON quorum._result_mark FROM PUBLIC;

GRANT SELECT ON quorum._result_mark TO quorum_admin;

INSERT INTO quorum._local_table VALUES ('quorum._result_mark');

CREATE FUNCTION quorum._check_result(listing text, may_refuse boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_result' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._logged_results(OUT label text, OUT object text, OUT problem text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_logged_results' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._own_schema_differences(OUT log_index bigint, OUT object text, OUT problem text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	SELECT coalesce((SELECT min(entry) FROM quorum._schema_log WHERE entry > after_index), after_index + 1), object, problem
	FROM quorum._result_mark
	UNION ALL
	SELECT NULL, object, problem FROM quorum._schema_difference d JOIN quorum._status() USING (node_id)
	WHERE problem <> 'is invalid' AND NOT object ^@ 'version of ' AND object NOT IN (SELECT object FROM quorum._result_mark)
		AND EXISTS (SELECT node_id FROM quorum.members WHERE kind <> 'witness'
			EXCEPT SELECT node_id FROM quorum._schema_difference WHERE object = d.object)
	ORDER BY 1, 2;
END
$$;

CREATE FUNCTION quorum._clear_schema_differences() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._result_mark;
	DELETE FROM quorum._schema_difference WHERE node_id = (SELECT node_id FROM quorum._status());
$$;

CREATE FUNCTION quorum._compare_listings(node_ids bigint[], listings json[], discredited bigint[],
	OUT node_id bigint, OUT object text, OUT problem text, OUT seen text, OUT tolerated boolean) RETURNS SETOF record
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH member AS MATERIALIZED (
		SELECT node_id, l.* FROM unnest(node_ids, listings) u(node_id, listing),
			json_to_record(listing) l(major integer, has_jobs boolean, objects json)
	), have AS MATERIALIZED (
		SELECT node_id, o.* FROM member, json_to_recordset(objects) o(object text, origin text, tolerated boolean, digest text, exact text)
	), suspect AS MATERIALIZED (
		SELECT object, bool_or(origin = 'cluster') AS required, bool_or(tolerated) AS tolerated FROM have GROUP BY object
		HAVING count(*) < cardinality(node_ids) OR min(digest) <> max(digest) OR min(exact) <> max(exact)
	), vote AS (
		SELECT node_id, object, s.tolerated, major, digest, exact,
			CASE WHEN node_id = ANY (discredited) THEN 1 ELSE cardinality(node_ids) END AS weight
		FROM suspect s CROSS JOIN member LEFT JOIN have h USING (node_id, object)
		WHERE CASE WHEN has_jobs AND object ^@ 'index ' THEN false
			WHEN h.origin IS NULL THEN required
			ELSE digest IS NOT NULL AND (required OR h.origin = 'unknown') END
	), counted AS (
		SELECT *, 2 * sum(weight) OVER (PARTITION BY object, digest) <= sum(weight) OVER (PARTITION BY object) AS outvoted,
			2 * sum(weight) OVER (PARTITION BY object, digest, major, exact) <= sum(weight) OVER (PARTITION BY object, digest, major) AS inexact,
			2 * sum(weight) FILTER (WHERE digest IS NOT NULL) OVER (PARTITION BY object) <= sum(weight) OVER (PARTITION BY object) AS is_extra
		FROM vote
	)
	SELECT node_id, object, CASE WHEN digest IS NULL THEN 'is missing' WHEN is_extra THEN 'is missing on other members' ELSE 'differs' END,
		concat(digest, exact), tolerated OR NOT outvoted
	FROM counted WHERE outvoted OR inexact
$$;

CREATE FUNCTION quorum._schema_evidence(with_log boolean) RETURNS json
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('listing', quorum._schema_listing(), 'mark', (SELECT max(after_index) FROM quorum._result_mark),
		'logged', (SELECT json_agg(r) FROM quorum._logged_results() r WHERE with_log))
	WHERE NOT EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
$$;

CREATE FUNCTION quorum._refuted_by_log(node_ids bigint[], evidence json[]) RETURNS quorum._schema_difference[]
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN count(DISTINCT node_id) < cardinality(node_ids) THEN array_agg((node_id, object, problem)::quorum._schema_difference) END
	FROM (
		SELECT node_id, object, problem, bool_or(problem IS NULL) OVER (PARTITION BY label) AS is_current
		FROM unnest(node_ids, evidence) u(node_id, e),
			json_to_recordset(nullif(e ->> 'logged', 'null')::json) r(label text, object text, problem text)
	) r WHERE is_current AND problem IS NOT NULL
$$;

CREATE FUNCTION quorum._forget_result_marks(node_ids bigint[], marks bigint[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._result_mark WHERE after_index <= marks[array_position(node_ids, (SELECT node_id FROM quorum._status()))]
$$;

CREATE OR REPLACE FUNCTION quorum._compare_schemas(OUT node_name text, OUT log_index bigint, OUT object text, OUT problem text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	names text[] := ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL);
	answered text[];
	failures jsonb := '{}';
	asked record;
	found_now text[];
	found_before text[];
	findings quorum._schema_difference[];
	refuted quorum._schema_difference[];
	with_log boolean := EXISTS (SELECT FROM quorum._schema_difference WHERE problem <> 'is invalid');
BEGIN
	FOR round IN 1..3 LOOP
		SELECT array_agg(node_id) FILTER (WHERE answer IS NOT NULL) AS ids, array_agg(node_name) FILTER (WHERE answer IS NOT NULL) AS names,
			array_agg(answer::json -> 'listing') FILTER (WHERE answer IS NOT NULL) AS listings,
			array_agg(answer::json) FILTER (WHERE answer IS NOT NULL) AS evidence,
			array_agg(node_id) FILTER (WHERE mark IS NOT NULL) AS marked, array_agg(mark) FILTER (WHERE mark IS NOT NULL) AS marks,
			max(log_index) AS log_index, jsonb_object_agg(node_name, failure) FILTER (WHERE failure IS NOT NULL) AS failed
		INTO asked FROM quorum._ask_members(coalesce(answered, names), format('SELECT quorum._schema_evidence(%L)', with_log), round > 1),
			CAST(answer::json ->> 'mark' AS bigint) mark;
		answered := coalesce(asked.names, '{}');
		failures := failures || coalesce(asked.failed, '{}');
		refuted := CASE WHEN with_log THEN quorum._refuted_by_log(asked.ids, asked.evidence) END;

		WITH compared AS (
			SELECT * FROM quorum._compare_listings(asked.ids, asked.listings, asked.marked || ARRAY(SELECT node_id FROM unnest(refuted)))
		)
		SELECT coalesce(array_agg(d::text), '{}'), coalesce(array_agg((node_id, object, problem)::quorum._schema_difference), '{}')
		INTO found_now, findings FROM (
			TABLE compared
			UNION ALL
			-- The logged digests cover some things that the listings leave out.
			SELECT *, '', true FROM unnest(refuted) WHERE node_id NOT IN (SELECT node_id FROM compared)
			UNION ALL
			-- quorum.health and tablesync_choose.c know the wording
			SELECT node_id, 'index ' || index_name, 'is invalid', '', true
			FROM unnest(asked.ids, asked.listings) u(node_id, listing), json_array_elements_text(listing -> 'unenforced') index_name
		) d
		WHERE round < 3 OR d::text IN (SELECT unnest(found_before));
		found_before := found_now;
		EXIT WHEN (with_log OR asked.marked IS NULL) AND NOT EXISTS (SELECT * FROM unnest(findings) EXCEPT TABLE quorum._schema_difference);
		with_log := true;
	END LOOP;

	-- A marked member that has been corrected needs an unmarked one to confirm that.
	IF cardinality(asked.marked) < cardinality(asked.ids) THEN
		PERFORM quorum._ask_members(names, format('SELECT quorum._forget_result_marks(%L, %L)', array_agg(node_id), array_agg(mark)), false)
		FROM unnest(asked.marked, asked.marks) m(node_id, mark)
		WHERE node_id NOT IN (SELECT node_id FROM unnest(findings) WHERE problem <> 'is invalid') HAVING count(*) > 0;
	END IF;

	IF cardinality(asked.ids) > 1 AND
		(findings <> '{}' OR EXISTS (SELECT FROM unnest(asked.listings) l WHERE (l ->> 'has_findings')::boolean)) THEN
		PERFORM quorum._ask_members(names, format('SELECT quorum._note_differences(%L, %L)', asked.ids, findings), false);
	END IF;
	RETURN QUERY SELECT node_name, asked.log_index, object, problem FROM unnest(findings) JOIN quorum._members() USING (node_id)
		UNION ALL SELECT key, NULL, NULL, value FROM jsonb_each_text(failures) ORDER BY 3, 1;
END
$$;

CREATE OR REPLACE FUNCTION quorum._check_sync(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
DECLARE
	here json;
	me bigint := (SELECT node_id FROM quorum._status());
	mine record;
	findings quorum._schema_difference[];
	fatal text[];
BEGIN
	-- A dump does not say which of two equal indexes a foreign key uses.
	PERFORM quorum._use_index(k ->> 0, k ->> 1, k ->> 2) FROM json_array_elements(source -> 'key_indexes') k;
	here := quorum._schema_listing_as_of(source ->> 'version');	-- we may have missed its rise
	SELECT array_agg(classid) FILTER (WHERE changes) AS classids, array_agg(objid) FILTER (WHERE changes) AS objids,
		array_agg(mark) FILTER (WHERE changes) AS marks, json_agg(o) AS objects INTO mine
	FROM (
		WITH h AS (SELECT * FROM json_to_recordset(here -> 'objects')
			o(classid oid, objid oid, object text, origin text, mark text, tolerated boolean, digest text, exact text)
		), s AS (SELECT * FROM json_to_recordset(source -> 'objects') o(object text, origin text, mark text, digest text))
		SELECT h.classid, h.objid, object, h.tolerated, h.digest, h.exact, s.mark,
			CASE WHEN is_copy THEN s.origin ELSE h.origin END AS origin,
			is_copy AND h.classid <> 0 AND s.mark IS DISTINCT FROM h.mark AS changes
		FROM h LEFT JOIN s USING (object),
			LATERAL (SELECT CASE WHEN s.origin IS NULL THEN false
				WHEN h.mark IS DISTINCT FROM 'local' AND (h.classid <> 0 OR NOT h.tolerated) THEN true
				ELSE h.digest = s.digest AND 'password of ' || object NOT IN (
					SELECT object FROM h JOIN s USING (object) WHERE h.classid = 0 AND h.digest <> s.digest) END IS TRUE) c(is_copy)
	) o;
	PERFORM quorum._set_origins(mine.classids, mine.objids, mine.marks);

	SELECT array_agg((node_id, object, problem)::quorum._schema_difference),
		array_agg(object || ' ' || problem ORDER BY object) FILTER (WHERE NOT tolerated) INTO findings, fatal
	FROM quorum._compare_listings(ARRAY[me, 0], ARRAY[
		json_build_object('major', here -> 'major', 'has_jobs', here -> 'has_jobs', 'objects', mine.objects), source], '{}')
	WHERE node_id = me;
	IF fatal IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'the schema of this server is not the cluster''s: ' || fatal[1],
			DETAIL = CASE WHEN cardinality(fatal) = 1 THEN 'Nothing else differs.'
				ELSE format('%s more: %s.', cardinality(fatal) - 1, array_to_string(fatal[2:10], ', ')) END,
			HINT = 'The server log names statements that have failed. Correct the object here with quorum.replicate_ddl = off.';
	END IF;
	DELETE FROM quorum._result_mark;
	PERFORM quorum._note_differences(ARRAY[me], findings);
END
$$;

DO $$
BEGIN
	IF EXISTS (TABLE quorum.replicated_table) AND NOT EXISTS (TABLE quorum._object_origin) THEN
		PERFORM quorum._add_origins('unknown');
	END IF;
END
$$;

CREATE FUNCTION quorum._refuse_own_rows(schema_name text, table_name text, digest text, origin bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_refuse_own_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE TABLE quorum._comparison (
	table_id integer PRIMARY KEY,
	requested_at timestamptz NOT NULL,	-- of the last round
	is_requested boolean NOT NULL,		-- a pass over the table has to begin, after the one that is under way
	stepped_at timestamptz,
	compared_at timestamptz,			-- the end of the last pass
	relation text COLLATE "C",			-- where the next step begins; NULL unless a pass is under way
	key text,
	next_key text,
	range_rows integer,
	compared_rows bigint NOT NULL DEFAULT 0,
	failures integer NOT NULL DEFAULT 0,	-- of steps, in a row
	problem text,						-- of the last step
	omission text						-- what the pass has left out
);

CREATE INDEX _comparison_order ON quorum._comparison (stepped_at NULLS FIRST, table_id);

REVOKE ALL ON quorum._comparison FROM PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._comparison', '1.3');

CREATE VIEW quorum._comparable AS
SELECT table_id, relid FROM quorum.replicated_table WHERE relid IS NOT NULL AND NOT asynchronous
UNION ALL SELECT 0, 'pg_catalog.pg_largeobject'::regclass::oid
UNION ALL SELECT 2147483647, 'pg_catalog.pg_matviews'::regclass::oid;

CREATE FUNCTION quorum._comparable_relations(table_id integer, root oid) RETURNS SETOF oid
LANGUAGE sql STABLE STRICT ROWS 1 SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH RECURSIVE tree AS (
		SELECT oid, relkind FROM pg_class WHERE oid = root
		UNION ALL
		SELECT inhrelid, (SELECT relkind FROM pg_class WHERE oid = inhrelid)
		FROM tree JOIN pg_inherits ON inhparent = tree.oid WHERE relkind = 'p'
	)
	SELECT oid FROM tree WHERE relkind = 'r'
	UNION ALL
	SELECT oid FROM pg_class WHERE table_id = 2147483647 AND relkind = 'm'
$$;

CREATE FUNCTION quorum._begin_comparison(requested timestamptz) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._comparison WHERE table_id NOT IN (SELECT table_id FROM quorum._comparable);
	INSERT INTO quorum._comparison (table_id, requested_at, is_requested) SELECT table_id, requested, true FROM quorum._comparable
	ON CONFLICT (table_id) DO UPDATE SET requested_at = requested, is_requested = true;
$$;

REVOKE ALL ON FUNCTION quorum._begin_comparison(timestamptz) FROM PUBLIC;

CREATE FUNCTION quorum._note_comparison(id integer, ended timestamptz, next_relation text, next_key_columns text,
	next_low text, next_rows integer, step_rows bigint, step_problem text, step_omission text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- The first step of a pass uses up the request. One that arrives during the pass stays for the
	-- next.
	UPDATE quorum._comparison SET is_requested = false, compared_rows = 0, omission = NULL WHERE table_id = id AND relation IS NULL;
	UPDATE quorum._comparison SET stepped_at = ended, relation = next_relation, key = next_key_columns, next_key = next_low,
		range_rows = next_rows, compared_rows = compared_rows + step_rows, problem = step_problem,
		failures = CASE WHEN step_problem IS NULL THEN 0 ELSE failures + 1 END, omission = coalesce(omission, step_omission),
		compared_at = CASE WHEN next_relation IS NULL AND coalesce(omission, step_omission) IS NULL THEN ended ELSE compared_at END
	WHERE table_id = id;
END
$$;

REVOKE ALL ON FUNCTION quorum._note_comparison(integer, timestamptz, text, text, text, integer, bigint, text, text) FROM PUBLIC;

CREATE FUNCTION quorum._comparison_round_is_due() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT NOT EXISTS (SELECT FROM quorum._comparison, CAST(current_setting('quorum.verify_interval') AS interval) pause
		WHERE table_id = 0 AND requested_at BETWEEN now() - pause AND now() + pause)
$$;

CREATE FUNCTION quorum._due_comparison() RETURNS SETOF quorum._comparison
LANGUAGE sql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp SET enable_sort = off SET jit = off AS $$
	SELECT * FROM quorum._comparison c
	WHERE (is_requested OR relation IS NOT NULL) AND (failures = 0 OR now() NOT BETWEEN stepped_at AND stepped_at +
			least(failures * failures * interval '1 s', interval '5 min', current_setting('quorum.verify_interval')::interval))
		AND (SELECT true FROM quorum._comparable WHERE table_id = c.table_id)
	ORDER BY stepped_at NULLS FIRST, table_id LIMIT 1
$$;

CREATE FUNCTION quorum._next_comparison(OUT table_id integer, OUT relid oid, OUT name text, OUT next_name text,
	OUT is_partition boolean, OUT key text, OUT next_key text, OUT range_rows integer) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH due AS MATERIALIZED (
		SELECT d.*, (SELECT relid FROM quorum._comparable WHERE table_id = d.table_id) FROM quorum._due_comparison() d
	)
	SELECT table_id, coalesce(r.oid, 0), name, next_name, r.oid IS DISTINCT FROM relid, key,
		CASE WHEN name = relation OR r.oid = relid THEN next_key END, range_rows
	FROM due LEFT JOIN LATERAL (
		SELECT oid, name, lead(name) OVER (ORDER BY name) AS next_name
		FROM (SELECT oid, oid::regclass::text COLLATE "C" FROM quorum._comparable_relations(table_id, relid) oid
			WHERE table_id <> 2147483647 OR oid NOT IN (TABLE quorum._own_relation)) n(oid, name)
		WHERE relation IS NULL OR name >= relation OR oid = relid
		ORDER BY name LIMIT 1) r ON true
$$;

CREATE FUNCTION quorum._compare_undivided(rel oid) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	mark_id integer := CASE WHEN rel = 'pg_largeobject'::regclass THEN 0 ELSE 2147483647 END;
	seen record;
BEGIN
	SELECT min(format('member "%s": %s', node_name, detail)) FILTER (WHERE digest IS NULL) AS problem,
		count(DISTINCT digest) FILTER (WHERE node_name NOT IN (SELECT node_name FROM quorum.difference WHERE table_id = mark_id)) > 1 AS differs
	INTO seen FROM (
		SELECT * FROM quorum._compare_large_objects() WHERE mark_id = 0
		UNION ALL
		SELECT * FROM quorum._compare_views(rel, mark_id) WHERE mark_id <> 0 AND table_name IS NOT NULL) answer;
	IF seen.differs AND seen.problem IS NULL THEN
		PERFORM quorum.verify(rel);
	END IF;
	RETURN seen.problem;
END
$$;

CREATE FUNCTION quorum._key_order(rel oid, key text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(string_agg(DISTINCT CASE WHEN collation_oid = 100 OR opcintype = 'jsonb'::regtype THEN
			(SELECT concat(datcollate, pg_database_collation_actual_version(oid)) FROM pg_database WHERE datname = current_database())
		WHEN collation_oid <> 0 THEN concat(pg_collation_actual_version(collation_oid)) ELSE '' END COLLATE "C", ','))
	FROM pg_index, unnest(indclass::oid[], indcollation::oid[]) k(class_oid, collation_oid)
	JOIN pg_opclass o ON o.oid = class_oid
	WHERE indrelid = rel AND indisunique AND key = (
		SELECT string_agg(attname, ', ' ORDER BY place) FROM unnest(indkey::int2[]) WITH ORDINALITY c(number, place)
		JOIN pg_attribute ON (attrelid, attnum) = (rel, number) WHERE place <= indnkeyatts)
	HAVING NOT bool_or(opcintype = ANY ('{record, anyarray, anyrange, anymultirange}'::regtype[]))
$$;

CREATE FUNCTION quorum._verify_part(table_id integer, bounds text[], partition text, key text, low text, high text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_verify_part' LANGUAGE C STABLE PARALLEL UNSAFE;

CREATE FUNCTION quorum._cluster_query_poll(log_index bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_cluster_query_poll' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._request_comparison() RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_request_comparison' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum._compare_next_part(home_round timestamptz DEFAULT NULL) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_compare_next_part' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE VIEW quorum._database_to_compare AS
SELECT database FROM quorum._surveyed, quorum._comparison
WHERE table_id = 0 AND (comparison_is_due OR NOT comparison_is_due AND comparison_round IS DISTINCT FROM requested_at);

CREATE VIEW quorum.verify_progress WITH (security_barrier) AS
SELECT relid::regclass AS rel,
	CASE WHEN failures > 0 THEN 'retrying' WHEN relation IS NOT NULL THEN 'comparing'
		WHEN is_requested IS NOT FALSE THEN 'waiting' WHEN omission IS NOT NULL THEN 'left out' ELSE 'compared' END AS state,
	compared_at, coalesce(compared_rows, 0) AS compared_rows,
	(SELECT sum(greatest(reltuples, 0)::bigint)::bigint FROM quorum._comparable_relations(table_id, relid) oid JOIN pg_class USING (oid)
		WHERE table_id NOT IN (0, 2147483647)) AS estimated_rows,
	coalesce(CASE WHEN CASE table_id WHEN 2147483647 THEN pg_has_role('pg_read_all_data', 'USAGE') ELSE quorum._may_read(relid) END
		THEN problem END, omission) AS detail
FROM quorum._comparable LEFT JOIN quorum._comparison USING (table_id);

COMMENT ON VIEW quorum.verify_progress IS 'how far the comparison of rows in the background is, for each table';

COMMENT ON COLUMN quorum.verify_progress.rel IS 'the table; pg_largeobject for all large objects, pg_matviews for all materialized views';

COMMENT ON COLUMN quorum.verify_progress.state IS 'waiting, comparing, retrying, compared, or left out';

COMMENT ON COLUMN quorum.verify_progress.compared_at IS 'when the background comparison last came to the end of the table; NULL if never';

COMMENT ON COLUMN quorum.verify_progress.compared_rows IS 'the rows of the current pass over the table, or else of the last one';

COMMENT ON COLUMN quorum.verify_progress.estimated_rows IS 'the rows of the table, as the planner estimates them';

COMMENT ON COLUMN quorum.verify_progress.detail IS 'why it is left out; or why the last step has failed, if you may read the whole table';

GRANT SELECT ON quorum.verify_progress TO PUBLIC;

CREATE VIEW quorum._comparison_health AS
SELECT 'comparison'::text AS check_name, NULL::text AS node_name, CASE WHEN failing_names <> '{}' THEN 'warning' ELSE 'ok' END AS state,
	concat_ws('; ',
		CASE WHEN failing_names <> '{}' THEN 'rows cannot be compared: ' || array_to_string(failing_names[:10], ', ') END,
		CASE WHEN listed = 0 THEN 'no round has begun yet'
			WHEN due > 0 THEN format('%s of %s tables are compared in this round', listed - due, listed)
			WHEN databases_due > 0 THEN format('%s further databases are still to be compared in this round', databases_due)
			ELSE 'the last round ended at ' || date_trunc('second', last_step) END,
		CASE WHEN left_out > 0 THEN format('%s left out, which only quorum.verify() compares', left_out) END) AS detail,
	'quorum.verify_progress says why. A member that cannot read its rows may have a damaged disk.'::text AS hint
FROM (
	SELECT count(*) AS listed, count(*) FILTER (WHERE is_requested OR relation IS NOT NULL) AS due, max(stepped_at) AS last_step,
		count(omission) AS left_out, (SELECT count(*) FROM quorum._database_to_compare) AS databases_due,
		array_agg(relid::regclass::text ORDER BY table_id) FILTER (WHERE failures >= 10) ||
			ARRAY(SELECT unnest(incomparable_tables) || place FROM quorum._surveyed ORDER BY database) AS failing_names
	FROM quorum._comparison JOIN quorum._comparable USING (table_id)) c
WHERE current_setting('quorum.verify_rate', true) <> '0' AND (SELECT count(*) FROM quorum._member_traits() WHERE kind <> 'witness') > 1;

DO $$
BEGIN
	IF NOT EXISTS (TABLE quorum._version) THEN
		INSERT INTO quorum._own_large_object SELECT oid FROM pg_catalog.pg_largeobject_metadata ON CONFLICT DO NOTHING;
	END IF;
END
$$;

DO $$
BEGIN
	IF EXISTS (TABLE quorum._version) THEN
		PERFORM quorum._share_large_objects();
	END IF;
END
$$;

CREATE FUNCTION quorum._apply_ahead(node bigint, incarnation bigint, counter bigint, applied_index bigint,
	try_rows boolean, lock_wait_ms integer, insists boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._apply_ahead(bigint, bigint, bigint, bigint, boolean, integer, boolean) FROM PUBLIC;

CREATE FUNCTION quorum._wants_all_databases() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(quorum._databases_mode(), current_setting('quorum.databases')) IN ('founding', 'all')
$$;

CREATE OR REPLACE FUNCTION quorum._check_tables() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH RECURSIVE relation AS (
		SELECT c.*, c.oid::regclass::text AS name
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'quorum') AND c.relpersistence <> 't'
			AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
	), replicable AS (
		SELECT * FROM relation WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence = 'p'
	), column_type AS (
		SELECT DISTINCT atttypid FROM replicable r JOIN pg_attribute ON attrelid = r.oid
	), trigger_word AS MATERIALIZED (
		SELECT DISTINCT oid, regexp_split_to_table(lower(prosrc), '\W+') AS word FROM pg_proc WHERE oid IN (SELECT tgfoid FROM pg_trigger)
	), xid_type(oid) AS (
		SELECT unnest('{xid,xid8,pg_snapshot,txid_snapshot}'::regtype[])::oid
		UNION
		SELECT whole FROM xid_type x JOIN (
			SELECT oid, greatest(typbasetype, typelem) FROM pg_type
			UNION ALL SELECT reltype, atttypid FROM relation r JOIN pg_attribute ON attrelid = r.oid WHERE relkind = 'c') t(whole, part) ON part = x.oid
	), pattern(gets_xid, writes) AS (
		VALUES ('\m(txid_current|pg_current_xact_id|pg_current_snapshot)\w*"?\s*\(',
			'\m(insert\s+into|merge\s+into|delete\s+from|update\M[^;]*\mset|truncate|nextval|setval)\M')
	), routine AS (
		SELECT p.oid, proname, prorettype, coalesce(pg_get_function_sqlbody(p.oid), prosrc) AS body FROM pg_proc p
		WHERE p.oid >= 16384 AND pronamespace <> 'quorum'::regnamespace AND probin IS NULL
	), at_login(evtname, body) AS (
		SELECT evtname, body FROM pg_event_trigger JOIN routine r ON r.oid = evtfoid WHERE evtevent = 'login' AND evtenabled IN ('O', 'A')
		UNION
		SELECT evtname, r.body FROM at_login l, regexp_matches(lower(l.body), '(\w+)"?\s*\(', 'g') called JOIN routine r ON lower(proname) = called[1]
	), writers(are_several) AS (
		SELECT coalesce(quorum._writers(), current_setting('quorum.writers')) = 'all'
	), needs_one_writer(subject, severity, object, problem, fix) AS (
		SELECT 'unlogged tables', 'warning', 'table ' || name, 'is unlogged: it stays on the server on which it is written, empty on the others',
			format('ALTER TABLE %s SET LOGGED', name)
		FROM relation WHERE relkind = 'r' AND relpersistence = 'u'
		UNION ALL
		SELECT 'stored transaction ids', 'warning', format('column %s.%I', name, attname),
			'stores transaction ids: each member counts its own, so they repeat, and mean nothing on the others',
			'-- store quorum.current_xact_id() to identify a transaction, and use a feed to read changes in order'
		FROM pattern, replicable r JOIN pg_attribute ON attrelid = r.oid JOIN pg_type t ON t.oid = atttypid
		LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
		WHERE attnum > 0 AND (atttypid IN (TABLE xid_type) OR coalesce(pg_get_expr(adbin, adrelid), typdefault) ~* gets_xid)
		UNION ALL
		SELECT 'stored transaction ids', 'warning', 'function ' || oid::regprocedure,
			'may store transaction ids: each member counts its own, so they repeat, and mean nothing on the others',
			'-- store quorum.current_xact_id() to identify a transaction, and use a feed to read changes in order'
		FROM pattern, routine WHERE body ~* gets_xid AND (prorettype = 'trigger'::regtype OR body ~* writes)
		UNION ALL
		SELECT 'ascending sequences', 'info', 'sequences', 'give unique values, but from a block per server: there are gaps, and a later row may get a smaller value', NULL
		FROM relation WHERE relkind = 'S' HAVING count(*) > 0
		UNION ALL
		SELECT 'jobs of pg_cron', 'warning', 'extension pg_cron', 'runs each job on every member', '-- see "Jobs that run once" in doc/using/neighbors.md'
		FROM pg_extension WHERE extname = 'pg_cron'
		UNION ALL
		SELECT 'fixed OIDs of types', 'info', 'types',
			'can have other OIDs on each member, which misleads a client that remembers them: ' || string_agg(t.oid::regtype::text, ', ' ORDER BY typname), NULL
		FROM pg_type t WHERE t.oid >= 16384 AND typnamespace <> 'quorum'::regnamespace AND typtype IN ('b', 'e', 'r') AND typarray <> 0
			AND (t.oid IN (TABLE column_type) OR typarray IN (TABLE column_type))
		HAVING count(*) > 0
	)
	SELECT 'warning', 'table ' || name,
		'has no primary key: UPDATE and DELETE look for rows by all columns, on each member, which is slow without an index',
		format('ALTER TABLE %s ADD COLUMN row_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY', name)
	FROM replicable t
	WHERE NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = t.oid AND i.indisvalid
		AND (i.indisprimary OR i.indisreplident))
	UNION ALL
	SELECT severity, object, problem, fix FROM needs_one_writer, writers WHERE are_several
	UNION ALL
	SELECT CASE WHEN bool_or(severity = 'warning') THEN 'warning' ELSE 'info' END, 'quorum.writers',
		'is all, but an application that relies on these needs one writer: ' || string_agg(DISTINCT subject, ', ' ORDER BY subject),
		CASE WHEN quorum._writers() IS NULL THEN 'ALTER SYSTEM SET quorum.writers = ''one'' -- and reload, before the cluster is founded'
			ELSE 'SELECT quorum.set_writers(''one'')' END
	FROM needs_one_writer, writers WHERE are_several HAVING count(*) > 0
	UNION ALL
	SELECT 'info', 'table ' || name, 'is unlogged: each change of writer empties it, as a crash does', NULL
	FROM relation, writers WHERE relkind = 'r' AND relpersistence = 'u' AND NOT are_several
	UNION ALL
	SELECT 'warning', 'index ' || name, 'is invalid on this server: queries do not use it, and it may lack rows',
		format('REINDEX INDEX %s', name)
	FROM relation r JOIN pg_index ON indexrelid = r.oid WHERE NOT indisvalid AND relkind = 'i'
	UNION ALL
	SELECT 'error', 'table ' || name, 'is partitioned by the hash of an enum, which differs from server to server',
		'-- partition it by LIST, or by the hash of another column'
	FROM relation r JOIN pg_partitioned_table p ON p.partrelid = r.oid
	WHERE partstrat = 'h' AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (partclass) AND opcintype = 'anyenum'::regtype)
	UNION ALL
	SELECT 'error', 'table ' || r.name, 'is an unlogged partition, which a crash would empty on one server alone',
		format('ALTER TABLE %s SET LOGGED', r.name)
	FROM relation r JOIN replicable t ON t.oid = pg_partition_root(r.oid) WHERE r.relkind = 'r' AND r.relpersistence = 'u'
	UNION ALL
	SELECT 'warning', 'table ' || r.name, 'is a partition of an unlogged table, so its rows are not replicated',
		'-- create the partitioned table without UNLOGGED, or this one with it'
	FROM relation r JOIN relation t ON t.oid = pg_partition_root(r.oid) WHERE r.relkind = 'r' AND r.relpersistence = 'p' AND t.relpersistence = 'u'
	UNION ALL
	SELECT 'info', 'table ' || conrelid::regclass,
		format('has exclusion constraint %I: writers on different servers can conflict although their rows do not', conname), NULL
	FROM writers, pg_constraint JOIN replicable t ON t.oid = conrelid WHERE contype = 'x' AND are_several
	UNION ALL
	SELECT 'info', coalesce('trigger ' || quote_ident(t.tgname) || ' on ' || t.tgrelid::regclass, 'function ' || p.oid::regprocedure),
		'may write outside the database: that happens on one server only, and again when a conflict (40001) is retried', NULL
	FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang LEFT JOIN pg_trigger t ON t.tgfoid = p.oid AND t.tgparentid = 0
	WHERE l.lanname NOT IN ('c', 'internal') AND p.pronamespace <> 'pg_catalog'::regnamespace
		AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e')
		AND (NOT l.lanpltrusted OR coalesce(pg_get_function_sqlbody(p.oid), p.prosrc)
			~* '\m(dblink|dblink_exec|http_post|http_get|lo_export)\M|\mcopy\M[^;]*\mto\s+(program\M|'')')
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || t.tgrelid::regclass,
		format('mentions table %s, which is not replicated: a transaction cannot write both (quorum.mixed_transactions)', o.name),
		format('SELECT quorum.add_table(%L)', o.name)
	FROM pg_trigger t JOIN quorum.tables r ON r.rel = t.tgrelid JOIN trigger_word w ON w.oid = t.tgfoid
	JOIN replicable o ON lower(o.relname) = w.word
	WHERE NOT EXISTS (SELECT FROM quorum.tables WHERE rel = o.oid)
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || r.name,
		'is enabled for replicas, but does not run where rows come from the log: what it does is in the log, too',
		format('ALTER TABLE %s ENABLE TRIGGER %I', r.name, t.tgname)
	FROM pg_trigger t JOIN relation r ON r.oid = t.tgrelid WHERE NOT t.tgisinternal AND t.tgenabled IN ('A', 'R')
		AND t.tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace)
	UNION ALL
	SELECT DISTINCT 'warning', 'event trigger ' || quote_ident(evtname),
		'writes at login: logins then fail on a read-only member, without a majority, and when they conflict',
		format('ALTER EVENT TRIGGER %I DISABLE -- or let it write only tables that are not replicated', evtname)
	FROM pattern, at_login WHERE body ~* writes
	UNION ALL
	SELECT 'info', 'foreign table ' || name, 'is read from its source by each server for itself', NULL
	FROM relation WHERE relkind = 'f'
	UNION ALL
	SELECT 'info', 'materialized view ' || name, 'sends all of its rows to the other servers at each REFRESH', NULL
	FROM relation WHERE relkind = 'm'
	UNION ALL
	SELECT 'warning', format('sequence %I.%I', schemaname, sequencename),
		'has used more than half of its values, and gaps between the servers'' blocks use up more',
		format('ALTER SEQUENCE %I.%I AS bigint NO MINVALUE NO MAXVALUE -- and widen the columns that store it', schemaname, sequencename)
	FROM pg_sequences WHERE NOT cycle AND abs(last_value::numeric - start_value) >
		abs(CASE WHEN increment_by > 0 THEN max_value ELSE min_value END - last_value::numeric)
	UNION ALL
	SELECT 'info', 'extension ' || string_agg(extname, ', ' ORDER BY extname),
		'has to be installed on each server; CREATE EXTENSION is run by itself', NULL
	FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum') HAVING count(*) > 0
	UNION ALL
	SELECT 'error', 'extension ' || extname, 'does not work in a cluster. ' || reason, format('DROP EXTENSION %I -- and use %s', extname, instead)
	FROM pg_extension JOIN quorum._unsupported_extension u ON u.name = extname
	UNION ALL
	SELECT 'error', 'table cron.job_run_details', 'is replicated, so the members that start a job at the same time conflict',
		'SELECT quorum.remove_table(''cron.job_run_details'')'
	FROM quorum.tables WHERE (schema_name, table_name) = ('cron', 'job_run_details')
	UNION ALL
	SELECT 'info', 'publication ' || quote_ident(pubname), 'exists on every server, but its subscribers'' replication slots do not', NULL
	FROM pg_publication
	UNION ALL
	SELECT 'warning', 'subscription ' || quote_ident(subname), 'stays on this server, and stops when this server does', NULL
	FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()
	UNION ALL
	SELECT 'error', 'subscription ' || quote_ident(subname), 'uses two_phase, which is not supported for replicated tables',
		'-- create it again without that option'
	FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() AND subtwophasestate <> 'd'
	UNION ALL
	SELECT 'info', 'database ' || quote_ident(datname), 'is not replicated: without quorum.databases = all, only one database of a server is', NULL
	FROM pg_database WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database()) AND NOT quorum._wants_all_databases()
	UNION ALL
	SELECT 'info', 'roles', 'are copied to a joining server with their passwords, unless it has one of the same name; pg_hba.conf is not copied', NULL
	FROM pg_roles WHERE rolcanlogin AND NOT rolsuper AND rolname <> 'quorum_member' HAVING count(*) > 0
	UNION ALL
	SELECT 'warning', 'role ' || member::regrole, 'can add a server to the cluster, and thereby gain a superuser''s access',
		format('REVOKE quorum_admin FROM %s', member::regrole)
	FROM pg_auth_members JOIN pg_roles r ON r.oid = member WHERE roleid = 'quorum_admin'::regrole AND NOT rolsuper
$$;

CREATE OR REPLACE FUNCTION quorum._workers_needed(OUT purpose text, OUT workers bigint) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT * FROM (VALUES
		('the permanent ones of pg_quorum', 4 + (current_setting('quorum.http_address') <> '')::int::bigint),
		('applying or copying in parallel',
			greatest(current_setting('quorum.max_parallel_apply_workers')::int, current_setting('quorum.copy_workers')::int)),
		('appointing the writer', (coalesce(quorum._writers(), current_setting('quorum.writers')) = 'one')::int),
		('index jobs', 1),
		('applying in the further databases', (SELECT count(*) FROM pg_database WHERE quorum._wants_all_databases()
			AND datname NOT IN ('template0', current_setting('quorum.database')) AND datconnlimit <> -2)),
		('visiting them', 2 * quorum._wants_all_databases()::int),
		('merging', EXISTS (SELECT FROM quorum.tables WHERE is_asynchronous)::int),
		('feeds', EXISTS (SELECT FROM quorum.feeds)::int),
		('sagas', least((SELECT count(DISTINCT owner) FROM quorum.saga WHERE state IN ('running', 'compensating')), 8)),
		('logical replication', (current_setting('max_logical_replication_workers') <> '0')::int +
			(SELECT count(*) FROM pg_subscription WHERE subenabled)),
		('other extensions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type !~ '^(pg_quorum|logical replication|autovacuum|wal|parallel worker$)'
			AND backend_type <> ALL ('{client backend,background writer,checkpointer,archiver,startup,io worker,slotsync worker}')))
	) w(purpose, workers) WHERE w.workers > 0;
END
$$;

CREATE OR REPLACE FUNCTION quorum._check_settings() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH address AS (
		SELECT current_setting('quorum.address') ~ '^(127\.|localhost:|\[::1\])' AS is_loopback
	)
	SELECT 'error', 'shared_preload_libraries', 'lacks pg_quorum: only its data types work',
		'-- add pg_quorum to shared_preload_libraries, and restart'
	FROM pg_settings WHERE name = 'quorum.database' AND context <> 'postmaster'
	UNION ALL
	SELECT 'error', 'quorum.database', format('is %L: this database does not take part, unless quorum.databases is all', current_setting('quorum.database')),
		format('ALTER SYSTEM SET quorum.database = %L -- and restart', current_database())
	WHERE current_setting('quorum.database') <> current_database() AND NOT quorum._wants_all_databases()
	UNION ALL
	SELECT 'warning', 'quorum.address', 'is a loopback address: only servers on this machine can join',
		'ALTER SYSTEM SET quorum.address = ''HOST:7432'' -- and restart'
	FROM address WHERE is_loopback
	UNION ALL
	SELECT 'error', 'listen_addresses', 'other machines do not reach this server, and cannot join through it',
		'ALTER SYSTEM SET listen_addresses = ''*'' -- and restart'
	FROM address WHERE NOT is_loopback AND NOT EXISTS (
		SELECT FROM unnest(string_to_array(current_setting('listen_addresses'), ',')) a
		WHERE trim(a) !~ '^(127\.|localhost$|::1$|$)')
	UNION ALL
	SELECT 'warning', 'quorum.ssl', 'is off: rows cross the network in clear',
		'ALTER SYSTEM SET quorum.ssl = ''require'' -- on all members, but only once each has a certificate and the CA''s file'
	FROM address WHERE NOT is_loopback AND current_setting('quorum.ssl') = 'off'
	UNION ALL
	SELECT 'error', name, 'is 0: members keep their progress in a replication origin', format('ALTER SYSTEM SET %s = 10 -- and restart', name)
	FROM pg_settings WHERE setting = '0' AND name = CASE
		WHEN current_setting('server_version_num')::int >= 180000 THEN 'max_active_replication_origins' ELSE 'max_replication_slots' END
	UNION ALL
	SELECT 'warning', 'max_prepared_transactions', 'is set, but PREPARE TRANSACTION is refused after a write to a replicated table', NULL
	WHERE current_setting('max_prepared_transactions') <> '0' AND NOT quorum._version_at_least('1.1')
	UNION ALL
	SELECT 'warning', 'default_transaction_isolation', 'is serializable, which prevents write skew only among the sessions of one server',
		CASE WHEN quorum._version_at_least('1.1') THEN '-- set quorum.serializable to cluster' ELSE '-- update all members to version 1.1' END
	WHERE (current_setting('default_transaction_isolation') = 'serializable'
			OR EXISTS (SELECT FROM pg_db_role_setting WHERE 'default_transaction_isolation=serializable' = ANY (setconfig)))
		AND (current_setting('quorum.serializable') = 'local' OR NOT quorum._version_at_least('1.1')) AND quorum._writers() IS DISTINCT FROM 'one'
	UNION ALL
	SELECT 'warning', 'max_worker_processes',
		format('is %s, but %s are needed (%s); parallel queries take further ones', current_setting('max_worker_processes'), sum(workers),
			string_agg(purpose || ': ' || workers, ', ')),
		format('ALTER SYSTEM SET max_worker_processes = %s -- and restart', greatest(sum(workers), 16))
	FROM quorum._workers_needed() HAVING sum(workers) > current_setting('max_worker_processes')::int
$$;

CREATE FUNCTION quorum._fix_for_this_server(fix text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN fix !~ '^(ALTER (?!SYSTEM )|DROP |CREATE )' OR current_setting('quorum.peers') = ''
			OR NOT EXISTS (SELECT FROM pg_settings WHERE name = 'quorum.peers' AND context = 'postmaster')
		THEN fix
		WHEN (SELECT cluster_id IS NULL FROM quorum._status())
		THEN 'BEGIN; SELECT set_config(''quorum.replicate_ddl'', ''off'', true) FROM quorum.status '
			'WHERE cluster_id IS NULL; ' || regexp_replace(fix, '( -- [^"]*)?$', '; COMMIT\1')
		ELSE fix END
$$;

CREATE OR REPLACE FUNCTION quorum.check_database() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET quorum.allow_stale_state = on SET jit = off AS $$
#variable_conflict use_column
BEGIN
	-- If the library is not preloaded, any of its functions loads it, which defines the settings that are read below.
	PERFORM quorum.id_node(0);
	RETURN QUERY SELECT severity, object, problem, quorum._fix_for_this_server(fix)
		FROM (SELECT * FROM quorum._check_settings() UNION ALL SELECT * FROM quorum._check_tables()
			UNION ALL SELECT * FROM quorum._check_type_oids()) found
		ORDER BY array_position('{error,warning,info}', found.severity), found.object;
	-- superusers only, unless granted
	IF has_function_privilege('pg_hba_file_rules()', 'EXECUTE') AND current_setting('quorum.address') !~ '^(127\.|localhost:|\[::1\])' THEN
		RETURN QUERY SELECT 'error', 'pg_hba.conf', 'does not let other members in, who log in as quorum_member',
			'-- add "host all quorum_member samenet scram-sha-256", then SELECT pg_reload_conf()'
		WHERE NOT EXISTS (SELECT FROM pg_hba_file_rules() r WHERE r.type LIKE 'host%' AND r.auth_method <> 'reject'
			AND r.address !~ '^(127\.|::1|localhost|samehost)' AND r.user_name && '{all,quorum_member}'
			AND r.database && ARRAY['all', current_database()::text]);
	END IF;
END
$$;

CREATE TABLE quorum._repair (
	id bigint PRIMARY KEY,
	node_id bigint NOT NULL,
	node_name text NOT NULL,
	method text NOT NULL,
	table_id integer,
	table_name text,
	cause text NOT NULL,
	source text NOT NULL,
	requested boolean NOT NULL,
	started timestamptz NOT NULL,	-- with node_id, this identifies a repair before it has an id
	ended timestamptz,
	outcome text NOT NULL,
	detail text,
	database oid NOT NULL			-- the number of the table's database; 0 for a rebuild
);

REVOKE ALL ON quorum._repair FROM PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._repair', '1.3');

CREATE TABLE quorum._own_repair (
	LIKE quorum._repair,
	trusts_source boolean NOT NULL,	-- an administrator has named the source
	attempts integer NOT NULL,		-- to save the source's copy
	is_loading boolean NOT NULL,	-- the copy is saved, and only a rebuild can complete the tables
	is_reported boolean NOT NULL	-- the log has the outcome
);

CREATE UNIQUE INDEX _own_repair_single ON quorum._own_repair ((true));

REVOKE ALL ON quorum._own_repair FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._own_repair');

CREATE VIEW quorum._known_repair AS
SELECT r.*, CASE WHEN outcome = 'running' AND method = 'rebuild' THEN (
		SELECT 'cannot load the copy that it has saved: ' || substring(stopped_reason, '^table sync failed: (.*)')
		FROM quorum._members() m WHERE m.node_id = r.node_id AND reachable) END AS failure
FROM (
	TABLE quorum._repair
	UNION ALL
	SELECT NULL, node_id, node_name, method, table_id, table_name, cause, source, requested, started, ended, outcome, detail, database
	FROM quorum._own_repair
	WHERE outcome = 'running' AND method = 'rebuild' AND (node_id, started) NOT IN (SELECT node_id, started FROM quorum._repair)
) r;

REVOKE ALL ON quorum._known_repair FROM PUBLIC;

CREATE VIEW quorum.repairs AS
SELECT id, node_name, method, table_name, cause, source, requested, started, ended, outcome,
	coalesce('it ' || rtrim(failure, '.') || '. Remove the cause on that member, which keeps trying', detail) AS detail,
	(SELECT datname FROM pg_database
		WHERE method = 'table' AND CASE database WHEN 0 THEN datname = current_database() ELSE oid = database END) AS database_name
FROM quorum._known_repair;

GRANT SELECT ON quorum.repairs TO PUBLIC;

COMMENT ON VIEW quorum.repairs IS
	'the last 1,000 rebuilds and automatic repairs of tables, of all members; each is evidence of a fault';

COMMENT ON COLUMN quorum.repairs.id IS 'number of the repair, ascending; NULL on a member during its own rebuild';

COMMENT ON COLUMN quorum.repairs.node_name IS 'the member that was repaired';

COMMENT ON COLUMN quorum.repairs.method IS 'table: the rows of one table were copied. rebuild: the schema and all rows were';

COMMENT ON COLUMN quorum.repairs.table_name IS 'that table; NULL for a rebuild';

COMMENT ON COLUMN quorum.repairs.cause IS 'what was wrong with the member';

COMMENT ON COLUMN quorum.repairs.source IS 'the member that was copied from';

COMMENT ON COLUMN quorum.repairs.requested IS 'whether an administrator has called rebuild()';

COMMENT ON COLUMN quorum.repairs.started IS 'when the repair began';

COMMENT ON COLUMN quorum.repairs.ended IS 'when it ended; NULL while it is running';

COMMENT ON COLUMN quorum.repairs.outcome IS
	'running, repaired, failed (nothing was changed), or ineffective (the member was rebuilt, and still differs)';

COMMENT ON COLUMN quorum.repairs.detail IS 'what was changed, or why the repair failed or does not get on';

COMMENT ON COLUMN quorum.repairs.database_name IS 'the database of that table; NULL for a rebuild, or if the database is gone';

CREATE FUNCTION quorum._ask_member(node_name text, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_ask_member' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum._note_repair(repair json, replaced bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._repair := json_populate_record(NULL::quorum._repair, repair);
BEGIN
	UPDATE quorum._repair SET outcome = 'failed', ended = r.started,
		detail = format('member "%s" has taken over its turn', r.node_name)
	WHERE id = replaced AND outcome = 'running';
	-- The end of a known repair.
	UPDATE quorum._repair SET (source, ended, outcome, detail) = (r.source, r.ended, r.outcome, r.detail)
	WHERE (node_id, started) = (r.node_id, r.started) AND r.outcome <> 'running';
	-- A new repair. One that has ended already, as after a rebuild without the turn, is only history.
	IF NOT EXISTS (SELECT FROM quorum._repair
		WHERE (node_id, started) = (r.node_id, r.started) OR (outcome = 'running' AND r.outcome = 'running'))
	THEN
		r.id := (SELECT coalesce(max(id), 0) + 1 FROM quorum._repair);
		INSERT INTO quorum._repair SELECT r.*;
		DELETE FROM quorum._repair WHERE id <= r.id - 1000 AND outcome <> 'running';
	END IF;
END
$$;

CREATE FUNCTION quorum._submit_repair(repair json, replaced bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_submit_repair' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._turn_holder(node bigint, is_requested boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.node_name FROM quorum._repair r JOIN quorum._members() m USING (node_id)
	WHERE outcome = 'running' AND node_id <> node AND (reachable OR (method = 'rebuild' AND NOT is_requested))
$$;

CREATE FUNCTION quorum._take_turn(repair json, is_urgent boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._repair := json_populate_record(NULL::quorum._repair, repair);
	running bigint := (SELECT id FROM quorum._repair WHERE outcome = 'running' AND (node_id, started) <> (r.node_id, r.started));
BEGIN
	IF is_urgent AND NOT (SELECT has_quorum FROM quorum._status()) THEN
		RETURN;
	END IF;
	IF quorum._turn_holder(r.node_id, r.requested) IS NULL THEN
		PERFORM quorum._submit_repair(repair, coalesce(running, 0));
	END IF;
	-- Another member's entry may have come just before ours, so only the table shows who has won.
	IF NOT EXISTS (SELECT FROM quorum._repair WHERE (node_id, started, outcome) = (r.node_id, r.started, 'running')) THEN
		RAISE object_in_use USING MESSAGE = 'another member has the turn to be repaired';
	END IF;
END
$$;

CREATE FUNCTION quorum._begin_repair(method text, table_id integer, table_name text, cause text, source text,
	requested boolean, trusts_source boolean, database oid DEFAULT 0) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	DELETE FROM quorum._own_repair WHERE is_reported;
	INSERT INTO quorum._own_repair
	SELECT 0, s.node_id, s.node_name, method, table_id, table_name, cause, source, requested, clock_timestamp(),
		NULL, 'running', NULL, database, trusts_source, 0, false, false
	FROM quorum._status() s ON CONFLICT DO NOTHING;
	IF FOUND THEN
		RAISE LOG 'pg_quorum: this member is % from member "%": %',
			coalesce('repairing table ' || table_name, 'being rebuilt'), source, cause;
	END IF;
	RETURN FOUND;
END
$$;

CREATE FUNCTION quorum._end_repair(result text, more text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair;
BEGIN
	UPDATE quorum._own_repair SET outcome = result, ended = clock_timestamp(), is_loading = false,
		detail = nullif(concat_ws('; ', CASE WHEN result <> 'failed' THEN detail END, more), '')
	WHERE outcome = 'running' RETURNING * INTO r;
	IF FOUND THEN
		RAISE LOG 'pg_quorum: the % %', coalesce('repair of table ' || r.table_name, 'rebuild of this member'),
			concat_ws(': ', CASE result WHEN 'repaired' THEN 'is complete' WHEN 'failed' THEN 'has failed' ELSE 'was ineffective' END, r.detail);
	END IF;
END
$$;

CREATE FUNCTION quorum._report_repair() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair;
BEGIN
	SELECT * INTO r FROM quorum._own_repair WHERE outcome <> 'running' AND NOT is_reported;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	PERFORM quorum._ask_member((
			SELECT node_name FROM quorum.members
			WHERE node_id <> r.node_id AND reachable AND stopped_index IS NULL AND kind <> 'witness'
			ORDER BY applied_index DESC NULLS LAST LIMIT 1),
		format('SELECT quorum._submit_repair(%L, 0)', to_json(r)));
	UPDATE quorum._own_repair SET is_reported = true WHERE started = r.started;
END
$$;

CREATE FUNCTION quorum._local_flaw(of_table integer) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN EXISTS (SELECT FROM quorum._own_schema_differences()) THEN 'has a schema that differs'
		WHEN EXISTS (SELECT FROM quorum.differences d WHERE node_id = s.node_id
			AND (of_table IS NULL OR rel = (SELECT relid FROM quorum.replicated_table WHERE table_id = of_table))) THEN 'has rows that differ'
		WHEN EXISTS (SELECT FROM quorum._unverified WHERE table_id = coalesce(of_table, table_id)) THEN 'has rows that are still to be compared'
		END
	FROM quorum._status() s
$$;

CREATE FUNCTION quorum._own_flaw(of_table integer, of_database oid DEFAULT 0) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN EXISTS (SELECT FROM quorum._members() WHERE node_id = s.node_id AND stopped_index IS NOT NULL) THEN 'has stopped applying the log'
		WHEN EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
			OR EXISTS (TABLE quorum._catch_up) THEN 'is copying tables itself'
		ELSE (
			SELECT flaw || quorum._in_database(database) FROM (
				SELECT of_database
				UNION ALL SELECT database FROM quorum._surveyed WHERE of_table IS NULL AND (is_damaged OR has_unverified)
			) d(database), quorum._ask_database(database, format('SELECT quorum._local_flaw(%L)', of_table)) flaw
			WHERE flaw IS NOT NULL LIMIT 1)
		END
	FROM quorum._status() s
$$;

CREATE FUNCTION quorum._confirmed_here(candidates text[], target text, of_table integer) RETURNS text[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	WITH compared AS MATERIALIZED (
		SELECT v.* FROM (
			SELECT relid FROM quorum.replicated_table WHERE table_id = of_table AND relid IS NOT NULL
			UNION ALL SELECT NULL WHERE of_table IS NULL) t, quorum.verify(relid) v
		WHERE digest IS NOT NULL OR of_table IS NOT NULL
	)
	SELECT array_agg(name ORDER BY place) FROM unnest(candidates) WITH ORDINALITY c(name, place)
	WHERE NOT EXISTS (
		SELECT FROM compared own LEFT JOIN compared other ON other.table_name = own.table_name AND other.node_name <> name
		WHERE own.node_name = name GROUP BY own.table_name
		HAVING bool_or(other.digest = own.digest AND (of_table IS NULL OR other.node_name <> target)) IS NOT TRUE
			AND (of_table IS NOT NULL OR bool_or(other.node_name <> target)))
$$;

CREATE FUNCTION quorum._confirmed_source(candidates text[], target text, of_table integer, of_database oid) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	number oid;
BEGIN
	-- A database whose survey has no inventory is new, and has yet to get the extension.
	FOREACH number IN ARRAY of_database || ARRAY(SELECT quorum._further_databases() WHERE of_table IS NULL
		EXCEPT SELECT database FROM quorum._surveyed WHERE inventory IS NULL AND NOT has_failed)
	LOOP
		candidates := quorum._ask_database(number, format('SELECT quorum._confirmed_here(%L, %L, %L)', candidates, target, of_table))::text[];
		EXIT WHEN candidates IS NULL;
	END LOOP;
	RETURN candidates[1];
END
$$;

CREATE FUNCTION quorum._repair_sources(of_table integer, named text, of_database oid DEFAULT 0, OUT sound text[], OUT flaws text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	m record;
	flaw text;
BEGIN
	sound := '{}';
	FOR m IN
		SELECT o.*, r.server_version FROM quorum.members o LEFT JOIN quorum._reports() r USING (node_id)
		WHERE o.node_id <> (SELECT node_id FROM quorum._status()) AND kind <> 'witness' AND node_name = coalesce(named, node_name)
		ORDER BY kind <> 'data', role = 'leader', applied_index DESC NULLS LAST, o.node_id
	LOOP
		BEGIN
			flaw := CASE WHEN NOT m.reachable THEN 'cannot be reached'
				WHEN m.stopped_index IS NOT NULL THEN 'has stopped applying the log'
				WHEN m.kind = 'data' AND NOT m.is_voter THEN 'is joining'
				WHEN of_table IS NULL AND m.server_version / 10000 > current_setting('server_version_num')::integer / 10000
					THEN 'runs a newer PostgreSQL, whose schema pg_dump cannot read here'
				WHEN named IS NULL THEN quorum._ask_member(m.node_name, format('SELECT quorum._own_flaw(%L, %L)', of_table, of_database)) END;
		EXCEPTION WHEN connection_exception OR admin_shutdown OR crash_shutdown OR cannot_connect_now OR too_many_connections THEN
			flaw := 'does not answer on its SQL port';
		END;
		IF flaw IS NULL THEN
			sound := sound || m.node_name;
		ELSE
			flaws := concat_ws(', ', flaws, format('"%s" %s', m.node_name, flaw));
		END IF;
	END LOOP;
	flaws := coalesce(flaws, 'there is no other member with tables');
END
$$;

CREATE FUNCTION quorum._cease_writing(source text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum._status());
BEGIN
	IF quorum._ask_member(source, 'SELECT node_id FROM quorum._writer')::bigint IS DISTINCT FROM me THEN
		RETURN;
	END IF;
	RAISE LOG 'pg_quorum: this member hands over to member "%" as the writer, in order to be repaired', source;
	PERFORM quorum.move_writer(source);
EXCEPTION WHEN OTHERS THEN
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('this member is the writer, and could not hand over to "%s": %s', source, SQLERRM),
		HINT = 'Make another member the writer with quorum.move_writer() first.';
END
$$;

CREATE FUNCTION quorum._local_findings(stop_reason text, stop_schema text, stop_table text,
	OUT kind text, OUT table_id integer, OUT table_name text, OUT cause text, OUT is_of_rows boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	WITH plain AS (SELECT * FROM quorum.replicated_table WHERE NOT asynchronous)
	SELECT 'stop', p.table_id, p.relid::regclass::text, stop_reason, stop_table <> ''
	FROM (SELECT (SELECT coalesce(pg_partition_root(c.oid), c.oid) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE (nspname, relname) = (stop_schema, stop_table))::oid) t(relid) LEFT JOIN plain p USING (relid)
	WHERE stop_reason <> ''
	UNION ALL
	SELECT 'schema', NULL, NULL, 'its schema differs' || coalesce(' since entry ' || min(log_index), '') || ': ' ||
		array_to_string((array_agg(object || ' ' || problem ORDER BY object))[:3], ', ') ||
		CASE WHEN count(*) > 3 THEN format(', and %s more', count(*) - 3) ELSE '' END, false
	FROM quorum._own_schema_differences() HAVING count(*) > 0 AND stop_reason = ''
	UNION ALL
	-- A mark that has come with a copy may be outdated; _verify_copies() renews or clears it.
	SELECT 'mark', p.table_id, p.relid::regclass::text,
		format('its rows of %s differed at entry %s', d.rel, d.log_index) || CASE WHEN d.skipped IS NOT NULL THEN ', which was skipped' ELSE '' END, true
	FROM quorum.differences d JOIN quorum._status() s USING (node_id) LEFT JOIN plain p ON p.relid = d.rel
	WHERE stop_reason = '' AND NOT EXISTS (SELECT FROM quorum._unverified u WHERE u.table_id = coalesce(p.table_id, u.table_id));
END
$$;

CREATE FUNCTION quorum._findings(stop_reason text, stop_schema text, stop_table text, stop_database oid,
	OUT database oid, OUT kind text, OUT table_id integer, OUT table_name text, OUT cause text, OUT is_of_rows boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan SET jit = off AS $$
#variable_conflict use_column
DECLARE
	stop_is_further boolean := stop_database <> 0 AND stop_table <> '';
BEGIN
	RETURN QUERY
	SELECT * FROM (
		SELECT 0::oid AS database, * FROM quorum._local_findings(stop_reason, stop_schema, stop_table) WHERE NOT stop_is_further
		UNION ALL
		SELECT CASE WHEN table_id IS NULL THEN 0 ELSE database END, kind, table_id, table_name,
			cause || CASE kind WHEN 'stop' THEN '' ELSE quorum._in_database(database) END, is_of_rows
		FROM (
			SELECT stop_database WHERE stop_is_further
			UNION ALL SELECT database FROM quorum._surveyed WHERE is_damaged AND stop_reason = ''
		) d(database), json_to_recordset(quorum._visit(database,
			format('SELECT json_agg(f) FROM quorum._local_findings(%L, %L, %L) f', stop_reason, stop_schema, stop_table))::json)
			f(kind text, table_id integer, table_name text, cause text, is_of_rows boolean)
	) f
	ORDER BY kind = 'mark', (SELECT max(id) FROM quorum._repair r JOIN quorum._status() USING (node_id)
		WHERE (r.database, r.table_id) = (f.database, f.table_id)) NULLS FIRST, cause
	LIMIT 6;
END
$$;

CREATE FUNCTION quorum._repair_limit(node bigint, of_table integer, new_cause text, since timestamptz, of_database oid) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN bool_or(outcome = 'ineffective' AND cause = new_cause) THEN 'a rebuild has not removed this difference'
		WHEN of_table IS NULL AND bool_or(outcome IN ('repaired', 'ineffective') AND started > since)
			THEN 'it has been rebuilt once already within quorum.auto_repair_interval'
		WHEN count(*) FILTER (WHERE started > since) >= 3 THEN
			format('it has had three %s within quorum.auto_repair_interval', coalesce('repairs of table ' || max(table_name), 'attempts at a rebuild')) ||
			coalesce(', and the last has failed: ' || (array_agg(CASE outcome WHEN 'failed' THEN detail END ORDER BY id DESC))[1], '') END
	FROM quorum._repair WHERE node_id = node AND table_id IS NOT DISTINCT FROM of_table AND database = of_database AND NOT requested
$$;

CREATE FUNCTION quorum._needs_rebuild(node bigint, old_cause text) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum._repair WHERE (node_id, method, cause) = (node, 'table', old_cause)
		AND (outcome = 'repaired' OR detail ~ 'is defined differently|the schema of this server|is missing on this member|only a rebuild'))
$$;

CREATE FUNCTION quorum._try_repair(table_id integer, table_name text, cause text, is_of_rows boolean, may_rebuild boolean,
	database oid DEFAULT 0) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT s FROM quorum._status() s);
	sources record;
	source text;
	obstacle text;
BEGIN
	IF table_id IS NULL AND NOT may_rebuild THEN
		RETURN '';
	END IF;
	sources := quorum._repair_sources(table_id, NULL, database);
	source := sources.sound[1];
	IF source IS NULL THEN
		RETURN 'no other member is sound: ' || sources.flaws;
	ELSIF table_id IS NOT NULL AND quorum._ask_member(source, format('SELECT quorum._needs_rebuild(%s, %L)', me.node_id, cause))::boolean THEN
		RETURN quorum._try_repair(NULL, NULL, cause, is_of_rows, may_rebuild);
	-- With one other member, a difference does not show which of the two has the right rows.
	ELSIF is_of_rows AND cardinality(sources.sound) < 2 THEN
		RETURN format('no second member confirms that "%s" has the right rows', source) ||
			CASE WHEN sources.flaws ^@ '"' THEN ': ' || sources.flaws ELSE '' END;
	END IF;

	-- The history is read on the source, since ours is out of date if we have stopped applying.
	obstacle := quorum._ask_member(source, format($q$SELECT coalesce(quorum._repair_limit(%1$s, %2$L, %3$L, %4$L, %5$L),
			'it waits for the repair of member "' || quorum._turn_holder(%1$s, false) || '"')$q$,
		me.node_id, table_id, cause, to_json(clock_timestamp() - current_setting('quorum.auto_repair_interval')::interval) #>> '{}', database));
	-- Only an administrator may decide to give up what exists on this server alone.
	IF obstacle IS NULL AND table_id IS NULL THEN
		obstacle := 'a rebuild would lose ' || quorum._rebuild_losses(quorum._ask_member(source, 'SELECT quorum._schema_listing()')::json);
	END IF;
	IF obstacle IS NOT NULL THEN
		RETURN obstacle;
	END IF;

	IF cardinality(sources.sound) > 1 THEN
		source := quorum._ask_member(source, format('SELECT quorum._confirmed_source(%L, %L, %L, %L)', sources.sound, me.node_name, table_id, database));
	END IF;
	IF source IS NULL THEN
		RETURN format('no two other members agree on the rows of %s', coalesce(table_name, 'all tables'));
	END IF;
	PERFORM quorum._cease_writing(source);
	PERFORM quorum._begin_repair(CASE WHEN table_id IS NULL THEN 'rebuild' ELSE 'table' END, table_id, table_name, cause, source, false, false, database);
	RETURN NULL;
END
$$;

CREATE FUNCTION quorum._resync_by_number(of_table integer, source text, target text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	SELECT quorum.resync_table((SELECT relid FROM quorum.replicated_table WHERE table_id = of_table), source, target);
	SELECT message FROM quorum.resync_state WHERE table_id = of_table AND good;
$$;

CREATE FUNCTION quorum._repair_table() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair := (SELECT o FROM quorum._own_repair o);
BEGIN
	PERFORM quorum._ask_member(r.source, format('SELECT quorum._take_turn(%L, false)', to_json(r)));
	PERFORM quorum._end_repair('repaired',
		quorum._ask_database(r.database, format('SELECT quorum._resync_by_number(%s, %L, %L)', r.table_id, r.source, r.node_name)));
END
$$;

CREATE FUNCTION quorum._wake_rebuild() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_wake_rebuild' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum._version_allows_repairs() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_version_allows_repairs' LANGUAGE C VOLATILE PARALLEL RESTRICTED;

CREATE FUNCTION quorum.rebuild(source text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT m FROM quorum.members m JOIN quorum._status() s USING (node_id) WHERE s.role NOT IN ('stopped', 'fenced', 'removed', 'standby'));
	sources record;
	holder text;
	r quorum._own_repair;
BEGIN
	IF me IS NULL OR current_database() <> current_setting('quorum.database') THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'only a member of a cluster can be rebuilt, in its database quorum.database',
			HINT = 'See quorum.status. A server that takes no part has to join again.';
	END IF;
	PERFORM quorum._refuse_on_witness();
	PERFORM quorum.require_version('1.3') WHERE NOT quorum._version_allows_repairs();
	IF source IS NOT NULL AND source NOT IN (SELECT node_name FROM quorum.members WHERE kind <> 'witness') THEN
		RAISE undefined_object USING MESSAGE = format('there is no member named "%s" that has tables', source);
	ELSIF source = me.node_name THEN
		RAISE invalid_parameter_value USING MESSAGE = format('member "%s" cannot be its own source', source);
	END IF;

	-- An earlier repair must have been reported before another can begin. If a rebuild is running
	-- already, we only wait for it.
	r := quorum._ask_member(NULL, 'SELECT quorum._report_repair(); SELECT o FROM quorum._own_repair o')::quorum._own_repair;
	IF (r.method, r.outcome) IS DISTINCT FROM ('rebuild', 'running') THEN
		sources := quorum._repair_sources(NULL, source);
		IF sources.sound = '{}' THEN
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'there is no sound member to rebuild this one from',
				DETAIL = format('Of the others, %s.', sources.flaws),
				HINT = 'To take a member whose rows or schema are in doubt, name it: quorum.rebuild(source => ...).';
		END IF;
		holder := quorum._ask_member(sources.sound[1], format('SELECT quorum._turn_holder(%s, true)', me.node_id));
		IF holder IS NULL THEN
			PERFORM quorum._cease_writing(sources.sound[1]);
		END IF;
		IF holder IS NOT NULL OR NOT quorum._ask_member(NULL, format($q$SELECT quorum._begin_repair('rebuild', NULL, NULL, %L, %L, true, %L)$q$,
			format('role %I has called quorum.rebuild()', session_user), sources.sound[1], source IS NOT NULL))::boolean
		THEN
			RAISE object_in_use USING MESSAGE = format('member "%s" is being repaired', coalesce(holder, me.node_name)),
				HINT = 'Try again when quorum.repairs shows that it has ended.';
		END IF;
	END IF;

	PERFORM quorum._wake_rebuild();
	LOOP
		r := quorum._ask_member(NULL, 'SELECT o FROM quorum._own_repair o')::quorum._own_repair;
		EXIT WHEN r.outcome IS DISTINCT FROM 'running';
		-- From this point on the rebuild is retried forever, and the caller should not wait for
		-- that.
		IF r.is_loading AND 'sync failed' = ANY (quorum._causes(0)) THEN
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'this member could not load the copy that it has saved',
				DETAIL = (SELECT detail FROM quorum._status()), HINT = 'It keeps trying in the background. Remove the cause.';
		END IF;
		PERFORM pg_sleep(0.1);
	END LOOP;
	-- The row is deleted if the rebuild did not get the turn.
	IF r.outcome IS NULL OR r.outcome = 'failed' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this member could not be rebuilt, and is unchanged',
			DETAIL = coalesce(r.detail, 'Another member has the turn to be repaired.');
	ELSIF r.detail IS NOT NULL THEN
		RAISE WARNING 'this member was rebuilt: %', r.detail;
	END IF;
END
$$;

COMMENT ON FUNCTION quorum.rebuild(text) IS
	'replaces this member''s schema, roles and rows by those of member source, by default a sound one, and returns when that is done. '
	'Local objects that depend on the cluster''s are dropped. The writer hands over first. A rollback does not undo it';

REVOKE ALL ON FUNCTION quorum.rebuild(text) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.rebuild(text) TO quorum_admin;

CREATE FUNCTION quorum._repair_obstacle(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_repair_obstacle' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum._repair_health AS
SELECT 'repair' AS check_name, m.node_name,
	CASE WHEN r.failure IS NOT NULL THEN 'critical'
		WHEN r.outcome = 'running' OR obstacle <> 'quorum.auto_repair is off' THEN 'warning'
		WHEN obstacle IS NULL AND r.outcome <> 'repaired' AND is_faulty THEN 'warning' ELSE 'ok' END AS state,
	CASE WHEN r.failure IS NOT NULL THEN format('is being rebuilt, and %s', r.failure)
		WHEN r.outcome = 'running' THEN format('is being %s from "%s": %s', done, r.source, r.cause)
		WHEN obstacle IS NOT NULL THEN 'cannot heal: ' || obstacle
		WHEN r.outcome = 'failed' THEN
			format('%scould not be %s: %s', CASE WHEN NOT is_faulty THEN 'has no known fault now, but ' END, done, r.detail)
		ELSE format('was %s from "%s" at %s: %s', done, r.source, date_trunc('second', r.ended), concat_ws('; ', r.cause, r.detail)) END AS detail,
	CASE WHEN r.failure IS NOT NULL THEN
			'It has no usable tables until then, and keeps trying. Remove the cause on that member, for example by enlarging a full volume; its server log has more. '
			'Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
		WHEN r.outcome = 'running' THEN 'It goes on by itself, also after a restart; see quorum.join_progress and quorum.status there.'
		WHEN obstacle IS NULL THEN 'Remove the cause. If the member does not try again, call quorum.resync_table() or quorum.rebuild() there; see quorum.repairs.'
		ELSE 'It heals by itself once that changes. Otherwise call quorum.resync_table() or quorum.rebuild() on that member; see quorum.repairs.' END AS hint
FROM quorum._members() m CROSS JOIN quorum._repair_obstacle(m.node_id) obstacle
CROSS JOIN LATERAL (
	SELECT m.stopped_index IS NOT NULL OR m.node_id IN (
		SELECT node_id FROM quorum._all_differences
		UNION ALL SELECT node_id FROM quorum._all_schema_differences WHERE problem <> 'is invalid')
) f(is_faulty)
LEFT JOIN (
	SELECT DISTINCT ON (node_id) *, coalesce('given the rows of ' || table_name, 'rebuilt') AS done FROM quorum._known_repair
	WHERE outcome = 'running' OR ended > now() - interval '1 day' ORDER BY node_id, id DESC NULLS FIRST
) r ON r.node_id = m.node_id
WHERE r.outcome IS NOT NULL OR (obstacle IS NOT NULL AND m.reachable);

GRANT SELECT ON quorum._repair_health TO PUBLIC;

CREATE OR REPLACE FUNCTION quorum._index_jobs_follow(objects jsonb) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	o record;
BEGIN
	FOR o IN
		SELECT job_id, objid, object_names, dropped
		FROM jsonb_to_recordset(objects) AS b(job_id bigint, classid oid, objid oid, objsubid integer)
			JOIN quorum.index_job USING (job_id),
			pg_identify_object_as_address(classid, objid, objsubid),
			LATERAL (SELECT object_names IS NULL OR
				EXISTS (SELECT FROM pg_attribute WHERE attrelid = objid AND attnum = objsubid AND attisdropped)) d(dropped)
		WHERE dropped OR (statement ^@ 'REFRESH' AND object_names <> ARRAY[schema_name, index_name])
	LOOP
		IF o.dropped THEN
			DELETE FROM quorum.index_job WHERE job_id = o.job_id;
		ELSE
			UPDATE quorum.index_job
			SET schema_name = o.object_names[1], index_name = o.object_names[2],
				statement = concat(substring(statement, '^REFRESH MATERIALIZED VIEW (?:CONCURRENTLY )?'), o.objid::regclass,
					substring(statement, ' WITH NO DATA$')),
				depends_on = quorum._index_job_dependencies(o.objid)::jsonb
			WHERE job_id = o.job_id;
		END IF;
		-- the index worker may have read the job already; from now on it waits for the row
		PERFORM pg_stat_clear_snapshot();
		PERFORM pg_cancel_backend(pid) FROM pg_stat_activity
		WHERE backend_type = 'pg_quorum index worker' AND application_name = 'job ' || o.job_id AND datname = current_database();
	END LOOP;
END
$$;

CREATE FUNCTION quorum._rebuild_objects(source json, OUT classid oid, OUT objid oid, OUT object text,
	OUT is_local boolean, OUT is_dropped boolean, OUT is_lost boolean, OUT keeps_rows boolean) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH RECURSIVE there AS MATERIALIZED (
		-- The source's objects.
		SELECT DISTINCT ON (object) * FROM json_to_recordset(source -> 'objects') o(object text, origin text, tolerated boolean, digest text, exact text)
	), replicated AS MATERIALIZED (
		-- The tables that are replicated now, or were before an earlier attempt, or were loaded by
		-- that attempt.
		SELECT relid FROM quorum._tablesync_relation UNION TABLE quorum._catch_up UNION SELECT relid FROM quorum._tablesync_table
	), here AS MATERIALIZED (
		-- This server's objects. Where it is unknown who created one, it counts as local unless the
		-- source has it too.
		SELECT h.*, c.rel, t.object IS NOT NULL AS is_there, t.tolerated AS is_tolerated_there,
			h.digest = t.digest IS TRUE AND (h.classid <> 'pg_extension'::regclass OR h.exact = t.exact) AS is_equal,
			CASE WHEN h.origin = 'cluster' OR t.object = 'schema public' THEN false
				WHEN h.origin = 'unknown' THEN t.object IS NULL ELSE t.origin IS DISTINCT FROM 'cluster' END AS is_local
		FROM quorum._schema_objects(source ->> 'version') h
		JOIN (SELECT classid, objid, rel FROM quorum._catalog_objects(NULL) OFFSET 0) c USING (classid, objid) LEFT JOIN there t USING (object)
	), kept_table AS MATERIALIZED (
		-- The third exception: ordinary tables that the source would create just so, but without
		-- our rows.
		SELECT objid FROM here JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid)
		WHERE is_equal AND is_tolerated_there AND objid NOT IN (TABLE replicated)
			AND CASE relkind WHEN 'r' THEN pg_relation_size(objid) > 0 ELSE relkind = 'p' END
	), extension_with_tables AS MATERIALIZED (
		-- These are dropped even if they are equal, since their tables cannot be dropped without
		-- them.
		SELECT refobjid FROM pg_depend WHERE deptype = 'e' AND classid = 'pg_class'::regclass
			AND (objid IN (TABLE replicated) OR quorum._object_name(classid, objid) IN (SELECT object FROM there))
	), edge AS MATERIALIZED (
		-- Dropping the first object of an edge drops the second, as DROP ... CASCADE will.
		SELECT refclassid AS from_class, refobjid AS from_id, classid, objid FROM pg_depend WHERE refobjid >= 16384 OR refclassid = 'pg_namespace'::regclass
		-- A part takes its whole along, as the rule of a view does.
		UNION SELECT classid, objid, refclassid, refobjid FROM pg_depend WHERE deptype IN ('i', 'e') AND objid >= 16384
	), dropped AS (
		-- What we drop on purpose, and then all that the edges lead to. Roles and the database are
		-- reset instead.
		SELECT classid, objid FROM here
		WHERE NOT is_local AND CASE classid
			WHEN 'pg_authid'::regclass THEN false
			WHEN 'pg_database'::regclass THEN false
			WHEN 'pg_namespace'::regclass THEN NOT is_there
			WHEN 'pg_extension'::regclass THEN NOT is_equal OR objid IN (TABLE extension_with_tables)
			ELSE NOT (is_equal AND rel IN (TABLE kept_table)) END
		UNION
		SELECT e.classid, e.objid FROM dropped d JOIN edge e ON (from_class, from_id) = (d.classid, d.objid)
	)
	SELECT classid, objid, object, is_local, d.objid IS NOT NULL,
		d.objid IS NOT NULL AND is_local AND mark IS NOT NULL AND NOT is_equal,
		classid = 'pg_class'::regclass AND object ^@ 'table '
			AND (objid NOT IN (TABLE replicated) OR (is_tolerated_there AND NOT tolerated AND objid NOT IN (TABLE quorum._catch_up))) IS TRUE
	FROM here LEFT JOIN dropped d USING (classid, objid)
$$;

CREATE FUNCTION quorum._rebuild_losses(source json) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	o record;
	has_rows boolean;
	loss text;
	losses text[] := ARRAY(
		SELECT format('replication slot %s', slot_name) FROM pg_replication_slots
		WHERE database = current_database() AND NOT slot_name ^@ 'pg_quorum_feed_'
		UNION ALL
		SELECT format('the local changes of prepared transaction "%s"', gid) COLLATE "default" FROM quorum._prepared JOIN quorum._status() ON local_node = node_id);
BEGIN
	FOR o IN
		SELECT r.*, c.relkind, c.reltablespace, r.classid = 'pg_class'::regclass AND r.objid IN (SELECT srrelid FROM pg_subscription_rel) AS is_subscribed
		FROM quorum._rebuild_objects(source) r LEFT JOIN pg_class c ON (c.tableoid, c.oid) = (r.classid, r.objid) WHERE is_dropped ORDER BY object
	LOOP
		has_rows := false;
		IF o.keeps_rows AND o.relkind = 'r' THEN
			EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', o.objid::regclass) INTO has_rows;
		END IF;
		loss := CASE WHEN o.is_lost THEN 'local ' || o.object
			WHEN has_rows THEN 'the local rows of ' || o.object
			WHEN o.is_subscribed THEN 'the subscription to ' || o.object
			WHEN o.reltablespace <> 0 THEN 'the tablespace of ' || o.object END;
		IF loss IS NOT NULL THEN
			losses := array_append(losses, loss);
		END IF;
	END LOOP;
	RETURN nullif(array_to_string(losses[:5], ', '), '') ||
		CASE WHEN cardinality(losses) > 5 THEN format(', and %s more', cardinality(losses) - 5) ELSE '' END;
END
$$;

CREATE FUNCTION quorum._dismantle(source json) RETURNS text[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	objects text[];
BEGIN
	WITH o AS MATERIALIZED (
		SELECT * FROM quorum._rebuild_objects(source)
	), forgotten AS (
		-- Origins are also found by name, so an old row would make the new object a local one.
		DELETE FROM quorum._object_origin g WHERE classid <> 'pg_authid'::regclass AND ((classid, objid) IN (
			SELECT classid, objid FROM o WHERE NOT is_local) OR name IN (SELECT object FROM o WHERE NOT is_local))
	)
	SELECT array_agg(classid || ' ' || objid ORDER BY classid <> 'pg_event_trigger'::regclass, NOT object ^@ 'table ', objid DESC)
	INTO objects FROM o WHERE is_dropped AND NOT is_local;
	INSERT INTO quorum._catch_up SELECT relid FROM quorum._tablesync_relation UNION SELECT relid FROM quorum._tablesync_table ON CONFLICT DO NOTHING;
	DELETE FROM quorum._tablesync_table;
	DELETE FROM quorum.replicated_table;
	RETURN coalesce(objects, '{}');
END
$$;

CREATE FUNCTION quorum._shared_roles(source json, OUT role oid, OUT mark text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT a.oid, o.mark FROM pg_authid a
	JOIN json_to_recordset(source -> 'objects') o(object text, origin text, mark text) ON object = quorum._object_name(a.tableoid, a.oid)
	WHERE a.oid >= 16384 AND origin <> 'local'
$$;

CREATE FUNCTION quorum._extra_roles(source json) RETURNS oid[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT ARRAY(
		SELECT objid FROM quorum._schema_objects(source ->> 'version') WHERE classid = 'pg_authid'::regclass AND origin = 'cluster'
			AND object NOT IN (SELECT object FROM json_to_recordset(source -> 'objects') o(object text)))
$$;

CREATE FUNCTION quorum._prepare_rebuild(source json, is_home boolean) RETURNS name[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	roles oid[] := ARRAY(SELECT role FROM quorum._shared_roles(source) WHERE is_home);
BEGIN
	IF to_regnamespace('public') IS NULL AND EXISTS (SELECT FROM json_to_recordset(source -> 'objects') o(object text) WHERE object = 'schema public') THEN
		CREATE SCHEMA public AUTHORIZATION pg_database_owner;
		GRANT USAGE ON SCHEMA public TO PUBLIC;
	END IF;
	UPDATE pg_authid SET rolpassword = NULL, rolvaliduntil = NULL, rolconnlimit = -1 WHERE oid = ANY (roles);
	RETURN ARRAY(SELECT pg_get_userbyid(unnest(roles)));
END
$$;

CREATE FUNCTION quorum._reset_privileges(object text, acl aclitem[], initial aclitem[], roles oid[] DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('REVOKE ALL ON %s FROM %s CASCADE', object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
		FROM (SELECT DISTINCT grantee FROM aclexplode(nullif(acl, '{}'))) g WHERE roles IS NULL OR grantee < 16384 OR grantee = ANY (roles)
		UNION ALL
		SELECT format('GRANT %s ON %s TO %s%s', privilege_type, object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
		FROM aclexplode(nullif(initial, '{}')) WHERE grantee = 0 OR grantee IN (SELECT oid FROM pg_authid)
	LOOP
		EXECUTE command;
	END LOOP;
END
$$;

CREATE FUNCTION quorum._reset_kept_objects(source json, is_home boolean) RETURNS oid[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	shared oid[] := ARRAY(SELECT role FROM quorum._shared_roles(source));
	extra oid[] := CASE WHEN is_home THEN quorum._extra_roles(source) END;
	roles oid[] := CASE WHEN is_home THEN shared || extra ELSE ARRAY(SELECT oid FROM pg_authid WHERE oid >= 16384) END;
	cluster_objects text[] := ARRAY(SELECT object FROM json_to_recordset(source -> 'objects') o(object text, origin text) WHERE origin <> 'local');
	db pg_database := (SELECT d FROM pg_database d WHERE datname = current_database());
	o record;
BEGIN
	-- Memberships between the cluster's roles come back with the dump; those in local roles stay.
	-- Only from PostgreSQL 16 on does a membership have an OID and dependencies, hence the detour
	-- through jsonb.
	IF is_home THEN
		DELETE FROM pg_auth_members WHERE roleid = ANY (extra) OR (member = ANY (roles) AND (roleid < 16384 OR roleid = ANY (roles || 'quorum_admin'::regrole::oid)));
		DELETE FROM pg_shdepend WHERE classid = 'pg_auth_members'::regclass AND objid NOT IN (SELECT (to_jsonb(m) ->> 'oid')::oid FROM pg_auth_members m);
		DELETE FROM pg_db_role_setting WHERE setrole = ANY (roles) AND setdatabase IN (0, db.oid);
		DELETE FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass AND objoid = ANY (roles);
	ELSE
		DELETE FROM pg_db_role_setting WHERE setdatabase = db.oid;
		DELETE FROM pg_shdescription WHERE (classoid, objoid) = ('pg_database'::regclass, db.oid);
	END IF;
	IF NOT is_home OR quorum._object_name('pg_database'::regclass, db.oid) = ANY (cluster_objects) THEN
		DELETE FROM pg_db_role_setting WHERE is_home AND setrole = 0 AND setdatabase IN (0, db.oid);
		EXECUTE format('ALTER DATABASE %I CONNECTION LIMIT -1', db.datname);
		PERFORM quorum._reset_privileges(format('DATABASE %I', db.datname), db.datacl, acldefault('d', db.datdba)) WHERE db.datacl IS NOT NULL;
	END IF;

	-- The schemas that this attempt has created have their privileges already.
	FOR o IN
		SELECT * FROM pg_namespace n WHERE nspname = 'public' OR (quorum._object_name(n.tableoid, n.oid) = ANY (cluster_objects)
			AND NOT EXISTS (SELECT FROM quorum._tablesync_table WHERE unit < 0 AND n.tableoid || ' ' || n.oid = ANY (columns))
			AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (n.tableoid, n.oid, 'e')))
	LOOP
		PERFORM quorum._reset_privileges(format('SCHEMA %I', o.nspname), o.nspacl, NULL);
		UPDATE pg_namespace SET nspacl = NULL WHERE oid = o.oid;
		EXECUTE format('COMMENT ON SCHEMA %I IS %L', o.nspname, CASE o.nspname WHEN 'public' THEN 'standard public schema' END);
		IF o.nspname = 'public' THEN
			ALTER SCHEMA public OWNER TO pg_database_owner;
			GRANT USAGE ON SCHEMA public TO PUBLIC;
			UPDATE pg_namespace SET nspacl = '{pg_database_owner=UC/pg_database_owner,=U/pg_database_owner}' WHERE oid = o.oid;
		END IF;
	END LOOP;

	-- The objects of PostgreSQL, and of the extensions that were kept.
	PERFORM quorum._reset_privileges(kind || ' ' || (pg_identify_object(g.classid, g.objid, 0)).identity, acl, coalesce(initprivs, standard), roles)
	FROM (
		SELECT 'ROUTINE', tableoid, oid, pronamespace, proacl, acldefault('f', proowner) FROM pg_proc WHERE proacl IS NOT NULL
		UNION ALL SELECT 'TABLE', tableoid, oid, relnamespace, relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)
			FROM pg_class WHERE relacl IS NOT NULL
		UNION ALL SELECT 'LANGUAGE', tableoid, oid, 'pg_catalog'::regnamespace, lanacl, acldefault('l', lanowner)
			FROM pg_language WHERE lanacl IS NOT NULL AND lanpltrusted AND oid < 16384
	) g(kind, classid, objid, namespace, acl, standard)
	LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (g.classid, g.objid, 0)
	WHERE acl <> coalesce(initprivs, standard) AND (namespace = 'pg_catalog'::regnamespace AND g.objid < 16384 OR (g.classid, g.objid) IN (
		SELECT d.classid, d.objid FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e' AND extname <> 'pg_quorum'
			AND NOT EXISTS (SELECT FROM quorum._tablesync_table WHERE unit < 0 AND e.tableoid || ' ' || e.oid = ANY (columns))));
	PERFORM quorum._reset_privileges('PARAMETER ' || (SELECT string_agg(quote_ident(part), '.') FROM string_to_table(parname, '.') part),
		paracl, acldefault('p', 10), roles) FROM pg_parameter_acl WHERE is_home;
	RETURN extra;
END
$$;

CREATE FUNCTION quorum._drop_roles(roles oid[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r regrole;
	kept text;
BEGIN
	FOREACH r IN ARRAY roles LOOP
		BEGIN
			EXECUTE format('DROP ROLE %s', r);
		EXCEPTION WHEN dependent_objects_still_exist OR object_in_use THEN
			EXECUTE format('ALTER ROLE %s NOLOGIN', r);
			PERFORM quorum._set_origins(ARRAY['pg_authid'::regclass::oid], ARRAY[r::oid],
				ARRAY[CASE WHEN EXISTS (TABLE quorum._databases) THEN 'dropped' ELSE 'local' END]);
			kept := concat_ws(', ', kept, r);
		END;
	END LOOP;
	RETURN 'roles that the cluster has dropped stay without LOGIN, since local objects need them: ' || kept;
END
$$;

CREATE FUNCTION quorum._first_missing_object(source json, extensions_only boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET quote_all_identifiers = off AS $$
	SELECT object FROM (
		SELECT object FROM json_to_recordset(source -> 'objects') o(classid oid, object text, origin text, tolerated boolean)
		WHERE origin = 'cluster' AND NOT tolerated AND (classid = 'pg_extension'::regclass
			OR NOT extensions_only AND classid IN ('pg_proc'::regclass, 'pg_type'::regclass, 'pg_collation'::regclass, 'pg_ts_dict'::regclass))
		EXCEPT
		SELECT quorum._object_name(classid, objid)
		FROM (SELECT classid, objid FROM quorum._catalog_objects(NULL) WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	) missing ORDER BY NOT object ^@ 'extension ', 1 LIMIT 1
$$;

CREATE FUNCTION quorum._create_database(database oid, name text, options text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_create_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._rename_database(database oid, name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_rename_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._drop_database(database oid) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_drop_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._barrier() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS '';

CREATE OR REPLACE FUNCTION quorum._startable_index_jobs(OUT job_id bigint, OUT owner oid) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH job AS (
		SELECT job_id, schema_name, index_name, attempts, statement ^@ 'REFRESH' AS is_refresh, t.oid AS relid,
			coalesce(t.relowner, 10) AS owner
		FROM quorum.index_job LEFT JOIN LATERAL (
			SELECT c.oid, relowner FROM jsonb_to_recordset(depends_on) d(type text, object_names text[])
				JOIN pg_namespace n ON nspname = object_names[1]::name
				JOIN pg_class c ON (relnamespace, relname) = (n.oid, object_names[2]::name)
			WHERE type IN ('table', 'materialized view') LIMIT 1) t ON true
	)
	SELECT job_id, owner FROM job j
	WHERE owner NOT IN (SELECT objid FROM pg_locks WHERE locktype = 'object' AND classid = 'quorum.index_job'::regclass
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
		AND NOT EXISTS (SELECT FROM job e WHERE e.job_id < j.job_id AND (
			(e.schema_name, e.index_name) = (j.schema_name, j.index_name)
			OR e.is_refresh AND j.is_refresh AND e.attempts <= j.attempts AND e.owner <> j.owner AND quorum._may_read(j.relid, e.relid)))
$$;

CREATE DOMAIN quorum.hlc_operand AS quorum.hlc;

COMMENT ON DOMAIN quorum.hlc_operand IS 'hlc, as the operators and aggregates in pg_catalog take it';

CREATE DOMAIN quorum.lamport_operand AS quorum.lamport;

COMMENT ON DOMAIN quorum.lamport_operand IS 'lamport, as the operators and aggregates in pg_catalog take it';

CREATE DOMAIN quorum.vclock_operand AS quorum.vclock;

COMMENT ON DOMAIN quorum.vclock_operand IS 'vclock, as the operators and aggregates in pg_catalog take it';

DO $$
DECLARE
	base regtype;
	operand regtype;
	o record;
	member record;
BEGIN
	FOREACH operand IN ARRAY '{quorum.hlc_operand, quorum.lamport_operand, quorum.vclock_operand}'::regtype[] LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_operator WHERE oprleft = operand);
		base := (SELECT typbasetype FROM pg_type WHERE oid = operand);

		-- BRIN also looks for an operator between the type of the column and that of the operand.
		FOR o IN
			SELECT op.*, p.*, lanname, is_copy, obj_description(op.oid, 'pg_operator') AS description,
				CASE WHEN is_copy THEN 'pg_catalog' ELSE 'quorum' END AS schema,
				CASE WHEN is_copy AND oprleft = base THEN operand ELSE oprleft::regtype END AS left_type,
				CASE WHEN oprright = base THEN operand ELSE oprright::regtype END AS right_type,
				(SELECT oprname FROM pg_operator WHERE oid = op.oprcom AND is_copy) AS commutator,
				(SELECT oprname FROM pg_operator WHERE oid = op.oprnegate AND is_copy) AS negator
			FROM pg_operator op JOIN pg_proc p ON p.oid = oprcode JOIN pg_language l ON l.oid = prolang,
				(VALUES (true), (false)) v(is_copy)
			WHERE oprnamespace = 'quorum'::regnamespace AND base IN (oprleft, oprright) AND (is_copy OR EXISTS (
				SELECT FROM pg_amop JOIN pg_am am ON am.oid = amopmethod WHERE amopopr = op.oid AND amname = 'brin'))
			ORDER BY proname, is_copy
		LOOP
			EXECUTE format('CREATE FUNCTION quorum.%I(%s, %s) RETURNS %s AS %s LANGUAGE %s %s STRICT %s PARALLEL SAFE',
				o.proname || '_operand', o.left_type, o.right_type, o.prorettype::regtype,
				concat_ws(', ', quote_literal(o.probin), quote_literal(o.prosrc)), o.lanname,
				CASE o.provolatile WHEN 'i' THEN 'IMMUTABLE' ELSE 'STABLE' END, CASE WHEN o.proleakproof THEN 'LEAKPROOF' END);
			EXECUTE format('COMMENT ON FUNCTION quorum.%I(%s, %s) IS %L',
				o.proname || '_operand', o.left_type, o.right_type, format('implementation of %s operator', o.oprname));
			EXECUTE format('CREATE OPERATOR %s.%s (%s)', o.schema, o.oprname, concat_ws(', ',
				format('LEFTARG = %s, RIGHTARG = %s, FUNCTION = quorum.%I', o.left_type, o.right_type, o.proname || '_operand'),
				'COMMUTATOR = OPERATOR(pg_catalog.' || o.commutator || ')', 'NEGATOR = OPERATOR(pg_catalog.' || o.negator || ')',
				'RESTRICT = ' || nullif(o.oprrest, 0)::regproc, 'JOIN = ' || nullif(o.oprjoin, 0)::regproc,
				CASE WHEN o.oprcanhash AND o.is_copy THEN 'HASHES' END, CASE WHEN o.oprcanmerge AND o.is_copy THEN 'MERGES' END));
			EXECUTE format('COMMENT ON OPERATOR %s.%s (%s, %s) IS %L', o.schema, o.oprname, o.left_type, o.right_type, o.description);
		END LOOP;

		FOR member IN
			SELECT opfname, amname, format('OPERATOR %s %s.%s (%s, %s)', amopstrategy, schema, oprname, left_type, operand) AS item
			FROM pg_amop JOIN pg_operator op ON op.oid = amopopr JOIN pg_opfamily f ON f.oid = amopfamily JOIN pg_am am ON am.oid = opfmethod,
				(VALUES ('pg_catalog', operand), ('quorum', base)) v(schema, left_type)
			WHERE amoplefttype = base AND opfnamespace = 'quorum'::regnamespace AND (left_type = operand OR amname = 'brin')
			UNION ALL
			SELECT opfname, amname, format('FUNCTION %s (%s, %s) %s', amprocnum, left_type, right_type, amproc::regprocedure)
			FROM pg_amproc JOIN pg_opfamily f ON f.oid = amprocfamily JOIN pg_am am ON am.oid = opfmethod,
				(VALUES (operand, operand), (base, operand), (operand, base)) v(left_type, right_type)
			WHERE amproclefttype = base AND opfnamespace = 'quorum'::regnamespace
				AND (amname = 'btree' AND amprocnum = 1 OR amname = 'hash' AND left_type = right_type)
		LOOP
			EXECUTE format('ALTER OPERATOR FAMILY quorum.%I USING %s ADD %s', member.opfname, member.amname, member.item);
		END LOOP;

		FOR o IN
			SELECT proname, aggtransfn::regproc, oprname, obj_description(p.oid, 'pg_proc') AS description
			FROM pg_aggregate JOIN pg_proc p ON p.oid = aggfnoid LEFT JOIN pg_operator op ON op.oid = aggsortop
			WHERE pronamespace = 'quorum'::regnamespace AND proargtypes[0] = base ORDER BY proname
		LOOP
			EXECUTE format('CREATE AGGREGATE pg_catalog.%I(%s) (SFUNC = %s, STYPE = %s, COMBINEFUNC = %3$s, PARALLEL = SAFE%5$s)',
				o.proname, operand, o.aggtransfn, base, ', SORTOP = OPERATOR(pg_catalog.' || o.oprname || ')');
			EXECUTE format('COMMENT ON AGGREGATE pg_catalog.%I(%s) IS %L', o.proname, operand, o.description);
		END LOOP;
	END LOOP;
END
$$;

CREATE FUNCTION quorum.hlc_watermark() RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_hlc_watermark' LANGUAGE C STABLE PARALLEL RESTRICTED;

COMMENT ON FUNCTION quorum.hlc_watermark() IS
	'timestamp up to which the current snapshot shows all rows that synchronous tables will ever get from hlc_now()';

CREATE FUNCTION quorum._watermark_state(
	OUT watermark timestamptz, OUT unheard_for interval, OUT node_id bigint, OUT pid integer,
	OUT is_silent boolean, OUT gid text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_watermark_state' LANGUAGE C VOLATILE PARALLEL RESTRICTED ROWS 1;

CREATE VIEW quorum._watermark_health AS
WITH watermark AS (
	SELECT w.*, m.node_name, age, CASE WHEN age < '1 s' THEN 'none' WHEN gid IS NOT NULL THEN 'prepared'
			WHEN unheard_for > '1 s' THEN 'leader' WHEN is_silent THEN 'silence'
			WHEN pid IS NOT NULL THEN 'session' ELSE 'proposal' END AS cause
	FROM quorum._watermark_state() w LEFT JOIN quorum._members() m USING (node_id),
		LATERAL (SELECT clock_timestamp() - watermark) a(age)
)
SELECT 'watermark' AS check_name,
	CASE WHEN cause IN ('silence', 'session', 'proposal') THEN node_name END AS node_name,
	CASE WHEN age < '10 s' THEN 'ok' ELSE 'warning' END AS state,
	CASE WHEN cause = 'none' THEN 'less than a second old'
		ELSE coalesce(round(extract(epoch FROM age)) || ' s old', 'not known yet') || ', held back by ' ||
			CASE cause WHEN 'prepared' THEN format('prepared transaction %L', gid)
				WHEN 'leader' THEN 'the lack of a leader'
				WHEN 'silence' THEN 'a member that the leader does not hear'
				WHEN 'session' THEN format('the transaction of process %s', pid)
				ELSE 'a commit that is not decided' END END AS detail,
	CASE cause WHEN 'prepared' THEN 'Finish it with COMMIT PREPARED or ROLLBACK PREPARED.'
		WHEN 'session' THEN 'It has called quorum.hlc_now(), and is still open: see pg_stat_activity on that member.'
		ELSE 'It goes on by itself while a majority can commit: see the other checks.' END AS hint
FROM watermark;

GRANT SELECT ON quorum._watermark_health TO PUBLIC;

CREATE FUNCTION quorum._election_acquire(name text, wait interval, lease uuid, value text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_election_acquire' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE OR REPLACE FUNCTION quorum._election_value(name text, token bigint, value text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege USING MESSAGE = 'quorum._election_value is part of the log and cannot be called';
	END IF;
	-- too late: another candidate has been elected
	IF NOT EXISTS (SELECT FROM quorum.lock_grant g
			WHERE g.key = $1 AND g.key_type = 3 AND quorum._shown_token(g.token) = $2) THEN
		RETURN;
	END IF;
	-- so that there are no more values than leaders, whose number quorum.max_locks bounds
	DELETE FROM quorum.election_value v
	WHERE NOT EXISTS (SELECT FROM quorum.lock_grant g WHERE g.key = v.name AND g.key_type = 3 AND g.token + (SELECT quorum._shown_token(0)) = v.token);
	INSERT INTO quorum.election_value AS v VALUES (name, token, value)
	ON CONFLICT ON CONSTRAINT election_value_pkey DO UPDATE SET token = excluded.token, value = excluded.value
		WHERE v.token < excluded.token OR (v.token = excluded.token AND v.value <> excluded.value);
	-- A campaign repeats the value that its grant has brought along, which is no news.
	IF FOUND THEN
		PERFORM quorum._election_notify(name, token);
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum.election_campaign(name text, value text DEFAULT NULL,
	wait interval DEFAULT NULL, lease uuid DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	token bigint := quorum._election_acquire(name, wait, lease, value);
BEGIN
	IF token IS NULL OR value IS NULL THEN
		RETURN token;
	END IF;
	-- A new grant has brought the value along. But a leader that campaigns again gets none,
	-- and grants carry no value before the cluster has version 1.3.
	PERFORM quorum._submit_statement(
		format('SELECT quorum._election_value(%L, %s, %L)', name, token, value));
	RETURN token;
EXCEPTION WHEN OTHERS OR query_canceled THEN
	-- an error means: not elected
	PERFORM quorum._election_give_back(name, token);
	RAISE;
END
$$;

CREATE OR REPLACE FUNCTION quorum._start_saga(name text, input jsonb, steps regproc[], undo regproc[]) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
BEGIN
	IF name IS NULL OR coalesce(cardinality(steps), 0) = 0 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga needs a name and at least one step';
	ELSIF array_ndims(steps) > 1 OR array_ndims(undo) > 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'the arrays of steps and undo functions must have one dimension';
	ELSIF cardinality(undo) > cardinality(steps) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga cannot have more undo functions than steps';
	ELSIF array_lower(undo, 1) < array_lower(steps, 1) OR array_upper(undo, 1) > array_upper(steps, 1) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'an undo function has a subscript that no step has',
			DETAIL = format('The steps have %s, the undo functions %s.', array_dims(steps), array_dims(undo)),
			HINT = 'Let both arrays begin at 1.';
	ELSIF NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = current_user) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('role "%s" cannot own a saga', current_user),
			DETAIL = 'The background worker that runs it connects as its owner, who has no LOGIN.',
			HINT = 'Start it as a role that may log in.';
	END IF;
	INSERT INTO quorum.saga (name, input) VALUES (name, input) ON CONFLICT DO NOTHING;
	IF NOT FOUND THEN
		IF EXISTS (SELECT FROM quorum.saga s WHERE s.name = name AND s.owner = current_user) THEN
			RETURN false;
		END IF;
		-- another role's: "exists already" would pass for "has been started"
		RAISE duplicate_object USING MESSAGE = format('saga "%s" exists, and belongs to another role', name),
			HINT = 'Begin the names of sagas with that of your application.';
	END IF;
	INSERT INTO quorum.saga_step (saga, step, action, undo)
	SELECT name, i, quorum._step_function(steps[i]), quorum._step_function(undo[i])
	FROM generate_subscripts(steps, 1) i;
	IF steps[array_lower(steps, 1)] IS NULL THEN
		PERFORM quorum._saga_schedule(name, '0');
	END IF;
	RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION quorum._saga_advance(saga text, step integer, state text, result jsonb, note text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga;
BEGIN
	UPDATE quorum.saga_step x SET state = state, result = coalesce(result, x.result), note = note
	WHERE x.saga = saga AND x.step = step;
	UPDATE quorum.saga x SET attempts = 0,
		error = CASE x.state WHEN 'running' THEN NULL ELSE x.error END,		-- why it went back
		state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END
	WHERE x.name = saga RETURNING * INTO s;
	IF (quorum._saga_current_step(s)).step IS NULL THEN
		UPDATE quorum.saga x SET state = CASE s.state WHEN 'running' THEN 'done' ELSE 'compensated' END
		WHERE x.name = saga;
	END IF;
	PERFORM quorum._saga_schedule(saga, '0');
END
$$;

CREATE OR REPLACE FUNCTION quorum._run_saga_step(saga text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step := quorum._saga_current_step(s);
	own_role pg_catalog.text := pg_catalog.current_setting('role');
	is_running boolean := s.state OPERATOR(pg_catalog.=) 'running';
	call pg_catalog.text;
	ctx pg_catalog.jsonb;
	result pg_catalog.jsonb;
BEGIN
	IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
		RAISE insufficient_privilege USING MESSAGE = pg_catalog.format('saga "%s" can be run by its owner only', saga),
			HINT = 'quorum.retry_saga has it run in the background, as its owner, at once.';
	ELSIF s.state OPERATOR(pg_catalog.=) ANY ('{done,compensated,stuck}') THEN
		RETURN false;
	ELSIF t.step IS NULL THEN		-- cancelled before its first step
		PERFORM quorum._saga_advance(saga, NULL, NULL, NULL);
		RETURN false;
	ELSIF quorum._saga_expire(s, t.step) THEN
		RETURN true;
	END IF;
	call := CASE WHEN is_running THEN t.action ELSE t.undo END;
	IF call IS NULL AND is_running THEN
		PERFORM quorum._saga_schedule(s.name, '0');
		RETURN false;				-- until finish_step, fail_step or the deadline
	END IF;
	IF call IS NOT NULL THEN
		PERFORM quorum.require_writer();	-- within the step, that refusal would count as its failure
		ctx := pg_catalog.jsonb_build_object('saga', s.name, 'step', t.step, 'attempt', s.attempts OPERATOR(pg_catalog.+) 1,
			'key', pg_catalog.format('%s/%s', s.name, t.step), 'input', s.input, 'results', coalesce(
				(SELECT pg_catalog.jsonb_object_agg(x.step, x.result) FROM quorum.saga_step x
				WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.state OPERATOR(pg_catalog.=) 'done'), '{}'));
		BEGIN
			EXECUTE pg_catalog.format('SELECT %s($1)', call) INTO result USING ctx;
			SET CONSTRAINTS ALL IMMEDIATE;	-- or COMMIT would fail, again and again, and no attempt be counted
			-- another role might not see the saga, and the step would commit without its check mark
			IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
				PERFORM pg_catalog.set_config('role', own_role, true);
			END IF;
			IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
				RAISE feature_not_supported USING MESSAGE = 'a step must not change the session authorization';
			END IF;
		EXCEPTION
			WHEN serialization_failure OR deadlock_detected THEN
				RAISE;
			WHEN OTHERS THEN
				PERFORM quorum._saga_failed(s.name, pg_catalog.format('step %s: %s (%s)', t.step, SQLERRM, SQLSTATE), SQLSTATE);
				RETURN false;
		END;
	END IF;
	PERFORM quorum._saga_advance(s.name, t.step, CASE WHEN is_running THEN 'done' ELSE 'undone' END, result);
	IF EXISTS (SELECT FROM quorum.saga_step x
		WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.step OPERATOR(pg_catalog.=) t.step AND x.state OPERATOR(pg_catalog.=) t.state)
	THEN
		RAISE feature_not_supported USING MESSAGE = pg_catalog.format('step %s of saga "%s" could not be recorded', t.step, saga),
			DETAIL = 'The writes of its transaction have no effect, as when its idempotency key has committed before.',
			HINT = 'Leave quorum.idempotency_key empty: a step counts once without it.';
	END IF;
	RETURN true;
END
$$;

CREATE OR REPLACE PROCEDURE quorum.run_saga(saga text)
AS 'MODULE_PATHNAME', 'quorum_run_saga' LANGUAGE C;

CREATE OR REPLACE FUNCTION quorum._outside_step(saga text, step integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step;
BEGIN
	SELECT * INTO t FROM quorum.saga_step x WHERE x.saga = s.name AND x.step = $2;
	IF t.step IS NULL OR t.action IS NOT NULL THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" has no step %s that is done outside', saga, $2);
	ELSIF s.state = 'running' AND t.step = (quorum._saga_current_step(s)).step THEN
		PERFORM quorum._saga_begin_outside(s);
		RETURN true;
	ELSIF t.state = 'done' THEN
		RETURN false;				-- said twice
	ELSIF s.state = 'running' AND t.state <> 'skipped' THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('step %s of saga "%s" is not waited for yet', $2, saga),
			DETAIL = format('The call is too early: the saga is still at step %s.', (quorum._saga_current_step(s)).step),
			HINT = 'Repeat the call when quorum.sagas shows this step.';
	END IF;
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('step %s of saga "%s" is not waited for any more', $2, saga),
		DETAIL = format('The call is too late: the saga is %s, the step %s.', s.state, t.state),
		HINT = 'Do not repeat the call. The saga does not count the work of this step as done.';
END
$$;

CREATE FUNCTION quorum.fail_step(saga text, step integer, error text, permanent boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_failed(saga, format('step %s: %s', step, error), CASE WHEN permanent THEN 'Q0020' END);
	END IF;
END
$$;

COMMENT ON FUNCTION quorum.fail_step(text, integer, text, boolean) IS
	'the same; after a permanent failure the saga is undone at once';

CREATE OR REPLACE FUNCTION quorum.retry_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	UPDATE quorum.saga x SET state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END,
		attempts = 0
	WHERE x.name = s.name AND x.state IN ('running', 'compensating', 'stuck');
	IF FOUND THEN
		PERFORM quorum._saga_schedule(s.name, '0');
	END IF;
END
$$;

CREATE TABLE quorum.saga_retry (
	saga text COLLATE "C",
	step integer,
	attempts integer CONSTRAINT attempts CHECK (attempts >= 0),
	undo_attempts integer CONSTRAINT undo_attempts CHECK (undo_attempts >= 0),
	first_pause interval CONSTRAINT first_pause CHECK (first_pause BETWEEN '1 ms' AND '100 years'),
	backoff double precision CONSTRAINT backoff CHECK (backoff BETWEEN 1 AND 1000),
	max_pause interval CONSTRAINT max_pause CHECK (max_pause BETWEEN '1 ms' AND '100 years'),
	timeout interval CONSTRAINT timeout CHECK (timeout BETWEEN '1 ms' AND '100 years'),
	deadline timestamptz,
	permanent_errors text COLLATE "C"
		CONSTRAINT permanent_errors CHECK (permanent_errors ~ '^(([0-9A-Z]{2}|[0-9A-Z]{5})(,|$)){0,32}$'),
	began timestamptz CONSTRAINT began CHECK (began BETWEEN '2000-01-01Z' AND '9999-01-01Z'),
	PRIMARY KEY (saga, step),
	FOREIGN KEY (saga, step) REFERENCES quorum.saga_step ON DELETE CASCADE
);

COMMENT ON TABLE quorum.saga_retry IS 'what set_saga_retry() has set for the steps of sagas; NULL stands for the default';

COMMENT ON COLUMN quorum.saga_retry.saga IS 'name of the saga';

COMMENT ON COLUMN quorum.saga_retry.step IS 'number of the step';

COMMENT ON COLUMN quorum.saga_retry.attempts IS 'how often the step is tried; 0 means no limit';

COMMENT ON COLUMN quorum.saga_retry.undo_attempts IS 'how often its undo is tried; 0 means no limit';

COMMENT ON COLUMN quorum.saga_retry.first_pause IS 'the pause after the first failed attempt';

COMMENT ON COLUMN quorum.saga_retry.backoff IS 'the factor by which each further pause grows';

COMMENT ON COLUMN quorum.saga_retry.max_pause IS 'the longest pause';

COMMENT ON COLUMN quorum.saga_retry.timeout IS 'how long the step may remain the current one';

COMMENT ON COLUMN quorum.saga_retry.deadline IS 'when the step must be done';

COMMENT ON COLUMN quorum.saga_retry.permanent_errors IS 'SQLSTATEs and their classes after which the step is not tried again, separated by commas';

COMMENT ON COLUMN quorum.saga_retry.began IS 'the time from which the timeout counts';

SELECT quorum._replicate_own_table('quorum.saga_retry', 8);

INSERT INTO quorum._added_table VALUES ('quorum.saga_retry', '1.3');

CREATE FUNCTION quorum._saga_retry_version() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum.require_version('1.3', 'quorum.set_saga_retry');
	RETURN NEW;
END
$$;

CREATE TRIGGER version BEFORE INSERT ON quorum.saga_retry FOR EACH ROW EXECUTE FUNCTION quorum._saga_retry_version();

ALTER TABLE quorum.saga_retry ENABLE ROW LEVEL SECURITY;

CREATE POLICY steer ON quorum.saga_retry
	USING (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga))
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga FOR SHARE));

GRANT SELECT, INSERT (saga, step),
	UPDATE (attempts, undo_attempts, first_pause, backoff, max_pause, timeout, deadline, permanent_errors, began)
	ON quorum.saga_retry TO PUBLIC;

CREATE FUNCTION quorum._saga_retry(saga text, step integer) RETURNS quorum.saga_retry
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum.saga_retry;
BEGIN
	SELECT * INTO r FROM quorum.saga_retry x WHERE x.saga = $1 AND x.step = $2;
	-- A user who names a time expects the step to be tried for that long.
	r.attempts := coalesce(r.attempts, CASE WHEN r.timeout IS NULL AND coalesce(r.deadline, 'infinity') = 'infinity' THEN 5 ELSE 0 END);
	r.undo_attempts := coalesce(r.undo_attempts, 10);
	r.first_pause := coalesce(r.first_pause, '200 ms');
	r.backoff := coalesce(r.backoff, 2);
	r.max_pause := coalesce(r.max_pause, greatest(r.first_pause, '1 min'));
	r.deadline := least(r.deadline, r.began + r.timeout, 'infinity');
	RETURN r;
END
$$;

CREATE FUNCTION quorum._saga_schedule(saga text, pause interval) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := (SELECT x FROM quorum.saga x WHERE x.name = $1);
	t quorum.saga_step := quorum._saga_current_step(s);
	due timestamptz := clock_timestamp() + pause;
BEGIN
	IF s.state = 'running' AND t.step IS NOT NULL THEN
		UPDATE quorum.saga_retry x SET began = clock_timestamp() WHERE x.saga = s.name AND x.step = t.step AND x.began IS NULL;
		IF t.action IS NULL THEN
			PERFORM quorum._saga_begin_outside(s);
			due := 'infinity';
		END IF;
		due := least(due, (quorum._saga_retry(s.name, t.step)).deadline);
	END IF;
	UPDATE quorum.saga x SET next_try = due WHERE x.name = s.name;
END
$$;

CREATE FUNCTION quorum._saga_failed(saga text, error text, error_code text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga;
	r quorum.saga_retry;
	allowed integer;
	is_last boolean;
	pause_s double precision;
BEGIN
	SELECT * INTO s FROM quorum.saga x WHERE x.name = $1 AND x.state IN ('running', 'compensating') FOR UPDATE;
	IF NOT FOUND THEN		-- The saga has ended or was deleted while the attempt ran.
		RETURN;
	END IF;
	r := quorum._saga_retry(s.name, (quorum._saga_current_step(s)).step);
	allowed := CASE s.state WHEN 'running' THEN r.attempts ELSE r.undo_attempts END;
	-- The permanent errors are those of the step. Its undo is not given up for them.
	is_last := allowed > 0 AND s.attempts >= allowed - 1 OR error_code = 'Q0020'
		OR s.state = 'running' AND string_to_array(r.permanent_errors, ',') && ARRAY[error_code, left(error_code, 2)];
	IF is_last AND s.state = 'running' THEN
		UPDATE quorum.saga x SET error = $2, attempts = 0, state = 'compensating' WHERE x.name = s.name;
		pause_s := 0;
	ELSE
		UPDATE quorum.saga x SET error = $2, attempts = least(s.attempts, 2147483646) + 1,
			state = CASE WHEN is_last THEN 'stuck' ELSE s.state END
		WHERE x.name = s.name;
		-- The power is taken by logarithms, since it would overflow after some hundred attempts.
		pause_s := exp(least(ln(date_part('epoch', r.first_pause)) + greatest(s.attempts, 0) * ln(r.backoff),
			ln(date_part('epoch', r.max_pause))));
	END IF;
	PERFORM quorum._saga_schedule(s.name, make_interval(secs => pause_s));
END
$$;

CREATE FUNCTION quorum._saga_expire(s quorum.saga, step integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF s.state <> 'running' OR clock_timestamp() < (quorum._saga_retry(s.name, step)).deadline THEN
		RETURN false;
	END IF;
	PERFORM quorum._saga_failed(s.name, concat_ws('; ', format('step %s: its deadline has passed', step), s.error), 'Q0020');
	RETURN true;
END
$$;

CREATE FUNCTION quorum._saga_time_left(saga text) RETURNS integer
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((
		SELECT ceil(1000 * date_part('epoch', r.deadline - clock_timestamp()))
		FROM quorum.saga s, quorum._saga_retry(s.name, (quorum._saga_current_step(s)).step) r
		WHERE s.name = $1 AND s.state = 'running' AND r.deadline BETWEEN clock_timestamp() AND now() + interval '24 days'), 0)::integer
$$;

CREATE FUNCTION quorum.set_saga_retry(saga text, step integer DEFAULT NULL, attempts integer DEFAULT NULL,
	first_pause interval DEFAULT NULL, backoff double precision DEFAULT NULL, max_pause interval DEFAULT NULL,
	timeout interval DEFAULT NULL, deadline timestamptz DEFAULT NULL, permanent_errors text[] DEFAULT NULL,
	undo_attempts integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	argument text;
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM quorum.saga_step t WHERE t.saga = saga AND t.step = step) THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" has no step %s', saga, step);
	END IF;
	INSERT INTO quorum.saga_retry (saga, step)
	SELECT t.saga, t.step FROM quorum.saga_step t WHERE t.saga = saga AND t.step = coalesce(step, t.step)
	ON CONFLICT DO NOTHING;
	UPDATE quorum.saga_retry x SET attempts = coalesce(attempts, x.attempts), undo_attempts = coalesce(undo_attempts, x.undo_attempts),
		first_pause = coalesce(first_pause, x.first_pause), backoff = coalesce(backoff, x.backoff),
		max_pause = coalesce(max_pause, x.max_pause), timeout = coalesce(timeout, x.timeout), deadline = coalesce(deadline, x.deadline),
		permanent_errors = coalesce(upper(array_to_string(permanent_errors, ',')), x.permanent_errors)
	WHERE x.saga = saga AND x.step = coalesce(step, x.step);
	-- A pause that has begun goes on, but no longer than the new rules allow.
	PERFORM quorum._saga_schedule(saga, least(greatest(s.next_try, now()), clock_timestamp() + r.max_pause) - clock_timestamp())
	FROM quorum._saga_retry(saga, (quorum._saga_current_step(s)).step) r
	WHERE s.state IN ('running', 'compensating');
EXCEPTION WHEN check_violation THEN
	GET STACKED DIAGNOSTICS argument = CONSTRAINT_NAME;
	RAISE invalid_parameter_value USING MESSAGE = format('invalid value for argument "%s"', argument),
		DETAIL = CASE
			WHEN argument LIKE '%attempts' THEN 'The number must be positive, or 0 for no limit.'
			WHEN argument = 'backoff' THEN 'The factor must be between 1 and 1000.'
			WHEN argument = 'permanent_errors' THEN 'The array takes up to 32 SQLSTATEs, such as 23514, or classes, such as 22.'
			ELSE 'The interval must be between 1 ms and 100 years.' END;
END
$$;

COMMENT ON FUNCTION quorum.set_saga_retry(text, integer, integer, interval, double precision, interval, interval, timestamptz, text[], integer) IS
	'sets how often and for how long one step of a saga is tried, or each step; an argument that is left out keeps its value';

CREATE FUNCTION quorum.fail_permanently(error text) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE EXCEPTION USING ERRCODE = 'Q0020', MESSAGE = coalesce(error, 'permanent failure');
END
$$;

COMMENT ON FUNCTION quorum.fail_permanently(text) IS
	'in the function of a saga''s step or undo: raises an error after which that function is not tried again';

CREATE OR REPLACE FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name,
	special text DEFAULT '', OUT applied boolean, OUT value jsonb, OUT version bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	config quorum.register_config;
	ballot quorum.hlc;
	answer record;
	best jsonb;
	ops jsonb;
	owner name;
	excess text;
	question text;
	past record;
	value_hash bigint := jsonb_hash_extended(coalesce(new_value, 'null'), 0);
	may_be_repeated boolean := op IS NOT NULL;
	in_doubt boolean := false;		-- a value of ours may have been accepted by some,
	doubt_n bigint;					-- first as this operation of the register,
	doubt_version bigint;			-- and in place of this version
	began timestamptz := clock_timestamp();
	until timestamptz := began + interval '10 s';
	attempt_began timestamptz;
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a register must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a register must have 1 to 1024 bytes';
	ELSIF octet_length(new_value::text) > 65536 OR octet_length(op) > 1024 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'a register holds 64 kB at most, and the name of an operation has 1024 bytes';
	ELSIF new_value @? 'strict $.**{1001}' THEN		-- what just fits into the stack here could not be read again
		RAISE program_limit_exceeded USING MESSAGE = 'the value of a register can be nested 1000 levels deep at most';
	ELSIF change THEN
		op := coalesce(op, 'pg_' || gen_random_uuid());
	END IF;
	LOOP
		attempt_began := clock_timestamp();
		config := quorum._register_config_now();
		IF NOT change AND special <> 'rewrite' OR special = 'delete' AND NOT in_doubt THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				best := quorum._register_unless_dropped(answer.states[1]);
				value := nullif(best->'value', 'null'); version := best->'version';
				applied := false;
				IF NOT change THEN
					RETURN;
				ELSIF version = 0 THEN		-- there is nothing to delete
					past := quorum._register_recall(best->'ops', op, caller, version);
					applied := past.n IS NOT NULL;
					IF NOT applied AND may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
						PERFORM quorum._register_report_forgotten(name, op);
					ELSIF (past.value_hash <> value_hash) IS NOT TRUE THEN		-- or it is refused below
						RETURN;
					END IF;
				END IF;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay, unless it is known to have been purged
			SELECT s INTO best FROM unnest(answer.states) s
			WHERE s->'version' = '0' OR NOT EXISTS (SELECT FROM unnest(answer.states) other
				WHERE (other->>'deleted_before')::timestamptz > quorum.hlc_physical((s->>'accepted')::quorum.hlc))
			ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			owner := best->>'owner';
			IF best->'version' > '0' AND quorum._register_tag_is_passing(owner) AND quorum._register_role(owner) IS NULL THEN
				RAISE object_in_use USING MESSAGE = format('register "%s" cannot be used in this transaction', name),
					DETAIL = 'The transaction has dropped it, and a rollback would not bring it back.', HINT = 'Commit it first.';
			END IF;
			best := quorum._register_unless_dropped(best);
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			IF change THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			END IF;
			past := quorum._register_recall(ops, op, caller, version);
			applied := change AND past.n IS NOT NULL;
			IF applied THEN		-- by an earlier attempt, whose value may have been replaced since
				IF past.value_hash <> value_hash THEN
					RAISE invalid_parameter_value USING
						MESSAGE = format('operation "%s" has set register "%s" to another value', op, name),
						DETAIL = format('It has made version %s.', past.version),
						HINT = 'Repeat an operation with the same arguments, and give a new one a new name.';
				ELSIF past.n < past.last_n AND special <> 'delete' THEN
					value := nullif(new_value, 'null');
				END IF;
				version := past.version;
			ELSIF past.forgotten_n >= doubt_n THEN
				PERFORM quorum._register_report_forgotten(name, op);
			ELSIF change AND version = coalesce(expected, version) AND (version > 0 OR special <> 'delete') THEN
				IF version = 0 AND NOT in_doubt THEN
					SELECT max(s->>'excess') INTO excess FROM unnest(answer.states) s;
				END IF;
				IF excess IS NOT NULL THEN		-- or the promise would go on counting
					PERFORM quorum._ask_acceptors(format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, NULL, 0, %L)',
						name, ballot, config.version, owner, ops), quorum._register_everyone(), quorum._register_everyone());
					PERFORM quorum._register_refuse(excess);
				END IF;
				doubt_n := least(doubt_n, past.last_n + 1); doubt_version := coalesce(doubt_version, version);
				ops := quorum._register_remember(ops, op, past.last_n + 1, version + 1, value_hash, caller);
				applied := true; value := new_value; version := CASE special WHEN 'delete' THEN 0 ELSE version + 1 END;
				best := NULL;
			ELSIF may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
				PERFORM quorum._register_report_forgotten(name, op);
			END IF;
			-- nothing is new, and a majority has it already: chosen
			IF best IS NOT NULL AND special <> 'rewrite' AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				RETURN;
			END IF;
			in_doubt := in_doubt OR best IS NULL;
			question := format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, %L)',
				name, ballot, config.version, owner, coalesce(best->'value', new_value), coalesce(best->'version', to_jsonb(version)), ops);
			answer := quorum._ask_acceptors(question, config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
			IF answer.granted THEN
				IF special <> '' THEN		-- room is made only where it is accepted
					PERFORM quorum._ask_acceptors(question, quorum._register_everyone(), quorum._register_everyone());
				END IF;
				RETURN;
			END IF;
		END IF;
		IF clock_timestamp() > until THEN
			IF in_doubt THEN
				RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
					MESSAGE = format('whether register "%s" was changed is unknown', name),
					DETAIL = 'No majority of the voting members has answered.',
					HINT = CASE WHEN expected IS NULL AND special <> 'delete'
						THEN format('Repeat it by quorum.register_cas, with expected_version => %s and op => %L: it counts once.', doubt_version, op)
						ELSE format('Repeat it with op => %L: it counts once.', op) END;
			END IF;
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'no majority of the voting members answers',
				DETAIL = 'Nothing was changed.';
		END IF;
		PERFORM quorum._register_request_voters(config);
		-- Another proposer was first. The next ballot may make that proposer fail in turn, so the
		-- pause is long enough for several operations, however slow the disks and the network are.
		PERFORM pg_sleep(random() * least(0.002 + 16 * date_part('epoch', clock_timestamp() - attempt_began), 0.25));
	END LOOP;
END
$$;

CREATE TABLE quorum._maintenance_request (
	object oid NOT NULL,			-- a relation, or the collation of a REFRESH VERSION
	command text NOT NULL,
	options text NOT NULL,			-- of VACUUM, separated by commas; or the tablespace of REINDEX
	columns text NOT NULL,			-- the numbers of those to be analyzed, with commas; empty for all
	statistics_target integer NOT NULL,
	resources text[] NOT NULL		-- the session's temp_file_limit and the like: names and values in turn
);

REVOKE ALL ON quorum._maintenance_request FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._maintenance_request');

CREATE VIEW quorum._outgoing_maintenance AS
SELECT r.ctid AS place, command, (
	SELECT jsonb_strip_nulls(jsonb_build_object('command', command,
		'schema', nspname, 'name', o.name, 'is_toast', o.is_toast,
		'options', CASE WHEN command = 'REINDEX' AND options <> '' THEN ARRAY[options] ELSE string_to_array(options, ',') END,
		'statistics_target', statistics_target, 'resources', nullif(resources, '{}'),
		'columns', (SELECT array_agg(attname ORDER BY attnum) FROM pg_attribute
			WHERE attrelid = object AND attnum = ANY (string_to_array(columns, ',')::int2[]))))
	FROM (
		SELECT collnamespace, collname, false FROM pg_collation
		WHERE oid = object AND command = 'REFRESH VERSION'
		UNION ALL
		SELECT relnamespace, relname, false FROM pg_class
		WHERE oid = object AND command <> 'REFRESH VERSION' AND relkind <> 't'
		UNION ALL
		SELECT relnamespace, relname, true FROM pg_depend JOIN pg_class c ON c.oid = refobjid
		WHERE (classid, objid, refclassid) = (c.tableoid, object, c.tableoid)
			AND reltoastrelid = object AND command <> 'REFRESH VERSION'
	) o(namespace, name, is_toast) JOIN pg_namespace n ON n.oid = o.namespace) AS request
FROM quorum._maintenance_request r;

REVOKE ALL ON quorum._outgoing_maintenance FROM PUBLIC;

CREATE FUNCTION quorum._maintenance_to_send() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	requests jsonb;
	void tid[];
BEGIN
	WITH part AS MATERIALIZED (SELECT * FROM quorum._outgoing_maintenance LIMIT 200)
	SELECT jsonb_agg(request ORDER BY place) FILTER (WHERE request IS NOT NULL),
		array_agg(place) FILTER (WHERE request IS NULL)
	INTO requests, void FROM part;
	DELETE FROM quorum._maintenance_request WHERE ctid = ANY (void);
	RETURN requests;
END
$$;

CREATE TABLE quorum._maintenance_job (
	job_id bigint PRIMARY KEY,
	command text NOT NULL,
	relid oid NOT NULL,				-- the table; 0 for REFRESH VERSION
	object oid NOT NULL,			-- an index of that table, a collation, or 0
	index_name name,				-- finds the index if a rebuild has given it another OID
	options text[] NOT NULL,
	columns int2[],					-- NULL: all
	statistics_target integer,		-- NULL: this server's default
	resources text[],				-- as in the latest of the merged requests that had any
	requested_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	next_try timestamptz NOT NULL DEFAULT '-infinity',
	attempts integer NOT NULL DEFAULT 0,
	pid integer,					-- of the worker that has begun it
	has_failed boolean NOT NULL DEFAULT false,	-- for another reason than to yield
	last_error text,
	first_xid xid8 NOT NULL,		-- the job begins when quorum._vacuum_horizon() has reached this
	last_xid xid8 NOT NULL			-- the same for the latest of the merged requests
);

CREATE INDEX _maintenance_job_relid ON quorum._maintenance_job (relid);

REVOKE ALL ON quorum._maintenance_job FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._maintenance_job');

CREATE FUNCTION quorum._vacuum_horizon() RETURNS xid8
AS 'MODULE_PATHNAME', 'quorum_vacuum_horizon' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._horizon_after_now() RETURNS xid8
AS 'MODULE_PATHNAME', 'quorum_horizon_after_now' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._vacuum_horizon(), quorum._horizon_after_now() FROM PUBLIC;

CREATE FUNCTION quorum._add_maintenance_job(command text, relid oid, object oid DEFAULT 0,
	options text[] DEFAULT '{}', columns int2[] DEFAULT NULL, statistics_target integer DEFAULT NULL,
	is_urgent boolean DEFAULT false, resources text[] DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
#variable_conflict use_variable
DECLARE
	horizon xid8 := CASE WHEN command IN ('VACUUM', 'VACUUM FULL', 'CLUSTER', 'REINDEX') AND NOT is_urgent
		THEN quorum._horizon_after_now() ELSE '0' END;
BEGIN
	-- A merged VACUUM does all that either request asks for, and skips only what both would skip:
	-- an option that is true is kept, and one that is false only if both have it. We skip a locked
	-- job, because the apply worker must not wait for the job's worker.
	UPDATE quorum._maintenance_job j SET next_try = '-infinity', statistics_target = statistics_target,
		resources = coalesce(resources, j.resources),
		first_xid = least(j.first_xid, horizon), last_xid = greatest(j.last_xid, horizon),
		columns = CASE WHEN j.columns IS NOT NULL AND columns IS NOT NULL
			THEN ARRAY(SELECT DISTINCT unnest(j.columns || columns)) END,
		options = CASE WHEN command ^@ 'VACUUM'
			THEN ARRAY(SELECT o FROM unnest(j.options || options) o GROUP BY o HAVING o ~ ' true$' OR count(*) > 1)
			WHEN options = '{}' THEN j.options ELSE options END
	WHERE j.job_id = (SELECT e.job_id FROM quorum._maintenance_job e
		WHERE (e.relid, e.object, e.command) = (relid, object, command) AND e.pid IS NULL
		LIMIT 1 FOR UPDATE SKIP LOCKED);
	IF FOUND THEN
		RETURN;
	END IF;
	-- The number comes from the clock, since several processes may add jobs at the same time.
	INSERT INTO quorum._maintenance_job (job_id, command, relid, object, index_name, options, columns, statistics_target,
		resources, first_xid, last_xid)
	SELECT greatest(max(j.job_id) + 1, extract(epoch FROM clock_timestamp()) * 1000000), command, relid, object,
		(SELECT relname FROM pg_class WHERE oid = object AND command = 'REINDEX'), options, columns, statistics_target,
		resources, horizon, horizon
	FROM quorum._maintenance_job j;
END
$$;

CREATE FUNCTION quorum._add_collation_jobs(collation_id oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	recorded text;
	actual text;
BEGIN
	IF collation_id = 'default'::regcollation THEN
		SELECT datcollversion, pg_database_collation_actual_version(oid) INTO recorded, actual
		FROM pg_database WHERE datname = current_database();
	ELSE
		SELECT collversion, pg_collation_actual_version(oid) INTO recorded, actual
		FROM pg_collation WHERE oid = collation_id;
	END IF;
	IF recorded IS NOT DISTINCT FROM actual OR EXISTS (SELECT FROM quorum._maintenance_job
		WHERE (relid, object) = (0, collation_id) AND options = ARRAY[actual])
	THEN
		RETURN;
	END IF;
	DELETE FROM quorum._maintenance_job WHERE (relid, object) = (0, collation_id);

	-- pg_depend has no rows for built-in collations, so we look at the index itself: at its
	-- columns, and at its expressions and predicate. A key of a composite, array, range or jsonb
	-- type may use any collation inside, so those indexes are always rebuilt.
	PERFORM quorum._add_maintenance_job('REINDEX', indrelid, indexrelid, is_urgent => true)
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE relkind = 'i' AND relpersistence <> 't' AND indisvalid AND (
		collation_id = ANY (indcollation)
		OR concat(indexprs, indpred) ~ format('[cC]ollid %s\M', collation_id)
		OR indexrelid >= 16384 AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (indclass)
			AND opcintype = ANY ('{record,anyarray,anyrange,anymultirange,jsonb}'::regtype[])));
	PERFORM quorum._add_maintenance_job('REFRESH VERSION', 0, collation_id, ARRAY[actual]);
END
$$;

CREATE FUNCTION quorum._has_empty_files(rel oid) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	heaps oid[] := (SELECT ARRAY[oid, reltoastrelid] FROM pg_class WHERE oid = rel);
BEGIN
	RETURN NOT EXISTS (
		SELECT FROM (SELECT unnest(heaps), 0 UNION ALL SELECT indexrelid, 1 FROM pg_index WHERE indrelid = ANY (heaps)) f(relid, pages)
		WHERE (pg_stat_file(pg_relation_filepath(relid), true)).size > pages * current_setting('block_size')::integer);
END
$$;

CREATE FUNCTION quorum._accept_maintenance_request(request jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r record;
	rel record;
BEGIN
	SELECT * INTO r FROM jsonb_to_record(request) AS (command text, schema name, name name,
		is_toast boolean, options text[], columns name[], statistics_target integer, resources text[]);
	IF r.command = 'REFRESH VERSION' THEN
		PERFORM quorum._add_collation_jobs(to_regcollation(format('%I.%I', r.schema, r.name)));
		RETURN;
	END IF;
	SELECT c.oid, c.relkind, c.reltoastrelid, indrelid INTO rel
	FROM pg_class named JOIN pg_namespace n ON n.oid = named.relnamespace
		JOIN pg_class c ON c.oid = CASE WHEN r.is_toast THEN named.reltoastrelid ELSE named.oid END
		LEFT JOIN pg_index ON indexrelid = c.oid
	WHERE nspname = r.schema AND named.relname = r.name;

	-- A further database has all tables of the extension, and uses few of them. Jobs for the unused
	-- ones would be half of what "vacuumdb --all" causes. A REINDEX with options moves the index.
	IF r.schema = 'quorum' AND current_database() <> current_setting('quorum.database') AND (r.command <> 'REINDEX' OR r.options = '{}') THEN
		IF quorum._has_empty_files(coalesce(rel.indrelid, rel.oid)) THEN
			RETURN;
		END IF;
	END IF;

	IF rel.relkind = 'i' AND r.command IN ('REINDEX', 'CLUSTER') THEN
		PERFORM quorum._add_maintenance_job(r.command, rel.indrelid, rel.oid, r.options, resources => r.resources);
	ELSIF r.command = 'REINDEX' THEN
		PERFORM quorum._add_maintenance_job('REINDEX', indrelid, indexrelid, r.options, resources => r.resources)
		FROM pg_index WHERE indrelid = rel.oid AND rel.relkind = 't' AND indisvalid;
	ELSIF rel.relkind IN ('r', 'm', 't') OR rel.relkind IN ('p', 'f') AND r.command = 'ANALYZE' THEN
		PERFORM quorum._add_maintenance_job(r.command, rel.oid, 0, r.options,
			(SELECT array_agg(attnum) FROM pg_attribute WHERE attrelid = rel.oid AND attname = ANY (r.columns)),
			r.statistics_target, resources => r.resources);
	END IF;
END
$$;

CREATE FUNCTION quorum._accept_maintenance(requests jsonb, is_origin boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT is_origin THEN
		PERFORM quorum._accept_maintenance_request(request) FROM jsonb_array_elements(requests) request;
		RETURN;
	END IF;
	-- If an object was renamed while the entry was on its way, the other members have not found it.
	-- Its request then reads differently by now, so it stays, and is sent again.
	DELETE FROM quorum._maintenance_request WHERE ctid = ANY (ARRAY(
		SELECT place FROM (SELECT * FROM quorum._outgoing_maintenance LIMIT 400) o
		WHERE request IN (SELECT jsonb_array_elements(requests))));
END
$$;

CREATE FUNCTION quorum._maintain(origin bigint, requests text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_maintain' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._add_jobs_after_sync() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copied oid[] := ARRAY(SELECT oid FROM pg_class
		WHERE relkind IN ('r', 'p', 'm') AND relpersistence = 'p' AND relispopulated
			AND relnamespace <> 'quorum'::regnamespace
			AND (relkind = 'm' OR coalesce(pg_partition_root(oid), oid) IN (SELECT relid FROM quorum.replicated_table)));
BEGIN
	PERFORM quorum._add_maintenance_job('ANALYZE', relid) FROM unnest(copied) relid;
	PERFORM quorum._add_maintenance_job('VACUUM', relid, 0, '{truncate false}') FROM unnest(copied) relid
	WHERE pg_relation_filenode(relid) IS NOT NULL;
END
$$;

CREATE FUNCTION quorum._analyze_foreign_tables(names text[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(quorum._add_maintenance_job('ANALYZE', oid)) FROM pg_class
	WHERE relkind = 'f' AND format('%s.%I', relnamespace::regnamespace, relname) IN (SELECT unnest(names))
$$;

CREATE VIEW quorum._maintenance_state AS
SELECT j.*, coalesce((SELECT relowner FROM pg_class WHERE oid = relid), 10) AS owner,
	j.pid IS NOT NULL AND EXISTS (SELECT FROM pg_stat_get_activity(j.pid)
		WHERE application_name = 'maintenance job ' || job_id
			AND datid = (SELECT oid FROM pg_database WHERE datname = current_database())) AS is_running
FROM quorum._maintenance_job j;

REVOKE ALL ON quorum._maintenance_state FROM PUBLIC;

CREATE FUNCTION quorum._disturbs_copy(command text) RETURNS boolean
LANGUAGE sql IMMUTABLE RETURN command IN ('VACUUM FULL', 'CLUSTER', 'REINDEX', 'CLEAN UP');

CREATE VIEW quorum._startable_maintenance AS
SELECT * FROM quorum._maintenance_state j
WHERE NOT is_running AND next_try <= clock_timestamp() AND first_xid <= (SELECT quorum._vacuum_horizon())
	AND NOT (quorum._disturbs_copy(command) AND (SELECT quorum._is_being_copied()))
	AND CASE WHEN command = 'REFRESH VERSION' THEN NOT EXISTS (
		SELECT FROM quorum._maintenance_job e WHERE e.command = 'REINDEX' AND e.job_id < j.job_id)
	ELSE NOT EXISTS (
		SELECT FROM quorum._maintenance_job e WHERE e.relid = j.relid AND CASE
			WHEN j.command = 'REINDEX' THEN e.command = 'CLEAN UP'
			WHEN j.command IN ('ANALYZE', 'VACUUM') THEN e.command IN ('VACUUM FULL', 'CLUSTER') AND e.attempts < 10
				AND ((j.command, e.command) <> ('ANALYZE', 'VACUUM FULL') OR e.first_xid <= (SELECT quorum._vacuum_horizon())) END)
	END
	AND (command = 'CLEAN UP' OR relid NOT IN (
		SELECT c.oid FROM quorum.index_job i, jsonb_to_recordset(depends_on) d(type text, object_names text[])
			JOIN pg_namespace n ON nspname = object_names[1]::name
			JOIN pg_class c ON (relnamespace, relname) = (n.oid, object_names[2]::name)
		WHERE type IN ('table', 'materialized view') AND i.attempts < 10));

REVOKE ALL ON quorum._startable_maintenance FROM PUBLIC;

CREATE FUNCTION quorum._next_maintenance_job(role name, may_rewrite boolean, after_job bigint)
RETURNS TABLE (job_id bigint, relid oid, attempts integer, rewrites boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
BEGIN
	RETURN QUERY SELECT j.job_id, j.relid, j.attempts, command IN ('VACUUM FULL', 'CLUSTER')
	FROM quorum._startable_maintenance j
	WHERE j.job_id > after_job AND pg_get_userbyid(owner) = role
		AND (may_rewrite OR command NOT IN ('VACUUM FULL', 'CLUSTER'))
	ORDER BY j.job_id LIMIT 1;
END
$$;

CREATE FUNCTION quorum._maintenance_owners() RETURNS SETOF name
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
DECLARE
	owners oid[] := ARRAY(SELECT owner FROM quorum._maintenance_state WHERE pid IS NOT NULL AND is_running);
	rewrites boolean;
	next_owner oid;
BEGIN
	FOREACH rewrites IN ARRAY '{false, true}'::boolean[] LOOP
		EXIT WHEN next_owner IS NOT NULL OR cardinality(owners) >= 2;
		SELECT owner INTO next_owner FROM quorum._startable_maintenance
		WHERE (command IN ('VACUUM FULL', 'CLUSTER')) = rewrites AND owner <> ALL (owners)
			AND (owners = '{}' OR requested_at < clock_timestamp() - interval '5 s')
		ORDER BY job_id LIMIT 1;
	END LOOP;
	RETURN QUERY SELECT DISTINCT pg_get_userbyid(o) FROM unnest(owners || next_owner) o WHERE o IS NOT NULL;
END
$$;

CREATE VIEW quorum._reindex_leftover AS
SELECT job_id, relid, indexrelid::regclass AS index
FROM quorum._maintenance_job JOIN pg_index ON indrelid = relid JOIN pg_class c ON c.oid = indexrelid
WHERE command = 'CLEAN UP' AND relname ~ '_cc(new|old)[0-9]*$' AND relname::text <> ALL (options)
	AND NOT relispartition;

REVOKE ALL ON quorum._reindex_leftover FROM PUBLIC;

CREATE FUNCTION quorum._drop_reindex_leftovers() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	leftover regclass;
BEGIN
	FOR leftover IN SELECT index FROM quorum._reindex_leftover WHERE relid IN (
		SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND granted
			AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock'))
	LOOP
		EXECUTE format('DROP INDEX %s', leftover);
	END LOOP;
END
$$;

CREATE FUNCTION quorum._reindex_statement(j quorum._maintenance_job) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	i record;
BEGIN
	SELECT indexrelid::regclass AS name, indexrelid >= 16384 AND relnamespace <> 'pg_toast'::regnamespace AS is_movable,
		NOT indisexclusion AND indrelid >= 16384 AND (j.attempts > 1 OR pg_relation_size(indrelid) > 8 * 1024 * 1024) AS concurrently
	INTO i FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE indrelid = j.relid AND (indexrelid = j.object OR relname = j.index_name)
	ORDER BY indexrelid = j.object DESC LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF i.concurrently THEN
		PERFORM quorum._add_maintenance_job('CLEAN UP', j.relid, 0, ARRAY(
			SELECT relname::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = j.relid));
	END IF;
	RETURN concat('REINDEX ',
		(SELECT format('(TABLESPACE %I) ', spcname) FROM pg_tablespace WHERE spcname = j.options[1] AND i.is_movable),
		'INDEX ', CASE WHEN i.concurrently THEN 'CONCURRENTLY ' END, i.name);
END
$$;

CREATE FUNCTION quorum._begin_maintenance_job(id bigint) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	j quorum._maintenance_job;
	rel regclass;
BEGIN
	UPDATE quorum._maintenance_job SET pid = pg_backend_pid(), attempts = attempts + 1
	WHERE job_id = id RETURNING * INTO j;

	-- ALTER would record the library's present version, which may be newer than the rebuilt indexes.
	IF j.command = 'REFRESH VERSION' AND j.object = 'default'::regcollation THEN
		UPDATE pg_database SET datcollversion = j.options[1] WHERE datname = current_database();
	ELSIF j.command = 'REFRESH VERSION' THEN
		UPDATE pg_collation SET collversion = j.options[1] WHERE oid = j.object;
	END IF;

	SELECT oid INTO rel FROM pg_class WHERE oid = j.relid;
	IF rel IS NULL THEN
		RETURN NULL;
	END IF;

	-- A job waits only for the snapshots before its first request, or overlapping reports could hold it
	-- up forever. If a later request has to wait longer, that request gets a job of its own.
	IF j.last_xid > quorum._vacuum_horizon() THEN
		PERFORM quorum._add_maintenance_job(j.command, j.relid, j.object, j.options, resources => j.resources);
	END IF;

	-- The job gets the memory and disk space with which the statement has succeeded at its origin.
	-- The worker resets its session after each job.
	PERFORM set_config(j.resources[i], j.resources[i + 1], false) FROM generate_series(1, cardinality(j.resources), 2) i;

	IF j.command = 'REINDEX' THEN
		RETURN quorum._reindex_statement(j);
	ELSIF j.command = 'CLEAN UP' THEN
		RETURN (SELECT 'DROP INDEX CONCURRENTLY ' || index FROM quorum._reindex_leftover WHERE job_id = id LIMIT 1);
	ELSIF j.command = 'CLUSTER' THEN
		RETURN (SELECT format('CLUSTER %s USING %I', rel, relname) FROM pg_index JOIN pg_class c ON c.oid = indexrelid
			WHERE indrelid = rel AND CASE j.object WHEN 0 THEN indisclustered ELSE indexrelid = j.object END);
	ELSIF j.command = 'ANALYZE' THEN
		PERFORM set_config('default_statistics_target', j.statistics_target::text, false) WHERE j.statistics_target > 0;
		RETURN concat('ANALYZE ', rel, (SELECT ' (' || string_agg(quote_ident(attname), ', ') || ')' FROM pg_attribute
			WHERE attrelid = rel AND attnum = ANY (j.columns) AND NOT attisdropped));
	END IF;
	RETURN format('VACUUM (%s) %s', array_to_string(('FULL ' || (j.command = 'VACUUM FULL')) || j.options, ', '), rel);
END
$$;

CREATE FUNCTION quorum._postpone_maintenance_job(id bigint, error text, is_failure boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum._maintenance_job SET pid = NULL, last_error = error, has_failed = is_failure,
		next_try = clock_timestamp() + least(2 ^ least(attempts, 20) / 8, CASE WHEN is_failure THEN 900 ELSE 60 END) * interval '1 s'
	WHERE job_id = id
$$;

CREATE FUNCTION quorum._maintenance_yields(is_spare boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(pg_cancel_backend(j.pid)) FROM quorum._maintenance_state j
	WHERE j.pid IS NOT NULL AND is_running AND EXISTS (
		SELECT FROM pg_stat_activity w
		WHERE CASE WHEN wait_event_type = 'Lock' AND (wait_event = 'relation' OR (wait_event, application_name) = ('advisory', 'pg_quorum table sync'))
				THEN j.pid = ANY (pg_blocking_pids(w.pid)) END
			AND (application_name = 'pg_quorum trial' OR wait_event = 'advisory' OR NOT is_spare AND NOT EXISTS (
				SELECT FROM quorum._maintenance_job c WHERE (c.relid, c.command) = (j.relid, 'CLEAN UP'))))
$$;

CREATE VIEW quorum.maintenance_jobs AS
SELECT job_id, command,
	CASE WHEN command = 'REFRESH VERSION' THEN object::regcollation::text
		WHEN command = 'REINDEX' THEN object::regclass::text ELSE relid::regclass::text END AS object_name,
	CASE WHEN is_running THEN 'running' WHEN has_failed THEN 'failed' ELSE 'waiting' END AS state,
	requested_at, attempts,
	-- An error can quote whatever the owner of the table may read.
	CASE WHEN pg_has_role(owner, 'USAGE') THEN last_error END AS last_error
FROM quorum._maintenance_state
UNION ALL
SELECT NULL, command, CASE WHEN command = 'REFRESH VERSION' THEN object::regcollation::text ELSE object::regclass::text END,
	'sending', NULL, 0, NULL
FROM quorum._maintenance_request;

GRANT SELECT ON quorum.maintenance_jobs TO PUBLIC;

COMMENT ON VIEW quorum.maintenance_jobs IS 'maintenance that this member has yet to do, or to pass on to the other members';

COMMENT ON COLUMN quorum.maintenance_jobs.job_id IS 'number of the job; NULL for what is to be passed on';

COMMENT ON COLUMN quorum.maintenance_jobs.command IS
	'ANALYZE, VACUUM, VACUUM FULL, CLUSTER, REINDEX, REFRESH VERSION, or CLEAN UP after a concurrent REINDEX';

COMMENT ON COLUMN quorum.maintenance_jobs.object_name IS 'the table, index or collation';

COMMENT ON COLUMN quorum.maintenance_jobs.state IS 'waiting, running, failed, or sending';

COMMENT ON COLUMN quorum.maintenance_jobs.requested_at IS 'when the first of the merged requests arrived here';

COMMENT ON COLUMN quorum.maintenance_jobs.attempts IS 'how often the job was begun';

COMMENT ON COLUMN quorum.maintenance_jobs.last_error IS 'what ended the last attempt; shown to the table''s owner only';

CREATE FUNCTION quorum.cancel_maintenance_job(job_id bigint) RETURNS boolean
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	j record;
BEGIN
	SELECT * INTO j FROM quorum._maintenance_state s WHERE s.job_id = $1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	-- Without this index rebuilt, the warning about a collation has to stay.
	DELETE FROM quorum._maintenance_job d
	WHERE d.job_id = j.job_id OR j.command = 'REINDEX' AND d.command = 'REFRESH VERSION' AND d.job_id > j.job_id;
	PERFORM pg_cancel_backend(j.pid) WHERE j.is_running;
	RETURN true;
END
$$;

REVOKE ALL ON FUNCTION quorum.cancel_maintenance_job(bigint) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.cancel_maintenance_job(bigint) TO quorum_admin;

COMMENT ON FUNCTION quorum.cancel_maintenance_job(bigint) IS 'removes a maintenance job of this member; false if there is none of that number';

CREATE FUNCTION quorum._maintenance_trouble(warning_age_s integer) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('%s of %s %s', command, object_name, CASE WHEN has_failed THEN 'fails'
		WHEN quorum._disturbs_copy(command) AND quorum._is_being_copied() THEN 'waits for a table sync'
		WHEN first_xid > quorum._vacuum_horizon() THEN 'waits for an older transaction'
		WHEN attempts > 4 THEN 'keeps yielding to other work'
		ELSE format('is not done after %s s', floor(extract(epoch FROM now() - requested_at))) END)
	FROM (SELECT job_id, has_failed, first_xid FROM quorum._maintenance_job
		WHERE has_failed OR requested_at < now() - warning_age_s * interval '1 s'
		ORDER BY has_failed DESC, job_id LIMIT 1) worst JOIN quorum.maintenance_jobs USING (job_id)
$$;

CREATE FUNCTION quorum._missing_index() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(
		(SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job WHERE statement ^@ 'CREATE' ORDER BY job_id LIMIT 1),
		(SELECT 'for the new version of collation ' || object::regcollation FROM quorum._maintenance_job WHERE relid = 0 LIMIT 1));
END
$$;

CREATE FUNCTION quorum._maintenance_report(node_id bigint, OUT jobs bigint, OUT trouble text, OUT is_current boolean)
AS 'MODULE_PATHNAME', 'quorum_maintenance_report' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum._maintenance_health AS
SELECT 'maintenance' AS check_name, node_name, CASE trouble WHEN '' THEN 'ok' ELSE 'warning' END AS state,
	CASE WHEN trouble <> '' THEN trouble || '; ' ELSE '' END ||
		CASE WHEN jobs > 0 THEN 'jobs left: ' || jobs ELSE 'new jobs are on their way' END AS detail,
	CASE WHEN trouble LIKE '% keeps yielding to other work%'
		THEN 'The table is too busy on that member. Run the statement there yourself, with quorum.replicate_maintenance = off. '
		ELSE 'See quorum.maintenance_jobs on that member, and look there for long transactions. ' END ||
		'A job is tried until it is done, or until quorum.cancel_maintenance_job() removes it.' ||
		CASE WHEN EXISTS (TABLE quorum._surveyed) THEN ' The count is for all databases, but quorum.maintenance_jobs and '
			'that function know only the jobs of the database that you are connected to.' ELSE '' END AS hint
FROM quorum._members() JOIN quorum._member_traits() USING (node_id), quorum._maintenance_report(node_id)
WHERE reachable AND kind <> 'witness' AND (jobs > 0 OR NOT is_current OR
	node_id = (SELECT node_id FROM quorum._status()) AND
		(EXISTS (TABLE quorum._maintenance_request) OR EXISTS (SELECT FROM quorum._surveyed WHERE has_requests)));

GRANT SELECT ON quorum._maintenance_health TO PUBLIC;

CREATE TYPE quorum._inventory_item AS (
	check_name text,		-- the check of quorum.health that reports it, or 'faults'
	name text,
	value text,
	is_default boolean,		-- the value is built in, so it may depend on the major version
	is_public boolean		-- every role and every client of the HTTP routes may see the value
);

CREATE FUNCTION quorum._server_settings() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_server_settings' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._loaded_settings(OUT key text, OUT value text, OUT flags text)
RETURNS SETOF record LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT lower(field[1]), field[2], field[3]
	FROM string_to_table(quorum._server_settings(), E'\n') line, string_to_array(line, E'\t') field
	WHERE line <> ''
$$;

CREATE FUNCTION quorum._is_valid_at_start(name text, value text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_valid_at_start' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._is_valid_at_start(text, text) FROM PUBLIC;

CREATE FUNCTION quorum._database_has_tables(database oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_database_has_tables' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._secret_digest(secret text) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('(hidden, digest %s)',
		left(encode(sha256(textsend(concat(cluster_id, secret))), 'hex'), 8))
	FROM quorum._status()
$$;

CREATE FUNCTION quorum._with_unit(setting text, unit text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH scale(is_time, name, size) AS (
		VALUES (false, 'B', 1), (false, 'kB', 1024), (false, 'MB', 1048576),
			(false, 'GB', 1073741824), (true, 'ms', 1), (true, 's', 1000), (true, 'min', 60000),
			(true, 'h', 3600000), (true, 'd', 86400000)
	), amount AS (
		SELECT is_time,
			setting::numeric * size * coalesce(substring(unit, '^\d+')::integer, 1) AS total
		FROM scale WHERE name = substring(unit, '\D+') AND setting ~ '^[1-9]'
	)
	SELECT coalesce(
		(SELECT div(total, size) || name FROM amount JOIN scale USING (is_time)
			WHERE total % size = 0 ORDER BY size DESC LIMIT 1),
		setting)
$$;

CREATE FUNCTION quorum._settings_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET lc_messages = 'C' AS $$
	WITH server AS MATERIALIZED (
		SELECT * FROM quorum._loaded_settings()
	), pending AS MATERIALIZED (
		SELECT DISTINCT ON (1) lower(name) AS key, setting FROM pg_file_settings
		WHERE EXISTS (SELECT FROM server WHERE flags ~ 'p') ORDER BY 1, seqno DESC
	), compared AS (
		SELECT key, coalesce(s.name, key) AS name, flags,
			key ~ '[.]' AND key !~ '^quorum[.]' AS is_foreign,
			key ~ '[.]' AND key !~ '^quorum[.]' AND key ~ 'passw|secret|token|key' AS is_secret,
			CASE WHEN s.unit IS NULL THEN regexp_replace(value, '\s*,\s*', ', ', 'g')
				ELSE quorum._with_unit(value, s.unit) END AS value,
			flags ~ 'c' OR flags ~ 'd' AND value = coalesce(boot_val, '') AS is_default,
			-- PostgreSQL keeps the flag when the line that caused it is removed, and also sets it
			-- when a removed line had the default value. A restart changes nothing in these cases.
			flags ~ 'p' AND (key IN (SELECT key FROM pending)
				OR flags !~ '[cd]' AND value <> coalesce(boot_val, '')) AS is_pending
		FROM server LEFT JOIN pg_settings s ON lower(s.name) = key
		WHERE key IN ('search_path', 'ssl') OR NOT (
			-- What concerns the server's own logs, archive, standbys and certificates
			coalesce(category, '') ~ ('^(File Locations|Reporting and Logging|Process Title'
				'|Preset Options|Developer Options|Statistics / Monitoring'
				'|Write-Ahead Log / (Archiv|Recovery|Summariz)|Replication / (Primary|Standby)'
				'|Connections and Authentication / SSL)')
			-- Paths and addresses
			OR key ~ ('[._]((key)?file|dir|directory|path|conninfo'
				'|host|hostname|port|address(es)?)$')
			OR key ~ '^(port$|unix_socket_|bonjour)'
			-- What depends on the operating system
			OR key ~ '^huge_page|shared_memory_type$|^wal_sync_method$|^io_method$'
			-- The state of a transaction
			OR key ~ '^transaction_(isolation|read_only|deferrable)$'
			-- A member's identity, its volume, and its distance from the others
			OR key ~ ('^quorum[.](debug_.*|node_name|peers|cluster_id|member_kind|writers|version'
				'|copy_workers|reserved_space|max_log_size|election_timeout|heartbeat_interval)$')
			OR key ^@ 'quorum.' AND coalesce(short_desc, '') ^@ 'Old ')
	)
	SELECT 'settings', name,
		CASE WHEN is_secret THEN quorum._secret_digest(value)
			WHEN value = '' THEN '''''' ELSE value END ||
		CASE WHEN is_pending
			THEN format(' (%s after a restart)', coalesce(
				CASE WHEN is_secret THEN quorum._secret_digest(pending.setting) ELSE pending.setting END,
				'the default'))
			ELSE '' END,
		is_default AND NOT is_pending, flags !~ 's' AND NOT is_foreign
	FROM compared LEFT JOIN pending USING (key)
$$;

CREATE FUNCTION quorum._authentication_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'authentication', 'pg_hba.conf', coalesce(string_agg(
		CASE WHEN type IS NULL THEN '(invalid)' ELSE concat_ws(' ', type,
			array_to_string(database, ','), array_to_string(user_name, ','), address, netmask,
			auth_method, (
				SELECT string_agg(CASE WHEN option ~ '^\w*(passwd|secrets)='
					THEN substring(option, '^\w*=') || quorum._secret_digest(option)
					ELSE option END, ' ')
				FROM unnest(options) option))
		END, E'\n' ORDER BY ordinality), ''), false, false
	FROM pg_hba_file_rules() WITH ORDINALITY
	UNION ALL
	SELECT 'authentication', 'pg_ident.conf', coalesce(string_agg(
		CASE WHEN map_name IS NULL THEN '(invalid)'
			ELSE concat_ws(' ', map_name, sys_name, pg_username) END,
		E'\n' ORDER BY ordinality), ''), false, false
	FROM pg_ident_file_mappings() WITH ORDINALITY
$$;

CREATE FUNCTION quorum._other_databases(OUT name text, OUT has_tables boolean) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp ROWS 5 AS $$
	SELECT datname, quorum._database_has_tables(oid) FROM pg_database
	WHERE datname NOT IN (current_setting('quorum.database'), 'template0') AND datconnlimit <> -2
		AND oid NOT IN (SELECT quorum._further_databases())
$$;

CREATE FUNCTION quorum._versions_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT 'collations', name COLLATE "default", CASE WHEN recorded IS NOT DISTINCT FROM actual
			THEN coalesce(actual, 'no version')
			ELSE format('%s (recorded as %s)', coalesce(actual, 'no version'),
				coalesce(recorded, 'none')) END COLLATE "default", false, true
	FROM (
		SELECT 'default', datcollversion, pg_database_collation_actual_version(oid)
		FROM pg_database WHERE datname = current_database()
		UNION ALL
		SELECT oid::regcollation::text, collversion, pg_collation_actual_version(oid)
		FROM pg_collation WHERE collprovider <> 'd' AND oid = ANY (ARRAY(
			SELECT DISTINCT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass))
	) c(name, recorded, actual);

	-- Listing the available extensions reads all their control files.
	IF EXISTS (SELECT FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum')) THEN
		RETURN QUERY
		SELECT 'extensions', extname::text COLLATE "default", extversion COLLATE "default" ||
			CASE WHEN a.name IS NULL THEN ' (its files are missing)'
				WHEN default_version <> extversion
					THEN format(' (with the files of %s)', default_version)
				ELSE '' END, false, true
		FROM pg_extension LEFT JOIN pg_available_extensions() a ON a.name = extname
		WHERE extname NOT IN ('plpgsql', 'pg_quorum');
	END IF;
END
$$;

CREATE FUNCTION quorum._tablespaces_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'tablespaces', spcname::text, concat('present',
		(SELECT ', with ' || string_agg(option, ' and ' ORDER BY option COLLATE "C")
			FROM unnest(spcoptions) option),
		', open to ' || (SELECT string_agg(role, ' and ' ORDER BY role COLLATE "C") FROM (
			SELECT DISTINCT coalesce(quote_ident(rolname), 'PUBLIC')
			FROM aclexplode(coalesce(spcacl, acldefault('t', spcowner)))
			LEFT JOIN pg_roles r ON r.oid = grantee WHERE rolsuper IS NOT TRUE) grantees(role))),
		false, true
	FROM pg_tablespace
$$;

CREATE FUNCTION quorum._faults_inventory(items quorum._inventory_item[])
RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	(SELECT 'faults', 'configuration', 'its configuration has an error, so it may not start again: '
		-- A file can have any bytes, which need not be valid in the database's encoding.
		|| encode(textsend(concat_ws(', ', name,
			CASE WHEN name IS NULL THEN substring(error, '^[a-z ]*[a-z]') END,
			'line ' || sourceline || ' of ' || substring(sourcefile, '[^/]*$'))), 'escape'),
		false, true
	FROM pg_file_settings
	-- The view also shows an error for each valid change that waits for a restart.
	WHERE CASE WHEN error IS NULL THEN false
		WHEN name IS NULL THEN error !~ 'cannot be changed without restarting'
		ELSE NOT quorum._is_valid_at_start(name, setting) END
	ORDER BY seqno LIMIT 1)
	UNION ALL
	SELECT 'faults', name, 'its pg_hba.conf has an invalid rule, so it cannot start again',
		false, true
	FROM unnest(items)
	WHERE (check_name, name) = ('authentication', 'pg_hba.conf') AND value ~ '(?n)^[(]invalid[)]$'
	UNION ALL
	SELECT 'faults', key,
		format('its commits hang: it has %s of the %s standbys that %s = %L asks for',
			connected, needed, key, value), false, true
	FROM quorum._loaded_settings(),
		coalesce(substring(value, '(?i)^\s*(?:any|first)?\s*(\d+)\s*[(]')::numeric, 1) needed,
		(SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')) r(connected)
	WHERE key = 'synchronous_standby_names' AND value <> '' AND connected < needed
$$;

CREATE FUNCTION quorum._take_inventory(former jsonb, has_reloaded boolean) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known quorum._inventory_item[] := ARRAY(
		SELECT i FROM jsonb_populate_recordset(NULL::quorum._inventory_item, former) i);
	items quorum._inventory_item[];
	part text;
BEGIN
	FOREACH part IN ARRAY
		'{settings,authentication,databases,extensions,tablespaces,faults}'::text[]
	LOOP
		BEGIN
			IF part = 'databases' THEN
				-- A database that is locked at the moment keeps its former state.
				items := items || ARRAY(
					SELECT (part, name, 'has tables', false, true)::quorum._inventory_item
					FROM quorum._other_databases() WHERE coalesce(has_tables,
						name IN (SELECT k.name FROM unnest(known) k WHERE check_name = part)));
			ELSIF part = 'extensions' THEN
				items := items || ARRAY(SELECT i FROM quorum._versions_inventory() i) || ARRAY(
					SELECT (check_name, name || place, value, is_default, is_public)::quorum._inventory_item
					FROM quorum._surveyed, jsonb_populate_recordset(NULL::quorum._inventory_item, inventory));
			ELSIF part = 'tablespaces' THEN
				items := items || ARRAY(SELECT i FROM quorum._tablespaces_inventory() i);
			ELSIF part = 'faults' THEN
				items := items || ARRAY(SELECT i FROM quorum._faults_inventory(items) i);
			ELSIF former IS NOT NULL AND NOT has_reloaded THEN
				items := items || ARRAY(SELECT k FROM unnest(known) k WHERE check_name = part);
			ELSIF part = 'settings' THEN
				items := items || ARRAY(SELECT i FROM quorum._settings_inventory() i);
			ELSE
				items := items || ARRAY(SELECT i FROM quorum._authentication_inventory() i);
			END IF;
		EXCEPTION WHEN syntax_error OR undefined_file OR insufficient_privilege OR io_error
			OR invalid_parameter_value OR data_corrupted OR internal_error THEN
			items := items || (part, '(unreadable)', SQLERRM, false, false)::quorum._inventory_item;
		END;
	END LOOP;
	RETURN (SELECT jsonb_agg(i ORDER BY check_name, name) FROM unnest(items) i);
END
$$;

CREATE TABLE quorum._inventory (
	node_id bigint PRIMARY KEY,
	cluster_id uuid NOT NULL,
	checksum bigint,
	major integer,
	items jsonb,
	failure text,				-- why a newer inventory could not be fetched
	failing_since timestamptz
);

REVOKE ALL ON quorum._inventory FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._inventory');

CREATE TABLE quorum._drift (
	check_name text,
	name text,
	node_id bigint,
	major integer NOT NULL,		-- only values of one major are compared; 0 stands for any
	value text NOT NULL,
	is_default boolean NOT NULL,
	is_public boolean NOT NULL,
	PRIMARY KEY (check_name, name, node_id)
);

REVOKE ALL ON quorum._drift FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._drift');

ALTER TABLE quorum._inventory ENABLE ROW LEVEL SECURITY;

ALTER TABLE quorum._drift ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION quorum._inventory_checksum(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_inventory_checksum' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._fetch_inventory(node_name text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fetch_inventory' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._find_drift() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._drift;
	WITH listed AS MATERIALIZED (
		SELECT i.check_name, i.name, node_id,
			CASE i.check_name WHEN 'extensions' THEN major ELSE 0 END AS major,
			i.value, i.is_default, i.is_public
		FROM quorum._inventory, jsonb_populate_recordset(NULL::quorum._inventory_item, items) i
	), item AS (
		TABLE listed
		UNION ALL
		SELECT *, 0, CASE check_name WHEN 'settings' THEN 'not set' ELSE 'missing' END, true, true
		FROM (
			SELECT check_name, name, i.node_id FROM listed, quorum._inventory i
			WHERE items IS NOT NULL AND (check_name = 'tablespaces'
				OR check_name = 'settings' AND name ~ '[.]' AND name !~ '^quorum[.]')
			EXCEPT SELECT check_name, name, node_id FROM listed) unset
	)
	INSERT INTO quorum._drift
	SELECT item.* FROM item JOIN (
		SELECT check_name, name, major FROM item GROUP BY 1, 2, 3
		HAVING check_name IN ('databases', 'faults') OR name = '(unreadable)'
			OR min(value) <> max(value) AND NOT bool_and(is_default)
	) differing USING (check_name, name, major)
	ON CONFLICT DO NOTHING;
$$;

CREATE FUNCTION quorum._compare_inventories(has_reloaded boolean) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT s FROM quorum._status() s);
	former quorum._inventory := (SELECT i FROM quorum._inventory i
		WHERE (cluster_id, node_id) = (me.cluster_id, me.node_id));
	own quorum._inventory := (me.node_id, me.cluster_id, NULL,
		current_setting('server_version_num')::integer / 10000,
		quorum._take_inventory(former.items, has_reloaded), NULL, NULL);
	news quorum._inventory[] := '{}';
	member record;
	has_forgotten boolean;
BEGIN
	IF me.cluster_id IS NULL THEN
		RETURN 0;
	END IF;
	own.checksum := hashtextextended(own.items::text, own.major) | 1;	-- 0 would mean none
	IF own.checksum IS DISTINCT FROM former.checksum THEN
		news := news || own;
	END IF;

	-- Fetch the inventories whose checksum has changed, and those that could not be fetched last
	-- time.
	FOR member IN
		SELECT m.node_name, node_id, i.checksum, i.major, i.items, i.failure
		FROM quorum._members() m JOIN quorum._member_traits() USING (node_id)
		LEFT JOIN (SELECT * FROM quorum._inventory WHERE cluster_id = me.cluster_id) i USING (node_id)
		WHERE reachable AND node_id <> me.node_id AND kind <> 'witness'
			AND quorum._inventory_checksum(node_id) <> 0
			AND (quorum._inventory_checksum(node_id) IS DISTINCT FROM i.checksum
				OR i.failure IS NOT NULL)
	LOOP
		BEGIN
			news := news || ARRAY(SELECT i FROM quorum._fetch_inventory(member.node_name) answer,
				jsonb_populate_record(NULL::quorum._inventory, answer::jsonb) i
				WHERE i.node_id = member.node_id);
		EXCEPTION WHEN connection_failure THEN
			-- Keep the old items. Only the first failure is stored, so that failing_since stays.
			IF member.failure IS NULL THEN
				news := news || (member.node_id, me.cluster_id, member.checksum, member.major,
					member.items, SQLERRM, clock_timestamp())::quorum._inventory;
			END IF;
		END;
	END LOOP;

	-- The inventory of a member that is down stays, since it shows what a failover has changed.
	DELETE FROM quorum._inventory WHERE cluster_id <> me.cluster_id OR node_id NOT IN (
		SELECT node_id FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
		WHERE kind <> 'witness' AND (quorum._version_number(version) < '{1,3}') IS NOT TRUE);
	has_forgotten := FOUND;
	IF has_forgotten OR news <> '{}' THEN
		DELETE FROM quorum._inventory WHERE node_id IN (SELECT node_id FROM unnest(news));
		INSERT INTO quorum._inventory SELECT * FROM unnest(news);
		PERFORM quorum._find_drift();
	END IF;
	RETURN own.checksum;
END
$$;

REVOKE ALL ON FUNCTION quorum._compare_inventories(boolean), quorum._find_drift() FROM PUBLIC;

CREATE TABLE quorum._allowed_drift (
	check_name text,
	name text,
	node_name text,
	PRIMARY KEY (check_name, name, node_name)
);

REVOKE ALL ON quorum._allowed_drift FROM PUBLIC;

SELECT quorum._replicate_own_table('quorum._allowed_drift', 9);

INSERT INTO quorum._added_table VALUES ('quorum._allowed_drift', '1.3');

CREATE VIEW quorum.allowed_drift AS SELECT check_name, name, node_name FROM quorum._allowed_drift;

GRANT SELECT ON quorum.allowed_drift TO PUBLIC;

COMMENT ON VIEW quorum.allowed_drift IS 'the differences between members that are intended';

COMMENT ON COLUMN quorum.allowed_drift.check_name IS 'the check of quorum.health';

COMMENT ON COLUMN quorum.allowed_drift.name IS 'what may differ, or * for anything';

COMMENT ON COLUMN quorum.allowed_drift.node_name IS 'the member that may differ, or * for any';

CREATE FUNCTION quorum._drift_key(check_name text, name text, node_name text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF num_nulls(check_name, name, node_name) > 0 THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments must not be null',
			HINT = 'Use ''*'' for any name or any member.';
	ELSIF check_name <> ALL (
		'{settings,authentication,databases,tablespaces,collations,extensions}') THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('check "%s" does not compare members', check_name),
			HINT = 'Use settings, authentication, databases, tablespaces, collations or extensions.';
	ELSIF current_database() <> current_setting('quorum.database')
		OR (SELECT cluster_id IS NULL FROM quorum._status()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this database is not part of a cluster',
			HINT = 'Connect to the replicated database of a member.';
	END IF;
	PERFORM quorum._refuse_on_witness();
	PERFORM quorum.require_version('1.3', 'allowing differences between members');
	RETURN CASE check_name WHEN 'settings' THEN lower(name) ELSE name END;
END
$$;

CREATE FUNCTION quorum.allow_drift(check_name text, name text, node_name text DEFAULT '*')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	key text := quorum._drift_key(check_name, name, node_name);
BEGIN
	IF node_name <> '*' AND node_name NOT IN (SELECT m.node_name FROM quorum._members() m) THEN
		RAISE undefined_object USING MESSAGE = format('member "%s" does not exist', node_name),
			HINT = 'See quorum.members, or use ''*'' for any member.';
	END IF;
	-- A database, tablespace, collation or extension may be declared before it exists.
	IF key = '' OR key <> '*' AND (CASE check_name
			WHEN 'settings' THEN key !~ '[.]' AND key NOT IN (SELECT lower(s.name) FROM pg_settings s)
			WHEN 'authentication' THEN key NOT IN ('pg_hba.conf', 'pg_ident.conf') END)
		AND NOT EXISTS (SELECT FROM quorum._drift d
			WHERE d.check_name = check_name AND lower(d.name) = key) THEN
		RAISE undefined_object USING
			MESSAGE = format('check "%s" compares nothing of the name "%s"', check_name, name),
			HINT = 'Use a name from quorum.drift, or ''*'' for all.';
	END IF;
	INSERT INTO quorum._allowed_drift VALUES (check_name, key, node_name) ON CONFLICT DO NOTHING;
END
$$;

COMMENT ON FUNCTION quorum.allow_drift(text, text, text) IS
	'declares for the whole cluster that a row of quorum.drift is intended, so that quorum.health '
	'does not warn of it. With a node_name, the other members must still agree. * stands for any '
	'name or member';

CREATE FUNCTION quorum.disallow_drift(check_name text, name text, node_name text DEFAULT '*')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	key text := quorum._drift_key(check_name, name, node_name);
BEGIN
	DELETE FROM quorum._allowed_drift a
	WHERE (a.check_name, a.name, a.node_name) = (check_name, key, node_name);
	IF NOT FOUND THEN
		RAISE undefined_object USING MESSAGE = 'no such difference is allowed',
			HINT = 'Give the values of a row of quorum.allowed_drift.';
	END IF;
END
$$;

COMMENT ON FUNCTION quorum.disallow_drift(text, text, text) IS
	'takes back the call of allow_drift() that had these arguments';

REVOKE ALL ON FUNCTION quorum.allow_drift(text, text, text),
	quorum.disallow_drift(text, text, text) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.allow_drift(text, text, text),
	quorum.disallow_drift(text, text, text), quorum._database_has_tables(oid) TO quorum_admin;

CREATE FUNCTION quorum._first_different_line(texts text[]) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT number FROM unnest(texts) t, string_to_table(t, E'\n') WITH ORDINALITY l(line, number)
	GROUP BY number HAVING count(*) < cardinality(texts) OR min(line) <> max(line)
	ORDER BY number LIMIT 1
$$;

CREATE VIEW quorum._judged_drift WITH (security_barrier) AS
WITH member AS MATERIALIZED (
	SELECT node_id, node_name FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
	WHERE kind <> 'witness'
), item AS (
	SELECT d.*, m.node_name, EXISTS (
		SELECT FROM quorum._allowed_drift a
		WHERE a.check_name = d.check_name AND a.node_name IN ('*', m.node_name) AND a.name IN (
			'*', CASE d.check_name WHEN 'settings' THEN lower(d.name) ELSE d.name END)) AS is_exempt
	FROM quorum._drift d JOIN member m USING (node_id)
	WHERE d.check_name <> 'faults' AND (SELECT count(*) FROM member) > 1
)
SELECT check_name, name, major, node_name, is_public,
	CASE WHEN is_public OR CASE check_name
		WHEN 'settings' THEN pg_has_role('pg_read_all_settings', 'USAGE')
		ELSE has_function_privilege('pg_catalog.pg_hba_file_rules()', 'EXECUTE') END
	THEN value END AS value,
	min(node_name) OVER (PARTITION BY check_name, name, major, is_exempt, value) AS variant,
	CASE WHEN check_name = 'authentication'
		THEN quorum._first_different_line(array_agg(value) OVER peers) END AS first_rule,
	is_exempt OR NOT (check_name = 'databases' OR name = '(unreadable)'
		OR min(value) OVER peers <> max(value) OVER peers AND NOT bool_and(is_default) OVER peers)
	AS is_allowed
FROM item WINDOW peers AS (PARTITION BY check_name, name, major, is_exempt);

REVOKE ALL ON quorum._judged_drift FROM PUBLIC;

CREATE VIEW quorum.drift AS
SELECT check_name, name, node_name, value, is_allowed FROM quorum._judged_drift ORDER BY 1, 2, 3;

GRANT SELECT ON quorum.drift TO PUBLIC;

COMMENT ON VIEW quorum.drift IS
	'what is not replicated and not the same on all members, with a row for each member';

COMMENT ON COLUMN quorum.drift.check_name IS
	'settings, authentication, databases, tablespaces, collations or extensions';

COMMENT ON COLUMN quorum.drift.name IS
	'the setting, file, database, tablespace, collation or extension';

COMMENT ON COLUMN quorum.drift.node_name IS 'the member';

COMMENT ON COLUMN quorum.drift.value IS 'what that member has; NULL if this role may not see it';

COMMENT ON COLUMN quorum.drift.is_allowed IS
	'true if quorum.health does not warn of it, because of quorum.allow_drift()';

CREATE VIEW quorum._drift_health AS
SELECT check_name, NULL AS node_name, 'warning' AS state,
	CASE WHEN name = '(unreadable)' THEN 'a file that this check needs cannot be read on ' || string_agg(members, ', ')
		WHEN check_name = 'databases' THEN format('database "%s" is not replicated, and has tables on %s',
			name, min(members))
		ELSE CASE check_name
				WHEN 'settings' THEN name || ' differs'
				WHEN 'tablespaces' THEN format('tablespace "%s" differs', name)
				WHEN 'authentication' THEN format('%s differs, first in rule %s',
					name, min(first_rule))
				ELSE format('the version of %s %s differs', rtrim(check_name, 's'), name) END
			|| ': ' || string_agg(shown || ' on ' || members, '; ' ORDER BY members)
	END AS detail,
	CASE WHEN name = '(unreadable)' THEN 'quorum.drift shows the error to a superuser.'
		ELSE CASE check_name
			WHEN 'settings' THEN 'Give it the same value on all members, and reload or restart them.'
			WHEN 'authentication' THEN 'quorum.drift shows the rules to a superuser. '
				'Give all members the same ones, and reload them.'
			WHEN 'databases' THEN 'After a failover its rows are missing or out of date. '
				'Replicate all databases with quorum.set_databases(''all''), '
				'move the tables into a schema of the replicated database, or drop them.'
			WHEN 'tablespaces' THEN 'After a failover, statements that name it can fail. '
				'Create it on each member, with the same owner, privileges and options.'
			WHEN 'collations' THEN 'Give all members the same version of the C library or ICU; '
				'then REINDEX and REFRESH VERSION.'
			ELSE 'Install the same package on all members, and run ALTER EXTENSION ... UPDATE.' END
		|| format(' If this is intended: SELECT quorum.allow_drift(%L, %L)', check_name, name)
	END AS hint
FROM (
	SELECT check_name, name, major, min(first_rule) AS first_rule,
		string_agg(node_name, ', ' ORDER BY node_name) AS members,
		CASE WHEN bool_and(is_public) THEN min(value)
			WHEN row_number() OVER (PARTITION BY check_name, name ORDER BY variant) = 1
			THEN 'one version' ELSE 'another' END AS shown
	FROM quorum._judged_drift WHERE NOT is_allowed GROUP BY check_name, name, major, variant
) v
GROUP BY check_name, name, major
UNION ALL
-- A fault is no difference: it counts on a single server too, and cannot be declared as intended.
SELECT CASE name WHEN 'pg_hba.conf' THEN 'authentication' ELSE 'settings' END, m.node_name, 'warning',
	CASE WHEN is_public THEN value ELSE 'its configuration files cannot be read' END,
	CASE name
		WHEN 'synchronous_standby_names' THEN 'Start its standbys, or remove the setting there and '
			'reload it. Members are not standbys, and a commit waits for a majority of them anyway.'
		WHEN 'pg_hba.conf' THEN 'See pg_hba_file_rules there. Correct the file, and reload it.'
		ELSE 'See pg_file_settings there. Correct the file, and reload it.' END
FROM quorum._drift JOIN quorum._members() m USING (node_id) WHERE check_name = 'faults'
UNION ALL
-- A restart makes a fetch fail too, so only a failure that lasts is news.
SELECT 'settings', m.node_name, 'warning', 'its configuration cannot be compared: ' || failure,
	'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there.'
FROM quorum._inventory JOIN quorum._members() m USING (node_id)
WHERE reachable AND failing_since < clock_timestamp() - interval '15 s';

GRANT SELECT ON quorum._drift_health TO PUBLIC;

CREATE TABLE quorum._unsent_message (
	lsn pg_lsn NOT NULL,			-- orders the transactions
	xact_id text NOT NULL,
	records bytea NOT NULL,			-- as in a write set
	record_count integer NOT NULL,
	PRIMARY KEY (lsn, xact_id)
);

REVOKE ALL ON quorum._unsent_message FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._unsent_message');

CREATE FUNCTION quorum._put_messages(records bytea, record_count integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_put_messages' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._put_messages(bytea, integer) FROM PUBLIC;

CREATE FUNCTION quorum._send_messages() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	unsent quorum._unsent_message;
	bytes bigint := 0;
BEGIN
	FOR unsent IN SELECT * FROM quorum._unsent_message ORDER BY lsn, xact_id LIMIT 1000 LOOP
		bytes := bytes + length(unsent.records);
		EXIT WHEN bytes > 1024 * 1024 AND bytes > length(unsent.records);
		INSERT INTO quorum.idempotency (role, key, xact_id, committed_at)
			VALUES ('', 'messages of ' || unsent.xact_id, unsent.xact_id, clock_timestamp())
			ON CONFLICT DO NOTHING;
		IF FOUND THEN
			PERFORM quorum._put_messages(unsent.records, unsent.record_count);
		END IF;
		DELETE FROM quorum._unsent_message WHERE (lsn, xact_id) = (unsent.lsn, unsent.xact_id);
	END LOOP;
END
$$;

REVOKE ALL ON FUNCTION quorum._send_messages() FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum._dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'tokens', jsonb_build_object('last', last) FROM quorum._last_token() last WHERE last > 0
	UNION ALL
	SELECT 'database', to_jsonb(d) || jsonb_build_object('ordinary',
		ARRAY(SELECT rel::text FROM quorum._ordinary_table WHERE schema_name <> ALL (d.except_schemas) ORDER BY 1))
	FROM quorum.replicated_database d
	UNION ALL
	SELECT 'schema', to_jsonb(s) || jsonb_build_object('ordinary',
		ARRAY(SELECT rel::text FROM quorum._ordinary_table WHERE schema_name = s.schema_name ORDER BY 1))
	FROM quorum.replicated_schema s
	UNION ALL
	SELECT 'table', jsonb_strip_nulls(jsonb_build_object('name', relid::regclass, 'asynchronous', asynchronous,
		'merge_function', (SELECT name FROM quorum._async_merge_function f WHERE f.table_id = a.table_id), 'search_path', a.search_path,
		'merge_methods', (SELECT jsonb_object_agg(column_name, method) FROM quorum.async_column c WHERE c.table_id = a.table_id)))
	FROM quorum.replicated_table r LEFT JOIN quorum.async_table a ON a.table_id = r.table_id AND asynchronous WHERE relid IS NOT NULL
	UNION ALL
	SELECT 'fence', jsonb_build_object('table', tgrelid::regclass, 'memory', memory)
	FROM (SELECT tgrelid FROM quorum._fence_trigger OFFSET 0) t, quorum._fence_memory(tgrelid) memory WHERE memory IS NOT NULL
	UNION ALL
	SELECT 'drift', to_jsonb(a) FROM quorum._allowed_drift a
	UNION ALL
	SELECT 'register', * FROM quorum._dumped_registers()
	UNION ALL
	SELECT part.* FROM quorum.saga s,
		LATERAL (SELECT (quorum._saga_dump_form(s)).share + sum((quorum._saga_dump_form(t)).share) > 1 FROM quorum.saga_step t WHERE saga = s.name) form(is_large),
		LATERAL (
			SELECT 'saga', jsonb_build_object('owner', owner, 'saga', s,
				'steps', ARRAY(SELECT t FROM quorum.saga_step t WHERE saga = s.name AND NOT is_large ORDER BY step))
			UNION ALL
			SELECT 'steps', jsonb_build_object('owner', owner, 'steps', ARRAY[t]) FROM quorum.saga_step t WHERE saga = s.name AND is_large
			UNION ALL
			SELECT 'retry', jsonb_build_object('owner', owner, 'retry', r) FROM quorum.saga_retry r WHERE saga = s.name) part
	UNION ALL
	TABLE quorum._restored
$$;

CREATE OR REPLACE FUNCTION quorum.dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET quorum.allow_stale_state = on AS $$
DECLARE
	caller pg_roles := (SELECT r FROM pg_roles r WHERE rolname = coalesce(nullif(current_setting('role'), 'none'), session_user));
	restricted text := nullif(current_setting('restrict_nonsystem_relation_kind', true), '');
	unfit record;
BEGIN
	PERFORM quorum._refuse_on_witness();	-- its dump would pass for that of an empty database
	IF current_setting('quorum.peers', true) <> '' AND current_database() = current_setting('quorum.database', true)
		AND NOT EXISTS (TABLE quorum._version) AND NOT EXISTS (TABLE quorum.replicated_table) AND NOT EXISTS (TABLE quorum.replicated_database)
	THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this server has not joined its cluster yet',
			DETAIL = 'A dump of it would lack the cluster''s tables.', HINT = 'Dump another member. To dump what this server has, use -N quorum.';
	END IF;
	-- pg_dump forbids views, which it could be made to read by other roles. Ours cannot be replaced.
	PERFORM set_config('restrict_nonsystem_relation_kind', '', true) WHERE restricted IS NOT NULL;
	-- A superuser, or an earlier version, can have stored such a saga.
	FOR unfit IN
		SELECT * FROM (SELECT name, (quorum._saga_dump_form(s)).problem FROM quorum.saga s
			UNION SELECT saga, (quorum._saga_dump_form(t)).problem FROM quorum.saga_step t) form
		WHERE problem IS NOT NULL AND (caller.rolsuper OR caller.rolbypassrls)
	LOOP
		RAISE WARNING USING MESSAGE = format('saga "%s" may make this dump or its restore fail', unfit.name),
			DETAIL = unfit.problem, HINT = 'Delete it from quorum.saga.';
	END LOOP;
	RETURN QUERY SELECT * FROM quorum._dumped_state() s
	WHERE CASE
		WHEN s.kind IN ('saga', 'steps', 'retry') THEN caller.rolbypassrls OR EXISTS (
			SELECT FROM pg_roles WHERE rolname IN (s.data->>'owner', 'quorum_admin') AND quorum._acts_as(caller.rolname, oid))
		WHEN s.kind = 'register' THEN has_function_privilege(caller.oid, 'quorum.register_get(text)', 'EXECUTE')
			OR has_table_privilege(caller.oid, 'quorum.register', 'SELECT')
		ELSE true END
	ORDER BY 1, 2;
	PERFORM set_config('restrict_nonsystem_relation_kind', restricted, true) WHERE restricted IS NOT NULL;
END
$$;

COMMENT ON COLUMN quorum.dump.kind IS 'tokens, database, schema, table, fence, drift, register, saga, steps of a large saga, or retry';

CREATE OR REPLACE FUNCTION quorum.finish_restore() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unknown text := (SELECT min(kind) FROM quorum._restored
		WHERE kind NOT IN ('tokens', 'database', 'schema', 'table', 'fence', 'drift', 'register', 'saga', 'steps', 'retry'));
	is_home boolean := current_database() = current_setting('quorum.database');
	for_home text := (SELECT string_agg(DISTINCT CASE kind WHEN 'table' THEN 'asynchronous table' ELSE kind END, ', ') FROM quorum._restored
		WHERE kind IN ('fence', 'register', 'saga') OR data->'asynchronous' = 'true');
	last_token bigint := greatest((SELECT max((data->'last')::bigint) FROM quorum._restored WHERE kind = 'tokens'),
		(SELECT max(quorum._highest_token(to_regclass(data->>'memory'))) FROM quorum._restored WHERE kind = 'fence'));
BEGIN
	IF (SELECT cluster_id IS NULL OR NOT is_home AND databases = 'home' FROM quorum.status) THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this database is not part of a cluster',
			HINT = 'Call quorum.create_cluster() first.';
	ELSIF unknown IS NOT NULL THEN
		RAISE feature_not_supported USING MESSAGE = 'the dump was written by a newer version of pg_quorum',
			DETAIL = format('Its kind of state "%s" is unknown.', unknown), HINT = 'Install that version or a later one on all members.';
	ELSIF NOT is_home AND for_home IS NOT NULL THEN
		RAISE feature_not_supported USING MESSAGE = 'the dump has state that only the home database can keep',
			DETAIL = format('It has these kinds: %s.', for_home), HINT = format('Restore it into database "%s".', current_setting('quorum.database'));
	END IF;
	PERFORM quorum.require_version('1.1', 'finish_restore()');

	-- These two are no part of the transaction, and come before it holds any locks.
	IF is_home AND last_token > quorum._last_token() THEN
		PERFORM quorum._submit_statement(format('SELECT quorum._raise_token_base(%s)', last_token));
	END IF;
	PERFORM quorum._restore_register(data) FROM quorum._restored WHERE kind = 'register';

	PERFORM quorum._restore_replicated_tables();
	PERFORM quorum._restore_ordinary_tables();
	IF NOT is_home THEN
		DELETE FROM quorum._restored;
		RETURN;
	END IF;
	PERFORM quorum._restore_asynchronous(to_regclass(data->>'name'), data) FROM quorum._restored WHERE kind = 'table' AND (data->'asynchronous')::boolean;
	PERFORM quorum._restore_fence(to_regclass(data->>'table'), to_regclass(data->>'memory')) FROM quorum._restored WHERE kind = 'fence';
	PERFORM quorum.require_version('1.3', 'restoring allowed differences') FROM quorum._restored WHERE kind = 'drift';
	INSERT INTO quorum._allowed_drift SELECT a.* FROM quorum._restored, jsonb_populate_record(NULL::quorum._allowed_drift, data) a
	WHERE kind = 'drift' ON CONFLICT DO NOTHING;
	WITH added AS (
		INSERT INTO quorum.saga SELECT s.* FROM quorum._restored, jsonb_populate_record(NULL::quorum.saga, data->'saga') s WHERE kind = 'saga'
		ON CONFLICT DO NOTHING RETURNING name),
	steps AS (
		INSERT INTO quorum.saga_step SELECT s.* FROM quorum._restored, jsonb_populate_recordset(NULL::quorum.saga_step, data->'steps') s
		WHERE kind IN ('saga', 'steps') AND s.saga IN (TABLE added) ON CONFLICT DO NOTHING RETURNING saga, step)
	INSERT INTO quorum.saga_retry SELECT r.* FROM quorum._restored, jsonb_populate_record(NULL::quorum.saga_retry, data->'retry') r
	WHERE kind = 'retry' AND (r.saga, r.step) IN (TABLE steps) ON CONFLICT DO NOTHING;
	DELETE FROM quorum._restored;
END
$$;

CREATE FUNCTION quorum._writer_candidates(
	OUT node_id bigint, OUT fitness text, OUT serves boolean,
	OUT is_copying boolean, OUT obstacle text, OUT advice text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_writer_candidates' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

CREATE FUNCTION quorum._lacks_log_space(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lacks_log_space' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum._writer_health AS
WITH member AS MATERIALIZED (
	SELECT c.*, node_name, is_voter, reachable, lag_seconds, kind, node_name IS NOT DISTINCT FROM quorum._writer_name() AS writes,
		quorum._writer_fitness(node_id) AS standing, quorum._lacks_log_space(node_id) AS is_full
	FROM quorum._writer_candidates() c JOIN quorum._members() USING (node_id) JOIN quorum._member_traits() USING (node_id)
	WHERE quorum._writers() = 'one' AND (SELECT has_quorum FROM quorum._status())
), other AS (
	SELECT * FROM member WHERE kind = 'data' AND NOT writes
), outlook AS (
	SELECT best.*, voters, working,
		-- A member that is copying tables acknowledges no entries, and one whose log is full soon ceases to.
		working - 1 > voters / 2 AS keeps_majority,
		(SELECT string_agg(node_name || ': ' || obstacle, '; ' ORDER BY standing DESC, node_id) FROM other) AS obstacles
	FROM (SELECT count(*) AS voters, count(*) FILTER (WHERE reachable AND NOT is_copying AND (writes OR NOT is_full)) AS working
		FROM member WHERE is_voter) v
	LEFT JOIN (SELECT * FROM other ORDER BY standing DESC, node_id LIMIT 1) best ON true
	WHERE voters > 0
)
SELECT 'writer' AS check_name, node_name, CASE fitness WHEN 'failing' THEN 'critical' ELSE 'warning' END AS state,
	'it is the writer, but ' || obstacle AS detail,
	advice || ' It is replaced as soon as another member is better.' AS hint
FROM member WHERE writes AND fitness IN ('failing', 'damaged')
UNION ALL
SELECT 'writer', node_name, 'warning',
	CASE fitness WHEN 'unfit' THEN 'it cannot become the writer' ELSE 'it is a last choice as writer, since ' || obstacle END,
	CASE fitness WHEN 'unfit' THEN 'The reason is that ' || obstacle || '. ' ELSE '' END || advice
FROM other WHERE reachable AND is_voter AND NOT serves
UNION ALL
-- The texts are those of OBSTACLE_INDEX and OBSTACLE_DATABASE in src/node/writer_fitness.c.
SELECT 'indexes', node_name, 'warning', obstacle, advice FROM member WHERE obstacle ^@ 'it has yet to build an index'
UNION ALL
SELECT 'databases', node_name, 'warning', obstacle, advice FROM member WHERE obstacle ^@ 'it cannot examine a database'
UNION ALL
SELECT 'successor', NULL, state, detail, hint
FROM outlook, LATERAL (
	-- A single server promises no failover, and its monitoring must not be in a lasting alarm.
	SELECT 0, 'ok', 'no member could take over: the cluster has only one', NULL
	WHERE (SELECT count(*) FROM member) = 1 AND 'founding' <> ALL (quorum._states())
	UNION ALL
	SELECT 1, 'warning', 'no member could take over: ' || coalesce(obstacles, 'there is no other data member'),
		coalesce(advice, 'Let another data member join.')
	WHERE serves IS NOT TRUE
	UNION ALL
	SELECT 2, 'warning', format('no member could take over: without the writer, %s of %s voting members are no majority', working - 1, voters),
		'A failover needs three voting members that are running, have their tables, and have room on their volumes. One of them may be a witness.'
	WHERE NOT keeps_majority
	UNION ALL
	-- Flow control lets a backlog of a second stand, so only a larger one is news.
	SELECT 3, 'warning', format('%s would take over, but %s', node_name, obstacle), advice
	WHERE fitness IN ('stalled', 'flawed') OR lag_seconds > 2
	UNION ALL
	SELECT 4, 'ok', node_name || ' would take over', NULL
	ORDER BY 1 LIMIT 1) verdict(precedence, state, detail, hint);

GRANT SELECT ON quorum._writer_health TO PUBLIC;

CREATE FUNCTION quorum._failing_job(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_failing_job' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._log_awaits_tables(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_log_awaits_tables' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._causes(node_id bigint) RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_causes' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._cause_hint(causes text[]) RETURNS text LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN 'newer format' = ANY (causes) THEN
			'Install that version of pg_quorum or a later one on that server, restart it, and run ALTER EXTENSION pg_quorum UPDATE.'
		WHEN 'earlier format' = ANY (causes) THEN 'Stop all members and run "pg_quorum upgrade" on each.'
		WHEN 'history split' = ANY (causes) THEN
			'A disk was set back, and each side has commits that the other lacks. Either dump the member that is named first, and replace it with a new data directory; '
			'or dump another, call quorum.force_new_cluster() on the first, and replace the others.'
		WHEN 'authentication' = ANY (causes) THEN
			'The servers run, but do not accept each other. Correct quorum.secret_file, or quorum.ssl and the certificates, on the one that differs, and reload it.'
		WHEN 'hang' = ANY (causes) THEN 'Check the storage of that server, and whether it is paused. It goes on by itself afterwards.' END
$$;

CREATE FUNCTION quorum._certificate_trouble(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_certificate_trouble' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE OR REPLACE VIEW quorum.health AS
WITH s AS MATERIALIZED (
	SELECT *, role IN ('stopped', 'fenced', 'removed') AS is_out, quorum._writers() AS writers, quorum._writer_name() AS writer,
		quorum._causes(0) AS causes, quorum._states() AS states FROM quorum._status()
), m AS MATERIALIZED (
	SELECT m.*, r.*, m.node_id = s.node_id AS is_self, s.is_out AND m.node_id = s.node_id AS is_out,
		quorum._causes(m.node_id) AS causes,
		-- a Raft worker that hangs keeps its connections, but sends no report
		'hang' = ANY (quorum._causes(m.node_id))
			OR s.has_quorum AND max(m.last_contact) OVER () - m.last_contact > '5 s' AS hangs,
		max(m.last_contact) OVER () - m.last_contact > '5 s' AS is_silent,
		-- by the others that can be reached; from here, reachable says it
		(SELECT string_agg(o.node_name, ', ' ORDER BY o.node_name) FROM quorum._members() o JOIN quorum._reports() r USING (node_id)
			WHERE o.reachable AND m.node_name = ANY (string_to_array(r.not_reached, ', '))) AS missed_by
	FROM s, quorum._members() m
	LEFT JOIN quorum._reports() r(id, server_version, sends_clear_text, clock_fenced, clock_offset, disk_free, disk_size,
		certificate_expires, commits, conflicts, copy_phase, copied_bytes, copy_total, not_reached, detail) ON r.id = m.node_id
), v AS (
	-- A member that is copying tables acknowledges no entries, so it is of no use for a majority. Nor is one whose log is full.
	SELECT count(*) AS voters, count(*) FILTER (WHERE reachable AND NOT is_copying AND NOT is_full) AS reached,
		string_agg(node_name, ', ' ORDER BY node_name) FILTER (WHERE reachable AND is_full) AS filled,
		count(*) FILTER (WHERE reachable AND NOT is_full) AS with_room,
		string_agg(node_name, ', ' ORDER BY node_name) FILTER (WHERE reachable AND is_copying) AS copying,
		-- The leader may reach a member that this one does not, and that member's acknowledgements count.
		count(*) FILTER (WHERE CASE WHEN reachable THEN NOT awaits_tables AND is_silent IS NOT TRUE
			ELSE (SELECT leader FROM s) <> ALL (string_to_array(coalesce(missed_by, ''), ', ')) END) AS acknowledging,
		bool_or(reachable AND awaits_tables) AS has_idle_voter
	FROM m JOIN quorum._writer_candidates() USING (node_id), quorum._log_awaits_tables(node_id) awaits_tables,
		quorum._lacks_log_space(node_id) is_full
	WHERE is_voter
), halt AS (
	-- Why nothing commits although has_quorum is true, which says only that a majority is in contact. At most one row.
	SELECT reason, advice FROM s, v, LATERAL (
		SELECT 1, 'no majority can store a commit',
			'Nothing can be committed until the copy is complete, or a missing member is back with its data; see quorum.join_progress on the member that copies.'
		WHERE has_idle_voter AND acknowledging <= voters / 2
		UNION ALL
		SELECT 2, 'the cluster is being founded',
			'It takes no writes until a majority of the servers in quorum.peers vote. If this lasts, see quorum.status on the other servers.'
		WHERE 'founding' = ANY (states)
		UNION ALL
		SELECT 3, 'too many members have a full disk',
			'Only transactions that free space can commit. Drop or truncate tables, or enlarge the volumes that the check "disk" names.'
		WHERE filled IS NOT NULL AND with_room <= voters / 2) h(precedence, reason, advice)
	WHERE has_quorum AND NOT is_out ORDER BY precedence LIMIT 1
), checks AS (
	SELECT 1 AS rank, 'quorum' AS check_name, NULL AS node_name,
		CASE WHEN s.role = 'standby' THEN 'ok'
			WHEN s.cluster_id IS NULL OR s.is_out OR NOT s.has_quorum OR halt.reason IS NOT NULL THEN 'critical'
			WHEN s.leader IS NULL OR (v.voters > 2 AND v.reached <= v.voters / 2 + 1) THEN 'warning' ELSE 'ok' END AS state,
		CASE WHEN s.cluster_id IS NULL OR s.is_out OR s.role = 'standby' THEN coalesce(s.detail, 'this server is not part of a cluster')
			ELSE format('%s of %s voting members reached, %s', v.reached, v.voters, coalesce(s.leader || ' leads', 'no leader')) ||
				coalesce('; not counted while copying tables: ' || v.copying, '') ||
				coalesce('; not counted while the disk is full: ' || v.filled, '') ||
				coalesce('; ' || CASE WHEN s.has_quorum THEN halt.reason ELSE s.detail END, '') END AS detail,
		CASE WHEN NOT s.has_quorum AND quorum._cause_hint(s.causes) IS NOT NULL THEN quorum._cause_hint(s.causes)
			WHEN s.cluster_id IS NULL AND current_setting('quorum.peers', true) <> '' THEN
				'It becomes a member by itself, through quorum.peers. Start the other servers, and check that they reach each other and have the same secret.'
			WHEN s.cluster_id IS NULL THEN 'Call quorum.create_cluster() or quorum.join_cluster().'
			WHEN s.is_out THEN 'Use another member meanwhile; see the server log of this one.'
			WHEN NOT s.has_quorum AND v.filled IS NOT NULL THEN
				'Nothing can be committed, since a member with a full disk cannot vote. Enlarge its volume, or start the other members.'
			WHEN NOT s.has_quorum THEN 'Nothing can be committed. Start the other members, or repair the network; quorum.force_new_cluster() if they are lost permanently.'
			WHEN halt.reason IS NOT NULL THEN halt.advice
			WHEN s.leader IS NULL THEN 'An election should end within seconds.'
			WHEN v.copying IS NOT NULL THEN 'The next failure stops writes until the copy is complete; see quorum.join_progress there.'
			WHEN v.filled IS NOT NULL THEN 'The next failure stops writes until that volume has room; see the check "disk".'
			ELSE 'The next failure stops writes: bring the missing members back, or remove and replace them.' END AS hint
	FROM s, v LEFT JOIN halt ON true
	UNION ALL
	SELECT 1, 'writer', NULL, CASE WHEN m.node_name IS NULL OR halt.reason IS NOT NULL THEN 'critical' ELSE 'ok' END,
		coalesce(m.node_name || ' is the writer, but ' || halt.reason, coalesce(m.node_name, 'no member') || ' takes writes'),
		coalesce(halt.advice, 'A change of writer takes a few seconds. It needs a majority, and a data member that keeps up with the log: see the other checks.')
	FROM s LEFT JOIN halt ON true
	LEFT JOIN m ON m.node_name = s.writer AND m.stopped_index IS NULL AND m.hangs IS NOT TRUE WHERE s.writers = 'one'
	UNION ALL
	SELECT 1, * FROM quorum._writer_health
	UNION ALL
	-- The member's name is taken from the text of src/node/raft_worker/history.c.
	(SELECT 1, 'history', coalesce(substring(detail, 'member "(.*?)" has commits'), node_name), 'critical', detail, quorum._cause_hint('{history split}')
	FROM (SELECT 1, node_name, detail, causes FROM s UNION ALL SELECT 2, node_name, detail, causes FROM m WHERE reachable AND NOT is_self) d(place)
	WHERE 'history split' = ANY (causes) ORDER BY place LIMIT 1)
	UNION ALL
	(SELECT 1, 'zones', NULL, CASE WHEN 2 * count(*) >= voters THEN 'warning' ELSE 'ok' END,
		CASE WHEN 2 * count(*) >= voters THEN format('zone %s has %s of %s voting members: its loss stops writes', zone, count(*), voters)
			ELSE 'the loss of any one zone leaves a majority' END,
		'Spread the voting members over three zones or more. A witness will do for the third.'
	FROM v, m JOIN quorum._member_traits() USING (node_id) WHERE is_voter AND zone IS NOT NULL
	GROUP BY zone, voters ORDER BY count(*) DESC, zone LIMIT 1)
	UNION ALL
	SELECT 1, 'witnesses', NULL, 'warning', 'only one voting member has tables', 'A witness cannot take its place. Let another data member join.'
	FROM m JOIN quorum._member_traits() USING (node_id) WHERE is_voter
	HAVING count(*) FILTER (WHERE kind = 'data') = 1 AND count(*) > 1
	UNION ALL
	SELECT 2, 'contact', node_name,
		CASE WHEN is_out OR NOT reachable OR hangs THEN 'critical' WHEN missed_by IS NOT NULL OR detail IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN is_out THEN 'takes no part in the cluster'
			WHEN NOT reachable THEN 'not reached'
			WHEN hangs THEN 'its disk or Raft worker hangs'
			WHEN missed_by IS NOT NULL THEN 'not reached by ' || missed_by
			ELSE coalesce(detail, 'reached') END,
		CASE WHEN NOT is_out AND reachable AND hangs THEN quorum._cause_hint('{hang}')
			WHEN NOT is_out AND reachable AND missed_by IS NULL THEN coalesce(quorum._cause_hint(causes), 'See quorum.status on that member, and its server log.')
			ELSE 'Is the server running, and is ' || address || ' open to the other members?' END
	FROM m
	UNION ALL
	SELECT 3, 'lag', node_name,
		-- A new member lacks the whole log, so its lag is the age of the cluster, and no cause for alarm.
		CASE WHEN is_joining AND (is_behind OR lag_seconds > 10) THEN 'warning'
			WHEN is_behind OR lag_seconds > 60 AND copy_phase IS NULL THEN 'critical'
			WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN is_joining AND lag_seconds > 0 THEN format('it is joining, and has %s to apply', pg_size_pretty(lag_bytes))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END || CASE WHEN is_behind THEN '; takes no writes and does not lead (quorum.max_member_lag)' ELSE '' END,
		CASE WHEN stopped_index IS NOT NULL THEN 'See the check "apply".'
			WHEN copy_phase IS NOT NULL OR is_joining THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m JOIN quorum._member_traits() USING (node_id), quorum._is_behind(node_id) is_behind,
		LATERAL (SELECT NOT is_voter AND (kind <> 'read_only' OR applied_index = 0)) j(is_joining)
	WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' WHEN awaited IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN stopped_reason ^@ 'stopped at entry ' THEN stopped_reason
			WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason)
			ELSE coalesce('it applies nothing, and commits nothing, until ' || awaited, 'the log is being applied') END,
		CASE WHEN stopped_index IS NULL THEN 'That normally passes by itself. If it lasts, see quorum.status and quorum.join_progress there, and its server log.'
			WHEN causes && '{newer format, earlier format}' THEN quorum._cause_hint(causes)
			WHEN stopped_reason = 'this member is being rebuilt'
				OR node_id IN (SELECT node_id FROM quorum._known_repair WHERE method = 'rebuild' AND outcome = 'running') THEN
				'It is being rebuilt, and serves no clients until that is complete. See the check "repair".'
			WHEN 'disk full' = ANY (causes) THEN
				'Enlarge its volume, or drop or truncate tables. It then goes on by itself, and loses nothing.'
			WHEN 'sync failed' = ANY (causes) THEN
				'It cannot catch up, and does not serve. Remove the cause there if you can. Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
			ELSE 'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().' END
	FROM m LEFT JOIN (
		SELECT CASE WHEN 'syncing' = ANY (states) THEN 'its tables are copied'
			WHEN 'apply starting' = ANY (states) THEN 'its apply worker has started' END FROM s
	) own(awaited) ON is_self AND NOT is_out
	WHERE reachable
	UNION ALL
	-- Not critical, or any role's row lock could take the member out of a load balancer.
	SELECT 4, 'merges', node_name, 'warning', format('its merge of asynchronous tables has not moved for %s s', seconds),
		'Look there for a transaction that locks such a table or its rows: pg_blocking_pids() of the merge worker names it. Otherwise see its server log.'
	FROM m, quorum._merge_stall(node_id) seconds WHERE reachable AND seconds >= 10
	UNION ALL
	SELECT 5, 'clock', node_name,
		CASE WHEN clock_fenced THEN 'critical' WHEN abs(clock_offset) > max_offset / 2 THEN 'warning' ELSE 'ok' END,
		CASE WHEN clock_fenced AND abs(clock_offset) <= max_offset / 2 THEN 'its time is right, but its clock file cannot be used'
			WHEN abs(clock_offset) < 0.0005 THEN 'agrees with the others'
			ELSE format('%s ms from the others', round((-clock_offset * 1000)::numeric)) END || CASE WHEN clock_fenced THEN '; does not lead' ELSE '' END,
		CASE WHEN clock_fenced AND abs(clock_offset) <= max_offset / 2 THEN
				'Check whether its disk is full or failing; its server log says what is wrong with pg_quorum/clock. After a crash this passes within seconds.'
			ELSE 'Check its time synchronisation (chronyc tracking, timedatectl).' END
	FROM m, (SELECT extract(epoch FROM current_setting('quorum.max_clock_offset', true)::interval) AS max_offset) o
	WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 5, 'clock', NULL, 'warning',
		format('the hybrid clock is %s s ahead of the time of day, and goes on by its counter', round(extract(epoch FROM lead))),
		'Wall clocks were set back. Commits go on, with timestamps from the future until the time of day has caught up.'
	FROM (SELECT quorum.hlc_physical(clock) - clock_timestamp() AS lead FROM quorum._clock_state() WHERE NOT fenced) c
	WHERE lead > 2 * current_setting('quorum.max_clock_offset', true)::interval + interval '2 s'
	UNION ALL
	SELECT 6, 'disk', node_name,
		CASE WHEN disk_free < disk_size * 0.05 THEN 'critical' WHEN disk_free < disk_size * 0.1 THEN 'warning' ELSE 'ok' END,
		format('%s of %s free', pg_size_pretty(disk_free), pg_size_pretty(disk_size)),
		'Enlarge the volume, or drop or truncate tables, which works on full disks too. A member whose disk is full falls behind, and needs a larger volume if it cannot get as far as the DROP.'
	FROM m WHERE reachable AND disk_size > 0
	UNION ALL
	SELECT 7, 'certificates', node_name,
		CASE WHEN sends_clear_text OR certificate_expires < now() + interval '3 days' THEN
				CASE WHEN sends_clear_text THEN 'warning' ELSE 'critical' END
			WHEN certificate_expires < now() + interval '30 days' THEN 'warning' ELSE 'ok' END,
		CASE WHEN sends_clear_text THEN 'rows cross the network unencrypted'
			WHEN certificate_expires IS NULL THEN 'none needed: only this machine is reached'
			ELSE 'expires ' || to_char(certificate_expires, 'YYYY-MM-DD') END,
		CASE WHEN sends_clear_text THEN 'Set quorum.ssl to require on all members.'
			ELSE 'Replace the file and reload that server: pg_reload_conf().' END
	FROM m WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 7, 'certificates', node_name, 'warning', trouble,
		'Its present connections go on, but new ones or a restart can fail. Correct its certificate, key or CA file, and reload that server.'
	FROM m, quorum._certificate_trouble(node_id) trouble WHERE reachable AND trouble IS NOT NULL
	UNION ALL
	SELECT 7, 'privileges', s.node_name, 'warning',
		array_to_string((array_agg(privilege ORDER BY privilege ~ 'quorum[.]_', privilege))[:5], '; ') ||
			CASE WHEN count(*) > 5 THEN format('; and %s more', count(*) - 5) ELSE '' END,
		'That amounts to a superuser''s access on all members. REVOKE it; an administrator needs only membership in quorum_admin.'
	FROM s, (SELECT quorum._risky_privileges() UNION ALL SELECT unnest(risky_privileges) || place FROM quorum._surveyed) p(privilege)
	GROUP BY s.node_name
	UNION ALL
	SELECT 8, 'versions', NULL,
		CASE WHEN count(DISTINCT version) > 1 OR count(DISTINCT server_version / 10000) > 1 OR min(version) <> min(cluster) THEN 'warning' ELSE 'ok' END,
		string_agg(DISTINCT 'pg_quorum ' || version, ', ') || '; ' ||
			string_agg(DISTINCT 'PostgreSQL ' || coalesce((server_version / 10000)::text, 'not known'), ', ') ||
			CASE WHEN bool_or(version <> cluster) THEN '; the cluster''s version is ' || min(cluster) ELSE '' END,
		'Finish the upgrade: what is new can be used when all members have it.'
	FROM m, quorum.cluster_version() cluster WHERE reachable AND version IS NOT NULL HAVING count(*) > 0
	UNION ALL
	SELECT 8, 'versions', node_name, 'critical',
		format('runs pg_quorum %s, but the cluster''s version is %s; the other members ignore it', version, cluster),
		format('Install pg_quorum %s or later there, and restart it.', cluster)
	FROM m, quorum.cluster_version() cluster WHERE quorum._version_number(version) < quorum._version_number(cluster)
	UNION ALL
	SELECT 8, 'versions', s.node_name, 'critical',
		format('the library of version %s cannot run the extension of version %s', library, catalog),
		'Install the version that the extension has, and restart the server.'
	FROM s, current_setting('quorum.version', true) library, quorum._catalog_version() catalog
	WHERE library IS NOT NULL AND (quorum._version_number(catalog) BETWEEN '{1,0}' AND quorum._version_number(library)) IS NOT TRUE
	UNION ALL
	SELECT 9, 'differences', m.node_name,
		CASE WHEN count(d) > 0 THEN 'critical' ELSE 'ok' END,
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(rel || place, ', ' ORDER BY place, rel)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.' ||
			CASE WHEN bool_or(place <> '') THEN ' Both work in the database of the table.' ELSE '' END ||
			CASE WHEN bool_or(rel = 'pg_largeobject') THEN ' For large objects, quorum.resync_large_objects() does.' ELSE '' END ||
			CASE WHEN bool_or(rel = 'pg_matviews')
				THEN ' For the views that quorum.verify() names, run REFRESH MATERIALIZED VIEW, and then verify again.' ELSE '' END
	FROM m LEFT JOIN quorum._all_differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
	UNION ALL
	SELECT 9, * FROM quorum._comparison_health
	UNION ALL
	SELECT 9, * FROM quorum._repair_health
	UNION ALL
	SELECT 9, 'copies', node_name, 'warning', 'it has copied tables that differ on some member, and these are not compared yet',
		'It compares them by itself, once a member that is not marked in quorum.differences answers.'
	FROM s WHERE EXISTS (TABLE quorum._unverified) OR EXISTS (SELECT FROM quorum._surveyed WHERE has_unverified)
	UNION ALL
	SELECT 9, 'schema', node_name, 'critical',
		array_to_string((array_agg(object || ' ' || problem || place ORDER BY place, object))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		CASE WHEN bool_and(object ^@ 'version of ') THEN
			'Give all members the same version of the C library or ICU; then REINDEX and REFRESH VERSION where it has changed.'
			ELSE 'quorum.verify() lists all. The member heals itself, unless the check "repair" says why it cannot; quorum.rebuild() on that member repairs it at once.' END
	FROM m JOIN quorum._all_schema_differences USING (node_id) WHERE problem <> 'is invalid'
	GROUP BY node_name
	UNION ALL
	-- Not critical, or any role's function could take the member out of a load balancer.
	SELECT 9, 'indexes', node_name, 'warning',
		'it commits no new values for invalid indexes: ' || array_to_string((array_agg(index_name ORDER BY index_name))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		'Its server log says why. Correct the function or the rows, or raise quorum.max_evaluation_time; then run REINDEX INDEX on that member. '
			'If a failed concurrent build has left the index behind, drop it.'
	FROM (
		SELECT node_name, index_name FROM m, quorum._unenforced_index WHERE is_self
		UNION ALL
		SELECT node_name, unnest(unenforced_indexes) || place FROM m, quorum._surveyed WHERE is_self
		UNION ALL
		SELECT node_name, substring(object, '^index (.*)') || place FROM m JOIN quorum._all_schema_differences USING (node_id)
		WHERE problem = 'is invalid' AND NOT is_self
	) i GROUP BY node_name
	UNION ALL
	SELECT 9, 'index jobs', node_name, 'warning', format('its index job for %s keeps failing', relation),
		'Column last_error of quorum.index_job on that member says why. Remove the cause, or drop the index; the job is repeated by itself.'
	FROM m, quorum._failing_job(node_id) relation WHERE reachable AND relation IS NOT NULL
	UNION ALL
	SELECT 9, 'trials', node_name, 'warning', 'its schema statements are not tried on every member: ' || failure,
		'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there, and quorum.ssl and quorum.copy_conninfo on this one.'
	FROM m, quorum._sql_failure(node_id) failure WHERE reachable AND failure IS NOT NULL
	UNION ALL
	SELECT 9, * FROM quorum._drift_health
	UNION ALL
	SELECT 10, 'subscription', s.node_name, 'warning', format('subscription %I is enabled, but its workers fail', u.subname), 'The server log says why.'
	FROM s, pg_subscription u JOIN pg_stat_subscription_stats e ON e.subid = u.oid
	WHERE subenabled AND EXISTS (SELECT FROM pg_subscription_rel r WHERE srsubid = u.oid AND
		CASE WHEN srsubstate = 'r' THEN apply_error_count ELSE apply_error_count + sync_error_count END > 0 AND
		NOT EXISTS (SELECT FROM pg_stat_subscription w WHERE w.subid = u.oid AND w.pid IS NOT NULL AND (srsubstate = 'r' OR w.relid IS NOT NULL)))
	UNION ALL
	SELECT 10, 'prepared', NULL, 'warning',
		format('%s prepared for more than %s; the oldest is "%s" of role %I, since %s', count(*), current_setting('quorum.prepared_warning_age', true),
			(array_agg(gid COLLATE "default" ORDER BY entry))[1], (array_agg(owner ORDER BY entry))[1], date_trunc('second', min(prepared))),
		'They hold their locks, and keep VACUUM from removing rows. If their transaction manager is gone, use COMMIT PREPARED or ROLLBACK PREPARED on any member.'
	FROM quorum._prepared WHERE prepared < clock_timestamp() - current_setting('quorum.prepared_warning_age', true)::interval HAVING count(*) > 0
	UNION ALL
	SELECT 10, 'prepared', node_name, 'warning', format('its pg_prepared_xacts lacks %s of the cluster''s prepared transactions', failed),
		'Its server log says why. Most likely its max_prepared_transactions is too low: raise that, and restart it.'
	FROM m, quorum._failed_prepares(node_id) failed WHERE reachable AND failed > 0
	UNION ALL
	SELECT 10, 'registers', node_name, 'warning', 'since its start or join, it has not compared its registers with those of all voting members',
		'That takes seconds, if all are running and it can log in to their SQL ports. Otherwise see its server log.'
	FROM m WHERE reachable AND quorum._registers_unchecked(node_id) AND EXISTS (TABLE quorum.register_config)
	UNION ALL
	SELECT 10, * FROM quorum._maintenance_health
	UNION ALL
	SELECT 10, 'workers', node_name, 'warning', format('background jobs%s have lacked a worker slot for %s s',
			(SELECT ' or the apply workers of its databases' FROM quorum._further_databases() LIMIT 1), seconds),
		'Raise max_worker_processes there, and restart it; quorum.check_database() says how many are needed.'
	FROM m, quorum._worker_shortage(node_id) seconds WHERE reachable AND seconds >= 5
	UNION ALL
	SELECT 11, 'archive', node_name, 'warning', 'its WAL is not archived: it began as a copy of a member, and has that one''s archive_command',
		'Give it an archive of its own, by another archive_command or archive_library, and restart it.'
	FROM m WHERE reachable AND quorum._lacks_archive(node_id)
	UNION ALL
	SELECT 11, 'feeds', s.node_name, 'warning', format('slot %s of a feed keeps %s of WAL', slot_name::text COLLATE "default", pg_size_pretty(bytes)),
		'Its consumer does not confirm: see quorum.feeds. Start the consumer, or use quorum.drop_feed().'
	FROM s, quorum._usable_feed_slot, LATERAL (SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() - restart_lsn END) r(bytes)
	WHERE bytes > pg_size_bytes(current_setting('max_wal_size'))
	UNION ALL
	SELECT 11, 'slots', NULL, 'warning', format('members %s each have a replication slot "%s"', string_agg(node_name, ', ' ORDER BY node_name), slot),
		'Their positions are unrelated, so a consumer that moves between them loses changes without an error. Connect it to one member and drop the other slots, or use a feed.'
	FROM m, string_to_table(rtrim(quorum._slot_names(node_id)), ' ') slot GROUP BY slot HAVING count(*) > 1
	UNION ALL
	SELECT 11, * FROM quorum._watermark_health
	UNION ALL
	SELECT 11, 'restore', s.node_name, 'warning', 'the sagas, registers, fences and kinds of tables of a restored dump are not in effect',
		'Call quorum.finish_restore() on that member.'
	FROM s WHERE EXISTS (TABLE quorum._restored)
)
SELECT check_name, node_name, state, detail,
	CASE WHEN state <> 'ok' THEN hint END AS hint
FROM checks ORDER BY rank, node_name;

CREATE FUNCTION quorum._prefetched_pages() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_prefetched_pages' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE OR REPLACE VIEW quorum.metrics AS
WITH s AS MATERIALIZED (SELECT * FROM quorum._status()),
r AS MATERIALIZED (SELECT * FROM quorum._stat_replication()),
m AS MATERIALIZED (
	SELECT 'member=' || to_json(m.node_name)::text AS label, m.*, r.disk_free, r.disk_size, r.certificate_expires, r.clock_offset
	FROM quorum._members() m LEFT JOIN quorum._reports() r USING (node_id))
-- Prometheus refuses a series that is repeated, and a check of quorum.health can have several rows for one member.
SELECT 'pg_quorum_' || name AS name, type, help, labels, max(value::float8) AS value
FROM (SELECT *, row_number() OVER () AS n FROM (
	SELECT 'has_quorum', 'gauge', '1 while this member reaches a majority', NULL, has_quorum::int FROM s
	UNION ALL SELECT 'is_leader', 'gauge', '1 while this member leads the cluster', NULL, (role = 'leader')::int FROM s
	UNION ALL SELECT 'is_writer', 'gauge', '1 while this member takes writes', NULL, quorum.is_writer()::int
	UNION ALL SELECT 'one_writer', 'gauge', '1 if the cluster appoints one writer, 0 if all members write', NULL, (quorum._writers() = 'one')::int
	UNION ALL SELECT 'term', 'gauge', 'Raft term; it grows with each election', NULL, term FROM s
	UNION ALL SELECT 'commit_index', 'gauge', 'newest entry of the log that is committed', NULL, commit_index FROM s
	UNION ALL SELECT 'applied_index', 'gauge', 'newest entry of the log that is applied on this member', NULL, applied_index FROM s
	UNION ALL SELECT 'commits_total', 'counter', 'replicated transactions committed by sessions of this member', NULL, commits FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', 'transactions refused with 40001, by cause', 'cause="certification"', refused FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', NULL, 'cause="apply"', aborted_for_apply FROM r
	UNION ALL SELECT 'unavailable_total', 'counter', 'transactions that failed for want of a majority', NULL, unavailable FROM r
	UNION ALL SELECT 'status_unknown_total', 'counter', 'transactions that ended with 40003', NULL, unknown FROM r
	UNION ALL SELECT 'proposed_bytes_total', 'counter', 'write sets of sessions of this member', NULL, proposed_bytes FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', 'time that COMMIT waited, by what for', 'wait="majority"', verdict_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="commit order"', commit_order_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="flow control"', quorum._flow_wait_us() / 1e6
	UNION ALL SELECT 'applied_entries_total', 'counter', 'entries that the apply worker has applied', NULL, applied_entries FROM r
	UNION ALL SELECT 'applied_rows_total', 'counter', 'rows that the apply worker has written', NULL, applied_rows FROM r
	UNION ALL SELECT 'applied_bytes_total', 'counter', 'bytes of entries that the apply worker has applied', NULL, applied_bytes FROM r
	UNION ALL SELECT 'apply_busy_seconds_total', 'counter', 'time that the apply worker has worked', NULL, apply_busy_us / 1e6 FROM r
	UNION ALL SELECT 'prefetched_pages_total', 'counter', 'pages that were requested from the disk before applying needed them', NULL, quorum._prefetched_pages()
	UNION ALL SELECT 'raft_max_loop_seconds', 'gauge', 'longest loop iteration of the Raft worker', NULL, max_loop_us / 1e6 FROM r
	UNION ALL SELECT 'locks', 'gauge', 'locks of the cluster, held and waited for', 'state="held"', count(*) FILTER (WHERE granted) FROM quorum._locks()
	UNION ALL SELECT 'locks', 'gauge', NULL, 'state="waiting"', count(*) FILTER (WHERE NOT granted) FROM quorum._locks()
	UNION ALL SELECT 'waiting_sessions', 'gauge', 'sessions of this member that wait for the cluster', NULL, count(*) FROM quorum.waits
	UNION ALL SELECT 'member_reachable', 'gauge', 'as seen from this member', label, reachable::int FROM m
	UNION ALL SELECT 'member_lag_seconds', 'gauge', 'how far the tables of a member are behind the log', label, lag_seconds FROM m
	UNION ALL SELECT 'member_lag_bytes', 'gauge', 'the same in bytes of the log', label, lag_bytes FROM m
	UNION ALL SELECT 'member_repairs', 'gauge', 'repairs of a member in quorum.repairs; each is evidence of a fault', label,
		(SELECT count(*) FROM quorum._repair r WHERE r.node_name = m.node_name) FROM m
	UNION ALL SELECT 'member_repairing', 'gauge', '1 while a member is being repaired or rebuilt', label,
		EXISTS (SELECT FROM quorum._repair r WHERE r.node_name = m.node_name AND outcome = 'running')::int FROM m
	UNION ALL SELECT 'member_stopped', 'gauge', '1 while a member cannot apply the log', label, (stopped_index IS NOT NULL)::int FROM m
	UNION ALL SELECT 'member_clock_offset_seconds', 'gauge', 'the other clocks minus that of the member', label, clock_offset FROM m
	UNION ALL SELECT 'member_disk_free_bytes', 'gauge', 'of the fullest file system of a member', label, disk_free FROM m
	UNION ALL SELECT 'member_disk_size_bytes', 'gauge', 'of the same', label, disk_size FROM m
	UNION ALL SELECT 'member_certificate_expires_seconds', 'gauge', 'when its certificate expires, since 1970', label,
		extract(epoch FROM certificate_expires) FROM m
	UNION ALL SELECT 'health', 'gauge', 'rows of quorum.health: 0 ok, 1 warning, 2 critical',
		concat_ws(',', 'check=' || to_json(check_name)::text, 'member=' || to_json(node_name)::text),
		CASE state WHEN 'ok' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END FROM quorum.health
) x(name, type, help, labels, value)) x
WHERE value IS NOT NULL
GROUP BY x.name, type, help, labels ORDER BY min(n);

CREATE OR REPLACE FUNCTION quorum._http(path text, OUT status integer, OUT type text, OUT body text)
RETURNS SETOF record LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT 200, 'text/html; charset=utf-8', quorum._status_page() WHERE path = '/'
	UNION ALL
	SELECT 200, 'application/json', quorum._cluster()::text WHERE path = '/cluster'
	UNION ALL
	-- of this member and the cluster; other members' troubles are theirs
	SELECT CASE WHEN bool_or(state = 'critical' AND coalesce(node_name = current_setting('quorum.node_name', true), true)) THEN 503 ELSE 200 END,
		'application/json', jsonb_agg(h)::text
	FROM quorum.health h WHERE path = '/health' HAVING count(*) > 0
	UNION ALL
	SELECT 200, 'text/plain; version=0.0.4; charset=utf-8', string_agg(concat(
			CASE WHEN help IS NOT NULL AND first THEN format(E'# HELP %s %s\n# TYPE %s %s\n', name, help, name, type) END,
			name, '{' || labels || '}', ' ', value, E'\n'), '' ORDER BY n)
	FROM (SELECT *, n = min(n) OVER (PARTITION BY name) AS first
		FROM (SELECT *, row_number() OVER () AS n FROM quorum.metrics WHERE path = '/metrics') x) x
	HAVING count(*) > 0
$$;

CREATE FUNCTION quorum._survey_work() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	marks jsonb;
	schema_differences jsonb;
	is_damaged boolean := false;
	index_jobs bigint := (SELECT count(*) FROM quorum.index_job);
	index_owners oid[];
	missing_index text;
	failing_job text;
	maintenance_jobs bigint := (SELECT count(*) FROM quorum._maintenance_job);
	maintenance_owners oid[];
	maintenance_runs boolean;
	maintenance_trouble text;
	incomparable text[];
BEGIN
	-- A new process has no plans, and planning is most of the cost. So we look first whether there is anything.
	IF EXISTS (TABLE quorum.difference) OR EXISTS (TABLE quorum._schema_difference) OR EXISTS (TABLE quorum._result_mark) THEN
		marks := (SELECT jsonb_agg(d ORDER BY node_id, rel) FROM (SELECT node_id, rel::text FROM quorum.differences) d);
		schema_differences := (SELECT jsonb_agg(d ORDER BY d) FROM quorum._schema_difference d);
		is_damaged := EXISTS (SELECT FROM quorum._local_findings('', '', ''));
	END IF;
	IF index_jobs > 0 THEN
		index_owners := ARRAY(SELECT DISTINCT owner FROM quorum._startable_index_jobs() ORDER BY 1);
		failing_job := (SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job WHERE attempts >= 3 ORDER BY job_id LIMIT 1);
	END IF;
	IF maintenance_jobs > 0 THEN
		maintenance_owners := ARRAY(SELECT oid FROM pg_roles WHERE rolname IN (SELECT quorum._maintenance_owners()) ORDER BY 1);
		maintenance_runs := EXISTS (SELECT FROM quorum._maintenance_state WHERE pid IS NOT NULL AND is_running);
		maintenance_trouble := quorum._maintenance_trouble(
			extract(epoch FROM current_setting('quorum.maintenance_warning_age')::interval)::integer);
	END IF;
	IF index_jobs + maintenance_jobs > 0 THEN
		missing_index := quorum._missing_index();
	END IF;
	IF EXISTS (SELECT FROM quorum._comparison WHERE failures >= 10) THEN
		incomparable := ARRAY(SELECT relid::regclass::text FROM quorum._comparison JOIN quorum._comparable USING (table_id)
			WHERE failures >= 10 ORDER BY table_id LIMIT 10);
	END IF;
	RETURN jsonb_build_object('marks', marks, 'schema_differences', schema_differences, 'is_damaged', is_damaged,
		'comparison_round', (SELECT requested_at FROM quorum._comparison WHERE table_id = 0), 'incomparable_tables', incomparable,
		'comparison_is_due', EXISTS (SELECT FROM quorum._comparison JOIN quorum._comparable USING (table_id) WHERE is_requested OR relation IS NOT NULL),
		'has_unverified', EXISTS (TABLE quorum._unverified), 'has_staged_rows', EXISTS (TABLE quorum.staged_rows),
		'index_jobs', index_jobs, 'index_owners', index_owners, 'missing_index', missing_index, 'failing_job', failing_job,
		'has_requests', EXISTS (TABLE quorum._maintenance_request), 'maintenance_jobs', maintenance_jobs,
		'maintenance_owners', maintenance_owners, 'maintenance_runs', maintenance_runs, 'maintenance_trouble', maintenance_trouble);
END
$$;

CREATE FUNCTION quorum._survey_catalog() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unenforced text[];
	inventory jsonb;
BEGIN
	IF EXISTS (SELECT FROM pg_index WHERE NOT indisvalid) THEN
		unenforced := (SELECT array_agg(index_name ORDER BY index_name) FROM quorum._unenforced_index);
	END IF;
	inventory := (SELECT jsonb_agg(i ORDER BY check_name, name) FROM quorum._versions_inventory() i);
	RETURN jsonb_build_object('unenforced_indexes', unenforced, 'inventory', inventory,
		'risky_privileges', ARRAY(SELECT quorum._risky_privileges() ORDER BY 1),
		'needs_trimming',
			(SELECT max(committed) - min(committed) > interval '20 min' FROM quorum._commit_time) OR
			(SELECT sum(length(statements)) FROM quorum._schema_log) > pg_size_bytes(current_setting('quorum.max_schema_log_size')))
		|| (SELECT jsonb_build_object(
			'has_unlogged', bool_or(relpersistence = 'u' AND relnamespace <> 'quorum'::regnamespace),
			'tablespaces', array_agg(DISTINCT reltablespace) FILTER (WHERE relfilenode <> 0 AND relpersistence <> 't'))
		FROM pg_class);
END
$$;

CREATE FUNCTION quorum._note_survey(number oid, new_facts jsonb, counter bigint, is_failure boolean) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	former quorum._survey := (SELECT s FROM quorum._survey s WHERE database = number);
	survey quorum._survey := (number, coalesce(former.facts, '{}') || new_facts, coalesce(nullif(counter, 0), former.catalog_news), is_failure);
BEGIN
	IF survey IS NOT DISTINCT FROM former THEN
		RETURN false;
	END IF;
	DELETE FROM quorum._survey WHERE database = number;
	INSERT INTO quorum._survey SELECT survey.*;
	RETURN true;
END
$$;

DO $$
DECLARE
	item record;
	saved_timeout text := current_setting('lock_timeout');
BEGIN
	IF to_regclass('quorum._idempotency') IS NULL THEN
		-- An update runs under load. It must not queue for long: the sessions that it waits for
		-- may wait for the apply worker, which would wait behind it.
		PERFORM quorum._spare_transaction(), set_config('lock_timeout', '50ms', true);
		LOOP
			BEGIN
				ALTER TABLE quorum.idempotency RENAME TO _idempotency;
				EXIT;
			EXCEPTION WHEN lock_not_available THEN
				PERFORM pg_sleep(0.05);
			END;
		END LOOP;
		PERFORM set_config('lock_timeout', saved_timeout, true);
		CREATE VIEW quorum.idempotency AS SELECT *, xact_id AS token FROM quorum._idempotency;
		COMMENT ON VIEW quorum.idempotency IS 'idempotency keys of committed transactions';
		COMMENT ON COLUMN quorum.idempotency.role IS 'the role whose key it is';
		COMMENT ON COLUMN quorum.idempotency.key IS 'the key';
		COMMENT ON COLUMN quorum.idempotency.xact_id IS 'the transaction that used it';
		COMMENT ON COLUMN quorum.idempotency.committed_at IS 'when that committed';
		COMMENT ON COLUMN quorum.idempotency.token IS 'old name; use xact_id';
		FOR item IN SELECT a.* FROM pg_class c, aclexplode(c.relacl) a
			WHERE c.oid = 'quorum._idempotency'::regclass AND a.grantee <> c.relowner
		LOOP
			EXECUTE format('GRANT %s ON quorum.idempotency TO %s', item.privilege_type,
				CASE item.grantee WHEN 0 THEN 'PUBLIC' ELSE item.grantee::regrole::text END);
		END LOOP;
	END IF;
END
$$;

DO $$
DECLARE
	rel regclass;
	old_name name;
	new_name name;
BEGIN
	FOR rel, old_name, new_name IN VALUES
		('quorum.stat_replication', 'sessions_doomed', 'sessions_canceled'),
		('quorum.stat_replication', 'outcome_unknown', 'status_unknown'),
		('quorum.stat_replication', 'turn_waits', 'commit_order_waits'),
		('quorum.stat_replication', 'turn_wait_ms', 'commit_order_wait_ms'),
		('quorum.stat_replication', 'raft_longest_turn_ms', 'raft_max_loop_ms'),
		('quorum.join_progress', 'table', 'table_name')
	LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = rel AND attname = old_name);
		EXECUTE format('CREATE OR REPLACE VIEW %s AS SELECT *, %I AS %I FROM (%s) v',
			rel, new_name, old_name, rtrim(pg_get_viewdef(rel), ';'));
		EXECUTE format('COMMENT ON COLUMN %s.%I IS %L', rel, old_name, 'old name; use ' || new_name);
	END LOOP;
END
$$;

DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'quorum.join_progress'::regclass AND attname = 'database') THEN
		EXECUTE format('CREATE OR REPLACE VIEW quorum.join_progress AS SELECT *, quorum._join_database() AS database FROM (%s) v',
			rtrim(pg_get_viewdef('quorum.join_progress'::regclass), ';'));
		COMMENT ON COLUMN quorum.join_progress.database IS 'the database that is being copied; the totals grow as each one is reached';
	END IF;
END
$$;

DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN
		SELECT oid FROM pg_class c WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r' AND relreplident = 'd'
			AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)
	LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', rel);
	END LOOP;
	PERFORM quorum._hide_from_decoding();
END
$$;

DROP FUNCTION quorum._replicate_own_table(regclass, bigint);

DO $$
DECLARE
	f regprocedure;
BEGIN
	FOR f IN
		SELECT p.oid FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
		WHERE p.pronamespace = 'quorum'::regnamespace AND starts_with(p.proname::text, '_')
			AND (l.lanname = 'c' OR p.prosecdef)
			AND NOT EXISTS (
				SELECT FROM pg_depend d JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class v ON v.oid = w.ev_class,
					aclexplode(v.relacl) a
				WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid AND d.classid = 'pg_rewrite'::regclass
					AND a.grantee = 0 AND a.privilege_type = 'SELECT')
			AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = p.oid AND classid = 'pg_policy'::regclass)
	LOOP
		EXECUTE format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', f);
	END LOOP;
END
$$;

DO $$
BEGIN
	WITH initial AS (
		SELECT classoid, objoid, objsubid, ARRAY(SELECT item FROM unnest(initprivs) item WHERE EXISTS (
			SELECT FROM aclexplode(ARRAY[item]) WHERE grantee < 16384 OR grantee IN (grantor, 'quorum_admin'::regrole))) AS acl
		FROM pg_init_privs WHERE privtype = 'e' AND (pg_identify_object(classoid, objoid, 0)).schema = 'quorum'
	), changed AS (
		UPDATE pg_init_privs p SET initprivs = acl FROM initial i
		WHERE (p.classoid, p.objoid, p.objsubid) = (i.classoid, i.objoid, i.objsubid) AND initprivs <> acl AND acl <> '{}' RETURNING i.*
	)
	DELETE FROM pg_shdepend s USING changed c, pg_database d
	WHERE (dbid, classid, objid, s.objsubid, deptype) = (d.oid, classoid, objoid, c.objsubid, 'i') AND datname = current_database()
		AND refobjid NOT IN (SELECT grantee FROM aclexplode(acl));
END
$$;

DO $$
BEGIN
	UPDATE pg_default_acl SET defaclrole = r.oid FROM pg_roles r WHERE defaclrole = 0 AND rolname = current_user;
END
$$;

