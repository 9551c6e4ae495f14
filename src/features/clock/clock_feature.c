/*-------------------------------------------------------------------------
 *
 * clock_feature.c
 *		What Lamport counters and the watermark register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/clock/lamport.h"
#include "features/clock/clock_internal.h"
#include "node/chore.h"

static const Chore chores[] = {
	{
		.name = "renew the bounds of Lamport clocks",
		.call = lamport_renew_ahead,
	},
	{0}
};

const Feature clock_feature = {
	.shmem_init = lamport_shmem_init,
	.before_seal = watermark_before_seal,
	.decided = watermark_decided,
	.transaction_end = watermark_transaction_end,
	.check_file_version = lamport_check_file_version,
	.chores = chores,
};
