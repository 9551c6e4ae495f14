/*-------------------------------------------------------------------------
 *
 * inside.h
 *		What only tests do with a transport: look into it, and take it apart.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TP_INSIDE_H
#define PGQ_TP_INSIDE_H

#include "transport/internal.h"

/* The port listened on, 0 when not listening. */
static inline int
tp_listen_port(const Transport *tp)
{
	struct sockaddr_in6 bound = {0};	/* IPv4 has its port at the same place */
	int			len = sizeof(bound);

	if (tp->listener != NULL)
		(void) uv_tcp_getsockname(&tp->listener->tcp, (struct sockaddr *) &bound, &len);
	return ntohs(bound.sin6_port);
}

/* Bytes waiting in both lanes: 0 when unknown or not connected. */
static inline size_t
tp_queued_bytes(const Transport *tp, uint32_t member_id)
{
	const Peer *peer = tp_peer_find(tp, member_id);

	if (peer == NULL || peer->state != TP_PEER_UP)
		return 0;
	return peer->out->out.lane[TP_URGENT].bytes + peer->out->out.lane[TP_BULK].bytes;
}

static inline void
log_nothing(void *, TpLogLevel, const char *)
{
}

/*
 * Close every socket and timer. No callback but releases happens any more. closed_cb comes in the
 * same iteration of the loop as the end of the last connection, and has to close tp->idle.
 */
static inline void
tp_close(Transport *tp, uv_close_cb closed_cb)
{
	tp->callbacks.log = log_nothing;
	tp_unlisten(tp);
	while (tp->requests != NULL)
		tp_request_free(tp->requests);
	while (tp->peers != NULL)
		tp_peer_free(tp->peers);
	while (tp->conns != NULL)
		tp_conn_close(tp->conns);
	uv_close((uv_handle_t *) &tp->prepare, NULL);
	uv_close((uv_handle_t *) &tp->check, closed_cb);
}

#endif							/* PGQ_TP_INSIDE_H */
