/*-------------------------------------------------------------------------
 *
 * clock_sql.c
 *		SQL functions that read and move the server's clock.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/result_row.h"
#include "node/clock/clock_internal.h"
#include "node/clock/hlc_type.h"
#include "node/clock/watermark.h"
#include "fmgr.h"
#include "funcapi.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_hlc_now);
PG_FUNCTION_INFO_V1(quorum_hlc_observe);
PG_FUNCTION_INFO_V1(quorum_transaction_hlc);
PG_FUNCTION_INFO_V1(quorum_clock_state);
PG_FUNCTION_INFO_V1(quorum_clock_peers);

HlcTimestamp
clock_next(void)
{
	HlcTimestamp timestamp;

	clock_require_loaded();
	clock_wait_ready();
	clock_report(clock_now(&timestamp));
	return timestamp;
}

Datum
quorum_hlc_now(PG_FUNCTION_ARGS)
{
	HlcTimestamp *timestamp = palloc(sizeof(HlcTimestamp));
	bool		is_first;

	clock_require_loaded();
	is_first = draw_begin();
	*timestamp = clock_next();
	draw_end(is_first, *timestamp);
	PG_RETURN_HLC_P(timestamp);
}

Datum
quorum_hlc_observe(PG_FUNCTION_ARGS)
{
	HlcTimestamp *remote = PG_GETARG_HLC_P(0);
	HlcTimestamp *timestamp = palloc(sizeof(HlcTimestamp));
	bool		is_first;

	clock_require_loaded();
	clock_wait_ready();
	is_first = draw_begin();
	clock_report(clock_observe(*remote, 0, timestamp));
	draw_end(is_first, *timestamp);
	PG_RETURN_HLC_P(timestamp);
}

Datum
quorum_transaction_hlc(PG_FUNCTION_ARGS)
{
	HlcTimestamp *timestamp;

	if (hlc_is_zero(xact_session.last_timestamp))
		PG_RETURN_NULL();
	timestamp = palloc(sizeof(HlcTimestamp));
	*timestamp = xact_session.last_timestamp;
	PG_RETURN_HLC_P(timestamp);
}

/* ---------- quorum.clock_status ---------- */

/* One row: this server. */
Datum
quorum_clock_state(PG_FUNCTION_ARGS)
{
	HlcTimestamp *clock = palloc(sizeof(HlcTimestamp));
	char		why[128];
	bool		fenced;
	HlcWord		bound;
	HlcWord		word;
	int64		forward;
	int64		backward;
	int64		jump_us;
	TimestampTz jumped_at;

	clock_require_loaded();
	fenced = clock_is_fenced(why, sizeof(why));
	word = pg_atomic_read_u64(&clock_shared->word);
	bound = pg_atomic_read_u64(&clock_shared->bound);
	*clock = hlc_word_timestamp(word, pg_atomic_read_u32(&clock_shared->node_id));

	LWLockAcquire(&clock_shared->watch_lock, LW_SHARED);
	forward = clock_shared->jumps_forward;
	backward = clock_shared->jumps_backward;
	jump_us = clock_shared->last_jump_us;
	jumped_at = clock_shared->last_jump_at_us;
	LWLockRelease(&clock_shared->watch_lock);

	return result_row(fcinfo,
					  SQL_INT8(clock->node),
					  SQL_NULL_IF(word == 0, SQL_ARG(HLC_COLUMN, HlcPGetDatum(clock))),
					  SQL_NULL_IF(bound == 0, SQL_TIME(hlc_word_physical_us(bound))),
					  SQL_INT8(forward),
					  SQL_INT8(backward),
					  SQL_NULL_IF(jump_us == 0, SQL_INTERVAL(jump_us)),
					  SQL_NULL_IF(jump_us == 0, SQL_TIME(jumped_at)),
					  SQL_INT8(pg_atomic_read_u64(&clock_shared->refusals)),
					  SQL_BOOL(fenced),
					  SQL_NULL_IF(!fenced, SQL_TEXT(why)));
}

/* One row a peer: node_id, offset, bound of the offset's error, contact, refusals. */
Datum
quorum_clock_peers(PG_FUNCTION_ARGS)
{
	ClockPeer	peers[CLOCK_MAX_PEERS];
	int			npeers;

	clock_require_loaded();
	InitMaterializedSRF(fcinfo, 0);

	LWLockAcquire(&clock_shared->peers_lock, LW_SHARED);
	npeers = clock_shared->npeers;
	memcpy(peers, clock_shared->peers, sizeof(ClockPeer) * npeers);
	LWLockRelease(&clock_shared->peers_lock);

	for (int i = 0; i < npeers; i++)
	{
		ClockPeer  *peer = &peers[i];
		bool		unknown = (peer->nsamples == 0);

		result_add(fcinfo,
				   SQL_INT8(peer->node_id),
				   SQL_NULL_IF(unknown, SQL_INTERVAL(peer->best.offset_us)),
				   SQL_NULL_IF(unknown, SQL_INTERVAL(peer->best.error_us)),
				   SQL_NULL_IF(unknown, SQL_TIME(peer->last_contact_us)),
				   SQL_INT8(peer->refusals));
	}
	return (Datum) 0;
}
