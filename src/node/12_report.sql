-- The status reports that members exchange once a second. Reading them never waits.
CREATE FUNCTION quorum._reports(
	OUT node_id bigint, OUT server_version integer, OUT sends_clear_text boolean,
	OUT clock_fenced boolean, OUT clock_offset float8, OUT disk_free bigint,
	OUT disk_size bigint, OUT certificate_expires timestamptz, OUT commits bigint,
	OUT conflicts bigint, OUT copy_phase text, OUT copied_bytes bigint, OUT copy_total bigint,
	OUT not_reached text, OUT detail text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_reports' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
