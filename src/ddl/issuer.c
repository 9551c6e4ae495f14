/*-------------------------------------------------------------------------
 *
 * issuer.c
 *		The role and the settings with which a schema statement was issued.
 *
 * What a statement's text means depends on the role, on search_path, and on settings such as
 * DateStyle. We call these together the statement's "issuer". The statement's record has one
 * issuer, and the other members read and run all of the text under it.
 *
 * At the origin, however, users' code can change the issuer while the statement runs:
 *
 * - A ddl_command_start trigger runs after PostgreSQL has parsed the text, and before the work. The
 *   record then gets the issuer that the trigger has left (ddl_follow_issuer() in ddl.c).
 * - After any later change, the record is written under the saved issuer: ddl_as_issuer().
 *
 * The text may still mean something else on the other members, as when a function in a default
 * changes a setting for the rest of the text. The comparison of results then refuses the statement
 * (compare/result_check.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "parser/analyze.h"
#include "utils/guc.h"

#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "pg/session_settings.h"
#include "rows/ddl_record.h"

struct DdlIssuer
{
	Oid			user;
	int			security_context;
	Oid			role;			/* of SET ROLE */
	int			nest_level;
	List	   *names;			/* of settings; search_path is the first */
	List	   *values;
};

/* Saves the current role and the settings that a record carries, in the current memory context. */
DdlIssuer *
ddl_issuer_now(void)
{
	DdlIssuer  *issuer = palloc0_object(DdlIssuer);

	GetUserIdAndSecContext(&issuer->user, &issuer->security_context);
	issuer->role = GetOuterUserId();

	/*
	 * PostgreSQL does not export the current nesting level, so open a new one and close it again.
	 */
	issuer->nest_level = NewGUCNestLevel() - 1;
	AtEOXact_GUC(true, issuer->nest_level + 1);
	issuer->names = lcons(pstrdup("search_path"), ddl_sent_settings());
	foreach_ptr(char, name, issuer->names)
		issuer->values = lappend(issuer->values, pstrdup(GetConfigOption(name, false, false)));
	return issuer;
}

/*
 * PostgreSQL itself adopts another search path and user for parts of a statement, as when it builds
 * an index. It does the same on the other members, so those must not count. Hence we read the path
 * as of the statement's own nesting level, and compare the outer user instead of the current one.
 */
bool
ddl_is_issuer_now(const DdlIssuer *issuer)
{
	Assert(list_length(issuer->names) == list_length(issuer->values));
	Assert(strcmp(linitial(issuer->names), "search_path") == 0);
	for (int i = 0; i < list_length(issuer->names); i++)
	{
		const char *name = list_nth(issuer->names, i);

		if (strcmp(list_nth(issuer->values, i), i == 0 ? session_settings_path_at(issuer->nest_level) : GetConfigOption(name, false, false)) != 0)
			return false;
	}
	return issuer->role == GetOuterUserId();
}

/*
 * Calls `work` with the role and the settings of the plan's issuer. A record names the current
 * user, so the value of SET ROLE need not be restored. This needs no PG_TRY: after an error, the
 * abort of the transaction or subtransaction restores user and settings.
 */
void
ddl_as_issuer(DdlPlan *plan, void (*work) (DdlPlan *plan))
{
	const DdlIssuer *issuer = plan->issuer;
	int			nest_level = NewGUCNestLevel();
	Oid			user;
	int			security_context;

	GetUserIdAndSecContext(&user, &security_context);
	SetUserIdAndSecContext(issuer->user, issuer->security_context);
	for (int i = 0; i < list_length(issuer->names); i++)
	{
		if (strcmp(list_nth(issuer->values, i), GetConfigOption(list_nth(issuer->names, i), false, false)) != 0)
			set_nested_option(list_nth(issuer->names, i), list_nth(issuer->values, i));
	}
	work(plan);
	AtEOXact_GUC(true, nest_level);
	SetUserIdAndSecContext(user, security_context);
}

/*
 * Returns what the text means under the current role and settings, or NULL if it is not one valid
 * statement. This goes as far as PostgreSQL goes before it fires an event trigger: it parses every
 * statement, and analyzes those that contain a query.
 */
static Node *
read_text(const DdlPlan *plan)
{
	char	   *text = ddl_text_as_written(plan);
	RawStmt    *raw = makeNode(RawStmt);
	int			nest_level = NewGUCNestLevel();
	Node	   *reading;

	/* The client has had the notices of the first reading, and must not get them twice. */
	set_nested_option("client_min_messages", "error");
	raw->stmt = ddl_parse_one(text);
	reading = raw->stmt != NULL ?
		parse_analyze_fixedparams(raw, text, NULL, 0, NULL)->utilityStmt : NULL;
	AtEOXact_GUC(true, nest_level);
	return reading;
}

/*
 * Returns the statement to run in place of `pstmt`.
 *
 * A CREATE MATERIALIZED VIEW from a cached plan has constants, such as 'today', from the time and
 * the settings at which it was analyzed. The other members analyze the text again, and would store
 * another definition. So we analyze it again too, as PostgreSQL does after an invalidation.
 */
PlannedStmt *
ddl_as_read_now(DdlPlan *plan, PlannedStmt *pstmt)
{
	Node	   *reading;

	if (!IsA(plan->stmt, CreateTableAsStmt) || castNode(CreateTableAsStmt, plan->stmt)->objtype != OBJECT_MATVIEW)
		return pstmt;
	reading = read_text(plan);

	/* ddl_examine() has normally refused a text that is not one valid statement. */
	if (reading == NULL || equal(reading, pstmt->utilityStmt))
		return pstmt;

	/* The original may belong to the plan cache, and running a statement can change its tree. */
	pstmt = copyObject(pstmt);
	pstmt->utilityStmt = reading;
	return pstmt;
}
