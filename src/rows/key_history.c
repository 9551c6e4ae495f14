/*-------------------------------------------------------------------------
 *
 * key_history.c
 *		Certifying transactions that are older than the leader's map.
 *
 * The leader certifies against a map of recently used keys (entry/certify.h), whose size is
 * bounded. If a key's snapshot index is older than all that the map remembers, the leader cannot
 * tell whether there is a conflict, and refuses. A long transaction on a busy cluster could then
 * never commit.
 *
 * So after such a refusal the session compares its keys with the entries since, by itself. If none
 * conflicts, it advances its snapshot indexes past those entries and proposes again. This file
 * guarantees that the outcome is that of a map that never forgets, whichever member leads. If an
 * entry cannot be read, the refusal stands.
 *
 * It would not be enough that the transaction still holds its row locks. Other members' locks, such
 * as that of a foreign key on its parent, leave keys but are not taken here. Nor is there a lock
 * for a fencing token, or for a name that a schema statement did not find. Only among the sessions
 * of the one writer do locks prove enough, and such conflicts are ignored here (cover.c).
 *
 * The entries are read from this member's log. Each transaction "holds" its lowest snapshot index,
 * in shared memory. Before the log is truncated, the maintenance worker copies the keys of the
 * entries above the lowest held index to temporary files. So an old transaction costs disk space,
 * as it does by holding back VACUUM, and no memory.
 *
 * A file is named FIRST-LAST after the entries that it has, and appears complete, by rename. For
 * each entry with keys it has a SavedEntry, the header of a write set, and the keys.
 *
 * Each process writes only its own held index. A restart ends all transactions, and PostgreSQL
 * removes the files.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "miscadmin.h"
#include "storage/fd.h"

#include "compat.h"
#include "entry/recheck.h"
#include "lib/bytes.h"
#include "lib/shared_part.h"
#include "log/rlog.h"
#include "node/apply_conflict.h"
#include "node/log_cursor.h"
#include "rows/key_history.h"
#include "rows/cover.h"
#include "rows/writeset_put.h"

#define TEMP_DIRECTORY		"base/pgsql_tmp"
#define HISTORY_DIRECTORY	TEMP_DIRECTORY "/pgsql_tmp_quorum_keys"
#define UNFINISHED_FILE		HISTORY_DIRECTORY "/unfinished"
#define NOT_HELD			PG_UINT64_MAX
#define POLL_MS				5

typedef struct SavedEntry
{
	uint64		index;
	uint32		node;
	uint32		len;
} SavedEntry;

typedef struct HistoryFile
{
	uint64		first;
	uint64		last;
} HistoryFile;

/* One transaction's way through the entries. */
typedef struct Recheck
{
	WsReader	keys;
	uint64		done;			/* no entry up to here conflicts */
	NodeAnswer *answer;

	/* key_history_skip_own() */
	uint64		doubted;
	uint64		applied;
} Recheck;

static pg_atomic_uint64 *held = NULL;	/* MaxBackends of them */
static uint64 held_by_me = NOT_HELD;
static bool may_have_files = true;	/* in the maintenance worker */

void
key_history_shmem_init(void)
{
	if (!shared_part(&held, "pg_quorum key history", mul_size(MaxBackends, sizeof(pg_atomic_uint64))))
		return;
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_init_u64(&held[i], NOT_HELD);
}

/* ---------- held indexes ---------- */

static void
set_held(uint64 index)
{
	held_by_me = index;
	pg_atomic_write_u64(&held[compat_my_procno()], index);
}

void
key_history_hold(uint64 snapshot_index)
{
	if (snapshot_index < held_by_me)
		set_held(snapshot_index);
}

void
key_history_release(void)
{
	if (held_by_me != NOT_HELD)
		set_held(NOT_HELD);
}

static uint64
lowest_held(void)
{
	uint64		lowest = NOT_HELD;

	for (int i = 0; i < MaxBackends; i++)
	{
		uint64		index = pg_atomic_read_u64(&held[i]);

		lowest = Min(lowest, index);
	}
	return lowest;
}

/* ---------- the log and the files ---------- */

/* The keys of a committed entry, as the map sees them. False: it is not in the log. */
static bool
read_entry_keys(RlogReader *reader, uint64 index, uint64 limit, WsReader *keys, uint32 *node)
{
	char		error[RLOG_ERROR_LEN];
	RlogRecord	entry;
	RaftXactId	xact_id;

	if (reader == NULL || rlog_reader_get(reader, index, limit, &entry, error) != RLOG_OK)
		return false;
	memcpy(&xact_id, entry.xact_id, sizeof(xact_id));
	*node = xact_id.node;

	/*
	 * Raft's own entries have no keys. A write set that we cannot read might have any, so it counts
	 * as a barrier, which conflicts with everything.
	 */
	if (entry.type != RAFT_ENTRY_DATA)
		memset(keys, 0, sizeof(*keys));
	else if (!ws_read_open(keys, entry.data, entry.len))
		*keys = (WsReader) {.flags = WS_FLAG_BARRIER};
	return true;
}

static char *
history_path(const HistoryFile *file)
{
	return psprintf(HISTORY_DIRECTORY "/" UINT64_FORMAT "-" UINT64_FORMAT, file->first, file->last);
}

static int
compare_history_files(const ListCell *a, const ListCell *b)
{
	return compare_uint64s(lfirst(a), lfirst(b));
}

/* In log order. */
static List *
history_files(void)
{
	DIR		   *dir = AllocateDir(HISTORY_DIRECTORY);
	List	   *files = NIL;
	struct dirent *found;

	if (dir == NULL)
		return NIL;
	while ((found = ReadDirExtended(dir, HISTORY_DIRECTORY, LOG)) != NULL)
	{
		char	   *end;
		uint64		first = strtou64(found->d_name, &end, 10);
		HistoryFile *file;

		/* Skip everything that is not named FIRST-LAST, such as "." and "..". */
		if (*end != '-')
			continue;
		file = palloc_object(HistoryFile);
		file->first = first;
		file->last = strtou64(end + 1, NULL, 10);
		files = lappend(files, file);
	}
	FreeDir(dir);
	list_sort(files, compare_history_files);
	return files;
}

/* ---------- the maintenance worker ---------- */

static bool
write_entry_keys(FILE *out, uint64 index, uint32 node, const WsReader *keys)
{
	SavedEntry	saved = {index, node, WS_HEADER_SIZE + keys->nkeys * WS_KEY_SIZE};
	uint8		header[WS_HEADER_SIZE];

	if (keys->nkeys == 0 && (keys->flags & WS_FLAG_BARRIER) == 0)
		return true;
	ws_encode_header(header, keys->flags & (WS_FLAG_BARRIER | WS_FLAG_COVERED | WS_FLAG_PREPARED), keys->nkeys, 0, keys->max_snapshot_index);
	return fwrite(&saved, sizeof(saved), 1, out) == 1 && fwrite(header, sizeof(header), 1, out) == 1 &&
		(keys->nkeys == 0 || fwrite(keys->data + WS_HEADER_SIZE, WS_KEY_SIZE, keys->nkeys, out) == keys->nkeys);
}

/* Returns false, with errno set, after a failure. There is no such file then. */
static bool
write_history_file(const HistoryFile *file)
{
	RlogReader *reader;
	FILE	   *out;
	bool		good = true;

	(void) MakePGDirectory(TEMP_DIRECTORY);
	(void) MakePGDirectory(HISTORY_DIRECTORY);
	out = AllocateFile(UNFINISHED_FILE, PG_BINARY_W);
	if (out == NULL)
		return false;
	reader = log_open_reader();
	for (uint64 index = file->first; good && index <= file->last; index++)
	{
		WsReader	keys;
		uint32		node;

		/* A failure to read the log does not set errno. */
		errno = EIO;
		good = read_entry_keys(reader, index, file->last, &keys, &node) && write_entry_keys(out, index, node, &keys);
	}
	if (reader != NULL)
		rlog_reader_close(reader);
	return FreeFile(out) == 0 && good && rename(UNFINISHED_FILE, history_path(file)) == 0;
}

/* Keeps the files that end above `above` and begin below `below`. */
static void
remove_history_files(uint64 above, uint64 below)
{
	if (!may_have_files)
		return;
	may_have_files = false;
	foreach_ptr(const HistoryFile, file, history_files())
	{
		if (file->last > above && file->first < below)
			may_have_files = true;
		else
			(void) unlink(history_path(file));
	}
	(void) unlink(UNFINISHED_FILE);
}

void
key_history_save(uint64 first, uint64 last)
{
	uint64		lowest = lowest_held();
	HistoryFile file = {.last = last};

	/*
	 * Remove the files that no transaction needs. Also remove those from `first` on, which we are
	 * about to write: they may be of a log that has been replaced since.
	 */
	remove_history_files(lowest, first);
	if (lowest >= last || first > last)
		return;
	file.first = Max(first, lowest + 1);
	may_have_files = true;
	if (!write_history_file(&file))
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("pg_quorum: could not save the keys of entries " UINT64_FORMAT " to " UINT64_FORMAT ": %m",
						file.first, file.last),
				 errdetail("Transactions that wrote before them may be refused at COMMIT.")));
}

void
key_history_trim(void)
{
	if (may_have_files)
		remove_history_files(lowest_held(), PG_UINT64_MAX);
}

/* ---------- sessions ---------- */

/*
 * Our caller holds off query cancel, as during any proposal. So look for a cancel or an apply
 * conflict ourselves, and turn it into the verdict.
 */
static bool
recheck_may_continue(Recheck *recheck)
{
	CHECK_FOR_INTERRUPTS();
	if (conflict_is_victim())
		recheck->answer->verdict = NODE_APPLY_CONFLICT;
	else if (QueryCancelPending)
		recheck->answer->verdict = NODE_WITHDRAWN;
	return recheck->answer->verdict == NODE_REFUSED;
}

bool
key_history_await(uint64 index, NodeAnswer *answer)
{
	Recheck		recheck = {.answer = answer};

	while (node_applied_index() < index && !node_wait_applied(index, node_monotonic_us() + POLL_MS * INT64CONST(1000)))
		if (!recheck_may_continue(&recheck) || !member_may(NEED_PROGRESS))
			return false;
	return true;
}

/* Does this entry conflict with the transaction's keys? Sets the answer's conflict_key if so. */
static bool
entry_conflicts(Recheck *recheck, uint64 index, uint32 node, const WsReader *entry)
{
	uint64		key;

	/*
	 * For key_history_skip_own(): local locks have ordered us with these entries (large/claim.c).
	 */
	if (index > recheck->doubted && index <= recheck->applied &&
		((entry->flags & WS_FLAG_PREPARED) != 0 ? cover_prepared_kept_locks(index) : node == node_id()))
		return false;
	for (uint32 place = 0; recheck_next_conflict(&recheck->keys, entry, index, &place, &key);)
	{
		/*
		 * A covered conflict is ignored. Whether the entry's session keeps its locks to the end is
		 * known only once the entry is applied, so wait for that and ask again.
		 */
		if (cover_kept_locks(index, node, entry) && cover_has_key(key, entry->flags) &&
			key_history_await(index, recheck->answer) && cover_kept_locks(index, node, entry))
			continue;
		recheck->answer->conflict_key = key;
		return true;
	}
	return false;
}

/* Checks the next entry. False: it conflicts or we were canceled, and the answer is final. */
static bool
recheck_entry(Recheck *recheck, uint64 index, uint32 node, const WsReader *entry)
{
	NodeAnswer *answer = recheck->answer;

	Assert(index > recheck->done);
	if ((entry->flags & WS_FLAG_BARRIER) != 0 || entry_conflicts(recheck, index, node, entry))
	{
		answer->conflict_index = index;
		answer->conflict_node = node;
		return false;
	}
	recheck->done = index;
	return recheck_may_continue(recheck);
}

/*
 * Checks the entries of a file that are not done yet. A file that cannot be read counts as a
 * conflict.
 */
static bool
recheck_file(Recheck *recheck, const HistoryFile *file)
{
	FILE	   *in = AllocateFile(history_path(file), PG_BINARY_R);
	bool		good = true;
	SavedEntry	saved;
	size_t		got;

	if (in == NULL)
		return false;
	while (good && (got = fread(&saved, 1, sizeof(saved), in)) > 0)
	{
		char	   *data = got == sizeof(saved) ? palloc(saved.len) : NULL;
		WsReader	entry;

		good = data != NULL && fread(data, saved.len, 1, in) == 1 && ws_read_open(&entry, data, saved.len) &&
			(saved.index <= recheck->done || recheck_entry(recheck, saved.index, saved.node, &entry));
		if (data != NULL)
			pfree(data);
	}
	good = good && !ferror(in);
	FreeFile(in);

	/* Entries without keys are not in the file, and are done as well. */
	if (good)
		recheck->done = file->last;
	return good;
}

/* Checks the files, as far as they continue from recheck->done without a gap. */
static bool
recheck_files(Recheck *recheck)
{
	foreach_ptr(const HistoryFile, file, history_files())
	{
		if (file->first <= recheck->done + 1 && file->last > recheck->done && !recheck_file(recheck, file))
			return false;
	}
	return true;
}

/* Checks all entries up to `last`: those that the files have, and then those in the log. */
static bool
recheck_up_to(Recheck *recheck, RlogReader *reader, uint64 last)
{
	if (!recheck_files(recheck))
		return false;
	while (recheck->done < last)
	{
		uint64		index = recheck->done + 1;
		WsReader	entry;
		uint32		node;

		/*
		 * If the log lacks the entry, it has been truncated meanwhile, and a new file should have
		 * the entry. If none has, we cannot rule out a conflict.
		 */
		if (read_entry_keys(reader, index, last, &entry, &node))
		{
			if (!recheck_entry(recheck, index, node, &entry))
				return false;
		}
		else if (!recheck_files(recheck) || recheck->done < index)
			return false;
	}
	return true;
}

static bool
recheck_head(Recheck *recheck, const uint8 *head, Size len, uint64 least)
{
	int64		deadline_us = node_monotonic_us() + quorum_commit_timeout_ms * INT64CONST(1000);
	RlogReader *reader;
	volatile bool good;

	/* `head` has only the header and the keys, and ws_read_open() would ask for the records. */
	recheck->keys = (WsReader) {.data = head,.nkeys = get_u32(head + 4),.max_snapshot_index = get_u64(head + 16)};
	Assert(len >= WS_HEADER_SIZE + (Size) recheck->keys.nkeys * WS_KEY_SIZE);
	recheck->done = recheck_lowest_snapshot(&recheck->keys);
	*recheck->answer = (NodeAnswer) {.verdict = NODE_REFUSED,.conflict_index = Max(least, 1)};
	if (recheck->keys.nkeys == 0)
		return true;

	/*
	 * The leader may be further on than we are. Until we have that entry, it would refuse us again.
	 */
	while (node_commit_index() < least)
	{
		if (!recheck_may_continue(recheck) || (quorum_commit_timeout_ms > 0 && node_monotonic_us() > deadline_us))
			return false;
		node_pause(POLL_MS);
	}
	reader = log_open_reader();
	PG_TRY();
	{
		/*
		 * The first round can take so long that the leader forgets again what follows it. The
		 * second, much shorter one takes what was committed meanwhile.
		 */
		good = recheck_up_to(recheck, reader, node_commit_index());
		good = good && recheck_up_to(recheck, reader, node_commit_index());
	}
	PG_FINALLY();
	{
		if (reader != NULL)
			rlog_reader_close(reader);
	}
	PG_END_TRY();
	return good;
}

bool
key_history_recheck(uint8 *head, Size len, uint64 least, NodeAnswer *answer)
{
	Recheck		recheck = {.answer = answer};

	if (!recheck_head(&recheck, head, len, least))
		return false;
	if (recheck.keys.nkeys > 0)
		recheck_advance(head, recheck.done);
	return true;
}

uint64
key_history_skip_own(NodePart head, uint64 doubted, uint64 applied)
{
	NodeAnswer	answer;
	Recheck		recheck = {.answer = &answer,.doubted = doubted,.applied = applied};

	(void) recheck_head(&recheck, head.data, head.len, applied);
	return recheck.done;
}
