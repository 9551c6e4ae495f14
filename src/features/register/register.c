/*-------------------------------------------------------------------------
 *
 * register.c
 *		Questions to the acceptors of Paxos registers (src/features/register/74_register.sql,
 *		doc/internals/registers.md).
 *
 * Each acceptor answers over an SQL connection of its own, this member's too:
 * a promise counts once it is on disk, so it needs a transaction that ends
 * before the caller's does.
 *
 * What users call is in C as well, for the sake of one argument: which role
 * calls.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"

#include "features/register/register.h"
#include "features/role_objects/role_objects.h"
#include "lib/internal_sql.h"
#include "lib/result_row.h"
#include "node/node.h"
#include "node/remote/member_conn.h"

PG_FUNCTION_INFO_V1(quorum_register_get);
PG_FUNCTION_INFO_V1(quorum_register_set);
PG_FUNCTION_INFO_V1(quorum_register_cas);
PG_FUNCTION_INFO_V1(quorum_register_delete);
PG_FUNCTION_INFO_V1(quorum_ask_acceptors);
PG_FUNCTION_INFO_V1(quorum_query_self);
PG_FUNCTION_INFO_V1(quorum_register_role);
PG_FUNCTION_INFO_V1(quorum_register_tag_is_passing);
PG_FUNCTION_INFO_V1(quorum_register_latest_config);

#define ROUND_TIMEOUT_MS	1000

/* The node ids of the old voters, and of the new ones. */
typedef struct Voters
{
	ArrayType  *sets[2];
	const NodeStatus *status;
	bool		only_checked;	/* count no others: see register_check.c */
} Voters;

/* Columns of an answer. */
enum
{
	COLUMN_OK,
	COLUMN_NODE_ID,
	COLUMN_STATE
};

/* An acceptor that knows no voters yet, or is no member any more, answers with NULLs. */
static bool
acceptor_agreed(const MemberAnswer *answer, const Voters *voters)
{
	if (voters->only_checked && register_is_unchecked(voters->status, answer->node_id))
		return false;
	return answer->rows != NULL && answer->rows->n == 1 &&
		member_value(answer->rows, 0, COLUMN_NODE_ID) != NULL && member_value(answer->rows, 0, COLUMN_OK) != NULL &&
		strcmp(member_value(answer->rows, 0, COLUMN_OK), "t") == 0;
}

static bool
is_in(ArrayType *set, int64 node_id)
{
	const int64 *ids = (const int64 *) ARR_DATA_PTR(set);

	for (int i = 0; i < ArrayGetNItems(ARR_NDIM(set), ARR_DIMS(set)); i++)
		if (ids[i] == node_id)
			return true;
	return false;
}

/*
 * It takes a majority of the new voters. Half of the old ones share a member
 * with any majority of theirs; so one of two can be removed.
 */
static bool
is_granted(const MemberAnswer *answers, int n, void *arg)
{
	const Voters *voters = arg;

	for (int s = 0; s < lengthof(voters->sets); s++)
	{
		int			voting = ArrayGetNItems(ARR_NDIM(voters->sets[s]), ARR_DIMS(voters->sets[s]));
		int			yes = 0;

		for (int i = 0; i < n; i++)
			if (acceptor_agreed(&answers[i], voters) &&
				is_in(voters->sets[s], strtoll(member_value(answers[i].rows, 0, COLUMN_NODE_ID), NULL, 10)))
				yes++;
		if (yes < (s == 0 ? (voting + 1) / 2 : voting / 2 + 1))
			return false;
	}
	return true;
}

/* Among the acceptors that agreed. */
static Datum
states_of(const MemberAnswer *answers, int n, const Voters *voters)
{
	ArrayBuildState *states = initArrayResult(JSONBOID, CurrentMemoryContext, false);

	for (int i = 0; i < n; i++)
	{
		char	   *state = acceptor_agreed(&answers[i], voters) ? member_value(answers[i].rows, 0, COLUMN_STATE) : NULL;

		if (state)
			states = accumArrayResult(states, DirectFunctionCall1(jsonb_in, CStringGetDatum(state)),
									  false, JSONBOID, CurrentMemoryContext);
	}
	return makeArrayResult(states, CurrentMemoryContext);
}

Datum
quorum_ask_acceptors(PG_FUNCTION_ARGS)
{
	char	   *question = text_to_cstring(PG_GETARG_TEXT_PP(0));
	Voters		voters = {{PG_GETARG_ARRAYTYPE_P(1), PG_GETARG_ARRAYTYPE_P(2)}, node_status(), true};
	MemberAnswer *answers;
	int			n;

	answers = member_query_until(psprintf("SET synchronous_commit = local; %s", question),
								 Max(ROUND_TIMEOUT_MS, PG_NARGS() > 3 ? PG_GETARG_INT32(3) : 0), is_granted, &voters, &n);
	voters.only_checked = is_granted(answers, n, &voters);
	return result_row(fcinfo,
					  SQL_BOOL(is_granted(answers, n, &voters)),
					  SQL_ARG(JSONBARRAYOID, states_of(answers, n, &voters)));
}

/* A statement in a transaction of its own, on this server. */
Datum
quorum_query_self(PG_FUNCTION_ARGS)
{
	PGconn	   *conn = member_connect_self();

	(void) member_query(conn, text_to_cstring(PG_GETARG_TEXT_PP(0)));
	member_release(conn);
	PG_RETURN_VOID();
}

/* _register_role(tag) - NULL if what has this tag was dropped */
Datum
quorum_register_role(PG_FUNCTION_ARGS)
{
	char	   *role = internal_sql_value("SELECT quorum._tag_owner($1)", SQL_ARG(NAMEOID, PG_GETARG_DATUM(0)));

	if (role == NULL)
		PG_RETURN_NULL();
	return DirectFunctionCall1(namein, CStringGetDatum(role));
}

Datum
quorum_register_tag_is_passing(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(role_tag_is_passing(NameStr(*PG_GETARG_NAME(0))));
}

/* _register_latest_config() - NULL before the first operation */
Datum
quorum_register_latest_config(PG_FUNCTION_ARGS)
{
	char	   *config = internal_sql_value("SELECT c FROM quorum.register_config c");

	if (config == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(config));
}

/* ---------- what users call ---------- */

typedef enum RegisterAction
{
	REGISTER_READ,
	REGISTER_WRITE,
	REGISTER_DELETE
} RegisterAction;

/* The columns of quorum._register_operate(). */
typedef struct Operated
{
	SqlArg		columns[3];		/* applied, value, version */
} Operated;

/*
 * On behalf of the current role. The arguments name, expected version, new value and
 * operation by their numbers in fcinfo; -1: null.
 */
static Operated
register_operate(FunctionCallInfo fcinfo, RegisterAction action, int expected, int new_value, int op)
{
	static Oid	types[] = {TEXTOID, INT8OID, JSONBOID, TEXTOID, BOOLOID, NAMEOID};
	int			from[] = {0, expected, new_value, op};
	const char *role = GetUserNameFromId(GetUserId(), false);
	NameData	caller;
	Datum		args[] = {0, 0, 0, 0, BoolGetDatum(action != REGISTER_READ), NameGetDatum(&caller)};
	char		nulls[] = "nnnn  ";
	Operated	result = {0};
	SavedRole	saved;
	RegisterTurn *turn;

	node_require(NEED_STORAGE);
	if (action != REGISTER_READ)
		node_require(NEED_CHANGE);
	namestrcpy(&caller, action == REGISTER_WRITE ? role_committed_tag(role) : role_tag(role));
	for (int i = 0; i < lengthof(from); i++)
	{
		if (from[i] < 0 || PG_ARGISNULL(from[i]))
			continue;
		args[i] = PG_GETARG_DATUM(from[i]);
		nulls[i] = ' ';
	}
	internal_sql_begin(&saved);
	if (action == REGISTER_WRITE && !PG_ARGISNULL(0))
		(void) internal_sql_value("SELECT quorum._register_check_quota($1, $2)",
								  SQL_ARG(TEXTOID, args[0]), SQL_ARG(NAMEOID, args[5]));
	turn = action != REGISTER_READ && !PG_ARGISNULL(0) ? register_turn_take(PG_GETARG_TEXT_PP(0)) : NULL;
	PG_TRY();
	{
		internal_sql_run(action == REGISTER_DELETE ?
						 "SELECT * FROM quorum._register_operate($1, $2, $3, $4, $5, $6, 'delete')" :
						 "SELECT * FROM quorum._register_operate($1, $2, $3, $4, $5, $6)",
						 lengthof(types), types, args, nulls, SPI_OK_SELECT);
	}
	PG_FINALLY();
	{
		register_turn_end(turn);
	}
	PG_END_TRY();
	for (int i = 0; i < lengthof(result.columns); i++)
	{
		SqlArg	   *column = &result.columns[i];

		column->value = SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, i + 1,
									  &column->is_null);
		if (i == 1 && !column->is_null)
			column->value = SPI_datumTransfer(column->value, false, -1);
	}
	internal_sql_end(&saved);
	return result;
}

/* register_get(name) */
Datum
quorum_register_get(PG_FUNCTION_ARGS)
{
	Operated	result = register_operate(fcinfo, REGISTER_READ, -1, -1, -1);

	return result_row(fcinfo, result.columns[1], result.columns[2]);
}

/* register_set(name, value) */
Datum
quorum_register_set(PG_FUNCTION_ARGS)
{
	PG_RETURN_DATUM(register_operate(fcinfo, REGISTER_WRITE, -1, 1, -1).columns[2].value);
}

/* register_cas(name, expected_version, new_value, op); no version: 0 */
Datum
quorum_register_cas(PG_FUNCTION_ARGS)
{
	Operated	result;

	if (PG_ARGISNULL(1))
	{
		fcinfo->args[1].value = Int64GetDatum(0);
		fcinfo->args[1].isnull = false;
	}
	result = register_operate(fcinfo, REGISTER_WRITE, 1, 2, 3);
	return result_row_with(fcinfo, result.columns, lengthof(result.columns));
}

/* register_delete(name, expected_version, op) */
Datum
quorum_register_delete(PG_FUNCTION_ARGS)
{
	PG_RETURN_DATUM(register_operate(fcinfo, REGISTER_DELETE, 1, -1, 2).columns[0].value);
}
