/*-------------------------------------------------------------------------
 *
 * small_file.h
 *		Small durable files under $PGDATA/pg_quorum (small_file.c has the
 *		format).
 *
 * After a crash at any point a file has its old content or its new one. Nothing
 * here throws, so all of it may be called where a longjmp would do harm.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SMALL_FILE_H
#define PGQ_SMALL_FILE_H

#include "postgres.h"

#include <unistd.h>

#include "lib/format.h"

#define SMALL_FILE_DIRECTORY	"pg_quorum"
#define SMALL_FILE_MAGIC_LEN	8

typedef enum SmallFileResult
{
	SMALL_FILE_OK,
	SMALL_FILE_ABSENT,
	SMALL_FILE_DAMAGED,			/* a LOG line says how */
	SMALL_FILE_NEWER,			/* intact, of another version: these two must */
	SMALL_FILE_EARLIER			/* not be replaced */
} SmallFileResult;

static inline bool
file_exists(const char *path)
{
	return access(path, F_OK) == 0;
}

/*
 * True when the new content is durable; else a LOG line and errno give the
 * reason. magic NULL: human-editable text, without a header.
 */
extern bool small_file_write(const char *name, const char *magic, const void *payload, Size len);

/* The same for a file anywhere, whose directory exists. */
extern bool small_file_replace(const char *path, const char *magic, const void *payload, Size len);

/*
 * small_file_write() for a file that a member cannot work without replacing.  After the first call
 * this succeeds on a full disk too, unless the content needs more blocks than before.
 */
extern bool small_file_update(const char *name, const char *magic, const void *payload, Size len);

/* Removes the file, and the spare that small_file_update() keeps.  Failures are ignored. */
extern void small_file_remove(const char *name);

extern SmallFileResult small_file_read(const char *name, const char *magic,
									   void *payload, Size max_len, Size *len);

/* What small_file_read() would return. Logs nothing. */
extern SmallFileResult small_file_check(const char *name, const char *magic, Size max_len);

/* Writes "file ... was written by ..." for a file of another version. Otherwise gives FORMAT_OK. */
extern FormatVerdict small_file_describe_version(const char *name, SmallFileResult result,
												 char *reason, Size size);

/* small_file_read() for content of one size. */
static inline bool
small_file_get(const char *name, const char *magic, void *payload, Size size)
{
	Size		len;

	return small_file_read(name, magic, payload, size, &len) == SMALL_FILE_OK && len == size;
}

#endif							/* PGQ_SMALL_FILE_H */
