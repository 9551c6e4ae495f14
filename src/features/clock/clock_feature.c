/*-------------------------------------------------------------------------
 *
 * clock_feature.c
 *		What Lamport counters register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/clock/lamport.h"

const Feature clock_feature = {
	.shmem_size = lamport_shmem_size,
	.shmem_init = lamport_shmem_init,
	.has_file_of_other_version = lamport_file_is_of_other_version,
	.maintain = lamport_renew_ahead,
};
