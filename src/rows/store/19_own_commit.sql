-- In version 1.3, the commit record of an entry could lack its index, and a row here had it. The
-- highest row counts at a start, and feeds find such rows in old WAL. Nothing adds rows any more.
CREATE TABLE quorum._own_commit (entry bigint NOT NULL, committed timestamptz NOT NULL);
REVOKE ALL ON quorum._own_commit FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._own_commit', '1.1');
