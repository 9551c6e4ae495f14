/*-------------------------------------------------------------------------
 *
 * clock.h
 *		The public header of src/features/clock: all that other folders may use. See
 *		README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CLOCK_H
#define PGQ_CLOCK_H

#include "postgres.h"

#include "node/clock/clock_shmem.h"
#include "lib/hlc.h"
#include "node/clock/hlc_type.h"

#endif							/* PGQ_CLOCK_H */
