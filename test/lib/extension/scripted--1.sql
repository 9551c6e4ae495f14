CREATE TABLE config (id int PRIMARY KEY, secret uuid DEFAULT gen_random_uuid());
INSERT INTO config VALUES (1), (2);
CREATE TABLE history (step int);
INSERT INTO history VALUES (1);
CREATE TABLE untouched_rows AS SELECT 1 AS id;
