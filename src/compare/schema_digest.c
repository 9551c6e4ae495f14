/*-------------------------------------------------------------------------
 *
 * schema_digest.c
 *		The digests of all objects at once, for the comparison of schemas.
 *
 * 23_schema_objects.sql says which objects there are, and passes them to this file. Each gets the
 * description of object_digest.c, and the facts that the digests in the log lack. Only members of
 * the same version compare these digests and none is stored, so a release may change them.
 *
 * Catalog rows are read with the caller's snapshot, which for a table sync is that of the copy.
 * PostgreSQL takes names and printed definitions from the newest catalogs, though. An object that
 * has been dropped since the snapshot, or that another session has locked, may get no digest.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/reloptions.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_index.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_publication_namespace.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_seclabel.h"
#include "catalog/pg_shdescription.h"
#include "catalog/pg_shseclabel.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "lib/result_row.h"
#include "lib/subxact.h"
#include "compare/description.h"
#include "compare/object_digest.h"
#include "compat.h"
#include "pg/icu_locale.h"

PG_FUNCTION_INFO_V1(quorum_object_digests);

#define DATABASE	"datdba datacl datconnlimit"

static Rows own_database = {DatabaseRelationId, DatabaseOidIndexId, 1, DATABASE, OBJECT_DATABASE};
static Rows other_databases = {DatabaseRelationId, DatabaseOidIndexId, 1,
	DATABASE " datistemplate datallowconn encoding datlocprovider datcollate datctype",
OBJECT_DATABASE};
static Rows settings = {DbRoleSettingRelationId, DbRoleSettingDatidRolidIndexId, 1, ""};
static Rows shared_comments = {SharedDescriptionRelationId, SharedDescriptionObjIndexId, 1,
"description"};
static Rows shared_labels = {SharedSecLabelRelationId, SharedSecLabelObjectIndexId, 1,
"provider label"};
static Rows labels = {SecLabelRelationId, SecLabelObjectIndexId, 1, "provider label"};
static Rows default_privileges = {DefaultAclRelationId, DefaultAclOidIndexId, 1, "defaclacl"};
static Rows publications = {PublicationRelationId, PublicationObjectIndexId, 1, "?pubgencols"};
static Rows published_tables = {PublicationRelRelationId, PublicationRelObjectIndexId, 1, "prqual"};
static Rows base_types = {TypeRelationId, TypeOidIndexId, 1,
"typbyval typalign typstorage typdefault"};
static Rows locales = {CollationRelationId, CollationOidIndexId, 1,
"?colliculocale ?colllocale"};
static Rows collation_rules = {CollationRelationId, CollationOidIndexId, 1, "?collicurules"};
static Rows indexes = {IndexRelationId, IndexRelidIndexId, 1, ""};
static Rows rules = {RewriteRelationId, RewriteRelRulenameIndexId, Anum_pg_rewrite_ev_class, ""};
static Rows constraints = {ConstraintRelationId, ConstraintRelidTypidNameIndexId,
Anum_pg_constraint_conrelid, "conindid"};

/* ---------- describing objects ---------- */

static void
add_rows(Description *description, Rows *rows, Oid object_id, Oid class_id)
{
	foreach_ptr(HeapTupleData, row, rows_of_pair(description, rows, object_id, class_id))
		add_row(description, "", rows, row);
}

/* The conversion of the first release sets these on the members that have not configured them. */
static bool
is_set_by_conversion(const char *name)
{
	return strcmp(name, "quorum.commit_timeout") == 0 ||
		strcmp(name, "quorum.replicate_ddl") == 0 || strcmp(name, "quorum.max_lease_time") == 0;
}

/* The settings of a role in a database. InvalidOid stands for all, as in pg_db_role_setting. */
static void
add_settings(Description *description, Oid database, Oid role)
{
	foreach_ptr(HeapTupleData, row, rows_of_pair(description, &settings, database, role))
	{
		bool		isnull;
		const Datum array = heap_getattr(row, Anum_pg_db_role_setting_setconfig,
										 settings.descriptor, &isnull);

		if (isnull || FORM(pg_db_role_setting, row)->setrole != role)
			continue;
		foreach_ptr(DefElem, setting, untransformRelOptions(array))
		{
			char	   *fact = psprintf("%d %s=%s", OidIsValid(database), setting->defname,
										printed_sql_plain_option(defGetString(setting), true));

			if (database != MyDatabaseId || OidIsValid(role) ||
				!is_set_by_conversion(setting->defname))
				description->unordered = lappend(description->unordered, fact);
		}
	}
}

static void
describe_database(Description *description, Oid database)
{
	Rows	   *rows = database == MyDatabaseId ? &own_database : &other_databases;

	put_row(description, rows, row_by_oid(description, rows, rows->index, database));
	add_settings(description, database, InvalidOid);
	if (database == MyDatabaseId)
	{
		add_rows(description, &shared_labels, database, DatabaseRelationId);
		return;
	}

	/* A further database has one OID on all members. initdb comments on its own databases. */
	put_fact(description, psprintf("%u", database));
	if (database >= FirstNormalObjectId)
		add_rows(description, &shared_comments, database, DatabaseRelationId);
}

static void
describe_published_table(Description *description, Oid object_id)
{
	HeapTuple	row = row_by_oid(description, &published_tables, published_tables.index, object_id);
	bool		isnull;
	const Datum value = heap_getattr(row, Anum_pg_publication_rel_prattrs,
									 published_tables.descriptor, &isnull);
	const int2vector *columns = isnull ? NULL : (int2vector *) PG_DETOAST_DATUM(value);

	description->relid = FORM(pg_publication_rel, row)->prrelid;
	put_row(description, &published_tables, row);
	for (int i = 0; columns != NULL && i < columns->dim1; i++)
		description->unordered = lappend(description->unordered,
										 pstrdup(name_of_column(description, description->relid,
																columns->values[i])));
}

/* For a part that is not listed by itself. */
static void
add_part(Description *description, Oid class_id, Oid object_id)
{
	Description part = begin_detail(description);

	if (describe_part(&part, class_id, object_id))
		description->unordered = lappend(description->unordered, digest_of(&part));
}

/* The query of a view, and the forms of NOT NULL that only newer majors have, count as its own. */
static void
complete_relation(Description *description, const FormData_pg_class *relation)
{
	foreach_ptr(HeapTupleData, rule, relation->relhasrules ?
				rows_of(description, &rules, relation->oid) : NIL)
	{
		if (FORM(pg_rewrite, rule)->ev_type == '0' + CMD_SELECT)
			add_part(description, RewriteRelationId, FORM(pg_rewrite, rule)->oid);
	}
	foreach_ptr(HeapTupleData, tuple, rows_of(description, &constraints, relation->oid))
	{
		const FormData_pg_constraint *constraint = FORM(pg_constraint, tuple);

		if (constraint->contype == 'n' && (!constraint->convalidated || constraint->connoinherit))
			add_part(description, ConstraintRelationId, constraint->oid);
	}
}

/* Adds to the description of a whole object what the digests in the log lack. */
static void
complete_whole(Description *description, Oid class_id, Oid object_id, HeapTuple row)
{
	Description detail = begin_detail(description);

	if (class_id == RelationRelationId)
		complete_relation(description, FORM(pg_class, row));
	else if (class_id == TypeRelationId && FORM(pg_type, row)->typtype == TYPTYPE_BASE)
		add_rows(description, &base_types, object_id, InvalidOid);
	else if (class_id == TypeRelationId && FORM(pg_type, row)->typtype == TYPTYPE_COMPOSITE)
	{
		(void) describe_whole(description, RelationRelationId, FORM(pg_type, row)->typrelid);
		add_comments(description, RelationRelationId, FORM(pg_type, row)->typrelid);
	}
	else if (class_id == AuthIdRelationId)
	{
		add_settings(description, InvalidOid, object_id);
		add_settings(description, MyDatabaseId, object_id);
		add_rows(description, &shared_comments, object_id, class_id);
		add_rows(description, &shared_labels, object_id, class_id);
	}
	else if (class_id == CollationRelationId)
	{
		Description locale = begin_detail(description);

		/*
		 * ICU's locales are normalized from 16 on, but not by pg_upgrade. The facts end with a bar.
		 */
		if (FORM(pg_collation, row)->collprovider != COLLPROVIDER_LIBC)
			put_row(&locale, &locales, row_by_oid(description, &locales, locales.index, object_id));
		locale.facts.data[strcspn(locale.facts.data, "|")] = '\0';
		put_fact(&detail, FORM(pg_collation, row)->collprovider == COLLPROVIDER_ICU ?
				 icu_locale_tag(locale.facts.data) : locale.facts.data);
		put_row(&detail, &collation_rules,
				row_by_oid(description, &collation_rules, collation_rules.index, object_id));
		put_layout(description, &detail.facts);
	}
	else if (class_id == PublicationRelationId)
	{
		/* Before 18, no generated column is published, for which 18 has the letter n. */
		put_row(&detail, &publications,
				row_by_oid(description, &publications, publications.index, object_id));
		put_fact(description, detail.facts.data[0] == 'n' ? "" : detail.facts.data);
	}
	else if (!has_own_comments(class_id, object_id))
		add_rows(description, &labels, object_id, class_id);
}

/* Returns NULL if this member does not vote on the object, and "" if the object does not count. */
static const char *
digest_object(Scrutiny *scrutiny, Oid class_id, Oid object_id)
{
	Description description = begin_description(scrutiny, InvalidOid);
	List	   *index = class_id == RelationRelationId ?
		rows_of(&description, &indexes, object_id) : NIL;

	/* A failed concurrent build leaves an invalid index on its member only. */
	if (index != NIL && !FORM(pg_index, linitial(index))->indisvalid)
		return NULL;
	if (index != NIL || class_id == ConstraintRelationId || class_id == TriggerRelationId ||
		class_id == RewriteRelationId || class_id == PolicyRelationId ||
		class_id == StatisticExtRelationId)
		(void) describe_part(&description, class_id, object_id);
	else if (class_id == AttrDefaultRelationId)
		return describe_default(&description, object_id) ? digest_of(&description) : "";
	else if (class_id == DatabaseRelationId)
		describe_database(&description, object_id);
	else if (class_id == DbRoleSettingRelationId)
		add_settings(&description, OidIsValid(object_id) ? MyDatabaseId : InvalidOid, object_id);
	else if (class_id == DefaultAclRelationId)
		add_rows(&description, &default_privileges, object_id, InvalidOid);
	else if (class_id == PublicationRelRelationId)
		describe_published_table(&description, object_id);
	else if (class_id != PublicationNamespaceRelationId)
		complete_whole(&description, class_id, object_id,
					   describe_whole(&description, class_id, object_id));

	/* This adds the index that a foreign key uses. */
	if (class_id == ConstraintRelationId)
		put_row(&description, &constraints,
				row_by_oid(&description, &constraints, ConstraintOidIndexId, object_id));
	if (has_own_comments(class_id, object_id))
		add_comments(&description, class_id, object_id);
	return digest_of(&description);
}

/* ---------- all at once ---------- */

typedef struct DigestRun
{
	FunctionCallInfo fcinfo;
	MemoryContext scratch;
	Snapshot	snapshot;
	const Oid  *class_ids;
	const Oid  *object_ids;
	const bool *omit_owners;
	int			count;
	int			next;
} DigestRun;

/*
 * Goes on until an object may have left locks behind. Most leave none, and they share a
 * subtransaction because its end is slow in a transaction that has created thousands of tables.
 */
static void
digest_until_locked(void *arg)
{
	DigestRun  *run = arg;
	Scrutiny	scrutiny = {0};

	while (run->next < run->count && !scrutiny.has_printed)
	{
		const int	i = run->next++;
		const char *digest;

		MemoryContextSwitchTo(run->scratch);
		MemoryContextReset(run->scratch);
		scrutiny = (Scrutiny) {.snapshot = run->snapshot,.omits_owner = run->omit_owners[i]};
		digest = digest_object(&scrutiny, run->class_ids[i], run->object_ids[i]);

		/* The lock timeout may have fired just as a lock was granted. */
		CHECK_FOR_INTERRUPTS();
		if (digest != NULL)
			result_add(run->fcinfo, SQL_OID(run->class_ids[i]), SQL_OID(run->object_ids[i]),
					   SQL_TEXT(digest), SQL_TEXT(psprintf("%x", scrutiny.layout)));
	}
}

/* The rollback releases the locks, since those of all tables may not fit the lock table. */
static void
digest_some(DigestRun *run)
{
	ErrorData  *edata = subxact_run(digest_until_locked, run, false);

	if (edata == NULL)
		return;

	/* These come from an object that another transaction is changing, or has dropped. */
	if (edata->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
		edata->sqlerrcode != ERRCODE_INTERNAL_ERROR &&
		edata->sqlerrcode != ERRCODE_UNDEFINED_TABLE &&
		edata->sqlerrcode != ERRCODE_UNDEFINED_COLUMN &&
		edata->sqlerrcode != ERRCODE_UNDEFINED_OBJECT)
		ReThrowError(edata);
	FreeErrorData(edata);
}

/*
 * _object_digests(classids, objids, omit_owners) - a row for each object that can be described now.
 * The caller fixes lock_timeout, search_path and the settings by which constants are printed.
 */
Datum
quorum_object_digests(PG_FUNCTION_ARGS)
{
	ArrayType  *arrays[] = {PG_GETARG_ARRAYTYPE_P(0), PG_GETARG_ARRAYTYPE_P(1),
	PG_GETARG_ARRAYTYPE_P(2)};
	DigestRun	run = {
		.fcinfo = fcinfo,
		.snapshot = GetActiveSnapshot(),
		.class_ids = (Oid *) ARR_DATA_PTR(arrays[0]),
		.object_ids = (Oid *) ARR_DATA_PTR(arrays[1]),
		.omit_owners = (bool *) ARR_DATA_PTR(arrays[2]),
		.count = ArrayGetNItems(ARR_NDIM(arrays[0]), ARR_DIMS(arrays[0])),
	};

	/* The digests are made from catalogs that have passwords. */
	if (pg_class_aclcheck(AuthIdRelationId, GetUserId(), ACL_SELECT) != ACLCHECK_OK)
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_TABLE, "pg_authid");
	for (int i = 0; i < lengthof(arrays); i++)
	{
		if (array_contains_nulls(arrays[i]) ||
			ArrayGetNItems(ARR_NDIM(arrays[i]), ARR_DIMS(arrays[i])) != run.count)
			elog(ERROR, "the arrays of objects must have one length and no nulls");
	}
	InitMaterializedSRF(fcinfo, 0);
	run.scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum schema digests",
										ALLOCSET_DEFAULT_SIZES);
	while (run.next < run.count)
		digest_some(&run);
	MemoryContextDelete(run.scratch);
	return (Datum) 0;
}
