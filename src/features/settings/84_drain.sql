-- Draining a member (README.md)

-- Only log entries write this table. A member's number is never used again.
CREATE TABLE quorum._drained (node_id bigint PRIMARY KEY);
REVOKE ALL ON quorum._drained FROM PUBLIC;
GRANT SELECT ON quorum._drained TO PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._drained', '1.4');

-- Copies that table into shared memory, for the choice of the writer and for the health checks.
CREATE FUNCTION quorum._publish_drained() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_publish_drained' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- The log's command. It also forgets former members, since shared memory has room for one cluster.
CREATE FUNCTION quorum._store_drain(node bigint, is_drained boolean, members bigint[], facts jsonb)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF is_drained = EXISTS (SELECT FROM quorum._drained WHERE node_id = node) THEN
		RETURN;
	END IF;
	DELETE FROM quorum._drained WHERE node_id = node OR node_id <> ALL (members);
	INSERT INTO quorum._drained SELECT node WHERE is_drained;
	PERFORM quorum._continue_event('drain', node, NULL, (facts ->> 'started')::timestamptz);
	PERFORM quorum._note_event(facts || jsonb_build_object('event', 'drain',
		'detail', CASE WHEN is_drained THEN 'is drained' ELSE 'serves again' END,
		'awaits', CASE WHEN is_drained THEN node END));
	PERFORM quorum._publish_drained();
END
$$;

CREATE FUNCTION quorum.drain(name text, drained boolean DEFAULT true) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	node bigint := (SELECT node_id FROM quorum._members() WHERE node_name = name);
BEGIN
	PERFORM quorum._require_place_to_manage('draining');
	IF num_nulls(name, drained) > 0 THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments must not be null';
	ELSIF node IS NULL THEN
		RAISE undefined_object USING MESSAGE = format('member "%s" does not exist', name),
			HINT = 'See quorum.members.';
	ELSIF (SELECT kind = 'witness' FROM quorum._member_traits() WHERE node_id = node) THEN
		RAISE wrong_object_type USING MESSAGE = format('member "%s" is a witness', name),
			HINT = 'A witness serves no clients, so it needs no draining.';
	END IF;
	IF NOT quorum._applies_within(quorum._submit_command(format(
		'SELECT quorum._store_drain(%s, %L, %L, %L)', node, drained,
		ARRAY(SELECT node_id FROM quorum._members()),
		quorum._requested_here() || jsonb_build_object('node_name', name))), '10 s')
	THEN
		RAISE WARNING 'this member has not applied the change yet'
			USING HINT = 'It counts on each member that has applied the log.';
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.drain(text, boolean) IS
	'keeps clients away from a member; false ends that';
REVOKE ALL ON FUNCTION quorum.drain(text, boolean),
	quorum._store_drain(bigint, boolean, bigint[], jsonb) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.drain(text, boolean) TO quorum_admin;
