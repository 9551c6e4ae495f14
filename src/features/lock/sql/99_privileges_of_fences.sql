-- Letting every owner of a table call the parts of fence_table()

-- These run as their caller, and lend no right. Each script has just revoked them with all other
-- internal functions in C, and only a DO block is repeated in each update.
DO $$
BEGIN
	GRANT EXECUTE ON FUNCTION quorum._fence_children(regclass), quorum._fixed_resource("any"),
		quorum._execute_on_latest(text) TO PUBLIC;
END
$$;
