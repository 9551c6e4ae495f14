-- Standbys and archives

-- Has that member turned archiving off, for want of an archive of its own? (own_archive.c)
CREATE FUNCTION quorum._lacks_archive(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lacks_archive' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
