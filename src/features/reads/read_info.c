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
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "features/reads/read.h"
#include "lib/backend_util.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_read_info);

#define INFO_COLUMNS	6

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
	Datum		values[INFO_COLUMNS];
	bool		nulls[INFO_COLUMNS] = {false};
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
	values[0] = CStringGetTextDatum(read_level_name(about.level));
	values[1] = Int64GetDatum((int64) about.index);
	values[2] = Int64GetDatum((int64) node_known_commit_index());
	if (about.age_us >= 0)
		values[3] = IntervalPGetDatum(interval_from_us(about.age_us));
	else
		nulls[3] = true;
	values[4] = IntervalPGetDatum(interval_from_us(about.waited_us));
	values[5] = CStringGetTextDatum(quorum_node_name);
	PG_RETURN_DATUM(function_result_row(fcinfo, values, nulls));
}
