/*-------------------------------------------------------------------------
 *
 * prepared_state.c
 *		See prepared_state.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/shmem.h"
#include "utils/dsa.h"

#include "node/prepared_state.h"

PreparedState *prepared_state = NULL;

Size
prepared_shmem_size(void)
{
	return MAXALIGN(sizeof(PreparedState));
}

void
prepared_shmem_init(void)
{
	bool		found;

	prepared_state = ShmemInitStruct("pg_quorum prepared transactions", prepared_shmem_size(), &found);
	if (found)
		return;
	pg_atomic_init_u64(&prepared_state->image_wanted, 0);
	pg_atomic_init_u64(&prepared_state->image, InvalidDsaPointer);
	pg_atomic_init_u64(&prepared_state->listings_wanted, 0);
	pg_atomic_init_u64(&prepared_state->listings_ready, 0);
	pg_atomic_init_u32(&prepared_state->is_complete, 0);
	pg_atomic_init_u32(&prepared_state->nfailed, 0);
	pg_atomic_init_u32(&prepared_state->can_yield, 0);
	pg_atomic_init_u32(&prepared_state->must_yield, 0);
	pg_atomic_init_u32(&prepared_state->yield_wanted, 0);
}
