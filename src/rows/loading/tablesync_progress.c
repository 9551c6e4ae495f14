/*-------------------------------------------------------------------------
 *
 * tablesync_progress.c
 *		Shared memory of a table sync, and quorum.join_progress.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xlog.h"
#include "utils/builtins.h"

#include "lib/result_row.h"
#include "lib/shared_part.h"
#include "rows/loading/tablesync_progress.h"

TablesyncShared *tablesync_shared = NULL;

PG_FUNCTION_INFO_V1(quorum_join_progress);
PG_FUNCTION_INFO_V1(quorum_join_database);

static const char *const phase_names[] = {
	"", "connect", "schema", "data", "indexes", "log", "stopped"
};

void
tablesync_shmem_init(void)
{
	if (!shared_part(&tablesync_shared, "pg_quorum tablesync", sizeof(TablesyncShared)))
		return;
	SpinLockInit(&tablesync_shared->mutex);
	pg_atomic_init_u32(&tablesync_shared->tables_done, 0);
	pg_atomic_init_u64(&tablesync_shared->bytes, 0);
	pg_atomic_init_u64(&tablesync_shared->rows, 0);
	pg_atomic_init_u32(&tablesync_shared->guarded,
					   node_tablesync_is_marked() || access(node_log_dir(), F_OK) == 0 || access(STANDBY_SIGNAL_FILE, F_OK) == 0);

	/* Clients come before the apply worker has looked. A standby may have copied the marker file, and never removes it. */
	pg_atomic_init_u32(&tablesync_shared->further_are_closed, node_tablesync_is_marked() && access(STANDBY_SIGNAL_FILE, F_OK) != 0);
	pg_atomic_init_u32(&tablesync_shared->is_stuck, 0);
	pg_atomic_init_u32(&tablesync_shared->rebuild_is_wanted, 0);
	pg_atomic_init_u64(&tablesync_shared->replaced_xid, 0);
	pg_atomic_init_u32(&tablesync_shared->attempt, 0);
}

void
tablesync_show_phase(TablesyncPhaseShown phase)
{
	int64		now_us = node_monotonic_us();

	SpinLockAcquire(&tablesync_shared->mutex);
	tablesync_shared->phase = phase;
	tablesync_shared->table[0] = '\0';
	if (phase == TABLESYNC_CONNECT)
		tablesync_shared->culprit_sqlstate = tablesync_shared->error_sqlstate = 0;
	if (phase == TABLESYNC_CONNECT)
		tablesync_shared->entry = tablesync_shared->tables_total = tablesync_shared->bytes_total =
			tablesync_shared->copy_begun_us = tablesync_shared->copy_ended_us = 0;
	else if (phase == TABLESYNC_DATA)
	{
		tablesync_shared->copy_begun_us = tablesync_shared->copy_begun_us ? tablesync_shared->copy_begun_us : now_us;
		tablesync_shared->copy_ended_us = 0;	/* that of an earlier database */
	}
	else if (phase == TABLESYNC_INDEXES || phase == TABLESYNC_LOG)
		tablesync_shared->copy_ended_us = tablesync_shared->copy_ended_us ? tablesync_shared->copy_ended_us : now_us;
	SpinLockRelease(&tablesync_shared->mutex);
	if (phase == TABLESYNC_CONNECT)
	{
		pg_atomic_write_u32(&tablesync_shared->tables_done, 0);
		pg_atomic_write_u64(&tablesync_shared->bytes, 0);
		pg_atomic_write_u64(&tablesync_shared->rows, 0);
	}
}

void
tablesync_show_database(const char *name)
{
	NameData	padded;

	namestrcpy(&padded, name);
	SpinLockAcquire(&tablesync_shared->mutex);
	tablesync_shared->database = padded;
	SpinLockRelease(&tablesync_shared->mutex);
}

void
tablesync_show_table(const char *schema, const char *name)
{
	char		full[TABLESYNC_NAME_LEN];

	snprintf(full, sizeof(full), "%s.%s", schema, name);
	SpinLockAcquire(&tablesync_shared->mutex);
	memcpy(tablesync_shared->table, full, sizeof(full));
	SpinLockRelease(&tablesync_shared->mutex);
}

/* The first error of a copy worker is the one that ends the attempt, so its object stays. */
void
tablesync_blame(int sqlstate, const char *object)
{
	SpinLockAcquire(&tablesync_shared->mutex);
	if (tablesync_shared->error_sqlstate == 0)
	{
		tablesync_shared->culprit_sqlstate = sqlstate;
		strlcpy(tablesync_shared->culprit, object, sizeof(tablesync_shared->culprit));
	}
	SpinLockRelease(&tablesync_shared->mutex);
}

/*
 * The total is an estimate, the size of the tables on disk, and the bytes done can exceed it. It
 * lacks the extension's own tables, and values travel uncompressed.
 */
void
tablesync_progress_brief(char *phase, Size phase_size, uint64 *bytes, uint64 *bytes_total)
{
	TablesyncPhaseShown now;

	SpinLockAcquire(&tablesync_shared->mutex);
	now = tablesync_shared->phase;
	*bytes_total = tablesync_shared->bytes_total;
	SpinLockRelease(&tablesync_shared->mutex);
	*bytes = pg_atomic_read_u64(&tablesync_shared->bytes);
	*bytes_total = Max(*bytes, *bytes_total);
	strlcpy(phase, now == TABLESYNC_LOG ? "" : phase_names[now], phase_size);
}

void
tablesync_get_progress(TablesyncProgress *p)
{
	int64		now_us = node_monotonic_us();
	int64		begun_us,
				copy_begun_us,
				copy_us;
	char		detail[NODE_DETAIL_LEN];
	MemberCauses causes;

	memset(p, 0, sizeof(*p));
	SpinLockAcquire(&tablesync_shared->mutex);
	p->phase = tablesync_shared->phase;
	p->entry = tablesync_shared->entry;
	p->attempts = tablesync_shared->attempts;
	p->tables_total = tablesync_shared->tables_total;
	p->bytes_total = tablesync_shared->bytes_total;
	memcpy(p->source, tablesync_shared->source, sizeof(p->source));
	memcpy(p->table, tablesync_shared->table, sizeof(p->table));
	begun_us = tablesync_shared->begun_us;
	copy_begun_us = tablesync_shared->copy_begun_us;
	copy_us = (tablesync_shared->copy_ended_us ? tablesync_shared->copy_ended_us : now_us) - copy_begun_us;
	SpinLockRelease(&tablesync_shared->mutex);
	p->tables_done = pg_atomic_read_u32(&tablesync_shared->tables_done);
	p->bytes = pg_atomic_read_u64(&tablesync_shared->bytes);
	p->bytes_total = Max(p->bytes, p->bytes_total);
	p->rows = pg_atomic_read_u64(&tablesync_shared->rows);
	p->elapsed_us = now_us - begun_us;
	p->remaining_us = -1;
	if (copy_begun_us != 0 && copy_us > 0 && p->bytes > 0)
	{
		p->rate = (uint64) (p->bytes * 1e6 / copy_us);
		if (p->phase == TABLESYNC_DATA && p->rate > 0)
			p->remaining_us = (int64) ((p->bytes_total - p->bytes) * 1e6 / p->rate);
	}
	p->phase_name = phase_names[p->phase];
	if (p->phase == TABLESYNC_LOG && node_joined(detail, &causes))
		p->phase_name = "done";
}

char *
tablesync_progress_text(void)
{
	TablesyncProgress p;

	tablesync_get_progress(&p);
	if (p.phase == TABLESYNC_IDLE)
		return NULL;
	if (p.phase == TABLESYNC_STOPPED)
		return pstrdup("The table sync has stopped; quorum.status says why.");
	if (p.phase != TABLESYNC_DATA)
		return psprintf("Table sync from member \"%s\" is in progress: phase %s.", p.source, p.phase_name);
	return psprintf("Table sync from member \"%s\" is in progress: %u of %u tables, " UINT64_FORMAT " rows, "
					UINT64_FORMAT " of about " UINT64_FORMAT " MB.", p.source, p.tables_done, p.tables_total,
					p.rows, p.bytes / (1024 * 1024), p.bytes_total / (1024 * 1024));
}

Datum
quorum_join_progress(PG_FUNCTION_ARGS)
{
	TablesyncProgress p;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	tablesync_get_progress(&p);
	if (p.phase == TABLESYNC_IDLE)
		return (Datum) 0;
	result_add(fcinfo, SQL_TEXT(p.phase_name), SQL_TEXT(p.source),
			   SQL_NULL_IF(p.entry == 0, SQL_INT8(p.entry)), SQL_NULL_IF_EMPTY(p.table),
			   SQL_INT4(p.tables_done), SQL_INT4(p.tables_total),
			   SQL_INT8(p.bytes), SQL_INT8(p.bytes_total), SQL_INT8(p.rows),
			   SQL_NULL_IF(p.rate == 0, SQL_INT8(p.rate)), SQL_INTERVAL(p.elapsed_us),
			   SQL_NULL_IF(p.remaining_us < 0, SQL_INTERVAL(p.remaining_us)), SQL_INT4(p.attempts));
	return (Datum) 0;
}

Datum
quorum_join_database(PG_FUNCTION_ARGS)
{
	NameData	name;

	node_require_loaded();
	SpinLockAcquire(&tablesync_shared->mutex);
	name = tablesync_shared->database;
	SpinLockRelease(&tablesync_shared->mutex);
	PG_RETURN_TEXT_P(cstring_to_text(NameStr(name)));
}

void
tablesync_wake_rebuild(void)
{
	pg_atomic_write_u32(&tablesync_shared->rebuild_is_wanted, 1);
	node_wake_apply();
}

bool
tablesync_rebuild_is_wanted(void)
{
	return pg_atomic_read_u32(&tablesync_shared->rebuild_is_wanted) != 0;
}
