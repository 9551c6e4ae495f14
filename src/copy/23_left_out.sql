-- Objects that a join or a rebuild has left out
--
-- An object that this server cannot create, and that holds no rows or constraint, does not keep the
-- server out of the cluster. The member has no vote on such an object, and no repair follows, since
-- another copy would fare no better. So the members that have the object are never outvoted.

-- A row counts as long as the object has that definition here; NULL means that it is missing. The
-- next join or rebuild replaces the rows. Server-local.
CREATE TABLE quorum._uncopied (
	object text NOT NULL,
	definition text,
	reason text NOT NULL
);
REVOKE ALL ON quorum._uncopied FROM PUBLIC;
GRANT SELECT ON quorum._uncopied TO quorum_admin;
INSERT INTO quorum._local_table VALUES ('quorum._uncopied');

-- Does a table, a materialized view or a domain's constraint here depend on that object?
CREATE FUNCTION quorum._rows_depend_on(class oid, id oid) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE user_of(class, id) AS (
		SELECT class, id
		UNION
		-- A part leads to its whole, as the rule of a view does.
		SELECT e.classid, e.objid FROM user_of u, LATERAL (
			SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = (u.class, u.id)
			UNION ALL
			SELECT refclassid, refobjid FROM pg_depend
			WHERE (classid, objid) = (u.class, u.id) AND deptype IN ('a', 'i')) e
	)
	SELECT EXISTS (SELECT FROM user_of u WHERE u.class = 'pg_constraint'::regclass
		OR (u.class, u.id) IN (SELECT tableoid, oid FROM pg_class WHERE relkind IN ('r', 'p', 'm')))
$$;

-- Of the objects in which a new copy is unlike its source, those that a member can do without.
-- `here` and `there` are the arrays "objects" of the two listings.
--
-- What rows or constraints need is never missing alone, since its table would be missing too. An
-- object that differs counts only if all statements have worked, so that it has its owner and its
-- privileges. It may also differ because it was changed at the source meanwhile, so an earlier
-- attempt must have failed in the same way. For a further database, tablesync_dump.c checks that.
CREATE FUNCTION quorum._dispensable(objects text[], here json, there json)
RETURNS SETOF quorum._uncopied
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH unlike AS MATERIALIZED (
		SELECT object, t.classid, h.objid, coalesce(h.definition, h.digest) AS definition
		FROM json_to_recordset(there) t(object text, classid oid)
		LEFT JOIN json_to_recordset(here) h(object text, objid oid, definition text, digest text)
			USING (object)
		WHERE object = ANY (objects)
	), whole AS MATERIALIZED (
		SELECT * FROM unlike
		WHERE (object ^@ 'view ' OR object ^@ 'foreign table '
				-- Only the statement of an index that is not unique is listed with this word.
				OR object ^@ 'index ' AND replace(object, '"', '') IN (
					SELECT s.object FROM quorum._skipped_statement s)
				OR classid = ANY ('{pg_proc, pg_type, pg_operator, pg_opclass, pg_opfamily, pg_cast,
					pg_collation, pg_conversion, pg_ts_config, pg_ts_dict, pg_ts_parser,
					pg_ts_template, pg_statistic_ext, pg_language, pg_transform, pg_am,
					pg_extension, pg_foreign_data_wrapper, pg_foreign_server, pg_user_mapping,
					pg_event_trigger, pg_publication, pg_publication_rel,
					pg_publication_namespace}'::regclass[]))
			AND (objid IS NULL OR NOT EXISTS (TABLE quorum._skipped_statement)
				AND (current_database() <> current_setting('quorum.database')
					OR EXISTS (SELECT FROM quorum._failed_attempt WHERE code = '55000'))
				AND NOT quorum._rows_depend_on(classid, objid))
	)
	SELECT object, definition, coalesce(quorum._skip_reason(object),
		object || ': a dump does not reproduce it')
	FROM unlike u
	WHERE object IN (SELECT object FROM whole)
		-- The rules, triggers, constraints and defaults of a missing view or foreign table.
		OR objid IS NULL AND EXISTS (
			SELECT FROM whole w, substring(w.object, '^(?:view|foreign table) (.*)') name
			WHERE w.objid IS NULL AND (right(u.object, length(name) + 4) = ' on ' || name
				OR u.object ^@ ('default value for ' || name || '.')))
$$;
