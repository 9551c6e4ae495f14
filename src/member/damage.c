/*-------------------------------------------------------------------------
 *
 * damage.c
 *		Errors that suggest damaged files; see damage.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/spin.h"
#include "tcop/tcopprot.h"

#include "lib/backend_util.h"
#include "lib/own_error.h"
#include "lib/shared_part.h"
#include "member/damage.h"

/* One error waits at a time. Damage whose error was overwritten shows again when it is read. */
typedef struct DamageShared
{
	slock_t		mutex;
	DamageError error;
	volatile bool has_damaged_files;
	volatile bool deters_readers;
} DamageShared;

static DamageShared *shared = NULL;

/*
 * The files of PostgreSQL 15 to 18 that raise XX001 or XX002 about a relation's pages. We go by
 * the file, since RAISE, dblink and postgres_fdw can give an error any SQLSTATE.
 */
static const char *const raise_corruption[] = {
	"md.c", "bufmgr.c", "bufpage.c", "storage.c", "heapam.c", "heapam_handler.c", "heaptoast.c",
	"toast_compression.c", "nbtinsert.c", "nbtpage.c", "nbtree.c", "nbtsearch.c", "gistutil.c",
	"hashutil.c", "brin_revmap.c", NULL
};

/* These functions report a broken index with XX000, as in "fell off the end of index". */
static const char *const raise_internal_error[] = {
	"_bt_getroot", "_bt_gettrueroot", "_bt_moveright", "_bt_get_endpoint", "_bt_check_unique",
	"_bt_stepright", "_hash_getbuf", "_hash_getnewbuf", "ginStepRight", "ginFindParents",
	"spgGetCache", "revmap_get_buffer", NULL
};

void
damage_shmem_init(void)
{
	if (shared_part(&shared, "pg_quorum damage", sizeof(DamageShared)))
		SpinLockInit(&shared->mutex);
}

bool
damage_is_shown_by(const ErrorData *edata)
{
	const int	code = edata->sqlerrcode;

	if (edata->elevel < ERROR || edata->filename == NULL || edata->funcname == NULL)
		return false;
	if (code == ERRCODE_DATA_CORRUPTED || code == ERRCODE_INDEX_CORRUPTED)
		return name_is_listed(edata->filename, raise_corruption);

	/* A file is missing, or one of its segments is too short, for which errno is not set. */
	if (error_comes_from(edata, "md.c"))
		return code == ERRCODE_UNDEFINED_FILE ||
			(strcmp(edata->funcname, "_mdfd_getseg") == 0 && !strstr(edata->message_id, "%m"));
	return code == ERRCODE_INTERNAL_ERROR && name_is_listed(edata->funcname, raise_internal_error);
}

static void
append_clipped(char *to, int size, const char *string)
{
	const int	used = (int) strlen(to);

	if (string != NULL)
		strlcpy(to + used, string, pg_mbcliplen(string, (int) strlen(string), size - used - 1) + 1);
}

void
damage_note_error(const ErrorData *edata)
{
	if (shared != NULL && OidIsValid(MyDatabaseId) && damage_is_shown_by(edata))
	{
		DamageError error = {MyDatabaseId, strstr(edata->message_id, "%s") != NULL};

		append_clipped(error.message, sizeof(error.message), edata->message);
		append_clipped(error.place, sizeof(error.place), edata->context);
		append_clipped(error.place, sizeof(error.place), " ");
		append_clipped(error.place, sizeof(error.place), debug_query_string);
		SpinLockAcquire(&shared->mutex);
		shared->error = error;
		SpinLockRelease(&shared->mutex);
	}
}

bool
damage_take_error(DamageError *error)
{
	bool		found;

	SpinLockAcquire(&shared->mutex);
	found = OidIsValid(shared->error.database);
	if (error != NULL)
	{
		*error = shared->error;
		shared->error.database = InvalidOid;
	}
	SpinLockRelease(&shared->mutex);
	return found;
}

void
damage_publish(bool has_damaged_files, bool deters_readers)
{
	shared->has_damaged_files = has_damaged_files;
	shared->deters_readers = deters_readers;
}

bool
damage_is_in_files(void)
{
	return shared->has_damaged_files;
}

bool
damage_deters_readers(void)
{
	return shared->deters_readers;
}
