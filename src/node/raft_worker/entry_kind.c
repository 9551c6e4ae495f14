/*-------------------------------------------------------------------------
 *
 * entry_kind.c
 *		Registry of log entry kinds, and dispatch to them (entry_kind.h).
 *
 * The postmaster fills it in before starting workers, so it needs no lock.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "feature.h"
#include "node/raft_worker/worker.h"

#define MAX_KINDS 8

const EntryKind *entry_kinds[MAX_KINDS + 1];

#define foreach_apply_side(kind, function) \
	foreach_kind(kind, apply_side) \
		if (kind->apply_side->function != NULL)

void
kinds_register(void)
{
	int			nkinds = 0;

	Assert(process_shared_preload_libraries_in_progress);
	entry_kinds[nkinds++] = &transaction_entries;
	foreach_feature(feature, entry_kind)
	{
		const EntryKind *kind = feature->entry_kind;

		Assert(nkinds < MAX_KINDS);
		Assert(kind->is_mine != NULL && kind->apply_side != NULL && kind->apply_side->apply != NULL);
		Assert(kind->message_type == 0 || (kind->message != NULL && kind->message_format != NULL));
		entry_kinds[nkinds++] = kind;
	}
}

const EntryKind *
kind_of(const void *payload, Size len)
{
	foreach_kind(kind, is_mine)
	{
		if (kind->is_mine(payload, len))
			return kind;
	}
	return &transaction_entries;
}

uint64
kinds_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
			   const void *payload, Size len, RaftBuf *buf)
{
	uint64		result = 0;

	foreach_kind(kind, appended)
		result |= kind->appended(w, index, xact_id, timestamp, payload, len, buf);
	return result;
}

void
kinds_truncated(Worker *w, uint64 from)
{
	Assert(from > 0);
	foreach_kind(kind, truncated)
		kind->truncated(w, from);
}

int64
kinds_deadline(const Worker *w)
{
	int64		deadline_us = INT64_MAX;

	foreach_kind(kind, deadline)
		deadline_us = Min(deadline_us, kind->deadline(w));
	return deadline_us;
}

const struct MessageFormat *
kinds_format(uint8 type)
{
	foreach_kind(kind, message_format)
	{
		if (kind->message_type == type)
			return kind->message_format;
	}
	return NULL;
}

void
kinds_message(Worker *w, uint8 type, uint32 from, const void *message, const uint8 *rest, Size len)
{
	foreach_kind(kind, message)
	{
		if (kind->message_type == type)
			kind->message(w, from, message, rest, len);
	}
}

void
kinds_request(Worker *w, uint32 request, int procno, RaftXactId xact_id, const char *data, Size len)
{
	foreach_kind(kind, request)
	{
		if (kind->request_kind == request)
			kind->request(w, procno, xact_id, data, len);
	}
}

/* ---------- in the apply worker ---------- */

static void
flush_others(const EntryKind *except)
{
	foreach_apply_side(kind, flush)
	{
		if (kind != except)
			kind->apply_side->flush();
	}
}

bool
kinds_apply(uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len)
{
	const EntryKind *kind = kind_of(data, len);

	flush_others(kind);
	if (kind->apply_side == NULL)
		return false;
	kind->apply_side->apply(index, xact_id, timestamp, data, len);
	return true;
}

void
kinds_flush(void)
{
	flush_others(NULL);
}

void
kinds_forget(void)
{
	foreach_apply_side(kind, forget)
		kind->apply_side->forget();
}

void
kinds_hand_over(uint64 applied_index)
{
	foreach_apply_side(kind, hand_over)
		kind->apply_side->hand_over(applied_index);
}

bool
kinds_between_batches(void)
{
	bool		wanted = false;

	foreach_apply_side(kind, between_batches)
		wanted |= kind->apply_side->between_batches();
	return wanted;
}
