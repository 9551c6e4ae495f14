-- For a Citus coordinator whose workers are pg_quorum clusters (doc/operating/citus.md). Run it once, as a superuser.

-- A worker looks up the target of a shard move in its own pg_dist_node. Citus maintains that only
-- on workers with metadata, so call this after each change of the nodes.
CREATE OR REPLACE PROCEDURE send_node_list() LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	nodes jsonb := (SELECT jsonb_agg(n) FROM pg_dist_node n);
	failed record;
BEGIN
	SELECT r.* INTO failed
	FROM pg_dist_node n, master_run_on_worker(ARRAY[n.nodename], ARRAY[n.nodeport], ARRAY[format('DO %L', format(
		'BEGIN UPDATE pg_dist_local_group SET groupid = %s; DELETE FROM pg_dist_node; '
		'INSERT INTO pg_dist_node SELECT * FROM jsonb_populate_recordset(NULL::pg_dist_node, %L); END', n.groupid, nodes))], false) r
	WHERE n.groupid <> 0 AND n.noderole = 'primary' AND n.isactive AND NOT n.hasmetadata AND NOT r.success
	ORDER BY n.nodeid;
	IF FOUND THEN
		RAISE connection_exception USING MESSAGE = format('could not send the list of nodes to %s:%s', failed.node_name, failed.node_port),
			DETAIL = failed.result, HINT = 'CALL send_node_list() when that worker is available.';
	END IF;
END
$$;

-- citus_add_node() for a worker without metadata. hosts: those of the members, separated by commas.
--
-- Citus sends a new worker the roles, types and functions only together with the metadata of all tables.
-- So the tables are out of its catalogs during that call. No other transaction sees them missing.
CREATE OR REPLACE PROCEDURE add_cluster(hosts text, port integer DEFAULT 5432) LANGUAGE plpgsql AS $$
DECLARE
	tables pg_dist_partition[];
	objects pg_dist_object[];
BEGIN
	LOCK TABLE pg_dist_node, pg_dist_partition, pg_dist_object IN EXCLUSIVE MODE;
	WITH hidden AS (DELETE FROM pg_dist_partition p RETURNING p) SELECT array_agg(p) INTO tables FROM hidden;
	WITH hidden AS (
		DELETE FROM pg_dist_object o USING pg_class c
		WHERE (o.classid, o.objid) = (c.tableoid, c.oid) AND c.relkind <> 'c' RETURNING o
	) SELECT array_agg(o) INTO objects FROM hidden;

	PERFORM citus_add_node(hosts, port);
	PERFORM stop_metadata_sync_to_node(hosts, port, clear_metadata => false);

	INSERT INTO pg_dist_partition SELECT * FROM unnest(tables);
	INSERT INTO pg_dist_object SELECT * FROM unnest(objects);
	COMMIT;
	CALL send_node_list();
END
$$;
