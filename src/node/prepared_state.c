/*-------------------------------------------------------------------------
 *
 * prepared_state.c
 *		See prepared_state.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/dsa.h"

#include "lib/shared_part.h"
#include "node/node.h"
#include "node/prepared_state.h"

PreparedState *prepared_state = NULL;

void
prepared_shmem_init(void)
{
	if (!shared_part(&prepared_state, "pg_quorum prepared transactions", sizeof(PreparedState)))
		return;
	pg_atomic_init_u64(&prepared_state->image_wanted, 0);
	pg_atomic_init_u64(&prepared_state->image, InvalidDsaPointer);
	pg_atomic_init_u64(&prepared_state->listings_wanted, 0);
	pg_atomic_init_u64(&prepared_state->listings_ready, 0);
	pg_atomic_init_u32(&prepared_state->is_complete, 0);
	pg_atomic_init_u32(&prepared_state->nfailed, 0);
	pg_atomic_init_u32(&prepared_state->can_yield, 0);
	node_init_index(&prepared_state->remade_before);
	pg_atomic_init_u32(&prepared_state->must_yield, 0);
	pg_atomic_init_u32(&prepared_state->yield_wanted, 0);
}
