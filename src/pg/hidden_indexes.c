/*-------------------------------------------------------------------------
 *
 * hidden_indexes.c
 *		See hidden_indexes.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "utils/rel.h"

#include "pg/hidden_indexes.h"

void
hidden_indexes_begin(HiddenIndexes *hidden, Oid relid)
{
	Relation	rel = relation_open(relid, AccessShareLock);

	hidden->rel = rel;
	hidden->has_index = rel->rd_rel->relhasindex;
	rel->rd_rel->relhasindex = false;
	list_free(rel->rd_statlist);
	rel->rd_statlist = NIL;
	rel->rd_statvalid = true;
}

void
hidden_indexes_end(const HiddenIndexes *hidden)
{
	hidden->rel->rd_rel->relhasindex |= hidden->has_index;
	hidden->rel->rd_statvalid = false;
	relation_close(hidden->rel, NoLock);
}
