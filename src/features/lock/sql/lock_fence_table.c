/*-------------------------------------------------------------------------
 *
 * lock_fence_table.c
 *		The trigger behind quorum.fence_table().
 *
 * It rejects a row whose fencing token is older than one already seen for the
 * same resource. The highest token of each resource is kept in a companion
 * replicated table, the "memory table" (src/features/lock/sql/40_lock.sql). The trigger
 * share-locks that row if the token is equal, and updates it if the token is
 * newer. Ordinary certification then handles concurrency: if two members raise
 * the same token, or one raises it while another relies on it, the second gets
 * 40001 and sees the newer token on retry. Deleting a guarded row does not
 * forget its token.
 *
 * A resource is remembered by its text, which can depend on settings such as
 * TimeZone. So a row passes under the text that fixed settings give, and under
 * that of its session, which is all that earlier versions have stored.
 *
 * This is an AFTER trigger, so that it sees the result of all BEFORE triggers.
 * It does not fire in the apply worker. A child that inherits has a trigger
 * without arguments, which applies the fences that its ancestors have now.
 *
 * The resource expression runs with the writer's privileges, like a CHECK
 * constraint. The memory table is accessed as its owner, so writers need no
 * privileges on it. Since the guarded table's owner can choose the trigger's
 * arguments, we accept only a memory table of the same owner.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "rows/store/apply.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "features/lock/sql/lock_sql.h"
#include "rows/tables.h"

#define ARG_MEMORY		0		/* cluster-wide number of the memory table */
#define ARG_TOKEN		1		/* column */
#define ARG_EXPRESSION	2
#define NARGS			3

#define RAISE_ATTEMPTS	100

typedef struct TableFence
{
	Relation	rel;			/* the table that has the trigger */
	const Trigger *trigger;
} TableFence;

PG_FUNCTION_INFO_V1(quorum_fence_row);
PG_FUNCTION_INFO_V1(quorum_inherited_fence_row);
PG_FUNCTION_INFO_V1(quorum_fixed_resource);
PG_FUNCTION_INFO_V1(quorum_execute_on_latest);

/* The value's text under fixed settings; NULL if the session's settings give the same. */
static text *
fixed_resource(Datum value, Oid type)
{
	Oid			output;
	bool		is_varlena;
	int			nest_level;
	const char *own;
	const char *fixed;

	if (type == TEXTOID || type == VARCHAROID || type == INT4OID || type == INT8OID || type == UUIDOID)
		return NULL;			/* saves time only */
	getTypeOutputInfo(type, &output, &is_varlena);
	own = OidOutputFunctionCall(output, value);
	nest_level = NewGUCNestLevel();
	fix_text_forms();
	set_nested_option("TimeZone", "GMT");	/* as in the texts that are stored already */
	fixed = OidOutputFunctionCall(output, value);
	AtEOXact_GUC(true, nest_level);
	return strcmp(own, fixed) == 0 ? NULL : cstring_to_text(fixed);
}

/* _fixed_resource(value) - the same for the rows that fence_table() finds */
Datum
quorum_fixed_resource(PG_FUNCTION_ARGS)
{
	text	   *fixed = fixed_resource(PG_GETARG_DATUM(0), get_fn_expr_argtype(fcinfo->flinfo, 0));

	if (fixed == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(fixed);
}

/* _execute_on_latest(sql) - for fence_table(), which must also find rows that its transaction's snapshot lacks */
Datum
quorum_execute_on_latest(PG_FUNCTION_ARGS)
{
	SavedRole	saved;

	internal_sql_begin_as(&saved, GetUserId());
	internal_sql_execute_latest(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	internal_sql_end(&saved);
	PG_RETURN_VOID();
}

static void
fence_trigger_refuse(Relation rel, Datum resource, int64 token, int64 seen)
{
	ereport(ERROR,
			(errcode(ERRCODE_QUORUM_STALE_TOKEN),
			 errmsg("fencing token of resource \"%s\" is stale: " INT64_FORMAT " < " INT64_FORMAT ": rejected",
					TextDatumGetCString(resource), token, seen),
			 errdetail("A row with the newer token was written to table \"%s\" before.",
					   RelationGetRelationName(rel)),
			 errhint("The lock was granted to another holder since: acquire it again.")));
}

/*
 * Ensure that token is the highest for its resource, and stays so until
 * commit. Without rel, the token is only raised.
 */
static void
fence_trigger_pass(Relation rel, Relation memory, Datum resource, int64 token)
{
	const char *name = qualified_name_of_rel(memory);
	const char *look = psprintf("SELECT token FROM %s WHERE resource = $1", name);
	Oid			types[] = {TEXTOID, INT8OID};
	Datum		values[] = {resource, Int64GetDatum(token)};

	for (int i = 0; i < RAISE_ATTEMPTS; i++)
	{
		int64		seen;
		bool		isnull;

		internal_sql_run(look, 2, types, values, NULL, SPI_OK_SELECT);
		seen = SPI_processed > 0 ? DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull)) : 0;
		if (SPI_processed == 0) /* in REPEATABLE READ, an invisible row causes
								 * 40001 */
			internal_sql_run(psprintf("INSERT INTO %s (resource, token) VALUES ($1, $2) ON CONFLICT (resource) DO NOTHING", name),
							 2, types, values, NULL, SPI_OK_INSERT);
		else if (token <= seen && rel == NULL)
			return;
		else if (token < seen)
			fence_trigger_refuse(rel, resource, token, seen);
		else if (token > seen)
			internal_sql_run(psprintf("UPDATE %s SET token = $2 WHERE resource = $1 AND token < $2", name),
							 2, types, values, NULL, SPI_OK_UPDATE);
		else
		{
			const int	nest_level = NewGUCNestLevel();

			/* The user's statement is a plain change, and is not to pay for our locking clause. */
			if (quorum_row_locks != QUORUM_ROW_LOCKS_CLUSTER)
				set_nested_option("quorum.row_locks", "certified");
			internal_sql_run(psprintf("%s AND token = $2 FOR SHARE", look), 2, types, values, NULL, SPI_OK_SELECT);
			AtEOXact_GUC(true, nest_level);
		}
		if (SPI_processed > 0)
			return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not compare the fencing token of resource \"%s\" with the last one seen",
					TextDatumGetCString(resource)),
			 errhint("The transaction might succeed if retried.")));
}

static void
check_call(FunctionCallInfo fcinfo, int nargs)
{
	TriggerData *data = (TriggerData *) fcinfo->context;

	if (!CALLED_AS_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("quorum.fence_row() was not called by trigger manager")));
	if (!TRIGGER_FIRED_AFTER(data->tg_event) || !TRIGGER_FIRED_FOR_ROW(data->tg_event) ||
		data->tg_trigger->tgnargs != nargs)
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("trigger \"%s\" was not made by quorum.fence_table", data->tg_trigger->tgname)));
}

/* The row as one value of the table's row type. */
static Datum
row_value(TriggerData *data)
{
	HeapTuple	tuple = TRIGGER_FIRED_BY_UPDATE(data->tg_event) ?
		data->tg_newtuple : data->tg_trigtuple;

	return heap_copy_tuple_as_datum(tuple, RelationGetDescr(data->tg_relation));
}

/* A subquery with the resource r and the token t of these rows. */
static char *
fenced_values(const TableFence *fence, const char *rows)
{
	return psprintf("(SELECT (%s), %s FROM %s AS %s OFFSET 0) AS fence(r, t)", fence->trigger->tgargs[ARG_EXPRESSION],
					quote_identifier(fence->trigger->tgargs[ARG_TOKEN]), rows, quote_identifier(RelationGetRelationName(fence->rel)));
}

/* Leaves the resource's text, the token and the resource in SPI's result. */
static void
fence_trigger_evaluate(const TableFence *fence, TriggerData *data)
{
	Oid			type = data->tg_relation->rd_rel->reltype;
	Datum		row = row_value(data);
	bool		no_resource;
	bool		no_token;

	/* The plan is kept by its text. The regclass makes it this table's, and invalid when the columns change. */
	internal_sql_run(psprintf("SELECT r::pg_catalog.text, t::pg_catalog.int8, r, '%u'::pg_catalog.regclass FROM %s",
							  RelationGetRelid(data->tg_relation), fenced_values(fence, "(SELECT ($1).*)")),
					 1, &type, &row, NULL, SPI_OK_SELECT);
	(void) SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &no_resource);
	(void) SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2, &no_token);
	if (no_resource || no_token)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 no_token ?
				 errmsg("row of table \"%s\" carries no fencing token",
						RelationGetRelationName(data->tg_relation)) :
				 errmsg("row of table \"%s\" names no resource",
						RelationGetRelationName(data->tg_relation)),
				 no_token ?
				 errdetail("Column \"%s\" is NULL.", fence->trigger->tgargs[ARG_TOKEN]) :
				 errdetail("Expression \"%s\" is NULL.", fence->trigger->tgargs[ARG_EXPRESSION])));
}

static Relation
open_memory(const TableFence *fence)
{
	Oid			memory_oid = tables_oid_of((uint32) strtoul(fence->trigger->tgargs[ARG_MEMORY], NULL, 10));
	Relation	memory = OidIsValid(memory_oid) ? try_relation_open(memory_oid, AccessShareLock) : NULL;

	if (memory == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("the table that remembers the fencing tokens of table \"%s\" is gone",
						RelationGetRelationName(fence->rel)),
				 errhint("Use quorum.unfence_table and quorum.fence_table.")));
	if (memory->rd_rel->relowner != fence->rel->rd_rel->relowner)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("table \"%s\" cannot remember fencing tokens of table \"%s\"",
						RelationGetRelationName(memory), RelationGetRelationName(fence->rel)),
				 errdetail("They have different owners."),
				 errhint("Have the owner use quorum.unfence_table and quorum.fence_table.")));
	return memory;
}

/* fence_trigger_pass() for a row of such a result, under both texts of its resource. */
static void
pass_result(Relation rel, Relation memory, HeapTuple row, TupleDesc desc)
{
	bool		isnull;
	Datum		resource = SPI_getbinval(row, desc, 1, &isnull);
	int64		token = DatumGetInt64(SPI_getbinval(row, desc, 2, &isnull));
	Datum		value = SPI_getbinval(row, desc, 3, &isnull);
	text	   *fixed = isnull ? NULL : fixed_resource(value, SPI_gettypeid(desc, 3));
	SavedRole	owner;

	internal_sql_begin_as(&owner, memory->rd_rel->relowner);
	if (fixed != NULL)
		fence_trigger_pass(rel, memory, PointerGetDatum(fixed), token);
	fence_trigger_pass(rel, memory, resource, token);
	internal_sql_end(&owner);
}

static void
check_row(const TableFence *fence, void *trigger_data)
{
	Relation	memory;
	SavedRole	writer;

	if (fence->trigger->tgenabled == TRIGGER_DISABLED)
		return;
	memory = open_memory(fence);
	internal_sql_begin_as(&writer, GetUserId());
	fence_trigger_evaluate(fence, trigger_data);
	pass_result(fence->rel, memory, SPI_tuptable->vals[0], SPI_tuptable->tupdesc);
	internal_sql_end(&writer);
	relation_close(memory, AccessShareLock);
}

/*
 * fence_row() - AFTER ROW trigger of INSERT and UPDATE. Arguments: number of
 * the memory table, token column, expression of the resource.
 */
Datum
quorum_fence_row(PG_FUNCTION_ARGS)
{
	TriggerData *data = (TriggerData *) fcinfo->context;
	TableFence	fence;

	check_call(fcinfo, NARGS);
	fence = (TableFence) {data->tg_relation, data->tg_trigger};
	if (!replication_is_applying())
		check_row(&fence, data);
	PG_RETURN_POINTER(NULL);
}

/* ---------- the fences of ancestors ---------- */

static void
each_fence_above(Oid relid, void (*function) (const TableFence *fence, void *arg), void *arg)
{
	foreach_oid(ancestor, lock_fenced_ancestors(relid))
	{
		Relation	rel = relation_open(ancestor, AccessShareLock);
		TriggerDesc *triggers = CopyTriggerDesc(rel->trigdesc);

		for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		{
			const TableFence fence = {rel, &triggers->triggers[i]};

			if (strcmp(fence.trigger->tgname, "quorum_fence") == 0 && fence.trigger->tgnargs == NARGS)
				function(&fence, arg);
		}
		relation_close(rel, NoLock);
	}
}

/* inherited_fence_row() - the trigger of a child */
Datum
quorum_inherited_fence_row(PG_FUNCTION_ARGS)
{
	TriggerData *data = (TriggerData *) fcinfo->context;

	check_call(fcinfo, 0);
	if (!replication_is_applying())
		each_fence_above(RelationGetRelid(data->tg_relation), check_row, data);
	PG_RETURN_POINTER(NULL);
}

static void
see_rows(const TableFence *fence, void *table_name)
{
	SavedRole	saved;
	const SPITupleTable *highest;

	internal_sql_begin_as(&saved, GetUserId());
	internal_sql_execute_latest(psprintf("SELECT DISTINCT ON (1) r::text COLLATE \"C\", t::int8, r FROM %s "
										 "WHERE r::text IS NOT NULL AND t IS NOT NULL ORDER BY 1, 2 DESC", fenced_values(fence, table_name)));
	highest = SPI_tuptable;
	if (highest->numvals > 0)
	{
		Relation	memory = open_memory(fence);

		for (uint64 i = 0; i < highest->numvals; i++)
			pass_result(NULL, memory, highest->vals[i], highest->tupdesc);
		relation_close(memory, AccessShareLock);
	}
	internal_sql_end(&saved);
}

void
lock_fence_see_rows(Oid relid)
{
	each_fence_above(relid, see_rows, qualified_rel_name(relid));
}

void
lock_fence_drop_all(void)
{
	const char *oid;

	while ((oid = internal_sql_value("SELECT min(oid) FROM pg_trigger WHERE tgparentid = 0 AND tgfoid IN (to_regproc($1), to_regproc($2))",
									 SQL_TEXT("quorum.fence_row"), SQL_TEXT("quorum.inherited_fence_row"))) != NULL)
	{
		const ObjectAddress trigger = {TriggerRelationId, atooid(oid), 0};

		performDeletion(&trigger, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
		CommandCounterIncrement();
	}
}
