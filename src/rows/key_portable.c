/*-------------------------------------------------------------------------
 *
 * key_portable.c
 *		Keeping out of certification keys whatever members may disagree on.
 *
 * Two members that insert the same unique value must compute the same key. If they did not,
 * certification would see no conflict, and both would commit a duplicate. But members may differ in
 * PostgreSQL's major version, in the versions of ICU, libc and extensions, and in the signedness of
 * char. Only byte order and word size are the same: the transport refuses other peers.
 *
 * This file guarantees that equal values get equal keys on all members. Whatever might differ is
 * left out of the key. Different values can then share a key, which is called "inexact" (keys.c).
 * That can cause a needless conflict, but never hides one.
 *
 * - Values. Only the types listed here are hashed by their own functions, whose results PostgreSQL
 *   keeps stable because hash indexes survive pg_upgrade. Any other column is left out. So is a
 *   column under a nondeterministic collation, whose hash is that of an ICU sort key, and an
 *   expression whose value a library decides.
 * - Case. Newer versions of Unicode give more characters a lower case, but none of them one in
 *   ASCII. So for an index such as lower(email) we hash the ASCII characters, and only the places
 *   of the others. The key is exact if there are no others.
 * - Rows. A stored row has the same text on all members. That identifies it where its primary key
 *   cannot be hashed exactly.
 * - Names. Each major has new keywords, and quotes them. We ignore quotes.
 * - Indexes. Majors parse and print expressions differently, so an index is known only by the names
 *   of the columns that it uses.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/sysattr.h"
#include "access/transam.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/formatting.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/unfolded_index.h"
#include "lib/backend_util.h"
#include "rows/capture.h"
#include "rows/keys_internal.h"
#include "rows/tables.h"

#define MAX_HASHED_BYTES	1024

/* How far the value of an expression can differ between members. */
typedef enum Variation
{
	VARIES_NOT,
	VARIES_OUTSIDE_ASCII,
	VARIES_FREELY
} Variation;

static const char *const citext_hashes[] = {"citext_hash*", NULL};

/* ---------- text ---------- */

char *
keys_without_quotes(const char *name)
{
	char	   *bare = palloc0(strlen(name) + 1);
	int			len = 0;

	/* Backslashes protect the quotes of names in arrays. */
	for (; *name != '\0'; name++)
		if (*name != '"' && *name != '\\')
			bare[len++] = *name;
	return bare;
}

uint64
keys_hash_name(const char *name, uint64 seed)
{
	char	   *bare = keys_without_quotes(name);
	uint64		hash = hash_bytes_extended((const unsigned char *) bare, strlen(bare), seed);

	pfree(bare);
	return hash;
}

uint64
keys_hash_case_mapped(Datum value, bool to_lower, uint64 seed, bool *inexact)
{
	char	   *given = TextDatumGetCString(value);
	char	   *mapped = to_lower ? str_tolower(given, strlen(given), DEFAULT_COLLATION_OID) : given;
	unsigned char *kept = (unsigned char *) mapped;
	int			len = 0;
	uint64		hash;

	/*
	 * Keep the ASCII characters, and reduce each run of other bytes to one marker. The length of a
	 * run must not count, since a character and its lower case can differ in length.
	 */
	for (const char *c = mapped; *c != '\0'; c++)
	{
		if (!IS_HIGHBIT_SET(*c))
			kept[len++] = *c;
		else if (len == 0 || kept[len - 1] != HIGHBIT)
		{
			kept[len++] = HIGHBIT;
			*inexact = true;
		}
	}
	hash = hash_bytes_extended(kept, len, seed);
	if (mapped != given)
		pfree(mapped);
	pfree(given);
	return hash;
}

/* ---------- types ---------- */

static bool
is_listed_type(Oid type)
{
	switch (type)
	{
		case BOOLOID:
		case BPCHAROID:
		case BYTEAOID:
		case CIDROID:
		case DATEOID:
		case FLOAT4OID:
		case FLOAT8OID:
		case INETOID:
		case INT2OID:
		case INT4OID:
		case INT8OID:
		case INTERVALOID:
		case JSONBOID:
		case MACADDR8OID:
		case MACADDROID:
		case NAMEOID:
		case NUMERICOID:
		case OIDOID:
		case PG_LSNOID:
		case TEXTOID:
		case TIDOID:
		case TIMEOID:
		case TIMESTAMPOID:
		case TIMESTAMPTZOID:
		case TIMETZOID:
		case UUIDOID:
		case VARCHAROID:
		case XID8OID:
			return true;
		default:
			/* The extension's own types have hash functions that we keep stable. */
			return tables_is_own_namespace(GetSysCacheOid1(TYPEOID, Anum_pg_type_typnamespace, ObjectIdGetDatum(type)));
	}
}

/* Does the type's own hash function give the same result on all members? */
static bool
has_portable_hash(Oid type, Oid collation)
{
	bool		portable = true;
	TupleDesc	desc;

	check_stack_depth();
	type = getBaseType(type);
	if (OidIsValid(collation) && !get_collation_isdeterministic(collation))
		return false;
	if (type_is_array(type))
		return has_portable_hash(get_element_type(type), collation);

	/* The hash of a container is made of those of its parts. */
	switch (get_typtype(type))
	{
		case TYPTYPE_RANGE:
			return has_portable_hash(get_range_subtype(type), get_range_collation(type));
		case TYPTYPE_MULTIRANGE:
			return has_portable_hash(get_multirange_range(type), InvalidOid);
		case TYPTYPE_COMPOSITE:
			desc = lookup_rowtype_tupdesc(type, -1);
			for (int i = 0; i < desc->natts; i++)
				if (!TupleDescAttr(desc, i)->attisdropped)
					portable &= has_portable_hash(TupleDescAttr(desc, i)->atttypid, TupleDescAttr(desc, i)->attcollation);
			ReleaseTupleDesc(desc);
			return portable;
		default:
			return is_listed_type(type);
	}
}

/* The name of a function's C code, which is more stable than its SQL name and signature. */
static char *
symbol_of(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	bool		isnull;
	char	   *symbol;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for function %u", function);
	symbol = TextDatumGetCString(SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosrc, &isnull));
	ReleaseSysCache(tuple);
	return symbol;
}

/* ---------- values that queries compare ---------- */

Oid
keys_equality_family(Oid type)
{
	const TypeCacheEntry *entry = lookup_type_cache(type, TYPECACHE_HASH_OPFAMILY | TYPECACHE_HASH_EXTENDED_PROC);

	if (!OidIsValid(entry->hash_extended_proc))
		return InvalidOid;
	if (type >= FirstNormalObjectId)
		return name_is_listed(symbol_of(entry->hash_extended_proc), citext_hashes) ?
			entry->hash_opf : InvalidOid;
	return type != JSONBOID && is_listed_type(type) ? entry->hash_opf : InvalidOid;
}

uint64
keys_hash_equal(Oid type, Datum value)
{
	bool		inexact;

	if (type >= FirstNormalObjectId)
		return keys_hash_case_mapped(value, true, 0, &inexact);

	/*
	 * A long value is not worth fetching from TOAST. Equal ones have the same length, so use that.
	 */
	if ((type == TEXTOID || type == VARCHAROID || type == BYTEAOID) && toast_raw_datum_size(value) > MAX_HASHED_BYTES)
		return toast_raw_datum_size(value);
	return DatumGetUInt64(FunctionCall2Coll(&lookup_type_cache(type, TYPECACHE_HASH_EXTENDED_PROC_FINFO)->hash_extended_proc_finfo,
											C_COLLATION_OID, value, Int64GetDatum(0)));
}

/* ---------- expressions ---------- */

/* Is it a built-in function that asks Unicode's tables, a collation or the floating-point unit? */
static bool
asks_library(Oid function, void *context)
{
	static const char *const symbols[] = {
		"lower*", "upper*", "initcap*", "casefold*", "unicode_*", "regexp_*", "textregex*",
		"texticregex*", "texticlike*", "texticnlike*", "text_l*", "text_g*", "text_smaller*",
		"bttextcmp*", "to_tsvector*", "jsonb_to_tsvector*", "json_to_tsvector*", NULL
	};

	/* left() is harmless, but its symbol "text_left" would match the prefix of the comparisons. */
	if (function >= FirstNormalObjectId || function == F_LEFT)
		return false;
	if (get_func_rettype(function) == FLOAT4OID || get_func_rettype(function) == FLOAT8OID)
		return true;
	return name_is_listed(symbol_of(function), symbols);
}

static bool
asks_library_walker(Node *node, void *context)
{
	if (node == NULL)
		return false;
	/* GREATEST and LEAST call no function that a walker would find. */
	if (IsA(node, MinMaxExpr) && OidIsValid(((MinMaxExpr *) node)->inputcollid))
		return true;
	return check_functions_in_node(node, asks_library, context) ||
		expression_tree_walker(node, asks_library_walker, context);
}

/* How far can the value of an index expression differ between members? */
static Variation
variation_of(Node *node)
{
	Oid			function = IsA(node, FuncExpr) ? ((FuncExpr *) node)->funcid : InvalidOid;
	Variation	variation = VARIES_NOT;
	List	   *parts;

	check_stack_depth();
	if (IsA(node, RelabelType))
		return variation_of((Node *) ((RelabelType *) node)->arg);
	if (IsA(node, CollateExpr))
		return variation_of((Node *) ((CollateExpr *) node)->arg);

	/* These map case. A user's function promises to be immutable, but may well do that too. */
	if (function == F_LOWER_TEXT || function == F_UPPER_TEXT || (function >= FirstNormalObjectId && exprType(node) == TEXTOID) ||
		(OidIsValid(function) && strcmp(symbol_of(function), "casefold") == 0))
		variation = VARIES_OUTSIDE_ASCII;

	/*
	 * Trimming, joining and choosing text keep a difference outside ASCII where it is. Any other
	 * operation on such a value could spread it, and so the result varies freely.
	 */
	if (variation != VARIES_NOT || function == F_BTRIM_TEXT || function == F_LTRIM_TEXT || function == F_RTRIM_TEXT)
		parts = ((FuncExpr *) node)->args;
	else if (IsA(node, OpExpr) && get_opcode(((OpExpr *) node)->opno) == F_TEXTCAT)
		parts = ((OpExpr *) node)->args;
	else if (IsA(node, CoalesceExpr))
		parts = ((CoalesceExpr *) node)->args;
	else
		return asks_library_walker(node, NULL) ? VARIES_FREELY : VARIES_NOT;
	foreach_ptr(Node, part, parts)
	{
		Variation	of_part = variation_of(part);

		variation = Max(variation, of_part);
	}
	return variation;
}

Node *
keys_stored_expression(Relation index, int i)
{
	const int16 *attnums = index->rd_index->indkey.values;
	int			nexpressions = 0;

	if (attnums[i] != 0)
		return NULL;
	for (int c = 0; c < i; c++)
		nexpressions += attnums[c] == 0;
	return list_nth(unfolded_index_node(index->rd_indextuple, Anum_pg_index_indexprs),
					nexpressions);
}

/* ---------- indexes ---------- */

HashMethod
keys_portable_method(const KeyColumn *column, Oid type, Relation index, int i)
{
	Node	   *expression = keys_stored_expression(index, i);
	Variation	variation = expression ? variation_of(expression) : VARIES_NOT;
	Oid			function = column->function.fn_oid;

	if (column->method == HASH_NONE || variation == VARIES_FREELY)
		return HASH_NONE;

	/* The text of a type such as regclass is a name, which majors quote differently. */
	if (column->method == HASH_TEXT)
		return keys_names_objects(type) ? HASH_NAME : HASH_TEXT;

	/* The hash function of citext maps case with the server's library. */
	if (name_is_listed(symbol_of(function), citext_hashes))
		return HASH_CITEXT;

	/* That of "char" depends on whether the processor's char is signed. */
	if (function == F_HASHCHAREXTENDED && getBaseType(type) == CHAROID)
		return HASH_IMAGE;

	/* An operator class may have its own hash function, of which we know nothing. */
	if (!has_portable_hash(type, column->collation) ||
		(function >= FirstGenbkiObjectId && !tables_is_own_namespace(get_func_namespace(function))))
		return HASH_NONE;
	if (variation == VARIES_OUTSIDE_ASCII)
		return function == F_HASHTEXTEXTENDED ? HASH_CASE_MAPPED : HASH_NONE;
	return column->method;
}

static uint64
hash_column_name(Relation rel, AttrNumber attnum)
{
	const char *name = attnum > 0 ? NameStr(TupleDescAttr(RelationGetDescr(rel), attnum - 1)->attname) : "";

	return hash_bytes_extended((const unsigned char *) name, strlen(name), 0);
}

/*
 * Hashes the names of the columns that the expression uses. It is a sum, since the order of columns
 * may differ between partitions.
 */
static uint64
hash_used_columns(Relation rel, Node *expression, char role)
{
	Bitmapset  *columns = NULL;
	uint64		sum = 0;
	int			member = -1;

	pull_varattnos(expression, 1, &columns);
	while ((member = bms_next_member(columns, member)) >= 0)
		sum += hash_column_name(rel, member + FirstLowInvalidHeapAttributeNumber);
	return keys_mix(sum, role);
}

uint64
keys_portable_seed(uint32 table_id, Relation rel, Relation index)
{
	uint64		seed = keys_seed(table_id, index->rd_index->indisexclusion ? 'X' : 'U');
	Node	   *predicate = unfolded_index_node(index->rd_indextuple, Anum_pg_index_indpred);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		Node	   *expression = keys_stored_expression(index, i);

		seed = keys_mix(seed, expression ? hash_used_columns(rel, expression, 'E') :
						hash_column_name(rel, index->rd_index->indkey.values[i]));
	}
	return predicate ? keys_mix(seed, hash_used_columns(rel, predicate, 'P')) : seed;
}
