/*-------------------------------------------------------------------------
 *
 * table_digest.c
 *		quorum.table_digest: all rows of a table as one value; and the same for
 *		ranges of its key, in one pass (quorum.verify).
 *
 * Text: rows:h1h2, where h1 and h2 are sums, modulo 2^64, of two 64-bit hashes
 * of each row. A sum does not depend on the order of rows, so no sort is
 * needed; rows that are the same count as often as they occur. Columns
 * enter in their text form under fixed settings, and names of objects without
 * the quotes, on which majors disagree. Meant to find differences, not to
 * withstand forgery.
 *
 * Ranges are given by their bounds, keys in text form, ascending as the
 * identity index has them: range i holds what is not below bound i - 1 and
 * below bound i. The digest of the table is the sum of those of its ranges.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <inttypes.h>

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "catalog/pg_class.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "common/hashfn.h"
#include "executor/tuptable.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rls.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "compat.h"
#include "rows/capture.h"
#include "lib/backend_util.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "compare/table_digest.h"
#include "rows/loading/tablesync_guard.h"
#include "pg/lock_queue.h"
#include "rows/packed_value.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "lib/internal_sql.h"

PG_FUNCTION_INFO_V1(quorum_table_digest);
PG_FUNCTION_INFO_V1(quorum_range_digests);

#define ROWS_BETWEEN_LOOKS	1024	/* for a statement that waits for our lock */

int64		digest_bytes = 0;

typedef struct Ranges
{
	int			nbounds;
	int			nkeys;
	AttrNumber *attnums;		/* of the root's key columns */
	FmgrInfo   *compare;
	Oid		   *collations;
	Datum	   *values;			/* nbounds x nkeys */
} Ranges;

/* ---------- ranges ---------- */

/* The index that orders a table's ranges, or InvalidOid. One WITHOUT OVERLAPS has no order. */
Oid
digest_range_index(Relation rel)
{
	Oid			identity = tables_identity_index(rel);

	return GetSysCacheOid1(RELOID, Anum_pg_class_relam, ObjectIdGetDatum(identity)) == BTREE_AM_OID ? identity : InvalidOid;
}

/* The key is that of `keyed`, which is the root or one of its partitions. */
static void
range_columns(Ranges *ranges, Relation root, Relation keyed)
{
	Oid			indexid = digest_range_index(keyed);
	Relation	index;
	int			nkeys;

	if (!OidIsValid(indexid))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("table \"%s\" has no key that divides it into ranges", RelationGetRelationName(root))));
	index = index_open(indexid, AccessShareLock);
	nkeys = index->rd_index->indnkeyatts;
	ranges->nkeys = nkeys;
	ranges->attnums = palloc_array(AttrNumber, nkeys);
	ranges->compare = palloc_array(FmgrInfo, nkeys);
	ranges->collations = palloc_array(Oid, nkeys);
	for (int i = 0; i < nkeys; i++)
	{
		ranges->attnums[i] = get_attnum(RelationGetRelid(root),
										get_attname(RelationGetRelid(keyed), index->rd_index->indkey.values[i], false));
		ranges->collations[i] = index->rd_indcollation[i];
		fmgr_info(index_getprocid(index, i + 1, BTORDER_PROC), &ranges->compare[i]);
	}
	index_close(index, AccessShareLock);
}

static void
read_ranges(Ranges *ranges, Relation root, Relation keyed, ArrayType *bounds)
{
	Datum	   *texts;

	deconstruct_array(bounds, TEXTOID, -1, false, TYPALIGN_INT, &texts, NULL, &ranges->nbounds);
	if (ranges->nbounds == 0)
		return;
	range_columns(ranges, root, keyed);
	ranges->values = palloc_array(Datum, ranges->nbounds * ranges->nkeys);
	for (int at = 0; at < ranges->nbounds; at++)
	{
		/* One bound: an array of the key's columns in text form. */
		const Datum *parts = part_split_key(TextDatumGetCString(texts[at]), ranges->nkeys);

		for (int i = 0; i < ranges->nkeys; i++)
			ranges->values[at * ranges->nkeys + i] =
				part_read_value(TupleDescAttr(root->rd_att, ranges->attnums[i] - 1), parts[i]);
	}
}

/* Which range a row belongs to. map: from the root's columns to the row's. */
static int
range_of(const Ranges *ranges, TupleTableSlot *slot, const AttrMap *map)
{
	int			low = 0;
	int			high = ranges->nbounds;

	while (low < high)
	{
		int			middle = low + (high - low) / 2;
		int32		order = 0;

		for (int i = 0; i < ranges->nkeys && order == 0; i++)
		{
			bool		isnull;
			Datum		value = slot_getattr(slot, map->attnums[ranges->attnums[i] - 1], &isnull);

			order = DatumGetInt32(FunctionCall2Coll(&ranges->compare[i], ranges->collations[i], value,
													ranges->values[middle * ranges->nkeys + i]));
		}
		if (order >= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* ---------- rows ---------- */

/* How a column enters the digest. */
typedef enum ColumnForm
{
	FORM_TEXT,
	FORM_UNQUOTED,				/* it contains names of objects */
	FORM_NAMES_ONLY,			/* likewise, and the OIDs of dropped ones do not count */
	FORM_COMMON_NAME			/* one name in a view, which counts only if is_common_object() */
} ColumnForm;

/*
 * A view may name objects that some members lack (rows/packed_value.h), and no member knows what
 * the others lack. But all have the built-in objects and the replicated tables. The trigger marks
 * such a table, and can be looked up without a lock on it.
 */
static bool
is_common_object(Oid output_function, Oid object)
{
	return object < FirstGenbkiObjectId ||
		(output_function == F_REGCLASSOUT && OidIsValid(get_trigger_oid(object, CAPTURE_TRIGGER, true)));
}

/* The first role may have another name on each member, and schema public another OID. */
static bool
may_name_common_object(Oid type)
{
	type = getBaseType(type);
	return value_is_object_name(type) && type != ACLITEMOID && type != REGROLEOID && type != REGNAMESPACEOID;
}

/*
 * A dropped object prints as its OID, which differs between members. That is no damage, and no
 * repair could change it, so the background comparison leaves out words that can be such an OID.
 */
static void
remove_oids(char *value)
{
	const size_t min_digits = 5;	/* of FirstNormalObjectId */
	char	   *to = value;

	for (const char *from = value; *from != '\0';)
	{
		size_t		length = Max(strcspn(from, "{}(),\"\\"), 1);

		if (length < min_digits || strspn(from, "0123456789") < length)
			to = (char *) memmove(to, from, length) + length;
		from += length;
	}
	*to = '\0';
}

static void
digest_row(Digest *digest, TupleTableSlot *slot, const int *columns, FmgrInfo *outputs, const ColumnForm *forms, int ncolumns)
{
	StringInfoData text;

	initStringInfo(&text);
	slot_getallattrs(slot);
	for (int i = 0; i < ncolumns; i++)
	{
		char	   *value;
		char		length[MAXINT8LEN + 1];

		if (columns[i] < 0 || slot->tts_isnull[columns[i]] ||
			(forms[i] == FORM_COMMON_NAME &&
			 !is_common_object(outputs[i].fn_oid, DatumGetObjectId(slot->tts_values[columns[i]]))))
		{
			appendStringInfoString(&text, "n;");
			continue;
		}
		value = OutputFunctionCall(&outputs[i], slot->tts_values[columns[i]]);
		if (forms[i] != FORM_TEXT)
			value = keys_without_quotes(value);
		if (forms[i] == FORM_NAMES_ONLY)
			remove_oids(value);
		appendBinaryStringInfo(&text, length, pg_ulltoa_n(strlen(value), length));
		appendStringInfoChar(&text, ':');
		appendStringInfoString(&text, value);
	}
	digest_bytes += text.len;
	digest->rows++;
	digest->first += hash_bytes_extended((unsigned char *) text.data, text.len, 1);
	digest->second += hash_bytes_extended((unsigned char *) text.data, text.len, 2);
}

/* Every query on the table would queue up behind a schema statement that waits for us. */
static void
stop_for_waiter(Relation rel, Relation root)
{
	if (lock_queue_has_exclusive_waiter(RelationGetRelid(rel)) || lock_queue_has_exclusive_waiter(RelationGetRelid(root)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the comparison was stopped for a statement that locks the table")));
}

/* `root` gives the order of the columns; digests has one for each range. part may be NULL. */
static void
digest_relation(Digest *digests, const Ranges *ranges, Relation rel, Relation root, const TablePart *part)
{
	TupleDesc	desc = RelationGetDescr(root);
	int		   *columns = palloc(sizeof(int) * Max(desc->natts, 1));
	FmgrInfo   *outputs = palloc(sizeof(FmgrInfo) * Max(desc->natts, 1));
	ColumnForm *forms = palloc(sizeof(ColumnForm) * Max(desc->natts, 1));
	int			ncolumns = 0;
	AttrMap    *map = compat_build_attrmap_by_name(RelationGetDescr(rel), desc);
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	PartScan   *by_index = part != NULL && part->key != NULL ? part_scan_begin(rel, part) : NULL;
	TableScanDesc scan = by_index == NULL ? table_beginscan(rel, GetActiveSnapshot(), 0, NULL) : NULL;
	uint64		rows = 0;
	MemoryContext per_row = AllocSetContextCreate(CurrentMemoryContext, "table digest",
												  ALLOCSET_DEFAULT_SIZES);

	for (int i = 0; i < desc->natts; i++)
	{
		Oid			output;
		bool		varlena;

		if (TupleDescAttr(desc, i)->attisdropped)
			continue;
		getTypeOutputInfo(TupleDescAttr(desc, i)->atttypid, &output, &varlena);
		fmgr_info(output, &outputs[ncolumns]);
		forms[ncolumns] = keys_names_objects(TupleDescAttr(desc, i)->atttypid) ?
			FORM_UNQUOTED : FORM_TEXT;
		if (forms[ncolumns] == FORM_UNQUOTED && part != NULL)
			forms[ncolumns] = FORM_NAMES_ONLY;
		/* A rewrite can leave values in a virtual column, which nothing reads or copies. They count as NULL. */
		if (TupleDescAttr(desc, i)->attgenerated == ATTRIBUTE_GENERATED_VIRTUAL)
			columns[ncolumns++] = -1;
		/* So do a view's names of objects that some members may lack. */
		else if (forms[ncolumns] == FORM_UNQUOTED && root->rd_rel->relkind == RELKIND_MATVIEW)
		{
			forms[ncolumns] = FORM_COMMON_NAME;
			columns[ncolumns++] = may_name_common_object(TupleDescAttr(desc, i)->atttypid) ? map->attnums[i] - 1 : -1;
		}
		else
			columns[ncolumns++] = map->attnums[i] - 1;
	}
	while (by_index != NULL ? part_scan_next(by_index, slot) : table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		MemoryContext old = MemoryContextSwitchTo(per_row);

		CHECK_FOR_INTERRUPTS();
		if (part != NULL && ++rows % ROWS_BETWEEN_LOOKS == 0)
			stop_for_waiter(rel, root);
		digest_row(&digests[ranges->nbounds > 0 ? range_of(ranges, slot, map) : 0],
				   slot, columns, outputs, forms, ncolumns);
		MemoryContextSwitchTo(old);
		MemoryContextReset(per_row);
	}
	if (by_index != NULL)
		part_scan_end(by_index);
	else
		table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(per_row);
}

/* The relation that has the rows of this part. */
static Relation
open_part(Relation root, const TablePart *part)
{
	Oid			relid = RelationGetRelid(root);

	if (part->partition != NULL)
	{
		List	   *names = textToQualifiedNameList(cstring_to_text(part->partition));

		relid = RangeVarGetRelid(makeRangeVarFromNameList(names), NoLock, true);
		if (!list_member_oid(find_all_inheritors(RelationGetRelid(root), AccessShareLock, NULL), relid))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_TABLE),
					 errmsg("the table has no partition %s", part->partition)));
	}
	return table_open(relid, AccessShareLock);
}

static void
check_key(Relation rel, const TablePart *part)
{
	const char *key = part_key(rel);

	if (key == NULL || strcmp(key, part->key) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" has no index that identifies its rows by (%s)", RelationGetRelationName(rel), part->key)));
}

/* As seen by the current snapshot, partitions included. part and bounds may be NULL. */
Digest *
digest_table(Oid relid, const TablePart *part, ArrayType *bounds, int *ndigests)
{
	Relation	root = relation_open(relid, AccessShareLock);
	Relation	keyed;
	Ranges		ranges = {0};
	Digest	   *digests;
	AclResult	allowed;
	SavedRole	saved;

	if (root->rd_rel->relkind != RELKIND_RELATION && root->rd_rel->relkind != RELKIND_MATVIEW &&
		root->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is not a table", RelationGetRelationName(root))));
	allowed = pg_class_aclcheck(relid, GetUserId(), ACL_SELECT);
	if (allowed != ACLCHECK_OK)
		aclcheck_error(allowed, OBJECT_TABLE, RelationGetRelationName(root));
	if (check_enable_rls(relid, InvalidOid, true) == RLS_ENABLED)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("a digest of table \"%s\" would reveal rows that row-level security hides",
						RelationGetRelationName(root))));

	/* domains of a key have constraints */
	user_code_begin(&saved, root->rd_rel->relowner);
	fix_text_forms();
	WAIT_POINT_FOR("digest", "%s", RelationGetRelationName(root));
	keyed = part != NULL ? open_part(root, part) : root;
	if (part != NULL && part->key != NULL)
		check_key(keyed, part);
	if (bounds != NULL)
		read_ranges(&ranges, root, keyed, bounds);
	*ndigests = ranges.nbounds + 1;
	digests = palloc0_array(Digest, *ndigests);
	foreach_oid(member, tables_with_partitions(RelationGetRelid(keyed), AccessShareLock))
	{
		Relation	rel = table_open(member, AccessShareLock);

		if (RELKIND_HAS_STORAGE(rel->rd_rel->relkind))
			digest_relation(digests, &ranges, rel, root, part);
		table_close(rel, AccessShareLock);
	}
	if (part != NULL)
		table_close(keyed, AccessShareLock);
	user_code_end(&saved);
	relation_close(root, AccessShareLock);
	return digests;
}

char *
digest_out(const Digest *digest)
{
	return psprintf(UINT64_FORMAT ":%016llx%016llx", digest->rows,
					(unsigned long long) digest->first, (unsigned long long) digest->second);
}

/* A value that cannot be printed costs only the digests of its table. */
void
digest_append(StringInfo to, Oid relid, const TablePart *part, ArrayType *bounds)
{
	Subxact		subxact;

	subxact_begin(&subxact);
	PG_TRY();
	{
		int			n;
		const Digest *digests = digest_table(relid, part, bounds, &n);

		for (int i = 0; i < n; i++)
			appendStringInfo(to, " %s", digest_out(&digests[i]));
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		ErrorData  *edata = subxact_catch(&subxact);

		/* Too large an allocation counts as an internal error. */
		if (error_is_transient(edata->sqlerrcode) && edata->sqlerrcode != ERRCODE_INTERNAL_ERROR)
			ReThrowError(edata);
		appendStringInfo(to, " " DIGEST_FAILED "%s", edata->message);
	}
	PG_END_TRY();
}

bool
digest_in(const char *text, Digest *digest)
{
	return sscanf(text, "%" SCNu64 ":%16" SCNx64 "%16" SCNx64,
				  &digest->rows, &digest->first, &digest->second) == 3;
}

/*
 * table_digest(rel) - rows and two sums of hashes.
 */
Datum
quorum_table_digest(PG_FUNCTION_ARGS)
{
	int			n;

	if (!replication_is_applying())
		tablesync_guard_check_read(PG_GETARG_OID(0));
	PG_RETURN_TEXT_P(cstring_to_text(digest_out(digest_table(PG_GETARG_OID(0), NULL, NULL, &n))));
}

/*
 * _range_digests(rel, bounds) - the same for each range, one more than there
 * are bounds.
 */
Datum
quorum_range_digests(PG_FUNCTION_ARGS)
{
	int			n;
	Digest	   *digests = digest_table(PG_GETARG_OID(0), NULL, PG_GETARG_ARRAYTYPE_P(1), &n);
	Datum	   *texts = palloc_array(Datum, n);

	for (int i = 0; i < n; i++)
		texts[i] = CStringGetTextDatum(digest_out(&digests[i]));
	PG_RETURN_ARRAYTYPE_P(construct_array(texts, n, TEXTOID, -1, false, TYPALIGN_INT));
}
