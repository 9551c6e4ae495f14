/*-------------------------------------------------------------------------
 *
 * histories.c
 *		histories SEEDS - src/features/async/merge.c against a model.
 *
 * Members with skewed clocks write rows, go offline, send batches (repeatedly), join,
 * catch up from a copy, and return after their removal. Every merge that this takes
 * is done twice: by the model below, on integers and bit sets, and by merge.c, on
 * text. Rows, timestamps and conflicts must be equal.
 *
 * At the end of a history all members must equal an observer that has only read the
 * log and never removed a timestamp, and counters must be the sum of their increments.
 * Six deliberate mistakes in the protocol show that these checks can fail.
 *
 *-------------------------------------------------------------------------
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "features/async/merge.h"

#include "../../lib/tools/cases.h"

enum
{
	A, B, COUNTER, SET, HIGH, LOW, COLUMNS
};

static enum
{
	CORRECT, NO_LOG_ROW, MERGED_TWICE, COPIES_SHOWN_ROWS, INHERITS_CHANGES, FORGETS_EARLY, SENDS_AGAIN, MISTAKES
}			mistake;

#define KEYS		3
#define MAX_MEMBERS 5
#define MAX_STEPS	400
#define MAX_NODES	64

typedef struct Row
{
	bool		exists;
	int			v[COLUMNS];
} Row;

/* Timestamps are clock * MAX_NODES + node; 0 is none. */
typedef struct State
{
	Row			row;
	int			written[COLUMNS];
	int			deleted;
	int			entry;
} State;

typedef struct Change
{
	int			key;
	Row			old_row;
	Row			new_row;
	int			timestamp;
	int			seen;
	bool		moved;
} Change;

/* The conflicts of one merge, by column. */
typedef struct Losses
{
	char		kind[32];
	int			value[COLUMNS];
	int			timestamp[COLUMNS];
} Losses;

typedef struct Member
{
	int			node;
	int			clock;
	int			skew;
	int			offline_until;
	int			applied;
	int			forgotten;
	int			merged_batch[MAX_NODES];
	State		log_rows[KEYS];
	Row			shown[KEYS];
	int			sending;		/* batch number */
	int			nsending;		/* so many of the pending changes */
	int			npending;
	Change	   *pending;
} Member;

/* A batch; or, without a node, the order to forget timestamps. */
typedef struct Entry
{
	int			node;
	int			batch;
	int			count;
	const Change *changes;
	int			forget;
} Entry;

static Entry entries[16 * MAX_STEPS];
static int	nentries;
static Change queues[MAX_NODES][MAX_STEPS];
static bool has_check;			/* CHECK (a + b < 15) */
static const char *failure;

static int
below(int n)
{
	return (int) (lrand48() % n);
}

static int
greater(int a, int b)
{
	return a > b ? a : b;
}

static bool
same_row(Row a, Row b)
{
	return a.exists == b.exists && (!a.exists || memcmp(a.v, b.v, sizeof(a.v)) == 0);
}

static bool
is_valid(Row row)
{
	return !has_check || row.v[A] + row.v[B] < 15;
}

/* ---------- the model ---------- */

static void
lose(Losses *losses, const char *kind, int column, Row row, int timestamp)
{
	strcpy(losses->kind, kind);
	losses->value[column] = row.exists ? row.v[column] : -1;
	losses->timestamp[column] = timestamp;
}

/* Merges column by column; false if the result is invalid. */
static bool
model_columns(State *s, const Change *c, bool stale, const char *kind, Losses *losses)
{
	State		next = *s;

	for (int i = 0; i < COLUMNS; i++)
	{
		int			base = c->old_row.exists ? c->old_row.v[i] : 0;
		int			theirs = s->row.v[i];
		int			mine = c->new_row.v[i];
		bool		both = !c->old_row.exists || theirs != base;
		bool		later = !stale && c->timestamp > s->written[i];

		if (c->old_row.exists && mine == base)
			continue;
		if ((i <= B || (i == COUNTER && c->moved)) && both && mine != theirs)
		{
			lose(losses, kind, i, later ? s->row : c->new_row, later ? s->written[i] : c->timestamp);
			if (!later)
				continue;
		}
		next.row.v[i] = i == COUNTER && !c->moved ? theirs + mine - base :
			i == SET ? (theirs | (mine & ~base)) & ~(base & ~mine) :
			i == HIGH && both ? greater(theirs, mine) :
			i == LOW && both ? -greater(-theirs, -mine) : mine;
		next.written[i] = greater(s->written[i], c->timestamp);
	}
	if (is_valid(next.row))
		*s = next;
	return is_valid(next.row);
}

static void
model_merge(State *s, const Change *c, bool stale, Losses *losses)
{
	const char *kind = NULL;
	int			theirs = s->row.exists ? 0 : s->deleted;
	bool		later;

	for (int i = 0; i < COLUMNS; i++)
		theirs = greater(theirs, s->written[i]);
	later = !stale && c->timestamp > theirs;
	if (s->row.exists && c->new_row.exists)
	{
		kind = c->old_row.exists ? "update_origin_differs" : "insert_exists";
		if (model_columns(s, c, stale, kind, losses))
			return;
	}
	else if (s->row.exists && !same_row(s->row, c->old_row))
		kind = "delete_origin_differs";
	else if (c->old_row.exists && c->new_row.exists)
		kind = "update_deleted";

	for (int i = 0; kind && i < COLUMNS; i++)
		lose(losses, kind, i, later ? s->row : c->new_row, later ? theirs : c->timestamp);
	if (kind && !later)
		return;
	s->row = c->new_row;
	for (int i = 0; i < COLUMNS; i++)
		s->written[i] = s->row.exists ? c->timestamp : 0;
	if (!s->row.exists)
		s->deleted = greater(s->deleted, c->timestamp);
}

/* ---------- merge.c, on the same values as text ---------- */

static void *arena[1024];
static size_t arena_used;

static void *
allocate(size_t size)
{
	void	   *memory = &arena[arena_used];

	arena_used += size / sizeof(void *) + 1;
	return memset(memory, 0, size);
}

static const char *
to_text(int value)
{
	static char texts[4096][8];
	char	   *text = texts[value + 2048];

	if (text[0] == '\0')
		sprintf(text, "%d", (short) value);
	return text;
}

static MergeValues
to_values(Row row)
{
	MergeValues values = row.exists ? allocate(COLUMNS * sizeof(char *)) : NULL;

	for (int i = 0; values && i < COLUMNS; i++)
		values[i] = to_text(row.v[i]);
	return values;
}

static Row
to_row(MergeValues values)
{
	Row			row = {.exists = values != NULL};

	for (int i = 0; values && i < COLUMNS; i++)
		row.v[i] = atoi(values[i]);
	return row;
}

static const char *
add_text(const char *value, const char *plus, const char *minus)
{
	return to_text(atoi(value) + atoi(plus) - atoi(minus));
}

static int
compare_text(void *arg, int column, const char *a, const char *b)
{
	return atoi(a) - atoi(b);
}

static int
split_bits(void *arg, int column, const char *value, MergeElement **elements)
{
	int			n = 0;

	*elements = allocate(3 * sizeof(MergeElement));
	for (int bit = 4; bit > 0; bit /= 2)
		if (atoi(value) & bit)
			(*elements)[n++] = (MergeElement) {to_text(bit), ""};
	return n;
}

static const char *
join_bits(void *arg, int column, const MergeElement *elements, int n)
{
	int			bits = 0;

	while (n > 0)
		bits += atoi(elements[--n].key);
	return to_text(bits);
}

static MergeValues
validate_values(void *arg, MergeValues values)
{
	return is_valid(to_row(values)) ? values : NULL;
}

static void
note_conflict(void *losses, const MergeConflict *conflict)
{
	for (int i = 0; i < COLUMNS; i++)
		if (conflict->columns == NULL || conflict->columns[i])
			lose(losses, conflict->kind, i, to_row(conflict->lost), (int) conflict->lost_timestamp.physical_us);
}

static void
merge_both_ways(State *s, const Change *c, bool stale)
{
	static MergeMethod methods[] = {MERGE_LATEST, MERGE_LATEST, MERGE_COUNTER, MERGE_SET, MERGE_GREATEST, MERGE_LEAST};
	Losses		expected = {0};
	Losses		got = {0};
	MergeRules	rules = {COLUMNS, methods, &got, allocate, add_text, compare_text, split_bits, join_bits, validate_values};
	HlcTimestamp written[COLUMNS] = {0};
	MergeRow	row = {to_values(s->row), written, {.physical_us = s->deleted}};
	MergeChange change = {to_values(c->old_row), to_values(c->new_row), {.physical_us = c->timestamp}, stale, c->moved};

	for (int i = 0; i < COLUMNS; i++)
		written[i].physical_us = s->written[i];
	merge_change(&rules, &row, &change, note_conflict);
	model_merge(s, c, stale, &expected);
	for (int i = 0; i < COLUMNS; i++)
		if (written[i].physical_us != s->written[i] || row.deleted.physical_us != s->deleted)
			failure = "a timestamp differs from the model's";
	if (memcmp(&got, &expected, sizeof(Losses)) != 0)
		failure = "a conflict differs from the model's";
	if (!same_row(to_row(row.values), s->row))
		failure = "a row differs from the model's";
	arena_used = 0;
}

/* ---------- members ---------- */

static void
replay(Member *m)
{
	for (int key = 0; key < KEYS; key++)
	{
		State		s = m->log_rows[key];

		for (int i = 0; i < m->npending; i++)
			if (m->pending[i].key == key)
				merge_both_ways(&s, &m->pending[i], false);
		m->shown[key] = s.row;
	}
}

static void
drop_sent(Member *m)
{
	m->pending += m->nsending;
	m->npending -= m->nsending;
	m->nsending = 0;
}

/* The observer has node 0. */
static void
apply_next(Member *m)
{
	const Entry *entry = &entries[m->applied++];

	m->forgotten = greater(m->forgotten, entry->forget);
	for (State *s = m->log_rows; m->node != 0 && s < m->log_rows + KEYS; s++)
		if (s->entry <= entry->forget)
			*s = (State) {.row = s->row};
	if (entry->batch <= m->merged_batch[entry->node] && mistake != MERGED_TWICE)
		return;
	m->merged_batch[entry->node] = greater(m->merged_batch[entry->node], entry->batch);
	for (int i = 0; i < entry->count; i++)
	{
		const Change *c = &entry->changes[i];
		bool		stale = c->timestamp % MAX_NODES != entry->node;

		if (!stale && c->seen < m->forgotten)
			failure = "timestamps were removed too early";
		if (mistake == NO_LOG_ROW)
			m->log_rows[c->key].row = m->shown[c->key];
		m->clock = greater(m->clock, c->timestamp / MAX_NODES);
		m->log_rows[c->key].entry = m->applied;
		merge_both_ways(&m->log_rows[c->key], c, stale);
	}
	if (entry->node == m->node && entry->batch == m->sending)
		drop_sent(m);
	replay(m);
}

static void
apply_all(Member *m)
{
	while (m->applied < nentries)
		apply_next(m);
}

static void
send_batch(Member *m)
{
	if (m->npending == 0)
		return;
	if (m->nsending == 0)
	{
		m->sending = m->merged_batch[m->node] + 1;
		m->nsending = 1 + below(m->npending);
	}
	entries[nentries++] = (Entry) {m->node, m->sending, m->nsending, m->pending, 0};
}

static void
copy_tables(Member *m, const Member *source)
{
	m->clock = greater(m->clock, source->clock);
	m->applied = source->applied;
	m->forgotten = source->forgotten;
	memcpy(m->merged_batch, source->merged_batch, sizeof(m->merged_batch));
	memcpy(m->log_rows, source->log_rows, sizeof(m->log_rows));
	for (int key = 0; mistake == COPIES_SHOWN_ROWS && key < KEYS; key++)
		m->log_rows[key].row = source->shown[key];
	if (m->sending <= m->merged_batch[m->node])
	{
		m->nsending *= mistake != SENDS_AGAIN;
		drop_sent(m);
	}
	replay(m);
}

/* Returns the increment of the counter. */
static int
write_row(Member *m, int key, int step, bool may_delete)
{
	Row			old_row = m->shown[key];
	Row			row = old_row.exists ? old_row : (Row) {true, {below(8), below(8), 0, below(8), below(8), below(8)}};

	for (int n = 1 + below(2); n > 0; n--)
	{
		int			i = below(COLUMNS);

		row.v[i] = i == COUNTER ? row.v[i] + below(4) - 1 : i == SET ? row.v[i] ^ (1 << below(3)) : below(12);
	}
	if (!is_valid(row) || same_row(row, old_row))
		return 0;
	row.exists = !(may_delete && old_row.exists && below(8) == 0);
	m->clock = greater(m->clock + 1, step + m->skew);
	m->pending[m->npending++] = (Change) {key, old_row, row, m->clock * MAX_NODES + m->node, m->applied,
	may_delete && old_row.exists != row.exists && below(2) == 0};
	m->shown[key] = row;
	return row.v[COUNTER] - (old_row.exists ? old_row.v[COUNTER] : 0);
}

static void
forget(const Member *members, int n, const Member *removed)
{
	int			seen = nentries;

	for (const Member *m = members; m < members + n && mistake != FORGETS_EARLY; m++)
		if (m != removed)
			seen = -greater(-seen, -(m->npending > 0 ? m->pending[0].seen : m->applied));
	entries[nentries++] = (Entry) {.forget = seen};
}

static Member
new_member(int node)
{
	return (Member) {.node = node, .skew = below(40) - 20, .pending = queues[node]};
}

/* ---------- histories ---------- */

static void
check_convergence(Member *members, int n, const int *counters)
{
	Member		observer = {0};

	for (Member *m = members; m < members + n; m++)
		for (apply_all(m); m->npending > 0; apply_all(m))
			send_batch(m);
	apply_all(&observer);
	for (Member *m = members; m < members + n; m++)
	{
		apply_all(m);
		for (int key = 0; key < KEYS; key++)
			if (!same_row(m->shown[key], observer.shown[key]))
				failure = "a member differs from the log";
			else if (counters && m->shown[key].v[COUNTER] != counters[key])
				failure = "a counter is not the sum of its increments";
	}
}

static bool
run_history(int seed)
{
	Member		members[MAX_MEMBERS];
	int			counters[KEYS] = {0};
	int			n = 0;
	int			node = 0;

	srand48(seed);
	has_check = seed % 3 == 1;
	failure = NULL;
	nentries = 0;
	while (n < 3)
		members[n++] = new_member(++node);
	for (int step = 0, steps = 50 + below(MAX_STEPS - 50); step < steps; step++)
	{
		Member	   *m = &members[below(n)];
		const Member *other = &members[below(n)];
		int			dice = below(100);

		if (dice < 33)
			counters[dice % KEYS] += write_row(m, dice % KEYS, step, seed % 3 != 0);
		else if (m->offline_until > step)
			continue;
		else if (dice < 53)
			send_batch(m);
		else if (dice < 90)
			for (int i = below(3); i >= 0 && m->applied < nentries; i--)
				apply_next(m);
		else if (dice < 92)
			m->offline_until = step + 10 + below(70);
		else if (dice < 96)
			forget(members, n, NULL);
		else if (dice < 98 && other->applied > m->applied)
			copy_tables(m, other);
		else if (dice == 98)	/* is removed, and joins again with its data */
		{
			forget(members, n, m);
			apply_all(m);
			m->node = ++node;
		}
		else if (dice == 99 && n < MAX_MEMBERS)
		{
			members[n] = new_member(++node);
			if (mistake == INHERITS_CHANGES)
				memcpy(members[n].pending, m->pending, (members[n].npending = m->npending) * sizeof(Change));
			copy_tables(&members[n++], m);
		}
	}
	check_convergence(members, n, seed % 3 == 0 ? counters : NULL);
	return failure == NULL;
}

int
main(int argc, char **argv)
{
	int			seeds = argc > 1 ? atoi(argv[1]) : 1000;

	for (mistake = CORRECT; mistake < MISTAKES; mistake++)
	{
		int			seed = 1;

		begin(mistake == CORRECT ? "members converge" : "a mistake in the model is caught");
		while (seed <= seeds && run_history(seed))
			seed++;
		if (mistake == CORRECT)
			CHECK_THAT(failure == NULL, "seed %d: %s", seed, failure);
		else
			CHECK_THAT(failure != NULL, "mistake %d was not caught", mistake);
	}
	return report_cases();
}
