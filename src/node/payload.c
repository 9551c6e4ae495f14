/*-------------------------------------------------------------------------
 *
 * payload.c
 *		Shared memory for a request that does not fit into its mailbox slot.
 *
 * The DSA keeps every segment that it has made for a large allocation. Write
 * sets of rising sizes would fill a small /dev/shm permanently. So a large payload
 * gets a segment of its own, and the DSA has only its handle. The segment is
 * pinned, like the rest of the area, so that it is freed in the same places.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/dsm.h"

#include "node/shared_state.h"

/* Above any chunk of staged rows. */
#define OWN_SEGMENT_BYTES	((Size) (2 * 1024 + 64) * 1024)

static dsm_handle *
handle_of(dsa_pointer payload)
{
	return dsa_get_address(node_dsa(), payload);
}

char *
node_payload_allocate(Size len, dsa_pointer *payload, dsm_segment **mapping)
{
	*mapping = len > OWN_SEGMENT_BYTES ? dsm_create(len, 0) : NULL;
	*payload = dsa_allocate(node_dsa(), *mapping != NULL ? sizeof(dsm_handle) : len);
	pg_atomic_fetch_add_u64(&node_shared->payload_bytes, len);
	if (*mapping == NULL)
		return dsa_get_address(node_dsa(), *payload);
	dsm_pin_segment(*mapping);
	*handle_of(*payload) = dsm_segment_handle(*mapping);
	return dsm_segment_address(*mapping);
}

const uint8 *
node_payload_map(dsa_pointer payload, Size len, dsm_segment **mapping)
{
	*mapping = NULL;
	if (len <= OWN_SEGMENT_BYTES)
		return dsa_get_address(node_dsa(), payload);
	*mapping = dsm_attach(*handle_of(payload));
	if (*mapping == NULL)
		elog(ERROR, "could not map the shared memory of a proposal");
	return dsm_segment_address(*mapping);
}

void
node_payload_unmap(dsm_segment *mapping)
{
	if (mapping != NULL)
		dsm_detach(mapping);
}

void
node_payload_free(dsa_pointer payload, Size len)
{
	if (len > OWN_SEGMENT_BYTES)
		dsm_unpin_segment(*handle_of(payload));
	dsa_free(node_dsa(), payload);
	pg_atomic_fetch_sub_u64(&node_shared->payload_bytes, len);
}
