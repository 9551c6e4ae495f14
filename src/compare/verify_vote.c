/*-------------------------------------------------------------------------
 *
 * verify_vote.c
 *		Deciding which members have the right rows of a table.
 *
 * The rows with more than half of the votes are right. The members that agree on some rows give
 * those rows as many votes as they are independent of each other (copy/unverified.h):
 *
 * - Members that are kin share one vote. A copy that differs from its source has a vote all the
 *   same, because the source may have been damaged since.
 * - A member that is marked for the table has no vote, nor has one that may have copied the table
 *   from such a member.
 *
 * If no member with a vote answers, all members have to, and only unanimity clears them.
 * 26_views.sql applies the same rules to materialized views.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "compare/verify_internal.h"
#include "copy/unverified.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/internal_entry.h"

bool
verify_counts(const Have *have)
{
	return have->ranges != NULL || have->missing;
}

/* Have both answered, and do they say the same? */
bool
verify_agree(const Have *a, const Have *b)
{
	if (a->hash != NULL && b->hash != NULL && strcmp(a->hash, b->hash) != 0)
		return false;
	return verify_counts(a) && verify_counts(b) && a->missing == b->missing &&
		(a->missing || verify_same_digest(&a->total, &b->total));
}

static bool
may_be_copy_of(const Have *have, const char *name)
{
	return list_member_cstring(have->sources, name) ||
		list_member_cstring(have->sources, UNKNOWN_SOURCE);
}

/* Might the two agree merely because one is a copy of the other, or both are copies of a third? */
static bool
agree_as_kin(const Have *a, const Have *b)
{
	bool		are_kin = may_be_copy_of(a, b->node_name) || may_be_copy_of(b, a->node_name);

	foreach_ptr(const char, source, a->sources)
		are_kin |= list_member_cstring(b->sources, source);
	return a != b && are_kin && verify_agree(a, b);
}

/*
 * A mark is about rows, so it also holds for kin that has the same rows. Otherwise a member that
 * has missed a tie would come back with the only vote, and decide for its own side. A mark from
 * before a member's copy is about rows that the member has no longer.
 */
static void
find_suspects(Subject *subject)
{
	const List *marks = internal_sql_rows("SELECT node_id, log_index FROM quorum.difference "
										  "WHERE table_id = $1", SQL_INT8(subject->table_id));

	foreach_ptr(Have, have, subject->have)
	{
		have->suspect = have->unverified;
		foreach_ptr(void, columns, marks)
		{
			char	  **mark = (char **) columns;

			foreach_ptr(const Have, marked, subject->have)
				have->suspect |= marked->node_id == strtoul(mark[0], NULL, 10) && (marked == have ||
					(agree_as_kin(have, marked) &&
					 strtou64(mark[1], NULL, 10) > marked->copied_at));
		}
		have->suspect &= have->node_id != subject->trusted;
	}
}

/* Of kin, the first member votes. A copy of an unknown member is kin to all, and so comes last. */
static int
give_votes(Subject *subject)
{
	List	   *voters = NIL;

	find_suspects(subject);
	for (int is_last = 0; is_last <= 1; is_last++)
	{
		foreach_ptr(Have, have, subject->have)
		{
			if (may_be_copy_of(have, UNKNOWN_SOURCE) != is_last)
				continue;
			have->votes = verify_counts(have) && !have->suspect;
			foreach_ptr(const Have, voter, voters)
				have->votes &= !agree_as_kin(have, voter);
			if (have->votes)
				voters = lappend(voters, have);
		}
	}
	return list_length(voters);
}

const Have *
verify_find_right(Subject *subject)
{
	int			members;
	int			answers = 0;
	const int	votes = give_votes(subject);

	pfree(node_sql_addresses(true, &members));
	foreach_ptr(const Have, have, subject->have)
		answers += verify_counts(have);
	Assert(votes <= answers);
	subject->undecided = votes == 0 && answers < members;
	subject->is_confirmed = false;
	foreach_ptr(const Have, have, subject->have)
	{
		int			equal = 0;
		int			equal_votes = 0;

		foreach_ptr(const Have, other, subject->have)
		{
			Assert(!(have->votes && other->votes && agree_as_kin(have, other)));
			equal += verify_agree(have, other);
			equal_votes += verify_agree(have, other) && other->votes;
		}
		if (2 * equal_votes > votes || (equal > 0 && equal == answers))
		{
			/* A member with a vote is outvoted only by two that are independent. */
			Assert(equal_votes == votes || equal_votes >= 2);
			subject->is_confirmed = equal_votes >= 2 || equal >= members;
			return have;
		}
	}
	return NULL;
}

uint64
verify_confirm_copies(const Subject *subject)
{
	const TablePart part = subject->part != NULL ? *subject->part : (TablePart) {0};
	StringInfo	nodes = makeStringInfo();

	foreach_ptr(const Have, have, subject->have)
		if (have->sources != NIL && verify_counts(have) && !have->differs)
			appendStringInfo(nodes, "%s%u", nodes->len > 0 ? "," : "", have->node_id);
	if (!subject->is_confirmed || nodes->len == 0)
		return 0;
	Assert(!subject->split);
	Assert(!subject->undecided);
	return logentry_submit(log_command(LOG_CONFIRM_COPIES,
									   UINT64_FORMAT ", %u, '{%s}', %s, %s, %s, %s",
									   subject->index, subject->table_id, nodes->data,
									   verify_literal(part.partition), verify_literal(part.key),
									   verify_literal(part.low), verify_literal(part.high)));
}
