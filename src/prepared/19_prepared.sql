-- The cluster's undecided prepared transactions (src/rows/prepared_table.c, which knows the columns).
CREATE TABLE quorum._prepared (
	gid text COLLATE "C" PRIMARY KEY,
	entry bigint NOT NULL,
	owner text NOT NULL,
	prepared timestamptz NOT NULL,
	preparer bigint NOT NULL,
	local_node bigint NOT NULL,
	payload bytea NOT NULL
);
ALTER TABLE quorum._prepared ALTER payload SET STORAGE EXTERNAL;
REVOKE ALL ON quorum._prepared FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._prepared', '1.1');
