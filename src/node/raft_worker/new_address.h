/*-------------------------------------------------------------------------
 *
 * new_address.h
 *		Finding members that have changed their address (new_address.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_NEW_ADDRESS_H
#define PGQ_WORKER_NEW_ADDRESS_H

#include "node/raft_worker/worker.h"

extern void new_address_announce(Worker *w);
extern void new_address_announced(Worker *w, const TpIdentity *who, const char *address);
extern void new_address_pass_on(Worker *w, const PeerInfo *peer, const char *address);
extern void new_address_passed_on(Worker *w, const WireAdmin *wire);
extern void new_address_try(Worker *w, const PeerInfo *peer, const char *address);

#endif							/* PGQ_WORKER_NEW_ADDRESS_H */
