/*-------------------------------------------------------------------------
 *
 * verify.c
 *		quorum.verify(): checking that all members have the same rows.
 *
 * All members compute digests at the same log index (cluster_query.c),
 * splitting each table into RANGES key ranges. The caller picks the bounds
 * from a sample of its own rows; any bounds work as long as all members use
 * the same. The majority's digest is taken as correct. Differing ranges are
 * compared again with finer bounds, at a later index, until they are small or
 * stop shrinking.
 *
 * verify_vote.c says whose digest counts towards that majority.
 *
 * The findings are written to the log (quorum._mark), so that every member
 * shows them in quorum.differences and the affected member logs them.
 *
 * The background comparison (verify_background.c) does the same for one part of a table at a time.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relation.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "compat.h"
#include "lib/result_row.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/version.h"
#include "compare/table_digest.h"
#include "rows/cluster_query.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "rows/internal_entry.h"
#include "rows/own_relations.h"
#include "rows/large/large_object.h"
#include "rows/tables.h"
#include "compare/schema_check.h"
#include "compare/verify_internal.h"

PG_FUNCTION_INFO_V1(quorum_verify);

#define RANGES			64		/* of a table, in one round */
#define SAMPLE_ROWS		30000
#define SMALL_RANGE		50		/* rows: not divided any more */
#define MARK_WAIT_US	INT64CONST(10000000)
#define BUSY_ROUNDS		10		/* retries for tables locked by a rewrite */
#define BUSY_PAUSE_MS	100
#define AWAY_US			INT64CONST(10000000)

/* ---------- what is to be compared ---------- */

Subject *
verify_make_subject(uint32 table_id, Oid relid)
{
	Subject    *subject = palloc0_object(Subject);
	Relation	rel = relation_open(relid, AccessShareLock);
	Oid			identity = digest_range_index(rel);
	Relation	index;
	StringInfoData order;
	StringInfoData text;

	subject->table_id = table_id;
	subject->relid = relid;
	subject->name = qualified_name_of_rel(rel);
	if (!OidIsValid(identity))
	{
		relation_close(rel, AccessShareLock);
		return subject;
	}
	index = index_open(identity, AccessShareLock);
	initStringInfo(&order);
	initStringInfo(&text);
	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
	{
		const char *name = quote_identifier(get_attname(relid, index->rd_index->indkey.values[i], false));

		appendStringInfo(&order, "%s%s", i > 0 ? ", " : "", name);
		appendStringInfo(&text, "%s%s::text", i > 0 ? ", " : "", name);
	}
	subject->key_order = order.data;
	subject->key_text = text.data;

	index_close(index, AccessShareLock);
	relation_close(rel, AccessShareLock);
	return subject;
}

uint32
verify_table_id(Oid relid)
{
	uint32		table_id = tables_id_of_oid(relid);

	if (table_id == 0 || tables_oid_of(table_id) != relid)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is not a replicated table", get_rel_name(relid)),
				 errhint("quorum.tables lists them.")));
	return table_id;
}

static List *
find_subjects(Oid only)
{
	List	   *subjects = NIL;

	if (OidIsValid(only))
		return list_make1(verify_make_subject(verify_table_id(only), only));
	foreach_ptr(char, row,
				internal_sql_column("SELECT concat(table_id, ' ', rel::oid) FROM quorum.tables "
									"WHERE NOT is_asynchronous ORDER BY table_id"))
		subjects = lappend(subjects, verify_make_subject((uint32) atoi(row),
														 atooid(strchr(row, ' '))));
	return subjects;
}

/* ---------- bounds ---------- */

typedef struct Sample
{
	const Subject *subject;
	const char *condition;
	int			wanted;
	List	   *bounds;
} Sample;

static void
take_sample(void *arg)
{
	Sample	   *sample = arg;
	const Subject *subject = sample->subject;
	MemoryContext caller = CurrentMemoryContext;
	SavedRole	saved;
	StringInfoData sql;

	internal_sql_begin_as(&saved, user_code_owner_of(subject->relid));
	fix_text_forms();
	initStringInfo(&sql);
	appendStringInfo(&sql, "SELECT ARRAY[%s]::text FROM (SELECT %s, row_number() OVER (ORDER BY %s) AS \"pgq n\", "
					 "count(*) OVER () AS \"pgq c\" FROM %s",
					 subject->key_text, subject->key_order, subject->key_order, subject->name);
	if (sample->condition)
		appendStringInfo(&sql, " WHERE %s", sample->condition);
	else
	{
		internal_sql_read_latest(psprintf("SELECT sum(greatest(reltuples, 0))::float8 FROM pg_class WHERE oid IN "
										  "(SELECT relid FROM pg_partition_tree(%u) UNION SELECT %u)",
										  subject->relid, subject->relid), 0, NULL, NULL);
		if (atof(internal_sql_text(0, 1)) > SAMPLE_ROWS)
			appendStringInfo(&sql, " TABLESAMPLE SYSTEM (%f)",
							 Max(100.0 * SAMPLE_ROWS / atof(internal_sql_text(0, 1)), 0.001));
	}
	appendStringInfo(&sql, ") s WHERE \"pgq n\" %% ((\"pgq c\" + %d) / %d) = 0 ORDER BY \"pgq n\"",
					 sample->wanted - 1, sample->wanted);
	internal_sql_read_latest(sql.data, 0, NULL, NULL);
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
		sample->bounds = lappend(sample->bounds, internal_sql_text(i, 1));
	internal_sql_end(&saved);
}

/* None if the owner may not read the table, or its key has no operators in pg_catalog. Any bounds will do. */
static List *
verify_sample(const Subject *subject, const char *condition, int wanted)
{
	Sample		sample = {subject, condition, wanted, NIL};

	return subject->key_order != NULL && subxact_try_and_undo(take_sample, &sample) == NULL ?
		sample.bounds : NIL;
}

static void
set_bounds(Subject *subject, List *bounds)
{
	subject->bounds = NIL;
	foreach_ptr(char, bound, bounds)
	{
		/* One query has the bounds of all tables, and must not fail for those of one. */
		if (strlen(bound) > BLCKSZ || !pg_verifymbstr(bound, (int) strlen(bound), true))
			continue;
		if (subject->bounds == NIL || strcmp(llast(subject->bounds), bound) != 0)
			subject->bounds = lappend(subject->bounds, bound);
	}
}

/* "(a, b) >= ('1', 'x')" */
static void
put_condition(StringInfo to, const Subject *subject, const char *operator, char *bound)
{
	Datum		array = OidInputFunctionCall(F_ARRAY_IN, bound, TEXTOID, -1);
	Datum	   *texts;
	int			n;

	deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT,
					  &texts, NULL, &n);
	appendStringInfo(to, "(%s) %s (", subject->key_order, operator);
	for (int i = 0; i < n; i++)
		appendStringInfo(to, "%s%s", i > 0 ? ", " : "",
						 quote_literal_cstr(TextDatumGetCString(texts[i])));
	appendStringInfoChar(to, ')');
}

/* Ranges first..last as a condition. */
static char *
describe_ranges(const Subject *subject, int first, int last)
{
	char	   *low = subject->part != NULL ? subject->part->low : NULL;
	char	   *high = subject->part != NULL ? subject->part->high : NULL;
	StringInfoData text;

	Assert(first <= list_length(subject->bounds));
	if (first > 0)
		low = list_nth(subject->bounds, first - 1);
	if (last < list_length(subject->bounds))
		high = list_nth(subject->bounds, last);
	initStringInfo(&text);
	if (low != NULL)
		put_condition(&text, subject, ">=", low);
	if (low != NULL && high != NULL)
		appendStringInfoString(&text, " AND ");
	if (high != NULL)
		put_condition(&text, subject, "<", high);
	if (text.len == 0)
		appendStringInfoString(&text, "true");
	return text.data;
}

/* Conditions for a list of range numbers, neighbours in one. */
static List *
describe_all(const Subject *subject, List *numbers)
{
	List	   *texts = NIL;
	int			first = -1;
	int			last = -1;

	foreach_int(number, numbers)
	{
		if (first >= 0 && number != last + 1)
			texts = lappend(texts, describe_ranges(subject, first, last));
		if (first < 0 || number != last + 1)
			first = number;
		last = number;
	}
	if (first >= 0)
		texts = lappend(texts, describe_ranges(subject, first, last));
	return texts;
}

/* ---------- the question (verify_answer.c answers it) ---------- */

static char *
array_literal(List *texts)
{
	return OidOutputFunctionCall(F_ARRAY_OUT, PointerGetDatum(strlist_to_textarray(texts)));
}

char *
verify_literal(const char *value)
{
	return value != NULL ? quote_literal_cstr(value) : "NULL";
}

static char *
make_query(List *subjects, bool repair_result, List **table_ids)
{
	const TablePart *part = ((Subject *) linitial(subjects))->part;
	StringInfoData sql;
	StringInfo	ids = makeStringInfo();

	*table_ids = NIL;
	initStringInfo(&sql);
	if (part != NULL)
		appendStringInfo(&sql, "SELECT quorum._verify_part(id, bounds, %s, %s, %s, %s) FROM (VALUES ",
						 verify_literal(part->partition), verify_literal(part->key),
						 verify_literal(part->low), verify_literal(part->high));
	else
		appendStringInfoString(&sql, "SELECT quorum._verify_table(id, bounds) FROM (VALUES ");
	foreach_ptr(Subject, subject, subjects)
	{
		appendStringInfo(&sql,
						 "%s(%u, %s::text[])", foreach_current_index(subject) == 0 ? "" : ", ",
						 subject->table_id, quote_literal_cstr(array_literal(subject->bounds)));
		appendStringInfo(ids, "%s%u", ids->len > 0 ? "," : "", subject->table_id);
		*table_ids = lappend_int(*table_ids, (int) subject->table_id);
	}
	appendStringInfoString(&sql, ") AS v (id, bounds)");
	appendStringInfoString(&sql,
						   " UNION ALL SELECT table_id || ' unverified' FROM quorum._unverified");
	if (cluster_version_at_least(PGQ_V1_4))
		appendStringInfo(&sql, " UNION ALL SELECT concat_ws(' ', table_id, 'copy', entry, source) "
						 "FROM quorum._own_sources('{%s}') WHERE EXISTS (TABLE quorum._lineage)",
						 ids->data);
	if (repair_result)
		appendStringInfo(&sql, " UNION ALL SELECT 'resync ' || CASE WHEN good THEN 'good ' ELSE 'failed ' END || message "
						 "FROM quorum.resync_state WHERE table_id = %u",
						 ((Subject *) linitial(subjects))->table_id);
	return sql.data;
}

/* ---------- answers ---------- */

bool
verify_same_digest(const Digest *a, const Digest *b)
{
	return a->rows == b->rows && a->first == b->first && a->second == b->second;
}

static void
read_digests(Have *have, Subject *subject, char *text)
{
	int			n = list_length(subject->bounds) + 1;
	char	   *save = NULL;
	Digest	   *digests = palloc0_array(Digest, n);

	for (int i = 0; i < n; i++)
	{
		char	   *word = strtok_r(i == 0 ? text : NULL, " ", &save);

		if (word == NULL || !digest_in(word, &digests[i]))
		{
			have->problem = "gave an answer that cannot be understood";
			return;
		}
		have->total.rows += digests[i].rows;
		have->total.first += digests[i].first;
		have->total.second += digests[i].second;
	}
	have->ranges = digests;
	subject->altered |= strtok_r(NULL, " ", &save) != NULL;
}

/* Takes the words in front of an answer of _verify_part(), and returns the rest. */
static char *
read_cost(Have *have, const Subject *subject, char *row)
{
	char	   *rest = row + strlen("part ");
	int64		bytes = strtoi64(rest, &rest, 10);
	int64		cpu_us = strtoi64(rest, &rest, 10);

	subject->outcome->bytes = Max(subject->outcome->bytes, bytes);
	subject->outcome->cpu_us = Max(subject->outcome->cpu_us, cpu_us);
	have->key_order = strtok_r(rest, " ", &rest);
	return rest;
}

/* Takes the entry at which the member has made a copy, a space, and one source of that copy. */
static void
read_source(Have *have, char *words)
{
	have->copied_at = strtou64(words, &words, 10);
	have->sources = lappend(have->sources, words + (*words == ' '));
}

static void
take_answer(Subject *subject, MemberAnswer *answer)
{
	Have	   *have = palloc0_object(Have);
	char	   *prefix = psprintf("%u ", subject->table_id);

	have->node_name = answer->node_name;
	have->node_id = answer->node_id;
	have->problem = answer->rows ? "gave no answer for this table" : answer->message;
	for (int i = 0; answer->rows != NULL && i < answer->rows->n; i++)
	{
		char	   *row = member_value(answer->rows, i, 0);
		char	   *rest;

		if (row && subject->part != NULL && strncmp(row, "part ", strlen("part ")) == 0)
			row = read_cost(have, subject, row);
		if (row && strncmp(row, "resync ", 7) == 0)
			have->repair_result = row + 7;
		if (row == NULL || strncmp(row, prefix, strlen(prefix)) != 0)
			continue;
		rest = pstrdup(row + strlen(prefix));
		if (strcmp(rest, "unverified") == 0)
		{
			have->unverified = true;
			continue;
		}
		if (strncmp(rest, "copy ", strlen("copy ")) == 0)
		{
			read_source(have, rest + strlen("copy "));
			continue;
		}
		have->problem = NULL;
		if (strcmp(rest, "busy") == 0)
		{
			have->problem = "its definition was being changed";
			subject->busy = true;
		}
		else if (strcmp(rest, "missing") == 0)
		{
			have->problem = "the table is missing";
			have->missing = true;
		}
		else if (strncmp(rest, DIGEST_FAILED, strlen(DIGEST_FAILED)) == 0)
			have->problem = rest + strlen(DIGEST_FAILED);
		else
			read_digests(have, subject, rest);
	}
	subject->have = lappend(subject->have, have);
}

static void
find_majority(Subject *subject)
{
	const Have *right = verify_find_right(subject);

	subject->split = right == NULL;
	subject->refine = false;
	foreach_ptr(Have, have, subject->have)
	{
		have->differs = verify_counts(have) && !subject->undecided && (right == NULL || !verify_agree(have, right));
		for (int i = 0; have->differs && have->hash == NULL && i <= list_length(subject->bounds);
			 i++)
		{
			uint64		rows = 0;
			bool		different = false;

			/* without a majority: wherever not all are the same */
			foreach_ptr(Have, other, subject->have)
			{
				if (have->ranges == NULL || other->ranges == NULL || (right != NULL && other != right))
					continue;
				different |= !verify_same_digest(&have->ranges[i], &other->ranges[i]);
				rows = Max(rows, Max(have->ranges[i].rows, other->ranges[i].rows));
			}
			if (!different)
				continue;
			have->different = lappend_int(have->different, i);
			subject->refine |= rows > SMALL_RANGE;
		}
	}
}

/* Finer bounds where members differ. False: there are none. */
bool
verify_refine(Subject *subject)
{
	Bitmapset  *numbers = NULL;
	List	   *bounds = NIL;
	int			number = -1;
	int			share;

	foreach_ptr(Have, have, subject->have)
		foreach_int(different, have->different)
			numbers = bms_add_member(numbers, different);
	if (bms_is_empty(numbers) || subject->key_order == NULL)
		return false;
	share = Max(RANGES / bms_num_members(numbers), 2);
	while ((number = bms_next_member(numbers, number)) >= 0)
	{
		if (number > 0)
			bounds = lappend(bounds, list_nth(subject->bounds, number - 1));
		bounds = list_concat(bounds, verify_sample(subject, describe_ranges(subject, number, number), share));
		if (number < list_length(subject->bounds))
			bounds = lappend(bounds, list_nth(subject->bounds, number));
	}
	set_bounds(subject, bounds);
	return true;
}

/* ---------- marks ---------- */

static bool
has_marks(void)
{
	return internal_sql_value("SELECT table_id FROM quorum.difference "
							  "UNION ALL TABLE quorum._unverified LIMIT 1") != NULL;
}

bool
verify_covers_whole_table(const Subject *subject)
{
	const TablePart *part = subject->part;

	return part == NULL || (part->partition == NULL && part->key == NULL);
}

/* Let all members know; what is the same now loses its mark. The entry's index, or 0. */
uint64
verify_mark_table(const Subject *subject)
{
	StringInfo	targets = makeStringInfo();
	StringInfo	tables = makeStringInfo();
	StringInfo	nodes = makeStringInfo();
	StringInfo	names = makeStringInfo();
	StringInfo	ranges = makeStringInfo();

	foreach_ptr(const Have, have, subject->have)
	{
		const char *comma = nodes->len > 0 ? ", " : "";

		if (!verify_counts(have))
			continue;
		appendStringInfo(targets, "%s%u", targets->len > 0 ? ", " : "", have->node_id);
		if (!have->differs)
			continue;
		appendStringInfo(tables, "%s%u", comma, subject->table_id);
		appendStringInfo(nodes, "%s%u", comma, have->node_id);
		appendStringInfo(names, "%s%s", comma, quote_literal_cstr(have->node_name));
		appendStringInfo(ranges, "%s%s", comma,
						 quote_literal_cstr(array_literal(describe_all(subject, have->different))));
	}
	if (targets->len == 0 || subject->undecided)
		return 0;

	/* The marks of former members go as well. */
	foreach_ptr(char, former, internal_sql_column("SELECT node_id FROM quorum.difference "
												  "EXCEPT SELECT node_id FROM quorum._members()"))
		appendStringInfo(targets, ", %s", former);

	/* A member that has the right rows in one part may differ in another, and keeps its mark. */
	if (!verify_covers_whole_table(subject))
		resetStringInfo(targets);
	return logentry_submit(log_command(LOG_MARK, UINT64_FORMAT ", ARRAY[%u], ARRAY[%s]::bigint[], "
									   "ARRAY[%s]::int[], ARRAY[%s]::bigint[], ARRAY[%s]::text[], "
									   "ARRAY[%s]::text[]",
									   subject->index, subject->table_id, targets->data,
									   tables->data, nodes->data, names->data, ranges->data));
}

/* ---------- verify ---------- */

static bool
any_differs(const Subject *subject)
{
	foreach_ptr(const Have, have, subject->have)
		if (have->differs)
			return true;
	return false;
}

/* One cluster query about all of these; the answers are in the subjects. */
void
verify_query_digests(List *subjects, bool repair_result)
{
	List	   *table_ids;
	char	   *query = make_query(subjects, repair_result, &table_ids);
	uint64		index;
	int			nanswers;
	List	   *members = ((Subject *) linitial(subjects))->members;
	MemberAnswer *answers = members != NIL ? cluster_query_in_background(members, query, table_ids, &index, &nanswers) :
		cluster_query(query, table_ids, &index, &nanswers);

	foreach_ptr(Subject, subject, subjects)
	{
		subject->index = index;
		subject->busy = subject->altered = false;
		subject->have = NIL;
		for (int i = 0; i < nanswers; i++)
			take_answer(subject, &answers[i]);
		find_majority(subject);
		subject->busy |= subject->altered && any_differs(subject);
	}
}

static void
verify_compare(List *subjects, bool repair_result)
{
	List	   *now = subjects;

	for (int round = 1; now != NIL; round++)
	{
		List	   *next = NIL;
		bool		busy = false;

		verify_query_digests(now, repair_result);
		foreach_ptr(Subject, subject, now)
		{
			busy |= subject->busy;
			if (subject->busy ? round < BUSY_ROUNDS :
				subject->refine && round < VERIFY_ROUNDS && verify_refine(subject))
				next = lappend(next, subject);
		}
		now = next;
		if (busy && now != NIL)
		{
			node_pause(BUSY_PAUSE_MS);
		}
	}
}

static void
put_result(FunctionCallInfo fcinfo, const Subject *subject, const Have *have)
{
	List	   *ranges = describe_all(subject, have->different);
	const char *digest = have->hash != NULL ? have->hash : digest_out(&have->total);
	const char *detail = NULL;

	if (have->problem)
		detail = have->problem;
	else if (subject->undecided)
		detail = "only members that are known or suspected to differ have answered";
	else if (have->differs && have->hash != NULL)
		detail = "quorum.resync_large_objects() on a member that has the right ones repairs them";
	else if (have->differs && subject->split)
		detail = "no majority of the members has the same";
	result_add(fcinfo, SQL_TEXT(subject->name), SQL_TEXT(have->node_name),
			   SQL_NULL_IF(!verify_counts(have) || subject->undecided, SQL_BOOL(!have->differs)),
			   SQL_INT8(subject->index),
			   SQL_NULL_IF(have->ranges == NULL, SQL_INT8(have->total.rows)),
			   SQL_NULL_IF(have->ranges == NULL, SQL_TEXT(digest)),
			   SQL_NULL_IF(ranges == NIL || !may_read_table(subject->relid),
						   SQL_ARG(TEXTARRAYOID, PointerGetDatum(strlist_to_textarray(ranges)))),
			   SQL_NULL_IF(detail == NULL, SQL_TEXT(detail)));
}

static void
query_large_objects(Subject *subject)
{
	ListCell   *lc;

	foreach(lc, internal_sql_rows("SELECT node_name, m.node_id, c.log_index, c.row_count, "
								  "c.digest, concat(c.detail) "
								  "FROM quorum._compare_large_objects() c "
								  "JOIN quorum._members() m USING (node_name) ORDER BY 1"))
	{
		char	  **row = lfirst(lc);
		Have	   *have = palloc0_object(Have);

		have->node_name = row[0];
		have->node_id = (uint32) strtoul(row[1], NULL, 10);
		have->hash = row[4];
		if (have->hash == NULL)
			have->problem = row[5];
		else
		{
			subject->index = strtou64(row[2], NULL, 10);
			have->total.rows = strtou64(row[3], NULL, 10);
			have->ranges = &have->total;
			have->unverified = strcmp(row[5], "unverified") == 0;
		}
		subject->have = lappend(subject->have, have);
	}
	if (subject->have == NIL || !catalog_version_at_least(PGQ_V1_4))
		return;
	foreach_ptr(void, columns, internal_sql_rows("SELECT node_name, entry || ' ' || source "
												 "FROM quorum._sources('{0}')"))
	{
		char	  **row = (char **) columns;

		foreach_ptr(Have, have, subject->have)
			if (strcmp(have->node_name, row[0]) == 0)
				read_source(have, row[1]);
	}
}

static uint64
later_entry(uint64 one, uint64 other)
{
	return Max(one, other);
}

/* Marks them like a table. The index of that entry, or 0. */
static uint64
verify_large_objects(FunctionCallInfo fcinfo, bool marked)
{
	Subject		subject = {.table_id = LARGE_OBJECTS_TABLE_ID,.name = "large objects"};

	query_large_objects(&subject);
	find_majority(&subject);
	foreach_ptr(const Have, have, subject.have)
	{
		put_result(fcinfo, &subject, have);
		marked |= have->differs;
		if (have->differs)
			ereport(WARNING,
					(errmsg("the large objects of member \"%s\" are not those of the majority", have->node_name),
					 errhint("Call quorum.resync_large_objects() on a member that has the right ones.")));
	}
	return later_entry(verify_confirm_copies(&subject), marked ? verify_mark_table(&subject) : 0);
}

/*
 * verify(rel) - one row a table and member, and one for each other object that differs.
 */
Datum
quorum_verify(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Oid			only = PG_ARGISNULL(0) ? InvalidOid : PG_GETARG_OID(0);
	List	   *subjects;
	bool		marked;
	bool		only_view = get_rel_relkind(only) == RELKIND_MATVIEW;
	uint64		last = 0;

	node_require(NEED_STORAGE);
	known_state_check_call("its tables");
	require_replicated_database();
	InitMaterializedSRF(fcinfo, 0);
	WAIT_POINT("verify");
	subjects = only == LargeObjectRelationId || only_view ? NIL : find_subjects(only);
	foreach_ptr(Subject, subject, subjects)
		set_bounds(subject, verify_sample(subject, NULL, RANGES));
	verify_compare(subjects, false);
	marked = has_marks();
	foreach_ptr(Subject, subject, subjects)
	{
		bool		differs = any_differs(subject);

		foreach_ptr(const Have, have, subject->have)
			put_result(fcinfo, subject, have);
		if (differs)
			ereport(WARNING,
					(errmsg("table %s is not the same on all members", subject->name),
					 errhint("See quorum.differences; quorum.resync_table repairs a member's table.")));
		last = later_entry(last, verify_confirm_copies(subject));
		if (differs || marked)
			last = later_entry(last, verify_mark_table(subject));
	}
	if (!OidIsValid(only) || only == LargeObjectRelationId)
		last = later_entry(last, verify_large_objects(fcinfo, marked));
	if (!OidIsValid(only) || only_view)
		last = later_entry(last, verify_views(result, only));
	if (!OidIsValid(only))
		schema_check_verify(result);
	/* so that the caller sees the marks; they are in the log in any case */
	(void) node_wait_applied(last, node_monotonic_us() + MARK_WAIT_US);
	return (Datum) 0;
}

/* ---------- after a repair ---------- */

/* Rows may take long to arrive, but an unreachable or stopped member times out. */
static void
wait_for_member(uint32 node, const char *name, uint64 index)
{
	int64		seen_us = node_monotonic_us();

	for (;;)
	{
		const char *state = internal_sql_value("SELECT CASE WHEN applied_index >= $1 THEN 'there' "
											   "WHEN reachable AND stopped_index IS NULL THEN 'on' "
											   "END FROM quorum._members() WHERE node_id = $2",
											   SQL_INT8(index), SQL_INT8(node));

		if (state != NULL && strcmp(state, "there") == 0)
			return;
		if (state != NULL)
			seen_us = node_monotonic_us();
		if (node_monotonic_us() - seen_us > AWAY_US)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" cannot be reached, or has stopped applying the log", name),
					 errdetail("It repairs the table when it comes to entry " UINT64_FORMAT " of the log.", index)));
		node_pause(BUSY_PAUSE_MS);
	}
}

static void
report_repair(const Have *have)
{
	bool		good = have->repair_result && strncmp(have->repair_result, "good ", 5) == 0;

	if (!good)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the table could not be repaired on member \"%s\"", have->node_name),
				 errdetail("%s", have->problem ? have->problem :
						   have->repair_result && strchr(have->repair_result, ' ') ? strchr(have->repair_result, ' ') + 1 : "It gave no answer.")));
	if (have->differs)
		ereport(WARNING,
				(errmsg("the table on member \"%s\" still differs from the majority's", have->node_name),
				 errhint("See quorum.verify.")));
	ereport(NOTICE, (errmsg("member \"%s\": %s", have->node_name, have->repair_result + 5)));
}

void
verify_repaired(Oid relid, uint64 index, uint32 node, const char *name, uint32 source)
{
	Subject    *subject = verify_make_subject(verify_table_id(relid), relid);
	uint64		marked;

	subject->trusted = source;
	wait_for_member(node, name, index);
	set_bounds(subject, verify_sample(subject, NULL, RANGES));
	verify_compare(list_make1(subject), true);
	marked = verify_confirm_copies(subject);
	if (has_marks())
		marked = later_entry(marked, verify_mark_table(subject));
	(void) node_wait_applied(marked, node_monotonic_us() + MARK_WAIT_US);
	foreach_ptr(Have, have, subject->have)
	{
		if (have->node_id == node)
			report_repair(have);
	}
	schema_check_verify(NULL);
}
