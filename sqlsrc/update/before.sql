-- The first part of the update script from the last release: what script.pl cannot derive.
-- That is ALTER TABLE, and DROP of a view or function whose result columns change.

-- join_cluster gains an argument, and so becomes another function. It inherits what was granted.
DO $$
DECLARE
	item record;
BEGIN
	CREATE FUNCTION quorum.join_cluster(address text, token text, replace boolean, kind text) RETURNS void LANGUAGE sql AS '';
	FOR item IN SELECT * FROM aclexplode((SELECT proacl FROM pg_proc WHERE oid = 'quorum.join_cluster(text, text, boolean)'::regprocedure))
		WHERE grantee <> 0
	LOOP
		EXECUTE format('GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, text, boolean, text) TO %s %s',
			item.grantee::regrole, CASE WHEN item.is_grantable THEN 'WITH GRANT OPTION' END);
	END LOOP;
END
$$;
