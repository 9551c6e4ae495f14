/*-------------------------------------------------------------------------
 *
 * sequence.h
 *		The public header of src/features/sequence: all that other folders may use. See
 *		README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SEQUENCE_H
#define PGQ_SEQUENCE_H

#include "postgres.h"

#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences.h"

#endif							/* PGQ_SEQUENCE_H */
