/*-------------------------------------------------------------------------
 *
 * issuer.c
 *		The role and the settings with which a statement was issued.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "parser/analyze.h"
#include "utils/guc.h"

#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "lib/subxact.h"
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

DdlIssuer *
ddl_issuer_now(void)
{
	DdlIssuer  *issuer = palloc0_object(DdlIssuer);
	ListCell   *lc;

	GetUserIdAndSecContext(&issuer->user, &issuer->security_context);
	issuer->role = GetOuterUserId();
	issuer->nest_level = NewGUCNestLevel() - 1;
	AtEOXact_GUC(true, issuer->nest_level + 1);
	issuer->names = lcons(pstrdup("search_path"), ddl_sent_settings());
	foreach(lc, issuer->names)
		issuer->values = lappend(issuer->values, pstrdup(GetConfigOption(lfirst(lc), false, false)));
	return issuer;
}

/* Its name, or NULL. The path and the user that PostgreSQL adopts for a part of a statement do not count. */
static const char *
changed_setting(const DdlIssuer *issuer)
{
	for (int i = 0; i < list_length(issuer->names); i++)
	{
		const char *name = list_nth(issuer->names, i);

		if (strcmp(list_nth(issuer->values, i), i == 0 ? session_settings_path_at(issuer->nest_level) : GetConfigOption(name, false, false)) != 0)
			return name;
	}
	return issuer->role != GetOuterUserId() ? "role" : NULL;
}

bool
ddl_is_issuer_now(const DdlIssuer *issuer)
{
	return changed_setting(issuer) == NULL;
}

/* PostgreSQL evaluates a default or a partition's bound before it has read the rest of the statement. */
void
ddl_require_same_settings(const DdlPlan *plan)
{
	const char *name = plan->calls_functions && !plan->unfinished && !plan->sent && !plan->ops->runs_script ? changed_setting(plan->issuer) : NULL;

	if (name != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function has changed parameter \"%s\" in the middle of this %s, and it cannot be replicated", name, plan->tag),
				 errdetail("The other members would read all of the statement with the former value."),
				 errhint("Give the function a SET clause instead, or make that change before the statement.")));
}

static void
restore_setting(const char *name, const char *value)
{
	if (strcmp(value, GetConfigOption(name, false, false)) != 0)
		set_nested_option(name, value);
}

/* After an error the end of the (sub)transaction takes role and settings back. */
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
		restore_setting(list_nth(issuer->names, i), list_nth(issuer->values, i));
	work(plan);
	AtEOXact_GUC(true, nest_level);
	SetUserIdAndSecContext(user, security_context);
}

/* Replaces plan->stmt by what PostgreSQL makes of its text before any event trigger fires. */
static void
read_text(DdlPlan *plan)
{
	char	   *text = ddl_text_as_written(plan);
	RawStmt    *raw = makeNode(RawStmt);
	int			nest_level = NewGUCNestLevel();

	set_nested_option("client_min_messages", "error");	/* it has had the notices */
	plan->stmt = raw->stmt = ddl_parse_one(text);
	if (raw->stmt != NULL && (IsA(raw->stmt, CreateTableAsStmt) || IsA(raw->stmt, ExplainStmt)))
		plan->stmt = parse_analyze_fixedparams(raw, text, NULL, 0, NULL)->utilityStmt;
	AtEOXact_GUC(true, nest_level);
}

/*
 * A cached CREATE MATERIALIZED VIEW has the constants of the time and the settings at which it
 * was analyzed. The other members analyze it again, and so do we, as after an invalidation.
 */
PlannedStmt *
ddl_as_read_now(DdlPlan *plan, PlannedStmt *pstmt)
{
	DdlPlan		current = *plan;

	if (!IsA(plan->stmt, CreateTableAsStmt) || castNode(CreateTableAsStmt, plan->stmt)->objtype != OBJECT_MATVIEW)
		return pstmt;
	read_text(&current);
	plan->reading = current.stmt;
	if (current.stmt == NULL || equal(current.stmt, pstmt->utilityStmt))
		return pstmt;
	pstmt = copyObject(pstmt);
	pstmt->utilityStmt = copyObject(current.stmt);
	return pstmt;
}

static void
try_reading(void *plan)
{
	read_text(plan);
}

/*
 * The text was parsed, and the query of a materialized view analyzed, before a trigger
 * changed the role, a setting or an object. The other members would do both after that change.
 */
void
ddl_require_same_reading(const DdlPlan *plan)
{
	ErrorData  *error;
	DdlPlan		former = *plan;
	DdlPlan		current = *plan;

	if (IsA(plan->stmt, CreateTableAsStmt) && castNode(CreateTableAsStmt, plan->stmt)->objtype == OBJECT_TABLE)
		return;					/* its query is not sent */
	if (plan->reading != NULL)
		former.stmt = plan->reading;
	else if (ddl_is_issuer_now(plan->issuer))
		return;
	else
		ddl_as_issuer(&former, read_text);
	error = subxact_try(try_reading, &current);
	if (error != NULL || !equal(former.stmt, current.stmt))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("an event trigger has changed the meaning of this %s, and it cannot be replicated", plan->tag),
				 error != NULL ? errdetail("On the other members it would fail: %s.", error->message) :
				 errdetail("The other members would read its text with the role, settings and objects that the trigger has left."),
				 errhint("Make that change before the statement.")));
}
