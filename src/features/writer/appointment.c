/*-------------------------------------------------------------------------
 *
 * appointment.c
 *		The log entry that appoints a writer, and the row that it leaves.
 *
 * The entry is never refused, so that neither a stream of commits nor a prepared
 * transaction can hold it up. It names the appointment that it replaces instead,
 * and each member compares that when it applies it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "miscadmin.h"

#include "entry/writeset.h"
#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/process_frame.h"
#include "node/version.h"
#include "rows/capture.h"
#include "rows/internal_entry.h"
#include "rows/writeset_put.h"

const LogCommandInfo appoint_writer_command = {"_appoint_writer",.stands_alone = true,.for_witness = true};
const LogCommandInfo note_admission_command = {"_note_admission",.for_witness = true};

bool
appointment_catch_up(int64 patience_us)
{
	int64		deadline_us = patience_us == 0 ? 0 : node_monotonic_us() + patience_us;
	uint64		index;

	return node_read_index(deadline_us, &index) && node_wait_applied(index, deadline_us);
}

/* Refuses the former writer's transactions, and those that other members have sealed while all wrote. */
static void
put_fence(StringInfo to, uint32 node)
{
	const NodeStatus *status = node_status();
	WsKey	   *keys = palloc_array(WsKey, 1 + status->nmembers);
	int			nkeys = 0;

	keys[nkeys++] = (WsKey) {WRITER_KEY, PG_INT64_MAX, true};
	for (int i = 0; i < status->nmembers; i++)
	{
		const uint32 id = status->members[i].id;

		if (id != node)
			keys[nkeys++] = (WsKey) {keys_of_member(WRITER_KEY, id), PG_INT64_MAX, true};
	}
	ws_put_head(to, HOME_DATABASE, WS_FLAG_ALONE, keys, nkeys);
}

uint64
appointment_propose(const Appointment *replaced, uint32 node, int64 nonce)
{
	StringInfoData payload;
	NodePart	part;
	NodeAnswer	answer;
	const char *for_history = "";	/* a further argument (features/history) */

	if (published_cluster_version() >= PGQ_V1_4)
		for_history = internal_sql_value("SELECT ', ' || quorum._describe_appointment($1, $2, $3)",
										 SQL_INT8(replaced->node), SQL_INT8(node),
										 SQL_BOOL(MyProcPort != NULL));
	initStringInfo(&payload);
	put_fence(&payload, node);
	ws_put_statement(&payload, "", SAFE_SEARCH_PATH,
					 log_command_call(&appoint_writer_command,
									  UINT64_FORMAT ", %u, " INT64_FORMAT "%s",
									  replaced->since, node, nonce, for_history));
	part.data = payload.data;
	part.len = payload.len;
	(void) propose(node_next_xact_id(), &part, 1, 0, &answer);
	return answer.index;
}

static int64
column_value(int column)
{
	return SPI_processed == 0 ? 0 : strtoi64(internal_sql_text(0, column), NULL, 10);
}

/* With one writer, advisory locks are local by default. Now another member could grant the same ones. */
static void
close_holders_of_local_locks(void)
{
	foreach_oid(pid, internal_sql_oids("SELECT pid FROM pg_locks l "
									   "WHERE locktype = 'advisory' AND database = $1 "
									   "AND pid <> pg_backend_pid() "
									   "AND current_setting('quorum.cluster_advisory_locks')::bool "
									   "GROUP BY pid HAVING count(*) > (SELECT count(*) "
									   "FROM quorum.lock_grant g "
									   "WHERE g.pid = l.pid AND node_id = $2 AND key_type = 4)",
									   SQL_OID(MyDatabaseId), SQL_INT8(node_id())))
		(void) end_process((int) pid);
}

void
appointment_load(void)
{
	Appointment appointment = {0};
	Appointment former = writer_appointment();
	SavedRole	saved;

	/* The extension need not exist. */
	if (published_catalog_version() != 0)
	{
		internal_sql_begin(&saved);
		internal_sql_execute("SELECT node_id, since, nonce, former, member_since, taken_over, xid_ceiling FROM quorum._writer");
		appointment.node = (uint32) column_value(1);
		appointment.since = column_value(2);
		appointment.nonce = column_value(3);
		appointment.former = column_value(4);
		appointment.member_since = column_value(5);
		appointment.taken_over = column_value(6);
		appointment.xid_ceiling = column_value(7);
		internal_sql_end(&saved);
	}
	if (appointment.node != former.node || appointment.member_since != former.member_since)
		writer_note_change(GetTopFullTransactionId());
	writer_publish(&appointment);
	if (former.node != 0 && !writer_is_single() && member_may(NEED_STORAGE))
		close_holders_of_local_locks();
}
