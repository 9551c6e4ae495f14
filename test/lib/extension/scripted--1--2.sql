INSERT INTO config VALUES (3);
ALTER TABLE config ADD weight int;
UPDATE config SET weight = id;
ALTER TABLE config ALTER weight SET NOT NULL;
INSERT INTO history VALUES (2);
ALTER TABLE untouched_rows ADD noise float8 DEFAULT random();
