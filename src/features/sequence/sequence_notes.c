/*-------------------------------------------------------------------------
 *
 * sequence_notes.c
 *		Sequences whose state the commit must replicate.
 *
 * A separate file, so that its callers do not depend on sequences.c. Private to
 * the process, in TopTransactionContext.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "nodes/pg_list.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"

#include "features/sequence/sequences.h"
#include "features/sequence/sequences_internal.h"
#include "lib/backend_util.h"

static List *noted = NIL;

void
sequences_note(Oid seq)
{
	if (noted != NIL && llast_oid(noted) == seq)
		return;
	remember_oid(TopTransactionContext, &noted, seq);
}

/* See sequences.h. The lock keeps out the session that draws values without the log, until then. */
void
sequences_note_table(Oid relid)
{
	foreach_oid(seq, getOwnedSequences(relid))
	{
		LockRelationOid(seq, ShareRowExclusiveLock);
		sequences_note(seq);
	}
}

List *
sequences_take_noted(void)
{
	List	   *all = noted;

	noted = NIL;
	return all;
}
