-- What PostgreSQL 17 has added. 310_new_features_answer_as_on_one_server.pl describes the format.

-- case: a value that is added to a new enum, in a schema statement
CREATE TYPE e AS ENUM ('a'); ALTER TYPE e ADD VALUE 'b'; CREATE TABLE t (v e DEFAULT 'b'); CREATE VIEW v AS SELECT 'b'::e
ALTER TYPE e ADD VALUE 'c'; INSERT INTO t VALUES ('c') -- 55P04

-- case: a value that is added to a new enum, in rows
CREATE TYPE e AS ENUM ('a'); ALTER TYPE e ADD VALUE 'b' BEFORE 'a'; CREATE TABLE t (v e PRIMARY KEY, vs e[]); INSERT INTO t VALUES ('b', '{a,b}')
CREATE TYPE f AS ENUM (); ALTER TABLE t ADD w f UNIQUE; ALTER TYPE f ADD VALUE 'x'; UPDATE t SET w = 'x'

-- case: MAINTAIN and pg_maintain
CREATE ROLE janitor; CREATE ROLE caretaker IN ROLE pg_maintain
ALTER DEFAULT PRIVILEGES IN SCHEMA :schema GRANT MAINTAIN ON TABLES TO janitor WITH GRANT OPTION
CREATE TABLE t (id int PRIMARY KEY); CREATE MATERIALIZED VIEW m AS TABLE t; CREATE UNIQUE INDEX ON m (id)
INSERT INTO t VALUES (2), (1)
SET ROLE janitor
VACUUM (FULL, ANALYZE) t
REINDEX TABLE t
REINDEX TABLE CONCURRENTLY t
BEGIN; LOCK TABLE t; COMMIT
REFRESH MATERIALIZED VIEW m
REFRESH MATERIALIZED VIEW CONCURRENTLY m
TRUNCATE t -- 42501
other: SET ROLE caretaker; REINDEX INDEX t_pkey; ANALYZE t

-- case: CLUSTER by a role with MAINTAIN
CREATE ROLE sorter; CREATE ROLE absent_owner; REVOKE ALL ON SCHEMA :schema FROM PUBLIC; GRANT USAGE ON SCHEMA :schema TO sorter
CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (2, 1), (1, 2); ALTER TABLE t OWNER TO absent_owner
CREATE MATERIALIZED VIEW m AS SELECT 1 AS id; CREATE INDEX ON m (id)
other: SET SESSION AUTHORIZATION sorter
other: CLUSTER t USING t_pkey -- 42501
GRANT MAINTAIN ON t, m TO sorter
other: CLUSTER t USING t_pkey
other: CLUSTER m USING m_id_idx
other: CLUSTER (VERBOSE false)
other: ALTER TABLE t CLUSTER ON t_v_key -- 42501
SELECT indexrelid::regclass FROM pg_index WHERE indrelid = 't'::regclass AND indisclustered
CREATE INDEX i ON t (v, id); SET LOCAL ROLE sorter; CLUSTER t USING i

-- case: SET EXPRESSION
CREATE FUNCTION rate() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN coalesce(current_setting('app.rate', true), '1'); END$$
CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (id) STORED UNIQUE); INSERT INTO t VALUES (1), (2)
CREATE TABLE heir () INHERITS (t); INSERT INTO heir VALUES (3)
CREATE TABLE p (id int, g int GENERATED ALWAYS AS (id) STORED) PARTITION BY LIST (id)
CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); CREATE TABLE p2 PARTITION OF p DEFAULT; INSERT INTO p VALUES (1), (2)
ALTER TABLE t ALTER g SET EXPRESSION AS (id * 2)
ALTER TABLE t ALTER g SET EXPRESSION AS (0) -- 23505
ALTER TABLE t ALTER absent SET EXPRESSION AS (0) -- 42703
SET app.rate = 7
ALTER TABLE t ALTER g SET EXPRESSION AS (id * rate())
ALTER TABLE p2 ALTER g SET EXPRESSION AS (id * rate())

-- case: SET EXPRESSION validates checks again
CREATE TABLE t (id int, g int GENERATED ALWAYS AS (id) STORED CHECK (g < coalesce(current_setting('app.most', true), '5')::int)); INSERT INTO t VALUES (1)
SET app.most = 100
ALTER TABLE t ALTER g SET EXPRESSION AS (id * 10)

-- case: MERGE by source, into views and with RETURNING
CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT g, g FROM generate_series(1, 5) g; CREATE VIEW v AS SELECT * FROM t WHERE id < 9 WITH CHECK OPTION
WITH m AS (MERGE INTO t USING (VALUES (1), (6)) s(n) ON id = n WHEN MATCHED THEN UPDATE SET v = 0 WHEN NOT MATCHED BY TARGET THEN INSERT VALUES (n)
	WHEN NOT MATCHED BY SOURCE AND id = 2 THEN DELETE RETURNING merge_action(), t.*) TABLE m ORDER BY id
other: SET quorum.row_locks = cluster; SET default_transaction_isolation = serializable
other: MERGE INTO v USING (VALUES (3), (7)) s(n) ON id = n WHEN NOT MATCHED BY SOURCE THEN UPDATE SET v = -1 WHEN NOT MATCHED THEN INSERT VALUES (n)
other: MERGE INTO v USING (VALUES (9)) s(n) ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n) -- 44000
COPY (MERGE INTO t USING (VALUES (4)) s(n) ON id = n WHEN MATCHED THEN DELETE RETURNING t.*) TO STDOUT
CREATE VIEW w AS SELECT DISTINCT * FROM t
CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE t SET v = new.v WHERE id = old.id; RETURN new; END'
CREATE TRIGGER pass INSTEAD OF UPDATE ON w FOR EACH ROW EXECUTE FUNCTION pass()
other: MERGE INTO w USING (VALUES (3)) s(n) ON id = n WHEN MATCHED THEN UPDATE SET v = 33 RETURNING w.*

-- case: COPY with ON_ERROR and FORCE_NULL *
CREATE TABLE t (id serial PRIMARY KEY, n int, v text)
COPY t (n, v) FROM PROGRAM 'printf "1,\nx,b\n3,c\n"' (FORMAT csv, ON_ERROR ignore, LOG_VERBOSITY verbose, FORCE_NOT_NULL *)
other: COPY t FROM PROGRAM 'printf "x,,\n9,9,\"\"\n"' (FORMAT csv, ON_ERROR ignore, FORCE_NULL *)

-- case: identity columns of partitions
CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY, k int) PARTITION BY LIST (k); CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1)
CREATE TABLE t2 (k int, id int NOT NULL); ALTER TABLE t ATTACH PARTITION t2 DEFAULT
INSERT INTO t1 (k) VALUES (1); COPY t2 (k) FROM PROGRAM 'echo 2'
other: BEGIN; INSERT INTO t2 (k) VALUES (3); SELECT count(DISTINCT id) FROM t; ROLLBACK
ALTER TABLE t ALTER id SET GENERATED BY DEFAULT
ALTER TABLE t ADD n int GENERATED ALWAYS AS IDENTITY
ALTER TABLE t DETACH PARTITION t2

-- case: exclusion constraints and access methods of partitioned tables
CREATE ACCESS METHOD pile TYPE TABLE HANDLER heap_tableam_handler
CREATE TABLE t (k int, r int4range, EXCLUDE USING gist (k WITH =, r WITH &&)) PARTITION BY LIST (k) USING pile
CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); INSERT INTO t VALUES (1, '[1,5)')
other: INSERT INTO t VALUES (1, '[4,6)') -- 23P01
ALTER TABLE t SET ACCESS METHOD DEFAULT; CREATE TABLE t2 PARTITION OF t DEFAULT
SET default_table_access_method = pile; ALTER TABLE t2 SET ACCESS METHOD DEFAULT; ALTER TABLE t SET ACCESS METHOD pile

-- case: SET STATISTICS DEFAULT
CREATE TABLE t (a int, b int); CREATE STATISTICS s ON a, b FROM t; ALTER STATISTICS s SET STATISTICS 5; ALTER TABLE t ALTER a SET STATISTICS 5, ALTER b SET STATISTICS 0
ALTER STATISTICS s SET STATISTICS DEFAULT; ALTER TABLE t ALTER a SET STATISTICS DEFAULT

-- case: NOT NULL constraints of domains
CREATE DOMAIN d AS int; CREATE TABLE t (v d); INSERT INTO t VALUES (1), (NULL)
ALTER DOMAIN d ADD CONSTRAINT given NOT NULL -- 23502
DELETE FROM t WHERE v IS NULL; ALTER DOMAIN d ADD CONSTRAINT given NOT NULL; COMMENT ON CONSTRAINT given ON DOMAIN d IS 'named'
other: INSERT INTO t VALUES (NULL) -- 23502

-- case: ALTER OPERATOR
CREATE OPERATOR === (function = int4eq, leftarg = int, rightarg = int); CREATE OPERATOR !== (function = int4ne, leftarg = int, rightarg = int)
ALTER OPERATOR === (int, int) SET (COMMUTATOR = ===, NEGATOR = !==, HASHES, MERGES)

-- case: event triggers on REINDEX, and event_triggers
CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE seen (what text)
CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO :schema.seen VALUES (tg_event); END'
CREATE EVENT TRIGGER reindexing ON ddl_command_start WHEN tag IN ('REINDEX') EXECUTE FUNCTION note()
CREATE EVENT TRIGGER reindexed ON ddl_command_end WHEN tag IN ('REINDEX') EXECUTE FUNCTION note()
REINDEX TABLE t
other: REINDEX INDEX CONCURRENTLY t_pkey
REINDEX SCHEMA :schema
SET event_triggers = off; REINDEX TABLE t

-- case: JSON queries, infinite intervals, AT LOCAL and the builtin collation provider
CREATE COLLATION points (provider = builtin, locale = 'C.UTF-8')
CREATE TABLE t (i interval PRIMARY KEY, j jsonb CHECK (JSON_EXISTS(j, '$.id')), k text COLLATE points UNIQUE, l text COLLATE pg_c_utf8,
	a jsonb GENERATED ALWAYS AS (JSON_QUERY(j, '$.id' WITH WRAPPER)) STORED)
CREATE UNIQUE INDEX ON t (JSON_VALUE(j, '$.id.integer()' RETURNING int)); CREATE UNIQUE INDEX ON t (lower(l))
INSERT INTO t VALUES ('infinity', '{"id": 1}', 'é', 'É'), ('-infinity', '{"id": 2}', 'e', JSON_SERIALIZE(JSON_SCALAR(1)))
other: UPDATE t SET j = '{"id": "1"}' -- 23505
SET timezone = 'Asia/Tokyo'; ALTER TABLE t ADD at timestamp DEFAULT (timestamptz '2020-01-01 00:00+00' AT LOCAL)
SELECT setseed(0.5); ALTER TABLE t ADD r int DEFAULT random(1, 1000000)
CREATE VIEW v AS SELECT n FROM t, JSON_TABLE(j, '$' COLUMNS (n int PATH '$.id')) x
other: BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET k = (SELECT max(n) FROM v) WHERE JSON_VALUE(j, '$.id') = '1'; COMMIT

-- case: EXPLAIN (SERIALIZE, MEMORY)
DO $$BEGIN EXECUTE 'EXPLAIN (ANALYZE, SERIALIZE, MEMORY) CREATE TABLE t AS SELECT 1 AS id'; END$$
DO $$BEGIN EXECUTE 'EXPLAIN (ANALYZE, SERIALIZE BINARY) INSERT INTO t VALUES (2) RETURNING id'; END$$

-- case: the search path of maintenance
CREATE FUNCTION one() RETURNS int IMMUTABLE RETURN 1; CREATE FUNCTION plus(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 + one(); END'
CREATE TABLE t AS SELECT 1 AS id
CREATE INDEX ON t (plus(id)) -- 42883
ALTER FUNCTION plus SET search_path FROM CURRENT; CREATE INDEX ON t (plus(id))

-- case: failover of subscriptions
CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false, slot_name = NONE, failover)
DROP SUBSCRIPTION s

-- case: the search path of materialized views
CREATE FUNCTION one() RETURNS int RETURN 1; CREATE FUNCTION loose() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN one(); END'
CREATE MATERIALIZED VIEW m AS SELECT loose() -- 42883
ALTER FUNCTION loose SET search_path FROM CURRENT; CREATE MATERIALIZED VIEW m AS SELECT loose(), current_setting('search_path')
other: TABLE m

-- case: SET EXPRESSION beside other subcommands
CREATE FUNCTION rate() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN coalesce(nullif(current_setting('app.rate', true), ''), '1'); END$$
CREATE TABLE t (id int, g int GENERATED ALWAYS AS (id) STORED); INSERT INTO t VALUES (1)
SET app.rate = 7
ALTER TABLE t ALTER g TYPE bigint, ALTER g SET EXPRESSION AS (id * rate()), ADD h int GENERATED ALWAYS AS (0) STORED

-- case: transaction_timeout and SET SESSION AUTHORIZATION
CREATE ROLE hurried; ALTER ROLE hurried SET transaction_timeout = '1ms'; CREATE ROLE demoted SUPERUSER
SET transaction_timeout = '1h'; SET SESSION AUTHORIZATION hurried; CREATE TABLE t AS SELECT 1 AS id
SET SESSION AUTHORIZATION demoted; ALTER ROLE demoted NOSUPERUSER
CREATE ROLE denied -- 42501
other: SET ROLE pg_monitor; SELECT pg_current_logfile()

-- case: privileges on settings that are not defined
CREATE ROLE tuner; GRANT SET, ALTER SYSTEM ON PARAMETER app.unknown TO tuner
other: SELECT has_parameter_privilege('tuner', 'app.unknown', 'ALTER SYSTEM')
ALTER SYSTEM SET app.unknown = 1
ALTER SYSTEM RESET app.unknown

-- case: messages that are flushed
CREATE TABLE t (id int); INSERT INTO t VALUES (1); SELECT pg_logical_emit_message(true, 'p', 'a', flush => true) IS NULL
SELECT pg_logical_emit_message(false, 'p', 'b'::bytea, true) IS NULL

-- case: functions that describe this server, in defaults
CREATE DOMAIN d AS int; CREATE TABLE t (id int); INSERT INTO t VALUES (1)
ALTER TABLE t ADD a regtype DEFAULT pg_basetype('d'), ADD b int DEFAULT to_regtypemod('varchar(5)'), ADD c text DEFAULT unicode_version()
SET timezone = 'Asia/Tokyo'
ALTER TABLE t ADD e timestamptz DEFAULT to_timestamp('2020-01-01 EST', 'YYYY-MM-DD TZ'), ADD f text DEFAULT to_bin(5),
	ADD g timestamptz DEFAULT JSON_VALUE('"2020-01-01"', '$' RETURNING timestamptz)
RESET timezone
