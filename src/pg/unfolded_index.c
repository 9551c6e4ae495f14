/*-------------------------------------------------------------------------
 *
 * unfolded_index.c
 *		See unfolded_index.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "nodes/nodeFuncs.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/unfolded_index.h"

void *
unfolded_index_node(HeapTuple index, AttrNumber column)
{
	bool		isnull;
	Datum		source = SysCacheGetAttr(INDEXRELID, index, column, &isnull);

	return isnull ? NULL : stringToNode(TextDatumGetCString(source));
}

/* Fill a field of the index's cache entry from the catalog, as it is there. */
static void
cache_unfolded(Relation index, AttrNumber column, List **cached)
{
	Node	   *node = *cached == NIL ? unfolded_index_node(index->rd_indextuple, column) : NULL;
	MemoryContext old;

	if (node == NULL)
		return;
	fix_opfuncids(node);
	old = MemoryContextSwitchTo(index->rd_indexcxt);
	*cached = copyObject(IsA(node, List) ? (List *) node : list_make1(node));
	MemoryContextSwitchTo(old);
}

Relation
unfolded_index_open(Oid index_oid)
{
	Relation	index = index_open(index_oid, RowExclusiveLock);

	cache_unfolded(index, Anum_pg_index_indexprs, &index->rd_indexprs);
	cache_unfolded(index, Anum_pg_index_indpred, &index->rd_indpred);
	return index;
}
