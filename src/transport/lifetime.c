/*-------------------------------------------------------------------------
 *
 * lifetime.c
 *		The transport's reference count, and what keeps its event loop awake.
 *
 *-------------------------------------------------------------------------
 */
#include <openssl/crypto.h>

#include "transport/internal.h"

static void
idle_cb(uv_idle_t *idle)
{
	/* Being active is all that it is for. */
	(void) idle;
}

void
tp_keep_awake(Transport *tp)
{
	if (!tp->closing)
		uv_idle_start(&tp->idle, idle_cb);
}

void
tp_ref(Transport *tp)
{
	tp->refs++;
}

void
tp_unref(Transport *tp)
{
	TP_ASSERT(tp->refs > 0);
	if (--tp->refs > 0)
		return;

	TP_ASSERT(tp->closing && tp->conns == NULL && tp->peers == NULL);
	if (tp->closed != NULL)
		tp->closed(tp->user);
	OPENSSL_cleanse(tp->secret, sizeof(tp->secret));
	tp_tls_drop(tp->tls);
	tp_tls_drop(tp->keyed_tls);
	free(tp);
}
