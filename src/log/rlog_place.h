/*-------------------------------------------------------------------------
 *
 * rlog_place.h
 *		Letting one reader of the log go on where another has been (rlog_reader.c).
 *
 * A reader finds an entry by walking over all records since its last one, or since the start of the
 * segment. Many readers that take turns would each read the whole log that way.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RLOG_PLACE_H
#define PGQ_RLOG_PLACE_H

#include "log/rlog.h"

/* Where a committed entry's record lies. All zeroes is no place. */
typedef struct RlogPlace
{
	uint64_t	index;
	uint64_t	seq;			/* of the segment */
	uint64_t	offset;
	uint32_t	generation;
} RlogPlace;

/* Of the entry that this reader has found last. */
extern RlogPlace rlog_reader_place(const RlogReader *reader);

/*
 * The next read begins its walk there, if that is shorter. The record is checked like any other, so
 * a place that the log does not have any more costs only time.
 */
extern void rlog_reader_suggest(RlogReader *reader, RlogPlace place);

#endif							/* PGQ_RLOG_PLACE_H */
