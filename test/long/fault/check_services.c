/*-------------------------------------------------------------------------
 *
 * check_services.c
 *		What is observed of elections.
 *
 * Elections are grants (check_lock.c); a campaign says besides what the leader
 * tells of itself, w:KEY:VALUE.
 *
 *		phantom				a leader that was never elected
 *		wrong-value			the value is another leader's
 *		backwards			a connection saw, or was told of, a leader after a later one
 *
 *-------------------------------------------------------------------------
 */
#include "grants.h"

#include <stdlib.h>
#include <string.h>

static void
judge_order(const History *h, Map *last, const Txn *t, int kind)
{
	const Op   *op = &t->ops[0];
	int		   *at = map_at(last, ((int64_t) t->session << 20) + t->connection, op->key * 2 + kind);

	if (*at >= 0 && h->txns[*at].ops[0].values[0] > op->values[0])
	{
		anomaly("backwards", "election %lld: %lld after %lld", (long long) op->key,
				(long long) op->values[0], (long long) h->txns[*at].ops[0].values[0]);
		anomaly_line(&h->txns[*at], "before");
		anomaly_line(t, "after");
	}
	*at = (int) (t - h->txns);
}

/*
 * A campaign that is given up may be granted all the same, and is then released at
 * once (lock.h). So each one that has failed accounts for one token.
 *
 * A campaign on a member that lags gives its grant back too, and asks again (lock_lag.c). It has
 * then taken at least as long as a member needs to count as lagging.
 */
#define LAG_US	500000

static bool
may_have_given_back(const Txn *campaign, const Txn *seen)
{
	return campaign->end_us - campaign->begin_us >= LAG_US && campaign->begin_us <= seen->end_us &&
		(campaign->outcome != OUT_OK || campaign->ops[0].values[0] == NIL ||
		 campaign->ops[0].values[0] > seen->ops[0].values[0]);
}

static bool
was_given_up(const History *h, Map *used, const Txn *seen)
{
	const Op   *op = &seen->ops[0];

	for (int i = 0; i < h->count; i++)
	{
		const Txn  *t = &h->txns[i];

		if (t->nops < 2 || t->ops[1].kind != 'w' || t->ops[1].key != op->key)
			continue;
		if (may_have_given_back(t, seen))
			return true;
		if (t->outcome == OUT_FAIL && t->begin_us <= seen->end_us && map_get(used, i, 0) < 0)
		{
			*map_at(used, i, 0) = 1;
			return true;
		}
	}
	return false;
}

void
check_election(const History *h, const CheckOptions *o)
{
	Grants	   *g = grants_build(h);
	Map		   *values = map_new(); /* (election, value) -> campaign */
	Map		   *last = map_new();
	Map		   *used = map_new();	/* failed campaigns that account for a token */
	Map		   *given_up = map_new();	/* (election, token) */

	(void) o;
	for (int i = 0; i < h->count; i++)
	{
		const Txn  *t = &h->txns[i];

		if (t->nops == 2 && t->ops[1].kind == 'w')
			*map_at(values, t->ops[1].key, t->ops[1].values[0]) = i;
	}
	for (int i = 0; i < h->count; i++)
	{
		const Txn  *t = &h->txns[i];
		const Op   *op = &t->ops[0];
		int			campaign;

		if (t->nops < 1 || t->outcome != OUT_OK || (op->kind != 'v' && op->kind != 'y') ||
			op->values[0] == NIL)
			continue;
		judge_order(h, last, t, op->kind == 'y');
		if (!grants_find(g, op->key, op->values[0]) && map_get(g->unknown, op->key, 0) < 0 &&
			map_get(given_up, op->key, op->values[0]) < 0)
		{
			if (was_given_up(h, used, t))
				*map_at(given_up, op->key, op->values[0]) = i;
			else
			{
				anomaly("phantom", "election %lld: nobody was elected with token %lld",
						(long long) op->key, (long long) op->values[0]);
				anomaly_line(t, "");
			}
		}
		if (op->kind != 'v' || op->values[1] == NIL)
			continue;
		campaign = map_get(values, op->key, op->values[1]);
		if (campaign >= 0 && h->txns[campaign].outcome == OUT_INFO)
			continue;
		if (campaign >= 0 && h->txns[campaign].outcome == OUT_OK &&
			h->txns[campaign].ops[0].values[0] == op->values[0])
			continue;

		/* A grant brings its value along, also one that is given up. */
		if (campaign >= 0 && !grants_find(g, op->key, op->values[0]) &&
			(h->txns[campaign].outcome == OUT_FAIL || may_have_given_back(&h->txns[campaign], t)))
			continue;
		anomaly("wrong-value", "election %lld: value %lld is not of the leader with token %lld",
				(long long) op->key, (long long) op->values[1], (long long) op->values[0]);
		if (campaign >= 0)
			anomaly_line(&h->txns[campaign], "whose it is");
		anomaly_line(t, "seen");
	}
}
