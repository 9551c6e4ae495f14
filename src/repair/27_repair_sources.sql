--
-- Choosing a source
--

-- What _own_flaw() finds in this database.
CREATE FUNCTION quorum._local_flaw(of_table integer) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN EXISTS (SELECT FROM quorum._own_schema_differences()) THEN 'has a schema that differs'
		WHEN EXISTS (SELECT FROM quorum.differences d WHERE node_id = s.node_id
			AND (of_table IS NULL OR rel = (SELECT relid FROM quorum.replicated_table
				WHERE table_id = of_table))) THEN 'has rows that differ'
		WHEN EXISTS (SELECT FROM quorum._unverified WHERE table_id = coalesce(of_table, table_id))
			THEN 'has rows that are still to be compared'
		END
	FROM quorum._status() s
$$;

-- Why this member is no good source for that table of that database, or, if of_table is NULL, for
-- all databases. NULL if it knows of no reason. The member that looks for a source calls this on
-- each candidate, at home.
CREATE FUNCTION quorum._own_flaw(of_table integer, of_database oid DEFAULT 0) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN EXISTS (SELECT FROM quorum._members() WHERE node_id = s.node_id
			AND stopped_index IS NOT NULL) THEN 'has stopped applying the log'
		WHEN EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
			OR EXISTS (TABLE quorum._catch_up) THEN 'is copying tables itself'
		WHEN EXISTS (SELECT FROM quorum._damage WHERE is_grave AND (of_table IS NULL
			OR (database, table_id) = (of_database, of_table))) THEN 'has damaged files'
		ELSE (
			SELECT flaw || quorum._in_database(database) FROM (
				SELECT of_database
				UNION ALL SELECT database FROM quorum._surveyed
				WHERE of_table IS NULL AND (is_damaged OR has_unverified)
			) d(database), quorum._ask_database(database,
				format('SELECT quorum._local_flaw(%L)', of_table)) flaw
			WHERE flaw IS NOT NULL LIMIT 1)
		END
	FROM quorum._status() s
$$;

-- Is it certain that a member which has stopped applying, and so takes part in no comparison, has
-- at most that many rows in that table? Its rows differ anyway by the entries that it lacks, but a
-- source with fewer rows may have lost some. A table that is missing has none.
CREATE FUNCTION quorum._has_no_more_rows(member text, of_table integer, table_name text,
	row_count bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN quorum._ask_member(member, format(
		$q$SELECT coalesce(substring(%s FROM '^[0-9]+')::bigint, 0)$q$, CASE of_table
			WHEN 0 THEN 'quorum._large_object_digest(with_own => false)'
			WHEN 2147483647 THEN format('quorum.table_digest(to_regclass(%L))', table_name)
			ELSE format('quorum.table_digest((SELECT relid FROM quorum.replicated_table WHERE '
				'table_id = %s))', of_table) END))::bigint <= coalesce(row_count, 0);
EXCEPTION WHEN OTHERS THEN
	RETURN false;
END
$$;

-- The candidates whose rows in this database another member confirms, in their order. `target` is
-- the member to be repaired. A candidate may have damage that no comparison has found yet. If the
-- target copied that, two members would agree on the bad rows, and outvote the good ones. So we
-- compare the rows first:
--
--	- For the repair of one table, a member other than the target must have the candidate's rows.
--	- For a rebuild, any member may confirm a table, the target too. A table needs no confirmation
--	  if no member has other rows. A target that cannot read its table may have some.
--	- Nor may a rebuild decide a tie in the schema, so the candidate must have no finding there.
--
-- The word of the candidate's kin (copy/unverified.h) confirms nothing.
--
-- The comparison sorts each table's keys, which the temp_file_limit of clients' sessions must not
-- prevent.
CREATE FUNCTION quorum._confirmed_here(candidates text[], target text, of_table integer)
RETURNS text[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	WITH compared AS MATERIALIZED (
		SELECT v.* FROM (
			SELECT relid FROM quorum.replicated_table
			WHERE table_id = of_table AND relid IS NOT NULL
			UNION ALL SELECT NULL WHERE of_table IS NULL) t, quorum.verify(relid) v
		WHERE digest IS NOT NULL OR of_table IS NOT NULL OR v.node_name = target
			AND target IN (SELECT node_name FROM quorum._members() WHERE stopped_index IS NULL)
	), named AS MATERIALIZED (
		SELECT table_id, format('%I.%I', nspname, relname) AS table_name
		FROM quorum.replicated_table JOIN pg_class c ON c.oid = relid
		JOIN pg_namespace n ON n.oid = relnamespace WHERE table_id = coalesce(of_table, table_id)
		UNION ALL SELECT 0, 'large objects' WHERE of_table IS NULL
		UNION ALL SELECT 2147483647, oid::regclass::text FROM pg_class
		WHERE relkind = 'm' AND of_table IS NULL
	), copied AS (
		-- The comparison has to come first, because it confirms copies.
		SELECT table_name, node_name, array_agg(source) AS sources
		FROM quorum._sources(ARRAY(SELECT DISTINCT table_id FROM named
			WHERE (SELECT count(*) FROM compared) > 0)) JOIN named USING (table_id) GROUP BY 1, 2
	), answer AS MATERIALIZED (
		SELECT table_name, node_name, digest, row_count, sources || node_name AS kin
		FROM compared LEFT JOIN copied USING (table_name, node_name)
	)
	SELECT array_agg(name ORDER BY place) FROM unnest(candidates) WITH ORDINALITY c(name, place)
	WHERE NOT EXISTS (
		SELECT FROM answer own LEFT JOIN answer other
			ON other.table_name = own.table_name AND other.node_name <> name
		WHERE own.node_name = name GROUP BY own.table_name, own.digest, own.row_count
		HAVING CASE
			WHEN bool_or(other.digest = own.digest AND NOT quorum._are_kin(own.kin, other.kin)
				AND (of_table IS NULL OR other.node_name <> target)) THEN false
			WHEN of_table IS NOT NULL
				OR bool_or(other.node_name IS NOT NULL AND other.digest IS DISTINCT FROM own.digest)
				THEN true
			WHEN bool_or(other.node_name = target) THEN false
			ELSE NOT quorum._has_no_more_rows(target,
				(SELECT min(table_id) FROM named WHERE table_name = own.table_name), own.table_name,
				own.row_count) END)
		AND NOT EXISTS (SELECT FROM quorum._schema_difference JOIN quorum._members() USING (node_id)
			WHERE of_table IS NULL AND node_name = name AND quorum._is_mendable(object, problem))
$$;

-- The first candidate that is confirmed in the table's database, or for a rebuild in all. NULL if
-- there is none.
CREATE FUNCTION quorum._confirmed_source(candidates text[], target text, of_table integer,
	of_database oid) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	number oid;
BEGIN
	-- A database whose survey has no inventory is new, and has yet to get the extension.
	FOREACH number IN ARRAY of_database || ARRAY(SELECT quorum._further_databases()
		WHERE of_table IS NULL
		EXCEPT SELECT database FROM quorum._surveyed WHERE inventory IS NULL AND NOT has_failed)
	LOOP
		candidates := quorum._ask_database(number,
			format('SELECT quorum._confirmed_here(%L, %L, %L)', candidates, target,
				of_table))::text[];
		EXIT WHEN candidates IS NULL;
	END LOOP;
	RETURN candidates[1];
END
$$;

-- The members from which this one could be repaired, best first, and what is wrong with the others.
-- A data member is preferred, and then one that does not lead, since the leader has enough to do.
-- With `named`, only that member is considered, and the administrator vouches for its rows and
-- schema.
CREATE FUNCTION quorum._repair_sources(of_table integer, named text, of_database oid DEFAULT 0,
	OUT sound text[], OUT flaws text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	m record;
	flaw text;
BEGIN
	sound := '{}';
	FOR m IN
		SELECT o.*, r.server_version FROM quorum.members o
		LEFT JOIN quorum._reports() r USING (node_id)
		WHERE o.node_id <> (SELECT node_id FROM quorum._status()) AND kind <> 'witness'
			AND node_name = coalesce(named, node_name)
		ORDER BY kind <> 'data', role = 'leader', applied_index DESC NULLS LAST, o.node_id
	LOOP
		BEGIN
			flaw := CASE WHEN NOT m.reachable THEN 'cannot be reached'
				WHEN m.stopped_index IS NOT NULL THEN 'has stopped applying the log'
				WHEN m.kind = 'data' AND NOT m.is_voter THEN 'is joining'
				WHEN of_table IS NULL AND m.server_version / 10000
					> current_setting('server_version_num')::integer / 10000
					THEN 'runs a newer PostgreSQL, whose schema pg_dump cannot read here'
				WHEN named IS NULL THEN quorum._ask_member(m.node_name,
					format('SELECT quorum._own_flaw(%L, %L)', of_table, of_database)) END;
		EXCEPTION WHEN connection_exception OR admin_shutdown OR crash_shutdown
			OR cannot_connect_now OR too_many_connections THEN
			flaw := 'does not answer on its SQL port';
		END;
		IF flaw IS NULL THEN
			sound := sound || m.node_name;
		ELSE
			flaws := concat_ws(', ', flaws, format('"%s" %s', m.node_name, flaw));
		END IF;
	END LOOP;
	IF sound = '{}' THEN
		flaws := coalesce(flaws, 'there is no other member with tables');
	END IF;
END
$$;

-- Called before this member is repaired from the source. While all members write, nothing has to be
-- done. src/features/writer replaces this function.
CREATE FUNCTION quorum._cease_writing(source text) RETURNS void LANGUAGE sql AS '';
