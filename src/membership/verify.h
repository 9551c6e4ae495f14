/*-------------------------------------------------------------------------
 *
 * verify.h
 *		What repair.c needs of verify.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_VERIFY_H
#define PGQ_VERIFY_H

#include "postgres.h"

#include "nodes/execnodes.h"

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
