-- The cluster: creating, joining, leaving, and status

CREATE FUNCTION quorum.create_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_create_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.create_cluster() IS
	'makes this server the first member of a new cluster, and returns the cluster''s id';

-- The token that admits a new server. Keep it out of logs: its holder can become a member.
CREATE FUNCTION quorum.join_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_token' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.join_token() IS 'the secret that admits a new server; its holder can become a member';
REVOKE ALL ON FUNCTION quorum.join_token() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_token() TO quorum_admin;

-- Challenge-response by which a member authenticates itself over its SQL port.
CREATE FUNCTION quorum._member_proof(nonce text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_proof' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum._member_proof(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._member_proof(text) TO quorum_admin;

CREATE FUNCTION quorum.remove_member(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_member(text) IS 'removes a member, running or not; returns when that is committed';

CREATE FUNCTION quorum.alter_member(name text, priority integer DEFAULT NULL, zone text DEFAULT NULL, kind text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_alter_member' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.alter_member(text, integer, text, text) IS
	'changes what is given of a member, running or not; returns when that is committed. An empty zone is none. '
	'kind: data or read_only';
REVOKE ALL ON FUNCTION quorum.alter_member(text, integer, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.alter_member(text, integer, text, text) TO quorum_admin;

CREATE FUNCTION quorum.leave_cluster() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.leave_cluster() IS
	'removes this member. The last one dissolves the cluster, and its tables become ordinary ones';

-- These are functions of their own, so that an update keeps the privileges of those above, and what depends on them.
CREATE FUNCTION quorum.remove_member(name text, force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_member(text, boolean) IS 'force: even if no other member could be the one writer';

CREATE FUNCTION quorum.leave_cluster(force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.leave_cluster(boolean) IS 'force: even if no other member could be the one writer';

REVOKE ALL ON FUNCTION quorum.remove_member(text, boolean), quorum.leave_cluster(boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.remove_member(text, boolean), quorum.leave_cluster(boolean) TO quorum_admin;

CREATE FUNCTION quorum.transfer_leadership(name text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_transfer_leadership' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.transfer_leadership(text) IS
	'makes that member the leader, by default the most up-to-date one; returns when it leads';

REVOKE ALL ON FUNCTION quorum.create_cluster() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.remove_member(text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.leave_cluster() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.transfer_leadership(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster() TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.remove_member(text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.leave_cluster() TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.transfer_leadership(text) TO quorum_admin;

CREATE FUNCTION quorum._status(
	OUT cluster_id uuid, OUT node_name text, OUT node_id bigint, OUT role text,
	OUT leader text, OUT term bigint, OUT commit_index bigint, OUT applied_index bigint,
	OUT last_index bigint, OUT has_quorum boolean, OUT detail text)
AS 'MODULE_PATHNAME', 'quorum_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.status AS SELECT * FROM quorum._status();
COMMENT ON VIEW quorum.status IS 'one row: this member and its view of the cluster';
COMMENT ON COLUMN quorum.status.cluster_id IS 'id of the cluster; NULL without one';
COMMENT ON COLUMN quorum.status.node_name IS 'name of this member';
COMMENT ON COLUMN quorum.status.node_id IS 'its number in the cluster';
COMMENT ON COLUMN quorum.status.role IS
	'leader, follower, candidate, learner, removed, fenced, stopped, or standby on a physical standby';
COMMENT ON COLUMN quorum.status.leader IS 'name of the leader, if one is known';
COMMENT ON COLUMN quorum.status.term IS 'Raft term; it grows with each election';
COMMENT ON COLUMN quorum.status.commit_index IS 'newest entry that is known to be committed';
COMMENT ON COLUMN quorum.status.applied_index IS 'newest entry that this member''s tables contain';
COMMENT ON COLUMN quorum.status.last_index IS 'newest entry in this member''s log';
COMMENT ON COLUMN quorum.status.has_quorum IS 'whether this member is in contact with a majority';
COMMENT ON COLUMN quorum.status.detail IS
	'why it takes no part or does not apply the log, why no member is ready to be the writer, or which of its tables differ; NULL if all is well';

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

CREATE FUNCTION quorum._member_traits(OUT node_id bigint, OUT kind text, OUT priority integer, OUT zone text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_member_traits' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- The states that this server is in, by their names in src/member/permits.c.
CREATE FUNCTION quorum._states() RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_states' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._refuse_on_witness() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_refuse_on_witness' LANGUAGE C VOLATILE PARALLEL RESTRICTED;

-- The causes of that member's trouble, by their names in src/member/cause.c. 0 stands for this
-- server.
CREATE FUNCTION quorum._causes(node_id bigint) RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_causes' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.members AS SELECT * FROM quorum._members();
COMMENT ON VIEW quorum.members IS 'the members, as this one sees them';
COMMENT ON COLUMN quorum.members.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.members.node_id IS 'its number, which is never reused';
COMMENT ON COLUMN quorum.members.address IS 'its quorum.address';
COMMENT ON COLUMN quorum.members.role IS 'its role in Raft';
COMMENT ON COLUMN quorum.members.is_voter IS 'false for a learner, which a read-only member always is';
COMMENT ON COLUMN quorum.members.reachable IS 'whether this member is in contact with it';
COMMENT ON COLUMN quorum.members.last_contact IS 'when it was last heard from';
COMMENT ON COLUMN quorum.members.match_index IS 'newest entry that is known to be in its log; on the leader only';
COMMENT ON COLUMN quorum.members.lag_entries IS 'entries that its log lacks; on the leader only';
COMMENT ON COLUMN quorum.members.lag_applied IS 'committed entries that it has not applied; on the leader only';
COMMENT ON COLUMN quorum.members.applied_index IS 'newest entry that its tables contain';
COMMENT ON COLUMN quorum.members.version IS 'version of its pg_quorum library';
COMMENT ON COLUMN quorum.members.stopped_index IS 'the entry that it cannot apply; NULL while it applies the log';
COMMENT ON COLUMN quorum.members.stopped_reason IS 'why it cannot';
COMMENT ON COLUMN quorum.members.lag_bytes IS 'size of the committed entries that it has not applied';
COMMENT ON COLUMN quorum.members.lag_seconds IS 'how far its tables are behind the log, to a tenth of a second';

-- Large write sets of transactions that are being committed on this member: in all, where
-- role is NULL, and of each role.
CREATE FUNCTION quorum._write_sets(OUT role oid, OUT bytes bigint) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_write_sets' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.write_set_usage AS
SELECT r.rolname AS role, count(w.role) AS write_sets, coalesce(sum(w.bytes), 0)::bigint AS bytes,
	pg_size_bytes(current_setting(CASE WHEN grouping(w.role) = 1 THEN 'quorum.max_write_sets' ELSE 'quorum.max_write_sets_per_role' END)) AS quota
FROM quorum._write_sets() w LEFT JOIN pg_roles r ON r.oid = w.role
GROUP BY GROUPING SETS ((), (w.role, r.rolname));
COMMENT ON VIEW quorum.write_set_usage IS 'memory of large write sets that are being committed on this member';
COMMENT ON COLUMN quorum.write_set_usage.role IS 'the role; NULL for the total';
COMMENT ON COLUMN quorum.write_set_usage.write_sets IS 'their number';
COMMENT ON COLUMN quorum.write_set_usage.bytes IS 'their size';
COMMENT ON COLUMN quorum.write_set_usage.quota IS
	'quorum.max_write_sets_per_role, or quorum.max_write_sets for the total';

GRANT SELECT ON quorum.status, quorum.members, quorum.write_set_usage TO PUBLIC;
