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
 * This is an AFTER trigger, so that it sees the result of all BEFORE triggers.
 * It does not fire in the apply worker.
 *
 * The resource expression runs with the writer's privileges, like a CHECK
 * constraint. The memory table is accessed as its owner, so writers need no
 * privileges on it. Since the TRIGGER privilege suffices to choose the
 * trigger's arguments, we accept only a memory table owned by the guarded
 * table's owner.
 *
 * Plans are cached per trigger; the plan cache handles invalidation.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "apply/apply.h"
#include "lib/internal_sql.h"
#include "features/lock/sql/lock_sql.h"
#include "rows/tables.h"

#define ARG_MEMORY		0		/* cluster-wide number of the memory table */
#define ARG_TOKEN		1		/* column */
#define ARG_EXPRESSION	2
#define NARGS			3

#define RAISE_ATTEMPTS	100

PG_FUNCTION_INFO_V1(quorum_fence_row);

typedef struct FencePlans
{
	Oid			trigger;		/* hash key */
	Oid			memory;			/* what the plans were made for */
	Oid			row_type;
	char	   *expression;
	SPIPlanPtr	resource;		/* NULL: to be made */
	SPIPlanPtr	look;
	SPIPlanPtr	share;
	SPIPlanPtr	raise;
	SPIPlanPtr	insert;
} FencePlans;

static HTAB *plans = NULL;

static SPIPlanPtr
make_plan(const char *sql, int nargs, Oid *types)
{
	SPIPlanPtr	plan = SPI_prepare(sql, nargs, types);

	if (plan == NULL || SPI_keepplan(plan) != 0)
		elog(ERROR, "could not prepare \"%s\": %s", sql, SPI_result_code_string(SPI_result));
	return plan;
}

static void
drop_plan(SPIPlanPtr *plan)
{
	if (*plan != NULL)
		SPI_freeplan(*plan);
	*plan = NULL;
}

static FencePlans *
plans_of(const Trigger *trigger, Relation rel, Oid memory)
{
	FencePlans *p;
	bool		found;

	if (plans == NULL)
	{
		HASHCTL		ctl;

		memset(&ctl, 0, sizeof(ctl));
		ctl.keysize = sizeof(Oid);
		ctl.entrysize = sizeof(FencePlans);
		ctl.hcxt = TopMemoryContext;
		plans = hash_create("pg_quorum fence plans", 16, &ctl,
							HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	p = hash_search(plans, &trigger->tgoid, HASH_ENTER, &found);
	if (!found)
		memset((char *) p + sizeof(Oid), 0, sizeof(*p) - sizeof(Oid));
	if (p->insert != NULL && p->memory == memory && p->row_type == rel->rd_rel->reltype &&
		strcmp(p->expression, trigger->tgargs[ARG_EXPRESSION]) == 0)
		return p;

	drop_plan(&p->resource);
	drop_plan(&p->look);
	drop_plan(&p->share);
	drop_plan(&p->raise);
	drop_plan(&p->insert);
	p->memory = memory;
	p->row_type = rel->rd_rel->reltype;
	if (p->expression)
		pfree(p->expression);
	p->expression = NULL;
	p->expression = MemoryContextStrdup(TopMemoryContext, trigger->tgargs[ARG_EXPRESSION]);
	return p;
}

static void
fence_trigger_prepare(FencePlans *p, Relation rel, Relation memory, const char *token_column)
{
	Oid			row_args[] = {p->row_type};
	Oid			args[] = {TEXTOID, INT8OID};
	const char *name = quote_qualified_identifier(get_namespace_name(RelationGetNamespace(memory)),
												  RelationGetRelationName(memory));

	if (p->insert != NULL)
		return;
	p->resource = make_plan(psprintf("SELECT (%s)::pg_catalog.text, (%s)::pg_catalog.int8 FROM (SELECT ($1).*) AS %s",
									 p->expression, quote_identifier(token_column),
									 quote_identifier(RelationGetRelationName(rel))),
							1, row_args);
	p->look = make_plan(psprintf("SELECT token FROM %s WHERE resource = $1", name), 1, args);
	p->share = make_plan(psprintf("SELECT token FROM %s WHERE resource = $1 FOR SHARE", name), 1, args);
	p->raise = make_plan(psprintf("UPDATE %s SET token = $2 WHERE resource = $1 AND token < $2", name), 2, args);
	p->insert = make_plan(psprintf("INSERT INTO %s (resource, token) VALUES ($1, $2) ON CONFLICT (resource) DO NOTHING", name),
						  2, args);
}

static void
fence_trigger_execute(SPIPlanPtr plan, Datum *values)
{
	int			result = SPI_execute_plan(plan, values, NULL, false, 0);

	if (result < 0)
		elog(ERROR, "unexpected result of a fence's statement: %s", SPI_result_code_string(result));
}

/* The token of the one row that was found; false: none was. */
static bool
found_token(int64 *token)
{
	bool		isnull;

	if (SPI_processed == 0)
		return false;
	*token = DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
	return true;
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
 * commit.
 */
static void
fence_trigger_pass(FencePlans *p, Relation rel, Datum resource, int64 token)
{
	Datum		values[] = {resource, Int64GetDatum(token)};

	for (int i = 0; i < RAISE_ATTEMPTS; i++)
	{
		int64		seen;

		fence_trigger_execute(p->look, values);
		if (!found_token(&seen))
		{
			fence_trigger_execute(p->insert, values);
			if (SPI_processed > 0)
				return;

			/*
			 * in REPEATABLE READ its row stays invisible, and this fails with
			 * 40001
			 */
			continue;
		}
		if (token < seen)
			fence_trigger_refuse(rel, resource, token, seen);
		if (token > seen)
		{
			fence_trigger_execute(p->raise, values);
			if (SPI_processed > 0)
				return;
			continue;
		}
		fence_trigger_execute(p->share, values);
		if (found_token(&seen) && seen == token)
			return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not compare the fencing token of resource \"%s\" with the last one seen",
					TextDatumGetCString(resource)),
			 errhint("The transaction might succeed if retried.")));
}

static void
check_call(FunctionCallInfo fcinfo)
{
	TriggerData *data = (TriggerData *) fcinfo->context;

	if (!CALLED_AS_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("quorum.fence_row() was not called by trigger manager")));
	if (!TRIGGER_FIRED_AFTER(data->tg_event) || !TRIGGER_FIRED_FOR_ROW(data->tg_event) ||
		data->tg_trigger->tgnargs != NARGS)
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

static void
fence_trigger_evaluate(FencePlans *p, TriggerData *data, Datum *resource, int64 *token)
{
	Datum		row[] = {row_value(data)};
	bool		no_resource;
	bool		no_token;

	fence_trigger_execute(p->resource, row);
	*resource = SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &no_resource);
	*token = DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2, &no_token));
	if (no_resource || no_token)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 no_token ?
				 errmsg("row of table \"%s\" carries no fencing token",
						RelationGetRelationName(data->tg_relation)) :
				 errmsg("row of table \"%s\" names no resource",
						RelationGetRelationName(data->tg_relation)),
				 no_token ?
				 errdetail("Column \"%s\" is NULL.", data->tg_trigger->tgargs[ARG_TOKEN]) :
				 errdetail("Expression \"%s\" is NULL.", data->tg_trigger->tgargs[ARG_EXPRESSION])));
}

/*
 * fence_row() - AFTER ROW trigger of INSERT and UPDATE. Arguments: number of
 * the memory table, token column, expression of the resource.
 */
Datum
quorum_fence_row(PG_FUNCTION_ARGS)
{
	TriggerData *data = (TriggerData *) fcinfo->context;
	Relation	rel;
	Relation	memory;
	Oid			memory_oid;
	FencePlans *p;
	SavedRole	writer;
	SavedRole	owner;
	Datum		resource;
	int64		token;

	check_call(fcinfo);
	if (replication_is_applying())
		PG_RETURN_POINTER(NULL);
	rel = data->tg_relation;
	memory_oid = tables_oid_of((uint32) strtoul(data->tg_trigger->tgargs[ARG_MEMORY], NULL, 10));
	memory = OidIsValid(memory_oid) ? try_relation_open(memory_oid, AccessShareLock) : NULL;
	if (memory == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("the table that remembers the fencing tokens of table \"%s\" is gone",
						RelationGetRelationName(rel)),
				 errhint("Use quorum.unfence_table and quorum.fence_table.")));
	if (memory->rd_rel->relowner != rel->rd_rel->relowner)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("table \"%s\" cannot remember fencing tokens of table \"%s\"",
						RelationGetRelationName(memory), RelationGetRelationName(rel)),
				 errdetail("They have different owners."),
				 errhint("Have the owner use quorum.unfence_table and quorum.fence_table.")));

	internal_sql_begin_as(&writer, GetUserId());
	p = plans_of(data->tg_trigger, rel, memory_oid);
	fence_trigger_prepare(p, rel, memory, data->tg_trigger->tgargs[ARG_TOKEN]);
	fence_trigger_evaluate(p, data, &resource, &token);
	user_code_begin(&owner, memory->rd_rel->relowner);
	fence_trigger_pass(p, rel, resource, token);
	user_code_end(&owner);
	internal_sql_end(&writer);
	relation_close(memory, AccessShareLock);
	PG_RETURN_POINTER(NULL);
}
