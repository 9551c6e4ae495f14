-- Restoring into the table of 83_dump.sql, once that is in pg_catalog and quorum.dump is
-- its stand-in

-- Dumps of earlier releases COPY into the stand-in, also where the library is not preloaded.
CREATE OR REPLACE TRIGGER set_aside INSTEAD OF INSERT ON quorum.dump FOR EACH ROW
	EXECUTE FUNCTION quorum._set_aside();

-- An owner's restore must not fail at these rows. The trigger drops them.
GRANT INSERT ON pg_catalog.pg_quorum_dump TO PUBLIC;
