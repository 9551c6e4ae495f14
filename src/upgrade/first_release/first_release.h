/*-------------------------------------------------------------------------
 *
 * first_release.h
 *		What the files of the converter share. No other folder includes it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FIRST_RELEASE_H
#define PGQ_FIRST_RELEASE_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "entry/entry.h"
#include "lib/small_file.h"

#define LOG_DIRECTORY			SMALL_FILE_DIRECTORY "/log"
#define STAGED_LOG_DIRECTORY	LOG_DIRECTORY "/converted"
#define ARCHIVE_DIRECTORY		SMALL_FILE_DIRECTORY "/outcomes"

/* ---------- old_bytes.c ---------- */

/* A position in bytes of the first release. Reading past their end is an ERROR. */
typedef struct OldBytes
{
	const char *at;
	const char *end;
} OldBytes;

static inline Size
old_left(const OldBytes *bytes)
{
	return bytes->end - bytes->at;
}

/* A record 'I', 'U' or 'D'. A tuple that the record lacks has no columns. */
typedef struct OldRow
{
	char		type;
	uint32		table_id;
	WsTuple		old_tuple;
	WsTuple		new_tuple;
} OldRow;

[[noreturn]] extern void old_malformed(void);
extern const char *old_take(OldBytes *bytes, Size len);
extern uint64 old_int(OldBytes *bytes, int width);
extern uint64 old_varint(OldBytes *bytes);
extern OldBytes old_string(OldBytes *bytes);
extern OldRow *old_row_create(void);
extern void old_row_read(OldBytes *bytes, OldRow *row);

/* False: there is no such file. */
extern bool old_file_read(const char *path, OldBytes *bytes);

/* ---------- entries ---------- */

/*
 * Both append the entry in today's format to `to`. False: it has no
 * equivalent, and a member that has not applied it needs a table sync.
 */
extern bool convert_write_set(OldBytes from, StringInfo to);
extern bool convert_lock_entry(OldBytes from, uint64 index, bool is_applied, StringInfo to);

/* ---------- convert_log.c ---------- */

typedef struct ConvertedLog
{
	uint8		cluster_id[16];
	uint32		next_member_id;
	bool		is_alone;		/* the cluster has no other member */
	uint64		old_first_index;
	uint64		first_index;
} ConvertedLog;

/* Writes STAGED_LOG_DIRECTORY. False: there is no log. */
extern bool convert_log(uint64 applied_index, ConvertedLog *result);
extern void convert_instance(uint8 *instance);

#endif							/* PGQ_FIRST_RELEASE_H */
