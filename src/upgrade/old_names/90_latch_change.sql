-- The log command of latches, which a member of 1.3 can send, and which old entries contain

-- The apply worker runs this, so it must not fail. The update script keeps the latches as an
-- ordinary table, if there are any, and the change goes there. The server log has the change in
-- any case. Only a superuser's table will do, since its triggers would run with our rights.
CREATE FUNCTION quorum._latch_change(action text, name text, n bigint, call_id text, at timestamptz,
	creator name DEFAULT NULL, quota bigint DEFAULT NULL, role_quota bigint DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	outcome text := 'This member keeps no latches, so only this message records the request.';
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege
			USING MESSAGE = 'quorum._latch_change is part of the log and cannot be called';
	END IF;
	IF EXISTS (SELECT FROM pg_class c JOIN pg_roles r ON r.oid = relowner
		WHERE c.oid = to_regclass('quorum_kept.latch') AND relkind = 'r' AND rolsuper)
	THEN
		BEGIN
			INSERT INTO quorum_kept.latch SELECT $2, n, n, call_id, at, creator
			FROM quorum_kept.latch l
			HAVING action = 'create' AND (count(*) >= quota
				OR count(*) FILTER (WHERE l.role = creator) >= role_quota) IS NOT TRUE
			ON CONFLICT DO NOTHING;
			UPDATE quorum_kept.latch l SET remaining = greatest(l.remaining - n, 0)
			WHERE action = 'count' AND l.name = $2;
			DELETE FROM quorum_kept.latch l WHERE action = 'drop' AND l.name = $2;
			outcome := 'Table quorum_kept.latch has the result.';
		EXCEPTION WHEN OTHERS THEN
			outcome := format('Table quorum_kept.latch could not be changed: %s.', SQLERRM);
		END;
	END IF;
	RAISE WARNING USING
		MESSAGE = format('the log has a request for latch "%s": %s %s', name, action, n),
		DETAIL = outcome,
		HINT = 'Latches have been removed. Use a counter in a replicated table, and NOTIFY.';
END
$$;
