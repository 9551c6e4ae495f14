/*-------------------------------------------------------------------------
 *
 * tablesync_saved.c
 *		The saved copy: a source's answers in a file, so that a catch-up can be completed without
 *		that member.
 *
 * A catch-up that takes several transactions has to empty this member's tables. If the source were
 * lost after that, the last copy of the data might be lost with it. So the catch-up first saves all
 * that it needs of the source, and then loads from the file, after a crash too.
 *
 * The file records a conversation. While it is being written, the answers to tablesync_query() and
 * the rows of tablesync_save_rows() go into it, each under a key, which is the text of the query.
 * Called later without a connection, tablesync_query() and tablesync_copy_rows() find the answer by
 * the same text. So one piece of code can read from either the source or the file.
 *
 * The file is a sequence of items: a 32-bit length in network byte order, and that many bytes. A
 * negative length is one of the marks below. Only the apply worker uses the file.
 *
 * A saved copy is either complete or absent. It is written under another name, and replaces an
 * earlier copy only when it is flushed. Its checksum is verified before anything is loaded from it.
 *
 * Each further database is saved by a worker there, in a file of the same format, before the home
 * database finishes its own. Their names have a random number, which the home database's file
 * records. So the renaming of that one file replaces the copies of all databases at once.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <dirent.h>
#include <unistd.h>

#include "common/hashfn.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "port/pg_crc32c.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "copy/tablesync_internal.h"
#include "lib/backend_util.h"

#define SAVED_FILE		NODE_DIRECTORY "/saved_copy"
#define UNFINISHED_FILE	NODE_DIRECTORY "/saved_copy.new"

#define FURTHER_PREFIX	"saved_copy-"
#define FURTHER_KEY		"number of the further databases' files"

#define MARK_NULL		(-1)
#define MARK_KEY		(-2)	/* the next item is a key, and its answer follows */
#define MARK_END		(-3)	/* the CRC-32C of all before it follows */

typedef struct SavedAnswer
{
	uint64		key_hash;
	off_t		offset;
} SavedAnswer;

/* The file stays open across transactions, whose end would close one from AllocateFile(). */
static FILE *file = NULL;
static bool is_writing = false;
static pg_crc32c checksum;
static HTAB *answers = NULL;	/* when reading; in tablesync_context */

static char path[MAXPGPATH] = SAVED_FILE;	/* of this process's database */
static char unfinished_path[MAXPGPATH] = UNFINISHED_FILE;
static uint64 further_number = 0;	/* of the open copy; 0: it has no further databases */

static void
open_file(bool for_writing)
{
	const char *opened = for_writing ? unfinished_path : path;

	Assert(file == NULL);
	file = fopen(opened, for_writing ? PG_BINARY_W : PG_BINARY_R);
	if (file == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not open file \"%s\": %m", opened)));
	is_writing = for_writing;
	INIT_CRC32C(checksum);
}

/* Removes the files of further databases that have this number, or without has_number all others. Does not throw. */
static void
remove_further(uint64 number, bool has_number)
{
	DIR		   *directory = opendir(NODE_DIRECTORY);
	const struct dirent *entry;

	if (directory == NULL)
		return;
	while ((entry = readdir(directory)) != NULL)
	{
		if (strncmp(entry->d_name, FURTHER_PREFIX, strlen(FURTHER_PREFIX)) == 0 &&
			(strtou64(entry->d_name + strlen(FURTHER_PREFIX), NULL, 10) == number) == has_number)
			/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions) */
			(void) unlinkat(dirfd(directory), entry->d_name, 0);
	}
	(void) closedir(directory);
}

/* Discards a copy that is still being written. Does not throw. */
void
saved_copy_close(void)
{
	if (file != NULL)
		(void) fclose(file);

	/* If the unfinished file is gone, it has become the saved copy, which needs the files of the further databases. */
	if (unlink(unfinished_path) == 0 && is_writing && further_number != 0)
		remove_further(further_number, true);
	file = NULL;
	answers = NULL;
	is_writing = false;
	further_number = 0;
}

/*
 * Is there a saved copy that still has to be loaded? Without the marker file of a table sync, the
 * catch-up has either not begun to change the tables or has finished, and the file is a leftover.
 */
bool
saved_copy_is_pending(void)
{
	return node_tablesync_is_marked() && access(SAVED_FILE, F_OK) == 0;
}

bool
tablesync_has_whole_tables(void)
{
	/* A backup may have the files of a catch-up that its WAL has completed. Only a member would load them. */
	return !tablesync_is_loading() && !(member_may(NEED_MEMBERSHIP) && saved_copy_is_pending());
}

/* Closes the file, and removes it unless it is pending: the tables may then be empty without it. */
void
saved_copy_tidy(void)
{
	saved_copy_close();
	if (saved_copy_is_pending())
		return;
	(void) unlink(SAVED_FILE);
	remove_further(0, false);
}

/* ---------- writing ---------- */

[[noreturn]] static void
report_write_error(void)
{
	ereport(ERROR,
			(errcode_for_file_access(),
			 errmsg("could not write file \"%s\": %m", unfinished_path),
			 errdetail("This member keeps its rows until it has stored all those of the source."),
			 errhint("Make room for one more copy of the rows, or replace the member.")));
}

static void
write_bytes(const void *data, Size len)
{
	if (fwrite(data, 1, len, file) != len)
		report_write_error();
	COMP_CRC32C(checksum, data, len);
}

static void
write_int32(int32 value)
{
	uint32		stored = pg_hton32((uint32) value);

	write_bytes(&stored, sizeof(stored));
}

void
saved_copy_begin(void)
{
	open_file(true);
}

void
saved_copy_put(const void *data, Size len)
{
	Assert(is_writing);
	write_int32((int32) len);
	write_bytes(data, len);
}

void
saved_copy_put_key(const char *key)
{
	write_int32(MARK_KEY);
	saved_copy_put(key, strlen(key));
}

void
saved_copy_finish(void)
{
	Assert(is_writing);
	write_int32(MARK_END);
	FIN_CRC32C(checksum);
	write_int32((int32) checksum);
	if (fflush(file) != 0)
		report_write_error();

	/* This also syncs the file and its directory. */
	(void) durable_rename(unfinished_path, path, ERROR);
	saved_copy_close();
}

/* ---------- reading ---------- */

[[noreturn]] static void
report_damage(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("file \"%s\" is damaged", path),
			 errdetail("The rows have to be copied again.")));
}

static void
read_bytes(void *data, Size len)
{
	if (fread(data, 1, len, file) != len)
	{
		if (ferror(file))
			ereport(ERROR, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
		report_damage();
	}
	COMP_CRC32C(checksum, data, len);
}

static int32
read_int32(void)
{
	uint32		stored;

	read_bytes(&stored, sizeof(stored));
	return (int32) pg_ntoh32(stored);
}

/* The next item, with a zero byte behind it. NULL at a mark, and thus at the end of an answer. */
char *
saved_copy_get(int *len)
{
	char	   *data;

	Assert(file != NULL);
	Assert(!is_writing);
	CHECK_FOR_INTERRUPTS();
	*len = read_int32();
	if (*len < 0)
		return NULL;
	data = MemoryContextAllocHuge(CurrentMemoryContext, (Size) *len + 1);
	read_bytes(data, *len);
	data[*len] = '\0';
	return data;
}

static uint64
hash_of_key(const char *key)
{
	return hash_bytes_extended((const unsigned char *) key, (int) strlen(key), 0);
}

/* Reads the whole file once, to verify its checksum and to note where each answer begins. */
void
saved_copy_open(void)
{
	pg_crc32c	computed;

	open_file(false);
	answers = blob_hash_create("pg_quorum saved copy", uint64, SavedAnswer, 256, tablesync_context);
	for (int len = 0; len != MARK_END;)
	{
		/* len is still that of the previous item here. */
		bool		is_key = len == MARK_KEY;
		char	   *item = saved_copy_get(&len);

		if (item == NULL)
			continue;
		if (is_key)
		{
			uint64		hash = hash_of_key(item);

			((SavedAnswer *) hash_search(answers, &hash, HASH_ENTER, NULL))->offset = ftello(file);
		}
		pfree(item);
	}

	/* Reading the stored checksum changes the running one, so take that first. */
	computed = checksum;
	FIN_CRC32C(computed);
	if (!EQ_CRC32C(computed, (pg_crc32c) read_int32()))
		report_damage();
}

/* Goes to the first item of that answer. */
bool
saved_copy_seek(const char *key, bool missing_ok)
{
	uint64		hash = hash_of_key(key);
	const SavedAnswer *answer = hash_search(answers, &hash, HASH_FIND, NULL);

	if (answer == NULL && !missing_ok)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("file \"%s\" is of another member, or of another version of pg_quorum", path),
				 errdetail("It lacks \"%s\".", key)));
	if (answer != NULL && fseeko(file, answer->offset, SEEK_SET) != 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not seek in file \"%s\": %m", path)));
	return answer != NULL;
}

/* ---------- texts ---------- */

void
saved_copy_put_text(const char *key, const char *value)
{
	if (!is_writing)
		return;
	saved_copy_put_key(key);
	saved_copy_put(value, strlen(value));
}

char *
saved_copy_get_text(const char *key)
{
	int			len;

	(void) saved_copy_seek(key, false);
	return saved_copy_get(&len);
}

/* ---------- further databases ---------- */

static void
further_path(char *to, uint64 number, Oid database, const char *suffix)
{
	snprintf(to, MAXPGPATH, NODE_DIRECTORY "/" FURTHER_PREFIX UINT64_FORMAT "-%u%s", number, database, suffix);
}

void
saved_copy_choose(uint64 number, Oid database)
{
	further_path(path, number, database, "");
	further_path(unfinished_path, number, database, ".new");
}

void
saved_copy_begin_further(void)
{
	Assert(is_writing);
	further_number = pg_prng_uint64_range(&pg_global_prng_state, 1, PG_UINT64_MAX);
	saved_copy_put_text(FURTHER_KEY, psprintf(UINT64_FORMAT, further_number));
}

bool
saved_copy_has_further(void)
{
	further_number = saved_copy_seek(FURTHER_KEY, true) ? strtou64(saved_copy_get_text(FURTHER_KEY), NULL, 10) : 0;
	return further_number != 0;
}

uint64
saved_copy_number(void)
{
	return further_number;
}

/* Verifies the checksum of that database's file. The home database's file stays open meanwhile. */
static void
verify_further(Oid database)
{
	FILE	   *const home_file = file;
	HTAB	   *const home_answers = answers;

	further_path(path, further_number, database, "");
	file = NULL;
	PG_TRY();
	{
		saved_copy_open();
		hash_destroy(answers);
	}
	PG_FINALLY();
	{
		if (file != NULL)
			(void) fclose(file);
		strlcpy(path, SAVED_FILE, sizeof(path));
		file = home_file;
		answers = home_answers;
	}
	PG_END_TRY();
}

/* Also removes the files of earlier copies. */
void
saved_copy_verify_further(List *databases)
{
	remove_further(further_number, false);
	foreach_ptr(TablesyncDatabase, database, databases)
		verify_further(database->oid);
}

/* ---------- queries: the numbers of rows and columns, then the values ---------- */

static void
write_rows(const char *sql, const MemberRows *rows)
{
	int			shape[] = {rows->n, rows->ncols};

	saved_copy_put_key(sql);
	saved_copy_put(shape, sizeof(shape));
	for (int i = 0; i < rows->n * rows->ncols; i++)
	{
		if (rows->values[i] != NULL)
			saved_copy_put(rows->values[i], strlen(rows->values[i]));
		else
			write_int32(MARK_NULL);
	}
}

static MemberRows *
read_rows(const char *sql)
{
	MemberRows *rows = palloc_object(MemberRows);
	int			shape[2];
	int			len;

	(void) saved_copy_seek(sql, false);
	if (read_int32() != sizeof(shape))
		report_damage();
	read_bytes(shape, sizeof(shape));
	rows->n = shape[0];
	rows->ncols = shape[1];
	rows->values = palloc_array(char *, (Size) rows->n * rows->ncols);
	for (int i = 0; i < rows->n * rows->ncols; i++)
		rows->values[i] = saved_copy_get(&len);
	return rows;
}

MemberRows *
tablesync_query(PGconn *conn, const char *sql)
{
	MemberRows *rows = conn != NULL ? member_query(conn, sql) : read_rows(sql);

	if (is_writing)
		write_rows(sql, rows);
	return rows;
}

/*
 * Calls `visit`, unless that is NULL, for each row of a result that may not fit into memory. In the
 * saved copy it is known by the cursor's name, so `sql` is needed only with a connection.
 */
void
tablesync_scan(PGconn *conn, const char *cursor, const char *sql, int batch_rows, TablesyncVisitor visit)
{
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext fetched = AllocSetContextCreate(caller, "pg_quorum fetched rows", ALLOCSET_DEFAULT_SIZES);

	if (conn != NULL)
		(void) member_query(conn, psprintf("DECLARE %s NO SCROLL CURSOR FOR %s", cursor, sql));
	for (int batch = 0, n = batch_rows; n == batch_rows; batch++)
	{
		MemberRows *rows;

		MemoryContextReset(fetched);
		MemoryContextSwitchTo(fetched);

		/* The SQL comment gives each batch a key of its own in the saved copy. */
		rows = tablesync_query(conn, psprintf("FETCH %d FROM %s -- batch %d", batch_rows, cursor, batch));
		n = rows->n;
		for (int i = 0; visit != NULL && i < n; i++)
			visit(rows, i);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(fetched);
	if (conn != NULL)
		(void) member_query(conn, psprintf("CLOSE %s", cursor));
}
