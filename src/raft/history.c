/*-------------------------------------------------------------------------
 *
 * history.c
 *		See history.h.
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "raft/history.h"
#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

size_t
raft_history_size(const RaftHistory *history)
{
	RAFT_ASSERT(history->nruns <= RAFT_HISTORY_RUNS);

	return offsetof(RaftHistory, runs) + history->nruns * sizeof(RaftTermRun);
}

static bool
is_valid(const RaftHistory *history, size_t len)
{
	RaftTermRun before = {0};

	if (history->nruns == 0 || history->nruns > RAFT_HISTORY_RUNS || len < raft_history_size(history))
		return false;
	for (const RaftTermRun *run = history->runs; run < history->runs + history->nruns; run++)
	{
		if (run->first_index <= before.first_index || run->term == 0)
			return false;
		before = *run;
	}
	return before.first_index <= history->last_index && history->last_index <= RAFT_LIMIT;
}

void
raft_history_decode(RaftHistory *history, const void *data, size_t len)
{
	RAFT_ASSERT(data != NULL);

	memset(history, 0, sizeof(*history));
	memcpy(history, data, len < sizeof(*history) ? len : sizeof(*history));
	if (!is_valid(history, len))
		memset(history, 0, sizeof(*history));
	RAFT_ASSERT((history->nruns == 0) == (history->last_index == 0));
}

uint64_t
raft_history_term(const RaftHistory *history, uint64_t index)
{
	RAFT_ASSERT(history->nruns <= RAFT_HISTORY_RUNS);
	RAFT_ASSERT((history->nruns == 0) == (history->last_index == 0));

	for (uint64_t i = history->nruns; i > 0 && index <= history->last_index; i--)
		if (history->runs[i - 1].first_index <= index)
			return history->runs[i - 1].term;
	return 0;
}

void
raft_history_add(RaftHistory *history, uint64_t first, uint64_t last, uint64_t term)
{
	if (last <= history->last_index || last < first || term == 0)
		return;
	RAFT_ASSERT(first > 0);
	RAFT_ASSERT(last <= RAFT_LIMIT);

	if (term != raft_history_term(history, history->last_index))
	{
		/* A table sync leaves a gap, in which terms may have begun anywhere. */
		if (first > history->last_index + 1)
			history->nruns = 0;
		else
			first = history->last_index + 1;
		if (history->nruns == RAFT_HISTORY_RUNS)
			memmove(history->runs, history->runs + 1, --history->nruns * sizeof(RaftTermRun));
		RAFT_ASSERT(history->nruns == 0 || history->runs[history->nruns - 1].first_index < first);
		history->runs[history->nruns].first_index = first;
		history->runs[history->nruns++].term = term;
	}
	history->last_index = last;
	RAFT_ASSERT(raft_history_term(history, last) == term);
}

static void
add_all(RaftHistory *history, const RaftHistory *from, uint64_t upto)
{
	RAFT_ASSERT(history != from);
	RAFT_ASSERT(upto <= from->last_index);

	for (uint64_t i = 0; i < from->nruns; i++)
	{
		uint64_t	last = i + 1 < from->nruns ? from->runs[i + 1].first_index - 1 : upto;

		raft_history_add(history, from->runs[i].first_index, last < upto ? last : upto, from->runs[i].term);
	}
	RAFT_ASSERT(history->last_index >= upto);
}

bool
raft_history_adopt(RaftHistory *history, const RaftHistory *other)
{
	uint64_t	first = history->runs[0].first_index;
	RaftHistory both;

	if (history->nruns == 0 || other->runs[0].first_index >= first || raft_history_term(other, first) != history->runs[0].term)
		return false;
	memset(&both, 0, sizeof(both));
	add_all(&both, other, first);
	add_all(&both, history, history->last_index);
	RAFT_ASSERT(both.last_index == history->last_index);
	RAFT_ASSERT(both.runs[0].first_index <= first);
	RAFT_ASSERT(raft_history_split(&both, history) == 0);
	*history = both;
	return both.runs[0].first_index < first;
}

static bool
differs(const RaftHistory *history, uint64_t index, uint64_t term)
{
	uint64_t	own = raft_history_term(history, index);

	return own != 0 && own != term;
}

uint64_t
raft_history_split(const RaftHistory *a, const RaftHistory *b)
{
	uint64_t	i = 0;
	uint64_t	k = 0;

	RAFT_ASSERT(a->nruns <= RAFT_HISTORY_RUNS);
	RAFT_ASSERT(b->nruns <= RAFT_HISTORY_RUNS);

	/* Through each pair of runs that overlap. */
	while (i < a->nruns && k < b->nruns)
	{
		uint64_t	first = a->runs[i].first_index > b->runs[k].first_index ? a->runs[i].first_index : b->runs[k].first_index;
		uint64_t	end_a = i + 1 < a->nruns ? a->runs[i + 1].first_index : a->last_index + 1;
		uint64_t	end_b = k + 1 < b->nruns ? b->runs[k + 1].first_index : b->last_index + 1;

		RAFT_ASSERT(a->runs[i].first_index < end_a);
		RAFT_ASSERT(b->runs[k].first_index < end_b);
		if (first < end_a && first < end_b && a->runs[i].term != b->runs[k].term)
			return first;
		i += end_a <= end_b;
		k += end_b <= end_a;
	}
	return 0;
}

uint64_t
raft_history_split_by(const RaftHistory *history, const Raft *r, const RaftMsg *m)
{
	RAFT_ASSERT(m->nentries == 0 || m->entries != NULL);

	/* A former leader may well have entries that were never committed. */
	if ((m->type != RAFT_MSG_APPEND && m->type != RAFT_MSG_SNAPSHOT) || m->term < raft_term(r))
		return 0;
	if (differs(history, m->index, m->log_term))
		return m->index;
	for (uint32_t i = 0; i < m->nentries && m->entries[i].index <= history->last_index; i++)
		if (differs(history, m->entries[i].index, m->entries[i].term))
			return m->entries[i].index;
	return 0;
}

bool
raft_history_shows_loss(const RaftHistory *other, const Raft *r, uint64_t known)
{
	RAFT_ASSERT(r->log.first_index - 1 <= r->hard.commit);
	RAFT_ASSERT(r->hard.commit <= r->log.last_index);

	if (known <= r->hard.commit || known <= r->nonvoting_until || known > RAFT_LIMIT)
		return false;
	return known > r->log.last_index || differs(other, known, raft_term_at(r, known));
}
