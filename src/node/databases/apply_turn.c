/*-------------------------------------------------------------------------
 *
 * apply_turn.c
 *		The apply workers of a server's databases, and the turn that they pass on.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/procarray.h"

#include "compat.h"
#include "lib/shared_part.h"
#include "lib/sleep.h"
#include "node/databases/apply_turn.h"
#include "node/shared_state.h"

#define MAX_REQUESTS		256
#define TURN_POLL_MS		100
#define EXIT_POLL_MS		1

/* A worker that is asked to exit does so between transactions. After this time it is terminated. */
#define EXIT_PATIENCE_US	INT64CONST(200000)

typedef struct ApplyWorker
{
	bool		is_used;
	DatabaseNumber database;
	int			pid;			/* 0 until the worker has attached */
	uint32		proc;			/* its procno + 1, or likewise 0 */
	bool		is_ready;
	bool		wants_turn;
	bool		must_exit;
} ApplyWorker;

typedef struct ApplyTurnShared
{
	slock_t		mutex;

	/* These two, and a worker's own must_exit, are also read without the lock. */
	ApplyWorker *volatile holder;	/* the worker that has the turn */
	volatile int nwanting;		/* workers with wants_turn */

	ApplyPlace	place;
	DatabaseNumber failed;		/* see apply_worker_has_failed(); HOME_DATABASE if none has */
	int			nrequests;
	DatabaseNumber requests[MAX_REQUESTS];

	/* max_worker_processes of them. The first is home's, and is always used. */
	ApplyWorker workers[FLEXIBLE_ARRAY_MEMBER];
} ApplyTurnShared;

static ApplyTurnShared *shared = NULL;

/* This process's entry, if it is an apply worker. */
static ApplyWorker *me = NULL;

#define HOME_WORKER (&shared->workers[0])

void
apply_turn_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum apply turn", offsetof(ApplyTurnShared, workers) + max_worker_processes * sizeof(ApplyWorker)))
		return;
	SpinLockInit(&shared->mutex);
	HOME_WORKER->is_used = true;
	shared->holder = HOME_WORKER;
}

/* ---------- with the lock held ---------- */

static ApplyWorker *
worker_of(DatabaseNumber database)
{
	for (int i = 0; i < max_worker_processes; i++)
		if (shared->workers[i].is_used && shared->workers[i].database == database)
			return &shared->workers[i];
	return NULL;
}

/* These hold whenever the lock is released. */
static void
check_invariants(void)
{
#ifdef USE_ASSERT_CHECKING
	const ApplyWorker *holder = shared->holder;
	int			nwanting = 0;

	/* Home's worker has its entry even while it restarts, so the turn can always go there. */
	Assert(worker_of(HOME_DATABASE) == HOME_WORKER);
	Assert(!HOME_WORKER->must_exit);

	/* The turn is never lost: it is home's, or that of a database's one running worker. */
	Assert(worker_of(holder->database) == holder);
	Assert(holder == HOME_WORKER || holder->pid != 0);

	/* The owner of the last entry wakes the worker that has the turn. */
	Assert(!holder->is_ready || pg_atomic_read_u32(&node_shared->apply_proc) == holder->proc);

	/* The holder learns of each worker that waits for the turn, and does not wait for itself. */
	for (int i = 0; i < max_worker_processes; i++)
		nwanting += shared->workers[i].is_used && shared->workers[i].wants_turn;
	Assert(nwanting == shared->nwanting);
	Assert(!holder->wants_turn);
#endif
}

static void
release_lock(void)
{
	check_invariants();
	SpinLockRelease(&shared->mutex);
}

/*
 * Returns the process that the caller has to wake. A process that publishes an entry meanwhile
 * may wake the former holder instead, but the new one looks for entries after our wakeup.
 */
static uint32
give_turn(ApplyWorker *to)
{
	/* Only the holder passes the turn, and the next one finds no entry half applied. */
	Assert(shared->holder == me);
	Assert(to == me || !IsTransactionOrTransactionBlock());

	if (to->wants_turn)
		shared->nwanting--;
	to->wants_turn = false;
	pg_atomic_write_u32(&node_shared->apply_proc, to->proc);
	pg_atomic_write_u32(&node_shared->apply_pid, to->pid);

	/*
	 * A worker that is still connecting may wait for the lock on its database, whose owner waits
	 * for an entry. The Raft worker looks for such conflicts only while the apply worker is busy.
	 */
	pg_atomic_write_u64(&node_shared->apply_busy_index,
						to->is_ready || to == HOME_WORKER ? 0 : pg_atomic_read_u64(&node_shared->applied_index) + 1);
	pg_write_barrier();
	shared->holder = to;
	return to->proc;
}

/* ---------- any process ---------- */

/* All zero if the database has no worker. */
static ApplyWorker
copy_worker_of(DatabaseNumber database)
{
	const ApplyWorker *worker;
	ApplyWorker copy;

	SpinLockAcquire(&shared->mutex);
	worker = worker_of(database);
	copy = worker != NULL ? *worker : (ApplyWorker) {0};
	release_lock();
	return copy;
}

int
apply_worker_pid(DatabaseNumber database)
{
	return copy_worker_of(database).pid;
}

/* See node.h. */
void
node_wake_apply(void)
{
	const uint32 holder = pg_atomic_read_u32(&node_shared->apply_proc);

	node_wake_proc(holder);
	if (holder != HOME_WORKER->proc || my_database_number() != HOME_DATABASE)
		node_wake_proc(copy_worker_of(my_database_number()).proc);
}

void
apply_worker_request(DatabaseNumber database)
{
	const ApplyWorker *worker;
	uint32		proc;

	SpinLockAcquire(&shared->mutex);
	worker = worker_of(database);
	if (worker == NULL || worker->must_exit)
	{
		int			at = 0;

		while (at < shared->nrequests && shared->requests[at] != database)
			at++;
		if (at == shared->nrequests && at < MAX_REQUESTS)
			shared->requests[shared->nrequests++] = database;
		worker = HOME_WORKER;
	}
	proc = worker->proc;
	release_lock();
	node_wake_proc(proc);
}

/* Asks the worker to exit; with `only`, just if it serves that database. Returns its pid, or 0 if it need not exit. */
static int
ask_to_exit(ApplyWorker *worker, const DatabaseNumber *only)
{
	int			pid = 0;
	uint32		proc = 0;

	SpinLockAcquire(&shared->mutex);
	if (worker->is_used && worker != me && (only == NULL || worker->database == *only))
	{
		worker->must_exit = true;
		pid = worker->pid;
		proc = worker->proc;
	}
	release_lock();
	node_wake_proc(proc);
	return pid;
}

/* A connecting worker may be waiting for the caller's lock on its database, and does not look at must_exit meanwhile. */
static bool
is_connecting(int pid)
{
	const PGPROC *proc = BackendPidGetProc(pid);

	return proc != NULL && !OidIsValid(proc->databaseId);
}

/* A worker that has yet to attach needs no waiting for: apply_turn_attach() turns it away. */
static void
end_workers(const DatabaseNumber *only)
{
	const int64 patient_until_us = node_monotonic_us() + EXIT_PATIENCE_US;

	for (;;)
	{
		bool		any_runs = false;

		for (int i = 1; i < max_worker_processes; i++)
		{
			const int	pid = ask_to_exit(&shared->workers[i], only);

			any_runs |= pid != 0;
			if (pid != 0 && (node_monotonic_us() > patient_until_us || is_connecting(pid)))
				(void) kill(pid, SIGTERM);
		}
		if (!any_runs)
			return;
		node_pause(EXIT_POLL_MS);
	}
}

void
apply_worker_end(DatabaseNumber database)
{
	end_workers(&database);
}

void
apply_workers_end_all(void)
{
	end_workers(NULL);
}

/* ---------- apply workers ---------- */

bool
apply_turn_attach(void)
{
	const DatabaseNumber database = my_database_number();
	ApplyWorker *worker;

	Assert(me == NULL);

	/* Home reads the applied index next, and no other worker may move it meanwhile. */
	if (database == HOME_DATABASE)
		apply_workers_end_all();

	SpinLockAcquire(&shared->mutex);
	worker = worker_of(database);
	if (worker != NULL && worker->pid == 0 && !worker->must_exit)
	{
		me = worker;
		me->pid = MyProcPid;
		me->proc = compat_my_procno() + 1;
	}

	/* Our predecessor may have exited while it expected a worker. */
	for (int i = 1; database == HOME_DATABASE && i < max_worker_processes; i++)
		shared->workers[i].is_used = false;
	release_lock();

	if (database != HOME_DATABASE)
		node_wake_proc(copy_worker_of(HOME_DATABASE).proc);
	NODE_ASSERT(database != HOME_DATABASE || apply_turn_is_mine());
	return me != NULL;
}

void
apply_turn_ready(void)
{
	SpinLockAcquire(&shared->mutex);
	me->is_ready = true;
	if (shared->holder == me)
		(void) give_turn(me);
	release_lock();
}

void
apply_turn_detach(bool has_failed)
{
	uint32		home;

	if (me == NULL)
		return;
	SpinLockAcquire(&shared->mutex);
	if (me->wants_turn)
		shared->nwanting--;
	if (shared->holder == me && has_failed && !me->must_exit)
		shared->failed = me->database;
	*me = (ApplyWorker) {.is_used = me == HOME_WORKER};
	if (shared->holder == me)
		(void) give_turn(HOME_WORKER);
	home = HOME_WORKER->proc;
	release_lock();
	me = NULL;
	node_wake_proc(home);
}

bool
apply_turn_is_mine(void)
{
	const bool	is_mine = me != NULL && shared->holder == me;

	/* The caller goes on to read what the former holder has written. */
	pg_read_barrier();
	return is_mine;
}

ApplyPlace *
apply_turn_place(void)
{
	Assert(apply_turn_is_mine());
	return &shared->place;
}

void
apply_turn_take(void)
{
	while (!apply_turn_is_mine())
	{
		uint32		holder;

		Assert(me != NULL);
		SpinLockAcquire(&shared->mutex);
		if (shared->holder != me && !me->wants_turn)
		{
			me->wants_turn = true;
			shared->nwanting++;
		}
		holder = shared->holder->proc;
		release_lock();
		node_wake_proc(holder);
		node_pause(TURN_POLL_MS);
	}
}

bool
apply_turn_pass(DatabaseNumber database)
{
	ApplyWorker *to;
	uint32		proc = 0;
	bool		is_passed;

	NODE_ASSERT(apply_turn_is_mine());
	pg_atomic_write_u64(&node_shared->apply_busy_since_us, node_monotonic_us());
	SpinLockAcquire(&shared->mutex);
	to = worker_of(database);

	/* While home's worker restarts, the turn waits for it. */
	is_passed = to == HOME_WORKER || (to != NULL && to->pid != 0 && !to->must_exit);
	if (is_passed)
		proc = give_turn(to);
	release_lock();
	node_wake_proc(proc);
	return is_passed;
}

bool
apply_turn_others_wait(void)
{
	return me != NULL && (((volatile ApplyWorker *) me)->must_exit || (shared->nwanting > 0 && apply_turn_is_mine()));
}

void
apply_turn_serve_others(void)
{
	uint32		proc = 0;

	if (!apply_turn_others_wait())
		return;
	if (me->must_exit)
		proc_exit(0);
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < max_worker_processes && shared->holder == me; i++)
		if (shared->workers[i].wants_turn)
			proc = give_turn(&shared->workers[i]);
	release_lock();
	node_wake_proc(proc);
}

void
apply_turn_stand_in(void)
{
	me = HOME_WORKER;
	NODE_ASSERT(apply_turn_is_mine());
	pg_atomic_write_u32(&node_shared->apply_pid, MyProcPid);
}

/* ---------- home's worker ---------- */

bool
apply_worker_expect(DatabaseNumber database)
{
	ApplyWorker *entry = NULL;

	Assert(me == HOME_WORKER);
	SpinLockAcquire(&shared->mutex);
	if (worker_of(database) == NULL)
	{
		for (int i = 1; i < max_worker_processes && entry == NULL; i++)
			if (!shared->workers[i].is_used)
				entry = &shared->workers[i];
	}
	if (entry != NULL)
		*entry = (ApplyWorker) {.is_used = true,.database = database};
	release_lock();
	return entry != NULL;
}

bool
apply_worker_has_attached(DatabaseNumber database, bool give_up)
{
	ApplyWorker *worker;
	bool		has_attached;

	SpinLockAcquire(&shared->mutex);
	worker = worker_of(database);
	has_attached = worker != NULL && worker->pid != 0;
	if (worker != NULL && !has_attached && give_up)
		worker->is_used = false;
	release_lock();
	return has_attached;
}

bool
apply_worker_has_failed(DatabaseNumber database)
{
	bool		has_failed;

	SpinLockAcquire(&shared->mutex);
	has_failed = shared->failed == database;
	shared->failed = HOME_DATABASE;
	release_lock();
	return has_failed;
}

bool
apply_worker_next_request(DatabaseNumber *database)
{
	bool		is_found;

	SpinLockAcquire(&shared->mutex);
	is_found = shared->nrequests > 0;
	if (is_found)
	{
		*database = shared->requests[0];
		memmove(shared->requests, shared->requests + 1, --shared->nrequests * sizeof(DatabaseNumber));
	}
	release_lock();
	return is_found;
}
