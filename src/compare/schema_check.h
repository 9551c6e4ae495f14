/*-------------------------------------------------------------------------
 *
 * schema_check.h
 *		Checking that all members have the same objects.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SCHEMA_CHECK_H
#define PGQ_SCHEMA_CHECK_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* Compare the members now, with a WARNING if they differ. result: that of quorum.verify(), or NULL. */
extern void schema_check_verify(ReturnSetInfo *result);

/*
 * For the maintenance worker: the query to run if a check is due, else NULL. It returns
 * one number. schema_check_done() schedules the next one.
 */
extern const char *schema_check_due(void);
extern void schema_check_done(uint64 result);

#endif							/* PGQ_SCHEMA_CHECK_H */
