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

#include "node/chore.h"

/*
 * Compare the members now, with a WARNING if they differ. result: that of
 * quorum.verify(), or NULL.
 */
extern void schema_check_verify(ReturnSetInfo *result);

/* ---------- chores (background/kernel_chores.c) ---------- */

/* The period of the checks that follow a finding. */
#define SCHEMA_RECHECK_MS	5000

#define SCHEMA_CHECK_QUERY	"SELECT count(*) FROM quorum._compare_schemas()"

/* These two do nothing unless this member has a doubtful copy (copy/unverified.h), or a finding. */
#define SCHEMA_COPIES_QUERY \
	"SELECT count(*) FROM quorum._verify_copies() WHERE EXISTS (TABLE quorum._unverified)"
#define SCHEMA_RECHECK_QUERY \
	SCHEMA_CHECK_QUERY " WHERE EXISTS (SELECT FROM quorum._schema_difference " \
	"JOIN quorum._status() USING (node_id)) OR EXISTS (TABLE quorum._unenforced_index)"

/* Compares if we have a finding about another member which that member does not have itself. */
#define SCHEMA_OUTDATED_QUERY \
	"SELECT count(*) FROM quorum._compare_schemas() WHERE CASE " \
	"WHEN EXISTS (SELECT FROM quorum._schema_difference d, quorum._status() s " \
	"WHERE d.node_id <> s.node_id) THEN EXISTS (" \
	"SELECT FROM quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() " \
	"WHERE reachable AND stopped_index IS NULL), " \
	"'SELECT count(*) FROM quorum._schema_difference JOIN quorum._status() USING (node_id)', " \
	"false) " \
	"JOIN quorum._schema_difference USING (node_id) WHERE answer = '0') END"

extern bool schema_check_plan(ChoreRun *run);
extern bool schema_check_plan_further(ChoreRun *run);
extern bool schema_check_plan_recheck(ChoreRun *run);
extern void schema_check_further(ChoreRun *run);
extern void schema_check_further_findings(ChoreRun *run);

#endif							/* PGQ_SCHEMA_CHECK_H */
