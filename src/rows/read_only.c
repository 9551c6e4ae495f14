/*-------------------------------------------------------------------------
 *
 * read_only.c
 *		Reporting a member as read-only to drivers and poolers.
 *
 * libpq's target_session_attrs, other drivers and most poolers find a writable
 * server by checking transaction_read_only, default_transaction_read_only or
 * in_hot_standby. A member that has stopped applying, was removed, has no quorum
 * or is not the one writer shows these as "on", even in existing sessions.
 *
 * Only the displayed value changes. Tables that are not replicated remain
 * writable, and an administrator can still repair the schema. Writes to
 * replicated tables are refused by node_require().
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "utils/lsyscache.h"

#include "node/databases/databases.h"
#include "pg/client_socket.h"
#include "pg/read_only_display.h"
#include "node/writer/writer.h"
#include "rows/capture.h"
#include "rows/session.h"
#include "rows/tables.h"

static bool in_database = false;	/* this session is in a replicated database */
static bool awaits_database = false;	/* or in one that will be, once this server has joined */

/*
 * The session began while this member's apply worker had not found its tables, in a database that
 * has the extension and is not the home database. If that lasts, quorum.database names the wrong
 * database, and the tables here are the member's, which no worker keeps up to date.
 */
static bool may_be_stranded = false;

/*
 * Also called outside of transactions, when a session begins. The transaction that
 * found its database has just ended then.
 */
static bool
is_read_only(void)
{
	if (may_be_stranded && member_is(MEMBER_APPLY_STARTING))
		return true;
	return (in_database || awaits_database) && !writer_serves_clients();
}

void
readonly_check_table(Oid relid)
{
	RelKind		kind;

	if (!writer_is_single() || xact.writer_since != 0)
		return;
	kind = keys_rel_kind_locking(relid);
	if ((kind == REL_REPLICATED || (kind == REL_FREE && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED)) &&
		!tables_is_own(relid))
		writer_require();
}

void
readonly_pre_commit(void)
{
	if (!in_database && (MyBackendType == B_BACKEND || am_db_walsender))
	{
		in_database = session_in_replicated_database();
		awaits_database = MyProcPort != NULL && database_name_is_expected(MyProcPort->database_name);
		if (member_is(MEMBER_APPLY_STARTING) && !session_in_home_database())
			may_be_stranded = member_phase() != PHASE_ALONE && OidIsValid(tables_catalog_oid());
	}
}

void
readonly_install(void)
{
	read_only_display_install(is_read_only);
}
