/*-------------------------------------------------------------------------
 *
 * formation.c
 *		The state of becoming a member by quorum.peers; see formation.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "catalog/pg_authid.h"
#include "commands/extension.h"
#include "storage/fd.h"

#include "lib/database_number.h"
#include "access/xlog.h"
#include "miscadmin.h"

#include "lib/small_file.h"
#include "node/formation.h"
#include "node/own_address.h"
#include "node/shared_state.h"
#include "node/version.h"

#define FOUNDING_FILE	"founding"
#define FOUNDING_PATH	SMALL_FILE_DIRECTORY "/" FOUNDING_FILE
#define ACTION_BITS		8
#define POLL_MS			10

/* If the set-up keeps failing, an administrator has to get in. */
#define EXTENSION_PATIENCE_US	(30 * USECS_PER_SEC)

void
formation_init(void)
{
	/* Clearing the list is how an administrator goes on with fewer members. */
	if (quorum_peers.count == 0)
		(void) unlink(FOUNDING_PATH);
	pg_atomic_init_u32(&node_shared->formation.decision, FORMATION_WAIT);
	pg_atomic_init_u32(&node_shared->formation.has_extension, 0);
	pg_atomic_init_u32(&node_shared->formation.founding, access(FOUNDING_PATH, F_OK) == 0 ? FOUNDING_CLOSED : FOUNDING_OVER);
	member_set_founding(formation_founding() != FOUNDING_OVER);
}

void
formation_publish_superuser(void)
{
	const char *name = GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false);

	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(node_shared->formation.superuser, name, NAMEDATALEN);
	LWLockRelease(node_shared->status_lock);
}

void
formation_copy_superuser(char name[NAMEDATALEN])
{
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	strlcpy(name, node_shared->formation.superuser, NAMEDATALEN);
	LWLockRelease(node_shared->status_lock);
}

void
formation_note_extension(bool exists)
{
	pg_atomic_write_u32(&node_shared->formation.has_extension, exists);
}

static bool
set_up_is_due(void)
{
	return member_is(MEMBER_AWAITING_PEERS) && !RecoveryInProgress() && !IsBinaryUpgrade;
}

void
formation_await_extension(void)
{
	int64		deadline_us = node_monotonic_us() + EXTENSION_PATIENCE_US;

	while (set_up_is_due() && pg_atomic_read_u32(&node_shared->formation.has_extension) == 0 &&
		   version_fits() && node_monotonic_us() < deadline_us)
		node_pause(POLL_MS);
}

bool
formation_lacks_extension(void)
{
	return set_up_is_due() && MyProcPort != NULL && session_in_home_database() &&
		!OidIsValid(get_extension_oid("pg_quorum", true));
}

void
formation_report_no_extension(const char *setting)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this server is not part of a cluster"),
			 errdetail("It is to become so by quorum.peers, but extension \"pg_quorum\" has not been created yet."),
			 errhint("See the server log. SET %s = off for what is meant for this server alone.", setting)));
}

void
formation_decide(FormationAction action, int peer)
{
	pg_atomic_write_u32(&node_shared->formation.decision, (uint32) peer << ACTION_BITS | action);
}

FormationAction
formation_take_decision(int *peer)
{
	uint32		decision = pg_atomic_exchange_u32(&node_shared->formation.decision, FORMATION_WAIT);

	*peer = (int) (decision >> ACTION_BITS);
	return (FormationAction) (decision & ((1 << ACTION_BITS) - 1));
}

Founding
formation_founding(void)
{
	return (Founding) pg_atomic_read_u32(&node_shared->formation.founding);
}

void
formation_set_founding(Founding founding)
{
	if ((founding == FOUNDING_OVER) != (formation_founding() == FOUNDING_OVER))
	{
		if (founding == FOUNDING_OVER)
			(void) durable_unlink(FOUNDING_PATH, ERROR);
		else if (!small_file_write(FOUNDING_FILE, NULL, "", 0))
			ereport(ERROR, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", FOUNDING_PATH)));
	}
	pg_atomic_write_u32(&node_shared->formation.founding, founding);
	member_set_founding(founding != FOUNDING_OVER);
}
