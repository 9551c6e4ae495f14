/*-------------------------------------------------------------------------
 *
 * name_lookup.h
 *		Resolving a host name without blocking.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_NAME_LOOKUP_H
#define PGQ_NAME_LOOKUP_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct NameLookup NameLookup;

/* False for a numeric address and for the directory of a Unix socket. */
extern bool name_lookup_is_needed(const char *host);

/* NULL, with errno set, if the process lacks the resources. */
extern NameLookup *name_lookup_start(const char *host);

/* Becomes readable when the lookup has ended. */
extern pgsocket name_lookup_socket(const NameLookup *lookup);

/*
 * Once the socket is readable: the numeric addresses, as strings, or NIL and the
 * reason. Frees the lookup.
 */
extern List *name_lookup_finish(NameLookup *lookup, const char **reason);

/* Give up a lookup without waiting for its answer. Never throws. */
extern void name_lookup_abandon(NameLookup *lookup);

#endif							/* PGQ_NAME_LOOKUP_H */
