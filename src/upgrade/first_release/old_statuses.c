/*-------------------------------------------------------------------------
 *
 * old_statuses.c
 *		Reading which transactions the first release has committed.
 *
 * It kept those of entries that had left the log in ARCHIVE_DIRECTORY. A file
 * named FIRST-LAST, in 16 hexadecimal digits each, is about these entries:
 *
 *		u32 magic, u32 version, u64 first, u64 last, i64 time of entry last,
 *		u32 ngroups, u32 0
 *		for each group: u32 node, u32 incarnation, u64 least counter, u64 highest
 *			counter, u64 offset of its data, u32 length, u32 CRC of its data
 *		u32 CRC of all above
 *		data: for each run of counters, varint skipped since the previous run
 *			or the least counter, varint length - 1
 *
 * The file "horizon" sums up what has expired:
 *
 *		u32 magic, u32 version, 16 bytes instance id, u64 first entry that has
 *		not expired, u32 whether the rest is complete, u32 n
 *		n x (u32 node, u32 incarnation, u64 counter): a member's highest id
 *		u32 CRC of all above
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "funcapi.h"
#include "storage/fd.h"
#include "utils/timestamp.h"

#include "lib/result_row.h"
#include "upgrade/first_release/first_release.h"
#include "lib/bytes.h"
#include "lib/crc32c.h"
#include "log/rlog.h"

PG_FUNCTION_INFO_V1(first_release_statuses);

#define ARCHIVE_HEADER_BYTES	40
#define GROUP_BYTES				40
#define HORIZON_ID_BYTES		16
#define SEGMENT_NAME_LEN		33

/* A batch of quorum.xact_status_log. */
typedef struct StatusBatch
{
	FunctionCallInfo call;
	uint64		first_index;
	uint64		last_index;
	TimestampTz newest;
	bool		is_expired;
} StatusBatch;

static void
put_run(const StatusBatch *batch, int64 node, int64 incarnation, uint64 first, uint64 last)
{
	result_add(batch->call, SQL_INT8(batch->first_index), SQL_INT8(batch->last_index),
			   SQL_TIME(batch->newest), SQL_BOOL(batch->is_expired),
			   SQL_INT8(node), SQL_INT8(incarnation), SQL_INT8(first), SQL_INT8(last));
}

static bool
has_crc(OldBytes file, uint64 offset, uint64 len, uint64 crc)
{
	return offset <= old_left(&file) && len <= old_left(&file) - offset &&
		pgq_crc32c_finish(pgq_crc32c_add(pgq_crc32c_start(), file.at + offset, len)) == crc;
}

/* Checks the header and the array that follows it, whose length is at count_offset. */
static bool
is_intact(OldBytes file, int count_offset, int element_bytes)
{
	uint64		len;

	if (old_left(&file) < ARCHIVE_HEADER_BYTES + 4)
		return false;
	len = ARCHIVE_HEADER_BYTES + (uint64) get_u32(file.at + count_offset) * element_bytes;
	return len <= old_left(&file) - 4 && has_crc(file, 0, len, get_u32(file.at + len));
}

static bool
read_segment(OldBytes file, StatusBatch *batch)
{
	const char *groups = file.at + ARCHIVE_HEADER_BYTES;
	const char *end;

	/* Check the whole file before returning any row, since a part would pass for complete. */
	if (!is_intact(file, 32, GROUP_BYTES))
		return false;
	end = groups + (Size) get_u32(file.at + 32) * GROUP_BYTES;
	for (const char *group = groups; group < end; group += GROUP_BYTES)
		if (!has_crc(file, get_u64(group + 24), get_u32(group + 32), get_u32(group + 36)))
			return false;

	batch->first_index = get_u64(file.at + 8);
	batch->last_index = get_u64(file.at + 16);
	batch->newest = (TimestampTz) get_u64(file.at + 24);
	put_run(batch, 0, 0, 0, 0);
	for (const char *group = groups; group < end; group += GROUP_BYTES)
	{
		OldBytes	runs = {file.at + get_u64(group + 24), file.at + get_u64(group + 24) + get_u32(group + 32)};
		uint64		next = get_u64(group + 8);

		while (old_left(&runs) > 0)
		{
			uint64		first = next + old_varint(&runs);

			next = first + old_varint(&runs) + 1;
			put_run(batch, get_u32(group), get_u32(group + 4), first, next - 1);
		}
	}
	return true;
}

static bool
read_horizon(OldBytes file, StatusBatch *batch)
{
	const char *id = file.at + ARCHIVE_HEADER_BYTES;

	if (!is_intact(file, 36, HORIZON_ID_BYTES))
		return false;
	if (get_u64(file.at + 24) <= 1 || get_u32(file.at + 32) == 0)
		return true;

	batch->first_index = 1;
	batch->last_index = get_u64(file.at + 24) - 1;
	batch->is_expired = true;
	put_run(batch, 0, 0, 0, 0);
	for (uint32 n = get_u32(file.at + 36); n > 0; n--, id += HORIZON_ID_BYTES)
	{
		put_run(batch, get_u32(id), get_u32(id + 4), 0, get_u64(id + 8));
		put_run(batch, get_u32(id), -(int64) get_u32(id + 4), 0, 0);	/* the earlier ones */
	}
	return true;
}

static void
read_archive(FunctionCallInfo call)
{
	DIR		   *dir = AllocateDir(ARCHIVE_DIRECTORY);
	struct dirent *entry;

	if (dir == NULL && errno == ENOENT)
		return;
	while ((entry = ReadDir(dir, ARCHIVE_DIRECTORY)) != NULL)
	{
		char	   *path = psprintf(ARCHIVE_DIRECTORY "/%s", entry->d_name);
		bool		is_horizon = strcmp(entry->d_name, "horizon") == 0;
		StatusBatch batch = {.call = call};
		OldBytes	file;

		/* Skip "." and "..", and any other file that is not the archive's. */
		if ((!is_horizon && strlen(entry->d_name) != SEGMENT_NAME_LEN) || !old_file_read(path, &file))
			continue;
		if (!(is_horizon ? read_horizon(file, &batch) : read_segment(file, &batch)))
			ereport(WARNING,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("file \"%s\" is damaged", path),
					 errdetail("The status of its transactions is unknown on this member.")));
		pfree(unconstify(char *, file.at));
	}
	FreeDir(dir);
}

static void
read_entries(StatusBatch *batch)
{
	char		error[RLOG_ERROR_LEN] = "";
	RlogReader *reader;
	RlogStatus	status = rlog_reader_open(rlog_env_posix(), LOG_DIRECTORY, &reader, error);

	/* This row stands for the range of entries itself, which may have no transaction. */
	put_run(batch, 0, 0, 0, 0);
	for (uint64 index = batch->first_index; index <= batch->last_index; index++)
	{
		RlogRecord	entry;
		RaftXactId	id;

		if (status != RLOG_OK || rlog_reader_peek(reader, index, batch->last_index, &entry, error) != RLOG_OK)
			ereport(ERROR,
					(errcode(ERRCODE_IO_ERROR),
					 errmsg("could not read the log: %s", error)));
		memcpy(&id, entry.xact_id, sizeof(id));
		if (entry.type == RAFT_ENTRY_DATA)
			put_run(batch, id.node, id.incarnation, id.counter, id.counter);
	}
	rlog_reader_close(reader);
}

/*
 * statuses(first_index, last_index) returns the runs of committed transaction
 * ids in the archive, and in these entries of the old log.
 */
Datum
first_release_statuses(PG_FUNCTION_ARGS)
{
	StatusBatch batch = {fcinfo, PG_GETARG_INT64(0), PG_GETARG_INT64(1), GetCurrentTimestamp()};

	InitMaterializedSRF(fcinfo, 0);
	read_archive(fcinfo);
	if (batch.first_index <= batch.last_index)
		read_entries(&batch);
	return (Datum) 0;
}
