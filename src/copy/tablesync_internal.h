/*-------------------------------------------------------------------------
 *
 * tablesync_internal.h
 *		Declarations shared by the files of src/copy.
 *
 *	tablesync.c		main loop of a sync, in the apply worker
 *	tablesync_choose.c	which member is the source
 *	tablesync_source.c	SQL functions that the source member runs
 *	tablesync_serve.c	the sessions that serve it there
 *	tablesync_yield.c	prepared transactions that block those
 *	tablesync_dump.c	running pg_dump
 *	tablesync_schema.c	pg_dump's statements: parse, filter, run
 *	tablesync_omitted.c	what pg_dump leaves out
 *	tablesync_views.c	materialized views
 *	tablesync_extensions.c	objects that were added to an extension
 *	tablesync_index.c	indexes that cannot be built from the rows
 *	tablesync_created.c	what an attempt has created
 *	tablesync_postpone.c	statements that could not be undone
 *	tablesync_undo.c	removing that after a failure
 *	tablesync_copy.c	rows, table by table, in several workers
 *	tablesync_catchup.c	a member that has tables
 *	tablesync_rebuild.c	a member whose schema has to be replaced
 *	tablesync_further.c	a worker for each further database
 *	tablesync_databases.c	creating, renaming and dropping those
 *	tablesync_saved.c	the copy that it keeps in a file
 *	tablesync_released.c	its tables that have ceased to be replicated
 *	tablesync_replay.c	the schema statements that it has missed
 *	tablesync_adopt.c	a server that joins with tables of the cluster
 *	tablesync_state.c	the extension's own tables, and sequences
 *	tablesync_check.c	obstacles, reported before anything is done
 *	tablesync_xact.c	local transactions
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLESYNC_INTERNAL_H
#define PGQ_TABLESYNC_INTERNAL_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "executor/tuptable.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"
#include "utils/rel.h"

#include "copy/tablesync_source.h"
#include "lib/internal_sql.h"
#include "node/node.h"
#include "copy/tablesync.h"
#include "node/remote/member_conn.h"

/* application_name of pg_dump */
#define TABLESYNC_DUMP_NAME		"pg_quorum dump"

/* In its session: TablesyncSource.added_members */
#define TABLESYNC_ADDED_MEMBERS	"pg_quorum_dump.added_members"

/* The locale of row d of pg_database. en_US.UTF-8 and en_US.utf8 count as equal. */
#define TABLESYNC_LOCALE \
	"concat_ws(', ', lower(replace(d.datcollate, '-', '')), lower(replace(d.datctype, '-', '')), " \
	"CASE to_jsonb(d) ->> 'datlocprovider' WHEN 'i' THEN 'ICU' WHEN 'b' THEN 'builtin' END, " \
	"coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale'))"

/* The source has changed under this attempt, or is not ready yet. Another attempt may succeed. */
#define tablesync_conflict(...) \
	ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg(__VA_ARGS__)))

/* ---------- tablesync_saved.c ---------- */

extern void saved_copy_begin(void);
extern void saved_copy_put_key(const char *key);
extern void saved_copy_put(const void *data, Size len);
extern void saved_copy_finish(void);
extern bool saved_copy_is_pending(void);
extern void saved_copy_open(void);
extern bool saved_copy_seek(const char *key, bool missing_ok);
extern char *saved_copy_get(int *len);
extern void saved_copy_close(void);
extern void saved_copy_tidy(void);	/* also removes one that is not pending */

/*
 * Each further database has a file of its own, whose name has a number that the home database's file records.
 * Home's worker calls saved_copy_begin_further() when it saves, and saved_copy_has_further() when it has opened its file.
 * saved_copy_verify_further() checks all files, before anything is dropped.
 */
extern void saved_copy_begin_further(void);
extern bool saved_copy_has_further(void);
extern uint64 saved_copy_number(void);
extern void saved_copy_verify_further(List *databases);

/* Makes this process use the file of that further database. */
extern void saved_copy_choose(uint64 number, Oid database);

/* What a program has printed. The first does nothing unless a copy is being saved. */
extern void saved_copy_put_text(const char *key, const char *value);
extern char *saved_copy_get_text(const char *key);

/* Like member_query(). Here and in tablesync_copy_rows(), a conn of NULL stands for the saved copy. */
extern MemberRows *tablesync_query(PGconn *conn, const char *sql);

typedef void (*TablesyncVisitor) (const MemberRows *rows, int row);
extern void tablesync_scan(PGconn *conn, const char *cursor, const char *sql, int batch_rows, TablesyncVisitor visit);

/* ---------- tablesync_copy.c ---------- */

extern void tablesync_save_rows(PGconn *conn, const TablesyncUnit *unit);
extern bool tablesync_try_rows(PGconn *conn, const TablesyncUnit *unit, Oid into);
extern void tablesync_copy_past_jobs(PGconn *conn, const TablesyncUnit *unit, Oid into);
extern bool tablesync_has_saved_rows(const TablesyncUnit *unit);
extern bool tablesync_was_rewritten(PGconn *conn, const TablesyncUnit *unit);
extern List *tablesync_text_array(const char *literal); /* of char *; NIL for NULL */

/* Rows of quorum._tablesync_table, all of them; `holder` must stay alive meanwhile. */
extern void tablesync_copy_all(PGconn *holder, const char *conninfo, const char *snapshot);
extern void tablesync_copy_stop(void);
extern void tablesync_import_snapshot(PGconn *conn, const char *snapshot);

extern PGDLLEXPORT void tablesync_copy_main(Datum arg);

/* ---------- tablesync_value.c ---------- */

typedef struct PackedColumn PackedColumn;

extern bool tablesync_is_packed_column(const Expr *expr);
extern PackedColumn *tablesync_packed_columns(TupleDesc desc, bool may_dangle);

/* Replaces each result of quorum._packed_value() by the value. */
extern void tablesync_unpack_row(const PackedColumn *columns, TupleTableSlot *row);

/* ---------- tablesync_dump.c ---------- */

/* The scripts for before and after the rows. The first has the settings of the database. */
extern void tablesync_dump(const TablesyncSource *source, char **before, char **after);
extern char *tablesync_dump_roles(const TablesyncSource *source);

/* Raises 40001 if a dump would not show the schema as of the snapshot. */
extern void tablesync_check_not_changed(const TablesyncSource *source);

/* ---------- tablesync_schema.c ---------- */

typedef struct TablesyncStatement
{
	char	   *text;
	Node	   *stmt;
	RangeVar   *target;			/* the relation that it is about, or NULL */
	const RoleSpec *next_owner; /* of the next OWNER TO in the script, or NULL */
	const char *grantor;		/* of a GRANT, unless that is the owner */
	const char *tablespace;		/* of what it creates; NULL if the script names none */
	const char *method;			/* likewise, of a table */
	bool		may_exist;		/* what it creates, and that is no error */
	bool		postponed;		/* see tablesync_postpone.c */
	bool		is_due;			/* not to be postponed again */
} TablesyncStatement;

/* The statements of a script that are to be run. Changes the text. */
extern List *tablesync_parse(char *script);

/*
 * Creates missing roles as on the source: attributes, passwords, settings, memberships.
 * Returns the statements that are postponed.
 */
extern List *tablesync_copy_roles(TablesyncSource *source);

/* Errors are fatal only for the source's replicated tables that were not here before; source may be NULL. */
extern void tablesync_run_statements(List *statements, bool has_rows, const TablesyncSource *source);

/* ---------- tablesync_grantor.c ---------- */

/* Of the statement's object, and only in its catalog row. Returns the former one, which has to be restored. */
extern Oid	tablesync_exchange_owner(const GrantStmt *stmt, Oid new_owner);

/* ---------- tablesync_postpone.c ---------- */

extern ObjectAddress tablesync_find_object(ObjectType type, Node *name, bool missing_ok);
extern bool tablesync_must_postpone(const TablesyncStatement *statement);
extern bool tablesync_concerns_own_object(const TablesyncStatement *statement);

/* ---------- tablesync_views.c ---------- */

extern List *tablesync_copy_views(const TablesyncSource *source);
extern void tablesync_copy_late_views(const TablesyncSource *source, List *views);
extern void tablesync_save_views(PGconn *conn);
extern void tablesync_load_views(void);

/* ---------- tablesync_omitted.c ---------- */

extern void tablesync_add_omitted(const TablesyncSource *source, List **before, List **after);

/* ---------- tablesync_extensions.c ---------- */

extern List *tablesync_extension_part(List *statements);
extern bool tablesync_compare_extensions(TablesyncSource *source);
extern void tablesync_adjust_extensions(List *commands);

/* ---------- tablesync_index.c ---------- */

extern bool tablesync_force_on_index(const TablesyncStatement *statement);
extern void tablesync_swap_heap(Oid relid, Oid new_heap);

/* ---------- tablesync_created.c ---------- */

/* Between these, objects that this process creates are noted. */
extern void tablesync_created_begin(void);
extern void tablesync_created_end(void);

extern bool tablesync_was_here(Oid class_id, Oid object_id);
extern void tablesync_created_note(Oid class_id, Oid object_id);	/* one that is not noted by itself */
extern void tablesync_created_list(void);
extern void tablesync_unlock_created(void);
extern void tablesync_unlock_created_now(void);

/* ---------- tablesync_undo.c ---------- */

extern void tablesync_undo(void);

/* From an array, or NULL, with elements of the form "class OID". A list of ObjectAddress. */
extern List *tablesync_parse_objects(const char *array);

/* ---------- tablesync_source.c: queries to the source ---------- */

/* of tablesync_order(), until the sync is done; 0: none */
extern uint32 tablesync_preferred_source;

#define tablesync_rebuilds(source) ((source)->missed >= MISSED_IGNORED)

extern void tablesync_source_open_in(TablesyncSource *source, const NodeSqlAddress *sql, const char *further);

/* Before the snapshot is taken, if further databases may be copied from it. */
extern void tablesync_source_hold_databases(const TablesyncSource *source);

extern void tablesync_source_leave(TablesyncSource *source);
extern void tablesync_source_describe(TablesyncSource *source);
extern const TablesyncRelation *tablesync_source_relation(const TablesyncSource *source, const char *schema, const char *name);

/* ---------- tablesync_choose.c ---------- */

extern List *tablesync_candidates(uint64 least, int attempt);
extern char *tablesync_choose(TablesyncSource *source, List *candidates, uint64 least, uint32 named);

/* In a further database: ERROR if a table is in doubt on that member, and not on this one. */
extern void tablesync_require_sound(PGconn *conn, uint32 node, const char *name);

/* ---------- tablesync_databases.c ---------- */

extern void tablesync_check_home_oid(const TablesyncSource *source);
extern List *tablesync_kept_databases(const TablesyncSource *source, StringInfo losses);
extern void tablesync_match_databases(const TablesyncSource *source);
extern List *tablesync_undo_databases(List *objects);
extern Oid	tablesync_rehearsal_database(const TablesyncSource *source, const TablesyncDatabase *database);
extern void tablesync_drop_rehearsal_database(void);

/* ---------- tablesync_further.c ---------- */

extern void tablesync_save_databases(TablesyncSource *source);
extern void tablesync_load_databases(TablesyncSource *source);

/* ---------- tablesync.c ---------- */

/* The source's schema, as lists of TablesyncStatement. */
typedef struct TablesyncScripts
{
	List	   *roles;			/* those that are postponed */
	List	   *before;			/* the rows */
	List	   *after;
	char	   *own_defaults;	/* a condition on pg_default_acl */
} TablesyncScripts;

extern void tablesync_fetch_scripts(const TablesyncSource *source, TablesyncScripts *scripts);

/* Creates the schema, or only its extensions, in a transaction that the caller rolls back. */
extern void tablesync_rehearse(TablesyncSource *source, TablesyncScripts *scripts, bool is_whole);

/* In the worker of a further database, whose source is open. */
extern void tablesync_load_further(TablesyncSource *source);

/* Parts of an attempt. The last belongs in a PG_CATCH block. */
extern void tablesync_enter_context(void);
extern void tablesync_count_attempt(void);
extern void tablesync_describe_for_saving(TablesyncSource *source);
extern void tablesync_forget_failures(void);
extern ErrorData *tablesync_catch(void);

/* ---------- tablesync_stop.c ---------- */

extern void tablesync_stop_if_repeated(const ErrorData *edata, const char *status,
									   int64 schema_entry, bool was_new_copy);
extern bool tablesync_stays_stopped(void);

/* ---------- tablesync_rebuild.c ---------- */

extern bool rebuild_is_loading(void);
extern void rebuild_save(TablesyncSource *source);
extern void rebuild_dismantle(const TablesyncSource *source);
extern void rebuild_before_roles(TablesyncSource *source);
extern void rebuild_after_roles(const TablesyncSource *source);
extern char *rebuild_begin_last(const TablesyncSource *source);
extern void rebuild_drop_roles(const char *roles);
extern void rebuild_end(const TablesyncSource *source);

/* ---------- tablesync_check.c ---------- */

extern bool tablesync_same_locale(const char *one, const char *other);

/* The part of that which does not concern this server's tables. */
extern void tablesync_check_server(const TablesyncSource *source);

/* ---------- tablesync_state.c ---------- */

extern void tablesync_save_state(PGconn *conn);
extern void tablesync_load_state(const TablesyncSource *source);

/* ---------- tablesync_adopt.c ---------- */

extern bool tablesync_adopt(TablesyncSource *source);

/* ---------- tablesync_catchup.c ---------- */

/* lacked_locks: the last attempt has found the lock table full. */
extern void tablesync_catch_up(TablesyncSource *source, bool lacked_locks);

extern bool tablesync_fits_lock_table(const TablesyncSource *source);
extern void tablesync_save_copy(const TablesyncSource *source);
extern void tablesync_replace_rows(const TablesyncSource *source, List *units);

/* Without a source: the first describes the saved copy, and the second loads it. */
extern void tablesync_open_saved(TablesyncSource *source);
extern void tablesync_load_saved(TablesyncSource *source);

/* ---------- tablesync_released.c ---------- */

extern void tablesync_save_released(PGconn *conn);
extern List *tablesync_released_units(PGconn *conn);

/* ---------- tablesync_replay.c ---------- */

extern TablesyncMissed tablesync_find_missed(const TablesyncSource *source);
extern void tablesync_save_missed(PGconn *conn);
extern void tablesync_try_stopped_entry(const TablesyncSource *source);
extern void tablesync_replay(void);
extern void tablesync_replay_roles(const TablesyncSource *source);

/* ---------- tablesync_xact.c ---------- */

extern MemoryContext tablesync_context; /* reset after each attempt */

/* A transaction of the apply worker's, with a snapshot, in the table sync's memory. */
extern void tablesync_begin(void);
extern void tablesync_lift_limits(bool is_lifted);
extern void tablesync_begin_step(void); /* one of many: in memory that its end frees */
extern void tablesync_end(void);
extern void tablesync_end_unflushed(void);	/* a crash may take it back */

/* Keeps no lock. Does nothing if there is no such sequence. */
extern void tablesync_set_sequence(const char *name, const char *value, bool is_called);

/* The last transaction: in the home database, its commit sets the applied index to that entry. */
extern void tablesync_commit(const TablesyncSource *source);

/* ---------- tablesync_large_objects.c; all in a transaction ---------- */

/* Before anything is changed. */
extern void tablesync_note_own_large_objects(void);
extern void tablesync_check_large_objects(PGconn *conn);
extern void tablesync_save_large_objects(PGconn *conn);
extern void tablesync_drop_large_objects(void);

/* After the extension's own tables. */
extern void tablesync_load_large_objects(PGconn *conn);

#endif							/* PGQ_TABLESYNC_INTERNAL_H */
