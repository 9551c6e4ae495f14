/*-------------------------------------------------------------------------
 *
 * statements.h
 *		The steps that the table of ddl_ops.c names, and what they share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_STATEMENTS_H
#define PGQ_DDL_STATEMENTS_H

#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "node/node.h"
#include "rows/tables.h"

/* As the statement will resolve the name, but without a lock. Invalid: there is none. */
#define ddl_relid(name) RangeVarGetRelid(name, NoLock, true)

/* own_tables.c, drop.c and alter_table.c, for own_objects.c */
extern Oid	ddl_relation_named(const RangeVar *name);
extern List *ddl_qualified_name_of(Node *object);
extern Node *alter_column_new_value(const AlterTableCmd *command);
extern bool alter_switches_triggers(const AlterTableCmd *command);

/* shared.c and object_types.c */
extern Oid	ddl_owned_relid(const RangeVar *name);
extern List *ddl_with_children(const RangeVar *name);
extern bool ddl_may_join(Oid relid);
extern bool ddl_is_relation_type(ObjectType type);
extern bool ddl_is_table_or_part(ObjectType type);
extern bool ddl_has_own_name(const char *trigger);
extern bool ddl_is_own_trigger(const char *trigger, const RangeVar *table);
extern void ddl_refuse_own_trigger(const char *name);
extern void ddl_check_unmixed(DdlPlan *plan);
extern void ddl_check_permanent(const DdlPlan *plan, Oid relid, const char *use, const char *hint);
extern bool ddl_is_conditional(const DdlPlan *plan);
extern void ddl_check_may_inherit(const RangeVar *table);
extern void ddl_search_referenced(DdlPlan *plan, List *elements, bool replicated);
extern void ddl_check_referenced(List *elements, bool replicated);
extern bool ddl_may_refer_to(Oid relid);
extern void ddl_reach_referenced(DdlPlan *plan, List *elements);
extern bool ddl_mark_validated(Oid constraint);
extern void ddl_validate_new_checks(Oid relid);
extern void ddl_empty_until_rollback(Oid relid);

/* defaults.c */
extern Constraint *ddl_column_constraint(const ColumnDef *column, ConstrType type);
extern AlterTableCmd *ddl_set_default(char *column, Node *raw);
extern AlterTableCmd *ddl_first_adding(const AlterTableStmt *stmt, const char *name);
extern void ddl_split_off_default(AlterTableStmt *stmt, const AlterTableCmd *add);

/* alter_table.c */
extern DdlRoute alter_table_route(Node *node);
extern void alter_table_search(DdlPlan *plan);
extern void alter_table_check(DdlPlan *plan);
extern const char *alter_table_make_plain(Node *stmt, bool always);
extern void alter_table_prepare(DdlPlan *plan);
extern bool alter_table_permits(Node *stmt, Oid relid);
extern void alter_table_reach(DdlPlan *plan);
extern void alter_table_before(DdlPlan *plan);
extern void alter_table_analyze(DdlPlan *plan);
extern char *alter_table_text(const DdlPlan *plan);
extern List *alter_table_computed(DdlPlan *plan);
extern void alter_table_sent(DdlPlan *plan);
extern void alter_table_jobs(Node *stmt, IndexJobNeeds *needs);
extern void alter_table_done(Node *stmt);
extern bool alter_table_adapt(Node *stmt);

/* The relation and its children; for a composite type, its typed tables and theirs. Any may be replicated. */
extern List *ddl_altered_tables(Oid relid);

/* create_table.c */
extern void create_table_search(DdlPlan *plan);
extern void create_table_check(DdlPlan *plan);
extern bool create_table_permits(Node *stmt, Oid relid);
extern void create_table_reach(DdlPlan *plan);
extern void create_table_keys(DdlPlan *plan);
extern char *create_table_text(const DdlPlan *plan);
extern void create_table_sent(DdlPlan *plan);
extern void create_table_jobs(Node *stmt, IndexJobNeeds *needs);
extern bool create_table_adapt(Node *stmt);
extern void create_schema_check(DdlPlan *plan);
extern char *create_schema_text(const DdlPlan *plan);
extern void create_schema_reach(DdlPlan *plan);
extern void create_schema_jobs(Node *stmt, IndexJobNeeds *needs);
extern DdlRoute explain_route(Node *stmt);
extern bool explain_adapt(Node *stmt);
extern void create_as_search(DdlPlan *plan);
extern char *create_as_text(const DdlPlan *plan);
extern void create_as_sent(DdlPlan *plan);
extern bool create_as_adapt(Node *stmt);
extern void refresh_check(DdlPlan *plan);
extern void refresh_before(DdlPlan *plan);
extern void refresh_sent(DdlPlan *plan);
extern void create_view_search(DdlPlan *plan);
extern void create_sequence_search(DdlPlan *plan);
extern bool alter_sequence_adapt(Node *node);
extern DdlRoute create_trigger_route(Node *node);
extern void create_trigger_check(DdlPlan *plan);

/* drop.c */
extern DdlRoute drop_route(Node *node);
extern void drop_search(DdlPlan *plan);
extern void drop_check(DdlPlan *plan);
extern const char *drop_make_plain(Node *node, bool always);
extern bool drop_permits(Node *stmt, Oid relid);
extern void drop_reach(DdlPlan *plan);
extern void drop_keys(DdlPlan *plan);
extern bool drop_excludes_all(const DdlPlan *plan);
extern char *drop_text(const DdlPlan *plan);
extern void drop_jobs(Node *stmt, IndexJobNeeds *needs);
extern void drop_done(Node *stmt);
extern bool drop_skippable(Node *stmt);

/* index.c */
extern DdlRoute create_index_route(Node *stmt);
extern void create_index_check(DdlPlan *plan);
extern const char *create_index_make_plain(Node *node, bool always);
extern char *create_index_text(const DdlPlan *plan);
extern void create_index_sent(DdlPlan *plan);
extern void create_index_jobs(Node *stmt, IndexJobNeeds *needs);
extern bool create_index_adapt(Node *stmt);
extern List *ddl_identities_changed_by(Oid relid, const char *validated);
extern void create_statistics_search(DdlPlan *plan);
extern void alter_statistics_search(DdlPlan *plan);
extern DdlRoute cluster_route(Node *stmt);
extern bool cluster_permits(Node *stmt, Oid relid);
extern void cluster_before(DdlPlan *plan);
extern char *cluster_text(const DdlPlan *plan);
extern void vacuum_prepare(DdlPlan *plan);

/* object.c */
extern DdlRoute object_route(Node *stmt);
extern bool object_permits(Node *stmt, Oid relid);
extern bool object_skippable(Node *stmt);
extern void rename_search(DdlPlan *plan);
extern void rename_check(DdlPlan *plan);
extern void rename_reach(DdlPlan *plan);
extern void rename_jobs(Node *node, IndexJobNeeds *needs);
extern void rename_done(Node *node);
extern void set_schema_search(DdlPlan *plan);
extern void set_schema_prepare(DdlPlan *plan);
extern void set_schema_reach(DdlPlan *plan);
extern void set_schema_jobs(Node *stmt, IndexJobNeeds *needs);
extern void owner_search(DdlPlan *plan);
extern void description_search(DdlPlan *plan);
extern void description_unreported(DdlPlan *plan);
extern DdlRoute grant_route(Node *node);
extern void grant_search(DdlPlan *plan);
extern void grant_prepare(DdlPlan *plan);
extern void grant_keys(DdlPlan *plan);
extern bool grant_excludes_all(const DdlPlan *plan);
extern void grant_unreported(DdlPlan *plan);
extern bool grant_skippable(Node *node);
extern void default_privileges_keys(DdlPlan *plan);

/* role.c */
extern char *role_text(const DdlPlan *plan);
extern void owned_reach(DdlPlan *plan);
extern void role_members_keys(DdlPlan *plan);
extern void grant_role_keys(DdlPlan *plan);
extern void setting_keys(DdlPlan *plan);
extern void owned_keys(DdlPlan *plan);
extern DdlRoute database_route(Node *stmt);

/* rows.c */
extern void copy_run(DdlPlan *plan, struct Utility *u);
extern void truncate_run(DdlPlan *plan, struct Utility *u);
extern void lock_table_run(DdlPlan *plan, struct Utility *u);

/* type.c */
extern void alter_enum_search(DdlPlan *plan);
extern void alter_enum_done(Node *stmt);
extern void alter_enum_jobs(Node *stmt, IndexJobNeeds *needs);
extern void alter_domain_search(DdlPlan *plan);
extern void alter_domain_sent(DdlPlan *plan);
extern bool alter_domain_adapt(Node *node);
extern void alter_domain_done(Node *node);
extern void create_function_check(DdlPlan *plan);
extern void define_keys(DdlPlan *plan);
extern void create_function_keys(DdlPlan *plan);
extern bool create_function_unrestricted(Node *node);
extern DdlRoute create_extension_route(Node *stmt);
extern void create_extension_check(DdlPlan *plan);
extern char *create_extension_text(const DdlPlan *plan);
extern DdlRoute alter_extension_route(Node *stmt);
extern void alter_extension_reach(DdlPlan *plan);
extern char *alter_extension_text(const DdlPlan *plan);

/* forecast.c: the text that the record is likely to have, or NULL. This may lock its table. */
extern char *ddl_forecast(const DdlPlan *plan);

#endif							/* PGQ_DDL_STATEMENTS_H */
