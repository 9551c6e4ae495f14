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

	/* Simple protocol: which statement of source it is. Extended protocol: -1. */
	int			ordinal;

	/* extended protocol only */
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

typedef enum ReplayPhase
{
	REPLAY_RECORDING,
	REPLAY_FAILED,				/* the transaction is lost, and its recording is kept */
	REPLAY_RUNNING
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
	bool		changes_settings;	/* by SET or set_config() */
	bool		committing;		/* since its last step */
	bool		left_open;		/* by a replay in a pipeline: we commit it at Sync */
	ErrorData  *postponed;		/* replay_postpones_error() */
	int			attempts;
	List	   *notices;		/* output.c */
	List	   *values;			/* effects.c */
	int			values_used;	/* all before this one */
	bool		reads_old_value;

	/* of the running attempt */
	bool		differs;		/* from what the client has seen */
	bool		committed;
	bool		has_rest;		/* a simple query goes on after the last step */
} Recording;

/*
 * The session was idle at its last ReadyForQuery, and has since done no more than bind
 * and finish a lone read. Nothing is recorded or held, so messages pass unseen.
 */
extern bool recording_is_at_rest;

extern Recording recording;
extern ReplayPhase replay_phase;
extern MemoryContext recording_context;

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

/* True: an error raised now would be news to the client. */
extern bool rerun_is_ahead_of_client;

/*
 * Run all steps in a new transaction; false if a result differs. It is committed if
 * the last step does that, or if `synced` and it is no block. deadline: of
 * statement_timeout, 0 for none.
 */
extern bool rerun_steps(bool synced, TimestampTz deadline);

/* The statements of a simple query from this one on, as PostgreSQL would have run them. */
extern void rerun_rest(const char *source, int ordinal);

extern void rerun_commit_left_open(void);

#endif							/* PGQ_REPLAY_INTERNAL_H */
