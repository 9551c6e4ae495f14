/*-------------------------------------------------------------------------
 *
 * type_oids.c
 *		Giving a type the same OID on all members.
 *
 * Drivers look up the OID of a type, such as hstore or an enum, once for the life of their process.
 * After a change of writer they would misread values if the new writer had other OIDs. So with one
 * writer, the origin of a statement chooses the OIDs of a new type, and the statement's record
 * carries them. The other members make PostgreSQL use the same ones (pg/next_type.h). A table sync
 * takes the source's.
 *
 * OIDs are drawn at random from a range that a server's own counter rarely reaches, so they are
 * almost always free on all members. This must never make a statement fail: where an OID is in use,
 * that member draws another, and quorum.check_database() reports the difference.
 *
 * Types are matched by name, not by order, since an extension's script may create other types on
 * another major. All state is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/type_oids.h"
#include "node/writer/writer.h"
#include "pg/next_type.h"
#include "rows/store/apply.h"

/* Few servers count this far. Some drivers take an OID for a signed number. */
#define FIRST_DRAWN		((Oid) 1 << 30)
#define LAST_DRAWN		((Oid) PG_INT32_MAX)

#define FIELDS			(2 + TYPE_PARTS)

typedef struct ExpectedType
{
	const char *schema;			/* only those of a catalog have one */
	const char *name;
	Oid			oids[TYPE_PARTS];
} ExpectedType;

static List *expected = NIL;	/* in TopTransactionContext */

static bool
is_unused(Oid oid)
{
	return OidIsValid(oid) && !SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(oid));
}

/* Those of one session ascend, so that listings by OID keep their order. */
static Oid
draw_oid(void)
{
	static Oid	last = LAST_DRAWN;

	do
		last = last < LAST_DRAWN ? last + 1 : (Oid) pg_prng_uint64_range(&pg_global_prng_state, FIRST_DRAWN, LAST_DRAWN);
	while (!is_unused(last));
	return last;
}

/* ---------- at the origin ---------- */

static bool
draw_for_record(List *names, Oid *oids)
{
	DdlPlan    *plan = ddl_running;

	if (plan == NULL || (plan->depth != ddl_utility_depth && !creating_extension) || !writer_is_single())
		return false;
	appendStringInfo(plan->type_oids, "%s-,%s", plan->type_oids->len > 0 ? "," : "", quote_identifier(strVal(llast(names))));
	for (int part = 0; part < TYPE_PARTS; part++)
	{
		oids[part] = draw_oid();
		appendStringInfo(plan->type_oids, ",%u", oids[part]);
	}
	return true;
}

/* ---------- on the other members ---------- */

void
type_oids_expect(const char *packed, bool has_schemas)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	List	   *fields = packed != NULL ? ddl_text_items(packed, FIELDS) : NIL;

	expected = NIL;

	/* Each type has its schema, its name, and then one OID for each of its parts. */
	for (int first = 0; first < list_length(fields); first += FIELDS)
	{
		ExpectedType *type = palloc_object(ExpectedType);

		type->schema = has_schemas ? list_nth(fields, first) : NULL;
		type->name = list_nth(fields, first + 1);
		for (int part = 0; part < TYPE_PARTS; part++)
			type->oids[part] = atooid(list_nth(fields, first + 2 + part));
		expected = lappend(expected, type);
	}
	MemoryContextSwitchTo(old);
}

static bool
has_name(const ExpectedType *type, List *names)
{
	char	   *name = strVal(llast(names));

	return strcmp(type->name, name) == 0 &&
		(type->schema == NULL || get_namespace_oid(type->schema, true) == QualifiedNameGetCreationNamespace(names, &name));
}

/* Finds the OIDs for a type of this name; false if there are none. */
static bool
take_expected(List *names, Oid *oids)
{
	foreach_ptr(const ExpectedType, type, expected)
	{
		if (!has_name(type, names))
			continue;
		for (int part = 0; part < TYPE_PARTS; part++)
			oids[part] = is_unused(type->oids[part]) ? type->oids[part] : draw_oid();

		/*
		 * A record has an item for each statement of a script, so that item is used up. A catalog
		 * has one item for both a shell type and its later definition, so that one stays.
		 */
		if (type->schema == NULL)
			expected = list_delete_nth_cell(expected, foreach_current_index(type));
		return true;
	}
	return false;
}

/* ---------- the statement ---------- */

/* A function's unknown result type becomes a shell. Old scripts begin their base types so. */
static List *
shell_of_function(const CreateFunctionStmt *stmt)
{
	const TypeName *result = stmt->returnType;
	char	   *schema;
	char	   *name;

	if (result == NULL || result->pct_type || list_length(result->names) > 2 || !superuser())
		return NIL;
	DeconstructQualifiedName(result->names, &schema, &name);
	if (schema == NULL ? OidIsValid(TypenameGetTypid(name)) :
		SearchSysCacheExists2(TYPENAMENSP, CStringGetDatum(name), ObjectIdGetDatum(LookupNamespaceNoError(schema))))
		return NIL;
	return result->names;
}

/* The name of the type that the statement creates, or NIL. A composite type would need its relation's OID, too. */
static List *
created_type(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_DefineStmt:
			return castNode(DefineStmt, stmt)->kind == OBJECT_TYPE ? castNode(DefineStmt, stmt)->defnames : NIL;
		case T_CreateEnumStmt:
			return castNode(CreateEnumStmt, stmt)->typeName;
		case T_CreateRangeStmt:
			return castNode(CreateRangeStmt, stmt)->typeName;
		case T_CreateDomainStmt:
			return castNode(CreateDomainStmt, stmt)->domainname;
		case T_CreateFunctionStmt:
			return shell_of_function(castNode(CreateFunctionStmt, stmt));
		default:
			return NIL;
	}
}

void
type_oids_execute(const Utility *u)
{
	List	   *names = created_type(u->pstmt->utilityStmt);
	Oid			oids[TYPE_PARTS];

	next_type_choose(NULL);		/* another extension's hook may issue statements */

	/* pg_upgrade chooses the OIDs itself. */
	if (names == NIL || IsBinaryUpgrade ||
		!(replication_is_applying() ? take_expected(names, oids) : draw_for_record(names, oids)))
	{
		utility_execute(u);
		return;
	}
	PG_TRY();
	{
		next_type_choose(oids);
		utility_execute(u);
	}
	PG_FINALLY();
	{
		next_type_choose(NULL);
	}
	PG_END_TRY();
	CommandCounterIncrement();
	next_type_created(oids);
}

/*
 * A statement takes all its OIDs before it creates the first object. Users' code can run earlier in
 * two ways. Event triggers suspend the choice (statement_triggers.c). A literal in a domain's
 * default may run the constraints of another domain, and then we have to give it up.
 */
void
type_oids_object_access(ObjectAccessType access)
{
	if (access == OAT_POST_CREATE || access == OAT_FUNCTION_EXECUTE)
		next_type_choose(NULL);
}

void
type_oids_transaction_end(bool is_abort)
{
	expected = NIL;
	next_type_transaction_end(is_abort);
}
