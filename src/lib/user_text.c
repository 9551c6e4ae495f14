/*-------------------------------------------------------------------------
 *
 * user_text.c
 *		See user_text.h.
 *
 * The type cache loads constraints of type "c" only, so we give them another.
 * Changing the cache itself would not last: any new constraint invalidates it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"

#include "lib/internal_sql.h"
#include "lib/user_text.h"

static void
hide_checks(const char *condition)
{
	(void) internal_sql_get_result(psprintf("UPDATE pg_constraint SET contype = 'h' "
											"FROM pg_type t JOIN pg_authid o ON o.oid = typowner "
											"WHERE t.oid = contypid AND contypid > 0 AND contype = 'c' "
											"AND NOT o.rolsuper AND %s", condition));
	CommandCounterIncrement();
}

/*
 * A constraint stays if the rights of its caller cannot matter: each function
 * in it is immutable or guarded (user_code.c), does not lend its owner's rights,
 * and has no default arguments, which are expressions that we do not see here.
 */
void
user_text_hide_checks(void)
{
	hide_checks("EXISTS (SELECT FROM regexp_matches(conbin::text, ':(?:op)?funcid ([0-9]+)', 'g') m "
				"JOIN pg_proc p ON p.oid = m[1]::oid JOIN pg_authid a ON a.oid = proowner "
				"JOIN pg_language l ON l.oid = prolang "
				"WHERE prosecdef OR pronargdefaults > 0 OR "
				"(provolatile <> 'i' AND (a.rolsuper OR lanname IN ('c', 'internal'))))");
}

void
user_text_hide_all_checks(void)
{
	hide_checks("true");
}

void
user_text_show_checks(void)
{
	(void) internal_sql_get_result("UPDATE pg_constraint SET contype = 'c' WHERE contypid > 0 AND contype = 'h'");
	CommandCounterIncrement();
}
