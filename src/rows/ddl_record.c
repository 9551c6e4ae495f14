/*-------------------------------------------------------------------------
 *
 * ddl_record.c
 *		Statement records: the text, who issued it, and under which settings.
 *
 * Every setting is here that changes what a schema statement means, or what
 * its expressions yield; a test compares the list with pg_settings. Those that
 * are not: an empty default_tablespace and temp_tablespaces (tablespaces are each
 * server's own), check_function_bodies and row_security (the origin has
 * checked), password_encryption (passwords travel as verifiers),
 * client_encoding (the text is in the server's).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_database.h"
#include "fmgr.h"
#include "catalog/pg_authid.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "lib/backend_util.h"
#include "rows/ddl_record.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "rows/capture.h"
#include "node/version.h"
#include "pg/session_settings.h"
#include "rows/delivery.h"
#include "rows/former_names.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_statement_settings);

static const char *const sent_settings[] = {
	"array_nulls",
	"backslash_quote",
	"bytea_output",
	"createrole_self_grant",
	"DateStyle",
	"default_table_access_method",
	"default_text_search_config",
	"default_toast_compression",
	"extra_float_digits",
	"IntervalStyle",
	"lc_monetary",
	"lc_numeric",
	"lc_time",
	"quote_all_identifiers",
	"standard_conforming_strings",
	"TimeZone",
	"timezone_abbreviations",
	"transform_null_equals",
	"xmlbinary",
	"xmloption",
};

#define MAX_MORE_SETTINGS 5

StaticAssertDecl(lengthof(sent_settings) + 4 + MAX_MORE_SETTINGS + SESSION_RESOURCES <= WS_MAX_SETTINGS, "the reader bounds the number of settings");

List *
ddl_sent_settings(void)
{
	List	   *names = NIL;

	for (int i = 0; i < lengthof(sent_settings); i++)
		if (GetConfigOption(sent_settings[i], true, false) != NULL)
			names = lappend(names, pstrdup(sent_settings[i]));
	return names;
}

static void
put_setting(const char *name, const char *value)
{
	writeset_put_string(name);
	writeset_put_string(value);
}

/*
 * The database's owner, if the statement may rely on that role's rights; else NULL. Membership
 * is enough for OWNER TO. A transaction that has changed the database has a key that keeps its owner.
 */
static const char *
owner_relied_on(void)
{
	HeapTuple	database;
	const char *owner = NULL;

	if (superuser() || !is_member_of_role(GetUserId(), ROLE_PG_DATABASE_OWNER))
		return NULL;
	database = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
	if (!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(database->t_data)))
		owner = GetUserNameFromId(((Form_pg_database) GETSTRUCT(database))->datdba, false);
	ReleaseSysCache(database);
	return owner;
}

static void
put_record(const char *role, const char *search_path, const char *text, bool may_fail, CommandId command, List *more)
{
	const char *owner = role[0] != '\0' ? owner_relied_on() : NULL;
	const char *space = GetConfigOption("default_tablespace", false, false);
	List	   *names = ddl_sent_settings();

	more = list_concat(session_settings_resources(), more);

	/* A dump places its tables by it. A member of 1.3 would fail if it lacks that tablespace. */
	if (space[0] != '\0' && list_length(more) / 2 < MAX_MORE_SETTINGS + SESSION_RESOURCES &&
		cluster_version_at_least(PGQ_V1_4))
		more = lappend(lappend(more, "default_tablespace"), pstrdup(space));

	writeset_begin(command);
	writeset_put_byte('X');
	writeset_put_byte(may_fail ? 1 : 0);
	writeset_put_string(role);
	writeset_put_string(search_path);
	writeset_put_varint(3 + list_length(names) + (owner != NULL) + list_length(more) / 2);
	put_setting("session_authorization", GetUserNameFromId(GetSessionUserId(), false));
	put_setting(WS_TRANSACTION_TIME, psprintf(INT64_FORMAT, GetCurrentTransactionStartTimestamp()));
	put_setting(WS_STATEMENT_TIME, psprintf(INT64_FORMAT, GetCurrentStatementStartTimestamp()));
	for (int i = 0; i < list_length(names); i++)
		put_setting(list_nth(names, i), GetConfigOption(list_nth(names, i), false, false));
	list_free_deep(names);
	if (owner != NULL)
		put_setting(OWNS_DATABASE, owner);
	for (int i = 0; i < list_length(more); i += 2)
		put_setting(list_nth(more, i), list_nth(more, i + 1));
	writeset_put_string(text);
	writeset_end();
	writeset_contents.statements = true;
	writeset_contents.nstatements++;
	former_names_note_statement(command);
}

void
ddl_put_statement(const char *text, bool may_fail, List *more)
{
	Assert(list_length(more) <= 2 * MAX_MORE_SETTINGS);

	/* Only dynamic SQL can have them. With such a name pg_dump fails, and so no server could join. */
	if (!pg_verifymbstr(text, (int) strlen(text), true))
		ereport(ERROR,
				(errcode(ERRCODE_CHARACTER_NOT_IN_REPERTOIRE),
				 errmsg("schema statement has bytes that are invalid in encoding \"%s\"", GetDatabaseEncodingName()),
				 errdetail("The schema could not be dumped and restored."),
				 errhint("Correct the values from which the statement was built.")));
	put_record(GetUserNameFromId(GetUserId(), false), namespace_search_path, text, may_fail, GetCurrentCommandId(false), more);
}

void
ddl_put_own_statement_at(const char *text, CommandId command)
{
	put_record("", "pg_catalog, pg_temp", text, false, command, NIL);
}

void
ddl_put_own_statement(const char *text)
{
	ddl_put_own_statement_at(text, GetCurrentCommandId(false));
}

void
ddl_note_touched(Oid class_id, Oid object_id)
{
	ObjectAddress *object = append_new_in(TopTransactionContext, &xact.touched, ObjectAddress);

	ObjectAddressSet(*object, class_id, object_id);
}

void
ddl_put_truncate(List *numbers, uint8 flags, CommandId command)
{
	/* Other members check no foreign keys, so the tables may be spread over several records. */
	for (int first = 0; first == 0 || first < list_length(numbers); first += WS_MAX_TRUNCATE)
	{
		int			count = Min(list_length(numbers) - first, WS_MAX_TRUNCATE);

		writeset_begin(command);
		writeset_put_byte('T');
		writeset_put_varint(count);
		for (int i = first; i < first + count; i++)
			writeset_put_varint((uint32) list_nth_int(numbers, i));
		writeset_put_byte(flags);
		writeset_end();
	}
	delivery_note(FACT_TRUNCATION);
}

/* _statement_settings() - names of the settings that travel with schema statements. */
Datum
quorum_statement_settings(PG_FUNCTION_ARGS)
{
	StringInfoData names;

	initStringInfo(&names);
	for (int i = 0; i < lengthof(sent_settings); i++)
		appendStringInfo(&names, "%s%s", i > 0 ? "," : "", sent_settings[i]);
	PG_RETURN_TEXT_P(cstring_to_text(names.data));
}
