/*-------------------------------------------------------------------------
 *
 * designation.h
 *		Letting an owner make a table replicated, without a risk for any member.
 *
 * A member stops applying the log if its copy of the table does not fit. An administrator may take
 * that risk. For a role outside quorum_admin we rule it out, in two steps:
 *
 * 1. The table is "reserved". An entry of its own stores a chunk (staged_rows.h) that names the
 * table,
 *    and while that chunk exists no transaction of another member commits a row in it. The adding
 *    transaction deletes the chunk. If that transaction fails, the chunk expires like any other.
 * 2. Every member with tables has to confirm the trial. The trial waits for the writers that began
 *    before the reservation, and then compares owners, definitions and indexes.
 *
 * The trial's lock cannot replace the reservation, since a trial may end before its entry arrives.
 * Nothing is kept in memory, so a crash changes nothing.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DESIGNATION_H
#define PGQ_DESIGNATION_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Does the current role need these steps, if it makes the table replicated? */
extern bool designation_is_guarded(Oid relid);

/* Step 1, for tables that are locked against schema changes. */
extern void designation_reserve(List *relids);

/*
 * Step 2, after the command that adds the table or the schema. The second decides itself whether it
 * is needed.
 */
extern void designation_confirm_table(Oid relid);
extern void designation_confirm_schema(const char *name);

/* The error for a member that has not confirmed, for that reason. */
extern _Noreturn void designation_report_absent(const char *member, const char *reason);

/* At COMMIT: refuses a transaction that has written a table which another member has reserved. */
extern void designation_check_writes(void);

/*
 * A key for the name by which other transactions know the table, since this one may have renamed
 * it. Sets *owner likewise. For a new table the key is that of no name, and *owner is invalid.
 */
extern uint64 designation_key_of_name(Oid relid, Oid *owner);

#endif							/* PGQ_DESIGNATION_H */
