/*-------------------------------------------------------------------------
 *
 * ddl_record.h
 *		Records of statements in the write set.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_RECORD_H
#define PGQ_DDL_RECORD_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Among the settings of a statement: the database's owner, if the issuer was a member of that role (1.2). */
#define OWNS_DATABASE	"owns_database"

/* Among the settings of a statement that runs a script: a list of further ones. */
#define SCRIPT_SETTINGS "script_settings"

/* Among the settings of a statement that creates types: their OIDs (ddl/type_oids.h, 1.2). */
#define TYPE_OIDS		"type_oids"

/* Among those of ALTER TABLE: what its new columns contain (ddl/values/column_values.c, 1.2). */
#define COLUMN_VALUES	"column_values"

/* Among those of a statement that makes partitions: the names of their indexes (ddl/values/index_names.c, 1.2). */
#define INDEX_NAMES		"index_names"

/* Among those of GRANT and REVOKE: what to do in its place (ddl/values/privilege_changes.c, 1.3). */
#define PRIVILEGE_CHANGES	"privilege_changes"

/*
 * Append an 'X' record. ddl_put_statement() records the text with the current role and
 * settings, and more settings, as names and values in turn; may_fail lets a member continue
 * if it fails there, and is for statements that affect no replicated table.
 * ddl_put_own_statement() records an internal call, to be run as superuser.
 */
extern void ddl_put_statement(const char *text, bool may_fail, List *more);
extern List *ddl_sent_settings(void);	/* the names of those that any statement has */
extern void ddl_put_own_statement(const char *text);
extern void ddl_put_own_statement_at(const char *text, CommandId command);

/* The commit sends the digests of this object, if it exists then (compare/result_check.c). */
extern void ddl_note_touched(Oid class_id, Oid object_id);

extern void ddl_put_truncate(List *numbers, uint8 flags, CommandId command);

#endif							/* PGQ_DDL_RECORD_H */
