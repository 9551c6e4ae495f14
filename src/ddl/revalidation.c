/*-------------------------------------------------------------------------
 *
 * revalidation.c
 *		UPDATE pg_constraint SET convalidated = false, followed by VALIDATE CONSTRAINT.
 *
 * That is the only way to have PostgreSQL check a valid constraint again, and Rails does so after
 * it has loaded its fixtures. The UPDATE is not replicated. So it is allowed if the transaction
 * leaves the constraint valid, as the other members have it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_constraint.h"
#include "commands/trigger.h"
#include "utils/memutils.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/own_relations.h"
#include "rows/tables.h"
#include "xact_state/state.h"

/* own_statements_check_rows() has refused an UPDATE of any other column. */
Datum
revalidation_row_updated(PG_FUNCTION_ARGS)
{
	const TriggerData *event = (TriggerData *) fcinfo->context;
	const FormData_pg_constraint *old = (Form_pg_constraint) GETSTRUCT(event->tg_trigtuple);

	/* Rails also comes to the extension's tables, whose VALIDATE CONSTRAINT is skipped. */
	if (old->convalidated && tables_is_own(old->conrelid))
		(void) internal_sql_value("UPDATE pg_constraint SET convalidated = true WHERE oid = $1",
								  SQL_OID(old->oid));
	else if (old->convalidated)
		*append_new_in(TopTransactionContext, &xact.revalidated, Oid) = old->oid;
	else if (((Form_pg_constraint) GETSTRUCT(event->tg_newtuple))->convalidated)
		own_statements_refuse_catalog(ConstraintRelationId);
	return PointerGetDatum(NULL);
}

void
revalidation_before_commit(void)
{
	if (xact.revalidated != NIL)
		CommandCounterIncrement();
	foreach_ptr(const Oid, id, xact.revalidated)
	{
		const FormData_pg_constraint *row = ddl_catalog_row(ConstraintRelationId,
															ConstraintOidIndexId, *id);

		if (row != NULL && !row->convalidated)
			own_statements_refuse_catalog(ConstraintRelationId);
	}
}
