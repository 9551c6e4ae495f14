-- The first part of the script that leads back to the last release: the reverse of before.sql.
-- A view that has gained a column must be dropped here.
-- make next-version keeps what stands above the first empty line.
DO $$
BEGIN
	-- The catalog already has the version that we are going to.
	IF quorum._version_number((TABLE quorum._version)) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('cannot go back to version %s of pg_quorum', quorum._catalog_version()),
			DETAIL = format('The cluster''s version has risen to %s.', (TABLE quorum._version)),
			HINT = 'Only a backup of the whole cluster from before the upgrade leads back.';
	END IF;
END
$$;
