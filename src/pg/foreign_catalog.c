/*-------------------------------------------------------------------------
 *
 * foreign_catalog.c
 *		See foreign_catalog.h.
 *
 * We read the pages of the other database's catalogs through shared buffers, as CREATE DATABASE
 * reads the pg_class of its template. A connection would depend on pg_hba.conf and on a free
 * slot, and would run the login triggers of that database.
 *
 * VACUUM in the other database does not respect our snapshot, so we can miss a row that is being
 * updated at that moment. The answer is good enough for a report, and for nothing else.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "storage/bufmgr.h"
#include "storage/smgr.h"
#include "utils/inval.h"
#include "utils/relmapper.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "compat.h"
#include "pg/foreign_catalog.h"

/* A sequential scan of one catalog. */
typedef struct CatalogScan
{
	CompatLocator file;
	BlockNumber blocks;
	BlockNumber next_block;
	BufferAccessStrategy strategy;
	List	   *rows;			/* copies of the last page's visible rows, yet to be returned */
	HeapTuple	row;			/* the one that was returned last */
} CatalogScan;

static CatalogScan
scan_begin(Oid tablespace, Oid database, Oid file_number)
{
	CatalogScan scan = {.file = {tablespace, database, file_number}};
	SMgrRelation storage = compat_smgropen(scan.file);

	scan.blocks = smgrnblocks(storage, MAIN_FORKNUM);
	smgrclose(storage);
	scan.strategy = GetAccessStrategy(BAS_BULKREAD);
	return scan;
}

static void
scan_read_page(CatalogScan *scan)
{
	const BlockNumber block = scan->next_block++;
	const Buffer buffer = ReadBufferWithoutRelcache(scan->file, MAIN_FORKNUM, block, RBM_NORMAL,
													scan->strategy, true);
	Page		page = BufferGetPage(buffer);

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	for (int offset = FirstOffsetNumber; offset <= (int) PageGetMaxOffsetNumber(page); offset++)
	{
		ItemId		item = PageGetItemId(page, offset);
		HeapTupleData row = {.t_tableOid = RelationRelationId};

		if (!ItemIdIsNormal(item))
			continue;
		ItemPointerSet(&row.t_self, block, offset);
		row.t_data = (HeapTupleHeader) PageGetItem(page, item);
		row.t_len = ItemIdGetLength(item);
		if (HeapTupleSatisfiesVisibility(&row, GetActiveSnapshot(), buffer))
			scan->rows = lappend(scan->rows, heap_copytuple(&row));
	}
	UnlockReleaseBuffer(buffer);
}

/* The fixed columns of the next row, valid until the next call. NULL at the end. */
static void *
scan_next(CatalogScan *scan)
{
	if (scan->row != NULL)
		heap_freetuple(scan->row);
	scan->row = NULL;
	while (scan->rows == NIL && scan->next_block < scan->blocks)
	{
		CHECK_FOR_INTERRUPTS();
		scan_read_page(scan);
	}
	if (scan->rows == NIL)
		return NULL;
	scan->row = linitial(scan->rows);
	scan->rows = list_delete_first(scan->rows);
	return GETSTRUCT(scan->row);
}

/*
 * The OID of the schema of that name, or InvalidOid. The relation map says which file pg_class has,
 * but does not list pg_namespace. So we first look for the file of pg_namespace in pg_class.
 */
static Oid
find_schema(Oid tablespace, Oid database, Oid class_file, const char *name)
{
	CatalogScan scan = scan_begin(tablespace, database, class_file);
	Form_pg_class relation;
	Form_pg_namespace schema;

	do
		relation = scan_next(&scan);
	while (relation != NULL && relation->oid != NamespaceRelationId);
	if (relation == NULL)
		return InvalidOid;

	scan = scan_begin(tablespace, database, relation->relfilenode);
	while ((schema = scan_next(&scan)) != NULL)
	{
		if (strcmp(NameStr(schema->nspname), name) == 0)
			return schema->oid;
	}
	return InvalidOid;
}

static bool
has_tables(Oid database, const char *ignored_schema)
{
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	Oid			tablespace;
	Oid			class_file;
	Oid			ignored;
	CatalogScan scan;
	Form_pg_class relation;

	/* A DROP DATABASE that was interrupted leaves this limit, and may have removed the files. */
	if (!HeapTupleIsValid(row) || ((Form_pg_database) GETSTRUCT(row))->datconnlimit < -1)
		return false;
	tablespace = ((Form_pg_database) GETSTRUCT(row))->dattablespace;
	class_file = compat_mapped_file(GetDatabasePath(database, tablespace), RelationRelationId);
	ignored = find_schema(tablespace, database, class_file, ignored_schema);

	scan = scan_begin(tablespace, database, class_file);
	while ((relation = scan_next(&scan)) != NULL)
	{
		if (relation->oid >= FirstNormalObjectId && relation->relnamespace != ignored &&
			relation->relnamespace != PG_CATALOG_NAMESPACE &&
			relation->relpersistence != RELPERSISTENCE_TEMP &&
			(relation->relkind == RELKIND_RELATION ||
			 relation->relkind == RELKIND_PARTITIONED_TABLE))
			return true;
	}
	return false;
}

ForeignTables
foreign_catalog_tables(Oid database, const char *ignored_schema)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum foreign catalog",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	ForeignTables result = FOREIGN_TABLES_UNKNOWN;
	LOCKTAG		tags[3];
	size_t		locked = 0;

	/* These locks keep the files from being dropped, moved, rewritten or truncated. */
	SET_LOCKTAG_OBJECT(tags[0], InvalidOid, DatabaseRelationId, database, 0);
	SET_LOCKTAG_RELATION(tags[1], database, RelationRelationId);
	SET_LOCKTAG_RELATION(tags[2], database, NamespaceRelationId);
	while (locked < lengthof(tags) &&
		   LockAcquire(&tags[locked], AccessShareLock, false, true) != LOCKACQUIRE_NOT_AVAIL)
		locked++;

	if (locked == lengthof(tags))
	{
		AcceptInvalidationMessages();
		PushActiveSnapshot(GetLatestSnapshot());
		result = has_tables(database, ignored_schema) ? FOREIGN_TABLES_SOME : FOREIGN_TABLES_NONE;
		PopActiveSnapshot();
	}
	while (locked > 0)
		(void) LockRelease(&tags[--locked], AccessShareLock, false);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
	return result;
}
