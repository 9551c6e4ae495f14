/*-------------------------------------------------------------------------
 *
 * read_only_line.h
 *		A line in postgresql.auto.conf that makes the server read-only, unless this library is
 *		preloaded.
 *
 * The line turns default_transaction_read_only on, which libpq asks for when it chooses a host.
 * PostgreSQL accepts any unique prefix of "true", so the line's value is "tru". That spelling tells
 * the line from an administrator's own, also after ALTER SYSTEM has dropped all comments.
 *
 * The preloaded library gives the setting a check hook, which replaces a value from the files by
 * the value that the files have without that line. So the line can come and go without a reload.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_READ_ONLY_LINE_H
#define PGQ_PG_READ_ONLY_LINE_H

#include "postgres.h"

/* Takes the line's effect away. Call it while the library is being preloaded. */
extern void read_only_line_cancel(void);

/*
 * Adds the line or removes it, unless the file is as wanted. Returns false, with errno set, if that
 * fails. EBUSY means that another program is changing the file, or that ALTER SYSTEM is and
 * may_wait is false. Raises no error.
 */
extern bool read_only_line_set(bool is_wanted, bool may_wait);

/*
 * The value that the configuration files now give a setting, not counting that line; or NULL.
 * postgresql.auto.conf is read only if with_auto_file is true.
 */
extern char *configured_value(const char *name, bool with_auto_file);

#endif							/* PGQ_PG_READ_ONLY_LINE_H */
