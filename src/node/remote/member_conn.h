/*-------------------------------------------------------------------------
 *
 * member_conn.h
 *		SQL connections from one member of the cluster to others.
 *
 * Used to query other members or run commands on them. For example, to query
 * all of them concurrently:
 *
 *		MemberAnswer *answers = member_query_all(NIL, "SELECT ...", 2000, &n);
 *
 * The other side runs it as a superuser with search_path pg_catalog, read
 * consistency eventual, and no timeouts. The caller's privileges must have been
 * checked.
 *
 * All waits end by a cancel, a terminate or the postmaster's death; those without
 * a timeout also when the member stops responding (node/remote/remote.c). Results are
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

#include "node/node.h"

/* A complete result in text form; SQL nulls are NULL pointers. */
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
	MemberRows *rows;			/* NULL on error; see the fields below */
	int			sqlstate;
	char	   *message;
	char	   *detail;			/* or NULL */
	char	   *hint;			/* or NULL */
} MemberAnswer;

/* ---------- one member ---------- */

/*
 * Run one or more statements and return the rows of the last. A remote error
 * is rethrown with its SQLSTATE.
 */
extern MemberRows *member_query(PGconn *conn, const char *sql);

/*
 * Return the connection to this process's cache, which keeps it for a minute.
 */
extern void member_release(PGconn *conn);
extern void member_disconnect(PGconn *conn);

/* ---------- several members ---------- */

/*
 * Run a query concurrently on the named members (a List of char *; NIL means
 * all other members). Returns when all have answered or after timeout_ms.
 * Remote errors are returned in the answers, never thrown.
 */
extern MemberAnswer *member_query_all(List *node_names, const char *sql, int timeout_ms,
									  int *nanswers);

/*
 * Likewise, on connections reserved for application_name, so that queries may
 * leave session state behind.
 */
extern MemberAnswer *member_query_all_as(const char *application_name, List *node_names,
										 const char *sql, int timeout_ms, int *nanswers);

/* Likewise, including this member. */
extern MemberAnswer *member_query_cluster(const char *application_name, List *node_names,
										  const char *sql, int timeout_ms, int *nanswers);

/*
 * Close the connections reserved for application_name, ending their sessions.
 */
extern void member_disconnect_named(const char *application_name);

typedef struct MemberUpload
{
	const char *sql;			/* run for each piece of the parts, which is
								 * its bytea parameter */
	const NodePart *parts;
	int			nparts;
} MemberUpload;

/* How long we wait for slower members once the faster half is ready, over any number of calls. */
typedef struct MemberGrace
{
	int64		allowed_us;
	int64		used_us;
} MemberGrace;

/*
 * Uploads data to the named members (NIL: all others), and starts a query there. An INFO with SQLSTATE 03000
 * counts as a member's answer, and its query continues. If the INFO has a DETAIL, the answer is an
 * error: the DETAIL is its SQLSTATE, a space, and its message. Slower members get twice the time of the
 * fastest and a few seconds, or the grace if there is one and it is less.
 * The connections are closed when the transaction ends.
 */
#define MEMBER_WHILE_REACHABLE	(-1)	/* as timeout_ms */

extern MemberAnswer *member_start_all(const char *application_name, List *node_names, const char *sql,
									  const MemberUpload *upload, int timeout_ms, MemberGrace *grace, int *nanswers);

/*
 * Like member_start_all(), for a query that reads its data as COPY FROM STDIN
 * does. No message of that data spans two parts. Sending the last data also
 * waits for the answers. A member that fails or times out is dropped. The
 * connections belong to the top-level transaction.
 */
typedef struct MemberStream MemberStream;

extern MemberStream *member_stream_begin(const char *application_name, const char *sql, int timeout_ms, MemberGrace *grace);
extern void member_stream_send(MemberStream *stream, const NodePart *parts, int nparts, bool last, int timeout_ms,
							   MemberGrace *grace);

/*
 * Disconnect the members that have not answered. If any has, returns true and
 * the names of the others, except for those that timed out.
 */
extern bool member_stream_end(MemberStream *stream, List **failed);

/*
 * In place of member_stream_begin(), for a query that reads the data of one transaction after
 * another, each of which begins with a head. It answers by an INFO, and its connection is kept if
 * that has reported success and our transaction commits. The stream is in TopTransactionContext.
 */
extern MemberStream *member_stream_resume(const char *application_name, const char *sql,
										  NodePart head);

/* After its last data. An answer has neither rows nor a SQLSTATE if its member has just hung up. */
extern MemberAnswer *member_stream_answers(MemberStream *stream, int *nanswers);

/* Connect to this server, to run an autonomous transaction. */
extern PGconn *member_connect_self(void);

/*
 * Query all reachable members, including this one and witnesses, until the callback accepts
 * the answers received so far. Later answers are discarded.
 */
typedef bool (*MemberEnough) (const MemberAnswer *answers, int nanswers, void *arg);
extern MemberAnswer *member_query_until(const char *sql, int timeout_ms,
										MemberEnough enough, void *arg, int *nanswers);

/* ---------- for table sync: connections that outlive transactions ---------- */

extern char *member_conninfo_with(const NodeSqlAddress *sql, const char *options);
extern char *member_conninfo(const NodeSqlAddress *sql);
extern char *member_conninfo_in(const NodeSqlAddress *sql, const char *database);

/* How pg_hba.conf of that member keeps us out of that database. NULL if it does not, or if no answer comes. */
extern char *member_refusal(const NodeSqlAddress *sql, const char *database);

#define MEMBER_HBA_ADVICE \
	"Add \"host all quorum_member ADDRESS scram-sha-256\" to pg_hba.conf on each member, with the addresses of all members, and reload."

/*
 * Likewise, but safe for a command line: any password is returned separately.
 */
extern char *member_conninfo_public(const char *conninfo, char **password);

/*
 * Connect or raise an error. password (from NodeSqlAddress) is used to verify
 * the peer's identity; pass NULL if another open connection has already done
 * so. Close with member_disconnect(), or member_disconnect_all() after an
 * error.
 */
extern PGconn *member_connect_to(const char *conninfo, const char *node_name,
								 const char *password);
extern void member_disconnect_all(void);
extern PGresult *member_exec(PGconn *conn, const char *sql);	/* returns the raw
																 * result */
extern bool member_receive(PGconn *conn);	/* more COPY data; false on failure */
extern PGresult *member_result(PGconn *conn);	/* of a COPY that has ended */
extern bool member_is_connected(PGconn *conn);	/* check an idle connection */

/* For hooks.c: close the connections of the current resource owner. */
extern void member_owner_released(bool is_commit, bool is_top_level);

/* Throws the result's error, and clears it. */
extern _Noreturn void member_remote_error(PGconn *conn, PGresult *result, const char *what);

#endif							/* PGQ_MEMBER_CONN_H */
