/*-------------------------------------------------------------------------
 *
 * test_newer.c
 *		A log with something intact of a newer format is refused as such, and
 *		left as it is. The same bytes under a wrong checksum are damage.
 *
 *-------------------------------------------------------------------------
 */
#include "harness.h"
#include "lib/bytes.h"
#include "lib/crc32c.h"
#include "log/rlog_format.h"

#define LAST			30
#define PAYLOAD_BYTES	328		/* ten records to a segment */

static const RlogOptions options = {.segment_bytes = SEGMENT};

static DiskEnv *
build(void)
{
	DiskEnv    *de = disk_env_new(1);
	Rlog	   *log;

	make_log(de);
	log = open_log(de);
	rlog_set_hard_state(log, 3, 2, 0, true);
	for (uint64_t i = 1; i <= LAST; i++)
		append(log, i, 3, PAYLOAD_BYTES);
	while (round_of_io(log) == RLOG_OK)
		;
	rlog_close(log);
	return de;
}

/* The content of the file whose name ends so. */
static uint8_t *
file_bytes(DiskEnv *de, const char *ending)
{
	for (int i = 0; i < de->disk.current.count; i++)
	{
		const SimName *file = &de->disk.current.names[i];
		size_t		len = strlen(file->name);

		if (len >= strlen(ending) && strcmp(file->name + len - strlen(ending), ending) == 0)
			return file->inode->current;
	}
	abort();
}

/* A checksum of all files. */
static uint32_t
disk_digest(DiskEnv *de)
{
	uint32_t	crc = pgq_crc32c_start();

	for (int i = 0; i < de->disk.current.count; i++)
	{
		const SimInode *inode = de->disk.current.names[i].inode;

		if (inode != NULL && inode->size > 0)
			crc = pgq_crc32c_add(crc, inode->current, inode->size);
	}
	return crc;
}

/* Give a segment header or a copy of the metadata the right checksum. */
static void
seal(uint8_t *header, size_t len)
{
	put_u32(header, pgq_crc32c_finish(pgq_crc32c_add(pgq_crc32c_start(), header + 4, len - 4)));
}

/* Frees de. */
static void
check_refused_as_newer(DiskEnv *de)
{
	uint32_t	before = disk_digest(de);
	uint64_t	damaged;
	Rlog	   *log;

	CHECK_EQ(try_open(de, &log), RLOG_NEWER);
	CHECK(strstr(last_error, WRITTEN_BY_NEWER) != NULL);
	CHECK_EQ(rlog_salvage(&de->env, DIR_NAME, &options, &log, &damaged, last_notice, last_error), RLOG_NEWER);
	CHECK_EQ(disk_digest(de), before);
	disk_env_free(de);
}

static RlogStatus
read_entry(DiskEnv *de, uint64_t index)
{
	RlogReader *reader = open_reader(de);
	RlogRecord	rec;
	RlogStatus	status = rlog_reader_get(reader, index, LAST, &rec, last_error);

	rlog_reader_close(reader);
	return status;
}

/* In either copy; by the version, or by the reserved field. */
static void
newer_metadata(void)
{
	for (int i = 0; i < 4; i++)
	{
		DiskEnv    *de = build();
		uint8_t    *copy = file_bytes(de, "meta") + META_COPY_OFFSET(i % 2);

		copy[i < 2 ? 8 : 148]++;
		seal(copy, META_HEADER_BYTES);
		check_refused_as_newer(de);
	}
}

/* The first segment, one in the middle, and the last. */
static void
newer_segment(void)
{
	static const char *const names[] = {"0001", "0002", "0003"};

	for (uint64_t i = 0; i < 3; i++)
	{
		DiskEnv    *de = build();
		uint8_t    *header = file_bytes(de, names[i]);

		header[8]++;
		seal(header, SEGMENT_HEADER_BYTES);
		CHECK_EQ(read_entry(de, 10 * i + 1), RLOG_NEWER);
		check_refused_as_newer(de);
	}
}

/* Salvaging would remove it. */
static void
newer_segment_behind_damage(void)
{
	DiskEnv    *de = build();
	uint8_t    *header = file_bytes(de, "0003");

	file_bytes(de, "0001")[SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES] ^= 1;
	header[8]++;
	seal(header, SEGMENT_HEADER_BYTES);
	check_refused_as_newer(de);
}

/* As the last record, and without the mark, it could pass for a torn write. */
static void
newer_record(void)
{
	DiskEnv    *de = build();
	RlogPosition at = {3, SEGMENT_HEADER_BYTES + 9 * record_bytes(PAYLOAD_BYTES)};
	uint8_t    *record = file_bytes(de, "0003") + at.offset;
	uint8_t		place[16];
	uint32_t	crc;

	CHECK_EQ(get_u64(record + 24), LAST);
	record[7] = RECORD_PADDED + 1;
	put_u64(put_u64(place, at.seq), at.offset);
	crc = pgq_crc32c_add(pgq_crc32c_start(), place, sizeof(place));
	put_u32(record, pgq_crc32c_finish(pgq_crc32c_add(crc, record + 4, RECORD_HEADER_BYTES - 4)));
	memset(file_bytes(de, "meta"), 0, MARK_BYTES);
	CHECK_EQ(read_entry(de, LAST), RLOG_NEWER);
	check_refused_as_newer(de);
}

static void
higher_version_under_wrong_checksum(void)
{
	DiskEnv    *de = build();
	Rlog	   *log;

	file_bytes(de, "0002")[8]++;
	CHECK_EQ(try_open(de, &log), RLOG_DAMAGED);
	for (int copy = 0; copy < 2; copy++)
		file_bytes(de, "meta")[META_COPY_OFFSET(copy) + 8]++;
	CHECK_EQ(try_open(de, &log), RLOG_DAMAGED);
	CHECK(strstr(last_error, "metadata") != NULL && strstr(last_error, "damaged") != NULL);
	disk_env_free(de);
}

const Test	tests_newer[] = {
	TEST(newer_metadata),
	TEST(newer_segment),
	TEST(newer_segment_behind_damage),
	TEST(newer_record),
	TEST(higher_version_under_wrong_checksum),
	{NULL, NULL}
};
