/*-------------------------------------------------------------------------
 *
 * multileader.h
 *		The public header of src/multileader: all that other folders may use.
 *		See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MULTILEADER_H
#define PGQ_MULTILEADER_H

#include "postgres.h"

#include "multileader/merge_worker.h"

#endif							/* PGQ_MULTILEADER_H */
