/*-------------------------------------------------------------------------
 *
 * read_info.c
 *		quorum.read_info(): what the session's last statement was served with.
 *
 * Noted for statements with a level; under eventual nothing is noted, and the
 * answer is about this moment.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"

#include "features/reads/read.h"
#include "lib/result_row.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_read_info);

static ReadReached last;
static uint64 count = 0;

void
read_note(const ReadReached *reached)
{
	last = *reached;
	last.age_us = -1;
	if (reached->as_of_us != 0)
		last.age_us = Max(node_monotonic_us() - reached->as_of_us, 0);
	count++;
}

uint64
read_noted(ReadReached *reached)
{
	*reached = last;
	return count;
}

Datum
quorum_read_info(PG_FUNCTION_ARGS)
{
	ReadReached about = last;

	node_require_loaded();
	if (read_level() == READ_EVENTUAL || count == 0)
	{
		int64		as_of_us;
		uint64		index;

		memset(&about, 0, sizeof(about));
		about.level = read_level();
		about.index = node_applied_index();
		about.age_us = -1;
		if (node_freshness(&as_of_us, &index) && about.index >= index)
			about.age_us = node_monotonic_us() - as_of_us;
	}
	return result_row(fcinfo, SQL_TEXT(read_level_name(about.level)), SQL_INT8(about.index),
					  SQL_INT8(node_known_commit_index()),
					  SQL_NULL_IF(about.age_us < 0, SQL_INTERVAL(about.age_us)),
					  SQL_INTERVAL(about.waited_us), SQL_TEXT(quorum_node_name));
}
