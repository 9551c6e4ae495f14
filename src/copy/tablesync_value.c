/*-------------------------------------------------------------------------
 *
 * tablesync_value.c
 *		The form in which values travel in a table sync.
 *
 * PostgreSQL's text and binary forms cannot carry all that a role can store. The text of a small
 * jsonb can exceed a gigabyte, and receive functions refuse strings that are invalid in their
 * encoding. One such value would keep every server from joining. So values travel as they do in the
 * log, as a bytea: in their in-memory form if they have a built-in type, and otherwise in the form
 * of rows/packed_value.c.
 *
 * No input function checks such bytes, and reading them as another type could crash the server. Yet
 * a column's type can have changed at the source. So each value is followed by the "layout" of its
 * type, and the receiver accepts the value only if that equals the layout of its own column.
 *
 * A layout is a postfix expression of 16-bit codes: an array of integers is the code of integer,
 * then LAYOUT_ARRAY. No such expression is the end of another one, so comparing the last bytes of
 * the bytea is enough, and no length has to be sent.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/typcache.h"

#include "copy/tablesync_internal.h"
#include "rows/packed_value.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_packed_value);

/* The code of a built-in type is its OID, which is none of these. */
typedef enum LayoutCode
{
	LAYOUT_TEXT = 0,
	LAYOUT_ARRAY,
	LAYOUT_RANGE,
	LAYOUT_MULTIRANGE,
	LAYOUT_COMPOSITE			/* behind the number of its attributes */
} LayoutCode;

struct PackedColumn
{
	Oid			type;
	bool		is_in_memory;
	bool		may_dangle;		/* only at the receiver */
	int16		typlen;
	bool		typbyval;
	StringInfoData layout;
};

/* Appends the layout of a type. A domain has that of its base type. */
static void
put_layout(StringInfo to, Oid type)
{
	const Oid	base = getBaseType(type);
	const ValueForm form = value_form(base);
	const char	typtype = get_typtype(base);

	check_stack_depth();
	if (form != VALUE_PACKED)
		pq_sendint16(to, form == VALUE_IN_MEMORY ? base : LAYOUT_TEXT);
	else if (typtype == TYPTYPE_COMPOSITE)
	{
		TupleDesc	desc = lookup_rowtype_tupdesc(base, -1);
		int			live = 0;

		for (int i = 0; i < desc->natts; i++)
		{
			/* Dropped attributes differ between members, since a dump leaves them out. */
			if (TupleDescAttr(desc, i)->attisdropped)
				continue;
			put_layout(to, TupleDescAttr(desc, i)->atttypid);
			live++;
		}
		ReleaseTupleDesc(desc);
		pq_sendint16(to, live);
		pq_sendint16(to, LAYOUT_COMPOSITE);
	}
	else if (typtype == TYPTYPE_RANGE)
	{
		put_layout(to, get_range_subtype(base));
		pq_sendint16(to, LAYOUT_RANGE);
	}
	else if (typtype == TYPTYPE_MULTIRANGE)
	{
		put_layout(to, get_multirange_range(base));
		pq_sendint16(to, LAYOUT_MULTIRANGE);
	}
	else
	{
		put_layout(to, get_element_type(base));
		pq_sendint16(to, LAYOUT_ARRAY);
	}
}

static void
describe_column(PackedColumn *column, Oid type)
{
	column->type = type;
	column->is_in_memory = value_form(type) == VALUE_IN_MEMORY;
	get_typlenbyval(type, &column->typlen, &column->typbyval);
	initStringInfo(&column->layout);
	put_layout(&column->layout, type);
}

/* ---------- at the source ---------- */

static bytea *
pack_built_in(const PackedColumn *column, Datum value)
{
	Datum		plain = column->typlen == -1 ?
		PointerGetDatum(PG_DETOAST_DATUM_PACKED(value)) : value;
	Datum		scratch;
	Size		len;
	const char *bytes = value_to_bytes(plain, column->typlen, column->typbyval, &scratch, &len);
	bytea	   *packed = palloc(VARHDRSZ + len + column->layout.len);

	memcpy(VARDATA(packed), bytes, len);
	memcpy(VARDATA(packed) + len, column->layout.data, column->layout.len);
	if (plain != value)
		pfree(DatumGetPointer(plain));
	SET_VARSIZE(packed, VARHDRSZ + len + column->layout.len);
	return packed;
}

/* _packed_value(value) */
Datum
quorum_packed_value(PG_FUNCTION_ARGS)
{
	PackedColumn *column = fcinfo->flinfo->fn_extra;
	StringInfoData packed;

	if (column == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(fcinfo->flinfo->fn_mcxt);

		column = palloc_object(PackedColumn);
		describe_column(column, get_fn_expr_argtype(fcinfo->flinfo, 0));
		fcinfo->flinfo->fn_extra = column;
		MemoryContextSwitchTo(old);
	}
	if (column->is_in_memory)
		PG_RETURN_BYTEA_P(pack_built_in(column, PG_GETARG_DATUM(0)));

	/*
	 * The table's lock does not keep a composite type from being altered, so the cached layout may
	 * be outdated. Compute it again for each value.
	 */
	pq_begintypsend(&packed);
	value_pack(&packed, column->type, PG_GETARG_DATUM(0));
	put_layout(&packed, column->type);
	PG_RETURN_BYTEA_P(pq_endtypsend(&packed));
}

/* Is the expression a call of quorum._packed_value() on a plain column? */
bool
tablesync_is_packed_column(const Expr *expr)
{
	const FuncExpr *call = (const FuncExpr *) expr;

	if (!IsA(expr, FuncExpr) || list_length(call->args) != 1 || !IsA(linitial(call->args), Var))
		return false;
	return strcmp(get_func_name(call->funcid), "_packed_value") == 0 && tables_is_own_namespace(get_func_namespace(call->funcid));
}

/* ---------- at the receiver ---------- */

PackedColumn *
tablesync_packed_columns(TupleDesc desc, bool may_dangle)
{
	PackedColumn *columns = palloc0_array(PackedColumn, desc->natts);

	for (int i = 0; i < desc->natts; i++)
	{
		columns[i].may_dangle = may_dangle;
		if (!TupleDescAttr(desc, i)->attisdropped)
			describe_column(&columns[i], TupleDescAttr(desc, i)->atttypid);
	}
	return columns;
}

void
tablesync_unpack_row(const PackedColumn *columns, TupleTableSlot *row)
{
	for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
	{
		const PackedColumn *column = &columns[i];
		bytea	   *packed = (bytea *) DatumGetPointer(row->tts_values[i]);
		StringInfoData from = {0};

		if (row->tts_isnull[i])
			continue;
		from.data = VARDATA(packed);
		from.len = (int) (VARSIZE(packed) - VARHDRSZ) - column->layout.len;
		if (from.len < 0 || memcmp(from.data + from.len, column->layout.data, column->layout.len) != 0)
			tablesync_conflict("column \"%s\" has another type at the source of the copy",
							   NameStr(TupleDescAttr(row->tts_tupleDescriptor, i)->attname));

		/* A built-in value of variable length needs no copy: it is the bytea without the layout. */
		if (!column->is_in_memory)
			row->tts_values[i] = value_unpack(&from, column->type, column->may_dangle);
		else if (column->typlen == -1)
			SET_VARSIZE(packed, VARHDRSZ + from.len);
		else
			row->tts_values[i] = value_from_bytes(from.data, from.len, column->typlen, column->typbyval);
	}
}
