/*-------------------------------------------------------------------------
 *
 * unverified.c
 *		See unverified.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/array.h"

#include "lib/internal_sql.h"
#include "copy/unverified.h"
#include "node/node.h"

/* How far the cluster was when the copy was complete, or at a doubtful repair. */
static int64 copied_at = 0;

static void
note_position(void)
{
	copied_at = strtoi64(internal_sql_value("SELECT greatest(max(applied_index), (SELECT last_index FROM quorum._status())) "
											"FROM quorum._members()"), NULL, 10);
}

void
unverified_note_copy(void)
{
	if (member_is(MEMBER_WITNESS))
		return;
	(void) internal_sql_value("INSERT INTO quorum._unverified SELECT table_id FROM quorum.difference ON CONFLICT DO NOTHING");
	note_position();
}

void
unverified_note_doubtful_repair(uint32 table_id)
{
	if (member_is(MEMBER_WITNESS))
		return;
	(void) internal_sql_value("INSERT INTO quorum._unverified VALUES ($1) ON CONFLICT DO NOTHING", SQL_INT8(table_id));
	note_position();
}

/*
 * A mark that we apply before we have caught up, or while we are a learner, may be about damage
 * that is older than our copy. Our copy may then have it too.
 */
void
unverified_note_marks(Datum table_ids)
{
	if (!member_is(MEMBER_WITNESS))
		(void) internal_sql_value("INSERT INTO quorum._unverified SELECT unnest($1) "
								  "WHERE NOT EXISTS (SELECT FROM quorum._members() WHERE node_id = $2 AND is_voter) "
								  "OR $3 ON CONFLICT DO NOTHING",
								  SQL_ARG(INT4ARRAYOID, table_ids), SQL_INT8(node_id()), SQL_BOOL((int64) node_applied_index() < copied_at));
}

void
unverified_note_repair_elsewhere(uint32 table_id)
{
	Datum		id = Int32GetDatum((int32) table_id);

	unverified_note_marks(PointerGetDatum(construct_array(&id, 1, INT4OID, sizeof(int32), true, TYPALIGN_INT)));
}

/*
 * A comparison from before our copy was made has seen other rows than we have, and clears nothing.
 */
void
unverified_note_compared(Datum table_ids, Datum node_ids)
{
	if (!member_is(MEMBER_WITNESS) && (int64) node_applied_index() >= copied_at)
		(void) internal_sql_value("DELETE FROM quorum._unverified WHERE table_id = ANY ($1) AND $3 = ANY ($2)",
								  SQL_ARG(INT4ARRAYOID, table_ids), SQL_ARG(INT8ARRAYOID, node_ids), SQL_INT8(node_id()));
}
