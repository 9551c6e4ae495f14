-- Rows of quorum.health for a table sync that has stopped, and for objects that one has left out

CREATE VIEW quorum._copy_health AS
SELECT 'copy' AS check_name, node_name, 'critical' AS state,
	'its table sync has stopped, after it has failed twice for one reason' AS detail,
	'Column detail of quorum.status on that member has the error and its object. Remove the cause, '
		'and then call pg_reload_conf() on that member, or restart it.' AS hint
FROM quorum._members() JOIN quorum._reports() USING (node_id)
WHERE reachable AND copy_phase = 'stopped'
UNION ALL
SELECT 'copy', node_name, 'warning',
	'these objects could not be copied to it: ' ||
		array_to_string((array_agg(object || place ORDER BY place, object))[:10], ', ') ||
		CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END ||
		coalesce('; it cannot create ' || quorum._visible_detail(min(reason), true), ''),
	'Its server log has the errors. Remove the cause, and call quorum.rebuild() there; '
		'or drop the objects with IF EXISTS. Other schema statements on them can be refused.'
FROM quorum._members() m JOIN quorum._all_schema_differences d USING (node_id)
LEFT JOIN LATERAL (
	SELECT min(reason) AS reason FROM quorum._uncopied u, quorum._status() s
	WHERE s.node_id = m.node_id AND u.object = d.object AND place = '') own ON true
WHERE problem = 'could not be copied'
GROUP BY node_name;
GRANT SELECT ON quorum._copy_health TO PUBLIC;
