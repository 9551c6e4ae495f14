/*-------------------------------------------------------------------------
 *
 * flush_wal.h
 *		Making everything durable that this server has done so far.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FLUSH_WAL_H
#define PGQ_FLUSH_WAL_H

#include "postgres.h"

#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"

/*
 * Flush a record of our own, and so all WAL before it. It carries the
 * transaction's id, if there is one. Not during recovery.
 */
static inline void
flush_wal(void)
{
	char		filler = 0;

	XLogBeginInsert();
	XLogRegisterData(&filler, sizeof(filler));
	XLogFlush(XLogInsert(RM_XLOG_ID, XLOG_NOOP));
}

#endif							/* PGQ_FLUSH_WAL_H */
