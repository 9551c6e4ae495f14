/*-------------------------------------------------------------------------
 *
 * shared_part.h
 *		One function both requests and initializes a module's shared memory.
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
		RequestAddinShmemSpace(size);
	else
		*(void **) pointer = ShmemInitStruct(name, size, &found);
	if (!found)
		memset(*(void **) pointer, 0, size);
	return !found;
}

#endif							/* PGQ_SHARED_PART_H */
