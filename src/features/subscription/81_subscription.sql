-- How far each worker of a subscription has come (src/features/subscription/README.md). The OIDs are those of the member.
-- A subscription that follows the writer keeps the numbers that it had first.
CREATE TABLE quorum._subscription_progress (
	node_id bigint,
	subscription bigint,
	copied_table bigint,	-- 0: the main worker
	lsn pg_lsn,				-- of the publisher. NULL: no transaction yet; the table's copy is the first
	PRIMARY KEY (node_id, subscription, copied_table)
);
REVOKE ALL ON quorum._subscription_progress FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum._subscription_progress', 7);
INSERT INTO quorum._added_table VALUES ('quorum._subscription_progress', '1.1');

-- The member under whose id a subscription keeps its progress. A physical copy of that member has
-- the subscription and this row as well, so that the two cannot both apply a transaction.
CREATE TABLE quorum._subscription_home (subscription bigint PRIMARY KEY, node_id bigint NOT NULL);
REVOKE ALL ON quorum._subscription_home FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._subscription_home');

-- Progress by transactions whose entries lack their rows, and so must not have their progress either.
CREATE TABLE quorum._subscription_local_progress (
	subscription bigint,
	copied_table bigint,
	lsn pg_lsn NOT NULL,
	PRIMARY KEY (subscription, copied_table)
);
REVOKE ALL ON quorum._subscription_local_progress FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._subscription_local_progress');

CREATE FUNCTION quorum._subscription_node(own_node bigint, sub bigint) RETURNS bigint
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((SELECT node_id FROM quorum._subscription_home WHERE subscription = sub), own_node)
$$;

-- A worker starts: returns its progress. The row is written even if it stays the same.
CREATE FUNCTION quorum._subscription_start(own_node bigint, sub bigint, tab bigint) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	node bigint := quorum._subscription_node(own_node, sub);
	progress pg_lsn;
BEGIN
	IF tab = 0 THEN
		DELETE FROM quorum._subscription_home WHERE subscription NOT IN (SELECT oid::bigint FROM pg_subscription);
		DELETE FROM quorum._subscription_local_progress WHERE subscription NOT IN (SELECT oid::bigint FROM pg_subscription);
		INSERT INTO quorum._subscription_home VALUES (sub, node) ON CONFLICT DO NOTHING;
		DELETE FROM quorum._subscription_progress p WHERE node_id = own_node AND CASE WHEN copied_table = 0
			THEN subscription NOT IN (SELECT oid::bigint FROM pg_subscription)
			ELSE subscription = sub AND copied_table NOT IN (SELECT srrelid::bigint
				FROM pg_subscription_rel WHERE srsubid = sub::oid AND srsubstate <> 'r') END
			AND subscription NOT IN (
				SELECT subscription FROM quorum._subscription WHERE node_id = own_node);
	END IF;
	IF EXISTS (SELECT FROM pg_subscription_rel JOIN quorum.replicated_table ON relid = coalesce(pg_partition_root(srrelid)::oid, srrelid)
			WHERE srsubid = sub::oid AND tab IN (0, srrelid::bigint) AND NOT asynchronous)
		OR EXISTS (SELECT FROM quorum._subscription_progress WHERE (node_id, subscription, copied_table) = (node, sub, tab))
	THEN
		-- A table in state "i" has been added to the subscription again.
		INSERT INTO quorum._subscription_progress AS p VALUES (node, sub, tab) ON CONFLICT (node_id, subscription, copied_table) DO UPDATE
			SET lsn = CASE WHEN NOT EXISTS (SELECT FROM pg_subscription_rel WHERE (srsubid, srrelid, srsubstate) = (sub::oid, tab::oid, 'i')) THEN p.lsn END
			RETURNING lsn INTO progress;
	END IF;
	DELETE FROM quorum._subscription_local_progress USING pg_subscription_rel
	WHERE (subscription, copied_table) = (sub, tab) AND (srsubid, srrelid, srsubstate) = (sub::oid, tab::oid, 'i');
	RETURN greatest(progress, (SELECT lsn FROM quorum._subscription_local_progress WHERE (subscription, copied_table) = (sub, tab)));
END
$$;
REVOKE ALL ON FUNCTION quorum._subscription_node(bigint, bigint), quorum._subscription_start(bigint, bigint, bigint) FROM PUBLIC;
