-- Entries whose commit record has no replication origin (src/rows/store/own_commit.c, which knows the
-- columns). A table sync replaces the rows, since they may be of another log.
CREATE TABLE quorum._own_commit (entry bigint NOT NULL, committed timestamptz NOT NULL);
REVOKE ALL ON quorum._own_commit FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._own_commit', '1.1');
