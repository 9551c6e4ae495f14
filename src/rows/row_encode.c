/*-------------------------------------------------------------------------
 *
 * row_encode.c
 *		Encoding of rows in the write set.
 *
 * Built-in types are sent in their in-memory form, user-defined arrays,
 * composites and ranges in parts (rows/packed_value.c), others as text. Text
 * is produced under fixed settings, so that it does not depend on the
 * session's. Columns that name catalog objects are output with search_path =
 * pg_catalog, so that the names are schema-qualified.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/toast_compression.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/float.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "lib/backend_util.h"
#include "rows/delivery.h"
#include "rows/former_names.h"
#include "lib/bytes.h"
#include "rows/row_encode.h"
#include "rows/writeset_build.h"

/* Minimum inline size at which comparing with the old value pays off. */
#define WORTH_COMPARING 128

/* Beyond this, the size of an entry would say too little about the work that it causes. */
#define MAX_EXPANSION	16

/* ---------- settings that change text ---------- */

typedef struct TextSettings
{
	int			date_style;
	int			date_order;
	int			interval_style;
	int			float_digits;
	int			nest_level;		/* of search_path; 0 not changed */
} TextSettings;

static void
fix_settings(RelPlan *plan, TextSettings *saved)
{
	saved->date_style = DateStyle;
	saved->date_order = DateOrder;
	saved->interval_style = IntervalStyle;
	saved->float_digits = extra_float_digits;
	saved->nest_level = 0;
	if (plan->named_objects)
	{
		saved->nest_level = NewGUCNestLevel();
		set_nested_option("search_path", "pg_catalog, pg_temp");
	}
	DateStyle = USE_ISO_DATES;
	DateOrder = DATEORDER_YMD;
	IntervalStyle = INTSTYLE_POSTGRES;
	extra_float_digits = 3;
}

static void
restore_settings(const TextSettings *saved)
{
	DateStyle = saved->date_style;
	DateOrder = saved->date_order;
	IntervalStyle = saved->interval_style;
	extra_float_digits = saved->float_digits;
	/* after an error the (sub)transaction's end takes the level back */
	if (saved->nest_level != 0)
		AtEOXact_GUC(true, saved->nest_level);
}

/* ---------- columns ---------- */

static void
put_binary(const SendColumn *column, Datum value)
{
	Datum		plain = column->typlen == -1 ? PointerGetDatum(PG_DETOAST_DATUM_PACKED(value)) : value;
	Datum		scratch;
	Size		len;
	const char *bytes = value_to_bytes(plain, column->typlen, column->typbyval, &scratch, &len);

	writeset_put_value('b', bytes, len);
	if (plain != value)
		pfree(DatumGetPointer(plain));
}

/*
 * We may have copied the value from another row, and compressing it again would
 * cost the other members many times that. Every server has pglz. False: not sent.
 */
static bool
put_compressed(const SendColumn *column, Datum value)
{
	struct varlena *stored = (struct varlena *) DatumGetPointer(value);
	struct varlena *compressed;
	Size		len;
	uint8		expanded[4];

	if (column->typlen != -1 || column->in_btree || toast_get_compression_id(stored) != TOAST_PGLZ_COMPRESSION_ID ||
		toast_raw_datum_size(value) > MAX_EXPANSION * toast_datum_size(value))
		return false;
	compressed = detoast_external_attr(stored);
	len = VARSIZE(compressed) - VARHDRSZ_COMPRESSED;
	put_u32(expanded, VARDATA_COMPRESSED_GET_EXTSIZE(compressed));
	writeset_put_byte('c');
	writeset_put_varint(sizeof(expanded) + len);
	writeset_put_bytes(expanded, sizeof(expanded));
	writeset_put_bytes((char *) compressed + VARHDRSZ_COMPRESSED, len);
	if (compressed != stored)
		pfree(compressed);
	return true;
}

static void
put_packed(const SendColumn *column, Datum value)
{
	MemoryContext parts = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum packed value", ALLOCSET_DEFAULT_SIZES);
	MemoryContext old = MemoryContextSwitchTo(parts);
	StringInfoData packed;

	initStringInfo(&packed);
	value_pack(&packed, column->type, value);
	MemoryContextSwitchTo(old);

	/*
	 * not column->names_objects: ALTER TYPE leaves the plan of the table
	 * valid
	 */
	if (keys_names_objects(column->type))
		delivery_note(FACT_OBJECT_NAME);
	delivery_note(FACT_TEXT_VALUE);
	writeset_put_value('b', packed.data, packed.len);
	MemoryContextDelete(parts);
}

/*
 * A view takes a name that it cannot resolve for that of a missing object (rows/packed_value.h).
 * So it gets functions and operators with their argument types, since a name may be overloaded.
 */
static char *
text_of(const RelPlan *plan, SendColumn *column, Datum value)
{
	const Oid	output = column->output.fn_oid;

	if ((output == F_REGPROCOUT || output == F_REGOPEROUT) &&
		get_rel_relkind(plan->relid) == RELKIND_MATVIEW)
		return OidOutputFunctionCall(output == F_REGPROCOUT ? F_REGPROCEDUREOUT : F_REGOPERATOROUT, value);
	return value_text_to_send(output, value, OutputFunctionCall(&column->output, value));
}

static void
put_text(const RelPlan *plan, SendColumn *column, Datum value)
{
	char	   *text = text_of(plan, column, value);

	/* all servers have the built-in text search configurations */
	if (column->names_objects && (column->output.fn_oid != F_REGCONFIGOUT || DatumGetObjectId(value) >= FirstNormalObjectId))
		delivery_note(FACT_OBJECT_NAME);
	delivery_note(FACT_TEXT_VALUE);
	writeset_put_value('t', text, strlen(text));
	pfree(text);
}

/*
 * Did the UPDATE leave this large column unchanged (same TOAST pointer or same
 * inline bytes)? Key columns are always sent, since they identify the row.
 */
static bool
is_unchanged(const RelPlan *plan, const SendColumn *column, Datum value, TupleTableSlot *old_row)
{
	struct varlena *now = (struct varlena *) DatumGetPointer(value);
	struct varlena *before;
	Datum		datum;
	bool		isnull;

	if (column->typlen != -1 || (column->is_key && !plan->keyless))
		return false;
	if (!VARATT_IS_EXTERNAL(now) && VARSIZE_ANY(now) < WORTH_COMPARING)
		return false;
	datum = slot_getattr(old_row, column->attnum, &isnull);
	if (isnull)
		return false;
	before = (struct varlena *) DatumGetPointer(datum);
	if (VARATT_IS_EXTERNAL(now) || VARATT_IS_EXTERNAL(before))
		return VARATT_IS_EXTERNAL_ONDISK(now) && VARATT_IS_EXTERNAL_ONDISK(before) &&
			memcmp(now, before, VARSIZE_EXTERNAL(now)) == 0;
	return VARSIZE_ANY(now) == VARSIZE_ANY(before) &&
		memcmp(now, before, VARSIZE_ANY(now)) == 0;
}

/* Such values are sent uncompressed; each member compresses by its own settings. */
static bool
fits_only_compressed(const SendColumn *column, Datum value, TupleDesc desc)
{
	if (column->typlen != -1)
		return false;
	if (column->in_btree && toast_raw_datum_size(value) > BLCKSZ / 3)
		return true;
	return VARATT_IS_COMPRESSED(DatumGetPointer(value)) &&
		TupleDescAttr(desc, column->attnum - 1)->attstorage == TYPSTORAGE_PLAIN;
}

static void
put_columns(RelPlan *plan, TupleTableSlot *row, TupleTableSlot *old_row, bool only_key)
{
	slot_getallattrs(row);
	writeset_put_varint(plan->natts);
	for (int i = 0; i < plan->natts; i++)
	{
		SendColumn *column = &plan->send[i];
		Datum		value;

		if (only_key && !column->is_key)
		{
			writeset_put_byte('u');
			continue;
		}
		if (row->tts_isnull[column->attnum - 1])
		{
			writeset_put_byte('n');
			continue;
		}
		value = row->tts_values[column->attnum - 1];
		if (old_row && is_unchanged(plan, column, value, old_row))
		{
			writeset_put_byte('u');
			continue;
		}
		if (fits_only_compressed(column, value, row->tts_tupleDescriptor))
			delivery_note(FACT_FITS_COMPRESSED);
		else if (column->form == VALUE_IN_MEMORY && !only_key && put_compressed(column, value))
			continue;
		if (column->form == VALUE_IN_MEMORY)
			put_binary(column, value);
		else if (column->form == VALUE_PACKED)
			put_packed(column, value);
		else
			put_text(plan, column, value);
	}
}

static void
put_tuple(RelPlan *plan, TupleTableSlot *row, TupleTableSlot *old_row, bool only_key)
{
	TextSettings saved;

	if (!plan->text_columns)
	{
		put_columns(plan, row, old_row, only_key);
		return;
	}
	fix_settings(plan, &saved);
	PG_TRY();
	{
		put_columns(plan, row, old_row, only_key);
	}
	PG_CATCH();
	{
		saved.nest_level = 0;
		restore_settings(&saved);
		PG_RE_THROW();
	}
	PG_END_TRY();
	restore_settings(&saved);
}

/* The text of such a value is a name as long as the object exists, and its OID afterwards. */
bool
rowcodec_identity_dangles(RelPlan *plan, TupleTableSlot *row)
{
	for (int i = 0; plan->named_objects && i < plan->natts; i++)
	{
		SendColumn *column = &plan->send[i];

		if (column->is_key && column->names_objects && column->typbyval && !slot_attisnull(row, column->attnum))
		{
			bool		isnull;
			Datum		value = slot_getattr(row, column->attnum, &isnull);

			if (isdigit((unsigned char) OutputFunctionCall(&column->output, value)[0]))
				return true;
		}
	}
	return false;
}

/* ---------- records ---------- */

/* Members find the partition by its name: no bound is evaluated there. */
static void
name_leaf(RelPlan *plan, CommandId cid)
{
	char	   *schema;
	char	   *name;

	former_names_of_relation(plan->relid, &schema, &name);
	writeset_begin(cid);
	writeset_put_byte('P');
	writeset_put_varint(plan->relid);
	writeset_put_string(schema);
	writeset_put_string(name);
	writeset_end();
	plan->named_in = writeset_stretch();
	delivery_note(FACT_TEXT_VALUE);
	pfree(schema);
	pfree(name);
}

static void
begin_row(RelPlan *plan, char type, CommandId cid)
{
	former_names_begin_row(cid);
	writeset_begin(cid);
	if (plan->is_leaf && plan->named_in != writeset_stretch())
		name_leaf(plan, cid);
	writeset_put_byte(type);
	writeset_put_varint(plan->table_id);
	writeset_put_varint(plan->is_leaf ? plan->relid : 0);
}

static void
put_old_row_flags(uint8 flags, CommandId made_by)
{
	if (made_by == InvalidCommandId)
	{
		writeset_put_byte(flags);
		return;
	}
	writeset_contents.own_rows = true;
	writeset_put_byte(flags | WS_ROW_OWN);
	writeset_put_varint(made_by);
}

static void
put_key_positions(const RelPlan *plan)
{
	int			n = 0;

	for (int i = 0; i < plan->natts; i++)
		n += plan->send[i].is_key ? 1 : 0;
	writeset_put_varint(n);
	for (int i = 0; i < plan->natts; i++)
		if (plan->send[i].is_key)
			writeset_put_varint(i);
}

void
rowcodec_insert(RelPlan *plan, TupleTableSlot *row, CommandId cid)
{
	begin_row(plan, 'I', cid);
	put_tuple(plan, row, NULL, false);
	writeset_end();
}

void
rowcodec_update(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row,
				bool send_old, CommandId made_by, CommandId cid)
{
	begin_row(plan, 'U', cid);
	put_old_row_flags(send_old ? WS_ROW_HAS_OLD : 0, made_by);
	if (send_old)
		put_tuple(plan, old_row, NULL, true);
	else
		put_key_positions(plan);
	put_tuple(plan, new_row, old_row, false);
	writeset_end();
}

/* Statements that wait for such a row must not take it for deleted, on any member. */
static bool
has_moved(TupleTableSlot *row)
{
	return TTS_IS_BUFFERTUPLE(row) && HeapTupleHeaderIndicatesMovedPartitions(((BufferHeapTupleTableSlot *) row)->base.tuple->t_data);
}

void
rowcodec_delete(RelPlan *plan, TupleTableSlot *row, CommandId made_by, CommandId cid)
{
	begin_row(plan, 'D', cid);
	put_old_row_flags(plan->is_leaf && has_moved(row) ? WS_ROW_MOVED : 0, made_by);
	put_tuple(plan, row, NULL, true);
	writeset_end();
}
