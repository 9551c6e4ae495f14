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
#include "miscadmin.h"
#include "storage/sinval.h"
#include "utils/backend_status.h"

#include "compat.h"
#include "pg/client_socket.h"
#include "pg/idle_client.h"

static const PQcommMethods *prev_methods = NULL;
static void (*on_wakeup) (void) = NULL;

/* The last message was ReadyForQuery in a transaction block, and is not flushed yet. */
static bool becomes_idle_in_transaction = false;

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
static void
wait_for_client(void)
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
		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
		(void) WaitEventSetWait(FeBeWaitSet, -1, &event, 1, WAIT_EVENT_CLIENT_READ);
		if ((event.events & WL_LATCH_SET) == 0)
			break;				/* input, end of file or postmaster death */
		ResetLatch(MyLatch);
		on_wakeup();
	}
	RESUME_CANCEL_INTERRUPTS();
}

static int
client_putmessage(char type, const char *data, size_t len)
{
	becomes_idle_in_transaction = type == 'Z' && data[0] != 'I';
	return prev_methods->putmessage(type, data, len);
}

static int
client_flush(void)
{
	bool		idle = becomes_idle_in_transaction;
	int			result;

	becomes_idle_in_transaction = false;
	result = prev_methods->flush();
	if (idle && result == 0)
		wait_for_client();
	return result;
}

void
idle_client_install(void (*callback) (void))
{
	static PQcommMethods methods;

	on_wakeup = callback;
	prev_methods = PqCommMethods;
	methods = *PqCommMethods;
	methods.putmessage = client_putmessage;
	methods.flush = client_flush;
	PqCommMethods = &methods;
}
