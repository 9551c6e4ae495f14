-- Subscriptions that follow the one writer: storing them, and giving them to a member (README.md)
--
-- In these functions, own_node is this member, and writer is the appointed one, or 0 while all
-- members write. `sub` and `tab` are OIDs on this member.

-- The first two columns of both tables, and copied_table, name rows of _subscription_progress.
-- They stay the same from member to member.
CREATE TABLE quorum._subscription (
	node_id bigint,
	subscription bigint,
	database bigint NOT NULL,	-- its number. A copy by TEMPLATE has the rows of its template
	name name NOT NULL,
	owner name NOT NULL,
	options jsonb NOT NULL,		-- see _subscription_options(); it has the connection string
	holder bigint NOT NULL,		-- the member that has taken it last
	cluster_id text,			-- of the cluster in which it has run last
	version text NOT NULL,		-- new with each change, except for one of a table's state
	disabled_because text,		-- unless a statement has disabled it
	PRIMARY KEY (node_id, subscription),
	UNIQUE (database, name)
);

CREATE TABLE quorum._subscribed_table (
	node_id bigint,
	subscription bigint,
	copied_table bigint,
	name text NOT NULL,
	held_as bigint,				-- its OID on the holder
	state text NOT NULL,		-- srsubstate. It only advances, in the order of "idfsr"
	lsn pg_lsn,					-- srsublsn
	slot text,					-- of its last copy, on the publisher
	PRIMARY KEY (node_id, subscription, copied_table)
);
REVOKE ALL ON quorum._subscription, quorum._subscribed_table FROM PUBLIC;
ALTER TABLE quorum._subscription ENABLE ROW LEVEL SECURITY;
SELECT quorum._replicate_own_table('quorum._subscription', 11),
	quorum._replicate_own_table('quorum._subscribed_table', 12);
INSERT INTO quorum._added_table
VALUES ('quorum._subscription', '1.4'), ('quorum._subscribed_table', '1.4');

--
-- What this member has
--

-- The version of which a row of pg_subscription is a copy, or 'local' for a subscription that is
-- to stay here. The tags are in a shared catalog, since a stale copy is in the way of DROP ROLE in
-- any database. PostgreSQL keeps the comments on subscriptions elsewhere.
CREATE VIEW quorum._subscription_tag AS
SELECT objoid AS sub, description COLLATE "default" AS tag
FROM pg_shdescription WHERE classoid = 'pg_subscription'::regclass;

-- The stored subscriptions of this database. `sub` is NULL unless this member has a current copy.
CREATE VIEW quorum._stored_subscription AS
SELECT node_id, subscription, name, owner, holder, cluster_id, version, disabled_because, sub,
	options->'subenabled' = 'true' AS is_enabled, options->>'suborigin' = 'none' AS needs_16
FROM quorum._subscription LEFT JOIN quorum._subscription_tag ON tag = version
WHERE database = (SELECT CASE datname WHEN current_setting('quorum.database', true) THEN 0
	ELSE oid::bigint END FROM pg_database WHERE datname = current_database());

-- The rows of pg_subscription for this database. An untagged one can be a copy too: after a crash
-- has lost its tag, after pg_upgrade, and in a clone from the time before it was stored.
CREATE VIEW quorum._subscription_here AS
SELECT u.oid AS sub, subname AS name, subenabled AS is_enabled, tag, t.*,
	coalesce(tag <> 'local', EXISTS (
		SELECT FROM quorum._stored_subscription s
		JOIN quorum._subscription USING (node_id, subscription)
		WHERE (s.name, options->>'subconninfo', options->>'subslotname')
				IS NOT DISTINCT FROM (subname, subconninfo, subslotname)
			OR (node_id, subscription) = ((SELECT node_id FROM quorum._status()), u.oid::bigint)
	)) AS is_copy,
	subtwophasestate = 'd' AND NOT has_ordinary_table AS can_follow
FROM pg_subscription u JOIN pg_database d ON d.oid = subdbid
LEFT JOIN quorum._subscription_tag ON sub = u.oid, LATERAL (
	SELECT bool_or(relpersistence = 'p' AND asynchronous IS NOT FALSE) IS TRUE,
		bool_or(NOT asynchronous) IS TRUE, bool_or(srsubstate = 'r') IS TRUE,
		bool_or(srsubstate <> 'r') IS TRUE
	FROM pg_subscription_rel JOIN pg_class c ON c.oid = srrelid
	LEFT JOIN quorum.replicated_table ON relid = CASE WHEN relispartition
		THEN pg_partition_root(srrelid)::oid ELSE srrelid END
	WHERE srsubid = u.oid) t(has_ordinary_table, has_replicated_table, has_ready_table, is_copying)
WHERE datname = current_database();
REVOKE ALL ON quorum._subscription_tag, quorum._stored_subscription, quorum._subscription_here
FROM PUBLIC;

CREATE FUNCTION quorum._tag_subscription(sub oid, tag text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM pg_shdescription WHERE (objoid, classoid) = (sub, 'pg_subscription'::regclass);
	INSERT INTO pg_shdescription SELECT sub, 'pg_subscription'::regclass, tag WHERE tag IS NOT NULL;
$$;

-- Also has the launcher look for new subscriptions at the commit.
CREATE FUNCTION quorum._lock_subscription(sub oid, is_dropped boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_lock_subscription' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Ends its workers. No others start before this transaction ends.
CREATE FUNCTION quorum._stop_subscription(sub oid, is_dropped boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET client_min_messages = error AS $$
	SELECT pg_terminate_backend(pid) FROM pg_stat_subscription WHERE subid = sub;
	SELECT quorum._lock_subscription(sub, is_dropped);
	SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_subscription WHERE subid = sub;
$$;

-- PostgreSQL's name for the slot from which this member copies a table.
CREATE FUNCTION quorum._copy_slot(sub oid, tab oid) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('pg_%s_sync_%s_%s', sub, tab,
		mod(system_identifier + 18446744073709551616, 18446744073709551616))
	FROM pg_control_system()
$$;

--
-- Storing
--

-- The columns of its row that hold on every member, and its comment. Majors have different ones.
CREATE FUNCTION quorum._subscription_options(sub oid) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT to_jsonb(u) - '{oid, subdbid, subname, subowner}'::text[] || jsonb_build_object(
		'substream', left(substream::text, 1), 'comment', obj_description(sub, 'pg_subscription'))
	FROM pg_subscription u WHERE oid = sub
$$;

CREATE FUNCTION quorum._subscription_tables(sub oid, OUT tab bigint, OUT name text,
	OUT state text, OUT lsn pg_lsn) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT srrelid::bigint, format('%I.%I', nspname, relname), srsubstate::text, srsublsn
	FROM pg_subscription_rel JOIN pg_class c ON c.oid = srrelid
	JOIN pg_namespace n ON n.oid = relnamespace WHERE srsubid = sub
$$;

-- Stores the definition of a current copy and the list of its tables, if either has changed.
CREATE FUNCTION quorum._store_subscription(sub oid) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp SET jit = off
SET quote_all_identifiers = off AS $$
#variable_conflict use_column
DECLARE
	s record;
	new_version text := gen_random_uuid();
BEGIN
	SELECT * INTO s FROM quorum._stored_subscription WHERE sub = $1;
	UPDATE quorum._subscription d SET version = new_version
	WHERE (node_id, subscription) = (s.node_id, s.subscription) AND (
		(name, owner, options) <> (SELECT subname, pg_get_userbyid(subowner),
			d.options || quorum._subscription_options(oid) FROM pg_subscription WHERE oid = $1)
		OR EXISTS (
			SELECT FROM (SELECT held_as, name FROM quorum._subscribed_table
				WHERE (node_id, subscription) = (s.node_id, s.subscription)) t
			FULL JOIN quorum._subscription_tables($1) h ON tab = held_as
			WHERE t.name IS DISTINCT FROM h.name));
	IF NOT FOUND THEN
		RETURN;
	END IF;

	-- We may have waited for the row, so these statements read the catalogs again.
	PERFORM quorum._tag_subscription($1, new_version);
	UPDATE quorum._subscription SET name = subname, owner = pg_get_userbyid(subowner),
		options = options || quorum._subscription_options(u.oid),
		disabled_because = CASE WHEN NOT subenabled THEN disabled_because END
	FROM pg_subscription u WHERE u.oid = $1 AND version = new_version;
	WITH removed AS (
		DELETE FROM quorum._subscribed_table
		WHERE (node_id, subscription) = (s.node_id, s.subscription)
			AND coalesce(held_as, 0) NOT IN (SELECT tab FROM quorum._subscription_tables($1))
		RETURNING node_id, subscription, copied_table)
	DELETE FROM quorum._subscription_progress
	WHERE (node_id, subscription, copied_table) IN (TABLE removed);
	UPDATE quorum._subscribed_table t SET name = h.name FROM quorum._subscription_tables($1) h
	WHERE (node_id, subscription, held_as) = (s.node_id, s.subscription, tab) AND t.name <> h.name;

	-- The first tables keep their OIDs as numbers, under which they may have progress already.
	WITH known AS (
		SELECT * FROM quorum._subscribed_table
		WHERE (node_id, subscription) = (s.node_id, s.subscription))
	INSERT INTO quorum._subscribed_table
	SELECT s.node_id, s.subscription,
		coalesce((SELECT max(copied_table) FROM known) + row_number() OVER (), tab),
		name, tab, state, lsn,
		CASE WHEN state IN ('d', 'f') THEN quorum._copy_slot($1, tab::oid) END
	FROM quorum._subscription_tables($1) WHERE tab NOT IN (SELECT held_as FROM known);
END
$$;

-- A worker has changed the state of its table; or, with tab = 0, has found tables to be ready.
-- A copy that begins gets its slot after this transaction, and has dropped the former one before.
CREATE FUNCTION quorum._store_table_states(sub oid, tab oid) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH stored AS (
		UPDATE quorum._subscribed_table t SET state = srsubstate::text, lsn = srsublsn,
			slot = CASE srsubstate WHEN 'd' THEN quorum._copy_slot($1, $2) ELSE slot END
		FROM quorum._stored_subscription s, pg_subscription_rel
		WHERE (s.sub, srsubid) = ($1, $1) AND (t.node_id, t.subscription, held_as) =
				(s.node_id, s.subscription, srrelid::bigint)
			AND CASE $2 WHEN 0 THEN srsubstate = 'r' AND state <> 'r' ELSE srrelid = $2
				AND strpos('idfsr', srsubstate::text) >= strpos('idfsr', state) END
		RETURNING t.*)
	DELETE FROM quorum._subscription_progress WHERE (node_id, subscription, copied_table) IN (
		SELECT node_id, subscription, copied_table FROM stored WHERE state = 'r')
$$;

-- Makes the cluster's of a subscription that was this member's own.
CREATE FUNCTION quorum._adopt_subscription(own_node bigint, sub oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
#variable_conflict use_column
DECLARE
	node bigint := quorum._subscription_node(own_node, sub::bigint);
	new_version text := gen_random_uuid();
BEGIN
	PERFORM quorum._stop_subscription($2, false);
	INSERT INTO quorum._subscription
	SELECT node, $2::bigint, CASE datname WHEN current_setting('quorum.database') THEN 0
		ELSE d.oid::bigint END, h.name, '', '{}', own_node, me.cluster_id::text, new_version
	FROM quorum._subscription_here h, pg_database d, quorum._status() me
	WHERE sub = $2 AND tag IS NULL AND can_follow AND datname = current_database();
	IF NOT FOUND THEN
		RETURN;
	END IF;
	PERFORM quorum._tag_subscription($2, new_version), quorum._store_subscription($2);

	-- What it has applied before its tables were replicated is known only to its origins.
	INSERT INTO quorum._subscription_progress AS p
	SELECT node, $2::bigint, tab, greatest(
		(SELECT nullif(remote_lsn, '0/0') FROM pg_replication_origin_status
		WHERE external_id = concat_ws('_', 'pg', $2, nullif(tab, 0))),
		(SELECT lsn FROM quorum._subscription_local_progress
		WHERE (subscription, copied_table) = ($2::bigint, tab)))
	FROM (SELECT 0 UNION SELECT tab FROM quorum._subscription_tables($2) WHERE state = 'f') w(tab)
	ON CONFLICT (node_id, subscription, copied_table)
	DO UPDATE SET lsn = greatest(p.lsn, excluded.lsn);
END
$$;

CREATE FUNCTION quorum._forget_subscription(node bigint, number bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._subscription WHERE (node_id, subscription) = (node, number);
	DELETE FROM quorum._subscribed_table WHERE (node_id, subscription) = (node, number);
	DELETE FROM quorum._subscription_progress WHERE (node_id, subscription) = (node, number);
$$;

-- Makes a current copy this member's own, and returns the progress of its workers.
CREATE FUNCTION quorum._untag_subscription(sub oid, OUT tab bigint, OUT lsn pg_lsn)
RETURNS SETOF record LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum._stop_subscription($1, false);
	RETURN QUERY
	SELECT coalesce(held_as, 0), p.lsn FROM quorum._stored_subscription s
	JOIN quorum._subscription_progress p USING (node_id, subscription)
	LEFT JOIN quorum._subscribed_table USING (node_id, subscription, copied_table)
	WHERE s.sub = $1 AND p.lsn IS NOT NULL AND (copied_table = 0 OR held_as IS NOT NULL);
	PERFORM quorum._tag_subscription($1, NULL);
END
$$;

-- This database ceases to be replicated, on the only member. Its subscriptions go on.
CREATE FUNCTION quorum._keep_subscriptions() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT pg_replication_origin_advance(roname, lsn)
	FROM (SELECT concat_ws('_', 'pg', sub, nullif(tab, 0)), lsn
		FROM quorum._stored_subscription, quorum._untag_subscription(sub)
		WHERE sub IS NOT NULL OFFSET 0) p(roname, lsn)
	JOIN pg_replication_origin USING (roname)
	WHERE (pg_replication_origin_progress(roname, false) >= lsn) IS NOT TRUE
$$;

--
-- Taking and giving up
--

-- The member that is to have a subscription. While all members write, that is its holder, unless
-- the holder was removed.
CREATE FUNCTION quorum._subscription_place(writer bigint, holder bigint) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(nullif(writer, 0), (
		SELECT node_id FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
		WHERE kind = 'data' ORDER BY node_id <> holder, NOT is_voter, node_id LIMIT 1), holder)
$$;

-- DROP SUBSCRIPTION, but from any database and without a word to the publisher.
CREATE FUNCTION quorum._drop_subscription_here(sub oid) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._stop_subscription(sub, true), quorum._tag_subscription(sub, NULL);
	SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin
	WHERE roname ~ format('^pg_%s(_\d+)?$', sub);
	DELETE FROM pg_shdepend WHERE (classid, objid) = ('pg_subscription'::regclass, sub);
	DELETE FROM pg_subscription WHERE oid = sub;
$$;

-- Deletes what those have left in the catalogs of this database. A needless DELETE would keep a
-- lock for which REFRESH PUBLICATION waits.
CREATE FUNCTION quorum._tidy_subscriptions() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	gone oid[] := ARRAY(
		SELECT srsubid FROM pg_subscription_rel
		UNION SELECT objoid FROM pg_description
		WHERE objoid >= 16384 AND classoid = 'pg_subscription'::regclass
		EXCEPT SELECT u.oid FROM pg_subscription u JOIN pg_database d ON d.oid = subdbid
		WHERE datname = current_database());
BEGIN
	IF gone <> '{}' THEN
		DELETE FROM pg_subscription_rel WHERE srsubid = ANY (gone);
		DELETE FROM pg_description
		WHERE objoid = ANY (gone) AND classoid = 'pg_subscription'::regclass;
	END IF;
END
$$;

-- All copies on this server. A member that is to have them takes them again.
CREATE FUNCTION quorum._drop_subscription_copies() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._drop_subscription_here(sub)
	FROM (SELECT sub FROM quorum._subscription_tag WHERE tag <> 'local' OFFSET 0) t;
	SELECT quorum._tidy_subscriptions();
$$;

-- Creates this member's copy. CREATE SUBSCRIPTION would fire event triggers, and its errors would
-- quote the connection string. A subscription that would miss or repeat rows here gets disabled.
CREATE FUNCTION quorum._take_subscription(own_node bigint, old_version text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off
SET debug_print_plan = off AS $$
DECLARE
	is_15 boolean := current_setting('server_version_num')::integer < 160000;
	sub oid := pg_nextoid('pg_subscription', 'oid', 'pg_subscription_oid_index');
	s record;
	role oid;
	obstacle text;
	origin text;
BEGIN
	UPDATE quorum._subscription SET holder = own_node, version = gen_random_uuid()
	WHERE version = old_version RETURNING * INTO s;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	UPDATE quorum._subscribed_table SET held_as = to_regclass(name)::oid::bigint
	WHERE (node_id, subscription) = (s.node_id, s.subscription);
	role := (SELECT oid FROM pg_authid WHERE rolname = s.owner);
	obstacle := CASE WHEN role IS NULL THEN format('its owner %I was not found', s.owner)
		WHEN s.cluster_id <> (SELECT cluster_id::text FROM quorum._status())
			THEN 'this new cluster may lack transactions that the publisher will not send again'
		WHEN is_15 AND s.options->>'suborigin' = 'none' THEN 'PostgreSQL 15 lacks origin = none'
		ELSE (SELECT 'its table ' || min(name) || ' was not found' FROM quorum._subscribed_table
			WHERE (node_id, subscription) = (s.node_id, s.subscription) AND held_as IS NULL) END;
	IF obstacle IS NOT NULL THEN
		RAISE WARNING 'subscription "%" is disabled, since %', s.name, obstacle;
		UPDATE quorum._subscription SET disabled_because = obstacle WHERE version = s.version;
	END IF;

	-- A worker clears the LSN of SKIP only in its own copy.
	IF (s.options->>'subskiplsn')::pg_lsn < (SELECT lsn FROM quorum._subscription_progress
		WHERE (node_id, subscription, copied_table) = (s.node_id, s.subscription, 0)) THEN
		s.options := s.options || '{"subskiplsn": "0/0"}';
	END IF;
	INSERT INTO pg_subscription SELECT * FROM jsonb_populate_record(NULL::pg_subscription,
		'{"subpasswordrequired": true, "subrunasowner": false, "subfailover": false,
			"suborigin": "any"}' || s.options || jsonb_strip_nulls(jsonb_build_object(
			'oid', sub, 'subdbid', (SELECT oid FROM pg_database WHERE datname = current_database()),
			'subname', s.name, 'subowner', coalesce(role, 10),
			'subenabled', CASE WHEN obstacle IS NOT NULL THEN false END,
			'substream', CASE WHEN is_15 THEN s.options->>'substream' <> 'f' END)));
	INSERT INTO pg_shdepend SELECT 0, 'pg_subscription'::regclass, sub, 0, 'pg_authid'::regclass,
		role, 'o' WHERE role >= 16384;
	INSERT INTO pg_description SELECT sub, 'pg_subscription'::regclass, 0, s.options->>'comment'
	WHERE s.options->>'comment' IS NOT NULL;
	INSERT INTO pg_subscription_rel SELECT sub, held_as::oid, state::"char", lsn
	FROM quorum._subscribed_table
	WHERE (node_id, subscription) = (s.node_id, s.subscription) AND held_as IS NOT NULL;

	-- Each worker moves its origin when it starts. The function refuses PostgreSQL's own prefix.
	FOR origin IN
		SELECT 'pg_' || sub UNION ALL SELECT concat_ws('_', 'pg', sub, tab)
		FROM quorum._subscription_tables(sub) WHERE state IN ('d', 'f')
	LOOP
		PERFORM pg_replication_origin_create('quorum_' || origin);
		UPDATE pg_replication_origin SET roname = origin WHERE roname = 'quorum_' || origin;
	END LOOP;
	PERFORM quorum._tag_subscription(sub, s.version), quorum._lock_subscription(sub, false);
END
$$;

-- Makes the catalogs of this database and the stored subscriptions agree. It runs before and after
-- each statement that may concern a subscription, and as a chore. `command` is what comes next.
CREATE FUNCTION quorum._reconcile_subscriptions(own_node bigint, writer bigint, command text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	s record;
	progress jsonb;
BEGIN
	-- A reader has only subscriptions of its own, and quorum.replicate_ddl = off makes one.
	IF command LIKE '% SUBSCRIPTION' AND writer <> 0 AND (writer = own_node
		OR current_setting('quorum.replicate_ddl') <> 'off' AND CASE WHEN command ^@ 'CREATE'
			THEN EXISTS (TABLE quorum.replicated_database)
			ELSE NOT EXISTS (SELECT FROM quorum._subscription_here WHERE NOT is_copy) END)
	THEN
		PERFORM quorum.require_writer();
	END IF;

	-- This transaction has dropped it, or it came with the template.
	PERFORM quorum._forget_subscription(node_id, subscription) FROM (
		SELECT node_id, subscription FROM quorum._subscription WHERE writer IN (0, own_node)
		EXCEPT SELECT node_id, subscription FROM quorum._stored_subscription
		WHERE sub IS NULL OR sub IN (SELECT oid FROM pg_subscription)) gone;
	DELETE FROM pg_shdescription WHERE classoid = 'pg_subscription'::regclass
		AND objoid NOT IN (SELECT oid FROM pg_subscription);

	PERFORM quorum._tag_subscription(sub, 'local')
	FROM quorum._subscription_here JOIN pg_subscription u ON u.oid = sub
	WHERE tag IS NULL AND NOT is_copy AND command <> '' AND age(u.xmin) <= 0
		AND current_setting('quorum.replicate_ddl') = 'off';
	FOR s IN
		SELECT sub FROM quorum._subscription_here WHERE writer <> 0 AND tag IS NULL AND NOT is_copy
			AND can_follow AND name NOT IN (SELECT name FROM quorum._stored_subscription)
	LOOP
		PERFORM quorum._adopt_subscription(own_node, s.sub);
	END LOOP;
	FOR s IN
		SELECT sub FROM quorum._subscription_here WHERE is_copy
		EXCEPT SELECT sub FROM quorum._stored_subscription
		WHERE holder = own_node AND writer IN (0, own_node)
	LOOP
		PERFORM quorum._drop_subscription_here(s.sub);
	END LOOP;
	PERFORM quorum._tidy_subscriptions();
	FOR s IN
		SELECT version FROM quorum._stored_subscription
		WHERE sub IS NULL AND own_node = quorum._subscription_place(writer, holder)
			AND name NOT IN (SELECT name FROM quorum._subscription_here)
	LOOP
		PERFORM quorum._take_subscription(own_node, s.version);
	END LOOP;

	UPDATE quorum._subscription d SET cluster_id = me.cluster_id::text FROM quorum._status() me
	WHERE version IN (SELECT tag FROM quorum._subscription_here)
		AND d.cluster_id IS DISTINCT FROM me.cluster_id::text;

	-- A statement stores its own change, so this one is a worker's, by disable_on_error.
	UPDATE quorum._subscription SET disabled_because =
		'it met an error, which is in the server log of ' || current_setting('quorum.node_name')
	WHERE command = '' AND disabled_because IS NULL AND options->'subenabled' = 'true'
		AND version IN (SELECT tag FROM quorum._subscription_here WHERE NOT is_enabled);
	FOR s IN SELECT * FROM quorum._stored_subscription JOIN quorum._subscription_here USING (sub)
	LOOP
		PERFORM quorum._store_subscription(s.sub);

		-- It has got an ordinary table. It stays here once it needs no slot of another member.
		CONTINUE WHEN s.can_follow OR EXISTS (
			SELECT FROM quorum._subscribed_table
			WHERE (node_id, subscription) = (s.node_id, s.subscription) AND state IN ('d', 'f')
				AND slot <> quorum._copy_slot(s.sub, held_as::oid));
		progress := (SELECT jsonb_object_agg(tab, lsn) FROM quorum._untag_subscription(s.sub));
		PERFORM quorum._forget_subscription(s.node_id, s.subscription);
		DELETE FROM quorum._subscription_home WHERE subscription = s.sub::bigint;
		INSERT INTO quorum._subscription_progress
		SELECT own_node, s.sub::bigint, key::bigint, value::pg_lsn FROM jsonb_each_text(progress)
		ON CONFLICT (node_id, subscription, copied_table) DO UPDATE SET lsn = excluded.lsn;
	END LOOP;
END
$$;

--
-- For the workers
--

-- A worker starts. Returns its progress and the key of that row, with node 0 if it has to exit.
-- own_node is 0 outside a cluster, and is_stored is NULL for a subscription of this server's own.
-- The rows that the worker depends on are written, so that certification refuses either this
-- transaction, or one of a former worker that it has not seen.
CREATE FUNCTION quorum._resume_subscription(own_node bigint, sub oid, tab oid, OUT of_node bigint,
	OUT of_subscription bigint, OUT of_table bigint, OUT progress pg_lsn, OUT is_stored boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	s record;
	number bigint;
	is_new boolean;
BEGIN
	SELECT true INTO is_stored FROM quorum._subscription_tag t WHERE t.sub = $2 AND tag <> 'local';
	SELECT 0, sub::bigint, tab::bigint INTO of_node, of_subscription, of_table;
	IF is_stored IS NULL AND own_node = 0 THEN
		RETURN;
	ELSIF is_stored IS NULL THEN
		of_node := quorum._subscription_node(own_node, of_subscription);
		progress := quorum._subscription_start(own_node, of_subscription, of_table);
		RETURN;
	END IF;
	SELECT * INTO s FROM quorum._stored_subscription d WHERE d.sub = $2 AND holder = own_node;
	SELECT copied_table, state = 'i' INTO number, is_new FROM quorum._subscribed_table
	WHERE (node_id, subscription, held_as) = (s.node_id, s.subscription, tab::bigint);
	IF s.sub IS NULL OR tab <> 0 AND number IS NULL THEN
		RETURN;
	END IF;
	UPDATE quorum._subscribed_table SET state = state
	WHERE (node_id, subscription) = (s.node_id, s.subscription) AND tab = 0 AND state IN ('f', 's');

	-- After a crash, the log can have states that the catalog lacks.
	UPDATE pg_subscription_rel SET srsubstate = state::"char", srsublsn = lsn
	FROM quorum._subscribed_table
	WHERE (node_id, subscription, held_as) = (s.node_id, s.subscription, srrelid::bigint)
		AND srsubid = $2 AND tab IN (0, srrelid)
		AND strpos('idfsr', state) > strpos('idfsr', srsubstate::text);
	DELETE FROM quorum._subscription_local_progress
	WHERE (subscription, copied_table) = ($2::bigint, tab::bigint) AND is_new;
	INSERT INTO quorum._subscription_progress AS p
	VALUES (s.node_id, s.subscription, coalesce(number, 0))
	ON CONFLICT (node_id, subscription, copied_table)
	DO UPDATE SET lsn = CASE WHEN is_new IS NOT TRUE THEN p.lsn END
	RETURNING node_id, subscription, copied_table, greatest(lsn, (
		SELECT lsn FROM quorum._subscription_local_progress
		WHERE (subscription, copied_table) = ($2::bigint, tab::bigint)))
	INTO of_node, of_subscription, of_table, progress;
END
$$;

-- A command for the publisher, with the slot that a table's copy really has in place of the one
-- that this member would have made.
CREATE FUNCTION quorum._with_copy_slot(command text) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((
		SELECT replace(command, part[1], slot)
		FROM regexp_match(command, '(pg_(\d+)_sync_(\d+)_\d+)') part, quorum._stored_subscription
		JOIN quorum._subscribed_table USING (node_id, subscription)
		WHERE (sub::text, held_as::text) = (part[2], part[3])), command)
$$;

-- A query for the publisher that drops the slots which finished copies have left, as at a crash.
-- It has no columns, which would need a transaction here.
-- With sub = 0, it is for the subscription that this transaction is dropping.
CREATE FUNCTION quorum._drop_left_slots(sub oid) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('SELECT FROM (SELECT slot_name FROM pg_catalog.pg_replication_slots '
		'WHERE NOT active AND slot_name IN (%s) OFFSET 0) s '
		'WHERE pg_catalog.pg_drop_replication_slot(slot_name) IS NULL',
		string_agg(quote_literal(slot), ', '))
	FROM quorum._stored_subscription s JOIN quorum._subscribed_table USING (node_id, subscription)
	WHERE state IN ('s', 'r') AND slot IS NOT NULL
		AND (s.sub = $1 OR s.sub IS NOT NULL AND s.sub NOT IN (SELECT oid FROM pg_subscription))
	HAVING count(*) > 0
$$;

REVOKE ALL ON FUNCTION quorum._tag_subscription(oid, text), quorum._stop_subscription(oid, boolean),
	quorum._copy_slot(oid, oid), quorum._subscription_options(oid),
	quorum._subscription_tables(oid), quorum._store_subscription(oid),
	quorum._store_table_states(oid, oid),
	quorum._adopt_subscription(bigint, oid), quorum._forget_subscription(bigint, bigint),
	quorum._untag_subscription(oid), quorum._keep_subscriptions(),
	quorum._drop_subscription_here(oid), quorum._tidy_subscriptions(),
	quorum._drop_subscription_copies(), quorum._take_subscription(bigint, text),
	quorum._reconcile_subscriptions(bigint, bigint, text),
	quorum._resume_subscription(bigint, oid, oid),
	quorum._with_copy_slot(text), quorum._drop_left_slots(oid),
	quorum._subscription_place(bigint, bigint) FROM PUBLIC;
