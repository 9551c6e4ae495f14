/*-------------------------------------------------------------------------
 *
 * async_tables.h
 *		Schema changes of asynchronous tables (async_settle.c), and their order with merges.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ASYNC_TABLES_H
#define PGQ_ASYNC_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "nodes/primnodes.h"

#include "storage/lockdefs.h"

#include "entry/entry.h"
#include "feature.h"

/* ERROR if it is an asynchronous table and has what such a table must not have. */
extern void async_table_check(Oid relid);

/* The same for all that a statement may have left without a primary key. */
extern void async_tables_check_keys(SchemaEvent event, Node *stmt);

/*
 * Before a statement that changes these tables, locked in this mode, and this type if it is
 * valid. Takes DDL locks and keys if it affects asynchronous tables, and returns their ids.
 */
extern List *async_tables_lock(Oid type, List *relids, LOCKMODE mode);

/* The same list in the apply worker, which adds those whose pending changes name objects. */
extern List *async_tables_of_entry(const WsReader *rd);

/* For a transaction with any schema statement: before its proposal, and before each member commits it. */
extern bool async_tables_before_commit(void);
extern void async_tables_before_schema_commit(void);

/* Takes the merge lock and merges all batches that have been filed. */
extern void async_tables_settle(void);

/* Before and after the statement. The first one settles, too. */
extern void async_tables_rewind(const List *table_ids);
extern void async_tables_replay(const List *table_ids);

/* Keeps track of renamed and dropped columns. */
extern void async_tables_rename_column(const RangeVar *table, const char *name, const char *new_name);

/* ---------- async_order.c ---------- */

typedef enum CatalogUse
{
	USES_NO_CATALOG,			/* beyond the table's own definition */
	USES_CODE,
	USES_NAMES					/* and perhaps code */
} CatalogUse;

/* What the merge of this table may take from the catalog. */
extern CatalogUse async_catalog_use(Relation rel);

/* Those of these tables that use at least so much. Waits for no lock, and runs no query. */
extern List *async_tables_using_catalog(const List *table_ids, CatalogUse least);

/* Gives the merge worker a limited time for the batches that use the catalog. Runs no query. */
extern void async_await_merge(void);

/* The same for all batches. True: they are merged. */
extern bool async_await_all_merges(void);

/* Does this transaction see a schema change that comes after that batch in the log? */
extern bool async_is_overtaken(int64 entry);

/* ---------- other files ---------- */

/* merge_function.c: executes the statement, and keeps track of merge functions. */
extern void merge_function_follow(const Utility *u);

/* Applies a 'B' record. */
extern void async_batch_apply(const WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp);

/* async_feature.c: commands of the log */
extern const struct LogCommandInfo async_settle_command;
extern const struct LogCommandInfo set_asynchronous_command;

#endif							/* PGQ_ASYNC_TABLES_H */
