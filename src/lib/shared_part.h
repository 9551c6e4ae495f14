/*-------------------------------------------------------------------------
 *
 * shared_part.h
 *		One function both requests and initializes a module's shared memory.
 *
 * hooks.c calls each such function twice: when PostgreSQL asks for the size, and when the memory
 * exists. The module's pointer is NULL after the first call.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SHARED_PART_H
#define PGQ_SHARED_PART_H

#include "postgres.h"

#include "miscadmin.h"
#include "storage/shmem.h"

/* In shmem_request_hook this only asks for the room. Later it sets *pointer. True: the part is new, and zeroed. */
static inline bool
shared_part(void *pointer, const char *name, Size size)
{
	bool		found = true;

	if (process_shmem_requests_in_progress)
		RequestAddinShmemSpace(CACHELINEALIGN(size));
	else
		*(void **) pointer = ShmemInitStruct(name, size, &found);
	if (!found)
		memset(*(void **) pointer, 0, size);
	return !found;
}

/* Likewise for a hash table with room for `count` entries. NULL in shmem_request_hook. */
static inline HTAB *
shared_hash(const char *name, int count, HASHCTL *control, int flags)
{
	if (!process_shmem_requests_in_progress)
		return ShmemInitHash(name, count, count, control, flags);
	RequestAddinShmemSpace(hash_estimate_size(count, control->entrysize));
	return NULL;
}

#endif							/* PGQ_SHARED_PART_H */
