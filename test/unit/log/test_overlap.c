/*-------------------------------------------------------------------------
 *
 * test_overlap.c
 *		Rounds that are in progress at once, and reach the disk in any order.
 *
 *-------------------------------------------------------------------------
 */
#include <errno.h>

#include "harness.h"
#include "log/rlog_format.h"

#define FIRST_SEGMENT	"log/log-0000000000000001"
#define LEN				100

static const RlogOptions options = {.segment_bytes = UINT64_C(64) * BLOCK_BYTES};

static RlogStatus
reopen(DiskEnv *de, Rlog **log)
{
	return rlog_open(&de->env, DIR_NAME, &options, log, last_notice, last_error);
}

/* A log with two durable entries and its spare segment, whose next round begins a block. */
static Rlog *
overlapping_log(DiskEnv *de)
{
	Rlog	   *log;

	CHECK_EQ(make_log(de), RLOG_OK);
	CHECK_EQ(reopen(de, &log), RLOG_OK);
	rlog_set_overlap(log, true);
	for (uint64_t index = 1; index <= 2; index++)
	{
		CHECK_EQ(append(log, index, 1, LEN), RLOG_OK);
		while (round_of_io(log) == RLOG_OK)
			continue;
	}
	return log;
}

/* Begins a round for each of so many new entries. */
static void
begin_rounds(Rlog *log, RlogIo **rounds, int count)
{
	for (int i = 0; i < count; i++)
	{
		CHECK_EQ(append(log, rlog_last_index(log) + 1, 1, LEN), RLOG_OK);
		rounds[i] = rlog_io_begin(log);
		if (rounds[i] == NULL)
			abort();
	}
}

static void
check_entries(DiskEnv *de, const Rlog *log, uint64_t last)
{
	RlogReader *reader = open_reader(de);
	RlogRecord	record;

	CHECK_EQ(rlog_last_index(log), last);
	for (uint64_t index = 1; index <= last; index++)
		CHECK(rlog_reader_get(reader, index, last, &record, last_error) == RLOG_OK &&
			  is_record(&record, index, 1, LEN));
	rlog_reader_close(reader);
}

/* The process ends without a word to the log, and the machine loses its power or not. */
static void
crash(DiskEnv *de, Rlog *log, RlogIo **rounds, int count, bool keep_cache)
{
	de->disk.frozen = true;
	for (int i = 0; i < count; i++)
		(void) rlog_io_done(log, rounds[i]);
	rlog_close(log);
	disk_env_crash(de, keep_cache);
}

/* Flips a bit of the entry that begins this block. */
static void
damage_block(DiskEnv *de, size_t block)
{
	const int	fd = sim_disk_open(&de->disk, FIRST_SEGMENT, false);
	const size_t offset = block * BLOCK_BYTES + RECORD_HEADER_BYTES;

	de->disk.open_files[fd]->current[offset] ^= 1;
	de->disk.open_files[fd]->durable[offset] ^= 1;
	sim_disk_close(&de->disk, fd);
}

static RlogEnv real_env;
static int	writes_of_parts;

static int
counting_pwrite(void *ctx, int fd, const void *buf, size_t len, uint64_t offset)
{
	if (len != MARK_BYTES && (offset % BLOCK_BYTES != 0 || len % BLOCK_BYTES != 0))
		writes_of_parts++;
	return real_env.pwrite(ctx, fd, buf, len, offset);
}

static void
rounds_write_whole_blocks_and_end_in_order(void)
{
	DiskEnv    *de = disk_env_new(1);
	Rlog	   *log = overlapping_log(de);
	RlogIo	   *rounds[RLOG_MAX_ROUNDS];

	real_env = de->env;
	de->env.pwrite = counting_pwrite;
	begin_rounds(log, rounds, RLOG_MAX_ROUNDS);
	CHECK_EQ(append(log, 3 + RLOG_MAX_ROUNDS, 1, LEN), RLOG_OK);
	CHECK(rlog_io_begin(log) == NULL);
	for (int i = RLOG_MAX_ROUNDS - 1; i >= 0; i--)
		rlog_io_run(rounds[i]);
	for (int i = 0; i < RLOG_MAX_ROUNDS; i++)
	{
		CHECK_EQ(rlog_durable_index(log), 2 + (uint64_t) i);
		CHECK_EQ(rlog_io_done(log, rounds[i]), RLOG_OK);
	}
	CHECK_EQ(round_of_io(log), RLOG_OK);
	CHECK_EQ(writes_of_parts, 0);
	crash(de, log, rounds, 0, false);
	CHECK_EQ(reopen(de, &log), RLOG_OK);
	check_entries(de, log, 3 + RLOG_MAX_ROUNDS);
	rlog_close(log);
	disk_env_free(de);
}

static void
a_vote_or_a_cut_runs_alone(void)
{
	for (int cuts = 0; cuts <= 1; cuts++)
	{
		DiskEnv    *de = disk_env_new(2);
		Rlog	   *log = overlapping_log(de);
		RlogIo	   *io;

		begin_rounds(log, &io, 1);
		CHECK_EQ(cuts ? rlog_truncate_suffix(log, 3) : rlog_set_hard_state(log, 2, 1, 0, true),
				 RLOG_OK);
		CHECK(rlog_io_begin(log) == NULL);
		rlog_io_run(io);
		CHECK_EQ(rlog_io_done(log, io), RLOG_OK);
		begin_rounds(log, &io, 1);
		CHECK_EQ(append(log, rlog_last_index(log) + 1, 1, LEN), RLOG_OK);
		CHECK(rlog_io_begin(log) == NULL);
		rlog_io_run(io);
		CHECK_EQ(rlog_io_done(log, io), RLOG_OK);
		CHECK_EQ(round_of_io(log), RLOG_OK);
		check_entries(de, log, cuts ? 4 : 5);
		rlog_close(log);
		disk_env_free(de);
	}
}

/* Any of four rounds have reached the disk. The log ends before the first that has not. */
static void
round_behind_a_gap_is_no_damage(void)
{
	for (unsigned variant = 0; variant < 32; variant++)
	{
		DiskEnv    *de = disk_env_new(variant);
		Rlog	   *log = overlapping_log(de);
		RlogIo	   *rounds[4];
		uint64_t	last = 2;

		begin_rounds(log, rounds, 4);
		for (int i = 3; i >= 0; i--)
			if (variant >> i & 1)
				rlog_io_run(rounds[i]);
		while (last < 6 && (variant >> (last - 2) & 1))
			last++;
		crash(de, log, rounds, 4, variant >= 16);
		CHECK_EQ(reopen(de, &log), RLOG_OK);
		check_entries(de, log, last);

		/* What lay behind the gap does not come back when the gap is filled. */
		rlog_set_overlap(log, true);
		CHECK_EQ(append(log, last + 1, 1, BLOCK_BYTES - RECORD_HEADER_BYTES), RLOG_OK);
		CHECK_EQ(round_of_io(log), RLOG_OK);
		rlog_close(log);
		CHECK_EQ(reopen(de, &log), RLOG_OK);
		CHECK_EQ(rlog_last_index(log), last + 1);
		rlog_close(log);
		disk_env_free(de);
	}
}

static void
damage_to_an_overlapped_round_is_found(void)
{
	for (size_t block = 1; block <= 3; block++)
	{
		for (int keep_mark = 0; keep_mark <= 1; keep_mark++)
		{
			DiskEnv    *de = disk_env_new(3);
			Rlog	   *log = overlapping_log(de);
			RlogIo	   *rounds[3];
			const uint8_t no_mark[MARK_BYTES] = {0};

			begin_rounds(log, rounds, 3);
			for (int i = 0; i < 3; i++)
			{
				rlog_io_run(rounds[i]);
				CHECK_EQ(rlog_io_done(log, rounds[i]), RLOG_OK);
			}

			/* Without the mark, it takes a round that began after the acknowledgement. */
			if (!keep_mark)
			{
				begin_rounds(log, rounds, 2);
				rlog_io_run(rounds[1]);
			}
			crash(de, log, rounds, keep_mark ? 0 : 2, true);
			if (!keep_mark)
				sim_disk_write(&de->disk, sim_disk_open(&de->disk, "log/meta", false),
							   0, no_mark, MARK_BYTES);
			damage_block(de, block);
			CHECK_EQ(reopen(de, &log), RLOG_DAMAGED);
			disk_env_free(de);
		}
	}
}

static RlogIo *overtaker;

/* Another round runs first, and the failure of its sync loses the records of both. */
static int
overtaken_fdatasync(void *ctx, int fd)
{
	DiskEnv    *de = ctx;

	de->env.fdatasync = real_env.fdatasync;
	de->disk.fail_next_sync = true;
	rlog_io_run(overtaker);
	return real_env.fdatasync(ctx, fd);
}

static void
failed_sync_fails_each_round_that_it_concerns(void)
{
	DiskEnv    *de = disk_env_new(4);
	Rlog	   *log = overlapping_log(de);
	RlogIo	   *rounds[3];

	begin_rounds(log, rounds, 3);
	real_env = de->env;
	de->env.fdatasync = overtaken_fdatasync;
	overtaker = rounds[1];
	rlog_io_run(rounds[0]);
	rlog_io_run(rounds[2]);
	for (int i = 0; i < 3; i++)
		CHECK_EQ(rlog_io_done(log, rounds[i]), RLOG_IO_ERROR);
	CHECK_EQ(rlog_durable_index(log), 2);
	crash(de, log, rounds, 0, false);
	CHECK_EQ(reopen(de, &log), RLOG_OK);
	check_entries(de, log, 2);
	rlog_close(log);
	disk_env_free(de);
}

/* A file system that copies on write needs space even for a segment that is allocated. */
static int
full_pwrite(void *, int, const void *, size_t, uint64_t)
{
	return -ENOSPC;
}

static void
rounds_after_a_full_disk_are_repeated_in_order(void)
{
	for (int failing = 0; failing < 3; failing++)
	{
		DiskEnv    *de = disk_env_new(5);
		Rlog	   *log = overlapping_log(de);
		RlogIo	   *rounds[3];

		real_env = de->env;
		begin_rounds(log, rounds, 3);
		for (int i = 0; i < 3; i++)
		{
			de->env.pwrite = i == failing ? full_pwrite : real_env.pwrite;
			rlog_io_run(rounds[i]);
		}
		de->env = real_env;
		for (int i = 0; i < 3; i++)
		{
			CHECK_EQ(rlog_io_done(log, rounds[i]), i < failing ? RLOG_OK : RLOG_NO_SPACE);
			CHECK(i == 2 || rlog_io_begin(log) == NULL);
		}
		CHECK_EQ(rlog_durable_index(log), 2 + (uint64_t) failing);
		CHECK_EQ(append(log, 6, 1, LEN), RLOG_OK);
		for (int i = 0; i < RLOG_RETRY_CALLS; i++)
			(void) round_of_io(log);
		CHECK_EQ(rlog_durable_index(log), 6);
		crash(de, log, rounds, 0, false);
		CHECK_EQ(reopen(de, &log), RLOG_OK);
		check_entries(de, log, 6);
		rlog_close(log);
		disk_env_free(de);
	}
}

const Test	tests_overlap[] = {
	TEST(rounds_write_whole_blocks_and_end_in_order),
	TEST(a_vote_or_a_cut_runs_alone),
	TEST(round_behind_a_gap_is_no_damage),
	TEST(damage_to_an_overlapped_round_is_found),
	TEST(failed_sync_fails_each_round_that_it_concerns),
	TEST(rounds_after_a_full_disk_are_repeated_in_order),
	{NULL, NULL}
};
