/*-------------------------------------------------------------------------
 *
 * replay_internal.h
 *		What the files of src/replay share. All of it is process-local.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPLAY_INTERNAL_H
#define PGQ_REPLAY_INTERNAL_H

#include "postgres.h"

#include "access/tupdesc.h"
#include "datatype/timestamp.h"
#include "nodes/params.h"
#include "nodes/pg_list.h"
#include "utils/portal.h"

#include "pg/client_messages.h"
#include "replay/replay.h"

/* The first `count` result messages of a statement. */
typedef struct ResultDigest
{
	uint64		count;
	uint64		hash;
} ResultDigest;

/* One statement of the client. */
typedef struct ReplayStep
{
	int			number;			/* its place in Recording.steps */
	const char *source;
	TimestampTz started;
	bool		conforming_strings; /* the setting when source arrived */
	bool		in_block;		/* also in an implicit one */

	/* Simple protocol: which statement of source it is. Extended protocol: -1. */
	int			ordinal;

	/* extended protocol only */
	const char *statement_name; /* NULL: the unnamed one */
	const char *portal_name;
	ParamListInfo params;
	int			nformats;
	int16	   *formats;
	uint32		shape;			/* of the result, which the client has had described */
	uint64		max_rows;		/* 0: none, or not known */

	uint64		rows;			/* sent by the latest run */
	ResultDigest seen;			/* what has left for the client */
	bool		seen_whole;		/* ... includes the last message */
	ResultDigest matched;		/* how much of that the replay has produced */
} ReplayStep;

/*
 * The state of the transaction that the client believes in. Each attempt at it is a
 * transaction of its own to PostgreSQL. replay_enter() has the transitions.
 */
typedef enum ReplayPhase
{
	REPLAY_AT_REST,				/* idle, or but for a lone read; messages pass unseen */
	REPLAY_RECORDING,
	REPLAY_ABSORBING,			/* it has lost, and the error is yet to come as a message */
	REPLAY_LOST,				/* it is rolled back, and its recording is kept */
	REPLAY_BEHIND,				/* an attempt runs what the client takes for done */
	REPLAY_AHEAD,				/* ... and now what the client waits for */
	REPLAY_COMMITTED			/* the attempt cannot be taken back */
} ReplayPhase;

/* The current transaction. What it points to is in recording_context. */
typedef struct Recording
{
	List	   *steps;
	TimestampTz began;			/* now() */
	ReplayStep *current;		/* the one that is being executed, or NULL */
	Portal		stepless;		/* in place of `current`: recording_make_step() */
	bool		forbidden;		/* it cannot be replayed; steps are incomplete */
	bool		is_block;		/* it has had BEGIN */
	bool		committing;		/* since its last step */
	bool		left_open;		/* by a replay in a pipeline, as an implicit block */
	ErrorData  *postponed;		/* replay_postpones_error() */
	int			attempts;
	List	   *notices;		/* output.c */
	bool		differs;		/* the running attempt, from what the client has seen */

	/* effects.c */
	uint64		held_cursors;	/* their state before the transaction */
	int			settings_use;
	int			placeholders;	/* before it had both read and changed settings */
	List	   *values;
	int			values_used;	/* all before this one */
	bool		reads_old_value;
	bool		has_advisory_lock;
} Recording;

extern Recording recording;
extern ReplayPhase replay_phase;
extern MemoryContext recording_context;

static inline void
replay_enter(ReplayPhase phase)
{
	static const uint8 comes_from[] PG_USED_FOR_ASSERTS_ONLY = {
		[REPLAY_AT_REST] = 1 << REPLAY_RECORDING,
		[REPLAY_RECORDING] = PG_UINT8_MAX,	/* an error for the client ends any phase */
		[REPLAY_ABSORBING] = 1 << REPLAY_RECORDING,
		[REPLAY_LOST] = 1 << REPLAY_RECORDING | 1 << REPLAY_ABSORBING | 1 << REPLAY_BEHIND | 1 << REPLAY_AHEAD,
		[REPLAY_BEHIND] = 1 << REPLAY_LOST,
		[REPLAY_AHEAD] = 1 << REPLAY_BEHIND,
		[REPLAY_COMMITTED] = 1 << REPLAY_BEHIND | 1 << REPLAY_AHEAD | 1 << REPLAY_COMMITTED
	};

	Assert((comes_from[phase] & 1 << replay_phase) != 0);
	replay_phase = phase;
}

static inline void
replay_end_rest(void)
{
	if (replay_phase == REPLAY_AT_REST)
		replay_enter(REPLAY_RECORDING);
}

/* ---------- record.c ---------- */

extern void recording_clear(void);
extern void recording_statement(Node *utility, uint64 count);
extern void recording_make_step(void);
extern void recording_statement_done(bool suspended);
extern void recording_interrupted(void);
extern void recording_resume_at(int ordinal);
extern void recording_transaction_end(void);
extern void recording_chain(void);
extern void recording_ready(char status);
extern bool recording_is_replayable(void);
extern uint32 recording_shape(TupleDesc desc);

/* ---------- effects.c ---------- */

/* Would a rollback leave the session as the first run has found it? */
extern bool effects_are_undone(void);
extern void effects_rewind(void);

/* ---------- output.c ---------- */

extern int	output_put(char type, const char *data, size_t len);
extern int	output_hold_row(const char *data, size_t len, ClientPut usual);
extern int	output_release_rows(void);
extern int	output_release(void);
extern void output_detach(void);
extern void output_save(void);
extern void output_restore(void);
extern void output_rewind(void);
extern void output_replies_before(int step);
extern bool output_matches(const ReplayStep *step, bool finished);

/* ---------- rerun.c ---------- */

/* What a step needs while it runs. It is never deleted: a (sub)transaction returns to the context that it began in. */
extern MemoryContext rerun_context;

/*
 * Run all steps in a new transaction; false if a result differs. It is committed if
 * the last step does that, or if `synced` and it is no block. deadline: of
 * statement_timeout, 0 for none.
 */
extern bool rerun_steps(bool synced, TimestampTz deadline);

/* The statements of a simple query after this one, as PostgreSQL would have run them. */
extern void rerun_rest(const ReplayStep *step);

extern void rerun_commit_left_open(void);

#endif							/* PGQ_REPLAY_INTERNAL_H */
