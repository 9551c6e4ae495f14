/*-------------------------------------------------------------------------
 *
 * object_origin.c
 *		Remembering which objects belong to this server alone.
 *
 * An object that only one member has was either made there on purpose, or the
 * member has missed its DROP. The comparison of schemas tells the two apart by
 * quorum._object_origin, which is written in the transaction that creates the
 * object. It lists the exceptions, so that replicated statements cost nothing.
 *
 * A row too many is harmless: an object is compared if it is the cluster's on
 * any member.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_largeobject.h"
#include "commands/extension.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "rows/store/apply.h"
#include "ddl/object_origin.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/node.h"

/* Class and OID in turn. CREATE INDEX CONCURRENTLY outlasts its transaction, so these must, too. */
static List *created = NIL;

void
origin_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id)
{
	if (access != OAT_POST_CREATE || sub_id != 0 || class_id == LargeObjectRelationId || replication_is_applying())
		return;
	/* Our own scripts: the function that notes origins may not exist yet. */
	if (creating_extension && CurrentExtensionObject == get_extension_oid("pg_quorum", true))
		return;
	append_oid_in(TopMemoryContext, &created, class_id);
	append_oid_in(TopMemoryContext, &created, object_id);
}

void
origin_forget(void)
{
	list_free(created);
	created = NIL;
}

static void
set_origins(const char *classes, const char *objects, int count, const char *origin)
{
	(void) internal_sql_get_result(psprintf("SELECT quorum._set_origins('{%s}', "
											"'{%s}', array_fill('%s'::text, '{%d}'))",
											classes, objects, origin, count));
}

void
origin_note_local(void)
{
	StringInfoData classes;
	StringInfoData objects;
	int			count = list_length(created) / 2;

	/* A former member may come back with all that it has. */
	if (count == 0 || (!node_in_cluster() && node_applied_index() == 0))
		return;

	/* The statement may have dropped the extension. */
	if (!OidIsValid(relid_by_name("quorum", "_object_origin")))
		return;
	initStringInfo(&classes);
	initStringInfo(&objects);
	for (int i = 0; i < count; i++)
	{
		appendStringInfo(&classes, "%s%u", i > 0 ? "," : "", list_nth_oid(created, 2 * i));
		appendStringInfo(&objects, "%s%u", i > 0 ? "," : "", list_nth_oid(created, 2 * i + 1));
	}
	origin_forget();
	set_origins(classes.data, objects.data, count, "local");
}

void
origin_note_replicated(Node *stmt)
{
	origin_forget();
	if (!IsA(stmt, CreateRoleStmt))
		return;
	CommandCounterIncrement();
	set_origins(CppAsString2(AuthIdRelationId), psprintf("%u", get_role_oid(castNode(CreateRoleStmt, stmt)->role, false)),
				1, "cluster");
}

void
origin_note_existing(const char *origin)
{
	(void) internal_sql_get_result(psprintf("DELETE FROM quorum._object_origin; "
											"SELECT quorum._add_origins(%s)",
											quote_literal_cstr(origin)));
}
