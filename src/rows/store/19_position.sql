-- At most one row, which is a PositionRow (src/rows/store/position.c) and is changed in place.
CREATE TABLE quorum._position (
	committed bigint NOT NULL,
	entry bigint NOT NULL,
	lsn bigint NOT NULL,
	changes bigint NOT NULL,
	flags bigint NOT NULL,
	writer bigint NOT NULL,
	ticked bigint NOT NULL,
	database bigint NOT NULL
);
REVOKE ALL ON quorum._position FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._position', '1.4');

-- Is this server's slot of that name one of the cluster (src/pg/slot_decoding.h)?
CREATE FUNCTION quorum._slot_has_label(name name) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_slot_has_label' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
