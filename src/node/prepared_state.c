/*-------------------------------------------------------------------------
 *
 * prepared_state.c
 *		See prepared_state.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include "utils/dsa.h"

#include "lib/shared_part.h"
#include "node/databases/apply_turn.h"
#include "node/node.h"
#include "node/prepared_state.h"

PreparedState *prepared_state = NULL;

void
prepared_shmem_init(void)
{
	if (!shared_part(&prepared_state, "pg_quorum prepared transactions",
					 sizeof(PreparedState) + PREPARED_PLACES * sizeof(PreparedDatabase)))
		return;
	pg_atomic_init_u64(&prepared_state->image_wanted, 0);
	pg_atomic_init_u64(&prepared_state->image, InvalidDsaPointer);
	pg_atomic_init_u64(&prepared_state->listings_wanted, 0);
	node_init_index(&prepared_state->remade_before);
	pg_atomic_init_u64(&prepared_state->resume_index, 0);
	pg_atomic_init_u32(&prepared_state->must_yield, 0);
	pg_atomic_init_u32(&prepared_state->places_used, 1);
	for (int i = 0; i < PREPARED_PLACES; i++)
	{
		pg_atomic_init_u32(&prepared_state->databases[i].number, 0);
		pg_atomic_init_u64(&prepared_state->databases[i].listings_ready, 0);
		pg_atomic_init_u32(&prepared_state->databases[i].yield_wanted, 0);
	}
}

PreparedDatabase *
prepared_database_find(DatabaseNumber database)
{
	for (int i = 0; i < PREPARED_PLACES; i++)
		if (pg_atomic_read_u32(&prepared_state->databases[i].number) == database)
			return &prepared_state->databases[i];
	return NULL;
}

void
prepared_database_add(DatabaseNumber database)
{
	PreparedDatabase *place;

	for (int i = 1; (place = prepared_database_find(database)) == NULL; i++)
	{
		uint32		none = 0;
		uint32		used = i;

		if (i == PREPARED_PLACES)
			ereport(ERROR,
					(errcode(ERRCODE_OUT_OF_MEMORY),
					 errmsg("too many databases have prepared transactions"),
					 errhint("Increase max_prepared_transactions on this member.")));
		pg_atomic_compare_exchange_u32(&prepared_state->places_used, &used, i + 1);
		pg_atomic_compare_exchange_u32(&prepared_state->databases[i].number, &none, database);
	}
	place->is_complete = false;
	place->can_yield = true;
}

void
prepared_database_free(PreparedDatabase *place)
{
	place->is_complete = false;
	place->nfailed = 0;
	(void) pg_atomic_exchange_u32(&place->number, 0);
}

void
prepared_ask_to_yield(DatabaseNumber database, TransactionId xid)
{
	PreparedDatabase *place = prepared_database_find(database);

	if (place == NULL || !place->can_yield)
		return;
	pg_atomic_write_u32(&place->yield_wanted, xid);
	apply_worker_request(database);
}

PreparedDatabase
prepared_sum_for(uint64 listing)
{
	PreparedDatabase sum = {.is_complete = true};

	for (int i = 0; i < pg_atomic_read_u32(&prepared_state->places_used); i++)
	{
		PreparedDatabase *place = &prepared_state->databases[i];

		if (i > 0 && pg_atomic_read_u32(&place->number) == 0)
			continue;
		sum.is_complete &= place->is_complete ||
			pg_atomic_read_u64(&place->listings_ready) >= listing;
		sum.can_yield |= place->can_yield;
		sum.nfailed += place->nfailed;
		pg_read_barrier();		/* home becomes complete only after it has added the others */
	}
	return sum;
}
