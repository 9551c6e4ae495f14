/*-------------------------------------------------------------------------
 *
 * owner_rights.h
 *		Running index expressions and predicates as the table's owner.
 *
 * The code runs as a security-restricted operation with only pg_catalog in
 * search_path, so that it behaves the same on every member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWNER_RIGHTS_H
#define PGQ_OWNER_RIGHTS_H

#include "postgres.h"

#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/rel.h"

#define SAFE_SEARCH_PATH "pg_catalog, pg_temp"

typedef struct OwnerRights
{
	Oid			user;
	int			sec_context;
	int			nest_level;
} OwnerRights;

/* Do these expressions call any function that is not built in? */
extern bool owner_rights_needed(const List *expressions);

/* After an error the abort of the (sub)transaction restores all. */
extern void owner_rights_begin(OwnerRights *saved, Relation rel);
extern void owner_rights_end(const OwnerRights *saved);

#endif							/* PGQ_OWNER_RIGHTS_H */
