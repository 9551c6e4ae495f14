CREATE TABLE unit (id serial PRIMARY KEY, name text NOT NULL UNIQUE CHECK (name <> ''));
INSERT INTO unit (name) VALUES ('metre'), ('foot'), ('ell');
SELECT pg_extension_config_dump('unit', 'WHERE id > 3');
CREATE TABLE factor (unit int REFERENCES unit, value numeric);
CREATE INDEX ON factor (unit);
INSERT INTO factor VALUES (1, 1), (2, 0.3048);
