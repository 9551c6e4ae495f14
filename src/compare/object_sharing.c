/*-------------------------------------------------------------------------
 *
 * object_sharing.c
 *		Which objects all members must have.
 *
 * Only the digests of those objects are compared (object_digest.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "lib/backend_util.h"
#include "compare/object_digest.h"
#include "node/databases/databases.h"
#include "rows/due_tables.h"
#include "rows/tables.h"

/*
 * Who has created the object, such as "cluster" or "local", according to quorum._object_origin. Without a row, a
 * role is local and any other object is the cluster's. While all databases are replicated, so is every role.
 */
static const char *
creator_of(const ObjectAddress *object)
{
	Relation	table = table_open(relid_by_name("quorum", "_object_origin"), AccessShareLock);
	List	   *tuples = catalog_rows_by_oid(table, NULL,
											 relid_by_name("quorum", "_object_origin_pkey"), 1,
											 object->classId, object->objectId);
	const char *creator = object->classId == AuthIdRelationId ? "local" : "cluster";

	if (tuples != NIL)
		creator = SPI_getvalue(linitial(tuples), RelationGetDescr(table), SPI_fnumber(RelationGetDescr(table), "origin"));
	table_close(table, AccessShareLock);
	return object->classId == AuthIdRelationId && databases_are_all() && strcmp(creator, "witness") != 0 ? "cluster" : creator;
}

static bool
is_system_schema(Oid schema)
{
	const char *name = OidIsValid(schema) ? get_namespace_name(schema) : NULL;

	return name != NULL && schema_is_system(schema, name);
}

/*
 * False for an object that is not compared by itself. The objects of an extension are not, since
 * their definitions depend on the major. Nor are those that PostgreSQL creates with another one,
 * such as the array of a type or the row type of a table. Nor is an object that uses a temporary
 * type, which ends with its session.
 */
static bool
stands_for_itself(const ObjectAddress *object)
{
	Relation	catalog = table_open(DependRelationId, AccessShareLock);
	List	   *tuples = catalog_rows_by_oid(catalog, NULL, DependDependerIndexId,
											 Anum_pg_depend_classid, object->classId,
											 object->objectId);

	table_close(catalog, AccessShareLock);
	foreach_ptr(HeapTupleData, tuple, tuples)
	{
		const FormData_pg_depend *dependency = (Form_pg_depend) GETSTRUCT(tuple);

		if (dependency->deptype == DEPENDENCY_EXTENSION)
			return false;
		if (dependency->deptype == DEPENDENCY_INTERNAL && object->classId != RelationRelationId)
			return false;
		if (dependency->refclassid == TypeRelationId &&
			isAnyTempNamespace(GetSysCacheOid1(TYPEOID, Anum_pg_type_typnamespace, ObjectIdGetDatum(dependency->refobjid))))
			return false;
	}
	return true;
}

/*
 * Must all members have this object? With any_creator, a whole object also counts if it was created
 * locally. quorum._schema_objects() has the same rules, and the two must change together.
 */
static bool
is_shared(const ObjectAddress *object, bool any_creator)
{
	const ObjectAddress whole = object_digest_whole(object->classId, object->objectId);
	const bool	is_part = whole.classId != object->classId || whole.objectId != object->objectId;
	const char	kind = whole.classId == RelationRelationId ? get_rel_relkind(whole.objectId) : '\0';
	const bool	is_replicated = kind != '\0' && tables_id_of_oid(whole.objectId) != 0;
	Oid			schema = InvalidOid;
	const char *creator;

	if (whole.classId == DatabaseRelationId)
		return databases_are_all() && whole.objectId != Template0DbOid;
	if (whole.classId == NamespaceRelationId)
		schema = whole.objectId;
	else if (kind != '\0')
		schema = get_rel_namespace(whole.objectId);
	else if (!OidIsValid(whole.classId))
		return false;
	else if (is_objectclass_supported(whole.classId) && get_object_attnum_namespace(whole.classId) != InvalidAttrNumber)
		schema = catalog_oid_in_row(whole.classId, get_object_oid_index(whole.classId), whole.objectId, get_object_attnum_namespace(whole.classId));

	/* What initdb has made depends on the major, except for schema public. */
	if (whole.objectId < FirstNormalObjectId && whole.objectId != PG_PUBLIC_NAMESPACE)
		return false;
	if (!is_part && ((whole.classId != ExtensionRelationId && is_system_schema(schema)) || !stands_for_itself(object)))
		return false;

	/* A dump leaves out the shell of an operator that was only named as a negator or commutator. */
	if (whole.classId == OperatorRelationId && !OidIsValid(get_opcode(whole.objectId)))
		return false;
	if (!is_part && (is_replicated || any_creator))
		return true;

	/* A member may skip a constraint or an index that fails on the rows of its ordinary table. */
	if (is_part && !is_replicated && (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
		(object->classId == ConstraintRelationId || object->classId == RelationRelationId))
		return false;
	creator = creator_of(object);

	/* What the founder had before the cluster existed is shared only as far as it is replicated. */
	if (strcmp(creator, "founder") == 0)
		return is_replicated || (OidIsValid(schema) && schema_is_replicated(schema));
	return strcmp(creator, "cluster") == 0;
}

bool
object_is_shared(const ObjectAddress *object)
{
	return is_shared(object, false);
}

bool
object_may_be_shared(const ObjectAddress *whole)
{
	return is_shared(whole, true);
}
