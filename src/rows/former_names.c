/*-------------------------------------------------------------------------
 *
 * former_names.c
 *		See former_names.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_class.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_namespace.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "lib/internal_sql.h"
#include "rows/former_names.h"

static CommandId statement_command = FirstCommandId;	/* the highest */
static CommandId row_command = InvalidCommandId;

void
former_names_note_statement(CommandId command)
{
	statement_command = Max(statement_command, command);
}

void
former_names_forget(void)
{
	statement_command = FirstCommandId;
}

void
former_names_begin_row(CommandId command)
{
	row_command = command;
}

/* A copy of the catalog's row as the command has found it. NULL: no statement has come since, or the object is newer. */
static HeapTuple
former_row(Oid catalog, Oid index, Oid object)
{
	HeapTuple	tuple;

	if (likely(row_command >= statement_command))
		return NULL;

	/* With the row's command id, the snapshot hides the catalog changes of all later commands. */
	PushCopiedSnapshot(GetCatalogSnapshot(catalog));
	GetActiveSnapshot()->curcid = row_command;
	tuple = internal_sql_find_row(catalog, index, GetActiveSnapshot(), object);
	PopActiveSnapshot();
	return tuple;
}

void
former_names_of_relation(Oid relid, char **schema, char **name)
{
	HeapTuple	tuple = former_row(RelationRelationId, ClassOidIndexId, relid);
	Oid			namespace = tuple != NULL ? ((Form_pg_class) GETSTRUCT(tuple))->relnamespace : get_rel_namespace(relid);

	*name = tuple != NULL ? pstrdup(NameStr(((Form_pg_class) GETSTRUCT(tuple))->relname)) : get_rel_name(relid);
	tuple = former_row(NamespaceRelationId, NamespaceOidIndexId, namespace);
	*schema = tuple != NULL ? pstrdup(NameStr(((Form_pg_namespace) GETSTRUCT(tuple))->nspname)) : get_namespace_name(namespace);
}

char *
former_names_of_value(Oid output_function, Datum value, char *text)
{
	HeapTuple	tuple = output_function == F_ENUM_OUT ? former_row(EnumRelationId, EnumOidIndexId, DatumGetObjectId(value)) : NULL;

	if (tuple == NULL)
		return text;
	pfree(text);
	return pstrdup(NameStr(((Form_pg_enum) GETSTRUCT(tuple))->enumlabel));
}
