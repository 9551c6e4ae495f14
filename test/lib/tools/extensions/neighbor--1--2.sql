-- A script that writes from C.
CREATE FUNCTION add_job(regclass, int, text) RETURNS void AS 'neighbor', 'neighbor_insert' LANGUAGE c;
CREATE FUNCTION remove_job(regclass, int, int) RETURNS void AS 'neighbor', 'neighbor_change' LANGUAGE c;
SELECT remove_job('job', 1, NULL), add_job('job', 100, 'of version 2');
