/*-------------------------------------------------------------------------
 *
 * neighbor.c
 *		What other extensions do from C. test/lib/perl/Neighbor.pm declares it.
 *
 * The tables begin with the columns (id int, v text). Rows are not routed to
 * partitions.
 *
 *-------------------------------------------------------------------------
 */
#include <postgres.h>

#include <access/heapam.h>
#include <access/table.h>
#include <access/tableam.h>
#include <access/xact.h>
#include <catalog/indexing.h>
#include <catalog/pg_type.h>
#include <commands/seclabel.h>
#include <commands/tablecmds.h>
#include <commands/trigger.h>
#include <executor/spi.h>
#include <fmgr.h>
#include <libpq/pqmq.h>
#include <miscadmin.h>
#include <nodes/makefuncs.h>
#include <postmaster/bgworker.h>
#include <storage/dsm.h>
#include <storage/proc.h>
#include <tcop/tcopprot.h>
#include <utils/builtins.h>
#include <utils/inval.h>
#include <utils/snapmgr.h>

/* It would need the headers of Kerberos. */
#undef ENABLE_GSS
#include <libpq/libpq.h>

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(neighbor_insert);
PG_FUNCTION_INFO_V1(neighbor_change);
PG_FUNCTION_INFO_V1(neighbor_truncate);
PG_FUNCTION_INFO_V1(neighbor_create_table);
PG_FUNCTION_INFO_V1(neighbor_in_worker);
PG_FUNCTION_INFO_V1(neighbor_break_channel);
PG_FUNCTION_INFO_V1(neighbor_trigger);
PG_FUNCTION_INFO_V1(neighbor_invalidations);

PGDLLEXPORT void _PG_init(void);
PGDLLEXPORT void neighbor_worker(Datum database);

#define QUEUE_BYTES 65536

static void
accept_label(const ObjectAddress *object, const char *label)
{
}

void
_PG_init(void)
{
	register_label_provider("neighbor", accept_label);
}

static HeapTuple
make_row(Relation rel, Datum id, Datum v)
{
	Datum		values[MaxHeapAttributeNumber] = {id, v};
	bool		nulls[MaxHeapAttributeNumber];

	for (int i = 0; i < RelationGetDescr(rel)->natts; i++)
		nulls[i] = i >= 2;
	return heap_form_tuple(RelationGetDescr(rel), values, nulls);
}

/* neighbor_insert(table, id, v) */
Datum
neighbor_insert(PG_FUNCTION_ARGS)
{
	Relation	rel = table_open(PG_GETARG_OID(0), RowExclusiveLock);

	CatalogTupleInsert(rel, make_row(rel, PG_GETARG_DATUM(1), PG_GETARG_DATUM(2)));
	table_close(rel, RowExclusiveLock);
	PG_RETURN_VOID();
}

/* neighbor_change(table, id, new_id, v): deletes the row if new_id is null */
Datum
neighbor_change(PG_FUNCTION_ARGS)
{
	Relation	rel = table_open(PG_GETARG_OID(0), RowExclusiveLock);
	TableScanDesc scan = table_beginscan(rel, GetActiveSnapshot(), 0, NULL);
	HeapTuple	row;
	bool		isnull;

	while ((row = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		if (DatumGetInt32(heap_getattr(row, 1, RelationGetDescr(rel), &isnull)) != PG_GETARG_INT32(1))
			continue;
		if (PG_ARGISNULL(2))
			CatalogTupleDelete(rel, &row->t_self);
		else
			CatalogTupleUpdate(rel, &row->t_self, make_row(rel, PG_GETARG_DATUM(2), PG_GETARG_DATUM(3)));
	}
	table_endscan(scan);
	table_close(rel, RowExclusiveLock);
	PG_RETURN_VOID();
}

/* neighbor_truncate(table), as a subscription does it */
Datum
neighbor_truncate(PG_FUNCTION_ARGS)
{
	Relation	rel = table_open(PG_GETARG_OID(0), AccessExclusiveLock);

	/* PostgreSQL 16 has added the last argument. */
	void		(*truncate_guts) (List *, List *, List *, DropBehavior, bool, bool) = (void *) ExecuteTruncateGuts;

	truncate_guts(list_make1(rel), list_make1_oid(PG_GETARG_OID(0)), NIL, DROP_RESTRICT, false, false);
	table_close(rel, NoLock);
	PG_RETURN_VOID();
}

/* neighbor_create_table(name) */
Datum
neighbor_create_table(PG_FUNCTION_ARGS)
{
	CreateStmt *stmt = makeNode(CreateStmt);

	stmt->relation = makeRangeVar(NULL, text_to_cstring(PG_GETARG_TEXT_PP(0)), -1);
	stmt->tableElts = list_make2(makeColumnDef("id", INT4OID, -1, InvalidOid), makeColumnDef("v", TEXTOID, -1, InvalidOid));
	PG_RETURN_OID(DefineRelation(stmt, RELKIND_RELATION, InvalidOid, NULL, NULL).objectId);
}

/* ---------- a background worker whose output goes into a queue ---------- */

void
neighbor_worker(Datum database)
{
	dsm_segment *segment;
	shm_mq	   *queue;

	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnectionByOid(DatumGetObjectId(database), InvalidOid, 0);
	segment = dsm_create(QUEUE_BYTES, 0);
	queue = shm_mq_create(dsm_segment_address(segment), QUEUE_BYTES);
	shm_mq_set_sender(queue, MyProc);
	pq_redirect_to_shm_mq(segment, shm_mq_attach(queue, segment, NULL));

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	SPI_execute(MyBgworkerEntry->bgw_extra, false, 0);
	SPI_finish();
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* neighbor_in_worker(sql): returns when the worker has ended */
Datum
neighbor_in_worker(PG_FUNCTION_ARGS)
{
	BackgroundWorker worker = {
		.bgw_name = "neighbor",
		.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
		.bgw_start_time = BgWorkerStart_RecoveryFinished,
		.bgw_restart_time = BGW_NEVER_RESTART,
		.bgw_library_name = "neighbor",
		.bgw_function_name = "neighbor_worker",
		.bgw_main_arg = ObjectIdGetDatum(MyDatabaseId),
		.bgw_notify_pid = MyProcPid,
	};
	BackgroundWorkerHandle *handle;

	text_to_cstring_buffer(PG_GETARG_TEXT_PP(0), worker.bgw_extra, sizeof(worker.bgw_extra));
	if (!RegisterDynamicBackgroundWorker(&worker, &handle))
		elog(ERROR, "no worker is free");
	(void) WaitForBackgroundWorkerShutdown(handle);
	PG_RETURN_VOID();
}

/* ---------- a channel to the client that fails ---------- */

static void
refuse_message(char type, const char *bytes, size_t len)
{
	elog(ERROR, "this channel takes no such message");
}

/* neighbor_break_channel() */
Datum
neighbor_break_channel(PG_FUNCTION_ARGS)
{
	static PQcommMethods methods;

	methods = *PqCommMethods;
	methods.putmessage_noblock = refuse_message;
	PqCommMethods = &methods;
	PG_RETURN_VOID();
}

/* ---------- a cache of a table, which its trigger invalidates ---------- */

static Oid	cached = InvalidOid;
static int32 invalidations = 0;

static void
invalidated(Datum arg, Oid relid)
{
	invalidations += relid == cached;
}

Datum
neighbor_trigger(PG_FUNCTION_ARGS)
{
	CacheInvalidateRelcache(((TriggerData *) fcinfo->context)->tg_relation);
	return PointerGetDatum(NULL);
}

/* neighbor_invalidations(table): how many this session has received since its first call */
Datum
neighbor_invalidations(PG_FUNCTION_ARGS)
{
	if (!OidIsValid(cached))
		CacheRegisterRelcacheCallback(invalidated, (Datum) 0);
	cached = PG_GETARG_OID(0);
	PG_RETURN_INT32(invalidations);
}
