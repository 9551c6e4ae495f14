/*-------------------------------------------------------------------------
 *
 * hot_worker.c
 *		Adaptive row locks in the Raft worker of each member (hot_rows.h).
 *
 * Messages, all little-endian behind a WireLock:
 *
 *	LOCK_ROWS_WANTED	xact_id, id: the number; u64 applied, u32 procno,
 *						u32 at_most, u32 nheld, u64 session, u64 last_token, rows
 *	LOCK_ROWS_GRANTED	id: the number, term: the index; u64 rows, u32 procno
 *	LOCK_ROWS_HOT		rows
 *	rows				to the end of the message: u64 key, u32 table id
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "features/lock/hot/hot_rows.h"
#include "lib/bytes.h"

#define ROW_SIZE		12
#define REQUEST_SIZE	36
#define GRANT_SIZE		12

typedef struct HotMessage
{
	WireLock	wire;
	uint8		rest[REQUEST_SIZE + HOT_MAX_ROWS * ROW_SIZE];
} HotMessage;

/* What we have passed on from a slot. */
typedef struct HotSent
{
	RaftXactId	xact_id;
	uint64		number;
	int64		at_us;			/* 0: the leader has nothing of it */
	bool		repeated;		/* perhaps after the transaction's entry */
	uint32		losses;
} HotSent;

static HotSent *sent = NULL;	/* MaxBackends */
static uint32 sent_to = RAFT_NONE;
static int64 repeat_us = 0;
static int64 expire_us = INT64_MAX;

/* ---------- messages ---------- */

static Size
put_rows(uint8 *out, const HotRow *rows, Size n)
{
	for (Size i = 0; i < n; i++)
	{
		put_u64(out + i * ROW_SIZE, rows[i].key);
		put_u32(out + i * ROW_SIZE + 8, rows[i].table_id);
	}
	return n * ROW_SIZE;
}

static uint32
get_rows(const uint8 *in, Size len, HotRow *rows)
{
	Size		n = Min(len / ROW_SIZE, HOT_MAX_ROWS);

	for (Size i = 0; i < n; i++)
	{
		rows[i].key = get_u64(in + i * ROW_SIZE);
		rows[i].table_id = get_u32(in + i * ROW_SIZE + 8);
	}
	return (uint32) n;
}

static void
send_request(Worker *w, const HotRequest *request)
{
	HotMessage	message = {.wire = {.kind = LOCK_ROWS_WANTED,.id = request->number,.xact_id = request->xact_id}};

	if (sent_to == worker_id(w))
		hot_leader_request(w, request);
	else if (sent_to != RAFT_NONE)
	{
		put_u64(message.rest, request->applied);
		put_u32(message.rest + 8, request->procno);
		put_u32(message.rest + 12, request->at_most);
		put_u32(message.rest + 16, request->nheld);
		put_u64(message.rest + 20, request->session);
		put_u64(message.rest + 28, request->last_token);
		(void) peer_send(w, sent_to, WIRE_LOCK, &message,
						 sizeof(WireLock) + REQUEST_SIZE + put_rows(message.rest + REQUEST_SIZE, request->rows, request->nrows));
	}
}

static void
receive_request(Worker *w, const WireLock *wire, const uint8 *rest, Size len)
{
	HotRequest	request = {.xact_id = wire->xact_id,.number = wire->id};

	request.applied = get_u64(rest);
	request.procno = get_u32(rest + 8);
	request.at_most = get_u32(rest + 12);
	request.nheld = get_u32(rest + 16);
	request.session = get_u64(rest + 20);
	request.last_token = get_u64(rest + 28);
	request.nrows = get_rows(rest + REQUEST_SIZE, len - REQUEST_SIZE, request.rows);
	if (request.nheld <= request.nrows)
		hot_leader_request(w, &request);
}

static void
deliver(uint32 procno, const HotGrant *grant)
{
	HotSlot    *slot = procno < MaxBackends ? hot_slot((int) procno) : NULL;

	if (slot == NULL || grant->number <= pg_atomic_read_u64(&slot->answered) || sent == NULL ||
		grant->number != sent[procno].number)
		return;
	slot->grant = *grant;
	pg_write_barrier();
	pg_atomic_write_u64(&slot->answered, grant->number);
	node_wake_proc(procno + 1);
}

void
hot_worker_answer(Worker *w, const HotRequest *request, const HotGrant *grant)
{
	HotMessage	message = {.wire = {.kind = LOCK_ROWS_GRANTED,.id = grant->number,.term = grant->index}};

	if (request->xact_id.node == worker_id(w))
	{
		deliver(request->procno, grant);
		return;
	}
	put_u64(message.rest, grant->rows);
	put_u32(message.rest + 8, request->procno);
	(void) peer_send(w, request->xact_id.node, WIRE_LOCK, &message, sizeof(WireLock) + GRANT_SIZE);
}

void
hot_worker_announce(Worker *w, const HotRow *rows, int n)
{
	HotMessage	message = {.wire = {.kind = LOCK_ROWS_HOT}};
	Size		len = sizeof(WireLock) + put_rows(message.rest, rows, n);

	hot_mark(rows, n, worker_now_us(w));
	for (int i = 0; i < worker_npeers(w); i++)
		if (worker_peer_is_up(w, i))
			(void) peer_send(w, worker_peer_id(w, i), WIRE_LOCK, &message, len);
}

void
hot_worker_message(Worker *w, uint32 from, const WireLock *wire, const uint8 *rest, Size len)
{
	HotRow		rows[HOT_MAX_ROWS];

	if (wire->kind == LOCK_ROWS_HOT)
		hot_mark(rows, (int) get_rows(rest, len, rows), worker_now_us(w));
	else if (wire->kind == LOCK_ROWS_WANTED && len >= REQUEST_SIZE && wire->xact_id.node == from)
		receive_request(w, wire, rest, len);
	else if (wire->kind == LOCK_ROWS_GRANTED && len >= GRANT_SIZE)
	{
		HotGrant	grant = {.number = wire->id,.rows = get_u64(rest),.index = wire->term};

		deliver(get_u32(rest + 8), &grant);
	}
}

/* ---------- slots ---------- */

static void
pass_on(Worker *w, int procno)
{
	HotSent    *last = &sent[procno];
	HotSlot		slot;

	if (!hot_slot_read(procno, &slot))
		return;					/* it will be marked as changed */
	if (slot.losses != last->losses && slot.nlost > 0)
		hot_worker_announce(w, slot.lost, (int) slot.nlost);
	last->losses = slot.losses;

	if (last->at_us != 0 && (hot_request_is_empty(&slot.request) || !raft_xact_id_equal(slot.request.xact_id, last->xact_id)))
	{
		HotRequest	release = {.xact_id = last->xact_id,.number = slot.request.number};

		if (last->repeated || slot.committed != last->xact_id.counter)
			send_request(w, &release);
		last->at_us = 0;
	}
	if (hot_request_is_empty(&slot.request))
		return;
	last->repeated = last->at_us != 0 && (last->repeated || last->number == slot.request.number);
	last->xact_id = slot.request.xact_id;
	last->number = slot.request.number;
	last->at_us = worker_now_us(w);
	repeat_us = Min(repeat_us, last->at_us + HOT_REPEAT_US);
	send_request(w, &slot.request);
}

static void
repeat_requests(Worker *w, bool all)
{
	repeat_us = INT64_MAX;
	for (int i = 0; i < MaxBackends; i++)
	{
		if (all || (sent[i].at_us != 0 && worker_now_us(w) - sent[i].at_us >= HOT_REPEAT_US))
			pass_on(w, i);
		if (sent[i].at_us != 0)
			repeat_us = Min(repeat_us, Max(sent[i].at_us + HOT_REPEAT_US, worker_now_us(w) + HOT_REPEAT_US / 10));
	}
}

void
hot_worker_run(Worker *w)
{
	uint32		leader = raft_leader(worker_raft(w));
	bool		all = leader != sent_to;

	if (sent == NULL)
		sent = lock_allocate(MaxBackends * sizeof(HotSent));
	sent_to = leader;
	for (int procno = -1; (procno = hot_slot_next_changed(procno)) >= 0;)
		pass_on(w, procno);
	if (all || worker_now_us(w) >= repeat_us)
		repeat_requests(w, all);
	expire_us = hot_leader_expire(w);
}

int64
hot_worker_deadline(void)
{
	return sent != NULL ? Min(repeat_us, expire_us) : INT64_MAX;
}
