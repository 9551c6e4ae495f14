/*-------------------------------------------------------------------------
 *
 * record_scan.h
 *		Reading back the records of a write set, in bounded memory.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RECORD_SCAN_H
#define PGQ_RECORD_SCAN_H

#include "postgres.h"

#include "storage/fd.h"

#include "entry/entry.h"
#include "node/node.h"

typedef struct RecordScan RecordScan;

/*
 * Scan len bytes of records: those at data, or else the beginning of the file.
 * With sort, they come in the order of their commands, and otherwise as they were.
 */
extern RecordScan *record_scan_begin(const char *data, File file, uint64 len, bool sort);

/* The next record and its bytes, valid until the next call. NULL at the end. */
extern const WsRecord *record_scan_next(RecordScan *scan, NodePart *bytes);
extern void record_scan_end(RecordScan *scan);

#endif							/* PGQ_RECORD_SCAN_H */
