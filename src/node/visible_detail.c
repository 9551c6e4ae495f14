/*-------------------------------------------------------------------------
 *
 * visible_detail.c
 *		Hiding the apply worker's errors from roles that may not read all rows.
 *
 * We filter when a detail is read, because members send theirs as plain text.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "lib/backend_util.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_visible_detail);

#define HIDDEN	"the error is in that server's log, and superusers see it here"

/* The warning at COMMIT comes when catalogs cannot be read any more. */
static bool
may_read_everything(void)
{
	if (!IsTransactionState())
		return strcmp(GetConfigOption("is_superuser", false, false), "on") == 0;
	return has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_DATA) && has_bypassrls_privilege(GetUserId());
}

char *
node_readable_detail(const char *detail)
{
	char	   *copy = pstrdup(detail);

	replace_foreign_bytes(copy, (int) strlen(copy), false);
	return copy;
}

char *
node_visible_detail(const char *detail)
{
	/* An error's message follows these, after the next colon. */
	static const char *const leads[] = {
		"stopped at entry ", "table sync failed", "it cannot catch up: ", "has failed: "
	};
	const char *end = NULL;

	for (int i = 0; i < lengthof(leads); i++)
	{
		const char *lead = strstr(detail, leads[i]);

		if (lead != NULL && (end == NULL || lead < end))
			end = lead;
	}
	if (end == NULL || may_read_everything())
		return node_readable_detail(detail);
	end += strcspn(end, ":");
	return node_readable_detail(psprintf("%.*s: " HIDDEN, (int) (end - detail), detail));
}

/*
 * _visible_detail(detail, is_error) - the same for a stored text. is_error: it is nothing but an
 * error's message.
 */
Datum
quorum_visible_detail(PG_FUNCTION_ARGS)
{
	if (may_read_everything())
		PG_RETURN_DATUM(PG_GETARG_DATUM(0));
	PG_RETURN_TEXT_P(cstring_to_text(PG_GETARG_BOOL(1) ? HIDDEN :
									 node_visible_detail(text_to_cstring(PG_GETARG_TEXT_PP(0)))));
}
