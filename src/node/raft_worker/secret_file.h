/*-------------------------------------------------------------------------
 *
 * secret_file.h
 *		Keeping the cluster's secret out of base backups (secret_file.c).
 *
 * A path is the name by which administrators know the secret: SECRET_FILE or quorum.secret_file,
 * possibly followed by OLD_SECRET_SUFFIX. Nothing here throws. An error has TP_TEXT_LEN bytes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SECRET_FILE_H
#define PGQ_SECRET_FILE_H

#include "lib/small_file.h"

#define SECRET_FILE			SMALL_FILE_DIRECTORY "/secret"
#define OLD_SECRET_SUFFIX	".old"

/* Would a base backup have this file? Symbolic links are followed. */
extern bool file_is_in_backups(const char *path);

/* Sets place (MAXPGPATH bytes) to the file that holds the secret. False if that does not exist. */
extern bool secret_file_find(const char *path, char *place);

/* Is the path in our data directory, and has a backup left out its secret? */
extern bool secret_file_is_left_out(const char *path);

/* As tp_read_secret_file(), from wherever the secret is. */
extern bool secret_file_read(const char *path, uint8 *bytes, size_t *len, char *error);

/* The rest is for the Raft worker, which alone writes these files. */
extern bool secret_file_write(const char *path, const uint8 *bytes, size_t len, char *error);
extern void secret_files_hide(void);
extern void secret_files_remove(void);

#endif							/* PGQ_SECRET_FILE_H */
