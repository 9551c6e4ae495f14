/*-------------------------------------------------------------------------
 *
 * other_extensions.h
 *		What the other extensions of the database need from replication.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OTHER_EXTENSIONS_H
#define PGQ_OTHER_EXTENSIONS_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "nodes/nodes.h"
#include "utils/relcache.h"

/* The value of SCRIPT_SETTINGS for this session. NULL: some member would not understand it. */
extern char *script_settings_pack(void);

/* Remembers them for an extension that is, or is about to be, created. NULL is ignored. */
extern void script_settings_keep(const char *extension, const char *packed);
extern void script_settings_object_access(ObjectAccessType access, Oid class_id, Oid object_id);

/*
 * For a statement that came without them, as in a join: those that were kept, or else a
 * path that has all extensions. NULL: they are set.
 */
extern char *script_settings_substitute(const Node *stmt);

/*
 * Sets them in the current nest level. The result is for script_settings_end(), which must
 * be called before that level ends, also after an error.
 */
extern char *script_settings_begin(const char *settings);
extern void script_settings_end(const char *own_search_path);

#endif							/* PGQ_OTHER_EXTENSIONS_H */
