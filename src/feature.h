/*-------------------------------------------------------------------------
 *
 * feature.h
 *		What a feature registers: all that the kernel knows of it.
 *
 * A feature is a folder of src/features with one constant Feature, which is
 * named in the list in features/features.c. Every member is optional. The
 * kernel calls a member of all features that have it, in the order of the list.
 * A callback may throw unless its comment says otherwise.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FEATURE_H
#define PGQ_FEATURE_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "executor/executor.h"
#include "storage/lockdefs.h"
#include "tcop/utility.h"

#include "raft/raft.h"

struct Chore;
struct EntryKind;
struct Feature;
struct LogCommandInfo;
struct NodeAnswer;
struct NodeReport;
struct RelPlan;
struct WsReader;
struct WsRecord;

/* The arguments of ProcessUtility. */
typedef struct Utility
{
	PlannedStmt *pstmt;
	const char *query;
	bool		read_only_tree;
	ProcessUtilityContext context;
	ParamListInfo params;
	QueryEnvironment *env;
	DestReceiver *dest;
	QueryCompletion *qc;

	/* for utility_execute() */
	ProcessUtility_hook_type next_hook;
	int			next_feature;

	bool		lacks_text;		/* an extension's tree, which "query" does not
								 * express */
} Utility;

typedef enum TableEvent
{
	TABLE_ADDED,				/* at the origin: replicated from the commit on */
	TABLE_RESTARTED,			/* at the origin: TRUNCATE ... RESTART IDENTITY */
	TABLE_ALTERED,				/* at the origin; an ERROR refuses the change */
	TABLE_REMOVING,				/* on each member: about to become ordinary */
	TABLE_EMPTIED_ELSEWHERE,	/* at the origin: the other members truncate it */
	TABLE_ROWS_SENT,			/* at the origin: they insert the rows that it has */
	TABLE_REPAIRED,				/* on this member alone: its rows are replaced */
	TABLE_ANALYZED_AT_SOURCE,	/* by a table sync: a foreign table that has statistics there */
	TABLES_MISS_ENTRY,			/* on this member: an entry is skipped; no relid */
	TABLES_CLOSED,				/* a table sync will change them in steps; no relid */
	TABLES_REPLACING,			/* a catch-up will now load ours; no relid */
	TABLES_SYNCED,				/* all were replaced by a table sync; no relid */
	TABLES_SYNC_UNDONE,			/* the state tables are emptied after a failed one; no relid */
	TABLES_OPENED,				/* the apply worker reads ours, first before this
								 * server acts as a member; no relid */
	TABLES_LEAVING,				/* this member leaves, and others stay; no relid */
	TABLES_LEFT,				/* it is removed now; no relid */
	TABLES_RELEASING,			/* the last member leaves; no relid */
	TABLES_RELEASED,			/* its tables are ordinary ones now; no relid */
	TABLES_OF_DROPPED_DATABASE, /* relid is that database's number; called in any
								 * database, and must not throw */
	TABLES_BEFORE_NEW_CLUSTER,	/* in its founder; an ERROR refuses it; no relid */
	TABLES_OF_NEW_CLUSTER		/* in its founder; a crash may repeat it; no relid */
} TableEvent;

typedef enum SchemaEvent
{
	SCHEMA_CHANGE_SENT,			/* at the origin: it goes into the log */
	SCHEMA_CHANGE_LOCAL			/* it does not; in any database */
} SchemaEvent;

/* The most row locks that are asked for in one call. */
#define ROW_LOCKS_AT_ONCE 64

typedef enum RowLockCause
{
	ROW_LOCK_CHANGE,			/* a statement is about to change the row */
	ROW_LOCK_FOR_UPDATE,		/* a locking clause, also FOR NO KEY UPDATE */
	ROW_LOCK_FOR_SHARE
} RowLockCause;

typedef struct Feature
{
	/* ---------- start-up ---------- */

	/* The only one that is also called if the library is not preloaded. */
	void		(*define_settings) (void);

	/* Called twice: see lib/shared_part.h. */
	void		(*shmem_init) (void);
	void		(*register_workers) (void);

	/* ---------- the log ---------- */

	/* Entries of its own, with their apply side (node/raft_worker/entry_kind.h). */
	const struct EntryKind *entry_kind;

	/* Its commands (rows/log_command.h). The list ends with NULL. */
	const struct LogCommandInfo *const *log_commands;

	/* Records of its own within write sets, which end the apply worker's batch. */
	char		record_type;
	void		(*apply_record) (const struct WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp);

	/* ---------- statements ---------- */

	/* Before a statement is planned, in a replicated database. */
	void		(*before_plan) (Query *query);

	/* Just before ExecutorStart. It may wait, and then replace the snapshot. */
	void		(*before_query) (QueryDesc *query, int eflags);

	/*
	 * True: a session's change to this table is to have no effect. InvalidOid stands for a change
	 * of the schema, and only for that one does the caller say whether it is replicated.
	 */
	bool		(*skips_change) (Oid relid, bool replicated);

	/* A query with this snapshot is about to change a synchronous table. */
	void		(*before_table_change) (Oid relid, Snapshot snapshot);

	/*
	 * Around all that we do about a utility statement. The first may return a
	 * changed copy. The second is called from PG_CATCH if the statement failed.
	 */
	PlannedStmt *(*before_utility) (PlannedStmt *pstmt);
	void		(*after_utility) (Node *stmt, bool failed);

	/* Executes a utility statement, mostly by way of utility_execute(). */
	void		(*execute_utility) (const Utility *u);

	void		(*object_access) (ObjectAccessType access, Oid class_id, Oid object_id);
	void		(*table_event) (TableEvent event, Oid relid);
	void		(*schema_event) (SchemaEvent event, Node *stmt);

	/* On each member. The new name of a dropped column is empty. */
	void		(*column_renamed) (const RangeVar *table, const char *name, const char *new_name);

	/* InvalidOid: all relations. SequenceRelationId: the parameters of any sequence. */
	void		(*relation_invalidated) (Oid relid);

	/*
	 * Cluster-wide row locks, by names from keys_row_name(), held until the end
	 * of the transaction. A new holder sees all that the previous one committed.
	 * The first takes all, or returns false if one is busy and nowait is set. The
	 * second takes the first `wanted` free ones; it returns the number of names
	 * examined (at least 1) and sets taken[] for those. As quorum.row_locks allows,
	 * both may leave a row to certification, and then count it as taken.
	 */
	bool		(*lock_rows) (const char *const *names, int n, RowLockCause cause, bool nowait);
	int			(*lock_free_rows) (const char *const *names, int n, int wanted, RowLockCause cause,
								   bool *taken);

	/* The session has acquired a lock under a lease. The entry of that grant is applied here. */
	void		(*lease_got_lock) (uint64 index);

	/* ---------- tables whose changes are not certified ---------- */

	/* In place of the write set. old_row is NULL for an INSERT, new_row for a DELETE. */
	void		(*capture_row) (struct RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row, CommandId command);

	/*
	 * A schema statement must see such tables as the log has them. These return
	 * the ids of those that it affects: at the origin, where it locks them in
	 * this mode (type: one that it changes, if any), and in the apply worker.
	 * Their pending changes are set aside while the statement runs.
	 */
	List	   *(*lock_tables) (Oid type, List *relids, LOCKMODE mode);
	List	   *(*tables_of_entry) (const struct WsReader *rd);
	void		(*rewind_tables) (const List *table_ids);
	void		(*replay_tables) (const List *table_ids);

	/*
	 * On each member, in whichever process is about to commit an entry with schema
	 * statements. All earlier entries are applied, and later ones wait.
	 */
	void		(*before_schema_commit) (void);

	/* ---------- a session's transaction, in the order of events ---------- */

	/*
	 * From here to locks_released, none is called for the commit of a plain read
	 * (xact_state/plain_read.h).
	 */

	/* May add records. True: it needs an entry even if it has none. */
	bool		(*before_commit) (void);

	/* It will be proposed: before the write set is sealed, and just before it is posted. */
	void		(*before_seal) (void);
	void		(*before_proposal) (void);

	/* The verdict. Only for a refusal may it throw, an error that is more exact than the kernel's. */
	void		(*decided) (const struct NodeAnswer *answer);
	void		(*before_prepare) (void);

	/* ---------- the end of any transaction; these must not throw ---------- */

	void		(*subtransaction_end) (int nest_level, bool is_commit);

	/* On commit, before those who wait for its entries are woken. PREPARE counts as an abort. */
	void		(*transaction_end) (bool is_commit);

	/* Its entry, if index is not 0, is visible and counted as applied. */
	void		(*committed) (uint64 index);

	/* May wait. */
	void		(*locks_released) (bool is_commit);

	/* ---------- the member ---------- */

	/* In the Raft worker, where they must not throw. The first is called once a second. */
	void		(*fill_report) (struct NodeReport *report);
	FormatVerdict (*check_file_version) (char *reason, Size size);

	/*
	 * In a session, before that member loses its vote, after this one has joined (NULL), or
	 * after any has got a vote (""). Returns once the feature counts the current voters only,
	 * or has warned that it does not and can do without that member.
	 */
	void		(*follow_voters) (const char *leaving);

	/* Its periodic work (node/chore.h). The list ends with a row that has no name. */
	const struct Chore *chores;

	/*
	 * In a transaction of a further database: an SQL expression of type jsonb with facts for its
	 * survey (background/surveys.c), or NULL. Facts that change slowly wait for reads_catalog.
	 */
	const char *(*survey_facts) (bool reads_catalog);

	/* The code at the end of a transaction id's text, of NODE_XACT_CODE_LEN bytes. */
	void		(*xact_id_code) (RaftXactId xact_id, char *code);
} Feature;

/* The list (features/features.c). It ends with NULL. */
extern const Feature *const features[];

/* For each member of Feature, by its place: the features that have it, and NULL. */
extern const Feature *const *features_with[sizeof(Feature) / sizeof(void *)];

/* Fills that, before any other use of features. */
extern void features_index(void);

#define FEATURES_WITH(member) features_with[offsetof(Feature, member) / sizeof(void *)]

/* Each feature that has this member, in the order of the list. */
#define foreach_feature(feature, member) \
	for (const Feature *const *at_ = FEATURES_WITH(member), *feature; ((feature) = *at_) != NULL; at_++)	/* NOLINT(bugprone-macro-parentheses): a declarator */

#define FEATURES_CALL(member, ...) \
	do { \
		foreach_feature(feature_, member) \
			feature_->member(__VA_ARGS__); \
	} while (0)

/* ---------- feature.c: the members that have a result ---------- */

/* Passes the statement to the next feature that takes part, and finally to PostgreSQL. */
extern void utility_execute(const Utility *u);

extern bool features_apply_record(const struct WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp);
extern bool features_skip_table(Oid relid);
extern bool features_skip_schema(bool replicated);
extern PlannedStmt *features_before_utility(PlannedStmt *pstmt);
extern bool features_lock_rows(const char *const *names, int n, RowLockCause cause, bool nowait);
extern int	features_lock_free_rows(const char *const *names, int n, int wanted, RowLockCause cause,
									bool *taken);
extern List *features_lock_tables(Oid type, List *relids, LOCKMODE mode);
extern List *features_tables_of_entry(const struct WsReader *rd);
extern bool features_before_commit(void);

/* An error after the commit record would be a PANIC. These log it, and go on. */
extern void features_committed(uint64 index);
extern void features_locks_released(bool is_commit);

#endif							/* PGQ_FEATURE_H */
