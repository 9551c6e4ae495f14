-- What the writer does before it is repaired (src/repair/27_repairs.sql).

-- The one writer is never repaired, so it first makes the source the writer. We ask the source who
-- writes, because a member that has stopped applying does not learn that it has been replaced.
CREATE OR REPLACE FUNCTION quorum._cease_writing(source text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum._status());
BEGIN
	IF quorum._ask_member(source, 'SELECT node_id FROM quorum._writer')::bigint IS DISTINCT FROM me
	THEN
		RETURN;
	END IF;
	RAISE LOG 'pg_quorum: this member hands over to member "%" as the writer, '
		'in order to be repaired', source;
	PERFORM quorum.move_writer(source);
EXCEPTION WHEN OTHERS THEN
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('this member is the writer, and could not hand over to "%s": %s', source,
			SQLERRM), HINT = 'Make another member the writer with quorum.move_writer() first.';
END
$$;
