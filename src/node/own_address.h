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

/*
 * Set quorum_address, quorum_listen_address and quorum_peers, and the default
 * of quorum.node_name.
 */
extern void own_address_settle(void);

/*
 * In a session: waits a few seconds until this member listens for the others, and else reports at
 * elevel.
 */
extern void own_address_await_port(int elevel);

#endif							/* PGQ_OWN_ADDRESS_H */
