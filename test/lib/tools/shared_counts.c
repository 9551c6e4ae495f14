/*
 * shared_counts.c
 *		Linked into the library of "make coverage".
 *
 * Left to itself, gcov rewrites a file for each source file at every exit. That
 * costs more than a connection does, and is lost or damaged if a test kills the
 * process. So all servers count in one mapped file, PGQ_COUNTS. A process that
 * loads the library with GCOV_PREFIX set writes gcov's files from it.
 */
#include <err.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* From shared_counts.ld. */
extern char counters_begin[];
extern char counters_end[];
extern void *const objects_begin[];
extern void *const objects_end[];

/* From libgcov. With -fprofile-info-section, nothing else calls them. */
extern void register_object(void *object) __asm__("__gcov_init");
extern void write_objects(void) __asm__("__gcov_dump");

static void __attribute__((constructor))
share_counters(void)
{
	const char *path = getenv("PGQ_COUNTS");
	off_t		size = (uintptr_t) counters_end - (uintptr_t) counters_begin;
	int			fd;

	if (path == NULL)
		return;
	fd = open(path, O_RDWR | O_CREAT, 0600);
	if (fd < 0 || ftruncate(fd, size) != 0 ||
		mmap(counters_begin, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, fd, 0) == MAP_FAILED)
		err(1, "could not map \"%s\"", path);
	close(fd);

	if (getenv("GCOV_PREFIX") == NULL)
		return;
	for (void *const *object = objects_begin; object < objects_end; object++)
		register_object(*object);
	write_objects();
}
