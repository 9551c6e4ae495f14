/*-------------------------------------------------------------------------
 *
 * verify.h
 *		What the repair and the background comparison need of verify.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_VERIFY_H
#define PGQ_VERIFY_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "compare/table_part.h"

typedef struct PartOutcome
{
	char	   *problem;		/* why the part is not compared, or NULL */
	bool		order_is_doubtful;	/* the ranges differ, but perhaps only in how keys are sorted */
	int64		rows;
	int64		bytes;			/* these two of the member that had most to do */
	int64		cpu_us;
} PartOutcome;

/*
 * Compares a part of a table, whose rows are in relation `relid`, among the named members. Marks
 * those that differ. Clears marks only if the part is the whole table.
 */
extern void verify_part(uint32 table_id, Oid relid, const TablePart *part, List *members, PartOutcome *outcome);

/* The value as an SQL literal; it may be NULL. */
extern char *verify_literal(const char *value);

/* The number of a replicated table (no partition); ERROR otherwise. */
extern uint32 verify_table_id(Oid relid);

/*
 * A repair of the table on that member is entry `index`: wait until it has taken
 * place, compare all members, mark them. NOTICE with what was done; ERROR when it
 * failed there. source: a member that the administrator has named as right, or 0.
 */
extern void verify_repaired(Oid relid, uint64 index, uint32 node, const char *name, uint32 source);

/* verify_views.c: adds the rows for that view, or for all. Returns the index of the entry with their marks, or 0. */
extern uint64 verify_views(ReturnSetInfo *result, Oid only);

#endif							/* PGQ_VERIFY_H */
