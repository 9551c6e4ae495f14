/*-------------------------------------------------------------------------
 *
 * read_rights.c
 *		Who may read a register, the text key of a lock, or the value of an election.
 *
 * A view asks this for each of many rows. So one query (quorum._read_scopes) fetches all that the
 * reader may read, and we compare the rows with that list. As with PostgreSQL's own privileges, a
 * revocation counts at once, whatever the reader's isolation level.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"

#include "compat.h"
#include "features/role_objects/read_rights.h"
#include "lib/internal_sql.h"

PG_FUNCTION_INFO_V1(quorum_may_read);

/* A row of quorum._read_scopes(). */
typedef struct ReadScope
{
	const char *kind;			/* NULL: any */
	bool		of_any_owner;
	uint64		tag_hash;
	const char *name;
	size_t		compared;		/* bytes of the name; its final zero too, unless it is a prefix */
} ReadScope;

/* What a call site of quorum._may_read() keeps. */
typedef struct KeptRights
{
	NameData	reader;
	List	   *rights;
} KeptRights;

bool
read_rights_are_total(Oid reader)
{
	const Oid	admin = get_role_oid("quorum_admin", true);

	return has_privs_of_role(reader, ROLE_PG_READ_ALL_DATA) ||
		(OidIsValid(admin) && has_privs_of_role(reader, admin));
}

List *
read_rights_of(Oid reader, bool with_grants)
{
	static const ReadScope everything = {.of_any_owner = true,.name = ""};
	List	   *rights = NIL;
	List	   *rows;

	if (read_rights_are_total(reader))
		return list_make1(unconstify(ReadScope *, &everything));
	rows = internal_sql_rows("SELECT * FROM quorum._read_scopes($1, $2)",
							 SQL_OID(reader), SQL_BOOL(with_grants));
	foreach_ptr(void, columns, rows)
	{
		char	  **row = (char **) columns;
		ReadScope  *scope = palloc_object(ReadScope);

		scope->kind = row[0];
		scope->of_any_owner = row[1] == NULL;
		scope->tag_hash = row[1] != NULL ? (uint64) pg_strtoint64(row[1]) : 0;
		scope->name = row[2];
		scope->compared = strlen(row[2]) + (row[3][0] == 't' ? 0 : 1);
		rights = lappend(rights, scope);
	}
	return rights;
}

bool
read_rights_cover(const List *rights, const char *kind, uint64 tag_hash, const char *name)
{
	foreach_ptr(const ReadScope, scope, rights)
	{
		if ((scope->of_any_owner || scope->tag_hash == tag_hash) &&
			strncmp(scope->name, name, scope->compared) == 0 &&
			(scope->kind == NULL || strcmp(scope->kind, kind) == 0))
			return true;
	}
	return false;
}

/* _may_read(reader, kind, tag_hash, name) */
Datum
quorum_may_read(PG_FUNCTION_ARGS)
{
	const char *reader = NameStr(*PG_GETARG_NAME(0));
	KeptRights *kept = fcinfo->flinfo->fn_extra;

	if (kept == NULL || namestrcmp(&kept->reader, reader) != 0)
	{
		const Oid	role = get_role_oid(reader, false);
		MemoryContext caller;

		if (role != GetUserId() && !superuser())
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied to ask what role \"%s\" may read", reader)));
		caller = MemoryContextSwitchTo(fcinfo->flinfo->fn_mcxt);
		kept = palloc_object(KeptRights);
		namestrcpy(&kept->reader, reader);
		kept->rights = read_rights_of(role, true);
		fcinfo->flinfo->fn_extra = kept;
		MemoryContextSwitchTo(caller);
	}
	PG_RETURN_BOOL(read_rights_cover(kept->rights, text_to_cstring(PG_GETARG_TEXT_PP(1)),
									 (uint64) PG_GETARG_INT64(2),
									 text_to_cstring(PG_GETARG_TEXT_PP(3))));
}
