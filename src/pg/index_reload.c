/*-------------------------------------------------------------------------
 *
 * index_reload.c
 *		See index_reload.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/index_reload.h"

void
index_reload(Oid index)
{
	Relation	rel = index_open(index, NoLock);
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	MemoryContext old = MemoryContextSwitchTo(CacheMemoryContext);

	pfree(rel->rd_indextuple);
	rel->rd_indextuple = heap_copytuple(tuple);
	rel->rd_index = (Form_pg_index) GETSTRUCT(rel->rd_indextuple);
	rel->rd_indexprs = rel->rd_indpred = NIL;
	MemoryContextSwitchTo(old);
	ReleaseSysCache(tuple);
	index_close(rel, NoLock);
}
