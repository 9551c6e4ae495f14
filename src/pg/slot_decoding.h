/*-------------------------------------------------------------------------
 *
 * slot_decoding.h
 *		Logical decoding that shows the positions of entries in place of LSNs.
 *
 * We replace rm_decode of four resource managers in RmgrTable, and so see all decoding, whatever
 * its plugin. In a slot of the cluster, confirmed_flush_lsn is a position, and restart_lsn stays a
 * real LSN, as do those in the reorder buffer. features/feed/README.md has the whole design.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_SLOT_DECODING_H
#define PGQ_PG_SLOT_DECODING_H

#include "postgres.h"

#include "access/xlogutils.h"
#include "fmgr.h"
#include "replication/logical.h"

#define LOCAL_WAL_READER \
	XL_ROUTINE(.page_read = read_local_xlog_page,.segment_open = wal_segment_open, \
			   .segment_close = wal_segment_close)

/* An entry with n changes takes this many bytes of positions, which end at its own. */
#define SLOT_ROOM(n)	(8 * ((uint64) (n) + 5))

/* The WAL record that precedes the commit record of an entry. No role can write one. */
typedef struct SlotMark
{
	uint32		magic;
	Oid			database;
	XLogRecPtr	position;		/* 0: the database has no slot of the cluster */
	TransactionId xid;
	uint32		changes;
	uint32		member;			/* whose WAL this is */
	bool		is_own;			/* a client of this member has made the changes */
	bool		is_foreign;		/* a subscription has made them, on any member */
} SlotMark;

/*
 * `opened` is called when decoding begins. It labels a new slot that is to be the cluster's, and
 * for an old one returns what the cluster has confirmed. `created` is called when a labeled slot
 * has become consistent at that position, and returns the position at which the slot begins.
 */
extern void slot_decoding_install(XLogRecPtr (*opened) (bool), XLogRecPtr (*created) (XLogRecPtr));

/* In a walsender, before its first command. */
extern void slot_decoding_watch_client(void);

/* Fills in the first two fields. It also pads the WAL towards the position. */
extern void slot_decoding_mark(SlotMark *mark);

/* A slot of the cluster has a label: an empty file in its directory, which goes with it. */
extern bool slot_has_label(const char *name);
extern void slot_add_label(void);

/* For labeled slots: calls one of PostgreSQL's two functions that peek, and may confirm. */
extern Datum slot_decoding_read(PGFunction peek, FunctionCallInfo fcinfo, bool confirms);

/* For the acquired slot, which is labeled: confirms that position, and releases what it can. */
extern void slot_decoding_advance(XLogRecPtr target);

/* Reads the next record, unless the last one has reached `end`. */
extern bool slot_decoding_next(LogicalDecodingContext *ctx, XLogRecPtr end);

#endif							/* PGQ_PG_SLOT_DECODING_H */
