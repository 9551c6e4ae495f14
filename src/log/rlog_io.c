/*-------------------------------------------------------------------------
 *
 * rlog_io.c
 *		Rounds of I/O: starting, running and completing them.
 *
 * A round is a list of steps, done strictly in order, each durable before the
 * next one begins. That is what makes a crash leave a prefix of the calls. The
 * common round is one step, STEP_WRITE: one or a few writes and one fdatasync.
 *
 * Only such common rounds overlap. Each ends its last block, so that no two of
 * them write the same page, which the kernel would flush twice in a row. After a
 * crash, the log ends before the first round that is missing.
 *
 *-------------------------------------------------------------------------
 */
#include "log/rlog_internal.h"

#include <inttypes.h>
#include <string.h>

/* ---------- on the pool thread ---------- */

static const uint8_t zeros[BLOCK_BYTES];

typedef struct Writer
{
	RlogFiles  *files;
	int			fd;
	uint8_t    *buffer;
	uint64_t	batch_start;	/* for the headers of the records */
	uint64_t	at;				/* where buffer[0] goes */
	size_t		used;
} Writer;

static int
writer_flush(Writer *w)
{
	const RlogEnv *env = w->files->env;
	int			rc = 0;

	RLOG_ASSERT(w->fd >= 0);
	RLOG_ASSERT(w->used <= WRITE_BUFFER_BYTES);

	if (w->used > 0)
		rc = env->pwrite(env->ctx, w->fd, w->buffer, w->used, w->at);
	w->at += w->used;
	w->used = 0;
	return rc;
}

static int
writer_put(Writer *w, const void *data, size_t len)
{
	const RlogEnv *env = w->files->env;
	int			rc;

	RLOG_ASSERT(len == 0 || data != NULL);

	if (w->used + len > WRITE_BUFFER_BYTES)
	{
		rc = writer_flush(w);
		if (rc != 0)
			return rc;
	}
	if (len > WRITE_BUFFER_BYTES / 4)
	{
		/* long payloads are not copied */
		rc = writer_flush(w);
		if (rc == 0)
			rc = env->pwrite(env->ctx, w->fd, data, len, w->at);
		w->at += len;
		return rc;
	}
	if (len > 0)
		memcpy(w->buffer + w->used, data, len);
	w->used += len;
	RLOG_ASSERT(w->used <= WRITE_BUFFER_BYTES);
	return 0;
}

static int
write_segment_header(Writer *w, const Segment *segment)
{
	SegmentHeader header = {
		.version = RLOG_FORMAT_VERSION,
		.generation = segment->generation,
		.seq = segment->seq,
		.first_index = segment->first_index,
		.prev_term = segment->prev_term,
		.size = segment->size,
	};
	uint8_t		bytes[SEGMENT_HEADER_BYTES];

	RLOG_ASSERT(w->at == 0);
	RLOG_ASSERT(w->used == 0);
	RLOG_ASSERT(segment->first_index > 0);

	memcpy(header.instance_id, w->files->instance_id, 16);
	segment_header_encode(&header, bytes);
	return writer_put(w, bytes, sizeof(bytes));
}

static int
write_record(Writer *w, const Step *step, const StepRecord *item)
{
	const RlogRecord *record = &item->record;
	RlogPosition at = {step->segment->seq, item->offset};
	RecordHeader header = {
		.type = record->type,
		.kind = item->kind,
		.len = record->len,
		.payload_crc = record_payload_crc(record->data, record->len),
		.generation = step->generation,
		.batch_start = (uint32_t) w->batch_start,
		.index = record->index,
		.term = record->term,
	};
	uint8_t		bytes[RECORD_HEADER_BYTES];
	int			rc;

	RLOG_ASSERT(item->offset >= SEGMENT_HEADER_BYTES);
	RLOG_ASSERT(item->offset + RECORD_HEADER_BYTES + record->len <= step->segment->size);
	/* the loop chose the offset; the writer must have arrived there */
	RLOG_ASSERT(w->at + w->used == item->offset);
	RLOG_ASSERT(item->kind == RECORD_END ? item->offset == step->end : item->offset < step->end);
	RLOG_ASSERT(record->index >= step->segment->first_index);
	RLOG_ASSERT(record->term >= step->segment->prev_term);

	memcpy(header.timestamp, record->timestamp, 16);
	memcpy(header.xact_id, record->xact_id, 16);
	record_header_encode(&header, at, bytes);
	rc = writer_put(w, bytes, sizeof(bytes));
	if (rc == 0)
		rc = writer_put(w, record->data, record->len);
	if (rc == 0)
		rc = writer_put(w, zeros, (8 - record->len % 8) % 8);
	RLOG_ASSERT(rc != 0 || w->at + w->used == item->offset + record_bytes(record->len));
	return rc;
}

/* Say in the mark that this step, and so all before it, is durable. */
static int
write_mark(const RlogIo *io, const Step *step)
{
	const RlogMark mark = {
		.generation = step->generation,
		.position = {step->segment->seq, step->end},
		.index = step->last_index,
		.commit = io->commit < step->last_index ? io->commit : step->last_index,
	};

	RLOG_ASSERT(step->kind == STEP_WRITE);

	return step->end > step->start ? mark_write(io->files, &mark) : 0;
}

static int
run_write(RlogIo *io, Step *step)
{
	Writer		w = {
		.files = io->files,
		.buffer = io->files->buffer + (size_t) io->slot * WRITE_BUFFER_BYTES,
		.batch_start = io->overlapped != 0 ? io->overlapped : step->start,
		.at = step->start == SEGMENT_HEADER_BYTES ? 0 : step->start,
	};
	const uint64_t begun_blocks_end = block_end(w.at, step->segment->size);
	uint64_t	end;
	int			rc;

	RLOG_ASSERT(step->kind == STEP_WRITE);
	RLOG_ASSERT(step->end <= step->segment->size);
	RLOG_ASSERT(step->start >= SEGMENT_HEADER_BYTES && step->start <= step->end);
	RLOG_ASSERT(step->nrecords > 0);
	RLOG_ASSERT(step->records[0].offset == step->start);
	/* A round that overlaps shares no block with the one before it. */
	RLOG_ASSERT(io->overlapped == 0 || step->start % BLOCK_BYTES == 0);

	rc = segment_open(io->files, step->segment, io->slot);
	if (rc != 0)
		return rc;
	w.fd = io->files->fds[io->slot];
	if (step->start == SEGMENT_HEADER_BYTES)
		rc = write_segment_header(&w, step->segment);
	for (size_t i = 0; rc == 0 && i < step->nrecords; i++)
		rc = write_record(&w, step, &step->records[i]);

	/* The kernel would first read a block that is not cached, unless we write all of it. */
	end = w.at + w.used;
	if (rc == 0 && end > begun_blocks_end)
		rc = writer_put(&w, zeros, block_end(end, step->segment->size) - end);
	if (rc == 0)
		rc = writer_flush(&w);
	if (rc != 0)
		return rc;
	RLOG_ASSERT(w.used == 0);
	RLOG_ASSERT(end <= step->end || end == step->end + RECORD_HEADER_BYTES);
	rc = file_sync(io->files, w.fd);

	/* Otherwise earlier rounds may still fail, and rlog_io_done() writes the mark. */
	if (rc == 0 && io->overlapped == 0)
		rc = write_mark(io, step);
	return rc;
}

static int
run_drop(RlogIo *io, Step *step)
{
	RLOG_ASSERT(step->kind == STEP_DROP);
	RLOG_ASSERT(step->ndropped > 0);

	for (size_t i = 0; i < step->ndropped; i++)
	{
		Segment    *segment = step->dropped[i];
		int			rc;

		segment_close(io->files, segment);
		rc = segment_drop_file(io->files, segment->seq, segment->size);
		if (rc != 0)
			return rc;
	}
	return 0;
}

static int
run_step(RlogIo *io, Step *step, const char **what)
{
	RLOG_ASSERT((step->segment != NULL) == (step->kind == STEP_WRITE || step->kind == STEP_ROTATE));
	RLOG_ASSERT((step->bytes != NULL) == (step->kind == STEP_META));

	switch (step->kind)
	{
		case STEP_WRITE:
			*what = "write records of";
			return run_write(io, step);
		case STEP_META:
			*what = "write metadata of";
			return meta_write(io->files, step->bytes, step->len, &step->copies_done);
		case STEP_ROTATE:
			*what = "make a segment of";
			return segment_create_file(io->files, step->segment);
		case STEP_DROP:
			*what = "remove a segment of";
			return run_drop(io, step);
	}
	return SYNC_HAD_NO_SPACE;	/* not reached */
}

static void
set_error(RlogIo *io, int rc, const char *what)
{
	RLOG_ASSERT(rc < 0);
	RLOG_ASSERT(io->status == RLOG_OK);

	io->status = is_no_space(rc) ? RLOG_NO_SPACE : RLOG_IO_ERROR;
	fail(io->error, "could not %s the log in \"%s\": %s", what, io->files->dir,
		 rc == SYNC_HAD_NO_SPACE ? "no space left in a sync" : strerror(-rc));
}

void
rlog_io_run(RlogIo *io)
{
	const char *what = "";
	int			rc;

	/* a round runs once */
	RLOG_ASSERT(io->status == RLOG_OK);
	RLOG_ASSERT(io->done.head == NULL);
	RLOG_ASSERT(io->todo.head != NULL || io->make_spare);

	while (io->todo.head != NULL)
	{
		Step	   *step = io->todo.head;

		rc = run_step(io, step, &what);
		if (rc != 0)
		{
			set_error(io, rc, what);
			return;
		}
		io->todo.head = step->next;
		if (io->todo.head == NULL)
			steps_init(&io->todo);
		steps_push(&io->done, step);
	}
	if (!io->make_spare || io->files->spare_ready)
		return;
	rc = spare_work(io->files, false);
	io->spare_failed = is_no_space(rc);
	if (rc != 0)
	{
		set_error(io, rc, "make a spare segment of");
		if (io->spare_failed)
			io->status = RLOG_OK;	/* the queued steps have succeeded */
	}
}

/* ---------- on the loop ---------- */

void
rlog_set_overlap(Rlog *log, bool overlap)
{
	log->overlap = overlap;
}

static RlogIo *
round_at(Rlog *log, int age)
{
	RLOG_ASSERT(age >= 0 && age < RLOG_MAX_ROUNDS);

	return &log->rounds[(log->oldest_round + age) % RLOG_MAX_ROUNDS];
}

/* Would the next round only add records to the open segment? No other round may run alone now. */
static bool
only_appends(const Rlog *log)
{
	const Step *step = log->queue.head;

	RLOG_ASSERT(log->nrounds == 0 || log->files.active != NULL);
	RLOG_ASSERT(!log->blocked || log->health != RLOG_OK);

	return step != NULL && step->next == NULL && step->kind == STEP_WRITE &&
		step->segment == log->files.active && log->health == RLOG_OK && !log->spare_wanted;
}

/* Lets whatever is appended after the queued records begin a new block. */
static void
end_block(Rlog *log)
{
	Step	   *step = steps_tail(&log->queue);
	Segment    *segment = step->segment;

	RLOG_ASSERT(step->generation == log->meta.generation);
	RLOG_ASSERT(step->end == segment->end);
	RLOG_ASSERT(step->records[step->nrecords - 1].kind != RECORD_END);

	step->records[step->nrecords - 1].kind = RECORD_PADDED;
	step->end = segment->end = block_end(segment->end, segment->size);
}

RlogIo *
rlog_io_begin(Rlog *log)
{
	RlogIo	   *io;
	bool		attempt = true;

	if (log->health == RLOG_IO_ERROR || log->nrounds == RLOG_MAX_ROUNDS)
		return NULL;
	if (log->nrounds > 0 && (round_at(log, log->nrounds - 1)->start == 0 || !only_appends(log)))
		return NULL;
	RLOG_ASSERT(log->undone.head == NULL);
	RLOG_ASSERT(!log->blocked || log->queue.head != NULL);
	RLOG_ASSERT(log->queue.head != NULL || log->pending_cuts == 0);
	RLOG_ASSERT(log->queue.head != NULL || log->durable_index == log->last_index);
	if (log->blocked || log->spare_failed)
	{
		attempt = ++log->begin_calls >= RLOG_RETRY_CALLS;
		if (log->blocked && !attempt)
			return NULL;
	}
	if (log->queue.head == NULL && !(log->spare_wanted && attempt))
		return NULL;
	io = round_at(log, log->nrounds);
	memset(io, 0, sizeof(*io));
	if (attempt)
		log->begin_calls = 0;
	io->files = &log->files;
	io->slot = (int) (io - log->rounds);
	io->overlapped = round_at(log, 0)->start;
	if (log->overlap && only_appends(log))
	{
		end_block(log);
		io->start = log->queue.head->start;
	}
	io->make_spare = attempt;
	io->commit = log->meta.commit;
	/* a reset's commit index is not that of the entries queued before it */
	if (log->pending_cuts > 0 && io->commit > log->durable_cap)
		io->commit = log->durable_cap;
	io->status = RLOG_OK;
	steps_init(&io->done);
	steps_init(&io->todo);
	steps_move(&io->todo, &log->queue);
	log->nrounds++;
	RLOG_ASSERT((io->overlapped != 0) == (log->nrounds > 1));
	return io;
}

/* A round that overlapped others counts only if they have all succeeded. */
static void
judge_overlapping(Rlog *log, RlogIo *io)
{
	int			rc;

	RLOG_ASSERT(io->status == RLOG_OK);
	RLOG_ASSERT(io->todo.head == NULL);
	RLOG_ASSERT(io->done.head->next == NULL);
	RLOG_ASSERT(io->overlapped <= io->done.head->start);

	if (log->health != RLOG_OK)
	{
		io->status = log->health;
		fail(io->error, "%s", log->health_text);
	}
	else if ((rc = write_mark(io, io->done.head)) != 0)
		set_error(io, rc, "write records of");
	if (io->status != RLOG_OK)
		steps_move(&io->todo, &io->done);
}

/*
 * Until the cut itself is done, indexes after it mean entries that are about to
 * go: those that are in flight must not count as durable (P-17, P-31).
 */
static void
count_done(Rlog *log, const Step *step)
{
	RLOG_ASSERT(step->kind != STEP_META || step->copies_done == 2);
	RLOG_ASSERT(step->kind != STEP_WRITE || step->durable_after == step->last_index);

	if (step->kind == STEP_META && step->cuts)
	{
		RLOG_ASSERT(log->pending_cuts > 0);
		log->pending_cuts--;
	}
	log->durable_index = step->durable_after;
	if (log->pending_cuts > 0 && log->durable_index > log->durable_cap)
		log->durable_index = log->durable_cap;
	RLOG_ASSERT(log->durable_index <= log->last_index || log->health == RLOG_IO_ERROR);
}

static void
set_health(Rlog *log, RlogStatus health, const char *text)
{
	RLOG_ASSERT(health == RLOG_OK || health == RLOG_NO_SPACE || health == RLOG_IO_ERROR);
	RLOG_ASSERT((health == RLOG_OK) == (text[0] == '\0'));

	/* a change may have poisoned the log while the round was out */
	if (log->health == RLOG_IO_ERROR)
		return;
	log->health = health;
	snprintf(log->health_text, sizeof(log->health_text), "%s", text);
}

RlogStatus
rlog_io_done(Rlog *log, RlogIo *io)
{
	RlogStatus	status;

	RLOG_ASSERT(log->nrounds > 0);
	RLOG_ASSERT(io == round_at(log, 0));

	/* A round that runs alone always has slot 0. */
	log->nrounds--;
	log->oldest_round = log->nrounds > 0 ? round_at(log, 1)->slot : 0;
	if (io->overlapped != 0 && io->done.head != NULL)
		judge_overlapping(log, io);
	status = io->status;
	RLOG_ASSERT(status != RLOG_NO_SPACE || io->todo.head != NULL);
	for (const Step *step = io->done.head; step != NULL; step = step->next)
		count_done(log, step);
	log->blocked = status == RLOG_NO_SPACE;
	if (io->make_spare)
		log->spare_failed = io->spare_failed;
	else if (log->files.spare_ready)
		log->spare_failed = false;
	log->spare_wanted = !log->files.spare_ready;
	if (status == RLOG_IO_ERROR)
		set_health(log, RLOG_IO_ERROR, io->error);
	else if (io->error[0] != '\0')
		set_health(log, RLOG_NO_SPACE, io->error);
	else if (!log->blocked && !log->spare_failed)
		set_health(log, RLOG_OK, "");

	/* What was not done goes back in front of what was queued meanwhile. */
	steps_move(&log->undone, &io->todo);
	if (log->nrounds == 0)
	{
		steps_move(&log->undone, &log->queue);
		steps_move(&log->queue, &log->undone);
	}
	steps_free(&io->done);
	RLOG_ASSERT(status == RLOG_OK || log->health != RLOG_OK);
	return status;
}

bool
rlog_io_busy(const Rlog *log)
{
	return log->nrounds > 0;
}

RlogStatus
rlog_health(const Rlog *log, const char **text)
{
	RLOG_ASSERT((log->health == RLOG_OK) == (log->health_text[0] == '\0'));

	if (text !=NULL)
		*text = log->health_text;
	return log->health;
}

uint64_t
rlog_room(const Rlog *log)
{
	const Segment *last;

	if (log->blocked || log->health == RLOG_IO_ERROR || log->nsegments == 0)
		return 0;
	last = log->segments[log->nsegments - 1];
	RLOG_ASSERT(last->end >= SEGMENT_HEADER_BYTES);
	RLOG_ASSERT(last->end <= last->size);
	return last->size - last->end;
}
