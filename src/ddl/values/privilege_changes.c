/*-------------------------------------------------------------------------
 *
 * privilege_changes.c
 *		A GRANT or REVOKE that travels as its result, with the origin's grantors.
 *
 * If a role has the grant option through several of its groups, PostgreSQL chooses the grantor
 * in an order that depends on their OIDs, for each object and column. Another member could
 * record another grantor, and keep a privilege that is later revoked with CASCADE. No clause
 * dictates the choice. Nor can the statement be run as the grantor, who may lack USAGE on the
 * schema.
 *
 * So the record lists what each grantee has gained or lost from each grantor, and the other
 * members change their catalogs accordingly. The statement has its usual keys.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "lib/internal_sql.h"

/* The items of one change in the list. */
enum
{
	ITEM_CATALOG,
	ITEM_OBJECT,
	ITEM_COLUMN,				/* empty for the object itself */
	ITEM_GRANTEE,				/* empty for PUBLIC */
	ITEM_GRANTOR,
	ITEM_ACTION,				/* "grant" or "revoke" */
	ITEM_PRIVILEGES,			/* their bits, which all majors number alike */
	ITEM_GRANT_OPTIONS,
	ITEMS_PER_CHANGE
};

static ObjectType
type_of_object(const ObjectAddress *object)
{
	if (object->classId == ParameterAclRelationId)
		return OBJECT_PARAMETER_ACL;
	if (object->classId != RelationRelationId)
		return get_object_type(object->classId, object->objectId);
	if (object->objectSubId != 0)
		return OBJECT_COLUMN;
	return get_rel_relkind(object->objectId) == RELKIND_SEQUENCE ? OBJECT_SEQUENCE : OBJECT_TABLE;
}

/* ---------- at the origin ---------- */

static void
add_change(StringInfo list, const ObjectAddress *object, const char *action, AclItem item)
{
	const ObjectAddress whole = {object->classId, object->objectId, 0};
	const AttrNumber column = (AttrNumber) object->objectSubId;

	ddl_text_add_item(list, psprintf("%u", object->classId));
	ddl_text_add_item(list, getObjectIdentity(&whole, false));
	ddl_text_add_item(list, column != 0 ? get_attname(object->objectId, column, false) : "");
	ddl_text_add_item(list, item.ai_grantee != ACL_ID_PUBLIC ? GetUserNameFromId(item.ai_grantee, false) : "");
	ddl_text_add_item(list, GetUserNameFromId(item.ai_grantor, false));
	ddl_text_add_item(list, action);
	ddl_text_add_item(list, psprintf("%u", (uint32) ACLITEM_GET_PRIVS(item)));
	ddl_text_add_item(list, psprintf("%u", (uint32) ACLITEM_GET_GOPTIONS(item)));
}

/* Adds a change for everything that `acl` has and `other` lacks. */
static void
add_surplus(StringInfo list, const ObjectAddress *object, const char *action, const Acl *acl,
			const Acl *other)
{
	for (int i = 0; i < ACL_NUM(acl); i++)
	{
		AclItem		item = ACL_DAT(acl)[i];

		for (int j = 0; j < ACL_NUM(other); j++)
		{
			const AclItem known = ACL_DAT(other)[j];

			if (known.ai_grantee == item.ai_grantee && known.ai_grantor == item.ai_grantor)
				item.ai_privs &= ~known.ai_privs;
		}
		if (item.ai_privs != ACL_NO_RIGHTS)
			add_change(list, object, action, item);
	}
}

void
privilege_changes_add(StringInfo list, const ObjectAddress *object, Oid owner, const Acl *before,
					  const Acl *after)
{
	const Acl  *defaults = acldefault(type_of_object(object), owner);
	const Acl  *from = before != NULL ? before : defaults;
	const Acl  *to = after != NULL ? after : defaults;
	const AclItem nothing = {.ai_grantee = owner,.ai_grantor = owner};

	/* PostgreSQL stores the default privileges even if it leaves them as they are. */
	if (before == NULL)
		add_change(list, object, "revoke", nothing);
	add_surplus(list, object, "revoke", from, to);
	add_surplus(list, object, "grant", to, from);
}

/* ---------- on the other members ---------- */

/* InvalidOid if it is missing. GRANT ON ALL has also met the objects of its origin alone. */
static Oid
find_object(Oid class_id, const char *identity)
{
	const char *query;
	const char *found;

	if (class_id == RelationRelationId)
		query = "SELECT to_regclass($1)::oid";
	else if (class_id == ProcedureRelationId)
		query = "SELECT to_regprocedure($1)::oid";
	else if (class_id == TypeRelationId)
		query = "SELECT to_regtype($1)::oid";
	else
		query = psprintf("SELECT oid FROM %s WHERE (pg_identify_object(tableoid, oid, 0)).identity = $1",
						 quote_identifier(get_rel_name(class_id)));
	found = internal_sql_value(query, SQL_TEXT(identity));
	return found != NULL ? atooid(found) : InvalidOid;
}

/* A copy of the catalog row that has the privileges of the object or column. */
static HeapTuple
row_of(const ObjectAddress *object)
{
	const Datum id = ObjectIdGetDatum(object->objectId);
	HeapTuple	row;

	if (object->objectSubId != 0)
		row = SearchSysCacheCopy2(ATTNUM, id, Int16GetDatum((int16) object->objectSubId));
	else if (object->classId == ParameterAclRelationId)
		row = SearchSysCacheCopy1(PARAMETERACLOID, id);
	else
		row = SearchSysCacheCopy1(get_object_catcache_oid(object->classId), id);
	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for object %u of catalog %u", object->objectId, object->classId);
	return row;
}

static Oid
owner_of(const ObjectAddress *whole)
{
	bool		isnull;

	if (whole->classId == ParameterAclRelationId)
		return BOOTSTRAP_SUPERUSERID;
	return DatumGetObjectId(SysCacheGetAttr(get_object_catcache_oid(whole->classId), row_of(whole),
											get_object_attnum_owner(whole->classId), &isnull));
}

static int
acl_column_of(const ObjectAddress *object)
{
	if (object->objectSubId != 0)
		return Anum_pg_attribute_attacl;
	if (object->classId == ParameterAclRelationId)
		return Anum_pg_parameter_acl_paracl;
	return get_object_attnum_acl(object->classId);
}

static void
change_privileges(const ObjectAddress *object, Oid owner, const AclItem *item, int action)
{
	Relation	catalog = table_open(object->objectSubId != 0 ? AttributeRelationId : object->classId,
									 RowExclusiveLock);
	int			column = acl_column_of(object);
	ItemPointerData version = row_of(object)->t_self;
	HeapTuple	row;
	bool		isnull;
	Datum		value;
	Acl		   *acl;
	Oid		   *old_roles = NULL;
	Oid		   *new_roles;
	int			nold;
	int			nnew;

	/* As in PostgreSQL's GRANT: VACUUM changes rows of pg_class and pg_database in place. */
	LockTuple(catalog, &version, ExclusiveLock);
	AcceptInvalidationMessages();
	row = row_of(object);
	value = heap_getattr(row, column, RelationGetDescr(catalog), &isnull);
	acl = isnull ? acldefault(type_of_object(object), owner) : DatumGetAclPCopy(value);
	nold = isnull ? 0 : aclmembers(acl, &old_roles);
	acl = aclupdate(acl, item, action, owner, DROP_CASCADE);
	nnew = aclmembers(acl, &new_roles);

	value = PointerGetDatum(acl);
	isnull = object->objectSubId != 0 && ACL_NUM(acl) == 0;
	row = heap_modify_tuple_by_cols(row, RelationGetDescr(catalog), 1, &column, &value, &isnull);
	CatalogTupleUpdate(catalog, &version, row);
	UnlockTuple(catalog, &version, ExclusiveLock);
	updateAclDependencies(object->classId, object->objectId, object->objectSubId, owner,
						  nold, old_roles, nnew, new_roles);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

static void
apply_change(const char *const *items)
{
	const bool	grants = strcmp(items[ITEM_ACTION], "grant") == 0;
	const bool	is_public = items[ITEM_GRANTEE][0] == '\0';
	ObjectAddress object = {.classId = atooid(items[ITEM_CATALOG])};
	AclItem		item;
	AclMode		known;
	Oid			owner;

	object.objectId = find_object(object.classId, items[ITEM_OBJECT]);
	if (!OidIsValid(object.objectId))
		return;
	owner = owner_of(&object);

	/* The origin may have a newer major, with more kinds of privilege. The owner has all of ours. */
	known = aclmask(acldefault(type_of_object(&object), owner), owner, owner,
					ACLITEM_ALL_PRIV_BITS, ACLMASK_ALL);
	if (items[ITEM_COLUMN][0] != '\0')
	{
		object.objectSubId = get_attnum(object.objectId, items[ITEM_COLUMN]);
		if (object.objectSubId == InvalidAttrNumber)
			return;
	}

	/* A role that this member lacks has nothing to lose. */
	item.ai_grantee = is_public ? ACL_ID_PUBLIC : get_role_oid(items[ITEM_GRANTEE], !grants);
	item.ai_grantor = get_role_oid(items[ITEM_GRANTOR], !grants);
	if ((!is_public && !OidIsValid(item.ai_grantee)) || !OidIsValid(item.ai_grantor))
		return;
	ACLITEM_SET_PRIVS_GOPTIONS(item, strtoul(items[ITEM_PRIVILEGES], NULL, 10) & known,
							   strtoul(items[ITEM_GRANT_OPTIONS], NULL, 10) & known);
	change_privileges(&object, owner, &item, grants ? ACL_MODECHG_ADD : ACL_MODECHG_DEL);
}

void
privilege_changes_apply(const char *list)
{
	const List *all = ddl_text_items(list, ITEMS_PER_CHANGE);

	for (int first = 0; first < list_length(all); first += ITEMS_PER_CHANGE)
	{
		const char *items[ITEMS_PER_CHANGE];

		for (int i = 0; i < ITEMS_PER_CHANGE; i++)
			items[i] = list_nth(all, first + i);
		apply_change(items);
	}
}
