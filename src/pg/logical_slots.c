/*-------------------------------------------------------------------------
 *
 * logical_slots.c
 *		See logical_slots.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "access/nbtxlog.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "miscadmin.h"
#include "replication/slot.h"

#include "compat.h"
#include "pg/logical_slots.h"
#include "pg/slot_decoding.h"

#define RELEASE_POLL_MS	100

#define is_ours(name, prefix, or_label) \
	(strncmp(name, prefix, strlen(prefix)) == 0 || ((or_label) && slot_has_label(name)))

/* With the slot's mutex. */
static bool
decodes_this_database(const ReplicationSlot *slot)
{
	return slot->in_use && slot->data.database == MyDatabaseId && !compat_slot_is_invalid(slot);
}

static bool
find_slot(bool only_two_phase)
{
	bool		found = false;

	if (!XLogLogicalInfoActive())
		return false;
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots && !found; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		if (!slot->in_use || (only_two_phase && !slot->data.two_phase))
			continue;

		/* A standby that decodes reports a catalog_xmin. */
		SpinLockAcquire(&slot->mutex);
		found = SlotIsPhysical(slot) ? TransactionIdIsValid(slot->data.catalog_xmin) : decodes_this_database(slot);
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return found;
}

bool
logical_slots_in_use(void)
{
	return find_slot(false);
}

bool
logical_slots_have_two_phase(void)
{
	return find_slot(true);
}

bool
logical_slots_have_prefix(const char *prefix, bool or_label)
{
	bool		found = false;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots && !found; i++)
	{
		const ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		found = slot->in_use && is_ours(NameStr(slot->data.name), prefix, or_label);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return found;
}

void
logical_slots_list(const char *prefix, char *names, Size size)
{
	Size		len = 0;

	names[0] = '\0';
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		const ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		const char *name = NameStr(slot->data.name);

		if (slot->in_use && SlotIsLogical(slot) && slot->data.persistency == RS_PERSISTENT &&
			!is_ours(name, prefix, true) && len + strlen(name) + 1 < size)
			len += snprintf(names + len, size - len, "%s ", name);
	}
	LWLockRelease(ReplicationSlotControlLock);
}

/* False if it is not to be invalidated, or has gone meanwhile. */
static bool
take_slot(ReplicationSlot *slot)
{
	for (;;)
	{
		bool		wanted;
		pid_t		user;

		LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
		SpinLockAcquire(&slot->mutex);
		wanted = decodes_this_database(slot);
		user = slot->active_pid;

		/* Acquire the slot under its mutex, as PostgreSQL does when it invalidates one. */
		if (wanted && user == 0)
		{
			slot->active_pid = MyProcPid;
			MyReplicationSlot = slot;
		}
		SpinLockRelease(&slot->mutex);
		LWLockRelease(ReplicationSlotControlLock);
		if (!wanted || user == 0)
		{
			ConditionVariableCancelSleep();
			return wanted;
		}

		/*
		 * The slot is in use. Terminate that process, and look again: its consumer may reconnect.
		 */
		(void) kill(user, SIGTERM);
		(void) ConditionVariableTimedSleep(&slot->active_cv, RELEASE_POLL_MS, WAIT_EVENT_REPLICATION_SLOT_DROP);
	}
}

static void
invalidate_my_slot(const char *reason)
{
	NameData	name = MyReplicationSlot->data.name;

	SpinLockAcquire(&MyReplicationSlot->mutex);
	compat_slot_set_invalid(MyReplicationSlot);
	SpinLockRelease(&MyReplicationSlot->mutex);

	/* Save the state at once. After a crash the slot would otherwise be valid again. */
	ReplicationSlotMarkDirty();
	PG_TRY();
	{
		ReplicationSlotSave();
	}
	PG_FINALLY();
	{
		ReplicationSlotRelease();
	}
	PG_END_TRY();

	/* An invalid slot no longer holds back VACUUM or the removal of WAL. */
	ReplicationSlotsComputeRequiredXmin(false);
	ReplicationSlotsComputeRequiredLSN();
	ereport(WARNING,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("pg_quorum: replication slot \"%s\" was invalidated", NameStr(name)),
			 errdetail_internal("%s", reason),
			 errhint("Its consumer has to copy the tables again, with a new slot. "
					 "A feed, or a slot of the cluster, continues on another member."),
			 errhidecontext(true)));
}

void
logical_slots_invalidate(const char *reason, bool only_labeled)
{
	Assert(MyReplicationSlot == NULL);
	if (XLogLogicalInfoActive() && !only_labeled)
		compat_log_catalog_conflict(GetTopFullTransactionId());
	for (int i = 0; i < max_replication_slots; i++)
		if ((!only_labeled ||
			 slot_has_label(ReplicationSlotCtl->replication_slots[i].data.name.data)) &&
			take_slot(&ReplicationSlotCtl->replication_slots[i]))
			invalidate_my_slot(reason);
}
