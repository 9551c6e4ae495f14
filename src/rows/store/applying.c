/*-------------------------------------------------------------------------
 *
 * applying.c
 *		Process-local apply state, and the apply worker's shared memory.
 *
 * This is separate from src/apply so that lower layers can ask whether
 * they are applying the log without depending on the worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#ifdef __GLIBC__
#include <malloc.h>
#endif

#include "miscadmin.h"
#include "utils/memutils.h"

#include "lib/shared_part.h"
#include "rows/store/apply.h"
#include "lib/process_frame.h"
#include "node/node.h"

ApplyShared *apply_shared = NULL;
bool		apply_rows_are_checked = false;
bool		apply_in_user_statement = false;

static bool applying = false;
static bool is_ahead = false;
static uint32 entry_node = 0;	/* where the entry that is being applied came
								 * from */

/* What the origin has checked or fired is not repeated, and text reads as it wrote it. */
static void
fix_settings(void)
{
	static const char *const settings[][2] = {
		{"session_replication_role", "replica"},
		{"check_function_bodies", "off"},
		{"datestyle", "ISO, YMD"},
		{"extra_float_digits", "3"},
	};
	static bool are_fixed = false;	/* as defaults, which no rollback takes back */

	frame_require();
	if (!are_fixed)
		frame_fix_settings(settings, lengthof(settings));
	are_fixed = true;
}

bool
replication_is_applying(void)
{
	return applying;
}

/*
 * Each large entry or piece allocates and frees the same few hundred kilobytes.
 * By default glibc would return them to the kernel every time.
 */
static void
keep_freed_memory(void)
{
#ifdef __GLIBC__
	(void) mallopt(M_MMAP_THRESHOLD, 4 * 1024 * 1024);
	(void) mallopt(M_TRIM_THRESHOLD, 8 * 1024 * 1024);
#endif
}

void
replication_begin_applying(void)
{
	applying = true;
	fix_settings();
	keep_freed_memory();
}

void
replication_begin_ahead(void)
{
	Assert(!applying);
	replication_begin_applying();
	is_ahead = true;
}

bool
replication_is_ahead(void)
{
	return is_ahead;
}

/* The settings stay: such a process does nothing but apply. */
void
replication_end_applying(void)
{
	applying = is_ahead = false;
}

bool
replication_is_own_entry(void)
{
	return applying && entry_node != 0 && entry_node == node_id();
}

void
replication_note_entry(uint32 node)
{
	entry_node = node;
}

/* ---------- shared memory ---------- */

void
apply_shmem_init(void)
{
	if (!shared_part(&apply_shared, "pg_quorum apply", sizeof(ApplyShared)))
		return;
	pg_atomic_init_u32(&apply_shared->announced, 0);
	pg_atomic_init_u32(&apply_shared->failed_starts, 0);
	pg_atomic_init_u32(&apply_shared->has_reported_failure, 0);
}

WsRecord *
apply_make_record(void)
{
	WsRecord   *record = palloc0_object(WsRecord);

	record->old_tuple.cols = palloc_array(WsColumn, WS_MAX_COLUMNS);
	record->new_tuple.cols = palloc_array(WsColumn, WS_MAX_COLUMNS);
	record->table_ids = palloc_array(uint32_t, WS_MAX_TRUNCATE);
	return record;
}

bool
apply_has_statements(const void *payload, Size len)
{
	static WsRecord *record = NULL; /* it is too large to be made for each entry */
	WsReader	rd;
	bool		has = false;

	if (record == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

		record = apply_make_record();
		MemoryContextSwitchTo(old);
	}
	if (!ws_read_open(&rd, payload, len) || rd.kind != WS_KIND_TRANSACTION)
		return false;
	while (!has && ws_read_record(&rd, record))
		has = record->type == 'X' || record->type == 'T';
	return has;
}
