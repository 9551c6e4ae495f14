-- Health checks, with the same result on every member

-- For how many seconds jobs on that member have lacked a background worker.
CREATE FUNCTION quorum._worker_shortage(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_worker_shortage' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- For how many seconds that member has tried to merge one batch of asynchronous changes.
CREATE FUNCTION quorum._merge_stall(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_merge_stall' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Why that member cannot connect to the SQL port of another one, or NULL.
CREATE FUNCTION quorum._sql_failure(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_sql_failure' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The index or materialized view of a job that keeps failing on that member, or NULL.
CREATE FUNCTION quorum._failing_job(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_failing_job' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- That member's logical replication slots, other than those of feeds and of the cluster, each
-- followed by a space.
CREATE FUNCTION quorum._slot_names(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_slot_names' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member out of service because of quorum.max_member_lag?
CREATE FUNCTION quorum._is_behind(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_behind' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member unable to store entries until its tables are copied? One that is rebuilt keeps its log, and goes on storing them.
CREATE FUNCTION quorum._log_awaits_tables(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_log_awaits_tables' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- What to do about the gravest of these causes; NULL if only the server log can tell.
CREATE FUNCTION quorum._cause_hint(causes text[]) RETURNS text LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN 'newer format' = ANY (causes) THEN
			'Install that version of pg_quorum or a later one on that server, restart it, and run ALTER EXTENSION pg_quorum UPDATE.'
		WHEN 'earlier format' = ANY (causes) THEN 'Stop all members and run "pg_quorum upgrade" on each.'
		WHEN 'history split' = ANY (causes) THEN
			'A disk was set back, and each side has commits that the other lacks. Either dump the member that is named first, and replace it with a new data directory; '
			'or dump another, call quorum.force_new_cluster() on the first, and replace the others.'
		WHEN 'authentication' = ANY (causes) THEN
			'The servers run, but do not accept each other. Correct quorum.secret_file, or quorum.ssl and the certificates, on the one that differs, and reload it.'
		WHEN 'hang' = ANY (causes) THEN 'Check the storage of that server, and whether it is paused. It goes on by itself afterwards.' END
$$;

-- How many of the cluster's prepared transactions that member could not prepare itself.
CREATE FUNCTION quorum._failed_prepares(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_failed_prepares' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- What would keep that member's certificate from working after a restart, or NULL.
CREATE FUNCTION quorum._certificate_trouble(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_certificate_trouble' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The credentials that that member's base backups have, as the bits EXPOSED_* of src/node/report.h.
CREATE FUNCTION quorum._exposed_credentials(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_exposed_credentials' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Settings are read with missing_ok.  The planner reads them before a function has loaded the library,
-- and its error would hide the one that names shared_preload_libraries.
CREATE VIEW quorum.health AS
WITH s AS MATERIALIZED (
	SELECT *, role IN ('stopped', 'fenced', 'removed') AS is_out, quorum._writers() AS writers, quorum._writer_name() AS writer,
		quorum._causes(0) AS causes, quorum._states() AS states FROM quorum._status()
), m AS MATERIALIZED (
	SELECT m.*, r.*, m.node_id = s.node_id AS is_self, s.is_out AND m.node_id = s.node_id AS is_out,
		quorum._causes(m.node_id) AS causes,
		-- a Raft worker that hangs keeps its connections, but sends no report
		'hang' = ANY (quorum._causes(m.node_id))
			OR s.has_quorum AND max(m.last_contact) OVER () - m.last_contact > '5 s' AS hangs,
		max(m.last_contact) OVER () - m.last_contact > '5 s' AS is_silent,
		-- by the others that can be reached; from here, reachable says it
		(SELECT string_agg(o.node_name, ', ' ORDER BY o.node_name) FROM quorum._members() o JOIN quorum._reports() r USING (node_id)
			WHERE o.reachable AND m.node_name = ANY (string_to_array(r.not_reached, ', '))) AS missed_by
	FROM s, quorum._members() m
	LEFT JOIN quorum._reports() r(id, server_version, sends_clear_text, clock_fenced, clock_offset, disk_free, disk_size,
		certificate_expires, commits, conflicts, copy_phase, copied_bytes, copy_total, not_reached, detail) ON r.id = m.node_id
), v AS (
	-- A member that is copying tables acknowledges no entries, so it is of no use for a majority. Nor is one whose log is full.
	SELECT count(*) AS voters, count(*) FILTER (WHERE reachable AND NOT is_copying AND NOT is_full) AS reached,
		string_agg(node_name, ', ' ORDER BY node_name) FILTER (WHERE reachable AND is_full) AS filled,
		count(*) FILTER (WHERE reachable AND NOT is_full) AS with_room,
		string_agg(node_name, ', ' ORDER BY node_name) FILTER (WHERE reachable AND is_copying) AS copying,
		-- The leader may reach a member that this one does not, and that member's acknowledgements count.
		count(*) FILTER (WHERE CASE WHEN reachable THEN NOT awaits_tables AND is_silent IS NOT TRUE
			ELSE (SELECT leader FROM s) <> ALL (string_to_array(coalesce(missed_by, ''), ', ')) END) AS acknowledging,
		bool_or(reachable AND awaits_tables) AS has_idle_voter
	FROM m JOIN quorum._writer_candidates() USING (node_id), quorum._log_awaits_tables(node_id) awaits_tables,
		quorum._lacks_log_space(node_id) is_full
	WHERE is_voter
), awaited AS (
	-- Only the founder has prepared transactions before the cluster takes writes. At most one row.
	SELECT format('Founding waits for the prepared transactions in %s. Commit them or roll them '
		'back; quorum.local_prepared_xacts() lists them.',
		string_agg(datname::text COLLATE "default", ', ' ORDER BY datname)) AS advice
	FROM pg_database WHERE oid IN (SELECT database FROM quorum.local_prepared_xacts())
	HAVING count(*) > 0
), halt AS (
	-- Why nothing commits although has_quorum is true, which says only that a majority is in contact. At most one row.
	SELECT reason, advice FROM s, v, LATERAL (
		SELECT 1, 'no majority can store a commit',
			'Nothing can be committed until the copy is complete, or a missing member is back with its data; see quorum.join_progress on the member that copies.'
		WHERE has_idle_voter AND acknowledging <= voters / 2
		UNION ALL
		SELECT 2, 'the cluster is being founded', coalesce((TABLE awaited) || ' ', '') ||
			'It takes no writes until a majority of the servers in quorum.peers vote. If this lasts, see quorum.status on the other servers.'
		WHERE 'founding' = ANY (states)
		UNION ALL
		SELECT 3, 'too many members have a full disk',
			'Only transactions that free space can commit. Drop or truncate tables, or enlarge the volumes that the check "disk" names.'
		WHERE filled IS NOT NULL AND with_room <= voters / 2) h(precedence, reason, advice)
	WHERE has_quorum AND NOT is_out ORDER BY precedence LIMIT 1
), checks AS (
	SELECT 1 AS rank, 'quorum' AS check_name, NULL AS node_name,
		CASE WHEN s.role = 'standby' THEN 'ok'
			WHEN s.cluster_id IS NULL OR s.is_out OR NOT s.has_quorum OR halt.reason IS NOT NULL THEN 'critical'
			WHEN s.leader IS NULL OR (v.voters > 2 AND v.reached <= v.voters / 2 + 1) THEN 'warning' ELSE 'ok' END AS state,
		CASE WHEN s.cluster_id IS NULL OR s.is_out OR s.role = 'standby' THEN coalesce(s.detail, 'this server is not part of a cluster')
			ELSE format('%s of %s voting members reached, %s', v.reached, v.voters, coalesce(s.leader || ' leads', 'no leader')) ||
				coalesce('; not counted while copying tables: ' || v.copying, '') ||
				coalesce('; not counted while the disk is full: ' || v.filled, '') ||
				coalesce('; ' || CASE WHEN s.has_quorum THEN halt.reason ELSE s.detail END, '') END AS detail,
		CASE WHEN NOT s.has_quorum AND quorum._cause_hint(s.causes) IS NOT NULL THEN quorum._cause_hint(s.causes)
			WHEN s.cluster_id IS NULL AND current_setting('quorum.peers', true) <> '' THEN
				coalesce((TABLE awaited) || ' ', '') ||
				'It becomes a member by itself, through quorum.peers. Start the other servers, and check that they reach each other and have the same secret.'
			WHEN s.cluster_id IS NULL THEN 'Call quorum.create_cluster() or quorum.join_cluster().'
			WHEN s.is_out THEN 'Use another member meanwhile; see the server log of this one.'
			WHEN NOT s.has_quorum AND v.filled IS NOT NULL THEN
				'Nothing can be committed, since a member with a full disk cannot vote. Enlarge its volume, or start the other members.'
			WHEN NOT s.has_quorum THEN 'Nothing can be committed. Start the other members, or repair the network; quorum.force_new_cluster() if they are lost permanently.'
			WHEN halt.reason IS NOT NULL THEN halt.advice
			WHEN s.leader IS NULL THEN 'An election should end within seconds.'
			WHEN v.copying IS NOT NULL THEN 'The next failure stops writes until the copy is complete; see quorum.join_progress there.'
			WHEN v.filled IS NOT NULL THEN 'The next failure stops writes until that volume has room; see the check "disk".'
			ELSE 'The next failure stops writes: bring the missing members back, or remove and replace them.' END AS hint
	FROM s, v LEFT JOIN halt ON true
	UNION ALL
	SELECT 1, 'writer', NULL, CASE WHEN m.node_name IS NULL OR halt.reason IS NOT NULL THEN 'critical' ELSE 'ok' END,
		coalesce(m.node_name || ' is the writer, but ' || halt.reason, coalesce(m.node_name, 'no member') || ' takes writes'),
		coalesce(halt.advice, 'A change of writer takes a few seconds. It needs a majority, and a data member that keeps up with the log: see the other checks.')
	FROM s LEFT JOIN halt ON true
	LEFT JOIN m ON m.node_name = s.writer AND m.stopped_index IS NULL AND m.hangs IS NOT TRUE WHERE s.writers = 'one'
	UNION ALL
	SELECT 1, * FROM quorum._writer_health
	UNION ALL
	-- The member's name is taken from the text of src/node/raft_worker/history.c.
	(SELECT 1, 'history', coalesce(substring(detail, 'member "(.*?)" has commits'), node_name), 'critical', detail, quorum._cause_hint('{history split}')
	FROM (SELECT 1, node_name, detail, causes FROM s UNION ALL SELECT 2, node_name, detail, causes FROM m WHERE reachable AND NOT is_self) d(place)
	WHERE 'history split' = ANY (causes) ORDER BY place LIMIT 1)
	UNION ALL
	(SELECT 1, 'zones', NULL, CASE WHEN 2 * count(*) >= voters THEN 'warning' ELSE 'ok' END,
		CASE WHEN 2 * count(*) >= voters THEN format('zone %s has %s of %s voting members: its loss stops writes', zone, count(*), voters)
			ELSE 'the loss of any one zone leaves a majority' END,
		'Spread the voting members over three zones or more. A witness will do for the third.'
	FROM v, m JOIN quorum._member_traits() USING (node_id) WHERE is_voter AND zone IS NOT NULL
	GROUP BY zone, voters ORDER BY count(*) DESC, zone LIMIT 1)
	UNION ALL
	SELECT 1, 'witnesses', NULL, 'warning', 'only one voting member has tables', 'A witness cannot take its place. Let another data member join.'
	FROM m JOIN quorum._member_traits() USING (node_id) WHERE is_voter
	HAVING count(*) FILTER (WHERE kind = 'data') = 1 AND count(*) > 1
	UNION ALL
	SELECT 2, 'contact', node_name,
		CASE WHEN is_out OR NOT reachable OR hangs THEN 'critical' WHEN missed_by IS NOT NULL OR detail IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN is_out THEN 'takes no part in the cluster'
			WHEN NOT reachable THEN 'not reached'
			WHEN hangs THEN 'its disk or Raft worker hangs'
			WHEN missed_by IS NOT NULL THEN 'not reached by ' || missed_by
			ELSE coalesce(detail, 'reached') END,
		CASE WHEN NOT is_out AND reachable AND hangs THEN quorum._cause_hint('{hang}')
			WHEN NOT is_out AND reachable AND missed_by IS NULL THEN coalesce(quorum._cause_hint(causes), 'See quorum.status on that member, and its server log.')
			ELSE 'Is the server running, and is ' || address || ' open to the other members?' END
	FROM m
	UNION ALL
	SELECT 3, 'lag', node_name,
		-- A new member lacks the whole log, so its lag is the age of the cluster, and no cause for alarm.
		CASE WHEN is_joining AND (is_behind OR lag_seconds > 10) THEN 'warning'
			WHEN is_behind OR lag_seconds > 60 AND copy_phase IS NULL THEN 'critical'
			WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN is_joining AND lag_seconds > 0 THEN format('it is joining, and has %s to apply', pg_size_pretty(lag_bytes))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END || CASE WHEN is_behind THEN '; takes no writes and does not lead (quorum.max_member_lag)' ELSE '' END,
		CASE WHEN stopped_index IS NOT NULL THEN 'See the check "apply".'
			WHEN copy_phase = 'stopped' THEN 'See the check "copy".'
			WHEN copy_phase IS NOT NULL OR is_joining THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m JOIN quorum._member_traits() USING (node_id), quorum._is_behind(node_id) is_behind,
		LATERAL (SELECT NOT is_voter AND (kind <> 'read_only' OR applied_index = 0)) j(is_joining)
	WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' WHEN awaited IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN stopped_reason ^@ 'stopped at entry ' THEN stopped_reason
			WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason)
			ELSE coalesce('it applies nothing, and commits nothing, until ' || awaited, 'the log is being applied') END,
		CASE WHEN copy_phase = 'stopped' THEN 'See the check "copy".'
			WHEN stopped_index IS NULL THEN 'That normally passes by itself. '
				'If it lasts, see quorum.status and quorum.join_progress there, and its server log.'
			WHEN causes && '{newer format, earlier format}' THEN quorum._cause_hint(causes)
			WHEN 'rebuild' = ANY (causes)
				OR node_id IN (SELECT node_id FROM quorum._known_repair WHERE method = 'rebuild' AND outcome = 'running') THEN
				'It is being rebuilt, and serves no clients until that is complete. See the check "repair".'
			WHEN 'disk full' = ANY (causes) THEN
				'Enlarge its volume, or drop or truncate tables. It then goes on by itself, and loses nothing.'
			WHEN 'sync failed' = ANY (causes) THEN
				'It cannot catch up, and does not serve. Remove the cause there if you can. Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
			ELSE 'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().' END
	FROM m LEFT JOIN (
		SELECT CASE WHEN 'syncing' = ANY (states) THEN 'its tables are copied'
			WHEN 'apply starting' = ANY (states) THEN 'its apply worker has started' END FROM s
	) own(awaited) ON is_self AND NOT is_out
	WHERE reachable
	UNION ALL
	-- Not critical, or any role's row lock could take the member out of a load balancer.
	SELECT 4, 'merges', node_name, 'warning', format('its merge of asynchronous tables has not moved for %s s', seconds),
		'Look there for a transaction that locks such a table or its rows: '
		'pg_stat_activity shows the oldest ones. Otherwise see its server log.'
	FROM m, quorum._merge_stall(node_id) seconds WHERE reachable AND seconds >= 10
	UNION ALL
	SELECT 5, 'clock', node_name,
		CASE WHEN clock_fenced THEN 'critical' WHEN abs(clock_offset) > max_offset / 2 THEN 'warning' ELSE 'ok' END,
		CASE WHEN clock_fenced AND abs(clock_offset) <= max_offset / 2 THEN 'its time is right, but its clock file cannot be used'
			WHEN abs(clock_offset) < 0.0005 THEN 'agrees with the others'
			ELSE format('%s ms from the others', round((-clock_offset * 1000)::numeric)) END || CASE WHEN clock_fenced THEN '; does not lead' ELSE '' END,
		CASE WHEN clock_fenced AND abs(clock_offset) <= max_offset / 2 THEN
				'Check whether its disk is full or failing; its server log says what is wrong with pg_quorum/clock. After a crash this passes within seconds.'
			ELSE 'Check its time synchronisation (chronyc tracking, timedatectl).' END
	FROM m, (SELECT extract(epoch FROM current_setting('quorum.max_clock_offset', true)::interval) AS max_offset) o
	WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 5, 'clock', NULL, 'warning',
		format('the hybrid clock is %s s ahead of the time of day, and goes on by its counter', round(extract(epoch FROM lead))),
		'Wall clocks were set back. Commits go on, with timestamps from the future until the time of day has caught up.'
	FROM (SELECT quorum.hlc_physical(clock) - clock_timestamp() AS lead FROM quorum._clock_state() WHERE NOT fenced) c
	WHERE lead > 2 * current_setting('quorum.max_clock_offset', true)::interval + interval '2 s'
	UNION ALL
	SELECT 6, 'disk', node_name,
		CASE WHEN disk_free < disk_size * 0.05 THEN 'critical' WHEN disk_free < disk_size * 0.1 THEN 'warning' ELSE 'ok' END,
		format('%s of %s free', pg_size_pretty(disk_free), pg_size_pretty(disk_size)),
		'Enlarge the volume, or drop or truncate tables, which works on full disks too. A member whose disk is full falls behind, and needs a larger volume if it cannot get as far as the DROP.'
	FROM m WHERE reachable AND disk_size > 0
	UNION ALL
	SELECT 7, 'certificates', node_name,
		CASE WHEN sends_clear_text OR certificate_expires < now() + interval '3 days' THEN
				CASE WHEN sends_clear_text THEN 'warning' ELSE 'critical' END
			WHEN certificate_expires < now() + interval '30 days' THEN 'warning' ELSE 'ok' END,
		CASE WHEN sends_clear_text THEN 'rows can cross the network unencrypted'
			WHEN certificate_expires IS NULL
				THEN 'none needed: the members encrypt with a key from the secret'
			ELSE 'expires ' || to_char(certificate_expires, 'YYYY-MM-DD') END,
		CASE WHEN sends_clear_text
			THEN 'Upgrade all members. From version 1.4 on, a cluster encrypts all connections.'
			ELSE 'Replace the file and reload that server: pg_reload_conf().' END
	FROM m WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 7, 'certificates', node_name, 'warning', trouble,
		'Its present connections go on, but new ones or a restart can fail. '
		'Correct its secret, certificate, key or CA file, and reload that server.'
	FROM m, quorum._certificate_trouble(node_id) trouble WHERE reachable AND trouble IS NOT NULL
	UNION ALL
	SELECT 7, 'credentials', node_name, 'warning', finding, advice
	FROM m, quorum._exposed_credentials(node_id) exposed, (VALUES
		(1, 'its base backups have the secret',
			'A role with REPLICATION can become a member. '
			'Reload that server, which moves the secret; if the warning stays, '
			'put quorum.secret_file outside the data directory. Then replace the secret.'),
		(2, 'its base backups have the key of its certificate',
			'A role with REPLICATION can pose as that member. '
			'Set quorum.secret_file on all members; '
			'or give it a new key outside the data directory, and revoke the old certificate.'),
		(4, 'its base backups have a password or key of quorum.copy_conninfo',
			'A role with REPLICATION can log in as the members do. '
			'Change it, and name a passfile or sslkey outside the data directory.'),
		(8, 'its secret is the cluster''s id, which every role can read',
			'Replace the secret on all members.')) e(flag, finding, advice)
	WHERE reachable AND exposed & flag <> 0
	UNION ALL
	SELECT 7, 'privileges', s.node_name, 'warning',
		array_to_string((array_agg(privilege ORDER BY privilege ~ 'quorum[.]_', privilege))[:5], '; ') ||
			CASE WHEN count(*) > 5 THEN format('; and %s more', count(*) - 5) ELSE '' END,
		'That amounts to a superuser''s access on all members. REVOKE it. '
		'The owner of a table needs no grant to replicate it.'
	FROM s, (SELECT quorum._risky_privileges() UNION ALL SELECT unnest(risky_privileges) || place FROM quorum._surveyed) p(privilege)
	GROUP BY s.node_name
	UNION ALL
	SELECT 8, 'versions', NULL,
		CASE WHEN count(DISTINCT version) > 1 OR count(DISTINCT server_version / 10000) > 1 OR min(version) <> min(cluster) THEN 'warning' ELSE 'ok' END,
		string_agg(DISTINCT 'pg_quorum ' || version, ', ') || '; ' ||
			string_agg(DISTINCT 'PostgreSQL ' || coalesce((server_version / 10000)::text, 'not known'), ', ') ||
			CASE WHEN bool_or(version <> cluster) THEN '; the cluster''s version is ' || min(cluster) ELSE '' END,
		'Finish the upgrade: what is new can be used when all members have it.'
	FROM m, quorum.cluster_version() cluster WHERE reachable AND version IS NOT NULL
		-- A server that joins learns the cluster's version with its tables.
		AND NOT EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
	HAVING count(*) > 0
	UNION ALL
	SELECT 8, 'versions', node_name, 'critical',
		format('runs pg_quorum %s, but the cluster''s version is %s; the other members ignore it', version, cluster),
		format('Install pg_quorum %s there, stop it, and run "pg_quorum upgrade -D DIRECTORY".',
			current_setting('quorum.version'))
	FROM m, quorum.cluster_version() cluster WHERE quorum._version_number(version) < quorum._version_number(cluster)
	UNION ALL
	SELECT 8, 'versions', s.node_name, 'critical',
		format('the library of version %s cannot run the extension of version %s', library, catalog),
		'Install the version that the extension has, and restart the server.'
	FROM s, current_setting('quorum.version', true) library, quorum._catalog_version() catalog
	WHERE library IS NOT NULL AND (quorum._version_number(catalog) BETWEEN '{1,0}' AND quorum._version_number(library)) IS NOT TRUE
	UNION ALL
	SELECT 9, 'differences', m.node_name,
		CASE WHEN count(d) > 0 THEN 'critical' ELSE 'ok' END,
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(rel || place, ', ' ORDER BY place, rel)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.' ||
			CASE WHEN bool_or(place <> '') THEN ' Both work in the database of the table.' ELSE '' END ||
			CASE WHEN bool_or(rel = 'pg_largeobject') THEN ' For large objects, quorum.resync_large_objects() does.' ELSE '' END ||
			CASE WHEN bool_or(rel = 'pg_matviews')
				THEN ' For the views that quorum.verify() names, run REFRESH MATERIALIZED VIEW, and then verify again.' ELSE '' END
	FROM m LEFT JOIN quorum._all_differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
	UNION ALL
	SELECT 9, * FROM quorum._comparison_health
	UNION ALL
	SELECT 9, * FROM quorum._damage_health
	UNION ALL
	SELECT 9, * FROM quorum._repair_health
	UNION ALL
	SELECT 9, * FROM quorum._copy_health
	UNION ALL
	SELECT 9, * FROM quorum._lineage_health
	UNION ALL
	SELECT 9, 'schema', node_name,
		CASE WHEN bool_and(quorum._is_of_superuser(object)) THEN 'warning' ELSE 'critical' END,
		array_to_string((array_agg(object || ' ' || problem || place ORDER BY place, object))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		CASE WHEN bool_and(object ^@ 'version of ') THEN
			'Give all members the same version of the C library or ICU; then REINDEX and REFRESH VERSION where it has changed.'
			WHEN bool_and(quorum._is_of_superuser(object)) THEN
			'Set the password and the settings of that role again by ALTER ROLE, '
			'which reaches all members.'
			ELSE 'quorum.verify() lists all. The member heals itself, unless the check "repair" says why it cannot; quorum.rebuild() on that member repairs it at once.' END
	FROM m JOIN quorum._all_schema_differences USING (node_id)
	WHERE problem NOT IN ('is invalid', 'could not be copied')
	GROUP BY node_name
	UNION ALL
	-- Not critical, or any role's function could take the member out of a load balancer.
	SELECT 9, 'indexes', node_name, 'warning',
		'it commits no new values for invalid indexes: ' || array_to_string((array_agg(index_name ORDER BY index_name))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		'Its server log says why. Correct the function or the rows, or raise quorum.max_evaluation_time; then run REINDEX INDEX on that member. '
			'If a failed concurrent build has left the index behind, drop it.'
	FROM (
		SELECT node_name, index_name FROM m, quorum._unenforced_index WHERE is_self
		UNION ALL
		SELECT node_name, unnest(unenforced_indexes) || place FROM m, quorum._surveyed WHERE is_self
		UNION ALL
		SELECT node_name, substring(object, '^index (.*)') || place FROM m JOIN quorum._all_schema_differences USING (node_id)
		WHERE problem = 'is invalid' AND NOT is_self
	) i GROUP BY node_name
	UNION ALL
	SELECT 9, 'index jobs', node_name, 'warning', format('its index job for %s keeps failing', relation),
		'Column last_error of quorum.index_job on that member says why. Remove the cause, or drop the index; the job is repeated by itself.'
	FROM m, quorum._failing_job(node_id) relation WHERE reachable AND relation IS NOT NULL
	UNION ALL
	SELECT 9, 'trials', node_name, 'warning', 'its schema statements are not tried on every member: ' || failure,
		'They fail if it reaches no other member. Members connect as role quorum_member: '
		'see pg_hba.conf, ssl and max_connections there, '
		'and quorum.ssl and quorum.copy_conninfo on this one.'
	FROM m, quorum._sql_failure(node_id) failure WHERE reachable AND failure IS NOT NULL
	UNION ALL
	SELECT 9, * FROM quorum._drift_health
	UNION ALL
	SELECT 9, 'drain', node_name, 'warning', 'it is drained',
		format('When it is to serve again: SELECT quorum.drain(%L, false)', node_name)
	FROM m JOIN quorum._drained USING (node_id)
	UNION ALL
	SELECT 9, * FROM quorum._monitoring_health
	UNION ALL
	SELECT 10, * FROM quorum._subscription_health
	UNION ALL
	SELECT 10, 'prepared', NULL, 'warning',
		format('%s prepared for more than %s; the oldest is "%s" of role %I, since %s', count(*), current_setting('quorum.prepared_warning_age', true),
			(array_agg(gid COLLATE "default" ORDER BY entry))[1], (array_agg(owner ORDER BY entry))[1], date_trunc('second', min(prepared))),
		'They hold their locks, and keep VACUUM from removing rows. If their transaction manager is gone, use COMMIT PREPARED or ROLLBACK PREPARED on any member.'
	FROM quorum._prepared WHERE prepared < clock_timestamp() - current_setting('quorum.prepared_warning_age', true)::interval HAVING count(*) > 0
	UNION ALL
	SELECT 10, 'prepared', NULL, 'warning',
		format('%s prepared for more than %s%s', count(*),
			current_setting('quorum.prepared_warning_age', true), quorum._in_database(database)),
		'They hold their locks, and keep VACUUM from removing rows. '
		'If their transaction manager is gone, finish them in that database.'
	FROM quorum.local_prepared_xacts() WHERE database IN (SELECT quorum._further_databases())
		AND prepared < clock_timestamp()
			- current_setting('quorum.prepared_warning_age', true)::interval
	GROUP BY database
	UNION ALL
	SELECT 10, 'prepared', node_name, 'warning', format('its pg_prepared_xacts lacks %s of the cluster''s prepared transactions', failed),
		'Its server log says why. Most likely its max_prepared_transactions is too low: raise that, and restart it.'
	FROM m, quorum._failed_prepares(node_id) failed WHERE reachable AND failed > 0
	UNION ALL
	SELECT 10, 'registers', node_name, 'warning', 'since its start or join, it has not compared its registers with those of all voting members',
		'That takes seconds, if all are running and it can log in to their SQL ports. Otherwise see its server log.'
	FROM m WHERE reachable AND quorum._registers_unchecked(node_id) AND EXISTS (TABLE quorum.register_config)
	UNION ALL
	SELECT 10, * FROM quorum._maintenance_health
	UNION ALL
	SELECT 10, 'workers', node_name, 'warning', format('background jobs%s have lacked a worker slot for %s s',
			(SELECT ' or the apply workers of its databases' FROM quorum._further_databases() LIMIT 1), seconds),
		'Raise max_worker_processes there, and restart it; quorum.check_database() says how many are needed.'
	FROM m, quorum._worker_shortage(node_id) seconds WHERE reachable AND seconds >= 5
	UNION ALL
	SELECT 11, 'archive', node_name, 'warning', 'its WAL is not archived: it began as a copy of a member, and has that one''s archive_command',
		'Give it an archive of its own, by another archive_command or archive_library, and restart it.'
	FROM m WHERE reachable AND quorum._lacks_archive(node_id)
	UNION ALL
	SELECT 11, 'feeds', s.node_name, 'warning', format('slot %s of a feed keeps %s of WAL', slot_name::text COLLATE "default", pg_size_pretty(bytes)),
		'Its consumer does not confirm: see quorum.feeds. Start the consumer, or use quorum.drop_feed().'
	FROM s, quorum._usable_feed_slot, LATERAL (SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() - restart_lsn END) r(bytes)
	WHERE bytes > pg_size_bytes(current_setting('max_wal_size'))
	UNION ALL
	SELECT 11, 'slots', NULL, 'warning', format('members %s each have a replication slot "%s"', string_agg(node_name, ', ' ORDER BY node_name), slot),
		'Their positions are unrelated, so a consumer that moves between them loses changes '
		'without an error. Drop all but one. A slot that is created on the one writer fails over.'
	FROM m, string_to_table(rtrim(quorum._slot_names(node_id)), ' ') slot GROUP BY slot HAVING count(*) > 1
	UNION ALL
	SELECT 11, 'slots', node_name, 'warning',
		format('replication slot "%s" would not fail over', slot),
		'It was not created on the one writer. Pause writes until its consumer has caught up, '
		'then drop it and create it again there.'
	FROM m, string_to_table(rtrim(quorum._slot_names(node_id)), ' ') slot
	WHERE node_name = (SELECT writer FROM s)
	UNION ALL
	SELECT 11, 'slots', s.node_name, 'warning', h.detail, h.hint FROM s, quorum._slot_health h
	UNION ALL
	SELECT 11, * FROM quorum._watermark_health
	UNION ALL
	SELECT 11, 'restore', s.node_name, 'warning', 'the sagas, registers, fences and kinds of tables of a restored dump are not in effect',
		'Call quorum.finish_restore() on that member.'
	FROM s WHERE EXISTS (TABLE quorum._restored)
)
SELECT check_name, node_name, state, detail,
	CASE WHEN state <> 'ok' THEN hint END AS hint
FROM checks ORDER BY rank, node_name;
GRANT SELECT ON quorum.health TO PUBLIC;
COMMENT ON VIEW quorum.health IS 'one row a check: ok, warning or critical, and what to do';
COMMENT ON COLUMN quorum.health.check_name IS 'what was checked';
COMMENT ON COLUMN quorum.health.node_name IS 'the member concerned; NULL for the whole cluster';
COMMENT ON COLUMN quorum.health.state IS 'ok, warning or critical';
COMMENT ON COLUMN quorum.health.detail IS 'what was found';
COMMENT ON COLUMN quorum.health.hint IS 'what to do; NULL if the state is ok';
