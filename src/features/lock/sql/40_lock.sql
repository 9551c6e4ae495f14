-- Advisory locks, leases, fencing (doc/using/locks.md)

--
-- State. Changed only by entries of the log, so that it is the same on all
-- members (src/features/lock/lock_apply.c).
--

-- One row per held grant. token: index of the entry. node_id, incarnation and
-- session name the owner; for a lease's they say who asked. Unsigned numbers
-- of 64 bits are kept as the bigint of the same bits, times in milliseconds.
CREATE TABLE quorum.lock_grant (
	key text COLLATE "C" NOT NULL,
	key_type smallint NOT NULL,
	token bigint NOT NULL,
	mode smallint NOT NULL,
	node_id bigint NOT NULL,
	incarnation bigint NOT NULL,
	session bigint NOT NULL,
	pid bigint NOT NULL,
	lease uuid,
	request_node bigint NOT NULL,
	request_boot bigint NOT NULL,
	request_counter bigint NOT NULL,
	max_hold bigint NOT NULL,
	delay bigint NOT NULL,
	lease_time bigint NOT NULL,
	hold_count bigint NOT NULL,
	acquired_at timestamptz NOT NULL,
	role bigint NOT NULL,	-- hash of the name of the role that asked
	PRIMARY KEY (key, key_type, token)
) WITH (fillfactor = 50);
INSERT INTO quorum._compared_table VALUES ('lock_grant', '(key, key_type, token, mode, lease)');
COMMENT ON TABLE quorum.lock_grant IS 'internal: locks that are held';

-- Released grants, for check_fence. Kept until a later grant conflicts with them, for at most
-- a day, and only the most recent ones.
CREATE TABLE quorum.lock_memory (
	key text COLLATE "C" NOT NULL,
	key_type smallint NOT NULL,
	token bigint NOT NULL,
	mode smallint NOT NULL,
	released bigint NOT NULL,
	released_at timestamptz NOT NULL,
	PRIMARY KEY (key, key_type, token)
);
COMMENT ON TABLE quorum.lock_memory IS 'internal: released locks, for check_fence()';
CREATE INDEX lock_memory_released ON quorum.lock_memory (released);

CREATE TABLE quorum.lock_lease (
	lease uuid PRIMARY KEY,
	index bigint NOT NULL,
	ttl bigint NOT NULL,
	node_id bigint NOT NULL,
	incarnation bigint NOT NULL,
	pid bigint NOT NULL,
	opened_at timestamptz NOT NULL,
	name text COLLATE "C",
	role bigint NOT NULL
);
INSERT INTO quorum._compared_table VALUES ('lock_lease', '(lease, ttl)');
COMMENT ON TABLE quorum.lock_lease IS 'internal: open leases';

-- The most recently revoked locks.
CREATE TABLE quorum.lock_loss (
	index bigint NOT NULL,
	n integer NOT NULL,
	key text COLLATE "C" NOT NULL,
	key_type smallint NOT NULL,
	token bigint NOT NULL,
	mode smallint NOT NULL,
	node_id bigint NOT NULL,
	pid bigint NOT NULL,
	lease uuid,
	cause smallint NOT NULL,
	lost_at timestamptz NOT NULL,
	role text COLLATE "C",
	reason text COLLATE "C",
	PRIMARY KEY (index, n)
);
COMMENT ON TABLE quorum.lock_loss IS 'internal: the rows behind quorum.lock_history';

-- The role that held the lock of a row of lock_loss. A row from before version 1.4 has none, and
-- all roles may read it.
CREATE TABLE quorum._lock_loser (
	index bigint,
	n integer,
	role bigint NOT NULL,
	PRIMARY KEY (index, n)
);
REVOKE ALL ON quorum._lock_loser FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._lock_loser', '1.4');

REVOKE ALL ON quorum.lock_grant, quorum.lock_memory, quorum.lock_lease, quorum.lock_loss FROM PUBLIC;

--
-- Locks
--

-- of the session: until unlocked, or the session ends

CREATE FUNCTION quorum.advisory_lock(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(text) IS
	'waits for an exclusive lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(text, interval) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(text) IS
	'waits for a shared lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(text, interval) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(bigint) IS
	'waits for an exclusive lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(bigint, interval) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(bigint) IS
	'waits for a shared lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(bigint, interval) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';

-- of the transaction: until it ends, or the savepoint before it is rolled back

CREATE FUNCTION quorum.advisory_xact_lock(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock(text) IS
	'waits for an exclusive lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock(text, interval) IS
	'as advisory_xact_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_xact_lock_shared(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock_shared(text) IS
	'waits for a shared lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock_shared(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock_shared(text, interval) IS
	'as advisory_xact_lock_shared(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_xact_lock(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock(bigint) IS
	'waits for an exclusive lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock(bigint, interval) IS
	'as advisory_xact_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_xact_lock_shared(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock_shared(bigint) IS
	'waits for a shared lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock_shared(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock_shared(bigint, interval) IS
	'as advisory_xact_lock_shared(), but NULL if not acquired within wait';

-- of a lease: until unlocked by token, or the lease ends

CREATE FUNCTION quorum.advisory_lock(key text, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(text, uuid) IS
	'waits for an exclusive lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key text, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(text, interval, uuid) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key text, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(text, uuid) IS
	'waits for a shared lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key text, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(text, interval, uuid) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock(key bigint, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(bigint, uuid) IS
	'waits for an exclusive lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key bigint, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(bigint, interval, uuid) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key bigint, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(bigint, uuid) IS
	'waits for a shared lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key bigint, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(bigint, interval, uuid) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';

-- several at once: all or none

CREATE FUNCTION quorum.advisory_lock_many(keys text[]) RETURNS bigint[]
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_many' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_many(text[]) IS
	'waits for exclusive locks on all keys at once, and returns a fencing token for each';
CREATE FUNCTION quorum.advisory_lock_many(keys text[], lease uuid) RETURNS bigint[]
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_many' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_many(text[], uuid) IS
	'waits for exclusive locks on all keys at once, and returns a fencing token for each';

-- releasing

CREATE FUNCTION quorum.advisory_unlock(key text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock(text) IS
	'releases an exclusive lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_shared(key text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_shared(text) IS
	'releases a shared lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_token(key text, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_token_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_token(text, bigint) IS
	'releases the lock if it is held with this token; otherwise false';
CREATE FUNCTION quorum.advisory_unlock(key bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock(bigint) IS
	'releases an exclusive lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_shared(key bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_shared(bigint) IS
	'releases a shared lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_token(key bigint, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_token_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_token(bigint, bigint) IS
	'releases the lock if it is held with this token; otherwise false';
CREATE FUNCTION quorum.advisory_unlock_all() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_all' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_all() IS
	'releases all locks of the session, but not those of its transaction';

--
-- Replacements for pg_advisory_lock() and related functions (quorum.cluster_advisory_locks)
--

CREATE FUNCTION quorum.pg_advisory_lock(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock(bigint) IS 'replaces pg_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_lock(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock(integer, integer) IS
	'replaces pg_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_lock_shared(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock_shared(bigint) IS
	'replaces pg_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_lock_shared(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock_shared(integer, integer) IS
	'replaces pg_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock(bigint) IS 'replaces pg_try_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock(integer, integer) IS
	'replaces pg_try_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock_shared(bigint) IS
	'replaces pg_try_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock_shared(integer, integer) IS
	'replaces pg_try_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock(bigint) IS
	'replaces pg_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock(integer, integer) IS
	'replaces pg_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock_shared(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock_shared(bigint) IS
	'replaces pg_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock_shared(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock_shared(integer, integer) IS
	'replaces pg_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock(bigint) IS
	'replaces pg_try_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock(integer, integer) IS
	'replaces pg_try_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock_shared(bigint) IS
	'replaces pg_try_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock_shared(integer, integer) IS
	'replaces pg_try_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock(bigint) IS 'replaces pg_advisory_unlock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock(integer, integer) IS
	'replaces pg_advisory_unlock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock_shared(bigint) IS
	'replaces pg_advisory_unlock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock_shared(integer, integer) IS
	'replaces pg_advisory_unlock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock_all() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_all' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock_all() IS 'replaces pg_advisory_unlock_all(): applies on all members';

-- fencing

CREATE FUNCTION quorum.check_fence(key text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.check_fence(text, bigint) IS
	'lets this transaction commit only if no conflicting lock was granted after the token (Q0001)';
CREATE FUNCTION quorum.check_fence(key bigint, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.check_fence(bigint, bigint) IS
	'lets this transaction commit only if no conflicting lock was granted after the token (Q0001)';

-- administration

CREATE FUNCTION quorum.break_lock(key text, reason text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_break_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.break_lock(text, text) IS
	'takes a lock from its holders; quorum.lock_history keeps the reason';
CREATE FUNCTION quorum.break_lock(key bigint, reason text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_break_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.break_lock(bigint, text) IS
	'takes a lock from its holders; quorum.lock_history keeps the reason';

REVOKE ALL ON FUNCTION quorum.break_lock(text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.break_lock(bigint, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.break_lock(text, text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.break_lock(bigint, text) TO quorum_admin;

--
-- Leases
--

CREATE FUNCTION quorum.lease_open(ttl interval, name text DEFAULT NULL) RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_lease_open' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lease_open(interval, text) IS
	'opens a lease, under which any connection can hold locks, and returns its id';
CREATE FUNCTION quorum.lease_renew(lease uuid) RETURNS interval
AS 'MODULE_PATHNAME', 'quorum_lease_renew' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lease_renew(uuid) IS
	'restarts a lease''s time to live; returns for how long it is valid, counted from before the call';
CREATE FUNCTION quorum.lease_close(lease uuid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lease_close' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lease_close(uuid) IS 'ends a lease, and releases its locks';

--
-- What there is
--

CREATE FUNCTION quorum._locks(
	OUT key_type text, OUT key text, OUT mode text, OUT granted boolean, OUT node_id bigint,
	OUT pid integer, OUT lease uuid, OUT token bigint, OUT hold_count bigint,
	OUT acquired_at timestamptz, OUT expires_in interval, OUT queue_position bigint,
	OUT waited interval)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_locks' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- While process pid of node waits for a lock: a deadlock that neither the leader nor PostgreSQL
-- sees, and that this process has to end; NULL: none. PostgreSQL's own locks are those of this server.
CREATE FUNCTION quorum._deadlock(node bigint, pid integer) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE
	me(name) AS (SELECT $1 || '/' || $2),
	lock AS MATERIALIZED (
		SELECT key_type, key, mode, granted, node_id || '/' || pid AS session FROM quorum._locks()),
	edge(waiter, holder, here) AS MATERIALIZED (
		SELECT $1 || '/' || a.pid, $1 || '/' || b, true
		FROM pg_stat_activity a, unnest(pg_blocking_pids(a.pid)) b WHERE a.wait_event_type = 'Lock'
		UNION ALL
		SELECT w.session, g.session, false FROM lock w JOIN lock g USING (key_type, key)
		WHERE NOT w.granted AND g.granted AND w.session <> g.session AND 'exclusive' IN (w.mode, g.mode)),
	ahead(name) AS (
		SELECT holder FROM edge, me WHERE waiter = me.name
		UNION SELECT holder FROM ahead JOIN edge ON waiter = ahead.name),
	behind(name) AS (
		SELECT waiter FROM edge, me WHERE holder = me.name
		UNION SELECT waiter FROM behind JOIN edge ON holder = behind.name),
	cycle AS MATERIALIZED (SELECT name FROM ahead INTERSECT SELECT name FROM behind)
	SELECT string_agg(name, ', ' ORDER BY name) FROM cycle
	HAVING bool_or(name = (SELECT name FROM me))
		AND EXISTS (SELECT FROM edge WHERE here AND waiter IN (SELECT name FROM cycle) AND holder IN (SELECT name FROM cycle))
		AND (SELECT name FROM me) = (SELECT max(waiter) FROM edge
			WHERE NOT here AND starts_with(waiter, $1 || '/')
				AND waiter IN (SELECT name FROM cycle) AND holder IN (SELECT name FROM cycle))
$$;
REVOKE ALL ON FUNCTION quorum._deadlock(bigint, integer) FROM PUBLIC;

CREATE VIEW quorum.locks AS
SELECT l.key_type, l.key, l.mode, l.granted, m.node_name, l.pid, l.lease, l.token, l.hold_count,
	l.acquired_at, l.expires_in, l.queue_position, l.waited
FROM quorum._locks() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;
COMMENT ON VIEW quorum.locks IS 'locks of the cluster that are held, and who waits for them';
COMMENT ON COLUMN quorum.locks.key_type IS 'text, bigint, election, pg_advisory or row';
COMMENT ON COLUMN quorum.locks.key IS
	'the lock''s key; NULL for a text or election of another role, unless it is shared with you';
COMMENT ON COLUMN quorum.locks.mode IS 'exclusive or shared';
COMMENT ON COLUMN quorum.locks.granted IS 'false for a request that waits';
COMMENT ON COLUMN quorum.locks.node_name IS 'member of the session that asked';
COMMENT ON COLUMN quorum.locks.pid IS 'process of that session';
COMMENT ON COLUMN quorum.locks.lease IS 'the lease under which it is held; shown to quorum_admin only';
COMMENT ON COLUMN quorum.locks.token IS 'the fencing token';
COMMENT ON COLUMN quorum.locks.hold_count IS
	'how often it is held; for a session''s lock known on its own server only';
COMMENT ON COLUMN quorum.locks.acquired_at IS 'when it was granted';
COMMENT ON COLUMN quorum.locks.expires_in IS
	'time left without a renewal; for a session''s lock known on its own server only';
COMMENT ON COLUMN quorum.locks.queue_position IS
	'place of a request in the queue, as the leader reported it within the last second';
COMMENT ON COLUMN quorum.locks.waited IS 'how long the request has waited';

CREATE FUNCTION quorum._leases(
	OUT lease uuid, OUT name text, OUT ttl interval, OUT expires_in interval, OUT node_id bigint,
	OUT pid integer, OUT opened_at timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_leases' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.leases AS
SELECT l.lease, l.name, l.ttl, l.expires_in, m.node_name, l.pid, l.opened_at
FROM quorum._leases() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;
COMMENT ON VIEW quorum.leases IS 'leases that are open, and by whom they were opened';
COMMENT ON COLUMN quorum.leases.lease IS 'id of the lease';
COMMENT ON COLUMN quorum.leases.name IS 'the name given to lease_open()';
COMMENT ON COLUMN quorum.leases.ttl IS 'its time to live';
COMMENT ON COLUMN quorum.leases.expires_in IS 'time left without a renewal';
COMMENT ON COLUMN quorum.leases.node_name IS 'member of the session that opened it';
COMMENT ON COLUMN quorum.leases.pid IS 'process of that session';
COMMENT ON COLUMN quorum.leases.opened_at IS 'when it was opened';

CREATE FUNCTION quorum._lock_history(
	OUT key_type text, OUT key text, OUT mode text, OUT token bigint, OUT node_id bigint,
	OUT pid integer, OUT lease uuid, OUT cause text, OUT role text, OUT reason text,
	OUT lost_at timestamptz, OUT index bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_lock_history' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE VIEW quorum.lock_history AS
SELECT h.key_type, h.key, h.mode, h.token, m.node_name, h.pid, h.lease, h.cause, h.role, h.reason,
	h.lost_at, h.index
FROM quorum._lock_history() h LEFT JOIN quorum._members() m ON m.node_id = h.node_id;
COMMENT ON VIEW quorum.lock_history IS 'locks that were taken away from their holders';
COMMENT ON COLUMN quorum.lock_history.key_type IS 'as in quorum.locks';
COMMENT ON COLUMN quorum.lock_history.key IS 'as in quorum.locks';
COMMENT ON COLUMN quorum.lock_history.mode IS 'the mode in which it was held';
COMMENT ON COLUMN quorum.lock_history.token IS 'its fencing token';
COMMENT ON COLUMN quorum.lock_history.node_name IS 'member of the holder';
COMMENT ON COLUMN quorum.lock_history.pid IS 'process of the holder';
COMMENT ON COLUMN quorum.lock_history.lease IS 'the lease under which it was held';
COMMENT ON COLUMN quorum.lock_history.cause IS
	'why it was taken away, such as lease expired, server restarted, hold time over or broken';
COMMENT ON COLUMN quorum.lock_history.role IS 'the role that called break_lock()';
COMMENT ON COLUMN quorum.lock_history.reason IS
	'the reason given to break_lock(); shown with the key only';
COMMENT ON COLUMN quorum.lock_history.lost_at IS 'when it was taken away';
COMMENT ON COLUMN quorum.lock_history.index IS 'the log entry that did it';

REVOKE ALL ON FUNCTION quorum._leases() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._leases() TO quorum_admin;
GRANT SELECT ON quorum.locks, quorum.lock_history TO PUBLIC;
GRANT SELECT ON quorum.leases TO quorum_admin;

-- What is left of the quotas: in all, where role is NULL, and of each role.
CREATE VIEW quorum.lock_usage AS
SELECT s.role, count(*) FILTER (WHERE NOT u.is_lease) AS locks, count(*) FILTER (WHERE u.is_lease) AS leases,
	current_setting(CASE WHEN grouping(s.role) = 1 THEN 'quorum.max_locks' ELSE 'quorum.max_locks_per_role' END)::bigint AS quota
FROM (SELECT role, false AS is_lease FROM quorum.lock_grant UNION ALL SELECT role, true FROM quorum.lock_lease) u
LEFT JOIN quorum._tags s ON s.hash = u.role
GROUP BY GROUPING SETS ((), (s.role)) HAVING s.role IS NOT NULL OR grouping(s.role) = 1;
COMMENT ON VIEW quorum.lock_usage IS 'locks and leases that count against the quotas';
COMMENT ON COLUMN quorum.lock_usage.role IS 'the role; NULL for the total';
COMMENT ON COLUMN quorum.lock_usage.locks IS 'locks that are held';
COMMENT ON COLUMN quorum.lock_usage.leases IS 'leases that are open';
COMMENT ON COLUMN quorum.lock_usage.quota IS 'quorum.max_locks_per_role, or quorum.max_locks for the total';
GRANT SELECT ON quorum.lock_usage TO PUBLIC;

-- What this session may rely on: how long its locks are certainly its own (NULL:
-- it holds none), and which of them were taken away.
CREATE FUNCTION quorum.lock_safe_time() RETURNS interval
AS 'MODULE_PATHNAME', 'quorum_lock_safe_time' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lock_safe_time() IS
	'for how long this session''s locks are certainly its own; NULL if it holds none';

CREATE FUNCTION quorum.lost_locks(OUT key_type text, OUT key text, OUT mode text, OUT token bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_lost_locks' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lost_locks() IS 'locks that were taken away from this session';

--
-- Fencing by the rows themselves
--

CREATE FUNCTION quorum.fence_row() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_fence_row' LANGUAGE C;
COMMENT ON FUNCTION quorum.fence_row() IS 'trigger that fence_table() puts on a table';
-- Only a table's owner can put it on the table (lock_fence_children.c). The REVOKE orders the
-- privileges as an update does.
REVOKE ALL ON FUNCTION quorum.fence_row() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.fence_row() TO PUBLIC;

-- Any role that may create a child needs it. It applies only the fences of the table's own ancestors.
CREATE FUNCTION quorum.inherited_fence_row() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_inherited_fence_row' LANGUAGE C;
COMMENT ON FUNCTION quorum.inherited_fence_row() IS 'trigger of the children that inherit from a fenced table';

CREATE FUNCTION quorum._fence_children(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_fence_children' LANGUAGE C VOLATILE STRICT;

CREATE FUNCTION quorum._fixed_resource(resource "any") RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fixed_resource' LANGUAGE C STABLE STRICT;

-- As the caller, who sees all committed rows of its own tables, whatever the isolation level and their policies.
CREATE FUNCTION quorum._execute_on_latest(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_execute_on_latest' LANGUAGE C VOLATILE STRICT SET row_security = off;

-- The table beside rel that remembers the highest token of each resource.
-- A fence that is left from a former cluster may have the id of any table.
CREATE FUNCTION quorum._fence_memory(rel regclass) RETURNS regclass
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT r.relid::regclass FROM pg_trigger t
	JOIN quorum.replicated_table r
		ON r.table_id = split_part(encode(t.tgargs, 'escape'), '\000', 1)::integer
	WHERE t.tgrelid = rel AND t.tgname = 'quorum_fence'
		AND ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = r.relid AND attnum IN (1, 2) ORDER BY attnum) = '{resource,token}'
$$;
GRANT EXECUTE ON FUNCTION quorum._fence_memory(regclass) TO quorum_admin;

-- fence_table(rel, key_expression, token_column) - refuse rows with a token that
-- is older than one seen for their resource before. Travels to all members.
CREATE FUNCTION quorum.fence_table(rel regclass, key_expression text, token_column name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	rel_schema name;
	rel_name name;
	rel_owner name;
	memory_name text;
	memory_id integer;
	column_type regtype;
BEGIN
	IF rel IS NULL OR key_expression IS NULL OR token_column IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments of quorum.fence_table must not be null';
	END IF;
	SELECT n.nspname, c.relname, pg_get_userbyid(c.relowner) INTO rel_schema, rel_name, rel_owner
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = rel;
	IF NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relid = rel) THEN
		RAISE feature_not_supported USING
			MESSAGE = format('table "%s" is not a replicated table', rel_name),
			HINT = 'Use quorum.add_table first: a fence has to hold on all servers.';
	END IF;
	IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = rel AND tgname = 'quorum_fence') THEN
		RAISE duplicate_object USING MESSAGE = format('table "%s" has a fence already', rel_name),
			HINT = 'Use quorum.unfence_table first.';
	END IF;
	SELECT atttypid INTO column_type FROM pg_attribute
	WHERE attrelid = rel AND attname = token_column AND attnum > 0 AND NOT attisdropped;
	IF column_type IS NULL THEN
		RAISE undefined_column USING
			MESSAGE = format('column "%s" of table "%s" does not exist', token_column, rel_name);
	END IF;
	IF column_type NOT IN ('bigint'::regtype, 'integer'::regtype) THEN
		RAISE datatype_mismatch USING
			MESSAGE = format('column "%s" of table "%s" is not of type bigint', token_column, rel_name),
			DETAIL = 'Fencing tokens are bigint.';
	END IF;
	-- an expression over a row of the table, and nothing else
	BEGIN
		EXECUTE format('SELECT pg_typeof((%s)::text) FROM (SELECT (NULL::%s).*) AS %I',
			key_expression, rel, rel_name);
	EXCEPTION WHEN syntax_error OR undefined_column OR undefined_function OR cannot_coerce OR grouping_error THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('"%s" is not an expression over columns of table "%s"', key_expression, rel_name),
			DETAIL = SQLERRM;
	END;

	-- no row may come between what is looked at and the trigger
	EXECUTE format('LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE', rel);
	memory_name := left(rel_name, 57) || '_fence';
	PERFORM quorum.execute_ddl(format(
		'CREATE TABLE %I.%I (resource text COLLATE pg_catalog."C" PRIMARY KEY, token bigint NOT NULL)',
		rel_schema, memory_name));
	PERFORM quorum.add_table(format('%I.%I', rel_schema, memory_name)::regclass);
	PERFORM quorum._execute_on_latest(format(
		'INSERT INTO %I.%I SELECT resource, max(t) FROM (SELECT (%s), %I FROM %s AS %I OFFSET 0) AS fence(r, t), '
		'LATERAL (VALUES (r::text COLLATE "C"), (quorum._fixed_resource(r))) AS texts(resource) WHERE resource IS NOT NULL AND t IS NOT NULL GROUP BY 1',
		rel_schema, memory_name, key_expression, token_column, rel, rel_name));
	IF rel_owner <> current_user THEN
		PERFORM quorum.execute_ddl(format('ALTER TABLE %I.%I OWNER TO %I', rel_schema, memory_name, rel_owner));
	END IF;
	SELECT table_id INTO STRICT memory_id FROM quorum.replicated_table
	WHERE relid = format('%I.%I', rel_schema, memory_name)::regclass;
	PERFORM quorum.execute_ddl(format(
		'CREATE TRIGGER quorum_fence AFTER INSERT OR UPDATE ON %I.%I FOR EACH ROW EXECUTE FUNCTION quorum.fence_row(%L, %L, %L)',
		rel_schema, rel_name, memory_id, token_column, key_expression));
	PERFORM quorum._fence_children(rel);
END
$fence$;
COMMENT ON FUNCTION quorum.fence_table(regclass, text, name) IS
	'makes the table refuse a row whose token is older than one seen for its resource (Q0001). '
	'For its owner';

CREATE FUNCTION quorum.unfence_table(rel regclass) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	memory regclass := quorum._fence_memory(rel);
BEGIN
	IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = rel AND tgname = 'quorum_fence') THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('table "%s" has no fence', rel);
	END IF;
	PERFORM quorum.execute_ddl(format('DROP TRIGGER quorum_fence ON %s', rel));
	PERFORM quorum._fence_children(rel);
	IF memory IS NOT NULL THEN
		PERFORM quorum.execute_ddl(format('DROP TABLE %s', memory));
	END IF;
END
$fence$;
COMMENT ON FUNCTION quorum.unfence_table(regclass) IS 'undoes fence_table(), and forgets the tokens that were seen';

-- pg_read_all_data does not pass these. The id of a lease would let it release another
-- role's locks.
ALTER TABLE quorum.lock_grant ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.lock_lease ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.lock_loss ENABLE ROW LEVEL SECURITY;
