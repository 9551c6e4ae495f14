/*-------------------------------------------------------------------------
 *
 * read_only.c
 *		Reporting a member as read-only to drivers and poolers.
 *
 * libpq's target_session_attrs, other drivers and most poolers find a writable
 * server by checking transaction_read_only, default_transaction_read_only or
 * in_hot_standby. A member that has stopped applying, was removed, or has no
 * quorum shows these as "on", even in existing sessions.
 *
 * Only the displayed value changes. Tables that are not replicated remain
 * writable, and an administrator can still repair the schema. Writes to
 * replicated tables are refused by node_require_*().
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"

#include "pg/read_only_display.h"
#include "compat.h"
#include "node/node.h"
#include "rows/session.h"

static bool in_database = false;	/* this session is in quorum.database */

/*
 * Also called outside of transactions, when a session begins. The transaction that
 * found its database has just ended then.
 */
static bool
is_read_only(void)
{
	return in_database && !node_takes_writes();
}

void
readonly_pre_commit(void)
{
	if (!in_database && MyBackendType == B_BACKEND)
		in_database = session_in_quorum_database();
}

void
readonly_install(void)
{
	read_only_display_install(is_read_only);
}
