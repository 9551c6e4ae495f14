/*-------------------------------------------------------------------------
 *
 * rlog.h
 *		Public header of the durable log: segments of checksummed records, and
 *		a small metadata file (identity, term and vote, configuration).
 *
 * Pure C11: no PostgreSQL, no libuv, no threads, no clock. All file operations
 * go through RlogEnv, so that the simulator can put a faulty disk under it.
 *
 * Threads: an Rlog belongs to one thread (the event loop). The only thing that
 * may run elsewhere is rlog_io_run() on an RlogIo: it touches nothing but the
 * RlogIo and the files. What is appended while a round is in progress goes into
 * the next one (group commit):
 *
 *		rlog_append(...);  rlog_set_hard_state(...);  rlog_truncate_suffix(...)
 *		io = rlog_io_begin(log);		-- NULL: nothing to do, or not yet
 *		rlog_io_run(io);				-- on a pool thread: write, fdatasync
 *		rlog_io_done(log, io);			-- back on the loop: durable now
 *
 * After rlog_io_done everything appended, truncated or set before its
 * rlog_io_begin is durable, in order: a crash in between leaves what some
 * prefix of those calls would have left. The first failed write or sync
 * poisons the log until it is reopened.
 *
 * Overlapping rounds. After rlog_set_overlap(), a round that only appends may
 * begin while others of its kind are in progress. Such rounds may run in any
 * order and at once, but the caller must end them in the order of their
 * beginning. If one fails, the later ones fail in the same way.
 *
 * Full disk. One spare segment is kept ahead. When it cannot be made,
 * rlog_health() returns RLOG_NO_SPACE while appends still fit into the current
 * segment. When a round cannot be written at all, rlog_io_done() returns
 * RLOG_NO_SPACE: what was not written stays queued, in order, and the log is
 * not poisoned (a write that was refused for lack of space has lost nothing,
 * unlike a sync). rlog_io_begin() then makes a new attempt with every
 * RLOG_RETRY_CALLS-th call only, so that a loop which calls it all the time
 * does not spin; call it from a timer too. Health is RLOG_OK again once the
 * spare exists.
 *
 * The commit index is kept as a hint: at most the last index that was durable
 * when it was written, so after a crash it is never above rlog_last_index().
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RLOG_H
#define PGQ_RLOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RLOG_ERROR_LEN 256
#define RLOG_RETRY_CALLS 32
#define RLOG_MAX_ROUNDS 8		/* in progress at once */
#define RLOG_MAX_CONF 65000		/* bytes of rlog_set_conf */

typedef enum RlogStatus
{
	RLOG_OK = 0,
	RLOG_END,					/* reader: nothing (yet) at that index */
	RLOG_COMPACTED,				/* that index was truncated away */
	RLOG_NOT_FOUND,				/* no log in this directory */
	RLOG_EXISTS,				/* rlog_create: there is one */
	RLOG_DAMAGED,				/* acknowledged records cannot be read */
	RLOG_IO_ERROR,				/* the log is poisoned */
	RLOG_NO_SPACE,				/* headroom is gone: refuse new proposals */
	RLOG_NO_MEMORY,
	RLOG_INVALID,
	RLOG_NEWER					/* intact, but of a newer format */
} RlogStatus;

/* Blocking file operations; all return 0 or -errno, sizes in bytes. */
typedef struct RlogEnv
{
	void	   *ctx;
	int			(*open) (void *ctx, const char *path, bool create, bool writable, int *fd);
	int			(*close) (void *ctx, int fd);
	int64_t		(*pread) (void *ctx, int fd, void *buf, size_t len, uint64_t offset);	/* bytes read */
	int			(*pwrite) (void *ctx, int fd, const void *buf, size_t len, uint64_t offset);	/* all or error */
	int			(*fdatasync) (void *ctx, int fd);
	int			(*fsync_dir) (void *ctx, const char *path);
	int			(*rename) (void *ctx, const char *from, const char *to);
	int			(*unlink) (void *ctx, const char *path);
	int			(*allocate) (void *ctx, int fd, uint64_t size); /* zeros on disk, size
																 * set */
	int64_t		(*size) (void *ctx, int fd);
	int			(*mkdir) (void *ctx, const char *path);
	int			(*list) (void *ctx, const char *path, void (*name) (void *arg, const char *name), void *arg);
} RlogEnv;

extern const RlogEnv *rlog_env_posix(void);

typedef struct RlogIdentity
{
	uint8_t		cluster_id[16];
	uint8_t		instance_id[16];
	uint32_t	node_id;
} RlogIdentity;

/* One record. timestamp and transaction id are opaque bytes. */
typedef struct RlogRecord
{
	uint64_t	index;
	uint64_t	term;
	uint8_t		type;
	uint8_t		timestamp[16];
	uint8_t		xact_id[16];
	const void *data;
	uint32_t	len;

	/*
	 * called once when data is not needed any more (after the write); may be
	 * NULL
	 */
	void		(*release) (void *arg);
	void	   *release_arg;
} RlogRecord;

typedef struct RlogTermRun
{
	uint64_t	first_index;
	uint64_t	term;
} RlogTermRun;

typedef struct RlogOptions
{
	uint64_t	segment_bytes;	/* 0: default, 16 MB; at least 4096 */
	uint8_t		watch_type;		/* 0: none; rlog_watched() lists records of it */
} RlogOptions;

typedef struct Rlog Rlog;
typedef struct RlogIo RlogIo;

/* Make a new, empty log. All durable when it returns. */
extern RlogStatus rlog_create(const RlogEnv *env, const char *dir, const RlogOptions *options,
							  const RlogIdentity *identity, char *error);

/*
 * Open and recover. RLOG_DAMAGED: *log is NULL and error says what was found
 * where. A torn tail that was never acknowledged is cut; *notice (RLOG_ERROR_LEN,
 * may be empty) says so. RLOG_NEWER, from rlog_salvage() too: the metadata, a
 * segment or a record is of a newer format, and the log is left as it was.
 */
extern RlogStatus rlog_open(const RlogEnv *env, const char *dir, const RlogOptions *options,
							Rlog **log, char *notice, char *error);

/*
 * Salvage a log for which rlog_open() returned RLOG_DAMAGED. We keep
 * everything before the first damaged record, whose index is returned in
 * *damaged, and lower the saved commit index accordingly. We also record
 * durably that this member must not vote or campaign until it has refetched
 * the entries up to rlog_nonvoting_until(). On an undamaged log this is
 * rlog_open(), with *damaged = 0.
 *
 * Returns RLOG_DAMAGED if the metadata is lost too. Term and vote are then
 * unknown, so the member must rejoin with a new instance id.
 */
extern RlogStatus rlog_salvage(const RlogEnv *env, const char *dir, const RlogOptions *options,
							   Rlog **log, uint64_t *damaged, char *notice, char *error);

/* 0: voting. Survives restarts until rlog_resume_voting() is durable. */
extern uint64_t rlog_nonvoting_until(const Rlog *log);
extern RlogStatus rlog_suspend_voting(Rlog *log, uint64_t until);
extern RlogStatus rlog_resume_voting(Rlog *log);	/* queued, like the
													 * changes below */

extern void rlog_close(Rlog *log);	/* no RlogIo may be in progress */

/* ---------- what is in it (loop thread) ---------- */

extern const RlogIdentity *rlog_identity(const Rlog *log);
extern uint64_t rlog_first_index(const Rlog *log);	/* 1 for a new log */
extern uint64_t rlog_last_index(const Rlog *log);	/* appended, not nec.
													 * durable */
extern uint64_t rlog_durable_index(const Rlog *log);	/* of those, on disk */
extern uint64_t rlog_prev_term(const Rlog *log);	/* term of first_index - 1 */
extern uint64_t rlog_bytes(const Rlog *log);	/* size of all segments in use */

/*
 * First index of the shortest suffix of whole segments that has this many
 * bytes.
 */
extern uint64_t rlog_tail_index(const Rlog *log, uint64_t bytes);
extern uint64_t rlog_bytes_from(const Rlog *log, uint64_t index);	/* of segments from
																	 * there on */
extern size_t rlog_term_runs(const Rlog *log, const RlogTermRun **runs);

/* Indexes of the records of options->watch_type, ascending. */
extern size_t rlog_watched(const Rlog *log, const uint64_t **indexes);
extern void rlog_hard_state(const Rlog *log, uint64_t *term, uint32_t *vote, uint64_t *commit);
extern const void *rlog_conf(const Rlog *log, size_t *len, uint64_t *index);

/* ---------- changes: queued, durable after the next round of I/O ---------- */

/* Next index must be last_index + 1. Copies the header, references the data. */
extern RlogStatus rlog_append(Rlog *log, const RlogRecord *record);
extern RlogStatus rlog_truncate_suffix(Rlog *log, uint64_t from);

/*
 * sync false: only remembered, written with the next synced change. Without a
 * change of term or vote nothing is synced either way. A lower term, or another
 * vote in the same term, is RLOG_INVALID.
 */
extern RlogStatus rlog_set_hard_state(Rlog *log, uint64_t term, uint32_t vote,
									  uint64_t commit, bool sync);
extern RlogStatus rlog_set_conf(Rlog *log, const void *conf, size_t len, uint64_t index);

/*
 * The member continues without the others, under another cluster id: conf is the
 * configuration as of index, all entries count as committed, and as trusted. index
 * is the last one, or that of an rlog_reset() that follows at once. One write of
 * the metadata, with that reset: a crash leaves all of it or nothing.
 */
extern RlogStatus rlog_force(Rlog *log, const uint8_t *cluster_id, const void *conf, size_t len, uint64_t index);

/*
 * Segments wholly below index may go: first_index is at most index afterwards.
 * Queued as the others are; files go in the next round.
 */
extern RlogStatus rlog_truncate_prefix(Rlog *log, uint64_t index);

/* Drop everything; the log then begins at index + 1, after an entry of term. */
extern RlogStatus rlog_reset(Rlog *log, uint64_t index, uint64_t term);

/* Each round then fills whole blocks. Release 1.3 takes such a log for a newer one. */
extern void rlog_set_overlap(Rlog *log, bool overlap);

extern RlogIo *rlog_io_begin(Rlog *log);
extern void rlog_io_run(RlogIo *io);

/* RLOG_OK; RLOG_NO_SPACE: see above; RLOG_IO_ERROR: poisoned. Ends io. */
extern RlogStatus rlog_io_done(Rlog *log, RlogIo *io);
extern bool rlog_io_busy(const Rlog *log);

/* RLOG_OK, RLOG_NO_SPACE or RLOG_IO_ERROR with a text. */
extern RlogStatus rlog_health(const Rlog *log, const char **text);

/*
 * Bytes of records that fit without another segment.  It is 0 while queued changes wait for space,
 * and in a poisoned log.
 */
extern uint64_t rlog_room(const Rlog *log);

/* ---------- reading ---------- */

/*
 * Read-only cursor over the files, for the owner and for other processes. The
 * caller only asks for indexes that it knows to be durable.
 */
typedef struct RlogReader RlogReader;

extern RlogStatus rlog_reader_open(const RlogEnv *env, const char *dir, RlogReader **reader,
								   char *error);
extern void rlog_reader_close(RlogReader *reader);

/*
 * Discard cached positions after a truncation, reset or salvage. Readers of
 * only committed entries do not need it after a truncation.
 */
extern void rlog_reader_forget(RlogReader *reader);

/*
 * The record at index; limit: highest index known to be durable (read-ahead
 * goes no further). rec->data is valid until the next call. Sequential calls
 * are cheap. release fields are not set.
 */
extern RlogStatus rlog_reader_get(RlogReader *reader, uint64_t index, uint64_t limit,
								  RlogRecord *rec, char *error);

/* The same without reading or checking the payload: rec->data is NULL. */
extern RlogStatus rlog_reader_peek(RlogReader *reader, uint64_t index, uint64_t limit,
								   RlogRecord *rec, char *error);

#endif							/* PGQ_RLOG_H */
