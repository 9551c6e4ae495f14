-- Background jobs (src/txn/scheduler.c)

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
		OR EXISTS (SELECT FROM quorum.register_config);
END
$$;

-- One part; true: there is more to do at once, in another transaction.
CREATE FUNCTION quorum._housekeeping() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- first, so that no trouble with registers keeps it from running
	PERFORM quorum.resolve_prepared_xacts(min_age => '10 s');
	IF NOT EXISTS (SELECT FROM quorum.register_config) THEN
		RETURN false;
	ELSIF quorum._register_reconfigure() THEN
		RETURN true;
	END IF;
	PERFORM quorum._register_purge();
	RETURN false;
END
$$;
REVOKE ALL ON FUNCTION quorum._due_jobs(), quorum._housekeeping() FROM PUBLIC;
