/*-------------------------------------------------------------------------
 *
 * multileader.h
 *		The public header of src/features/async: all that other folders may use.
 *		See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MULTILEADER_H
#define PGQ_MULTILEADER_H

#include "postgres.h"

#include "features/async/merge_worker.h"

#endif							/* PGQ_MULTILEADER_H */
