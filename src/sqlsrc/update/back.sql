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

DELETE FROM quorum._added_table WHERE version = '1.2';
DELETE FROM quorum._local_table WHERE rel IN ('quorum._unlogged_copy'::regclass, 'quorum._register_census'::regclass,
	'quorum._last_term'::regclass, 'quorum._subscription_local_progress'::regclass, 'quorum._shared_large_object'::regclass);

ALTER TABLE quorum.lock_grant DISABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.lock_lease DISABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.lock_loss DISABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.token_key DISABLE ROW LEVEL SECURITY;

-- Much depends on this view, and no statement drops a view's columns.
DO $$
DECLARE
	status CONSTANT regclass := 'quorum.status';
	kept CONSTANT integer := 11;
BEGIN
	IF EXISTS (SELECT FROM pg_depend, pg_identify_object(classid, objid, 0)
		WHERE refclassid = 'pg_class'::regclass AND refobjid = status AND refobjsubid > kept AND identity !~ '(^| on )quorum[.]')
	THEN
		RAISE dependent_objects_still_exist USING MESSAGE = 'other objects depend on columns writers or writer of quorum.status',
			HINT = 'Drop them first: version 1.1 does not have these columns.';
	END IF;
	WITH columns AS (DELETE FROM pg_attribute WHERE attrelid = status AND attnum > kept)
	UPDATE pg_class SET relnatts = kept WHERE oid = status;
END
$$;
