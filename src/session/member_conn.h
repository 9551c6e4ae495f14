/*-------------------------------------------------------------------------
 *
 * member_conn.h
 *		SQL connections from one member of the cluster to others.
 *
 * For what a process of one member wants to know of, or have done by, another one.
 * For an answer of each of them side by side:
 *
 *		MemberAnswer *answers = member_query_all(NIL, "SELECT ...", 2000, &n);
 *
 * The other side runs it as a superuser with search_path pg_catalog, read
 * consistency eventual, and no timeouts. The caller's privileges must have been
 * checked.
 *
 * All waits end by a cancel, a terminate or the postmaster's death. Results are
 * copied into the current memory context; nothing of libpq's has to be freed. A
 * connection is closed when the (sub)transaction ends in which it was made, by
 * error or not, unless it was released before.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_CONN_H
#define PGQ_MEMBER_CONN_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "libpq-fe.h"
#include "nodes/pg_list.h"
#include "utils/resowner.h"

#include "session/node.h"

/* All of a result, as text; NULL for NULL. */
typedef struct MemberRows
{
	int			n;
	int			ncols;
	char	  **values;			/* n * ncols */
} MemberRows;

static inline char *
member_value(const MemberRows *rows, int row, int column)
{
	return rows->values[row * rows->ncols + column];
}

/* One member's response. */
typedef struct MemberAnswer
{
	uint32		node_id;
	char		node_name[NODE_NAME_LEN];
	MemberRows *rows;			/* NULL: an error, or not reached, as follows */
	int			sqlstate;
	char	   *message;
	char	   *detail;			/* or NULL */
	char	   *hint;			/* or NULL */
	bool		declined;		/* an upload: its query returned no row */
} MemberAnswer;

/* ---------- one member ---------- */

/* One or more statements; the rows of the last. ERROR with the SQLSTATE of the other side. */
extern MemberRows *member_query(PGconn *conn, const char *sql);

/* Done with it: kept for the next query of this process, for a minute. */
extern void member_release(PGconn *conn);
extern void member_disconnect(PGconn *conn);

/* ---------- several members ---------- */

/*
 * The same query on these members (names as char *; NIL: all others of the
 * cluster), at the same time. Returns when all have answered, or after
 * timeout_ms. An error on a member is in its answer, and never thrown.
 */
extern MemberAnswer *member_query_all(List *node_names, const char *sql, int timeout_ms,
									  int *nanswers);

/* The same on connections that only queries of that name use: they may leave state behind. */
extern MemberAnswer *member_query_all_as(const char *application_name, List *node_names,
										 const char *sql, int timeout_ms, int *nanswers);

/* The same with this member included. */
extern MemberAnswer *member_query_cluster(const char *application_name, List *node_names,
										  const char *sql, int timeout_ms, int *nanswers);

/* Close the connections of that name, and so end what they have left behind. */
extern void member_disconnect_named(const char *application_name);

typedef struct MemberUpload
{
	const char *sql;			/* run for each piece of the parts, which is
								 * its bytea parameter */
	const NodePart *parts;
	int			nparts;
} MemberUpload;

/*
 * Uploads data to all other members, and starts a query there. An INFO with SQLSTATE 03000
 * counts as a member's answer, and its query continues. Slower members get twice the time of the
 * fastest, and a few seconds. The connections are closed when the transaction ends.
 */
extern MemberAnswer *member_start_all(const char *application_name, const char *sql,
									  const MemberUpload *upload, int timeout_ms, int *nanswers);

/* This server itself, for a transaction beside the current one. */
extern PGconn *member_connect_self(void);

/*
 * All members that can be reached, this one included, until the callback is satisfied
 * with the answers so far; those of the others are discarded.
 */
typedef bool (*MemberEnough) (const MemberAnswer *answers, int nanswers, void *arg);
extern MemberAnswer *member_query_until(const char *sql, int timeout_ms,
										MemberEnough enough, void *arg, int *nanswers);

/* ---------- for table sync: connections that outlive transactions ---------- */

extern char *quorum_copy_conninfo;

extern char *member_conninfo(const NodeSqlAddress *sql);

/* The same without the password, which is not for command lines; *password: NULL or it. */
extern char *member_conninfo_public(const char *conninfo, char **password);

/*
 * ERROR unless connected. password: NodeSqlAddress's, by which the other side proves
 * that it is this member; NULL where another connection has shown that and is open.
 * Closed by member_disconnect(), or _all() after an error.
 */
extern PGconn *member_connect_to(const char *conninfo, const char *node_name,
								 const char *password);
extern void member_disconnect_all(void);
extern PGresult *member_exec(PGconn *conn, const char *sql);	/* for the caller's use */
extern bool member_is_connected(PGconn *conn);	/* an idle one: has the other
												 * side gone away? */

/* hooks.c: closes what this owner has. */
extern void member_owner_released(ResourceReleasePhase phase, bool is_commit, bool is_top_level);

/* Throws the result's error, and clears it. */
extern _Noreturn void member_remote_error(PGconn *conn, PGresult *result, const char *what);

#endif							/* PGQ_MEMBER_CONN_H */
