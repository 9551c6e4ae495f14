/*-------------------------------------------------------------------------
 *
 * role_tag.c
 *		The tags of roles on registers and locks (src/features/role_objects/38_role_tag.sql).
 *
 * The tags of a name form a chain that begins with the name itself. The
 * first one that is not retired is in use. The others begin with "pg_", as no
 * role that a user can create does.
 *
 * Every lock request asks for its role's tag, so we read the table without
 * SQL. We see what is committed now, as for a catalog.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "utils/fmgroids.h"

#include "features/role_objects/role_objects.h"
#include "lib/backend_util.h"
#include "lib/tuple_scan.h"

/* Columns of quorum._retired_tag. */
#define Anum_tag	1
#define Anum_role	2

PG_FUNCTION_INFO_V1(quorum_role_tag);

/* Sets *by_us if this transaction has retired it. */
static bool
is_retired(const char *tag, bool *by_us)
{
	const Oid	relid = relid_by_name("quorum", "_retired_tag");
	Relation	rel;

	/* A catalog of 1.0, which is being converted or dumped, lacks the table and retires no tag. */
	if (!OidIsValid(relid))
		return false;
	rel = table_open(relid, AccessShareLock);
	foreach_tuple(row, tuple_scan(rel, AccessShareLock, own_table_oid("_retired_tag_pkey"), NULL,
								  {Anum_tag, F_NAMEEQ, CStringGetDatum(tag)}))
	{
		*by_us |= TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->tuple->t_data));
		return true;
	}
	return false;
}

const char *
role_tag_after(const char *tag)
{
	return psprintf("pg_" UINT64_FORMAT, role_tag_hash(tag));
}

static const char *
find_tag(const char *role, bool *is_uncommitted)
{
	const char *tag = role;

	*is_uncommitted = false;
	while (is_retired(tag, is_uncommitted))
		tag = role_tag_after(tag);
	return tag;
}

const char *
role_tag(const char *role)
{
	bool		is_uncommitted;

	return find_tag(role, &is_uncommitted);
}

/* After a rollback, what has such a tag would belong to no role, and count for none. */
const char *
role_committed_tag(const char *role)
{
	bool		is_uncommitted;
	const char *tag = find_tag(role, &is_uncommitted);

	if (is_uncommitted)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("role \"%s\" cannot get locks, leases or registers in this transaction", role),
				 errdetail("The transaction has dropped or given away those that it had, and a rollback would not undo new ones."),
				 errhint("Commit it first.")));
	return tag;
}

bool
role_tag_is_passing(const char *tag)
{
	bool		by_us = false;

	(void) is_retired(tag, &by_us);
	return by_us;
}

uint64
role_tag_hash(const char *tag)
{
	return hash_bytes_extended((const unsigned char *) tag, (int) strlen(tag), 0);
}

bool
role_has_tag(const char *role, uint64 hash)
{
	Oid			relid;

	if (role_tag_hash(role_tag(role)) == hash)
		return true;

	/*
	 * It is not the tag of the role's present name, but the role may have kept one through a
	 * rename.
	 */
	relid = relid_by_name("quorum", "_retired_tag");
	if (!OidIsValid(relid))
		return false;
	foreach_tuple(row, catalog_scan(relid, InvalidOid,
									{Anum_role, F_NAMEEQ, CStringGetDatum(role)}))
		if (role_tag_hash(NameStr(*DatumGetName(tuple_value(row, Anum_tag)))) == hash)
			return true;
	return false;
}

Datum
quorum_role_tag(PG_FUNCTION_ARGS)
{
	return DirectFunctionCall1(namein, CStringGetDatum(role_tag(NameStr(*PG_GETARG_NAME(0)))));
}
