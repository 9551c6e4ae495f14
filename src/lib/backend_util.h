/*-------------------------------------------------------------------------
 *
 * backend_util.h
 *		Shorthands for PostgreSQL's routines.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_BACKEND_UTIL_H
#define PGQ_BACKEND_UTIL_H

#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "datatype/timestamp.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/rls.h"

#include "compat.h"
#include "lib/own_table.h"

static inline Interval *
interval_from_us(int64 us)
{
	Interval   *interval = palloc0(sizeof(Interval));

	interval->time = us;
	return interval;
}

/*
 * InvalidOid if it does not exist. Takes no lock and checks no privilege. In
 * schema quorum: see own_table_oid().
 */
static inline Oid
relid_by_name(const char *schema, const char *name)
{
	Oid			namespace_id;

	if (strcmp(schema, "quorum") == 0)
		return own_table_oid(name);
	namespace_id = get_namespace_oid(schema, true);
	return OidIsValid(namespace_id) ? get_relname_relid(name, namespace_id) : InvalidOid;
}

/* The name of a relation with its schema, quoted for use in SQL. */
#define qualified_rel_name(relid) \
	quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid))
#define qualified_name_of_rel(rel) \
	quote_qualified_identifier(get_namespace_name(RelationGetNamespace(rel)), \
							   RelationGetRelationName(rel))

/* Does this transaction have the lock that writers of the relation take? */
static inline bool
holds_row_exclusive(Oid relid)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	return compat_lock_held_by_me(&tag, RowExclusiveLock);
}

/*
 * Could the current role SELECT every value of the table? Only then may it be
 * shown any. In SQL: quorum._may_read().
 */
static inline bool
may_read_table(Oid relid)
{
	Oid			schema = get_rel_namespace(relid);

	return OidIsValid(schema) && compat_may_use_schema(schema) &&
		pg_class_aclcheck(relid, GetUserId(), ACL_SELECT) == ACLCHECK_OK &&
		check_enable_rls(relid, InvalidOid, true) != RLS_ENABLED;
}

/* A superuser, or a member of quorum_admin. */
static inline bool
is_quorum_admin(void)
{
	Oid			admin = get_role_oid("quorum_admin", true);

	return superuser() || (OidIsValid(admin) && has_privs_of_role(GetUserId(), admin));
}

static inline bool
list_member_cstring(const List *strings, const char *string)
{
	foreach_ptr(const char, listed, strings)
		if (strcmp(listed, string) == 0)
			return true;
	return false;
}

static inline char *
as_hex(const void *bytes, size_t len)
{
	char	   *hex = palloc0(2 * len + 1);

	(void) hex_encode(bytes, len, hex);
	return hex;
}

/* One of a family of SQL functions that differ only in this expression, which gives a Datum. */
#define SQL_FUNCTION(name, result) \
	PG_FUNCTION_INFO_V1(name); \
	Datum name(PG_FUNCTION_ARGS) \
	{ \
		return result; \
	}

/* For the SQL functions that are not strict. */
static inline char *
text_argument_or_null(FunctionCallInfo fcinfo, int n)
{
	return PG_ARGISNULL(n) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(n));
}

static inline Datum
required_argument(FunctionCallInfo fcinfo, int n, const char *name)
{
	if (PG_ARGISNULL(n))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument \"%s\" must not be null", name)));
	return PG_GETARG_DATUM(n);
}

/* Is the name among these patterns, which end with NULL? A final star stands for any ending. */
static inline bool
name_is_listed(const char *name, const char *const *patterns)
{
	for (; *patterns != NULL; patterns++)
	{
		const size_t len = strcspn(*patterns, "*");

		if (strncmp(name, *patterns, len) == 0 && ((*patterns)[len] == '*' || name[len] == '\0'))
			return true;
	}
	return false;
}

/* A hash table of this process, whose keys are compared as bytes. */
#define blob_hash_create(name, Key, Entry, count, context) \
	hash_create(name, count, \
				&(HASHCTL) {.keysize = sizeof(Key),.entrysize = sizeof(Entry),.hcxt = (context)}, \
				HASH_ELEM | HASH_BLOBS | HASH_CONTEXT)

/* For lists in the log, whose strings have the form LENGTH:TEXT. The second advances *packed. */
static inline void
pack_string(StringInfo packed, const char *string)
{
	appendStringInfo(packed, "%zu:%s", strlen(string), string);
}

static inline char *
unpack_string(const char **packed)
{
	char	   *colon;
	const size_t len = strtoul(*packed, &colon, 10);

	if (*colon != ':' || strnlen(colon + 1, len) < len)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("a list in another member's schema change is malformed")));
	*packed = colon + 1 + len;
	return pnstrdup(colon + 1, len);
}

/* Visits all entries of a hash table, which may be NULL. Only an error may end the loop early. */
#define foreach_hash(type, entry, table) \
	for (HASH_SEQ_STATUS entry##_scan = {(table)}; \
		 entry##_scan.hashp != NULL && (hash_seq_init(&entry##_scan, entry##_scan.hashp), true); \
		 entry##_scan.hashp = NULL) \
		for (typeof(type) *(entry); ((entry) = hash_seq_search(&entry##_scan)) != NULL;)

/* Adds a zeroed element to a list. Both live in this context. */
#define append_new_in(context, list, Type) ((Type *) append_zeroed(context, list, sizeof(Type)))

static inline void *
append_zeroed(MemoryContext context, List **list, Size size)
{
	MemoryContext old = MemoryContextSwitchTo(context);

	*list = lappend(*list, palloc0(size));
	MemoryContextSwitchTo(old);
	return llast(*list);
}

/* Adds the OID to a list that lives in this context. */
static inline void
append_oid_in(MemoryContext context, List **list, Oid oid)
{
	MemoryContext old = MemoryContextSwitchTo(context);

	*list = lappend_oid(*list, oid);
	MemoryContextSwitchTo(old);
}

/* The same, unless the list has it. */
static inline void
remember_oid(MemoryContext context, List **list, Oid oid)
{
	if (!list_member_oid(*list, oid))
		append_oid_in(context, list, oid);
}

/* Like a function's SET clause: until the current GUC nest level ends. */
static inline void
set_nested_option(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
}

/* Makes the text forms of values the same everywhere, until the current GUC nest level ends. */
static inline void
fix_text_forms(void)
{
	set_nested_option("DateStyle", "ISO, YMD");
	set_nested_option("IntervalStyle", "postgres");
	set_nested_option("TimeZone", "UTC");
	set_nested_option("extra_float_digits", "3");
	set_nested_option("bytea_output", "hex");
	set_nested_option("lc_monetary", "C");
}

/*
 * Replaces by "?" each byte that is no part of a character of this database. If the text is known
 * to have another encoding, that is each byte beyond ASCII. One such byte in a table or view would
 * make each query fail that sends it to a client.
 */
static inline void
replace_foreign_bytes(char *bytes, int len, bool has_other_encoding)
{
	for (int i = 0; i < len; i++)
	{
		int			width;

		if (!IS_HIGHBIT_SET(bytes[i]))
			continue;
		width = pg_encoding_verifymbchar(GetDatabaseEncoding(), bytes + i, len - i);
		if (width < 0 || has_other_encoding)
			bytes[i] = '?';
		else
			i += width - 1;
	}
}

#endif							/* PGQ_BACKEND_UTIL_H */
