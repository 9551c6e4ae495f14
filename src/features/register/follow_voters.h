/*-------------------------------------------------------------------------
 *
 * follow_voters.h
 *		Carrying registers over to the current voters when membership changes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FOLLOW_VOTERS_H
#define PGQ_FOLLOW_VOTERS_H

#include "postgres.h"

/* Feature.follow_voters */
extern void registers_follow_voters(const char *leaving);

#endif							/* PGQ_FOLLOW_VOTERS_H */
