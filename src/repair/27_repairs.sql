--
-- Repairs without a person
--

-- What is wrong with this member in this database. table_id is set where a copy of that table would
-- do.
--
--	stop	it has stopped applying; the arguments describe the error
--	schema	its schema differs
--	mark	a comparison has found that its rows of a table differ
--
-- A member that has stopped applying has no other finding, since what it knows of the rest is out
-- of date.
--
-- A busy member asks every second, and planning takes much longer than running, so the plan
-- is kept.
CREATE FUNCTION quorum._local_findings(stop_reason text, stop_schema text, stop_table text,
	OUT kind text, OUT table_id integer, OUT table_name text, OUT cause text,
	OUT is_of_rows boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	WITH plain AS (SELECT * FROM quorum.replicated_table WHERE NOT asynchronous)
	SELECT 'stop', p.table_id, p.relid::regclass::text, stop_reason, stop_table <> ''
	FROM (SELECT (SELECT coalesce(pg_partition_root(c.oid), c.oid) FROM pg_class c
		JOIN pg_namespace n ON n.oid = relnamespace
		WHERE (nspname, relname) = (stop_schema, stop_table))::oid) t(relid)
	LEFT JOIN plain p USING (relid)
	WHERE stop_reason <> ''
	UNION ALL
	SELECT 'schema', NULL, NULL,
		'its schema differs' || coalesce(' since entry ' || min(log_index), '') || ': ' ||
		array_to_string((array_agg(object || ' ' || problem ORDER BY object))[:3], ', ') ||
		CASE WHEN count(*) > 3 THEN format(', and %s more', count(*) - 3) ELSE '' END, false
	FROM quorum._own_schema_differences() HAVING count(*) > 0 AND stop_reason = ''
	UNION ALL
	-- A mark that has come with a copy may be outdated; _verify_copies() renews or clears it.
	SELECT 'mark', p.table_id, p.relid::regclass::text,
		format('its rows of %s differed at entry %s', d.rel, d.log_index)
			|| CASE WHEN d.skipped IS NOT NULL THEN ', which was skipped' ELSE '' END, true
	FROM quorum.differences d JOIN quorum._status() s USING (node_id)
	LEFT JOIN plain p ON p.relid = d.rel
	WHERE stop_reason = '' AND NOT EXISTS (SELECT FROM quorum._unverified u
		WHERE u.table_id = coalesce(p.table_id, u.table_id));
END
$$;

-- The same for all databases, gravest first, and the kind "files" for a table that is unreadable.
-- Of many marked tables we return those whose last repair is longest ago, so that a few that cannot
-- be repaired do not hide the others. A survey only says where to look: if its findings were out
-- of date, a repair that has worked would seem to have failed.
CREATE FUNCTION quorum._findings(stop_reason text, stop_schema text, stop_table text,
	stop_database oid, OUT database oid, OUT kind text, OUT table_id integer, OUT table_name text,
	OUT cause text, OUT is_of_rows boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan
SET jit = off AS $$
#variable_conflict use_column
DECLARE
	stop_is_further boolean := stop_database <> 0 AND stop_table <> '';
BEGIN
	RETURN QUERY
	SELECT * FROM (
		SELECT 0::oid AS database, *
		FROM quorum._local_findings(stop_reason, stop_schema, stop_table) WHERE NOT stop_is_further
		UNION ALL
		SELECT 0, 'files', NULL, NULL, format('the files of %s%s are damaged: %s', table_name,
			quorum._in_database(database), error), false
		FROM quorum._damage WHERE step = 'rebuild'
		UNION ALL
		SELECT CASE WHEN table_id IS NULL THEN 0 ELSE database END, kind, table_id, table_name,
			cause || CASE kind WHEN 'stop' THEN '' ELSE quorum._in_database(database) END,
			is_of_rows
		FROM (
			SELECT stop_database WHERE stop_is_further
			UNION ALL SELECT database FROM quorum._surveyed WHERE is_damaged AND stop_reason = ''
		) d(database), json_to_recordset(quorum._visit(database,
			format('SELECT json_agg(f) FROM quorum._local_findings(%L, %L, %L) f', stop_reason,
				stop_schema, stop_table))::json)
			f(kind text, table_id integer, table_name text, cause text, is_of_rows boolean)
	) f
	ORDER BY kind = 'mark',
		(SELECT max(id) FROM quorum._repair r JOIN quorum._status() USING (node_id)
			WHERE (r.database, r.table_id) = (f.database, f.table_id)) NULLS FIRST, cause
	LIMIT 6;
END
$$;

-- Why that member has had enough repairs of this kind, or NULL. A fault that keeps coming back
-- needs a person, and each copy is a load on the cluster.
CREATE FUNCTION quorum._repair_limit(node bigint, of_table integer, new_cause text,
	since timestamptz, of_database oid) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN bool_or(outcome = 'ineffective' AND cause = new_cause)
			THEN 'a rebuild has not removed this difference'
		WHEN of_table IS NULL
			AND bool_or(outcome IN ('repaired', 'ineffective') AND started > since)
			THEN 'it has been rebuilt once already within quorum.auto_repair_interval'
		WHEN count(*) FILTER (WHERE started > since) >= 3 THEN
			format('it has had three %s within quorum.auto_repair_interval',
				coalesce('repairs of table ' || max(table_name), 'attempts at a rebuild')) ||
			coalesce(', and the last has failed: '
				|| (array_agg(CASE outcome WHEN 'failed' THEN detail END ORDER BY id DESC))[1],
				'') END
	FROM quorum._repair WHERE node_id = node AND table_id IS NOT DISTINCT FROM of_table
		AND database = of_database AND NOT requested AND method IN ('table', 'rebuild')
$$;

-- True if this very cause has come back after a successful copy of the table. Only members of the
-- last release call this, on their source.
CREATE FUNCTION quorum._needs_rebuild(node bigint, old_cause text) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum._repair
		WHERE (node_id, method, cause, outcome) = (node, 'table', old_cause, 'repaired'))
$$;

-- True if this member has tried a copy of the table for this very cause, and another copy would
-- fare no better: the cause has come back, or the copy has failed because the schemas differ
-- (Q0031). The source has the history, and this member the code. A failure without a code is
-- tried again.
CREATE FUNCTION quorum._copy_is_futile(node bigint, of_table integer, of_database oid,
	old_cause text, source text) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._ask_member(source, format($q$SELECT EXISTS (SELECT FROM quorum._repair
			WHERE (node_id, method, cause) = (%s, 'table', %L)
				AND (outcome = 'repaired' OR outcome = 'failed' AND %L))$q$,
		node, old_cause, code IS NOT DISTINCT FROM 'Q0031'))::boolean
	FROM quorum._ask_database(of_database,
		format('SELECT max(code) FROM quorum.resync_state WHERE table_id = %s', of_table)) code
$$;

-- Begins the repair for one finding and returns NULL, or returns the obstacle. may_rebuild says
-- that the finding has lasted for quorum.auto_repair_delay; until then the result is '' where only
-- a rebuild would do. The cheap checks come first, since the last one reads all rows on all
-- members.
CREATE FUNCTION quorum._try_repair(table_id integer, table_name text, cause text,
	is_of_rows boolean, may_rebuild boolean, database oid DEFAULT 0) RETURNS text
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
	obstacle := quorum._ask_database(CASE WHEN table_id IS NULL THEN 0 ELSE database END,
		format('SELECT quorum._lack_of_room(%L, %L)', table_id, table_name));
	IF obstacle IS NOT NULL THEN
		RETURN obstacle;
	END IF;
	sources := quorum._repair_sources(table_id, NULL, database);
	source := sources.sound[1];
	IF source IS NULL THEN
		RETURN 'no other member is sound: ' || sources.flaws;
	ELSIF table_id IS NOT NULL
		AND quorum._copy_is_futile(me.node_id, table_id, database, cause, source)
	THEN
		RETURN quorum._try_repair(NULL, NULL, cause, is_of_rows, may_rebuild);
	-- With one other member, a difference does not show which of the two has the right rows.
	ELSIF is_of_rows AND cardinality(sources.sound) < 2 THEN
		RETURN format('no second member confirms that "%s" has the right rows', source) ||
			coalesce(': ' || sources.flaws, '');
	END IF;

	-- The history is read on the source, since ours is out of date if we have stopped applying.
	obstacle := quorum._ask_member(source, format('SELECT quorum._repair_limit(%s, %L, %L, %L, %L)',
		me.node_id, table_id, cause, to_json(clock_timestamp()
			- current_setting('quorum.auto_repair_interval')::interval) #>> '{}', database));
	-- The copies are used up. If the last has failed on this member's indexes or files, a rebuild
	-- is the next remedy. A user's function cannot raise these codes (lib/code_limit.c).
	IF obstacle IS NOT NULL AND quorum._ask_database(database, format(
		'SELECT max(code) FROM quorum.resync_state WHERE table_id = %L', table_id)) ~ '^(23505|XX)'
	THEN
		RETURN quorum._try_repair(NULL, NULL, cause, is_of_rows, may_rebuild);
	END IF;
	obstacle := coalesce(obstacle, 'it waits for the repair of member "' ||
		quorum._ask_member(source, format('SELECT quorum._turn_holder(%s, false)', me.node_id))
		|| '"');
	-- Only an administrator may decide to give up what exists on this server alone.
	IF obstacle IS NULL AND table_id IS NULL THEN
		obstacle := 'a rebuild would lose ' || quorum._rebuild_losses(quorum._ask_member(source,
			'SELECT quorum._schema_listing()')::json);
	END IF;
	IF obstacle IS NOT NULL THEN
		RETURN obstacle;
	END IF;

	-- A member that cannot catch up may be the one that the majority lacks, and without a majority
	-- nothing can be compared. A catch-up would have given it the rows of a lone source, too.
	IF cardinality(sources.sound) > 1 OR 'sync failed' <> ALL (quorum._causes(0)) THEN
		source := quorum._ask_member(source,
			format('SELECT quorum._confirmed_source(%L, %L, %L, %L)', sources.sound, me.node_name,
				table_id, database));
	END IF;
	IF source IS NULL THEN
		RETURN format('no two other members agree on %s independently',
			coalesce('the rows of ' || table_name, 'the schema and all rows'));
	END IF;
	ASSERT source <> me.node_name AND source = ANY (sources.sound),
		'the source is another, sound member';
	ASSERT cardinality(sources.sound) > 1 OR NOT is_of_rows,
		'one member''s word overwrites no rows';
	ASSERT table_id IS NOT NULL OR may_rebuild, 'a rebuild waits for quorum.auto_repair_delay';
	PERFORM quorum._cease_writing(source);
	-- If this copy fails before it gets a code, that of an earlier one must not count for it.
	PERFORM quorum._ask_database(database, format(
		'UPDATE quorum.resync_state SET code = NULL WHERE table_id = %s RETURNING code', table_id))
	WHERE table_id IS NOT NULL;
	PERFORM quorum._begin_repair(CASE WHEN table_id IS NULL THEN 'rebuild' ELSE 'table' END,
		table_id, table_name, cause, source, false, false, database);
	RETURN NULL;
END
$$;

-- In the table's database. Returns what was changed.
CREATE FUNCTION quorum._resync_by_number(of_table integer, source text, target text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	SELECT quorum.resync_table((SELECT relid FROM quorum.replicated_table
		WHERE table_id = of_table), source, target);
	SELECT message FROM quorum.resync_state WHERE table_id = of_table AND good;
$$;

-- Carries out the repair of a table that _try_repair() has begun, and that has got the turn.
CREATE FUNCTION quorum._repair_table() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair := (SELECT o FROM quorum._own_repair o);
BEGIN
	PERFORM quorum._end_repair('repaired',
		quorum._ask_database(r.database, format('SELECT quorum._resync_by_number(%s, %L, %L)',
			r.table_id, r.source, r.node_name)));
END
$$;

--
-- For administrators
--

-- Has the apply worker look for a rebuild in quorum._own_repair.
CREATE FUNCTION quorum._wake_rebuild() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_wake_rebuild' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- The apply worker does the rebuild, once it finds a row in quorum._own_repair. That row must
-- commit while the caller's transaction is still open, and we must see its changes at any isolation
-- level. So this function writes and reads the row over a second connection to this server:
-- _ask_member(NULL, ...).
CREATE FUNCTION quorum.rebuild(source text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT m FROM quorum.members m JOIN quorum._status() s USING (node_id)
		WHERE s.role NOT IN ('stopped', 'fenced', 'removed', 'standby'));
	sources record;
	holder text;
	r quorum._own_repair;
BEGIN
	IF me IS NULL OR current_database() <> current_setting('quorum.database') THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'only a member of a cluster can be rebuilt, in its database quorum.database',
			HINT = 'See quorum.status. A server that takes no part has to join again.';
	END IF;
	PERFORM quorum._refuse_on_witness();
	IF source IS NOT NULL
		AND source NOT IN (SELECT node_name FROM quorum.members WHERE kind <> 'witness') THEN
		RAISE undefined_object USING
			MESSAGE = format('there is no member named "%s" that has tables', source);
	ELSIF source = me.node_name THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('member "%s" cannot be its own source', source);
	END IF;

	-- An earlier repair must have been reported before another can begin. If a rebuild is running
	-- already, we only wait for it.
	r := quorum._ask_member(NULL,
		'SELECT quorum._report_repair(); SELECT o FROM quorum._own_repair o')::quorum._own_repair;
	IF (r.method, r.outcome) IS DISTINCT FROM ('rebuild', 'running') THEN
		sources := quorum._repair_sources(NULL, source);
		IF sources.sound = '{}' THEN
			RAISE object_not_in_prerequisite_state USING
				MESSAGE = 'there is no sound member to rebuild this one from',
				DETAIL = format('Of the others, %s.', sources.flaws),
				HINT = 'To take a member whose rows or schema are in doubt, name it: '
					'quorum.rebuild(source => ...).';
		END IF;
		holder := quorum._ask_member(sources.sound[1],
			format('SELECT quorum._turn_holder(%s, true)', me.node_id));
		IF holder IS NULL THEN
			PERFORM quorum._cease_writing(sources.sound[1]);
		END IF;
		IF holder IS NOT NULL OR NOT quorum._ask_member(NULL,
			format($q$SELECT quorum._begin_repair('rebuild', NULL, NULL, %L, %L, true, %L)$q$,
				format('role %I has called quorum.rebuild()', session_user), sources.sound[1],
				source IS NOT NULL))::boolean
		THEN
			RAISE object_in_use USING
				MESSAGE = format('member "%s" is being repaired', coalesce(holder, me.node_name)),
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
			RAISE object_not_in_prerequisite_state USING
				MESSAGE = 'this member could not load the copy that it has saved',
				DETAIL = (SELECT detail FROM quorum._status()),
				HINT = 'Remove the cause. '
					'It keeps trying in the background, unless quorum.status says '
					'that it has stopped.';
		END IF;
		PERFORM pg_sleep(0.1);
	END LOOP;
	-- The row is deleted if the rebuild did not get the turn.
	IF r.outcome IS NULL OR r.outcome = 'failed' THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this member could not be rebuilt, and is unchanged',
			DETAIL = coalesce(r.detail, 'Another member has the turn to be repaired.');
	ELSIF r.detail IS NOT NULL THEN
		RAISE WARNING 'this member was rebuilt: %', r.detail;
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.rebuild(text) IS
	'replaces this member''s schema, roles and rows by those of member source, '
	'by default a sound one, and returns when that is done. '
	'Local objects that depend on the cluster''s are dropped. The writer hands over first. '
	'A rollback does not undo it';
REVOKE ALL ON FUNCTION quorum.rebuild(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.rebuild(text) TO quorum_admin;

-- Why that member does not heal itself, as it reports it; NULL if nothing holds it back.
CREATE FUNCTION quorum._repair_obstacle(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_repair_obstacle' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Rows of quorum.health. The fault itself has a critical row under another check.
CREATE VIEW quorum._repair_health AS
SELECT 'repair' AS check_name, m.node_name,
	CASE WHEN r.failure IS NOT NULL THEN 'critical'
		WHEN r.outcome = 'running' THEN 'warning'
		WHEN obstacle IS NOT NULL AND 'repair is off' <> ALL (quorum._causes(m.node_id))
			THEN 'warning'
		WHEN obstacle IS NULL AND r.outcome <> 'repaired' AND is_faulty THEN 'warning'
		ELSE 'ok' END AS state,
	CASE WHEN r.failure IS NOT NULL THEN format('is being rebuilt, and %s', r.failure)
		WHEN r.outcome = 'running'
			THEN format('is being %s from "%s": %s', done, r.source, shown.cause)
		WHEN obstacle IS NOT NULL THEN 'cannot heal: ' || obstacle
		WHEN r.outcome = 'failed' THEN
			format('%scould not be %s: %s',
				CASE WHEN NOT is_faulty THEN 'has no known fault now, but ' END, done, shown.detail)
		ELSE format('was %s%s at %s: %s', done,
			CASE WHEN r.method <> 'reindex' THEN format(' from "%s"', r.source) END,
			date_trunc('second', r.ended),
			concat_ws('; ', shown.cause, shown.detail)) END AS detail,
	CASE WHEN r.failure IS NOT NULL THEN
			'It has no usable tables until then, '
			'and keeps trying unless the check "copy" says otherwise. '
			'Remove the cause on that member, for example by enlarging a full volume; '
			'its server log has more. '
			'Otherwise give it a new data directory, '
			'and call quorum.join_cluster() with replace => true.'
		WHEN r.outcome = 'running' THEN 'It goes on by itself, also after a restart; '
			'see quorum.join_progress and quorum.status there.'
		WHEN obstacle IS NULL THEN 'Remove the cause. If the member does not try again, '
			'call quorum.resync_table() or quorum.rebuild() there; see quorum.repairs.'
		ELSE 'It heals by itself once that changes. Otherwise call quorum.resync_table() or '
			'quorum.rebuild() on that member; see quorum.repairs.' END AS hint
FROM quorum._members() m CROSS JOIN quorum._repair_obstacle(m.node_id) obstacle
CROSS JOIN LATERAL (
	SELECT m.stopped_index IS NOT NULL OR m.node_id IN (
		SELECT node_id FROM quorum._all_differences
		UNION ALL SELECT node_id FROM quorum._all_schema_differences
		WHERE problem NOT IN ('is invalid', 'could not be copied'))
) f(is_faulty)
LEFT JOIN (
	SELECT DISTINCT ON (node_id) *,
		CASE method WHEN 'reindex' THEN 'given new indexes of ' || table_name
			WHEN 'alter' THEN 'corrected in place'
			ELSE coalesce('given the rows of ' || table_name, 'rebuilt') END AS done
	FROM quorum._known_repair
	WHERE outcome = 'running' OR ended > now() - interval '1 day'
	ORDER BY node_id, id DESC NULLS FIRST
) r ON r.node_id = m.node_id
CROSS JOIN LATERAL (SELECT quorum._visible_detail(r.cause, false),
	quorum._visible_detail(r.detail, r.outcome = 'failed')) shown(cause, detail)
WHERE r.outcome IS NOT NULL OR (obstacle IS NOT NULL AND m.reachable);
GRANT SELECT ON quorum._repair_health TO PUBLIC;
