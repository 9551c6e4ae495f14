/*-------------------------------------------------------------------------
 *
 * schema_log.h
 *		The schema statements of committed entries, kept beyond the Raft log.
 *
 * A member that finds the log truncated runs the missed ones to catch up
 * (copy/tablesync_replay.c). Each member stores them in
 * quorum._schema_log, in the very transaction that commits the entry there. So
 * the table says which statements a database reflects, after any crash and in
 * any snapshot.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SCHEMA_LOG_H
#define PGQ_SCHEMA_LOG_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/pg_list.h"

#include "entry/entry.h"

/* Is this a statement of a transaction, rather than a command that is an entry by itself? */
extern bool schema_log_keeps(const WsRecord *record);

/* This transaction applies the remaining records of the reader, which member `origin` has written. */
extern void schema_log_note(WsReader reader, uint32 origin);

/* Are there any that it has yet to store? */
extern bool schema_log_has_notes(void);

/* It commits as this entry. Does nothing unless statements were noted. */
extern void schema_log_store(uint64 index, TimestampTz committed);

/* ---------- while a catch-up runs the missed statements ---------- */

/* The replicated tables are empty then, and their sequences out of date. */
extern bool schema_log_is_replaying(void);
extern void schema_log_begin_replay(void);

/* The rows of this table or partition cease to be replicated. */
extern void schema_log_note_release(Oid relid);

/* The OIDs noted since the first of those statements. */
extern List *schema_log_released(void);

/* The table that is being altered, if it has rows which no copy will replace; else InvalidOid. */
extern void schema_log_note_own_rows(Oid relid);
extern Oid	schema_log_own_rows(void);

extern void schema_log_shmem_init(void);

/* No later entry has changed the schema of any database on this member. */
extern uint64 schema_log_latest_of_server(void);

#endif							/* PGQ_SCHEMA_LOG_H */
