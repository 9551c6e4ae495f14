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

static Relation hidden = NULL;
static bool has_index;

void
hidden_indexes_renew(void)
{
	if (hidden == NULL)
		return;
	has_index |= hidden->rd_rel->relhasindex;
	hidden->rd_rel->relhasindex = false;
	list_free(hidden->rd_statlist);
	hidden->rd_statlist = NIL;
	hidden->rd_statvalid = true;
}

void
hidden_indexes_begin(Oid relid)
{
	Assert(hidden == NULL);
	has_index = false;
	hidden = relation_open(relid, AccessShareLock);
	hidden_indexes_renew();
}

void
hidden_indexes_end(void)
{
	hidden->rd_rel->relhasindex |= has_index;
	hidden->rd_statvalid = false;
	relation_close(hidden, NoLock);
	hidden = NULL;
}
