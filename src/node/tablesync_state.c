/*-------------------------------------------------------------------------
 *
 * tablesync_state.c
 *		Table sync requests to the Raft worker, and the marker file that
 *		records a pending table sync.
 *
 * The mark
 *		pg_quorum/tablesync		written by rename and fsync, so it is whole or not there:
 *			offset	size
 *			0		4		magic "PQI1"
 *			4		4		phase (TablesyncPhase)
 *			8		8		index
 *			16		8		term
 *			24		8		index of the configuration
 *			32		4		length of the configuration
 *			36		4		CRC-32C of all that comes before it and of the rest
 *			40				configuration (raft_conf_encode)
 *		Integers are in this machine's byte order: the file is local.
 *
 * Who writes it, and what a crash leaves
 *		Raft worker		WANTED, before a joining server's log is made: from then on
 *						its tables are not what the log begins with. Likewise before
 *						a catch-up commits a part of its work.
 *		apply worker	LOADED, before the transaction that ends the loading commits.
 *						The replication origin's progress, part of that commit, says
 *						after a crash whether it did.
 *		Raft worker		removes it, once the log begins at the tables' index.
 * While it is there nothing is applied from the log.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "node/timeouts.h"
#include "storage/fd.h"

#include "lib/small_file.h"
#include "lib/unreadable.h"
#include "log/rlog.h"
#include "node/listeners.h"
#include "node/shared_state.h"

#define TABLESYNC_FILE			"tablesync"
#define TABLESYNC_MAGIC			"PGQTSYNC"

typedef struct TablesyncFile
{
	uint32		phase;
	uint32		conf_len;
	uint64		index;
	uint64		term;
	uint64		conf_index;
	char		conf[RLOG_MAX_CONF];	/* only the used part is written */
} TablesyncFile;

/* ---------- the mark: nothing here throws ---------- */

/* Durable on success. On failure, fills error (NODE_DETAIL_LEN bytes). */
bool
node_tablesync_mark_write(TablesyncPhase phase, const NodeTablesyncPoint *point, char *error)
{
	TablesyncFile file = {0};
	bool		good;

	Assert(point->conf_len <= sizeof(file.conf));
	file.phase = phase;
	file.index = point->index;
	file.term = point->term;
	file.conf_index = point->conf_index;
	file.conf_len = point->conf_len;
	if (point->conf_len > 0)
		memcpy(file.conf, point->conf, point->conf_len);
	good = small_file_write(TABLESYNC_FILE, TABLESYNC_MAGIC, &file,
							offsetof(TablesyncFile, conf) + file.conf_len);
	if (!good)
		snprintf(error, NODE_DETAIL_LEN, "could not write file \"%s\": %s", NODE_TABLESYNC_FILE, strerror(errno));
	return good;
}

/*
 * Returns false if the file is missing (FORMAT_OK) or unreadable (error says why).
 * point->conf is malloc'd, or NULL.
 */
bool
node_tablesync_mark_read(TablesyncPhase *phase, NodeTablesyncPoint *point,
						 FormatVerdict *verdict, char *error)
{
	TablesyncFile file = {0};
	Size		len = 0;
	SmallFileResult result;

	*verdict = FORMAT_OK;
	memset(point, 0, sizeof(*point));
	result = small_file_read(TABLESYNC_FILE, TABLESYNC_MAGIC, &file, sizeof(file), &len);
	if (result == SMALL_FILE_OK && file.phase > TABLESYNC_LOADED)
		result = SMALL_FILE_NEWER;
	if (result == SMALL_FILE_OK && len >= offsetof(TablesyncFile, conf) &&
		len == offsetof(TablesyncFile, conf) + file.conf_len &&
		(file.phase == TABLESYNC_WANTED || file.phase == TABLESYNC_LOADED) &&
		(point->conf = malloc(file.conf_len + 1)) != NULL)
	{
		*phase = file.phase;
		point->index = file.index;
		point->term = file.term;
		point->conf_index = file.conf_index;
		point->conf_len = file.conf_len;
		memcpy(point->conf, file.conf, file.conf_len);
	}
	else if (result == SMALL_FILE_NEWER || result == SMALL_FILE_EARLIER)
		*verdict = small_file_describe_version(TABLESYNC_FILE, result, error, NODE_DETAIL_LEN);
	else if (result != SMALL_FILE_ABSENT)
	{
		*verdict = FORMAT_DAMAGED;
		snprintf(error, NODE_DETAIL_LEN, "could not read file \"%s\": it is damaged", NODE_TABLESYNC_FILE);
	}
	return point->conf != NULL;
}

void
node_tablesync_mark_remove(void)
{
	if (unlink(NODE_TABLESYNC_FILE) != 0)
	{
		if (errno != ENOENT)
			ereport(LOG,
					(errcode_for_file_access(),
					 errmsg("could not remove file \"%s\": %m", NODE_TABLESYNC_FILE)));
		return;
	}
	fsync_fname(NODE_DIRECTORY, true);
}

/* Does this server wait for a table sync? As stored on disk; for shared memory initialization. */
bool
node_tablesync_is_marked(void)
{
	return access(NODE_TABLESYNC_FILE, F_OK) == 0;
}

/* ---------- the required index and the sources ---------- */

/* Prefer followers, since the leader is busier; then the most advanced. */
static int
compare_sources(const void *a, const void *b)
{
	const NodeTablesyncSource *x = a;
	const NodeTablesyncSource *y = b;

	if (x->is_leader != y->is_leader)
		return x->is_leader ? 1 : -1;
	if (x->applied_index != y->applied_index)
		return x->applied_index > y->applied_index ? -1 : 1;
	return x->id < y->id ? -1 : 1;
}

/* Returns their number. A data member that is a learner has yet to catch up. */
static int
list_sources(RaftMemberKind kind, NodeTablesyncSource *sources)
{
	int			n = 0;

	foreach_member(m, &node_shared->status)
	{
		if (m->id == node_id() || m->kind != kind || (m->is_learner && kind == RAFT_KIND_DATA) || !m->reachable ||
			!m->has_applied || m->sql.port == 0)
			continue;
		sources[n].sql = m->sql;
		sources[n].id = m->id;
		sources[n].is_leader = m->is_leader;
		sources[n].applied_index = m->applied_index;
		n++;
	}
	qsort(sources, n, sizeof(NodeTablesyncSource), compare_sources);
	return n;
}

/* Read-only members come last, since they may be far away. */
NodeTablesyncSource *
node_tablesync_sources(int *count)
{
	NodeTablesyncSource *sources = palloc(sizeof(NodeTablesyncSource) * NODE_MAX_MEMBERS);

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	*count = list_sources(RAFT_KIND_DATA, sources);
	*count += list_sources(RAFT_KIND_READ_ONLY, sources + *count);
	LWLockRelease(node_shared->status_lock);
	return sources;
}

static NodeSqlAddress *
sql_addresses(bool with_self, bool with_witnesses, int *count)
{
	NodeSqlAddress *all = palloc(sizeof(NodeSqlAddress) * NODE_MAX_MEMBERS);
	int			n = 0;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	foreach_member(m, &node_shared->status)
	{
		if (m->id == node_id() ? !with_self : m->kind == RAFT_KIND_WITNESS && !with_witnesses)
			continue;
		all[n] = m->sql;
		all[n].id = m->id;
		strlcpy(all[n].name, m->name, sizeof(all[n].name));
		if (!m->reachable)
			all[n].port = 0;
		n++;
	}
	LWLockRelease(node_shared->status_lock);
	*count = n;
	return all;
}

NodeSqlAddress *
node_sql_addresses(bool with_self, int *count)
{
	return sql_addresses(with_self, false, count);
}

NodeSqlAddress *
node_all_sql_addresses(int *count)
{
	return sql_addresses(true, true, count);
}

/* ---------- the source ---------- */

static void
tablesync_request(NodeRequestKind kind, const void *data, Size len, NodeAnswer *answer)
{
	int			sqlstate;
	NodeVerdict verdict = node_request(kind, data, len, CLUSTER_REQUEST_TIMEOUT_MS, answer, &sqlstate);

	if (verdict == NODE_UNAVAILABLE || verdict == NODE_UNKNOWN)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the Raft worker did not answer"),
				 errhint("See the server log and column detail of quorum.status.")));
	if (sqlstate == ERRCODE_FEATURE_NOT_SUPPORTED)
		report_newer_version(answer->message, NULL);
	if (sqlstate != 0)
		ereport(ERROR, (errcode(sqlstate), errmsg("%s", answer->message)));
}

void
node_tablesync_position(uint64 index, NodeTablesyncPoint *point)
{
	*point = (NodeTablesyncPoint) {.index = index,.term = node_tablesync_term(index)};
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	point->conf_index = node_shared->tablesync_conf_index;
	point->conf_len = node_shared->tablesync_conf_len;
	point->conf = palloc(point->conf_len + 1);
	memcpy(point->conf, node_shared->tablesync_conf, point->conf_len);
	LWLockRelease(node_shared->status_lock);
	if (point->term == 0 || point->conf_index > index || point->conf_len == 0)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("cannot serve a table sync at entry " UINT64_FORMAT, index),
				 errdetail(point->term == 0 ? "That entry is not in this member's log." :
						   "The membership was changed after it."),
				 errhint("Begin a new transaction.")));
}

uint64
node_tablesync_term(uint64 index)
{
	NodeAnswer	answer;

	tablesync_request(NODE_REQ_TABLESYNC_AT, &index, sizeof(index), &answer);
	return answer.index;
}

/* ---------- the receiver ---------- */

static void
send_point(NodeRequestKind kind, const NodeTablesyncPoint *point)
{
	const uint64 head[] = {point->index, point->term, point->conf_index};
	Size		len = sizeof(head) + point->conf_len;
	char	   *data = palloc(len);
	NodeAnswer	answer;

	memcpy(data, head, sizeof(head));
	if (point->conf_len > 0)
		memcpy(data + sizeof(head), point->conf, point->conf_len);
	tablesync_request(kind, data, len, &answer);
	pfree(data);
}

void
node_tablesync_begun(const NodeTablesyncPoint *point)
{
	pg_atomic_write_u64(&node_shared->tablesync_hold, point->index);
	send_point(NODE_REQ_TABLESYNC_BEGUN, point);
}

void
node_tablesync_require(const NodeTablesyncPoint *point)
{
	NodeAnswer	answer;

	tablesync_request(NODE_REQ_TABLESYNC_REQUIRE, &point->index, sizeof(point->index), &answer);
}

void
node_tablesync_loaded(const NodeTablesyncPoint *point)
{
	char		error[NODE_DETAIL_LEN];

	if (!node_tablesync_mark_write(TABLESYNC_LOADED, point, error))
		ereport(ERROR, (errcode(ERRCODE_IO_ERROR), errmsg("%s", error)));
}

void
node_tablesync_done(const NodeTablesyncPoint *point)
{
	/* The tables are committed, so a listener that comes back finds the changes that it missed. */
	listeners_close();
	send_point(NODE_REQ_TABLESYNC_DONE, point);
}

void
node_tablesync_over(void)
{
	pg_atomic_write_u64(&node_shared->tablesync_hold, 0);
}

bool
node_tablesync_was_loaded(NodeTablesyncPoint *point)
{
	TablesyncPhase phase = TABLESYNC_WANTED;
	char		error[NODE_DETAIL_LEN];
	FormatVerdict verdict;

	return node_tablesync_mark_read(&phase, point, &verdict, error) && phase == TABLESYNC_LOADED;
}
