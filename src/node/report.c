/*-------------------------------------------------------------------------
 *
 * report.c
 *		Members' status reports in SQL, for repairs, quorum.health and the metrics.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "lib/backend_util.h"
#include "lib/result_row.h"
#include "node/node.h"
#include "node/status.h"

PG_FUNCTION_INFO_V1(quorum_reports);

static Datum
text_or_null(const char *text, bool *is_null)
{
	*is_null = text[0] == '\0';

	return *is_null ? (Datum) 0 : CStringGetTextDatum(text);
}

/* A row for each member that reports. */
Datum
quorum_reports(PG_FUNCTION_ARGS)
{
	const NodeStatus *status;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = node_status();

	for (int i = 0; i < status->nmembers; i++)
	{
		const NodeReport *r = &status->members[i].report;

		if (r->server_version == 0)
			continue;
		result_add(fcinfo,
				   SQL_INT8(status->members[i].id),
				   SQL_INT4(r->server_version),
				   SQL_BOOL(r->sends_clear_text != 0),
				   SQL_BOOL(r->clock_fenced != 0),
				   SQL_FLOAT8((double) r->clock_offset_us / 1e6),
				   SQL_INT8(r->disk_free),
				   SQL_INT8(r->disk_size),
				   SQL_NULL_IF(r->certificate_expires == 0,
				   			SQL_TIME(time_t_to_timestamptz((pg_time_t) r->certificate_expires))),
				   SQL_INT8(r->commits),
				   SQL_INT8(r->conflicts),
				   SQL_NULL_IF_EMPTY(r->copy_phase),
				   SQL_INT8(r->copied_bytes),
				   SQL_INT8(r->copy_total),
				   SQL_NULL_IF_EMPTY(r->not_reached),
				   SQL_NULL_IF_EMPTY(node_visible_detail(r->detail)));
	}
	return (Datum) 0;
}

/* What is known of the member whose id is the first argument; all zero if there is none. */
static const NodeMemberStatus *
member_of(FunctionCallInfo fcinfo)
{
	static const NodeMemberStatus none;
	const NodeMemberStatus *member;

	node_require_loaded();
	member = status_find_member(node_status(), PG_GETARG_INT64(0));
	return member != NULL ? member : &none;
}

/* _worker_shortage(node_id) - in seconds, as that member reports it */
SQL_FUNCTION(quorum_worker_shortage, Int64GetDatum(member_of(fcinfo)->report.worker_shortage_s))

/* _merge_stall(node_id) - in seconds, as that member reports it */
SQL_FUNCTION(quorum_merge_stall, Int64GetDatum(member_of(fcinfo)->report.merge_stalled_s))

/* _sql_failure(node_id) - why that member cannot connect to another one, or NULL */
SQL_FUNCTION(quorum_sql_failure,
			 text_or_null(member_of(fcinfo)->report.sql_failure, &fcinfo->isnull))

/* _failing_job(node_id) - the relation of an index job that keeps failing there, or NULL */
SQL_FUNCTION(quorum_failing_job,
			 text_or_null(member_of(fcinfo)->report.failing_job, &fcinfo->isnull))

/* _certificate_trouble(node_id) - as that member reports it, or NULL */
SQL_FUNCTION(quorum_certificate_trouble,
			 text_or_null(member_of(fcinfo)->report.certificate_trouble, &fcinfo->isnull))

/* _exposed_credentials(node_id) - as that member reports them */
SQL_FUNCTION(quorum_exposed_credentials, Int64GetDatum(member_of(fcinfo)->report.exposed))

/* _inventory_checksum(node_id) - as that member reports it; 0 if it does not */
SQL_FUNCTION(quorum_inventory_checksum,
			 Int64GetDatum((int64) member_of(fcinfo)->report.inventory_checksum))

/* _slot_names(node_id) - as that member reports them, or NULL */
SQL_FUNCTION(quorum_slot_names, text_or_null(member_of(fcinfo)->report.slots, &fcinfo->isnull))

/* _is_behind(node_id) - is that member out of service for its lag? */
SQL_FUNCTION(quorum_is_behind, BoolGetDatum(member_of(fcinfo)->is_behind))

/* _log_awaits_tables(node_id) - as that member reports it */
SQL_FUNCTION(quorum_log_awaits_tables,
			 BoolGetDatum(member_of(fcinfo)->report.log_awaits_tables != 0))

/* _lacks_archive(node_id) - as that member reports it */
SQL_FUNCTION(quorum_lacks_archive, BoolGetDatum(member_of(fcinfo)->report.lacks_archive != 0))

/* _lacks_log_space(node_id) - as that member reports it */
SQL_FUNCTION(quorum_lacks_log_space, BoolGetDatum(member_of(fcinfo)->report.lacks_log_space != 0))

/* _failed_prepares(node_id) - as that member reports it */
SQL_FUNCTION(quorum_failed_prepares, Int64GetDatum(member_of(fcinfo)->report.failed_prepares))
