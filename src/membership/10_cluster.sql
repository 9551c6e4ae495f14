-- The cluster: creating, joining, leaving, and status

CREATE FUNCTION quorum.create_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_create_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The token that admits a new server. Keep it out of logs: its holder can become a member.
CREATE FUNCTION quorum.join_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_token' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum.join_token() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_token() TO quorum_admin;

-- Challenge-response by which a member authenticates itself over its SQL port.
CREATE FUNCTION quorum._member_proof(nonce text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_proof' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum._member_proof(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._member_proof(text) TO quorum_admin;

CREATE FUNCTION quorum.remove_member(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.leave_cluster() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.transfer_leadership(name text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_transfer_leadership' LANGUAGE C VOLATILE PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum.create_cluster() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.remove_member(text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.leave_cluster() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.transfer_leadership(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster() TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.remove_member(text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.leave_cluster() TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.transfer_leadership(text) TO quorum_admin;

CREATE FUNCTION quorum.xact_status(id text, decide boolean DEFAULT false) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._status(
	OUT cluster_id uuid, OUT node_name text, OUT node_id bigint, OUT role text,
	OUT leader text, OUT term bigint, OUT commit_index bigint, OUT applied_index bigint,
	OUT last_index bigint, OUT has_quorum boolean, OUT detail text)
AS 'MODULE_PATHNAME', 'quorum_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.status AS SELECT * FROM quorum._status();

CREATE FUNCTION quorum._members(
	OUT node_name text, OUT node_id bigint, OUT address text, OUT role text,
	OUT is_voter boolean, OUT reachable boolean, OUT last_contact timestamptz,
	OUT match_index bigint, OUT lag_entries bigint, OUT lag_applied bigint,
	OUT applied_index bigint, OUT version text,
	OUT stopped_index bigint, OUT stopped_reason text,
	OUT lag_bytes bigint, OUT lag_seconds float8)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_members' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED
ROWS 5;	-- the default of 1000 would have joins of it compiled by JIT

CREATE VIEW quorum.members AS SELECT * FROM quorum._members();

-- Large write sets of transactions that are being committed on this member: in all, where
-- role is NULL, and of each role.
CREATE FUNCTION quorum._write_sets(OUT role oid, OUT bytes bigint) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_write_sets' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.write_set_usage AS
SELECT r.rolname AS role, count(w.role) AS write_sets, coalesce(sum(w.bytes), 0)::bigint AS bytes,
	pg_size_bytes(current_setting(CASE WHEN grouping(w.role) = 1 THEN 'quorum.max_write_sets' ELSE 'quorum.max_write_sets_per_role' END)) AS quota
FROM quorum._write_sets() w LEFT JOIN pg_roles r ON r.oid = w.role
GROUP BY GROUPING SETS ((), (w.role, r.rolname));

GRANT SELECT ON quorum.status, quorum.members, quorum.write_set_usage TO PUBLIC;
