-- What has happened to the cluster (README.md)

-- The last 1,000 events. Only log entries write this table. The columns named public_* quote
-- nothing that users have named or written, so HTTP clients may see them.
CREATE TABLE quorum._history (
	id bigint NOT NULL,
	started timestamptz NOT NULL,
	event text NOT NULL,
	node_name text,
	detail text NOT NULL,
	cause text NOT NULL,
	duration interval,
	public_detail text,		-- NULL: the same as detail
	public_cause text,		-- likewise
	awaits bigint			-- the appointment or the member whose completion ends the duration
);
REVOKE ALL ON quorum._history FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._history', '1.4');

-- One row: the list of members from which the next change of membership starts.
CREATE TABLE quorum._known_members (as_of bigint NOT NULL, cluster_id uuid, members jsonb NOT NULL);
REVOKE ALL ON quorum._known_members FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._known_members', '1.4');

-- Puts a call of a feature's command into the log, and returns the entry's index.
CREATE FUNCTION quorum._submit_command(statement text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_submit_command' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- For commands of the log. The keys are the columns of quorum._history. No member may stop for the
-- sake of the history, least of all during a failover on a full disk.
CREATE FUNCTION quorum._note_event(facts jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	next_id bigint;
BEGIN
	next_id := (SELECT coalesce(max(id), 0) + 1 FROM quorum._history);
	INSERT INTO quorum._history SELECT *
	FROM jsonb_populate_record(NULL::quorum._history, facts || jsonb_build_object('id', next_id));
	DELETE FROM quorum._history WHERE id <= next_id - 1000;
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'pg_quorum: could not add an event to the history: %', SQLERRM;
END
$$;

-- The time and cause of an event that the calling session brings about.
CREATE FUNCTION quorum._requested_here() RETURNS jsonb
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_build_object('started', clock_timestamp(), 'public_cause', cause,
		'cause', format('%s by role %I', cause, session_user))
	FROM concat('requested on ', current_setting('quorum.node_name')) cause
$$;

--
-- Changes of writer
--

-- The last argument of an appointment, as a literal. Only the member that proposes the entry knows
-- why it does. This function is on the way of a failover, so it reads only shared memory.
CREATE FUNCTION quorum._describe_appointment(former bigint, node bigint, is_requested boolean)
RETURNS text LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quote_literal(jsonb_build_object('event', 'writer', 'node_name', new.node_name,
		'detail', CASE WHEN node = 0 THEN 'all members write'
			WHEN former = 0 THEN 'becomes the only writer'
			WHEN former = node THEN 'is the writer again'
			ELSE 'takes over' || coalesce(' from ' || old.node_name, '') END,
		'started', CASE WHEN is_lost THEN coalesce(old.last_contact, now()) ELSE now() END,
		'cause', CASE WHEN former = 0 THEN 'the cluster was founded'
			WHEN former = node THEN 'it had restarted, or lost its lease'
			WHEN old.node_id IS NULL THEN 'the writer has ceased to be a member'
			WHEN is_lost THEN old.node_name || ': it cannot be reached'
			-- The part in parentheses can quote an error.
			ELSE old.node_name || ': ' || coalesce(split_part(judged.obstacle, ' (', 1),
				'it has stepped down, as at a shutdown') END) ||
		CASE WHEN is_requested THEN quorum._requested_here() ELSE '{}' END)
	FROM (SELECT) one
	LEFT JOIN quorum._members() new ON new.node_id = node
	LEFT JOIN quorum._members() old ON old.node_id = former
	LEFT JOIN quorum._writer_candidates() judged ON judged.node_id = former,
	LATERAL (SELECT former <> node AND old.node_name <> current_setting('quorum.node_name') AND
		(NOT old.reachable OR old.last_contact < now() - interval '1.4 s')) contact(is_lost)
$$;

-- The log's command from version 1.4 on. A nominee's acceptance continues the nomination's event.
CREATE FUNCTION quorum._appoint_writer(replaced bigint, node bigint, new_nonce bigint, facts jsonb)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	former record;
	entry bigint;
BEGIN
	SELECT * INTO former FROM quorum._writer;
	PERFORM quorum._appoint_writer(replaced, node, new_nonce);
	entry := (SELECT since FROM quorum._writer WHERE since IS DISTINCT FROM former.since);
	IF entry IS NULL OR node = 0 AND coalesce(former.node_id, 0) = 0 THEN
		RETURN;
	ELSIF node = former.node_id AND former.nonce = 0 THEN
		PERFORM quorum._continue_event('writer', replaced, entry, NULL);
	ELSE
		-- When the pause of a restart began is not known.
		PERFORM quorum._note_event(facts || jsonb_build_object('awaits',
			CASE WHEN node IS DISTINCT FROM former.node_id THEN entry END));
	END IF;
END
$$;

-- Lets an event await something else, or ends it.
CREATE FUNCTION quorum._continue_event(kind text, awaited bigint, next bigint, ended timestamptz)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE quorum._history SET awaits = next,
		duration = CASE WHEN ended IS NOT NULL THEN greatest(ended - started, '0') END
	WHERE id = (SELECT max(id) FROM quorum._history WHERE (event, awaits) = (kind, awaited));
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'pg_quorum: could not complete an event of the history: %', SQLERRM;
END
$$;

-- The log's command: the writer takes writes under that appointment. The time is as C has it.
CREATE FUNCTION quorum._note_admission(appointment bigint, time_us bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._continue_event('writer', appointment, NULL,
		timestamptz '2000-01-01 00:00+00' + time_us * interval '1 us')
$$;

--
-- Changes of membership
--

-- In a round of the maintenance worker. The leader puts the list of members into the log if that
-- has changed. A cluster that has never had a second member has no such history yet.
CREATE FUNCTION quorum._watch_members() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- The last member has this lock while it leaves (history_feature.c).
	IF NOT quorum._private_lock('quorum._known_members', exclusive => false, wait => false) THEN
		RETURN;
	END IF;
	PERFORM quorum._submit_command(format('SELECT quorum._note_members(%s, %L, %L, %L)',
		s.commit_index, s.cluster_id, m.members, to_json(clock_timestamp()) #>> '{}'))
	FROM quorum._status() s LEFT JOIN quorum._known_members k ON true, (
		SELECT jsonb_agg(m ORDER BY node_id) AS members FROM (
			SELECT node_id, node_name, address, is_voter, kind, priority, zone
			FROM quorum._members() JOIN quorum._member_traits() USING (node_id)) m) m
	WHERE s.role = 'leader' AND s.has_quorum AND CASE WHEN k.members IS NULL
		THEN jsonb_array_length(m.members) > 1
		ELSE (k.cluster_id, k.members) <> (s.cluster_id, m.members) END
		-- A leader that does not apply the log would send the same list again and again.
		AND NOT EXISTS (SELECT FROM quorum._members()
			WHERE node_id = s.node_id AND lag_seconds > 1);
EXCEPTION WHEN OTHERS THEN
	RAISE DEBUG 'pg_quorum: could not note a change of membership: %', SQLERRM;
END
$$;

-- The log's command. A former leader's list may come late, so it says which entry it knew.
CREATE FUNCTION quorum._note_members(entry bigint, cluster uuid, list jsonb, noticed timestamptz)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known record;
	m record;
BEGIN
	SELECT * INTO known FROM quorum._known_members;
	IF known.cluster_id = cluster AND known.as_of > entry THEN
		RETURN;
	END IF;
	FOR m IN
		SELECT coalesce(new, old) ->> 'node_name' AS name, old, new,
			(coalesce(new, old) -> 'node_id')::bigint AS id
		FROM jsonb_array_elements(known.members) old
		FULL JOIN jsonb_array_elements(list) new ON old -> 'node_id' = new -> 'node_id'
		WHERE old IS DISTINCT FROM new ORDER BY id
	LOOP
		-- The vote completes a join, and is no event of its own.
		IF m.new -> 'is_voter' = 'true' THEN
			PERFORM quorum._continue_event('member', m.id, NULL, noticed);
		END IF;
		CONTINUE WHEN m.old - 'is_voter' = m.new - 'is_voter';
		PERFORM quorum._note_event(jsonb_build_object('started', noticed, 'event', 'member',
			'node_name', m.name, 'detail', detail, 'cause', cause,
			'awaits', CASE WHEN m.old IS NULL AND m.new -> 'is_voter' = 'false' THEN m.id END))
		FROM (
			SELECT 'is removed', CASE WHEN known.cluster_id <> cluster THEN 'force_new_cluster()'
				WHEN list @> jsonb_build_array(jsonb_build_object('node_name', m.name))
					THEN 'another server has replaced it'
				ELSE 'remove_member() or leave_cluster()' END
			WHERE m.new IS NULL
			UNION ALL
			SELECT format('is a member (%s)', m.new ->> 'kind'), 'the history begins'
			WHERE known.members IS NULL AND m.new -> 'is_voter' = 'true'
			UNION ALL
			SELECT format('joins (%s)', m.new ->> 'kind'), 'join_cluster() or quorum.peers'
			WHERE m.old IS NULL AND (known.members IS NOT NULL OR m.new -> 'is_voter' = 'false')
			UNION ALL
			SELECT string_agg(format('%s is %s', key, coalesce(value, 'none')), ', ' ORDER BY key),
				CASE WHEN bool_and(key = 'address') THEN 'its quorum.address'
					ELSE 'alter_member()' END
			FROM jsonb_each_text(m.new - 'is_voter')
			WHERE m.old IS NOT NULL AND value IS DISTINCT FROM m.old ->> key HAVING count(*) > 0
		) change(detail, cause);
	END LOOP;
	DELETE FROM quorum._known_members;
	INSERT INTO quorum._known_members VALUES (entry, cluster, list);
EXCEPTION WHEN OTHERS THEN
	RAISE LOG 'pg_quorum: could not note a change of membership: %', SQLERRM;
END
$$;

REVOKE ALL ON FUNCTION quorum._note_event(jsonb), quorum._note_admission(bigint, bigint),
	quorum._appoint_writer(bigint, bigint, bigint, jsonb), quorum._watch_members(),
	quorum._continue_event(text, bigint, bigint, timestamptz),
	quorum._note_members(bigint, uuid, jsonb, timestamptz) FROM PUBLIC;

--
-- Showing it
--

-- Repairs have a table of their own.
CREATE VIEW quorum._all_events AS
SELECT started, event, node_name, detail, cause, duration,
	coalesce(public_detail, detail) AS public_detail,
	coalesce(public_cause, cause) AS public_cause, id
FROM quorum._history
UNION ALL
SELECT started, 'repair', node_name, concat_ws(' ', method, table_name) || ': ' || outcome,
	quorum._visible_detail(cause, false), ended - started, method || ': ' || outcome,
	'shown in SQL only', id
FROM quorum._known_repair;
GRANT SELECT ON quorum._all_events TO PUBLIC;

CREATE VIEW quorum.history AS
SELECT started, event, node_name, detail, cause, duration FROM quorum._all_events
ORDER BY started, id;
GRANT SELECT ON quorum.history TO PUBLIC;
COMMENT ON VIEW quorum.history IS 'the last 1,000 changes, and the repairs';
COMMENT ON COLUMN quorum.history.started IS 'when';
COMMENT ON COLUMN quorum.history.event IS 'writer, member, drain, setting or repair';
COMMENT ON COLUMN quorum.history.node_name IS 'the member';
COMMENT ON COLUMN quorum.history.detail IS 'what happened';
COMMENT ON COLUMN quorum.history.cause IS 'why';
COMMENT ON COLUMN quorum.history.duration IS 'of the failover, join, drain or repair';
