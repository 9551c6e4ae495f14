/*-------------------------------------------------------------------------
 *
 * large_object_store.c
 *		Stores large objects that come from the log or from a table sync.
 *
 * We write the catalogs directly. PostgreSQL's functions would check privileges, which the origin
 * has done already. They would also take a lock for each object that they drop, and so could
 * overflow the lock table.
 *
 * A "listed" object is a local one, which this server had before its large objects were replicated
 * (quorum._own_large_object). No record may change it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_type.h"
#include "commands/comment.h"
#include "commands/seclabel.h"
#include "executor/spi.h"
#include "storage/large_object.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "lib/internal_sql.h"
#include "lib/tuple_scan.h"
#include "lib/unreadable.h"
#include "node/apply_conflict.h"
#include "lib/backend_util.h"
#include "node/node.h"
#include "node/version.h"
#include "rows/large/large_object.h"
#include "rows/tables.h"

/* The lock stays until the transaction ends. */
#define scan_to_write(catalog, index, ...) \
	tuple_scan(table_open(catalog, RowExclusiveLock), NoLock, index, NULL, __VA_ARGS__)

/* Replaces the row that the scan finds, or inserts one, and ends the scan. */
static void
store_row(TupleScan begun, Datum *values, bool *nulls)
{
	HeapTuple	old = systable_getnext(begun.scan);
	HeapTuple	tuple = heap_form_tuple(RelationGetDescr(begun.rel), values, nulls);

	if (HeapTupleIsValid(old))
		CatalogTupleUpdate(begun.rel, &old->t_self, tuple);
	else
		CatalogTupleInsert(begun.rel, tuple);
	tuple_scan_end(&begun);
}

/*
 * Creates the object, or replaces its owner, privileges and comment. An owner that is not a role
 * here must not keep the member from applying the log, so the bootstrap superuser gets the object.
 * quorum.verify() reports the difference.
 */
void
large_object_define(Oid object, const char *owner, const char *privileges, const char *comment)
{
	Oid			role = get_role_oid(owner, true);
	Datum		values[Natts_pg_largeobject_metadata] = {0};
	bool		nulls[Natts_pg_largeobject_metadata] = {false};
	Oid		   *grantees = NULL;
	int			ngrantees = 0;

	if (!OidIsValid(role))
		role = BOOTSTRAP_SUPERUSERID;
	values[Anum_pg_largeobject_metadata_oid - 1] = ObjectIdGetDatum(object);
	values[Anum_pg_largeobject_metadata_lomowner - 1] = ObjectIdGetDatum(role);
	nulls[Anum_pg_largeobject_metadata_lomacl - 1] = privileges[0] == '\0';
	if (privileges[0] != '\0')
	{
		Datum		acl = OidInputFunctionCall(F_ARRAY_IN, pstrdup(privileges), ACLITEMOID, -1);

		values[Anum_pg_largeobject_metadata_lomacl - 1] = acl;
		ngrantees = aclmembers(DatumGetAclP(acl), &grantees);
	}
	store_row(scan_to_write(LargeObjectMetadataRelationId, LargeObjectMetadataOidIndexId,
							{Anum_pg_largeobject_metadata_oid, F_OIDEQ, ObjectIdGetDatum(object)}),
			  values, nulls);

	/*
	 * DROP ROLE and DROP OWNED find the object through pg_shdepend. Its former rows there are not
	 * known to us, so replace them all.
	 */
	deleteSharedDependencyRecordsFor(LargeObjectRelationId, object, 0);
	recordDependencyOnOwner(LargeObjectRelationId, object, role);
	updateAclDependencies(LargeObjectRelationId, object, 0, role, 0, NULL, ngrantees, grantees);
	CreateComments(object, LargeObjectRelationId, 0, comment);
	CommandCounterIncrement();
}

void
large_object_store_page(Oid object, int32 page, const char *data, Size len)
{
	Datum		values[Natts_pg_largeobject];
	bool		nulls[Natts_pg_largeobject] = {false};

	/* PostgreSQL's functions would report such a page as corrupt when it is read. */
	if (page < 0 || len > LOBLKSIZE)
		report_unreadable("a page of a large object", "it is out of bounds", false);
	values[Anum_pg_largeobject_loid - 1] = ObjectIdGetDatum(object);
	values[Anum_pg_largeobject_pageno - 1] = Int32GetDatum(page);
	values[Anum_pg_largeobject_data - 1] = PointerGetDatum(cstring_to_text_with_len(data, (int) len));
	store_row(scan_to_write(LargeObjectRelationId, LargeObjectLOidPNIndexId,
							{Anum_pg_largeobject_loid, F_OIDEQ, ObjectIdGetDatum(object)},
							{Anum_pg_largeobject_pageno, F_INT4EQ, Int32GetDatum(page)}),
			  values, nulls);
}

static void
empty_object(Oid object)
{
	foreach_tuple(row, scan_to_write(LargeObjectRelationId, LargeObjectLOidPNIndexId,
									 {Anum_pg_largeobject_loid, F_OIDEQ, ObjectIdGetDatum(object)}))
		CatalogTupleDelete(row->rel, &row->tuple->t_self);
}

void
large_object_drop(Oid object)
{
	ObjectAddress address;

	ObjectAddressSet(address, LargeObjectRelationId, object);
	LargeObjectDrop(object);
	deleteSharedDependencyRecordsFor(LargeObjectRelationId, object, 0);
	DeleteComments(object, LargeObjectRelationId, 0);
	DeleteSecurityLabel(&address);
}

bool
large_object_any_listed(void)
{
	Oid			list = relid_by_name("quorum", "_own_large_object");

	return OidIsValid(tables_catalog_oid()) && OidIsValid(list) && internal_sql_has_rows(list);
}

static bool
is_listed(Oid object)
{
	return large_object_any_listed() &&
		internal_sql_value("SELECT 1 FROM quorum._own_large_object WHERE object = $1", SQL_OID(object)) != NULL;
}

/*
 * Is it a local object, whose changes stay on this server? Members of 1.1 send the changes of
 * listed objects like any others. But one whose join has stopped at such an object has to be able
 * to remove it.
 */
bool
large_object_stays_apart(Oid object)
{
	if (entry_predates(PGQ_V1_2))
		return member_is(MEMBER_LOADING) && member_is(MEMBER_CANNOT_APPLY) && is_listed(object);
	return is_listed(object) && internal_sql_value("SELECT 1 FROM quorum._shared_large_object WHERE object = $1", SQL_OID(object)) == NULL;
}

void
large_object_unlist(Oid object)
{
	if (is_listed(object))
		(void) internal_sql_value("DELETE FROM quorum._own_large_object WHERE object = $1", SQL_OID(object));
}

void
large_object_report_collision(Oid object)
{
	ereport(ERROR,
			(errcode(ERRCODE_DUPLICATE_OBJECT),
			 errmsg("large object %u exists both on this server and in the cluster", object),
			 errdetail("Large objects of two servers are never merged."),
			 errhint("Remove it here with lo_unlink().")));
}

void
large_object_forget_differences(void)
{
	const char *orphan;
	Oid			last = InvalidOid;

	if (large_object_any_listed())
		LockRelationOid(LargeObjectMetadataRelationId, ShareLock);	/* see stays_apart() */
	(void) internal_sql_get_result("DELETE FROM quorum._own_large_object");
	(void) internal_sql_get_result("DELETE FROM quorum.difference WHERE table_id = " CppAsString2(LARGE_OBJECTS_TABLE_ID));

	/* PostgreSQL keeps the pages that one transaction appends while another removes their object. */
	while ((orphan = internal_sql_value("SELECT loid FROM pg_largeobject WHERE loid > $1 "
										"AND NOT EXISTS (SELECT FROM pg_largeobject_metadata WHERE oid = loid) ORDER BY 1 LIMIT 1", SQL_OID(last))) != NULL)
	{
		last = atooid(orphan);
		if (!LargeObjectExists(last))	/* the query's snapshot may be old */
			empty_object(last);
	}
}

void
large_object_drop_all(bool spare_own)
{
	SavedRole	saved;
	Oid			last = InvalidOid;
	uint64		found;

	if (!spare_own)
		large_object_forget_differences();

	/*
	 * Work in batches, so that millions of objects do not fill the memory. `last` moves on past the
	 * objects that we have dropped, which the next query's snapshot might still show.
	 */
	do
	{
		internal_sql_begin(&saved);
		internal_sql_execute(psprintf("SELECT oid FROM pg_largeobject_metadata m WHERE oid > '%u' "
									  "AND NOT EXISTS (SELECT FROM quorum._own_large_object WHERE object = m.oid) ORDER BY 1 LIMIT 1000", last));
		found = SPI_processed;
		for (uint64 i = 0; i < found; i++)
			large_object_drop(last = atooid(internal_sql_text(i, 1)));
		internal_sql_end(&saved);
	} while (found > 0);
}

static void
apply_define(const WsRecord *record)
{
	const char *fields[3];
	const char *at = record->chunk.data;
	const char *end = at + record->chunk.len;

	/* The three fields are owner, privileges and comment, each with a terminating zero. */
	for (int i = 0; i < lengthof(fields); i++)
	{
		fields[i] = at;
		at += strnlen(at, end - at);
		if (at++ == end)
			report_unreadable("a large object in the log", "its definition is incomplete", false);
	}

	/*
	 * If the OID is free, a row of the list is left from a local object that was removed. If a
	 * local object has it, stop instead of overwriting that object.
	 */
	if (!LargeObjectExists(record->object_id))
		large_object_unlist(record->object_id);
	else if (large_object_stays_apart(record->object_id))
		large_object_report_collision(record->object_id);
	large_object_define(record->object_id, fields[0], fields[1], fields[2]);
}

static bool
has_replica(Oid object)
{
	return LargeObjectExists(object) && !large_object_stays_apart(object);
}

void
large_object_apply(const WsRecord *record)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum large object", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(scratch);

	conflict_note_table("pg_largeobject");

	/*
	 * A record for an object that is missing here, or is a local one, is ignored. So a member that
	 * differs in its large objects goes on applying the log.
	 */
	switch (record->object_action)
	{
		case LO_DEFINE:
			apply_define(record);
			break;
		case LO_PAGE:
			if (has_replica(record->object_id))
				large_object_store_page(record->object_id, (int32) record->object_page, record->chunk.data, record->chunk.len);
			break;
		case LO_EMPTY:
			if (has_replica(record->object_id))
				empty_object(record->object_id);
			break;
		case LO_DROP:
			if (has_replica(record->object_id))
				large_object_drop(record->object_id);
			break;
		case LO_DROP_ALL:
			large_object_drop_all(false);
			break;
		default:
			report_unreadable("a large object in the log", "action is unknown", true);
	}
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
}
