/*-------------------------------------------------------------------------
 *
 * copy_in.c
 *		See copy_in.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "pg/client_socket.h"
#include "pg/copy_in.h"

void
copy_in_begin(void)
{
	StringInfoData message;

	/* CopyInResponse: binary, no columns */
	pq_beginmessage(&message, 'G');
	pq_sendbyte(&message, 1);
	pq_sendint16(&message, 0);
	pq_endmessage(&message);
	pq_flush();
}

bool
copy_in_has_data(void)
{
	return (WaitLatchOrSocket(NULL, WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							  MyProcPort->sock, 0,
							  WAIT_EVENT_CLIENT_READ) & WL_SOCKET_READABLE) != 0;
}

CopyInResult
copy_in_read(StringInfo message, long timeout_ms)
{
	unsigned char type;
	int			got;

	pq_startmsgread();
	if ((got = pq_getbyte_if_available(&type)) != 0)
		return got != EOF && type == 'd' && pq_getmessage(message, PQ_LARGE_MESSAGE_LIMIT) == 0 ? COPY_IN_DATA : COPY_IN_ENDED;
	pq_endmsgread();
	(void) WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							 MyProcPort->sock, timeout_ms, WAIT_EVENT_CLIENT_READ);
	ResetLatch(MyLatch);
	return COPY_IN_NOTHING;
}
