/*-------------------------------------------------------------------------
 *
 * test_gathering.c
 *		How long a strong read waits for its round to begin.
 *
 * This file plays the sessions, the core and the clock. The worker runs only
 * when a session wakes it or its deadline has come, so a missed wakeup, which
 * the next heartbeat would hide on a server, leaves a read waiting for good.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "node/raft_worker/worker.h"
#include "node/readindex.h"

#define CHECKS_ARE_FATAL
#include "../../lib/tools/cases.h"

#define SESSIONS		64
#define LONGEST_WAIT_US	1000

static Worker worker;
static int64 deadline_us;		/* of the sleeping worker */
static uint64 open_round;		/* what the core has been asked; 0: nothing */

/* ---------- what the subject needs of a server ---------- */

int			MaxBackends = SESSIONS;
int			quorum_heartbeat_interval_ms = 50;
int			quorum_election_timeout_ms = 500;
NodeShared *node_shared;
NodeReads  *node_reads;

extern void assertion_failed(const char *condition);

void
assertion_failed(const char *condition)
{
	fail_at(__FILE__, __LINE__, "assertion %s", condition);
}

int64
node_monotonic_us(void)
{
	return worker.now_us;
}

void
node_reads_wake(uint32 batches)
{
}

void
raft_read_index(Raft *r, uint64_t id, int64_t now_us)
{
	CHECK_EQ(open_round, 0);
	open_round = id;
}

uint64_t
raft_commit_index(const Raft *r)
{
	return 1;
}

int64_t
raft_lease_until(const Raft *r)
{
	return 0;
}

/* ---------- events ---------- */

static void
run_worker(void)
{
	(void) read_run(&worker);
	deadline_us = read_deadline(&worker);
	CHECK(deadline_us > worker.now_us);
}

static void
start_worker(void)
{
	free(node_reads);
	node_reads = calloc(1, sizeof(NodeReads) + SESSIONS * sizeof(ReadSlot));
	CHECK(node_reads != NULL);
	worker.now_us = 1000000;
	open_round = 0;
	read_init(&worker);
	run_worker();
}

static void
let_pass(int64 us)
{
	int64		end_us = worker.now_us + us;

	while (deadline_us <= end_us)
	{
		worker.now_us = deadline_us;
		run_worker();
	}
	worker.now_us = end_us;
}

/* Each as node_read_index() does it. */
static void
readers_arrive(int readers)
{
	for (int i = 0; i < readers; i++)
		if (pg_atomic_add_fetch_u64(&node_reads->last_ticket, 1) >= pg_atomic_read_u64(&node_reads->wake_at))
			run_worker();
}

/* Returns how many reads the round has served. */
static int
answer_round(void)
{
	RaftRead	answer = {.id = open_round,.ok = true,.index = 1};
	uint64		before = pg_atomic_read_u64(&node_reads->done_ticket);

	MUST(open_round != 0, "no round has begun");
	open_round = 0;
	read_answered(&worker, &answer, 1);
	run_worker();
	return (int) (pg_atomic_read_u64(&node_reads->done_ticket) - before);
}

/* They arrive together, and no round of theirs may be late. */
static void
serve(int readers)
{
	readers_arrive(readers);
	while (readers > 0)
	{
		let_pass(LONGEST_WAIT_US);
		readers -= answer_round();
	}
}

/* ---------- tests ---------- */

static void
lone_reader_does_not_wait(void)
{
	for (int i = 0; i < 10; i++)
	{
		readers_arrive(1);
		CHECK_EQ(answer_round(), 1);
	}
}

static void
returning_readers_share_a_round(void)
{
	serve(SESSIONS);
	readers_arrive(SESSIONS);
	CHECK(answer_round() > SESSIONS / 2);
}

static void
readers_that_left_hold_up_nobody(void)
{
	static const int pauses_us[] = {0, 1, LONGEST_WAIT_US - 1, LONGEST_WAIT_US, 10 * LONGEST_WAIT_US};

	for (int many = 1; many <= SESSIONS; many++)
		for (int few = 1; few <= many; few++)
			for (size_t p = 0; p < lengthof(pauses_us); p++)
			{
				trace("%d readers, then %d at intervals of %d us", many, few, pauses_us[p]);
				start_worker();
				serve(many);
				for (int i = 0; i < 10; i++)
				{
					let_pass(pauses_us[p]);
					serve(few);
				}
			}
}

static void
readers_that_left_are_forgotten(void)
{
	serve(SESSIONS);
	for (int i = 0; i < SESSIONS; i++)
		serve(1);
	lone_reader_does_not_wait();
}

static void
idle_worker_has_no_deadline(void)
{
	serve(SESSIONS);
	let_pass(LONGEST_WAIT_US);
	CHECK_EQ(deadline_us, INT64_MAX);
}

int
main(int argc, char **argv)
{
	static const Test tests[] = {
		TEST(lone_reader_does_not_wait),
		TEST(returning_readers_share_a_round),
		TEST(readers_that_left_hold_up_nobody),
		TEST(readers_that_left_are_forgotten),
		TEST(idle_worker_has_no_deadline),
		{NULL, NULL}
	};
	static const Test *const tables[] = {tests, NULL};

	return run_tests(argc, argv, tables, start_worker, NULL);
}
