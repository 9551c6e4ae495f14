\echo Use "ALTER EXTENSION pg_quorum UPDATE" to load this file. \quit

SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

DO $$
BEGIN
	-- The catalog already has the version that we are going to.
	IF quorum._version_number((TABLE quorum._version)) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('cannot go back to version %s of pg_quorum', quorum._catalog_version()),
			DETAIL = format('The cluster''s version has risen to %s.', (TABLE quorum._version)),
			HINT = 'Only a backup of the whole cluster from before the upgrade leads back.';
	END IF;
END
$$;

DELETE FROM quorum._local_table WHERE rel = 'quorum._added_table'::regclass;

DELETE FROM quorum._local_table WHERE rel = 'quorum.register_floor'::regclass;

DELETE FROM quorum._local_table WHERE rel = 'quorum._catch_up'::regclass;

DELETE FROM quorum._local_table WHERE rel = 'quorum._own_large_object'::regclass;

DELETE FROM quorum._local_table WHERE rel IN ('quorum._object_origin'::regclass, 'quorum._schema_difference'::regclass);

DO $$
DECLARE
	members CONSTANT regclass := 'quorum.members';
	kept CONSTANT integer := 17;
BEGIN
	IF EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = members AND refobjsubid > kept) THEN
		RAISE dependent_objects_still_exist USING MESSAGE = 'other objects depend on columns kind, priority or zone of quorum.members',
			HINT = 'Drop them first: version 1.0 does not have these columns.';
	END IF;
	DELETE FROM pg_description WHERE classoid = 'pg_class'::regclass AND objoid = members AND objsubid > kept;
	WITH columns AS (DELETE FROM pg_attribute WHERE attrelid = members AND attnum > kept)
	UPDATE pg_class SET relnatts = kept WHERE oid = members;
END
$$;

DROP VIEW quorum.stat_replication, quorum.join_progress;

CREATE OR REPLACE VIEW quorum.locks AS
SELECT l.key_type, l.key, l.mode, l.granted, m.node_name, l.pid, l.lease, l.token, l.hold_count,
	l.acquired_at, l.expires_in, l.queue_position, l.waited
FROM quorum._locks() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;

CREATE OR REPLACE VIEW quorum.lock_history AS
SELECT h.key_type, h.key, h.mode, h.token, m.node_name, h.pid, h.lease, h.cause, h.role, h.reason,
	h.lost_at, h.index
FROM quorum._lock_history() h LEFT JOIN quorum._members() m ON m.node_id = h.node_id;

DO $$
BEGIN
	DROP VIEW quorum.idempotency;
	ALTER TABLE quorum._idempotency RENAME TO idempotency;
END
$$;

ALTER TABLE quorum.index_job DISABLE ROW LEVEL SECURITY;

DELETE FROM quorum._local_table WHERE rel IN ('quorum._script_settings'::regclass, 'quorum._subscription_home'::regclass);

DELETE FROM quorum._local_table WHERE rel IN ('quorum._feed_slot'::regclass, 'quorum._sent_row'::regclass);

DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN SELECT oid FROM pg_class WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r' AND relreplident = 'f' LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', rel);
	END LOOP;
	UPDATE pg_class SET relrewrite = 0 WHERE relrewrite = oid;
END
$$;

DELETE FROM quorum._local_table WHERE rel IN ('quorum.dump'::regclass, 'quorum._restored'::regclass);

ALTER EXTENSION pg_quorum DROP TABLE quorum.dump;

COMMENT ON FUNCTION quorum.create_cluster() IS NULL;

COMMENT ON FUNCTION quorum.join_token() IS NULL;

COMMENT ON FUNCTION quorum.remove_member(text) IS NULL;

COMMENT ON FUNCTION quorum.alter_member(text, integer, text, text) IS NULL;

COMMENT ON FUNCTION quorum.leave_cluster() IS NULL;

COMMENT ON FUNCTION quorum.transfer_leadership(text) IS NULL;

COMMENT ON FUNCTION quorum.xact_status(text, boolean) IS NULL;

COMMENT ON VIEW quorum.status IS NULL;

COMMENT ON COLUMN quorum.status.cluster_id IS NULL;

COMMENT ON COLUMN quorum.status.node_name IS NULL;

COMMENT ON COLUMN quorum.status.node_id IS NULL;

COMMENT ON COLUMN quorum.status.role IS NULL;

COMMENT ON COLUMN quorum.status.leader IS NULL;

COMMENT ON COLUMN quorum.status.term IS NULL;

COMMENT ON COLUMN quorum.status.commit_index IS NULL;

COMMENT ON COLUMN quorum.status.applied_index IS NULL;

COMMENT ON COLUMN quorum.status.last_index IS NULL;

COMMENT ON COLUMN quorum.status.has_quorum IS NULL;

COMMENT ON COLUMN quorum.status.detail IS NULL;

COMMENT ON VIEW quorum.members IS NULL;

COMMENT ON COLUMN quorum.members.node_name IS NULL;

COMMENT ON COLUMN quorum.members.node_id IS NULL;

COMMENT ON COLUMN quorum.members.address IS NULL;

COMMENT ON COLUMN quorum.members.role IS NULL;

COMMENT ON COLUMN quorum.members.is_voter IS NULL;

COMMENT ON COLUMN quorum.members.reachable IS NULL;

COMMENT ON COLUMN quorum.members.last_contact IS NULL;

COMMENT ON COLUMN quorum.members.match_index IS NULL;

COMMENT ON COLUMN quorum.members.lag_entries IS NULL;

COMMENT ON COLUMN quorum.members.lag_applied IS NULL;

COMMENT ON COLUMN quorum.members.applied_index IS NULL;

COMMENT ON COLUMN quorum.members.version IS NULL;

COMMENT ON COLUMN quorum.members.stopped_index IS NULL;

COMMENT ON COLUMN quorum.members.stopped_reason IS NULL;

COMMENT ON COLUMN quorum.members.lag_bytes IS NULL;

COMMENT ON COLUMN quorum.members.lag_seconds IS NULL;

COMMENT ON VIEW quorum.write_set_usage IS NULL;

COMMENT ON COLUMN quorum.write_set_usage.role IS NULL;

COMMENT ON COLUMN quorum.write_set_usage.write_sets IS NULL;

COMMENT ON COLUMN quorum.write_set_usage.bytes IS NULL;

COMMENT ON COLUMN quorum.write_set_usage.quota IS NULL;

COMMENT ON FUNCTION quorum.cluster_version() IS NULL;

COMMENT ON FUNCTION quorum.require_version(text, text) IS NULL;

COMMENT ON FUNCTION quorum.force_new_cluster() IS NULL;

COMMENT ON VIEW quorum.stat_replay IS NULL;

COMMENT ON COLUMN quorum.stat_replay.attempts IS NULL;

COMMENT ON COLUMN quorum.stat_replay.succeeded IS NULL;

COMMENT ON COLUMN quorum.stat_replay.differed IS NULL;

COMMENT ON COLUMN quorum.stat_replay.given_up IS NULL;

COMMENT ON COLUMN quorum.stat_replay.not_possible IS NULL;

COMMENT ON TABLE quorum.replicated_table IS NULL;

COMMENT ON COLUMN quorum.replicated_table.table_id IS NULL;

COMMENT ON COLUMN quorum.replicated_table.relid IS NULL;

COMMENT ON COLUMN quorum.replicated_table.schema_name IS NULL;

COMMENT ON COLUMN quorum.replicated_table.table_name IS NULL;

COMMENT ON COLUMN quorum.replicated_table.removed_at IS NULL;

COMMENT ON COLUMN quorum.replicated_table.asynchronous IS NULL;

COMMENT ON FUNCTION quorum.capture() IS NULL;

COMMENT ON FUNCTION quorum.capture_copied_rows() IS NULL;

COMMENT ON FUNCTION quorum.capture_truncate() IS NULL;

COMMENT ON FUNCTION quorum.add_table(regclass) IS NULL;

COMMENT ON FUNCTION quorum.add_table(regclass, boolean) IS NULL;

COMMENT ON FUNCTION quorum.remove_table(regclass) IS NULL;

COMMENT ON FUNCTION quorum.execute_ddl(text) IS NULL;

COMMENT ON FUNCTION quorum.current_xact_id() IS NULL;

COMMENT ON FUNCTION quorum.current_xact_id_if_assigned() IS NULL;

COMMENT ON FUNCTION quorum.last_xact_id() IS NULL;

COMMENT ON VIEW quorum.tables IS NULL;

COMMENT ON COLUMN quorum.tables.table_id IS NULL;

COMMENT ON COLUMN quorum.tables.schema_name IS NULL;

COMMENT ON COLUMN quorum.tables.table_name IS NULL;

COMMENT ON COLUMN quorum.tables.rel IS NULL;

COMMENT ON COLUMN quorum.tables.owner IS NULL;

COMMENT ON COLUMN quorum.tables.is_partitioned IS NULL;

COMMENT ON COLUMN quorum.tables.is_asynchronous IS NULL;

COMMENT ON FUNCTION quorum.table_digest(regclass) IS NULL;

COMMENT ON TABLE quorum.staged_rows IS NULL;

COMMENT ON VIEW quorum.add_table_progress IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.schema_name IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.table_name IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.node_name IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.phase IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.rows IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.bytes IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.bytes_total IS NULL;

COMMENT ON COLUMN quorum.add_table_progress.started_at IS NULL;

COMMENT ON VIEW quorum.transaction_progress IS NULL;

COMMENT ON COLUMN quorum.transaction_progress.pid IS NULL;

COMMENT ON COLUMN quorum.transaction_progress.phase IS NULL;

COMMENT ON COLUMN quorum.transaction_progress.bytes IS NULL;

COMMENT ON COLUMN quorum.transaction_progress.bytes_staged IS NULL;

COMMENT ON COLUMN quorum.transaction_progress.claimed_tables IS NULL;

COMMENT ON COLUMN quorum.transaction_progress.started_at IS NULL;

COMMENT ON FUNCTION quorum.join_cluster(text, text, boolean, text) IS NULL;

COMMENT ON TABLE quorum.difference IS NULL;

COMMENT ON VIEW quorum.differences IS NULL;

COMMENT ON COLUMN quorum.differences.rel IS NULL;

COMMENT ON COLUMN quorum.differences.node_name IS NULL;

COMMENT ON COLUMN quorum.differences.node_id IS NULL;

COMMENT ON COLUMN quorum.differences.log_index IS NULL;

COMMENT ON COLUMN quorum.differences.key_ranges IS NULL;

COMMENT ON COLUMN quorum.differences.skipped IS NULL;

COMMENT ON COLUMN quorum.members.differs IS NULL;

COMMENT ON FUNCTION quorum.verify(regclass) IS NULL;

COMMENT ON FUNCTION quorum.skip_entry(bigint, text, boolean) IS NULL;

COMMENT ON TABLE quorum.resync_state IS NULL;

COMMENT ON FUNCTION quorum.resync_table(regclass, text, text) IS NULL;

COMMENT ON FUNCTION quorum.resync_large_objects() IS NULL;

COMMENT ON TABLE quorum.replicated_schema IS NULL;

COMMENT ON COLUMN quorum.replicated_schema.schema_name IS NULL;

COMMENT ON TABLE quorum.replicated_database IS NULL;

COMMENT ON COLUMN quorum.replicated_database.except_schemas IS NULL;

COMMENT ON FUNCTION quorum.add_database(name[]) IS NULL;

COMMENT ON FUNCTION quorum.add_schema(name) IS NULL;

COMMENT ON FUNCTION quorum.remove_schema(name) IS NULL;

COMMENT ON FUNCTION quorum.nextval(regclass) IS NULL;

COMMENT ON FUNCTION quorum.setval(regclass, bigint) IS NULL;

COMMENT ON FUNCTION quorum.setval(regclass, bigint, boolean) IS NULL;

COMMENT ON FUNCTION quorum.currval(regclass) IS NULL;

COMMENT ON FUNCTION quorum.lastval() IS NULL;

COMMENT ON FUNCTION quorum.pg_notify(text, text) IS NULL;

COMMENT ON FUNCTION quorum.check_database() IS NULL;

COMMENT ON TABLE quorum.index_job IS NULL;

COMMENT ON COLUMN quorum.index_job.job_id IS NULL;

COMMENT ON COLUMN quorum.index_job.schema_name IS NULL;

COMMENT ON COLUMN quorum.index_job.index_name IS NULL;

COMMENT ON COLUMN quorum.index_job.statement IS NULL;

COMMENT ON COLUMN quorum.index_job.attempts IS NULL;

COMMENT ON COLUMN quorum.index_job.last_error IS NULL;

COMMENT ON COLUMN quorum.index_job.depends_on IS NULL;

COMMENT ON FUNCTION quorum.hlc_in(cstring) IS NULL;

COMMENT ON FUNCTION quorum.hlc_out(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_recv(internal) IS NULL;

COMMENT ON FUNCTION quorum.hlc_send(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_eq(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_ne(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_lt(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_le(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_gt(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_ge(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.= (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.<> (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.< (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.<= (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.> (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.>= (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_pl_interval(quorum.hlc, interval) IS NULL;

COMMENT ON FUNCTION quorum.interval_pl_hlc(interval, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_mi_interval(quorum.hlc, interval) IS NULL;

COMMENT ON FUNCTION quorum.hlc_mi(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.+ (quorum.hlc, interval) IS NULL;

COMMENT ON OPERATOR quorum.+ (interval, quorum.hlc) IS NULL;

COMMENT ON OPERATOR quorum.- (quorum.hlc, interval) IS NULL;

COMMENT ON OPERATOR quorum.- (quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_cmp(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_sortsupport(internal) IS NULL;

COMMENT ON FUNCTION quorum.hlc_in_range_interval(quorum.hlc, quorum.hlc, interval, boolean, boolean) IS NULL;

COMMENT ON FUNCTION quorum.hlc_hash(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_hash_extended(quorum.hlc, bigint) IS NULL;

COMMENT ON FUNCTION quorum.hlc_larger(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_smaller(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON AGGREGATE quorum.max(quorum.hlc) IS NULL;

COMMENT ON AGGREGATE quorum.min(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_subdiff(quorum.hlc, quorum.hlc) IS NULL;

COMMENT ON TYPE quorum.hlcrange IS NULL;

COMMENT ON TYPE quorum.hlcmultirange IS NULL;

COMMENT ON FUNCTION quorum.hlc_physical(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_logical(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_node(quorum.hlc) IS NULL;

COMMENT ON FUNCTION quorum.hlc_make(timestamptz, bigint, bigint) IS NULL;

COMMENT ON FUNCTION quorum.hlc_from_timestamptz(timestamptz) IS NULL;

COMMENT ON FUNCTION quorum.id_timestamp(bigint) IS NULL;

COMMENT ON FUNCTION quorum.id_node(bigint) IS NULL;

COMMENT ON FUNCTION quorum.id_counter(bigint) IS NULL;

COMMENT ON COLUMN quorum.clock_status.node_name IS NULL;

COMMENT ON COLUMN quorum.clock_status.node_id IS NULL;

COMMENT ON COLUMN quorum.clock_status.is_local IS NULL;

COMMENT ON COLUMN quorum.clock_status.clock_offset IS NULL;

COMMENT ON COLUMN quorum.clock_status.offset_error IS NULL;

COMMENT ON COLUMN quorum.clock_status.last_contact IS NULL;

COMMENT ON COLUMN quorum.clock_status.refusals IS NULL;

COMMENT ON COLUMN quorum.clock_status.clock IS NULL;

COMMENT ON COLUMN quorum.clock_status.upper_bound IS NULL;

COMMENT ON COLUMN quorum.clock_status.jumps_forward IS NULL;

COMMENT ON COLUMN quorum.clock_status.jumps_backward IS NULL;

COMMENT ON COLUMN quorum.clock_status.last_jump IS NULL;

COMMENT ON COLUMN quorum.clock_status.last_jump_at IS NULL;

COMMENT ON COLUMN quorum.clock_status.fenced IS NULL;

COMMENT ON COLUMN quorum.clock_status.detail IS NULL;

COMMENT ON FUNCTION quorum.lamport_in(cstring) IS NULL;

COMMENT ON FUNCTION quorum.lamport_out(quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_recv(internal) IS NULL;

COMMENT ON FUNCTION quorum.lamport_send(quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_eq(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_ne(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_lt(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_le(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_gt(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_ge(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON OPERATOR quorum.= (quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON OPERATOR quorum.<> (quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON OPERATOR quorum.< (quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON OPERATOR quorum.<= (quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON OPERATOR quorum.> (quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON OPERATOR quorum.>= (quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_cmp(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_hash(quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_hash_extended(quorum.lamport, bigint) IS NULL;

COMMENT ON FUNCTION quorum.lamport_larger(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_smaller(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON AGGREGATE quorum.max(quorum.lamport) IS NULL;

COMMENT ON AGGREGATE quorum.min(quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_from_int8(bigint) IS NULL;

COMMENT ON FUNCTION quorum.lamport_from_int4(integer) IS NULL;

COMMENT ON FUNCTION quorum.lamport_tick(quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_observe(quorum.lamport, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_tick(text) IS NULL;

COMMENT ON FUNCTION quorum.lamport_observe(text, quorum.lamport) IS NULL;

COMMENT ON FUNCTION quorum.lamport_value(text) IS NULL;

COMMENT ON FUNCTION quorum.lamport_drop(text) IS NULL;

COMMENT ON COLUMN quorum.lamport_counters.name IS NULL;

COMMENT ON COLUMN quorum.lamport_counters.value IS NULL;

COMMENT ON COLUMN quorum.lamport_counters.owner IS NULL;

COMMENT ON FUNCTION quorum.vclock_in(cstring) IS NULL;

COMMENT ON FUNCTION quorum.vclock_out(quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_recv(internal) IS NULL;

COMMENT ON FUNCTION quorum.vclock_send(quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_eq(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_ne(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_contained(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_contains(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_concurrent(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_compare(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.= (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.<> (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.<@ (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.@> (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_canonical_lt(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_canonical_le(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_canonical_gt(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_canonical_ge(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_canonical_cmp(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.*< (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.*<= (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.*> (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON OPERATOR quorum.*>= (quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_hash(quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_hash_extended(quorum.vclock, bigint) IS NULL;

COMMENT ON FUNCTION quorum.vclock_tick(quorum.vclock, text) IS NULL;

COMMENT ON FUNCTION quorum.vclock_tick(quorum.vclock, bigint) IS NULL;

COMMENT ON FUNCTION quorum.vclock_merge(quorum.vclock, quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_get(quorum.vclock, text) IS NULL;

COMMENT ON FUNCTION quorum.vclock_entries(quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_prune(quorum.vclock, text[]) IS NULL;

COMMENT ON FUNCTION quorum.vclock_limit(quorum.vclock, integer) IS NULL;

COMMENT ON AGGREGATE quorum.vclock_merge(quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_to_jsonb(quorum.vclock) IS NULL;

COMMENT ON FUNCTION quorum.vclock_from_jsonb(jsonb) IS NULL;

COMMENT ON TABLE quorum.lock_grant IS NULL;

COMMENT ON TABLE quorum.lock_memory IS NULL;

COMMENT ON TABLE quorum.lock_lease IS NULL;

COMMENT ON TABLE quorum.lock_loss IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock(text) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock(text, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock_shared(text) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock_shared(text, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock(bigint, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock_shared(bigint, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_xact_lock(text) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_xact_lock(text, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_xact_lock_shared(text) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_xact_lock_shared(text, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_xact_lock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_xact_lock(bigint, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_xact_lock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_xact_lock_shared(bigint, interval) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock(text, uuid) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock(text, interval, uuid) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock_shared(text, uuid) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock_shared(text, interval, uuid) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock(bigint, uuid) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock(bigint, interval, uuid) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock_shared(bigint, uuid) IS NULL;

COMMENT ON FUNCTION quorum.try_advisory_lock_shared(bigint, interval, uuid) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock_many(text[]) IS NULL;

COMMENT ON FUNCTION quorum.advisory_lock_many(text[], uuid) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock(text) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock_shared(text) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock_token(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock_token(bigint, bigint) IS NULL;

COMMENT ON FUNCTION quorum.advisory_unlock_all() IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_lock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_lock(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_lock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_lock_shared(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_lock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_lock(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_lock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_lock_shared(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_xact_lock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_xact_lock(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_xact_lock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_xact_lock_shared(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock_shared(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_unlock(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_unlock(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_unlock_shared(bigint) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_unlock_shared(integer, integer) IS NULL;

COMMENT ON FUNCTION quorum.pg_advisory_unlock_all() IS NULL;

COMMENT ON FUNCTION quorum.check_fence(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.check_fence(bigint, bigint) IS NULL;

COMMENT ON FUNCTION quorum.break_lock(text, text) IS NULL;

COMMENT ON FUNCTION quorum.break_lock(bigint, text) IS NULL;

COMMENT ON FUNCTION quorum.lease_open(interval, text) IS NULL;

COMMENT ON FUNCTION quorum.lease_renew(uuid) IS NULL;

COMMENT ON FUNCTION quorum.lease_close(uuid) IS NULL;

COMMENT ON COLUMN quorum.locks.key_type IS NULL;

COMMENT ON COLUMN quorum.locks.key IS NULL;

COMMENT ON COLUMN quorum.locks.mode IS NULL;

COMMENT ON COLUMN quorum.locks.granted IS NULL;

COMMENT ON COLUMN quorum.locks.node_name IS NULL;

COMMENT ON COLUMN quorum.locks.pid IS NULL;

COMMENT ON COLUMN quorum.locks.lease IS NULL;

COMMENT ON COLUMN quorum.locks.token IS NULL;

COMMENT ON COLUMN quorum.locks.hold_count IS NULL;

COMMENT ON COLUMN quorum.locks.acquired_at IS NULL;

COMMENT ON COLUMN quorum.locks.expires_in IS NULL;

COMMENT ON COLUMN quorum.locks.queue_position IS NULL;

COMMENT ON COLUMN quorum.locks.waited IS NULL;

COMMENT ON COLUMN quorum.leases.lease IS NULL;

COMMENT ON COLUMN quorum.leases.name IS NULL;

COMMENT ON COLUMN quorum.leases.ttl IS NULL;

COMMENT ON COLUMN quorum.leases.expires_in IS NULL;

COMMENT ON COLUMN quorum.leases.node_name IS NULL;

COMMENT ON COLUMN quorum.leases.pid IS NULL;

COMMENT ON COLUMN quorum.leases.opened_at IS NULL;

COMMENT ON COLUMN quorum.lock_history.key_type IS NULL;

COMMENT ON COLUMN quorum.lock_history.key IS NULL;

COMMENT ON COLUMN quorum.lock_history.mode IS NULL;

COMMENT ON COLUMN quorum.lock_history.token IS NULL;

COMMENT ON COLUMN quorum.lock_history.node_name IS NULL;

COMMENT ON COLUMN quorum.lock_history.pid IS NULL;

COMMENT ON COLUMN quorum.lock_history.lease IS NULL;

COMMENT ON COLUMN quorum.lock_history.cause IS NULL;

COMMENT ON COLUMN quorum.lock_history.role IS NULL;

COMMENT ON COLUMN quorum.lock_history.reason IS NULL;

COMMENT ON COLUMN quorum.lock_history.lost_at IS NULL;

COMMENT ON COLUMN quorum.lock_history.index IS NULL;

COMMENT ON VIEW quorum.lock_usage IS NULL;

COMMENT ON COLUMN quorum.lock_usage.role IS NULL;

COMMENT ON COLUMN quorum.lock_usage.locks IS NULL;

COMMENT ON COLUMN quorum.lock_usage.leases IS NULL;

COMMENT ON COLUMN quorum.lock_usage.quota IS NULL;

COMMENT ON FUNCTION quorum.lock_safe_time() IS NULL;

COMMENT ON FUNCTION quorum.lost_locks() IS NULL;

COMMENT ON FUNCTION quorum.fence_row() IS NULL;

COMMENT ON FUNCTION quorum.fence_table(regclass, text, name) IS NULL;

COMMENT ON FUNCTION quorum.unfence_table(regclass) IS NULL;

COMMENT ON TABLE quorum.election_value IS NULL;

COMMENT ON FUNCTION quorum.election_channel(text) IS NULL;

COMMENT ON FUNCTION quorum.election_leader(text) IS NULL;

COMMENT ON FUNCTION quorum.election_campaign(text, text, interval, uuid) IS NULL;

COMMENT ON FUNCTION quorum.election_resign(text) IS NULL;

COMMENT ON FUNCTION quorum.election_resign(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.election_check_fence(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.election_observe(text) IS NULL;

COMMENT ON VIEW quorum.stat_hot_rows IS NULL;

COMMENT ON COLUMN quorum.stat_hot_rows.hot IS NULL;

COMMENT ON COLUMN quorum.stat_hot_rows.requests IS NULL;

COMMENT ON COLUMN quorum.stat_hot_rows.wait_ms IS NULL;

COMMENT ON COLUMN quorum.stat_hot_rows.given_up IS NULL;

COMMENT ON TABLE quorum.token_key IS NULL;

COMMENT ON FUNCTION quorum.current_token() IS NULL;

COMMENT ON FUNCTION quorum.wait_for(text, interval) IS NULL;

COMMENT ON FUNCTION quorum.read_info() IS NULL;

COMMENT ON FUNCTION quorum.transaction_was_duplicate() IS NULL;

COMMENT ON TABLE quorum.xact_status_log IS NULL;

COMMENT ON TABLE quorum.saga IS NULL;

COMMENT ON COLUMN quorum.saga.name IS NULL;

COMMENT ON COLUMN quorum.saga.owner IS NULL;

COMMENT ON COLUMN quorum.saga.input IS NULL;

COMMENT ON COLUMN quorum.saga.state IS NULL;

COMMENT ON COLUMN quorum.saga.attempts IS NULL;

COMMENT ON COLUMN quorum.saga.next_try IS NULL;

COMMENT ON COLUMN quorum.saga.error IS NULL;

COMMENT ON TABLE quorum.saga_step IS NULL;

COMMENT ON COLUMN quorum.saga_step.saga IS NULL;

COMMENT ON COLUMN quorum.saga_step.step IS NULL;

COMMENT ON COLUMN quorum.saga_step.action IS NULL;

COMMENT ON COLUMN quorum.saga_step.undo IS NULL;

COMMENT ON COLUMN quorum.saga_step.state IS NULL;

COMMENT ON COLUMN quorum.saga_step.result IS NULL;

COMMENT ON COLUMN quorum.saga_step.note IS NULL;

COMMENT ON VIEW quorum.sagas IS NULL;

COMMENT ON COLUMN quorum.sagas.name IS NULL;

COMMENT ON COLUMN quorum.sagas.owner IS NULL;

COMMENT ON COLUMN quorum.sagas.state IS NULL;

COMMENT ON COLUMN quorum.sagas.step IS NULL;

COMMENT ON COLUMN quorum.sagas.attempts IS NULL;

COMMENT ON COLUMN quorum.sagas.next_try IS NULL;

COMMENT ON COLUMN quorum.sagas.error IS NULL;

COMMENT ON FUNCTION quorum.start_saga(text, text[], text[], jsonb) IS NULL;

COMMENT ON PROCEDURE quorum.run_saga(text) IS NULL;

COMMENT ON FUNCTION quorum.finish_step(text, integer, jsonb) IS NULL;

COMMENT ON FUNCTION quorum.fail_step(text, integer, text) IS NULL;

COMMENT ON FUNCTION quorum.cancel_saga(text) IS NULL;

COMMENT ON FUNCTION quorum.retry_saga(text) IS NULL;

COMMENT ON FUNCTION quorum.skip_step(text, integer, text) IS NULL;

COMMENT ON FUNCTION quorum.prepare_gid() IS NULL;

COMMENT ON FUNCTION quorum.execute_on(name, text) IS NULL;

COMMENT ON VIEW quorum.prepared_xacts IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.server IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.gid IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.owner IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.database IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.prepared IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.status IS NULL;

COMMENT ON COLUMN quorum.prepared_xacts.detail IS NULL;

COMMENT ON FUNCTION quorum.resolve_prepared_xacts(name, interval) IS NULL;

COMMENT ON TABLE quorum.register IS NULL;

COMMENT ON TABLE quorum.register_floor IS NULL;

COMMENT ON TABLE quorum.register_config IS NULL;

COMMENT ON VIEW quorum.registers IS NULL;

COMMENT ON COLUMN quorum.registers.name IS NULL;

COMMENT ON COLUMN quorum.registers.owner IS NULL;

COMMENT ON COLUMN quorum.registers.value IS NULL;

COMMENT ON COLUMN quorum.registers.version IS NULL;

COMMENT ON COLUMN quorum.registers.accepted_at IS NULL;

COMMENT ON FUNCTION quorum.register_get(text) IS NULL;

COMMENT ON FUNCTION quorum.register_set(text, jsonb) IS NULL;

COMMENT ON FUNCTION quorum.register_cas(text, bigint, jsonb, text) IS NULL;

COMMENT ON FUNCTION quorum.register_delete(text, bigint, text) IS NULL;

COMMENT ON TABLE quorum.async_change IS NULL;

COMMENT ON TABLE quorum.async_own IS NULL;

COMMENT ON TABLE quorum.async_sending IS NULL;

COMMENT ON TABLE quorum.async_batch IS NULL;

COMMENT ON TABLE quorum.async_progress IS NULL;

COMMENT ON TABLE quorum.async_member IS NULL;

COMMENT ON TABLE quorum.async_row IS NULL;

COMMENT ON TABLE quorum.async_table IS NULL;

COMMENT ON TABLE quorum.async_column IS NULL;

COMMENT ON TABLE quorum.async_conflict IS NULL;

COMMENT ON DOMAIN quorum.counter IS NULL;

COMMENT ON DOMAIN quorum.amount IS NULL;

COMMENT ON DOMAIN quorum.tags IS NULL;

COMMENT ON FUNCTION quorum.set_merge(regclass, name, text) IS NULL;

COMMENT ON FUNCTION quorum.set_merge_function(regclass, regproc) IS NULL;

COMMENT ON VIEW quorum.conflicts IS NULL;

COMMENT ON COLUMN quorum.conflicts.id IS NULL;

COMMENT ON COLUMN quorum.conflicts.at IS NULL;

COMMENT ON COLUMN quorum.conflicts.table_name IS NULL;

COMMENT ON COLUMN quorum.conflicts.key IS NULL;

COMMENT ON COLUMN quorum.conflicts.kind IS NULL;

COMMENT ON COLUMN quorum.conflicts.kept IS NULL;

COMMENT ON COLUMN quorum.conflicts.lost IS NULL;

COMMENT ON COLUMN quorum.conflicts.base IS NULL;

COMMENT ON COLUMN quorum.conflicts.kept_node IS NULL;

COMMENT ON COLUMN quorum.conflicts.lost_node IS NULL;

COMMENT ON COLUMN quorum.conflicts.kept_timestamp IS NULL;

COMMENT ON COLUMN quorum.conflicts.lost_timestamp IS NULL;

COMMENT ON COLUMN quorum.conflicts.resolved IS NULL;

COMMENT ON COLUMN quorum.conflicts.reason IS NULL;

COMMENT ON FUNCTION quorum.resolve_conflict(bigint) IS NULL;

COMMENT ON VIEW quorum.async_status IS NULL;

COMMENT ON COLUMN quorum.async_status.node_name IS NULL;

COMMENT ON COLUMN quorum.async_status.unsent IS NULL;

COMMENT ON COLUMN quorum.async_status.unsent_bytes IS NULL;

COMMENT ON COLUMN quorum.async_status.oldest_unsent IS NULL;

COMMENT ON COLUMN quorum.async_status.to_merge IS NULL;

COMMENT ON COLUMN quorum.async_status.seen IS NULL;

COMMENT ON COLUMN quorum.async_status.holds_back IS NULL;

COMMENT ON FUNCTION quorum.wait_sent(interval) IS NULL;

COMMENT ON VIEW quorum.storage_usage IS NULL;

COMMENT ON COLUMN quorum.storage_usage.role IS NULL;

COMMENT ON COLUMN quorum.storage_usage.resource IS NULL;

COMMENT ON COLUMN quorum.storage_usage.used IS NULL;

COMMENT ON FUNCTION quorum.create_feed(text, name) IS NULL;

COMMENT ON FUNCTION quorum.feed_changes(text, bigint, integer) IS NULL;

COMMENT ON FUNCTION quorum.confirm_feed(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.drop_feed(text) IS NULL;

COMMENT ON FUNCTION quorum.snapshot_index() IS NULL;

COMMENT ON VIEW quorum.feeds IS NULL;

COMMENT ON COLUMN quorum.feeds.name IS NULL;

COMMENT ON COLUMN quorum.feeds.publication IS NULL;

COMMENT ON COLUMN quorum.feeds.confirmed_index IS NULL;

COMMENT ON COLUMN quorum.feeds.available_after IS NULL;

COMMENT ON COLUMN quorum.feeds.retained_bytes IS NULL;

COMMENT ON COLUMN quorum.feeds.slot_name IS NULL;

COMMENT ON FUNCTION quorum.dumped_state() IS NULL;

COMMENT ON TABLE quorum.dump IS NULL;

COMMENT ON COLUMN quorum.dump.kind IS NULL;

COMMENT ON COLUMN quorum.dump.data IS NULL;

COMMENT ON FUNCTION quorum.finish_restore() IS NULL;

COMMENT ON COLUMN quorum.health.check_name IS NULL;

COMMENT ON COLUMN quorum.health.node_name IS NULL;

COMMENT ON COLUMN quorum.health.state IS NULL;

COMMENT ON COLUMN quorum.health.detail IS NULL;

COMMENT ON COLUMN quorum.health.hint IS NULL;

COMMENT ON COLUMN quorum.waits.pid IS NULL;

COMMENT ON COLUMN quorum.waits.usename IS NULL;

COMMENT ON COLUMN quorum.waits.application_name IS NULL;

COMMENT ON COLUMN quorum.waits.wait_event IS NULL;

COMMENT ON COLUMN quorum.waits.waits_for IS NULL;

COMMENT ON COLUMN quorum.waits.xact_start IS NULL;

COMMENT ON COLUMN quorum.waits.query IS NULL;

COMMENT ON COLUMN quorum.metrics.name IS NULL;

COMMENT ON COLUMN quorum.metrics.type IS NULL;

COMMENT ON COLUMN quorum.metrics.help IS NULL;

COMMENT ON COLUMN quorum.metrics.labels IS NULL;

COMMENT ON COLUMN quorum.metrics.value IS NULL;

COMMENT ON FUNCTION quorum.outcome(text) IS NULL;

COMMENT ON FUNCTION quorum.transaction_token() IS NULL;

COMMENT ON FUNCTION quorum.join_cluster(text, boolean) IS NULL;

COMMENT ON FUNCTION quorum.resync_table(regclass, varchar, varchar) IS NULL;

COMMENT ON FUNCTION quorum.resync_table(regclass, quorum._member_name) IS NULL;

COMMENT ON TABLE quorum.latch IS NULL;

COMMENT ON VIEW quorum.latches IS NULL;

COMMENT ON COLUMN quorum.latches.name IS NULL;

COMMENT ON COLUMN quorum.latches.initial IS NULL;

COMMENT ON COLUMN quorum.latches.remaining IS NULL;

COMMENT ON COLUMN quorum.latches.created_at IS NULL;

COMMENT ON FUNCTION quorum.latch_create(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.latch_count_down(text, bigint) IS NULL;

COMMENT ON FUNCTION quorum.latch_drop(text) IS NULL;

COMMENT ON FUNCTION quorum.latch_await(text, interval) IS NULL;

COMMENT ON FUNCTION quorum.semaphore_acquire(text, integer, uuid, integer, interval) IS NULL;

COMMENT ON FUNCTION quorum.semaphore_release(text, bigint) IS NULL;

COMMENT ON VIEW quorum.sequence_claim IS NULL;

COMMENT ON COLUMN quorum.sequence_claim.relid IS NULL;

COMMENT ON COLUMN quorum.sequence_claim.slot IS NULL;

COMMENT ON COLUMN quorum.sequence_claim.member IS NULL;

COMMENT ON COLUMN quorum.sequence_claim.claimed IS NULL;

COMMENT ON FUNCTION quorum.pg_get_publication_tables(text) IS NULL;

COMMENT ON FUNCTION quorum.pg_get_publication_tables(text[]) IS NULL;

DROP FUNCTION quorum.resync_table(rel regclass, member quorum._member_name);

DROP FUNCTION quorum.resync_table(rel regclass, "from" varchar, member varchar);

DROP FUNCTION quorum.join_cluster(address text, boolean);

DROP FUNCTION quorum._async_call_next(me bigint, resting oid[]);

DROP FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name, special text);

DROP FUNCTION quorum.join_cluster(address text, token text, replace boolean, kind text);

DO $$
BEGIN
	IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'quorum_admin') THEN
		CREATE ROLE quorum_admin NOLOGIN;
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._replicate_own_table(rel regclass, number bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('CREATE TRIGGER "!pg_quorum_capture" AFTER INSERT OR UPDATE OR DELETE ON %s
		FOR EACH ROW EXECUTE FUNCTION quorum.capture(%L)', rel, 4000000000 + number);
	EXECUTE format('CREATE TRIGGER "!pg_quorum_truncate" AFTER TRUNCATE ON %s
		FOR EACH STATEMENT EXECUTE FUNCTION quorum.capture_truncate()', rel);
	EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER "!pg_quorum_capture", ENABLE ALWAYS TRIGGER "!pg_quorum_truncate"', rel);
END
$$;

CREATE OR REPLACE FUNCTION quorum._table_definition(rel regclass) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT string_agg(part, ', ' ORDER BY kind, rank, part COLLATE "C") FROM (
		SELECT 1 AS kind, attnum::int AS rank,
			quote_ident(attname) || ' ' || format_type(atttypid, atttypmod)
			|| CASE WHEN attcollation <> typcollation THEN ' collate ' || attcollation::regcollation ELSE '' END
			|| CASE WHEN attnotnull THEN ' not null' ELSE '' END
			|| CASE attgenerated WHEN 's' THEN ' stored' WHEN 'v' THEN ' virtual' ELSE '' END AS part
		FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
		UNION ALL
		SELECT 2, 0, pg_get_constraintdef(oid) FROM pg_constraint
		WHERE conrelid = rel AND contype IN ('p', 'u', 'x', 'f', 'c')
		UNION ALL
		SELECT 3, 0, regexp_replace(pg_get_indexdef(indexrelid), '^CREATE UNIQUE INDEX .* ON (ONLY )?.* USING ', 'unique index ')
		FROM pg_index i
		WHERE indrelid = rel AND indisunique AND NOT EXISTS
			(SELECT FROM pg_constraint c WHERE c.conindid = i.indexrelid AND c.contype IN ('p', 'u', 'x'))
		UNION ALL
		SELECT 4, 0, 'partition by ' || pg_get_partkeydef(rel) WHERE pg_get_partkeydef(rel) IS NOT NULL
		UNION ALL
		SELECT 5, 0, 'partition ' || quote_ident(c.relname) || ' ' || pg_get_expr(c.relpartbound, c.oid)
		FROM pg_partition_tree(rel) p JOIN pg_class c ON c.oid = p.relid WHERE p.level > 0
	) parts
$$;

CREATE OR REPLACE VIEW quorum.stat_replication AS
SELECT commits,
	refused AS conflicts,
	refused_too_old AS conflicts_too_old,
	aborted_for_apply,
	sessions_canceled,
	unknown AS status_unknown,
	unavailable,
	withdrawn,
	defects,
	proposed_bytes,
	verdict_wait_us::float8 / 1000 AS verdict_wait_ms,
	commit_order_waits,
	commit_order_wait_us::float8 / 1000 AS commit_order_wait_ms,
	applied_entries,
	applied_in_parallel,
	applied_rows,
	applied_statements,
	applied_bytes,
	apply_commits,
	apply_busy_us::float8 / 1000 AS apply_busy_ms,
	CASE WHEN apply_busy_us > 0 THEN round(applied_entries * 1e6 / apply_busy_us, 1) END AS apply_entries_per_busy_second,
	max_loop_us::float8 / 1000 AS raft_max_loop_ms,
	since
FROM quorum._stat_replication();

GRANT SELECT ON quorum.stat_replication TO PUBLIC;

CREATE OR REPLACE FUNCTION quorum._expire_staged_rows(this_node bigint) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH expired AS (
		DELETE FROM quorum.staged_rows WHERE (staging_id, chunk, attempt) IN (
			SELECT staging_id, chunk, attempt FROM quorum.staged_rows
			WHERE node_id = this_node AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid = xid)
				OR node_id NOT IN (SELECT m.node_id FROM quorum._members() m)
			ORDER BY 1, 2, 3 LIMIT 128)
		RETURNING 1)
	SELECT count(*) FROM expired
$$;

CREATE OR REPLACE VIEW quorum.add_table_progress AS
SELECT schema_name, table_name, coalesce(m.node_name, node_id::text) AS node_name,
	CASE min(chunk) WHEN 1 THEN 'copying' ELSE 'ended' END AS phase,
	sum(record_count) AS rows, sum(length(records)) AS bytes, bytes_total, started_at
FROM quorum.staged_rows LEFT JOIN quorum._members() m USING (node_id)
GROUP BY staging_id, 1, 2, 3, bytes_total, started_at;

CREATE FUNCTION quorum.join_cluster(address text, token text DEFAULT NULL, replace boolean DEFAULT false) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_join_cluster' LANGUAGE C VOLATILE PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum.join_cluster(text, text, boolean) FROM PUBLIC;

GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, text, boolean) TO quorum_admin;

CREATE OR REPLACE VIEW quorum._state_table AS
SELECT c.oid::regclass AS rel,
	coalesce(array_agg(a.attname ORDER BY a.attnum) FILTER (WHERE a.attname = 'relid' OR a.atttypid = 'regclass'::regtype), '{}') AS relid_columns,
	array_agg(a.attname ORDER BY a.attnum) AS columns
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind = 'r' AND c.relpersistence = 'p'
	AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
	AND NOT EXISTS (SELECT FROM quorum._local_table l WHERE l.rel = c.oid)
GROUP BY c.oid;

CREATE OR REPLACE VIEW quorum._tablesync_relation AS
WITH member AS (
	SELECT r.table_id, r.relid AS root, r.relid FROM quorum.replicated_table r WHERE r.relid IS NOT NULL
	UNION
	SELECT r.table_id, r.relid, p.relid FROM quorum.replicated_table r, pg_partition_tree(r.relid) p
	WHERE r.relid IS NOT NULL
)
SELECT m.table_id, m.root::oid, c.oid AS relid, n.nspname AS schema_name, c.relname AS relation_name,
	c.relkind, NULL::oid AS owner_relid, NULL::name AS owner_column
FROM member m JOIN pg_class c ON c.oid = m.relid JOIN pg_namespace n ON n.oid = c.relnamespace
UNION ALL
-- owned, or used by a default
SELECT m.table_id, m.root::oid, s.oid, n.nspname, s.relname, s.relkind, m.relid, a.attname
FROM member m
JOIN pg_depend d ON d.refclassid = 'pg_class'::regclass AND d.refobjid = m.relid
	AND d.classid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
JOIN pg_class s ON s.oid = d.objid AND s.relkind = 'S'
JOIN pg_attribute a ON a.attrelid = m.relid AND a.attnum = d.refobjsubid
JOIN pg_namespace n ON n.oid = s.relnamespace
UNION
SELECT m.table_id, m.root::oid, s.oid, n.nspname, s.relname, s.relkind, NULL::oid, NULL
FROM member m
JOIN pg_attrdef f ON f.adrelid = m.relid
JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid AND d.refclassid = 'pg_class'::regclass
JOIN pg_class s ON s.oid = d.refobjid AND s.relkind = 'S'
JOIN pg_namespace n ON n.oid = s.relnamespace
WHERE NOT EXISTS (SELECT FROM pg_depend o WHERE o.classid = 'pg_class'::regclass AND o.objid = s.oid
	AND o.refclassid = 'pg_class'::regclass AND o.deptype IN ('a', 'i'));

CREATE OR REPLACE FUNCTION quorum._sequence_positions(OUT sequence text, OUT last_value bigint, OUT is_called boolean) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	FOR sequence IN
		SELECT format('%I.%I', n.nspname, c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind = 'S' AND c.relpersistence = 'p' AND n.nspname <> 'quorum' AND NOT EXISTS (
			SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid
			AND d.refclassid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
			AND d.refobjid NOT IN (SELECT relid FROM quorum._tablesync_relation))
	LOOP
		EXECUTE 'SELECT last_value, is_called FROM ' || sequence INTO last_value, is_called;
		RETURN NEXT;
	END LOOP;
END
$$;

CREATE OR REPLACE VIEW quorum.join_progress AS
SELECT phase, source, entry, current_table AS table_name, tables_done, tables_total,
	bytes_done AS bytes, bytes_total, rows_done AS rows, bytes_per_second AS rate,
	elapsed, remaining AS estimated_time, attempts
FROM quorum._join_progress();

GRANT SELECT ON quorum.join_progress TO PUBLIC;

CREATE OR REPLACE VIEW quorum.differences AS
SELECT r.relid::regclass AS rel, d.node_name, d.node_id, d.log_index,
	CASE WHEN has_table_privilege(r.relid, 'SELECT') THEN d.key_ranges END AS key_ranges, d.skipped
FROM quorum.difference d JOIN quorum.replicated_table r USING (table_id)
WHERE r.relid IS NOT NULL;

CREATE OR REPLACE VIEW quorum.members AS
SELECT m.*, EXISTS (SELECT FROM quorum.differences d WHERE d.node_id = m.node_id) AS differs
FROM quorum._members() m;

CREATE OR REPLACE FUNCTION quorum._check_tables() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH relation AS (
		SELECT c.*, c.oid::regclass::text AS name
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'quorum') AND c.relpersistence <> 't'
			AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
	), replicable AS (
		SELECT * FROM relation WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence = 'p'
	)
	SELECT 'warning', 'table ' || name,
		'has no primary key: UPDATE and DELETE look for rows by all columns, on each member, which is slow without an index',
		format('ALTER TABLE %s ADD COLUMN row_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY', name)
	FROM replicable t
	WHERE NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = t.oid AND i.indisvalid
		AND (i.indisprimary OR i.indisreplident))
	UNION ALL
	SELECT 'warning', 'table ' || name, 'is unlogged: it stays on the server on which it is written, empty on the others',
		format('ALTER TABLE %s SET LOGGED', name)
	FROM relation WHERE relkind = 'r' AND relpersistence = 'u'
	UNION ALL
	SELECT 'warning', 'index ' || name, 'is invalid on this server: queries do not use it, and it may lack rows',
		format('REINDEX INDEX %s', name)
	FROM relation r JOIN pg_index ON indexrelid = r.oid WHERE NOT indisvalid AND relkind = 'i'
	UNION ALL
	SELECT 'error', 'table ' || name, 'is partitioned by the hash of an enum, which differs from server to server',
		'-- partition it by LIST, or by the hash of another column'
	FROM relation r JOIN pg_partitioned_table p ON p.partrelid = r.oid
	WHERE partstrat = 'h' AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (partclass) AND opcintype = 'anyenum'::regtype)
	UNION ALL
	SELECT 'info', 'table ' || conrelid::regclass,
		format('has exclusion constraint %I: writers on different servers can conflict although their rows do not', conname), NULL
	FROM pg_constraint JOIN replicable t ON t.oid = conrelid WHERE contype = 'x'
	UNION ALL
	SELECT 'info', coalesce('trigger ' || quote_ident(t.tgname) || ' on ' || t.tgrelid::regclass, 'function ' || p.oid::regprocedure),
		'may write outside the database: that happens on one server only, and again when a conflict (40001) is retried', NULL
	FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang LEFT JOIN pg_trigger t ON t.tgfoid = p.oid AND t.tgparentid = 0
	WHERE l.lanname NOT IN ('c', 'internal') AND p.pronamespace <> 'pg_catalog'::regnamespace
		AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e')
		AND (NOT l.lanpltrusted OR coalesce(pg_get_function_sqlbody(p.oid), p.prosrc)
			~* '\m(dblink|dblink_exec|http_post|http_get|lo_export)\M|\mcopy\M[^;]*\mto\s+(program\M|'')')
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || t.tgrelid::regclass,
		format('mentions table %s, which is not replicated: a transaction cannot write both (quorum.mixed_transactions)', o.name),
		format('SELECT quorum.add_table(%L)', o.name)
	FROM pg_trigger t JOIN quorum.tables r ON r.rel = t.tgrelid JOIN pg_proc p ON p.oid = t.tgfoid
	JOIN replicable o ON lower(o.relname) = ANY (regexp_split_to_array(lower(p.prosrc), '\W+'))
	WHERE o.oid NOT IN (SELECT rel FROM quorum.tables)
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || r.name,
		'is enabled for replicas, but does not run where rows come from the log: what it does is in the log, too',
		format('ALTER TABLE %s ENABLE TRIGGER %I', r.name, t.tgname)
	FROM pg_trigger t JOIN relation r ON r.oid = t.tgrelid WHERE NOT t.tgisinternal AND t.tgenabled IN ('A', 'R')
		AND t.tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace)
	UNION ALL
	SELECT 'info', 'foreign table ' || name, 'is read from its source by each server for itself', NULL
	FROM relation WHERE relkind = 'f'
	UNION ALL
	SELECT 'info', 'materialized view ' || name, 'is refreshed in the background on the other servers, shortly after REFRESH returns', NULL
	FROM relation WHERE relkind = 'm'
	UNION ALL
	SELECT 'info', 'sequences', 'give unique values, but from a block per server: there are gaps, and a later row may get a smaller value', NULL
	FROM relation WHERE relkind = 'S' HAVING count(*) > 0
	UNION ALL
	SELECT 'warning', format('sequence %I.%I', schemaname, sequencename),
		'has used more than half of its values, and gaps between the servers'' blocks use up more',
		format('ALTER SEQUENCE %I.%I AS bigint NO MINVALUE NO MAXVALUE -- and widen the columns that store it', schemaname, sequencename)
	FROM pg_sequences WHERE NOT cycle AND abs(last_value::numeric - start_value) >
		abs(CASE WHEN increment_by > 0 THEN max_value ELSE min_value END - last_value::numeric)
	UNION ALL
	SELECT 'error', count(*) || ' large objects', 'are not replicated', '-- move them to columns of type bytea (lo_get, lo_unlink)'
	FROM pg_largeobject_metadata HAVING count(*) > 0
	UNION ALL
	SELECT 'info', 'extension ' || string_agg(extname, ', ' ORDER BY extname),
		'has to be installed on each server; CREATE EXTENSION is run by itself', NULL
	FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum') HAVING count(*) > 0
	UNION ALL
	SELECT 'info', 'publication ' || quote_ident(pubname), 'exists on every server, but its subscribers'' replication slots do not', NULL
	FROM pg_publication
	UNION ALL
	SELECT 'warning', 'subscription ' || quote_ident(subname), 'stays on this server, and stops when this server does', NULL
	FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()
	UNION ALL
	SELECT 'info', 'database ' || quote_ident(datname), 'is not replicated: only one database of a server is', NULL
	FROM pg_database WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database())
	UNION ALL
	SELECT 'info', 'roles', 'are copied to a joining server with their passwords, unless it has one of the same name; pg_hba.conf is not copied', NULL
	FROM pg_roles WHERE rolcanlogin AND NOT rolsuper AND rolname <> 'quorum_member' HAVING count(*) > 0
	UNION ALL
	SELECT 'warning', 'role ' || member::regrole, 'can add a server to the cluster, and thereby gain a superuser''s access',
		format('REVOKE quorum_admin FROM %s', member::regrole)
	FROM pg_auth_members JOIN pg_roles r ON r.oid = member WHERE roleid = 'quorum_admin'::regrole AND NOT rolsuper
$$;

CREATE OR REPLACE FUNCTION quorum._check_settings() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH address AS (
		SELECT current_setting('quorum.address') ~ '^(127\.|localhost:|\[::1\])' AS is_loopback
	)
	SELECT 'error', 'quorum.database', format('is %L: this database does not take part', current_setting('quorum.database')),
		format('ALTER SYSTEM SET quorum.database = %L -- and restart', current_database())
	WHERE current_setting('quorum.database') <> current_database()
	UNION ALL
	SELECT 'warning', 'quorum.address', 'is a loopback address: only servers on this machine can join',
		'ALTER SYSTEM SET quorum.address = ''HOST:7432'' -- and restart'
	FROM address WHERE is_loopback
	UNION ALL
	SELECT 'error', 'listen_addresses', 'other machines do not reach this server, and cannot join through it',
		'ALTER SYSTEM SET listen_addresses = ''*'' -- and restart'
	FROM address WHERE NOT is_loopback AND NOT EXISTS (
		SELECT FROM unnest(string_to_array(current_setting('listen_addresses'), ',')) a
		WHERE trim(a) !~ '^(127\.|localhost$|::1$|$)')
	UNION ALL
	SELECT 'warning', 'quorum.ssl', 'is off: rows cross the network in clear', 'ALTER SYSTEM SET quorum.ssl = ''require'' -- on all members'
	FROM address WHERE NOT is_loopback AND current_setting('quorum.ssl') = 'off'
	UNION ALL
	SELECT 'error', name, 'is 0: members keep their progress in a replication origin', format('ALTER SYSTEM SET %s = 10 -- and restart', name)
	FROM pg_settings WHERE setting = '0' AND name = CASE
		WHEN current_setting('server_version_num')::int >= 180000 THEN 'max_active_replication_origins' ELSE 'max_replication_slots' END
	UNION ALL
	SELECT 'warning', 'max_prepared_transactions', 'is set, but PREPARE TRANSACTION is refused after a write to a replicated table', NULL
	WHERE current_setting('max_prepared_transactions') <> '0'
	UNION ALL
	SELECT 'warning', 'default_transaction_isolation', 'is serializable, which prevents write skew only among the sessions of one server',
		'-- send those sessions to one member'
	WHERE current_setting('default_transaction_isolation') = 'serializable'
		OR EXISTS (SELECT FROM pg_db_role_setting WHERE 'default_transaction_isolation=serializable' = ANY (setconfig))
	UNION ALL
	SELECT 'warning', 'max_worker_processes', 'leaves little room for the four workers of pg_quorum, and those that copy tables',
		'ALTER SYSTEM SET max_worker_processes = 16 -- and restart'
	WHERE current_setting('max_worker_processes')::int < 8
$$;

CREATE OR REPLACE VIEW quorum.lock_usage AS
SELECT r.rolname AS role, count(*) FILTER (WHERE NOT u.is_lease) AS locks, count(*) FILTER (WHERE u.is_lease) AS leases,
	current_setting(CASE WHEN grouping(u.role) = 1 THEN 'quorum.max_locks' ELSE 'quorum.max_locks_per_role' END)::bigint AS quota
FROM (SELECT role, false AS is_lease FROM quorum.lock_grant UNION ALL SELECT role, true FROM quorum.lock_lease) u
LEFT JOIN pg_roles r ON hashtextextended(r.rolname::text COLLATE "C", 0) = u.role
GROUP BY GROUPING SETS ((), (u.role, r.rolname));

CREATE OR REPLACE FUNCTION quorum._election_value(name text, token bigint, value text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege USING MESSAGE = 'quorum._election_value is part of the log and cannot be called';
	END IF;
	-- too late: another candidate has been elected
	IF NOT EXISTS (SELECT FROM quorum.lock_grant g
			WHERE g.key = $1 AND g.key_type = 3 AND g.token = $2) THEN
		RETURN;
	END IF;
	-- so that there are no more values than leaders, whose number quorum.max_locks bounds
	DELETE FROM quorum.election_value v
	WHERE NOT EXISTS (SELECT FROM quorum.lock_grant g WHERE g.key = v.name AND g.key_type = 3 AND g.token = v.token);
	INSERT INTO quorum.election_value AS v VALUES (name, token, value)
	ON CONFLICT ON CONSTRAINT election_value_pkey DO UPDATE SET token = excluded.token, value = excluded.value
		WHERE v.token <= excluded.token;
	PERFORM quorum._election_notify(name, token);
END
$$;

CREATE OR REPLACE FUNCTION quorum._xact_status_lookup(node_id bigint, incarnation bigint, counter bigint, tail_upto bigint,
	OUT committed boolean, OUT absent_upto bigint)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT committed IS TRUE,
		coalesce((SELECT upper(r) - 1 FROM unnest(covered) r WHERE lower(r) = 1 AND expired IS NOT TRUE), 0)
	FROM (
		SELECT bool_or(counters @> $3) FILTER (WHERE in_span) AS committed,
			bool_or(counters IS NULL) FILTER (WHERE in_span) AS expired, range_agg(entries) AS covered
		FROM (TABLE quorum.xact_status_log UNION ALL SELECT * FROM quorum._xact_status_tail(tail_upto)) l,
			LATERAL (SELECT l.node_id = $1 AND l.incarnation = $2 AND l.span @> $3) m (in_span)
	) found
$$;

CREATE OR REPLACE FUNCTION quorum._step_function(step regproc) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM pg_proc WHERE oid = step AND prokind = 'f'
			AND proargtypes::text = 'jsonb'::regtype::oid::text AND prorettype = 'jsonb'::regtype AND NOT proretset) THEN
		RAISE undefined_function USING MESSAGE = format('function %s cannot be a step of a saga', step),
			HINT = format('Define it as %s(ctx jsonb) RETURNS jsonb.', step);
	END IF;
	RETURN (SELECT format('%I.%I', pronamespace::regnamespace, proname) FROM pg_proc WHERE oid = step);
END
$$;

CREATE OR REPLACE FUNCTION quorum._prepared_xacts(only_server name DEFAULT NULL, OUT server name, OUT gid text, OUT owner name,
	OUT database name, OUT prepared timestamptz, OUT status text, OUT detail text) RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	answer json;
	prefix text := quorum._gid_prefix();
BEGIN
	FOR server IN SELECT s FROM quorum._resolved_servers() s WHERE s = coalesce(only_server, s) LOOP
		gid := NULL; owner := NULL; database := NULL; prepared := NULL; status := NULL; detail := NULL;
		BEGIN
			answer := quorum._query_server(server, $q$SELECT json_agg(p) FROM pg_catalog.pg_prepared_xacts p
				WHERE database = pg_catalog.current_database() AND gid LIKE 'quorum/%'$q$);
		EXCEPTION WHEN OTHERS THEN
			detail := SQLERRM;
			RETURN NEXT;
			CONTINUE;
		END;
		FOR gid, owner, database, prepared IN
			SELECT x.gid, x.owner, x.database, x.prepared
			FROM json_to_recordset(answer) AS x(gid text, owner name, database name, prepared timestamptz) ORDER BY x.prepared LOOP
			status := NULL; detail := NULL;
			IF NOT starts_with(gid, prefix) THEN
				detail := 'belongs to another cluster';
			ELSE
				BEGIN
					status := quorum.xact_status(split_part(gid, '/', 3));
				EXCEPTION WHEN OTHERS THEN
					detail := SQLERRM;
				END;
			END IF;
			RETURN NEXT;
		END LOOP;
	END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION quorum.resolve_prepared_xacts(server name DEFAULT NULL, min_age interval DEFAULT '0') RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	x record;
	command text;
	done integer := 0;
BEGIN
	IF server IS NOT NULL AND server NOT IN (SELECT quorum._resolved_servers()) THEN
		RAISE undefined_object USING MESSAGE = format('server "%s" of a member of quorum_admin, with a user mapping for quorum_admin, does not exist', server),
			HINT = format('CREATE USER MAPPING FOR quorum_admin SERVER %I OPTIONS (...);', server);
	END IF;
	FOR x IN SELECT * FROM quorum._prepared_xacts(server) p
		WHERE p.status IS NOT NULL AND p.prepared <= clock_timestamp() - min_age LOOP
		command := CASE quorum.xact_status(split_part(x.gid, '/', 3), decide => true)
			WHEN 'committed' THEN 'COMMIT' WHEN 'aborted' THEN 'ROLLBACK' END;
		CONTINUE WHEN command IS NULL;
		BEGIN
			PERFORM quorum._query_server(x.server, format('%s PREPARED %L', command, x.gid));
			done := done + 1;
		EXCEPTION
			WHEN undefined_object THEN NULL;		-- finished by its session, or another resolver
			WHEN OTHERS THEN RAISE WARNING '%', SQLERRM;
		END;
	END LOOP;
	RETURN done;
END
$$;

CREATE OR REPLACE VIEW quorum.registers AS
SELECT name, owner, value, version, hlc_physical(accepted) AS accepted_at
FROM quorum.register WHERE node_id = (SELECT s.node_id FROM quorum.status s) AND version > 0;

CREATE OR REPLACE FUNCTION quorum._register_prepare(name text, ballot quorum.hlc, config bigint, caller name,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	r quorum.register;
BEGIN
	SELECT s.node_id INTO $6 FROM quorum.status s;
	PERFORM quorum.hlc_observe(ballot);
	ok := quorum._register_config_is(config);
	IF ok THEN
		INSERT INTO quorum.register AS x (node_id, name, promised, owner) VALUES ($6, $1, ballot, caller)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot WHERE x.promised OPERATOR(quorum.<) ballot;
		ok := FOUND;
		SELECT * INTO r FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1;
		state := to_jsonb(r);
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_accept(name text, ballot quorum.hlc, config bigint, owner name, value jsonb, version bigint, ops jsonb,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT s.node_id INTO $9 FROM quorum.status s;
	ok := quorum._register_config_is(config);
	IF ok THEN
		INSERT INTO quorum.register AS x VALUES ($9, $1, ballot, ballot, $4, $5, $6, $7)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot, accepted = ballot, owner = $4, value = $5, version = $6, ops = $7
			WHERE x.promised OPERATOR(quorum.<=) ballot;
		ok := FOUND;
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_check_quota(name text, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	in_all bigint;
	mine bigint;
BEGIN
	IF EXISTS (SELECT FROM quorum.register r JOIN quorum.status USING (node_id) WHERE r.name = $1) THEN
		RETURN;
	END IF;
	SELECT count(*), count(*) FILTER (WHERE owner = caller) INTO in_all, mine FROM quorum.register JOIN quorum.status USING (node_id);
	IF in_all >= 10000 OR mine >= 1000 AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = caller) THEN
		RAISE program_limit_exceeded USING MESSAGE = 'too many registers',
			DETAIL = format('There are %s, of 10000, and %s of role "%s", of 1000.', in_all, mine, caller),
			HINT = 'Use those that there are: view quorum.registers has them.';
	END IF;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_check_owner(name text, owner name, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for register "%s"', name),
			DETAIL = format('It belongs to role "%s".', owner);
	END IF;
END
$$;

CREATE FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	config quorum.register_config;
	ballot quorum.hlc;
	answer record;
	best jsonb;
	ops jsonb;
	owner name;
	in_doubt boolean := false;		-- a value of ours may have been accepted by some
	until timestamptz := clock_timestamp() + interval '10 s';
	attempt integer := 0;
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a register must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a register must have 1 to 1024 bytes';
	ELSIF octet_length(new_value::text) > 65536 OR octet_length(op) > 1024 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'a register holds 64 kB at most, and the name of an operation has 1024 bytes';
	ELSIF change THEN
		op := coalesce(op, gen_random_uuid()::text);
		PERFORM quorum._register_check_quota(name, caller);
	END IF;
	LOOP
		config := quorum._register_config_now();
		IF NOT change THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters);
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				value := nullif(answer.states[1]->'value', 'null'); version := answer.states[1]->'version';
				RETURN;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters);
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay
			SELECT s INTO best FROM unnest(answer.states) s ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			IF change THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			END IF;
			applied := change AND ops ? op;
			IF applied THEN
				version := ops->op;			-- done by an earlier attempt
			ELSIF change AND version = coalesce(expected, version) THEN
				applied := true; value := new_value; version := version + 1;
				ops := (SELECT coalesce(jsonb_object_agg(k, v), '{}') FROM
					(SELECT k, v FROM jsonb_each(ops) AS e(k, v) ORDER BY v::bigint DESC LIMIT 15) e) || jsonb_build_object(op, version);
				best := NULL;
			END IF;
			-- nothing is new, and a majority has it already: chosen
			IF best IS NOT NULL AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				RETURN;
			END IF;
			in_doubt := in_doubt OR best IS NULL;
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, %L)',
				name, ballot, config.version, owner, coalesce(best->'value', new_value), coalesce(best->'version', to_jsonb(version)), ops),
				config.old_voters, config.new_voters);
			IF answer.granted THEN
				RETURN;
			END IF;
		END IF;
		IF clock_timestamp() > until THEN
			IF in_doubt THEN
				RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
					MESSAGE = format('whether register "%s" was changed is unknown', name),
					DETAIL = 'No majority of the voting members has answered.',
					HINT = format('Repeat it with op => %L: it counts once.', op);
			END IF;
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'no majority of the voting members answers',
				DETAIL = 'Nothing was changed.';
		END IF;
		-- another proposer was first: let it finish
		attempt := attempt + 1;
		PERFORM pg_sleep(random() * least(0.002 * attempt, 0.1));
	END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION quorum._register_reconfigure() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
	voters bigint[] := (SELECT array_agg(node_id ORDER BY node_id) FROM quorum.members WHERE is_voter);
	cluster uuid := (SELECT cluster_id FROM quorum.status);
	name text;
	answer record;
BEGIN
	-- not locked: the acceptor on this member has to read it, too
	SELECT * INTO config FROM quorum.register_config;
	IF NOT FOUND THEN
		INSERT INTO quorum.register_config VALUES (1, cluster, 1, voters, voters) ON CONFLICT DO NOTHING;
		RETURN true;
	ELSIF config.cluster_id <> cluster THEN		-- force_new_cluster: the others are gone
		UPDATE quorum.register_config SET cluster_id = cluster, version = version + 1, old_voters = voters, new_voters = voters
		WHERE version = config.version;
		RETURN true;
	ELSIF config.old_voters <> config.new_voters THEN
		answer := quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(name) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
			config.old_voters, config.new_voters);
		IF NOT answer.granted THEN
			RETURN false;
		END IF;
		-- a read under both sets; the name ' ' shows that majorities have applied this version
		FOR name IN SELECT DISTINCT n FROM unnest(answer.states || jsonb '[" "]') s, jsonb_array_elements_text(s) n WHERE n IS NOT NULL LOOP
			PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user);
		END LOOP;
		UPDATE quorum.register_config SET version = version + 1, old_voters = new_voters WHERE version = config.version;
		RETURN true;
	ELSIF config.new_voters <> voters THEN
		UPDATE quorum.register_config SET version = version + 1, new_voters = voters WHERE version = config.version;
		RETURN true;
	END IF;
	RETURN false;
END
$$;

REVOKE ALL ON FUNCTION quorum._register_config_is(bigint), quorum._register_read(text, bigint),
	quorum._register_prepare(text, quorum.hlc, bigint, name),
	quorum._register_accept(text, quorum.hlc, bigint, name, jsonb, bigint, jsonb), quorum._ask_acceptors(text, bigint[], bigint[]),
	quorum._query_self(text), quorum._register_operate(text, bigint, jsonb, text, boolean, name), quorum._register_config_now(),
	quorum._register_reconfigure() FROM PUBLIC;

ALTER TABLE quorum.async_change REPLICA IDENTITY FULL;

ALTER TABLE quorum.async_own REPLICA IDENTITY FULL;

ALTER TABLE quorum.async_sending REPLICA IDENTITY FULL;

ALTER TABLE quorum.async_progress REPLICA IDENTITY FULL;

ALTER TABLE quorum.async_row REPLICA IDENTITY FULL;

ALTER TABLE quorum.async_conflict REPLICA IDENTITY FULL;

CREATE OR REPLACE FUNCTION quorum._async_run_command(written quorum.hlc, request jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	IF request ? 'forget' THEN
		DELETE FROM async_row WHERE entry <= (request->'forget')::bigint;
		UPDATE async_progress SET forgotten = greatest(forgotten, (request->'forget')::bigint), forgotten_at = now();
	ELSIF request ? 'expire' THEN
		DELETE FROM async_conflict WHERE at < (request->>'expire')::timestamptz;
	ELSIF request ? 'conflict' THEN
		UPDATE async_conflict SET resolved = resolved OR (request->'resolved')::boolean, reason = coalesce(request->>'reason', reason),
			call_on = NULL, arguments = NULL
		WHERE id = (request->'conflict')::bigint;
	END IF;
	DELETE FROM async_change c WHERE c.timestamp = written;
END
$$;

CREATE OR REPLACE FUNCTION quorum._async_cleanup(me bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off AS $$
DECLARE
	progress async_progress;
	horizon bigint;
	expired timestamptz := now() - current_setting('quorum.conflict_retention')::interval;
BEGIN
	IF EXISTS (SELECT FROM async_change WHERE row_id = 0) THEN
		RETURN;
	END IF;
	SELECT * INTO progress FROM async_progress;
	IF progress.changed > greatest(progress.forgotten, (SELECT seen FROM async_member WHERE node_id = me)) THEN
		PERFORM _async_put_command(0, '{}');
	END IF;
	IF (SELECT role FROM status) <> 'leader' THEN
		RETURN;
	END IF;
	-- Not too often under load: updating a row's timestamps is cheaper than inserting them again.
	SELECT least(min(coalesce(seen, 0)), progress.changed) INTO horizon FROM members LEFT JOIN async_member USING (node_id);
	IF horizon > progress.forgotten AND (horizon = progress.changed OR progress.forgotten_at < now() - interval '20 s') THEN
		PERFORM _async_put_command(0, json_build_object('forget', horizon)::text);
	END IF;
	IF (SELECT at FROM async_conflict ORDER BY id LIMIT 1) < expired THEN
		PERFORM _async_put_command(0, json_build_object('expire', expired)::text);
	END IF;
END
$$;

CREATE FUNCTION quorum._async_call_next(me bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	c async_conflict;
BEGIN
	SELECT * INTO c FROM async_conflict x
	WHERE call_on = me AND NOT EXISTS (SELECT FROM async_change p WHERE p.row_id = -x.id OFFSET 0) ORDER BY id LIMIT 1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	SET LOCAL enable_seqscan TO DEFAULT;
	SET LOCAL enable_bitmapscan TO DEFAULT;
	BEGIN
		PERFORM _async_run_as_owner(relid, format('SELECT quorum._async_call(%s::oid, %L, %L, %L, %L)',
			relid, merge_function, search_path, c.key, c.arguments))
		FROM async_table JOIN replicated_table USING (table_id)
		WHERE table_id = c.row_id >> 32 AND asynchronous AND relid IS NOT NULL AND merge_function IS NOT NULL;
		PERFORM _async_resolve(c.id, FOUND);
	EXCEPTION
		WHEN transaction_rollback OR lock_not_available THEN
			RAISE;
		WHEN OTHERS OR query_canceled OR assert_failure THEN
			RAISE WARNING 'merge function failed for conflict %: %', c.id, SQLERRM;
			PERFORM _async_resolve(c.id, false, 'merge function failed: ' || SQLERRM);
	END;
	RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION quorum._async_after_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	SELECT _async_rewind(table_id) FROM _async_tables;
	DELETE FROM async_change;
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id), unnest(s.timestamps) t
	WHERE s.batch <= m.batch AND o.timestamp = t;
	-- Batches that we know nothing of: this is a restored backup, whose original went on sending.
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id)
	WHERE s.batch < m.batch AND hlc_node(o.timestamp) = node_id AND o.timestamp <= m.sent_at;
	DELETE FROM async_sending s WHERE s.count = 0 OR batch <= (SELECT batch FROM async_member m WHERE m.node_id = s.node_id);
	INSERT INTO async_change SELECT * FROM async_own;
	DELETE FROM async_own;
	SELECT _async_replay(table_id) FROM _async_tables;
$$;

CREATE OR REPLACE VIEW quorum.conflicts WITH (security_barrier) AS
SELECT c.id, c.at, r.relid::regclass::text AS table_name, c.key, c.kind, c.kept, c.lost, c.base,
	k.node_name AS kept_node, l.node_name AS lost_node, c.kept_timestamp, c.lost_timestamp,
	c.resolved OR EXISTS (SELECT FROM quorum.async_change p WHERE p.row_id = -c.id AND position('"resolved" : true' IN p.data) > 0) AS resolved,
	c.reason
FROM quorum.async_conflict c JOIN quorum.replicated_table r ON r.table_id = c.row_id >> 32
LEFT JOIN quorum._members() k ON k.node_id = quorum.hlc_node(c.kept_timestamp)
LEFT JOIN quorum._members() l ON l.node_id = quorum.hlc_node(c.lost_timestamp)
WHERE has_table_privilege(r.relid, 'SELECT') AND NOT row_security_active(r.relid);

CREATE OR REPLACE VIEW quorum.async_status AS
SELECT m.node_name, c.unsent, c.unsent_bytes, c.oldest_unsent, b.to_merge, coalesce(a.seen, 0) AS seen,
	p.changed > greatest(a.seen, p.forgotten) AS holds_back
FROM quorum._members() m LEFT JOIN quorum.async_member a USING (node_id) CROSS JOIN quorum._status() s CROSS JOIN quorum.async_progress p
LEFT JOIN (SELECT count(*) AS unsent, coalesce(sum(octet_length(data)), 0) AS unsent_bytes, quorum.hlc_physical(quorum.min(x.timestamp)) AS oldest_unsent
	FROM quorum.async_change x WHERE row_id <> 0) c ON m.node_id = s.node_id
LEFT JOIN (SELECT count(*) AS to_merge FROM quorum.async_batch) b ON m.node_id = s.node_id;

CREATE OR REPLACE FUNCTION quorum._due_jobs(OUT role name, OUT due_in_ms bigint) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- '-infinity', which the owner may write there, has no difference to now
	RETURN QUERY SELECT owner, ceil(extract(epoch FROM greatest(min(next_try), now()) - now()) * 1000)::bigint
	FROM quorum.saga JOIN pg_roles ON rolname = owner AND rolcanlogin
	WHERE state IN ('running', 'compensating') AND next_try < 'infinity' GROUP BY owner
	UNION ALL
	SELECT '', 0 WHERE EXISTS (SELECT FROM pg_user_mappings WHERE usename = 'quorum_admin')
		OR EXISTS (SELECT FROM quorum.register_config);
END
$$;

CREATE OR REPLACE FUNCTION quorum._housekeeping() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (SELECT FROM quorum.register_config) AND quorum._register_reconfigure() THEN
		RETURN true;
	END IF;
	PERFORM quorum.resolve_prepared_xacts(min_age => '10 s');
	RETURN false;
END
$$;

CREATE OR REPLACE VIEW quorum.health AS
WITH s AS MATERIALIZED (
	SELECT *, role IN ('stopped', 'fenced', 'removed') AS is_out FROM quorum._status()
), m AS MATERIALIZED (
	SELECT m.*, r.*, m.node_id = s.node_id AS is_self, s.is_out AND m.node_id = s.node_id AS is_out,
		-- by the others that can be reached; from here, reachable says it
		(SELECT string_agg(o.node_name, ', ' ORDER BY o.node_name) FROM quorum._members() o JOIN quorum._reports() r USING (node_id)
			WHERE o.reachable AND m.node_name = ANY (string_to_array(r.not_reached, ', '))) AS missed_by
	FROM s, quorum._members() m
	LEFT JOIN quorum._reports() r(id, server_version, sends_clear_text, clock_fenced, clock_offset, disk_free, disk_size,
		certificate_expires, commits, conflicts, copy_phase, copied_bytes, copy_total, not_reached, detail) ON r.id = m.node_id
), v AS (
	SELECT count(*) AS voters, count(*) FILTER (WHERE reachable) AS reached FROM m WHERE is_voter
), checks AS (
	SELECT 1 AS rank, 'quorum' AS check_name, NULL AS node_name,
		CASE WHEN s.role = 'standby' THEN 'ok'
			WHEN s.cluster_id IS NULL OR s.is_out OR NOT s.has_quorum THEN 'critical'
			WHEN s.leader IS NULL OR (v.voters > 2 AND v.reached <= v.voters / 2 + 1) THEN 'warning' ELSE 'ok' END AS state,
		CASE WHEN s.cluster_id IS NULL OR s.is_out OR s.role = 'standby' THEN coalesce(s.detail, 'this server is not part of a cluster')
			ELSE format('%s of %s voting members reached, %s', v.reached, v.voters, coalesce(s.leader || ' leads', 'no leader')) END AS detail,
		CASE WHEN s.cluster_id IS NULL THEN 'Call quorum.create_cluster() or quorum.join_cluster().'
			WHEN s.is_out THEN 'Use another member meanwhile; see the server log of this one.'
			WHEN NOT s.has_quorum THEN 'Nothing can be committed. Start the other members, or repair the network; quorum.force_new_cluster() if they are lost permanently.'
			WHEN s.leader IS NULL THEN 'An election should end within seconds.'
			ELSE 'The next failure stops writes: bring the missing members back, or remove and replace them.' END AS hint
	FROM s, v
	UNION ALL
	SELECT 2, 'contact', node_name,
		CASE WHEN is_out OR NOT reachable THEN 'critical' WHEN missed_by IS NOT NULL OR detail IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN is_out THEN 'takes no part in the cluster'
			WHEN NOT reachable THEN 'not reached'
			WHEN missed_by IS NOT NULL THEN 'not reached by ' || missed_by
			ELSE coalesce(detail, 'reached') END,
		CASE WHEN NOT is_out AND reachable AND missed_by IS NULL THEN 'See quorum.status on that member, and its server log.'
			ELSE 'Is the server running, and is ' || address || ' open to the other members?' END
	FROM m
	UNION ALL
	SELECT 3, 'lag', node_name,
		CASE WHEN lag_seconds > 60 THEN 'critical' WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END,
		CASE WHEN copy_phase IS NOT NULL THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' ELSE 'ok' END,
		CASE WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason) ELSE 'the log is being applied' END,
		'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().'
	FROM m WHERE reachable
	UNION ALL
	SELECT 5, 'clock', node_name,
		CASE WHEN clock_fenced THEN 'critical' WHEN abs(clock_offset) > max_offset / 2 THEN 'warning' ELSE 'ok' END,
		CASE WHEN abs(clock_offset) < 0.0005 THEN 'agrees with the others'
			ELSE format('%s ms from the others', round((-clock_offset * 1000)::numeric)) END || CASE WHEN clock_fenced THEN '; does not lead' ELSE '' END,
		'Check its time synchronisation (chronyc tracking, timedatectl).'
	FROM m, (SELECT extract(epoch FROM current_setting('quorum.max_clock_offset')::interval) AS max_offset) o
	WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 6, 'disk', node_name,
		CASE WHEN disk_free < disk_size * 0.05 THEN 'critical' WHEN disk_free < disk_size * 0.1 THEN 'warning' ELSE 'ok' END,
		format('%s of %s free', pg_size_pretty(disk_free), pg_size_pretty(disk_size)),
		'Make room: a member whose disk is full stops to acknowledge, and does not lead.'
	FROM m WHERE reachable AND disk_size > 0
	UNION ALL
	SELECT 7, 'certificates', node_name,
		CASE WHEN sends_clear_text OR certificate_expires < now() + interval '3 days' THEN
				CASE WHEN sends_clear_text THEN 'warning' ELSE 'critical' END
			WHEN certificate_expires < now() + interval '30 days' THEN 'warning' ELSE 'ok' END,
		CASE WHEN sends_clear_text THEN 'rows cross the network unencrypted'
			WHEN certificate_expires IS NULL THEN 'none needed: only this machine is reached'
			ELSE 'expires ' || to_char(certificate_expires, 'YYYY-MM-DD') END,
		CASE WHEN sends_clear_text THEN 'Set quorum.ssl to require on all members.'
			ELSE 'Replace the file and reload that server: pg_reload_conf().' END
	FROM m WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 8, 'versions', NULL,
		CASE WHEN count(DISTINCT version) > 1 OR count(DISTINCT server_version / 10000) > 1 THEN 'warning' ELSE 'ok' END,
		string_agg(DISTINCT 'pg_quorum ' || version, ', ') || '; ' ||
			string_agg(DISTINCT 'PostgreSQL ' || coalesce((server_version / 10000)::text, 'not known'), ', '),
		'Finish the upgrade: what is new can be used when all members have it.'
	FROM m WHERE reachable AND version IS NOT NULL HAVING count(*) > 0
	UNION ALL
	SELECT 9, 'differences', m.node_name,
		CASE WHEN count(d) > 0 THEN 'critical' ELSE 'ok' END,
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(d.rel::text, ', ' ORDER BY d.rel::text)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.'
	FROM m LEFT JOIN quorum.differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
)
SELECT check_name, node_name, state, detail, CASE WHEN state <> 'ok' THEN hint END AS hint
FROM checks ORDER BY rank, node_name;

CREATE OR REPLACE FUNCTION quorum._status_page() RETURNS text LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp AS $page$SELECT $html$<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>pg_quorum</title>
<style>
:root { color-scheme: light dark; --text: #1d2733; --dim: #6b7888; --line: #d6dde5; --card: #fff; --back: #f2f5f8;
	--ok: #2f9e66; --warning: #d98a00; --critical: #d33c3c; --leader: #2f6fb7 }
@media (prefers-color-scheme: dark) { :root { --text: #e5eaf0; --dim: #93a1b1; --line: #35414e; --card: #1c242d; --back: #12181e; --leader: #5b9ce0 } }
* { box-sizing: border-box }
body { margin: 0; padding: 20px; font: 14px/1.45 system-ui, "DejaVu Sans", sans-serif; color: var(--text); background: var(--back) }
header { display: flex; align-items: baseline; gap: 12px; margin-bottom: 16px; flex-wrap: wrap }
h1 { font-size: 20px; margin: 0 } h2 { font-size: 13px; margin: 0 0 8px; color: var(--dim); font-weight: 600 }
main { display: grid; grid-template-columns: minmax(380px, 1.2fr) 1fr; gap: 16px } @media (max-width: 800px) { main { display: block } section { margin-bottom: 16px } }
section { background: var(--card); border: 1px solid var(--line); border-radius: 10px; padding: 14px }
.wide { grid-column: 1 / -1 } .dim { color: var(--dim) }
.badge { padding: 2px 10px; border-radius: 10px; color: #fff; font-weight: 600 }
.ok { background: var(--ok) } .warning { background: var(--warning) } .critical { background: var(--critical) }
.numbers { display: grid; grid-template-columns: repeat(3, 1fr); gap: 10px } .numbers b { display: block; font-size: 22px; font-variant-numeric: tabular-nums }
svg { display: block; width: 100% } svg text { fill: var(--text); text-anchor: middle; font-size: 13px } svg .small { font-size: 11px; fill: var(--dim) }
.link { stroke: var(--ok); stroke-width: 2; stroke-dasharray: 4 6 } .busy { animation: flow .6s linear infinite } @keyframes flow { to { stroke-dashoffset: -10 } }
.link.gone { stroke: var(--critical); stroke-dasharray: 2 7; opacity: .6 }
table { border-collapse: collapse; width: 100% } td, th { text-align: left; padding: 5px 10px 5px 0; border-top: 1px solid var(--line); vertical-align: top } th { color: var(--dim); font-weight: 600; border: 0 }
td.n { font-variant-numeric: tabular-nums } progress { width: 100% }
</style>
<header><h1>pg_quorum</h1><span id="state" class="badge">...</span><span id="summary" class="dim"></span></header>
<main>
<section><h2>Members</h2><svg id="ring" viewBox="0 0 460 310"></svg></section>
<section><h2>Now</h2><div class="numbers" id="numbers"></div>
<h2 style="margin-top:16px">Transactions a second, two minutes</h2><svg id="chart" viewBox="0 0 400 110" preserveAspectRatio="none" height="150"></svg>
<div id="joins"></div></section>
<section class="wide"><table id="members"></table></section>
<section class="wide"><h2>Checks</h2><table id="health"></table></section>
</main>
<script>
'use strict';
const $ = id => document.getElementById(id), past = [], rates = [];
function put(parent, name, attributes, text) {
	const svg = parent.closest('svg') || name === 'svg';
	const e = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
	for (const a in attributes) e.setAttribute(a, attributes[a]);
	if (text !== undefined) e.textContent = text;
	return parent.appendChild(e);
}
const bytes = n => { const u = ['B', 'kB', 'MB', 'GB', 'TB']; let i = 0; while (n >= 1024 && i < 4) { n /= 1024; i++ } return (i && n < 10 ? n.toFixed(1) : Math.round(n)) + ' ' + u[i] };
// a second's worth, over the last three or so: members report once a second, each at its own time
function rate(what, member) {
	const now = past[past.length - 1], then = past[Math.max(0, past.length - 4)];
	if (now === then) return 0;
	let sum = 0;
	for (const m of now.c.members) {
		const old = then.c.members.find(o => o.node_id === m.node_id);
		if (old && (!member || member === m.node_name)) sum += Math.max(0, (m[what] || 0) - (old[what] || 0));
	}
	return sum / (now.t - then.t) * 1000;
}
function stateOf(c, m) {
	const own = c.health.filter(h => h.node_name === m.node_name);
	return ['critical', 'warning'].find(s => own.some(h => h.state === s)) || 'ok';
}
function drawRing(c, busy) {
	const ring = $('ring'), n = c.members.length, at = {};
	ring.replaceChildren();
	const first = Math.max(0, c.members.findIndex(m => m.role === 'leader'));
	c.members.forEach((m, i) => {
		const angle = ((i - first) / n) * 2 * Math.PI - Math.PI / 2;
		at[m.node_name] = n === 1 ? [230, 130] : [230 + 150 * Math.cos(angle), (n === 3 ? 175 : 140) + (n === 3 ? 130 : 100) * Math.sin(angle)];
	});
	const leader = c.members.find(m => m.role === 'leader');
	for (const m of c.members) if (leader && m !== leader) {
		const [x1, y1] = at[leader.node_name], [x2, y2] = at[m.node_name];
		put(ring, 'line', {x1, y1, x2, y2, class: 'link' + (m.reachable ? busy ? ' busy' : '' : ' gone')});
	}
	for (const m of c.members) {
		const [x, y] = at[m.node_name], leads = m === leader, state = stateOf(c, m);
		put(ring, 'circle', {cx: x, cy: y, r: 34, fill: leads ? 'var(--leader)' : 'var(--card)', stroke: 'var(--' + state + ')', 'stroke-width': 4, opacity: m.reachable ? 1 : .55});
		put(ring, 'text', {x, y: y + 3, style: 'font-weight:600' + (leads ? ';fill:#fff' : '')}, m.node_name.slice(0, 9));
		if (m.reachable) put(ring, 'text', {x, y: y + 17, class: 'small', style: leads ? 'fill:#fff' : ''}, Math.round(rate('commits', m.node_name)) + '/s');
		put(ring, 'text', {x, y: y + 50, class: 'small'}, !m.reachable ? 'not reached' : m.stopped_reason ? 'stopped' :
			m.copy_phase ? 'joining' : m.role + (m.lag_seconds > 1 ? ', ' + m.lag_seconds.toFixed(1) + ' s behind' : ''));
	}
}
function drawChart() {
	const chart = $('chart'), top = Math.max(10, ...rates);
	chart.replaceChildren();
	const points = rates.map((r, i) => (400 - (rates.length - 1 - i) * 400 / 119) + ',' + (105 - 95 * r / top));
	if (points.length > 1) {
		put(chart, 'polygon', {points: points[0].split(',')[0] + ',105 ' + points.join(' ') + ' 400,105', fill: 'var(--leader)', opacity: .2});
		put(chart, 'polyline', {points: points.join(' '), fill: 'none', stroke: 'var(--leader)', 'stroke-width': 2});
	}
}
function table(id, head, rows) {
	const t = $(id), tr = put(t, 'tr');
	t.replaceChildren(tr);
	for (const h of head) put(tr, 'th', {}, h);
	for (const row of rows) {
		const line = put(t, 'tr');
		for (const cell of row) {
			const td = put(line, 'td', {class: 'n'});
			if (['ok', 'warning', 'critical'].includes(cell)) put(td, 'span', {class: 'badge ' + cell}, cell);
			else td.textContent = cell === null || cell === undefined ? '' : cell;
		}
	}
}
function draw(c) {
	const worst = ['critical', 'warning'].find(s => c.health.some(h => h.state === s)) || 'ok';
	const tps = rate('commits'), conflicts = rate('conflicts'), waits = Object.values(c.waits).reduce((a, b) => a + b, 0);
	$('state').textContent = worst; $('state').className = 'badge ' + worst;
	$('summary').textContent = (c.leader ? c.leader + ' leads in term ' + c.term : 'no leader') + ', entry ' + c.commit_index + ', as seen from ' + c.node_name;
	rates.push(tps); if (rates.length > 120) rates.shift();
	drawRing(c, tps > 0); drawChart();
	$('numbers').replaceChildren();
	for (const [value, name] of [[Math.round(tps), 'transactions/s'], [conflicts.toFixed(conflicts && conflicts < 10 ? 1 : 0), 'conflicts/s'],
		[Math.max(0, ...c.members.filter(m => m.reachable).map(m => m.lag_seconds || 0)).toFixed(1) + ' s', 'largest lag'],
		[c.locks_held, 'locks held'], [c.locks_waiting, 'locks waited for'], [waits, 'sessions waiting here']]) {
		const d = put($('numbers'), 'div', {class: 'dim'}); const b = put(d, 'b', {style: 'color:var(--text)'}, value); d.append(name);
	}
	$('joins').replaceChildren();
	for (const m of c.members.filter(m => m.copy_phase)) {
		put($('joins'), 'p', {}, m.node_name + ' gets its tables (' + m.copy_phase + '): ' + bytes(m.copied_bytes) + ' of ' + bytes(m.copy_total));
		put($('joins'), 'progress', {max: Math.max(m.copy_total, 1), value: Math.min(m.copied_bytes, m.copy_total)});
	}
	table('members', ['Member', 'Role', 'Address', 'Applied', 'Lag', 'Disk free', 'Version', 'State'], c.members.map(m => [m.node_name, m.reachable ? m.role : 'not reached', m.address, m.applied_index,
		m.lag_seconds === null ? '' : m.lag_seconds.toFixed(1) + ' s, ' + bytes(m.lag_bytes), m.disk_size ? bytes(m.disk_free) : '', m.version, m.reachable ? stateOf(c, m) : 'critical']));
	const bad = c.health.filter(h => h.state !== 'ok');
	table('health', ['Check', 'Member', 'State', 'Detail', 'What to do'], bad.length ? bad.map(h => [h.check_name, h.node_name, h.state, h.detail, h.hint]) : [[c.health.length + ' checks', '', 'ok', '', '']]);
}
async function look() {
	try {
		const c = await (await fetch('cluster', {signal: AbortSignal.timeout(5000)})).json();
		past.push({t: Date.now(), c}); if (past.length > 4) past.shift();
		draw(c);
	} catch (e) {
		$('state').textContent = 'this member does not answer'; $('state').className = 'badge critical';
	}
	setTimeout(look, 1000);
}
look();
</script>
</html>
$html$$page$;

CREATE OR REPLACE VIEW quorum.metrics AS
WITH s AS MATERIALIZED (SELECT * FROM quorum._status()),
r AS MATERIALIZED (SELECT * FROM quorum._stat_replication()),
m AS MATERIALIZED (
	SELECT 'member=' || to_json(m.node_name)::text AS label, m.*, r.disk_free, r.disk_size, r.certificate_expires, r.clock_offset
	FROM quorum._members() m LEFT JOIN quorum._reports() r USING (node_id))
SELECT 'pg_quorum_' || name AS name, type, help, labels, value::float8
FROM (
	SELECT 'has_quorum', 'gauge', '1 while this member reaches a majority', NULL, has_quorum::int FROM s
	UNION ALL SELECT 'is_leader', 'gauge', '1 while this member leads the cluster', NULL, (role = 'leader')::int FROM s
	UNION ALL SELECT 'term', 'gauge', 'Raft term; it grows with each election', NULL, term FROM s
	UNION ALL SELECT 'commit_index', 'gauge', 'newest entry of the log that is committed', NULL, commit_index FROM s
	UNION ALL SELECT 'applied_index', 'gauge', 'newest entry of the log that is applied on this member', NULL, applied_index FROM s
	UNION ALL SELECT 'commits_total', 'counter', 'replicated transactions committed by sessions of this member', NULL, commits FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', 'transactions refused with 40001, by cause', 'cause="certification"', refused FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', NULL, 'cause="apply"', aborted_for_apply FROM r
	UNION ALL SELECT 'unavailable_total', 'counter', 'transactions that failed for want of a majority', NULL, unavailable FROM r
	UNION ALL SELECT 'status_unknown_total', 'counter', 'transactions that ended with 40003', NULL, unknown FROM r
	UNION ALL SELECT 'proposed_bytes_total', 'counter', 'write sets of sessions of this member', NULL, proposed_bytes FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', 'time that COMMIT waited, by what for', 'wait="majority"', verdict_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="commit order"', commit_order_wait_us / 1e6 FROM r
	UNION ALL SELECT 'applied_entries_total', 'counter', 'entries that the apply worker has applied', NULL, applied_entries FROM r
	UNION ALL SELECT 'applied_rows_total', 'counter', 'rows that the apply worker has written', NULL, applied_rows FROM r
	UNION ALL SELECT 'applied_bytes_total', 'counter', 'bytes of entries that the apply worker has applied', NULL, applied_bytes FROM r
	UNION ALL SELECT 'apply_busy_seconds_total', 'counter', 'time that the apply worker has worked', NULL, apply_busy_us / 1e6 FROM r
	UNION ALL SELECT 'raft_max_loop_seconds', 'gauge', 'longest loop iteration of the Raft worker', NULL, max_loop_us / 1e6 FROM r
	UNION ALL SELECT 'locks', 'gauge', 'locks of the cluster, held and waited for', 'state="held"', count(*) FILTER (WHERE granted) FROM quorum._locks()
	UNION ALL SELECT 'locks', 'gauge', NULL, 'state="waiting"', count(*) FILTER (WHERE NOT granted) FROM quorum._locks()
	UNION ALL SELECT 'waiting_sessions', 'gauge', 'sessions of this member that wait for the cluster', NULL, count(*) FROM quorum.waits
	UNION ALL SELECT 'member_reachable', 'gauge', 'as seen from this member', label, reachable::int FROM m
	UNION ALL SELECT 'member_lag_seconds', 'gauge', 'how far the tables of a member are behind the log', label, lag_seconds FROM m
	UNION ALL SELECT 'member_lag_bytes', 'gauge', 'the same in bytes of the log', label, lag_bytes FROM m
	UNION ALL SELECT 'member_stopped', 'gauge', '1 while a member cannot apply the log', label, (stopped_index IS NOT NULL)::int FROM m
	UNION ALL SELECT 'member_clock_offset_seconds', 'gauge', 'the other clocks minus that of the member', label, clock_offset FROM m
	UNION ALL SELECT 'member_disk_free_bytes', 'gauge', 'of the fullest file system of a member', label, disk_free FROM m
	UNION ALL SELECT 'member_disk_size_bytes', 'gauge', 'of the same', label, disk_size FROM m
	UNION ALL SELECT 'member_certificate_expires_seconds', 'gauge', 'when its certificate expires, since 1970', label,
		extract(epoch FROM certificate_expires) FROM m
	UNION ALL SELECT 'health', 'gauge', 'rows of quorum.health: 0 ok, 1 warning, 2 critical',
		concat_ws(',', 'check=' || to_json(check_name)::text, 'member=' || to_json(node_name)::text),
		CASE state WHEN 'ok' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END FROM quorum.health
) x(name, type, help, labels, value)
WHERE value IS NOT NULL;

DROP FUNCTION quorum._replicate_own_table(regclass, bigint);

DO $$
DECLARE
	f regprocedure;
BEGIN
	FOR f IN
		SELECT p.oid FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
		WHERE p.pronamespace = 'quorum'::regnamespace AND starts_with(p.proname::text, '_')
			AND (l.lanname = 'c' OR p.prosecdef)
			AND NOT EXISTS (
				SELECT FROM pg_depend d JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class v ON v.oid = w.ev_class,
					aclexplode(v.relacl) a
				WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid AND d.classid = 'pg_rewrite'::regclass
					AND a.grantee = 0 AND a.privilege_type = 'SELECT')
	LOOP
		EXECUTE format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', f);
	END LOOP;
END
$$;

DROP FUNCTION IF EXISTS quorum._check_publication(publication name);

DROP FUNCTION IF EXISTS quorum._hide_from_decoding();

DROP FUNCTION IF EXISTS quorum.pg_get_publication_tables(pubname text[]);

DROP FUNCTION IF EXISTS quorum.pg_get_publication_tables(pubname text);

DROP FUNCTION IF EXISTS quorum._spare_transaction();

DROP VIEW IF EXISTS quorum.sequence_claim;

DROP FUNCTION IF EXISTS quorum.semaphore_release(name text, token bigint);

DROP FUNCTION IF EXISTS quorum._semaphore_give_back(key text);

DROP FUNCTION IF EXISTS quorum.semaphore_acquire(name text, size integer, lease uuid, permits integer, wait interval);

DROP FUNCTION IF EXISTS quorum._semaphore_check_name(name text);

DROP FUNCTION IF EXISTS quorum._semaphore_grant(key text, ticket bigint, others integer, lease uuid, wait interval);

DROP FUNCTION IF EXISTS quorum._semaphore_wait_for_holder(key text, lease uuid, wait interval);

DROP FUNCTION IF EXISTS quorum._semaphore_ticket(key text, wait interval);

DROP FUNCTION IF EXISTS quorum._semaphore_is_free(key text, ticket bigint, others integer);

DROP FUNCTION IF EXISTS quorum._semaphore_locks(of_key text);

DROP FUNCTION IF EXISTS quorum._semaphore_parts(key text);

DROP FUNCTION IF EXISTS quorum._semaphore_key(name text, permits integer, delay integer, id text);

DROP FUNCTION IF EXISTS quorum._wait_for_token(token bigint);

DROP FUNCTION IF EXISTS quorum.latch_await(name text, wait interval);

DROP FUNCTION IF EXISTS quorum._pause(waited interval);

DROP FUNCTION IF EXISTS quorum.latch_drop(name text);

DROP FUNCTION IF EXISTS quorum.latch_count_down(name text, n bigint);

DROP FUNCTION IF EXISTS quorum.latch_create(name text, count bigint);

DROP FUNCTION IF EXISTS quorum._latch_submit(action text, name text, n bigint);

DROP FUNCTION IF EXISTS quorum._latch_remaining(name text);

DROP FUNCTION IF EXISTS quorum._latch_change(action text, name text, n bigint, call_id text, at timestamptz, creator name, quota bigint, role_quota bigint);

DROP VIEW IF EXISTS quorum.latches;

DROP TABLE IF EXISTS quorum.latch;

DROP DOMAIN IF EXISTS quorum._member_name;

DROP FUNCTION IF EXISTS quorum.transaction_token();

DROP FUNCTION IF EXISTS quorum.outcome(token text);

DROP FUNCTION IF EXISTS quorum._flow_wait_us();

DROP FUNCTION IF EXISTS quorum._failed_prepares(node_id bigint);

DROP FUNCTION IF EXISTS quorum._is_behind(node_id bigint);

DROP FUNCTION IF EXISTS quorum._sql_failure(node_id bigint);

DROP FUNCTION IF EXISTS quorum._worker_shortage(node_id bigint);

DROP FUNCTION IF EXISTS quorum.finish_restore();

DROP FUNCTION IF EXISTS quorum._restore_register(data jsonb);

DROP FUNCTION IF EXISTS quorum._restore_fence(rel regclass, memory regclass);

DROP FUNCTION IF EXISTS quorum._highest_token(memory regclass);

DROP FUNCTION IF EXISTS quorum._set_merge_function_under(rel regclass, merge_function regproc, path text);

DROP FUNCTION IF EXISTS quorum._restore_asynchronous(rel regclass, data jsonb);

DROP FUNCTION IF EXISTS quorum._restore_replicated_tables();

DROP TRIGGER IF EXISTS set_aside ON quorum.dump;

DROP FUNCTION IF EXISTS quorum._set_aside();

DROP TABLE IF EXISTS quorum.dump;

DROP FUNCTION IF EXISTS quorum.dumped_state();

DROP FUNCTION IF EXISTS quorum._dumped_state();

DROP VIEW IF EXISTS quorum._fence_trigger;

DROP TABLE IF EXISTS quorum._restored;

DROP FUNCTION IF EXISTS quorum._last_token();

DROP FUNCTION IF EXISTS quorum._dumped_registers();

DROP VIEW IF EXISTS quorum.feeds;

DROP FUNCTION IF EXISTS quorum.snapshot_index();

DROP FUNCTION IF EXISTS quorum.drop_feed(name text);

DROP FUNCTION IF EXISTS quorum.confirm_feed(name text, log_index bigint);

DROP FUNCTION IF EXISTS quorum.feed_changes(name text, after_index bigint, max_changes integer);

DROP FUNCTION IF EXISTS quorum.create_feed(name text, publication name);

DROP FUNCTION IF EXISTS quorum._check_feeds();

DROP FUNCTION IF EXISTS quorum._feed_start(name text, INOUT after bigint, is_held boolean);

DROP FUNCTION IF EXISTS quorum._confirm_feed(name text, log_index bigint);

DROP FUNCTION IF EXISTS quorum._drop_feed(name text);

DROP FUNCTION IF EXISTS quorum._create_feed(name text, publication name);

DROP FUNCTION IF EXISTS quorum._feed_named(name text);

DROP FUNCTION IF EXISTS quorum._advance_feeds();

DROP FUNCTION IF EXISTS quorum._drop_feed_slots();

DROP FUNCTION IF EXISTS quorum._open_feed(slot name, applied bigint);

DROP FUNCTION IF EXISTS quorum._has_skipped();

DROP VIEW IF EXISTS quorum._usable_feed_slot;

DROP FUNCTION IF EXISTS quorum._feed_quiet_until(name text, after bigint);

DROP FUNCTION IF EXISTS quorum._committing_index();

DROP FUNCTION IF EXISTS quorum._feed_catch_up(log_index bigint);

DROP FUNCTION IF EXISTS quorum._feed_ask(query text, timeout_ms integer);

DROP TABLE IF EXISTS quorum._sent_row;

DROP TABLE IF EXISTS quorum._feed_slot;

DROP TABLE IF EXISTS quorum._feed;

DROP FUNCTION IF EXISTS quorum._subscription_start(own_node bigint, sub bigint, tab bigint);

DROP FUNCTION IF EXISTS quorum._subscription_node(own_node bigint, sub bigint);

DROP TABLE IF EXISTS quorum._subscription_home;

DROP TABLE IF EXISTS quorum._subscription_progress;

DROP FUNCTION IF EXISTS quorum._lacks_archive(node_id bigint);

DROP VIEW IF EXISTS quorum.storage_usage;

DROP TRIGGER IF EXISTS quota ON quorum.saga_step;

DROP TRIGGER IF EXISTS quota ON quorum.saga;

DROP FUNCTION IF EXISTS quorum._saga_quota();

DROP VIEW IF EXISTS quorum._dropped_leases;

DROP FUNCTION IF EXISTS quorum._locks_would_stay(role name, heir name);

DROP FUNCTION IF EXISTS quorum._pass_rows(role name, heir name);

DROP FUNCTION IF EXISTS quorum._describe_role_objects(role name);

DROP FUNCTION IF EXISTS quorum._role_objects(role name, tagged boolean);

DROP FUNCTION IF EXISTS quorum._register_tags();

DROP TRIGGER IF EXISTS names_role ON quorum.saga;

DROP FUNCTION IF EXISTS quorum._row_names_role();

DROP FUNCTION IF EXISTS quorum._async_trim_conflicts(checked bigint);

DROP VIEW IF EXISTS quorum._async_conflict_sizes;

DROP FUNCTION IF EXISTS quorum.register_delete(name text, expected_version bigint, op text);

DROP FUNCTION IF EXISTS quorum._register_purge();

DROP FUNCTION IF EXISTS quorum._register_unless_dropped(state jsonb);

DROP FUNCTION IF EXISTS quorum._register_everyone();

DROP FUNCTION IF EXISTS quorum._register_refuse(excess text);

DROP FUNCTION IF EXISTS quorum._register_forget(names text[], before timestamptz);

DROP FUNCTION IF EXISTS quorum._register_raise_floor(before timestamptz);

DROP FUNCTION IF EXISTS quorum._register_excess(name text, caller name);

DROP FUNCTION IF EXISTS quorum._register_is_recent(node_id bigint, ballot quorum.hlc);

DROP TABLE IF EXISTS quorum.register_floor;

DROP FUNCTION IF EXISTS quorum._register_is_obsolete(promised quorum.hlc, ops jsonb, before timestamptz);

DROP FUNCTION IF EXISTS quorum._register_report_forgotten(name text, op text);

DROP FUNCTION IF EXISTS quorum._register_remember(ops jsonb, op text, n bigint, version bigint, value_hash bigint);

DROP FUNCTION IF EXISTS quorum._register_recall(ops jsonb, op text);

DROP FUNCTION IF EXISTS quorum._register_ops(ops jsonb);

DROP FUNCTION IF EXISTS quorum._register_op_id(op text);

DROP FUNCTION IF EXISTS quorum._register_op_is_named(op text);

DROP FUNCTION IF EXISTS quorum._gid_xact_id(gid text);

DROP FUNCTION IF EXISTS quorum._query_servers(servers name[], sql text);

DROP VIEW IF EXISTS quorum.stat_hot_rows;

DROP FUNCTION IF EXISTS quorum._stat_hot_rows();

DROP FUNCTION IF EXISTS quorum._raise_token_base(base bigint);

DROP FUNCTION IF EXISTS quorum._shown_token(log_index bigint);

DROP TABLE IF EXISTS quorum._token_base;

DROP FUNCTION IF EXISTS quorum._pass_tags(role name, heir name);

DROP FUNCTION IF EXISTS quorum._tag_owner(tag name);

DROP VIEW IF EXISTS quorum._tags;

DROP FUNCTION IF EXISTS quorum._role_tag(role name);

DROP TABLE IF EXISTS quorum._retired_tag;

DROP FUNCTION IF EXISTS quorum._startable_index_jobs();

DROP FUNCTION IF EXISTS quorum._may_read(reader oid, source oid);

DROP POLICY IF EXISTS errors_for_owner ON quorum.index_job;

DROP FUNCTION IF EXISTS quorum._workers_needed();

DROP FUNCTION IF EXISTS quorum._check_extension(extension name);

DROP VIEW IF EXISTS quorum._unsupported_extension;

DROP FUNCTION IF EXISTS quorum.resync_large_objects();

DROP FUNCTION IF EXISTS quorum._check_large_objects();

DROP FUNCTION IF EXISTS quorum._compare_large_objects();

DROP FUNCTION IF EXISTS quorum._large_object_digest();

DROP VIEW IF EXISTS quorum._large_object;

DROP TABLE IF EXISTS quorum._own_large_object;

DROP FUNCTION IF EXISTS quorum._check_sync(source json);

DROP FUNCTION IF EXISTS quorum._compare_schemas();

DROP FUNCTION IF EXISTS quorum._probe_sql_ports();

DROP FUNCTION IF EXISTS quorum._ask_members(node_names text[], query text, at_one_index boolean);

DROP FUNCTION IF EXISTS quorum._note_differences(node_ids bigint[], findings quorum._schema_difference[]);

DROP FUNCTION IF EXISTS quorum._compare_listings(node_ids bigint[], listings json[]);

DROP TABLE IF EXISTS quorum._schema_difference;

DROP FUNCTION IF EXISTS quorum._may_read(rel oid);

DROP TABLE IF EXISTS quorum._script_settings;

DROP FUNCTION IF EXISTS quorum._schema_listing();

DROP FUNCTION IF EXISTS quorum._schema_objects();

DROP FUNCTION IF EXISTS quorum._password_digests();

DROP FUNCTION IF EXISTS quorum._system_namespaces();

DROP FUNCTION IF EXISTS quorum._catalog_objects();

DROP FUNCTION IF EXISTS quorum._options(options text[]);

DROP FUNCTION IF EXISTS quorum._privilege_changes(was aclitem[], now aclitem[]);

DROP FUNCTION IF EXISTS quorum._privileges(acl aclitem[]);

DROP FUNCTION IF EXISTS quorum._object_name(classid oid, objid oid);

DROP FUNCTION IF EXISTS quorum._without_layout(printed text);

DROP FUNCTION IF EXISTS quorum._without_casts(printed text);

DROP FUNCTION IF EXISTS quorum._print(what text, id oid, expression pg_node_tree);

DROP TABLE IF EXISTS quorum._catch_up;

DROP FUNCTION IF EXISTS quorum._prune_schema_log();

DROP TABLE IF EXISTS quorum._schema_log;

DROP FUNCTION IF EXISTS quorum._add_origins(origin text);

DROP FUNCTION IF EXISTS quorum._set_origins(classids oid[], objids oid[], origins text[]);

DROP TABLE IF EXISTS quorum._object_origin;

DROP VIEW IF EXISTS quorum.transaction_progress;

DROP FUNCTION IF EXISTS quorum._transaction_progress();

DROP VIEW IF EXISTS quorum.stat_replay;

DROP FUNCTION IF EXISTS quorum._stat_replay();

DROP TABLE IF EXISTS quorum._prepared;

DROP TABLE IF EXISTS quorum._own_commit;

DROP FUNCTION IF EXISTS quorum._raise_version(new_version text);

DROP FUNCTION IF EXISTS quorum._version_raised(version text);

DROP FUNCTION IF EXISTS quorum.require_version(version text, feature text);

DROP FUNCTION IF EXISTS quorum._version_at_least(version text);

DROP FUNCTION IF EXISTS quorum.cluster_version();

DROP FUNCTION IF EXISTS quorum._catalog_version();

DROP FUNCTION IF EXISTS quorum._version_number(version text);

DROP TABLE IF EXISTS quorum._added_table;

DROP TABLE IF EXISTS quorum._version;

DROP FUNCTION IF EXISTS quorum._refuse_on_witness();

DROP FUNCTION IF EXISTS quorum._member_traits();

DROP FUNCTION IF EXISTS quorum.alter_member(name text, priority integer, zone text, kind text);

