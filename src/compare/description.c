/*-------------------------------------------------------------------------
 *
 * description.c
 *		Turning catalog rows into facts that are the same on all members.
 *
 * A description lists columns of catalog rows, with names in the place of OIDs. Nothing in it may
 * depend on the numbers of columns, on the major version, or on whether the object was made by its
 * statement or restored from a dump. A needless difference would refuse a user's statement, or make
 * a member rebuild itself.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_type.h"
#include "catalog/system_fk_info.h"
#include "executor/spi.h"
#include "port/pg_crc32c.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "lib/backend_util.h"
#include "compare/description.h"
#include "compare/object_digest.h"

#define MAX_COLUMNS	24
#define POSIX_COLLATION	951		/* PostgreSQL 18 has no name for this OID */

/* The privileges of PostgreSQL 15. From 17 on, ALL includes MAINTAIN. */
#define COMMON_PRIVILEGES	((ACL_ALTER_SYSTEM << 1) - 1)

typedef struct Column
{
	AttrNumber	number;
	Oid			type;
	Oid			refers_to;		/* the catalog that has its OIDs */
	bool		is_unordered;	/* an array of options */
} Column;

bool		digests_have_old_form = false;

/* ---------- reading catalogs ---------- */

/*
 * Copies of the rows whose first one or two indexed columns have these OIDs, in the index's order.
 * In pg_attribute, the second is a column's number. Without a snapshot, the newest rows are read.
 */
List *
catalog_rows_by_oid(Relation catalog, Snapshot snapshot, Oid index, AttrNumber key, Oid first,
					Oid second)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *tuples = NIL;

	ScanKeyInit(&keys[0], key, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(first));
	if (index == AttributeRelidNumIndexId)
		ScanKeyInit(&keys[1], Anum_pg_attribute_attnum, BTEqualStrategyNumber, F_INT2EQ,
					Int16GetDatum((int16) second));
	else
		ScanKeyInit(&keys[1], (AttrNumber) (key + 1), BTEqualStrategyNumber, F_OIDEQ,
					ObjectIdGetDatum(second));
	scan = systable_beginscan(catalog, index, true, snapshot, OidIsValid(second) ? 2 : 1, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		tuples = lappend(tuples, heap_copytuple(tuple));
	systable_endscan(scan);
	return tuples;
}

/*
 * The catalog to which the OIDs in a column refer, by PostgreSQL's own list of such references; or
 * InvalidOid.
 */
static Oid
referenced_catalog(Oid catalog, const char *column)
{
	const char *wanted = psprintf("{%s}", column);

	for (int i = 0; i < lengthof(sys_fk_relationships); i++)
	{
		if (sys_fk_relationships[i].fk_table == catalog &&
			strcmp(sys_fk_relationships[i].fk_columns, wanted) == 0)
			return sys_fk_relationships[i].pk_table;
	}
	return InvalidOid;
}

static void
look_up_columns(Rows *rows, TupleDesc descriptor)
{
	char	   *rest;
	MemoryContext old;

	rows->columns = MemoryContextAlloc(CacheMemoryContext, MAX_COLUMNS * sizeof(Column));
	rows->ncolumns = 0;
	for (char *name = strtok_r(pstrdup(rows->names), " ", &rest); name != NULL;
		 name = strtok_r(NULL, " ", &rest))
	{
		Column	   *column = &rows->columns[rows->ncolumns];

		Assert(rows->ncolumns < MAX_COLUMNS);
		column->number = (AttrNumber) SPI_fnumber(descriptor, name + (name[0] == '?'));
		Assert(column->number > 0 || name[0] == '?');
		if (column->number <= 0)
			continue;
		rows->ncolumns++;
		column->type = SPI_gettypeid(descriptor, column->number);
		column->refers_to = referenced_catalog(rows->catalog, name);
		column->is_unordered = strstr(name, "options") != NULL || strcmp(name, "proconfig") == 0 ||
			strcmp(name, "polroles") == 0;
	}

	/* The descriptor is set last, since it says that the lookup is complete. */
	old = MemoryContextSwitchTo(CacheMemoryContext);
	rows->descriptor = CreateTupleDescCopy(descriptor);
	MemoryContextSwitchTo(old);
}

static List *
read_rows(const Description *description, Rows *rows, Oid index, AttrNumber key, Oid first,
		  Oid second)
{
	Snapshot	snapshot = description->scrutiny != NULL ? description->scrutiny->snapshot : NULL;
	Relation	catalog = table_open(rows->catalog, AccessShareLock);
	List	   *tuples = catalog_rows_by_oid(catalog, snapshot, index, key, first, second);

	if (rows->descriptor == NULL)
		look_up_columns(rows, RelationGetDescr(catalog));
	table_close(catalog, AccessShareLock);
	return tuples;
}

List *
rows_of_pair(const Description *description, Rows *rows, Oid first, Oid second)
{
	return read_rows(description, rows, rows->index, rows->key, first, second);
}

/* The row that begins with this OID, through the given index. Raises an error if it is gone. */
HeapTuple
row_by_oid(const Description *description, Rows *rows, Oid index, Oid object_id)
{
	List	   *tuples = read_rows(description, rows, index, 1, object_id, InvalidOid);

	if (tuples == NIL)
		elog(ERROR, "cache lookup failed for object %u of catalog %u", object_id, rows->catalog);
	return linitial(tuples);
}

/* A column of an object's row that has an OID. InvalidOid if the object does not exist. */
Oid
catalog_oid_in_row(Oid class_id, Oid index, Oid object_id, AttrNumber column)
{
	Relation	catalog = table_open(class_id, AccessShareLock);
	List	   *tuples = catalog_rows_by_oid(catalog, NULL, index, 1, object_id, InvalidOid);
	bool		isnull;
	Datum		value = tuples != NIL ?
		heap_getattr(linitial(tuples), column, RelationGetDescr(catalog), &isnull) :
		ObjectIdGetDatum(InvalidOid);

	table_close(catalog, AccessShareLock);
	return DatumGetObjectId(value);
}

/* ---------- names ---------- */

char *
object_label(const ObjectAddress *object)
{
	return psprintf("%s %s", getObjectTypeDescription(object, false),
					printed_sql_plain_identity(object->classId, object->objectId));
}

/*
 * The OIDs of PostgreSQL's own types and first collations are fixed, and cost less than their
 * names. But those of ucs_basic and later collations are fixed only from 16 on.
 */
const char *
name_of(const Description *description, Oid class_id, Oid object_id)
{
	const bool	is_fixed = class_id == TypeRelationId ||
		(class_id == CollationRelationId &&
		 (has_old_form(description) || object_id == DEFAULT_COLLATION_OID ||
		  (description->scrutiny == NULL &&
		   (object_id == C_COLLATION_OID || object_id == POSIX_COLLATION))));
	const char *name;

	if (!OidIsValid(object_id))
		return "";
	if (object_id < FirstGenbkiObjectId && is_fixed)
		return psprintf("%u", object_id);

	/* For a type or a function that has been dropped, PostgreSQL returns an empty name. */
	name = printed_sql_plain_identity(class_id, object_id);
	if (name[0] == '\0')
		elog(ERROR, "cache lookup failed for object %u of catalog %u", object_id, class_id);
	return name;
}

/* Unlike get_attname(), this keeps to the snapshot. Number 0 has an empty name. */
const char *
name_of_column(const Description *description, Oid relid, int number)
{
	static Rows columns = {AttributeRelationId, AttributeRelidNumIndexId, 1, ""};
	List	   *tuples;

	if (number <= 0)
		return "";
	tuples = rows_of_pair(description, &columns, relid, number);
	if (tuples == NIL)
		elog(ERROR, "cache lookup failed for attribute %d of relation %u", number, relid);
	return NameStr(FORM(pg_attribute, linitial(tuples))->attname);
}

/* ---------- describing values ---------- */

Description
begin_description(Scrutiny *scrutiny, Oid relid)
{
	Description description = {.scrutiny = scrutiny,.relid = relid};

	initStringInfo(&description.facts);
	return description;
}

void
put_fact(Description *description, const char *fact)
{
	appendStringInfoString(&description->facts, fact);
	appendStringInfoChar(&description->facts, '|');
}

static int
compare_strings(const ListCell *a, const ListCell *b)
{
	return strcmp(lfirst(a), lfirst(b));
}

static void
put_unordered(Description *description, List *facts)
{
	list_sort(facts, compare_strings);
	for (int i = 0; i < list_length(facts); i++)
	{
		if (i == 0 || strcmp(list_nth(facts, i - 1), list_nth(facts, i)) != 0)
			put_fact(description, list_nth(facts, i));
	}
}

/*
 * Takes text that only members of one major can compare. The checksums are added up, since the
 * details of an object come in any order. The length of the facts tells where the text belongs.
 */
void
put_layout(Description *description, const StringInfoData *layout)
{
	pg_crc32c	crc = (pg_crc32c) description->facts.len;

	Assert(description->scrutiny != NULL);
	COMP_CRC32C(crc, layout->data, layout->len);
	FIN_CRC32C(crc);
	description->scrutiny->layout += crc;
}

/* Takes the result of a function such as pg_get_expr(). */
void
put_printed(Description *description, Datum sql)
{
	StringInfo	layout = description->scrutiny != NULL ? makeStringInfo() : NULL;

	printed_sql_append_essence(&description->facts, layout, TextDatumGetCString(sql),
							   &description->unordered);
	description->has_sql = true;
	if (layout == NULL)
		return;
	put_layout(description, layout);
	description->scrutiny->has_printed = true;
}

void
put_definition(Description *description, Oid printer, Oid object_id)
{
	put_printed(description,
				OidFunctionCall2(printer, ObjectIdGetDatum(object_id), BoolGetDatum(true)));
}

/*
 * Adds what each grantee may do. The grantors are left out, since a dump may change them. So the
 * items of one grantee are merged; put_unordered() then drops the repetitions.
 */
static void
put_privileges(Description *description, const Acl *acl)
{
	List	   *privileges = NIL;

	for (int i = 0; i < ACL_NUM(acl); i++)
	{
		const Oid	grantee = ACL_DAT(acl)[i].ai_grantee;
		uint32		granted = 0;
		uint32		grantable = 0;

		for (const AclItem *item = ACL_DAT(acl); item < ACL_DAT(acl) + ACL_NUM(acl); item++)
		{
			granted |= item->ai_grantee == grantee ?
				ACLITEM_GET_PRIVS(*item) & COMMON_PRIVILEGES : 0;
			grantable |= item->ai_grantee == grantee ?
				ACLITEM_GET_GOPTIONS(*item) & COMMON_PRIVILEGES : 0;
		}
		if (granted != 0)
			privileges = lappend(privileges,
								 psprintf("%s %x %x",
										  name_of(description, AuthIdRelationId, grantee),
										  granted, grantable));
	}
	put_unordered(description, privileges);
}

/* An array of OIDs or of options. Recent minor versions keep pg_attver among a column's options. */
static void
put_array(Description *description, const Column *column, Datum array)
{
	ArrayIterator iterator = array_create_iterator(DatumGetArrayTypeP(array), 0, NULL);
	List	   *items = NIL;
	Datum		value;
	bool		isnull;

	while (array_iterate(iterator, &value, &isnull))
	{
		const char *item = OidIsValid(column->refers_to) ?
			name_of(description, column->refers_to, DatumGetObjectId(value)) :
			printed_sql_plain_option(TextDatumGetCString(value), description->scrutiny != NULL);

		if (!column->is_unordered)
			put_fact(description, item);
		else if (strncmp(item, "pg_attver=", strlen("pg_attver=")) != 0)
			items = lappend(items, pstrdup(item));
	}
	put_unordered(description, items);
}

/* Adds the value of one catalog column, in a form that does not depend on this server's OIDs. */
static void
put_value(Description *description, const Column *column, Datum value)
{
	Oid			output;
	bool		is_varlena;
	const char *printed;

	if (column->type == ACLITEMARRAYOID)
		put_privileges(description, DatumGetAclP(value));
	else if (column->type == PG_NODE_TREEOID)
	{
		/* With a relation, printing takes as long as that has columns. */
		const Oid	relid = strstr(TextDatumGetCString(value), "{VAR ") != NULL ?
			description->relid : InvalidOid;

		put_printed(description, OidFunctionCall3(F_PG_GET_EXPR_PG_NODE_TREE_OID_BOOL, value,
												  ObjectIdGetDatum(relid), BoolGetDatum(true)));
	}
	else if (column->type == OIDOID || column->type == REGPROCOID)
		appendStringInfoString(&description->facts,
							   name_of(description, column->refers_to, DatumGetObjectId(value)));
	else if (OidIsValid(column->refers_to) || column->is_unordered)
		put_array(description, column, value);
	else if (column->type == BOOLOID || column->type == CHAROID)
		appendStringInfoChar(&description->facts, DatumGetChar(value));
	else
	{
		getTypeOutputInfo(column->type, &output, &is_varlena);
		printed = OidOutputFunctionCall(output, value);

		/* Newer majors have NULL for a statistics target of -1. */
		if (strcmp(printed, "-1") != 0)
			appendStringInfoString(&description->facts, printed);
	}
}

/*
 * Adds the listed columns of a catalog row. Privileges that are NULL mean the owner's defaults,
 * which another member may have spelled out, so we spell them out too. For that, each list names
 * the owner before the privileges.
 */
void
put_row(Description *description, const Rows *rows, HeapTuple tuple)
{
	const bool	is_sequence = rows->catalog == RelationRelationId &&
		FORM(pg_class, tuple)->relkind == RELKIND_SEQUENCE;
	const bool	omits_owner = description->scrutiny != NULL && description->scrutiny->omits_owner;
	Oid			owner = InvalidOid;

	for (const Column *column = rows->columns; column < rows->columns + rows->ncolumns; column++)
	{
		bool		isnull;
		const Datum value = heap_getattr(tuple, column->number, rows->descriptor, &isnull);
		const bool	is_owner = column->refers_to == AuthIdRelationId && column->type == OIDOID;

		if (is_owner)
			owner = DatumGetObjectId(value);
		if (omits_owner && (is_owner || (column->type == ACLITEMARRAYOID && OidIsValid(owner))))
			continue;
		if (!isnull)
			put_value(description, column, value);
		else if (column->type == ACLITEMARRAYOID && OidIsValid(owner))
			put_privileges(description,
						   acldefault(is_sequence ? OBJECT_SEQUENCE : rows->acl_type, owner));
		appendStringInfoChar(&description->facts, '|');
	}
}

/* Ends a description, to which no fact may be added afterwards. */
char *
digest_of(Description *description)
{
	pg_crc32c	crc;

	put_unordered(description, description->unordered);
	INIT_CRC32C(crc);
	COMP_CRC32C(crc, description->facts.data, description->facts.len);
	FIN_CRC32C(crc);
	pfree(description->facts.data);
	return psprintf("%08x", crc);
}

/* Adds a row whose place among the others does not count. */
void
add_row(Description *description, const char *name, const Rows *rows, HeapTuple tuple)
{
	Description row = begin_detail(description);

	put_fact(&row, name);
	put_row(&row, rows, tuple);
	description->unordered = lappend(description->unordered, digest_of(&row));
}
