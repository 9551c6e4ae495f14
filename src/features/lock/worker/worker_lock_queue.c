/*-------------------------------------------------------------------------
 *
 * worker_lock_queue.c
 *		Lock waiters, for quorum.locks: this member's own requests and the
 *		leader's report of the others', put into shared memory (lock.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/lock/worker/worker_lock.h"

#define BROADCAST_US			INT64CONST(100000)
#define BROADCAST_LEASES_US		INT64CONST(1000000)
#define BROADCAST_MAX			(Size) (64 * 1024)
#define PUBLISH_US		INT64CONST(50000)
#define SHOW_AFTER_US	INT64CONST(30000)	/* a request that is not parked
											 * may be about to be granted */
#define QUEUE_OLD_US	INT64CONST(3000000) /* ignore a leader's report older
											 * than this */

/* ---------- between members ---------- */

static const MessageField head_fields[] = {
	INT_FIELD(LockQueueHead, nleases),
	INT_FIELD(LockQueueHead, nrows),
};

static const MessageField lease_fields[] = {
	BYTES_FIELD(LockQueueLease, id),
	INT_FIELD(LockQueueLease, left_us),
};

static const MessageField row_fields[] = {
	XACT_ID_FIELDS(LockQueueRow, request),
	INT_FIELD(LockQueueRow, node),
	INT_FIELD(LockQueueRow, pid),
	INT_FIELD(LockQueueRow, position),
	INT_FIELD(LockQueueRow, owner_kind),
	INT_FIELD(LockQueueRow, key_type),
	INT_FIELD(LockQueueRow, mode),
	INT_FIELD(LockQueueRow, len),
	INT_FIELD(LockQueueRow, waited_us),
	BYTES_FIELD(LockQueueRow, lease),
	INT_FIELD(LockQueueRow, role),
};

static const MessageFormat head_format = MESSAGE_FORMAT(LockQueueHead, head_fields);
static const MessageFormat lease_format = MESSAGE_FORMAT(LockQueueLease, lease_fields);
static const MessageFormat row_format = MESSAGE_FORMAT(LockQueueRow, row_fields);

/* `out` needs twice the length of the queue. */
static Size
lock_queue_encode(const char *queue, uint8 *out)
{
	LockQueueReader reader = lock_queue_open(queue);
	uint8	   *to = out + message_encode(&head_format, &reader.left, out);
	LockQueueLease lease;
	LockWaitRow waiter;

	while (lock_queue_read_lease(&reader, &lease))
		to += message_encode(&lease_format, &lease, to);
	while (lock_queue_read_row(&reader, &waiter))
	{
		to += message_encode(&row_format, &waiter.row, to);
		memcpy(to, waiter.key, waiter.row.len);
		to += waiter.row.len;
	}
	return to - out;
}

/* ---------- making a queue ---------- */

/* The queue that is being made, for other members or for views. Leases come first. */
static struct
{
	Size		len;
	Size		cap;
	union
	{
		LockQueueHead head;
		char		data[LOCK_QUEUE_MAX];
	};
}			rows;

static void
begin_rows(Size cap)
{
	rows.head = (LockQueueHead) {0};
	rows.len = sizeof(rows.head);
	rows.cap = cap;
}

static void
add_bytes(const void *data, Size len)
{
	memcpy(rows.data + rows.len, data, len);
	rows.len += len;
}

static void
add_lease(const uint8 *id, int64 left_us)
{
	LockQueueLease lease = {.left_us = left_us};

	/* leave room for the waiters */
	if (rows.len + sizeof(lease) > rows.cap / 2)
		return;
	memcpy(lease.id, id, LK_UUID_LEN);
	add_bytes(&lease, sizeof(lease));
	rows.head.nleases++;
}

/* No more than there is room for. */
static void
add_row(const LockQueueRow *row, const char *key)
{
	if (rows.len + sizeof(*row) + row->len > rows.cap)
		return;
	add_bytes(row, sizeof(*row));
	add_bytes(key, row->len);
	rows.head.nrows++;
}

static void
add_waiter(void *w, const LkWaiterInfo *waiter)
{
	LockQueueRow row = {
		.request = waiter->request,.node = waiter->owner.node,.pid = waiter->owner.pid,
		.position = waiter->position,.owner_kind = waiter->owner.kind,
		.key_type = waiter->key_type,.mode = waiter->mode,.len = waiter->len,
		.waited_us = worker_now_us(w) - waiter->since_us,.role = waiter->owner.role
	};

	memcpy(row.lease, waiter->owner.lease, LK_UUID_LEN);
	add_row(&row, waiter->key);
}

/* ---------- the leader's report ---------- */

/* Makes the queue that lock_queue_encode() has described. False: the message is malformed. */
static bool
lock_queue_decode(const uint8 *data, const uint8 *end)
{
	LockQueueHead head;
	LockQueueLease lease;
	LockQueueRow row;

	begin_rows(LOCK_QUEUE_MAX);
	if ((data = message_decode(&head_format, data, end - data, &head)) == NULL)
		return false;
	for (uint32 i = 0; i < head.nleases; i++)
	{
		if ((data = message_decode(&lease_format, data, end - data, &lease)) == NULL)
			return false;
		add_lease(lease.id, lease.left_us);
	}
	for (uint32 i = 0; i < head.nrows; i++, data += row.len)
	{
		if ((data = message_decode(&row_format, data, end - data, &row)) == NULL ||
			end - data < row.len)
			return false;
		add_row(&row, (const char *) data);
	}
	return true;
}

void
lock_queue_received(Worker *w, uint32 from, const uint8 *data, Size len)
{
	char	   *copy;

	if (from != raft_leader(worker_raft(w)) || !lock_queue_decode(data, data + len) ||
		(copy = malloc(rows.len)) == NULL)
		return;
	free(locks.queue);
	locks.queue = memcpy(copy, rows.data, rows.len);
	locks.queue_us = worker_now_us(w);
	locks.publish_wanted = true;
}

static void
add_open_lease(void *w, const LkLeaseInfo *lease)
{
	add_lease(lease->id, lk_lease_left_us(locks.ls, lease->id, worker_now_us(w)));
}

/* While a request waits or a lease is open, and once after. */
void
lock_queue_broadcast(Worker *w)
{
	static struct
	{
		WireLock	wire;
		uint8		rest[2 * BROADCAST_MAX];
	}			message;
	LkSize		counts;
	Size		len;

	if (worker_now_us(w) < locks.broadcast_us)
		return;
	counts = lk_size(locks.ls);
	if (counts.waiters == 0 && counts.leases == 0 && !locks.broadcast_any)
		return;
	locks.broadcast_us = worker_now_us(w) +
		(counts.waiters > 0 ? BROADCAST_US : BROADCAST_LEASES_US);
	locks.broadcast_any = counts.waiters > 0 || counts.leases > 0;

	begin_rows(BROADCAST_MAX);
	lk_each_lease(locks.ls, add_open_lease, w);
	lk_each_waiter(locks.ls, add_waiter, w);

	message.wire = (WireLock) {.kind = LOCK_QUEUE,.term = locks.lead_term};
	len = lock_queue_encode(rows.data, message.rest);
	for (int i = 0; i < worker_npeers(w); i++)
		if (worker_peer_is_up(w, i))
			(void) peer_send(w, worker_peer_id(w, i), WIRE_LOCK, &message, sizeof(WireLock) + len);
	lock_queue_received(w, worker_id(w), message.rest, len);
}

/* ---------- what views see ---------- */

/* The leader's last report, or an empty one if it is too old. */
static LockQueueReader
leaders_queue(Worker *w)
{
	return lock_queue_open(worker_now_us(w) - locks.queue_us > QUEUE_OLD_US ? NULL : locks.queue);
}

/* What the leader says of leases ... */
static void
add_leases(Worker *w)
{
	LockQueueReader reader = leaders_queue(w);
	LockQueueLease lease;

	while (lock_queue_read_lease(&reader, &lease))
		add_lease(lease.id, Max(lease.left_us - (worker_now_us(w) - locks.queue_us), 0));
}

/* ... and of the waiters on other members. */
static void
add_others(Worker *w)
{
	LockQueueReader reader = leaders_queue(w);
	LockWaitRow waiter;

	while (lock_queue_read_row(&reader, &waiter))
	{
		waiter.row.waited_us += worker_now_us(w) - locks.queue_us;
		if (waiter.row.node != worker_id(w))
			add_row(&waiter.row, waiter.key);
	}
}

/* Where the leader has this request in the line of this key; 0: it does not say. */
static uint32
position_of(RaftXactId request, const LkItem *item)
{
	LockQueueReader reader = lock_queue_open(locks.queue);
	LockWaitRow waiter;

	while (lock_queue_read_row(&reader, &waiter))
		if (raft_xact_id_equal(waiter.row.request, request) &&
			waiter.row.key_type == item->key_type && waiter.row.len == item->len &&
			memcmp(waiter.key, item->key, item->len) == 0)
			return waiter.row.position;
	return 0;
}

/* Our own, from what is pursued here. */
static void
add_own(Worker *w, const dlist_head *list)
{
	foreach_dlist(Pending, p, link, list)
	{
		LkReader	rd;
		LkItem		item;

		if (!lock_is_request(p) || p->withdrawn || p->procno < 0 ||
			(p->state != PENDING_PARKED && worker_now_us(w) - p->taken_us < SHOW_AFTER_US) ||
			!lk_read_open(&rd, p->data->data, p->data->len))
			continue;
		while (lk_read_item(&rd, &item))
		{
			const LkWaiterInfo waiter = {
				.request = p->xact_id,.owner = rd.rec.owner,.since_us = p->taken_us,
				.key_type = item.key_type,.mode = item.mode,.len = item.len,.key = item.key,
				.position = p->state == PENDING_PARKED ? position_of(p->xact_id, &item) : 0
			};

			add_waiter(w, &waiter);
		}
	}
}

void
lock_queue_publish(Worker *w)
{
	if ((!locks.publish_wanted && locks.waiting == 0 && !locks.published_any) ||
		worker_now_us(w) < locks.publish_us)
		return;
	locks.publish_us = worker_now_us(w) + PUBLISH_US;
	locks.publish_wanted = false;
	begin_rows(LOCK_QUEUE_MAX);
	add_leases(w);
	add_own(w, worker_pending(w, PENDING_PARKED));
	add_own(w, worker_pending(w, PENDING_SENT));
	add_own(w, worker_pending(w, PENDING_QUEUED));
	add_others(w);

	/* Never wait for this lock: a session holding it may be stopped. */
	if (LWLockConditionalAcquire(lock_shared->lock, LW_EXCLUSIVE))
	{
		locks.published_any = rows.head.nrows > 0 || rows.head.nleases > 0;
		memcpy(lock_shared->queue, rows.data, rows.len);
		lock_shared->queue_len = locks.published_any ? rows.len : 0;
		lock_shared->queue_us = worker_now_us(w);
		LWLockRelease(lock_shared->lock);
	}
	else
		locks.publish_wanted = true;
}

void
lock_out_of_memory(void)
{
	ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory"),
					errdetail("The lock state could not be kept.")));
	pg_unreachable();
}

void *
lock_allocate(Size size)
{
	void	   *memory = calloc(1, size);

	if (memory == NULL)
		lock_out_of_memory();
	return memory;
}
