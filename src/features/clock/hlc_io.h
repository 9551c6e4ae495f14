/*-------------------------------------------------------------------------
 *
 * hlc_io.h
 *		What the operators of type quorum.hlc need of its input functions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HLC_IO_H
#define PGQ_HLC_IO_H

#include "postgres.h"

/* ERROR 22008 unless within the type's range. */
extern void hlc_check_range(int64 physical_us);

#endif							/* PGQ_HLC_IO_H */
