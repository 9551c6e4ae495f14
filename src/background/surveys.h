/*-------------------------------------------------------------------------
 *
 * surveys.h
 *		Keeping the home database informed about the further databases.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SURVEYS_H
#define PGQ_SURVEYS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "lib/database_number.h"

/* Why a database is surveyed again although it has not changed. */
typedef enum SurveyReason
{
	SURVEY_FOR_INDEX_JOBS = 1 << 0, /* at leisure */
	SURVEY_FOR_WAITING_JOBS = 1 << 1,	/* likewise, for the jobs of a feature */
	SURVEY_FOR_RUNNING_JOBS = 1 << 2	/* several times a second */
} SurveyReason;

/* ---------- for chores of the scheduler ---------- */

/* A counter that rises when quorum._surveyed may have changed. It is 0 until there is a survey. */
extern uint64 surveys_changes(void);

/* The surveys have the effects of the log up to this index. */
extern uint64 surveys_index(void);

/* The reason holds for the databases of these numbers, and for no others. */
extern void surveys_watch(SurveyReason reason, const List *numbers);

#endif							/* PGQ_SURVEYS_H */
