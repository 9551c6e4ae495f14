/*-------------------------------------------------------------------------
 *
 * session_errors.c
 *		Errors of sessions that suggest a fault of this server; see session_errors.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "tcop/tcopprot.h"
#include "utils/timestamp.h"

#include "lib/backend_util.h"
#include "lib/monotonic.h"
#include "lib/shared_part.h"
#include "lib/own_error.h"
#include "node/databases/databases.h"
#include "node/writer/session_errors.h"
#include "node/writer/writer.h"
#include "pg/client_socket.h"

/* Errors persist if they have come for LASTING_US, and never further apart than GAP_US. */
#define GAP_US		(5 * USECS_PER_SEC / 2)
#define LASTING_US	(2 * USECS_PER_SEC)

typedef struct SessionErrors
{
	pg_atomic_uint64 suspicious_us; /* the last one of any kind; 0: none */
	pg_atomic_uint64 first_own_us;	/* the current series of the server's own */
	pg_atomic_uint64 last_own_us;
	pg_atomic_uint64 failed_login_us;	/* the last one */
	slock_t		mutex;
	Corruption	corruption;
} SessionErrors;

static SessionErrors *errors = NULL;

void
session_errors_shmem_init(void)
{
	if (!shared_part(&errors, "pg_quorum session errors", sizeof(SessionErrors)))
		return;
	SpinLockInit(&errors->mutex);
	pg_atomic_init_u64(&errors->suspicious_us, 0);
	pg_atomic_init_u64(&errors->first_own_us, 0);
	pg_atomic_init_u64(&errors->last_own_us, 0);
	pg_atomic_init_u64(&errors->failed_login_us, 0);
}

static bool
is_suspicious(int sqlstate)
{
	const int	category = ERRCODE_TO_CATEGORY(sqlstate);

	return category == ERRCODE_INSUFFICIENT_RESOURCES || category == ERRCODE_PROGRAM_LIMIT_EXCEEDED ||
		category == ERRCODE_SYSTEM_ERROR || category == ERRCODE_INTERNAL_ERROR;
}

/* A role can fill a disk for a moment, use up file descriptors, or have a file dropped under its feet. */
static bool
could_role_cause(int error_number)
{
	return error_number == ENOSPC || error_number == EDQUOT || error_number == EMFILE || error_number == ENFILE ||
		error_number == ENOMEM || error_number == ENOENT;
}

/*
 * Has PostgreSQL found a relation's file to be corrupt or missing? RAISE, dblink and postgres_fdw
 * can give an error any SQLSTATE, so we go by its source in PostgreSQL 15 to 18. Some code
 * reports a broken index with XX000, as in "fell off the end of index".
 */
static bool
is_of_corruption(const ErrorData *edata)
{
	static const char *const files[] = {"md.c", "bufmgr.c", "bufpage.c", "storage.c", "heapam.c",
		"heapam_handler.c", "heaptoast.c", "toast_compression.c", "nbtinsert.c", "nbtpage.c",
	"nbtree.c", "nbtsearch.c", "gistutil.c", "hashutil.c", "brin_revmap.c", NULL};
	static const char *const of_indexes[] = {"nbtinsert.c", "nbtpage.c", "nbtsearch.c",
	"hashpage.c", "ginbtree.c", "brin_revmap.c", NULL};
	const int	code = edata->sqlerrcode;

	if (edata->elevel < ERROR || edata->filename == NULL || edata->funcname == NULL)
		return false;
	if (code == ERRCODE_DATA_CORRUPTED || code == ERRCODE_INDEX_CORRUPTED)
		return name_is_listed(edata->filename, files);

	/* A file is missing, or a segment of it is too short, for which there is no errno. */
	if (error_comes_from(edata, "md.c"))
		return code == ERRCODE_UNDEFINED_FILE ||
			(strcmp(edata->funcname, "_mdfd_getseg") == 0 && !strstr(edata->message_id, "%m"));
	return code == ERRCODE_INTERNAL_ERROR &&
		(name_is_listed(edata->filename, of_indexes) || !strcmp(edata->funcname, "spgGetCache"));
}

static void
keep_corruption(const ErrorData *edata)
{
	const char *place = MyProcPort != NULL ? debug_query_string : edata->context;
	Corruption	error = {MyDatabaseId, strstr(edata->message_id, "%s") != NULL,
	GetCurrentTimestamp()};

	strlcpy(error.message, edata->message,
			pg_mbcliplen(edata->message, INT_MAX, sizeof(error.message) - 1) + 1);
	if (place != NULL)
		strlcpy(error.place, place, pg_mbcliplen(place, INT_MAX, sizeof(error.place) - 1) + 1);
	SpinLockAcquire(&errors->mutex);
	errors->corruption = error;
	SpinLockRelease(&errors->mutex);
}

Corruption
session_errors_corruption(bool forget)
{
	Corruption	error;

	SpinLockAcquire(&errors->mutex);
	error = errors->corruption;
	if (forget)
		errors->corruption.database = InvalidOid;
	SpinLockRelease(&errors->mutex);
	return error;
}

/*
 * Goes by the source file, since a role's function can raise any SQLSTATE. A role can make a sound
 * server read past the end of a file, so that error counts only once it is traced to a table.
 */
static bool
is_of_servers_making(const ErrorData *edata)
{
	if (error_comes_from(edata, "md.c"))
		return edata->message_id != NULL && strstr(edata->message_id, "%m") != NULL && !could_role_cause(edata->saved_errno);
	if (error_comes_from(edata, "multixact.c"))
		return edata->sqlerrcode == ERRCODE_PROGRAM_LIMIT_EXCEEDED;
	return is_of_corruption(edata);
}

/*
 * Of class 53, a role can use up the connections and the lock table. 42501 stands for a file that
 * the server may not open, or a library that it may not load; the probe's role needs no privilege.
 */
bool
session_errors_login_is_broken(int sqlstate)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_SYSTEM_ERROR || ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_INTERNAL_ERROR ||
		sqlstate == ERRCODE_INSUFFICIENT_RESOURCES || sqlstate == ERRCODE_DISK_FULL || sqlstate == ERRCODE_INSUFFICIENT_PRIVILEGE;
}

bool
session_errors_login_failed_since(int64 since_us)
{
	return (int64) pg_atomic_read_u64(&errors->failed_login_us) > since_us;
}

static bool
is_recent(pg_atomic_uint64 *at, int64 period_us)
{
	const int64 at_us = (int64) pg_atomic_read_u64(at);

	return at_us != 0 && node_monotonic_us() - at_us < period_us;
}

void
session_errors_note(const ErrorData *edata)
{
	if (errors != NULL && is_of_corruption(edata))
		keep_corruption(edata);
	if (edata->elevel < ERROR || MyBackendType != B_BACKEND || !writer_is_single() || MyProcPort == NULL ||
		MyProcPort->database_name == NULL || !database_name_is_replicated(MyProcPort->database_name))
		return;
	if (!IsNormalProcessingMode() && session_errors_login_is_broken(edata->sqlerrcode))
		pg_atomic_write_u64(&errors->failed_login_us, node_monotonic_us());
	if (is_suspicious(edata->sqlerrcode))
		pg_atomic_write_u64(&errors->suspicious_us, node_monotonic_us());
	if (!is_of_servers_making(edata))
		return;
	if (!is_recent(&errors->last_own_us, GAP_US))
		pg_atomic_write_u64(&errors->first_own_us, node_monotonic_us());
	pg_write_barrier();
	pg_atomic_write_u64(&errors->last_own_us, node_monotonic_us());
}

bool
session_errors_within(int64 period_us)
{
	return is_recent(&errors->suspicious_us, period_us);
}

bool
session_errors_persist(void)
{
	const int64 last_us = (int64) pg_atomic_read_u64(&errors->last_own_us);

	pg_read_barrier();
	return node_monotonic_us() - last_us < GAP_US && last_us - (int64) pg_atomic_read_u64(&errors->first_own_us) >= LASTING_US;
}

void
session_errors_begin_again(void)
{
	pg_atomic_write_u64(&errors->first_own_us, node_monotonic_us());
}
