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

extern void setup_database_register(void);

/*
 * Before joining through that member, outside a transaction. If this database is
 * made again, the calling process exits.
 */
extern void setup_database_match(const char *address);

#endif							/* PGQ_SETUP_H */
