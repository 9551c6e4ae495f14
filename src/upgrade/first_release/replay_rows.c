/*-------------------------------------------------------------------------
 *
 * replay_rows.c
 *		Applying row changes of the first release, in the apply worker.
 *
 * These are the entries that a member had not applied when it was converted.
 * As in the first release, they go through the executor, which finds the
 * partition and computes generated columns; triggers and foreign keys are off
 * in the apply worker. Each change is a statement of the table's owner.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "upgrade/first_release/first_release.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(first_release_replay_rows);

#define IDEMPOTENCY_TABLE_ID	TABLES_FIRST_OWN_ID

/* A statement for one row, and its parameters. */
typedef struct RowStatement
{
	Relation	rel;
	StringInfoData sql;
	int			nargs;
	Oid			types[WS_MAX_COLUMNS + WS_MAX_KEY];
	Datum		values[WS_MAX_COLUMNS + WS_MAX_KEY];
	char		nulls[WS_MAX_COLUMNS + WS_MAX_KEY];
} RowStatement;

/* Tuples have no dropped columns. */
static const WsColumn *
column_of(Relation rel, const WsTuple *tuple, AttrNumber attnum)
{
	uint32		position = 0;

	for (int i = 0; i < attnum - 1; i++)
		position += !TupleDescAttr(RelationGetDescr(rel), i)->attisdropped;
	if (position >= tuple->natts)
		old_malformed();
	return &tuple->cols[position];
}

static Datum
value_of(Form_pg_attribute attribute, const WsColumn *column)
{
	const char *data = (const char *) column->data;
	Datum		aligned = 0;
	Oid			input;
	Oid			ioparam;

	if (column->kind == 't')
	{
		getTypeInputInfo(attribute->atttypid, &input, &ioparam);
		return OidInputFunctionCall(input, pnstrdup(data, column->len), ioparam, attribute->atttypmod);
	}

	/* The other kinds have the value's bytes as PostgreSQL stores them, without a length word. */
	if (attribute->attlen == -1)
		return PointerGetDatum(cstring_to_text_with_len(data, (int) column->len));
	if (column->kind != 'b' || column->len != attribute->attlen)
		old_malformed();
	if (!attribute->attbyval)
		return PointerGetDatum(memcpy(palloc(column->len), data, column->len));

	/* The bytes in the record are not aligned. */
	memcpy(&aligned, data, column->len);
	return fetch_att(&aligned, true, attribute->attlen);
}

/* Returns the parameter's text. It has the type, since plans are cached by their text. */
static char *
add_parameter(RowStatement *statement, Form_pg_attribute attribute, const WsColumn *column)
{
	int			n = statement->nargs++;

	statement->types[n] = attribute->atttypid;
	statement->nulls[n] = column->kind == 'n' ? 'n' : ' ';
	statement->values[n] = column->kind == 'n' ? (Datum) 0 : value_of(attribute, column);
	return psprintf("$%d /* %u */", n + 1, attribute->atttypid);
}

/* Compares as the identity's index does. */
static void
append_where(RowStatement *statement, const WsTuple *key)
{
	Relation	index = index_open(tables_identity_index(statement->rel), AccessShareLock);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		AttrNumber	attnum = index->rd_index->indkey.values[i];
		Form_pg_attribute attribute = TupleDescAttr(RelationGetDescr(statement->rel), attnum - 1);
		Oid			type = index->rd_opcintype[i];

		appendStringInfoString(&statement->sql, i == 0 ? " WHERE " : " AND ");
		generate_operator_clause(&statement->sql, quote_identifier(NameStr(attribute->attname)), attribute->atttypid,
								 get_opfamily_member(index->rd_opfamily[i], type, type, BTEqualStrategyNumber),
								 add_parameter(statement, attribute, column_of(statement->rel, key, attnum)),
								 attribute->atttypid);
	}
	index_close(index, NoLock);
}

/* The stored columns, and their values: those that were not sent are the old row's. */
static void
list_columns(RowStatement *statement, const WsTuple *tuple, StringInfo names, StringInfo values)
{
	TupleDesc	desc = RelationGetDescr(statement->rel);

	initStringInfo(names);
	initStringInfo(values);
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(desc, i);
		const char *name = quote_identifier(NameStr(attribute->attname));
		const char *comma = names->len > 0 ? ", " : "";
		const WsColumn *column;

		if (attribute->attisdropped || attribute->attgenerated)
			continue;
		column = column_of(statement->rel, tuple, attribute->attnum);
		appendStringInfo(names, "%s%s", comma, name);
		appendStringInfo(values, "%s%s", comma, column->kind == 'u' ? name : add_parameter(statement, attribute, column));
	}
}

static bool
has_always_identity(TupleDesc desc)
{
	for (int i = 0; i < desc->natts; i++)
		if (TupleDescAttr(desc, i)->attidentity == ATTRIBUTE_IDENTITY_ALWAYS)
			return true;
	return false;
}

/* Returns the result code that SPI is to report. */
static int
build_statement(RowStatement *statement, const OldRow *row)
{
	char	   *table = qualified_rel_name(RelationGetRelid(statement->rel));
	const char *only = statement->rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE ? "" : "ONLY ";
	const WsTuple *key = row->old_tuple.natts > 0 ? &row->old_tuple : &row->new_tuple;
	StringInfo	sql = &statement->sql;
	StringInfoData names;
	StringInfoData values;

	statement->nargs = 0;
	initStringInfo(sql);
	if (row->type == 'D')
	{
		appendStringInfo(sql, "DELETE FROM %s%s", only, table);
		append_where(statement, key);
		return SPI_OK_DELETE;
	}
	list_columns(statement, &row->new_tuple, &names, &values);
	if (row->type == 'I')
	{
		appendStringInfo(sql, "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES (%s)", table, names.data, values.data);
		return SPI_OK_INSERT;
	}
	if (!has_always_identity(RelationGetDescr(statement->rel)))
	{
		appendStringInfo(sql, "UPDATE %s%s SET (%s) = ROW(%s)", only, table, names.data, values.data);
		append_where(statement, key);
		return SPI_OK_UPDATE;
	}

	/* UPDATE cannot set such a column. */
	appendStringInfo(sql, "WITH gone AS (DELETE FROM %s%s", only, table);
	append_where(statement, key);
	appendStringInfo(sql, " RETURNING *) INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM gone",
					 table, names.data, values.data);
	return SPI_OK_INSERT;
}

/* Idempotency keys belonged to no role, which is a first column with an empty name. */
static void
prepend_role(WsTuple *tuple)
{
	if (tuple->natts == 0 || tuple->natts == WS_MAX_COLUMNS)
		return;
	memmove(&tuple->cols[1], &tuple->cols[0], tuple->natts++ * sizeof(WsColumn));
	tuple->cols[0].kind = 't';
	tuple->cols[0].data = (const uint8 *) "";
	tuple->cols[0].len = 0;
}

/*
 * A restarted sequence handed out values without claiming them again, so the
 * table's sequences are advanced past each new row. A value in the upper half
 * of the range was chosen by a user.
 */
static void
advance_sequences(Relation rel, const WsTuple *tuple)
{
	SavedRole	saved;

	internal_sql_begin(&saved);
	foreach_oid(sequence, getOwnedSequences(RelationGetRelid(rel)))
	{
		Oid			types[] = {OIDOID, InvalidOid};
		Datum		values[] = {ObjectIdGetDatum(sequence), 0};
		Form_pg_attribute attribute;
		const WsColumn *column;
		Oid			table;
		int32		attnum;

		if (!sequenceIsOwned(sequence, DEPENDENCY_AUTO, &table, &attnum) &&
			!sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &table, &attnum))
			continue;
		attribute = TupleDescAttr(RelationGetDescr(rel), attnum - 1);
		column = column_of(rel, tuple, attribute->attnum);
		types[1] = attribute->atttypid;
		if ((types[1] != INT2OID && types[1] != INT4OID && types[1] != INT8OID) || column->kind != 'b')
			continue;
		values[1] = value_of(attribute, column);
		internal_sql_run(psprintf("SELECT quorum._claim_sequence(seqrelid::regclass::text, 0, 0, $2 /* %u */, 1, 1) "
								  "FROM pg_sequence WHERE seqrelid = $1 AND $2 <= seqmin / 2 + seqmax / 2", types[1]),
						 lengthof(types), types, values, NULL, SPI_OK_SELECT);
	}
	internal_sql_end(&saved);
}

static void
replay_row(RowStatement *statement, OldRow *row, Oid relid)
{
	SavedRole	saved;
	int			expected;

	if (row->table_id == IDEMPOTENCY_TABLE_ID)
	{
		prepend_role(&row->old_tuple);
		prepend_role(&row->new_tuple);
	}
	statement->rel = table_open(relid, RowExclusiveLock);

	/* The executor evaluates the owner's expressions, which must not run with our rights. */
	internal_sql_begin_as(&saved, statement->rel->rd_rel->relowner);
	expected = build_statement(statement, row);
	internal_sql_run(statement->sql.data, statement->nargs, statement->types, statement->values, statement->nulls, expected);
	if (SPI_processed != 1)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("row to be changed is missing from table \"%s\"", RelationGetRelationName(statement->rel)),
				 errhint("The table was changed outside of replication on this member; "
						 "use quorum.resync_table to repair it.")));
	internal_sql_end(&saved);
	if (row->type == 'I')
		advance_sequences(statement->rel, &row->new_tuple);
	table_close(statement->rel, NoLock);
}

/* _replay_rows(records bytea) */
Datum
first_release_replay_rows(PG_FUNCTION_ARGS)
{
	bytea	   *records = PG_GETARG_BYTEA_PP(0);
	OldBytes	from = {VARDATA_ANY(records), VARDATA_ANY(records) + VARSIZE_ANY_EXHDR(records)};
	RowStatement *statement = palloc_object(RowStatement);
	OldRow	   *row = old_row_create();

	/* A client could otherwise change any replicated table as its owner, on this member alone. */
	logentry_require_applying("_replay_rows");
	while (old_left(&from) > 0)
	{
		Oid			relid;

		CHECK_FOR_INTERRUPTS();
		old_row_read(&from, row);
		relid = tables_oid_of(row->table_id);
		if (!OidIsValid(relid))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_TABLE),
					 errmsg("replicated table number %u is not known on this member", row->table_id)));
		replay_row(statement, row, relid);
	}
	PG_RETURN_VOID();
}
