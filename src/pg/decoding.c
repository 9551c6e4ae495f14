/*-------------------------------------------------------------------------
 *
 * decoding.c
 *		See decoding.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/heapam_xlog.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/catalog.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/decoding.h"
#include "pg/logical_slots.h"

typedef struct Decoding
{
	MemoryContextCallback forget;
	bool		is_hidden;
	StringInfoData truncated;	/* OIDs */
	uint8		options;
} Decoding;

static Decoding *decoding = NULL;	/* in CurTransactionContext */

static void
forget_decoding(void *arg)
{
	decoding = NULL;
}

static Decoding *
get_decoding(void)
{
	if (decoding == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(CurTransactionContext);

		decoding = palloc0_object(Decoding);
		decoding->forget.func = forget_decoding;
		MemoryContextRegisterResetCallback(CurTransactionContext, &decoding->forget);
		initStringInfo(&decoding->truncated);
		MemoryContextSwitchTo(old);
	}
	return decoding;
}

void
decoding_hide(bool hide)
{
	(void) GetTopTransactionId();
	get_decoding()->is_hidden = hide && logical_slots_in_use();
}

bool
decoding_is_hidden(void)
{
	return decoding != NULL && decoding->is_hidden;
}

void
decoding_note_truncated(Relation rel)
{
	if (RelationIsLogicallyLogged(rel) && !decoding_is_hidden())
		appendBinaryStringInfo(&get_decoding()->truncated, (char *) &RelationGetRelid(rel), sizeof(Oid));
}

void
decoding_note_options(bool restart_identity, bool cascade)
{
	get_decoding()->options |= (restart_identity ? XLH_TRUNCATE_RESTART_SEQS : 0) | (cascade ? XLH_TRUNCATE_CASCADE : 0);
}

void
decoding_end_truncate(void)
{
	StringInfo	relids = &get_decoding()->truncated;
	xl_heap_truncate record = {.dbId = MyDatabaseId,.nrelids = relids->len / sizeof(Oid),.flags = decoding->options};

	if (record.nrelids > 0)
	{
		(void) GetCurrentTransactionId();
		XLogBeginInsert();
		XLogRegisterData((char *) &record, SizeOfHeapTruncate);
		XLogRegisterData(relids->data, relids->len);
		(void) XLogInsert(RM_HEAP_ID, XLOG_HEAP_TRUNCATE);
	}
	resetStringInfo(relids);
	decoding->options = 0;
}
