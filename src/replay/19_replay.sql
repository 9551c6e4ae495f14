-- Replay of refused transactions (src/replay).

CREATE FUNCTION quorum._stat_replay(
	OUT attempts bigint, OUT succeeded bigint, OUT differed bigint, OUT given_up bigint, OUT not_possible bigint)
AS 'MODULE_PATHNAME', 'quorum_stat_replay' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.stat_replay AS
SELECT attempts, succeeded, differed, given_up, not_possible FROM quorum._stat_replay();

GRANT SELECT ON quorum.stat_replay TO PUBLIC;

COMMENT ON VIEW quorum.stat_replay IS 'one row: what became of this server''s transactions that lost a conflict, since its start';
COMMENT ON COLUMN quorum.stat_replay.attempts IS 'times that a transaction was run again';
COMMENT ON COLUMN quorum.stat_replay.succeeded IS 'conflicts that the client did not notice';
COMMENT ON COLUMN quorum.stat_replay.differed IS 'conflicts reported because the replay did not give the results that the client had seen';
COMMENT ON COLUMN quorum.stat_replay.given_up IS 'conflicts reported after quorum.max_replays attempts, or whose replay was canceled';
COMMENT ON COLUMN quorum.stat_replay.not_possible IS 'conflicts reported at once, because of quorum.replay or of what the transaction had done';
