-- From the first release to 1.0: a step of pg_quorum_convert.sql, which has moved the old tables,
-- and the views and functions that cannot be replaced, to schema quorum_9f2a461.
\echo Use the command "pg_quorum upgrade" to load this file. \quit

-- The script of 1.0 creates the rest, or replaces it and so keeps its OID. The clock types and
-- their operators have not changed, and are left out.
DO $$
DECLARE
	script text := pg_read_file((SELECT setting FROM pg_config WHERE name = 'SHAREDIR') || '/extension/pg_quorum--1.0.sql');
BEGIN
	script := left(script, strpos(script, '-- Clocks: the types') - 1) || substr(script, strpos(script, '-- Advisory locks, leases'));
	script := regexp_replace(script, '^(\\echo .*|CREATE SCHEMA quorum;)$', '', 'gn');
	script := regexp_replace(script, '^CREATE (FUNCTION|VIEW) ', 'CREATE OR REPLACE \1 ', 'gn');
	EXECUTE replace(script, 'MODULE_' || 'PATHNAME', 'MODULE_PATHNAME');
END
$$;

COMMENT ON TYPE quorum.hlc IS 'hybrid logical clock timestamp: time/counter@node';
COMMENT ON FUNCTION quorum.hlc_now() IS 'next timestamp of this server: unique, after everything it has seen';
COMMENT ON FUNCTION quorum.hlc_observe(quorum.hlc) IS 'move the clock past a timestamp from elsewhere, and return the next one';
COMMENT ON FUNCTION quorum.transaction_hlc() IS 'timestamp of this session''s last replicated commit';

CREATE FUNCTION quorum._lamport_list(OUT name text, OUT value quorum.lamport, OUT owner oid)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'lamport_list' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;

CREATE OR REPLACE VIEW quorum.lamport_counters AS
SELECT name, value, pg_get_userbyid(owner) AS owner FROM quorum._lamport_list();

INSERT INTO quorum.replicated_table TABLE quorum_9f2a461.replicated_table;
INSERT INTO quorum.replicated_schema TABLE quorum_9f2a461.replicated_schema;
INSERT INTO quorum.difference TABLE quorum_9f2a461.difference;
INSERT INTO quorum.resync_state TABLE quorum_9f2a461.resync_state;
INSERT INTO quorum.token_key TABLE quorum_9f2a461.token_key;
INSERT INTO quorum.election_value TABLE quorum_9f2a461.election_value;
INSERT INTO quorum.index_job SELECT *, '[]' FROM quorum_9f2a461.index_job;

-- Keys and leases had no role. An empty name, or 0, stands for any.
ALTER TABLE quorum.idempotency DISABLE TRIGGER "!pg_quorum_capture";
INSERT INTO quorum.idempotency SELECT '', * FROM quorum_9f2a461.idempotency;
ALTER TABLE quorum.idempotency ENABLE ALWAYS TRIGGER "!pg_quorum_capture";
INSERT INTO quorum.lock_lease SELECT *, 0 FROM quorum_9f2a461.lock_lease;
