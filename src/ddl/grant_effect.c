/*-------------------------------------------------------------------------
 *
 * grant_effect.c
 *		What a GRANT or REVOKE has changed.
 *
 * PostgreSQL writes the object's catalog row even if the privileges stay as they
 * are, and no hook reports it. So we compare the rows with their former versions.
 * Both are read with one snapshot, which for the former ones ends before the
 * statement's commands. Other transactions' changes are therefore on both sides.
 *
 * If another member might choose another grantor, the differences are sent, and the statement is
 * not run again (values/privilege_changes.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "lib/tuple_scan.h"

/* The privileges in one catalog row, of an object or a column. */
typedef struct RightsRow
{
	ItemPointerData version;
	AttrNumber	column;			/* 0 for the object itself */
	Oid			owner;			/* invalid for a column or a parameter */
	Acl		   *acl;			/* NULL: the default ones */
} RightsRow;

/* One statement's comparison of all its objects. */
typedef struct Comparison
{
	const DdlPlan *plan;
	Snapshot	now;
	bool		grantor_may_differ;
	StringInfo	changes;		/* NULL: they are not collected */
} Comparison;

static List *
read_rows(Oid catalog_id, Oid index, AttrNumber acl_column, AttrNumber owner_column, Oid object_id, Snapshot snapshot)
{
	List	   *rows = NIL;

	foreach_tuple(found, tuple_scan(table_open(catalog_id, AccessShareLock), AccessShareLock, index,
									snapshot, {1, F_OIDEQ, ObjectIdGetDatum(object_id)}))
	{
		RightsRow  *row = palloc0_object(RightsRow);
		const Datum acl = tuple_value(found, acl_column);

		row->version = found->tuple->t_self;
		if (catalog_id == AttributeRelationId)
			row->column = tuple_form(Form_pg_attribute, found)->attnum;
		row->acl = acl != 0 ? DatumGetAclPCopy(acl) : NULL;
		if (owner_column != InvalidAttrNumber)
			row->owner = DatumGetObjectId(tuple_value(found, owner_column));
		rows = lappend(rows, row);
	}
	return rows;
}

/* The object's row, and then those of its columns. */
static List *
rows_of(Oid class_id, Oid object_id, Snapshot snapshot)
{
	List	   *rows;

	if (class_id == ParameterAclRelationId)
		return read_rows(class_id, ParameterAclOidIndexId, Anum_pg_parameter_acl_paracl, InvalidAttrNumber, object_id, snapshot);
	rows = read_rows(class_id, get_object_oid_index(class_id), get_object_attnum_acl(class_id), get_object_attnum_owner(class_id),
					 object_id, snapshot);
	if (class_id != RelationRelationId)
		return rows;
	return list_concat(rows, read_rows(AttributeRelationId, AttributeRelidNumIndexId, Anum_pg_attribute_attacl, InvalidAttrNumber,
									   object_id, snapshot));
}

/* ---------- the grantor ---------- */

static AclMode
named_privileges(const GrantStmt *stmt)
{
	AclMode		named = stmt->privileges == NIL ? ACLITEM_ALL_PRIV_BITS : ACL_NO_RIGHTS;

	foreach_node(AccessPriv, privilege, stmt->privileges)
	{
		const char *name = privilege->priv_name;

		named |= name == NULL ? ACLITEM_ALL_PRIV_BITS :
			ACLITEM_GET_PRIVS(*DatumGetAclItemP(DirectFunctionCall4(makeaclitem, ObjectIdGetDatum(ACL_ID_PUBLIC), ObjectIdGetDatum(GetUserId()),
																	CStringGetTextDatum(name), BoolGetDatum(false))));
	}
	return named;
}

/*
 * Among the groups of the role that could grant, PostgreSQL chooses by OID. Another member could record
 * another grantor, and keep the privilege when it is revoked.
 */
static bool
grantor_may_differ(const GrantStmt *stmt, List *rows)
{
	const Oid	owner = ((RightsRow *) linitial(rows))->owner;
	AclMode		named;
	AclMode		own = ACL_NO_RIGHTS;
	AclMode		inherited = ACL_NO_RIGHTS;
	List	   *groups = NIL;

	if (superuser() || owner == GetUserId())
		return false;
	named = named_privileges(stmt);
	if (OidIsValid(owner) && has_privs_of_role(GetUserId(), owner))
	{
		groups = list_make1_oid(owner);
		inherited = named;
	}
	foreach_ptr(RightsRow, row, rows)
	{
		const Acl  *acl = row->acl;

		for (int i = 0; acl != NULL && i < ACL_NUM(acl); i++)
		{
			const AclItem item = ACL_DAT(acl)[i];
			const AclMode options = ACLITEM_GET_GOPTIONS(item) & named;

			if (item.ai_grantee == GetUserId())
				own |= options;
			else if (options != ACL_NO_RIGHTS && has_privs_of_role(GetUserId(), item.ai_grantee))
			{
				groups = list_append_unique_oid(groups, item.ai_grantee);
				inherited |= options;
			}
		}
	}
	return list_length(groups) > 1 && (inherited & ~own) != ACL_NO_RIGHTS;
}

/* ---------- the effect ---------- */

static GrantEffect
effect_on_row(const GrantStmt *stmt, const RightsRow *before, const RightsRow *after)
{
	if (before->acl == NULL && after->acl != NULL && OidIsValid(before->owner) &&
		aclequal(acldefault(ddl_is_function_type(stmt->objtype) ? OBJECT_FUNCTION : stmt->objtype,
							before->owner), after->acl))
		return GRANT_STORES_DEFAULTS;
	return (before->acl == NULL) == (after->acl == NULL) && aclequal(before->acl, after->acl) ? GRANT_CHANGES_NOTHING : GRANT_CHANGES_RIGHTS;
}

static GrantEffect
effect_on_object(Comparison *comparison, Oid class_id, Oid object_id)
{
	const GrantStmt *stmt = castNode(GrantStmt, comparison->plan->stmt);
	SnapshotData earlier = *comparison->now;
	GrantEffect effect = GRANT_CHANGES_NOTHING;
	List	   *after = rows_of(class_id, object_id, comparison->now);
	List	   *before;
	bool		is_written = false;
	Oid			owner;

	earlier.curcid = comparison->plan->first_command;
	before = rows_of(class_id, object_id, &earlier);
	if (list_length(before) != list_length(after))
		return GRANT_CHANGES_RIGHTS;
	owner = before != NIL ? ((RightsRow *) linitial(before))->owner : InvalidOid;
	for (int i = 0; i < list_length(before); i++)
	{
		RightsRow  *old = list_nth(before, i);
		RightsRow  *new = list_nth(after, i);
		const GrantEffect on_row = effect_on_row(stmt, old, new);
		const ObjectAddress object = {class_id, object_id, new->column};

		is_written |= !ItemPointerEquals(&old->version, &new->version);
		effect = Min(effect, on_row);
		if (comparison->changes != NULL && on_row != GRANT_CHANGES_NOTHING)
			privilege_changes_add(comparison->changes, &object,
								  OidIsValid(owner) ? owner : BOOTSTRAP_SUPERUSERID, old->acl, new->acl);
	}

	if (effect != GRANT_CHANGES_NOTHING)
		ddl_note_touched(class_id, object_id);

	/* Also if nothing has changed here: with another grantor something might. */
	if (before != NIL && grantor_may_differ(stmt, before))
		comparison->grantor_may_differ = true;

	/* The name may have come to mean another object since the statement looked it up. */
	return is_written || stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA ? effect : GRANT_CHANGES_RIGHTS;
}

/* Those of all kinds: the others are the same on both sides. */
static GrantEffect
effect_in_schema(Comparison *comparison, Oid schema)
{
	const bool	functions = ddl_is_function_type(ddl_object_of(comparison->plan->stmt).type);
	const Oid	class_id = functions ? ProcedureRelationId : RelationRelationId;
	GrantEffect effect = GRANT_CHANGES_NOTHING;

	foreach_ptr(const Oid, row, ddl_catalog_rows(class_id, InvalidOid,
												 get_object_attnum_namespace(class_id), 1, &schema))
	{
		const GrantEffect on_object = effect_on_object(comparison, class_id, *row);

		effect = Min(effect, on_object);
	}
	return effect;
}

static GrantEffect
effect_on_name(Comparison *comparison, Node *name)
{
	const GrantStmt *stmt = castNode(GrantStmt, comparison->plan->stmt);
	const bool	is_type = stmt->objtype == OBJECT_TYPE || stmt->objtype == OBJECT_DOMAIN;
	ObjectAddress object = {RelationRelationId, InvalidOid, 0};
	Relation	rel;

	if (stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA)
		return effect_in_schema(comparison, LookupExplicitNamespace(strVal(name), false));
	if (IsA(name, RangeVar))
		object.objectId = RangeVarGetRelid(castNode(RangeVar, name), NoLock, true);
	else if (stmt->objtype != OBJECT_LARGEOBJECT)
		object = get_object_address(stmt->objtype, is_type ? (Node *) makeTypeNameFromNameList((List *) name) : name, &rel, AccessShareLock, true);
	return OidIsValid(object.objectId) ? effect_on_object(comparison, object.classId, object.objectId) : GRANT_CHANGES_RIGHTS;
}

static GrantEffect
effect_of_statement(Comparison *comparison)
{
	GrantEffect effect = GRANT_CHANGES_NOTHING;

	foreach_ptr(Node, object, castNode(GrantStmt, comparison->plan->stmt)->objects)
	{
		const GrantEffect on_name = effect_on_name(comparison, object);

		effect = Min(effect, on_name);
	}
	return effect;
}

void
grant_examine(DdlPlan *plan)
{
	Comparison	comparison = {.plan = plan,.now = RegisterSnapshot(GetLatestSnapshot())};

	plan->effect = effect_of_statement(&comparison);
	if (comparison.grantor_may_differ && plan->effect != GRANT_CHANGES_NOTHING)
	{
		comparison.changes = makeStringInfo();
		(void) effect_of_statement(&comparison);
		plan->privilege_changes = comparison.changes->data;
	}
	UnregisterSnapshot(comparison.now);
}
