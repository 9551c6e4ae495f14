/*-------------------------------------------------------------------------
 *
 * state.c
 *		The transitions between the states of a transaction (state.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"

#include "xact_state/state.h"

#define TO(state)	(1U << XACT_##state)

Xact		xact;
XactSession xact_session;

/* Besides these, an error leads from any state to XACT_ABORTED. */
static const uint32 transitions[] = {
	[XACT_NEW] = TO(PLAIN_READ) | TO(ACTIVE) | TO(LOST),
	[XACT_PLAIN_READ] = TO(LONE_READ) | TO(ACTIVE) | TO(LOST) | TO(COMMITTED),
	[XACT_LONE_READ] = TO(PLAIN_READ) | TO(ACTIVE) | TO(LOST) | TO(COMMITTED),

	/* Without an entry, it ends on this server alone. */
	[XACT_ACTIVE] = TO(SEALED) | TO(LOST) | TO(COMMITTED) | TO(PREPARED),

	/* COMMIT and ROLLBACK PREPARED propose within their statement, and return to XACT_ACTIVE. */
	[XACT_SEALED] = TO(PROPOSED) | TO(LOST) | TO(ACTIVE),
	[XACT_LOST] = 0,
	[XACT_PROPOSED] = TO(DECIDED) | TO(IN_DOUBT) | TO(SEALED),

	/*
	 * An entry that carries none of the transaction's changes does not decide it (xact/commit.c).
	 */
	[XACT_IN_DOUBT] = TO(ACTIVE),
	[XACT_DECIDED] = TO(COMMITTED) | TO(PREPARED) | TO(ACTIVE),

	[XACT_COMMITTED] = TO(NEW),
	[XACT_PREPARED] = TO(NEW),
	[XACT_ABORTED] = TO(NEW),
};

bool
xact_may_enter(XactState next)
{
	return next == XACT_ABORTED || (transitions[xact.state] & (1U << next)) != 0;
}

/* After the proposal the log decides. A conflict is also reported in a block that has already aborted. */
void
xact_lose(void)
{
	if (xact.state < XACT_LOST && (IsTransactionState() || IsSubTransaction()))
		xact_enter(XACT_LOST);
}
