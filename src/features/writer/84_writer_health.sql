-- Who would take over from the one writer, for quorum.health (src/node/writer/writer_fitness.h)

-- The judgment of each member. A member "serves" if it is a worthy successor.
CREATE FUNCTION quorum._writer_candidates(
	OUT node_id bigint, OUT fitness text, OUT serves boolean,
	OUT is_copying boolean, OUT obstacle text, OUT advice text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_writer_candidates' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- How well that member could take over as the one writer: the higher the better, and 0 if it cannot.
CREATE FUNCTION quorum._writer_fitness(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_writer_fitness' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The check of quorum.health that also shows that member's obstacle, or NULL.
CREATE FUNCTION quorum._obstacle_check(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_obstacle_check' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member's volume too full for its log to grow? Its acknowledgements then count for no ordinary commit (src/node/log_room.h).
CREATE FUNCTION quorum._lacks_log_space(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lacks_log_space' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Rows of quorum.health. If all of them are ok, the loss of any one member costs no more than a change of writer.
CREATE VIEW quorum._writer_health AS
WITH member AS MATERIALIZED (
	SELECT c.*, node_name, is_voter, reachable, lag_seconds, kind, node_name IS NOT DISTINCT FROM quorum._writer_name() AS writes,
		quorum._writer_fitness(node_id) AS standing, quorum._lacks_log_space(node_id) AS is_full
	FROM quorum._writer_candidates() c JOIN quorum._members() USING (node_id) JOIN quorum._member_traits() USING (node_id)
	WHERE quorum._writers() = 'one' AND (SELECT has_quorum FROM quorum._status())
), other AS (
	SELECT * FROM member WHERE kind = 'data' AND NOT writes
), outlook AS (
	SELECT best.*, voters, working,
		-- A member that is copying tables acknowledges no entries, and one whose log is full soon ceases to.
		working - 1 > voters / 2 AS keeps_majority,
		(SELECT string_agg(node_name || ': ' || obstacle, '; ' ORDER BY standing DESC, node_id) FROM other) AS obstacles
	FROM (SELECT count(*) AS voters, count(*) FILTER (WHERE reachable AND NOT is_copying AND (writes OR NOT is_full)) AS working
		FROM member WHERE is_voter) v
	LEFT JOIN (SELECT * FROM other ORDER BY standing DESC, node_id LIMIT 1) best ON true
	WHERE voters > 0
)
SELECT 'writer' AS check_name, node_name, CASE fitness WHEN 'failing' THEN 'critical' ELSE 'warning' END AS state,
	'it is the writer, but ' || obstacle AS detail,
	advice || ' It is replaced as soon as another member is better.' AS hint
FROM member WHERE writes AND fitness IN ('failing', 'damaged')
UNION ALL
SELECT 'writer', node_name, 'warning',
	CASE fitness WHEN 'unfit' THEN 'it cannot become the writer' ELSE 'it is a last choice as writer, since ' || obstacle END,
	CASE fitness WHEN 'unfit' THEN 'The reason is that ' || obstacle || '. ' ELSE '' END || advice
FROM other WHERE reachable AND is_voter AND NOT serves AND fitness <> 'drained'
UNION ALL
SELECT name, node_name, 'warning', obstacle, advice
FROM member, quorum._obstacle_check(node_id) name WHERE name IS NOT NULL
UNION ALL
SELECT 'successor', NULL, state, detail, hint
FROM outlook, LATERAL (
	-- A single server promises no failover, and its monitoring must not be in a lasting alarm.
	SELECT 0, 'ok', 'no member could take over: the cluster has only one', NULL
	WHERE (SELECT count(*) FROM member) = 1 AND 'founding' <> ALL (quorum._states())
	UNION ALL
	SELECT 1, 'warning', 'no member could take over: ' || coalesce(obstacles, 'there is no other data member'),
		coalesce(advice, 'Let another data member join.')
	WHERE (serves OR fitness = 'drained') IS NOT TRUE
	UNION ALL
	SELECT 2, 'warning', format('no member could take over: without the writer, %s of %s voting members are no majority', working - 1, voters),
		'A failover needs three voting members that are running, have their tables, and have room on their volumes. One of them may be a witness.'
	WHERE NOT keeps_majority
	UNION ALL
	-- Flow control lets a backlog of a second stand, so only a larger one is news.
	SELECT 3, 'warning', format('%s would take over, but %s', node_name, obstacle), advice
	WHERE fitness IN ('drained', 'stalled', 'flawed') OR lag_seconds > 2
	UNION ALL
	SELECT 4, 'ok', node_name || ' would take over', NULL
	ORDER BY 1 LIMIT 1) verdict(precedence, state, detail, hint);
GRANT SELECT ON quorum._writer_health TO PUBLIC;
