/*-------------------------------------------------------------------------
 *
 * packed_value.c
 *		Arrays, composites and ranges of user-defined types, part by part.
 *
 * Their in-memory form holds OIDs. Their text depends on settings, and
 * PostgreSQL cannot read back all that it writes: the smallest interval, a
 * time zone of 20 hours, some XML. Their binary send format has both faults.
 * So each part travels as a column of its type would. No constraint of a
 * domain is evaluated on the way.
 *
 * Integers are 32 bits, high byte first:
 *
 *		in memory	length, bytes
 *		text		string with a terminating zero; a regproc or regoper may have its arguments
 *		array		ndim, ndim x (length, lower bound), a part for each element
 *		composite	number of live attributes, a part for each
 *		range		u8 empty, then for each bound: u8 inclusive, a part (null: infinite)
 *		multirange	number of ranges, ranges
 *		part		u8 isnull, and the value unless it is null
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <math.h>

#include "access/htup_details.h"
#include "access/toast_internals.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "common/string.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/multirangetypes.h"
#include "utils/rangetypes.h"
#include "utils/typcache.h"

#include "lib/own_table.h"
#include "lib/subxact.h"
#include "rows/former_names.h"
#include "rows/packed_value.h"

/* No text of a regclass begins like this. */
#define TOAST_PREFIX		"TOAST "

/* Few databases ever draw an OID from here on, and none many of them. */
#define FIRST_DANGLING_OID	((Oid) 1 << 31)

bool
value_is_object_name(Oid type)
{
	switch (type)
	{
		case ACLITEMOID:
		case REGPROCOID:
		case REGPROCEDUREOID:
		case REGOPEROID:
		case REGOPERATOROID:
		case REGCLASSOID:
		case REGCOLLATIONOID:
		case REGTYPEOID:
		case REGROLEOID:
		case REGNAMESPACEOID:
		case REGCONFIGOID:
		case REGDICTIONARYOID:
			return true;
		default:
			return false;
	}
}

bool
value_is_nan(Datum value, int16 typlen)
{
	return typlen == sizeof(float4) ? isnan(DatumGetFloat4(value)) : isnan(DatumGetFloat8(value));
}

static ValueForm
look_up_form(Oid type)
{
	Oid			element;
	char		typtype;

	type = getBaseType(type);
	element = get_element_type(type);
	typtype = get_typtype(type);
	if (OidIsValid(element))
		return type < FirstGenbkiObjectId && value_form(element) == VALUE_IN_MEMORY ? VALUE_IN_MEMORY : VALUE_PACKED;
	if (typtype == TYPTYPE_COMPOSITE)
		return VALUE_PACKED;
	if (type < FirstGenbkiObjectId)
		return value_is_object_name(type) || typtype == TYPTYPE_PSEUDO ? VALUE_TEXT : VALUE_IN_MEMORY;
	return typtype == TYPTYPE_RANGE || typtype == TYPTYPE_MULTIRANGE ? VALUE_PACKED : VALUE_TEXT;
}

/* The apply worker asks for each column in each of its transactions. */
ValueForm
value_form(Oid type)
{
	static uint8 built_in[FirstGenbkiObjectId]; /* the form plus 1 */

	if (type >= FirstGenbkiObjectId)
		return look_up_form(type);
	if (built_in[type] == 0)
		built_in[type] = look_up_form(type) + 1;
	return (ValueForm) (built_in[type] - 1);
}

/* The name alone cannot be read back once it is overloaded. */
static Oid
with_arguments(Oid type)
{
	return type == REGPROCOID ? REGPROCEDUREOID : type == REGOPEROID ? REGOPERATOROID : type;
}

static int
count_live_attributes(TupleDesc desc)
{
	int			n = 0;

	for (int i = 0; i < desc->natts; i++)
		n += !TupleDescAttr(desc, i)->attisdropped;
	return n;
}

/* ---------- at the origin ---------- */

static void
pack_part(StringInfo to, Oid type, Datum value, bool isnull)
{
	pq_sendbyte(to, isnull);
	if (!isnull)
		value_pack(to, type, value);
}

static void
pack_array(StringInfo to, ArrayType *array)
{
	ArrayIterator elements = array_create_iterator(array, 0, NULL);
	Datum		value;
	bool		isnull;

	pq_sendint32(to, ARR_NDIM(array));
	for (int i = 0; i < ARR_NDIM(array); i++)
	{
		pq_sendint32(to, ARR_DIMS(array)[i]);
		pq_sendint32(to, ARR_LBOUND(array)[i]);
	}
	while (array_iterate(elements, &value, &isnull))
		pack_part(to, ARR_ELEMTYPE(array), value, isnull);
	array_free_iterator(elements);
}

static void
pack_composite(StringInfo to, Oid type, HeapTupleHeader header)
{
	HeapTupleData tuple = {.t_len = HeapTupleHeaderGetDatumLength(header),.t_data = header};
	TupleDesc	desc = lookup_rowtype_tupdesc(type, -1);
	Datum	   *values = palloc_array(Datum, desc->natts);
	bool	   *isnull = palloc_array(bool, desc->natts);

	heap_deform_tuple(&tuple, desc, values, isnull);
	pq_sendint32(to, count_live_attributes(desc));
	for (int i = 0; i < desc->natts; i++)
		if (!TupleDescAttr(desc, i)->attisdropped)
			pack_part(to, TupleDescAttr(desc, i)->atttypid, values[i], isnull[i]);
	ReleaseTupleDesc(desc);
}

static void
pack_range(StringInfo to, const RangeType *range)
{
	TypeCacheEntry *type = lookup_type_cache(RangeTypeGetOid(range), TYPECACHE_RANGE_INFO);
	RangeBound	bounds[2];
	bool		empty;

	range_deserialize(type, range, &bounds[0], &bounds[1], &empty);
	pq_sendbyte(to, empty);
	for (int i = 0; i < lengthof(bounds) && !empty; i++)
	{
		pq_sendbyte(to, bounds[i].inclusive);
		pack_part(to, type->rngelemtype->type_id, bounds[i].val, bounds[i].infinite);
	}
}

static void
pack_multirange(StringInfo to, const MultirangeType *multirange)
{
	TypeCacheEntry *type = lookup_type_cache(MultirangeTypeGetOid(multirange), TYPECACHE_MULTIRANGE_INFO);

	pq_sendint32(to, multirange->rangeCount);
	for (uint32 i = 0; i < multirange->rangeCount; i++)
		pack_range(to, multirange_get_range(type->rngtype, multirange, i));
}

static void
pack_in_memory(StringInfo to, const TypeCacheEntry *type, Datum value)
{
	Datum		scratch;
	Size		len;
	const char *bytes;

	if (type->typlen == -1)
		value = PointerGetDatum(PG_DETOAST_DATUM_PACKED(value));
	bytes = value_to_bytes(value, type->typlen, type->typbyval, &scratch, &len);
	pq_sendint32(to, (uint32) len);
	pq_sendbytes(to, bytes, (int) len);
}

/*
 * The name of a TOAST table or its index contains the OID of the table that it belongs to, which
 * each member has drawn by itself. So that table's name is sent along.
 */
static char *
with_toast_parent(Oid relid, char *text)
{
	const char *name = get_rel_namespace(relid) == PG_TOAST_NAMESPACE ? get_rel_name(relid) : NULL;
	Oid			parent;

	if (name == NULL)
		return text;
	parent = atooid(name + strlen("pg_toast_"));
	if (get_rel_name(parent) == NULL)
		return text;
	return psprintf(TOAST_PREFIX "pg_toast.%s %s", name,
					quote_qualified_identifier(get_namespace_name(get_rel_namespace(parent)),
											   get_rel_name(parent)));
}

char *
value_text_to_send(Oid output_function, Datum value, char *text)
{
	if (output_function == F_REGCLASSOUT)
		return with_toast_parent(DatumGetObjectId(value), text);
	return former_names_of_value(output_function, value, text);
}

static void
pack_text(StringInfo to, Oid type, Datum value)
{
	Oid			output;
	bool		varlena;
	char	   *text;

	type = with_arguments(type);
	getTypeOutputInfo(type, &output, &varlena);
	text = value_text_to_send(output, value, OidOutputFunctionCall(output, value));

	pq_sendbytes(to, text, (int) strlen(text) + 1);
}

void
value_pack(StringInfo to, Oid type, Datum value)
{
	const TypeCacheEntry *base = lookup_type_cache(getBaseType(type), 0);
	ValueForm	form = value_form(base->type_id);

	check_stack_depth();
	if (form == VALUE_IN_MEMORY)
		pack_in_memory(to, base, value);
	else if (form == VALUE_TEXT)
		pack_text(to, base->type_id, value);
	else if (base->typtype == TYPTYPE_COMPOSITE)
		pack_composite(to, base->type_id, DatumGetHeapTupleHeader(value));
	else if (base->typtype == TYPTYPE_RANGE)
		pack_range(to, DatumGetRangeTypeP(value));
	else if (base->typtype == TYPTYPE_MULTIRANGE)
		pack_multirange(to, DatumGetMultirangeTypeP(value));
	else
		pack_array(to, DatumGetArrayTypeP(value));
}

/* ---------- on the other members ---------- */

static bool
reads_names(Oid type)
{
	return type < FirstGenbkiObjectId && (value_is_object_name(type) || value_is_object_name(get_element_type(type)));
}

/* The table's name in the text of with_toast_parent(). NULL for any other text. */
static char *
toast_parent_in(char *text)
{
	char	   *space = strncmp(text, TOAST_PREFIX, strlen(TOAST_PREFIX)) == 0 ?
		strchr(text + strlen(TOAST_PREFIX), ' ') : NULL;

	return space != NULL ? space + 1 : NULL;
}

Datum
value_from_text(Oid type, FmgrInfo *input, char *text, Oid ioparam, int32 typmod)
{
	Oid			user;
	int			context;
	Datum		value;

	if (!reads_names(type))
		return InputFunctionCall(input, text, ioparam, typmod);

	if (type == REGCLASSOID && toast_parent_in(text) != NULL)
		text = pnstrdup(text + strlen(TOAST_PREFIX), toast_parent_in(text) - 1 - text - strlen(TOAST_PREFIX));

	/* A table's owner needs no USAGE on the schemas that its rows name. An abort restores the role. */
	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, context | SECURITY_LOCAL_USERID_CHANGE);
	value = InputFunctionCall(input, text, ioparam, typmod);
	SetUserIdAndSecContext(user, context);
	return value;
}

typedef struct NameLookup
{
	Oid			type;
	FmgrInfo   *input;
	char	   *text;
	Datum		value;
} NameLookup;

static void
look_up_name(void *arg)
{
	NameLookup *lookup = arg;
	char	   *parent = lookup->type == REGCLASSOID ? toast_parent_in(lookup->text) : NULL;
	char	   *name = lookup->text;

	if (parent != NULL)
	{
		const Datum table = value_from_text(REGCLASSOID, lookup->input, parent, REGCLASSOID, -1);
		const bool	is_index = pg_str_endswith(pnstrdup(name, parent - name), "_index ");

		name = psprintf("pg_toast.pg_toast_%u%s", DatumGetObjectId(table), is_index ? "_index" : "");
	}
	lookup->value = value_from_text(lookup->type, lookup->input, name, lookup->type, -1);
}

/* The sender prints a number for an object that it lacks, and one of our objects may have that OID. */
static bool
number_names_object(const NameLookup *lookup)
{
	Oid			output;
	bool		varlena;

	if (lookup->text[strspn(lookup->text, "0123456789")] != '\0')
		return false;
	getTypeOutputInfo(lookup->type, &output, &varlena);
	return strcmp(OidOutputFunctionCall(output, lookup->value), lookup->text) != 0;
}

static Datum
value_from_name_or_dangling(Oid type, FmgrInfo *input, char *text)
{
	NameLookup	lookup = {.type = type,.input = input,.text = text};
	AclItem    *item;
	ErrorData  *error;
	Oid			dangling;

	Assert(value_is_object_name(type));
	if ((error = subxact_try(look_up_name, &lookup)) == NULL && !number_names_object(&lookup))
		return lookup.value;

	/* Stored entries up to version 1.2 lack argument types. An ambiguous name is not missing. */
	if (error != NULL && error->sqlerrcode == ERRCODE_AMBIGUOUS_FUNCTION)
		ReThrowError(error);

	/* Different names keep different values, since the view may have a unique index. */
	dangling = FIRST_DANGLING_OID | hash_bytes((const unsigned char *) text, (int) strlen(text));
	if (type != ACLITEMOID)
		return ObjectIdGetDatum(dangling);
	item = palloc0_object(AclItem);
	item->ai_grantee = item->ai_grantor = dangling;
	return PointerGetDatum(item);
}

struct varlena *
value_from_compressed(const void *bytes, Size len, uint32 expanded, ToastCompressionId method)
{
	struct varlena *value = palloc(VARHDRSZ_COMPRESSED + len);

	SET_VARSIZE_COMPRESSED(value, VARHDRSZ_COMPRESSED + len);
	TOAST_COMPRESS_SET_SIZE_AND_COMPRESS_METHOD(value, expanded, method);
	memcpy((char *) value + VARHDRSZ_COMPRESSED, bytes, len);
	return value;
}

static void
unpack_require(bool condition, Oid type)
{
	if (!condition)
		ereport(ERROR,
				(errcode(ERRCODE_DATATYPE_MISMATCH),
				 errmsg("the log has a value that does not suit type %s of this member", format_type_be(type)),
				 errhint("Types must be defined alike on all members.")));
}

static Datum
unpack_part(StringInfo from, Oid type, bool may_dangle, bool *isnull)
{
	*isnull = pq_getmsgbyte(from);
	return *isnull ? (Datum) 0 : value_unpack(from, type, may_dangle);
}

static Datum
unpack_array(StringInfo from, Oid type, bool may_dangle)
{
	const TypeCacheEntry *element = lookup_type_cache(get_element_type(type), 0);
	uint32		ndim = pq_getmsgint(from, 4);
	int			dims[MAXDIM];
	int			lower_bounds[MAXDIM];
	int			n;
	Datum	   *values;
	bool	   *isnull;

	unpack_require(ndim <= MAXDIM, type);
	for (uint32 i = 0; i < ndim; i++)
	{
		dims[i] = (int) pq_getmsgint(from, 4);
		lower_bounds[i] = (int) pq_getmsgint(from, 4);
	}
	n = ArrayGetNItems((int) ndim, dims);
	values = palloc_array(Datum, n);
	isnull = palloc_array(bool, n);
	for (int i = 0; i < n; i++)
		values[i] = unpack_part(from, element->type_id, may_dangle, &isnull[i]);
	return PointerGetDatum(construct_md_array(values, isnull, (int) ndim, dims, lower_bounds,
											  element->type_id, element->typlen, element->typbyval, element->typalign));
}

static Datum
unpack_composite(StringInfo from, Oid type, bool may_dangle)
{
	TupleDesc	desc = lookup_rowtype_tupdesc(type, -1);
	Datum	   *values = palloc0_array(Datum, desc->natts);
	bool	   *isnull = palloc_array(bool, desc->natts);
	const int64 omitted = (int64) count_live_attributes(desc) - pq_getmsgint(from, 4);
	Datum		result;

	/* What an update has added to one of our views is null, as in values that were stored before it. */
	unpack_require(omitted == 0 || (omitted > 0 && own_table_or_view(get_typ_typrelid(type))),
				   type);
	for (int i = 0; i < desc->natts; i++)
	{
		isnull[i] = true;
		if (!TupleDescAttr(desc, i)->attisdropped && i < desc->natts - omitted)
			values[i] = unpack_part(from, TupleDescAttr(desc, i)->atttypid, may_dangle, &isnull[i]);
	}
	result = HeapTupleGetDatum(heap_form_tuple(desc, values, isnull));
	ReleaseTupleDesc(desc);
	return result;
}

static RangeType *
unpack_range(StringInfo from, Oid type, bool may_dangle)
{
	TypeCacheEntry *range = lookup_type_cache(type, TYPECACHE_RANGE_INFO);
	RangeBound	bounds[2] = {{.lower = true}, {.lower = false}};
	bool		empty = pq_getmsgbyte(from);

	for (int i = 0; i < lengthof(bounds) && !empty; i++)
	{
		bounds[i].inclusive = pq_getmsgbyte(from);
		bounds[i].val = unpack_part(from, range->rngelemtype->type_id, may_dangle, &bounds[i].infinite);
	}
	return compat_range_serialize(range, &bounds[0], &bounds[1], empty);
}

static Datum
unpack_multirange(StringInfo from, Oid type, bool may_dangle)
{
	TypeCacheEntry *range = lookup_type_cache(type, TYPECACHE_MULTIRANGE_INFO)->rngtype;
	uint32		n = pq_getmsgint(from, 4);
	RangeType **ranges = palloc_array(RangeType *, n);

	for (uint32 i = 0; i < n; i++)
		ranges[i] = unpack_range(from, range->type_id, may_dangle);
	return PointerGetDatum(make_multirange(type, range, (int32) n, ranges));
}

static Datum
unpack_in_memory(StringInfo from, const TypeCacheEntry *type)
{
	int			len = (int) pq_getmsgint(from, 4);

	unpack_require(type->typlen < 0 || len == type->typlen, type->type_id);
	return value_from_bytes(pq_getmsgbytes(from, len), len, type->typlen, type->typbyval);
}

static Datum
unpack_text(StringInfo from, Oid type, bool may_dangle)
{
	char	   *text = pstrdup(pq_getmsgrawstring(from));
	Oid			function;
	Oid			ioparam;
	FmgrInfo	input;

	getTypeInputInfo(pg_str_endswith(text, ")") ? with_arguments(type) : type, &function, &ioparam);
	fmgr_info(function, &input);
	if (may_dangle && value_is_object_name(type))
		return value_from_name_or_dangling(type, &input, text);
	return value_from_text(type, &input, text, ioparam, -1);
}

Datum
value_unpack(StringInfo from, Oid type, bool may_dangle)
{
	const TypeCacheEntry *base = lookup_type_cache(getBaseType(type), 0);
	ValueForm	form = value_form(base->type_id);

	check_stack_depth();
	if (form == VALUE_IN_MEMORY)
		return unpack_in_memory(from, base);
	if (form == VALUE_TEXT)
		return unpack_text(from, base->type_id, may_dangle);
	if (base->typtype == TYPTYPE_COMPOSITE)
		return unpack_composite(from, base->type_id, may_dangle);
	if (base->typtype == TYPTYPE_RANGE)
		return PointerGetDatum(unpack_range(from, base->type_id, may_dangle));
	if (base->typtype == TYPTYPE_MULTIRANGE)
		return unpack_multirange(from, base->type_id, may_dangle);
	return unpack_array(from, base->type_id, may_dangle);
}
