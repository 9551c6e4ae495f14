-- The cluster's undecided prepared transactions (src/rows/prepared_table.c, which knows
-- the columns).
CREATE TABLE quorum._prepared (
	gid text COLLATE "C" PRIMARY KEY,
	entry bigint NOT NULL,
	owner text NOT NULL,
	prepared timestamptz NOT NULL,
	preparer bigint NOT NULL,
	local_node bigint NOT NULL,
	payload bytea NOT NULL
);
ALTER TABLE quorum._prepared ALTER payload SET STORAGE EXTERNAL;
REVOKE ALL ON quorum._prepared FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._prepared', '1.1');

CREATE FUNCTION quorum.local_prepared_xacts(OUT transaction xid, OUT gid text,
	OUT prepared timestamptz, OUT owner oid, OUT database oid)
RETURNS SETOF record AS 'pg_prepared_xact'
LANGUAGE internal VOLATILE STRICT PARALLEL RESTRICTED ROWS 10;
COMMENT ON FUNCTION quorum.local_prepared_xacts() IS
	'the transactions that are prepared on this server now. '
	'Unlike pg_prepared_xacts, it does not wait for the cluster''s';

-- The number of the database that has that native transaction; no row if it is home.
CREATE FUNCTION quorum._database_of_native(id bigint) RETURNS SETOF oid
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT database FROM quorum.local_prepared_xacts()
	WHERE transaction::text = id::text AND database IN (SELECT quorum._further_databases())
$$;

-- A further database with rows in quorum._prepared has a notice, which commits with its first row
-- (prepared_table_give_notice()). So no process has to visit all databases to find the rows. A
-- native transaction counts as a notice too, in case someone has dropped the replication origin.
--
-- may_have_rows is false if the database is no longer replicated, or if a prepared transaction
-- renames it. That has been certified against all others there, and would keep a visit out until
-- its decision.
CREATE FUNCTION quorum._notices(OUT database oid, OUT may_have_rows boolean, OUT is_awaited boolean)
RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH l AS MATERIALIZED (TABLE pg_locks),
		further(number) AS MATERIALIZED (SELECT quorum._further_databases())
	SELECT number, number IN (TABLE further) AND NOT EXISTS (SELECT FROM l
			WHERE (classid, objid, mode) = ('pg_database'::regclass, number, 'AccessExclusiveLock')
				AND pid IS NULL),
		EXISTS (SELECT FROM l WHERE l.database = number AND NOT granted)
	FROM (SELECT substr(roname, 20)::oid FROM pg_replication_origin
		WHERE roname ~ '^pg_quorum prepared [0-9]+$'
		UNION SELECT database FROM quorum.local_prepared_xacts()
			WHERE database IN (TABLE further)) n(number)
$$;

-- For home's apply worker: the same, and it drops the notices of databases that are gone.
CREATE FUNCTION quorum._review_notices(OUT database oid, OUT may_have_rows boolean,
	OUT is_awaited boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '50ms' AS $$
BEGIN
	FOR database, may_have_rows, is_awaited IN SELECT * FROM quorum._notices() LOOP
		RETURN NEXT;
		CONTINUE WHEN may_have_rows OR database IN (SELECT quorum._further_databases());
		BEGIN
			PERFORM pg_replication_origin_drop('pg_quorum prepared ' || database);
		EXCEPTION WHEN lock_not_available THEN
			NULL;
		END;
	END LOOP;
END
$$;

-- For the apply worker of a further database, which alone inserts rows. True: there is no row, and
-- no notice any more.
CREATE FUNCTION quorum._withdraw_notice() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '10ms' AS $$
BEGIN
	IF EXISTS (SELECT FROM quorum._prepared) THEN
		RETURN false;
	END IF;
	PERFORM pg_replication_origin_drop(roname) FROM pg_replication_origin, pg_database d
	WHERE datname = current_database() AND roname = 'pg_quorum prepared ' || d.oid;
	RETURN true;
EXCEPTION WHEN lock_not_available THEN
	RETURN false;
END
$$;

-- The undecided transactions of all further databases up to an entry, each as its entry's index and
-- its payload in hex, which no encoding can alter. It fails if one of the databases cannot be read.
CREATE FUNCTION quorum._further_prepared(last_entry bigint DEFAULT 9223372036854775807)
RETURNS SETOF text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET lock_timeout = '200ms' AS $$
	SELECT string_to_table(quorum._visit(database, format(
		$q$SELECT string_agg(entry || ' ' || encode(payload, 'hex'), ',') FROM quorum._prepared
			WHERE entry <= %s$q$, last_entry)), ',')
	FROM quorum._notices() WHERE may_have_rows
$$;

-- The same for the table sync of a witness, whose role may read all tables but visits no database.
CREATE FUNCTION quorum._further_prepared_for(last_entry bigint) RETURNS SETOF text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT pg_has_role(session_user, 'pg_read_all_data', 'USAGE') THEN
		RAISE insufficient_privilege USING
			MESSAGE = 'permission denied to read prepared transactions',
			HINT = 'Only members of pg_read_all_data may read them.';
	END IF;
	RETURN QUERY SELECT quorum._further_prepared(last_entry);
END
$$;
REVOKE ALL ON FUNCTION quorum._further_prepared_for(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._further_prepared_for(bigint) TO quorum_admin;

-- The same, but one empty string if a database is locked, or no worker slot is free.
CREATE FUNCTION quorum._try_further_prepared() RETURNS SETOF text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT unnest(ARRAY(SELECT quorum._further_prepared()));
EXCEPTION WHEN lock_not_available OR configuration_limit_exceeded THEN
	RETURN NEXT '';
END
$$;

-- Before the further databases cease to be replicated.
CREATE FUNCTION quorum._refuse_further_prepared(has_any boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF has_any OR EXISTS (SELECT quorum._further_prepared()) THEN
		RAISE object_in_use USING
			MESSAGE = 'cannot release the databases while the cluster has prepared transactions',
			DETAIL = 'pg_prepared_xacts lists them.',
			HINT = 'Finish them with COMMIT PREPARED or ROLLBACK PREPARED.';
	END IF;
END
$$;

-- Before the further databases become replicated. What is prepared there is this server's alone,
-- and a table that it creates would be left out.
CREATE FUNCTION quorum._await_prepared() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	x record;
BEGIN
	FOR x IN SELECT transaction, database FROM quorum.local_prepared_xacts()
		JOIN pg_database d ON d.oid = database WHERE datname <> current_database() LOOP
		CONTINUE WHEN NOT EXISTS (SELECT FROM quorum.local_prepared_xacts()
			WHERE transaction = x.transaction);
		RAISE WARNING USING MESSAGE = format('waiting for prepared transaction %s%s', x.transaction,
			quorum._in_database(x.database)),
			DETAIL = 'A database can be replicated only after its earlier transactions have ended.',
			HINT = 'If its transaction manager is gone, use COMMIT PREPARED or ROLLBACK PREPARED.';
		WHILE EXISTS (SELECT FROM quorum.local_prepared_xacts() WHERE transaction = x.transaction)
		LOOP
			PERFORM pg_sleep(0.05);
		END LOOP;
	END LOOP;
END
$$;

-- PostgreSQL's errors for a database that is to be copied, renamed or dropped.
CREATE FUNCTION quorum._refuse_if_prepared(number oid, is_template boolean, is_forced boolean)
RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	n bigint := (SELECT count(*) FROM quorum.local_prepared_xacts() WHERE database = number);
BEGIN
	IF n > 0 THEN
		RAISE object_in_use USING
			MESSAGE = format('%sdatabase "%s" is being %s',
				CASE WHEN is_template THEN 'source ' END,
				(SELECT datname FROM pg_database WHERE oid = number),
				CASE WHEN is_forced THEN 'used by prepared transactions'
					ELSE 'accessed by other users' END),
			DETAIL = format('There %s using the database.', CASE n
				WHEN 1 THEN 'is 1 prepared transaction'
				ELSE format('are %s prepared transactions', n) END);
	END IF;
END
$$;

-- An event of PgQ has the id of its transaction. A native transaction that is made from its row has
-- another id, so the ticker would take the event for committed, and deliver its batch without it.
CREATE FUNCTION quorum._refuse_prepared_events() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (SELECT FROM pg_locks JOIN pg_inherits ON inhrelid = relation
		WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock' AND relation IN (SELECT oid
			FROM pg_class WHERE relnamespace = to_regnamespace('pgq')))
	THEN
		RAISE feature_not_supported USING
			MESSAGE = 'cannot PREPARE a transaction that has inserted events of PgQ',
			DETAIL = 'After a change of writer it would have another id, and PgQ would skip them.',
			HINT = 'Use COMMIT.';
	END IF;
END
$$;
