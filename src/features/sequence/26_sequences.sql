-- Replacements for PostgreSQL's sequence functions. For a cluster-wide sequence, each member
-- draws values from blocks allocated through the log.
CREATE FUNCTION quorum.nextval(sequence regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_nextval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.nextval(regclass) IS
	'replaces nextval(): no two members draw the same value';

CREATE FUNCTION quorum.setval(sequence regclass, value bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_setval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.setval(regclass, bigint) IS
	'replaces setval(): takes effect on all members';

CREATE FUNCTION quorum.setval(sequence regclass, value bigint, is_called boolean) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_setval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.setval(regclass, bigint, boolean) IS
	'replaces setval(): takes effect on all members';

CREATE FUNCTION quorum.currval(sequence regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_currval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.currval(regclass) IS 'replaces currval()';

CREATE FUNCTION quorum.lastval() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_lastval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lastval() IS 'replaces lastval()';

CREATE FUNCTION quorum.pg_sequence_last_value(regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_sequence_last_value' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_sequence_last_value(regclass) IS
	'replaces pg_sequence_last_value(): '
	'on the one writer, the last value that was drawn rather than claimed';

CREATE FUNCTION quorum.pg_sequence_last_value(regclass, bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_sequence_last_value_column'
	LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.pg_sequence_last_value(regclass, bigint) IS
	'replaces column last_value of a sequence, which is its second argument, in the same way';

-- The log's commands.
CREATE FUNCTION quorum._claim_sequence(sequence text, node bigint, incarnation bigint, first bigint,
	increment bigint, count bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_claim_sequence' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._set_sequence(sequence text, value bigint, is_called boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_sequence' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
