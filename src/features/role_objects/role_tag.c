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

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "features/role_objects/role_objects.h"
#include "lib/backend_util.h"

/* Columns of quorum._retired_tag. */
#define Anum_tag	1
#define Anum_role	2

PG_FUNCTION_INFO_V1(quorum_role_tag);

/* NULL while a catalog of 1.0 is being converted or dumped. No tag is retired there. */
static Relation
open_retired(void)
{
	Oid			relid = relid_by_name("quorum", "_retired_tag");

	return OidIsValid(relid) ? table_open(relid, AccessShareLock) : NULL;
}

/* Sets *by_us if this transaction has retired it. */
static bool
is_retired(Relation rel, const char *tag, bool *by_us)
{
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found;

	ScanKeyInit(&key, Anum_tag, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(tag));
	scan = systable_beginscan(rel, relid_by_name("quorum", "_retired_tag_pkey"), true, NULL, 1, &key);
	tuple = systable_getnext(scan);
	found = HeapTupleIsValid(tuple);
	*by_us |= found && TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
	systable_endscan(scan);
	return found;
}

const char *
role_tag_after(const char *tag)
{
	return psprintf("pg_" UINT64_FORMAT, role_tag_hash(tag));
}

static const char *
find_tag(const char *role, bool *is_uncommitted)
{
	Relation	rel = open_retired();
	const char *tag = role;

	*is_uncommitted = false;
	if (rel == NULL)
		return tag;
	while (is_retired(rel, tag, is_uncommitted))
		tag = role_tag_after(tag);
	table_close(rel, AccessShareLock);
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
	Relation	rel = open_retired();
	bool		by_us = false;

	if (rel == NULL)
		return false;
	(void) is_retired(rel, tag, &by_us);
	table_close(rel, AccessShareLock);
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
	Relation	rel;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	if (role_tag_hash(role_tag(role)) == hash)
		return true;

	/*
	 * It is not the tag of the role's present name, but the role may have kept one through a
	 * rename.
	 */
	rel = open_retired();
	if (rel == NULL)
		return false;
	scan = systable_beginscan(rel, InvalidOid, false, NULL, 0, NULL);
	while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Datum		values[Anum_role];
		bool		nulls[Anum_role];

		heap_deform_tuple(tuple, RelationGetDescr(rel), values, nulls);
		found = !nulls[Anum_role - 1] && namestrcmp(DatumGetName(values[Anum_role - 1]), role) == 0 &&
			role_tag_hash(NameStr(*DatumGetName(values[Anum_tag - 1]))) == hash;
	}
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return found;
}

Datum
quorum_role_tag(PG_FUNCTION_ARGS)
{
	return DirectFunctionCall1(namein, CStringGetDatum(role_tag(NameStr(*PG_GETARG_NAME(0)))));
}
