/*-------------------------------------------------------------------------
 *
 * register_turn.c
 *		Letting the sessions of one member change a register one after the other.
 *
 * Two proposers that work on one register at the same time make each other's
 * ballots fail. So the sessions of a member take turns, and at most one proposer
 * for each member is left to compete.
 *
 * Paxos is correct without turns, and no session depends on another because of
 * them: a turn ends by itself after TURN_US, and no session waits longer than
 * that. So the turn of a session that has died or stalls needs no clean-up.
 *
 * Shared state: the sessions change a Turn atomically, without a lock. A crash
 * leaves nothing.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"

#include "features/register/register.h"
#include "lib/shared_part.h"

#define TURN_US		INT64CONST(1000000)

/* Registers whose names have the same hash share their turns. */
#define TURNS		256

struct RegisterTurn
{
	pg_atomic_uint64 ends_us;	/* on the monotonic clock; 0: the turn is free */
	ConditionVariable is_free;
};

static RegisterTurn *turns;

/* The end of this session's latest turn, by which the session knows the turn for its own. */
static uint64 own_end_us;

void
register_turn_shmem_init(void)
{
	if (!shared_part(&turns, "pg_quorum register turns", TURNS * sizeof(RegisterTurn)))
		return;
	for (int i = 0; i < TURNS; i++)
	{
		pg_atomic_init_u64(&turns[i].ends_us, 0);
		ConditionVariableInit(&turns[i].is_free);
	}
}

/*
 * Returns the turn, for register_turn_end(). After TURN_US it returns NULL, and the caller goes on
 * without one.
 */
RegisterTurn *
register_turn_take(const text *name)
{
	RegisterTurn *turn = &turns[hash_bytes((const unsigned char *) VARDATA_ANY(name), (int) VARSIZE_ANY_EXHDR(name)) % TURNS];
	const int64 give_up_us = node_monotonic_us() + TURN_US;

	for (;;)
	{
		const int64 now_us = node_monotonic_us();
		uint64		ends_us = pg_atomic_read_u64(&turn->ends_us);

		own_end_us = (uint64) (now_us + TURN_US);
		if (ends_us <= (uint64) now_us && pg_atomic_compare_exchange_u64(&turn->ends_us, &ends_us, own_end_us))
			break;
		if (now_us >= give_up_us)
		{
			turn = NULL;
			break;
		}
		(void) ConditionVariableTimedSleep(&turn->is_free, (long) ((give_up_us - now_us) / 1000 + 1),
										   node_wait_event(QUORUM_WAIT_OTHER));
	}
	ConditionVariableCancelSleep();
	return turn;
}

void
register_turn_end(RegisterTurn *turn)
{
	uint64		expected = own_end_us;

	/* A turn that has run out may be another session's by now. */
	if (turn != NULL && pg_atomic_compare_exchange_u64(&turn->ends_us, &expected, 0))
		ConditionVariableSignal(&turn->is_free);
}
