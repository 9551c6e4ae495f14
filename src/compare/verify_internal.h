/*-------------------------------------------------------------------------
 *
 * verify_internal.h
 *		The comparison of one table, as the files of quorum.verify() share it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_VERIFY_INTERNAL_H
#define PGQ_VERIFY_INTERNAL_H

#include "postgres.h"

#include "compare/table_digest.h"
#include "compare/verify.h"

#define VERIFY_ROUNDS	4		/* in which a difference is narrowed down */
#define UNKNOWN_ORDER	"unknown"	/* for a NULL of quorum._key_order() */

typedef struct Have
{
	char	   *node_name;
	uint32		node_id;
	Digest	   *ranges;			/* NULL: no digest, see problem */
	Digest		total;
	char	   *hash;			/* of large objects, beside their number */
	char	   *problem;		/* why there is none */
	bool		missing;		/* the table does not exist there */
	bool		unverified;
	bool		suspect;		/* that, or marked: it has no vote */
	List	   *sources;		/* of its unconfirmed copy (copy/unverified.h), by name */
	uint64		copied_at;		/* the entry of that copy, or 0 */
	bool		votes;			/* for itself, and for kin that agrees */
	bool		differs;
	List	   *different;		/* of ranges, by number */
	char	   *repair_result;	/* of its last repair, if requested */
	char	   *key_order;		/* of a part: quorum._key_order(), or NULL */
} Have;

typedef struct Subject
{
	uint32		table_id;
	Oid			relid;
	char	   *name;
	char	   *key_order;		/* "a, b"; NULL: the table has no key, and is
								 * compared as a whole */
	char	   *key_text;		/* "a::text, b::text" */
	List	   *bounds;			/* as arrays, in text form */
	uint64		index;
	bool		busy;
	bool		refine;
	bool		split;			/* no majority */
	bool		undecided;		/* a member that could decide has not answered */
	bool		is_confirmed;	/* two independent members have the right rows, or all do */
	uint32		trusted;		/* has a vote in any case; or 0 */
	List	   *have;
	bool		altered;		/* a member has seen a schema change after `index` */

	/* in the background, or else NULL; relid and name are then those of the part's relation */
	const TablePart *part;
	List	   *members;
	PartOutcome *outcome;
} Subject;

extern Subject *verify_make_subject(uint32 table_id, Oid relid);
extern void verify_query_digests(List *subjects, bool repair_result);
extern bool verify_refine(Subject *subject);
extern bool verify_covers_whole_table(const Subject *subject);
extern uint64 verify_mark_table(const Subject *subject);
extern bool verify_same_digest(const Digest *a, const Digest *b);

/* ---------- verify_vote.c ---------- */

extern bool verify_counts(const Have *have);
extern bool verify_agree(const Have *a, const Have *b);

/* A member that has the right rows, or NULL. */
extern const Have *verify_find_right(Subject *subject);

/* Tells the members whose copies the comparison has confirmed. The entry's index, or 0. */
extern uint64 verify_confirm_copies(const Subject *subject);

#endif							/* PGQ_VERIFY_INTERNAL_H */
