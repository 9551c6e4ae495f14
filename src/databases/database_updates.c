/*-------------------------------------------------------------------------
 *
 * database_updates.c
 *		UPDATE pg_database, which is replicated as ALTER DATABASE.
 *
 * PostgreSQL runs the UPDATE, so its conditions, its row count and RETURNING are
 * those of one server. Afterwards we put each replicated database's row back,
 * and make the same change by ALTER DATABASE. That statement checks the values,
 * takes the keys and goes into the log like any other.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/sysattr.h"
#include "catalog/pg_database.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "compat.h"
#include "databases/database_statements.h"
#include "lib/internal_sql.h"
#include "node/databases/databases.h"
#include "rows/own_relations.h"

/* Returns the clause of ALTER DATABASE that gives a column the value of this row. */
static char *
clause_for(AttrNumber column, const FormData_pg_database *row)
{
	switch (column)
	{
		case Anum_pg_database_datistemplate:
			return psprintf("IS_TEMPLATE %s", row->datistemplate ? "true" : "false");
		case Anum_pg_database_datallowconn:
			return psprintf("ALLOW_CONNECTIONS %s", row->datallowconn ? "true" : "false");
		case Anum_pg_database_datconnlimit:
			return psprintf("CONNECTION LIMIT %d", row->datconnlimit);
		case Anum_pg_database_datdba:
			return psprintf("OWNER TO %s", quote_identifier(GetUserNameFromId(row->datdba, false)));
		default:
			own_statements_refuse_catalog(DatabaseRelationId);
	}
}

Datum
database_row_updated(PG_FUNCTION_ARGS)
{
	const TriggerData *event = (TriggerData *) fcinfo->context;
	const FormData_pg_database *old = (Form_pg_database) GETSTRUCT(event->tg_trigtuple);
	const FormData_pg_database *new = (Form_pg_database) GETSTRUCT(event->tg_newtuple);
	const bool	is_replicated = database_name_is_replicated(NameStr(old->datname));
	List	   *statements = NIL;
	SavedRole	saved;

	/*
	 * Among all databases only template0 is not replicated, and ALTER DATABASE refuses to change
	 * it.
	 */
	if (!is_replicated && !databases_are_all())
		return PointerGetDatum(NULL);
	for (int bit = -1; (bit = bms_next_member(event->tg_updatedcols, bit)) >= 0;)
	{
		const AttrNumber column = (AttrNumber) (bit + FirstLowInvalidHeapAttributeNumber);
		const char *clause = clause_for(column, new);

		/*
		 * An unchanged value is sent too, since this member may have yet to apply a change of it.
		 */
		if (is_replicated || strcmp(clause, clause_for(column, old)) != 0)
			statements = lappend(statements,
								 psprintf("ALTER DATABASE %s %s",
										  quote_identifier(NameStr(old->datname)), clause));
	}
	(void) internal_sql_value("UPDATE pg_database SET (datistemplate, datallowconn, "
							  "datconnlimit, datdba) = ($2, $3, $4, $5) WHERE oid = $1",
							  SQL_OID(old->oid), SQL_BOOL(old->datistemplate),
							  SQL_BOOL(old->datallowconn),
							  SQL_ARG(INT4OID, Int32GetDatum(old->datconnlimit)),
							  SQL_OID(old->datdba));

	/* A dropped database keeps its row until its files are removed, and must stay invalid. */
	if (old->datconnlimit == DATCONNLIMIT_INVALID_DB)
		return PointerGetDatum(NULL);
	internal_sql_begin_as(&saved, GetUserId());
	foreach_ptr(char, statement, statements)
		internal_sql_execute(statement);
	internal_sql_end(&saved);
	return PointerGetDatum(NULL);
}
