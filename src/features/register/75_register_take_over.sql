-- Registers after quorum.force_new_cluster(); called by _register_adopt_voters() before the new voters count

-- The node_id under which this data directory has last accepted or promised anything.
CREATE FUNCTION quorum._register_last_acceptor() RETURNS bigint
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT node_id FROM (SELECT node_id, quorum.hlc_physical(accepted) FROM quorum.register UNION ALL TABLE quorum.register_floor) used(node_id, at)
	WHERE at IS NOT NULL ORDER BY at DESC LIMIT 1
$$;
REVOKE ALL ON FUNCTION quorum._register_last_acceptor() FROM PUBLIC;

-- The newest row of each register. Those of former ids fill in for a member that has yet to get all
-- values after its join. But once it has taken part in a purge, they may be of deleted registers.
CREATE FUNCTION quorum._register_last_rows() RETURNS SETOF quorum.register
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT DISTINCT ON (name) r.* FROM quorum.register r, quorum._register_last_acceptor() latest
	WHERE node_id = latest OR NOT EXISTS (SELECT FROM quorum.register_floor f WHERE f.node_id = latest)
	ORDER BY name, accepted DESC NULLS LAST
$$;
REVOKE ALL ON FUNCTION quorum._register_last_rows() FROM PUBLIC;

-- A new cluster begins with what this data directory has accepted last. That is under another node_id
-- after pg_upgrade, or in a backup whose WAL goes past a join. The other ids will be used again.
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
