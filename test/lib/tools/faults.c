/*-------------------------------------------------------------------------
 *
 * faults.c
 *		Preloaded into a test's server: a full or broken disk, a wrong clock and
 *		a network that can be cut, switched on and off from outside while it runs.
 *
 * In the directory $PGQ_FAULTS:
 *		full		if it exists, all writes to files whose path has /pg_quorum/ in
 *					it fail with ENOSPC, as on a file system that copies on write
 *		volume		the size in bytes of a volume that holds the data directory
 *					without pg_wal. A write that needs more blocks than are left
 *					fails with ENOSPC, and statvfs() reports what is left
 *		full_tables	if it exists, writes that would make files of tables and
 *					indexes longer (paths with /base/ in them) fail with ENOSPC
 *		eio			if it exists, every write to and sync of such files fails with
 *					EIO
 *		slow		if it exists, each sync of such files takes 2 to 6 ms, so that a
 *					later one often ends first
 *		hung		while it exists, syncs of such files hang
 *		hung_wal	while it exists, writes of WAL hang
 *		full_tablespaces	if it exists, writes to files in pg_tblspc fail with ENOSPC
 *		no_fork		if it exists, fork() fails with EAGAIN
 *		slow_exit	if it exists, a process takes half a second more to exit, and
 *					its timers go on
 *		disk_free	percent of every file system that statvfs() reports as free
 *		clock		microseconds, decimal, signed, added to the wall clock
 *		silent		while it exists, lookups of names that end in ".test" hang; they
 *					all stand for 127.0.0.1, and reach no name server. One that
 *					hangs gives the file a length
 * The monotonic clock is never touched. Processes look again all the time, so
 * that a change counts at once; nothing is kept between calls.
 *
 * $PGQ_LINKS, PORT=OTHER,...: connections to a PORT of 127.0.0.1 go to OTHER, on
 * which test/long/fault/links.c listens and passes on, or not, what it gets.
 *
 *-------------------------------------------------------------------------
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/time.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define NEXT(type, name) ((type) dlsym(RTLD_NEXT, name))

static bool
fault_path(char *path, size_t size, const char *name)
{
	const char *dir = getenv("PGQ_FAULTS");

	if (!dir)
		return false;
	snprintf(path, size, "%s/%s", dir, name);
	return true;
}

__attribute__((destructor))
static void
exit_slowly(void)
{
	char		path[1024];
	struct timespec left = {.tv_nsec = 500000000};

	if (!fault_path(path, sizeof(path), "slow_exit") || access(path, F_OK) != 0)
		return;
	while (nanosleep(&left, &left) != 0 && errno == EINTR)
		continue;
}

static bool
disk_fault_in(int fd, const char *name, const char *folder)
{
	char		path[1024];
	char		link[64];
	int			saved = errno;
	ssize_t		len = 0;

	if (fault_path(path, sizeof(path), name) && access(path, F_OK) == 0)
	{
		snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
		len = readlink(link, path, sizeof(path) - 1);
	}
	errno = saved;
	if (len <= 0)
		return false;
	path[len] = '\0';
	return strstr(path, folder) != NULL;
}

static bool
disk_fault(int fd, const char *name)
{
	return disk_fault_in(fd, name, "/pg_quorum/");
}

/* What writing to fd fails with now; 0: nothing. */
static int
write_fault(int fd)
{
	if (disk_fault_in(fd, "full_tablespaces", "/pg_tblspc/"))
		return ENOSPC;
	return disk_fault(fd, "eio") ? EIO : disk_fault(fd, "full") ? ENOSPC : 0;
}

static long long
fault_value(const char *name)
{
	static int	(*real_open) (const char *, int,...) = NULL;
	char		path[1024];
	char		text[32] = "";
	int			saved = errno;
	int			fd;

	if (!fault_path(path, sizeof(path), name))
		return 0;
	if (!real_open)
		real_open = NEXT(int (*) (const char *, int,...), "open");
	fd = real_open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0)
	{
		if (read(fd, text, sizeof(text) - 1) < 0)
			text[0] = '\0';
		close(fd);
	}
	errno = saved;
	return atoll(text);
}

#define VOLUME_BLOCK 4096

static long long
in_whole_blocks(off_t length)
{
	return (length + VOLUME_BLOCK - 1) / VOLUME_BLOCK * VOLUME_BLOCK;
}

/* A file with several links has a share in each. */
static long long
bytes_used_in(int parent, const char *name)
{
	const int	fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR		   *dir = fd < 0 ? NULL : fdopendir(fd);
	struct dirent *entry;
	long long	used = 0;

	while (dir != NULL && (entry = readdir(dir)) != NULL)
	{
		struct stat status;

		if (entry->d_name[0] == '.' || strcmp(entry->d_name, "pg_wal") == 0 ||
			fstatat(fd, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
			continue;
		if (S_ISDIR(status.st_mode))
			used += bytes_used_in(fd, entry->d_name);
		else if (status.st_nlink > 0)
			used += in_whole_blocks(status.st_size) / (long long) status.st_nlink;
	}
	if (dir != NULL)
		closedir(dir);
	return used;
}

/* The working directory of a server is its data directory. */
static long long
volume_left(long long size)
{
	const int	saved = errno;
	const long long used = bytes_used_in(AT_FDCWD, ".");

	errno = saved;
	return size > used ? size - used : 0;
}

/* Does the volume lack the blocks for the file to grow to this length? */
static bool
volume_is_full(int fd, off_t end)
{
	struct stat status;

	return disk_fault_in(fd, "volume", "/pgdata/") && !disk_fault_in(fd, "volume", "/pg_wal/") &&
		fstat(fd, &status) == 0 && end > in_whole_blocks(status.st_size) &&
		in_whole_blocks(end) - in_whole_blocks(status.st_size) > volume_left(fault_value("volume"));
}

/* What a write that ends there fails with. */
static int
extend_fault(int fd, off_t end)
{
	struct stat status;

	if (disk_fault_in(fd, "full_tables", "/base/") && fstat(fd, &status) == 0 && end > status.st_size)
		return ENOSPC;
	return volume_is_full(fd, end) ? ENOSPC : write_fault(fd);
}

/* The same for a write at the current position. */
static int
append_fault(int fd, off_t len)
{
	if (disk_fault_in(fd, "volume", "/pgdata/") && volume_is_full(fd, lseek(fd, 0, SEEK_CUR) + len))
		return ENOSPC;
	return write_fault(fd);
}

static off_t
length_of(const struct iovec *iov, int count)
{
	off_t		length = 0;

	for (int i = 0; i < count; i++)
		length += iov[i].iov_len;
	return length;
}

static long long
clock_offset_us(void)
{
	return fault_value("clock");
}

int
statvfs(const char *path, struct statvfs *fs)
{
	int			status = NEXT(int (*) (const char *, struct statvfs *), "statvfs") (path, fs);
	long long	percent = fault_value("disk_free");
	long long	volume = fault_value("volume");

	if (status == 0 && volume != 0 && strstr(path, "pg_wal") == NULL)
	{
		fs->f_blocks = volume / fs->f_frsize;
		fs->f_bavail = fs->f_bfree = volume_left(volume) / fs->f_frsize;
	}
	if (status == 0 && percent != 0)
		fs->f_bavail = fs->f_blocks * percent / 100;
	return status;
}

int
clock_gettime(clockid_t id, struct timespec *t)
{
	static int	(*real) (clockid_t, struct timespec *) = NULL;
	int			status;

	if (!real)
		real = NEXT(int (*) (clockid_t, struct timespec *), "clock_gettime");
	status = real(id, t);
	if (status == 0 && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE))
	{
		long long	offset_us = clock_offset_us();
		long long	ns = t->tv_nsec + offset_us % 1000000 * 1000;

		t->tv_sec += offset_us / 1000000;
		if (ns < 0)
			t->tv_sec--, ns += 1000000000;
		else if (ns >= 1000000000)
			t->tv_sec++, ns -= 1000000000;
		t->tv_nsec = ns;
	}
	return status;
}

int
gettimeofday(struct timeval *restrict tv, void *restrict tz)
{
	struct timespec t;

	(void) tz;
	if (clock_gettime(CLOCK_REALTIME, &t) != 0)
		return -1;
	tv->tv_sec = t.tv_sec;
	tv->tv_usec = t.tv_nsec / 1000;
	return 0;
}

time_t
time(time_t *result)
{
	struct timespec t;

	clock_gettime(CLOCK_REALTIME, &t);
	if (result)
		*result = t.tv_sec;
	return t.tv_sec;
}

#define FAIL_IF(error) \
	do { \
		int			error_ = (error); \
		if (error_ != 0) \
		{ \
			errno = error_; \
			return -1; \
		} \
	} while (0)

ssize_t
write(int fd, const void *buf, size_t len)
{
	static ssize_t (*real) (int, const void *, size_t) = NULL;

	FAIL_IF(append_fault(fd, (off_t) len));
	if (!real)
		real = NEXT(ssize_t (*) (int, const void *, size_t), "write");
	return real(fd, buf, len);
}

/* The C library's own calls of write() do not come here. */
size_t
fwrite(const void *buf, size_t size, size_t count, FILE *stream)
{
	static size_t (*real) (const void *, size_t, size_t, FILE *) = NULL;
	const int	fd = fileno(stream);
	int			error = write_fault(fd);

	if (disk_fault_in(fd, "volume", "/pgdata/"))
	{
		/* Measuring the volume is slow, so that is done once for each block. */
		const off_t at = ftello(stream);
		const off_t end = at + (off_t) (size * count);

		if (end > in_whole_blocks(at) && volume_is_full(fd, end))
			error = ENOSPC;
	}

	if (error != 0)
	{
		errno = error;
		return 0;
	}
	if (!real)
		real = NEXT(size_t (*) (const void *, size_t, size_t, FILE *), "fwrite");
	return real(buf, size, count, stream);
}

ssize_t
pwrite(int fd, const void *buf, size_t len, off_t at)
{
	static ssize_t (*real) (int, const void *, size_t, off_t) = NULL;

	while (disk_fault_in(fd, "hung_wal", "/pg_wal/"))
		usleep(20000);
	FAIL_IF(extend_fault(fd, at + (off_t) len));
	if (!real)
		real = NEXT(ssize_t (*) (int, const void *, size_t, off_t), "pwrite");
	return real(fd, buf, len, at);
}

ssize_t
pwrite64(int fd, const void *buf, size_t len, off64_t at)
{
	return pwrite(fd, buf, len, at);
}

ssize_t
writev(int fd, const struct iovec *iov, int count)
{
	static ssize_t (*real) (int, const struct iovec *, int) = NULL;

	FAIL_IF(write_fault(fd));
	if (!real)
		real = NEXT(ssize_t (*) (int, const struct iovec *, int), "writev");
	return real(fd, iov, count);
}

ssize_t
pwritev(int fd, const struct iovec *iov, int count, off_t at)
{
	static ssize_t (*real) (int, const struct iovec *, int, off_t) = NULL;

	FAIL_IF(extend_fault(fd, at + length_of(iov, count)));
	if (!real)
		real = NEXT(ssize_t (*) (int, const struct iovec *, int, off_t), "pwritev");
	return real(fd, iov, count, at);
}

ssize_t
pwritev64(int fd, const struct iovec *iov, int count, off64_t at)
{
	return pwritev(fd, iov, count, at);
}

int
posix_fallocate(int fd, off_t at, off_t len)
{
	static int	(*real) (int, off_t, off_t) = NULL;

	int			error = extend_fault(fd, at + len);

	if (error != 0)
		return error;			/* returned, not set */
	if (!real)
		real = NEXT(int (*) (int, off_t, off_t), "posix_fallocate");
	return real(fd, at, len);
}

int
posix_fallocate64(int fd, off64_t at, off64_t len)
{
	return posix_fallocate(fd, at, len);
}

int
fallocate(int fd, int mode, off_t at, off_t len)
{
	static int	(*real) (int, int, off_t, off_t) = NULL;

	FAIL_IF(write_fault(fd));
	if (!real)
		real = NEXT(int (*) (int, int, off_t, off_t), "fallocate");
	return real(fd, mode, at, len);
}

static int
sync_fault(int fd)
{
	while (disk_fault(fd, "hung"))
		usleep(20000);
	if (disk_fault(fd, "slow"))
		usleep(2000 + random() % 4000);
	return disk_fault(fd, "eio") ? EIO : 0;
}

int
fdatasync(int fd)
{
	static int	(*real) (int) = NULL;

	FAIL_IF(sync_fault(fd));
	if (!real)
		real = NEXT(int (*) (int), "fdatasync");
	return real(fd);
}

int
fsync(int fd)
{
	static int	(*real) (int) = NULL;

	FAIL_IF(sync_fault(fd));
	if (!real)
		real = NEXT(int (*) (int), "fsync");
	return real(fd);
}

pid_t
fork(void)
{
	char		path[1024];

	FAIL_IF(fault_path(path, sizeof(path), "no_fork") && access(path, F_OK) == 0 ? EAGAIN : 0);
	return NEXT(pid_t (*) (void), "fork") ();
}

/* The port that stands for this one, or itself. */
static int
link_port(int port)
{
	const char *p = getenv("PGQ_LINKS");

	while (p && *p)
	{
		if (atoi(p) == port)
			return (p = strchr(p, '=')) ? atoi(p + 1) : port;
		p = strchr(p, ',');
		p = p ? p + 1 : NULL;
	}
	return port;
}

int
connect(int fd, const struct sockaddr *addr, socklen_t len)
{
	static int	(*real) (int, const struct sockaddr *, socklen_t) = NULL;
	struct sockaddr_in other;

	if (!real)
		real = NEXT(int (*) (int, const struct sockaddr *, socklen_t), "connect");
	if (addr->sa_family != AF_INET || len < sizeof(other))
		return real(fd, addr, len);
	memcpy(&other, addr, sizeof(other));
	if (other.sin_addr.s_addr == htonl(INADDR_LOOPBACK))
		other.sin_port = htons(link_port(ntohs(other.sin_port)));
	return real(fd, (struct sockaddr *) &other, sizeof(other));
}

int
getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found)
{
	const char *suffix = name ? strrchr(name, '.') : NULL;
	char		path[1024];

	if (suffix && strcmp(suffix, ".test") == 0 && !(hints && (hints->ai_flags & AI_NUMERICHOST)))
	{
		while (fault_path(path, sizeof(path), "silent") && truncate(path, 1) == 0)
			usleep(20000);
		name = "127.0.0.1";
	}
	return NEXT(int (*) (const char *, const char *, const struct addrinfo *, struct addrinfo **),
				"getaddrinfo") (name, service, hints, found);
}
