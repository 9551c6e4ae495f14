-- The majority is lost permanently: continue as a new single-member cluster. Superusers only.
CREATE FUNCTION quorum.force_new_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_force_new_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.force_new_cluster() IS
	'continues alone as a new cluster: after the permanent loss of the majority, or on a restored backup or a '
	'promoted standby';
REVOKE ALL ON FUNCTION quorum.force_new_cluster() FROM PUBLIC;
