/*-------------------------------------------------------------------------
 *
 * position.h
 *		The positions of entries, which the cluster's slots show in place of LSNs.
 *
 * An entry's position is the WAL position in its trailer, raised to the previous position in its
 * database plus room for its changes. Each member computes that in log order, so all agree.
 * A database counts positions from a tick to a stop, which is while it has such slots.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_POSITION_H
#define PGQ_POSITION_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "log/rlog.h"
#include "node/node.h"

/* The flags of a WsTrailer. They are part of the log's format. */
#define TRAILER_WRITER	1		/* of the one writer */
#define TRAILER_FOREIGN	2		/* of a subscription */
#define TRAILER_TICK		4
#define TRAILER_STOP		8		/* unless a tick has followed the index that is in `lsn` */

extern void position_shmem_init(void);

/* In a transaction: the last position of this database, or 0 while it counts none. */
extern XLogRecPtr position_last(void);

/* A table sync has replaced the row. */
extern void position_forget(void);

/* ---------- at the origin ---------- */

/* Makes the transaction a tick or a stop. 0 takes that back, at the transaction's end. */
extern void position_request(uint32 flag, uint64 index);

/* When the write set is complete. True: the transaction needs an entry even without records. */
extern bool position_before_commit(void);

/* Returns the parts of a proposal with their trailer, if they need one. Not for a PREPARE. */
extern const NodePart *position_add_trailer(const NodePart *parts, int *nparts);

/* ---------- on each member, in log order ---------- */

/* For an entry of the log, or for that of the session. Calling it again does no harm. */
extern void position_of_entry(const RlogRecord *entry);
extern void position_of_own_entry(void);

/* Just before the commit record of that transaction (pg/slot_decoding.h). */
extern void position_mark(TransactionId xid);

#endif							/* PGQ_POSITION_H */
