/*-------------------------------------------------------------------------
 *
 * designation.c
 *		See designation.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/tables/designation.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/version.h"
#include "pg/held_locks.h"
#include "rows/capture.h"
#include "rows/cluster_query.h"
#include "rows/delivery.h"
#include "rows/internal_entry.h"
#include "rows/large/staged_rows.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_confirm_designation);

/* Members of the last release know neither step. */
static bool
caller_is_guarded(void)
{
	return !is_quorum_admin() && !node_is_alone() && cluster_version_at_least(PGQ_V1_4);
}

/*
 * A table that this transaction has created is empty and equal on all members, unless its CREATE
 * TABLE has stayed on this server, or it has got an older table as a partition.
 */
bool
designation_is_guarded(Oid relid)
{
	bool		may_differ = quorum_replicate_ddl != QUORUM_DDL_ALL && mixed_has_ordinary_change();

	if (!caller_is_guarded())
		return false;
	foreach_oid(part, tables_with_partitions(relid, AccessShareLock))
		may_differ |= ddl_is_table(part) && !ddl_is_new_relation(part);
	return may_differ;
}

/* ---------- the reservation ---------- */

uint64
designation_key_of_name(Oid relid, Oid *owner)
{
	List	   *tables = ddl_former_catalog_rows(RelationRelationId, ClassOidIndexId,
												 Anum_pg_class_oid, 1, &relid);
	List	   *schemas = NIL;
	uint64		key = keys_seed(0, 'u');

	*owner = InvalidOid;
	if (tables != NIL)
		schemas = ddl_former_catalog_rows(NamespaceRelationId, NamespaceOidIndexId,
										  Anum_pg_namespace_oid, 1,
										  &((Form_pg_class) linitial(tables))->relnamespace);
	if (schemas == NIL)
		return key;
	*owner = ((Form_pg_class) linitial(tables))->relowner;
	key = keys_mix(key, keys_hash_name(NameStr(((Form_pg_class) linitial(tables))->relname), 0));
	return keys_mix(key,
					keys_hash_name(NameStr(((Form_pg_namespace) linitial(schemas))->nspname), 0));
}

/*
 * How a reservation names the table, or NULL for a new table. The owner is a part of the word, so
 * that another role's table of the same name stays writable.
 */
static char *
word_for(Oid relid)
{
	Oid			owner;
	const uint64 key = designation_key_of_name(relid, &owner);
	const char *role = OidIsValid(owner) ? GetUserNameFromId(owner, true) : NULL;

	return role == NULL ? NULL :
		psprintf("(" UINT64_FORMAT ")", keys_mix(key, keys_hash_name(role, 0)));
}

void
designation_reserve(List *relids)
{
	StringInfoData words;

	initStringInfo(&words);
	foreach_oid(relid, relids)
	{
		foreach_oid(part, tables_with_partitions(relid, ShareUpdateExclusiveLock))
		{
			const char *word = word_for(part);

			if (word != NULL)
				appendStringInfoString(&words, word);
		}
	}
	if (words.len > 0)
		staging_post_note(words.data);
}

/*
 * The writer's lock closes the gap after this check: if the reservation comes later, its trial
 * waits for the lock, and then finds the rows.
 */
void
designation_check_writes(void)
{
	const char *reserved = mixed_has_ordinary_change() ? staging_notes_of_others() : NULL;

	foreach_ptr(HeldLock, held, reserved != NULL ? held_locks(LOCKBIT_ON(RowExclusiveLock)) : NIL)
	{
		const char *word = get_rel_relkind(held->relid) == RELKIND_RELATION ?
			word_for(held->relid) : NULL;

		if (word != NULL && strstr(reserved, word) != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access to table \"%s\"",
							get_rel_name(held->relid)),
					 errdetail("The table is being added to the cluster, "
							   "with the rows of another member."),
					 errhint("The transaction might succeed if retried.")));
	}
}

/* ---------- the confirmation ---------- */

/*
 * What all members must have alike, a line for each item. The table's name is empty for the schema
 * itself.
 */
static char *
describe(const char *schema, const char *table)
{
	const int	nest_level = NewGUCNestLevel();
	const char *lines;

	cluster_query_fix_settings();
	lines = internal_sql_value("SELECT quorum._designated_lines($1, $2)", SQL_TEXT(schema),
							   SQL_TEXT(table));
	AtEOXact_GUC(true, nest_level);
	return keys_without_quotes(lines != NULL ? lines : "");
}

static void
ask_all_to_confirm(const char *schema, const char *table)
{
	CommandCounterIncrement();
	ddl_put_own_statement(log_command(LOG_CONFIRM_DESIGNATION, "%s, %s, %s",
									  quote_literal_cstr(schema), quote_literal_cstr(table),
									  quote_literal_cstr(describe(schema, table))));
	delivery_note(FACT_NEEDS_ALL);
}

void
designation_confirm_table(Oid relid)
{
	ask_all_to_confirm(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid));
}

void
designation_confirm_schema(const char *name)
{
	if (caller_is_guarded())
		ask_all_to_confirm(name, "");
}

void
designation_report_absent(const char *member, const char *reason)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("member \"%s\" has not confirmed that it can take the table or schema", member),
			 errdetail("With rows of its own or another definition it would stop applying the log. "
					   "It did not answer: %s", reason),
			 errhint("Retry when that member is available, or create and add the table in one "
					 "transaction. An administrator need not wait.")));
}

static char *
line_or_nothing(const char *line)
{
	return line[0] == '\0' ? "nothing more" : pnstrdup(line, strcspn(line, "\n"));
}

/* _confirm_designation(schema, table, lines) - part of the log, but only a trial may fail */
Datum
quorum_confirm_designation(PG_FUNCTION_ARGS)
{
	const char *schema = text_to_cstring(PG_GETARG_TEXT_PP(0));
	const char *table = text_to_cstring(PG_GETARG_TEXT_PP(1));
	const char *there = text_to_cstring(PG_GETARG_TEXT_PP(2));
	const char *here;
	int			line_at = 0;

	logentry_require_applying("_confirm_designation");
	if (!replication_is_ahead())
		PG_RETURN_VOID();

	/*
	 * The apply worker does not flush its commits, and a crash must not take the reservation back.
	 */
	XLogFlush(XactLastRecEnd);
	here = describe(schema, table);
	if (strcmp(here, there) == 0)
		PG_RETURN_VOID();
	for (int i = 0; here[i] == there[i]; i++)
		line_at = here[i] == '\n' ? i + 1 : line_at;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 table[0] == '\0' ? errmsg("schema \"%s\" is not the same on all members", schema) :
			 errmsg("table \"%s\" is not the same on all members", table),
			 errdetail("That member has %s, where this one has %s.",
					   line_or_nothing(here + line_at), line_or_nothing(there + line_at)),
			 errhint("Give it the same owner, constraints and indexes on all members.")));
}
