/*-------------------------------------------------------------------------
 *
 * transactions.c
 *		The log entry kind for transactions.
 *
 * A transaction is certified against the keys of earlier entries
 * (entry/certify.h) and appended. The certification map is private to the Raft
 * worker, and rebuilt from the tail of the log at startup. It covers entries
 * of all kinds: a lock grant has a key, so that a stale fencing token is a
 * conflict, and the ids of all recent entries are looked up here.
 *
 * The keys that prepared transactions hold (entry/held.h) are rebuilt from the
 * same tail. The apply worker supplies those of older entries, from the tables.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "entry/held.h"
#include "entry/recheck.h"
#include "node/prepared_state.h"
#include "node/raft_worker/floors.h"
#include "node/raft_worker/worker.h"

/*
 * A key takes 24 bytes in a table that is at most two thirds full, so this is
 * some 96 MB when all of it is in use; untouched pages take no memory.
 */
#define MAX_KEYS	(2 * 1024 * 1024)
#define MAX_XACT_IDS	(256 * 1024)

/* Keys per loop iteration; each takes about 100 ns with a cold cache. */
#define ITERATION_KEYS	(32 * 1024)

/* Bytes of an entry validated per loop iteration; about a millisecond. */
#define ITERATION_READ_BYTES	(1024 * 1024)

static CertMap *map = NULL;
static HeldSet held;

static void
transaction_kind_start(Worker *w)
{
	map = cert_create(MAX_KEYS, MAX_XACT_IDS);
	if (map == NULL)
		ereport(FATAL,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory"),
				 errdetail("The certification map could not be made.")));
}

/* Complete the held keys, or ask the apply worker for what they lack. */
static void
restore_held_keys(void)
{
	dsa_pointer pointer = pg_atomic_exchange_u64(&prepared_state->image, InvalidDsaPointer);

	if (DsaPointerIsValid(pointer))
	{
		const PreparedImage *image = dsa_get_address(node_dsa(), pointer);
		const char *at = (const char *) (image + 1);
		bool		is_complete = image->applied_index + 1 >= held.lacks_below;

		for (uint64 i = 0; is_complete && i < image->count; i++)
		{
			const PreparedImageItem *item = (const PreparedImageItem *) at;

			is_complete = held_restore(&held, item->index, item + 1, item->len);
			at += sizeof(*item) + MAXALIGN(item->len);
		}
		dsa_free(node_dsa(), pointer);
		if (is_complete)
			held.lacks_below = 0;
	}
	if (held.lacks_below != 0 && pg_atomic_exchange_u64(&prepared_state->image_wanted, held.lacks_below - 1) == 0)
		node_wake_apply();
}

bool
transactions_begin_iteration(Worker *w)
{
	if (held.lacks_below != 0)
		restore_held_keys();
	held_committed(&held, w->committed);
	return cert_begin_iteration(map, ITERATION_KEYS);
}

static ProposalVerdict
transaction_kind_certify(Worker *w, uint32 from, RaftXactId xact_id, RaftBuf *payload, int64 age_us,
						 uint64 *waits_for, NodeAnswer *answer)
{
	HeldConflict refusal = {0};
	CertConflict *conflict = &refusal.cause;
	CertVerdict verdict = CERT_PASSED;
	bool		is_about_gid = false;

	/* Avoid recertifying a large proposal in every iteration while it waits. */
	if (*waits_for > raft_commit_index(w->raft) && *waits_for <= raft_last_index(w->raft))
		return VERDICT_WAITS;
	if (!held_is_decision(payload->data, payload->len))
		verdict = cert_check_some(map, xact_id, payload->data, payload->len, conflict);
	if (verdict == CERT_UNFINISHED)
		return VERDICT_UNFINISHED;
	if (verdict == CERT_PASSED)
	{
		verdict = held_check(&held, raft_last_index(w->raft) + 1, payload->data, payload->len, &refusal);
		is_about_gid = conflict->key == 0;
	}
	if (verdict != CERT_REFUSED)
		return verdict == CERT_PASSED ? propose_append(w, xact_id, payload) : VERDICT_WAITS;
	answer->conflict_key = conflict->key;
	answer->conflict_index = is_about_gid ? 0 : conflict->index;	/* else it would read as too old */
	answer->conflict_node = cert_xact_id_at(map, conflict->index).node;
	if (refusal.gid.data != NULL)
		snprintf(answer->message, sizeof(answer->message), "%s%.*s", conflict->reason, (int) refusal.gid.len, refusal.gid.data);
	else
		strlcpy(answer->message, conflict->reason, sizeof(answer->message));

	/*
	 * Refuse only once the winner is committed. Without a majority, advising
	 * a retry would be wrong.
	 */
	if (*waits_for == 0)
		*waits_for = conflict->index;
	return *waits_for > raft_commit_index(w->raft) ? VERDICT_WAITS : VERDICT_REFUSED;
}

static bool
is_appointment(const uint8 *payload, Size len)
{
	WsReader	rd;

	return len >= WS_HEADER_SIZE && payload[2] == WS_FLAG_ALONE && ws_read_open(&rd, payload, len) &&
		recheck_snapshot_of(&rd, WRITER_KEY) == PG_INT64_MAX;
}

static uint64
transaction_kind_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
						  const void *payload, Size len, RaftBuf *buf)
{
	if (is_appointment(payload, len))
		writer_note_appended(index);
	held_appended(&held, index, payload, len);
	floors_appended(w, index, timestamp, payload, len);
	if (buf != NULL)
		cert_appended_some(map, index, xact_id, buf);
	else
		cert_appended(map, index, xact_id, payload, len);
	return 0;
}

static void
transaction_kind_restarted(Worker *w, uint64 first)
{
	cert_truncated(map, 1);
	cert_set_floor(map, first);
	writer_note_appended(first - 1);
	held_restart(&held, first);
	floors_restarted(first);
}

static void
transaction_kind_truncated(Worker *w, uint64 from)
{
	cert_truncated(map, from);
	held_truncated(&held, from);
	floors_truncated(from);
}

/*
 * A malformed entry would stop every member, so we fully validate forwarded
 * entries before appending them. Long ones take several loop iterations.
 */
EntryForm
transaction_read_some(WsReader *rd)
{
	static WsColumn old_columns[WS_MAX_COLUMNS];
	static WsColumn new_columns[WS_MAX_COLUMNS];
	static uint32_t ids[WS_MAX_TRUNCATE];
	static WsRecord record = {.old_tuple.cols = old_columns,.new_tuple.cols = new_columns,.table_ids = ids};
	size_t		end = rd->pos + ITERATION_READ_BYTES;

	if (rd->error == NULL && rd->kind == WS_KIND_TRANSACTION)
		while (ws_read_record(rd, &record))
			if (rd->pos >= end)
				return ENTRY_UNFINISHED;
	return rd->error == NULL ? ENTRY_WELL_FORMED : ENTRY_MALFORMED;
}

uint64
transaction_find(RaftXactId xact_id)
{
	return cert_find_xact_id(map, xact_id);
}

uint64
transaction_ids_floor(void)
{
	return cert_xact_ids_floor(map);
}

const EntryKind transaction_entries = {
	.certify = transaction_kind_certify,
	.appended = transaction_kind_appended,
	.restarted = transaction_kind_restarted,
	.truncated = transaction_kind_truncated,
	.start = transaction_kind_start,
};
