-- What PostgreSQL 18 has added. 310_new_features_answer_as_on_one_server.pl describes the format.

-- case: NOT NULL NOT VALID on a unique column
CREATE TABLE t (email text UNIQUE, n int); INSERT INTO t VALUES (NULL, 1), (NULL, 2), (NULL, 3), (NULL, 4), ('a', 5)
ALTER TABLE t ADD NOT NULL email NOT VALID
UPDATE t SET email = 'b' WHERE n = 3
other: DELETE FROM t WHERE n = 2
UPDATE t SET n = 0 WHERE n = 1 -- 23502
ALTER TABLE t VALIDATE CONSTRAINT t_email_not_null -- 23502

-- case: NOT NULL NOT VALID on a replica identity
CREATE TABLE t (id int UNIQUE, n int); INSERT INTO t VALUES (NULL, 1), (NULL, 2), (NULL, 3)
ALTER TABLE t ADD NOT NULL id NOT VALID
DO $$BEGIN ALTER TABLE t REPLICA IDENTITY USING INDEX t_id_key; EXCEPTION WHEN wrong_object_type OR object_not_in_prerequisite_state THEN END$$
UPDATE t SET id = 3 WHERE n = 3

-- case: NOT NULL NOT VALID on rows that are copied
CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, NULL); ALTER TABLE t ADD CONSTRAINT given NOT NULL v NOT VALID
ALTER TABLE t ADD n serial

-- case: NOT NULL NOT VALID on partitions, and its validation
CREATE TABLE t (k int NOT NULL, v int, n int, UNIQUE (k, v)) PARTITION BY LIST (k)
CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); CREATE TABLE t2 PARTITION OF t DEFAULT; INSERT INTO t VALUES (1, NULL, 1), (2, NULL, 2), (2, NULL, 3)
ALTER TABLE t ADD CONSTRAINT given NOT NULL v NOT VALID
UPDATE t SET v = 1 WHERE k = 1; ALTER TABLE t1 VALIDATE CONSTRAINT given; UPDATE t SET n = 9 WHERE k = 1
other: UPDATE t SET k = 1, v = 3 WHERE n = 3
CREATE TABLE u (v int UNIQUE, w int); INSERT INTO u VALUES (NULL, NULL)
ALTER TABLE u ADD NOT NULL v NOT VALID, ADD NOT NULL w NOT VALID
UPDATE u SET v = 1, w = 1; ALTER TABLE u VALIDATE CONSTRAINT u_v_not_null; ALTER TABLE u ALTER w SET NOT NULL

-- case: names and inheritance of NOT NULL
CREATE TABLE t (a int CONSTRAINT has_a NOT NULL NO INHERIT, b int, CONSTRAINT has_b NOT NULL b); CREATE TABLE heir () INHERITS (t); INSERT INTO heir VALUES (NULL, 1)
ALTER TABLE t ALTER CONSTRAINT has_a INHERIT -- 23502
UPDATE heir SET a = 1; ALTER TABLE t ALTER CONSTRAINT has_a INHERIT
ALTER TABLE t ALTER CONSTRAINT has_b NO INHERIT; ALTER TABLE heir DROP CONSTRAINT has_b; UPDATE heir SET b = NULL
other: ALTER TABLE t RENAME CONSTRAINT has_b TO needs_b; COMMENT ON CONSTRAINT needs_b ON t IS 'named'

-- case: NOT NULL constraints that share a name
CREATE TABLE t (id int NOT NULL); CREATE TABLE a_copy (LIKE t); CREATE TABLE heir () INHERITS (t)

-- case: new kinds of columns and constraints, copied from a temporary table
CREATE TEMP TABLE pattern (a int NOT NULL NO INHERIT, b int CHECK (b > 0) NOT ENFORCED, g int GENERATED ALWAYS AS (a + 1), r int4range, UNIQUE (a, r WITHOUT OVERLAPS))
ALTER TABLE pattern ADD NOT NULL b NOT VALID
CREATE TABLE t (LIKE pattern INCLUDING ALL)
other: SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 't'::regclass ORDER BY 1

-- case: WITHOUT OVERLAPS
CREATE TABLE t (id int, d int4range, v int, PRIMARY KEY (id, d WITHOUT OVERLAPS))
INSERT INTO t SELECT g / 4, int4range(g % 4 * 10, g % 4 * 10 + 10), g FROM generate_series(0, 1999) g
other: INSERT INTO t VALUES (1, '[5,15)') -- 23P01
other: UPDATE t SET d = '[0,5)' WHERE id = 1 AND d @> 1; INSERT INTO t VALUES (1, '[5,10)'); DELETE FROM t WHERE id = 2
SET quorum.row_locks = cluster
BEGIN; INSERT INTO t VALUES (1, '[5,15)') ON CONFLICT DO NOTHING; INSERT INTO t VALUES (2, '[5,15)'); UPDATE t SET v = 0 WHERE id = 3; COMMIT
CREATE TABLE u (id text NOT NULL, d datemultirange NOT NULL, v int, CONSTRAINT timed UNIQUE (id, d WITHOUT OVERLAPS)) PARTITION BY LIST (id); CREATE TABLE u1 PARTITION OF u DEFAULT
INSERT INTO u VALUES ('a', '{[2020-01-01,2021-01-01), [2022-01-01,)}', 1), ('a', '{[2021-01-01,2022-01-01)}', 2)
ALTER TABLE u REPLICA IDENTITY USING INDEX timed
other: UPDATE u SET v = 3 WHERE v = 2

-- case: WITHOUT OVERLAPS and a read by ctid under SERIALIZABLE
CREATE TABLE t (id int, d int4range, v int, PRIMARY KEY (id, d WITHOUT OVERLAPS)); INSERT INTO t VALUES (1, '[1,5)', 1)
BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL enable_seqscan = off; UPDATE t SET v = 2 WHERE ctid = '(0,1)'; COMMIT

-- case: WITHOUT OVERLAPS and a trigger that makes room
CREATE TABLE t (id int, d int4range, v int, PRIMARY KEY (id, d WITHOUT OVERLAPS)); INSERT INTO t VALUES (1, '[1,5)', 1), (2, '[1,5)', 2), (3, '[1,9)', 3)
CREATE FUNCTION make_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN DELETE FROM t WHERE id = new.id AND d && new.d; RETURN new; END'
CREATE TRIGGER make_room BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION make_room()
INSERT INTO t VALUES (3, '[1,5)', 30), (2, '[1,5)', 20), (1, '[1,5)', 10)

-- case: foreign keys with PERIOD
CREATE TABLE t (id int, d int4range, PRIMARY KEY (id, d WITHOUT OVERLAPS)); INSERT INTO t VALUES (1, '[1,5)'), (1, '[5,9)')
CREATE TABLE child (id int, d int4range, FOREIGN KEY (id, PERIOD d) REFERENCES t (id, PERIOD d)); INSERT INTO child VALUES (1, '[3,7)')
other: INSERT INTO child VALUES (1, '[3,10)') -- 23503
other: DELETE FROM t WHERE d @> 6 -- 23503
CREATE TABLE late AS TABLE child
ALTER TABLE late ADD FOREIGN KEY (id, PERIOD d) REFERENCES t NOT VALID
ALTER TABLE late VALIDATE CONSTRAINT late_id_d_fkey

-- case: validating a foreign key with PERIOD before the rows that it refers to are sent
CREATE TABLE child (id int, d int4range); INSERT INTO child VALUES (1, '[3,7)')
CREATE TABLE t (id int, d int4range, PRIMARY KEY (id, d WITHOUT OVERLAPS)); INSERT INTO t VALUES (1, '[1,9)');
	ALTER TABLE child ADD CONSTRAINT fk FOREIGN KEY (id, PERIOD d) REFERENCES t NOT VALID; ALTER TABLE child VALIDATE CONSTRAINT fk
ALTER TABLE t ALTER id TYPE int USING id + 0 * random()

-- case: NOT ENFORCED
CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE child (id int CONSTRAINT fk REFERENCES t NOT ENFORCED, v int CHECK (v > 0) NOT ENFORCED)
INSERT INTO child VALUES (1, -1)
ALTER TABLE child ADD CHECK (v > 5) NOT ENFORCED, ADD FOREIGN KEY (v) REFERENCES t NOT ENFORCED
ALTER TABLE child ADD w int DEFAULT 0 CHECK (w > 0) NOT ENFORCED REFERENCES t NOT ENFORCED
ALTER TABLE child ALTER CONSTRAINT fk ENFORCED -- 23503
INSERT INTO t VALUES (1); ALTER TABLE child ALTER CONSTRAINT fk ENFORCED
other: DELETE FROM t -- 23503
other: ALTER TABLE child ALTER CONSTRAINT fk NOT ENFORCED; DELETE FROM t

-- case: NOT VALID foreign keys and ONLY on partitioned tables
CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE p (id int CONSTRAINT positive CHECK (id > 0)) PARTITION BY LIST (id)
CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); CREATE TABLE p2 PARTITION OF p DEFAULT; INSERT INTO p VALUES (1), (2)
ALTER TABLE p ADD CONSTRAINT fk FOREIGN KEY (id) REFERENCES t NOT VALID, ADD CONSTRAINT never FOREIGN KEY (id) REFERENCES t NOT VALID
ALTER TABLE p VALIDATE CONSTRAINT fk -- 23503
INSERT INTO t VALUES (1), (2); ALTER TABLE p VALIDATE CONSTRAINT fk
ALTER TABLE ONLY p DROP CONSTRAINT positive
VACUUM (ANALYZE) ONLY p, ONLY t
ANALYZE ONLY p
ALTER TABLE p SET UNLOGGED -- 42809
CREATE UNLOGGED TABLE u (id int) PARTITION BY LIST (id) -- 0A000

-- case: virtual generated columns
CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (v * 2), v int); CREATE TABLE keyless (LIKE t INCLUDING GENERATED)
INSERT INTO t (id, v) VALUES (1, 1), (2, 2); COPY keyless FROM PROGRAM 'printf "1,1\n2,2\n"' (FORMAT csv)
other: SET quorum.row_locks = cluster; SET default_transaction_isolation = serializable
other: UPDATE t SET v = 5 WHERE g = 4 RETURNING t; UPDATE keyless SET v = 5 WHERE g = 4 RETURNING g
ALTER TABLE t ALTER g SET EXPRESSION AS (v * 3), ADD h text GENERATED ALWAYS AS (v::text) VIRTUAL, ADD n serial
ALTER TABLE keyless ALTER g TYPE bigint
ALTER TABLE keyless ADD h text GENERATED ALWAYS AS (v::text), ADD n serial

-- case: constraints on virtual generated columns
CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (nullif(id, 0)) NOT NULL, h int GENERATED ALWAYS AS (id) CHECK (coalesce(h, 9) < 9))
INSERT INTO t VALUES (1), (2)
other: INSERT INTO t VALUES (0) -- 23502
other: UPDATE t SET id = 9 WHERE id = 1 -- 23514

-- case: OLD and NEW in RETURNING
CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3) RETURNING old.v, new.v
SET quorum.row_locks = cluster; SET default_transaction_isolation = serializable
UPDATE t SET v = v + 1 WHERE id = 1 RETURNING WITH (OLD AS o, NEW AS n) o, n.*
INSERT INTO t VALUES (2, 9) ON CONFLICT (id) DO UPDATE SET v = excluded.v RETURNING old.v, new.v
MERGE INTO t USING (VALUES (3)) s(n) ON id = n WHEN MATCHED THEN DELETE RETURNING old.*, new.*

-- case: COPY with REJECT_LIMIT, and of a materialized view
CREATE TABLE t (id serial, n int)
COPY t (n) FROM PROGRAM 'printf "1\nx\n"' (ON_ERROR ignore, REJECT_LIMIT 1, LOG_VERBOSITY silent)
COPY t (n) FROM PROGRAM 'printf "1\nx\ny\n"' (ON_ERROR ignore, REJECT_LIMIT 1) -- 22P02
CREATE MATERIALIZED VIEW m AS TABLE t
COPY m TO STDOUT

-- case: foreign tables with LIKE
CREATE FOREIGN DATA WRAPPER alike; CREATE SERVER alike FOREIGN DATA WRAPPER alike; CREATE TABLE t (id int PRIMARY KEY, v int DEFAULT 1 CHECK (v > 0))
CREATE FOREIGN TABLE f (LIKE t INCLUDING ALL, CONSTRAINT given NOT NULL v) SERVER alike

-- case: default privileges on large objects
CREATE ROLE viewer; SELECT lo_from_bytea(7001, 'before')
ALTER DEFAULT PRIVILEGES GRANT SELECT ON LARGE OBJECTS TO viewer; GRANT pg_signal_autovacuum_worker TO viewer
SELECT lo_from_bytea(7002, 'after'), lo_create(7003); REVOKE ALL ON LARGE OBJECT 7003 FROM viewer
other: SELECT has_largeobject_privilege('viewer', o, 'SELECT'), pg_get_acl('pg_largeobject'::regclass, o, 0) FROM generate_series(7001, 7003) o
other: SELECT objid FROM pg_shdepend WHERE classid = 'pg_largeobject'::regclass ORDER BY 1

-- case: publications of generated columns
CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (id) STORED); INSERT INTO t VALUES (1)
CREATE PUBLICATION generated FOR TABLE t WITH (publish_generated_columns = stored); CREATE PUBLICATION listed FOR TABLE t (id, g)

-- case: restored statistics, storage parameters and skip scans
CREATE TABLE t (a int, b int, v int, PRIMARY KEY (a, b)) WITH (autovacuum_vacuum_max_threshold = 5, vacuum_max_eager_freeze_failure_rate = 0.5)
INSERT INTO t SELECT g % 3, g / 3 FROM generate_series(0, 29) g;
	SELECT pg_restore_relation_stats('schemaname', ':schema', 'relname', 't', 'reltuples', 30::real, 'relallfrozen', 0),
	pg_restore_attribute_stats('schemaname', ':schema', 'relname', 't', 'attname', 'a', 'inherited', false, 'n_distinct', 3::real)
BEGIN ISOLATION LEVEL SERIALIZABLE; SET LOCAL enable_seqscan = off; UPDATE t SET v = 1 WHERE b = 4 OR b = 5; COMMIT
SELECT pg_clear_relation_stats(':schema', 't'), pg_clear_attribute_stats(':schema', 't', 'a', false)

-- case: uuidv7(), casefold() and pg_unicode_fast
CREATE TABLE t (k text COLLATE pg_unicode_fast); CREATE UNIQUE INDEX ON t (casefold(k)); INSERT INTO t VALUES ('Maß'), ('b')
other: INSERT INTO t VALUES ('MASS') -- 23505
ALTER TABLE t ADD id uuid PRIMARY KEY DEFAULT uuidv7()
other: UPDATE t SET id = md5(k)::uuid

-- case: LIKE under a nondeterministic ICU collation
CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)
CREATE TABLE t (k text COLLATE nocase, v int); CREATE UNIQUE INDEX ON t (v) WHERE k LIKE 'a%'; INSERT INTO t VALUES ('Ab', 1)
other: INSERT INTO t VALUES ('aC', 1) -- 23505

-- case: deferred triggers run as the role that has queued them
CREATE ROLE queuer; CREATE TABLE t (id int); CREATE TABLE seen (who name); GRANT ALL ON t, seen TO queuer
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen VALUES (current_user); RETURN NULL; END'
CREATE CONSTRAINT TRIGGER note AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()
SET ROLE queuer; INSERT INTO t VALUES (1); RESET ROLE

-- case: abbreviations of the session's time zone
CREATE TABLE t (at timestamptz) PARTITION BY RANGE (at); CREATE TABLE u (id int); INSERT INTO u VALUES (1)
SET timezone = 'Asia/Shanghai'; SET datestyle = 'SQL, DMY'
CREATE TABLE t1 PARTITION OF t FOR VALUES FROM ('2020-01-01 00:00 CST') TO (MAXVALUE); ALTER TABLE u ADD at timestamptz DEFAULT '2020-01-01 00:00 CST'
other: INSERT INTO t VALUES ('2019-12-31 16:00+00')

-- case: MD5 passwords, and the privilege RULE
SET password_encryption = md5; CREATE ROLE dated PASSWORD 'x'
SET md5_password_warnings = off; ALTER ROLE dated PASSWORD 'y'
other: SELECT rolpassword FROM pg_authid WHERE rolname = 'dated'
CREATE TABLE t (id int)
GRANT RULE ON t TO dated -- 42601

-- case: VACUUM and ANALYZE of children
CREATE TABLE t (id int); CREATE TABLE heir () INHERITS (t); INSERT INTO heir VALUES (1)
VACUUM (FULL, ANALYZE) t
SELECT reltuples FROM pg_class WHERE oid = 'heir'::regclass
SET vacuum_truncate = off; ALTER TABLE heir SET (vacuum_truncate = on)

-- case: ICU collations of foreign keys, and searching under them
CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)
CREATE TABLE t (k text COLLATE nocase PRIMARY KEY); CREATE TABLE child (k text); INSERT INTO t VALUES ('Ab'); INSERT INTO child VALUES ('aB')
ALTER TABLE child ADD FOREIGN KEY (k) REFERENCES t -- 42P21
ALTER TABLE child ALTER k TYPE text COLLATE nocase, ADD FOREIGN KEY (k) REFERENCES t
CREATE UNIQUE INDEX ON child (strpos(k, 'b'))
other: INSERT INTO child VALUES ('AB') -- 23505

-- case: COPY of an end marker, and COPY FREEZE
CREATE TABLE t (v text); COPY t FROM PROGRAM 'printf "a\n\134.\nb\n"' (FORMAT csv, FREEZE)
other: TRUNCATE t; COPY t FROM PROGRAM 'printf "\134.\nc\n"' (FORMAT csv, FREEZE)

-- case: two_phase of subscriptions
CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false, slot_name = NONE)
SELECT substream FROM pg_subscription
ALTER SUBSCRIPTION s SET (two_phase = false) -- 55000
DROP SUBSCRIPTION s

-- case: generated columns in the replica identity of a published table
CREATE TABLE t (id int, g int GENERATED ALWAYS AS (id) STORED); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1)
CREATE PUBLICATION unlisted FOR TABLE t
other: UPDATE t SET id = 2 -- 42P10
ALTER PUBLICATION unlisted SET (publish_generated_columns = stored)
other: UPDATE t SET id = 2

-- case: new casts and functions in a schema
CREATE TABLE t (id int PRIMARY KEY, j jsonb, a int[]); INSERT INTO t VALUES (1, 'null', '{2,1}')
ALTER TABLE t ALTER id TYPE bytea USING id::bytea, ALTER j TYPE int USING j::int, ALTER a TYPE int[] USING array_reverse(array_sort(a))
CREATE UNIQUE INDEX ON t (crc32c(reverse(id))); CREATE INDEX ON t USING gin (to_tsvector('estonian', j::text))
other: INSERT INTO t VALUES (2::bytea)

-- case: joins of a table with itself that the planner removes
CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 2)
SET quorum.row_locks = cluster; SET default_transaction_isolation = serializable
SELECT a.v FROM t a JOIN t b USING (id) WHERE b.id IN (VALUES (1), (3)) FOR UPDATE OF b
UPDATE t SET v = o.v + 1 FROM t o WHERE t.id = o.id AND (o.id = 1 OR o.id = 2)
DELETE FROM t USING t o WHERE t.id = o.id AND o.v = 3

-- case: schema statements in SQL functions, whose plans are cached
CREATE FUNCTION make() RETURNS void LANGUAGE sql AS 'DROP TABLE IF EXISTS t; CREATE TABLE t AS SELECT 1 AS id; ALTER TABLE t ADD v int DEFAULT 2; CREATE INDEX ON t (v)'
SELECT make() FROM generate_series(1, 7)
other: SELECT make()

-- case: extension_control_path
SET extension_control_path = '/nonexistent'
CREATE EXTENSION tsm_system_rows -- 0A000
SET extension_control_path = '/nonexistent:$system'; CREATE EXTENSION tsm_system_rows
