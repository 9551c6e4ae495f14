/*-------------------------------------------------------------------------
 *
 * fatal_attempts.c
 *		See fatal_attempts.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"

#include "features/saga/fatal_attempts.h"
#include "lib/shared_part.h"
#include "node/writer/writer.h"

#define MAX_NOTES	256

typedef struct FatalAttempts
{
	pg_atomic_uint32 next;
	pg_atomic_uint64 notes[MAX_NOTES];
} FatalAttempts;

static FatalAttempts *shared = NULL;

static uint64 current_attempt = 0;	/* 0: none */
static uint64 attempt_writer_since;
static volatile sig_atomic_t terminated_by_other = false;

void
fatal_attempts_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum fatal attempts", sizeof(FatalAttempts)))
		return;
	pg_atomic_init_u32(&shared->next, 0);
	for (int i = 0; i < MAX_NOTES; i++)
		pg_atomic_init_u64(&shared->notes[i], 0);
}

static void
handle_sigterm(int signo, siginfo_t *info, void *context)
{
	int			saved_errno = errno;

	if (info->si_pid != MyProcPid)
		terminated_by_other = true;
	die(signo);
	errno = saved_errno;
}

/* A step that then writes or commits gets a FATAL error. */
static bool
writer_has_changed(void)
{
	return writer_since() != attempt_writer_since || (writer_is_single() && !writer_is_here());
}

static void
note_attempt(int code, Datum arg)
{
	if (current_attempt != 0 && !terminated_by_other && !writer_has_changed())
		pg_atomic_write_u64(&shared->notes[pg_atomic_fetch_add_u32(&shared->next, 1) % MAX_NOTES], current_attempt);
}

void
fatal_attempts_watch(void)
{
	struct sigaction action = {.sa_sigaction = handle_sigterm,.sa_flags = SA_SIGINFO | SA_RESTART};

	/* A handler of pqsignal() does not learn the sender. */
	sigemptyset(&action.sa_mask);
	if (sigaction(SIGTERM, &action, NULL) != 0)
		elog(ERROR, "could not install a signal handler: %m");
	CHECK_FOR_INTERRUPTS();		/* what the former handler has received */
	on_shmem_exit(note_attempt, (Datum) 0);
}

void
attempt_begin(uint64 attempt)
{
	current_attempt = attempt;
	attempt_writer_since = writer_since();
}

void
attempt_end(void)
{
	current_attempt = 0;
}

bool
attempt_was_fatal(uint64 attempt)
{
	for (int i = 0; i < MAX_NOTES; i++)
		if (pg_atomic_read_u64(&shared->notes[i]) == attempt)
			return true;
	return false;
}
