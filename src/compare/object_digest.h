/*-------------------------------------------------------------------------
 *
 * object_digest.h
 *		The digests of one object and its parts, which are the same on all members.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OBJECT_DIGEST_H
#define PGQ_OBJECT_DIGEST_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

/*
 * A digest begins with this if other members may lack the part, or have it in another form. The
 * mark alone says that nothing is to be compared.
 */
#define DIGEST_OPTIONAL	"?"

typedef struct PartDigest
{
	const char *name;			/* as in "index orders_pkey"; empty for the object itself */
	const char *digest;
} PartDigest;

/*
 * The object whose digests cover this one: the table of an index, say. The class is invalid if
 * there is none, or if the object does not exist.
 */
extern ObjectAddress object_digest_whole(Oid class_id, Oid object_id);

/* object_sharing.c: do all members have to have it? For a whole object, or for a part of one. */
extern bool object_is_shared(const ObjectAddress *object);

/* Also true for one that counts as local here, which other members may take for the cluster's. */
extern bool object_may_be_shared(const ObjectAddress *whole);

/* As in "table public.orders", and the same in all majors. */
extern char *object_label(const ObjectAddress *object);

/*
 * A list of PartDigest. This locks the relations that a definition refers to. The caller fixes
 * search_path and the settings by which constants are printed. The old form is that of 1.3.
 */
extern List *object_digests(const ObjectAddress *whole, bool in_old_form);

/* description.c: reading a catalog by an index on OIDs. */
extern List *catalog_rows_by_oid(Relation catalog, Snapshot snapshot, Oid index, AttrNumber key,
								 Oid first, Oid second);
extern Oid	catalog_oid_in_row(Oid class_id, Oid index, Oid object_id, AttrNumber column);

/* printed_sql.c: what a dump, a restore and another major leave alike. */
extern void printed_sql_append_essence(StringInfo to, StringInfo layout, const char *sql,
									   List **cast_types);
extern char *printed_sql_without_old_and_new(char *query);
extern char *printed_sql_plain_identity(Oid class_id, Oid object_id);
extern char *printed_sql_plain_option(char *option, bool keeps_blanks);

#endif							/* PGQ_OBJECT_DIGEST_H */
