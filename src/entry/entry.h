/*-------------------------------------------------------------------------
 *
 * entry.h
 *		The public header of src/entry: all that other folders may use. See
 *		README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ENTRY_H
#define PGQ_ENTRY_H

#include "entry/certify.h"
#include "entry/writeset.h"

#endif							/* PGQ_ENTRY_H */
