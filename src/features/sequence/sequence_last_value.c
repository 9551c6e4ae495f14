/*-------------------------------------------------------------------------
 *
 * sequence_last_value.c
 *		On the one writer, last_value is the last value that was drawn.
 *
 * The relation says how far the values are claimed. A poller that took that for
 * its high-water mark would skip the rest of the block. With several writers no
 * member knows better, and other members that copy a sequence need the claims.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/fmgrprotos.h"

#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences_internal.h"
#include "lib/process_frame.h"
#include "lib/replace_calls.h"
#include "node/writer/writer.h"

PG_FUNCTION_INFO_V1(quorum_sequence_last_value);
PG_FUNCTION_INFO_V1(quorum_sequence_last_value_column);

static int64
last_drawn(Oid seq, int64 claimed)
{
	if (!writer_is_here() || frame_active || !sequences_session())
		return claimed;
	return sequence_blocks_last_taken(seq, sequence_storage(seq), claimed);
}

/* pg_sequence_last_value(sequence) */
Datum
quorum_sequence_last_value(PG_FUNCTION_ARGS)
{
	Datum		claimed;

	replace_calls_check_privilege(fcinfo);
	claimed = pg_sequence_last_value(fcinfo);
	if (fcinfo->isnull)
		PG_RETURN_NULL();
	PG_RETURN_INT64(last_drawn(PG_GETARG_OID(0), DatumGetInt64(claimed)));
}

/* pg_sequence_last_value(sequence, last_value). Any role can call it with a guess. */
Datum
quorum_sequence_last_value_column(PG_FUNCTION_ARGS)
{
	if (pg_class_aclcheck(PG_GETARG_OID(0), GetUserId(), ACL_SELECT | ACL_USAGE) != ACLCHECK_OK)
		PG_RETURN_DATUM(PG_GETARG_DATUM(1));
	PG_RETURN_INT64(last_drawn(PG_GETARG_OID(0), PG_GETARG_INT64(1)));
}
