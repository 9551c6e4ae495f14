/*-------------------------------------------------------------------------
 *
 * walwriter.c
 *		See walwriter.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "postmaster/walwriter.h"

#include "compat.h"
#include "pg/walwriter.h"

static Latch always_set = {.is_set = true};
static Latch *real = NULL;

void
walwriter_unmute(void)
{
	Latch	  **latch = compat_eager_walwriter_latch();

	if (latch != NULL && *latch == &always_set)
		*latch = real;
}

void
walwriter_mute(int64 now_us)
{
	static int64 woken_us = 0;
	Latch	  **latch = compat_eager_walwriter_latch();

	if (latch == NULL)
		return;
	walwriter_unmute();
	real = *latch;
	if (now_us - woken_us > WalWriterDelay * INT64CONST(10000))
		woken_us = now_us;
	else if (real != NULL)
		*latch = &always_set;
}
