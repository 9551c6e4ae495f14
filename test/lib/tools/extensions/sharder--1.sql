CREATE SCHEMA sharder;
CREATE FUNCTION sharder.run(tree text, query text) RETURNS void AS 'sharder', 'sharder_run' LANGUAGE c STRICT;
GRANT USAGE ON SCHEMA sharder TO PUBLIC;

-- Catalogs with the names of those of Citus. The script fills some.
CREATE TABLE sharder.pg_dist_local_group (groupid int);
CREATE TABLE sharder.pg_dist_node (nodeid int PRIMARY KEY, nodename text);
CREATE TABLE sharder.pg_dist_object (objid oid);
CREATE TABLE sharder.pg_dist_partition (logicalrelid regclass);
CREATE TABLE sharder.sharder_version (version int);
ALTER TABLE sharder.pg_dist_local_group SET SCHEMA pg_catalog;
ALTER TABLE sharder.pg_dist_node SET SCHEMA pg_catalog;
ALTER TABLE sharder.pg_dist_object SET SCHEMA pg_catalog;
ALTER TABLE sharder.pg_dist_partition SET SCHEMA pg_catalog;
ALTER TABLE sharder.sharder_version SET SCHEMA pg_catalog;
INSERT INTO pg_dist_local_group VALUES (0);
INSERT INTO sharder_version VALUES (1);
