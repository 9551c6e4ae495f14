/*-------------------------------------------------------------------------
 *
 * fitness_sql.c
 *		The judgment of node/writer/writer_fitness.h, for quorum.health and the command.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"

#include "features/writer/writer_internal.h"
#include "lib/result_row.h"

PG_FUNCTION_INFO_V1(quorum_writer_candidates);
PG_FUNCTION_INFO_V1(quorum_writer_fitness);
PG_FUNCTION_INFO_V1(quorum_obstacle_check);

static SqlArg
text_or_empty(const char *string)
{
	return SQL_TEXT(string != NULL ? string : "");
}

/* _writer_candidates() - a row for each member */
Datum
quorum_writer_candidates(PG_FUNCTION_ARGS)
{
	const NodeStatus *status;
	const WriterCandidate *candidates;

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = node_status();
	candidates = writer_candidates(status);
	for (int i = 0; i < status->nmembers; i++)
	{
		const WriterCandidate *c = &candidates[i];
		const bool	is_fit = c->obstacle == OBSTACLE_NONE;

		result_add(fcinfo,
				   SQL_INT8(c->member->id),
				   SQL_TEXT(writer_fitness_name(c->fitness)),
				   SQL_BOOL(c->fitness >= WRITER_SERVES),
				   SQL_BOOL(c->member->report.writer_obstacle == OBSTACLE_COPYING ||
							c->member->report.copy_phase[0] != '\0'),
				   SQL_NULL_IF(is_fit, text_or_empty(writer_obstacle_detail(c))),
				   SQL_NULL_IF(is_fit, text_or_empty(writer_obstacle_hint(c))));
	}
	return (Datum) 0;
}

/* _writer_fitness(node_id) - the higher, the sooner that member would be appointed; 0 if it would never be */
Datum
quorum_writer_fitness(PG_FUNCTION_ARGS)
{
	const NodeStatus *status;
	const WriterCandidate *candidates;

	node_require_loaded();
	status = node_status();
	candidates = writer_candidates(status);
	for (int i = 0; i < status->nmembers; i++)
	{
		if (candidates[i].member->id == PG_GETARG_INT64(0) && candidates[i].fitness != WRITER_UNFIT)
			PG_RETURN_INT64(status->nmembers - i);
	}
	PG_RETURN_INT64(0);
}

/* _obstacle_check(node_id) - the check that also shows that member's obstacle, or NULL */
Datum
quorum_obstacle_check(PG_FUNCTION_ARGS)
{
	const NodeStatus *status;
	const WriterCandidate *candidates;

	node_require_loaded();
	status = node_status();
	candidates = writer_candidates(status);
	for (const WriterCandidate *c = candidates; c < candidates + status->nmembers; c++)
	{
		if (c->member->id == PG_GETARG_INT64(0) && c->obstacle == OBSTACLE_INDEX)
			PG_RETURN_TEXT_P(cstring_to_text("indexes"));
		if (c->member->id == PG_GETARG_INT64(0) && c->obstacle == OBSTACLE_DATABASE)
			PG_RETURN_TEXT_P(cstring_to_text("databases"));
	}
	PG_RETURN_NULL();
}
