/*-------------------------------------------------------------------------
 *
 * unsent.h
 *		How far each member has sent its changes of asynchronous tables.
 *
 * Such a change is acknowledged before it is in the log, so a read index says
 * nothing about it. Each member therefore keeps two readings of its own clock:
 * one from after its last such commit, and one before which all such commits
 * have reached the log. The Raft workers exchange them (raft_worker/unsent.c).
 * Readings of different members are never compared.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_UNSENT_H
#define PGQ_UNSENT_H

#include "postgres.h"

#include "lib/hlc.h"
#include "node/node.h"

typedef struct UnsentState
{
	HlcWord		written;		/* all acknowledged commits were before this */
	HlcWord		sent;			/* all commits before this are in the log, ... */
	uint64		sent_index;		/* ... up to this entry */
	uint64		merged_index;	/* the last batch, of any member, that it has merged */
} UnsentState;

/* Stands for what one member had committed before that reading of its clock. */
typedef struct UnsentMark
{
	uint32		node;
	HlcWord		word;
} UnsentMark;

/* What we know of another member. The times are ours, by node_monotonic_us(). */
typedef struct UnsentPeer
{
	uint32		id;
	char		name[NODE_NAME_LEN];
	bool		is_voter;
	bool		is_witness;
	bool		can_be_asked;	/* it is connected */
	bool		can_send;		/* it has a majority, and applies the log */
	int64		unanswered_us;	/* of our first question since its last answer, or 0 */
	int64		answered_us;	/* of the last question that it has answered */
	int64		complete_us;	/* what it had acknowledged by then is in the log, ... */
	uint64		complete_index; /* ... up to this entry */
	UnsentState state;
} UnsentPeer;

typedef struct UnsentPeers
{
	uint64		conf_index;		/* the entry that has these members */
	uint32		next_id;		/* a lower id that is not among them was removed */
	int			count;
	UnsentPeer	peer[NODE_MAX_MEMBERS];
} UnsentPeers;

/* What a session waits for. */
typedef struct UnsentGoal
{
	/* All that members have acknowledged by that time is in the log; 0: not wanted. */
	int64		as_of_us;

	/* What these stand for is in the log. Those of this member are skipped. */
	const UnsentMark *marks;
	int			nmarks;

	/* The voters have merged this entry; 0: not wanted. */
	uint64		merged_index;
	bool		majority_will_do;

	/* For unsent_check(); 0 at first. */
	int64		begun_us;
	int64		asked_us;
} UnsentGoal;

typedef struct UnsentResult
{
	uint64		index;			/* the changes are in the log up to here */
	int64		as_of_us;		/* at least that of the goal */
	char		missing[NODE_DETAIL_LEN];	/* the members that cannot help */
	char		awaited[NODE_DETAIL_LEN];	/* those that have yet to */
} UnsentResult;

extern void unsent_shmem_init(void);

/* ---------- this member; nothing here throws ---------- */

extern UnsentState unsent_own(void);

/* Returns a reading that is later than all commits so far, and which `sent` will reach. */
extern HlcWord unsent_note_written(void);

/* In the merge worker. */
extern void unsent_attach_worker(bool is_running);
extern void unsent_note_progress(HlcWord sent, uint64 sent_index, uint64 merged_index);
extern bool unsent_take_hurry(void);

/* The merge worker runs wherever there are asynchronous tables. The second ends its rest. */
extern bool unsent_has_worker(void);
extern void unsent_hurry(void);

/* ---------- other members ---------- */

/*
 * True if there is nothing left to wait for. Otherwise the members are asked, and the caller
 * tries again after a pause. At the last try, a member that has not answered counts as missing.
 * Neither waits nor throws.
 */
extern bool unsent_check(UnsentGoal *goal, bool is_last_try, UnsentResult *result);

/* Is it known to be in the log? If so, up to *index. */
extern bool unsent_mark_is_sent(UnsentMark mark, uint64 *index);

/* In the Raft worker. The first is true once after a session has asked. */
extern bool unsent_take_question(void);
extern void unsent_publish(const UnsentPeers *peers);

#endif							/* PGQ_UNSENT_H */
