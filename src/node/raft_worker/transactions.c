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
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "entry/entry.h"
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

bool
transactions_begin_iteration(Worker *w)
{
	return cert_begin_iteration(map, ITERATION_KEYS);
}

static ProposalVerdict
transaction_kind_certify(Worker *w, uint32 from, RaftXactId xact_id, RaftBuf *payload, int64 age_us,
						 uint64 *waits_for, NodeAnswer *answer)
{
	CertConflict conflict;

	/* Avoid recertifying a large proposal in every iteration while it waits. */
	if (*waits_for > raft_commit_index(w->raft) && *waits_for <= raft_last_index(w->raft))
		return VERDICT_WAITS;
	switch (cert_check_some(map, xact_id, payload->data, payload->len, &conflict))
	{
		case CERT_PASSED:
			return propose_append(w, xact_id, payload);
		case CERT_UNFINISHED:
			return VERDICT_UNFINISHED;
		case CERT_REFUSED:
			break;
	}
	answer->conflict_key = conflict.key;
	answer->conflict_index = conflict.index;
	answer->conflict_node = cert_xact_id_at(map, conflict.index).node;
	strlcpy(answer->message, conflict.reason, sizeof(answer->message));

	/*
	 * Refuse only once the winner is committed. Without a majority, advising
	 * a retry would be wrong.
	 */
	if (*waits_for == 0)
		*waits_for = conflict.index;
	return *waits_for > raft_commit_index(w->raft) ? VERDICT_WAITS : VERDICT_REFUSED;
}

static uint64
transaction_kind_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
						  const void *payload, Size len, RaftBuf *buf)
{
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
}

static void
transaction_kind_truncated(Worker *w, uint64 from)
{
	cert_truncated(map, from);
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
