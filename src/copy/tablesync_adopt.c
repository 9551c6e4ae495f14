/*-------------------------------------------------------------------------
 *
 * tablesync_adopt.c
 *		Rejoining without a copy, for a removed member or a base backup.
 *
 * The replication origin, which is part of the data directory, gives the
 * tables' log index. If some member's log still reaches back that far, we
 * fetch only that entry's term and start our log after it. Otherwise the
 * tables are replaced as for a member that has fallen behind. So they are if
 * they do not tell whose entry that is (last_term.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"

#include "node/databases/databases.h"
#include "node/node.h"
#include "copy/last_term.h"
#include "copy/tablesync_internal.h"
#include "copy/unverified.h"

PG_FUNCTION_INFO_V1(quorum_tablesync_term);

/* _tablesync_term(entry) - of an entry that this member's log continues behind, or NULL. */
Datum
quorum_tablesync_term(PG_FUNCTION_ARGS)
{
	uint64		term;

	node_require(NEED_MEMBERSHIP);
	term = node_tablesync_term((uint64) PG_GETARG_INT64(0));
	if (term == 0)
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) term);
}

/* False: not possible, at this member at least. */
bool
tablesync_adopt(TablesyncSource *source)
{
	NodeTablesyncPoint point = {.index = node_applied_index()};
	MemberRows *rows;
	bool		entry_is_known;

	if (point.index == 0 || !member_is(MEMBER_LOADING))
		return false;
	tablesync_begin();
	entry_is_known = !tablesync_is_closed() && !rebuild_is_loading() && last_term_is_known();
	tablesync_end();
	if (!entry_is_known)
		return false;

	/* quorum.set_databases() changes the databases outside the log. */
	rows = member_query(source->conn, "SELECT WHERE current_setting('quorum._status_databases') "
						"NOT IN ('', 'home')");
	if ((rows->n > 0) != databases_are_all())
		return false;

	/* its log may begin further up, from a former attempt with a table sync */
	if (point.index + 1 < node_log_first_index())
		return false;
	rows = member_query(source->conn, psprintf("SELECT quorum._tablesync_term(" UINT64_FORMAT ")", point.index));
	if (rows->n != 1 || member_value(rows, 0, 0) == NULL)
		return false;
	point.term = strtoull(member_value(rows, 0, 0), NULL, 10);
	point.conf_index = point.index;
	ereport(LOG,
			(errmsg("pg_quorum: this server's tables are at entry " UINT64_FORMAT ", and member \"%s\" still has the log from there; nothing is copied",
					point.index, source->sql.name)));
	unverified_note_adoption();
	node_unpublish_after(node_applied_index());
	node_tablesync_loaded(&point);
	node_tablesync_done(&point);
	return true;
}
