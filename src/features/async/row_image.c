/*-------------------------------------------------------------------------
 *
 * row_image.c
 *		See row_image.h.
 *
 * The text must not depend on the session that writes: equal values have equal
 * text on all members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "pgtime.h"
#include "utils/builtins.h"
#include "utils/bytea.h"
#include "utils/float.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "features/async/row_image.h"
#include "compat.h"
#include "lib/backend_util.h"
#include "node/version.h"
#include "rows/keys.h"

typedef struct TextForm
{
	int			date_style;
	int			date_order;
	int			interval_style;
	int			float_digits;
	int bytea;
	pg_tz	   *timezone;
} TextForm;

static void
set_text_form(const TextForm *form)
{
	DateStyle = form->date_style;
	DateOrder = form->date_order;
	IntervalStyle = form->interval_style;
	extra_float_digits = form->float_digits;
	bytea_output = form->bytea;
	session_timezone = form->timezone;
}

void
row_image_fix_settings(void)
{
	static const char *const settings[][2] = {
		{"search_path", "pg_catalog, pg_temp"}, {"lc_monetary", "C"}, {"quote_all_identifiers", "off"},
		{"array_nulls", "on"}, {"xmloption", "content"}, {"DateStyle", "ISO, YMD"}, {"TimeZone", "GMT"},
		{"IntervalStyle", "postgres"}, {"extra_float_digits", "3"}, {"bytea_output", "hex"},
	};

	for (int i = 0; i < lengthof(settings); i++)
		set_nested_option(settings[i][0], settings[i][1]);
}

/* Does the text of this type depend on more than a TextForm? */
static bool
type_needs_settings(Oid type)
{
	type = getBaseType(type);
	if (type_is_array(type))
		return type_needs_settings(get_element_type(type));
	if (type >= FirstNormalObjectId)
		return !type_is_enum(type);
	return type == MONEYOID || strncmp(format_type_be(type), "reg", 3) == 0;
}

static uint32
hash_text(uint32 seed, const char *text)
{
	return hash_combine(seed, hash_bytes((const unsigned char *) text, strlen(text)));
}

static void
find_key_columns(ImageLayout *layout, Relation rel)
{
	Oid			primary = compat_primary_key_index(rel);
	Relation	index;

	if (!OidIsValid(primary))
		return;
	index = index_open(primary, AccessShareLock);
	for (int k = 0; k < IndexRelationGetNumberOfKeyAttributes(index); k++)
		for (int i = 0; i < layout->ncolumns; i++)
			if (layout->columns[i].attnum == index->rd_index->indkey.values[k])
			{
				layout->keys[layout->nkeys++] = i;
				layout->schema = hash_combine(layout->schema, i);
			}
	index_close(index, AccessShareLock);
}

ImageLayout *
row_image_layout(Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	ImageLayout *layout = palloc0(offsetof(ImageLayout, columns) + desc->natts * sizeof(ImageColumn));
	int			nest_level = NewGUCNestLevel();

	/* A batch of 1.0 must be merged by the keys that the other members have used for it. */
	bool		is_portable = !entry_predates(PGQ_V1_1);

	row_image_fix_settings();	/* for the names of types */
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		ImageColumn *column;
		Oid			output;
		bool		varlena;
		char	   *type;

		if (att->attisdropped || att->attgenerated)
			continue;
		column = &layout->columns[layout->ncolumns++];
		column->name = pstrdup(NameStr(att->attname));
		column->attnum = att->attnum;
		getTypeOutputInfo(att->atttypid, &output, &varlena);
		fmgr_info(output, &column->output);
		layout->needs_settings |= type_needs_settings(att->atttypid);
		layout->schema = hash_text(layout->schema + att->attnotnull, column->name);
		layout->names_objects |= is_portable && keys_names_objects(att->atttypid);

		/* A change whose hash is of the other version is merely validated again. */
		type = format_type_with_typemod(att->atttypid, att->atttypmod);
		layout->schema = hash_text(layout->schema, is_portable ? keys_without_quotes(type) : type);
	}
	/* The relcache sorts them by name. */
	for (int i = 0; desc->constr && i < desc->constr->num_check; i++)
		layout->schema = hash_text(layout->schema, desc->constr->check[i].ccname);
	find_key_columns(layout, rel);
	AtEOXact_GUC(true, nest_level);
	return layout;
}

const char **
row_image_values(ImageLayout *layout, TupleTableSlot *slot)
{
	static pg_tz *gmt = NULL;
	const TextForm saved = {
		DateStyle, DateOrder, IntervalStyle, extra_float_digits, bytea_output, session_timezone
	};
	const char **values = palloc0_array(const char *, layout->ncolumns);

	if (gmt == NULL)
		gmt = pg_tzset("GMT");
	slot_getallattrs(slot);
	PG_TRY();
	{
		int			nest_level = layout->needs_settings ? NewGUCNestLevel() : 0;
		TextForm	canonical = {USE_ISO_DATES, DATEORDER_YMD, INTSTYLE_POSTGRES, 3, BYTEA_OUTPUT_HEX, gmt};

		/*
		 * Going through the GUC machinery costs more than the rest of a
		 * change.
		 */
		if (layout->needs_settings)
			row_image_fix_settings();
		else
			set_text_form(&canonical);
		for (int i = 0; i < layout->ncolumns; i++)
		{
			ImageColumn *column = &layout->columns[i];

			if (!slot->tts_isnull[column->attnum - 1])
				values[i] = OutputFunctionCall(&column->output, slot->tts_values[column->attnum - 1]);
		}
		if (layout->needs_settings)
			AtEOXact_GUC(true, nest_level);
	}
	PG_FINALLY();
	{
		set_text_form(&saved);
	}
	PG_END_TRY();
	return values;
}

char *
row_image_key(const ImageLayout *layout, const char **values)
{
	char	   *key = "";

	for (int k = 0; k < layout->nkeys; k++)
		if (values[layout->keys[k]] != NULL)	/* NULL only under a former
												 * primary key */
			key = psprintf("%s%zu:%s", key, strlen(values[layout->keys[k]]), values[layout->keys[k]]);
	return key;
}

char *
row_image_next_key_value(const char **key)
{
	char	   *colon;
	Size		length = strtoul(*key, &colon, 10);
	char	   *value;

	if (*colon != ':')
		return NULL;
	value = pnstrdup(colon + 1, length);
	*key = colon + 1 + strlen(value);
	return value;
}

void
row_image_append(StringInfo to, const char *name, const char *value)
{
	appendBinaryStringInfo(to, name, strlen(name) + 1);
	appendStringInfoCharMacro(to, value ? 't' : 'n');
	if (value)
		appendBinaryStringInfo(to, value, strlen(value) + 1);
}

int
row_image_write(StringInfo to, const ImageLayout *layout, const char **values, const char **unless)
{
	int			written = 0;

	for (int i = 0; values != NULL && i < layout->ncolumns; i++)
	{
		if (unless && row_image_same_value(values[i], unless[i]))
			continue;
		row_image_append(to, layout->columns[i].name, values[i]);
		written++;
	}
	appendStringInfoCharMacro(to, '\0');
	return written;
}

bool
row_image_next(const char **image, const char **name, const char **value)
{
	*name = *image;
	*image += strlen(*name) + 1;
	if (**name == '\0')
		return false;
	*value = *(*image)++ == 't' ? *image : NULL;
	if (*value)
		*image += strlen(*value) + 1;
	return true;
}
