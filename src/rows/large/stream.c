/*-------------------------------------------------------------------------
 *
 * stream.c
 *		Sends the rows of a large transaction to the other members while it
 *		is still running.
 *
 * A large transaction is applied on the other members before it is proposed
 * (apply/apply_ahead.c). If that began at COMMIT, they would be idle
 * while the origin works, and the origin while they do. So the ahead sessions
 * start as soon as the write set reaches quorum.apply_ahead_size, or is on the way
 * there, and receive it in pieces. Each piece is a write set of its own, with
 * WS_FLAG_PIECE.
 *
 * The stream is only an optimization. A member on which it fails for any
 * reason receives the whole write set at COMMIT. So do all members if the
 * pieces that were sent are no longer the beginning of the write set, for
 * example after ROLLBACK TO SAVEPOINT. That leaves dead rows there, so we hold
 * back whatever is likely to be reordered.
 *
 * Only rows are sent early. Statements would keep tables locked on the other
 * members, so everything from the first one on goes into the last piece.
 *
 * All state is process-local.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/fmgrprotos.h"
#include "utils/timestamp.h"

#include "node/remote/member_conn.h"
#include "rows/capture.h"
#include "lib/bytes.h"
#include "lib/wait_point.h"
#include "node/node.h"
#include "rows/delivery.h"
#include "rows/large/large_xact.h"
#include "rows/session.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"
#include "xact_state/state.h"

/* A piece fits into a socket's buffer, so that we need not wait for the reader. */
#define PIECE_BYTES		(Size) (64 * 1024)

#define MIN_ROW_BYTES	32		/* a shorter record takes as long to apply */
#define PATIENCE_MS		5000	/* for a member to connect */
#define GRACE_US		INT64CONST(2000000)

static MemberStream *stream = NULL; /* in writeset_context() */
static bool will_be_large = false;
static int64 waited_us = 0;
static MemberGrace grace;

static int64
transaction_age_ms(void)
{
	return TimestampDifferenceMilliseconds(GetCurrentTransactionStartTimestamp(), GetCurrentTimestamp());
}

/* Equal members differ by chance. Beyond that, a slow minority slows no writer. */
MemberGrace *
stream_grace(void)
{
	grace.allowed_us = GRACE_US + (transaction_age_ms() * 1000 - grace.used_us) / 4;
	if (WAIT_POINT_IS_SET("long-grace"))
		grace.allowed_us += USECS_PER_HOUR;
	return &grace;
}

/* Send records as one piece. Keys are optional, and in their final encoding. */
static void
stream_send(NodePart keys, NodePart records, uint32 nrecords, uint64 max_snapshot_index, bool last, int timeout_ms,
			MemberGrace *slower)
{
	uint8		prefix[STREAM_PREFIX_SIZE];
	uint8		header[WS_HEADER_SIZE];
	NodePart	parts[] = {{prefix, sizeof(prefix)}, {header, sizeof(header)}, keys, records};
	MemoryContext old = MemoryContextSwitchTo(writeset_context());

	*put_u64(put_u64(prefix, node_snapshot_index()), sizeof(header) + keys.len + records.len) = last;
	ws_encode_header(header, WS_FLAG_PIECE | (last && writeset_contents.large ? WS_FLAG_LARGE : 0),
					 keys.len / WS_KEY_SIZE, nrecords, max_snapshot_index);
	member_stream_send(stream, parts, lengthof(parts), last, timeout_ms, slower);
	MemoryContextSwitchTo(old);
}

void
stream_note_progress(double share)
{
	if (quorum_apply_ahead_size_kb >= 0 && share < 1)
		will_be_large |= writeset_has_piece((Size) (quorum_apply_ahead_size_kb * 1024.0 * share));
}

void
stream_row_captured(void)
{
	Size		threshold = (Size) quorum_apply_ahead_size_kb * 1024;
	NodePart	no_keys = {0};
	NodePart	records;
	uint32		nrecords;
	int64		begun_us;
	int64		allowed_ms;

	will_be_large |= (Size) xact.rows * MIN_ROW_BYTES > threshold;
	if (quorum_apply_ahead_size_kb < 0 || !writeset_has_piece(stream || will_be_large ? Min(threshold, PIECE_BYTES) : threshold))
		return;
	if (!delivery_may_stream())
		return;

	/* Within a user's trigger, rows that sort earlier are yet to be captured. */
	if (DatumGetInt32(pg_trigger_depth(NULL)) > (long_statement_is_direct() ? 0 : 1))
		return;

	writeset_take_piece(&records, &nrecords);
	begun_us = node_monotonic_us();
	if (stream == NULL)
	{
		RaftXactId	xact_id = commit_xact_id();
		MemoryContext old = MemoryContextSwitchTo(writeset_context());

		delivery_note(FACT_SLOW);
		stream = member_stream_begin(AHEAD_APPLICATION_NAME,
									 psprintf("CALL quorum._apply_ahead_stream(%u, %u, " UINT64_FORMAT ")",
											  xact_id.node, xact_id.incarnation, xact_id.counter),
									 PATIENCE_MS, stream_grace());
		MemoryContextSwitchTo(old);
	}

	/* The members that a majority needs may delay us by three times our own time, as at COMMIT. */
	allowed_ms = PATIENCE_MS + 3 * (transaction_age_ms() - waited_us / 1000) - waited_us / 1000;
	stream_send(no_keys, records, nrecords, 0, false, (int) Max(Min(allowed_ms, INT_MAX), 1), stream_grace());
	waited_us += node_monotonic_us() - begun_us;
}

bool
stream_finish(const NodePart *parts, int timeout_ms, MemberGrace *slower, List **remaining)
{
	const uint8 *header = parts[0].data;
	NodePart	keys = {header + WS_HEADER_SIZE, 0};
	NodePart	records = parts[1];
	uint32		nrecords;

	*remaining = NIL;
	if (stream == NULL)
		return false;

	/* Only statements need the keys, to find the tables that they lock. */
	if (writeset_contents.statements)
		keys.len = parts[0].len - WS_HEADER_SIZE;
	if (writeset_last_piece(&records, &nrecords))
		stream_send(keys, records, nrecords, get_u64(header + 16), true, timeout_ms, slower);
	return member_stream_end(stream, remaining) && *remaining == NIL;
}

/* The connections are closed with the transaction's resource owner. */
void
stream_forget(void)
{
	stream = NULL;
	will_be_large = false;
	waited_us = grace.used_us = 0;
}
