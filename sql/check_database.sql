-- One result with all that stands in the way of replicating a database
CREATE SCHEMA checked;
SET search_path = checked;
CREATE TABLE good (id int PRIMARY KEY);
CREATE TABLE keyless (id int);
CREATE UNLOGGED TABLE fleeting (id int PRIMARY KEY);
CREATE TABLE excluding (id int PRIMARY KEY, r int4range, EXCLUDE USING gist (r WITH &&));
CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM dblink_exec('a', 'b'); RETURN NEW; END $$;
CREATE TRIGGER tell AFTER INSERT ON good FOR EACH ROW EXECUTE FUNCTION tell();
CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM good;
CREATE FUNCTION export() RETURNS void LANGUAGE plpgsql AS $$ BEGIN COPY good TO '/tmp/good'; END $$;
CREATE TYPE color AS ENUM ('red');
CREATE TABLE hashed (c color PRIMARY KEY) PARTITION BY HASH (c);
CREATE SEQUENCE small AS smallint;
SELECT setval('small', 30000);
CREATE TABLE history (id int PRIMARY KEY);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO history VALUES (NEW.id); RETURN NEW; END $$;
CREATE TRIGGER audit AFTER INSERT ON good FOR EACH ROW EXECUTE FUNCTION audit();
ALTER TABLE good ENABLE ALWAYS TRIGGER audit;
CREATE TRIGGER copies BEFORE UPDATE ON good
	FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
ALTER TABLE good ENABLE REPLICA TRIGGER copies;
SELECT quorum.add_table('good');
CREATE ROLE checked_admin LOGIN IN ROLE quorum_admin;
ALTER ROLE checked_admin SET default_transaction_isolation = serializable;
RESET search_path;
\pset format unaligned

SELECT severity, object, problem, fix FROM quorum.check_database()
WHERE object ~ 'checked|large|quorum.address|^roles|^sequences|isolation' ORDER BY severity, object, problem;

-- SERIALIZABLE deserves a warning only where it does not hold across the members
SET quorum.serializable = local;
SELECT severity, object, problem, fix FROM quorum.check_database() WHERE object ~ 'isolation';
RESET quorum.serializable;

-- The fixes can be executed, and work
SELECT fix FROM quorum.check_database() WHERE object ~ 'checked' ORDER BY fix \gexec
SELECT severity, object FROM quorum.check_database() WHERE object ~ 'checked' AND severity <> 'info';
DROP ROLE checked_admin;

CREATE ROLE check_nobody;
SET ROLE check_nobody;
SELECT * FROM quorum.check_database();
RESET ROLE;
DROP ROLE check_nobody;
SET client_min_messages = warning;
DROP SCHEMA checked CASCADE;

-- Stored transaction ids, and login triggers that write. The catalog is edited since PostgreSQL 15 has no such event.
BEGIN;
SET LOCAL quorum.replicate_ddl = off;
CREATE DOMAIN ids AS xid8[];
CREATE TYPE wrapped AS (ids ids);
CREATE TABLE outbox (id int PRIMARY KEY, a xid, b wrapped, c bigint DEFAULT txid_current(), d text DEFAULT pg_current_xact_id(), e pg_snapshot);
CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.c := txid_current(); RETURN NEW; END $$;
CREATE FUNCTION note() RETURNS void LANGUAGE sql AS $$ UPDATE outbox SET c = 0 $$;
CREATE FUNCTION writes() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM note(); END $$;
CREATE FUNCTION greets() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'hello'; END $$;
CREATE EVENT TRIGGER writes ON table_rewrite EXECUTE FUNCTION writes();
CREATE EVENT TRIGGER greets ON table_rewrite EXECUTE FUNCTION greets();
UPDATE pg_event_trigger SET evtevent = 'login' WHERE evtname IN ('writes', 'greets');
SELECT severity, object FROM quorum.check_database() WHERE problem ~ 'transaction ids|at login' ORDER BY object;
ROLLBACK;
