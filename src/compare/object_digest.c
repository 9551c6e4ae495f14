/*-------------------------------------------------------------------------
 *
 * object_digest.c
 *		The digests of one object and its parts, which are the same on all members.
 *
 * Each schema change needs the digests of a few objects on every member (result_check.c), so this
 * file reads their catalog rows by index. The comparison of schemas builds on the same descriptions
 * (schema_digest.c).
 *
 * A "whole" is an object that can be listed by itself, such as a table or a function. Its "parts"
 * are what has a name only within a table: indexes, constraints, triggers, rules, policies and
 * statistics objects. The whole and each part get a digest, so that an error can name the part, and
 * so that a part can be optional.
 *
 * The digests are in the log, so their values must stay. A further fact is either left to the
 * comparison of schemas, or waits for the cluster's version.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_aggregate.h"
#include "catalog/pg_am.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_conversion.h"
#include "catalog/pg_database.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_description.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_partitioned_table.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_range.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_seclabel.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_transform.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_config_map.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_ts_parser.h"
#include "catalog/pg_ts_template.h"
#include "catalog/pg_type.h"
#include "catalog/pg_user_mapping.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/syscache.h"

#include "lib/backend_util.h"
#include "compare/description.h"
#include "compare/object_digest.h"
#include "node/version.h"

/* The objects that are no parts of others. */
static Rows wholes[] = {
	{RelationRelationId, ClassOidIndexId, 1,
	"relkind relpersistence relowner relacl relam reloftype reloptions relrowsecurity relforcerowsecurity relreplident relpartbound", OBJECT_TABLE},
	{TypeRelationId, TypeOidIndexId, 1,
	"typtype typowner typacl typnotnull typbasetype typtypmod typcollation typlen typinput typoutput typreceive typsend", OBJECT_TYPE},
	{ProcedureRelationId, ProcedureOidIndexId, 1,
		"prokind proowner proacl prolang prosecdef proleakproof proisstrict provolatile proparallel procost prorows prosupport "
	"proretset prorettype proallargtypes proargmodes proargnames proargdefaults probin prosrc proconfig", OBJECT_FUNCTION},
	{NamespaceRelationId, NamespaceOidIndexId, 1, "nspowner nspacl", OBJECT_SCHEMA},
	{AuthIdRelationId, AuthIdOidIndexId, 1,
	"rolsuper rolinherit rolcreaterole rolcreatedb rolcanlogin rolreplication rolbypassrls rolconnlimit rolvaliduntil"},
	{DatabaseRelationId, DatabaseOidIndexId, 1, "datdba datacl datistemplate datallowconn datconnlimit", OBJECT_DATABASE},
	{OperatorRelationId, OperatorOidIndexId, 1, "oprowner oprcode oprrest oprjoin oprcanmerge oprcanhash"},
	{OperatorClassRelationId, OpclassOidIndexId, 1, "opcowner opcfamily opcintype opcdefault"},
	{OperatorFamilyRelationId, OpfamilyOidIndexId, 1, "opfowner"},
	{CastRelationId, CastOidIndexId, 1, "castfunc castcontext castmethod"},
	{CollationRelationId, CollationOidIndexId, 1, "collowner collprovider collisdeterministic collcollate collctype"},
	{ConversionRelationId, ConversionOidIndexId, 1, "conowner conforencoding contoencoding conproc condefault"},
	{TSConfigRelationId, TSConfigOidIndexId, 1, "cfgowner cfgparser"},
	{TSDictionaryRelationId, TSDictionaryOidIndexId, 1, "dictowner dicttemplate dictinitoption"},
	{TSParserRelationId, TSParserOidIndexId, 1, "prsstart prstoken prsend prsheadline prslextype"},
	{TSTemplateRelationId, TSTemplateOidIndexId, 1, "tmplinit tmpllexize"},
	{TransformRelationId, TransformOidIndexId, 1, "trffromsql trftosql"},
	{LanguageRelationId, LanguageOidIndexId, 1, "lanowner lanacl lanpltrusted lanplcallfoid", OBJECT_LANGUAGE},
	{AccessMethodRelationId, AmOidIndexId, 1, "amtype amhandler"},
	{ForeignDataWrapperRelationId, ForeignDataWrapperOidIndexId, 1, "fdwowner fdwacl fdwhandler fdwvalidator fdwoptions", OBJECT_FDW},
	{ForeignServerRelationId, ForeignServerOidIndexId, 1, "srvowner srvacl srvfdw srvtype srvversion srvoptions", OBJECT_FOREIGN_SERVER},
	{UserMappingRelationId, UserMappingOidIndexId, 1, "umoptions"},
	{EventTriggerRelationId, EventTriggerOidIndexId, 1, "evtowner evtevent evtfoid evtenabled evttags"},
	{PublicationRelationId, PublicationObjectIndexId, 1, "pubowner puballtables pubinsert pubupdate pubdelete pubtruncate pubviaroot"},

	/* A dump has no owner for an extension, and a newer major may lack its version. */
	{ExtensionRelationId, ExtensionOidIndexId, 1, "extnamespace"},
};

/* The rows of other catalogs that belong to an object of that class, in any order. */
static struct
{
	Oid			class_id;
	Rows		rows;
	char		relkind;		/* if only relations of one kind have such rows */
}			details[] = {
	{RelationRelationId, {SequenceRelationId, SequenceRelidIndexId, 1, "seqtypid seqstart seqincrement seqmin seqmax seqcache seqcycle"}, RELKIND_SEQUENCE},
	{RelationRelationId, {ForeignTableRelationId, ForeignTableRelidIndexId, 1, "ftserver ftoptions"}, RELKIND_FOREIGN_TABLE},
	{TypeRelationId, {RangeRelationId, RangeTypidIndexId, 1, "rngsubtype rngmultitypid rngcollation rngsubopc rngcanonical rngsubdiff"}},
	{ProcedureRelationId, {AggregateRelationId, AggregateFnoidIndexId, 1,
			"aggkind aggtransfn aggfinalfn aggcombinefn aggserialfn aggdeserialfn aggmtransfn aggminvtransfn aggmfinalfn aggsortop "
	"aggtranstype agginitval aggminitval"}},
	{OperatorFamilyRelationId, {AccessMethodOperatorRelationId, AccessMethodStrategyIndexId, Anum_pg_amop_amopfamily,
	"amopstrategy amoppurpose amopopr"}},
	{OperatorFamilyRelationId, {AccessMethodProcedureRelationId, AccessMethodProcedureIndexId, Anum_pg_amproc_amprocfamily, "amprocnum amproc"}},
	{TSConfigRelationId, {TSConfigMapRelationId, TSConfigMapIndexId, 1, "maptokentype mapseqno mapdict"}},
};

#define ATTRIBUTE	"attname atttypid atttypmod attcollation attnotnull attgenerated attacl attoptions attfdwoptions"

static Rows attributes = {AttributeRelationId, AttributeRelidNumIndexId, 1, ATTRIBUTE};
static Rows stored_attributes = {AttributeRelationId, AttributeRelidNumIndexId, 1, ATTRIBUTE " attstorage attcompression attstattarget"};
static Rows parents = {InheritsRelationId, InheritsRelidSeqnoIndexId, 1, "inhparent"};
static Rows defaults = {AttrDefaultRelationId, AttrDefaultIndexId, Anum_pg_attrdef_adrelid, "adbin"};
static Rows labels = {EnumRelationId, EnumTypIdSortOrderIndexId, Anum_pg_enum_enumtypid, "enumlabel"};
static Rows domain_defaults = {TypeRelationId, TypeOidIndexId, 1, "typdefaultbin"};
static Rows domain_constraints = {ConstraintRelationId, ConstraintTypidIndexId, Anum_pg_constraint_contypid, "conname"};
static Rows index_relations = {RelationRelationId, ClassOidIndexId, 1, "relam reloptions"};
static Rows dependencies = {DependRelationId, DependDependerIndexId, 1, ""};
static Rows comments = {DescriptionRelationId, DescriptionObjIndexId, 1, "description"};
static Rows security_labels = {SecLabelRelationId, SecLabelObjectIndexId, 1, "provider label"};

/* The parts of a relation. */
static Rows indexes = {IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid,
"indisunique indnullsnotdistinct indisclustered indisreplident indnkeyatts indoption indclass indcollation indexprs indpred"};
static Rows constraints = {ConstraintRelationId, ConstraintRelidTypidNameIndexId, Anum_pg_constraint_conrelid, "contype condeferrable condeferred"};
static Rows triggers = {TriggerRelationId, TriggerRelidNameIndexId, Anum_pg_trigger_tgrelid, "tgenabled"};
static Rows rules = {RewriteRelationId, RewriteRelRulenameIndexId, Anum_pg_rewrite_ev_class, "ev_enabled"};
static Rows policies = {PolicyRelationId, PolicyPolrelidPolnameIndexId, Anum_pg_policy_polrelid, "polcmd polpermissive polroles polqual polwithcheck"};
static Rows statistics = {StatisticExtRelationId, StatisticExtRelidIndexId, Anum_pg_statistic_ext_stxrelid, "stxnamespace stxowner stxkind stxstattarget"};

static Rows *
rows_of_class(Oid class_id)
{
	for (int i = 0; i < lengthof(wholes); i++)
	{
		if (wholes[i].catalog == class_id)
			return &wholes[i];
	}
	return NULL;
}

/* ---------- which objects there are ---------- */

ObjectAddress
object_digest_whole(Oid class_id, Oid object_id)
{
	static const struct
	{
		Oid			class_id;
		Oid			index;
		AttrNumber	column;
		Oid			whole_class_id;
	}			parts[] = {
		{ConstraintRelationId, ConstraintOidIndexId, Anum_pg_constraint_conrelid, RelationRelationId},
		{ConstraintRelationId, ConstraintOidIndexId, Anum_pg_constraint_contypid, TypeRelationId},
		{AttrDefaultRelationId, AttrDefaultOidIndexId, Anum_pg_attrdef_adrelid, RelationRelationId},
		{TriggerRelationId, TriggerOidIndexId, Anum_pg_trigger_tgrelid, RelationRelationId},
		{RewriteRelationId, RewriteOidIndexId, Anum_pg_rewrite_ev_class, RelationRelationId},
		{PolicyRelationId, PolicyOidIndexId, Anum_pg_policy_polrelid, RelationRelationId},
		{StatisticExtRelationId, StatisticExtOidIndexId, Anum_pg_statistic_ext_stxrelid, RelationRelationId},
		{AccessMethodOperatorRelationId, AccessMethodOperatorOidIndexId, Anum_pg_amop_amopfamily, OperatorFamilyRelationId},
		{AccessMethodProcedureRelationId, AccessMethodProcedureOidIndexId, Anum_pg_amproc_amprocfamily, OperatorFamilyRelationId},
	};
	const Rows *rows = rows_of_class(class_id);
	const char	kind = class_id == RelationRelationId ? get_rel_relkind(object_id) : '\0';

	if (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX)
		return object_digest_whole(class_id, IndexGetRelation(object_id, true));
	if (class_id == RelationRelationId)
		return kind != '\0' && kind != RELKIND_TOASTVALUE ? (ObjectAddress) {class_id, object_id, 0} : InvalidObjectAddress;
	if (rows != NULL)
		return OidIsValid(catalog_oid_in_row(class_id, rows->index, object_id, 1)) ? (ObjectAddress) {class_id, object_id, 0} : InvalidObjectAddress;
	for (int i = 0; i < lengthof(parts); i++)
	{
		const Oid	whole = parts[i].class_id == class_id ? catalog_oid_in_row(class_id, parts[i].index, object_id, parts[i].column) : InvalidOid;

		if (OidIsValid(whole))
			return object_digest_whole(parts[i].whole_class_id, whole);
	}
	return InvalidObjectAddress;
}

/* ---------- describing objects ---------- */

/*
 * Adds the full names of the functions, operators and relations that an object uses. Its printed
 * SQL does not identify those: we have removed the qualifiers, and it never shows which overloaded
 * function or which index is meant.
 */
static void
add_dependencies(Description *description, Oid class_id, Oid object_id)
{
	foreach_ptr(HeapTupleData, row, rows_of_pair(description, &dependencies, class_id, object_id))
	{
		const FormData_pg_depend *dependency = FORM(pg_depend, row);
		const Oid	used = dependency->refclassid;

		if (dependency->deptype == DEPENDENCY_NORMAL && dependency->refobjid >= FirstNormalObjectId &&
			(used == ProcedureRelationId || used == OperatorRelationId || (used == RelationRelationId && dependency->refobjid != description->relid)))
			description->unordered = lappend(description->unordered,
											 pstrdup(name_of(description, used,
															 dependency->refobjid)));
	}
}

/*
 * Built-in objects have the comments of their major. A copy keeps this server's schema public,
 * although the source's may have been created again or renamed, so there the name decides.
 */
bool
has_own_comments(Oid class_id, Oid object_id)
{
	if (class_id != NamespaceRelationId)
		return object_id >= FirstNormalObjectId;
	return object_id != get_namespace_oid("public", true) &&
		(object_id >= FirstNormalObjectId || object_id == PG_PUBLIC_NAMESPACE);
}

/* The comments of extensions come with the major, too. */
void
add_comments(Description *description, Oid class_id, Oid object_id)
{
	Rows	   *const catalogs[] = {&comments, &security_labels};

	if (class_id == ExtensionRelationId ||
		(class_id == NamespaceRelationId && cluster_version_at_least(PGQ_V1_4) ?
		 !has_own_comments(class_id, object_id) : object_id < FirstNormalObjectId))
		return;
	for (int i = 0; i < lengthof(catalogs); i++)
	{
		/* Both catalogs begin with the same columns. */
		foreach_ptr(HeapTupleData, row, rows_of_pair(description, catalogs[i], object_id, class_id))
		{
			const int	column = FORM(pg_description, row)->objsubid;

			add_row(description, name_of_column(description, object_id, column), catalogs[i],
					row);
		}
	}
}

/* Returns false for DEFAULT NULL, which is stored only if it needs a cast. */
static bool
put_default(Description *description, HeapTuple tuple)
{
	const FormData_pg_attrdef *value = FORM(pg_attrdef, tuple);

	description->relid = value->adrelid;
	put_row(description, &defaults, tuple);
	if (strcmp(description->facts.data, "NULL|") == 0)
		return false;
	put_fact(description, name_of_column(description, value->adrelid, value->adnum));
	add_dependencies(description, AttrDefaultRelationId, value->oid);
	return true;
}

bool
describe_default(Description *description, Oid default_id)
{
	return put_default(description,
					   row_by_oid(description, &defaults, AttrDefaultOidIndexId, default_id));
}

static void
describe_columns(Description *description, const FormData_pg_class *relation, bool has_parents)
{
	const char	kind = relation->relkind;
	Rows	   *rows = kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_MATVIEW ? &stored_attributes : &attributes;

	/* A dump can change the order of the columns of an inheritance child. */
	const bool	is_ordered = relation->relispartition || !has_parents;

	foreach_ptr(HeapTupleData, row, rows_of(description, rows, relation->oid))
	{
		const FormData_pg_attribute *attribute = FORM(pg_attribute, row);
		Description column;

		if (attribute->attnum <= 0 || attribute->attisdropped)
			continue;
		column = begin_detail(description);
		put_row(&column, rows, row);

		/* From 17 on, a partition shows the identity of its parent. */
		if (!relation->relispartition)
			appendStringInfoChar(&column.facts, attribute->attidentity);
		if (is_ordered)
			put_fact(description, digest_of(&column));
		else
			description->unordered = lappend(description->unordered, digest_of(&column));
	}

	/* The comparison of schemas lists each default by itself. */
	if (description->scrutiny != NULL)
		return;
	foreach_ptr(HeapTupleData, row, rows_of(description, &defaults, relation->oid))
	{
		Description value = begin_detail(description);

		if (put_default(&value, row))
			description->unordered = lappend(description->unordered, digest_of(&value));
	}
}

/* The column that a sequence belongs to, if any. */
static void
describe_owning_column(Description *description, Oid sequence)
{
	foreach_ptr(HeapTupleData, tuple, rows_of_pair(description, &dependencies, RelationRelationId,
												   sequence))
	{
		const FormData_pg_depend *on = FORM(pg_depend, tuple);

		if (on->refclassid != RelationRelationId ||
			(on->deptype != DEPENDENCY_AUTO && on->deptype != DEPENDENCY_INTERNAL))
			continue;
		put_fact(description, name_of(description, RelationRelationId, on->refobjid));
		put_fact(description, name_of_column(description, on->refobjid, on->refobjsubid));
	}
}

static void
describe_relation(Description *description, const FormData_pg_class *relation)
{
	List	   *inherited = rows_of(description, &parents, relation->oid);

	foreach_ptr(HeapTupleData, parent, inherited)
	{
		if (description->scrutiny != NULL)
			put_row(description, &parents, parent);
		else
			add_row(description, "", &parents, parent);
	}
	if (relation->relkind == RELKIND_SEQUENCE)
		describe_owning_column(description, relation->oid);
	else
		describe_columns(description, relation, inherited != NIL);
	if (relation->relkind == RELKIND_PARTITIONED_TABLE)
		put_printed(description, OidFunctionCall1(F_PG_GET_PARTKEYDEF, ObjectIdGetDatum(relation->oid)));
}

static void
describe_type(Description *description, Oid type_id)
{
	foreach_ptr(HeapTupleData, label, rows_of(description, &labels, type_id))
		put_row(description, &labels, label);
	foreach_ptr(HeapTupleData, row, rows_of(description, &domain_defaults, type_id))
		put_row(description, &domain_defaults, row);
	foreach_ptr(HeapTupleData, row, rows_of(description, &domain_constraints, type_id))
	{
		const FormData_pg_constraint *constraint = FORM(pg_constraint, row);
		Description check = begin_detail(description);

		/* NOT NULL is a constraint only in newer majors. */
		if (constraint->contype != CONSTRAINT_CHECK)
			continue;
		put_row(&check, &domain_constraints, row);
		put_definition(&check, F_PG_GET_CONSTRAINTDEF_OID_BOOL, constraint->oid);
		add_dependencies(&check, ConstraintRelationId, constraint->oid);
		description->unordered = lappend(description->unordered, digest_of(&check));
	}
}

static void
describe_function(Description *description, HeapTuple function)
{
	if (!heap_attisnull(function, Anum_pg_proc_prosqlbody, NULL))
		put_printed(description, OidFunctionCall1(F_PG_GET_FUNCTION_SQLBODY, ObjectIdGetDatum(FORM(pg_proc, function)->oid)));
	add_dependencies(description, ProcedureRelationId, FORM(pg_proc, function)->oid);
}

/* ucs_basic and its copies are libc's C up to 16, and then the builtin C, which sorts alike. */
static HeapTuple
common_collation(HeapTuple row, TupleDesc desc)
{
	int			columns[] = {Anum_pg_collation_collprovider, Anum_pg_collation_collcollate,
	Anum_pg_collation_collctype};
	Datum		values[] = {CharGetDatum(COLLPROVIDER_LIBC), CStringGetTextDatum("C"),
	CStringGetTextDatum("C")};
	bool		nulls[] = {false, false, false};

	if (FORM(pg_collation, row)->collprovider != 'b' ||
		strcmp(SPI_getvalue(row, desc, SPI_fnumber(desc, "colllocale")), "C") != 0)
		return row;
	return heap_modify_tuple_by_cols(row, desc, lengthof(columns), columns, values, nulls);
}

HeapTuple
describe_whole(Description *description, Oid class_id, Oid object_id)
{
	Rows	   *rows = rows_of_class(class_id);
	HeapTuple	tuple;

	if (rows == NULL)
		elog(ERROR, "the objects of catalog %u have no digest", class_id);
	tuple = row_by_oid(description, rows, rows->index, object_id);
	if (class_id == CollationRelationId && !has_old_form(description))
		tuple = common_collation(tuple, rows->descriptor);
	description->relid = class_id == RelationRelationId ? object_id : InvalidOid;
	put_row(description, rows, tuple);
	for (int i = 0; i < lengthof(details); i++)
	{
		if (details[i].class_id != class_id ||
			(details[i].relkind != '\0' && details[i].relkind != FORM(pg_class, tuple)->relkind))
			continue;
		foreach_ptr(HeapTupleData, row, rows_of(description, &details[i].rows, object_id))
			add_row(description, "", &details[i].rows, row);
	}
	if (class_id == RelationRelationId)
		describe_relation(description, FORM(pg_class, tuple));
	else if (class_id == TypeRelationId)
		describe_type(description, object_id);
	else if (class_id == ProcedureRelationId)
		describe_function(description, tuple);
	return tuple;
}

/* ---------- describing the parts of a relation ---------- */

/* These return the name of the part, or NULL if it is left out. */
typedef const char *(*PartDescriber) (Description *description, HeapTuple part);

static const char *
describe_index(Description *description, HeapTuple part)
{
	const FormData_pg_index *index = FORM(pg_index, part);
	HeapTuple	relation = row_by_oid(description, &index_relations, ClassOidIndexId,
									  index->indexrelid);

	put_row(description, &index_relations, relation);
	for (int i = 0; i < index->indnatts; i++)
		put_fact(description,
				 name_of_column(description, index->indrelid, index->indkey.values[i]));
	if (FORM(pg_class, relation)->relispartition)
		put_fact(description, name_of(description, RelationRelationId,
									  get_partition_parent(index->indexrelid, true)));
	return psprintf("index %s", NameStr(FORM(pg_class, relation)->relname));
}

static const char *
describe_constraint(Description *description, HeapTuple part)
{
	const FormData_pg_constraint *constraint = FORM(pg_constraint, part);
	const char *name = NameStr(constraint->conname);
	int			len = (int) strlen(name);

	/* Majors name and validate inherited constraints in several ways. A trigger stands for its constraint. */
	if (OidIsValid(constraint->conparentid) || constraint->coninhcount > 0 || constraint->contype == CONSTRAINT_TRIGGER)
		return NULL;

	/* NOT NULL is a constraint only from 18 on, which also has forms that earlier majors lack. */
	if (constraint->contype == 'n' && constraint->convalidated && !constraint->connoinherit)
		return NULL;
	if (constraint->contype != CONSTRAINT_PRIMARY && constraint->contype != CONSTRAINT_UNIQUE)
		put_definition(description, F_PG_GET_CONSTRAINTDEF_OID_BOOL, constraint->oid);

	/* Majors number the foreign keys of partitions differently, and later names avoid those. */
	while (constraint->contype == CONSTRAINT_FOREIGN && len > 1 && (isdigit((unsigned char) name[len - 1]) || name[len - 1] == '_'))
		len--;
	return psprintf("constraint %.*s", len, name);
}

/* A dump does not say whether the triggers of a foreign key are enabled. */
static const char *
describe_trigger(Description *description, HeapTuple part)
{
	const FormData_pg_trigger *trigger = FORM(pg_trigger, part);

	if (trigger->tgisinternal || strncmp(NameStr(trigger->tgname), "!pg_quorum", strlen("!pg_quorum")) == 0)
		return NULL;
	put_definition(description, F_PG_GET_TRIGGERDEF_OID_BOOL, trigger->oid);
	return psprintf("trigger %s", NameStr(trigger->tgname));
}

static const char *
describe_rule(Description *description, HeapTuple part)
{
	const FormData_pg_rewrite *rule = FORM(pg_rewrite, part);

	if (rule->ev_type == '0' + CMD_SELECT)
	{
		Datum		query = OidFunctionCall2(F_PG_GET_VIEWDEF_OID_BOOL,
											 ObjectIdGetDatum(rule->ev_class), BoolGetDatum(true));

		if (!has_old_form(description))
			query =
				CStringGetTextDatum(printed_sql_without_old_and_new(TextDatumGetCString(query)));
		put_printed(description, query);
		return "the query";
	}
	put_definition(description, F_PG_GET_RULEDEF_OID_BOOL, rule->oid);
	return psprintf("rule %s", NameStr(rule->rulename));
}

static const char *
describe_policy(Description *description, HeapTuple part)
{
	return psprintf("policy %s", NameStr(FORM(pg_policy, part)->polname));
}

static const char *
describe_statistics(Description *description, HeapTuple part)
{
	const FormData_pg_statistic_ext *object = FORM(pg_statistic_ext, part);

	put_printed(description, OidFunctionCall1(F_PG_GET_STATISTICSOBJDEF_COLUMNS, ObjectIdGetDatum(object->oid)));
	return psprintf("statistics object %s", NameStr(object->stxname));
}

typedef struct PartKind
{
	Oid			class_id;
	Oid			oid_index;
	Rows	   *rows;
	PartDescriber describe;
} PartKind;

static const PartKind part_kinds[] = {
	{RelationRelationId, IndexRelidIndexId, &indexes, describe_index},
	{ConstraintRelationId, ConstraintOidIndexId, &constraints, describe_constraint},
	{TriggerRelationId, TriggerOidIndexId, &triggers, describe_trigger},
	{RewriteRelationId, RewriteOidIndexId, &rules, describe_rule},
	{PolicyRelationId, PolicyOidIndexId, &policies, describe_policy},
	{StatisticExtRelationId, StatisticExtOidIndexId, &statistics, describe_statistics},
};

/* The row of each kind of part begins with its OID. */
#define OID_OF_PART(tuple)	(*(const Oid *) GETSTRUCT((HeapTuple) (tuple)))

/* Continues the description of a part that its PartDescriber has begun. */
static void
complete_part(Description *description, const PartKind *kind, HeapTuple part)
{
	put_row(description, kind->rows, part);
	if (description->has_sql)
		add_dependencies(description, kind->class_id, OID_OF_PART(part));
}

/*
 * Describes one part with the name of its relation, but without comments. Returns false if parts
 * like this one are left out. The class of relations stands for indexes.
 */
bool
describe_part(Description *description, Oid class_id, Oid object_id)
{
	const PartKind *kind = part_kinds;
	HeapTuple	part;
	bool		isnull;

	while (kind->class_id != class_id)
		kind++;
	Assert(kind < part_kinds + lengthof(part_kinds));
	part = row_by_oid(description, kind->rows, kind->oid_index, object_id);
	description->relid = DatumGetObjectId(heap_getattr(part, kind->rows->key,
													   kind->rows->descriptor, &isnull));
	if (kind->describe(description, part) == NULL)
		return false;
	complete_part(description, kind, part);
	put_fact(description, name_of(description, RelationRelationId, description->relid));
	return true;
}

/*
 * Adds a part to a list of PartDigests. Foreign keys can have the same name once
 * describe_constraint() has removed their numbers. Such parts share the sum of their digests, which
 * does not depend on their order.
 */
static List *
add_part(List *parts, const char *name, const char *digest)
{
	PartDigest *added;

	foreach_ptr(PartDigest, part, parts)
	{
		if (strcmp(part->name, name) != 0)
			continue;
		if (part->digest[0] == DIGEST_OPTIONAL[0] || digest[0] == DIGEST_OPTIONAL[0])
			part->digest = DIGEST_OPTIONAL;
		else
			part->digest = psprintf("%08x", (uint32) (strtoul(part->digest, NULL, 16) + strtoul(digest, NULL, 16)));
		return parts;
	}
	added = palloc_object(PartDigest);
	added->name = name;
	added->digest = digest;
	return lappend(parts, added);
}

static List *
add_parts(List *parts, const Description *whole, const PartKind *kind)
{
	const Rows *rows = kind->rows;

	foreach_ptr(HeapTupleData, row, rows_of(whole, kind->rows, whole->relid))
	{
		const ObjectAddress part = {kind->class_id, OID_OF_PART(row), 0};
		Description description = begin_detail(whole);
		const char *name = kind->describe(&description, row);

		if (name == NULL)
			continue;

		/* A failed concurrent build leaves an invalid index on its member only. */
		if (rows == &indexes && !FORM(pg_index, row)->indisvalid &&
			get_rel_relkind(part.objectId) == RELKIND_INDEX)
		{
			parts = add_part(parts, name, DIGEST_OPTIONAL);
			continue;
		}
		complete_part(&description, kind, row);

		/* When a column changes its type, only older majors give such an index its parent's comment. */
		if (rows != &indexes || !get_rel_relispartition(part.objectId))
			add_comments(&description, part.classId, part.objectId);
		parts = add_part(parts, name, psprintf("%s%s", object_is_shared(&part) ? "" : DIGEST_OPTIONAL, digest_of(&description)));
	}
	return parts;
}

/*
 * Under a nondeterministic collation, the hash of a text is that of ICU's sort key, which changes
 * between versions of ICU. A member with another version would look for a row in another partition
 * than the origin has put it in. So the hash of a sample is a part of such a table. Unlike the
 * collation's version, it differs only if rows would really go elsewhere.
 */
static List *
add_partition_hash(List *parts, Oid relid)
{
	HeapTuple	key = SearchSysCacheCopy1(PARTRELID, ObjectIdGetDatum(relid));
	const char *sample = "abcdefghijklmnopqrstuvwxyz ABC 0123456789 .,-_@";
	const oidvector *collations;
	bool		isnull;

	if (key == NULL || FORM(pg_partitioned_table, key)->partstrat != PARTITION_STRATEGY_HASH)
		return parts;
	collations = (oidvector *) DatumGetPointer(SysCacheGetAttr(PARTRELID, key, Anum_pg_partitioned_table_partcollation, &isnull));
	for (int i = 0; i < collations->dim1; i++)
		if (OidIsValid(collations->values[i]) && !get_collation_isdeterministic(collations->values[i]))
			parts = add_part(parts, "ICU's hash for the partitions",
							 psprintf("%08x", DatumGetUInt32(DirectFunctionCall1Coll(hashtext, collations->values[i], CStringGetTextDatum(sample)))));
	return parts;
}

List *
object_digests(const ObjectAddress *whole, bool in_old_form)
{
	Description description = begin_description(NULL, InvalidOid);
	List	   *parts;

	digests_have_old_form = in_old_form;
	(void) describe_whole(&description, whole->classId, whole->objectId);
	add_comments(&description, whole->classId, whole->objectId);
	parts = add_part(NIL, "", digest_of(&description));
	if (!OidIsValid(description.relid))
		return parts;
	parts = add_partition_hash(parts, description.relid);
	for (int i = 0; i < lengthof(part_kinds); i++)
		parts = add_parts(parts, &description, &part_kinds[i]);
	return parts;
}
