\echo Use "ALTER EXTENSION pg_quorum UPDATE" to load this file. \quit

SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

COMMENT ON FUNCTION quorum.remove_member(text, boolean) IS NULL;

COMMENT ON FUNCTION quorum.leave_cluster(boolean) IS NULL;

COMMENT ON FUNCTION quorum.move_writer(text, boolean) IS NULL;

COMMENT ON FUNCTION quorum.set_databases(text) IS NULL;

COMMENT ON COLUMN quorum.status.databases IS NULL;

COMMENT ON VIEW quorum.verify_progress IS NULL;

COMMENT ON COLUMN quorum.verify_progress.rel IS NULL;

COMMENT ON COLUMN quorum.verify_progress.state IS NULL;

COMMENT ON COLUMN quorum.verify_progress.compared_at IS NULL;

COMMENT ON COLUMN quorum.verify_progress.compared_rows IS NULL;

COMMENT ON COLUMN quorum.verify_progress.estimated_rows IS NULL;

COMMENT ON COLUMN quorum.verify_progress.detail IS NULL;

COMMENT ON VIEW quorum.repairs IS NULL;

COMMENT ON COLUMN quorum.repairs.id IS NULL;

COMMENT ON COLUMN quorum.repairs.node_name IS NULL;

COMMENT ON COLUMN quorum.repairs.method IS NULL;

COMMENT ON COLUMN quorum.repairs.table_name IS NULL;

COMMENT ON COLUMN quorum.repairs.cause IS NULL;

COMMENT ON COLUMN quorum.repairs.source IS NULL;

COMMENT ON COLUMN quorum.repairs.requested IS NULL;

COMMENT ON COLUMN quorum.repairs.started IS NULL;

COMMENT ON COLUMN quorum.repairs.ended IS NULL;

COMMENT ON COLUMN quorum.repairs.outcome IS NULL;

COMMENT ON COLUMN quorum.repairs.detail IS NULL;

COMMENT ON COLUMN quorum.repairs.database_name IS NULL;

COMMENT ON FUNCTION quorum.rebuild(text) IS NULL;

COMMENT ON DOMAIN quorum.hlc_operand IS NULL;

COMMENT ON DOMAIN quorum.lamport_operand IS NULL;

COMMENT ON DOMAIN quorum.vclock_operand IS NULL;

COMMENT ON FUNCTION quorum.hlc_watermark() IS NULL;

COMMENT ON FUNCTION quorum.fail_step(text, integer, text, boolean) IS NULL;

COMMENT ON TABLE quorum.saga_retry IS NULL;

COMMENT ON COLUMN quorum.saga_retry.saga IS NULL;

COMMENT ON COLUMN quorum.saga_retry.step IS NULL;

COMMENT ON COLUMN quorum.saga_retry.attempts IS NULL;

COMMENT ON COLUMN quorum.saga_retry.undo_attempts IS NULL;

COMMENT ON COLUMN quorum.saga_retry.first_pause IS NULL;

COMMENT ON COLUMN quorum.saga_retry.backoff IS NULL;

COMMENT ON COLUMN quorum.saga_retry.max_pause IS NULL;

COMMENT ON COLUMN quorum.saga_retry.timeout IS NULL;

COMMENT ON COLUMN quorum.saga_retry.deadline IS NULL;

COMMENT ON COLUMN quorum.saga_retry.permanent_errors IS NULL;

COMMENT ON COLUMN quorum.saga_retry.began IS NULL;

COMMENT ON FUNCTION quorum.set_saga_retry(text, integer, integer, interval, double precision, interval, interval, timestamptz, text[], integer) IS NULL;

COMMENT ON FUNCTION quorum.fail_permanently(text) IS NULL;

COMMENT ON VIEW quorum.maintenance_jobs IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.job_id IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.command IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.object_name IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.state IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.requested_at IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.attempts IS NULL;

COMMENT ON COLUMN quorum.maintenance_jobs.last_error IS NULL;

COMMENT ON FUNCTION quorum.cancel_maintenance_job(bigint) IS NULL;

COMMENT ON VIEW quorum.allowed_drift IS NULL;

COMMENT ON COLUMN quorum.allowed_drift.check_name IS NULL;

COMMENT ON COLUMN quorum.allowed_drift.name IS NULL;

COMMENT ON COLUMN quorum.allowed_drift.node_name IS NULL;

COMMENT ON FUNCTION quorum.allow_drift(text, text, text) IS NULL;

COMMENT ON FUNCTION quorum.disallow_drift(text, text, text) IS NULL;

COMMENT ON VIEW quorum.drift IS NULL;

COMMENT ON COLUMN quorum.drift.check_name IS NULL;

COMMENT ON COLUMN quorum.drift.name IS NULL;

COMMENT ON COLUMN quorum.drift.node_name IS NULL;

COMMENT ON COLUMN quorum.drift.value IS NULL;

COMMENT ON COLUMN quorum.drift.is_allowed IS NULL;

DO $$
BEGIN
	-- The catalog already has the version that we are going to.
	IF quorum._version_number((TABLE quorum._version)) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('cannot go back to version %s of pg_quorum', quorum._catalog_version()),
			DETAIL = format('The cluster''s version has risen to %s.', (TABLE quorum._version)),
			HINT = 'Only a backup of the whole cluster from before the upgrade leads back.';
	END IF;
END
$$;

DELETE FROM quorum._local_table WHERE rel = 'quorum._unsent_message'::regclass;

DELETE FROM quorum._local_table WHERE rel = 'quorum._result_mark'::regclass;

DELETE FROM quorum._added_table WHERE version = '1.3';

DELETE FROM quorum._local_table WHERE rel IN ('quorum._commit_time'::regclass, 'quorum._result_mark'::regclass);

DELETE FROM quorum._local_table WHERE rel IN ('quorum._inventory'::regclass, 'quorum._drift'::regclass);

DELETE FROM quorum._added_table WHERE rel = 'quorum._allowed_drift'::regclass;

DELETE FROM quorum._local_table WHERE rel IN ('quorum._own_repair'::regclass, 'quorum._survey'::regclass);

DO $$
DECLARE
	operands oid[] := '{quorum.hlc_operand, quorum.lamport_operand, quorum.vclock_operand}'::regtype[];
	command text;
BEGIN
	FOR command IN
		SELECT statement FROM (
			SELECT 1, format('ALTER OPERATOR FAMILY quorum.%I USING %s DROP FUNCTION %s (%s, %s)',
				opfname, amname, amprocnum, amproclefttype::regtype, amprocrighttype::regtype)
			FROM pg_amproc JOIN pg_opfamily f ON f.oid = amprocfamily JOIN pg_am am ON am.oid = opfmethod
			WHERE ARRAY[amproclefttype, amprocrighttype] && operands
			UNION ALL
			SELECT CASE prokind WHEN 'a' THEN 2 ELSE 4 END, 'DROP ROUTINE ' || oid::regprocedure FROM pg_proc
			WHERE proargtypes::oid[] && operands AND pronamespace IN ('pg_catalog'::regnamespace, 'quorum'::regnamespace)
			UNION ALL
			SELECT 3, 'DROP OPERATOR ' || oid::regoperator FROM pg_operator
			WHERE ARRAY[oprleft, oprright] && operands AND oprnamespace IN ('pg_catalog'::regnamespace, 'quorum'::regnamespace)
		) s(step, statement) ORDER BY step
	LOOP
		EXECUTE command;
	END LOOP;
END
$$;

DELETE FROM quorum._local_table WHERE rel IN ('quorum._maintenance_request'::regclass, 'quorum._maintenance_job'::regclass);

COMMENT ON COLUMN quorum.join_progress.database IS NULL;

DO $$
DECLARE
	rel regclass;
	kept integer;
	new_column name;
BEGIN
	FOR rel, kept, new_column IN VALUES ('quorum.status', 13, 'databases'), ('quorum.join_progress', 14, 'database') LOOP
		IF EXISTS (SELECT FROM pg_depend, pg_identify_object(classid, objid, 0)
			WHERE refclassid = 'pg_class'::regclass AND refobjid = rel AND refobjsubid > kept AND identity !~ '(^| on )quorum[.]')
		THEN
			RAISE dependent_objects_still_exist USING
				MESSAGE = format('other objects depend on column %s of %s', new_column, (pg_identify_object('pg_class'::regclass, rel, 0)).identity),
				HINT = 'Drop them first: version 1.2 does not have that column.';
		END IF;
		WITH columns AS (DELETE FROM pg_attribute WHERE attrelid = rel AND attnum > kept)
		UPDATE pg_class SET relnatts = kept WHERE oid = rel;
	END LOOP;
END
$$;

CREATE OR REPLACE VIEW quorum.join_progress AS
SELECT *, table_name AS "table" FROM (
	SELECT phase, source, entry, current_table AS table_name, tables_done, tables_total,
		bytes_done AS bytes, bytes_total, rows_done AS rows, bytes_per_second AS rate,
		elapsed, remaining AS estimated_time, attempts
	FROM quorum._join_progress()) v;

DROP FUNCTION quorum._saga_failed(saga text, error text, error_code text);

DROP FUNCTION quorum.fail_step(saga text, step integer, error text, permanent boolean);

DROP FUNCTION quorum._election_acquire(name text, wait interval, lease uuid, value text);

DROP FUNCTION quorum._apply_ahead(node bigint, incarnation bigint, counter bigint, applied_index bigint, try_rows boolean, lock_wait_ms integer, insists boolean);

DROP FUNCTION quorum._refuse_own_rows(schema_name text, table_name text, digest text, origin bigint);

DROP FUNCTION quorum._compare_listings(node_ids bigint[], listings json[], discredited bigint[]);

DROP FUNCTION quorum.move_writer(name text, force boolean);

DROP FUNCTION quorum.leave_cluster(force boolean);

DROP FUNCTION quorum.remove_member(name text, force boolean);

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

COMMENT ON COLUMN quorum.status.detail IS
	'why it takes no part or does not apply the log, or which of its tables differ; NULL if all is well';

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
BEGIN
	RETURN string_agg(part, ', ' ORDER BY kind, rank, part COLLATE "C") FROM (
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
		UNION ALL
		SELECT 4, 0, 'partition by ' || pg_get_partkeydef(rel) WHERE pg_get_partkeydef(rel) IS NOT NULL
		UNION ALL
		SELECT 5, 0, 'partition ' || quote_ident(c.relname) || ' ' || pg_get_expr(c.relpartbound, c.oid)
		FROM pg_partition_tree(rel) p JOIN pg_class c ON c.oid = p.relid WHERE p.level > 0
	) parts;
END
$$;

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
	SELECT tableoid, oid, connamespace, conrelid, 0::oid, NULL, concat_ws('|', contype, condeferrable, condeferred),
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
		SELECT o.*, quorum._object_name(o.classid, o.objid) AS object, o.rel IN (TABLE replicated) AS is_replicated,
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
		SELECT n.*, coalesce(m.origin, i.origin) AS mark, CASE WHEN NOT is_replicated THEN t.origin END AS table_mark,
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
	TABLE objects
	UNION ALL
	-- A role that was made on each server has a verifier with another salt on each.
	SELECT 0, 0, 'password of ' || object, CASE origin WHEN 'cluster' THEN 'unknown' ELSE 'local' END, NULL, tolerated, p.digest, NULL
	FROM roles JOIN quorum._password_digests() p ON role = objid
	UNION ALL
	-- From 16 on, a role is a member of those that it creates, with neither INHERIT nor SET.
	SELECT 0, 0, format('membership of role %s in role %s', pg_get_userbyid(member), pg_get_userbyid(roleid)),
		CASE WHEN bool_or('local' IN (m.origin, r.origin)) THEN 'local' ELSE max(greatest(m.origin, r.origin)) END,
		NULL, bool_or(m.tolerated OR r.tolerated) IS TRUE, bool_or(admin_option)::text,
		concat(bool_or(options @> '{"inherit_option": true}'), bool_or(options @> '{"set_option": true}'))
	FROM pg_auth_members a CROSS JOIN to_jsonb(a) options
	LEFT JOIN roles m ON m.objid = member LEFT JOIN roles r ON r.objid = roleid AND r.object <> 'role quorum_admin'
	WHERE coalesce(m.objid, r.objid) IS NOT NULL AND NOT options @> '{"inherit_option": false, "set_option": false}'
		AND pg_get_userbyid(member) <> 'quorum_member'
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
	WHERE grantee = 0 OR r.objid IS NOT NULL GROUP BY parname, r.object, r.origin
	UNION ALL
	SELECT 0, 0, 'settings of all roles', (TABLE whole), NULL, true, md5(quorum._options(setconfig)), NULL
	FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0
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
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM quorum._schema_objects(version) o
$$;

CREATE OR REPLACE VIEW quorum.members AS
SELECT m.*, EXISTS (SELECT FROM quorum.differences d WHERE d.node_id = m.node_id) AS differs, t.kind, t.priority, t.zone
FROM quorum._members() m LEFT JOIN quorum._member_traits() t USING (node_id);

DO $$
BEGIN
	COMMENT ON COLUMN quorum.members.kind IS 'data, witness or read_only';
	COMMENT ON COLUMN quorum.members.priority IS 'the voter of highest priority that keeps up is made the leader';
	COMMENT ON COLUMN quorum.members.zone IS 'the place that it would fail with, as given to alter_member()';
END
$$;

COMMENT ON COLUMN quorum.members.differs IS 'whether quorum.differences has a table of this member';

CREATE OR REPLACE VIEW quorum.status AS
SELECT s.cluster_id, s.node_name, s.node_id, s.role, s.leader, s.term, s.commit_index, s.applied_index,
	s.last_index, s.has_quorum,
	coalesce(s.detail, (SELECT 'rows differ from the other members'': ' ||
		string_agg(d.rel::text, ', ' ORDER BY d.rel::text) || '; see quorum.differences and quorum.resync_table'
		FROM quorum.differences d WHERE d.node_id = s.node_id)) AS detail,
	quorum._writers() AS writers, quorum._writer_name() AS writer
FROM quorum._status() s;

CREATE FUNCTION quorum._compare_listings(node_ids bigint[], listings json[],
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
		SELECT node_id, object, s.tolerated, major, digest, exact
		FROM suspect s CROSS JOIN member LEFT JOIN have h USING (node_id, object)
		WHERE CASE WHEN has_jobs AND object ^@ 'index ' THEN false
			WHEN h.origin IS NULL THEN required
			ELSE digest IS NOT NULL AND (required OR h.origin = 'unknown') END
	), counted AS (
		SELECT *, 2 * count(*) OVER (PARTITION BY object, digest) <= count(*) OVER (PARTITION BY object) AS outvoted,
			2 * count(*) OVER (PARTITION BY object, digest, major, exact) <= count(*) OVER (PARTITION BY object, digest, major) AS inexact,
			2 * count(digest) OVER (PARTITION BY object) <= count(*) OVER (PARTITION BY object) AS is_extra
		FROM vote
	)
	SELECT node_id, object, CASE WHEN digest IS NULL THEN 'is missing' WHEN is_extra THEN 'is missing on other members' ELSE 'differs' END,
		concat(digest, exact), tolerated OR NOT outvoted
	FROM counted WHERE outvoted OR inexact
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
BEGIN
	FOR round IN 1..3 LOOP
		SELECT array_agg(node_id) FILTER (WHERE answer IS NOT NULL) AS ids, array_agg(node_name) FILTER (WHERE answer IS NOT NULL) AS names,
			array_agg(answer::json) FILTER (WHERE answer IS NOT NULL) AS listings,
			max(log_index) AS log_index, jsonb_object_agg(node_name, failure) FILTER (WHERE failure IS NOT NULL) AS failed
		INTO asked FROM quorum._ask_members(coalesce(answered, names), $q$SELECT quorum._schema_listing()
			WHERE NOT EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))$q$, round > 1);
		answered := coalesce(asked.names, '{}');
		failures := failures || coalesce(asked.failed, '{}');

		SELECT coalesce(array_agg(d::text), '{}'), coalesce(array_agg((node_id, object, problem)::quorum._schema_difference), '{}')
		INTO found_now, findings FROM (
			SELECT * FROM quorum._compare_listings(asked.ids, asked.listings)
			UNION ALL
			-- quorum.health and tablesync_choose.c know the wording
			SELECT node_id, 'index ' || index_name, 'is invalid', '', true
			FROM unnest(asked.ids, asked.listings) u(node_id, listing), json_array_elements_text(listing -> 'unenforced') index_name
		) d
		WHERE round < 3 OR d::text IN (SELECT unnest(found_before));
		found_before := found_now;
		EXIT WHEN NOT EXISTS (SELECT * FROM unnest(findings) EXCEPT TABLE quorum._schema_difference);
	END LOOP;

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
	here json := quorum._schema_listing_as_of(source ->> 'version');	-- we may have missed its rise
	me bigint := (SELECT node_id FROM quorum._status());
	mine record;
	findings quorum._schema_difference[];
	fatal text[];
BEGIN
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
		json_build_object('major', here -> 'major', 'has_jobs', here -> 'has_jobs', 'objects', mine.objects), source])
	WHERE node_id = me;
	IF fatal IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'the schema of this server is not the cluster''s: ' || fatal[1],
			DETAIL = CASE WHEN cardinality(fatal) = 1 THEN 'Nothing else differs.'
				ELSE format('%s more: %s.', cardinality(fatal) - 1, array_to_string(fatal[2:10], ', ')) END,
			HINT = 'The server log names statements that have failed. Correct the object here with quorum.replicate_ddl = off.';
	END IF;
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

CREATE OR REPLACE FUNCTION quorum._check_tables() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH RECURSIVE relation AS (
		SELECT c.*, c.oid::regclass::text AS name
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'quorum') AND c.relpersistence <> 't'
			AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
	), replicable AS (
		SELECT * FROM relation WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence = 'p'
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
			AND EXISTS (SELECT FROM replicable r JOIN pg_attribute ON attrelid = r.oid WHERE atttypid IN (t.oid, typarray))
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
	FROM pg_trigger t JOIN quorum.tables r ON r.rel = t.tgrelid JOIN pg_proc p ON p.oid = t.tgfoid
	JOIN replicable o ON lower(o.relname) = ANY (regexp_split_to_array(lower(p.prosrc), '\W+'))
	WHERE o.oid NOT IN (SELECT rel FROM quorum.tables)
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
	SELECT 'info', 'database ' || quote_ident(datname), 'is not replicated: only one database of a server is', NULL
	FROM pg_database WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database())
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
		('merging', EXISTS (SELECT FROM quorum.tables WHERE is_asynchronous)::int),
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
	SELECT 'error', 'quorum.database', format('is %L: this database does not take part', current_setting('quorum.database')),
		format('ALTER SYSTEM SET quorum.database = %L -- and restart', current_database())
	WHERE current_setting('quorum.database') <> current_database()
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
	SELECT 'warning', 'quorum.ssl', 'is off: rows cross the network in clear', 'ALTER SYSTEM SET quorum.ssl = ''require'' -- on all members'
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

CREATE OR REPLACE FUNCTION quorum.check_database() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET quorum.allow_stale_state = on AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY SELECT * FROM (SELECT * FROM quorum._check_settings() UNION ALL SELECT * FROM quorum._check_tables()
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
		WHERE backend_type = 'pg_quorum index worker' AND application_name = 'job ' || o.job_id;
	END LOOP;
END
$$;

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
	WHERE owner NOT IN (SELECT objid FROM pg_locks WHERE locktype = 'object' AND classid = 'quorum.index_job'::regclass)
		AND NOT EXISTS (SELECT FROM job e WHERE e.job_id < j.job_id AND (
			(e.schema_name, e.index_name) = (j.schema_name, j.index_name)
			OR e.is_refresh AND j.is_refresh AND e.attempts <= j.attempts AND e.owner <> j.owner AND quorum._may_read(j.relid, e.relid)))
$$;

CREATE FUNCTION quorum._election_acquire(name text, wait interval, lease uuid) RETURNS bigint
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
		WHERE v.token <= excluded.token;
	PERFORM quorum._election_notify(name, token);
END
$$;

CREATE OR REPLACE FUNCTION quorum.election_campaign(name text, value text DEFAULT NULL,
	wait interval DEFAULT NULL, lease uuid DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	token bigint := quorum._election_acquire(name, wait, lease);
BEGIN
	IF token IS NULL OR value IS NULL THEN
		RETURN token;
	ELSIF octet_length(value) > 8192 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'value of a candidate is too long',
			DETAIL = 'The limit is 8 kB.';
	END IF;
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
	UPDATE quorum.saga x SET attempts = 0, next_try = clock_timestamp(),
		error = CASE x.state WHEN 'running' THEN NULL ELSE x.error END,		-- why it went back
		state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END
	WHERE x.name = saga RETURNING * INTO s;
	IF (quorum._saga_current_step(s)).step IS NULL THEN
		UPDATE quorum.saga x SET state = CASE s.state WHEN 'running' THEN 'done' ELSE 'compensated' END
		WHERE x.name = saga;
	END IF;
END
$$;

CREATE FUNCTION quorum._saga_failed(saga text, error text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.saga s SET error = $2,
		next_try = clock_timestamp() + least(interval '200 ms' * 2 ^ s.attempts, interval '1 min'),
		attempts = CASE WHEN s.state = 'running' AND s.attempts >= 4 THEN 0 ELSE s.attempts + 1 END,
		state = CASE WHEN s.state = 'running' AND s.attempts >= 4 THEN 'compensating'
			WHEN s.state = 'compensating' AND s.attempts >= 9 THEN 'stuck' ELSE s.state END
	WHERE s.name = saga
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
	END IF;
	call := CASE WHEN is_running THEN t.action ELSE t.undo END;
	IF call IS NULL AND is_running THEN
		PERFORM quorum._saga_begin_outside(s);
		UPDATE quorum.saga x SET next_try = 'infinity' WHERE x.name OPERATOR(pg_catalog.=) s.name;
		RETURN false;				-- until finish_step or fail_step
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
				PERFORM quorum._saga_failed(s.name, pg_catalog.format('step %s: %s (%s)', t.step, SQLERRM, SQLSTATE));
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

CREATE OR REPLACE PROCEDURE quorum.run_saga(saga text) LANGUAGE plpgsql AS $$
DECLARE
	more boolean;
BEGIN
	LOOP
		more := quorum._run_saga_step(saga);
		COMMIT;
		EXIT WHEN NOT more;
	END LOOP;
END
$$;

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
	END IF;
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('step %s of saga "%s" is not waited for', $2, saga),
		DETAIL = format('The saga is %s, the step %s.', s.state, t.state);
END
$$;

CREATE OR REPLACE FUNCTION quorum.retry_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	UPDATE quorum.saga x SET state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END,
		attempts = 0, next_try = clock_timestamp()
	WHERE x.name = s.name AND x.state IN ('running', 'compensating', 'stuck');
END
$$;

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
	attempt integer := 0;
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
		-- another proposer was first: let it finish
		attempt := attempt + 1;
		PERFORM pg_sleep(random() * least(0.002 * attempt, 0.1));
	END LOOP;
END
$$;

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
	SELECT 'register', * FROM quorum._dumped_registers()
	UNION ALL
	SELECT part.* FROM quorum.saga s,
		LATERAL (SELECT (quorum._saga_dump_form(s)).share + sum((quorum._saga_dump_form(t)).share) > 1 FROM quorum.saga_step t WHERE saga = s.name) form(is_large),
		LATERAL (
			SELECT 'saga', jsonb_build_object('owner', owner, 'saga', s,
				'steps', ARRAY(SELECT t FROM quorum.saga_step t WHERE saga = s.name AND NOT is_large ORDER BY step))
			UNION ALL
			SELECT 'steps', jsonb_build_object('owner', owner, 'steps', ARRAY[t]) FROM quorum.saga_step t WHERE saga = s.name AND is_large) part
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
		WHEN s.kind IN ('saga', 'steps') THEN caller.rolbypassrls OR EXISTS (
			SELECT FROM pg_roles WHERE rolname IN (s.data->>'owner', 'quorum_admin') AND quorum._acts_as(caller.rolname, oid))
		WHEN s.kind = 'register' THEN has_function_privilege(caller.oid, 'quorum.register_get(text)', 'EXECUTE')
			OR has_table_privilege(caller.oid, 'quorum.register', 'SELECT')
		ELSE true END
	ORDER BY 1, 2;
	PERFORM set_config('restrict_nonsystem_relation_kind', restricted, true) WHERE restricted IS NOT NULL;
END
$$;

COMMENT ON COLUMN quorum.dump.kind IS 'tokens, database, schema, table, fence, register, saga, or steps of a large saga';

CREATE OR REPLACE FUNCTION quorum.finish_restore() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unknown text := (SELECT min(kind) FROM quorum._restored
		WHERE kind NOT IN ('tokens', 'database', 'schema', 'table', 'fence', 'register', 'saga', 'steps'));
	last_token bigint := greatest((SELECT max((data->'last')::bigint) FROM quorum._restored WHERE kind = 'tokens'),
		(SELECT max(quorum._highest_token(to_regclass(data->>'memory'))) FROM quorum._restored WHERE kind = 'fence'));
BEGIN
	IF (SELECT cluster_id IS NULL FROM quorum.status) OR current_database() <> current_setting('quorum.database') THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this database is not part of a cluster',
			HINT = 'Call quorum.create_cluster() first.';
	ELSIF unknown IS NOT NULL THEN
		RAISE feature_not_supported USING MESSAGE = 'the dump was written by a newer version of pg_quorum',
			DETAIL = format('Its kind of state "%s" is unknown.', unknown), HINT = 'Install that version or a later one on all members.';
	END IF;
	PERFORM quorum.require_version('1.1', 'finish_restore()');

	-- These two are no part of the transaction, and come before it holds any locks.
	IF last_token > quorum._last_token() THEN
		PERFORM quorum._submit_statement(format('SELECT quorum._raise_token_base(%s)', last_token));
	END IF;
	PERFORM quorum._restore_register(data) FROM quorum._restored WHERE kind = 'register';

	PERFORM quorum._restore_replicated_tables();
	PERFORM quorum._restore_ordinary_tables();
	PERFORM quorum._restore_asynchronous(to_regclass(data->>'name'), data) FROM quorum._restored WHERE kind = 'table' AND (data->'asynchronous')::boolean;
	PERFORM quorum._restore_fence(to_regclass(data->>'table'), to_regclass(data->>'memory')) FROM quorum._restored WHERE kind = 'fence';
	WITH added AS (
		INSERT INTO quorum.saga SELECT s.* FROM quorum._restored, jsonb_populate_record(NULL::quorum.saga, data->'saga') s WHERE kind = 'saga'
		ON CONFLICT DO NOTHING RETURNING name)
	INSERT INTO quorum.saga_step SELECT s.* FROM quorum._restored, jsonb_populate_recordset(NULL::quorum.saga_step, data->'steps') s
	WHERE kind IN ('saga', 'steps') AND s.saga IN (TABLE added) ON CONFLICT DO NOTHING;
	DELETE FROM quorum._restored;
END
$$;

CREATE OR REPLACE VIEW quorum.health AS
WITH s AS MATERIALIZED (
	SELECT *, role IN ('stopped', 'fenced', 'removed') AS is_out, quorum._writers() AS writers, quorum._writer_name() AS writer FROM quorum._status()
), m AS MATERIALIZED (
	SELECT m.*, r.*, m.node_id = s.node_id AS is_self, s.is_out AND m.node_id = s.node_id AS is_out,
		-- the wording of NODE_HANGS; a Raft worker that hangs keeps its connections, but sends no report
		CASE WHEN m.node_id = s.node_id THEN s.detail ELSE r.detail END LIKE '%Raft worker hangs%'
			OR s.has_quorum AND max(m.last_contact) OVER () - m.last_contact > '5 s' AS hangs,
		-- by the others that can be reached; from here, reachable says it
		(SELECT string_agg(o.node_name, ', ' ORDER BY o.node_name) FROM quorum._members() o JOIN quorum._reports() r USING (node_id)
			WHERE o.reachable AND m.node_name = ANY (string_to_array(r.not_reached, ', '))) AS missed_by
	FROM s, quorum._members() m
	LEFT JOIN quorum._reports() r(id, server_version, sends_clear_text, clock_fenced, clock_offset, disk_free, disk_size,
		certificate_expires, commits, conflicts, copy_phase, copied_bytes, copy_total, not_reached, detail) ON r.id = m.node_id
), v AS (
	SELECT count(*) AS voters, count(*) FILTER (WHERE reachable) AS reached FROM m WHERE is_voter
), checks AS (
	SELECT 1 AS rank, 'quorum' AS check_name, NULL AS node_name,
		CASE WHEN s.role = 'standby' THEN 'ok'
			WHEN s.cluster_id IS NULL OR s.is_out OR NOT s.has_quorum THEN 'critical'
			WHEN s.leader IS NULL OR (v.voters > 2 AND v.reached <= v.voters / 2 + 1) THEN 'warning' ELSE 'ok' END AS state,
		CASE WHEN s.cluster_id IS NULL OR s.is_out OR s.role = 'standby' THEN coalesce(s.detail, 'this server is not part of a cluster')
			ELSE format('%s of %s voting members reached, %s', v.reached, v.voters, coalesce(s.leader || ' leads', 'no leader')) ||
				CASE WHEN s.has_quorum THEN '' ELSE coalesce('; ' || s.detail, '') END END AS detail,
		CASE WHEN s.cluster_id IS NULL THEN 'Call quorum.create_cluster() or quorum.join_cluster().'
			WHEN s.is_out THEN 'Use another member meanwhile; see the server log of this one.'
			WHEN NOT s.has_quorum THEN 'Nothing can be committed. Start the other members, or repair the network; quorum.force_new_cluster() if they are lost permanently.'
			WHEN s.leader IS NULL THEN 'An election should end within seconds.'
			ELSE 'The next failure stops writes: bring the missing members back, or remove and replace them.' END AS hint
	FROM s, v
	UNION ALL
	SELECT 1, 'writer', NULL, CASE WHEN m.node_name IS NULL THEN 'critical' ELSE 'ok' END, coalesce(m.node_name, 'no member') || ' takes writes',
		'A change of writer takes a few seconds. It needs a majority, and a data member that keeps up with the log: see the other checks.'
	FROM s LEFT JOIN m ON m.node_name = s.writer AND m.stopped_index IS NULL AND m.hangs IS NOT TRUE WHERE s.writers = 'one'
	UNION ALL
	SELECT 1, 'writer', m.node_name, 'warning', 'it cannot become the writer',
		'See its other checks, and its server log. It needs a free slot of max_worker_processes.'
	FROM s, m JOIN quorum._member_traits() USING (node_id)
	WHERE s.writers = 'one' AND s.has_quorum AND m.node_name IS DISTINCT FROM s.writer AND reachable AND is_voter AND kind = 'data'
		AND quorum._writer_fitness(m.node_id) = 0
	UNION ALL
	-- the wording of src/node/raft_worker/history.c
	(SELECT 1, 'history', coalesce(substring(detail, 'member "(.*?)" has commits'), node_name), 'critical', detail, NULL
	FROM (SELECT 1, node_name, detail FROM s UNION ALL SELECT 2, node_name, detail FROM m WHERE reachable AND NOT is_self) d(place)
	WHERE detail ^@ 'the history has split' ORDER BY place LIMIT 1)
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
		CASE WHEN NOT is_out AND reachable AND missed_by IS NULL THEN 'See quorum.status on that member, and its server log.'
			ELSE 'Is the server running, and is ' || address || ' open to the other members?' END
	FROM m
	UNION ALL
	SELECT 3, 'lag', node_name,
		CASE WHEN is_behind OR lag_seconds > 60 THEN 'critical' WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END || CASE WHEN is_behind THEN '; takes no writes and does not lead (quorum.max_member_lag)' ELSE '' END,
		CASE WHEN stopped_index IS NOT NULL THEN 'See the check "apply".'
			WHEN copy_phase IS NOT NULL THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m, quorum._is_behind(node_id) is_behind WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' ELSE 'ok' END,
		CASE WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason) ELSE 'the log is being applied' END,
		CASE WHEN stopped_reason LIKE 'table sync failed%' THEN
				'It cannot catch up, and does not serve. Remove the cause there if you can. Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
			ELSE 'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().' END
	FROM m WHERE reachable
	UNION ALL
	-- Not critical, or any role's row lock could take the member out of a load balancer.
	SELECT 4, 'merges', node_name, 'warning', format('its merge of asynchronous tables has not moved for %s s', seconds),
		'Look there for a transaction that locks such a table or its rows: pg_blocking_pids() of the merge worker names it. Otherwise see its server log.'
	FROM m, quorum._merge_stall(node_id) seconds WHERE reachable AND seconds >= 10
	UNION ALL
	SELECT 5, 'clock', node_name,
		CASE WHEN clock_fenced THEN 'critical' WHEN abs(clock_offset) > max_offset / 2 THEN 'warning' ELSE 'ok' END,
		CASE WHEN abs(clock_offset) < 0.0005 THEN 'agrees with the others'
			ELSE format('%s ms from the others', round((-clock_offset * 1000)::numeric)) END || CASE WHEN clock_fenced THEN '; does not lead' ELSE '' END,
		'Check its time synchronisation (chronyc tracking, timedatectl).'
	FROM m, (SELECT extract(epoch FROM current_setting('quorum.max_clock_offset')::interval) AS max_offset) o
	WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 5, 'clock', NULL, 'warning',
		format('the hybrid clock is %s s ahead of the time of day, and goes on by its counter', round(extract(epoch FROM lead))),
		'Wall clocks were set back. Commits go on, with timestamps from the future until the time of day has caught up.'
	FROM (SELECT quorum.hlc_physical(clock) - clock_timestamp() AS lead FROM quorum._clock_state() WHERE NOT fenced) c
	WHERE lead > 2 * current_setting('quorum.max_clock_offset')::interval + interval '2 s'
	UNION ALL
	SELECT 6, 'disk', node_name,
		CASE WHEN disk_free < disk_size * 0.05 THEN 'critical' WHEN disk_free < disk_size * 0.1 THEN 'warning' ELSE 'ok' END,
		format('%s of %s free', pg_size_pretty(disk_free), pg_size_pretty(disk_size)),
		'Make room: a member whose disk is full stops to acknowledge, and does not lead.'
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
	SELECT 7, 'privileges', s.node_name, 'warning',
		array_to_string((array_agg(privilege ORDER BY privilege ~ 'quorum[.]_', privilege))[:5], '; ') ||
			CASE WHEN count(*) > 5 THEN format('; and %s more', count(*) - 5) ELSE '' END,
		'That amounts to a superuser''s access on all members. REVOKE it; an administrator needs only membership in quorum_admin.'
	FROM s, quorum._risky_privileges() privilege GROUP BY s.node_name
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
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(d.rel::text, ', ' ORDER BY d.rel::text)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.' ||
			CASE WHEN bool_or(d.rel = 'pg_largeobject'::regclass) THEN ' For large objects, quorum.resync_large_objects() does.' ELSE '' END ||
			CASE WHEN bool_or(d.rel = 'pg_matviews'::regclass)
				THEN ' For the views that quorum.verify() names, run REFRESH MATERIALIZED VIEW, and then verify again.' ELSE '' END
	FROM m LEFT JOIN quorum.differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
	UNION ALL
	SELECT 9, 'copies', node_name, 'warning', 'it has copied tables that differ on some member, and these are not compared yet',
		'It compares them by itself, once a member that is not marked in quorum.differences answers.'
	FROM s WHERE EXISTS (TABLE quorum._unverified)
	UNION ALL
	SELECT 9, 'schema', node_name, 'critical',
		array_to_string((array_agg(object || ' ' || problem ORDER BY object))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		CASE WHEN bool_and(object ^@ 'version of ') THEN
			'Give all members the same version of the C library or ICU; then REINDEX and REFRESH VERSION where it has changed.'
			ELSE 'quorum.verify() lists all. Correct them on that member with quorum.replicate_ddl = off, or replace the member.' END
	FROM m JOIN quorum._schema_difference USING (node_id) WHERE problem <> 'is invalid'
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
		SELECT node_name, substring(object, '^index (.*)') FROM m JOIN quorum._schema_difference USING (node_id) WHERE problem = 'is invalid' AND NOT is_self
	) i GROUP BY node_name
	UNION ALL
	SELECT 9, 'trials', node_name, 'warning', 'its schema statements are not tried on every member: ' || failure,
		'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there, and quorum.ssl and quorum.copy_conninfo on this one.'
	FROM m, quorum._sql_failure(node_id) failure WHERE reachable AND failure IS NOT NULL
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
	SELECT 10, 'workers', node_name, 'warning', format('background jobs have lacked a worker slot for %s s', seconds),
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
	SELECT 11, 'restore', s.node_name, 'warning', 'the sagas, registers, fences and kinds of tables of a restored dump are not in effect',
		'Call quorum.finish_restore() on that member.'
	FROM s WHERE EXISTS (TABLE quorum._restored)
)
SELECT check_name, node_name, state, detail,
	CASE WHEN state = 'ok' THEN NULL
		-- the wording of src/lib/format.h
		WHEN detail LIKE '%written by a newer version of pg_quorum%' THEN
			'Install that version of pg_quorum or a later one on that server, restart it, and run ALTER EXTENSION pg_quorum UPDATE.'
		WHEN detail LIKE '%written by an earlier version of pg_quorum%' THEN 'Stop all members and run "pg_quorum upgrade" on each.'
		WHEN detail LIKE '%the history has split%' THEN
			'A disk was set back, and each side has commits that the other lacks. Either dump the member that is named first, and replace it with a new data directory; '
			'or dump another, call quorum.force_new_cluster() on the first, and replace the others.'
		WHEN detail LIKE '%authentication with member %' THEN
			'The servers run, but do not accept each other. Correct quorum.secret_file, or quorum.ssl and the certificates, on the one that differs, and reload it.'
		WHEN detail LIKE '%Raft worker hangs%' THEN 'Check the storage of that server, and whether it is paused. It goes on by itself afterwards.'
		ELSE hint END AS hint
FROM checks ORDER BY rank, node_name;

CREATE OR REPLACE VIEW quorum.metrics AS
WITH s AS MATERIALIZED (SELECT * FROM quorum._status()),
r AS MATERIALIZED (SELECT * FROM quorum._stat_replication()),
m AS MATERIALIZED (
	SELECT 'member=' || to_json(m.node_name)::text AS label, m.*, r.disk_free, r.disk_size, r.certificate_expires, r.clock_offset
	FROM quorum._members() m LEFT JOIN quorum._reports() r USING (node_id))
SELECT 'pg_quorum_' || name AS name, type, help, labels, value::float8
FROM (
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
	UNION ALL SELECT 'raft_max_loop_seconds', 'gauge', 'longest loop iteration of the Raft worker', NULL, max_loop_us / 1e6 FROM r
	UNION ALL SELECT 'locks', 'gauge', 'locks of the cluster, held and waited for', 'state="held"', count(*) FILTER (WHERE granted) FROM quorum._locks()
	UNION ALL SELECT 'locks', 'gauge', NULL, 'state="waiting"', count(*) FILTER (WHERE NOT granted) FROM quorum._locks()
	UNION ALL SELECT 'waiting_sessions', 'gauge', 'sessions of this member that wait for the cluster', NULL, count(*) FROM quorum.waits
	UNION ALL SELECT 'member_reachable', 'gauge', 'as seen from this member', label, reachable::int FROM m
	UNION ALL SELECT 'member_lag_seconds', 'gauge', 'how far the tables of a member are behind the log', label, lag_seconds FROM m
	UNION ALL SELECT 'member_lag_bytes', 'gauge', 'the same in bytes of the log', label, lag_bytes FROM m
	UNION ALL SELECT 'member_stopped', 'gauge', '1 while a member cannot apply the log', label, (stopped_index IS NOT NULL)::int FROM m
	UNION ALL SELECT 'member_clock_offset_seconds', 'gauge', 'the other clocks minus that of the member', label, clock_offset FROM m
	UNION ALL SELECT 'member_disk_free_bytes', 'gauge', 'of the fullest file system of a member', label, disk_free FROM m
	UNION ALL SELECT 'member_disk_size_bytes', 'gauge', 'of the same', label, disk_size FROM m
	UNION ALL SELECT 'member_certificate_expires_seconds', 'gauge', 'when its certificate expires, since 1970', label,
		extract(epoch FROM certificate_expires) FROM m
	UNION ALL SELECT 'health', 'gauge', 'rows of quorum.health: 0 ok, 1 warning, 2 critical',
		concat_ws(',', 'check=' || to_json(check_name)::text, 'member=' || to_json(node_name)::text),
		CASE state WHEN 'ok' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END FROM quorum.health
) x(name, type, help, labels, value)
WHERE value IS NOT NULL;

CREATE OR REPLACE FUNCTION quorum._http(path text, OUT status integer, OUT type text, OUT body text)
RETURNS SETOF record LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT 200, 'text/html; charset=utf-8', quorum._status_page() WHERE path = '/'
	UNION ALL
	SELECT 200, 'application/json', quorum._cluster()::text WHERE path = '/cluster'
	UNION ALL
	-- of this member and the cluster; other members' troubles are theirs
	SELECT CASE WHEN bool_or(state = 'critical' AND coalesce(node_name = current_setting('quorum.node_name'), true)) THEN 503 ELSE 200 END,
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

DROP FUNCTION IF EXISTS quorum._note_survey(number oid, new_facts jsonb, counter bigint, is_failure boolean);

DROP FUNCTION IF EXISTS quorum._survey_catalog();

DROP FUNCTION IF EXISTS quorum._survey_work();

DROP FUNCTION IF EXISTS quorum._prefetched_pages();

DROP FUNCTION IF EXISTS quorum._certificate_trouble(node_id bigint);

DROP FUNCTION IF EXISTS quorum._cause_hint(causes text[]);

DROP FUNCTION IF EXISTS quorum._causes(node_id bigint);

DROP FUNCTION IF EXISTS quorum._log_awaits_tables(node_id bigint);

DROP FUNCTION IF EXISTS quorum._failing_job(node_id bigint);

DROP VIEW IF EXISTS quorum._writer_health;

DROP FUNCTION IF EXISTS quorum._lacks_log_space(node_id bigint);

DROP FUNCTION IF EXISTS quorum._writer_candidates();

DROP FUNCTION IF EXISTS quorum._send_messages();

DROP FUNCTION IF EXISTS quorum._put_messages(records bytea, record_count integer);

DROP TABLE IF EXISTS quorum._unsent_message;

DROP VIEW IF EXISTS quorum._drift_health;

DROP VIEW IF EXISTS quorum.drift;

DROP VIEW IF EXISTS quorum._judged_drift;

DROP FUNCTION IF EXISTS quorum._first_different_line(texts text[]);

DROP FUNCTION IF EXISTS quorum.disallow_drift(check_name text, name text, node_name text);

DROP FUNCTION IF EXISTS quorum.allow_drift(check_name text, name text, node_name text);

DROP FUNCTION IF EXISTS quorum._drift_key(check_name text, name text, node_name text);

DROP VIEW IF EXISTS quorum.allowed_drift;

DROP TABLE IF EXISTS quorum._allowed_drift;

DROP FUNCTION IF EXISTS quorum._compare_inventories(has_reloaded boolean);

DROP FUNCTION IF EXISTS quorum._find_drift();

DROP FUNCTION IF EXISTS quorum._fetch_inventory(node_name text);

DROP FUNCTION IF EXISTS quorum._inventory_checksum(node_id bigint);

DROP TABLE IF EXISTS quorum._drift;

DROP TABLE IF EXISTS quorum._inventory;

DROP FUNCTION IF EXISTS quorum._take_inventory(former jsonb, has_reloaded boolean);

DROP FUNCTION IF EXISTS quorum._faults_inventory(items quorum._inventory_item[]);

DROP FUNCTION IF EXISTS quorum._tablespaces_inventory();

DROP FUNCTION IF EXISTS quorum._versions_inventory();

DROP FUNCTION IF EXISTS quorum._other_databases();

DROP FUNCTION IF EXISTS quorum._authentication_inventory();

DROP FUNCTION IF EXISTS quorum._settings_inventory();

DROP FUNCTION IF EXISTS quorum._with_unit(setting text, unit text);

DROP FUNCTION IF EXISTS quorum._secret_digest(secret text);

DROP FUNCTION IF EXISTS quorum._database_has_tables(database oid);

DROP FUNCTION IF EXISTS quorum._is_valid_at_start(name text, value text);

DROP FUNCTION IF EXISTS quorum._loaded_settings();

DROP FUNCTION IF EXISTS quorum._server_settings();

DROP TYPE IF EXISTS quorum._inventory_item;

DROP VIEW IF EXISTS quorum._maintenance_health;

DROP FUNCTION IF EXISTS quorum._maintenance_report(node_id bigint);

DROP FUNCTION IF EXISTS quorum._missing_index();

DROP FUNCTION IF EXISTS quorum._maintenance_trouble(warning_age_s integer);

DROP FUNCTION IF EXISTS quorum.cancel_maintenance_job(job_id bigint);

DROP VIEW IF EXISTS quorum.maintenance_jobs;

DROP FUNCTION IF EXISTS quorum._maintenance_yields(is_spare boolean);

DROP FUNCTION IF EXISTS quorum._postpone_maintenance_job(id bigint, error text, is_failure boolean);

DROP FUNCTION IF EXISTS quorum._begin_maintenance_job(id bigint);

DROP FUNCTION IF EXISTS quorum._reindex_statement(j quorum._maintenance_job);

DROP FUNCTION IF EXISTS quorum._drop_reindex_leftovers();

DROP VIEW IF EXISTS quorum._reindex_leftover;

DROP FUNCTION IF EXISTS quorum._maintenance_owners();

DROP FUNCTION IF EXISTS quorum._next_maintenance_job(role name, may_rewrite boolean, after_job bigint);

DROP VIEW IF EXISTS quorum._startable_maintenance;

DROP FUNCTION IF EXISTS quorum._disturbs_copy(command text);

DROP VIEW IF EXISTS quorum._maintenance_state;

DROP FUNCTION IF EXISTS quorum._analyze_foreign_tables(names text[]);

DROP FUNCTION IF EXISTS quorum._add_jobs_after_sync();

DROP FUNCTION IF EXISTS quorum._maintain(origin bigint, requests text);

DROP FUNCTION IF EXISTS quorum._accept_maintenance(requests jsonb, is_origin boolean);

DROP FUNCTION IF EXISTS quorum._accept_maintenance_request(request jsonb);

DROP FUNCTION IF EXISTS quorum._has_empty_files(rel oid);

DROP FUNCTION IF EXISTS quorum._add_collation_jobs(collation_id oid);

DROP FUNCTION IF EXISTS quorum._add_maintenance_job(command text, relid oid, object oid, options text[], columns int2[], statistics_target integer, is_urgent boolean, resources text[]);

DROP FUNCTION IF EXISTS quorum._horizon_after_now();

DROP FUNCTION IF EXISTS quorum._vacuum_horizon();

DROP INDEX IF EXISTS quorum._maintenance_job_relid;

DROP TABLE IF EXISTS quorum._maintenance_job;

DROP FUNCTION IF EXISTS quorum._maintenance_to_send();

DROP VIEW IF EXISTS quorum._outgoing_maintenance;

DROP TABLE IF EXISTS quorum._maintenance_request;

DROP FUNCTION IF EXISTS quorum.fail_permanently(error text);

DROP FUNCTION IF EXISTS quorum.set_saga_retry(saga text, step integer, attempts integer, first_pause interval, backoff double precision, max_pause interval, timeout interval, deadline timestamptz, permanent_errors text[], undo_attempts integer);

DROP FUNCTION IF EXISTS quorum._saga_time_left(saga text);

DROP FUNCTION IF EXISTS quorum._saga_expire(s quorum.saga, step integer);

DROP FUNCTION IF EXISTS quorum._saga_schedule(saga text, pause interval);

DROP FUNCTION IF EXISTS quorum._saga_retry(saga text, step integer);

DROP POLICY IF EXISTS steer ON quorum.saga_retry;

DROP TRIGGER IF EXISTS version ON quorum.saga_retry;

DROP FUNCTION IF EXISTS quorum._saga_retry_version();

DROP TABLE IF EXISTS quorum.saga_retry;

DROP VIEW IF EXISTS quorum._watermark_health;

DROP FUNCTION IF EXISTS quorum._watermark_state();

DROP FUNCTION IF EXISTS quorum.hlc_watermark();

DROP DOMAIN IF EXISTS quorum.vclock_operand;

DROP DOMAIN IF EXISTS quorum.lamport_operand;

DROP DOMAIN IF EXISTS quorum.hlc_operand;

DROP FUNCTION IF EXISTS quorum._barrier();

DROP FUNCTION IF EXISTS quorum._drop_database(database oid);

DROP FUNCTION IF EXISTS quorum._rename_database(database oid, name text);

DROP FUNCTION IF EXISTS quorum._create_database(database oid, name text, options text);

DROP FUNCTION IF EXISTS quorum._first_missing_object(source json, extensions_only boolean);

DROP FUNCTION IF EXISTS quorum._drop_roles(roles oid[]);

DROP FUNCTION IF EXISTS quorum._reset_kept_objects(source json, is_home boolean);

DROP FUNCTION IF EXISTS quorum._reset_privileges(object text, acl aclitem[], initial aclitem[], roles oid[]);

DROP FUNCTION IF EXISTS quorum._prepare_rebuild(source json, is_home boolean);

DROP FUNCTION IF EXISTS quorum._extra_roles(source json);

DROP FUNCTION IF EXISTS quorum._shared_roles(source json);

DROP FUNCTION IF EXISTS quorum._dismantle(source json);

DROP FUNCTION IF EXISTS quorum._rebuild_losses(source json);

DROP FUNCTION IF EXISTS quorum._rebuild_objects(source json);

DROP VIEW IF EXISTS quorum._repair_health;

DROP FUNCTION IF EXISTS quorum._repair_obstacle(node_id bigint);

DROP FUNCTION IF EXISTS quorum.rebuild(source text);

DROP FUNCTION IF EXISTS quorum._version_allows_repairs();

DROP FUNCTION IF EXISTS quorum._wake_rebuild();

DROP FUNCTION IF EXISTS quorum._repair_table();

DROP FUNCTION IF EXISTS quorum._resync_by_number(of_table integer, source text, target text);

DROP FUNCTION IF EXISTS quorum._try_repair(table_id integer, table_name text, cause text, is_of_rows boolean, may_rebuild boolean, database oid);

DROP FUNCTION IF EXISTS quorum._needs_rebuild(node bigint, old_cause text);

DROP FUNCTION IF EXISTS quorum._repair_limit(node bigint, of_table integer, new_cause text, since timestamptz, of_database oid);

DROP FUNCTION IF EXISTS quorum._findings(stop_reason text, stop_schema text, stop_table text, stop_database oid);

DROP FUNCTION IF EXISTS quorum._local_findings(stop_reason text, stop_schema text, stop_table text);

DROP FUNCTION IF EXISTS quorum._cease_writing(source text);

DROP FUNCTION IF EXISTS quorum._repair_sources(of_table integer, named text, of_database oid);

DROP FUNCTION IF EXISTS quorum._confirmed_source(candidates text[], target text, of_table integer, of_database oid);

DROP FUNCTION IF EXISTS quorum._confirmed_here(candidates text[], target text, of_table integer);

DROP FUNCTION IF EXISTS quorum._own_flaw(of_table integer, of_database oid);

DROP FUNCTION IF EXISTS quorum._local_flaw(of_table integer);

DROP FUNCTION IF EXISTS quorum._report_repair();

DROP FUNCTION IF EXISTS quorum._end_repair(result text, more text);

DROP FUNCTION IF EXISTS quorum._begin_repair(method text, table_id integer, table_name text, cause text, source text, requested boolean, trusts_source boolean, database oid);

DROP FUNCTION IF EXISTS quorum._take_turn(repair json, is_urgent boolean);

DROP FUNCTION IF EXISTS quorum._turn_holder(node bigint, is_requested boolean);

DROP FUNCTION IF EXISTS quorum._submit_repair(repair json, replaced bigint);

DROP FUNCTION IF EXISTS quorum._note_repair(repair json, replaced bigint);

DROP FUNCTION IF EXISTS quorum._ask_member(node_name text, query text);

DROP VIEW IF EXISTS quorum.repairs;

DROP VIEW IF EXISTS quorum._known_repair;

DROP INDEX IF EXISTS quorum._own_repair_single;

DROP TABLE IF EXISTS quorum._own_repair;

DROP TABLE IF EXISTS quorum._repair;

DROP FUNCTION IF EXISTS quorum._fix_for_this_server(fix text);

DROP FUNCTION IF EXISTS quorum._wants_all_databases();

DROP VIEW IF EXISTS quorum._comparison_health;

DROP VIEW IF EXISTS quorum.verify_progress;

DROP VIEW IF EXISTS quorum._database_to_compare;

DROP FUNCTION IF EXISTS quorum._compare_next_part(home_round timestamptz);

DROP FUNCTION IF EXISTS quorum._request_comparison();

DROP FUNCTION IF EXISTS quorum._cluster_query_poll(log_index bigint);

DROP FUNCTION IF EXISTS quorum._verify_part(table_id integer, bounds text[], partition text, key text, low text, high text);

DROP FUNCTION IF EXISTS quorum._key_order(rel oid, key text);

DROP FUNCTION IF EXISTS quorum._compare_undivided(rel oid);

DROP FUNCTION IF EXISTS quorum._next_comparison();

DROP FUNCTION IF EXISTS quorum._due_comparison();

DROP FUNCTION IF EXISTS quorum._comparison_round_is_due();

DROP FUNCTION IF EXISTS quorum._note_comparison(id integer, ended timestamptz, next_relation text, next_key_columns text, next_low text, next_rows integer, step_rows bigint, step_problem text, step_omission text);

DROP FUNCTION IF EXISTS quorum._begin_comparison(requested timestamptz);

DROP FUNCTION IF EXISTS quorum._comparable_relations(table_id integer, root oid);

DROP VIEW IF EXISTS quorum._comparable;

DROP INDEX IF EXISTS quorum._comparison_order;

DROP TABLE IF EXISTS quorum._comparison;

DROP FUNCTION IF EXISTS quorum._forget_result_marks(node_ids bigint[], marks bigint[]);

DROP FUNCTION IF EXISTS quorum._refuted_by_log(node_ids bigint[], evidence json[]);

DROP FUNCTION IF EXISTS quorum._schema_evidence(with_log boolean);

DROP FUNCTION IF EXISTS quorum._clear_schema_differences();

DROP FUNCTION IF EXISTS quorum._own_schema_differences();

DROP FUNCTION IF EXISTS quorum._logged_results();

DROP FUNCTION IF EXISTS quorum._check_result(listing text, may_refuse boolean);

DROP TABLE IF EXISTS quorum._result_mark;

DROP VIEW IF EXISTS quorum._all_schema_differences;

DROP VIEW IF EXISTS quorum._all_differences;

DROP VIEW IF EXISTS quorum._surveyed;

DROP TABLE IF EXISTS quorum._survey;

DROP FUNCTION IF EXISTS quorum._visit_in_turn(turn bigint, databases oid[], query text);

DROP FUNCTION IF EXISTS quorum._in_database(database oid);

DROP FUNCTION IF EXISTS quorum._ask_database(database oid, query text);

DROP FUNCTION IF EXISTS quorum._visit(database oid, query text);

DROP FUNCTION IF EXISTS quorum._catalog_news(database oid);

DROP FUNCTION IF EXISTS quorum._further_databases();

DROP TABLE IF EXISTS quorum._commit_time;

DROP FUNCTION IF EXISTS quorum._join_database();

DROP FUNCTION IF EXISTS quorum._share_snapshot(snapshot text, database oid);

DROP FUNCTION IF EXISTS quorum._is_being_copied();

DROP FUNCTION IF EXISTS quorum._hold_databases();

DROP FUNCTION IF EXISTS quorum._use_index(table_name text, constraint_name text, index_name text);

DROP FUNCTION IF EXISTS quorum._other_key_indexes();

DROP FUNCTION IF EXISTS quorum._databases_mode();

DROP FUNCTION IF EXISTS quorum.set_databases(databases text);

DROP FUNCTION IF EXISTS quorum._set_databases(state text, node bigint);

DROP TABLE IF EXISTS quorum._databases;

DROP FUNCTION IF EXISTS quorum._forget_xid_ceiling(nominee bigint);

DROP FUNCTION IF EXISTS quorum._states();

