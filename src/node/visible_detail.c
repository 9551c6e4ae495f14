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
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "lib/backend_util.h"
#include "node/node.h"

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
	static const char *const leads[] = {"stopped at entry ", "table sync failed"};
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
	return node_readable_detail(psprintf("%.*s: the error is in that server's log, and superusers see it here", (int) (end - detail), detail));
}
