-- quorum.row_locks = adaptive (hot_rows.h).

CREATE FUNCTION quorum._stat_hot_rows(OUT hot bigint, OUT requests bigint, OUT wait_us bigint, OUT given_up bigint)
AS 'MODULE_PATHNAME', 'quorum_stat_hot_rows' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.stat_hot_rows AS
SELECT hot, requests, wait_us::float8 / 1000 AS wait_ms, given_up FROM quorum._stat_hot_rows();

GRANT SELECT ON quorum.stat_hot_rows TO PUBLIC;

COMMENT ON VIEW quorum.stat_hot_rows IS 'one row: the adaptive row locks of this server''s sessions, since its start';
COMMENT ON COLUMN quorum.stat_hot_rows.hot IS 'rows and tables that have had a conflict within quorum.hot_row_time';
COMMENT ON COLUMN quorum.stat_hot_rows.requests IS 'times that a session asked the leader for hot rows';
COMMENT ON COLUMN quorum.stat_hot_rows.wait_ms IS 'time until it had them, and the changes of their previous holders';
COMMENT ON COLUMN quorum.stat_hot_rows.given_up IS 'times that it went on without an answer: no majority, a possible deadlock, or a minute gone';
