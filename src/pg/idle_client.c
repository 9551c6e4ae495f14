/*-------------------------------------------------------------------------
 *
 * idle_client.c
 *		See idle_client.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/async.h"
#include "miscadmin.h"
#include "storage/sinval.h"
#include "utils/backend_status.h"

#include "compat.h"
#include "pg/client_socket.h"
#include "pg/idle_client.h"

/* Could there be input that polling the socket does not show? GSSAPI's buffer cannot be inspected. */
static bool
client_input_may_be_buffered(void)
{
#ifdef USE_OPENSSL
	if (MyProcPort->ssl_in_use && SSL_pending(MyProcPort->ssl) > 0)
		return true;
#endif
	return pq_buffer_has_data() || (MyBEEntry->st_gss && MyBEEntry->st_gssstatus->gss_enc);
}

/*
 * Waits in place of secure_read(), which calls no hook, and reads nothing. Only PostgresMain()
 * and ReadyForQuery() are on the stack, so the transaction can be rolled back safely.
 *
 * Interrupts are served as in ProcessClientReadInterrupt(). A cancel stays pending, and the main
 * loop discards it. Recovery conflicts of a standby need the main loop's own wait.
 */
void
idle_client_wait(void (*on_wakeup) (void))
{
	WaitEvent	event;

	if (MyBackendType != B_BACKEND || RecoveryInProgress() || client_input_may_be_buffered())
		return;

	/*
	 * A wake-up may have been meant for the failed subtransaction. If not, it
	 * is repeated.
	 */
	if (IsAbortedTransactionBlockState())
		ResetLatch(MyLatch);
	HOLD_CANCEL_INTERRUPTS();
	for (;;)
	{
		CheckClientConnectionPending = false;
		CHECK_FOR_INTERRUPTS();
		if (catchupInterruptPending)
			ProcessCatchupInterrupt();
		if (notifyInterruptPending)
			ProcessNotifyInterrupt(true);
		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
		(void) WaitEventSetWait(FeBeWaitSet, -1, &event, 1, WAIT_EVENT_CLIENT_READ);
		if ((event.events & WL_LATCH_SET) == 0)
			break;				/* input, end of file or postmaster death */
		ResetLatch(MyLatch);
		on_wakeup();
	}
	RESUME_CANCEL_INTERRUPTS();
}
