/*-------------------------------------------------------------------------
 *
 * memory_file.h
 *		A file that exists only in memory, for code of PostgreSQL that wants a path.
 *
 * Processes that the postmaster forks inherit the file. Programs that they run do not.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_MEMORY_FILE_H
#define PGQ_PG_MEMORY_FILE_H

#include "postgres.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

typedef struct MemoryFile
{
	char		path[32];		/* empty if there is no file */
	int			fd;
} MemoryFile;

static inline void
memory_file_close(MemoryFile *file)
{
	if (file->path[0] != '\0')
		close(file->fd);
	file->path[0] = '\0';
}

/* Replaces the file. After a failure errno is set, and the file is as it was. */
static inline bool
memory_file_set(MemoryFile *file, const char *content, long len)
{
	MemoryFile	next = {.fd = memfd_create("pg_quorum", MFD_CLOEXEC)};

	if (next.fd < 0)
		return false;
	snprintf(next.path, sizeof(next.path), "/proc/self/fd/%d", next.fd);
	if (chmod(next.path, S_IRUSR) != 0 || write(next.fd, content, len) != len)
	{
		close(next.fd);
		return false;
	}
	memory_file_close(file);
	*file = next;
	return true;
}

#endif							/* PGQ_PG_MEMORY_FILE_H */
