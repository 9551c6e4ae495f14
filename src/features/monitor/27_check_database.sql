-- What prevents replicating this database, or will surprise. One
-- result, instead of one error per attempt. Column fix is SQL, or an SQL comment.

-- Does the cluster replicate all databases, or will the one that this server founds? See
-- src/member/mode_choice.h.
CREATE FUNCTION quorum._wants_all_databases() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT mode IN ('founding', 'all')
		OR mode = 'auto' AND current_setting('quorum.peers') <> ''
		AND current_setting('quorum.writers') <> 'all'
	FROM coalesce(quorum._databases_mode(), current_setting('quorum.databases')) mode
$$;

-- The planner takes the filtered catalogs for small, and its nested loops would be quadratic in the number of tables.
CREATE FUNCTION quorum._check_tables() RETURNS TABLE (severity text, object text, problem text, fix text)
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
		-- A trigger for replicas alone must not begin to run for clients.
		format('ALTER TABLE %s %s TRIGGER %I', r.name,
			CASE t.tgenabled WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END, t.tgname)
	FROM pg_trigger t JOIN relation r ON r.oid = t.tgrelid WHERE NOT t.tgisinternal AND t.tgenabled IN ('A', 'R')
		AND t.tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace)
	UNION ALL
	SELECT DISTINCT 'warning', 'event trigger ' || quote_ident(evtname),
		'writes at login: logins then fail on a read-only member, without a majority, and when they conflict',
		format('ALTER EVENT TRIGGER %I DISABLE -- or have one writer, '
			'and write only if NOT pg_is_in_recovery()', evtname)
	FROM pattern, writers, at_login WHERE body ~* writes
		AND (are_several
			OR evtname NOT IN (SELECT evtname FROM at_login WHERE body ~* 'pg_is_in_recovery'))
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
	SELECT 'info', 'subscription ' || quote_ident(subname),
		'follows the one writer if its tables are replicated, and else stays on this server', NULL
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

-- The background workers that this server needs so that none has to wait, with its present work.
CREATE FUNCTION quorum._workers_needed(OUT purpose text, OUT workers bigint) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT * FROM (VALUES
		('the permanent ones of pg_quorum', 4 + (current_setting('quorum.http_address') <> '')::int::bigint),
		('applying or copying in parallel',
			greatest(current_setting('quorum.max_parallel_apply_workers')::int, current_setting('quorum.copy_workers')::int)),
		('appointing the writer',
			(coalesce(quorum._writers(), current_setting('quorum.writers')) <> 'all')::int),
		('index jobs', 1),
		('applying in the further databases', (SELECT count(*) FROM pg_database WHERE quorum._wants_all_databases()
			AND datname NOT IN ('template0', current_setting('quorum.database')) AND datconnlimit <> -2)),
		('visiting them', 2 * quorum._wants_all_databases()::int),
		('merging', EXISTS (SELECT FROM quorum.tables WHERE is_asynchronous)::int),
		('feeds', EXISTS (SELECT FROM quorum.feeds
			UNION ALL SELECT FROM quorum._labeled_slot)::int),
		('sagas', least((SELECT count(DISTINCT owner) FROM quorum.saga WHERE state IN ('running', 'compensating')), 8)),
		('logical replication', (current_setting('max_logical_replication_workers') <> '0')::int +
			(SELECT count(*) FROM pg_subscription WHERE subenabled)),
		('other extensions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type !~ '^(pg_quorum|logical replication|autovacuum|wal|parallel worker$)'
			AND backend_type <> ALL ('{client backend,background writer,checkpointer,archiver,startup,io worker,slotsync worker}')))
	) w(purpose, workers) WHERE w.workers > 0;
END
$$;

CREATE FUNCTION quorum._check_settings() RETURNS TABLE (severity text, object text, problem text, fix text)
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
	SELECT 'error', name, 'is 0: members keep their progress in a replication origin', format('ALTER SYSTEM SET %s = 10 -- and restart', name)
	FROM pg_settings WHERE setting = '0' AND name = CASE
		WHEN current_setting('server_version_num')::int >= 180000 THEN 'max_active_replication_origins' ELSE 'max_replication_slots' END
	UNION ALL
	SELECT 'warning', 'default_transaction_isolation', 'is serializable, which prevents write skew only among the sessions of one server',
		'-- set quorum.serializable to cluster'
	WHERE (current_setting('default_transaction_isolation') = 'serializable'
			OR EXISTS (SELECT FROM pg_db_role_setting WHERE 'default_transaction_isolation=serializable' = ANY (setconfig)))
		AND current_setting('quorum.serializable') = 'local'
		AND quorum._writers() IS DISTINCT FROM 'one'
	UNION ALL
	SELECT 'warning', 'max_worker_processes',
		format('is %s, but %s are needed (%s); parallel queries take further ones', current_setting('max_worker_processes'), sum(workers),
			string_agg(purpose || ': ' || workers, ', ')),
		format('ALTER SYSTEM SET max_worker_processes = %s -- and restart', greatest(sum(workers), 16))
	FROM quorum._workers_needed() HAVING sum(workers) > current_setting('max_worker_processes')::int
$$;

-- A server that waits for its peers refuses schema statements unless they are meant for it alone.
-- The fix asks again when it runs, since on a member it has to be replicated.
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

CREATE FUNCTION quorum.check_database() RETURNS TABLE (severity text, object text, problem text, fix text)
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
COMMENT ON FUNCTION quorum.check_database() IS
	'what prevents replicating this database or will surprise, and how to fix it; severity is error, warning or info';

REVOKE ALL ON FUNCTION quorum.check_database(), quorum._check_tables(), quorum._check_settings() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_database(), quorum._check_tables(), quorum._check_settings() TO quorum_admin;
