/*-------------------------------------------------------------------------
 *
 * tablesync_choose.c
 *		Choosing the source of a table sync.
 *
 * A copy is only as good as its source. Any member that has applied enough of the log will do,
 * unless its tables are known or suspected to differ from the majority's, or it has stopped
 * applying. We ask each candidate about itself, since our own record of differences is old or
 * empty.
 *
 * If no candidate is sound, the choice depends on what we have to lose. A server without tables
 * takes one of them, and its copy is compared afterwards (quorum._unverified). A member that has
 * tables never gives up a table that may be good for one that is in doubt. It reports an objection
 * and waits for a better source.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "copy/tablesync_internal.h"
#include "copy/unverified.h"

#define BEHIND_WAIT_US	(10 * USECS_PER_SEC)

/*
 * Returns the members that have applied entry `least`, as a list of NodeTablesyncSource. Each
 * attempt begins with another one, so that one bad source cannot make all attempts fail.
 */
List *
tablesync_candidates(uint64 least, int attempt)
{
	int			n;
	NodeTablesyncSource *sources = node_tablesync_sources(&n);
	List	   *candidates = NIL;
	int			good = 0;

	for (int i = 0; i < n; i++)
		if (sources[i].applied_index >= least)
			sources[good++] = sources[i];
	for (int i = 0; i < good; i++)
		candidates = lappend(candidates, &sources[(attempt + i) % good]);
	return candidates;
}

/*
 * A sound member may be just a moment behind `least`, so wait briefly before settling for a
 * doubtful one. Returns more than `count` candidates, or NIL.
 */
static List *
await_more_candidates(int count, uint64 least)
{
	const int64 deadline_us = node_monotonic_us() + BEHIND_WAIT_US;

	for (;;)
	{
		List	   *candidates = tablesync_candidates(least, 0);

		if (list_length(candidates) > count)
			return candidates;

		/* Waiting is useless if every reachable member is a candidate already. */
		if (list_length(tablesync_candidates(0, 0)) <= count || node_monotonic_us() > deadline_us)
			return NIL;
		node_pause(50);
	}
}

/* An invalid index does not count, since we build the indexes ourselves. */
static bool
has_schema_difference(PGconn *conn, uint32 node)
{
	return member_query(conn, psprintf("SELECT FROM quorum._schema_difference WHERE node_id = %u "
									   "AND problem <> 'is invalid' LIMIT 1", node))->n > 0;
}

/*
 * A member that has stopped applying may have done so because it lacks a row. It cannot apply the
 * entry that would mark its table as different either, so the lack of marks proves nothing.
 */
static bool
has_stopped(PGconn *conn, uint32 node)
{
	return member_query(conn, psprintf("SELECT FROM quorum._members() WHERE node_id = %u AND stopped_index IS NOT NULL", node))->n > 0;
}

/*
 * Returns the tables that are in doubt on that member. The columns are the table, whether it is
 * marked as different on our member too, and "known" or "suspected". The tables that are not marked
 * here come first, so the first row tells whether we have anything to lose. Our mark does not count
 * if all members have one: that is a tie, and our rows may be the right ones.
 */
static MemberRows *
marked_tables(PGconn *conn, uint32 node)
{
	return member_query(conn, psprintf("SELECT rel, rel IN (SELECT rel FROM quorum.differences "
									   "GROUP BY rel HAVING bool_or(node_id = %u) "
									   "AND count(*) < (SELECT count(*) "
									   "FROM quorum.members WHERE kind <> 'witness')), how "
									   "FROM (SELECT rel, 'known' FROM quorum.differences "
									   "WHERE node_id = %u UNION ALL SELECT *, 'suspected' "
									   "FROM (" UNVERIFIED_TABLES ") u) m(rel, how) "
									   "ORDER BY 2, 3, 1", node_id(), node));
}

void
tablesync_require_sound(PGconn *conn, uint32 node, const char *name)
{
	const MemberRows *marked = marked_tables(conn, node);

	if (marked->n > 0 && member_value(marked, 0, 1)[0] == 'f')
		tablesync_conflict("table %s is %s to differ on member \"%s\"", member_value(marked, 0, 0),
						   member_value(marked, 0, 2), name);
}

static void
open_candidate(TablesyncSource *source, const NodeTablesyncSource *candidate)
{
	tablesync_begin();			/* for the name of this server's superuser */
	tablesync_source_open(source, &candidate->sql);
	tablesync_end();
}

/*
 * Opens a connection to the best of the candidates, which is member `named` if an administrator has
 * named one. Returns why its tables must not replace ours, or NULL. A source is opened even then,
 * since the caller may be able to continue from the log without copying (tablesync_adopt.c).
 */
char *
tablesync_choose(TablesyncSource *source, List *candidates, uint64 least, uint32 named)
{
	const NodeTablesyncSource *second_best = NULL;
	char	   *objection = NULL;
	List	   *more;

	Assert(candidates != NIL);

	/*
	 * A named member is taken without questions. A witness copies no tables, so any source will do.
	 */
	foreach_ptr(NodeTablesyncSource, candidate, candidates)
	{
		if (candidate->id != named && !member_is(MEMBER_WITNESS))
			continue;
		open_candidate(source, candidate);
		return NULL;
	}
	foreach_ptr(const NodeTablesyncSource, candidate, candidates)
	{
		MemberRows *marked;
		bool		is_stopped;

		open_candidate(source, candidate);
		marked = marked_tables(source->conn, candidate->id);
		is_stopped = has_stopped(source->conn, candidate->id);
		if (marked->n == 0 && !is_stopped && !has_schema_difference(source->conn, candidate->id))
			return NULL;
		member_disconnect(source->conn);

		/*
		 * This candidate is not sound. Object to it if our tables may be better than its tables. If
		 * we have none (applied index 0), or ours are marked as well, it can serve as a last
		 * resort.
		 */
		if (marked->n > 0 && member_value(marked, 0, 1)[0] == 'f' && node_applied_index() != 0)
			objection = psprintf("table %s is %s to differ on member \"%s\"", member_value(marked, 0, 0),
								 member_value(marked, 0, 2), candidate->sql.name);
		else if (is_stopped && node_applied_index() != 0)
			objection = psprintf("member \"%s\" has stopped applying the log", candidate->sql.name);
		else if (second_best == NULL)
			second_best = candidate;
	}
	Assert(second_best != NULL || objection != NULL);
	if (second_best != NULL && (more = await_more_candidates(list_length(candidates), least)) != NIL)
		return tablesync_choose(source, more, least, named);
	open_candidate(source, second_best != NULL ? second_best : linitial(candidates));
	return second_best != NULL ? NULL : objection;
}
