DROP FUNCTION quorum._replicate_own_table(regclass, bigint);
