\echo Use "ALTER EXTENSION pg_quorum UPDATE" to load this file. \quit

SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

DO $$
DECLARE
	leak record;
BEGIN
	FOR leak IN
		WITH initial AS (
			SELECT classoid, objoid, a.* FROM pg_init_privs, aclexplode(initprivs) a WHERE objsubid = 0 AND privtype = 'e'
		), object(classoid, objoid, kind, acl) AS (
			SELECT tableoid, oid, 'ROUTINE', proacl FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace
			UNION ALL SELECT tableoid, oid, 'TABLE', relacl FROM pg_class WHERE relnamespace = 'quorum'::regnamespace
			UNION ALL SELECT tableoid, oid, 'SCHEMA', nspacl FROM pg_namespace WHERE nspname = 'quorum'
		), by_default AS (
			SELECT classoid, grantee, privilege_type FROM initial, pg_identify_object(classoid, objoid, 0)
			WHERE identity ~ '^quorum($|[.](replicated_table$|_version$|join_token[(]|alter_member[(]))'
				AND grantee NOT IN (0, grantor, 'quorum_admin'::regrole)
		)
		SELECT grantee::regrole, string_agg(format('REVOKE %s ON %s %s FROM %s CASCADE', privilege_type, kind, identity, grantee::regrole), ';') AS statements
		FROM object, aclexplode(acl), pg_identify_object(classoid, objoid, 0)
		WHERE (classoid, grantee, privilege_type) IN (TABLE by_default)
			AND ((classoid, objoid, grantee, privilege_type) IN (SELECT classoid, objoid, grantee, privilege_type FROM initial)
				OR kind = 'TABLE' AND (classoid, objoid) NOT IN (SELECT classoid, objoid FROM initial))
		GROUP BY 1
	LOOP
		EXECUTE leak.statements;
		RAISE WARNING USING MESSAGE = format('role %s loses the privileges in schema quorum that it had by ALTER DEFAULT PRIVILEGES', leak.grantee),
			HINT = 'It keeps those of PUBLIC. Use GRANT if it needs more.';
	END LOOP;
END
$$;

DO $$
BEGIN
	IF NOT EXISTS (TABLE quorum.async_progress) THEN
		INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity');
	END IF;
END
$$;

DROP FUNCTION quorum._register_purge();

DROP FUNCTION quorum._register_remember(ops jsonb, op text, n bigint, version bigint, value_hash bigint);

DROP FUNCTION quorum._register_recall(ops jsonb, op text);

DROP FUNCTION quorum._schema_objects();

DROP FUNCTION quorum._catalog_objects();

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

CREATE OR REPLACE FUNCTION quorum._raise_version(new_version text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._version_number(new_version) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE feature_not_supported USING
			MESSAGE = format('the cluster has risen to a newer version of pg_quorum, %s', new_version),
			HINT = 'Install that version on this member, and run "pg_quorum upgrade".';
	END IF;
	IF quorum._version_number(new_version) > quorum._version_number(coalesce((TABLE quorum._version), '1.0')) THEN
		DELETE FROM quorum._version;
		INSERT INTO quorum._version VALUES (new_version);
		PERFORM quorum._share_large_objects();
		PERFORM quorum._version_raised(new_version);
	END IF;
END
$$;

CREATE TABLE quorum._writer (
	node_id bigint NOT NULL,
	since bigint NOT NULL,
	nonce bigint NOT NULL,
	former bigint NOT NULL,
	member_since bigint NOT NULL,
	taken_over bigint NOT NULL DEFAULT 0,
	xid_ceiling bigint NOT NULL DEFAULT 0
);

REVOKE ALL ON quorum._writer FROM PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._writer', '1.2');

CREATE FUNCTION quorum._store_writer(replaced bigint, node bigint, new_nonce bigint, entry bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO quorum._writer SELECT 0, 0, 0, 0, 0 WHERE NOT EXISTS (TABLE quorum._writer);
	UPDATE quorum._writer SET node_id = node, since = entry, nonce = new_nonce,
		former = CASE nonce WHEN 0 THEN former ELSE since END,
		member_since = CASE node_id WHEN 0 THEN 0 WHEN node THEN member_since ELSE entry END
	WHERE since = replaced;
$$;

REVOKE ALL ON FUNCTION quorum._store_writer(bigint, bigint, bigint, bigint) FROM PUBLIC;

CREATE FUNCTION quorum._raise_xid_ceiling(appointment bigint, ceiling bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_raise_xid_ceiling' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._appoint_writer(replaced bigint, node bigint, nonce bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_appoint_writer' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.set_writers(writers text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_writers' LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.set_writers(text) IS
	'one: only an appointed member takes writes, at first this one. all: every data member does. A rollback does not undo it';

CREATE FUNCTION quorum.move_writer(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_move_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.move_writer(text) IS
	'makes that member the writer, and returns when it takes writes. The former one closes its other connections';

REVOKE ALL ON FUNCTION quorum.set_writers(text), quorum.move_writer(text) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.set_writers(text), quorum.move_writer(text) TO quorum_admin;

CREATE FUNCTION quorum.is_writer() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_writer' LANGUAGE C VOLATILE PARALLEL RESTRICTED;

COMMENT ON FUNCTION quorum.is_writer() IS 'whether this member takes writes now; with one writer, never true on two members at once';

CREATE FUNCTION quorum.require_writer() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_require_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.require_writer() IS 'raises 25006 if the cluster has one writer, and that is not this member';

CREATE FUNCTION quorum._writers() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED RETURN nullif(current_setting('quorum._status_writers', true), '');

CREATE FUNCTION quorum._writer_name() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED RETURN nullif(current_setting('quorum._status_writer', true), '');

CREATE FUNCTION quorum._private_lock(rel regclass, exclusive boolean, wait boolean DEFAULT true) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_private_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE OR REPLACE FUNCTION quorum._replicate_own_table(rel regclass, number bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('CREATE TRIGGER "!pg_quorum_capture" AFTER INSERT OR UPDATE OR DELETE ON %s
		FOR EACH ROW EXECUTE FUNCTION quorum.capture(%L)', rel, 4000000000 + number);
	EXECUTE format('CREATE TRIGGER "!pg_quorum_truncate" AFTER TRUNCATE ON %s
		FOR EACH STATEMENT EXECUTE FUNCTION quorum.capture_truncate()', rel);
	EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER "!pg_quorum_capture", ENABLE ALWAYS TRIGGER "!pg_quorum_truncate"', rel);
END
$$;

CREATE FUNCTION quorum._hide_rows() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_hide_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._show_rows(table_id integer, emptied boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_show_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE OR REPLACE FUNCTION quorum._table_statement(rel oid) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT concat('CREATE ', CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' END, 'TABLE ', c.oid::regclass, ' (',
		(SELECT string_agg(concat_ws(' ', quote_ident(attname),
				CASE deptype WHEN 'a' THEN 'serial' || attlen ELSE format_type(atttypid, atttypmod) END,
				CASE attcompression WHEN 'p' THEN 'COMPRESSION pglz' WHEN 'l' THEN 'COMPRESSION lz4' END,
				CASE WHEN attcollation <> typcollation THEN 'COLLATE ' || attcollation::regcollation END,
				CASE WHEN attgenerated <> '' THEN format('GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, adrelid),
						CASE attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END)
					WHEN attidentity <> '' THEN
						format('GENERATED %s AS IDENTITY (SEQUENCE NAME %s START %s INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s %s CYCLE)',
							CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, seqrelid::regclass,
							seqstart, seqincrement, seqmin, seqmax, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END)
					WHEN seqrelid IS NULL THEN 'DEFAULT ' || pg_get_expr(adbin, adrelid) END,
				coalesce((SELECT format('CONSTRAINT %I NOT NULL%s', conname, CASE WHEN connoinherit THEN ' NO INHERIT' END)
					FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND conkey[1] = attnum),
					CASE WHEN attnotnull THEN 'NOT NULL' END)), ', ' ORDER BY attnum)
			FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
			LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			LEFT JOIN (pg_depend JOIN pg_sequence ON seqrelid = objid)
				ON (classid, refclassid, refobjid, refobjsubid) = (c.tableoid, c.tableoid, c.oid, attnum)
			WHERE a.attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attislocal), ')',
		(SELECT ' INHERITS (' || string_agg(inhparent::regclass::text, ', ' ORDER BY inhseqno) || ')' FROM pg_inherits WHERE inhrelid = c.oid),
		' PARTITION BY ' || pg_get_partkeydef(c.oid), ' USING ' || quote_ident(amname),
		(SELECT ' WITH (' || string_agg(format('%s%I = %L', prefix, option_name, option_value), ', ') || ')'
			FROM (SELECT '', c.reloptions UNION ALL SELECT 'toast.', reloptions FROM pg_class WHERE oid = c.reltoastrelid) o (prefix, options),
				pg_options_to_table(options)),
		(SELECT string_agg(format('; ALTER TABLE %s ALTER %I SET STORAGE %s', c.oid::regclass, attname,
				CASE attstorage WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END), '' ORDER BY attnum)
			FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = c.oid AND attnum > 0 AND attstorage <> typstorage),
		-- LIKE may give an identity a sequence of another type than its column's.
		(SELECT string_agg(format('; ALTER SEQUENCE %s AS %s MINVALUE %s MAXVALUE %s', seqrelid::regclass, seqtypid::regtype, seqmin, seqmax), '')
			FROM pg_depend JOIN pg_sequence ON seqrelid = objid WHERE (classid, refclassid, refobjid, deptype) = (c.tableoid, c.tableoid, c.oid, 'i')),
		(SELECT string_agg(format('; ALTER TABLE %s ADD CONSTRAINT %I %s', c.oid::regclass, conname, pg_get_constraintdef(o.oid)), '' ORDER BY o.oid)
			FROM pg_constraint o WHERE conrelid = c.oid AND contype IN ('c', 'f', 'p', 'u', 'x') AND conislocal),
		(SELECT string_agg('; ' || pg_get_indexdef(indexrelid), '' ORDER BY indexrelid)
			FROM pg_index i WHERE indrelid = c.oid AND NOT EXISTS (SELECT FROM pg_constraint o WHERE o.conindid = i.indexrelid AND o.conrelid = c.oid AND contype <> 'f')),
		(SELECT string_agg('; ' || pg_get_statisticsobjdef(oid), '' ORDER BY oid) FROM pg_statistic_ext WHERE stxrelid = c.oid),
		(SELECT string_agg(format('; COMMENT ON %s %s IS %L', kind, (pg_identify_object(classoid, objoid, objsubid)).identity, description), '')
			FROM (SELECT 'COLUMN', c.tableoid, c.oid
				UNION ALL SELECT 'INDEX', c.tableoid, indexrelid FROM pg_index WHERE indrelid = c.oid
				UNION ALL SELECT 'CONSTRAINT', tableoid, oid FROM pg_constraint WHERE conrelid = c.oid
				UNION ALL SELECT 'STATISTICS', tableoid, oid FROM pg_statistic_ext WHERE stxrelid = c.oid) part (kind, classoid, objoid)
			JOIN pg_description USING (classoid, objoid) WHERE kind <> 'COLUMN' OR objsubid > 0))
	FROM pg_class c LEFT JOIN pg_am m ON m.oid = c.relam WHERE c.oid = rel
$$;

CREATE TABLE quorum._last_term (cluster_id uuid NOT NULL, term bigint NOT NULL, first_index bigint NOT NULL);

REVOKE ALL ON quorum._last_term FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._last_term');

CREATE FUNCTION quorum._packed_value(value "any") RETURNS bytea
AS 'MODULE_PATHNAME', 'quorum_packed_value' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._packed_value("any") FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum._packed_value("any") TO quorum_admin;

CREATE OR REPLACE FUNCTION quorum._add_origins(origin text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' AS $$
	SELECT quorum._set_origins(array_agg(classid), array_agg(objid), array_agg(origin))
	FROM (SELECT classid, objid FROM quorum._catalog_objects(NULL) WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	WHERE (classid, objid) NOT IN (SELECT classid, objid FROM quorum._object_origin)
$$;

CREATE FUNCTION quorum._without_odd_names(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT CASE WHEN strpos(printed, '"') = 0 THEN printed ELSE (
		SELECT string_agg(CASE WHEN token[1] ~ $re$^".*['"].$re$ THEN '"' || md5(token[1]) || '"' ELSE token[1] END, '' ORDER BY n)
		FROM regexp_matches(printed, $re$'[^']*'|(?:"[^"]*")+|[^'"]+$re$, 'g') WITH ORDINALITY t(token, n)) END;
END;

CREATE FUNCTION quorum._since_1_2(version text, fact text) RETURNS text
LANGUAGE sql STABLE STRICT
BEGIN ATOMIC
	SELECT fact WHERE quorum._version_number(version) >= '{1,2}';
END;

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

CREATE VIEW quorum._unenforced_index AS
SELECT indexrelid, format('%I.%I', nspname, i.relname) COLLATE "default" AS index_name
FROM quorum._invalid_index i JOIN pg_namespace n ON n.oid = i.relnamespace JOIN pg_class t ON t.oid = indrelid
WHERE may_be_given_up AND valid_twins = '{}'
	AND (t.relkind = 'm' OR coalesce(pg_partition_root(indrelid), indrelid) IN (SELECT relid FROM quorum.replicated_table));

GRANT SELECT ON quorum._unenforced_index TO PUBLIC;

CREATE FUNCTION quorum._schema_listing_as_of(version text) RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('major', current_setting('server_version_num')::integer / 10000, 'version', version,
		'has_jobs', EXISTS (SELECT FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'),
		'unenforced', ARRAY(SELECT index_name FROM quorum._unenforced_index),
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM quorum._schema_objects(version) o
$$;

CREATE OR REPLACE FUNCTION quorum._schema_listing() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._schema_listing_as_of((TABLE quorum._version))
$$;

CREATE TABLE quorum._unverified (table_id integer PRIMARY KEY);

REVOKE ALL ON quorum._unverified FROM PUBLIC;

GRANT SELECT ON quorum._unverified TO PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._unverified', '1.2');

CREATE OR REPLACE VIEW quorum.differences AS
SELECT r.relid::regclass AS rel, d.node_name, d.node_id, d.log_index,
	CASE WHEN quorum._may_read(r.relid) THEN d.key_ranges END AS key_ranges, d.skipped
FROM quorum.difference d JOIN (
	SELECT table_id, relid FROM quorum.replicated_table
	UNION ALL SELECT 0, 'pg_catalog.pg_largeobject'::regclass::oid
	UNION ALL SELECT 2147483647, 'pg_catalog.pg_matviews'::regclass::oid) r USING (table_id)
WHERE r.relid IS NOT NULL AND d.node_id IN (SELECT node_id FROM quorum._members() UNION ALL SELECT node_id FROM quorum._status());

COMMENT ON COLUMN quorum.differences.rel IS 'the table; pg_largeobject for all large objects, pg_matviews for all materialized views';

DO $$
BEGIN
	COMMENT ON COLUMN quorum.members.kind IS 'data, witness or read_only';
	COMMENT ON COLUMN quorum.members.priority IS 'the voter of highest priority that keeps up is made the leader';
	COMMENT ON COLUMN quorum.members.zone IS 'the place that it would fail with, as given to alter_member()';
END
$$;

CREATE OR REPLACE VIEW quorum.status AS
SELECT s.cluster_id, s.node_name, s.node_id, s.role, s.leader, s.term, s.commit_index, s.applied_index,
	s.last_index, s.has_quorum,
	coalesce(s.detail, (SELECT 'rows differ from the other members'': ' ||
		string_agg(d.rel::text, ', ' ORDER BY d.rel::text) || '; see quorum.differences and quorum.resync_table'
		FROM quorum.differences d WHERE d.node_id = s.node_id)) AS detail,
	quorum._writers() AS writers, quorum._writer_name() AS writer
FROM quorum._status() s;

COMMENT ON COLUMN quorum.status.writers IS 'one or all: how many members take writes';

COMMENT ON COLUMN quorum.status.writer IS 'name of the one writer; NULL if all write, or if none is known to';

COMMENT ON FUNCTION quorum.verify(regclass) IS
	'compares a replicated table or materialized view, by default all of them and the schema, on all members at one log index, and marks what differs';

CREATE FUNCTION quorum._verify_copies() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	listed record;
	incomparable integer[];
BEGIN
	FOR listed IN
		SELECT table_id, CASE table_id WHEN 0 THEN 'pg_largeobject'::regclass::oid ELSE relid END AS relid, asynchronous
		FROM quorum._unverified LEFT JOIN quorum.replicated_table USING (table_id)
	LOOP
		IF listed.table_id = 2147483647 THEN		-- only a difference among materialized views makes an entry
			CONTINUE WHEN NOT (SELECT has_quorum FROM quorum.status) OR EXISTS (SELECT FROM quorum.members WHERE kind <> 'witness' AND NOT reachable);
			PERFORM quorum.verify(oid) FROM pg_class WHERE relkind = 'm';
		END IF;
		IF listed.relid IS NULL OR listed.asynchronous OR (SELECT count(*) FROM quorum.members WHERE kind <> 'witness') = 1 THEN
			incomparable := incomparable || listed.table_id;
		ELSIF (SELECT has_quorum FROM quorum.status) THEN
			PERFORM quorum.verify(listed.relid);
		END IF;
	END LOOP;
	DELETE FROM quorum._unverified WHERE table_id = ANY (incomparable);
END
$$;

CREATE FUNCTION quorum._align_roles(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r record;
	statement text;
BEGIN
	FOR r IN
		SELECT a.oid AS id, a.rolcanlogin AS could_login, s.*, ARRAY(SELECT json_array_elements_text(j->'member_of')) AS member_of
		FROM pg_authid a LEFT JOIN (json_array_elements(source) j CROSS JOIN json_populate_record(NULL::pg_authid, j) s) USING (rolname)
		WHERE (a.oid >= 16384 OR a.rolsuper AND s.rolsuper) AND rolname <> 'quorum_member'
			AND a.oid NOT IN (SELECT objid FROM quorum._object_origin WHERE origin = 'witness')
	LOOP
		IF r.rolname IS NOT NULL THEN
			UPDATE pg_authid SET (rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolpassword, rolvaliduntil) =
				(r.rolsuper, r.rolinherit, r.rolcreaterole, r.rolcreatedb, r.rolcanlogin, r.rolreplication, r.rolbypassrls, r.rolconnlimit, r.rolpassword, r.rolvaliduntil)
			WHERE oid = r.id;
			FOR statement IN
				SELECT format('REVOKE %s FROM %s CASCADE', roleid::regrole, member::regrole) FROM pg_auth_members
				WHERE member = r.id AND pg_get_userbyid(roleid) <> ALL (r.member_of)
			LOOP
				EXECUTE statement;
			END LOOP;
		ELSIF r.could_login AND (pg_has_role(r.id, 'quorum_admin', 'MEMBER')
			OR EXISTS (SELECT FROM pg_authid WHERE pg_has_role(r.id, oid, 'MEMBER')
				AND (rolsuper OR rolcreaterole OR rolreplication OR rolname ~ '^pg_(read|write|execute)_(server_|all_data)')))
		THEN
			UPDATE pg_authid SET rolcanlogin = false WHERE oid = r.id;
			RAISE WARNING 'role % cannot log in to this witness, since the cluster may have dropped it', r.id::regrole;
		END IF;
	END LOOP;
END
$$;

REVOKE ALL ON FUNCTION quorum._align_roles(json) FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum._note_differences(node_ids bigint[], findings quorum._schema_difference[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	f record;
BEGIN
	LOCK quorum._schema_difference IN SHARE UPDATE EXCLUSIVE MODE;
	FOR f IN
		SELECT * FROM unnest(findings) WHERE node_id = (SELECT node_id FROM quorum._status())
		EXCEPT TABLE quorum._schema_difference ORDER BY 2 LIMIT 100
	LOOP
		RAISE LOG 'pg_quorum: the schema of this member is not the cluster''s: % %', f.object, f.problem;
	END LOOP;
	DELETE FROM quorum._schema_difference WHERE node_id = ANY (node_ids) OR node_id NOT IN (SELECT node_id FROM quorum._members());
	INSERT INTO quorum._schema_difference SELECT * FROM unnest(findings);
END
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

CREATE TABLE quorum._unlogged_copy (relid oid NOT NULL, xid xid NOT NULL);

REVOKE ALL ON quorum._unlogged_copy FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._unlogged_copy');

CREATE FUNCTION quorum._note_unlogged_copy(schema_name text, table_name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_note_unlogged_copy' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._refuse_own_rows(schema_name text, table_name text, digest text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_refuse_own_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE VIEW quorum._own_relation AS
SELECT objid AS relid FROM quorum._object_origin WHERE classid = 'pg_catalog.pg_class'::regclass AND origin = 'local';

REVOKE ALL ON quorum._own_relation FROM PUBLIC;

CREATE FUNCTION quorum._fill_view(schema_name text, view_name text, column_types text, populated boolean,
	staging_id text, chunks integer, concurrent boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_fill_view' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

DO $$
BEGIN
	IF NOT EXISTS (TABLE quorum._version) THEN
		INSERT INTO quorum._own_large_object SELECT oid FROM pg_catalog.pg_largeobject_metadata ON CONFLICT DO NOTHING;
	END IF;
END
$$;

CREATE TABLE quorum._shared_large_object (object oid PRIMARY KEY);

REVOKE ALL ON quorum._shared_large_object FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._shared_large_object');

CREATE FUNCTION quorum._share_large_objects() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	INSERT INTO quorum._shared_large_object SELECT object FROM quorum._own_large_object JOIN pg_largeobject_metadata ON oid = object
	WHERE EXISTS (SELECT FROM quorum.replicated_database, quorum._version v WHERE v.version = '1.1') ON CONFLICT DO NOTHING;
	IF FOUND THEN
		RAISE WARNING USING MESSAGE = 'this member has large objects that other members may lack',
			DETAIL = 'It had their OIDs before its large objects were replicated, and does not pass them on in a join or catch-up.',
			HINT = 'Call quorum.resync_large_objects() on the member that has the right ones.';
	END IF;
END
$$;

REVOKE ALL ON FUNCTION quorum._share_large_objects() FROM PUBLIC;

DO $$
BEGIN
	IF EXISTS (TABLE quorum._version) THEN
		PERFORM quorum._share_large_objects();
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._compare_large_objects(OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH member AS MATERIALIZED (
		SELECT ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL) AS names
		FROM quorum.replicated_database, quorum._version
	), holder AS MATERIALIZED (
		SELECT names FROM member WHERE 0 IN (SELECT table_id FROM quorum.difference UNION ALL TABLE quorum._unverified) OR EXISTS (
			SELECT FROM quorum._ask_members(names, 'SELECT 1 FROM pg_largeobject_metadata LIMIT 1', false) WHERE answer IS NOT NULL)
	)
	SELECT 'large objects', node_name, NULL::boolean, log_index, split_part(answer, ' ', 1)::bigint, split_part(answer, ' ', 2), NULL::text[],
		coalesce(failure, split_part(answer, ' ', 3))
	FROM holder, quorum._ask_members(names, $q$SELECT concat_ws(' ', quorum._large_object_digest(),
		(SELECT 'unverified' FROM quorum._unverified WHERE table_id = 0))$q$, true) ORDER BY 2
$$;

CREATE FUNCTION quorum._refuse_own_large_objects(exempt_node bigint, digest text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	LOCK pg_largeobject_metadata IN SHARE MODE;
	IF exempt_node <> (SELECT node_id FROM quorum._status()) AND EXISTS (TABLE pg_largeobject_metadata) AND quorum._large_object_digest() <> digest THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this member has other large objects than those that quorum.add_database() has sent',
			DETAIL = 'Large objects of two servers are never merged.',
			HINT = 'Export what you need of them, and remove them there with lo_unlink().';
	END IF;
	DELETE FROM quorum._own_large_object;
END
$$;

REVOKE ALL ON FUNCTION quorum._refuse_own_large_objects(bigint, text) FROM PUBLIC;

CREATE FUNCTION quorum.pg_sequence_last_value(regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_sequence_last_value' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.pg_sequence_last_value(regclass) IS
	'replaces pg_sequence_last_value(): on the one writer, the last value that was drawn rather than claimed';

CREATE FUNCTION quorum.pg_sequence_last_value(regclass, bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_sequence_last_value_column' LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;

COMMENT ON FUNCTION quorum.pg_sequence_last_value(regclass, bigint) IS
	'replaces column last_value of a sequence, which is its second argument, in the same way';

CREATE VIEW quorum._type_oids (schema, name, oids) AS
	SELECT nspname, t.typname, concat_ws(',', t.oid, t.typarray, coalesce(m.oid, 0), coalesce(m.typarray, 0))
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
	LEFT JOIN pg_range ON rngtypid = t.oid LEFT JOIN pg_type m ON m.oid = rngmultitypid
	WHERE t.oid >= 16384 AND (t.typtype IN ('b', 'd', 'e', 'r') AND t.typarray <> 0 OR NOT t.typisdefined)
		AND nspname !~ '^(quorum$|pg_temp_)' AND quorum._writers() = 'one';

CREATE FUNCTION quorum._check_type_oids() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (TABLE quorum._type_oids) THEN
		RETURN;
	END IF;
	RETURN QUERY SELECT 'warning', format('type %I.%I', schema, name),
		format('has another OID on %s: a client that remembers it misreads values after a change of writer',
			string_agg(node_name, ', ' ORDER BY node_name)),
		'-- create it again, or replace those members by clones of this one'
	FROM quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable),
			'SELECT json_agg(t) FROM quorum._type_oids t', false),
		json_populate_recordset(NULL::quorum._type_oids, answer::json) there JOIN quorum._type_oids here USING (schema, name)
	WHERE there.oids <> here.oids GROUP BY schema, name;
END
$$;

REVOKE ALL ON FUNCTION quorum._check_type_oids() FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum._check_type_oids() TO quorum_admin;

CREATE FUNCTION quorum._view_digest(name text) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp SET lock_timeout = '100ms' AS $$
DECLARE
	rel oid := to_regclass(name);
	digest text;
BEGIN
	digest := quorum.table_digest(rel);
	RETURN (SELECT CASE WHEN relispopulated THEN digest ELSE 'not populated' END
		FROM pg_class WHERE oid = rel AND relfilenode = pg_relation_filenode(oid));
EXCEPTION WHEN lock_not_available OR wrong_object_type THEN
	RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION quorum._view_digest(text) FROM PUBLIC;

CREATE FUNCTION quorum._compare_views(only_view oid, mark_id integer,
	OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH views AS MATERIALIZED (
		SELECT array_agg(oid::regclass::text) AS names FROM pg_class
		WHERE relkind = 'm' AND only_view IN (0, oid) AND oid NOT IN (TABLE quorum._own_relation) HAVING count(*) > 0
	), asked AS MATERIALIZED (
		SELECT names, node_name, log_index, answer::jsonb, failure,
			NOT (answer::jsonb -> 'unverified')::boolean AND node_id NOT IN (SELECT node_id FROM quorum.difference WHERE table_id = mark_id) AS has_vote
		FROM views, quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL),
			format('SELECT json_build_object(''digests'', json_object_agg(name, quorum._view_digest(name)), ''unverified'', %s IN (TABLE quorum._unverified))
				FROM unnest(%L::text[]) name', mark_id, names), true)
	), vote AS (
		SELECT name, node_name, log_index, failure, digest,
			CASE WHEN digest IS NULL THEN NULL
				WHEN count(digest) FILTER (WHERE has_vote) OVER of_view > 0
					THEN 2 * count(*) FILTER (WHERE has_vote) OVER alike > count(digest) FILTER (WHERE has_vote) OVER of_view
				WHEN count(digest) OVER of_view = (SELECT count(*) FROM quorum.members WHERE kind <> 'witness')
					THEN count(*) OVER alike = count(digest) OVER of_view END AS same
		FROM asked, unnest(names) name, jsonb_extract_path_text(answer, 'digests', name) digest
		WINDOW of_view AS (PARTITION BY name), alike AS (PARTITION BY name, digest)
	), member AS (
		SELECT node_id, node_name, bool_or(NOT same) AS differs FROM quorum._members() LEFT JOIN vote USING (node_name) GROUP BY 1, 2
		HAVING bool_or(NOT same) OR (only_view = 0 AND node_id IN (SELECT node_id FROM quorum.difference WHERE table_id = mark_id)
			AND (bool_and(same IS TRUE) OR NOT EXISTS (TABLE views) OR (SELECT count(*) FROM quorum.members WHERE kind <> 'witness') = 1))
	)
	SELECT name, node_name, same, log_index, substring(digest, '^[0-9]+')::bigint, digest, NULL::text[],
		CASE WHEN NOT same THEN 'REFRESH MATERIALIZED VIEW repairs it'
			WHEN same IS NULL THEN coalesce(failure, CASE WHEN digest IS NULL THEN 'it is missing, or was being refreshed'
			ELSE 'only members that are known or suspected to differ have answered' END) END
	FROM vote
	UNION ALL
	SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL,
		format('%s, ARRAY[%s], %L, %L, %L, %L, %L', coalesce((SELECT max(log_index) FROM asked), (SELECT applied_index FROM quorum._status())),
			mark_id, array_agg(node_id), ARRAY(SELECT mark_id FROM member WHERE differs), ARRAY(SELECT node_id FROM member WHERE differs),
			ARRAY(SELECT node_name FROM member WHERE differs), ARRAY(SELECT '{true}' FROM member WHERE differs))
	FROM member HAVING count(*) > 0
	ORDER BY 1, 2
$$;

REVOKE ALL ON FUNCTION quorum._compare_views(oid, integer) FROM PUBLIC;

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

CREATE FUNCTION quorum._acts_as(member name, role oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_acts_as' LANGUAGE C STABLE STRICT PARALLEL SAFE;

CREATE FUNCTION quorum.inherited_fence_row() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_inherited_fence_row' LANGUAGE C;

COMMENT ON FUNCTION quorum.inherited_fence_row() IS 'trigger of the children that inherit from a fenced table';

CREATE FUNCTION quorum._fence_children(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_fence_children' LANGUAGE C VOLATILE STRICT;

REVOKE ALL ON FUNCTION quorum._fence_children(regclass) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum._fence_children(regclass) TO quorum_admin;

CREATE FUNCTION quorum._fixed_resource(resource "any") RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fixed_resource' LANGUAGE C STABLE STRICT;

GRANT EXECUTE ON FUNCTION quorum._fixed_resource("any") TO quorum_admin;

CREATE FUNCTION quorum._execute_on_latest(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_execute_on_latest' LANGUAGE C VOLATILE STRICT SET row_security = off;

REVOKE ALL ON FUNCTION quorum._execute_on_latest(text) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum._execute_on_latest(text) TO quorum_admin;

CREATE OR REPLACE FUNCTION quorum._fence_memory(rel regclass) RETURNS regclass
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT r.relid::regclass FROM pg_trigger t
	JOIN quorum.replicated_table r
		ON r.table_id = split_part(encode(t.tgargs, 'escape'), '\000', 1)::integer
	WHERE t.tgrelid = rel AND t.tgname = 'quorum_fence'
		AND ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = r.relid AND attnum IN (1, 2) ORDER BY attnum) = '{resource,token}'
$$;

CREATE OR REPLACE FUNCTION quorum.fence_table(rel regclass, key_expression text, token_column name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	rel_schema name;
	rel_name name;
	rel_owner name;
	memory_name text;
	memory_id integer;
	column_type regtype;
BEGIN
	IF rel IS NULL OR key_expression IS NULL OR token_column IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments of quorum.fence_table must not be null';
	END IF;
	SELECT n.nspname, c.relname, pg_get_userbyid(c.relowner) INTO rel_schema, rel_name, rel_owner
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = rel;
	IF NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relid = rel) THEN
		RAISE feature_not_supported USING
			MESSAGE = format('table "%s" is not a replicated table', rel_name),
			HINT = 'Use quorum.add_table first: a fence has to hold on all servers.';
	END IF;
	IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = rel AND tgname = 'quorum_fence') THEN
		RAISE duplicate_object USING MESSAGE = format('table "%s" has a fence already', rel_name),
			HINT = 'Use quorum.unfence_table first.';
	END IF;
	SELECT atttypid INTO column_type FROM pg_attribute
	WHERE attrelid = rel AND attname = token_column AND attnum > 0 AND NOT attisdropped;
	IF column_type IS NULL THEN
		RAISE undefined_column USING
			MESSAGE = format('column "%s" of table "%s" does not exist', token_column, rel_name);
	END IF;
	IF column_type NOT IN ('bigint'::regtype, 'integer'::regtype) THEN
		RAISE datatype_mismatch USING
			MESSAGE = format('column "%s" of table "%s" is not of type bigint', token_column, rel_name),
			DETAIL = 'Fencing tokens are bigint.';
	END IF;
	-- an expression over a row of the table, and nothing else
	BEGIN
		EXECUTE format('SELECT pg_typeof((%s)::text) FROM (SELECT (NULL::%s).*) AS %I',
			key_expression, rel, rel_name);
	EXCEPTION WHEN syntax_error OR undefined_column OR undefined_function OR cannot_coerce OR grouping_error THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('"%s" is not an expression over columns of table "%s"', key_expression, rel_name),
			DETAIL = SQLERRM;
	END;

	-- no row may come between what is looked at and the trigger
	EXECUTE format('LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE', rel);
	memory_name := left(rel_name, 57) || '_fence';
	PERFORM quorum.execute_ddl(format(
		'CREATE TABLE %I.%I (resource text COLLATE pg_catalog."C" PRIMARY KEY, token bigint NOT NULL)',
		rel_schema, memory_name));
	PERFORM quorum.add_table(format('%I.%I', rel_schema, memory_name)::regclass);
	PERFORM quorum._execute_on_latest(format(
		'INSERT INTO %I.%I SELECT resource, max(t) FROM (SELECT (%s), %I FROM %s AS %I OFFSET 0) AS fence(r, t), '
		'LATERAL (VALUES (r::text COLLATE "C"), (quorum._fixed_resource(r))) AS texts(resource) WHERE resource IS NOT NULL AND t IS NOT NULL GROUP BY 1',
		rel_schema, memory_name, key_expression, token_column, rel, rel_name));
	IF rel_owner <> current_user THEN
		PERFORM quorum.execute_ddl(format('ALTER TABLE %I.%I OWNER TO %I', rel_schema, memory_name, rel_owner));
	END IF;
	SELECT table_id INTO STRICT memory_id FROM quorum.replicated_table
	WHERE relid = format('%I.%I', rel_schema, memory_name)::regclass;
	PERFORM quorum.execute_ddl(format(
		'CREATE TRIGGER quorum_fence AFTER INSERT OR UPDATE ON %I.%I FOR EACH ROW EXECUTE FUNCTION quorum.fence_row(%L, %L, %L)',
		rel_schema, rel_name, memory_id, token_column, key_expression));
	PERFORM quorum._fence_children(rel);
END
$fence$;

CREATE OR REPLACE FUNCTION quorum.unfence_table(rel regclass) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	memory regclass := quorum._fence_memory(rel);
BEGIN
	IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = rel AND tgname = 'quorum_fence') THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('table "%s" has no fence', rel);
	END IF;
	PERFORM quorum.execute_ddl(format('DROP TRIGGER quorum_fence ON %s', rel));
	PERFORM quorum._fence_children(rel);
	IF memory IS NOT NULL THEN
		PERFORM quorum.execute_ddl(format('DROP TABLE %s', memory));
	END IF;
END
$fence$;

CREATE FUNCTION quorum._published_value(name text, token bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_published_value' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._published_value(text, bigint) FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum.election_leader(name text,
	OUT token bigint, OUT value text, OUT node_name text, OUT pid integer, OUT elected_at timestamptz)
LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._refuse_on_witness();	-- it has the lock, but not the value
	SELECT l.token, coalesce(quorum._published_value(l.key, l.token), v.value), l.node_name, l.pid, l.acquired_at
	FROM quorum.locks l
	LEFT JOIN quorum.election_value v ON v.name = l.key AND v.token = l.token
	WHERE l.key_type = 'election' AND l.key = election_leader.name AND l.granted
$$;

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

DROP POLICY steer ON quorum.saga;
CREATE POLICY steer ON quorum.saga
	USING (owner IN (SELECT rolname FROM pg_roles WHERE quorum._acts_as(current_user, oid))
		OR quorum._acts_as(current_user, (SELECT oid FROM pg_roles WHERE rolname = 'quorum_admin')));

DROP POLICY own ON quorum.saga_step;
CREATE POLICY own ON quorum.saga_step AS RESTRICTIVE FOR INSERT
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga AND s.owner = current_user FOR SHARE));

CREATE OR REPLACE FUNCTION quorum._step_function(step regproc) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM pg_proc WHERE oid = step AND prokind = 'f'
			AND proargtypes::text = 'jsonb'::regtype::oid::text AND prorettype = 'jsonb'::regtype AND NOT proretset) THEN
		RAISE undefined_function USING MESSAGE = format('function %s cannot be a step of a saga', step),
			HINT = format('Define it as %s(ctx jsonb) RETURNS jsonb.', step);
	END IF;
	RETURN (SELECT format('%s.%I', regexp_replace(pronamespace::regnamespace::text, '^pg_temp_[0-9]+$', 'pg_temp'), proname)
		FROM pg_proc WHERE oid = step);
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

CREATE FUNCTION quorum._saga_begin_outside(s quorum.saga) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.saga_step x SET state = 'begun'
	WHERE x.saga = s.name AND x.step = (SELECT step FROM quorum._saga_current_step(s)) AND x.action IS NULL AND x.state = 'new'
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

CREATE OR REPLACE FUNCTION quorum.cancel_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	IF s.state = 'done' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = format('saga "%s" is done', name),
			HINT = 'What it did can be undone by another saga.';
	END IF;
	PERFORM quorum._saga_begin_outside(s);
	UPDATE quorum.saga x SET state = 'compensating', attempts = 0, next_try = clock_timestamp(), error = 'canceled'
	WHERE x.name = s.name AND x.state = 'running';
END
$$;

CREATE OR REPLACE FUNCTION quorum.prepare_gid() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_prepare_gid' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum._member_xact_status(node_id bigint, xid bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._gid_status(gid text, decide boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN id ~ '^[0-9]+:[0-9]+$'
		THEN coalesce(quorum._member_xact_status(split_part(id, ':', 1)::bigint, split_part(id, ':', 2)::bigint), 'unknown')
		ELSE quorum.xact_status(id, decide) END
	FROM quorum._gid_xact_id(gid) id
$$;

CREATE OR REPLACE FUNCTION quorum._resolved_servers() RETURNS SETOF name
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.srvname FROM pg_user_mappings m JOIN pg_foreign_server s ON s.oid = m.srvid
	WHERE m.usename = 'quorum_admin' AND quorum._acts_as(pg_get_userbyid(s.srvowner), m.umuser) ORDER BY 1
$$;

CREATE OR REPLACE FUNCTION quorum._prepared_xacts(only_server name DEFAULT NULL, OUT server name, OUT gid text, OUT owner name,
	OUT database name, OUT prepared timestamptz, OUT status text, OUT detail text) RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	answer json;
	prefix text := quorum._gid_prefix();
BEGIN
	FOR server, answer, detail IN
		SELECT * FROM quorum._query_servers(ARRAY(SELECT s FROM quorum._resolved_servers() s WHERE s = coalesce(only_server, s)),
			-- all qualified: the search_path there is the choice of that database's owner
			$q$SELECT pg_catalog.json_agg(p) FROM pg_catalog.pg_prepared_xacts p
			WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database() AND pg_catalog.starts_with(gid, 'quorum/')$q$) LOOP
		IF detail IS NOT NULL THEN
			gid := NULL; owner := NULL; database := NULL; prepared := NULL; status := NULL;
			RETURN NEXT;
		END IF;
		FOR gid, owner, database, prepared IN
			SELECT x.gid, x.owner, x.database, x.prepared
			FROM json_to_recordset(answer) AS x(gid text, owner name, database name, prepared timestamptz) ORDER BY x.prepared LOOP
			status := NULL; detail := NULL;
			IF NOT starts_with(gid, prefix) THEN
				detail := 'belongs to another cluster';
			ELSE
				BEGIN
					status := quorum._gid_status(gid, decide => false);
				EXCEPTION WHEN OTHERS THEN
					detail := SQLERRM;
				END;
			END IF;
			RETURN NEXT;
		END LOOP;
	END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION quorum.resolve_prepared_xacts(server name DEFAULT NULL, min_age interval DEFAULT '0') RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	x record;
	command text;
	done integer := 0;
	silent name[] := '{}';
BEGIN
	IF server IS NOT NULL AND server NOT IN (SELECT quorum._resolved_servers()) THEN
		RAISE undefined_object USING MESSAGE = format('server "%s" of a member of quorum_admin, with a user mapping for quorum_admin, does not exist', server),
			HINT = format('CREATE USER MAPPING FOR quorum_admin SERVER %I OPTIONS (...);', server);
	END IF;
	FOR x IN SELECT * FROM quorum._prepared_xacts(server) p
		WHERE p.status IS NOT NULL AND p.prepared <= clock_timestamp() - min_age LOOP
		CONTINUE WHEN x.server = ANY (silent);
		command := CASE quorum._gid_status(x.gid, decide => true)
			WHEN 'committed' THEN 'COMMIT' WHEN 'aborted' THEN 'ROLLBACK' END;
		CONTINUE WHEN command IS NULL;
		BEGIN
			PERFORM quorum._query_server(x.server, format('%s PREPARED %L', command, x.gid));
			done := done + 1;
		EXCEPTION
			WHEN undefined_object THEN NULL;		-- finished by its session, or another resolver
			WHEN connection_exception THEN
				RAISE WARNING '%', SQLERRM;
				silent := silent || x.server;
			WHEN OTHERS THEN RAISE WARNING '%', SQLERRM;
		END;
	END LOOP;
	RETURN done;
END
$$;

CREATE FUNCTION quorum._register_role(tag name) RETURNS name
AS 'MODULE_PATHNAME', 'quorum_register_role' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._register_tag_is_passing(tag name) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_register_tag_is_passing' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._register_tag_is_passing(name) FROM PUBLIC;

CREATE FUNCTION quorum._register_recall(ops jsonb, op text, caller name DEFAULT NULL, current_version bigint DEFAULT NULL,
	OUT n bigint, OUT version bigint, OUT value_hash bigint, OUT last_n bigint, OUT forgotten_n bigint, OUT forgotten_version bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	wanted text := quorum._register_op_id(op);
	kind boolean := quorum._register_op_is_named(op);
	is_known boolean;
BEGIN
	SELECT coalesce(max(o.n), 0), bool_or(left(id, 20) = wanted),
		coalesce(max(o.n) FILTER (WHERE id IS NULL AND named = kind), 0),
		coalesce(max(o.version) FILTER (WHERE id IS NULL AND named = kind), 0)
	INTO last_n, is_known, forgotten_n, forgotten_version
	FROM quorum._register_ops(ops) o;
	IF is_known THEN
		SELECT o.n, o.version, o.value_hash INTO n, version, value_hash
		FROM quorum._register_ops(ops) o, substr(id, 21) tag
		WHERE CASE WHEN left(id, 20) = wanted
			THEN o.n > last_n - current_version OR tag IN ('', caller::text) OR quorum._register_role(tag) = quorum._register_role(caller) END
		ORDER BY o.n LIMIT 1;
	END IF;
END
$$;

CREATE FUNCTION quorum._register_remember(ops jsonb, op text, n bigint, version bigint, value_hash bigint, caller name DEFAULT '') RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	kind boolean := quorum._register_op_is_named(op);
	new_id text := quorum._register_op_id(op);
BEGIN
	IF kind AND quorum._version_at_least('1.2') THEN
		new_id := new_id || caller;
	END IF;
	IF jsonb_typeof(ops) = 'object' AND NOT quorum._version_at_least('1.1') THEN
		RETURN (SELECT coalesce(jsonb_object_agg(k, v), '{}')
			FROM (SELECT k, v FROM jsonb_each(ops) e(k, v) ORDER BY v::bigint DESC LIMIT 15) e) || jsonb_build_object(op, $4);
	END IF;
	RETURN (
		WITH o AS (
			SELECT *, id IS NOT NULL
				AND row_number() OVER (PARTITION BY named ORDER BY n DESC) <= CASE WHEN named THEN 256 ELSE 64 END AS stays
			FROM (SELECT * FROM quorum._register_ops(ops)
				UNION ALL SELECT $3, kind, new_id, $4, CASE WHEN kind THEN $5 END) o)
		SELECT jsonb_agg(entry) FROM (
			SELECT jsonb_build_array(n, named, id, version, value_hash) FROM o WHERE stays
			UNION ALL
			SELECT jsonb_build_array(max(n), named, NULL, max(version)) FROM o WHERE NOT stays GROUP BY named) e(entry));
END
$$;

CREATE TABLE quorum._register_census (
	cluster_id uuid NOT NULL,
	node_id bigint NOT NULL,
	taken timestamptz NOT NULL,		-- the floor of all acceptors at the time
	partial text[] NOT NULL			-- registers that had a value on some acceptors, and not on all
);

COMMENT ON TABLE quorum._register_census IS 'internal: the registers that this member may have missed';

REVOKE ALL ON quorum._register_census FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._register_census');

CREATE OR REPLACE FUNCTION quorum._register_config_is(config bigint) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT version = config AND cluster_id = (SELECT s.cluster_id FROM quorum.status s) FROM quorum.register_config FOR SHARE
$$;

CREATE OR REPLACE FUNCTION quorum._register_is_recent(node_id bigint, ballot quorum.hlc) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum._private_lock('quorum.register', exclusive => false);
	RETURN NOT EXISTS (SELECT FROM quorum.register_floor f WHERE f.node_id = $1 AND f.promised > quorum.hlc_physical(ballot));
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_read(name text, config bigint, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT c.version = config AND c.cluster_id = s.cluster_id, s.node_id, coalesce(to_jsonb(r), '{"accepted": null, "value": null, "version": 0}')
	FROM quorum.register_config c, quorum.status s LEFT JOIN quorum.register r ON r.node_id = s.node_id AND r.name = $1
$$;

CREATE OR REPLACE FUNCTION quorum._register_prepare(name text, ballot quorum.hlc, config bigint, caller name,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	r quorum.register;
	excess text;
BEGIN
	SELECT s.node_id INTO $6 FROM quorum.status s;
	PERFORM quorum.hlc_observe(ballot);
	ok := quorum._register_config_is(config) AND quorum._register_is_recent($6, ballot);
	IF ok THEN
		IF NOT EXISTS (SELECT FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1 AND x.version > 0) THEN
			LOCK quorum.register IN SHARE UPDATE EXCLUSIVE MODE;	-- new registers are counted one at a time
			excess := quorum._register_excess($1, caller);
		END IF;
		INSERT INTO quorum.register AS x (node_id, name, promised, owner) VALUES ($6, $1, ballot, caller)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot, owner = CASE x.version WHEN 0 THEN caller ELSE x.owner END
			WHERE x.promised OPERATOR(quorum.<) ballot;
		ok := FOUND;
		SELECT * INTO r FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1;
		state := to_jsonb(r) || jsonb_build_object('excess', excess, 'deleted_before', (
			SELECT max(taken) FROM quorum._register_census JOIN quorum.status USING (cluster_id, node_id) WHERE r.version = 0 AND $1 <> ALL (partial)));
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_raise_floor(before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT true, s.node_id INTO ok, $3 FROM quorum.status s;
	PERFORM quorum._private_lock('quorum.register', exclusive => true);
	INSERT INTO quorum.register_floor AS f VALUES ($3, before)
	ON CONFLICT ON CONSTRAINT register_floor_pkey DO UPDATE SET promised = greatest(f.promised, before);
	SELECT jsonb_build_object('set', coalesce(jsonb_agg(name) FILTER (WHERE version > 0), '[]'),
		'unset', coalesce(jsonb_agg(name) FILTER (WHERE version = 0 AND quorum.hlc_physical(promised) < before), '[]'))
	INTO state FROM quorum.register x WHERE x.node_id = $3;
END
$$;

CREATE FUNCTION quorum._register_note_census(before timestamptz, counted bigint[], partial text[], OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH me AS (SELECT cluster_id, node_id FROM quorum.status JOIN quorum.register_floor USING (node_id) WHERE node_id = ANY (counted) AND promised = before),
	former AS (DELETE FROM quorum._register_census USING me)
	INSERT INTO quorum._register_census SELECT cluster_id, node_id, before, $3 FROM me RETURNING true, node_id, NULL::jsonb
$$;

REVOKE ALL ON FUNCTION quorum._register_note_census(timestamptz, bigint[], text[]) FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum._register_forget(names text[], before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._private_lock('quorum.register', exclusive => false);
	DELETE FROM quorum.register WHERE name = ANY (names) AND version = 0 AND quorum._register_is_obsolete(promised, ops, before);
	SELECT true, node_id, NULL::jsonb FROM quorum.status
$$;

CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[], timeout_ms integer,
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._register_round_ms(began timestamptz, until timestamptz) RETURNS integer
LANGUAGE sql
RETURN 1000 * date_part('epoch', greatest(least(clock_timestamp() - began, until - clock_timestamp()), '0'));

REVOKE ALL ON FUNCTION quorum._ask_acceptors(text, bigint[], bigint[], integer), quorum._register_round_ms(timestamptz, timestamptz) FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum._register_check_owner(name text, owner name, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	owner := quorum._register_role(owner);
	caller := quorum._register_role(caller);
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for register "%s"', name),
			DETAIL = format('It belongs to role "%s".', owner);
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_unless_dropped(state jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._register_role((state->>'owner')::name) IS NULL THEN
		RETURN state || '{"value": null, "version": 0, "ops": {}}';
	END IF;
	RETURN state;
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

CREATE FUNCTION quorum._register_latest_config() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_register_latest_config' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE OR REPLACE FUNCTION quorum._register_config_now() RETURNS quorum.register_config
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config text := quorum._register_latest_config();
BEGIN
	IF config IS NULL THEN
		PERFORM quorum._query_self('SELECT quorum._register_adopt_voters()');
		config := quorum._register_latest_config();
	END IF;
	RETURN config::quorum.register_config;
END
$$;

CREATE FUNCTION quorum._register_adopt_voters() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- first, so that the voters are no older; not locked, since the acceptor on this member has to read it
	config quorum.register_config := (SELECT c FROM quorum.register_config c);
	voters bigint[] := (SELECT array_agg(node_id ORDER BY node_id) FROM quorum.members WHERE is_voter);
	cluster uuid := (SELECT cluster_id FROM quorum.status);
BEGIN
	IF config IS NULL THEN
		INSERT INTO quorum.register_config VALUES (1, cluster, 1, voters, voters) ON CONFLICT DO NOTHING;
	ELSIF config.cluster_id <> cluster THEN		-- force_new_cluster: the others are gone
		voters := ARRAY(SELECT min(node_id) FROM quorum.members);	-- any other has joined since, without values
		IF voters[1] = node_id FROM quorum.status THEN		-- without a round's time limit
			PERFORM quorum._query_self('SELECT quorum._register_take_over()');
		ELSIF NOT granted FROM quorum._ask_acceptors(format('SELECT true, node_id, to_jsonb(quorum._register_take_over()::text)
				FROM quorum.status WHERE node_id = %s', voters[1]), voters, voters) THEN
			RETURN false;
		END IF;
		UPDATE quorum.register_config SET cluster_id = cluster, version = version + 1, old_voters = voters, new_voters = voters
		WHERE version = config.version;
	ELSIF config.old_voters = config.new_voters AND config.new_voters <> voters THEN
		UPDATE quorum.register_config SET version = version + 1, new_voters = voters WHERE version = config.version;
	ELSE
		RETURN false;
	END IF;
	RETURN true;
END
$$;

CREATE FUNCTION quorum._register_request_voters(config quorum.register_config) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF config.cluster_id <> (SELECT cluster_id FROM quorum.status) OR
			config.new_voters <> ARRAY(SELECT node_id FROM quorum.members WHERE is_voter ORDER BY node_id) THEN
		PERFORM quorum._ask_acceptors('SELECT true, node_id, to_jsonb(quorum._register_adopt_voters()) FROM quorum.status WHERE role = ''leader''',
			ARRAY[node_id], ARRAY[node_id])
		FROM quorum.members WHERE role = 'leader';
	END IF;
END
$$;

REVOKE ALL ON FUNCTION quorum._register_latest_config(), quorum._register_adopt_voters(),
	quorum._register_request_voters(quorum.register_config) FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum._register_reconfigure() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
	name text;
	answer record;
BEGIN
	IF quorum._register_adopt_voters() THEN
		RETURN true;
	END IF;
	SELECT * INTO config FROM quorum.register_config WHERE old_voters <> new_voters AND cluster_id = (SELECT cluster_id FROM quorum.status);
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	-- once a round of this version has succeeded, none of the former can add a register
	PERFORM quorum._register_operate(' ', NULL, NULL, NULL, false, current_user);
	answer := quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(name) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
		config.old_voters, config.new_voters);
	IF NOT answer.granted THEN
		RETURN false;
	END IF;
	-- a read under both sets
	FOR name IN SELECT DISTINCT n FROM unnest(answer.states) s, jsonb_array_elements_text(s) n WHERE n IS NOT NULL LOOP
		PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user);
	END LOOP;
	UPDATE quorum.register_config SET version = version + 1, old_voters = new_voters WHERE version = config.version;
	RETURN true;
END
$$;

CREATE FUNCTION quorum._registers_unchecked(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_registers_unchecked' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._register_check() RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	states jsonb[];
	voters integer;
BEGIN
	SELECT array_agg(s), count(*) FILTER (WHERE is_voter) INTO states, voters
	FROM quorum._ask_acceptors('SELECT true, node_id, jsonb_build_object(''node_id'', node_id, ''accepted'',
			(SELECT coalesce(jsonb_object_agg(name, jsonb_build_array(accepted, version)), ''{}'') FROM quorum.register r
			WHERE r.node_id = s.node_id AND accepted IS NOT NULL))
		FROM quorum.status s', quorum._register_everyone(), quorum._register_everyone()) a,
		unnest(a.states) s JOIN quorum.members m ON m.node_id = (s->'node_id')::bigint
	WHERE is_voter OR m.node_id = (SELECT node_id FROM quorum.status);
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user, 'rewrite')
	FROM unnest(states) s, jsonb_each(s->'accepted') e(name, a)
	GROUP BY name HAVING bool_or(a->1 > '0') AND (count(*) < cardinality(states) OR count(DISTINCT a) > 1);
	-- what it has under former ids must not come back with quorum.force_new_cluster()
	DELETE FROM quorum.register r USING quorum.status s JOIN quorum.register_config USING (cluster_id)
	WHERE r.node_id <> s.node_id AND voters = (SELECT count(*) FROM quorum.members WHERE is_voter);
	RETURN voters;
END
$$;

REVOKE ALL ON FUNCTION quorum._register_check() FROM PUBLIC;

CREATE FUNCTION quorum._register_purge(age interval DEFAULT '15 s') RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' AS $$
DECLARE
	before timestamptz := quorum.hlc_physical(quorum.hlc_now()) - age;
	everyone bigint[] := quorum._register_everyone();
	answer record;
	disputed text[];
	unset text[];
	partial text[];
BEGIN
	-- Rows that only other members have are rare, and looked for once a minute.
	IF NOT quorum._version_at_least('1.1') OR extract(second FROM now()) > 5 AND
			NOT EXISTS (SELECT FROM quorum.register WHERE version = 0 AND quorum._register_is_obsolete(promised, ops, before)) THEN
		RETURN;
	END IF;
	-- An unchecked acceptor may have a value that an earlier purge has removed.
	IF EXISTS (SELECT FROM quorum.members WHERE NOT reachable OR quorum._registers_unchecked(node_id)) THEN
		RETURN;
	END IF;
	answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_raise_floor(%L)', before), everyone, everyone);
	IF NOT answer.granted THEN
		RETURN;
	END IF;
	IF quorum._version_at_least('1.2') THEN
		partial := ARRAY(SELECT name FROM unnest(answer.states) s, jsonb_array_elements_text(s->'set') name
			GROUP BY name HAVING count(*) < cardinality(answer.states));
		IF NOT granted FROM quorum._ask_acceptors(format('SELECT * FROM quorum._register_note_census(%L, %L, %L)', before, everyone, partial), everyone, everyone) THEN
			RETURN;
		END IF;
	END IF;
	SELECT array_agg(name) FILTER (WHERE is_set), array_agg(name) FILTER (WHERE NOT is_set) INTO disputed, unset
	FROM (
		SELECT name, bool_or(kind = 'set') AS is_set
		FROM unnest(answer.states) s, jsonb_each(s) e(kind, names), jsonb_array_elements_text(names) name
		GROUP BY name HAVING bool_or(kind = 'unset')) found;
	IF unset IS NOT NULL THEN
		PERFORM quorum._ask_acceptors(format('SELECT * FROM quorum._register_forget(%L, %L)', unset, before), everyone, everyone);
	END IF;
	-- for a member that has missed the deletion
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user, 'rewrite') FROM unnest(disputed[:200]) name;
END
$$;

REVOKE ALL ON FUNCTION quorum._register_is_recent(bigint, quorum.hlc), quorum._register_excess(text, name),
	quorum._register_raise_floor(timestamptz), quorum._register_forget(text[], timestamptz), quorum._register_purge(interval) FROM PUBLIC;

CREATE FUNCTION quorum._register_last_acceptor() RETURNS bigint
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT node_id FROM (SELECT node_id, quorum.hlc_physical(accepted) FROM quorum.register UNION ALL TABLE quorum.register_floor) used(node_id, at)
	WHERE at IS NOT NULL ORDER BY at DESC LIMIT 1
$$;

REVOKE ALL ON FUNCTION quorum._register_last_acceptor() FROM PUBLIC;

CREATE FUNCTION quorum._register_last_rows() RETURNS SETOF quorum.register
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT DISTINCT ON (name) r.* FROM quorum.register r, quorum._register_last_acceptor() latest
	WHERE node_id = latest OR NOT EXISTS (SELECT FROM quorum.register_floor f WHERE f.node_id = latest)
	ORDER BY name, accepted DESC NULLS LAST
$$;

REVOKE ALL ON FUNCTION quorum._register_last_rows() FROM PUBLIC;

CREATE FUNCTION quorum._register_take_over() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum.status);
	latest bigint;
BEGIN
	PERFORM FROM quorum.register_config WHERE cluster_id <> (SELECT cluster_id FROM quorum.status) FOR SHARE;
	IF FOUND THEN
		PERFORM quorum._private_lock('quorum.register', exclusive => true);
		latest := quorum._register_last_acceptor();
		DELETE FROM quorum.register
		WHERE (node_id, name) IN (SELECT node_id, name FROM quorum.register EXCEPT SELECT node_id, name FROM quorum._register_last_rows());
		DELETE FROM quorum.register_floor WHERE node_id <> latest;
		UPDATE quorum.register SET node_id = me WHERE node_id <> me;
		UPDATE quorum.register_floor SET node_id = me WHERE node_id <> me;
	END IF;
END
$$;

REVOKE ALL ON FUNCTION quorum._register_take_over() FROM PUBLIC;

CREATE TABLE quorum._async_adopted (written quorum.hlc PRIMARY KEY);

REVOKE ALL ON quorum._async_adopted FROM PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._async_adopted', '1.2');

CREATE TABLE quorum._async_moved_function (table_id integer PRIMARY KEY, name text NOT NULL);

REVOKE ALL ON quorum._async_moved_function FROM PUBLIC;

INSERT INTO quorum._added_table VALUES ('quorum._async_moved_function', '1.2');

CREATE FUNCTION quorum._async_last_written(changes bytea) RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_async_last_written' LANGUAGE C STRICT;

CREATE OR REPLACE FUNCTION quorum._async_merge_next(lock_tables boolean DEFAULT false) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	b async_batch;
	conflicts integer;
BEGIN
	PERFORM FROM async_progress WHERE EXISTS (SELECT FROM async_batch) FOR UPDATE;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	DELETE FROM async_batch WHERE entry = (SELECT min(entry) FROM async_batch) RETURNING * INTO b;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	INSERT INTO async_member AS m VALUES (b.node_id, b.batch, _async_last_written(b.changes), b.seen) ON CONFLICT (node_id)
	DO UPDATE SET batch = b.batch, sent_at = greatest(m.sent_at, excluded.sent_at), seen = greatest(m.seen, b.seen) WHERE m.batch < b.batch;
	IF FOUND THEN
		conflicts := _async_merge_batch(b.entry, b.timestamp, b.node_id, b.changes, lock_tables);
	END IF;
	IF conflicts > 0 THEN
		PERFORM _async_limit_conflicts(conflicts);
	END IF;
	DELETE FROM async_sending WHERE node_id = b.node_id AND batch <= b.batch;
	UPDATE async_progress SET merged = b.entry, changed = CASE WHEN conflicts IS NULL THEN changed ELSE b.entry END;
	RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION quorum._async_prepare_batch(me bigint) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	n integer;
	is_new boolean;
	late bigint[];
	written bytea;
BEGIN
	SELECT CASE WHEN EXISTS (SELECT FROM async_batch b WHERE b.node_id = me AND b.batch = s.batch) THEN 0 ELSE s.count END
	INTO n FROM async_sending s;
	is_new := NOT FOUND;
	IF is_new THEN
		INSERT INTO async_sending SELECT * FROM _async_next_batch(me) b WHERE b.count > 0 RETURNING count INTO n;
	END IF;
	IF n > 0 THEN
		late := ARRAY(SELECT table_id FROM async_sending, replicated_table WHERE table_id = ANY (table_ids) AND NOT asynchronous);
	END IF;
	-- A schema change may have marked changes since (merge_batch.c). That of a synchronous table does not, so all of those are marked.
	IF n > 0 AND (NOT is_new OR late <> '{}') THEN
		SELECT string_agg(CASE WHEN row_id >> 32 = ANY (late) THEN overlay(data PLACING int4send(0) FROM 21) ELSE data END, '' ORDER BY c.timestamp)
		INTO written FROM async_sending s, async_change c WHERE c.timestamp = ANY (s.timestamps);
		UPDATE async_sending SET changes = written WHERE changes <> written;
	END IF;
	RETURN n;
END
$$;

CREATE VIEW quorum._async_merge_function AS
SELECT table_id, p.oid AS function,
	CASE WHEN p.oid IS NULL THEN merge_function ELSE format('%s.%I', pronamespace::regnamespace, proname) END AS name
FROM quorum.async_table JOIN quorum.replicated_table USING (table_id) LEFT JOIN quorum._async_moved_function m USING (table_id)
CROSS JOIN format('(%1$s, %1$s, %1$s)', relid::regclass) arguments
LEFT JOIN pg_proc p ON p.oid = CASE WHEN relid IS NOT NULL
	THEN coalesce(to_regprocedure(merge_function || arguments), to_regprocedure(m.name || arguments)) END
WHERE merge_function IS NOT NULL AND relid IS NOT NULL;

REVOKE ALL ON quorum._async_merge_function FROM PUBLIC;

CREATE FUNCTION quorum._async_argument(rel regclass, image jsonb, as_text boolean) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN image IS NOT NULL AND as_text
		THEN format('CAST(%L AS %s)', '(' || string_agg(coalesce('"' || replace(replace(image->>attname, E'\\', E'\\\\'), '"', '""') || '"', ''),
			',' ORDER BY attnum) || ')', rel)
		ELSE format('jsonb_populate_record(NULL::%s, %L)', rel, image) END
	FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
$$;

CREATE OR REPLACE FUNCTION quorum._async_call(rel regclass, merge_function text, path text, key jsonb, arguments jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	base jsonb := nullif(arguments->'base', 'null');
	lost jsonb := nullif(arguments->'lost', 'null');
	as_text boolean := arguments ? 'as_text';
	statement text;
BEGIN
	SELECT format($sql$
		WITH kept AS MATERIALIZED (
			SELECT t.*::%1$s AS r FROM %1$s t, %7$s k WHERE (%3$s) = (%4$s) FOR UPDATE OF t),
		result AS MATERIALIZED (
			SELECT %2$s(%8$s, (SELECT r FROM kept), %9$s) AS r),
		updated AS (
			UPDATE %1$s t SET (%5$s) = ROW(%6$s) FROM result, %7$s k
			WHERE (%3$s) = (%4$s) AND NOT result.r IS NULL)
		INSERT INTO %1$s (%5$s) SELECT %6$s FROM result WHERE NOT result.r IS NULL AND NOT EXISTS (SELECT FROM kept) $sql$,
		rel, merge_function,
		string_agg(format('t.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('k.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('%I', attname), ', '), string_agg(format('(result.r).%I', attname), ', '),
		quorum._async_argument(rel, coalesce(lost, base, '{}') || key, as_text),
		quorum._async_argument(rel, base, as_text), quorum._async_argument(rel, lost, as_text))
	INTO statement FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
	PERFORM set_config('search_path', path, true);
	EXECUTE statement;
END
$$;

CREATE OR REPLACE FUNCTION quorum._async_call_next(me bigint, resting oid[] DEFAULT '{}') RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	c async_conflict;
	skipped bigint[] := '{}';
BEGIN
	IF resting <> '{}' THEN
		skipped := ARRAY(SELECT table_id FROM replicated_table JOIN pg_class r ON r.oid = relid WHERE relowner = ANY (resting));
	END IF;
	SELECT * INTO c FROM async_conflict x
	WHERE call_on = me AND row_id >> 32 <> ALL (skipped)
		AND NOT EXISTS (SELECT FROM async_change p WHERE p.row_id = -x.id OFFSET 0) ORDER BY id LIMIT 1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	SET LOCAL enable_seqscan TO DEFAULT;
	SET LOCAL enable_bitmapscan TO DEFAULT;
	BEGIN
		PERFORM _async_run_as_owner(relid, format('SELECT quorum._async_call(%s::oid, %L, %L, %L, %L)',
			relid, f.name, search_path, c.key, c.arguments))
		FROM async_table JOIN replicated_table USING (table_id) JOIN _async_merge_function f USING (table_id)
		WHERE table_id = c.row_id >> 32 AND asynchronous;
		PERFORM _async_resolve(c.id, FOUND);
	EXCEPTION
		WHEN transaction_rollback OR lock_not_available THEN
			RAISE;
		WHEN OTHERS OR assert_failure THEN
			RAISE WARNING 'merge function failed for conflict %: %', c.id, SQLERRM;
			PERFORM _async_resolve(c.id, false, 'merge function failed: ' || SQLERRM);
	END;
	RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION quorum._async_adopt(upto bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM status);
	peers bigint[] := ARRAY(SELECT node_id FROM members WHERE node_id <> me);
	rewound integer[];
BEGIN
	PERFORM FROM async_progress FOR UPDATE;
	IF EXISTS (SELECT FROM async_batch WHERE entry <= upto) THEN
		RETURN false;
	END IF;
	DELETE FROM async_sending WHERE node_id <> me;
	IF EXISTS (SELECT FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers)) THEN
		rewound := ARRAY(SELECT table_id FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change));	-- sessions go on writing the others
		PERFORM _async_rewind(unnest(rewound));
		DELETE FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers);
		PERFORM _async_replay(unnest(rewound));
	END IF;
	RETURN true;
END
$$;

CREATE FUNCTION quorum._clock_start() RETURNS timestamptz
AS 'MODULE_PATHNAME', 'quorum_clock_start' LANGUAGE C STABLE;

CREATE OR REPLACE FUNCTION quorum._async_after_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	SELECT _async_rewind(table_id) FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change);
	DELETE FROM async_change;
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id), unnest(s.timestamps) t
	WHERE s.batch <= m.batch AND o.timestamp = t;
	-- Batches that we know nothing of: this is a restored backup, whose original went on sending.
	-- It cannot have sent what was written since our start, however far our clock was behind.
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id)
	WHERE s.batch < m.batch AND hlc_node(o.timestamp) = node_id AND o.timestamp <= m.sent_at AND hlc_physical(o.timestamp) < _clock_start();
	DELETE FROM async_own o USING _async_adopted WHERE o.timestamp = written;
	DELETE FROM async_sending s WHERE s.count = 0 OR batch <= (SELECT batch FROM async_member m WHERE m.node_id = s.node_id);
	INSERT INTO async_change SELECT * FROM async_own;
	DELETE FROM async_own;
	SELECT _async_replay(table_id) FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change);
	SELECT _async_merge_all();
$$;

CREATE OR REPLACE FUNCTION quorum._async_obstacle(rel oid) RETURNS TABLE (problem text, hint text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'it is partitioned, or has parents or children', 'Use a plain table.'
	WHERE EXISTS (SELECT FROM pg_class WHERE oid = rel AND (relkind = 'p' OR relispartition))
		-- not a temporary child, for which its member alone would reject late changes
		OR EXISTS (SELECT FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE rel IN (inhrelid, inhparent) AND relpersistence <> 't')
	UNION ALL
	SELECT 'it has no primary key', 'Rows are merged by their primary key: add one.'
	WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = rel AND indisprimary)
	UNION ALL
	SELECT 'its primary key is deferrable, or has a generated column', 'Use a plain primary key.'
	FROM pg_index WHERE indrelid = rel AND indisprimary AND (NOT indimmediate
		OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = rel AND attnum = ANY (indkey) AND attgenerated <> ''))
	UNION ALL
	SELECT format('equal values of column "%s" of its primary key may differ in bytes', attname), 'Use a key of integers, uuid or text.'
	FROM pg_index i CROSS JOIN unnest(i.indkey::int2[], i.indclass::oid[], i.indcollation::oid[]) k(attnum, opclass, coll)
	JOIN pg_attribute a ON a.attrelid = rel AND a.attnum = k.attnum JOIN pg_opclass o ON o.oid = k.opclass
	WHERE indrelid = rel AND indisprimary
		AND (NOT EXISTS (SELECT FROM pg_amproc p WHERE p.amprocfamily = o.opcfamily AND p.amproclefttype = o.opcintype
				AND p.amprocrighttype = o.opcintype AND p.amprocnum = 4)
			OR o.opcintype = 'bpchar'::regtype AND NOT EXISTS (
				WITH RECURSIVE base(type, length) AS (SELECT a.atttypid, a.atttypmod
					UNION SELECT typbasetype, typtypmod FROM pg_type t JOIN base ON t.oid = type)
				SELECT FROM base WHERE length >= 0)
			OR EXISTS (SELECT FROM pg_collation WHERE oid = k.coll AND NOT collisdeterministic))
	UNION ALL
	SELECT format('two members could each write a row that unique index or exclusion constraint "%s" forbids beside the other', indexrelid::regclass),
		'Drop it, or make its columns the primary key.'
	FROM pg_index WHERE indrelid = rel AND NOT indisprimary AND (indisunique OR indisexclusion)
	UNION ALL
	SELECT format('foreign key "%s" could be violated by what is merged', conname), 'Drop it.'
	FROM pg_constraint WHERE contype = 'f' AND rel IN (conrelid, confrelid)
	UNION ALL
	SELECT format('column "%s" draws from a sequence, which needs a majority', attname), 'Use DEFAULT quorum.next_id().'
	FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
	WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND (attidentity <> '' OR EXISTS (
		SELECT FROM pg_depend p JOIN pg_class s ON s.oid = p.refobjid AND s.relkind = 'S'
		WHERE p.classid = 'pg_attrdef'::regclass AND p.objid = d.oid AND p.refclassid = 'pg_class'::regclass))
	UNION ALL
	SELECT format('counter "%s" has a CHECK constraint, which the sum of valid increments could violate', attname),
		'Drop the constraint, or use a synchronous table.'
	FROM pg_attribute a JOIN pg_constraint k ON k.conrelid = rel AND k.contype = 'c' AND a.attnum = ANY (k.conkey)
	WHERE attrelid = rel AND coalesce(
		(SELECT method = 'counter' FROM quorum.async_column JOIN quorum.replicated_table USING (table_id) WHERE relid = rel AND column_name = attname),
		atttypid IN ('quorum.counter'::regtype, 'quorum.amount'::regtype))
$$;

CREATE OR REPLACE FUNCTION quorum._async_set_merge_function(rel regclass, merge_function oid, path text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t pg_class := (SELECT c FROM pg_class c WHERE oid = rel);
	id integer := (SELECT table_id FROM quorum.replicated_table WHERE relid = rel);
	qualified text := (SELECT format('%s.%I', pronamespace::regnamespace, proname) FROM pg_proc
		WHERE oid = merge_function AND prokind = 'f' AND NOT proretset AND prorettype = t.reltype
			AND pronargs = 3 AND t.reltype = ALL (proargtypes) AND pronamespace <> pg_my_temp_schema());
BEGIN
	IF merge_function <> 0 AND qualified IS NULL THEN
		RAISE invalid_function_definition USING MESSAGE = format('function %s cannot merge rows of table "%s"', merge_function::regprocedure, rel),
			HINT = format('Use a function (base %1$s, kept %1$s, lost %1$s) RETURNS %1$s.', rel);
	ELSIF NOT has_function_privilege(t.relowner, merge_function, 'EXECUTE') THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for function %s', qualified),
			DETAIL = 'A merge function runs as the owner of the table.';
	END IF;
	RETURN format('UPDATE quorum.async_table SET merge_function = %L, search_path = %L WHERE table_id = %s', qualified, path, id)
		|| CASE WHEN quorum._version_at_least('1.2') THEN format('; DELETE FROM quorum._async_moved_function WHERE table_id = %s', id) ELSE '' END;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_tags() RETURNS SETOF name
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT owner FROM (
		SELECT DISTINCT ON (r.name) r.owner, r.is_set
		FROM CAST(quorum._register_latest_config() AS quorum.register_config) c,
			quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(jsonb_build_object(''name'', name, ''accepted'', accepted, ''owner'', owner,
				''is_set'', version > 0)) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
				c.old_voters, c.new_voters) a,
			unnest(a.states) s, jsonb_to_recordset(s) AS r(name text, accepted quorum.hlc, owner name, is_set boolean)
		ORDER BY r.name, r.accepted DESC NULLS LAST) newest
	WHERE is_set
$$;

CREATE FUNCTION quorum._saga_dump_form(saga_row record, OUT share double precision, OUT problem text)
AS 'MODULE_PATHNAME', 'quorum_saga_dump_form' LANGUAGE C STABLE STRICT;

CREATE TABLE quorum._subscription_local_progress (
	subscription bigint,
	copied_table bigint,
	lsn pg_lsn NOT NULL,
	PRIMARY KEY (subscription, copied_table)
);

REVOKE ALL ON quorum._subscription_local_progress FROM PUBLIC;

INSERT INTO quorum._local_table VALUES ('quorum._subscription_local_progress');

CREATE OR REPLACE FUNCTION quorum._subscription_start(own_node bigint, sub bigint, tab bigint) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	node bigint := quorum._subscription_node(own_node, sub);
	progress pg_lsn;
BEGIN
	IF tab = 0 THEN
		DELETE FROM quorum._subscription_home WHERE subscription NOT IN (SELECT oid::bigint FROM pg_subscription);
		DELETE FROM quorum._subscription_local_progress WHERE subscription NOT IN (SELECT oid::bigint FROM pg_subscription);
		INSERT INTO quorum._subscription_home VALUES (sub, node) ON CONFLICT DO NOTHING;
		DELETE FROM quorum._subscription_progress p WHERE node_id = own_node AND CASE WHEN copied_table = 0
			THEN subscription NOT IN (SELECT oid::bigint FROM pg_subscription)
			ELSE subscription = sub AND copied_table NOT IN (SELECT srrelid::bigint FROM pg_subscription_rel WHERE srsubid = sub::oid AND srsubstate <> 'r') END;
	END IF;
	IF EXISTS (SELECT FROM pg_subscription_rel JOIN quorum.replicated_table ON relid = coalesce(pg_partition_root(srrelid)::oid, srrelid)
			WHERE srsubid = sub::oid AND tab IN (0, srrelid::bigint) AND NOT asynchronous)
		OR EXISTS (SELECT FROM quorum._subscription_progress WHERE (node_id, subscription, copied_table) = (node, sub, tab))
	THEN
		-- A table in state "i" has been added to the subscription again.
		INSERT INTO quorum._subscription_progress AS p VALUES (node, sub, tab) ON CONFLICT (node_id, subscription, copied_table) DO UPDATE
			SET lsn = CASE WHEN NOT EXISTS (SELECT FROM pg_subscription_rel WHERE (srsubid, srrelid, srsubstate) = (sub::oid, tab::oid, 'i')) THEN p.lsn END
			RETURNING lsn INTO progress;
	END IF;
	DELETE FROM quorum._subscription_local_progress USING pg_subscription_rel
	WHERE (subscription, copied_table) = (sub, tab) AND (srsubid, srrelid, srsubstate) = (sub::oid, tab::oid, 'i');
	RETURN greatest(progress, (SELECT lsn FROM quorum._subscription_local_progress WHERE (subscription, copied_table) = (sub, tab)));
END
$$;

CREATE OR REPLACE FUNCTION quorum._has_skipped() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum.differences JOIN quorum._status() USING (node_id)
		WHERE skipped IS NOT NULL AND rel <> 'pg_largeobject'::regclass)
$$;

CREATE OR REPLACE FUNCTION quorum._open_feed(slot name, applied bigint) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	since bigint;
BEGIN
	PERFORM quorum._feed_catch_up(applied);
	-- Keeps the slot from being dropped. A repair may go on, since creating the slot waits for it.
	PERFORM quorum._private_lock('quorum._feed_slot', exclusive => false);
	IF slot NOT IN (SELECT slot_name FROM quorum._usable_feed_slot) THEN
		PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = slot;
		PERFORM pg_create_logical_replication_slot(slot, 'pgoutput');
	END IF;
	-- A repair has now committed, or will delete this row. It may leave its table ahead of the log.
	LOCK quorum._feed_slot IN ROW EXCLUSIVE MODE;
	-- After a skipped entry, the one that marks the tables is committed, and may not be applied yet.
	since := greatest(quorum._committing_index(), (SELECT max(ahead_until) FROM quorum.resync_state), (SELECT commit_index FROM quorum.status));
	INSERT INTO quorum._feed_slot SELECT slot_name, since, confirmed_flush_lsn FROM quorum._usable_feed_slot WHERE slot_name = $1;
	RETURN since;
END
$$;

CREATE OR REPLACE FUNCTION quorum._drop_feed_slots() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE quorum._feed_slot SET unclaimed_since = NULL WHERE unclaimed_since IS NOT NULL AND slot IN (SELECT slot FROM quorum._feed);
	IF EXISTS (SELECT FROM pg_replication_slots WHERE slot_name ^@ 'pg_quorum_feed_' AND slot_name NOT IN (SELECT slot FROM quorum._feed))
		AND quorum._private_lock('quorum._feed_slot', exclusive => true, wait => false)
	THEN
		PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots
		WHERE slot_name ^@ 'pg_quorum_feed_' AND NOT active AND slot_name NOT IN (
			SELECT slot FROM quorum._feed UNION ALL SELECT slot FROM quorum._feed_slot WHERE unclaimed_since > now() - interval '1 min');
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._check_feeds() RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	feed quorum._feed := (SELECT f FROM quorum._feed f WHERE publication NOT IN (SELECT pubname FROM pg_publication) LIMIT 1);
BEGIN
	IF feed IS NOT NULL THEN
		RAISE dependent_objects_still_exist USING MESSAGE = format('feed "%s" depends on publication "%s"', feed.name, feed.publication),
			HINT = 'Use quorum.drop_feed first.';
	END IF;
END
$$;

CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message text) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_text' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, text) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';

CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message bytea) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_bytea' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, bytea) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';

CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message text, flush boolean) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_text' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, text, boolean) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';

CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message bytea, flush boolean) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_bytea' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, bytea, boolean) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';

CREATE OR REPLACE FUNCTION quorum._dumped_registers() RETURNS SETOF jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config := (SELECT c FROM quorum.register_config c);
	granted boolean := false;
	states jsonb[];
BEGIN
	IF config IS NULL THEN
		RETURN;
	END IF;
	BEGIN
		SELECT * INTO granted, states FROM quorum._ask_acceptors('SELECT true, s.node_id, (SELECT jsonb_agg(to_jsonb(r) - ''ops'') FROM quorum.register r
			WHERE r.node_id = s.node_id) FROM quorum.status s', config.old_voters, config.new_voters);
	EXCEPTION WHEN object_not_in_prerequisite_state THEN
		NULL;		-- a standby, or a former member
	END;
	IF NOT granted THEN
		RAISE WARNING USING MESSAGE = 'registers are dumped as this server has them, which may be out of date',
			DETAIL = 'No majority of the voting members has answered.';
	END IF;
	RETURN QUERY
	SELECT jsonb_build_object('name', name, 'owner', role, 'value', value, 'version', version)
	FROM (
		SELECT DISTINCT ON (name) * FROM (
			SELECT r.* FROM unnest(states) s, jsonb_populate_recordset(NULL::quorum.register, s) r
			UNION ALL SELECT * FROM quorum._register_last_rows() WHERE NOT granted) known
		ORDER BY name, accepted DESC NULLS LAST) newest, quorum._tag_owner(owner) role
	WHERE version > 0 AND role IS NOT NULL;
END
$$;

CREATE VIEW quorum._ordinary_table AS
SELECT c.oid::regclass AS rel, nspname AS schema_name FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND NOT relispartition AND nspname !~ '^(pg_|quorum$|information_schema$)'
	AND NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relid = c.oid);

REVOKE ALL ON quorum._ordinary_table FROM PUBLIC;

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

CREATE FUNCTION quorum._add_tables(rels regclass[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_tables' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE OR REPLACE FUNCTION quorum._restore_replicated_tables() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum.add_database(except_schemas) FROM quorum._restored, jsonb_populate_record(NULL::quorum.replicated_database, data)
	WHERE kind = 'database' AND NOT EXISTS (TABLE quorum.replicated_database) LIMIT 1;
	PERFORM quorum.add_schema(nspname) FROM pg_namespace
	WHERE nspname IN (SELECT data->>'schema_name' FROM quorum._restored WHERE kind = 'schema' EXCEPT TABLE quorum.replicated_schema);
	PERFORM quorum._add_tables(ARRAY(SELECT rel FROM quorum._restored, to_regclass(data->>'name') rel WHERE kind = 'table' AND rel IS NOT NULL
		EXCEPT SELECT rel FROM quorum.tables));
END
$$;

CREATE FUNCTION quorum._restore_ordinary_tables() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	ordinary regclass[] := ARRAY(SELECT to_regclass(name) FROM quorum._restored, jsonb_array_elements_text(data->'ordinary') name);
	free regclass;
BEGIN
	LOOP
		SELECT relid INTO free FROM quorum.replicated_table t WHERE relid = ANY (ordinary::oid[]) AND NOT EXISTS (
			SELECT FROM pg_constraint
			JOIN quorum._tablesync_relation referring ON referring.relid = conrelid AND referring.table_id <> t.table_id
			JOIN quorum._tablesync_relation referred ON referred.relid = confrelid AND referred.table_id = t.table_id)
		LIMIT 1;
		EXIT WHEN NOT FOUND;
		PERFORM quorum.remove_table(free);
	END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION quorum._restore_asynchronous(rel regclass, data jsonb) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	merge_function regproc := to_regprocedure(format('%s(%2$s, %2$s, %2$s)', coalesce(data->>'merge_function', 'pg_catalog.none'), rel));
BEGIN
	PERFORM quorum.add_table(t.rel, asynchronous => true) FROM quorum.tables t WHERE t.rel = $1 AND NOT is_asynchronous;
	PERFORM quorum.set_merge(rel, key, value) FROM jsonb_each_text(data->'merge_methods');
	IF merge_function IS NOT NULL THEN
		PERFORM quorum._set_merge_function_under(rel, merge_function, data->>'search_path');
	ELSIF data ? 'merge_function' THEN
		RAISE WARNING USING MESSAGE = format('merge function %s of table "%s" does not exist', data->>'merge_function', rel),
			HINT = 'Create it, and call quorum.set_merge_function().';
	END IF;
END
$$;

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

REVOKE ALL ON FUNCTION quorum._dumped_registers(), quorum._last_token(), quorum._dumped_state(), quorum._set_aside(),
	quorum._add_tables(regclass[]), quorum._restore_replicated_tables(), quorum._restore_ordinary_tables(),
	quorum._restore_asynchronous(regclass, jsonb), quorum._set_merge_function_under(regclass, regproc, text),
	quorum._highest_token(regclass), quorum._restore_fence(regclass, regclass), quorum._restore_register(jsonb),
	quorum.finish_restore() FROM PUBLIC;

CREATE FUNCTION quorum._risky_privileges() RETURNS SETOF text
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN QUERY
	WITH own AS MATERIALIZED (
		SELECT classid, objid FROM pg_depend JOIN pg_extension e ON (refclassid, refobjid) = (e.tableoid, e.oid)
		WHERE extname = 'pg_quorum' AND deptype = 'e'
	), risky AS (
		SELECT own.*, 0 AS subid, a.*
		FROM own JOIN pg_proc p ON (p.tableoid, p.oid) = (classid, objid) JOIN pg_init_privs ON (classoid, objoid) = (classid, objid), aclexplode(proacl) a
		WHERE CASE WHEN proname IN ('join_token', 'join_cluster', '_member_proof') THEN grantee <> 'quorum_admin'::regrole
			ELSE proname ^@ '_' AND (prosecdef OR probin IS NOT NULL) AND NOT EXISTS (SELECT FROM aclexplode(initprivs) i WHERE i.grantee <> i.grantor) END
		UNION ALL
		SELECT own.*, 0, a.* FROM own JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid), aclexplode(relacl) a
		WHERE privilege_type = 'TRIGGER' OR privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE')
			AND relname !~ '^_?idempotency$' AND NOT (relname ^@ 'saga' AND privilege_type = 'DELETE')
		UNION ALL
		SELECT own.*, attnum, a.* FROM own JOIN pg_attribute ON (classid, objid) = ('pg_class'::regclass, attrelid), aclexplode(attacl) a
		WHERE attacl IS NOT NULL AND privilege_type IN ('INSERT', 'UPDATE') AND privilege_type NOT IN (
			SELECT i.privilege_type FROM pg_init_privs, aclexplode(initprivs) i WHERE (classoid, objoid, objsubid) = (classid, objid, attnum))
		UNION ALL
		SELECT tableoid, oid, 0, a.* FROM pg_namespace, aclexplode(nspacl) a WHERE nspname = 'quorum' AND privilege_type = 'CREATE'
	)
	SELECT format('%s has %s on %s', coalesce('role ' || quote_ident(rolname), 'PUBLIC'), privilege_type, pg_describe_object(classid, objid, subid))
	FROM risky LEFT JOIN pg_roles r ON r.oid = grantee WHERE rolsuper IS NOT TRUE;
END
$$;

CREATE FUNCTION quorum._merge_stall(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_merge_stall' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._slot_names(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_slot_names' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._writer_fitness(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_writer_fitness' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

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

CREATE OR REPLACE FUNCTION quorum._status_page() RETURNS text LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp AS $page$SELECT $html$<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>pg_quorum</title>
<style>
:root { color-scheme: light dark; --text: #1d2733; --dim: #6b7888; --line: #d6dde5; --card: #fff; --back: #f2f5f8;
	--ok: #2f9e66; --warning: #d98a00; --critical: #d33c3c; --leader: #2f6fb7 }
@media (prefers-color-scheme: dark) { :root { --text: #e5eaf0; --dim: #93a1b1; --line: #35414e; --card: #1c242d; --back: #12181e; --leader: #5b9ce0 } }
* { box-sizing: border-box }
body { margin: 0; padding: 20px; font: 14px/1.45 system-ui, "DejaVu Sans", sans-serif; color: var(--text); background: var(--back) }
header { display: flex; align-items: baseline; gap: 12px; margin-bottom: 16px; flex-wrap: wrap }
h1 { font-size: 20px; margin: 0 } h2 { font-size: 13px; margin: 0 0 8px; color: var(--dim); font-weight: 600 }
main { display: grid; grid-template-columns: minmax(380px, 1.2fr) 1fr; gap: 16px } @media (max-width: 800px) { main { display: block } section { margin-bottom: 16px } }
section { background: var(--card); border: 1px solid var(--line); border-radius: 10px; padding: 14px }
.wide { grid-column: 1 / -1 } .dim { color: var(--dim) }
.badge { padding: 2px 10px; border-radius: 10px; color: #fff; font-weight: 600 }
.ok { background: var(--ok) } .warning { background: var(--warning) } .critical { background: var(--critical) }
.numbers { display: grid; grid-template-columns: repeat(3, 1fr); gap: 10px } .numbers b { display: block; font-size: 22px; font-variant-numeric: tabular-nums }
svg { display: block; width: 100% } svg text { fill: var(--text); text-anchor: middle; font-size: 13px } svg .small { font-size: 11px; fill: var(--dim) }
.link { stroke: var(--ok); stroke-width: 2; stroke-dasharray: 4 6 } .busy { animation: flow .6s linear infinite } @keyframes flow { to { stroke-dashoffset: -10 } }
.link.gone { stroke: var(--critical); stroke-dasharray: 2 7; opacity: .6 }
table { border-collapse: collapse; width: 100% } td, th { text-align: left; padding: 5px 10px 5px 0; border-top: 1px solid var(--line); vertical-align: top } th { color: var(--dim); font-weight: 600; border: 0 }
td.n { font-variant-numeric: tabular-nums } progress { width: 100% }
</style>
<header><h1>pg_quorum</h1><span id="state" class="badge">...</span><span id="summary" class="dim"></span></header>
<main>
<section><h2>Members</h2><svg id="ring" viewBox="0 0 460 310"></svg></section>
<section><h2>Now</h2><div class="numbers" id="numbers"></div>
<h2 style="margin-top:16px">Transactions a second, two minutes</h2><svg id="chart" viewBox="0 0 400 110" preserveAspectRatio="none" height="150"></svg>
<div id="joins"></div></section>
<section class="wide"><table id="members"></table></section>
<section class="wide"><h2>Checks</h2><table id="health"></table></section>
</main>
<script>
'use strict';
const $ = id => document.getElementById(id), past = [], rates = [];
function put(parent, name, attributes, text) {
	const svg = parent.closest('svg') || name === 'svg';
	const e = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
	for (const a in attributes) e.setAttribute(a, attributes[a]);
	if (text !== undefined) e.textContent = text;
	return parent.appendChild(e);
}
const bytes = n => { const u = ['B', 'kB', 'MB', 'GB', 'TB']; let i = 0; while (n >= 1024 && i < 4) { n /= 1024; i++ } return (i && n < 10 ? n.toFixed(1) : Math.round(n)) + ' ' + u[i] };
// a second's worth, over the last three or so: members report once a second, each at its own time
function rate(what, member) {
	const now = past[past.length - 1], then = past[Math.max(0, past.length - 4)];
	if (now === then) return 0;
	let sum = 0;
	for (const m of now.c.members) {
		const old = then.c.members.find(o => o.node_id === m.node_id);
		if (old && (!member || member === m.node_name)) sum += Math.max(0, (m[what] || 0) - (old[what] || 0));
	}
	return sum / (now.t - then.t) * 1000;
}
const writes = (c, m) => m.node_name === c.writer ? ', writer' : '';
function stateOf(c, m) {
	const own = c.health.filter(h => h.node_name === m.node_name);
	return ['critical', 'warning'].find(s => own.some(h => h.state === s)) || 'ok';
}
function drawRing(c, busy) {
	const ring = $('ring'), n = c.members.length, at = {};
	ring.replaceChildren();
	const first = Math.max(0, c.members.findIndex(m => m.role === 'leader'));
	c.members.forEach((m, i) => {
		const angle = ((i - first) / n) * 2 * Math.PI - Math.PI / 2;
		at[m.node_name] = n === 1 ? [230, 130] : [230 + 150 * Math.cos(angle), (n === 3 ? 175 : 140) + (n === 3 ? 130 : 100) * Math.sin(angle)];
	});
	const leader = c.members.find(m => m.role === 'leader');
	for (const m of c.members) if (leader && m !== leader) {
		const [x1, y1] = at[leader.node_name], [x2, y2] = at[m.node_name];
		put(ring, 'line', {x1, y1, x2, y2, class: 'link' + (m.reachable ? busy ? ' busy' : '' : ' gone')});
	}
	for (const m of c.members) {
		const [x, y] = at[m.node_name], leads = m === leader, state = stateOf(c, m);
		put(ring, 'circle', {cx: x, cy: y, r: 34, fill: leads ? 'var(--leader)' : 'var(--card)', stroke: 'var(--' + state + ')', 'stroke-width': 4, opacity: m.reachable ? 1 : .55});
		put(ring, 'text', {x, y: y + 3, style: 'font-weight:600' + (leads ? ';fill:#fff' : '')}, m.node_name.slice(0, 9));
		if (m.reachable) put(ring, 'text', {x, y: y + 17, class: 'small', style: leads ? 'fill:#fff' : ''}, Math.round(rate('commits', m.node_name)) + '/s');
		put(ring, 'text', {x, y: y + 50, class: 'small'}, !m.reachable ? 'not reached' : m.stopped_reason ? 'stopped' :
			m.copy_phase ? 'joining' : (m.kind === 'data' || m.role === 'leader' ? m.role : m.kind) + writes(c, m) + (m.lag_seconds > 1 ? ', ' + m.lag_seconds.toFixed(1) + ' s behind' : ''));
	}
}
function drawChart() {
	const chart = $('chart'), top = Math.max(10, ...rates);
	chart.replaceChildren();
	const points = rates.map((r, i) => (400 - (rates.length - 1 - i) * 400 / 119) + ',' + (105 - 95 * r / top));
	if (points.length > 1) {
		put(chart, 'polygon', {points: points[0].split(',')[0] + ',105 ' + points.join(' ') + ' 400,105', fill: 'var(--leader)', opacity: .2});
		put(chart, 'polyline', {points: points.join(' '), fill: 'none', stroke: 'var(--leader)', 'stroke-width': 2});
	}
}
function table(id, head, rows) {
	const t = $(id), tr = put(t, 'tr');
	t.replaceChildren(tr);
	for (const h of head) put(tr, 'th', {}, h);
	for (const row of rows) {
		const line = put(t, 'tr');
		for (const cell of row) {
			const td = put(line, 'td', {class: 'n'});
			if (['ok', 'warning', 'critical'].includes(cell)) put(td, 'span', {class: 'badge ' + cell}, cell);
			else td.textContent = cell === null || cell === undefined ? '' : cell;
		}
	}
}
function draw(c) {
	const worst = ['critical', 'warning'].find(s => c.health.some(h => h.state === s)) || 'ok';
	const tps = rate('commits'), conflicts = rate('conflicts'), waits = Object.values(c.waits).reduce((a, b) => a + b, 0);
	$('state').textContent = worst; $('state').className = 'badge ' + worst;
	$('summary').textContent = (c.writers !== 'one' ? '' : c.writer ? c.writer + ' writes, ' : 'no writer, ') + (c.leader ? c.leader + ' leads in term ' + c.term : 'no leader') + ', entry ' + c.commit_index + ', as seen from ' + c.node_name;
	rates.push(tps); if (rates.length > 120) rates.shift();
	drawRing(c, tps > 0); drawChart();
	$('numbers').replaceChildren();
	for (const [value, name] of [[Math.round(tps), 'transactions/s'], [conflicts.toFixed(conflicts && conflicts < 10 ? 1 : 0), 'conflicts/s'],
		[Math.max(0, ...c.members.filter(m => m.reachable).map(m => m.lag_seconds || 0)).toFixed(1) + ' s', 'largest lag'],
		[c.locks_held, 'locks held'], [c.locks_waiting, 'locks waited for'], [waits, 'sessions waiting here']]) {
		const d = put($('numbers'), 'div', {class: 'dim'}); const b = put(d, 'b', {style: 'color:var(--text)'}, value); d.append(name);
	}
	$('joins').replaceChildren();
	for (const m of c.members.filter(m => m.copy_phase)) {
		put($('joins'), 'p', {}, m.node_name + ' gets its tables (' + m.copy_phase + '): ' + bytes(m.copied_bytes) + ' of ' + bytes(m.copy_total));
		put($('joins'), 'progress', {max: Math.max(m.copy_total, 1), value: Math.min(m.copied_bytes, m.copy_total)});
	}
	table('members', ['Member', 'Role', 'Address', 'Applied', 'Lag', 'Disk free', 'Version', 'State'], c.members.map(m => [m.node_name, (m.reachable ? m.role + writes(c, m) : 'not reached') + (m.kind === 'data' ? '' : ' (' + m.kind + ')'), m.address, m.applied_index,
		m.lag_seconds === null ? '' : m.lag_seconds.toFixed(1) + ' s, ' + bytes(m.lag_bytes), m.disk_size ? bytes(m.disk_free) : '', m.version, m.reachable ? stateOf(c, m) : 'critical']));
	const bad = c.health.filter(h => h.state !== 'ok');
	table('health', ['Check', 'Member', 'State', 'Detail', 'What to do'], bad.length ? bad.map(h => [h.check_name, h.node_name, h.state, h.detail, h.hint]) : [[c.health.length + ' checks', '', 'ok', '', '']]);
}
async function look() {
	try {
		const c = await (await fetch('cluster', {signal: AbortSignal.timeout(5000)})).json();
		past.push({t: Date.now(), c}); if (past.length > 4) past.shift();
		draw(c);
	} catch (e) {
		$('state').textContent = 'this member does not answer'; $('state').className = 'badge critical';
	}
	setTimeout(look, 1000);
}
look();
</script>
</html>
$html$$page$;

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

CREATE FUNCTION quorum._latch_catch_up() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET quorum.read_consistency = strong AS $$
BEGIN
	IF current_setting('transaction_isolation') IN ('read committed', 'read uncommitted') AND NOT pg_is_in_recovery() THEN
		PERFORM FROM pg_extension;
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._latch_submit(action text, name text, n bigint, OUT remaining bigint, OUT created boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	call_id text := gen_random_uuid();
	quota bigint := nullif(current_setting('quorum.max_locks'), '0');
	role_quota bigint := nullif(current_setting('quorum.max_locks_per_role'), '0');
	creator name := coalesce(nullif(current_setting('role'), 'none'), session_user);
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a latch must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a latch must have 1 to 1024 bytes';
	ELSIF n IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'count must not be null';
	ELSIF n < 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'count must be at least 1';
	END IF;
	PERFORM quorum.require_version('1.1', 'a latch');
	IF action <> 'create' THEN
		PERFORM quorum._latch_catch_up();
		PERFORM quorum._latch_remaining(name);
	END IF;
	PERFORM quorum._submit_statement(format('SELECT quorum._latch_change(%L, %L, %s, %L, %L, %L, %L, %L)',
		action, name, n, call_id, (to_json(clock_timestamp() AT TIME ZONE 'UTC') #>> '{}') || 'Z',	-- readable whatever DateStyle and TimeZone are
		creator, quota, role_quota));
	BEGIN
		SELECT l.remaining, l.created_by = call_id INTO remaining, created FROM quorum.latch l WHERE l.name = $2;
	EXCEPTION WHEN OTHERS OR query_canceled THEN
		RAISE statement_completion_unknown USING DETAIL = SQLERRM, HINT = 'Do not repeat it.',
			MESSAGE = format('the request for latch "%s" took effect, but its result is unknown', name);
	END;
	-- Under an older snapshot the latch may merely be invisible.
	IF action = 'create' AND remaining IS NULL AND (SELECT count(*) >= quota OR count(*) FILTER (WHERE l.role = creator) >= role_quota FROM quorum.latch l) THEN
		RAISE configuration_limit_exceeded USING MESSAGE = 'too many latches', HINT = 'Drop some with quorum.latch_drop.',
			DETAIL = format('quorum.max_locks allows %s, and quorum.max_locks_per_role %s.', coalesce(quota, 0), coalesce(role_quota, 0));
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum.latch_await(name text, wait interval DEFAULT NULL) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	start timestamptz := clock_timestamp();
BEGIN
	IF wait < interval '0' THEN
		RAISE invalid_parameter_value USING MESSAGE = 'time to wait for a latch must not be negative';
	END IF;
	PERFORM quorum._latch_catch_up();
	WHILE quorum._latch_remaining(name) > 0 LOOP
		IF clock_timestamp() - start >= wait THEN
			PERFORM quorum._latch_catch_up();
			RETURN quorum._latch_remaining(name) = 0;
		END IF;
		PERFORM quorum._pause(clock_timestamp() - start);
	END LOOP;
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

ALTER TABLE quorum.lock_grant ENABLE ROW LEVEL SECURITY;

ALTER TABLE quorum.lock_lease ENABLE ROW LEVEL SECURITY;

ALTER TABLE quorum.lock_loss ENABLE ROW LEVEL SECURITY;

ALTER TABLE quorum.token_key ENABLE ROW LEVEL SECURITY;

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

