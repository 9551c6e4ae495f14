/*-------------------------------------------------------------------------
 *
 * own_address.h
 *		The addresses in this server's settings.
 *
 * The postmaster works them out once. They do not change until it restarts.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_ADDRESS_H
#define PGQ_OWN_ADDRESS_H

#include "postgres.h"

#include "lib/address.h"

extern PeerList quorum_peers;

/* Set quorum_address, quorum_listen_address and quorum_peers, and the default of quorum.node_name. */
extern void own_address_settle(void);

#endif							/* PGQ_OWN_ADDRESS_H */
