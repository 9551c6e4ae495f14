/*-------------------------------------------------------------------------
 *
 * standby_feature.c
 *		What standbys and archives register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/standby/standby.h"
#include "node/chore.h"

static const Chore chores[] = {
	{
		.name = "note the place of the WAL archive",
		.call = own_archive_note,
	},
	{0}
};

const Feature standby_feature = {
	.shmem_init = own_archive_identify,	/* the control file is there by then */
	.register_workers = own_archive_check,	/* the archiver, in effect */
	.committed = sync_standby_committed,
	.locks_released = sync_standby_wait,
	.fill_report = own_archive_report,
	.chores = chores,
};
