/*-------------------------------------------------------------------------
 *
 * verify_part.c
 *		Comparing one part of a table, for the background comparison.
 *
 * This is the comparison of verify.c with two more concerns. The members may sort the key
 * differently, so that the same range has other rows on each. And a step that finds nothing new
 * must stay cheap: it does not narrow a known difference down again, and writes no mark.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "compat.h"
#include "compare/verify_internal.h"

/* Why the answers decide nothing, or NULL. The step is then repeated later. */
static char *
find_problem(const Subject *subject)
{
	foreach_ptr(const Have, have, subject->have)
	{
		if (have->problem != NULL)
			return psprintf("member \"%s\": %s", have->node_name, have->problem);
	}
	if (list_length(subject->have) < 2)
		return "fewer than two members have answered";
	return subject->busy ? "the schema was being changed" : NULL;
}

/* Would verify_mark_table() set a mark that is not there, or clear one? */
static bool
changes_marks(const Subject *subject)
{
	foreach_ptr(const Have, have, subject->have)
	{
		if (have->differs ? !have->suspect : have->suspect && verify_covers_whole_table(subject))
			return true;
	}
	return false;
}

/* With other versions of a collation, the same bounds enclose other rows. */
static bool
members_sort_alike(const Subject *subject)
{
	const char *first = ((Have *) linitial(subject->have))->key_order;

	foreach_ptr(const Have, have, subject->have)
		if (strcmp(have->key_order, first) != 0)
			return false;
	return strcmp(first, UNKNOWN_ORDER) != 0;
}

void
verify_part(uint32 table_id, Oid relid, const TablePart *part, List *members, PartOutcome *outcome)
{
	Subject    *subject = verify_make_subject(table_id, relid);

	Assert(list_length(members) >= 2);
	Assert(part->key != NULL || (part->low == NULL && part->high == NULL));
	subject->part = part;
	subject->members = members;
	subject->outcome = outcome;

	/* Only a new difference is worth the further rounds that narrow it down. */
	for (int round = 1;; round++)
	{
		verify_query_digests(list_make1(subject), false);
		outcome->problem = find_problem(subject);
		if (outcome->problem != NULL)
			return;
		outcome->rows = (int64) ((Have *) linitial(subject->have))->total.rows;
		if (round == 1)
			(void) verify_confirm_copies(subject);
		if (!changes_marks(subject))
			return;

		/*
		 * Equal digests would have been proof enough. Unequal ones prove nothing if the ranges are
		 * not the same.
		 */
		outcome->order_is_doubtful = (part->low != NULL || part->high != NULL) && !members_sort_alike(subject);
		if (outcome->order_is_doubtful)
			return;
		if (!subject->refine || round == VERIFY_ROUNDS || !verify_refine(subject))
			break;
	}
	(void) verify_mark_table(subject);
}
