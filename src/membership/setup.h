/*-------------------------------------------------------------------------
 *
 * setup.h
 *		The set-up workers of a server with quorum.peers.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SETUP_H
#define PGQ_SETUP_H

#include "postgres.h"

extern void setup_register_workers(void);

#endif							/* PGQ_SETUP_H */
