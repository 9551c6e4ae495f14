/*-------------------------------------------------------------------------
 *
 * result_check.c
 *		Checking that a schema change has the same result on all members.
 *
 * The other members run the text of a schema statement again, and many things can give that another
 * effect there. So the origin ends the write set with the command _check_result(listing). The
 * listing names each object that the transaction has touched, with its digests (object_digest.c)
 * or as dropped. A member looks the objects up by name, and compares.
 *
 * If the member is trying the change before its entry is decided (ddl/remote/ddl_trial.c), a
 * difference fails the trial, and the client gets the error. Once the entry is committed, it cannot
 * be refused. The member then goes on, and records the difference in quorum._result_mark, which
 * commits with the entry and leads to a rebuild (heal.c).
 *
 * The check must never fail a correct change. So an object that one of the two members cannot
 * describe is "unknown", and is not compared. An object is "shared" if all members have to have it,
 * and "local" otherwise.
 *
 * A listing also has the log index at which the origin made it. If another schema change lies
 * between that index and the listing's own entry, that change may have added an index to the same
 * table, or renamed a type that it uses. A difference proves nothing then, and is left to the
 * periodic comparison.
 *
 * quorum._schema_log keeps the listings. By them the periodic comparison (schema_check.c) finds out
 * which members are right, even if those are the minority: see quorum_logged_results().
 *
 * A listing is a sequence of items, each of which is its length, a colon and its bytes. The first
 * is the log index. Then each object has a label, a kind, and three nested sequences: names and
 * arguments as for pg_get_object_address(), and the names and digests of its parts in turn.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "ddl/ddl.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/result_row.h"
#include "lib/subxact.h"
#include "compare/object_digest.h"
#include "compare/result_check.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/version.h"
#include "rows/internal_entry.h"
#include "rows/schema_log.h"
#include "rows/store/apply.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_check_result);
PG_FUNCTION_INFO_V1(quorum_logged_results);

#define RELATION_KIND	"relation"
#define MAX_MARKS		100		/* of one entry */

/* One object of a listing. */
typedef struct Listed
{
	ObjectAddress address;		/* on this member, once it is known */
	const char *label;
	const char *kind;
	List	   *names;
	List	   *arguments;
	List	   *parts;			/* of PartDigest; NIL if the object does not exist */
	bool		is_unknown;		/* it could not be described */
	bool		in_other_form;	/* than that of the cluster's version */
} Listed;

/* An element of xact.dropped. */
typedef struct Dropped
{
	ObjectAddress address;
	Oid			table;			/* if it is a constraint, which has no names */
	List	   *argument_types; /* if it is a function */
	Listed		named;
} Dropped;

typedef struct Difference
{
	const char *object;
	const char *problem;
} Difference;

/* The state in which a series of objects is described, from begin_survey() to end_survey(). */
typedef struct Survey
{
	SavedRole	saved;
	List	   *jobs;			/* schema and name of each index job, in turn */
	MemoryContext caller;
	MemoryContext scratch;		/* for one object */
} Survey;

/* ---------- the text of a listing ---------- */

static void
put_items(StringInfo to, List *items)
{
	StringInfoData nested;

	initStringInfo(&nested);
	foreach_ptr(char, item, items)
		pack_string(&nested, item);
	pack_string(to, nested.data);
}

static void
put_listed(StringInfo to, const Listed *object)
{
	List	   *parts = NIL;

	foreach_ptr(PartDigest, part, object->parts)
		parts = lappend(lappend(parts, pstrdup(part->name)), pstrdup(part->digest));
	pack_string(to, object->label);
	pack_string(to, object->kind);
	put_items(to, object->names);
	put_items(to, object->arguments);
	put_items(to, object->is_unknown ? list_make2("", DIGEST_OPTIONAL) : parts);
}

static void
require_well_formed(bool condition)
{
	if (!condition)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the listing of another member's schema change is malformed")));
}

static List *
read_items(const char **at)
{
	List	   *items = NIL;

	for (const char *nested = unpack_string(at); *nested != '\0';)
		items = lappend(items, unpack_string(&nested));
	return items;
}

/* Puts the part first, so that digest_of_part() finds it before an older one of the same name. */
static List *
with_part(List *parts, const char *name, const char *digest)
{
	PartDigest *part = palloc_object(PartDigest);

	part->name = name;
	part->digest = digest;
	return lcons(part, parts);
}

static Listed
read_listed(const char **at)
{
	Listed		object = {0};
	List	   *parts;

	object.label = unpack_string(at);
	object.kind = unpack_string(at);
	object.names = read_items(at);
	object.arguments = read_items(at);
	parts = read_items(at);
	require_well_formed(list_length(parts) % 2 == 0 && (strcmp(object.kind, RELATION_KIND) != 0 || list_length(object.names) == 2));
	for (int i = list_length(parts); i > 0; i -= 2)
		object.parts = with_part(object.parts, list_nth(parts, i - 2), list_nth(parts, i - 1));

	/* put_listed() writes an unknown object as a single part that has no digest. */
	object.is_unknown = list_length(parts) == 2 && strcmp(lsecond(parts), DIGEST_OPTIONAL) == 0;
	return object;
}

/* ---------- describing this member's objects ---------- */

static HTAB *
create_label_set(void)
{
	return blob_hash_create("pg_quorum listed objects", uint64, uint64, 16, CurrentMemoryContext);
}

/* Adds the label. False: the set had it already. */
static bool
add_label(HTAB *set, const char *label)
{
	const uint64 key = hash_bytes_extended((const unsigned char *) label, (int) strlen(label), 0);
	bool		found;

	(void) hash_search(set, &key, HASH_ENTER, &found);
	return !found;
}

/*
 * Prepares to describe objects as all members do. Definitions contain constants, such as dates and
 * floats, whose printed form depends on settings. So those settings are fixed until end_survey().
 */
static void
begin_survey(Survey *survey)
{
	static const char *const settings[][2] = {
		{"TimeZone", "UTC"}, {"DateStyle", "ISO, MDY"}, {"IntervalStyle", "postgres"},
		{"extra_float_digits", "1"}, {"bytea_output", "hex"}, {"lc_monetary", "C"}, {"quote_all_identifiers", "off"},
		{"standard_conforming_strings", "on"},
	};
	const Oid	jobs = relid_by_name("quorum", "index_job");

	survey->caller = CurrentMemoryContext;
	survey->scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum digests", ALLOCSET_DEFAULT_SIZES);

	PushActiveSnapshot(GetLatestSnapshot());

	/*
	 * Read the index jobs before the catalogs. In the other order, a job that ends in between would
	 * be missed twice: its index would not be in the catalogs yet, and its row would be gone.
	 */
	survey->jobs = !internal_sql_has_rows(jobs) ? NIL :
		internal_sql_column("SELECT unnest(ARRAY[schema_name, index_name]) FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'");
	UnlockRelationOid(jobs, AccessShareLock);
	AcceptInvalidationMessages();
	InvalidateCatalogSnapshot();
	internal_sql_begin(&survey->saved);
	for (int i = 0; i < lengthof(settings); i++)
	{
		if (strcmp(GetConfigOption(settings[i][0], false, false), settings[i][1]) != 0)
			set_nested_option(settings[i][0], settings[i][1]);
	}
}

/* Frees what was allocated for the previous object. */
static void
survey_next(const Survey *survey)
{
	MemoryContextSwitchTo(survey->scratch);
	MemoryContextReset(survey->scratch);
}

static void
end_survey(Survey *survey)
{
	internal_sql_end(&survey->saved);
	PopActiveSnapshot();
	MemoryContextSwitchTo(survey->caller);
	MemoryContextDelete(survey->scratch);
}

static void
name_object(Listed *object)
{
	object->label = object_label(&object->address);
	object->kind = object->address.classId == RelationRelationId ? RELATION_KIND : getObjectTypeDescription(&object->address, false);
	(void) getObjectIdentityParts(&object->address, &object->names, &object->arguments, false);
}

/*
 * Sets the address of an object from its kind and names. If there is no such object, this leaves
 * the address invalid or raises an error, depending on the kind.
 */
static void
find_object(Listed *object)
{
	Datum		row;
	bool		isnull;
	FmgrInfo	function;

	if (strcmp(object->kind, RELATION_KIND) == 0)
	{
		object->address = object_digest_whole(RelationRelationId, relid_by_name(linitial(object->names), lsecond(object->names)));
		return;
	}

	/* pg_get_object_address() cannot find a prefix operator. */
	if (strcmp(object->kind, "operator") == 0 && list_length(object->arguments) == 1)
	{
		const Oid	operand = DatumGetObjectId(DirectFunctionCall1(regtypein, CStringGetDatum(linitial(object->arguments))));
		List	   *name = list_make2(makeString(linitial(object->names)), makeString(llast(object->names)));

		object->address = object_digest_whole(OperatorRelationId, OpernameGetOprid(name, InvalidOid, operand));
		return;
	}
	fmgr_info(F_PG_GET_OBJECT_ADDRESS, &function);
	row = FunctionCall3(&function, CStringGetTextDatum(object->kind), PointerGetDatum(strlist_to_textarray(object->names)),
						PointerGetDatum(strlist_to_textarray(object->arguments)));
	object->address = object_digest_whole(DatumGetObjectId(GetAttributeByNum(DatumGetHeapTupleHeader(row), 1, &isnull)),
										  DatumGetObjectId(GetAttributeByNum(DatumGetHeapTupleHeader(row), 2, &isnull)));
}

/*
 * At the origin. If the names of an object do not lead back to it, the other members would not find
 * it either, and would report it as missing. Our error makes describe() list it as unknown instead.
 */
static void
require_findable(const Listed *object)
{
	Listed		found = *object;

	find_object(&found);
	if (found.address.classId != object->address.classId || found.address.objectId != object->address.objectId)
		elog(ERROR, "its name does not lead to it");
}

/* A view can have the name of a dropped table, and an aggregate that of a function. */
static bool
is_shared_and_of_kind(const Listed *object)
{
	const char *kind = getObjectTypeDescription(&object->address, false);

	return strncmp(object->label, kind, strlen(kind)) == 0 && object_is_shared(&object->address);
}

/*
 * Completes an object of which either the address or the name is known. With only_shared, a local
 * object or one of another kind counts as missing.
 *
 * An object that another transaction is changing can be locked, or cause an internal error. Neither
 * may fail the schema change, so whatever looks at the object belongs into this subtransaction. Its
 * rollback also releases the locks.
 */
static void
describe(const Survey *survey, Listed *object, bool only_shared)
{
	const bool	has_address = object->label == NULL;
	Subxact		subxact;

	Assert(has_address == OidIsValid(object->address.classId));
	Assert(object->parts == NIL);
	subxact_begin(&subxact);
	PG_TRY();
	{
		/* GRANT does not wait for a table's lock, nor for those of the tables that a view uses. */
		set_nested_option("lock_timeout", "20ms");
		if (has_address)
			name_object(object);
		else
			find_object(object);
		if (OidIsValid(object->address.classId) && (!only_shared || is_shared_and_of_kind(object)))
		{
			if (has_address)
				require_findable(object);
			object->parts = object_digests(&object->address, object->in_other_form !=
										   (published_cluster_version() < PGQ_V1_4));
		}

		/* The timeout may have fired just as a lock was granted. */
		CHECK_FOR_INTERRUPTS();
		subxact_end(&subxact, false);
	}
	PG_CATCH();
	{
		ErrorData  *edata = subxact_catch(&subxact);
		const int	sqlstate = edata->sqlerrcode;

		/* A cancel, say, concerns the whole transaction and not this object. */
		if (error_is_transient(sqlstate) && sqlstate != ERRCODE_LOCK_NOT_AVAILABLE && sqlstate != ERRCODE_INTERNAL_ERROR)
			ReThrowError(edata);

		/*
		 * If the lookup has found no such name, the object is known to be missing. Any other error
		 * leaves it unknown.
		 */
		object->is_unknown = OidIsValid(object->address.classId) ||
			(sqlstate != ERRCODE_UNDEFINED_OBJECT && sqlstate != ERRCODE_UNDEFINED_FUNCTION && sqlstate != ERRCODE_UNDEFINED_SCHEMA &&
			 sqlstate != ERRCODE_UNDEFINED_DATABASE);
		if (object->is_unknown)
			ereport(LOG, (errmsg("pg_quorum: the definition of %s is not compared: %s", object->label ? object->label : "an object", edata->message)));
	}
	PG_END_TRY();

	/* An index that a job has yet to build or to drop may be there or not. */
	for (int i = 0; object->parts != NIL && object->address.classId == RelationRelationId && i < list_length(survey->jobs); i += 2)
	{
		if (strcmp(list_nth(survey->jobs, i), linitial(object->names)) == 0)
			object->parts = with_part(object->parts, psprintf("index %s", (char *) list_nth(survey->jobs, i + 1)), DIGEST_OPTIONAL);
	}
}

/*
 * Has this member committed a schema change after that log index? An MVCC snapshot would give a
 * SERIALIZABLE transaction a predicate lock, with which every other schema change conflicts.
 */
static bool
schema_has_changed_after(uint64 index)
{
	Relation	table = table_open(relid_by_name("quorum", "_schema_log"), AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	bool		found;

	ScanKeyInit(&key, 1, BTGreaterStrategyNumber, F_INT8GT, Int64GetDatum((int64) index));
	scan = systable_beginscan(table, relid_by_name("quorum", "_schema_log_pkey"), true, SnapshotSelf, 1, &key);
	found = HeapTupleIsValid(systable_getnext(scan));
	systable_endscan(scan);
	table_close(table, AccessShareLock);

	/* A statement of another database can change a role, and is not in this table. */
	return found || (databases_are_all() && schema_log_latest_of_server() > index);
}

/* ---------- dropped objects ---------- */

static List *
argument_types_of(const ObjectAddress *object)
{
	List	   *list = NIL;
	Oid		   *types;
	int			ntypes = 0;

	if (object->classId == ProcedureRelationId)
		(void) get_func_signature(object->objectId, &types, &ntypes);
	for (int i = 0; i < ntypes; i++)
		list = lappend_oid(list, types[i]);
	return list;
}

static bool
types_exist(const List *types)
{
	foreach_oid(type_id, types)
	{
		if (!SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(type_id)))
			return false;
	}
	return true;
}

/*
 * Is it safe to ask for the name of an object that is about to be dropped? The names of casts,
 * operators and the like are made of other objects, which the same statement may have dropped
 * already. So are those of functions.
 */
static bool
can_be_named(const ObjectAddress *object)
{
	if (object->classId == ProcedureRelationId)
		return types_exist(argument_types_of(object));
	return object->classId == RelationRelationId || object->classId == TypeRelationId ||
		object->classId == NamespaceRelationId || object->classId == AuthIdRelationId;
}

/* The label must not depend on the settings of the session. */
static void
name_dropped(Dropped *dropped)
{
	const int	nest_level = NewGUCNestLevel();

	set_nested_option("quote_all_identifiers", "off");
	dropped->named.address = dropped->address;
	name_object(&dropped->named);
	dropped->named.address = InvalidObjectAddress;
	AtEOXact_GUC(true, nest_level);
}

/*
 * Adds an object to xact.dropped, with its name, which cannot be looked up at the end of the
 * transaction.
 *
 * The origin lists these objects as dropped. The other members collect them too, since a CASCADE
 * may reach objects there that it has not reached at the origin, and that the listing therefore
 * does not mention.
 */
void
result_check_note_drop(Oid class_id, Oid object_id, int sub_id, int flags)
{
	const ObjectAddress address = {class_id, object_id, 0};
	const bool	is_origin = ddl_running != NULL;
	ObjectAddress whole;
	bool		is_part;
	bool		is_shared;
	Dropped    *dropped;
	MemoryContext old;

	if (!(is_origin || (apply_in_user_statement && replication_is_applying())) || creating_extension ||
		(flags & PERFORM_DELETION_INTERNAL) != 0)
		return;
	whole = object_digest_whole(class_id, object_id);
	is_part = sub_id != 0 || whole.classId != class_id || whole.objectId != object_id;

	/*
	 * A dropped column, index or trigger shows in the digests of its table, so the origin lists
	 * that table.
	 */
	if (is_part && is_origin)
		ddl_note_touched(whole.classId, whole.objectId);

	/*
	 * The only parts that are noted are the constraints of tables, on the other members. A CASCADE
	 * can remove a foreign key there from a table that the origin has not touched.
	 */
	if ((is_part && (is_origin || class_id != ConstraintRelationId || whole.classId != RelationRelationId)) || !can_be_named(&whole))
		return;

	/* The origin names its local objects too, or a member that shares one would object to the drop. */
	is_shared = object_is_shared(&whole) && (!is_part || object_is_shared(&address));
	if (!is_shared && !(is_origin && object_may_be_shared(&whole)))
		return;
	old = MemoryContextSwitchTo(TopTransactionContext);
	dropped = palloc0_object(Dropped);
	dropped->address = address;
	dropped->named.is_unknown = !is_shared;
	dropped->argument_types = argument_types_of(&address);
	if (is_part)
		dropped->table = whole.objectId;
	else
		name_dropped(dropped);
	xact.dropped = lappend(xact.dropped, dropped);
	MemoryContextSwitchTo(old);
}

/* The drop may have been rolled back to a savepoint. */
static bool
is_gone(const Dropped *dropped)
{
	return !OidIsValid(object_digest_whole(dropped->address.classId, dropped->address.objectId).classId);
}

/* ---------- at the origin ---------- */

static int
compare_addresses(const ListCell *a, const ListCell *b)
{
	return memcmp(lfirst(a), lfirst(b), sizeof(ObjectAddress));
}

/* Without repetitions. */
static List *
sorted_addresses(List *addresses)
{
	List	   *distinct = NIL;
	ListCell   *lc;

	list_sort(addresses, compare_addresses);
	foreach(lc, addresses)
	{
		if (distinct == NIL || compare_addresses(lc, list_last_cell(distinct)) != 0)
			distinct = lappend(distinct, lfirst(lc));
	}
	return distinct;
}

static List *
with_whole(List *wholes, Oid class_id, Oid object_id)
{
	ObjectAddress *whole = palloc_object(ObjectAddress);

	*whole = object_digest_whole(class_id, object_id);
	return OidIsValid(whole->classId) ? lappend(wholes, whole) : wholes;
}

/*
 * The objects to be listed, each once: those that the transaction has changed, or whose parts it
 * has changed.
 */
static List *
touched_wholes(void)
{
	List	   *wholes = NIL;

	foreach_ptr(const ObjectAddress, object, sorted_addresses(xact.touched))
	{
		wholes = with_whole(wholes, object->classId, object->objectId);

		/* A composite type has its columns in a relation, and its privileges in the type. */
		if (object->classId == TypeRelationId)
			wholes = with_whole(wholes, RelationRelationId, get_typ_typrelid(object->objectId));
	}
	return sorted_addresses(wholes);
}

void
result_check_before_commit(void)
{
	uint64		index;
	HTAB	   *labels;
	List	   *wholes;
	StringInfoData objects;
	StringInfoData listing;
	Survey		survey;

	if (!writeset_contents.statements || xact.touched == NIL)
		return;
	CommandCounterIncrement();

	/*
	 * Read the index before the catalogs, so that the digests reflect at least the entries up to
	 * it.
	 */
	index = node_snapshot_index();
	labels = create_label_set();
	initStringInfo(&objects);
	begin_survey(&survey);
	wholes = touched_wholes();
	foreach_ptr(ObjectAddress, whole, wholes)
	{
		Listed		object = {.address = *whole};

		survey_next(&survey);
		describe(&survey, &object, true);
		if (object.names != NIL && (object.parts != NIL || object.is_unknown) && add_label(labels, object.label))
			put_listed(&objects, &object);
	}
	foreach_ptr(Dropped, dropped, xact.dropped)
	{
		Listed		object = dropped->named;

		survey_next(&survey);

		/* An object that was dropped and created again is listed above, with its new digests. */
		if (!is_gone(dropped) || !add_label(labels, object.label))
			continue;

		/*
		 * An object that was not touched can have the name now, as when its schema was renamed. To
		 * list the name as dropped would then be wrong on every member, so it becomes unknown.
		 */
		if (!object.is_unknown)
			describe(&survey, &object, true);
		object.is_unknown |= object.parts != NIL;
		put_listed(&objects, &object);
	}
	end_survey(&survey);

	/*
	 * If another schema change has committed here while we described the objects, the digests may
	 * include its effect. A member may not have that change yet when it tries ours. With index 0
	 * the members ignore the listing.
	 */
	initStringInfo(&listing);
	pack_string(&listing, psprintf(UINT64_FORMAT, schema_has_changed_after(index) ? 0 : index));
	appendBinaryStringInfo(&listing, objects.data, objects.len);
	ddl_put_own_statement(log_command(LOG_CHECK_RESULT, "%s, %s", quote_literal_cstr(listing.data), quorum_require_same_result ? "true" : "false"));
}

/* ---------- on the other members ---------- */

static const char *
digest_of_part(List *parts, const char *name)
{
	foreach_ptr(PartDigest, part, parts)
	{
		if (strcmp(part->name, name) == 0)
			return part->digest;
	}
	return NULL;
}

/*
 * Does the first digest accept the second? NULL stands for a part that is missing. An optional part
 * (object_digest.h) accepts a missing one and another optional one; if it has no digest, it accepts
 * anything. The relation is not symmetric, and the caller tries both directions.
 */
static bool
digests_agree(const char *first, const char *second)
{
	if (first == NULL)
		return false;
	if (first[0] != DIGEST_OPTIONAL[0])
		return second != NULL && strcmp(first, second) == 0;
	return first[1] == '\0' || second == NULL || second[0] == DIGEST_OPTIONAL[0] || strcmp(first + 1, second) == 0;
}

/*
 * The first difference between an object at the origin (`there`) and on this member. Its problem is
 * NULL if there is none.
 */
static Difference
compare_object(const Listed *there, const Listed *here)
{
	if (there->parts == NIL && here->parts == NIL)
		return (Difference) {0};
	if (there->parts == NIL || here->parts == NIL)
		return (Difference) {there->label, here->parts == NIL ? "is missing" : "was not dropped"};
	foreach_ptr(PartDigest, part, list_concat_copy(there->parts, here->parts))
	{
		const char *name = part->name;
		const char *expected = digest_of_part(there->parts, name);
		const char *found = digest_of_part(here->parts, name);

		if (digests_agree(expected, found) || digests_agree(found, expected))
			continue;
		return (Difference) {name[0] != '\0' ? psprintf("%s of %s", name, there->label) : there->label,
		found == NULL ? "is missing" : expected == NULL ? "is missing at the origin" : "differs"};
	}
	return (Difference) {0};
}

/* False: one of the two members could not describe the object. */
static bool
look_for_difference(const Survey *survey, const Listed *there, Difference *difference)
{
	Listed		here = {.label = there->label,.kind = there->kind,.names = there->names,.arguments = there->arguments};

	if (there->is_unknown)
		return false;

	/* If the origin has dropped the object, a local one of the same name may rightly stay here. */
	describe(survey, &here, there->parts == NIL);

	/* The origin may have made its listing under another version of the cluster. */
	if (!here.is_unknown && compare_object(there, &here).problem != NULL)
	{
		Listed		other = {.label = here.label,.kind = here.kind,.names = here.names,
		.arguments = here.arguments,.in_other_form = true};

		describe(survey, &other, there->parts == NIL);
		if (!other.is_unknown && compare_object(there, &other).problem == NULL)
			here = other;
	}
	if (!here.is_unknown)
		*difference = compare_object(there, &here);
	return !here.is_unknown;
}

static List *
with_difference(const Survey *survey, List *differences, Difference difference)
{
	Difference *copy;

	MemoryContextSwitchTo(survey->caller);
	copy = palloc_object(Difference);
	copy->object = pstrdup(difference.object);
	copy->problem = difference.problem;
	return lappend(differences, copy);
}

/*
 * For an object that this member has dropped: the difference to report unless the listing has its
 * label. The object of the result is NULL if there is nothing to report in any case.
 */
static Difference
difference_if_unlisted(const Dropped *dropped)
{
	const ObjectAddress table = object_digest_whole(RelationRelationId, dropped->table);

	/*
	 * A function and the type of its argument can depend on each other, and their OIDs decide which
	 * goes first. The origin may then have been unable to name the function, but lists the type.
	 */
	if (!is_gone(dropped) || !types_exist(dropped->argument_types))
		return (Difference) {0};
	if (!OidIsValid(dropped->table))
		return (Difference) {dropped->named.label, "was dropped, but not at the origin"};

	/* The table may have been renamed or dropped afterwards. We hold its lock. */
	return (Difference) {object_is_shared(&table) ? object_label(&table) : NULL, "has lost a constraint that the origin keeps"};
}

/* Compares the objects of a listing with this member's. Returns a list of Differences. */
static List *
differences_from(const char *objects)
{
	HTAB	   *labels = create_label_set();
	List	   *differences = NIL;
	Survey		survey;

	begin_survey(&survey);
	while (*objects != '\0' && list_length(differences) < MAX_MARKS)
	{
		Difference	difference;
		Listed		there;

		survey_next(&survey);
		there = read_listed(&objects);
		(void) add_label(labels, there.label);
		if (look_for_difference(&survey, &there, &difference) && difference.problem != NULL)
			differences = with_difference(&survey, differences, difference);
	}

	/* If all that is listed agrees, look for what was dropped only here. */
	foreach_ptr(Dropped, gone, differences == NIL ? xact.dropped : NIL)
	{
		Difference	difference;

		survey_next(&survey);
		difference = difference_if_unlisted(gone);
		if (difference.object != NULL && add_label(labels, difference.object))
			differences = with_difference(&survey, differences, difference);
	}
	end_survey(&survey);
	return differences;
}

static void
refuse(const Difference *first, int count)
{
	/* It is the user's statement that fails, although our command has found that out. */
	apply_in_user_statement = true;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("schema change has another result on another member, where %s %s", first->object, first->problem),
			 errdetail_plural("%d object would differ from the origin's.", "%d objects would differ from the origin's.", count, count),
			 errhint("If quorum.verify() finds that the member differs already, wait for its repair. Otherwise run the steps of the "
					 "statement one by one. A superuser can commit it with quorum.require_same_result = off.")));
}

/*
 * Records the differences twice. quorum._result_mark takes this member's vote in later comparisons
 * of the schemas, and quorum._schema_difference shows the differences in quorum.health at once.
 */
static void
mark(uint64 after_index, List *differences)
{
	foreach_ptr(const Difference, difference, differences)
	{
		ereport(LOG,
				(errmsg("pg_quorum: a schema change has another result here than at its origin: %s %s", difference->object, difference->problem),
				 errdetail("It is the first schema change after log index " UINT64_FORMAT ".", after_index)));
		(void) internal_sql_value("WITH marked AS (INSERT INTO quorum._result_mark VALUES ($1, $2, $3)) "
								  "INSERT INTO quorum._schema_difference VALUES ($4, $2, $3)",
								  SQL_INT8((int64) after_index), SQL_TEXT(difference->object), SQL_TEXT(difference->problem), SQL_INT8(node_id()));
	}
}

/* _check_result(listing, may_refuse) */
Datum
quorum_check_result(PG_FUNCTION_ARGS)
{
	const char *objects = text_to_cstring(PG_GETARG_TEXT_PP(0));
	List	   *differences = NIL;
	uint64		index;

	logentry_require_applying("_check_result");
	index = strtou64(unpack_string(&objects), NULL, 10);

	/*
	 * There is no check while a catch-up runs missed statements, since it ends with a comparison of
	 * all objects. Nor is there one after a skipped statement, which leaves its table different on
	 * purpose; the periodic comparison reports that.
	 *
	 * A difference counts only if no other schema change has come in between, and if a second look
	 * finds one too. A REINDEX CONCURRENTLY on this member can exchange two indexes while we read
	 * them.
	 */
	if (index != 0 && !schema_log_is_replaying() && !apply_has_skipped() &&
		differences_from(objects) != NIL && !schema_has_changed_after(index))
		differences = differences_from(objects);
	xact.dropped = NIL;
	if (differences != NIL && PG_GETARG_BOOL(1) && !apply_is_decided)
		refuse(linitial(differences), list_length(differences));
	mark(index, differences);
	PG_RETURN_VOID();
}

/* ---------- for the periodic comparison ---------- */

/* The listing among the records of a row of quorum._schema_log, or NULL. */
static const char *
listing_among(const bytea *statements)
{
	WsRecord   *record = apply_make_record();
	WsReader	reader;

	if (!ws_read_open(&reader, VARDATA_ANY(statements), VARSIZE_ANY_EXHDR(statements)))
		return NULL;
	while (ws_read_record(&reader, record))
	{
		const SelectStmt *select;

		if (record->type != 'X' || record->role.len > 0 || log_command_of(record->statement.data, record->statement.len, NULL) != LOG_CHECK_RESULT)
			continue;
		select = castNode(SelectStmt, linitial_node(RawStmt, raw_parser(pnstrdup(record->statement.data, record->statement.len), RAW_PARSE_DEFAULT))->stmt);
		return linitial_node(A_Const, castNode(FuncCall, linitial_node(ResTarget, select->targetList)->val)->args)->val.sval.sval;
	}
	return NULL;
}

/*
 * _logged_results() - for each object, whether this member has what the newest listing of it says.
 * A change can alter a digest without listing the object, as by renaming its owner. No member
 * agrees then, so a disagreement counts only beside a member that agrees.
 */
Datum
quorum_logged_results(PG_FUNCTION_ARGS)
{
	HTAB	   *labels = create_label_set();
	SPITupleTable *rows;
	SavedRole	saved;
	Survey		survey;

	InitMaterializedSRF(fcinfo, 0);
	internal_sql_begin(&saved);
	internal_sql_execute("SELECT statements, lag(entry, 1, 1::bigint) OVER (ORDER BY entry) FROM quorum._schema_log ORDER BY entry DESC");
	rows = SPI_tuptable;
	begin_survey(&survey);
	for (uint64 i = 0; i < rows->numvals; i++)
	{
		bool		isnull;
		const uint64 previous = (uint64) DatumGetInt64(SPI_getbinval(rows->vals[i], rows->tupdesc, 2, &isnull));
		const Datum statements = SPI_getbinval(rows->vals[i], rows->tupdesc, 1, &isnull);
		const char *objects;
		bool		is_conclusive;

		survey_next(&survey);
		objects = isnull ? NULL : listing_among(DatumGetByteaPP(statements));

		/* A listing proves nothing if the origin made it before the previous schema change. */
		is_conclusive = objects != NULL && strtou64(unpack_string(&objects), NULL, 10) >= previous;
		while (objects != NULL && *objects != '\0')
		{
			const Listed there = read_listed(&objects);
			Difference	difference;

			/*
			 * We go from new to old. Even an inconclusive listing of an object outdates the older
			 * ones.
			 */
			if (!add_label(labels, there.label) || !is_conclusive || !look_for_difference(&survey, &there, &difference))
				continue;
			result_add(fcinfo, SQL_TEXT(there.label),
					   SQL_NULL_IF(difference.problem == NULL, SQL_TEXT(difference.object)),
					   SQL_NULL_IF(difference.problem == NULL, SQL_TEXT(difference.problem)));
		}
	}
	end_survey(&survey);
	internal_sql_end(&saved);
	return (Datum) 0;
}
