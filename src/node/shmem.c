/*-------------------------------------------------------------------------
 *
 * shmem.c
 *		Shared memory of sessions and the Raft worker: initialization, lock-
 *		free accessors, and the DSA for payloads too large for a mailbox slot.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "lib/disk_reserve.h"
#include "lib/shared_part.h"
#include "lib/sleep.h"
#include "node/log_room.h"
#include "node/raft_worker/worker.h"
#include "node/timeouts.h"
#include "postmaster/bgworker.h"
#include "storage/procarray.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "feature.h"
#include "lib/background_job.h"
#include "node/formation.h"
#include "node/own_address.h"
#include "node/readindex.h"

#define NODE_TRANCHE "pg_quorum_node"

NodeShared *node_shared = NULL;

static dsa_area *attached_area = NULL;

/* The initial state depends on the Raft worker's files. A clone of another member stays out. */
static MemberPhase
first_phase(void)
{
	bool		is_copy;

	former_member_finish();
	is_copy = former_member_note_copy();
	if (access(NODE_LOG_DIRECTORY, F_OK) != 0 && former_member_own_id() == 0)
		return PHASE_ALONE;
	return is_copy ? PHASE_STOPPED : PHASE_STARTING;
}

void
node_shmem_init(void)
{
	const Size	size = offsetof(NodeShared, slots) + MaxBackends * sizeof(NodeSlot);
	const bool	is_new = shared_part(&node_shared, "pg_quorum node", size);
	MemberPhase phase;
	LWLockPadded *locks;
	dsa_area   *area;

	node_reads_shmem_init();
	member_causes_shmem_init();
	if (process_shmem_requests_in_progress)
	{
		member_shmem_init(PHASE_ALONE, false, NULL);	/* only asks for the room */
		RequestNamedLWLockTranche(NODE_TRANCHE, 3);
		return;
	}
	phase = first_phase();

	/* On a full disk PostgreSQL could not end recovery, and no session could begin. */
	if (!IsUnderPostmaster)
		disk_reserve_give_some();

	attached_area = NULL;
	node_wait_events_init();
	member_shmem_init(phase, quorum_peers.count > 0, &node_shared->applied_index);
	if (!is_new)
		return;

	locks = GetNamedLWLockTranche(NODE_TRANCHE);
	node_shared->status_lock = &locks[0].lock;
	node_shared->wait_lock = &locks[2].lock;
	pg_atomic_init_u64(&node_shared->wait_least, PG_UINT64_MAX);
	dlist_init(&node_shared->waiters);
	pg_atomic_init_u64(&node_shared->replay.last_index, 0);
	pg_atomic_init_u64(&node_shared->replay.opened_us, 0);
	pg_atomic_init_u64(&node_shared->flow.pause_ns_per_byte, 0);
	pg_atomic_init_u64(&node_shared->flow.majority_applied, 0);
	pg_atomic_init_u64(&node_shared->flow.waited_us, 0);
	pg_atomic_init_u64(&node_shared->flow.statements_us, 0);
	version_shmem_init(&node_shared->versions);
	pg_atomic_init_u32(&node_shared->id, 0);
	pg_atomic_init_u32(&node_shared->incarnation, 0);
	pg_atomic_init_u64(&node_shared->xact_id_counter, 0);
	pg_atomic_init_u32(&node_shared->log_number, 0);
	pg_atomic_init_u64(&node_shared->commit_index, 0);
	node_init_index(&node_shared->applied_index);
	node_init_index(&node_shared->flushed_index);
	pg_atomic_init_u64(&node_shared->suspect_index, 0);
	node_init_index(&node_shared->committing_index);
	pg_atomic_init_u32(&node_shared->committing_xid, 0);
	node_init_index(&node_shared->start_index);
	for (int i = 0; i < NODE_COMMIT_ORDER_RING; i++)
	{
		pg_atomic_init_u32(&node_shared->owner[i], 0);
		pg_atomic_init_u64(&node_shared->commits[i].index, 0);
		pg_atomic_init_u64(&node_shared->commits[i].first, 0);
		pg_atomic_init_u64(&node_shared->commits[i].xid, 0);
		pg_atomic_init_u64(&node_shared->commits[i].rows_xid, 0);
	}
	pg_atomic_init_u64(&node_shared->applied_wanted, PG_UINT64_MAX);
	node_kind_init();
	if (access(NODE_DIRECTORY "/" NODE_DISSOLVED_FILE, F_OK) == 0)
		(void) member_set_dissolved();
	pg_atomic_init_u64(&node_shared->tablesync_least, 0);
	pg_atomic_init_u64(&node_shared->tablesync_hold, 0);
	pg_atomic_init_u64(&node_shared->log_first, 0);
	pg_atomic_init_u64(&node_shared->log_room, LOG_ROOM_AMPLE);
	node_init_index(&node_shared->archived_index);
	node_init_index(&node_shared->archive_wanted);
	pg_atomic_init_u32(&node_shared->maintenance_proc, 0);
	pg_atomic_init_u64(&node_shared->max_loop_us, 0);
	pg_atomic_init_u64(&node_shared->raft_term, 0);
	pg_atomic_init_u64(&node_shared->raft_commit, 0);
	pg_atomic_init_u64(&node_shared->durable_commit, 0);
	pg_atomic_init_u64(&node_shared->raft_last, 0);
	pg_atomic_init_u32(&node_shared->client_seen, 0);
	pg_atomic_init_u64(&node_shared->gathered, 0);
	pg_atomic_init_u64(&node_shared->gather_index, 0);
	pg_atomic_init_u32(&node_shared->is_distant, 0);
	pg_atomic_init_u32(&node_shared->peers_stopped, 0);
	pg_atomic_init_u32(&node_shared->raft_proc, 0);
	pg_atomic_init_u32(&node_shared->apply_proc, 0);
	pg_atomic_init_u32(&node_shared->apply_pid, 0);
	pg_atomic_init_u64(&node_shared->apply_busy_index, 0);
	pg_atomic_init_u64(&node_shared->apply_busy_since_us, 0);
	pg_atomic_init_u32(&node_shared->stack_head, NODE_STACK_END);
	pg_atomic_init_u32(&node_shared->sql_role_wanted, 0);
	pg_atomic_init_u32(&node_shared->sql_role_set, 0);
	node_shared->sql_key_is_stale = true;	/* there is none yet */
	pg_atomic_init_u64(&node_shared->payload_bytes, 0);
	formation_init();

	/*
	 * the initial state, until the worker sets it; on a standby the worker
	 * never runs
	 */
	strlcpy(node_shared->status.role, member_phase_role(phase), sizeof(node_shared->status.role));
	strlcpy(node_shared->status.detail,
			phase == PHASE_STOPPED ? "this server is a standby of a member, or is still in recovery" :
			phase == PHASE_STARTING ? "the Raft worker is starting" : "",
			sizeof(node_shared->status.detail));
	if (phase == PHASE_STOPPED)
		member_set_causes(CAUSES_OF_RAFT_WORKER, CAUSE_COPY);

	for (int i = 0; i < MaxBackends; i++)
	{
		NodeSlot   *slot = &node_shared->slots[i];

		SpinLockInit(&slot->mutex);
		slot->state = SLOT_FREE;
		slot->large = InvalidDsaPointer;
		pg_atomic_init_u32(&slot->queued, 0);
		pg_atomic_init_u32(&slot->next, NODE_STACK_END);
	}

	area = dsa_create_in_place(node_shared->dsa_space, NODE_DSA_INITIAL,
							   locks[1].lock.tranche, NULL);
	dsa_pin(area);
	dsa_detach(area);
}

/* Attach once per process, until it exits. */
dsa_area *
node_dsa(void)
{
	if (attached_area == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

		attached_area = dsa_attach_in_place(node_shared->dsa_space, NULL);
		dsa_pin_mapping(attached_area);
		MemoryContextSwitchTo(old);
	}
	return attached_area;
}

void
node_register_workers(void)
{
	BackgroundWorker worker;

	/* It connects to no database, only so that pg_stat_activity shows it. */
	jobworker_describe(&worker, "pg_quorum raft worker", "node_raft_main", 1);
	RegisterBackgroundWorker(&worker);
	jobworker_describe(&worker, APPLY_WORKER_TYPE, "replication_apply_main", 1);
	RegisterBackgroundWorker(&worker);
}

bool
node_is_loaded(void)
{
	return node_shared != NULL;
}

int
node_apply_pid(void)
{
	return (int) pg_atomic_read_u32(&node_shared->apply_pid);
}

NodeWaitState
node_wait_state(int procno)
{
	/* a racy peek: the detector looks again before it acts */
	switch (node_shared->slots[procno].state)
	{
		case SLOT_POSTED:
		case SLOT_TAKING:
		case SLOT_TAKEN:
			return NODE_WAIT_VERDICT;
		case SLOT_DECIDED:
			return NODE_WAIT_COMMIT_ORDER;
		default:
			return NODE_WAIT_NONE;
	}
}

bool
node_anyone_waits_to_commit(void)
{
	for (int i = 0; i < MaxBackends; i++)
		if (i != compat_my_procno() && node_wait_state(i) == NODE_WAIT_COMMIT_ORDER)
			return true;
	return false;
}

bool
node_anyone_waits(void)
{
	return pg_atomic_read_u64(&node_shared->wait_least) != PG_UINT64_MAX ||
		node_anyone_waits_to_commit();
}

void
node_require_loaded(void)
{
	if (node_shared == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum must be loaded via shared_preload_libraries"),
				 errhint("Add pg_quorum to shared_preload_libraries and restart the server.")));
}

void
node_report_no_quorum(const char *detail, const char *otherwise)
{
	/* A session that is being terminated has withdrawn its request itself. */
	if (ProcDiePending)
		CHECK_FOR_INTERRUPTS();
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the cluster has no quorum"),
			 errdetail("%s", detail[0] ? detail : otherwise),
			 errhint("Nothing was changed. Retry when quorum.status shows has_quorum.")));
}

uint32
node_peers_stopped(void)
{
	return node_shared ? pg_atomic_read_u32(&node_shared->peers_stopped) : 0;
}

uint32
node_id(void)
{
	return node_shared ? pg_atomic_read_u32(&node_shared->id) : 0;
}

uint32
node_incarnation(void)
{
	return node_shared ? pg_atomic_read_u32(&node_shared->incarnation) : 0;
}

bool		node_session_is_background = false;

/* Read first, so that sessions rarely write the cache line. */
void
node_note_client(void)
{
	if (MyBackendType == B_BACKEND && !node_session_is_background && pg_atomic_read_u32(&node_shared->client_seen) == 0)
		pg_atomic_write_u32(&node_shared->client_seen, 1);
}

bool
node_is_alone(void)
{
	bool		alone;

	if (node_shared == NULL)
		return true;
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	alone = node_shared->status.nmembers <= 1;
	LWLockRelease(node_shared->status_lock);
	return alone;
}

int
node_member_major(const char *name)
{
	const NodeStatus *status = &node_shared->status;
	uint32		version = COMPAT_SERVER_VERSION;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	for (int i = 0; i < status->nmembers; i++)
		if (strcmp(status->members[i].name, name) == 0 && status->members[i].report.server_version != 0)
			version = status->members[i].report.server_version;
	LWLockRelease(node_shared->status_lock);
	return version / 10000;
}

void
node_note_failing_job(bool is_further, const char *relation)
{
	const char *shown = relation != NULL ? relation : "";

	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(node_shared->failing_jobs[is_further], shown, pg_mbcliplen(shown, (int) strlen(shown), REPORT_TEXT_LEN - 1) + 1);
	LWLockRelease(node_shared->status_lock);
}

int
node_other_members(uint32 ids[NODE_MAX_MEMBERS])
{
	int			n = 0;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	for (int i = 0; i < node_shared->status.nmembers; i++)
		if (node_shared->status.members[i].id != node_id())
			ids[n++] = node_shared->status.members[i].id;
	LWLockRelease(node_shared->status_lock);
	return n;
}

uint64
node_applied_index(void)
{
	return node_shared ? pg_atomic_read_u64(&node_shared->applied_index) : 0;
}

uint64
node_max_loop_us(void)
{
	return pg_atomic_read_u64(&node_shared->max_loop_us);
}

uint64
node_commit_index(void)
{
	return node_shared ? pg_atomic_read_u64(&node_shared->commit_index) : 0;
}

uint64
node_known_commit_index(void)
{
	return node_shared ? Max(pg_atomic_read_u64(&node_shared->raft_commit),
							 pg_atomic_read_u64(&node_shared->applied_index)) : 0;
}

uint64
node_durable_commit_index(void)
{
	return node_shared ? Max(pg_atomic_read_u64(&node_shared->durable_commit), node_commit_index()) : 0;
}

bool
node_cluster_id(pg_uuid_t *id)
{
	static const pg_uuid_t none;

	if (!member_may(NEED_MEMBERSHIP))
		return false;
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	*id = node_shared->status.cluster_id;
	LWLockRelease(node_shared->status_lock);
	return memcmp(id, &none, sizeof(none)) != 0;
}

/*
 * See node.h. A commit becomes visible (ProcArrayEndTransaction) a moment
 * before applied_index counts it (XACT_EVENT_COMMIT). The process that locks a row in
 * that moment has seen the entry and must have it in its snapshot index.
 */
uint64
node_snapshot_index(void)
{
	for (int spins = 0;; spins++)
	{
		uint64		applied = pg_atomic_read_u64(&node_shared->applied_index);
		uint64		committing;
		TransactionId xid;

		pg_read_barrier();
		committing = pg_atomic_read_u64(&node_shared->committing_index);
		if (committing <= applied)
			return applied;
		pg_read_barrier();
		xid = pg_atomic_read_u32(&node_shared->committing_xid);
		if (!TransactionIdIsValid(xid) || TransactionIdIsInProgress(xid))
		{
			/* Retry if the pair changed while we read it. */
			pg_read_barrier();
			if (pg_atomic_read_u64(&node_shared->committing_index) == committing &&
				pg_atomic_read_u32(&node_shared->committing_xid) == xid &&
				pg_atomic_read_u64(&node_shared->applied_index) == applied)
				return applied;
			continue;
		}
		/* Visible but not yet counted; the committing process waits for nothing. */
		if (spins < 100)
			pg_spin_delay();
		else
			node_nap(20);
	}
}

RaftXactId
node_next_xact_id(void)
{
	node_require(NEED_MEMBERSHIP);
	return node_fresh_xact_id();
}

RaftXactId
node_fresh_xact_id(void)
{
	RaftXactId	xact_id = {0};

	xact_id.node = pg_atomic_read_u32(&node_shared->id);
	xact_id.incarnation = pg_atomic_read_u32(&node_shared->incarnation);
	xact_id.counter = pg_atomic_fetch_add_u64(&node_shared->xact_id_counter, 1) + 1;
	return xact_id;
}

/*
 * Publish the id of this session's open transaction, or 0 when it ends. While
 * published, its status is "in progress" (node/raft_worker/xact_status.c).
 */
void
node_set_open(uint64 counter, const char *role)
{
	NodeSlot   *slot = &node_shared->slots[compat_my_procno()];

	SpinLockAcquire(&slot->mutex);
	slot->open_counter = counter;
	if (counter != 0)
		strlcpy(slot->open_role, role, sizeof(slot->open_role));
	SpinLockRelease(&slot->mutex);
}

char *
node_xact_id_out(RaftXactId xact_id)
{
	char		code[NODE_XACT_CODE_LEN] = "";

	FEATURES_CALL(xact_id_code, xact_id, code);
	return psprintf("%u-%u-" UINT64_FORMAT "%s%s", xact_id.node, xact_id.incarnation, (uint64) xact_id.counter,
					code[0] ? "-" : "", code);
}

/*
 * Parse a transaction id. *code points into the text, and is empty if absent.
 */
bool
node_xact_id_in(const char *text, RaftXactId *xact_id, const char **code)
{
	unsigned long long parts[3];
	const char *c = text;

	for (int i = 0; i < 3; i++)
	{
		char	   *end;

		if (*c < '0' || *c > '9')
			return false;
		errno = 0;
		parts[i] = strtoull(c, &end, 10);
		if (errno != 0 || (i < 2 && parts[i] > UINT32_MAX) || (*end != '-' && (i < 2 || *end != '\0')))
			return false;
		c = end + (*end == '-');
	}
	*code = c;
	if (c[0] == '\0' ? c[-1] == '-' : strspn(c, "0123456789abcdef") != NODE_XACT_CODE_LEN - 1 || c[NODE_XACT_CODE_LEN - 1] != '\0')
		return false;
	xact_id->node = (uint32) parts[0];
	xact_id->incarnation = (uint32) parts[1];
	xact_id->counter = parts[2];
	return xact_id->node != 0 && xact_id->incarnation != 0 && xact_id->counter != 0;
}

char *
node_log_dir(void)
{
	return psprintf("%s/%s", DataDir, NODE_LOG_DIRECTORY);
}

void
node_reads_shmem_init(void)
{
	const Size	size = offsetof(NodeReads, slots) + MaxBackends * sizeof(ReadSlot);

	if (!shared_part(&node_reads, "pg_quorum reads", size))
		return;
	pg_atomic_init_u64(&node_reads->last_ticket, 0);
	pg_atomic_init_u64(&node_reads->wake_at, 0);
	pg_atomic_init_u64(&node_reads->begun, 0);
	node_init_index(&node_reads->done_index);
	pg_atomic_init_u64(&node_reads->done_ticket, 0);
	pg_atomic_init_u32(&node_reads->done_count, 0);
	pg_atomic_init_u32(&node_reads->any_on_latch, 0);
	node_init_index(&node_reads->fresh_index);
	pg_atomic_init_u64(&node_reads->fresh_us, 0);
	pg_atomic_init_u64(&node_reads->lease_until_us, 0);
	pg_atomic_init_u64(&node_reads->lease_wanted_us, 0);
	pg_atomic_init_u64(&node_reads->demand_us, 0);
	pg_atomic_init_u64(&node_reads->demand_staleness_us, 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		pg_atomic_init_u64(&node_reads->slots[i].ticket, 0);
		pg_atomic_init_u32(&node_reads->slots[i].on_latch, 0);
	}
}

bool
node_tablesync_wanted(uint64 *least)
{
	if (!member_is(MEMBER_SYNCING))
		return false;
	pg_read_barrier();
	*least = pg_atomic_read_u64(&node_shared->tablesync_least);
	return true;
}

bool
node_is_distant(void)
{
	return pg_atomic_read_u32(&node_shared->is_distant) != 0;
}

/* ---------- status.h ---------- */

NodeStatus *
node_status(void)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	memcpy(status, &node_shared->status, offsetof(NodeStatus, members) + node_shared->status.nmembers * sizeof(NodeMemberStatus));
	LWLockRelease(node_shared->status_lock);
	return status;
}

bool
member_is_responsive(const NodeMemberStatus *member)
{
	return member->reachable && GetCurrentTimestamp() - member->last_contact <= REPLACE_SILENCE_US;
}

/* A Raft worker that hangs cannot say so, and what it has said last is out of date. */
MemberCauses
node_own_causes(void)
{
	return (member_is(MEMBER_HANGING) ? CAUSE_HANG : member_causes(CAUSES_OF_RAFT_WORKER)) |
		member_causes(CAUSES_OF_APPLY_WORKER);
}

MemberCauses
node_get_apply_detail(char detail[NODE_DETAIL_LEN])
{
	MemberCauses causes;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	strlcpy(detail, node_shared->apply_detail, NODE_DETAIL_LEN);
	causes = member_causes(CAUSES_OF_APPLY_WORKER);
	LWLockRelease(node_shared->status_lock);
	return causes;
}

void
node_get_probed(NodeSqlAddress *sql)
{
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	*sql = node_shared->probed;
	LWLockRelease(node_shared->status_lock);
}
