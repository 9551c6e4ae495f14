-- Who the writer is. src/features/writer appoints it.

-- The last appointment, as struct Appointment describes it (src/node/writer/writer.h). Without a
-- row all members write.
CREATE TABLE quorum._writer (
	node_id bigint NOT NULL,
	since bigint NOT NULL,
	nonce bigint NOT NULL,
	former bigint NOT NULL,
	member_since bigint NOT NULL,
	taken_over bigint NOT NULL DEFAULT 0,
	xid_ceiling bigint NOT NULL DEFAULT 0
);
REVOKE ALL ON quorum._writer FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._writer', '1.2');

-- Columns of quorum.status.
CREATE FUNCTION quorum._writers() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED
RETURN nullif(current_setting('quorum._status_writers', true), '');
CREATE FUNCTION quorum._writer_name() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED
RETURN nullif(current_setting('quorum._status_writer', true), '');
