/*-------------------------------------------------------------------------
 *
 * merge.c
 *		The three-way merge of one change into one row. Plain C.
 *
 * "base" is what the writer saw, "mine" what it wrote, and "theirs" what the
 * log has made of the row in the meantime. Concurrency is detected by value:
 * where theirs equals base, the writer has seen all that matters. Timestamps
 * only decide between concurrent writes.
 *
 *-------------------------------------------------------------------------
 */
#include "features/async/merge.h"

#include <stdlib.h>
#include <string.h>

/* One call of merge_change(). */
typedef struct Merge
{
	const MergeRules *rules;
	MergeRow   *row;
	const MergeChange *change;
	MergeReport report;
} Merge;

typedef struct ElementSet
{
	int			n;
	MergeElement *elements;
	MergeElement *sorted;		/* the same, by key */
} ElementSet;

static int
compare_text(const char *a, const char *b)
{
	return a && b ? strcmp(a, b) : (a != NULL) - (b != NULL);
}

static bool
same_text(const char *a, const char *b)
{
	return a == b || compare_text(a, b) == 0;
}

bool
merge_values_equal(const MergeRules *rules, MergeValues a, MergeValues b)
{
	if (a == NULL || b == NULL)
		return a == b;
	for (int i = 0; i < rules->ncolumns; i++)
		if (!same_text(a[i], b[i]))
			return false;
	return true;
}

/* ---------- timestamps and conflicts ---------- */

static void
advance_timestamp(HlcTimestamp *timestamp, HlcTimestamp to)
{
	if (hlc_compare(to, *timestamp) > 0)
		*timestamp = to;
}

static bool
change_wins(const Merge *m, HlcTimestamp theirs)
{
	return !m->change->stale && hlc_compare(m->change->timestamp, theirs) > 0;
}

static HlcTimestamp
last_written(const Merge *m)
{
	HlcTimestamp last = {0};

	for (int i = 0; i < m->rules->ncolumns; i++)
		advance_timestamp(&last, m->row->written[i]);
	return last;
}

/* Reports a conflict of the change with the row. Returns whether the change wins. */
static bool
decide_conflict(const Merge *m, const char *kind, const bool *columns, HlcTimestamp theirs)
{
	const MergeChange *change = m->change;
	bool		wins = change_wins(m, theirs);
	MergeConflict conflict = {
		.kind = kind,
		.kept = wins ? change->new_values : m->row->values,
		.lost = wins ? m->row->values : change->new_values,
		.base = change->old_values,
		.columns = columns,
		.kept_timestamp = wins ? change->timestamp : theirs,
		.lost_timestamp = wins ? theirs : change->timestamp,
	};

	if (m->report)
		m->report(m->rules->arg, &conflict);
	return wins;
}

/* ---------- merge methods ---------- */

static int
compare_elements(const void *a, const void *b)
{
	return compare_text(((const MergeElement *) a)->key, ((const MergeElement *) b)->key);
}

/* NULL counts as the empty set. */
static bool
split_set(const MergeRules *rules, int column, const char *value, ElementSet *set)
{
	set->n = value ? rules->split(rules->arg, column, value, &set->elements) : 0;
	if (set->n < 0)
		return false;
	set->sorted = rules->alloc((set->n + 1) * sizeof(MergeElement));
	for (int i = 0; i < set->n; i++)
		set->sorted[i] = set->elements[i];
	qsort(set->sorted, set->n, sizeof(MergeElement), compare_elements);
	return true;
}

/* The value that the set has under the element's key, or NULL. */
static const char *
set_lookup(const ElementSet *set, const MergeElement *element)
{
	const MergeElement *found = bsearch(element, set->sorted, set->n, sizeof(MergeElement), compare_elements);

	return found ? found->value : NULL;
}

/* A three-way merge of each element. Their elements keep their order, mine follow. */
static bool
merge_sets(const Merge *m, int column, const char *base_text, const char **result)
{
	const MergeRules *rules = m->rules;
	bool		wins = change_wins(m, m->row->written[column]);
	ElementSet	base;
	ElementSet	theirs;
	ElementSet	mine;
	MergeElement *merged;
	int			n = 0;

	if (!split_set(rules, column, base_text, &base) ||
		!split_set(rules, column, m->row->values[column], &theirs) ||
		!split_set(rules, column, m->change->new_values[column], &mine))
		return false;
	merged = rules->alloc((theirs.n + mine.n + 1) * sizeof(MergeElement));
	for (int i = 0; i < theirs.n + mine.n; i++)
	{
		const MergeElement *element = i < theirs.n ? &theirs.elements[i] : &mine.elements[i - theirs.n];
		const char *in_base = set_lookup(&base, element);
		const char *in_mine = set_lookup(&mine, element);
		const char *value = set_lookup(&theirs, element);

		if (i >= theirs.n && value != NULL)
			continue;			/* in both, and merged already */
		if (!same_text(in_mine, in_base) && (wins || same_text(value, in_base)))
			value = in_mine;
		if (value != NULL)
			merged[n++] = (MergeElement)
		{
			element->key, value
		};
	}
	*result = rules->join(rules->arg, column, merged, n);
	return true;
}

/* Both sides have written the column. Returns false if one of the values has to lose. */
static bool
combine_values(const Merge *m, int column, const char **result)
{
	const MergeRules *rules = m->rules;
	const char *base = m->change->old_values ? m->change->old_values[column] : NULL;
	const char *theirs = m->row->values[column];
	const char *mine = m->change->new_values[column];
	MergeMethod method = rules->methods[column];

	/* A count that comes from another key is no increment: theirs may include it. */
	if (method == MERGE_COUNTER && m->change->moved)
		method = MERGE_LATEST;
	if (same_text(theirs, mine) && (method != MERGE_COUNTER || mine == NULL))
		*result = mine;
	else if (method == MERGE_LATEST)
		return false;
	else if (method == MERGE_SET)
		return merge_sets(m, column, base, result);
	else if (method == MERGE_COUNTER)
		*result = rules->add(theirs ? theirs : "0", mine ? mine : "0", base ? base : "0");
	else if (theirs == NULL || mine == NULL)
		*result = mine ? mine : theirs;
	else
		*result = (rules->compare(rules->arg, column, mine, theirs) > 0) == (method == MERGE_GREATEST) ? mine : theirs;
	return true;
}

/* ---------- rows ---------- */

static bool
change_touches(const MergeChange *change, int column)
{
	return change->old_values == NULL || !same_text(change->old_values[column], change->new_values[column]);
}

/* One conflict for each earlier write that the contested columns stem from. */
static void
report_columns(const Merge *m, const char *kind, bool *contested)
{
	for (int i = 0; i < m->rules->ncolumns; i++)
	{
		bool	   *columns;

		if (!contested[i])
			continue;
		columns = m->rules->alloc(m->rules->ncolumns * sizeof(bool));
		for (int j = i; j < m->rules->ncolumns; j++)
		{
			columns[j] = contested[j] && hlc_compare(m->row->written[j], m->row->written[i]) == 0;
			contested[j] &= !columns[j];
		}
		(void) decide_conflict(m, kind, columns, m->row->written[i]);
	}
}

/* The row becomes what the change has written, as a whole. */
static void
replace_row(const Merge *m)
{
	m->row->values = m->change->new_values;
	for (int i = 0; i < m->rules->ncolumns; i++)
		m->row->written[i] = m->row->values ? m->change->timestamp : (HlcTimestamp)
	{
		0
	};
}

/* An UPDATE or INSERT meets an existing row. */
static void
merge_columns(const Merge *m)
{
	const MergeRules *rules = m->rules;
	const MergeChange *change = m->change;
	MergeRow   *row = m->row;
	const char *kind = change->old_values ? "update_origin_differs" : "insert_exists";
	MergeValues merged = rules->alloc(rules->ncolumns * sizeof(char *));
	bool	   *contested = rules->alloc(2 * rules->ncolumns * sizeof(bool));
	bool	   *taken = contested + rules->ncolumns;

	for (int i = 0; i < rules->ncolumns; i++)
	{
		merged[i] = change->new_values[i];
		taken[i] = change_touches(change, i);
		if (taken[i] && (change->old_values == NULL || !same_text(row->values[i], change->old_values[i])))
		{
			contested[i] = !combine_values(m, i, &merged[i]);
			taken[i] = !contested[i] || change_wins(m, row->written[i]);
		}
		if (!taken[i])
			merged[i] = row->values[i];
	}

	/* A row that neither side has written has not been checked by either. */
	if (!merge_values_equal(rules, merged, change->new_values) && !merge_values_equal(rules, merged, row->values))
		merged = rules->validate(rules->arg, merged);
	if (merged == NULL)
	{
		if (decide_conflict(m, kind, NULL, last_written(m)))
			replace_row(m);
		return;
	}

	report_columns(m, kind, contested);
	row->values = merged;
	for (int i = 0; i < rules->ncolumns; i++)
		if (taken[i])
			advance_timestamp(&row->written[i], change->timestamp);
}

void
merge_change(const MergeRules *rules, MergeRow *row, const MergeChange *change, MergeReport report)
{
	const Merge m = {rules, row, change, report};

	if (change->new_values == NULL)
	{
		if (row->values == NULL || merge_values_equal(rules, row->values, change->old_values) ||
			decide_conflict(&m, "delete_origin_differs", NULL, last_written(&m)))
		{
			replace_row(&m);
			advance_timestamp(&row->deleted, change->timestamp);
		}
	}
	else if (row->values != NULL)
		merge_columns(&m);
	else if (change->old_values == NULL || decide_conflict(&m, "update_deleted", NULL, row->deleted))
		replace_row(&m);
}
