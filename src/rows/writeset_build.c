/*-------------------------------------------------------------------------
 *
 * writeset_build.c
 *		Builds the write set (writeset.h) of the current transaction.
 *
 * Records go into one growing buffer, which is spilled to a temporary file
 * beyond SPILL_BYTES. Keys stay in memory, 16 bytes each (see large_xact.h for
 * what bounds them). The memory context is reset rather than deleted at end of
 * transaction, so a small transaction never calls malloc.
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

#include "lib/backend_util.h"
#include "lib/bytes.h"
#include "rows/former_names.h"
#include "rows/key_history.h"
#include "rows/large/large_xact.h"
#include "rows/record_scan.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

#define SPILL_BYTES		((Size) Min(quorum_max_entry_size_kb, 8 * 1024) * 1024)
#define MAX_RECORDS		PG_INT32_MAX	/* members need a command id for each */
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

/* The lengths at the first append of a nesting level. */
typedef struct Mark
{
	int			level;
	uint64		bytes;
	uint32		nrecords;
	uint32		nkeys;
	CommandId	run_cid;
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
static uint32 nsealed = 0;		/* the first so many are sorted */
static uint32 recent[RECENT_KEYS];

static uint64 stretch = 1;		/* see writeset_stretch(); never goes back */

static CommandId run_cid = InvalidCommandId;	/* of the last run */

/* The beginning of the records that has been handed out in pieces (stream.c). */
static uint64 taken = 0;
static uint32 taken_records = 0;
static CommandId taken_cid = 0; /* of its last run */
static bool taken_is_stale = false; /* rolled back, or no longer the beginning */
static bool needs_sorting = false;

static KeyOrigin *origins = NULL;
static uint32 norigins = 0;
static uint32 origins_size = 0;

static Mark *marks = NULL;
static int	nmarks = 0;
static int	marks_size = 0;

/* While rows go elsewhere (writeset_divert): the write set's own buffer. */
static bool diverted = false;
static int	diverted_level = 0;	/* an index's function may begin deeper ones */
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
writeset_spill(Size len)
{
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
	large_xact_report_size(spilled + buffer_len);
}

bool
writeset_exceeds_limit(uint64 bytes)
{
	return quorum_max_transaction_size_kb != TRANSACTION_SIZE_UNLIMITED_KB &&
		bytes > (uint64) quorum_max_transaction_size_kb * 1024;
}

Size
writeset_entry_limit(void)
{
	if (quorum_max_transaction_size_kb == TRANSACTION_SIZE_UNLIMITED_KB)
		return (Size) 128 * 1024 * 1024;
	return (Size) Min(quorum_max_transaction_size_kb, 1000 * 1024) * 1024;
}

static void
check_size(void)
{
	if (writeset_exceeds_limit(WS_HEADER_SIZE + (uint64) nkeys * WS_KEY_SIZE + spilled + buffer_len))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the write set of the transaction exceeds "
						"quorum.max_transaction_size (%d kB)", quorum_max_transaction_size_kb),
				 errhint("Change fewer rows in one transaction, "
						 "or have a superuser raise quorum.max_transaction_size.")));
	if (nrecords >= MAX_RECORDS)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("cannot change more than %d rows of replicated tables in one transaction", MAX_RECORDS)));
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
	mark->run_cid = run_cid;
}

void
writeset_subcommit(int nest_level)
{
	Mark	   *mark;

	if (!active || nmarks == 0 || marks[nmarks - 1].level < nest_level)
		return;
	Assert(!diverted || nest_level > diverted_level);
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
	if (nest_level <= diverted_level)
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
	run_cid = mark->run_cid;
	stretch++;
}

/* ---------- records ---------- */

void
writeset_begin(CommandId cid)
{
	if (diverted)
		return;
	ensure_mark();

	/* The records of the next piece stay in memory, unless they are all. */
	if (buffer_len > SPILL_BYTES)
		writeset_spill(taken > spilled && !taken_is_stale ? taken - spilled : buffer_len);
	if (cid != run_cid)
	{
		needs_sorting |= run_cid != InvalidCommandId && cid < run_cid;
		taken_is_stale |= cid < taken_cid;
		run_cid = cid;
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
	taken_cid = run_cid;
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

uint64
writeset_taken_bytes(void)
{
	return taken;
}

/* ---------- all records ---------- */

uint64
writeset_record_bytes(void)
{
	return spilled + buffer_len;
}

RecordScan *
writeset_scan_records(void)
{
	if (spilled == 0)
		return record_scan_begin(buffer, file, buffer_len, needs_sorting);
	writeset_spill(buffer_len);
	return record_scan_begin(NULL, file, spilled, needs_sorting);
}

void
writeset_replace_records(const StringInfoData *records, uint32 n, Size taken_bytes, uint32 n_taken)
{
	Assert(nmarks == 0);
	writeset_close_file();
	spilled = buffer_len = 0;
	writeset_put_bytes(records->data, records->len);
	nrecords = n;
	needs_sorting = false;
	run_cid = InvalidCommandId;
	taken = taken_bytes;
	taken_records = n_taken;
	stretch++;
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
	diverted_level = GetCurrentTransactionNestLevel();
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
		origins = writeset_grow(origins, &origins_size, 16, sizeof(KeyOrigin));
	origins[norigins] = (KeyOrigin) {relid, indexid, kind, false};
	return ++norigins;
}

uint32
writeset_covered_origin(uint32 origin)
{
	uint32		copy = origin == 0 ? 0 : writeset_origin(origins[origin - 1].relid, origins[origin - 1].indexid, origins[origin - 1].kind);

	if (copy != 0)
		origins[copy - 1].is_covered = true;
	return copy;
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
	if (snapshot_index > key_snapshot_index(k))
		k->packed += (snapshot_index - key_snapshot_index(k)) << (ORIGIN_BITS + 1);
}

static inline bool
key_is_of_kind(const BuildKey *k, KeyKind kind)
{
	return key_origin(k) != 0 && origins[key_origin(k) - 1].kind == kind;
}

static inline bool
key_is_chosen(const BuildKey *k, const bool *chosen)
{
	return key_origin(k) != 0 && chosen[key_origin(k) - 1];
}

void
writeset_advance_keys(KeyKind kind, uint64 snapshot_index)
{
	for (uint32 i = 0; i < nkeys; i++)
		if (key_is_of_kind(&keys[i], kind))
			advance_key(&keys[i], snapshot_index);
}

uint64
writeset_lowest_snapshot(KeyKind kind)
{
	uint64		lowest = PG_UINT64_MAX;

	for (uint32 i = 0; i < nkeys; i++)
		if (key_is_of_kind(&keys[i], kind))
			lowest = Min(lowest, key_snapshot_index(&keys[i]));
	return lowest;
}

const KeyOrigin *
writeset_origins(uint32 *n)
{
	*n = norigins;
	return origins;
}

uint32 *
writeset_count_keys(void)
{
	uint32	   *counts = palloc0_array(uint32, norigins + 1);

	for (uint32 i = 0; i < nkeys; i++)
		counts[key_origin(&keys[i])]++;
	return counts + 1;
}

/* Does an earlier key of the table imply this one? `seen` has the strongest use of each so far. */
static bool
repeats_table_key(HTAB *seen, const BuildKey *k)
{
	BuildKey   *earlier;
	bool		found;

	if (!key_is_of_kind(k, KEY_TABLE) && !key_is_of_kind(k, KEY_MEMBER))
		return false;
	earlier = hash_search(seen, &k->key, HASH_ENTER, &found);
	if (found && (key_exclusive(earlier) || !key_exclusive(k)) && key_snapshot_index(earlier) <= key_snapshot_index(k))
		return true;
	*earlier = *k;
	return false;
}

/* The others keep their order, on which savepoints rely. */
void
writeset_drop_keys(const bool *chosen)
{
	HTAB	   *seen = blob_hash_create("pg_quorum table keys", uint64, BuildKey, 64,
										CurrentMemoryContext);
	bool	   *drops = MemoryContextAllocHuge(CurrentMemoryContext, nkeys);
	uint32		kept = 0;
	int			mark = 0;

	/* All that may fail comes first: a savepoint would go on with half of the work done. */
	for (uint32 i = 0; i < nkeys; i++)
		drops[i] = key_is_chosen(&keys[i], chosen) || repeats_table_key(seen, &keys[i]);
	for (uint32 i = 0; i <= nkeys; i++)
	{
		while (mark < nmarks && marks[mark].nkeys == i)
			marks[mark++].nkeys = kept;
		if (i < nkeys && !drops[i])
			keys[kept++] = keys[i];
	}
	nkeys = kept;
	pfree(drops);
	hash_destroy(seen);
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
#include "rows/tables.h"

/* Keys are hashes: one pass by their leading bits leaves small buckets to be sorted. */
static void
sort_many_keys(BuildKey *array, uint32 n)
{
	int			bits = Min(pg_leftmost_one_pos32(n), MAX_BUCKET_BITS);
	uint32		nbuckets = 1u << bits;
	uint32	   *bounds = palloc0_array(uint32, nbuckets + 1);
	BuildKey   *unsorted = MemoryContextAllocHuge(CurrentMemoryContext, (Size) n * sizeof(BuildKey));

	memcpy(unsorted, array, (Size) n * sizeof(BuildKey));
	for (uint32 i = 0; i < n; i++)
		bounds[unsorted[i].key >> (64 - bits)]++;
	for (uint32 b = 1; b <= nbuckets; b++)
		bounds[b] += bounds[b - 1];
	/* turns the end of each bucket into its start */
	for (uint32 i = 0; i < n; i++)
		array[--bounds[unsorted[i].key >> (64 - bits)]] = unsorted[i];
	for (uint32 b = 0; b < nbuckets; b++)
		sort_keys(array + bounds[b], bounds[b + 1] - bounds[b]);
	pfree(unsorted);
	pfree(bounds);
}

/* Sort; per key and mode only the earliest snapshot index, see the top of the file. Returns how many stay. */
static uint32
compact_keys(BuildKey *array, uint32 n)
{
	uint32		kept = 0;

	if (n >= MANY_KEYS)
		sort_many_keys(array, n);
	else
		sort_keys(array, n);
	for (uint32 i = 0; i < n; i++)
	{
		BuildKey   *last = kept > 0 ? &array[kept - 1] : NULL;

		if (last != NULL && last->key == array[i].key)
		{
			if (key_exclusive(last) == key_exclusive(&array[i]))
				continue;

			/*
			 * A shared use is redundant unless it is older than the exclusive
			 * one.
			 */
			if (key_snapshot_index(&array[i]) <= key_snapshot_index(last))
			{
				*last = array[i];
				continue;
			}
		}
		array[kept++] = array[i];
	}
	return kept;
}

static Size
head_size(uint32 n)
{
	return WS_HEADER_SIZE + (Size) n * WS_KEY_SIZE;
}

static NodePart
encode_head(uint8 *to, const BuildKey *array, uint32 n, uint32 records)
{
	NodePart	head = {to, head_size(n)};
	uint64		max_snapshot_index = 0;

	for (uint32 i = 0; i < n; i++)
		max_snapshot_index = Max(max_snapshot_index, key_snapshot_index(&array[i]));
	ws_encode_header(to, (writeset_contents.own_rows ? 0 : WS_FLAG_NO_OWN_ROWS) | (writeset_contents.large ? WS_FLAG_LARGE : 0) |
					 (writeset_contents.cover == COVER_BY_LOCKS ? WS_FLAG_COVERED : 0), n, records, max_snapshot_index);
	to += WS_HEADER_SIZE;
	for (uint32 i = 0; i < n; i++)
	{
		const WsKey key = {array[i].key, key_snapshot_index(&array[i]), key_exclusive(&array[i])};

		to = ws_write_key(to, key, max_snapshot_index);
	}
	return head;
}

NodePart
writeset_head_of(const bool *chosen)
{
	BuildKey   *some = MemoryContextAllocHuge(CurrentMemoryContext, (Size) nkeys * sizeof(BuildKey));
	uint32		n = 0;
	NodePart	head;

	for (uint32 i = 0; i < nkeys; i++)
		if (key_is_chosen(&keys[i], chosen))
			some[n++] = keys[i];
	n = compact_keys(some, n);
	head = encode_head(MemoryContextAllocHuge(CurrentMemoryContext, head_size(n)), some, n, 0);
	pfree(some);
	return head;
}

NodePart
writeset_seal_keys(void)
{
	nsealed = nkeys = compact_keys(keys, nkeys);
	return encode_head(MemoryContextAllocHuge(context, head_size(nkeys)), keys, nkeys, nrecords);
}

/* Before the commit, which warns of files left open. */
void
writeset_close_file(void)
{
	if (file >= 0)
		FileClose(file);
	file = -1;
}

/* The whole stream in memory, in the order of the commands. */
static const char *
seal_records(void)
{
	RecordScan *scan;
	NodePart	bytes;
	char	   *all;

	if (spilled == 0 && !needs_sorting)
		return buffer;
	all = MemoryContextAllocHuge(context, spilled + buffer_len);
	scan = writeset_scan_records();
	for (char *to = all; record_scan_next(scan, &bytes) != NULL; to += bytes.len)
		memcpy(to, bytes.data, bytes.len);
	record_scan_end(scan);
	return all;
}

int
writeset_seal(NodePart *parts)
{
	if (!active)
		writeset_activate();	/* nothing but the transaction's id */
	parts[0] = writeset_seal_keys();
	parts[1].data = seal_records();
	parts[1].len = spilled + buffer_len;
	writeset_close_file();
	return WRITESET_PARTS;
}

uint32
writeset_record_count(void)
{
	return active ? nrecords : 0;
}

uint32
writeset_key_count(void)
{
	return active ? nkeys : 0;
}

const KeyOrigin *
writeset_origin_of(uint64 key)
{
	const BuildKey *found = nsealed > 0 ?
		bsearch(&key, keys, nsealed, sizeof(BuildKey), compare_uint64s) : NULL;

	/* Of two uses the shared one is first, and older. The other may be a mere mark. */
	if (found != NULL && found > keys && found[-1].key == key)
		found--;
	for (uint32 i = found != NULL ? found - keys : nsealed; i < nkeys; i++)
	{
		if (keys[i].key == key && key_origin(&keys[i]) != 0)
			return &origins[key_origin(&keys[i]) - 1];
	}
	return NULL;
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
	former_names_forget();
	active = false;
	diverted = false;
	kept_buffer = NULL;
	/* on abort the file is closed with its resource owner */
	file = -1;
	buffer = NULL;
	buffer_len = buffer_size = 0;
	spilled = 0;
	nrecords = 0;
	keys = NULL;
	nkeys = keys_size = nsealed = 0;
	run_cid = InvalidCommandId;
	taken = taken_records = taken_cid = 0;
	taken_is_stale = needs_sorting = false;
	origins = NULL;
	norigins = origins_size = 0;
	marks = NULL;
	nmarks = marks_size = 0;
	MemoryContextReset(context);
}

bool
claim_covers(uint32 table_id)
{
	return writeset_contents.claimed != NULL && table_id < TABLES_FIRST_OWN_ID &&
		bms_is_member((int) table_id, writeset_contents.claimed);
}
