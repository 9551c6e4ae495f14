/*-------------------------------------------------------------------------
 *
 * issuer.c
 *		Returning to the role and the settings with which a statement was issued.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/guc.h"

#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "rows/ddl_record.h"

struct DdlIssuer
{
	Oid			user;
	int			security_context;
	List	   *names;			/* of settings */
	List	   *values;
};

DdlIssuer *
ddl_issuer_now(void)
{
	DdlIssuer  *issuer = palloc0_object(DdlIssuer);
	ListCell   *lc;

	GetUserIdAndSecContext(&issuer->user, &issuer->security_context);
	issuer->names = lcons(pstrdup("search_path"), ddl_sent_settings());
	foreach(lc, issuer->names)
		issuer->values = lappend(issuer->values, pstrdup(GetConfigOption(lfirst(lc), false, false)));
	return issuer;
}

bool
ddl_is_issuer_now(const DdlIssuer *issuer)
{
	for (int i = 0; i < list_length(issuer->names); i++)
	{
		if (strcmp(list_nth(issuer->values, i), GetConfigOption(list_nth(issuer->names, i), false, false)) != 0)
			return false;
	}
	return issuer->user == GetUserId();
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
