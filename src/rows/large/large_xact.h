/*-------------------------------------------------------------------------
 *
 * large_xact.h
 *		Transactions whose write set exceeds quorum.max_entry_size.
 *
 * Their records are staged (large_xact.c), and the keys of their largest tables
 * are replaced by a claim of those tables (claim.c). Neither memory nor the size
 * of an entry then grows with the number of rows.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LARGE_XACT_H
#define PGQ_LARGE_XACT_H

#include "postgres.h"

#include "nodes/plannodes.h"

#include "entry/entry.h"
#include "feature.h"
#include "lib/database_number.h"
#include "node/node.h"

/* ---------- progress.c ---------- */

typedef enum LargePhase
{
	LARGE_NONE = 0,
	LARGE_WRITING,
	LARGE_STAGING,
	LARGE_COMMITTING
} LargePhase;

extern void large_xact_shmem_init(void);

/* For quorum.transaction_progress. */
extern void large_xact_report_size(uint64 bytes);
extern void large_xact_report_claims(int tables);
extern void large_xact_report_phase(LargePhase phase);
extern void large_xact_report_staged(Size bytes);
extern void large_xact_forget(void);

/* ---------- large_xact.c ---------- */

/* The write set has all its records: stage them if they are too many. */
extern void large_xact_before_commit(void);

/* ---------- long_statement.c ---------- */

/* After ExecutorStart, and after all else that wraps nodes of the plan. */
extern void long_statement_watch(QueryDesc *query, int eflags);

/* Executes a COPY FROM into this replicated table. */
extern void long_statement_copy(Utility *u, Oid relid);

/* Is the innermost statement capturing its rows as it changes them, and not in AFTER triggers? */
extern bool long_statement_is_direct(void);

/* ---------- claim.c ---------- */

extern void claim_shmem_init(void);

/* From so many rows on, a transaction claims the contested tables that it uses. */
#define CLAIM_LARGE_ROWS	500

/* This transaction is large, and has lost a conflict over rows of the table. Does not throw. */
extern void claim_contest(uint32 table_id);
extern void claim_forget_database(DatabaseNumber database);

/* A statement has come to so many rows of this table, which may not have been captured yet. */
extern void claim_statement_is_large(Oid relid);

/* After keys of a row were added. May wait for the cluster, and may throw. */
extern void claim_if_needed(void);
extern void claim_before_commit(void);

/* Wait while another member has claimed the table. */
extern void claim_await(Oid relid);

/* Likewise for the tables that it changes or locks, which it may then claim itself. */
extern void claim_before_query(const QueryDesc *query);

/* The last step before the proposal of any transaction. May replace parts[0]. */
extern void claim_before_proposal(NodePart *parts);

/* index is that of the transaction's entry, or 0. Must precede the release of locks. */
extern void claim_transaction_end(uint64 index);

/* The apply worker applies this record of one of this member's own entries. */
extern void claim_note_own_record(const WsReader *rd, const WsRecord *record);

#endif							/* PGQ_LARGE_XACT_H */
