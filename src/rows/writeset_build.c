/*-------------------------------------------------------------------------
 *
 * writeset_build.c
 *		Builds the write set (writeset.h) of the current transaction.
 *
 * Records go into one growing buffer, which is spilled to a temporary file
 * beyond SPILL_BYTES. Keys stay in memory, 16 bytes each. The memory context
 * is reset rather than deleted at end of transaction, so a small transaction
 * never calls malloc.
 *
 * Savepoints: the first append at a nesting level pushes a mark with the
 * current lengths. Rollback truncates to the mark, and release passes it to
 * the parent. Subtransactions that write nothing replicated thus cost nothing.
 *
 * Order: AFTER ROW triggers fire at end of statement, so a row changed by a
 * statement and then by another row's trigger may be captured in reverse
 * order. Each run of records therefore carries its command id, and sealing
 * sorts the runs if necessary. Within one command, capture order is change
 * order.
 *
 * A key that is used twice keeps its earliest snapshot index; the first use's
 * lock is still held, so nothing conflicting can have been applied since. An
 * older shared use is kept beside a later exclusive one, because others may
 * have shared the key in between, and only the exclusive use conflicts with
 * that.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/tablespace.h"
#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "storage/fd.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/wait_event.h"

#include "rows/session.h"
#include "entry/entry.h"
#include "lib/bytes.h"
#include "rows/key_history.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

#define SPILL_BYTES		(Size) (8 * 1024 * 1024)
#define RECENT_KEYS		64		/* direct-mapped, to skip repeated uses */
#define MANY_KEYS		256
#define MAX_BUCKET_BITS	18

#define ORIGIN_BITS		19
#define MAX_ORIGINS		((1u << ORIGIN_BITS) - 1)

/* snapshot index << 20 | origin << 1 | exclusive */
typedef struct BuildKey
{
	uint64		key;
	uint64		packed;
} BuildKey;

typedef struct Run
{
	CommandId	cid;
	uint64		start;			/* offset in the stream of records */
} Run;

typedef struct Origin
{
	Oid			relid;
	Oid			indexid;
	KeyKind		kind;
} Origin;

/* The lengths at the first append of a nesting level. */
typedef struct Mark
{
	int			level;
	uint64		bytes;
	uint32		nrecords;
	uint32		nkeys;
	uint32		nruns;
} Mark;

WritesetContents writeset_contents;

static MemoryContext context = NULL;
static uint64 serial = 0;
static bool active = false;

static char *buffer = NULL;
static Size buffer_len = 0;
static Size buffer_size = 0;
static File file = -1;
static uint64 spilled = 0;		/* bytes of the stream that are in the file */
static uint32 nrecords = 0;

static BuildKey *keys = NULL;
static uint32 nkeys = 0;
static uint32 keys_size = 0;
static uint32 recent[RECENT_KEYS];

static uint64 stretch = 1;		/* see writeset_stretch(); never goes back */

static Run *runs = NULL;
static uint32 nruns = 0;
static uint32 runs_size = 0;

/* The beginning of the records that has been handed out in pieces (stream.c). */
static uint64 taken = 0;
static uint32 taken_records = 0;
static CommandId taken_cid = 0; /* of its last run */
static bool taken_is_stale = false; /* rolled back, or no longer the beginning */
static bool needs_sorting = false;

static Origin *origins = NULL;
static uint32 norigins = 0;
static uint32 origins_size = 0;

static Mark *marks = NULL;
static int	nmarks = 0;
static int	marks_size = 0;

/* While rows go elsewhere (writeset_divert): the write set's own buffer. */
static bool diverted = false;
static uint32 diverted_records = 0;
static char *kept_buffer = NULL;
static Size kept_len = 0;
static Size kept_size = 0;

static inline bool
key_exclusive(const BuildKey *k)
{
	return (k->packed & 1) != 0;
}

static inline uint64
key_snapshot_index(const BuildKey *k)
{
	return k->packed >> (ORIGIN_BITS + 1);
}

static inline uint32
key_origin(const BuildKey *k)
{
	return (uint32) (k->packed >> 1) & MAX_ORIGINS;
}

/* ---------- memory ---------- */

static void
writeset_activate(void)
{
	if (context == NULL)
		context = AllocSetContextCreate(TopMemoryContext, "pg_quorum write set",
										ALLOCSET_DEFAULT_SIZES);
	active = true;
	serial++;
	memset(recent, 0, sizeof(recent));
}

/* Room for one more element; arrays double, and may pass 1 GB. */
static void *
writeset_grow(void *array, uint32 *size, uint32 initial, Size element)
{
	uint32		wanted = array ? *size * 2 : initial;

	if (array == NULL)
		array = MemoryContextAlloc(context, wanted * element);
	else
		array = repalloc_huge(array, (Size) wanted * element);
	*size = wanted;
	return array;
}

static void
writeset_enlarge(Size more)
{
	Size		wanted = Max(buffer_size * 2, (Size) 1024);

	while (wanted < buffer_len + more)
		wanted *= 2;
	if (buffer == NULL)
		buffer = MemoryContextAllocHuge(context, wanted);
	else
		buffer = repalloc_huge(buffer, wanted);
	buffer_size = wanted;
}

static inline void
writeset_reserve(Size more)
{
	if (unlikely(buffer_len + more > buffer_size))
		writeset_enlarge(more);
}

/* The file belongs to the whole transaction, whatever savepoint we are in. */
static void
writeset_spill(void)
{
	/* The records of the next piece stay in memory, unless they are all. */
	Size		len = taken > spilled && !taken_is_stale ? taken - spilled : buffer_len;

	if (file < 0)
	{
		ResourceOwner old_owner = CurrentResourceOwner;

		PrepareTempTablespaces();
		CurrentResourceOwner = TopTransactionResourceOwner;
		PG_TRY();
		{
			file = OpenTemporaryFile(false);
		}
		PG_FINALLY();
		{
			CurrentResourceOwner = old_owner;
		}
		PG_END_TRY();
	}
	for (Size done = 0; done < len;)
	{
		int			written = FileWrite(file, buffer + done, Min(len - done, SPILL_BYTES), spilled + done, WAIT_EVENT_BUFFILE_WRITE);

		if (written <= 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not write to the temporary file of a write set: %m")));
		done += written;
	}
	spilled += len;
	buffer_len -= len;
	memmove(buffer, buffer + len, buffer_len);
}

static void
check_size(void)
{
	uint64		total = WS_HEADER_SIZE + (uint64) nkeys * WS_KEY_SIZE + spilled + buffer_len;

	if (total > (uint64) quorum_max_transaction_size_kb * 1024)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the write set of the transaction exceeds quorum.max_transaction_size (%d kB)",
						quorum_max_transaction_size_kb),
				 errhint("Change fewer rows in one transaction, or have a superuser raise quorum.max_transaction_size.")));
}

/* ---------- savepoints ---------- */

static void
ensure_mark(void)
{
	int			level = GetCurrentTransactionNestLevel();
	Mark	   *mark;

	if (!active)
		writeset_activate();
	if (level <= 1 || (nmarks > 0 && marks[nmarks - 1].level >= level))
		return;
	if (nmarks == marks_size)
		marks = writeset_grow(marks, (uint32 *) &marks_size, 8, sizeof(Mark));
	mark = &marks[nmarks++];
	mark->level = level;
	mark->bytes = spilled + buffer_len;
	mark->nrecords = nrecords;
	mark->nkeys = nkeys;
	mark->nruns = nruns;
}

void
writeset_subcommit(int nest_level)
{
	Mark	   *mark;

	if (!active || nmarks == 0 || marks[nmarks - 1].level < nest_level)
		return;
	Assert(!diverted);
	mark = &marks[nmarks - 1];
	mark->level = nest_level - 1;
	if (mark->level <= 1 || (nmarks > 1 && marks[nmarks - 2].level == mark->level))
		nmarks--;
}

void
writeset_subabort(int nest_level)
{
	const Mark *mark = NULL;

	if (!active)
		return;
	writeset_divert_end();
	while (nmarks > 0 && marks[nmarks - 1].level >= nest_level)
		mark = &marks[--nmarks];
	if (mark == NULL)
		return;
	taken_is_stale |= mark->bytes < taken;
	if (mark->bytes >= spilled)
		buffer_len = mark->bytes - spilled;
	else
	{
		spilled = mark->bytes;	/* the rest of the file is written over */
		buffer_len = 0;
	}
	nrecords = mark->nrecords;
	nkeys = mark->nkeys;
	nruns = mark->nruns;
	stretch++;
}

/* ---------- records ---------- */

void
writeset_begin(CommandId cid)
{
	if (diverted)
		return;
	ensure_mark();
	if (buffer_len > SPILL_BYTES)
		writeset_spill();
	if (nruns == 0 || runs[nruns - 1].cid != cid)
	{
		needs_sorting |= nruns > 0 && cid < runs[nruns - 1].cid;
		taken_is_stale |= cid < taken_cid;
		if (nruns == runs_size)
			runs = writeset_grow(runs, &runs_size, 8, sizeof(Run));
		runs[nruns].cid = cid;
		runs[nruns].start = spilled + buffer_len;
		nruns++;
		stretch++;
		writeset_put_byte('M');
		writeset_put_varint(cid);
		nrecords++;
	}
}

uint64
writeset_stretch(void)
{
	return stretch;
}

void
writeset_put_byte(uint8 value)
{
	writeset_reserve(1);
	buffer[buffer_len++] = (char) value;
}

void
writeset_put_varint(uint64 value)
{
	writeset_reserve(BYTES_MAX_VARINT);
	buffer_len = (char *) put_varint(buffer + buffer_len, value) - buffer;
}

void
writeset_put_bytes(const void *data, Size len)
{
	writeset_reserve(len);
	memcpy(buffer + buffer_len, data, len);
	buffer_len += len;
}

void
writeset_put_value(char kind, const void *data, Size len)
{
	uint8	   *to;

	writeset_reserve(1 + BYTES_MAX_VARINT + len);
	to = (uint8 *) buffer + buffer_len;
	*to = kind;
	to = put_varint(to + 1, len);
	buffer_len = (char *) to + len - buffer;
	memcpy(to, data, len);
}

void
writeset_put_string(const char *text)
{
	Size		len = strlen(text);

	writeset_put_varint(len);
	writeset_put_bytes(text, len);
}

void
writeset_end(void)
{
	if (diverted)
	{
		diverted_records++;
		return;
	}
	nrecords++;
	check_size();
}

/* ---------- pieces ---------- */

bool
writeset_has_piece(Size min_len)
{
	return spilled + buffer_len > taken + min_len && taken >= spilled &&
		!needs_sorting && !taken_is_stale && !diverted;
}

void
writeset_take_piece(NodePart *records, uint32 *n)
{
	records->data = buffer + (taken - spilled);
	records->len = spilled + buffer_len - taken;
	*n = nrecords - taken_records;
	taken = spilled + buffer_len;
	taken_records = nrecords;
	taken_cid = runs[nruns - 1].cid;
	stretch++;
}

bool
writeset_last_piece(NodePart *records, uint32 *n)
{
	if (taken_is_stale)
		return false;
	records->data = (const char *) records->data + taken;
	records->len -= taken;
	*n = nrecords - taken_records;
	return true;
}

/* ---------- rows that go elsewhere ---------- */

void
writeset_divert(void)
{
	ensure_mark();
	Assert(!diverted);
	kept_buffer = buffer;
	kept_len = buffer_len;
	kept_size = buffer_size;
	buffer = NULL;
	buffer_len = buffer_size = 0;
	diverted_records = 0;
	diverted = true;
	stretch++;
}

const char *
writeset_diverted(Size *len, uint32 *n)
{
	Assert(diverted);
	*len = buffer_len;
	*n = diverted_records;
	return buffer;
}

void
writeset_divert_empty(void)
{
	Assert(diverted);
	buffer_len = 0;
	diverted_records = 0;
	stretch++;
}

void
writeset_divert_end(void)
{
	if (!diverted)
		return;
	if (buffer)
		pfree(buffer);
	buffer = kept_buffer;
	buffer_len = kept_len;
	buffer_size = kept_size;
	kept_buffer = NULL;
	diverted = false;
	stretch++;
}

/* ---------- keys ---------- */

uint64
writeset_serial(void)
{
	ensure_mark();
	return serial;
}

MemoryContext
writeset_context(void)
{
	ensure_mark();
	return context;
}

uint32
writeset_origin(Oid relid, Oid indexid, KeyKind kind)
{
	ensure_mark();
	if (norigins >= MAX_ORIGINS)
		return 0;
	if (norigins == origins_size)
		origins = writeset_grow(origins, &origins_size, 16, sizeof(Origin));
	origins[norigins].relid = relid;
	origins[norigins].indexid = indexid;
	origins[norigins].kind = kind;
	return ++norigins;
}

void
writeset_add_key(uint64 key, bool exclusive, uint64 snapshot_index, uint32 origin)
{
	uint32		place = (uint32) (key % RECENT_KEYS);
	uint32		at;

	at = recent[place];
	/* the slot may refer to a key that was rolled back with a savepoint */
	if (at < nkeys && keys[at].key == key && (key_exclusive(&keys[at]) || !exclusive) &&
		key_snapshot_index(&keys[at]) <= snapshot_index)
		return;
	ensure_mark();
	key_history_hold(snapshot_index);
	if (nkeys == keys_size)
		keys = writeset_grow(keys, &keys_size, 32, sizeof(BuildKey));
	keys[nkeys].key = key;
	keys[nkeys].packed = snapshot_index << (ORIGIN_BITS + 1) | (uint64) origin << 1 | (exclusive ? 1 : 0);
	recent[place] = nkeys;
	nkeys++;
	if (nkeys % 1024 == 0)
	{
		check_size();
		CHECK_FOR_INTERRUPTS();
	}
}

static inline void
advance_key(BuildKey *k, uint64 snapshot_index)
{
	k->packed += (snapshot_index - key_snapshot_index(k)) << (ORIGIN_BITS + 1);
}

void
writeset_advance_keys(KeyKind kind, uint64 snapshot_index)
{
	for (uint32 i = 0; i < nkeys; i++)
	{
		uint32		origin = key_origin(&keys[i]);

		if (origin != 0 && origins[origin - 1].kind == kind)
			advance_key(&keys[i], snapshot_index);
	}
}

/* ---------- the transaction ---------- */

bool
writeset_has_records(void)
{
	return active && nrecords > 0;
}

bool
writeset_has_keys(void)
{
	return active && nkeys > 0;
}

static inline int
compare_keys(const BuildKey *left, const BuildKey *right)
{
	if (left->key != right->key)
		return left->key < right->key ? -1 : 1;
	if (key_exclusive(left) != key_exclusive(right))
		return key_exclusive(left) ? 1 : -1;
	if (key_snapshot_index(left) != key_snapshot_index(right))
		return key_snapshot_index(left) < key_snapshot_index(right) ? -1 : 1;
	return 0;
}

#define ST_SORT sort_keys
#define ST_ELEMENT_TYPE BuildKey
#define ST_COMPARE(a, b) compare_keys(a, b)
#define ST_SCOPE static
#define ST_DEFINE
#include "lib/sort_template.h"

/* Keys are hashes: one pass by their leading bits leaves small buckets to be sorted. */
static void
sort_many_keys(void)
{
	int			bits = Min(pg_leftmost_one_pos32(nkeys), MAX_BUCKET_BITS);
	uint32		nbuckets = 1u << bits;
	uint32	   *bounds = MemoryContextAllocZero(context, (nbuckets + 1) * sizeof(uint32));
	BuildKey   *sorted = MemoryContextAllocHuge(context, (Size) nkeys * sizeof(BuildKey));

	for (uint32 i = 0; i < nkeys; i++)
		bounds[keys[i].key >> (64 - bits)]++;
	for (uint32 b = 1; b <= nbuckets; b++)
		bounds[b] += bounds[b - 1];
	/* turns the end of each bucket into its start */
	for (uint32 i = 0; i < nkeys; i++)
		sorted[--bounds[keys[i].key >> (64 - bits)]] = keys[i];
	for (uint32 b = 0; b < nbuckets; b++)
		sort_keys(sorted + bounds[b], bounds[b + 1] - bounds[b]);
	pfree(keys);
	keys = sorted;
	keys_size = nkeys;
}

/* Sort; per key and mode only the earliest snapshot index, see the top of the file. */
static void
compact_keys(void)
{
	uint32		kept = 0;

	if (nkeys >= MANY_KEYS)
		sort_many_keys();
	else
		sort_keys(keys, nkeys);
	for (uint32 i = 0; i < nkeys; i++)
	{
		BuildKey   *last = kept > 0 ? &keys[kept - 1] : NULL;

		if (last != NULL && last->key == keys[i].key)
		{
			if (key_exclusive(last) == key_exclusive(&keys[i]))
				continue;

			/*
			 * A shared use is redundant unless it is older than the exclusive
			 * one.
			 */
			if (key_snapshot_index(&keys[i]) <= key_snapshot_index(last))
			{
				*last = keys[i];
				continue;
			}
		}
		keys[kept++] = keys[i];
	}
	nkeys = kept;
	memset(recent, 0, sizeof(recent));
}

static void
seal_head(uint8 *to)
{
	uint64		max_snapshot_index = 0;

	for (uint32 i = 0; i < nkeys; i++)
		max_snapshot_index = Max(max_snapshot_index, key_snapshot_index(&keys[i]));
	ws_encode_header(to, writeset_contents.own_rows ? 0 : WS_FLAG_NO_OWN_ROWS, nkeys, nrecords, max_snapshot_index);
	to += WS_HEADER_SIZE;
	for (uint32 i = 0; i < nkeys; i++)
	{
		uint64		delta = max_snapshot_index - key_snapshot_index(&keys[i]);

		if (delta >= WS_MAX_DELTA)
			delta = WS_MAX_DELTA;
		to = put_u64(to, keys[i].key);
		to = put_u32(to, (uint32) delta << 1 | (key_exclusive(&keys[i]) ? 1 : 0));
	}
}

static int
compare_runs(const void *a, const void *b)
{
	const Run  *left = a;
	const Run  *right = b;

	if (left->cid != right->cid)
		return left->cid < right->cid ? -1 : 1;
	return left->start < right->start ? -1 : left->start > right->start;
}

/* Before the commit, which warns of files left open. */
void
writeset_close_file(void)
{
	if (file >= 0)
		FileClose(file);
	file = -1;
}

/*
 * The whole stream in memory, in the order of the commands. A spilled one is
 * read into `all`, unless that is NULL.
 */
static void
seal_records(char *all, char **data)
{
	Size		total = spilled + buffer_len;

	*data = buffer;
	if (spilled > 0)
	{
		if (all == NULL)
			all = MemoryContextAllocHuge(context, total);
		for (uint64 done = 0; done < spilled;)
		{
			Size		piece = Min(spilled - done, SPILL_BYTES);

			if (FileRead(file, all + done, piece, done, WAIT_EVENT_BUFFILE_READ) != piece)
				ereport(ERROR,
						(errcode_for_file_access(),
						 errmsg("could not read back the temporary file of a write set: %m")));
			done += piece;
			CHECK_FOR_INTERRUPTS();
		}
		memcpy(all + spilled, buffer, buffer_len);
		*data = all;
	}
	writeset_close_file();
	if (needs_sorting)
	{
		char	   *sorted = MemoryContextAllocHuge(context, total);
		char	   *to = sorted;
		Run		   *ends = MemoryContextAllocHuge(context, (Size) nruns * sizeof(Run));

		/*
		 * end offsets by start offset: runs are in stream order before the
		 * sort
		 */
		memcpy(ends, runs, (Size) nruns * sizeof(Run));
		qsort(runs, nruns, sizeof(Run), compare_runs);
		for (uint32 i = 0; i < nruns; i++)
		{
			uint32		low = 0;
			uint32		high = nruns;
			uint64		end;

			/* the last run that starts here is the one with the bytes */
			while (high - low > 1)
			{
				uint32		middle = low + (high - low) / 2;

				if (ends[middle].start <= runs[i].start)
					low = middle;
				else
					high = middle;
			}
			if (ends[low].cid != runs[i].cid)
				continue;		/* an empty run, left by a savepoint */
			end = low + 1 < nruns ? ends[low + 1].start : total;
			memcpy(to, *data + runs[i].start, end - runs[i].start);
			to += end - runs[i].start;
		}
		Assert(to == sorted + total);
		if (*data != buffer)
			pfree(*data);
		*data = sorted;
	}
}

int
writeset_seal(NodePart *parts)
{
	char	   *head = NULL;
	char	   *data;

	if (!active)
		writeset_activate();	/* nothing but the transaction's id */
	compact_keys();
	parts[0].len = WS_HEADER_SIZE + (Size) nkeys * WS_KEY_SIZE;
	parts[1].len = spilled + buffer_len;
	if (spilled > 0 && !needs_sorting)
		head = node_reserve_payload(parts[0].len + parts[1].len);
	seal_records(head ? head + parts[0].len : NULL, &data);
	if (head == NULL)
		head = MemoryContextAllocHuge(context, parts[0].len);
	seal_head((uint8 *) head);
	parts[0].data = head;
	parts[1].data = data;
	return WRITESET_PARTS;
}

uint32
writeset_key_count(void)
{
	return active ? nkeys : 0;
}

bool
writeset_find_key(uint64 key, Oid *relid, Oid *indexid, KeyKind *kind)
{
	for (uint32 i = 0; active && i < nkeys; i++)
	{
		uint32		origin = key_origin(&keys[i]);

		if (keys[i].key != key || origin == 0)
			continue;
		*relid = origins[origin - 1].relid;
		*indexid = origins[origin - 1].indexid;
		*kind = origins[origin - 1].kind;
		return true;
	}
	return false;
}

void
writeset_reset(void)
{
	writeset_contents = (WritesetContents)
	{
		0
	};
	if (!active)
		return;
	active = false;
	diverted = false;
	kept_buffer = NULL;
	node_release_reserved_payload();
	/* on abort the file is closed with its resource owner */
	file = -1;
	buffer = NULL;
	buffer_len = buffer_size = 0;
	spilled = 0;
	nrecords = 0;
	keys = NULL;
	nkeys = keys_size = 0;
	runs = NULL;
	nruns = runs_size = 0;
	taken = taken_records = taken_cid = 0;
	taken_is_stale = needs_sorting = false;
	origins = NULL;
	norigins = origins_size = 0;
	marks = NULL;
	nmarks = marks_size = 0;
	MemoryContextReset(context);
}
