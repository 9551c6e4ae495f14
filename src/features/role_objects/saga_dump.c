/*-------------------------------------------------------------------------
 *
 * saga_dump.c
 *		No role may store a saga that would make a dump, or its restore, fail.
 *
 * A dump has each row as one jsonb, in text form. The quota counts stored bytes, and
 * these say little about that form: 1e131071 takes a few of them, and prints as 128 kB.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/jsonb.h"
#include "utils/typcache.h"

#include "features/role_objects/role_objects.h"
#include "lib/result_row.h"

PG_FUNCTION_INFO_V1(quorum_saga_dump_form);

/* A jsonb holds 256 MB. COPY can double its text, and a line holds 1 GB. */
#define MAX_MB			240
#define MAX_BYTES		(MAX_MB * INT64CONST(1024) * 1024)

/* What just fits into the stack here could not be read again. */
#define MAX_DEPTH		1000

/* Covers the punctuation of the text, and the header and padding of the stored form. */
#define TOKEN_BYTES		16

typedef struct DumpForm
{
	int64		bytes;			/* at most, in either form */
	int			sqlstate;
	const char *problem;		/* NULL if there is none */
} DumpForm;

static void
note_problem(DumpForm *form, int sqlstate, const char *problem)
{
	form->sqlstate = sqlstate;
	form->problem = problem;
}

static void
add_bytes(DumpForm *form, int64 bytes)
{
	form->bytes += bytes;
	if (form->bytes > MAX_BYTES)
		note_problem(form, ERRCODE_PROGRAM_LIMIT_EXCEEDED, "One of its rows would take more than " CppAsString2(MAX_MB) " MB as text.");
}

static void
add_string(DumpForm *form, const char *string, int len)
{
	int64		escapes = 0;

	for (int i = 0; i < len; i++)
		escapes += (unsigned char) string[i] < ' ' ? 5 : string[i] == '"' || string[i] == '\\';
	add_bytes(form, len + escapes);
	if (!pg_verifymbstr(string, len, true))
		note_problem(form, ERRCODE_CHARACTER_NOT_IN_REPERTOIRE, "It has bytes that are invalid in the database's encoding.");
}

static void
add_jsonb(DumpForm *form, Jsonb *jsonb)
{
	JsonbIterator *tokens = JsonbIteratorInit(&jsonb->root);
	JsonbIteratorToken token;
	JsonbValue	value;
	int			depth = 0;

	while (form->problem == NULL && (token = JsonbIteratorNext(&tokens, &value, false)) != WJB_DONE)
	{
		CHECK_FOR_INTERRUPTS();
		add_bytes(form, TOKEN_BYTES);
		if (token == WJB_END_ARRAY || token == WJB_END_OBJECT)
			depth--;
		else if (token == WJB_BEGIN_ARRAY || token == WJB_BEGIN_OBJECT)
			depth++;
		else if (value.type == jbvString)
			add_string(form, value.val.string.val, value.val.string.len);
		else if (value.type == jbvNumeric)
		{
			/*
			 * A number is printed in full, without an exponent, so only printing it tells its
			 * length.
			 */
			char	   *digits = DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(value.val.numeric)));

			add_bytes(form, (int64) strlen(digits));
			pfree(digits);
		}
		if (depth > MAX_DEPTH)
			note_problem(form, ERRCODE_PROGRAM_LIMIT_EXCEEDED, "One of its values is nested more than " CppAsString2(MAX_DEPTH) " levels deep.");
	}
}

static DumpForm
dump_form(HeapTuple row, TupleDesc desc)
{
	DumpForm	form = {0};

	for (int i = 0; i < desc->natts; i++)
	{
		bool		isnull;
		Datum		value = heap_getattr(row, i + 1, desc, &isnull);

		add_bytes(&form, NAMEDATALEN + 2 * TOKEN_BYTES);	/* its name, and a short value */
		if (!isnull && TupleDescAttr(desc, i)->atttypid == JSONBOID)
			add_jsonb(&form, DatumGetJsonbP(value));
		else if (!isnull && TupleDescAttr(desc, i)->atttypid == TEXTOID)
		{
			const text *string = DatumGetTextPP(value);

			add_string(&form, VARDATA_ANY(string), (int) VARSIZE_ANY_EXHDR(string));
		}
	}
	return form;
}

/* As with quotas, superusers are exempt. They restore the dumps of earlier versions. */
void
saga_require_dumpable(HeapTuple row, HeapTuple old_row, TupleDesc desc)
{
	DumpForm	form;

	if (superuser())
		return;
	form = dump_form(row, desc);
	if (form.problem != NULL && (old_row == NULL || dump_form(old_row, desc).problem == NULL))
		ereport(ERROR,
				(errcode(form.sqlstate),
				 errmsg("a dump of the database could not hold this saga"),
				 errdetail_internal("%s", form.problem),
				 errhint("Keep the value in a table, and give the saga its key.")));
}

/* _saga_dump_form(row) */
Datum
quorum_saga_dump_form(PG_FUNCTION_ARGS)
{
	HeapTupleHeader header = PG_GETARG_HEAPTUPLEHEADER(0);
	HeapTupleData row = {.t_len = HeapTupleHeaderGetDatumLength(header),.t_data = header};
	TupleDesc	desc = lookup_rowtype_tupdesc_copy(HeapTupleHeaderGetTypeId(header), HeapTupleHeaderGetTypMod(header));
	const DumpForm form = dump_form(&row, desc);

	return result_row(fcinfo, SQL_FLOAT8((double) form.bytes / MAX_BYTES),
					  SQL_NULL_IF(form.problem == NULL, SQL_TEXT(form.problem)));
}
