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
