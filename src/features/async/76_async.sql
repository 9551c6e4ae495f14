-- Asynchronous tables: sending and merging (src/features/async/README.md). What happens once
-- per batch is here, what happens once per row is in C. 77_async_tables.sql has what users call.

-- This member's pending changes (src/features/async/async_change.h, which knows columns and indexes).
CREATE TABLE quorum.async_change (
	"timestamp" quorum.hlc NOT NULL,
	row_id bigint NOT NULL,			-- table id and hash of the key; for a command 0, or minus a conflict's id
	xid xid8 NOT NULL,				-- 0 in the placeholder of a delayed row, which is never sent
	command cid NOT NULL,
	follows boolean NOT NULL,		-- not the first change of its transaction
	data bytea NOT NULL,
	log_row bytea					-- in a row's first change, once that differs from the change's old row
);
COMMENT ON TABLE quorum.async_change IS 'internal: this member''s pending changes of asynchronous tables';
CREATE INDEX async_change_timestamp ON quorum.async_change ("timestamp");
CREATE INDEX async_change_row ON quorum.async_change (row_id, "timestamp");
CREATE INDEX async_change_xid ON quorum.async_change (xid, "timestamp") WHERE follows;

-- The same while table sync replaces that table.
CREATE TABLE quorum.async_own (LIKE quorum.async_change);
COMMENT ON TABLE quorum.async_own IS 'internal: those changes, set aside during a table sync';

-- The batch that this member submits until it is merged here. Flushed before it is sent.
CREATE TABLE quorum.async_sending (
	node_id bigint NOT NULL,
	batch bigint NOT NULL,
	seen bigint,					-- for async_member; NULL if changes had to be left for the next batch
	count integer NOT NULL,
	table_ids integer[] NOT NULL,
	timestamps quorum.hlc[] NOT NULL,
	changes bytea NOT NULL
);
COMMENT ON TABLE quorum.async_sending IS 'internal: the batch of changes that this member is sending';
INSERT INTO quorum._local_table VALUES ('quorum.async_own'), ('quorum.async_sending');

-- Batches that the apply worker has filed and that are not merged yet.
CREATE TABLE quorum.async_batch (
	entry bigint PRIMARY KEY,
	"timestamp" quorum.hlc NOT NULL,	-- the entry's
	node_id bigint NOT NULL,
	batch bigint NOT NULL,			-- counts up per member; a repeated one is ignored
	seen bigint NOT NULL,
	changes bytea NOT NULL
);
COMMENT ON TABLE quorum.async_batch IS 'internal: batches of changes that are not merged yet';

-- One row. Its row lock is the merge lock.
CREATE TABLE quorum.async_progress (
	merged bigint NOT NULL,			-- the last entry that was merged
	changed bigint NOT NULL,		-- the last one that had rows
	forgotten bigint NOT NULL,		-- timestamps up to this one are removed
	forgotten_at timestamptz NOT NULL
);
COMMENT ON TABLE quorum.async_progress IS 'internal: how far this member has merged';
INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity');

CREATE TABLE quorum.async_member (
	node_id bigint PRIMARY KEY,
	batch bigint NOT NULL,			-- its last merged batch
	sent_at quorum.hlc NOT NULL,	-- none of its merged changes is later
	seen bigint NOT NULL			-- the changes in its later batches have seen this entry
);
COMMENT ON TABLE quorum.async_member IS 'internal: the last merged batch of each member';

-- Merged changes that were not sent under their author's id. Several copies of a former member may have them.
CREATE TABLE quorum._async_adopted (written quorum.hlc PRIMARY KEY);
REVOKE ALL ON quorum._async_adopted FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._async_adopted', '1.2');

-- Timestamps and tombstones of rows that some member may not have seen (merge_batch.c).
CREATE TABLE quorum.async_row (
	row_id bigint NOT NULL,
	entry bigint NOT NULL,
	deleted quorum.hlc NOT NULL,
	key text NOT NULL,
	written bytea NOT NULL
) WITH (fillfactor = 70);
COMMENT ON TABLE quorum.async_row IS 'internal: timestamps and tombstones of rows of asynchronous tables';
CREATE INDEX async_row_id ON quorum.async_row (row_id);

-- Tables that are or have been asynchronous.
CREATE TABLE quorum.async_table (
	table_id integer PRIMARY KEY,
	since quorum.hlc NOT NULL,		-- when its kind last changed
	merge_function text,
	search_path text				-- under which that runs
);
COMMENT ON TABLE quorum.async_table IS 'internal: merge functions of asynchronous tables';

-- The name that a table's merge function has got since it was set (merge_function.c).
CREATE TABLE quorum._async_moved_function (table_id integer PRIMARY KEY, name text NOT NULL);
REVOKE ALL ON quorum._async_moved_function FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._async_moved_function', '1.2');

CREATE TABLE quorum.async_column (
	table_id integer,
	column_name text,
	method text,					-- NULL: that of its type
	former_names text[],			-- which pending changes may still use
	PRIMARY KEY (table_id, column_name)
);
COMMENT ON TABLE quorum.async_column IS 'internal: merge methods and former names of their columns';

-- Inserted by merge_conflict.c.
CREATE TABLE quorum.async_conflict (
	id bigint NOT NULL,
	at timestamptz NOT NULL,
	row_id bigint NOT NULL,
	key jsonb NOT NULL,
	kind text NOT NULL,
	resolved boolean NOT NULL,
	call_on bigint,					-- the member that has yet to call the merge function
	arguments jsonb,				-- whole rows for that call
	kept jsonb, lost jsonb, base jsonb,
	kept_timestamp quorum.hlc, lost_timestamp quorum.hlc,
	reason text
);
COMMENT ON TABLE quorum.async_conflict IS 'internal: the rows behind quorum.conflicts';
CREATE INDEX async_conflict_id ON quorum.async_conflict (id);
CREATE INDEX async_conflict_row ON quorum.async_conflict (row_id, resolved);
CREATE INDEX async_conflict_call ON quorum.async_conflict (call_on, id);

-- Batches live for milliseconds: compressing them would be wasted.
ALTER TABLE quorum.async_batch ALTER changes SET STORAGE EXTERNAL;
ALTER TABLE quorum.async_sending ALTER changes SET STORAGE EXTERNAL, ALTER timestamps SET STORAGE EXTERNAL;

REVOKE ALL ON quorum.async_change, quorum.async_own, quorum.async_sending, quorum.async_batch, quorum.async_progress,
	quorum.async_member, quorum.async_row, quorum.async_table, quorum.async_column, quorum.async_conflict FROM PUBLIC;

CREATE FUNCTION quorum._async_merge_batch(entry bigint, entry_timestamp quorum.hlc, node_id bigint, changes bytea, lock_tables boolean) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_async_merge_batch' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_last_written(changes bytea) RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_async_last_written' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_rewind(table_id integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_rewind' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_replay(table_id integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_replay' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_submit(batch bigint, seen bigint, table_ids integer[], changes bytea) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_async_submit' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_put_command(row_id bigint, command text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_put_command' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_run_as_owner(rel regclass, statement text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_run_as_owner' LANGUAGE C STRICT;

-- Is the merge worker needed?
CREATE FUNCTION quorum._async_in_use() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM async_table JOIN replicated_table USING (table_id) WHERE asynchronous AND relid IS NOT NULL)
		OR EXISTS (SELECT FROM async_change) OR EXISTS (SELECT FROM async_batch) OR EXISTS (SELECT FROM async_conflict)
		OR EXISTS (SELECT FROM async_progress WHERE changed > forgotten);
END
$$;

--
-- Merging. The queues swing between empty and huge, so their statistics mean nothing,
-- and cached plans are held to index scans.
--

-- Raises the error for a command that only a newer version knows.
CREATE FUNCTION quorum._async_unknown_command(request text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_unknown_command' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._async_run_command(written quorum.hlc, request jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	IF request ? 'forget' THEN
		DELETE FROM async_row WHERE entry <= (request->'forget')::bigint;
		UPDATE async_progress SET forgotten = greatest(forgotten, (request->'forget')::bigint), forgotten_at = now();
	ELSIF request ? 'expire' THEN
		DELETE FROM async_conflict WHERE at < (request->>'expire')::timestamptz;
	ELSIF request ? 'trim' THEN
		DELETE FROM async_conflict WHERE row_id >> 32 IN (SELECT jsonb_array_elements(request->'trim')::bigint)
			AND (NOT resolved, id) <= ((request->'open')::boolean, (request->'id')::bigint);
	ELSIF request ? 'conflict' THEN
		UPDATE async_conflict SET resolved = resolved OR (request->'resolved')::boolean, reason = coalesce(request->>'reason', reason),
			call_on = NULL, arguments = NULL
		WHERE id = (request->'conflict')::bigint;
	ELSIF request <> '{}' THEN
		PERFORM quorum._async_unknown_command(request::text);
	END IF;
	DELETE FROM async_change c WHERE c.timestamp = written;
END
$$;

-- A row keeps 100 open conflicts. Members lose their oldest ones in turn, so that a busy
-- member does not push out the only lost value of another.
CREATE FUNCTION quorum._async_limit_conflicts(newest integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	DELETE FROM async_conflict WHERE id = ANY (ARRAY(
		SELECT surplus.id
		FROM (SELECT DISTINCT row_id, key FROM (SELECT row_id, key FROM async_conflict ORDER BY id DESC LIMIT newest) n) r,
		LATERAL (SELECT id FROM async_conflict c WHERE c.row_id = r.row_id AND c.key = r.key AND NOT resolved AND call_on IS NULL
			ORDER BY row_number() OVER (PARTITION BY hlc_node(lost_timestamp) ORDER BY id DESC), id DESC OFFSET 100) surplus));
END
$$;

-- Merges the next batch; false if there is none. Either way it writes the delayed rows that
-- are free.
CREATE FUNCTION quorum._async_merge_next(lock_tables boolean DEFAULT false) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	b async_batch;
	conflicts integer;
BEGIN
	PERFORM FROM async_progress
	WHERE EXISTS (SELECT FROM async_batch)
		OR EXISTS (SELECT FROM async_change c WHERE follows AND c.xid = '0') FOR UPDATE;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	DELETE FROM async_batch WHERE entry = (SELECT min(entry) FROM async_batch) RETURNING * INTO b;
	IF NOT FOUND THEN
		PERFORM _async_merge_batch(merged, hlc_now(), 0, '', lock_tables) FROM async_progress;
		RETURN false;
	END IF;
	INSERT INTO async_member AS m VALUES (b.node_id, b.batch, _async_last_written(b.changes), b.seen) ON CONFLICT (node_id)
	DO UPDATE SET batch = b.batch, sent_at = greatest(m.sent_at, excluded.sent_at), seen = greatest(m.seen, b.seen) WHERE m.batch < b.batch;
	IF FOUND THEN
		conflicts := _async_merge_batch(b.entry, b.timestamp, b.node_id, b.changes, lock_tables);
	END IF;
	IF conflicts > 0 THEN
		PERFORM _async_limit_conflicts(conflicts);
	END IF;
	DELETE FROM async_sending WHERE node_id = b.node_id AND batch <= b.batch;
	UPDATE async_progress SET merged = b.entry, changed = CASE WHEN conflicts IS NULL THEN changed ELSE b.entry END;
	RETURN true;
END
$$;

-- _async_merge_all(), during which the apply worker does not abort the sessions that it waits for
CREATE FUNCTION quorum._async_settle() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_settle' LANGUAGE C;

CREATE FUNCTION quorum._async_merge_all() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	PERFORM FROM async_progress FOR UPDATE;
	WHILE _async_merge_next() LOOP
	END LOOP;
END
$$;

--
-- Sending
--

-- The oldest whole transactions that fit into 1 MB. A transaction is taken if its last
-- change is: another one that changed the same row afterwards did so later than that.
-- The limit grows until one transaction fits; if none fits into 32 MB, the largest is split.
-- Later transactions come first, so that a falling timestamp separates them (async_change.h).
-- While rows are delayed, sessions write them without having seen all that is merged.
-- STABLE, because all of this must see one snapshot.
CREATE FUNCTION quorum._async_next_batch(me bigint) RETURNS quorum.async_sending
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, quorum, pg_temp SET enable_sort = off
SET jit = off AS $$
DECLARE
	result async_sending;
	megabytes integer;
	upto hlc;
	complete boolean;
	split xid8;
	has_delays boolean := EXISTS (SELECT FROM async_change c WHERE follows AND c.xid = '0');
BEGIN
	FOREACH megabytes IN ARRAY '{1, 4, 32, 32}'::integer[] LOOP
		SELECT max(c.timestamp) INTO upto FROM (
			SELECT c.timestamp, sum(octet_length(data)) OVER (ORDER BY c.timestamp ROWS UNBOUNDED PRECEDING) - octet_length(data) AS ahead
			FROM async_change c WHERE c.xid <> '0' ORDER BY c.timestamp LIMIT megabytes * 10000) c
		WHERE ahead < megabytes * 1000000;
		EXIT WHEN upto IS NULL;
		complete := NOT EXISTS (SELECT FROM async_change c WHERE c.timestamp > upto);
		SELECT me, coalesce((SELECT batch FROM async_member WHERE node_id = me), 0) + 1,
			(SELECT CASE WHEN has_delays THEN 0 ELSE merged END FROM async_progress WHERE complete),
			count(*), coalesce(array_agg(DISTINCT row_id >> 32) FILTER (WHERE row_id > 0), '{}'),
			array_agg(c.timestamp), string_agg(data, '' ORDER BY c.xid DESC, c.timestamp)
		INTO result FROM (SELECT * FROM async_change c
			WHERE c.timestamp <= upto AND c.xid <> '0' AND (complete OR c.xid = split
				OR NOT EXISTS (SELECT FROM async_change x
					WHERE x.follows AND x.xid = c.xid AND x.timestamp > upto OFFSET 0))
			OFFSET 0) c;
		EXIT WHEN result.count > 0;
		IF megabytes = 32 THEN
			SELECT xid INTO split FROM async_change c WHERE c.timestamp <= upto AND c.xid <> '0'
			GROUP BY xid ORDER BY sum(octet_length(data)) DESC LIMIT 1;
		END IF;
	END LOOP;
	RETURN result;
END
$$;

-- Returns the number of changes in the batch that is to be submitted now.
CREATE FUNCTION quorum._async_prepare_batch(me bigint) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	n integer;
	is_new boolean;
	late bigint[];
	written bytea;
BEGIN
	SELECT CASE WHEN EXISTS (SELECT FROM async_batch b WHERE b.node_id = me AND b.batch = s.batch) THEN 0 ELSE s.count END
	INTO n FROM async_sending s;
	is_new := NOT FOUND;
	IF is_new THEN
		INSERT INTO async_sending SELECT * FROM _async_next_batch(me) b WHERE b.count > 0 RETURNING count INTO n;
	END IF;
	IF n > 0 THEN
		late := ARRAY(SELECT table_id FROM async_sending, replicated_table WHERE table_id = ANY (table_ids) AND NOT asynchronous);
	END IF;
	-- A schema change may have marked changes since (merge_batch.c). That of a synchronous table does not, so all of those are marked.
	IF n > 0 AND (NOT is_new OR late <> '{}') THEN
		SELECT string_agg(CASE WHEN row_id >> 32 = ANY (late)
				THEN overlay(data PLACING int4send(0) FROM 21) ELSE data END, ''
			ORDER BY c.xid DESC, c.timestamp)
		INTO written FROM async_sending s, async_change c WHERE c.timestamp = ANY (s.timestamps);
		UPDATE async_sending SET changes = written WHERE changes <> written;
	END IF;
	RETURN n;
END
$$;

-- Timestamps and tombstones are removed when all members have seen them. Each member reports
-- that with its batches, an empty one if need be; the leader then orders the removal.
CREATE FUNCTION quorum._async_cleanup(me bigint) RETURNS void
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
	SELECT least(min(coalesce(seen, 0)), progress.changed) INTO horizon FROM members LEFT JOIN async_member USING (node_id) WHERE kind <> 'witness';
	IF horizon > progress.forgotten AND (horizon = progress.changed OR progress.forgotten_at < now() - interval '20 s') THEN
		PERFORM _async_put_command(0, json_build_object('forget', horizon)::text);
	END IF;
	IF (SELECT at FROM async_conflict ORDER BY id LIMIT 1) < expired THEN
		PERFORM _async_put_command(0, json_build_object('expire', expired)::text);
	END IF;
END
$$;

-- What counts against quorum.max_conflict_size_per_role. Those of dropped tables have no owner.
CREATE VIEW quorum._async_conflict_sizes AS
SELECT id, resolved, row_id >> 32 AS table_id, relowner AS owner,
	100 + pg_column_size(key) + coalesce(pg_column_size(arguments), 0) + coalesce(pg_column_size(reason), 0)
		+ coalesce(pg_column_size(kept), 0) + coalesce(pg_column_size(lost), 0) + coalesce(pg_column_size(base), 0) AS bytes
FROM quorum.async_conflict LEFT JOIN quorum.replicated_table r ON r.table_id = row_id >> 32 LEFT JOIN pg_class c ON c.oid = relid;

-- The leader orders the removal of what exceeds an owner's limit: the oldest conflicts, resolved ones
-- first. Returns a hash of what it has looked at, and does nothing while that is the same.
CREATE FUNCTION quorum._async_trim_conflicts(checked bigint) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	quota bigint := 1024 * (SELECT nullif(setting::bigint, -1) FROM pg_settings WHERE name = 'quorum.max_conflict_size_per_role');
	state bigint := hashtext(concat_ws(' ', quota, (SELECT max(id) FROM async_conflict)));
BEGIN
	IF state = checked OR (pg_total_relation_size(to_regclass('pg_quorum_async_conflict')) > quota)
		IS NOT TRUE OR (SELECT role FROM status) <> 'leader'
		OR EXISTS (SELECT FROM async_change WHERE row_id = 0)
	THEN
		RETURN checked;
	END IF;
	PERFORM _async_put_command(0, json_build_object('trim', array_agg(DISTINCT table_id), 'open', bool_or(NOT resolved),
		'id', coalesce(max(id) FILTER (WHERE NOT resolved), max(id)))::text)
	FROM (SELECT *, sum(bytes) OVER (PARTITION BY owner ORDER BY resolved, id DESC) AS with_newer FROM _async_conflict_sizes) c
	WHERE with_newer > quota GROUP BY owner;
	RETURN state;
END
$$;

--
-- Merge functions
--

-- The function that a table has now. If it was dropped, there is only the name that was set.
CREATE VIEW quorum._async_merge_function AS
SELECT table_id, p.oid AS function,
	CASE WHEN p.oid IS NULL THEN merge_function ELSE format('%s.%I', pronamespace::regnamespace, proname) END AS name
FROM quorum.async_table JOIN quorum.replicated_table USING (table_id) LEFT JOIN quorum._async_moved_function m USING (table_id)
CROSS JOIN format('(%1$s, %1$s, %1$s)', relid::regclass) arguments
LEFT JOIN pg_proc p ON p.oid = CASE WHEN relid IS NOT NULL
	THEN coalesce(to_regprocedure(merge_function || arguments), to_regprocedure(m.name || arguments)) END
WHERE merge_function IS NOT NULL AND relid IS NOT NULL;
REVOKE ALL ON quorum._async_merge_function FROM PUBLIC;

-- Needs no quorum. Until it is merged, the command itself marks the conflict on this member.
CREATE FUNCTION quorum._async_resolve(id bigint, resolved boolean, reason text DEFAULT NULL) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._async_put_command(-id, json_build_object('conflict', id, 'resolved', resolved, 'reason', reason)::text)
$$;

-- The SQL for a row of a conflict. It has each value as text: as JSON, a null of jsonb would become
-- NULL, a value of json would be reformatted, and an array would lose its bounds. Conflicts that
-- were merged before version 1.2 are stored as JSON, and lack as_text.
CREATE FUNCTION quorum._async_argument(rel regclass, image jsonb, as_text boolean) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN image IS NOT NULL AND as_text
		THEN format('CAST(%L AS %s)', '(' || string_agg(coalesce('"' || replace(replace(image->>attname, E'\\', E'\\\\'), '"', '""') || '"', ''),
			',' ORDER BY attnum) || ')', rel)
		ELSE format('jsonb_populate_record(NULL::%s, %L)', rel, image) END
	FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
$$;

-- Runs as the table's owner. "kept" is the row as it is now, so the result overwrites nothing unseen.
CREATE FUNCTION quorum._async_call(rel regclass, merge_function text, path text, key jsonb, arguments jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	base jsonb := nullif(arguments->'base', 'null');
	lost jsonb := nullif(arguments->'lost', 'null');
	as_text boolean := arguments ? 'as_text';
	statement text;
BEGIN
	SELECT format($sql$
		WITH kept AS MATERIALIZED (
			SELECT t.*::%1$s AS r FROM %1$s t, %7$s k WHERE (%3$s) = (%4$s) FOR UPDATE OF t),
		result AS MATERIALIZED (
			SELECT %2$s(%8$s, (SELECT r FROM kept), %9$s) AS r),
		updated AS (
			UPDATE %1$s t SET (%5$s) = ROW(%6$s) FROM result, %7$s k
			WHERE (%3$s) = (%4$s) AND NOT result.r IS NULL)
		INSERT INTO %1$s (%5$s) SELECT %6$s FROM result WHERE NOT result.r IS NULL AND NOT EXISTS (SELECT FROM kept) $sql$,
		rel, merge_function,
		string_agg(format('t.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('k.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('%I', attname), ', '), string_agg(format('(result.r).%I', attname), ', '),
		quorum._async_argument(rel, coalesce(lost, base, '{}') || key, as_text),
		quorum._async_argument(rel, base, as_text), quorum._async_argument(rel, lost, as_text))
	INTO statement FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
	PERFORM set_config('search_path', path, true);
	EXECUTE statement;
END
$$;

-- Calls the merge function for the next conflict that this member has lost; false if there is
-- none. The result and the command that ends the call are one transaction, so it counts once.
-- The tables of resting roles are skipped, and so are delayed rows, which do not show what
-- was kept.
CREATE FUNCTION quorum._async_call_next(me bigint, resting oid[] DEFAULT '{}') RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	c async_conflict;
	skipped bigint[] := '{}';
BEGIN
	IF resting <> '{}' THEN
		skipped := ARRAY(SELECT table_id FROM replicated_table JOIN pg_class r ON r.oid = relid WHERE relowner = ANY (resting));
	END IF;
	SELECT * INTO c FROM async_conflict x
	WHERE call_on = me AND row_id >> 32 <> ALL (skipped)
		AND NOT EXISTS (SELECT FROM async_change p
			WHERE p.row_id = x.row_id AND p.xid = '0' OFFSET 0)
		AND NOT EXISTS (SELECT FROM async_change p WHERE p.row_id = -x.id OFFSET 0) ORDER BY id LIMIT 1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	SET LOCAL enable_seqscan TO DEFAULT;
	SET LOCAL enable_bitmapscan TO DEFAULT;
	BEGIN
		PERFORM _async_run_as_owner(relid, format('SELECT quorum._async_call(%s::oid, %L, %L, %L, %L)',
			relid, f.name, search_path, c.key, c.arguments))
		FROM async_table JOIN replicated_table USING (table_id) JOIN _async_merge_function f USING (table_id)
		WHERE table_id = c.row_id >> 32 AND asynchronous;
		PERFORM _async_resolve(c.id, FOUND);
	EXCEPTION
		WHEN transaction_rollback OR lock_not_available THEN
			RAISE;
		WHEN OTHERS OR assert_failure THEN
			RAISE WARNING 'merge function failed for conflict %: %', c.id, SQLERRM;
			PERFORM _async_resolve(c.id, false, 'merge function failed: ' || SQLERRM);
	END;
	RETURN true;
END
$$;

--
-- Copies of a member's data. They contain that member's pending changes, which also arrive
-- through the log and must not count twice.
--

-- Callers pick those with pending changes: locks on all of them may not fit the lock table.
CREATE VIEW quorum._async_tables AS
SELECT table_id FROM quorum.replicated_table WHERE asynchronous AND relid IS NOT NULL;

-- Before this member sends anything; false until the log is merged up to that entry. A clone drops
-- the changes of the member that it was copied from. Those of a removed member are sent as ours.
CREATE FUNCTION quorum._async_adopt(upto bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM status);
	peers bigint[] := ARRAY(SELECT node_id FROM members WHERE node_id <> me);
	rewound integer[];
BEGIN
	PERFORM FROM async_progress FOR UPDATE;
	IF EXISTS (SELECT FROM async_batch WHERE entry <= upto) THEN
		RETURN false;
	END IF;
	DELETE FROM async_sending WHERE node_id <> me;
	IF EXISTS (SELECT FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers)) THEN
		rewound := ARRAY(SELECT table_id FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change));	-- sessions go on writing the others
		PERFORM _async_rewind(unnest(rewound));
		DELETE FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers);
		PERFORM _async_replay(unnest(rewound));
	END IF;
	RETURN true;
END
$$;

-- Before table sync replaces the extension's tables. Writers wait until it has committed.
CREATE FUNCTION quorum._async_before_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	LOCK TABLE async_change, async_sending IN EXCLUSIVE MODE;
	DELETE FROM async_own;
	INSERT INTO async_own SELECT * FROM async_change c WHERE c.xid <> '0';
	-- Remember how far each writer had got, as an empty batch that is merged already.
	INSERT INTO async_sending SELECT node_id, coalesce(batch, 0), NULL, 0, '{}', '{}', ''
	FROM (SELECT hlc_node(o.timestamp) FROM async_own o EXCEPT SELECT node_id FROM async_sending) w(node_id) LEFT JOIN async_member USING (node_id);
$$;

CREATE FUNCTION quorum._clock_start() RETURNS timestamptz
AS 'MODULE_PATHNAME', 'quorum_clock_start' LANGUAGE C STABLE;

-- Afterwards: the source's log rows, with those of our changes on top that the source has not merged.
-- Nor need it have merged the batches that sessions here have seen, so that is done at once.
CREATE FUNCTION quorum._async_after_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	SELECT _async_rewind(table_id) FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change);
	DELETE FROM async_change;
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id), unnest(s.timestamps) t
	WHERE s.batch <= m.batch AND o.timestamp = t;
	-- Batches that we know nothing of: this is a restored backup, whose original went on sending.
	-- It cannot have sent what was written since our start, however far our clock was behind.
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id)
	WHERE s.batch < m.batch AND hlc_node(o.timestamp) = node_id AND o.timestamp <= m.sent_at AND hlc_physical(o.timestamp) < _clock_start();
	DELETE FROM async_own o USING _async_adopted WHERE o.timestamp = written;
	DELETE FROM async_sending s WHERE s.count = 0 OR batch <= (SELECT batch FROM async_member m WHERE m.node_id = s.node_id);
	INSERT INTO async_change SELECT * FROM async_own;
	DELETE FROM async_own;
	SELECT _async_replay(table_id) FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change);
	SELECT _async_merge_all();
$$;
