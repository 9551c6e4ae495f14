/*-------------------------------------------------------------------------
 *
 * take_over.c
 *		What a new writer does before it admits writes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/sequence/sequence_blocks.h"
#include "features/writer/writer_internal.h"

void
writer_take_over(const Appointment *appointment)
{
	sequence_blocks_drop(InvalidOid);
}
