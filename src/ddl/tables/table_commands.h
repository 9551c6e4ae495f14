/*-------------------------------------------------------------------------
 *
 * table_commands.h
 *		Making tables replicated, and ordinary again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLE_COMMANDS_H
#define PGQ_TABLE_COMMANDS_H

#include "postgres.h"

#include "utils/rel.h"

/* Where the rows of a table are when it is added. */
typedef enum AddedRows
{
	ROWS_HERE,					/* check that the other members have none */
	ROWS_HERE_ONLY,				/* known to be so */
	ROWS_REPLACED,				/* the others empty their table first */
	ROWS_EVERYWHERE				/* the same ones, as in a former partition */
} AddedRows;

/*
 * What quorum.add_table does, for a table that a statement makes replicated. The
 * caller has checked the privileges on the table itself.
 */
extern void table_command_add(Oid relid, AddedRows where);

/* The same for several tables, whose foreign keys may form cycles. */
extern void table_command_add_all(List *relids, AddedRows where);

/* quorum.add_table itself. */
extern void table_command_add_table(Oid relid);

/*
 * Does this ordinary table have the same rows on all members, and at least
 * one?
 */
extern bool table_command_rows_are_equal(Oid relid);

/* What quorum.remove_table does, without a privilege check. */
extern void table_command_remove(Oid relid);

/* ERROR unless the current role may change whether and how the table is replicated. */
extern void table_command_check_permission(Oid relid);

/* Parts of such checks, for schemas too. The argument goes into the message. */
extern void table_command_check_here(const char *objects);
extern void table_command_check_version(void);

/* ERROR where the table's partitioning means something else on each server. */
extern void table_command_check_partitions(Oid relid);

/* ERROR if it or a partition refers to an ordinary table that is not being added. The table is locked. */
extern void table_command_check_foreign_keys(Oid relid, List *added);

/* ERROR if another replicated table refers to it or a partition. For one that becomes ordinary. */
extern void table_command_check_unreferenced(Oid relid);

/* Replace the table's triggers. */
extern void table_command_make_triggers(uint32 table_id, Relation rel, bool asynchronous);

/* After ALTER TABLE ... DISABLE TRIGGER ALL or similar, on every member. */
extern void table_command_enable_triggers(Oid relid);

/* The table of that number is an ordinary one on this member; not in the log. */
extern void table_command_remove_here(uint32 table_id);

/* The row of quorum.replicated_table loses its relation: dropped or removed. */
extern void table_command_clear(uint32 table_id);

#endif							/* PGQ_TABLE_COMMANDS_H */
