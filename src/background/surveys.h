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

#include "background/job_slots.h"

typedef struct SurveyRound
{
	uint64		index;			/* the surveys have the effects of the log up to here */
	bool		is_busy;		/* the next round should come soon */
	bool		lacks_slot;
} SurveyRound;

/*
 * In each round of the scheduler, outside a transaction. Takes the surveys that are due, and tells
 * job_slots.c which roles have jobs of these two kinds in each further database. Does not throw.
 */
extern SurveyRound surveys_work(const JobKind *index_jobs, const JobKind *maintenance_jobs);

#endif							/* PGQ_SURVEYS_H */
