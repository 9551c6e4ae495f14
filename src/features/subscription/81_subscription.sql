-- How far each worker of a subscription has come (src/features/subscription/README.md). The OIDs are those of the member.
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

-- A worker starts: returns its progress. The row is written even if it stays the same.
CREATE FUNCTION quorum._subscription_start(node bigint, sub bigint, tab bigint) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	progress pg_lsn;
BEGIN
	IF tab = 0 THEN
		DELETE FROM quorum._subscription_progress p WHERE node_id = node AND CASE WHEN copied_table = 0
			THEN subscription NOT IN (SELECT oid::bigint FROM pg_subscription)
			ELSE subscription = sub AND copied_table NOT IN (SELECT srrelid::bigint FROM pg_subscription_rel WHERE srsubid = sub::oid AND srsubstate <> 'r') END;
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
	RETURN progress;
END
$$;
REVOKE ALL ON FUNCTION quorum._subscription_start(bigint, bigint, bigint) FROM PUBLIC;
