/*-------------------------------------------------------------------------
 *
 * own_rights.c
 *		pg_write_all_data does not extend to the extension's relations.
 *
 * They are to a cluster what the system catalogs are to a server, for which
 * PostgreSQL makes the same exception. What was granted on them counts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/sysattr.h"
#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "compat.h"
#include "rows/own_relations.h"
#include "rows/tables.h"

#define ACL_WRITE	(ACL_INSERT | ACL_UPDATE | ACL_DELETE)

static AclMode
granted_on_relation(Oid relid, Oid role)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	AclMode		granted;
	Oid			owner;
	Datum		acl;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relid);
	owner = ((Form_pg_class) GETSTRUCT(tuple))->relowner;
	acl = SysCacheGetAttr(RELOID, tuple, Anum_pg_class_relacl, &isnull);
	granted = aclmask(isnull ? acldefault(OBJECT_TABLE, owner) : DatumGetAclP(acl), role, owner, ACL_WRITE, ACLMASK_ALL);
	ReleaseSysCache(tuple);
	return granted;
}

/* A statement that names no column, such as SELECT FOR UPDATE, needs the privilege on any. */
static bool
is_granted_on_columns(Oid relid, Oid role, const Bitmapset *columns, AclMode mode)
{
	for (int bit = bms_next_member(columns, -1); bit >= 0; bit = bms_next_member(columns, bit))
	{
		if (pg_attribute_aclcheck(relid, (AttrNumber) (bit + FirstLowInvalidHeapAttributeNumber), role, mode) != ACLCHECK_OK)
			return false;
	}
	return pg_attribute_aclcheck_all(relid, role, mode, ACLMASK_ANY) == ACLCHECK_OK;
}

static bool
may_write(const CompatPermission *wanted)
{
	Oid			role = OidIsValid(wanted->checkAsUser) ? wanted->checkAsUser : GetUserId();
	Oid			relid = wanted->relid;
	AclMode		missing;

	if (superuser_arg(role) || !has_privs_of_role(role, ROLE_PG_WRITE_ALL_DATA) ||
		!tables_is_own(relid) || !OidIsValid(getExtensionOfObject(RelationRelationId, relid)))
		return true;
	missing = wanted->requiredPerms & ~granted_on_relation(relid, role);
	return (missing & ACL_DELETE) == 0 &&
		((missing & ACL_INSERT) == 0 || is_granted_on_columns(relid, role, wanted->insertedCols, ACL_INSERT)) &&
		((missing & ACL_UPDATE) == 0 || is_granted_on_columns(relid, role, wanted->updatedCols, ACL_UPDATE));
}

bool
own_rights_check(List *permissions, bool report)
{
	foreach_ptr(const CompatPermission, wanted, permissions)
	{
		if ((wanted->requiredPerms & ACL_WRITE) == 0 || may_write(wanted))
			continue;
		if (report)
			ereport(ERROR,
					(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
					 errmsg("permission denied for relation %s", get_rel_name(wanted->relid)),
					 errdetail("Membership in pg_write_all_data does not extend to the state of the cluster."),
					 errhint("Leave out schema quorum.")));
		return false;
	}
	return true;
}
