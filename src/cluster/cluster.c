/*-------------------------------------------------------------------------
 *
 * cluster.c
 *		SQL functions that create and administer the cluster.
 *
 * Each posts a request to the Raft worker and waits for it to take effect.
 * quorum.join_cluster also needs a table sync, so it is in
 * cluster/tablesync_join.c.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "cluster/cluster.h"
#include "ddl/ddl.h"
#include "ddl/object_origin.h"
#include "node/mailbox.h"
#include "node/status.h"
#include "node/timeouts.h"
#include "parser/scansup.h"
#include "replication/origin.h"
#include "utils/builtins.h"
#include "utils/uuid.h"

#include "feature.h"
#include "lib/small_file.h"
#include "lib/backend_util.h"
#include "lib/flush_wal.h"
#include "lib/format.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "copy/last_term.h"
#include "copy/tablesync.h"
#include "node/node.h"
#include "node/own_address.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "node/writer/writer_fitness.h"
#include "rows/store/commit_time.h"
#include "rows/tables.h"

#define FORCED_PATIENCE_US	INT64CONST(10000000)
#define CONF_UNKNOWN			PG_UINT64_MAX
#define CONF_POLL_MS			50
#define CONF_MAX_POLLS			200

PG_FUNCTION_INFO_V1(quorum_create_cluster);
PG_FUNCTION_INFO_V1(quorum_remove_member);
PG_FUNCTION_INFO_V1(quorum_alter_member);
PG_FUNCTION_INFO_V1(quorum_transfer_leadership);
PG_FUNCTION_INFO_V1(quorum_force_new_cluster);

static void
require_quorum_database(void)
{
	char	   *here;

	node_require_loaded();
	here = get_database_name(MyDatabaseId);
	if (here == NULL || strcmp(here, quorum_database) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("database \"%s\" does not take part in the cluster",
						here ? here : ""),
				 errhint("Connect to database \"%s\", or change quorum.database and restart.",
						 quorum_database)));
	if (!superuser_arg(BOOTSTRAP_SUPERUSERID))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("role \"%s\" is not a superuser", GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false)),
				 errdetail("It is the role of initdb, as which pg_quorum works on this server."),
				 errhint("Make it one again with ALTER ROLE.")));
	version_require_fit();

	/* The extension may be newer than what the apply worker has seen. */
	(void) version_read_catalog();
}

static bool
begins_or_removes_log(NodeRequestKind kind)
{
	return kind == NODE_REQ_CREATE || kind == NODE_REQ_JOIN || kind == NODE_REQ_FORCE || kind == NODE_REQ_DISSOLVE;
}

/* Post a request, and return the SQLSTATE of the worker's answer. */
static int
try_request(NodeRequestKind kind, const void *data, Size len, NodeAnswer *answer)
{
	int			sqlstate;

	version_require_fit();
	writer_spare_client(true);

	/* The last commits are durable only in the old log, and a new one relies on the origin as it is now. */
	if (begins_or_removes_log(kind) && !RecoveryInProgress())
		flush_wal();
	switch (node_request(kind, data, len, CLUSTER_REQUEST_TIMEOUT_MS, answer, &sqlstate))
	{
		case NODE_UNAVAILABLE:
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the Raft worker did not take the request"),
					 errhint("See the server log and column detail of quorum.status.")));
			break;
		case NODE_UNKNOWN:
			ereport(ERROR,
					(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					 errmsg("no answer to the request within %d s",
							CLUSTER_REQUEST_TIMEOUT_MS / 1000),
					 errhint("It may still take effect; see quorum.status and quorum.members.")));
			break;
		default:
			break;
	}
	return sqlstate;
}

static void
require_success(int sqlstate, const NodeAnswer *answer)
{
	if (sqlstate != 0)
		ereport(ERROR,
				(errcode(sqlstate), errmsg("%s", answer->message),
				 sqlstate == ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION ?
				 errhint("SELECT quorum.join_token() on a member returns what is needed here: "
						 "quorum.join_cluster(address, token). "
						 "A restored base backup needs that too, since it lacks the secret. "
						 "If the token is right, the address may lead to another cluster.") :
				 sqlstate == ERRCODE_CONNECTION_FAILURE ?
				 errhint("Give the quorum.address of a running member. "
						 "Its port, %d by default, is not the one for SQL.", DEFAULT_PEER_PORT) :
				 sqlstate == ERRCODE_FEATURE_NOT_SUPPORTED ||
				 (member_causes(CAUSES_OF_RAFT_WORKER) & CAUSE_NEWER_FORMAT) != 0 ?
				 errhint(NEWER_HINT) : 0));
}

/* Post a request, and raise an error if the worker reports one. */
static void
cluster_request(NodeRequestKind kind, const void *data, Size len)
{
	NodeAnswer	answer;

	require_success(try_request(kind, data, len, &answer), &answer);
}

/*
 * Poll the published status until cond() holds. For requests that take effect
 * some time after they are answered.
 */
static void
wait_for_status(bool (*cond) (const NodeStatus *status), const char *what)
{
	int64		deadline_us = node_monotonic_us() +
		(int64) CLUSTER_REQUEST_TIMEOUT_MS * 1000;
	NodeStatus *status;
	char		detail[NODE_DETAIL_LEN];

	for (;;)
	{
		status = node_status();
		node_get_apply_detail(detail);
		if (cond(status))
			break;
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("gave up waiting until %s", what),
					 detail[0] ? errdetail("%s", detail) :
					 status->detail[0] ? errdetail("%s", status->detail) : 0,
					 errhint("It continues in the background; see quorum.status.")));
		pfree(status);
		node_pause(10L);
	}
	pfree(status);
}

static bool
status_leads(const NodeStatus *status)
{
	return strcmp(status->role, "leader") == 0 &&
		member_may(NEED_MAJORITY);
}

static bool
status_knows_applied_index(const NodeStatus *status)
{
	return !member_is(MEMBER_APPLY_STARTING);
}

/* Has this transaction created the extension, where no earlier one has left an index? */
static bool
extension_is_new(void)
{
	return ddl_is_new_relation(tables_catalog_oid()) &&
		replorigin_by_name(REPLICATION_ORIGIN_NAME, true) == InvalidRepOriginId;
}

/* See node.h. The worker cannot start until a change of the extension is committed. */
void
node_await_apply_worker(void)
{
	if (!version_catalog_is_uncommitted())
		wait_for_status(status_knows_applied_index, "the apply worker has started");
	else if (member_is(MEMBER_APPLY_STARTING) && !extension_is_new())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the apply worker has not started yet"),
				 errdetail("It has to find out which entries this server's tables have, and cannot while this transaction changes extension pg_quorum."),
				 errhint("Commit the change of the extension first.")));
}

/* The version is published before its row is committed, which is what SQL goes by. */
static bool
status_has_version(const NodeStatus *status)
{
	return !version_cluster_is_stale() &&
		cluster_had_version_at(published_catalog_version(), node_applied_index());
}

/* If this transaction has dissolved a cluster, the apply worker has seen the row that we have deleted. */
static void
keep_version_row(void)
{
	if (TransactionIdIsCurrentTransactionId(member_dissolving_xid()))
		(void) internal_sql_get_result("INSERT INTO quorum._version SELECT quorum._catalog_version()");
}

/*
 * Record the applied index before starting a log that continues from it. The
 * replication origin can lag, because no-op entries do not advance it.
 */
static void
save_applied_index(void)
{
	if (node_applied_index() == 0)
		return;
	replorigin_advance(replorigin_by_name(REPLICATION_ORIGIN_NAME, false), node_applied_index(),
					   InvalidXLogRecPtr, false, true);
}

static Datum
cluster_id(void)
{
	return UUIDPGetDatum(&node_status()->cluster_id);
}

Datum
quorum_create_cluster(PG_FUNCTION_ARGS)
{
	require_quorum_database();
	if (node_has_no_cluster())
	{
		if (quorum_member_kind == RAFT_KIND_WITNESS || quorum_member_kind == RAFT_KIND_READ_ONLY)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the first member of a cluster must be a data member"),
					 errdetail("quorum.member_kind is %s here.", member_kind_name(quorum_member_kind)),
					 errhint("Create the cluster on another server, and let this one join it.")));
		node_await_apply_worker();
		if (!tablesync_has_whole_tables())
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this server's tables are incomplete"),
					 errdetail("They were in the middle of a table sync."),
					 errhint("Begin the cluster on another server, or on another backup.")));
		FEATURES_CALL(table_event, TABLES_BEFORE_NEW_CLUSTER, InvalidOid);
		origin_note_existing("founder");
		save_applied_index();
	}
	cluster_request(NODE_REQ_CREATE, NULL, 0);
	wait_for_status(status_leads, "the new cluster has a leader");
	own_address_await_port(WARNING);

	/* It has our version from the start, unless we have yet to commit the extension. */
	version_mark_cluster_stale(true);
	node_wake_apply();
	if (!version_catalog_is_uncommitted())
	{
		wait_for_status(status_has_version, "the new cluster has a version");
		keep_version_row();
	}
	FEATURES_CALL(table_event, TABLES_OF_NEW_CLUSTER, InvalidOid);
	PG_RETURN_DATUM(cluster_id());
}

static char *
normal_address(const char *given)
{
	char	   *address = palloc(NODE_ADDRESS_LEN);

	if (!address_normalize(given, DEFAULT_PEER_PORT, address) || address[0] == '*')
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid address \"%s\"", given),
				 errdetail("An address has the form host:port, with a port from 1 to 65535.")));
	return address;
}

/* Without what copying and pasting adds: quotes, white space of any kind, also where a line was wrapped, and a byte order mark. */
static char *
clean_token(const char *given)
{
	char	   *token = palloc0(strlen(given) + 1);
	int			len = 0;

	for (const char *c = given; *c != '\0'; c++)
	{
		if (!scanner_isspace(*c) && !IS_HIGHBIT_SET(*c) && strchr("'\"`", *c) == NULL)
			token[len++] = *c;
	}
	return token;
}

/* A join token of version N begins with "pgqN-". */
static bool
is_newer_token(const char *token)
{
	char	   *end;

	return strncmp(token, "pgq", 3) == 0 && strtol(token + 3, &end, 10) > 1 && *end == '-';
}

/* Split a token into the secret, as hex, and the ticket. False if it is malformed. */
static bool
parse_token(const char *token, char **secret, NodeTicket *ticket)
{
	static const char digits[] = "0123456789abcdef";
	const char *rest;

	if (strncmp(token, NODE_TOKEN_PREFIX, strlen(NODE_TOKEN_PREFIX)) != 0)
		return false;
	token += strlen(NODE_TOKEN_PREFIX);
	rest = token + strspn(token, digits);
	*secret = pnstrdup(token, rest - token);
	if (*rest == '-' && strspn(rest + 1, digits) == 2 * sizeof(NodeTicket))
		rest += 1 + 2 * hex_decode(rest + 1, 2 * sizeof(NodeTicket), (char *) ticket);
	return *rest == '\0' && strlen(*secret) % 2 == 0;
}

/* Returns the kind of member that the answer to a probe names. */
static RaftMemberKind
join_request(NodeRequestKind kind, const char *address, const char *token, bool replace,
			 int member_kind)
{
	NodeAnswer	answer = {0};
	NodeJoinRequest request = {.replace = replace,.kind = member_kind,.last_term = last_term_of_tables()};
	char	   *hex = "";
	char	   *message;
	Size		len;
	int			sqlstate;

	address = normal_address(address);
	len = sizeof(request) + strlen(address) + 1;
	if (token != NULL)
		token = clean_token(token);
	if (token != NULL && is_newer_token(token))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the token was " WRITTEN_BY_NEWER),
				 errhint(NEWER_HINT)));
	if (token != NULL && !parse_token(token, &hex, &request.ticket))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("this is not a token from quorum.join_token()"),
				 errdetail("A token is \"%s\" followed by pairs of hexadecimal digits.", NODE_TOKEN_PREFIX),
				 errhint("Copy the whole result of that function on a member, and nothing else.")));
	message = palloc(len + strlen(hex) / 2);
	memcpy(message, &request, sizeof(request));
	memcpy(message + sizeof(request), address, strlen(address) + 1);
	len += hex_decode(hex, strlen(hex), message + len);
	sqlstate = try_request(kind, message, len, &answer);
	explicit_bzero(message, len);
	pfree(message);

	/* A probe precedes each join, and has shown that the address is right. */
	if (kind == NODE_REQ_JOIN && sqlstate == ERRCODE_CONNECTION_FAILURE)
		ereport(ERROR,
				(errcode(sqlstate), errmsg("%s", answer.message),
				 errdetail("That member answered a moment ago, but has not confirmed that this server was added."),
				 errhint("A cluster can add a member only while it can commit. See quorum.health on that member, and then try again.")));
	require_success(sqlstate, &answer);
	return (RaftMemberKind) answer.index;
}

/* See node.h. */
RaftMemberKind
node_join_probe(const char *address, const char *token, bool replace, int kind, NodeSqlAddress *sql)
{
	require_quorum_database();
	kind = join_request(NODE_REQ_PROBE, address, token, replace, kind);
	node_get_probed(sql);
	return (RaftMemberKind) kind;
}

void
node_join(const char *address, const char *token, bool replace, RaftMemberKind kind)
{
	(void) join_request(NODE_REQ_JOIN, address, token, replace, kind);
}

static void
name_member(NodeAlterRequest *request, const char *name)
{
	if (strlcpy(request->name, name, sizeof(request->name)) >= sizeof(request->name))
		ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("there is no member of that name")));
}

/*
 * Registers survive the loss of one vote that they have not followed yet, but not of two.
 * So the request holds only for the configuration that they have followed. That also keeps
 * two concurrent requests from each leaving the other's member as the last possible writer.
 *
 * A member that waits for a table sync does not learn the current one. It must be able
 * to leave, so it ends up asking without the condition.
 */
static void
request_loss_of_vote(NodeRequestKind kind, NodeAlterRequest *request, bool force)
{
	NodeAnswer	answer;
	int			sqlstate;
	int			polls = 0;

	request->change.conf_index = CONF_UNKNOWN;
	for (;;)
	{
		NodeStatus *status = node_status();

		if (member_may(NEED_MAJORITY) && status->conf_index != request->change.conf_index)
		{
			request->change.conf_index = status->conf_index;
			if (!force)
				writer_require_other_than(request->name);
			FEATURES_CALL(follow_voters, request->name);
			WAIT_POINT("voters-followed");
			polls = 0;
		}
		else if (++polls > CONF_MAX_POLLS)
			request->change.conf_index = 0;
		pfree(status);
		sqlstate = try_request(kind, request, sizeof(*request), &answer);
		if (sqlstate != ERRCODE_T_R_SERIALIZATION_FAILURE)
			break;
		node_pause(CONF_POLL_MS);
	}
	require_success(sqlstate, &answer);
}

static void
request_removal(const char *name, bool force)
{
	NodeAlterRequest request = {0};

	name_member(&request, name);
	request_loss_of_vote(NODE_REQ_REMOVE, &request, force);
}

Datum
quorum_remove_member(PG_FUNCTION_ARGS)
{
	node_require(NEED_MEMBERSHIP);
	request_removal(text_to_cstring(PG_GETARG_TEXT_PP(0)), PG_NARGS() > 1 && PG_GETARG_BOOL(1));
	PG_RETURN_VOID();
}

/* Of the arguments of quorum.alter_member(); null leaves a value as it is. */
static MemberChange
read_change(FunctionCallInfo fcinfo)
{
	MemberChange change = {0};

	if (!PG_ARGISNULL(1))
	{
		if (PG_GETARG_INT32(1) < 0)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("priority must not be negative"),
					 errhint("Members begin with 0. Raise the priority of those that are to lead.")));
		change.what |= ALTERS_PRIORITY;
		change.priority = PG_GETARG_INT32(1);
	}
	if (!PG_ARGISNULL(2))
	{
		if (strlcpy(change.zone, text_to_cstring(PG_GETARG_TEXT_PP(2)), RAFT_ZONE_LEN) >= RAFT_ZONE_LEN)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("name of zone is too long"),
					 errdetail("It can have %d bytes at most.", RAFT_ZONE_LEN - 1)));
		change.what |= ALTERS_ZONE;
	}
	if (!PG_ARGISNULL(3))
	{
		change.what |= ALTERS_KIND;
		change.kind = member_kind_parse(text_to_cstring(PG_GETARG_TEXT_PP(3)));
	}
	return change;
}

static bool
is_about_to_vote(const char *name)
{
	NodeStatus *status = node_status();
	bool		found = false;

	foreach_member(m, status)
		found |= strcmp(m->name, name) == 0 && m->is_learner && m->reachable;
	pfree(status);
	return found;
}

/* The caller may take another member down next. One that is far behind gets its vote in the background. */
static void
follow_gain_of_vote(const char *name)
{
	for (int polls = 0; polls < CONF_MAX_POLLS && is_about_to_vote(name); polls++)
		node_pause(CONF_POLL_MS);
	FEATURES_CALL(follow_voters, "");
}

/* quorum.alter_member(name, priority, zone, kind) */
Datum
quorum_alter_member(PG_FUNCTION_ARGS)
{
	NodeAlterRequest request = {.change = read_change(fcinfo)};

	require_quorum_database();
	node_require(NEED_MEMBERSHIP);
	if (PG_ARGISNULL(0))
		ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("name of member must not be null")));
	name_member(&request, text_to_cstring(PG_GETARG_TEXT_PP(0)));
	if (request.change.kind == RAFT_KIND_READ_ONLY)
		request_loss_of_vote(NODE_REQ_ALTER, &request, false);
	else
		cluster_request(NODE_REQ_ALTER, &request, sizeof(request));

	/* This member need not be in the majority that has the change; the caller expects to see it. */
	(void) node_catch_up_briefly();
	if ((request.change.what & ALTERS_KIND) != 0 && request.change.kind == RAFT_KIND_DATA)
		follow_gain_of_vote(request.name);
	PG_RETURN_VOID();
}

/* See node.h. */
void
node_leave(bool force)
{
	uint32		id = node_id();

	request_removal(quorum_node_name, force);

	/* Without the file it only needs a new token to return (node/raft_worker/readmission.c). */
	(void) small_file_write(NODE_LEFT_FILE, NODE_LEFT_MAGIC, &id, sizeof(id));
}

void
node_dissolve(void)
{
	const Appointment none = {0};

	member_begin_dissolution();
	cluster_request(NODE_REQ_DISSOLVE, NULL, 0);
	writer_publish(&none);
}

Datum
quorum_transfer_leadership(PG_FUNCTION_ARGS)
{
	char	   *name = PG_ARGISNULL(0) ? pstrdup("") :
		text_to_cstring(PG_GETARG_TEXT_PP(0));

	node_require(NEED_MEMBERSHIP);
	cluster_request(NODE_REQ_TRANSFER, name, strlen(name));
	PG_RETURN_VOID();
}

/*
 * Require that quorum has been lost for several election timeouts, so that an
 * election or a restart is not mistaken for a permanent loss.
 */
static void
require_no_quorum(void)
{
	int64		until_us = node_monotonic_us() +
		Max(FORCE_PATIENCE_US, NO_QUORUM_TIMEOUTS * (int64) quorum_election_timeout_ms * 1000);

	while (node_monotonic_us() < until_us)
	{
		if (member_may(NEED_MAJORITY))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the cluster has a quorum"),
					 errhint("Use quorum.remove_member to remove lost members.")));
		node_pause(20L);
	}
}

/*
 * A dump or a clone that follows needs the tables to be in the new cluster, with the whole log.
 * And once this member is nominated as the one writer, its clients' writes wait instead of
 * failing. One that is unfit gets to neither, and has its cluster all the same.
 */
static void
await_forced_cluster(void)
{
	int64		deadline_us = node_monotonic_us() + FORCED_PATIENCE_US;
	uint64		index;

	if (!node_read_index(deadline_us, &index))
		return;
	while (node_applied_index() < index && !member_is(MEMBER_CANNOT_APPLY) && node_monotonic_us() < deadline_us)
		node_pause(10L);
	while (writer_is_single() && writer_node() != node_id() && node_monotonic_us() < deadline_us)
		node_pause(10L);
}

static char *
cluster_id_text(void)
{
	return DatumGetCString(DirectFunctionCall1(uuid_out, cluster_id()));
}

/*
 * quorum.force_new_cluster(): continue as a new single-member cluster, and
 * return its id. For use when the majority is permanently lost, or this server
 * is a copy of a member. After pg_upgrade there is no log, so the cluster is
 * created from the existing tables (see progress_without_log()).
 */
Datum
quorum_force_new_cluster(PG_FUNCTION_ARGS)
{
	char	   *old_id;
	char	   *new_id;
	bool		tables_are_whole;
	TimestampTz began = GetCurrentTimestamp();

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to force a new cluster")));
	require_quorum_database();
	node_await_apply_worker();
	if (member_is(MEMBER_WITNESS))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a witness cannot begin a new cluster"),
				 errdetail("It has no tables."),
				 errhint("Call quorum.force_new_cluster on a member that has them, or on a restored backup.")));
	if (node_has_no_cluster() && node_applied_index() != 0)
		return quorum_create_cluster(fcinfo);
	if (!member_may(NEED_REJOIN))
	{
		node_require(NEED_MEMBERSHIP);
		require_no_quorum();
	}
	commit_time_require_target(began);
	old_id = cluster_id_text();
	save_applied_index();
	tables_are_whole = tablesync_has_whole_tables();
	cluster_request(NODE_REQ_FORCE, &tables_are_whole, sizeof(tables_are_whole));
	wait_for_status(status_leads, "this member leads");
	await_forced_cluster();
	new_id = cluster_id_text();
	ereport(WARNING,
			(errmsg("this member continues alone, as cluster %s", new_id),
			 errdetail("What the majority of cluster %s had committed and this member had not received is lost. "
					   "Members of that cluster are refused from now on.", old_id),
			 errhint("Make sure that no client reaches them any more. "
					 "New servers, or theirs with a new data directory, join with quorum.join_cluster.")));
	commit_time_report(began);
	PG_RETURN_DATUM(DirectFunctionCall1(uuid_in, CStringGetDatum(new_id)));
}
