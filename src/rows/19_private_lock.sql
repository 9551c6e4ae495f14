-- Shared or exclusive until the transaction ends, and independent of the table's own lock (private_lock.c).
-- False if it is not to be waited for, and another transaction has it.
CREATE FUNCTION quorum._private_lock(rel regclass, exclusive boolean, wait boolean DEFAULT true) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_private_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
