/*-------------------------------------------------------------------------
 *
 * type.c
 *		Changes of enums and domains, functions and extensions.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parse_type.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "ddl/statement_summary.h"
#include "rows/store/apply.h"
#include "ddl/keys/implied_keys.h"
#include "ddl/statements/statements.h"
#include "ddl/tables/unlogged_rows.h"
#include "lib/internal_sql.h"
#include "pg/new_enum_values.h"
#include "rows/delivery.h"

/* ---------- ALTER TYPE ... ADD VALUE, RENAME VALUE ---------- */

/*
 * Row records contain enum labels, so RENAME VALUE has to lock the tables that store the type. ADD
 * VALUE changes no existing label.
 */
void
alter_enum_search(DdlPlan *plan)
{
	const AlterEnumStmt *stmt = castNode(AlterEnumStmt, plan->stmt);

	if (stmt->oldVal != NULL)
		plan->type = LookupTypeNameOid(NULL, makeTypeNameFromNameList(stmt->typeName), true);
	ddl_search_type_users(plan, plan->type);
}

void
alter_enum_jobs(Node *stmt, IndexJobNeeds *needs)
{
	needs->renamed = castNode(AlterEnumStmt, stmt)->oldVal;
}

/*
 * From 17 on, a transaction may use the values that it adds to its own new enum, unless it does
 * so in subtransactions, as we do with statements of the log. The origin has refused unsafe uses.
 */
void
alter_enum_done(Node *stmt)
{
	if (replication_is_applying())
		new_enum_values_allow();
}

/* ---------- ALTER DOMAIN ---------- */

/* SET NOT NULL, VALIDATE, or a new constraint without NOT VALID. */
static bool
validates_rows(const AlterDomainStmt *stmt)
{
	return stmt->subtype == 'O' || stmt->subtype == 'V' ||
		(stmt->subtype == 'C' && !castNode(Constraint, stmt->def)->skip_validation);
}

void
alter_domain_search(DdlPlan *plan)
{
	const AlterDomainStmt *stmt = castNode(AlterDomainStmt, plan->stmt);

	plan->type = LookupTypeNameOid(NULL, makeTypeNameFromNameList(stmt->typeName), true);
	if (validates_rows(stmt))
		ddl_search_type_users(plan, plan->type);
}

/* ADD and VALIDATE CONSTRAINT and SET NOT NULL may scan the domain's tables. */
void
alter_domain_sent(DdlPlan *plan)
{
	if (strchr("CVO", castNode(AlterDomainStmt, plan->stmt)->subtype) == NULL)
		return;
	delivery_note(FACT_ROW_WORK);
	implied_keys_of_domain(plan->type, true);
}

static Oid
domain_of(const AlterDomainStmt *stmt)
{
	return typenameTypeId(NULL, makeTypeNameFromNameList(stmt->typeName));
}

static Constraint *
added_domain_check(const AlterDomainStmt *stmt)
{
	return stmt->subtype == 'C' && castNode(Constraint, stmt->def)->contype == CONSTR_CHECK ? (Constraint *) stmt->def : NULL;
}

/*
 * PostgreSQL is about to scan the columns of this domain, and of the types that contain it. Rows
 * that are left in this member's unlogged tables could make that fail.
 */
static void
discard_unlogged_values(Oid type)
{
	check_stack_depth();
	foreach_ptr(const FormData_pg_depend, user, ddl_dependents(TypeRelationId, type, 0))
	{
		if (user->classid == TypeRelationId)
			discard_unlogged_values(user->objid);
		else if (user->classid == RelationRelationId && user->objsubid > 0)
			unlogged_discard_on_reader(user->objid);
	}
}

/*
 * A check is added as NOT VALID, and marked by alter_domain_done(), which scans the local rows with
 * a time limit.
 */
bool
alter_domain_adapt(Node *node)
{
	AlterDomainStmt *stmt = castNode(AlterDomainStmt, node);
	Constraint *check = added_domain_check(stmt);

	/* PostgreSQL itself scans for SET NOT NULL and ADD NOT NULL. */
	if (stmt->subtype == 'O' || (stmt->subtype == 'C' && check == NULL))
		discard_unlogged_values(domain_of(stmt));
	if (!apply_in_user_statement)
		return true;
	if (stmt->subtype == 'V')
		return !ddl_mark_validated(get_domain_constraint_oid(domain_of(stmt), stmt->name, false));
	if (check == NULL)
		return true;
	check->skip_validation = true;
	/* alter_domain_done() needs the name, so choose it here, as PostgreSQL would. */
	if (check->conname == NULL)
		check->conname = ChooseConstraintName(strVal(llast(stmt->typeName)), NULL, "check",
											  GetSysCacheOid1(TYPEOID, Anum_pg_type_typnamespace, ObjectIdGetDatum(domain_of(stmt))),
											  NIL);
	return true;
}

void
alter_domain_done(Node *node)
{
	const AlterDomainStmt *stmt = castNode(AlterDomainStmt, node);
	const Constraint *check = added_domain_check(stmt);

	if (check != NULL && check->skip_validation && check->initially_valid)
		(void) ddl_mark_validated(get_domain_constraint_oid(domain_of(stmt), check->conname, false));
}

/* ---------- CREATE COLLATION ... FROM, CREATE TEXT SEARCH CONFIGURATION (COPY) ---------- */

/*
 * The new object copies the definition of another, and PostgreSQL records no dependency for that.
 */
void
define_keys(DdlPlan *plan)
{
	const DefineStmt *stmt = castNode(DefineStmt, plan->stmt);
	DefElem    *from = ddl_option(stmt->definition, "from");
	DefElem    *copy = ddl_option(stmt->definition, "copy");

	if (stmt->kind == OBJECT_COLLATION && from != NULL && list_length(stmt->definition) == 1)
		ddlkeys_add_referenced(CollationRelationId,
							   get_collation_oid(defGetQualifiedName(from), true),
							   false, plan->start_index);
	else if (stmt->kind == OBJECT_TSCONFIGURATION && copy != NULL)
		ddlkeys_add_referenced(TSConfigRelationId,
							   get_ts_config_oid(defGetQualifiedName(copy), true),
							   false, plan->start_index);
}

/* ---------- CREATE FUNCTION, ALTER FUNCTION ---------- */

/* The relations that the function's signature names with %TYPE. PostgreSQL records no dependency on them. */
static List *
tables_of_signature(const CreateFunctionStmt *stmt)
{
	List	   *relids = NIL;

	for (int i = 0; i <= list_length(stmt->parameters); i++)
	{
		const TypeName *type = i == 0 ? stmt->returnType : list_nth_node(FunctionParameter, stmt->parameters, i - 1)->argType;

		if (type != NULL && type->pct_type && list_length(type->names) > 1)
			relids = list_append_unique_oid(relids, ddl_relid(makeRangeVarFromNameList(list_copy_head(type->names, list_length(type->names) - 1))));
	}
	return list_delete_oid(relids, InvalidOid);
}

void
create_function_check(DdlPlan *plan)
{
	const CreateFunctionStmt *stmt = castNode(CreateFunctionStmt, plan->stmt);
	char	   *name;

	if (plan->route == DDL_LOCAL || isTempNamespace(QualifiedNameGetCreationNamespace(stmt->funcname, &name)))
		return;
	foreach_oid(table, tables_of_signature(stmt))
		ddl_check_permanent(plan, table, "%TYPE of", "Name the type itself.");
}

void
create_function_keys(DdlPlan *plan)
{
	foreach_oid(table, tables_of_signature(castNode(CreateFunctionStmt, plan->stmt)))
		ddlkeys_add_copied(plan, table);
}

/* The analysis of an expression can run constraints of domains. */
bool
create_function_unrestricted(Node *node)
{
	return !ddl_function_has_expression(castNode(CreateFunctionStmt, node)) || superuser();
}

/* ---------- CREATE EXTENSION, ALTER EXTENSION ... UPDATE ---------- */

/* Ours exists already; IF NOT EXISTS is what prepares any server for a join. */
DdlRoute
create_extension_route(Node *stmt)
{
	return strcmp(castNode(CreateExtensionStmt, stmt)->extname, "pg_quorum") == 0 && !member_may(NEED_MEMBERSHIP) ? DDL_LOCAL : DDL_REPLICATED;
}

void
create_extension_check(DdlPlan *plan)
{
	const CreateExtensionStmt *stmt = castNode(CreateExtensionStmt, plan->stmt);

	if (plan->route == DDL_REPLICATED && !OidIsValid(get_extension_oid(stmt->extname, true)))
		(void) internal_sql_get_result(psprintf("SELECT quorum._check_extension(%s)", quote_literal_cstr(stmt->extname)));
}

/*
 * Another member's defaults may differ, so the text names the version and schema that the extension
 * has got here. The extensions that CASCADE has installed come first, in the same form.
 */
char *
create_extension_text(const DdlPlan *plan)
{
	Oid			named = get_extension_oid(castNode(CreateExtensionStmt, plan->stmt)->extname, false);
	StringInfoData text;

	initStringInfo(&text);
	foreach_ptr(const ObjectAddress, object, plan->changed)
	{
		if (object->classId == ExtensionRelationId && object->objectId != named)
			appendStringInfo(&text, "%s; ", internal_sql_call_text("quorum._extension_statement", object->objectId));
	}
	appendStringInfoString(&text, internal_sql_call_text("quorum._extension_statement", named));
	return text.data;
}

/* Our own update is local, because members are upgraded one by one. */
DdlRoute
alter_extension_route(Node *stmt)
{
	return strcmp(castNode(AlterExtensionStmt, stmt)->extname, "pg_quorum") == 0 ? DDL_LOCAL : DDL_REPLICATED;
}

/* What the script will do is not known. Most likely it changes that extension's tables. */
void
alter_extension_reach(DdlPlan *plan)
{
	ddl_reach_extension(plan, castNode(AlterExtensionStmt, plan->stmt)->extname);
}

/* Another member's files may have another default version. */
char *
alter_extension_text(const DdlPlan *plan)
{
	return internal_sql_value("SELECT format('ALTER EXTENSION %I UPDATE TO %L', extname, extversion) FROM pg_extension WHERE oid = $1",
							  SQL_OID(get_extension_oid(castNode(AlterExtensionStmt, plan->stmt)->extname, false)));
}
