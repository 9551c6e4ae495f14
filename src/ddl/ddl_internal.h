/*-------------------------------------------------------------------------
 *
 * ddl_internal.h
 *		Declarations shared by the files that process schema statements.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_INTERNAL_H
#define PGQ_DDL_INTERNAL_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"

#include "ddl/ddl.h"
#include "ddl/ddl_ops.h"

struct ArrayType;
struct ObjectAddress;

/* ---------- ddl.c ---------- */

/* For the extension's own changes of the schema, which are neither examined nor refused (ddl_depth). */
#define DDL_UNEXAMINED(call) \
	do { \
		ddl_depth++; \
		PG_TRY(); \
		{ \
			call; \
		} \
		PG_FINALLY(); \
		{ \
			ddl_depth--; \
		} \
		PG_END_TRY(); \
	} while (0)

/* Finds the relations that it names. */
extern void ddl_search(DdlPlan *plan);

/* Before it runs: settles plan->route, refuses what cannot be replicated, and takes DDL locks. */
extern void ddl_examine(DdlPlan *plan, bool is_top_level);

/* What has been written so far is not its work. */
extern void ddl_note_start(DdlPlan *plan);

/* After a ddl_command_start trigger, which may have changed the role or the settings. */
extern void ddl_follow_issuer(DdlPlan *plan);

/* After it ran: the record and its keys. */
extern void ddl_done(DdlPlan *plan);

/* After a statement, on every member: update our own catalog. */
extern void ddl_note_catalog(Node *stmt);

/* The record of a statement that has done its work, and its keys. Idempotent. */
extern void ddl_send(DdlPlan *plan);

/* ---------- changed_tree.c ---------- */

/* NULL unless the text is one valid statement. */
extern Node *ddl_parse_one(const char *text);

/* Has PostgreSQL made it for another statement, whose text stands for both? */
extern bool ddl_is_part(const struct Utility *u);

/* ---------- script_statements.c ---------- */

/* In place of type_oids_execute(), while the script of ddl_running runs. */
extern void script_run_statement(DdlPlan *plan, struct Utility *u);

/* ---------- issuer.c ---------- */

/* The role and the settings of a statement. Functions that it calls, and its event triggers, may have others. */
typedef struct DdlIssuer DdlIssuer;

extern DdlIssuer *ddl_issuer_now(void);
extern bool ddl_is_issuer_now(const DdlIssuer *issuer);
extern void ddl_as_issuer(DdlPlan *plan, void (*work) (DdlPlan *plan));
extern PlannedStmt *ddl_as_read_now(DdlPlan *plan, PlannedStmt *pstmt);

/* ---------- midway.c ---------- */

/* The outermost statement that is between its ddl_command_start triggers and its record. */
extern DdlPlan *ddl_midway;

extern void midway_begin(DdlPlan *plan);
extern void midway_end(const DdlPlan *plan);

/* Before the record of any statement. */
extern void midway_check(const DdlPlan *plan);

/* ---------- ddl_catalog.c: copies of rows, as Form_pg_* ---------- */

/* Those with these OIDs in consecutive columns, by an index if one is given; the one whose first column is this OID, or NULL. */
extern List *ddl_catalog_rows(Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values);
extern void *ddl_catalog_row(Oid catalog_id, Oid index, Oid object_id);
#define ddl_index_row(index_id) ((const FormData_pg_index *) ddl_catalog_row(IndexRelationId, IndexRelidIndexId, index_id))

/* Like ddl_catalog_rows(), but without the changes of this transaction. */
extern List *ddl_former_catalog_rows(Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values);

/* Of pg_depend: what depends on the object (sub_id 0: or on any column), and what it depends on. */
extern List *ddl_dependents(Oid class_id, Oid object_id, int sub_id);
extern List *ddl_dependencies(Oid class_id, Oid object_id);

/* A partitioned table or index counts too. */
extern bool ddl_is_table(Oid relid);
extern bool ddl_is_index(Oid relid);
#define ddl_table_if_index(relid) (ddl_is_index(relid) ? IndexGetRelation(relid, true) : (relid))

/* ---------- ddl_search.c ---------- */

extern void ddl_search_relation(DdlPlan *plan, Oid relid);
extern void ddl_search_name(DdlPlan *plan, const RangeVar *name);
extern void ddl_search_names(DdlPlan *plan, List *names);
extern void ddl_search_object(DdlPlan *plan, ObjectType type, Node *object);
extern void ddl_search_temporary(DdlPlan *plan, ObjectType type, List *names);
extern void ddl_search_schema(DdlPlan *plan, const char *name);
extern void ddl_search_if_replicated(DdlPlan *plan, Oid relid);
extern void ddl_search_type_users(DdlPlan *plan, Oid type);
extern List *ddl_type_users(Oid type);

/* ---------- statement_lock.c ---------- */

/* May the current role run the statement, as far as the tables that it names are concerned? */
extern bool ddl_is_permitted(const DdlPlan *plan);

/* If so, ddl_lock_acquire() for those and for the tables that it reaches. Idempotent. */
extern void ddl_lock_statement(DdlPlan *plan);

/* maintenance.c: in place of utility_execute(), for VACUUM, ANALYZE, CLUSTER and REINDEX. */
extern void maintenance_execute(DdlPlan *plan, struct Utility *u);
extern bool maintenance_rebuilds_indexes(Node *stmt);

/* forward.c: runs the statement in quorum.database, and returns when it is committed. */
extern void ddl_forward(const char *statement);

/* own_update.c: before ALTER EXTENSION UPDATE; does nothing for other extensions. */
extern void own_update_prepare(const AlterExtensionStmt *stmt);

/* ---------- ddl_reach.c: these add to plan->reached ---------- */

extern void ddl_reach_table(DdlPlan *plan, Oid relid);
extern void ddl_reach_children(DdlPlan *plan, Oid relid);
extern void ddl_reach_dropped(DdlPlan *plan, Oid class_id, Oid object_id, int sub_id, DropBehavior behavior);
extern void ddl_reach_owned(DdlPlan *plan, List *roles, bool drops, DropBehavior behavior);
extern void ddl_reach_extension(DdlPlan *plan, const char *name);
extern void ddl_reach_foreign_key(DdlPlan *plan, Oid constraint);
extern void ddl_reach_foreign_keys(DdlPlan *plan, Oid relid, AttrNumber attnum);
extern bool ddl_may_look_at(const DdlPlan *plan, Oid relid);
extern void ddl_reach_locked(DdlPlan *plan, Oid relid, bool children);

/* ---------- ddl_exprs.c ---------- */

/* Parts of ddl_expr_differs(): it computes with this server's OIDs; a constraint of this domain may not hold elsewhere. */
extern bool ddl_expr_sees_oids(Node *expr);
extern bool ddl_domain_differs(Oid type);

/* A USING clause or a default as written, with its cast to the column's type. */
extern bool ddl_value_differs(Oid relid, Node *raw, const TypeName *type);

/* Stricter than the opposite: does every server of this major version compute the same value? */
extern bool ddl_value_is_portable(Oid relid, Node *raw, const TypeName *type);

extern bool ddl_column_differs(Oid relid, const char *name);

/* A default of a parameter, or a body that is parsed with the statement. */
extern bool ddl_function_has_expression(const CreateFunctionStmt *stmt);

/* ---------- refusals ---------- */

/* A foreign key leads from an ordinary table to this replicated one. */
extern void ddl_warn_of_edge(const char *target);
extern void ddl_refuse_unlogged_partition(const char *name);

#define ddl_refuse(message, hint) \
	ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("%s", message), errhint("%s", hint)))

/* ---------- ddl_text.c ---------- */

extern char *ddl_text_as_written(const DdlPlan *plan);
extern int	ddl_text_range(const DdlPlan *plan, int *len);
extern char *ddl_text_with_current_values(const DdlPlan *plan);
extern char *ddl_text_with_bound(const DdlPlan *plan, char *written, Oid partition, const PartitionBoundSpec *bound);
extern char *ddl_text_with_index_name(const DdlPlan *plan, const char *name);
extern char *ddl_text_of_table(Oid relid);

/* While it is being sent: one more setting for its record, unless the value is NULL or empty. */
extern void ddl_add_setting(DdlPlan *plan, const char *name, const char *value);

/* A list of any strings, and its items, whose number is a multiple of group. */
extern void ddl_text_add_item(StringInfo list, const char *item);
extern List *ddl_text_items(const char *list, int group);

/* Until AtEOXact_GUC() of the result, constants are printed so that they read the same. */
extern int	ddl_text_print_exactly(void);

/* ---------- ddl_keys.c ---------- */

extern void ddlkeys_begin(DdlPlan *plan);
extern void ddlkeys_note(DdlPlan *plan, ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);
extern bool ddlkeys_only_temporary(const DdlPlan *plan);
extern void ddlkeys_end(DdlPlan *plan);
extern void ddlkeys_add_absent(const DdlPlan *plan, Oid class_id, const char *schema,
							   const char *name);
extern void ddlkeys_add_copied(const DdlPlan *plan, Oid relid);
extern void ddlkeys_add_granted_schemas(const DdlPlan *plan, List *schemas);	/* NIL: all */
extern void ddlkeys_add_roles(List *roles, bool exclusive, uint64 start_index);
extern void ddlkeys_add_unreported(DdlPlan *plan, ObjectType type, List *names);
extern void ddlkeys_add_property(DdlPlan *plan, Oid class_id, const char *identity);
extern void ddlkeys_change_rights(const DdlPlan *plan, List *losers, DropBehavior behavior);
extern void ddlkeys_add_words(const char *words, bool changes);
extern void ddlkeys_add_index_table(Oid relid);
extern void ddlkeys_add_filled_view(Oid relid, uint64 start_index);
extern void ddlkeys_add_content_of(Oid schema, uint64 start_index);
extern void ddlkeys_add_referenced(Oid class_id, Oid object_id, bool exclusive, uint64 start_index);

/* ---------- local_part_keys.c ---------- */

extern void local_part_add_keys(void);

/* ---------- grant_effect.c ---------- */

/* After GRANT or REVOKE: sets plan->effect and plan->privilege_changes. */
extern void grant_examine(DdlPlan *plan);

/* ---------- privilege_changes.c ---------- */

/* Adds the difference between two lists of privileges. The column is 0 for the object itself. */
extern void privilege_changes_add(StringInfo list, const struct ObjectAddress *object, Oid owner,
								  const struct ArrayType *before, const struct ArrayType *after);

/* On the other members, in place of the statement. */
extern void privilege_changes_apply(const char *list);

/* ---------- current_catalog.c ---------- */

extern void ddl_require_current_catalog(const DdlPlan *plan);

/*
 * Before a statement for the cluster: waits for the right to write and for the current catalog.
 * Without a majority, GRANT or one with IF [NOT] EXISTS goes on without those and without its DDL
 * locks, and gets plan->can_only_skip. ddl_has_skipped() tells whether such a statement had nothing
 * to do, with or without a majority, and raises 55000 if it has needed the locks.
 */
extern void ddl_await_cluster(DdlPlan *plan);
extern bool ddl_has_skipped(const DdlPlan *plan);

/* ---------- ddl_rows.c ---------- */

extern bool ddlrows_are_replaced;	/* while applying: from _hide_rows to _show_rows */
extern void ddlrows_hide(void);
extern void ddlrows_show(Oid relid, bool emptied);
extern void ddlrows_empty(DdlPlan *plan);
extern void ddlrows_fill(DdlPlan *plan);
extern void ddlrows_compare(Oid relid);
extern void ddlrows_note_scan(const DdlPlan *plan);
extern void ddlrows_note_ordinary_scan(const DdlPlan *plan);

/* ---------- column_values.c ---------- */

/* Before a statement that adds or changes columns of these tables. Afterwards: has it added this one? */
extern void column_values_before(DdlPlan *plan, List *tables);
extern bool column_values_is_new(const DdlPlan *plan, Oid relid, const char *name);

/* Has it given one of those tables new storage, which is not empty? */
extern bool column_values_were_rewritten(const DdlPlan *plan, List *tables);

/* Adds the values of these columns to the record. False: all rows have to be sent. */
extern bool column_values_send(DdlPlan *plan, List *tables, List *names);

/* On the other members: the setting of the record, or NULL; a raw expression for the column, or NULL. */
extern void column_values_expect(const char *list);
extern Node *column_values_literal(const char *name);

/* ---------- index_names.c ---------- */

/* After the statement, before ddlkeys_end(): the tables whose new indexes might get other names elsewhere. */
extern List *index_names_numbered(const DdlPlan *plan);
extern void index_names_send(DdlPlan *plan);

/* On the other members, after the statement. */
extern void index_names_apply(const char *list);

extern List *ddl_indexes_of(Oid relid);	/* locks the table */

/* ---------- equal_indexes.c ---------- */

/* Has its table another index that PostgreSQL might choose in its place? */
extern bool equal_index_may_exist(Oid index_id);

/* After the record of a statement that has changed these objects. */
extern void equal_indexes_send(const List *changed);

/* ---------- revived_indexes.c ---------- */

/* Before a statement: those of these tables and their children, or of all. The last call follows it. */
extern List *invalid_indexes_of(const List *tables);
extern List *invalid_indexes_anywhere(void);
extern void revived_indexes_send(const List *were_invalid);

/* ---------- trigger_switches.c ---------- */

extern void trigger_switches_note(const DdlPlan *plan);
extern bool trigger_switches_may_cancel(void);	/* as far as the transaction has come */

/* ---------- trigger_names.c ---------- */

/* At the origin, for the text, which may be NULL. On the other members, for the parse tree. */
extern char *trigger_names_replace(Node *stmt, char *text);
extern void trigger_names_restore(Node *stmt);

/* ---------- own_rows.c ---------- */

/* The last transaction that has left a constraint NOT VALID because of this member's own rows. */
extern TransactionId own_rows_failed_in;

/* Is it a table whose rows are each member's own? */
extern bool own_rows_in(Oid relid);

/* The size of those among these tables, and perhaps of the replicated ones, with TOAST. */
extern int64 own_rows_pages(const List *relids, bool with_replicated);

/* For a CHECK constraint of the log. Before the decision, false is an ERROR. */
extern bool own_rows_satisfy(HeapTuple constraint);

/* ---------- concurrent_index.c ---------- */

/* how the text of a job begins */
#define CREATE_CONCURRENTLY "CREATE INDEX CONCURRENTLY "
#define DROP_CONCURRENTLY "DROP INDEX CONCURRENTLY "

extern void indexjob_add(Oid index);	/* to create one like it */
extern bool indexjob_is_invalid_index(const char *schema, const char *name);

/* ---------- index_job_settle.c ---------- */

/*
 * Before a schema statement, in the apply worker and in a session: finishes the jobs that it needs.
 * Returns what to pass to indexjob_follow() after it. The first may change the statement.
 */
extern char *indexjob_settle(const DdlOps *ops, Node *stmt, const char *query);
extern char *indexjob_settle_at_origin(const DdlPlan *plan);
extern void indexjob_follow(const char *objects);

/* From the log, before the indexes of this table are rebuilt. */
extern void indexjob_defer_invalid(Oid relid);

/* ---------- statements/names.c ---------- */

/* Of a raw parse tree, in a fixed order. Each name is a list of String nodes, qualifiers first. */
extern List *ddl_names_in(Node *node);

/* ---------- statements/shared.c ---------- */

extern void ddl_adapt_tablespace(char **name);

/* ---------- apply_ddl.c ---------- */

/* While apply_statement() runs a statement, of a user or our own. */
extern bool apply_in_statement;

/* origin_session.c: before a statement of another member, loads the libraries whose settings it stores. */
extern void ddl_load_libraries_for(Node *stmt);

/* Adds the resources that the origin's session had chosen to a job's CREATE INDEX, and takes them. */
extern char *ddl_job_with_resources(const char *statement);
extern void ddl_job_take_resources(const char *statement, bool outlasts_transaction);

/* These refuse what a user's function would change on this member alone. */
extern void apply_check_object_access(ObjectAccessType access, Oid class_id, Oid object_id);
extern void apply_check_nested_statement(Node *stmt);

/* ---------- ddl_skip.c ---------- */

extern bool ddl_may_be_skipped(const char *statement, int sqlstate);

/* Is it a statement that may be skipped, and reads the rows of its table? */
extern bool ddl_scans_own_table(const char *statement);

/* How many pages a statement may read, if some have this member's own rows; otherwise 0. */
extern int64 ddl_scanned_pages(const char *statement);

/* Until the rollback. */
extern void ddl_empty_scanned_tables(const char *statement);

#endif							/* PGQ_DDL_INTERNAL_H */
