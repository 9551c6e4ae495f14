-- Background jobs (src/background/scheduler.c)

-- When the next job of each role is due, in ms from now. The empty role: housekeeping, if
-- there may be any; the scheduler knows when. PL/pgSQL keeps the plan for its frequent calls.
CREATE FUNCTION quorum._due_jobs(OUT role name, OUT due_in_ms bigint) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- '-infinity', which the owner may write there, has no difference to now
	RETURN QUERY SELECT owner, ceil(extract(epoch FROM greatest(min(next_try), now()) - now()) * 1000)::bigint
	FROM quorum.saga JOIN pg_roles ON rolname = owner AND rolcanlogin
	WHERE state IN ('running', 'compensating') AND next_try < 'infinity' GROUP BY owner
	UNION ALL
	SELECT '', 0 WHERE EXISTS (SELECT FROM pg_user_mappings WHERE usename = 'quorum_admin')
		OR EXISTS (SELECT FROM quorum.register_config) OR EXISTS (SELECT FROM quorum._dropped_leases);
END
$$;

-- One part; true: there is more to do at once, in another transaction.
CREATE FUNCTION quorum._housekeeping() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- first, so that no trouble with registers keeps it from running
	PERFORM quorum.resolve_prepared_xacts(min_age => '10 s');
	PERFORM quorum.lease_close(lease) FROM quorum._dropped_leases;
	IF NOT EXISTS (SELECT FROM quorum.register_config) THEN
		RETURN false;
	ELSIF quorum._register_reconfigure() THEN
		RETURN true;
	END IF;
	-- those that DROP OWNED has dropped are read as deleted, and so written back
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, owner, 'rewrite')
	FROM quorum.register JOIN quorum.status USING (node_id)
	WHERE version > 0 AND owner IN (SELECT tag FROM quorum._retired_tag t WHERE t.role IS NULL);
	PERFORM quorum._register_purge();
	RETURN false;
END
$$;
REVOKE ALL ON FUNCTION quorum._due_jobs(), quorum._housekeeping() FROM PUBLIC;
