/*-------------------------------------------------------------------------
 *
 * read_rights.h
 *		Who may read a register, the text key of a lock, or the value of an election.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_READ_RIGHTS_H
#define PGQ_READ_RIGHTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* A superuser, or a member of quorum_admin or pg_read_all_data. */
extern bool read_rights_are_total(Oid reader);

/*
 * What the role may read, by what is committed now; palloc'd, and never NIL. It needs the catalog
 * of 1.4, and no parallel mode.
 */
extern List *read_rights_of(Oid reader, bool with_grants);

/* kind is "register", "lock" or "election", and tag_hash that of the owner's tag (role_tag.c). */
extern bool read_rights_cover(const List *rights, const char *kind, uint64 tag_hash,
							  const char *name);

#endif							/* PGQ_READ_RIGHTS_H */
