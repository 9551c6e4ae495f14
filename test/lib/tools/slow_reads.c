/*-------------------------------------------------------------------------
 *
 * slow_reads.c
 *		A library for LD_PRELOAD that gives a server a disk with slow reads.
 *
 * The server then behaves as if the kernel cached none of its tables. Each read
 * of a file below base/ takes a fixed time, and any number of reads can wait at
 * once, as on a network volume. A read of the page that follows the previous one
 * takes no time. A page that posix_fadvise() has announced is ready that same
 * time after the announcement, for one read. Writes are not delayed.
 *
 * The library does nothing unless the data directory has a file "slow_reads"
 * when a process opens its first table. All processes of the server map that
 * file as a Disk. Tests and benchmarks write the delay there, and read the counts.
 *
 *-------------------------------------------------------------------------
 */
#define _GNU_SOURCE

#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define PAGE_BYTES	8192
#define MAX_FILES	4096
#define SLOT_BITS	16

/* The function of that name in the C library. It is looked up once. */
#define NEXT(name) \
	({ static typeof(&(name)) next; \
	   next ? next : (next = (typeof(&(name))) dlsym(RTLD_NEXT, #name)); })

/* A later announcement may take the slot of an earlier one, which is then forgotten. */
typedef struct Announcement
{
	_Atomic uint64_t page;
	_Atomic int64_t ready_us;
} Announcement;

typedef struct Disk
{
	_Atomic int64_t delay_us;
	_Atomic int64_t counted_pid;	/* the process whose calls the next three fields count */
	_Atomic int64_t unannounced_reads;	/* without those that follow the previous one */
	_Atomic int64_t announced_reads;
	_Atomic int64_t flushes;	/* by sync_file_range() */
	Announcement slots[1 << SLOT_BITS];
} Disk;

typedef struct OpenFile
{
	uint64_t	inode;			/* 0 unless the file is below base/ */
	off_t		read_up_to;
} OpenFile;

static Disk *disk;
static OpenFile files[MAX_FILES];

static int64_t
now_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * INT64_C(1000000) + now.tv_nsec / 1000;
}

static void
map_disk(void)
{
	int			fd = NEXT(open) ("slow_reads", O_RDWR);
	void	   *mapped = MAP_FAILED;

	if (fd < 0)
		return;
	if (ftruncate(fd, sizeof(Disk)) == 0)
		mapped = mmap(NULL, sizeof(Disk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (mapped != MAP_FAILED)
		disk = mapped;
	NEXT(close) (fd);
}

static OpenFile *
slow_file(int fd)
{
	return fd >= 0 && fd < MAX_FILES && files[fd].inode != 0 ? &files[fd] : NULL;
}

static uint64_t
page_at(const OpenFile *file, off_t offset)
{
	return file->inode << 24 | (uint64_t) offset / PAGE_BYTES;
}

static Announcement *
slot_of(uint64_t page)
{
	return &disk->slots[page * UINT64_C(0x9E3779B97F4A7C15) >> (64 - SLOT_BITS)];
}

static bool
is_counted(void)
{
	return disk->counted_pid != 0 && disk->counted_pid == getpid();
}

static void
wait_for_read(int fd, off_t offset, size_t len)
{
	OpenFile   *file = slow_file(fd);
	Announcement *slot;
	int64_t		wait_us = 0;

	if (file == NULL)
		return;
	slot = slot_of(page_at(file, offset));
	if (slot->page == page_at(file, offset))
	{
		slot->page = 0;
		disk->announced_reads += is_counted();
		wait_us = slot->ready_us - now_us();
	}
	else if (offset != file->read_up_to)
	{
		disk->unannounced_reads += is_counted();
		wait_us = disk->delay_us;
	}
	if (wait_us > 0 && offset != file->read_up_to)
		usleep((useconds_t) wait_us);
	file->read_up_to = offset + (off_t) len;
}

/* ---------- in place of the C library's functions ---------- */

int
open(const char *path, int flags, ...)
{
	va_list		arguments;
	struct stat status;
	int			fd;

	va_start(arguments, flags);
	fd = NEXT(open) (path, flags, (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0);
	va_end(arguments);
	if (fd < 0 || fd >= MAX_FILES || strncmp(path, "base/", strlen("base/")) != 0)
		return fd;
	if (disk == NULL)
		map_disk();
	if (disk != NULL && fstat(fd, &status) == 0)
		files[fd] = (OpenFile) {status.st_ino, -1};
	return fd;
}

int
close(int fd)
{
	if (slow_file(fd) != NULL)
		files[fd].inode = 0;
	return NEXT(close) (fd);
}

int
posix_fadvise(int fd, off_t offset, off_t len, int advice)
{
	const OpenFile *file = advice == POSIX_FADV_WILLNEED ? slow_file(fd) : NULL;

	for (off_t at = offset; file != NULL && at < offset + len; at += PAGE_BYTES)
	{
		Announcement *slot = slot_of(page_at(file, at));

		if (slot->page == page_at(file, at))
			continue;
		slot->ready_us = now_us() + disk->delay_us;
		slot->page = page_at(file, at);
	}
	return NEXT(posix_fadvise) (fd, offset, len, advice);
}

int
sync_file_range(int fd, off64_t offset, off64_t len, unsigned int flags)
{
	if (slow_file(fd) != NULL)
		disk->flushes += is_counted();
	return NEXT(sync_file_range) (fd, offset, len, flags);
}

ssize_t
pread(int fd, void *buffer, size_t len, off_t offset)
{
	wait_for_read(fd, offset, len);
	return NEXT(pread) (fd, buffer, len, offset);
}

ssize_t
preadv(int fd, const struct iovec *parts, int count, off_t offset)
{
	size_t		len = 0;

	for (int i = 0; i < count; i++)
		len += parts[i].iov_len;
	wait_for_read(fd, offset, len);
	return NEXT(preadv) (fd, parts, count, offset);
}

/* A server that was built with _FILE_OFFSET_BITS=64 calls them by these names. */
extern typeof(open64) open64 __attribute__((alias("open")));
extern typeof(posix_fadvise64) posix_fadvise64 __attribute__((alias("posix_fadvise")));
extern typeof(pread64) pread64 __attribute__((alias("pread")));
extern typeof(preadv64) preadv64 __attribute__((alias("preadv")));
