/*-------------------------------------------------------------------------
 *
 * convert_log.c
 *		Writing a copy of the first release's log in today's format.
 *
 * The files have kept their layout; the payloads have not. Each entry keeps
 * its index, term, timestamp and transaction id, and the member its term and
 * vote. So Raft decides about the end of the log as after any restart, and
 * members that were stopped at different entries need not know of each other.
 *
 * If an applied entry has no equivalent, the copy begins after it. A member
 * that lacks the entry then gets a table sync.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "upgrade/first_release/first_release.h"
#include "log/rlog.h"

#define FLUSH_BYTES		((Size) 16 * 1024 * 1024)

typedef struct LogCopy
{
	Rlog	   *from;
	RlogReader *reader;
	Rlog	   *to;
	uint64		applied_index;
	uint64		conf_index;		/* of the configuration in the metadata */
	MemoryContext payloads;		/* of entries that are not written yet */
	ConvertedLog *result;
	char		error[RLOG_ERROR_LEN];
} LogCopy;

/*
 * The handshake of the first release is the same as today's, and its members
 * would exchange entries with converted ones. They refuse each other since
 * every instance id changes, in the same way on all members. Zero means "not
 * known yet".
 */
void
convert_instance(uint8 *instance)
{
	static const uint8 unknown[RAFT_INSTANCE_LEN];

	if (memcmp(instance, unknown, RAFT_INSTANCE_LEN) != 0)
		instance[0] ^= 0xff;
}

/* See raft/conf.c; the reserved field of a member was its slot for sequence values. */
static void
convert_conf(const void *data, Size len, StringInfo to, ConvertedLog *result)
{
	OldBytes	conf;
	uint64		nmembers;

	/* The layout is unchanged, so copy the entry and correct the copy in place. */
	appendBinaryStringInfo(to, data, (int) len);
	conf.at = to->data;
	conf.end = to->data + len;
	(void) old_take(&conf, 12);
	result->next_member_id = (uint32) old_int(&conf, 4);
	(void) old_take(&conf, 2);
	nmembers = old_int(&conf, 2);

	/* No second member has ever joined, or the next id would be higher. */
	result->is_alone = nmembers == 1 && result->next_member_id == 2;
	for (; nmembers > 0; nmembers--)
	{
		Size		texts;

		(void) old_take(&conf, 4);
		memset(unconstify(char *, old_take(&conf, 4)), 0, 4);
		(void) old_take(&conf, 1);
		texts = old_int(&conf, 1);
		texts += old_int(&conf, 2);
		convert_instance((uint8 *) unconstify(char *, old_take(&conf, RAFT_INSTANCE_LEN)));
		(void) old_take(&conf, texts);
	}
}

static void
check_written(LogCopy *copy, RlogStatus status)
{
	const char *text = copy->error;

	if (status == RLOG_OK)
		return;
	if (copy->to != NULL)
		(void) rlog_health(copy->to, &text);
	ereport(ERROR,
			(errcode(status == RLOG_NO_SPACE ? ERRCODE_DISK_FULL : ERRCODE_IO_ERROR),
			 errmsg("could not write the converted log to \"%s\"", STAGED_LOG_DIRECTORY),
			 text != NULL && text[0] != '\0' ? errdetail_internal("%s", text) : 0,
			 errhint("It needs up to twice the space of \"%s\".", LOG_DIRECTORY)));
}

static void
check_read(LogCopy *copy, RlogStatus status)
{
	if (status != RLOG_OK)
		ereport(ERROR,
				(errcode(status == RLOG_DAMAGED ? ERRCODE_DATA_CORRUPTED : ERRCODE_IO_ERROR),
				 errmsg("could not read the log: %s", copy->error),
				 errhint("Let the first release repair it from the other members, or replace this member.")));
}

static void
flush_copy(LogCopy *copy)
{
	RlogIo	   *io;

	while ((io = rlog_io_begin(copy->to)) != NULL)
	{
		rlog_io_run(io);
		check_written(copy, rlog_io_done(copy->to, io));
	}
	check_written(copy, rlog_health(copy->to, NULL));
	MemoryContextReset(copy->payloads);
}

static bool
convert_payload(LogCopy *copy, const RlogRecord *entry, StringInfo to)
{
	OldBytes	from = {entry->data, (const char *) entry->data + entry->len};

	switch (entry->type)
	{
		case RAFT_ENTRY_NOOP:
			appendBinaryStringInfo(to, entry->data, (int) entry->len);
			return true;
		case RAFT_ENTRY_CONF:
			convert_conf(entry->data, entry->len, to, copy->result);
			return true;
		case RAFT_ENTRY_DATA:
			if (entry->len >= WS_HEADER_SIZE && from.at[1] == WS_KIND_LOCK)
				return convert_lock_entry(from, entry->index, entry->index <= copy->applied_index, to);
			return convert_write_set(from, to);
		default:
			old_malformed();
	}
}

static void
copy_entry(LogCopy *copy, uint64 index)
{
	RlogRecord	entry = {0};
	StringInfoData payload;

	check_read(copy, rlog_reader_get(copy->reader, index, rlog_last_index(copy->from), &entry, copy->error));
	initStringInfo(&payload);
	if (convert_payload(copy, &entry, &payload))
	{
		entry.data = payload.data;
		entry.len = payload.len;
		check_written(copy, rlog_append(copy->to, &entry));
	}
	else if (index <= copy->applied_index)
	{
		flush_copy(copy);
		check_written(copy, rlog_reset(copy->to, index, entry.term));
	}
	else
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("entry " UINT64_FORMAT " of the log is not applied, and only the first release can apply it", index),
				 errdetail("It adds or repairs a table with many rows, or is a very large transaction."),
				 errhint("Start the cluster with the first release, wait until applied_index in quorum.status "
						 "has reached the entry, and stop it again. Or replace this member.")));

	/* An applied configuration is committed, and must outlast a reset. */
	if (entry.type == RAFT_ENTRY_CONF && index > copy->conf_index && index <= copy->applied_index)
		check_written(copy, rlog_set_conf(copy->to, payload.data, payload.len, index));
}

static void
copy_entries(LogCopy *copy)
{
	MemoryContext caller = MemoryContextSwitchTo(copy->payloads);

	for (uint64 index = rlog_first_index(copy->from); index <= rlog_last_index(copy->from); index++)
	{
		CHECK_FOR_INTERRUPTS();
		copy_entry(copy, index);
		if (MemoryContextMemAllocated(copy->payloads, false) > FLUSH_BYTES)
			flush_copy(copy);
	}
	flush_copy(copy);
	MemoryContextSwitchTo(caller);
}

/* The process ends after an error, which closes the logs. */
bool
convert_log(uint64 applied_index, ConvertedLog *result)
{
	const RlogEnv *env = rlog_env_posix();
	RlogOptions options = {0};
	LogCopy		copy = {.applied_index = applied_index,.result = result};
	char		notice[RLOG_ERROR_LEN];
	RlogStatus	status = rlog_open(env, LOG_DIRECTORY, &options, &copy.from, notice, copy.error);
	RlogIdentity identity;
	StringInfoData conf;
	const void *old_conf;
	size_t		len;
	uint64_t	term;
	uint64_t	commit;
	uint32_t	vote;

	if (status == RLOG_NOT_FOUND)
		return false;
	check_read(&copy, status);
	if (rlog_nonvoting_until(copy.from) != 0)
	{
		strlcpy(copy.error, "it has lost acknowledged entries", sizeof(copy.error));
		check_read(&copy, RLOG_DAMAGED);
	}
	check_read(&copy, rlog_reader_open(env, LOG_DIRECTORY, &copy.reader, copy.error));
	identity = *rlog_identity(copy.from);
	rlog_hard_state(copy.from, &term, &vote, &commit);
	old_conf = rlog_conf(copy.from, &len, &copy.conf_index);
	initStringInfo(&conf);
	convert_conf(old_conf, len, &conf, result);
	convert_instance(identity.instance_id);

	copy.payloads = AllocSetContextCreate(CurrentMemoryContext, "converted entries", ALLOCSET_DEFAULT_SIZES);
	check_written(&copy, rlog_create(env, STAGED_LOG_DIRECTORY, &options, &identity, copy.error));
	check_written(&copy, rlog_open(env, STAGED_LOG_DIRECTORY, &options, &copy.to, notice, copy.error));
	check_written(&copy, rlog_set_hard_state(copy.to, term, vote, 0, true));
	check_written(&copy, rlog_set_conf(copy.to, conf.data, conf.len, copy.conf_index));
	if (rlog_first_index(copy.from) > 1)
		check_written(&copy, rlog_reset(copy.to, rlog_first_index(copy.from) - 1, rlog_prev_term(copy.from)));
	copy_entries(&copy);

	/* The commit index is written only along with another change. */
	commit = Max(commit, Min(applied_index, rlog_last_index(copy.to)));
	check_written(&copy, rlog_set_hard_state(copy.to, term, vote, commit, false));
	old_conf = rlog_conf(copy.to, &len, &copy.conf_index);
	resetStringInfo(&conf);
	appendBinaryStringInfo(&conf, old_conf, (int) len);
	check_written(&copy, rlog_set_conf(copy.to, conf.data, conf.len, copy.conf_index));
	flush_copy(&copy);

	memcpy(result->cluster_id, identity.cluster_id, sizeof(result->cluster_id));
	result->old_first_index = rlog_first_index(copy.from);
	result->first_index = rlog_first_index(copy.to);
	rlog_close(copy.to);
	rlog_reader_close(copy.reader);
	rlog_close(copy.from);
	return true;
}
