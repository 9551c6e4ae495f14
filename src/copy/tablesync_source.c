/*-------------------------------------------------------------------------
 *
 * tablesync_source.c
 *		The source of a table sync: what it runs, and the queries sent to it.
 *
 * A REPEATABLE READ transaction whose first statement is
 * quorum._tablesync_begin() shows the tables at exactly one entry of the log.
 * Its snapshot is exported, so that other connections and pg_dump see the
 * same. No lock is taken but what reading takes; a schema change that the
 * source member applies meanwhile ends the transaction, and the table sync is
 * begun again.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/uuid.h"

#include "lib/backend_util.h"
#include "lib/result_row.h"
#include "lib/subxact.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/snapshot_index.h"
#include "copy/tablesync.h"
#include "copy/tablesync_internal.h"
#include "node/status.h"
#include "node/version.h"
#include "pg/foreign_snapshot.h"
#include "rows/cluster_query.h"

#define BEGIN_TIMEOUT_US (30 * USECS_PER_SEC)

PG_FUNCTION_INFO_V1(quorum_tablesync_begin);
PG_FUNCTION_INFO_V1(quorum_hold_databases);
PG_FUNCTION_INFO_V1(quorum_is_being_copied);
PG_FUNCTION_INFO_V1(quorum_share_snapshot);

/* ---------- in the source member ---------- */

Datum
quorum_tablesync_begin(PG_FUNCTION_ARGS)
{
	NodeTablesyncPoint point;
	bytea	   *conf;
	Datum		cluster;
	char	   *snapshot;

	node_require(NEED_MEMBERSHIP);
	if (!IsolationUsesXactSnapshot())
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TRANSACTION_STATE),
				 errmsg("a table sync needs a transaction with isolation level REPEATABLE READ")));
	node_tablesync_position(replication_snapshot_whole_index(GetActiveSnapshot()), &point);
	conf = palloc(VARHDRSZ + point.conf_len);
	SET_VARSIZE(conf, VARHDRSZ + point.conf_len);
	memcpy(VARDATA(conf), point.conf, point.conf_len);
	cluster = DirectFunctionCall1(uuid_out, UUIDPGetDatum(&node_status()->cluster_id));
	snapshot = ExportSnapshot(GetActiveSnapshot());
	return result_row(fcinfo, SQL_INT8(point.index), SQL_INT8(point.term),
					  SQL_INT8(point.conf_index), SQL_ARG(BYTEAOID, PointerGetDatum(conf)),
					  SQL_TEXT(snapshot), SQL_TEXT(DatumGetCString(cluster)));
}

/*
 * The copy lock keeps this member's own rebuilding of tables and indexes apart from the table syncs
 * that copy all its databases. Each side shares the lock among its own processes. The lock is an
 * advisory one, which outlasts a rollback. It belongs to no database, so no client can name it.
 */
static const LOCKTAG copy_lock = {.locktag_field4 = 1,.locktag_type = LOCKTAG_ADVISORY,.locktag_lockmethodid = USER_LOCKMETHOD};

#define COPY_LOCK_OF_SYNC	ShareLock
#define COPY_LOCK_OF_JOB	RowExclusiveLock

bool
tablesync_try_to_keep_out(void)
{
	return LockAcquire(&copy_lock, COPY_LOCK_OF_JOB, true, true) != LOCKACQUIRE_NOT_AVAIL;
}

Datum
quorum_is_being_copied(PG_FUNCTION_ARGS)
{
	if (!tablesync_try_to_keep_out())
		PG_RETURN_BOOL(true);
	(void) LockRelease(&copy_lock, COPY_LOCK_OF_JOB, true);
	PG_RETURN_BOOL(false);
}

/*
 * Before the snapshot. A crash during CREATE DATABASE can have left a database without the extension, which the copy needs.
 *
 * The scheduler cancels the jobs for whose copy lock we wait (quorum._maintenance_yields).
 */
Datum
quorum_hold_databases(PG_FUNCTION_ARGS)
{
	ListCell   *lc;

	foreach(lc, further_databases())
	{
		ErrorData  *edata = subxact_run(database_have_extension, &lfirst_oid(lc), true);

		/*
		 * Other errors are ignored, since a statement that drops, renames or copies the database
		 * ends the visiting worker.
		 */
		if (edata != NULL && edata->sqlerrcode == ERRCODE_QUERY_CANCELED)
			ReThrowError(edata);
	}
	if (databases_are_all())
	{
		(void) LockAcquire(&copy_lock, COPY_LOCK_OF_SYNC, true, false);
		foreign_snapshot_hold_all();
	}
	PG_RETURN_VOID();
}

Datum
quorum_share_snapshot(PG_FUNCTION_ARGS)
{
	const char *name;

	if (PG_GETARG_OID(1) != MyDatabaseId)
		tablesync_conflict("another database has got this name since the table sync began");
	name = foreign_snapshot_export(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	if (name == NULL)
		tablesync_conflict("the transaction that has the snapshot of the table sync has ended");
	PG_RETURN_TEXT_P(cstring_to_text(name));
}

/* ---------- in the receiving server ---------- */

static uint64
to_uint64(const char *text)
{
	return text ? strtoull(text, NULL, 10) : 0;
}

/* The cluster's version may have risen since a backup of this server was taken. */
static void
require_cluster_version(void)
{
	const NodeStatus *status = node_status();
	uint32		cluster = 0;

	for (int i = 0; i < status->nmembers; i++)
		cluster = Max(cluster, status->members[i].report.cluster_version);
	if (!catalog_version_at_least(cluster))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the cluster has risen to a newer version of pg_quorum, " VERSION_FORMAT, VERSION_ARGS(cluster)),
				 errhint("Install that version on this server, and run \"pg_quorum upgrade\".")));
}

void
tablesync_source_open(TablesyncSource *source, const NodeSqlAddress *sql)
{
	tablesync_source_open_in(source, sql, session_in_further_database() ? get_database_name(MyDatabaseId) : NULL);
}

/* `further` names a further database of the source. NULL stands for its home database. */
void
tablesync_source_open_in(TablesyncSource *source, const NodeSqlAddress *sql, const char *further)
{
	const char *database = further != NULL ? further : quorum_database;
	MemberRows *rows;

	require_cluster_version();
	memset(source, 0, sizeof(*source));
	source->sql = *sql;
	/* Nothing here converts text, whatever quorum.copy_conninfo says. */
	source->conninfo = psprintf("%s client_encoding=%s", further != NULL ? member_conninfo_in(sql, further) : member_conninfo(sql),
								GetDatabaseEncodingName());
	source->conn = member_connect_to(source->conninfo, sql->name, sql->password);

	/* The source's configuration must not decide these. Not every major has both. */
	(void) member_query(source->conn, "SELECT set_config(name, '0', false) FROM pg_settings "
						"WHERE name IN ('transaction_timeout', 'quote_all_identifiers')");

	/* is it the server that it should be? */
	rows = member_query(source->conn,
						"SELECT current_setting('quorum.node_name', true), "
						"(SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum'), "
						"current_setting('server_encoding'), "
						"coalesce(current_setting('quorum.version', true), '1.0')");
	if (member_value(rows, 0, 0) == NULL || strcmp(member_value(rows, 0, 0), sql->name) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("the server at %s, port %u, is not member \"%s\"",
						sql->host, sql->port, sql->name),
				 errhint("Set quorum.copy_conninfo so that members reach each other's SQL ports.")));
	if (strcmp(member_value(rows, 0, 1), "0") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("extension pg_quorum is missing in database \"%s\" of member \"%s\"",
						database, sql->name),
				 errhint("quorum.database must be the same on all members.")));
	if (version_parse(member_value(rows, 0, 3)) < PGQ_LAST_RELEASE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("member \"%s\" runs pg_quorum %s, with which version %s cannot work",
						sql->name, member_value(rows, 0, 3), library_version_text()),
				 errhint("Stop all members of that cluster, and run "
						 "\"pg_quorum upgrade -D DIRECTORY\" on each.")));
	if (strcmp(member_value(rows, 0, 2), GetDatabaseEncodingName()) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("database \"%s\" of member \"%s\" has encoding %s, here it is %s",
						database, sql->name, member_value(rows, 0, 2),
						GetDatabaseEncodingName()),
				 errhint("Create this server's database with the same encoding.")));
}

/* A witness copies no further databases. */
void
tablesync_source_hold_databases(const TablesyncSource *source)
{
	if (!member_is(MEMBER_WITNESS))
		(void) member_query(source->conn, "SELECT quorum._hold_databases()");
}

void
tablesync_source_begin(TablesyncSource *source, uint64 least)
{
	int64		deadline_us = node_monotonic_us() + BEGIN_TIMEOUT_US;
	Size		len;

	/* the source may lag, or be applying a change of the membership */
	for (;;)
	{
		PGresult   *result;
		const char *state;

		(void) member_query(source->conn, "BEGIN ISOLATION LEVEL REPEATABLE READ");
		result = member_exec(source->conn,
							 "SELECT entry, term, conf_index, encode(conf, 'hex'), snapshot FROM quorum._tablesync_begin()");
		state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
		if (PQresultStatus(result) == PGRES_TUPLES_OK)
		{
			source->point.index = to_uint64(PQgetvalue(result, 0, 0));
			source->point.term = to_uint64(PQgetvalue(result, 0, 1));
			source->point.conf_index = to_uint64(PQgetvalue(result, 0, 2));
			len = PQgetlength(result, 0, 3);
			source->point.conf = palloc(len / 2 + 1);
			source->point.conf_len = (uint32) hex_decode(PQgetvalue(result, 0, 3), len,
														 source->point.conf);
			source->snapshot = pstrdup(PQgetvalue(result, 0, 4));
		}
		else if (state == NULL || strcmp(state, "40001") != 0 || node_monotonic_us() > deadline_us)
			member_remote_error(source->conn, result, "the source of the table sync reports");
		PQclear(result);
		if (source->snapshot != NULL && source->point.index >= least)
			return;
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" is at entry " UINT64_FORMAT ", but entry " UINT64_FORMAT " or above is needed",
							source->sql.name, source->point.index, least)));
		(void) member_query(source->conn, "ROLLBACK");
		node_pause(20);
	}
}

static int
compare_relations(const void *a, const void *b)
{
	const TablesyncRelation *one = *(TablesyncRelation *const *) a;
	const TablesyncRelation *other = *(TablesyncRelation *const *) b;
	int			order = strcmp(one->name, other->name);

	return order != 0 ? order : strcmp(one->schema, other->schema);
}

void
tablesync_source_relations(TablesyncSource *source)
{
	MemberRows *rows = tablesync_query(source->conn,
									   "SELECT r.table_id, r.schema_name, r.relation_name, r.relkind, r.relid = r.root, o.relname "
									   "FROM quorum._tablesync_relation r LEFT JOIN pg_class o ON o.oid = r.owner_relid "
									   "ORDER BY r.table_id, r.relid <> r.root, r.relid");

	source->by_name = palloc_array(TablesyncRelation *, rows->n);
	for (int i = 0; i < rows->n; i++)
	{
		TablesyncRelation *r = palloc0(sizeof(TablesyncRelation));

		r->table_id = (uint32) to_uint64(member_value(rows, i, 0));
		r->schema = member_value(rows, i, 1);
		r->name = member_value(rows, i, 2);
		r->relkind = member_value(rows, i, 3)[0];
		r->is_root = member_value(rows, i, 4)[0] == 't';
		r->owner_table = member_value(rows, i, 5);
		source->relations = lappend(source->relations, r);
		source->by_name[i] = r;
	}
	qsort(source->by_name, rows->n, sizeof(TablesyncRelation *), compare_relations);
}

/* NULL if the source has no such replicated relation. */
const TablesyncRelation *
tablesync_source_relation(const TablesyncSource *source, const char *schema, const char *name)
{
	const TablesyncRelation wanted = {.schema = unconstify(char *, schema),.name = unconstify(char *, name)};
	const TablesyncRelation *key = &wanted;
	TablesyncRelation **found = bsearch(&key, source->by_name, list_length(source->relations),
										sizeof(TablesyncRelation *), compare_relations);

	return found ? *found : NULL;
}

List *
tablesync_source_units(const TablesyncSource *source, uint32 table_id)
{
	MemberRows *rows =
		tablesync_query(source->conn,
						psprintf("SELECT table_id, schema_name, table_name, columns, bytes "
								 "FROM quorum._tablesync_unit WHERE %u IN (0, table_id) "
								 "ORDER BY bytes DESC, relid",
								 table_id));
	List	   *units = NIL;

	for (int i = 0; i < rows->n; i++)
	{
		TablesyncUnit *u = palloc0(sizeof(TablesyncUnit));

		u->table_id = (uint32) to_uint64(member_value(rows, i, 0));
		u->schema = member_value(rows, i, 1);
		u->name = member_value(rows, i, 2);
		u->columns = tablesync_text_array(member_value(rows, i, 3));
		u->bytes = to_uint64(member_value(rows, i, 4));
		units = lappend(units, u);
	}
	return units;
}

/* What it has, as of the table sync. */
void
tablesync_source_describe(TablesyncSource *source)
{
	source->status_tail = "{}";
	if (source->further == NULL)
	{
		/* first, before the source can truncate these entries */
		source->status_tail = member_value(tablesync_query(source->conn,
														   psprintf("SELECT ARRAY(SELECT quorum._xact_status_tail(" UINT64_FORMAT "))",
																	source->point.index)), 0, 0);
		tablesync_list_databases(source);
	}
	if (member_is(MEMBER_WITNESS))
	{
		source->sequences = palloc0_object(MemberRows);
		return;
	}

	/* The rollback releases the locks on nearly all catalogs, and leaves the room to pg_dump. */
	(void) tablesync_query(source->conn, "SAVEPOINT describe");
	source->schema = tablesync_fetch_schema(source);
	(void) tablesync_query(source->conn, "ROLLBACK TO describe; RELEASE describe");
	tablesync_source_relations(source);
	source->units = tablesync_source_units(source, 0);
	source->sequences = tablesync_query(source->conn, "SELECT * FROM quorum._sequence_positions()");
	source->analyzed_foreign = member_value(tablesync_query(source->conn,
															"SELECT ARRAY(SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class "
															"WHERE relkind = 'f' AND reltuples >= 0)"), 0, 0);
}

/*
 * The definition of a table, for comparison with the
 * source's. Constants in it are printed as in a member's connection.
 */
char *
tablesync_table_definition(Oid relid)
{
	int			nest_level = NewGUCNestLevel();
	char	   *description;

	cluster_query_fix_settings();
	description = internal_sql_get_result(psprintf("SELECT coalesce(quorum._table_definition(%u), "
												   "'')", relid));
	AtEOXact_GUC(true, nest_level);
	return description;
}

void
tablesync_source_leave(TablesyncSource *source)
{
	if (source->conn != NULL)
		member_disconnect(source->conn);
	source->conn = NULL;
}

/* ---------- the source of a repair ---------- */

uint32		tablesync_preferred_source = 0;

void
tablesync_order(const TablesyncSource *source, uint32 node)
{
	Assert(source->point.index > node_applied_index());
	node_tablesync_require(&source->point);
	tablesync_preferred_source = node;
	tablesync_show_phase(TABLESYNC_CONNECT);	/* in case a table sync has stopped */
}
