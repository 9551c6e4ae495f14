/*-------------------------------------------------------------------------
 *
 * writeset_put.h
 *		Building single-record write sets in one buffer.
 *
 * For transactions, use writeset_build.h. The format is in entry/writeset.h.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WSPUT_H
#define PGQ_WSPUT_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "entry/entry.h"
#include "lib/database_number.h"
#include "nodes/pg_list.h"

extern void ws_put_varint(StringInfo to, uint64 value);
extern void ws_put_fixed(StringInfo to, uint64 value, int bytes);
extern void ws_put_string(StringInfo to, const char *text);

/*
 * Every entry of a further database shares this key. A statement that copies, renames or drops the
 * database has it exclusively (databases/database_statements.c).
 */
extern uint64 ws_database_key(DatabaseNumber database);

/* Header and keys of a write set with one record, with the key of its database among them. */
extern void ws_put_head(StringInfo to, DatabaseNumber database, uint16 flags, const WsKey *keys, int nkeys);

/* The record: a statement that the apply worker runs; role "": as itself. */
extern void ws_put_statement(StringInfo to, const char *role, const char *search_path,
							 const char *statement);

/* The same, with the current values of these settings. */
extern void ws_put_statement_with(StringInfo to, const char *role, const char *search_path, List *settings,
								  const char *statement);

/* Write the WS_HEADER_SIZE bytes of a transaction's header. */
extern void ws_encode_header(uint8 *to, uint16 flags, uint32 nkeys, uint32 nrecords, uint64 max_snapshot_index);

#endif							/* PGQ_WSPUT_H */
