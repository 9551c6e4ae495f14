-- Transactions over this cluster and other PostgreSQL servers (doc/using/two-phase-commit.md)

-- The gid for PREPARE TRANSACTION on another server, for work that must commit if and only if
-- this transaction does. '/' and anything else may be appended.
CREATE FUNCTION quorum._gid_prefix() RETURNS text LANGUAGE sql STABLE
RETURN format('quorum/%s/', (SELECT cluster_id FROM quorum.status));

CREATE FUNCTION quorum.prepare_gid() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_prepare_gid' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.prepare_gid() IS
	'name for PREPARE TRANSACTION on another server, for work that commits if and only if this transaction does; a '
	'slash and any text may be appended';

CREATE FUNCTION quorum.execute_on(server name, sql text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_execute_on' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.execute_on(name, text) IS
	'runs SQL on a foreign server as part of this transaction, and returns the number of rows';

CREATE FUNCTION quorum._query_server(server name, sql text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_query_server' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._query_server(name, text) FROM PUBLIC;

-- The same on all of them at once, so that one that is silent does not delay the next.
CREATE FUNCTION quorum._query_servers(servers name[], sql text, OUT server name, OUT answer text, OUT error text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_query_servers' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._query_servers(name[], text) FROM PUBLIC;

-- The prefix has shown that the transaction is ours. So its id goes without the code, which
-- would not be recognized once its role has been renamed or dropped.
CREATE FUNCTION quorum._gid_xact_id(gid text) RETURNS text LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN regexp_replace(split_part(gid, '/', 3), '^([0-9]+-[0-9]+-[0-9]+)-[0-9a-f]{16}$', '\1');

CREATE FUNCTION quorum._member_xact_status(node_id bigint, xid bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- As xact_status(). An id NODE:XID is of a transaction that the commit on its own member decides.
CREATE FUNCTION quorum._gid_status(gid text, decide boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN id ~ '^[0-9]+:[0-9]+$'
		THEN coalesce(quorum._member_xact_status(split_part(id, ':', 1)::bigint, split_part(id, ':', 2)::bigint), 'unknown')
		ELSE quorum.xact_status(id, decide) END
	FROM quorum._gid_xact_id(gid) id
$$;

-- The servers that are queried. Their answers can abort transactions, so the right to create a
-- foreign server must not be enough to add one.
CREATE FUNCTION quorum._resolved_servers() RETURNS SETOF name
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.srvname FROM pg_user_mappings m JOIN pg_foreign_server s ON s.oid = m.srvid
	WHERE m.usename = 'quorum_admin' AND quorum._acts_as(pg_get_userbyid(s.srvowner), m.umuser) ORDER BY 1
$$;

-- What is prepared on the servers for which quorum_admin has a user mapping, and what
-- the log says of it. A server that does not answer has a row that says why.
CREATE FUNCTION quorum._prepared_xacts(only_server name DEFAULT NULL, OUT server name, OUT gid text, OUT owner name,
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
REVOKE ALL ON FUNCTION quorum._prepared_xacts(name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._prepared_xacts(name) TO quorum_admin;

CREATE VIEW quorum.prepared_xacts AS SELECT * FROM quorum._prepared_xacts();
COMMENT ON VIEW quorum.prepared_xacts IS
	'what clusters have prepared on the foreign servers for which quorum_admin has a user mapping';
COMMENT ON COLUMN quorum.prepared_xacts.server IS 'the foreign server';
COMMENT ON COLUMN quorum.prepared_xacts.gid IS 'name of the prepared transaction';
COMMENT ON COLUMN quorum.prepared_xacts.owner IS 'the role that prepared it there';
COMMENT ON COLUMN quorum.prepared_xacts.database IS 'its database there';
COMMENT ON COLUMN quorum.prepared_xacts.prepared IS 'when it was prepared';
COMMENT ON COLUMN quorum.prepared_xacts.status IS 'what xact_status() says of it';
COMMENT ON COLUMN quorum.prepared_xacts.detail IS
	'why there is no status: the server does not answer, or it belongs to another cluster';
GRANT SELECT ON quorum.prepared_xacts TO quorum_admin;

-- Finishes what is prepared there as the log says; returns how many. Where the transaction has
-- not reached COMMIT, it is aborted forever first. What is unknown is left for an
-- administrator.
CREATE FUNCTION quorum.resolve_prepared_xacts(server name DEFAULT NULL, min_age interval DEFAULT '0') RETURNS integer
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
COMMENT ON FUNCTION quorum.resolve_prepared_xacts(name, interval) IS
	'commits or rolls back what is prepared on foreign servers, as the log says; returns how many';
REVOKE ALL ON FUNCTION quorum.resolve_prepared_xacts(name, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resolve_prepared_xacts(name, interval) TO quorum_admin;
