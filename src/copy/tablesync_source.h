/*-------------------------------------------------------------------------
 *
 * tablesync_source.h
 *		Another member as the source of a copy, for a table sync, a repair or a join.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLESYNC_SOURCE_H
#define PGQ_TABLESYNC_SOURCE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "node/node.h"
#include "node/remote/member_conn.h"

/* A table or partition that holds rows, as the source has it. */
typedef struct TablesyncUnit
{
	uint32		table_id;
	char	   *schema;
	char	   *name;
	List	   *columns;		/* of char *; the stored ones */
	uint64		bytes;
	bool		is_view;		/* may have been rewritten (tablesync_views.c) */
} TablesyncUnit;

typedef struct TablesyncRelation
{
	uint32		table_id;
	char	   *schema;
	char	   *name;
	char		relkind;
	bool		is_root;
	/* roots */
	bool		here;			/* in this server, before anything is done
								 * (tablesync_check) */
	char	   *owner_table;	/* of a sequence, or NULL */
} TablesyncRelation;

/* The schema statements between this member's state and the source's. Saved copies store these. */
typedef enum TablesyncMissed
{
	MISSED_NONE,
	MISSED_SOME,				/* and the source has them */
	MISSED_PRUNED,
	MISSED_DIVERGED = 4,		/* the source has not had our last one */
	MISSED_IGNORED,				/* a rebuild copies their result */
	MISSED_NOT_REPLAYABLE		/* likewise, for a member that is merely behind */
} TablesyncMissed;

/* A further database of the source. */
typedef struct TablesyncDatabase
{
	Oid			oid;
	NameData	name;
	bool		allows_connections;
	bool		is_template;
	char	   *fingerprint;	/* its encoding and locale, for comparison */
	char	   *options;		/* the same, for CREATE DATABASE */
} TablesyncDatabase;

typedef struct TablesyncSource
{
	NodeSqlAddress sql;
	char	   *conninfo;
	PGconn	   *conn;			/* in its transaction, if begun */
	char	   *snapshot;
	NodeTablesyncPoint point;
	List	   *relations;		/* of TablesyncRelation */
	TablesyncRelation **by_name;	/* the same, sorted */
	List	   *units;			/* of TablesyncUnit, largest first */
	TablesyncMissed missed;		/* in a catch-up */
	bool		skips_jobs;		/* our index jobs come from the statements that we replay */
	MemberRows *sequences;		/* name, last_value, is_called */
	char	   *analyzed_foreign;	/* array of the names of foreign tables
									 * that have statistics, or NULL */
	char	   *schema;			/* quorum._schema_listing() */
	char	   *status_tail;	/* rows that quorum.xact_status_log lacks up
								 * to point */
	char	   *added_members;	/* ranges of OIDs of what was added to extensions, or NULL */
	List	   *add_commands;	/* that add those here, and set owners */
	List	   *shared_roles;	/* in a rebuild: names of our roles that become as they are there */
	bool		trusts_source;	/* an administrator has named it */
	bool		may_lose_rows;	/* those that kept_rows.c cannot keep */
	char	   *losses;			/* what a rebuild would lose in further databases, or NULL */
	char	   *difference;		/* one that remains in a further database, or NULL */
	bool		has_all;		/* in home: the cluster replicates all databases */
	List	   *databases;		/* in home: of TablesyncDatabase */
	const TablesyncDatabase *further;	/* the one that this process copies; NULL in home */
} TablesyncSource;

/* ---------- tablesync_source.c ---------- */

extern void tablesync_source_open(TablesyncSource *source, const NodeSqlAddress *sql);
extern void tablesync_source_relations(TablesyncSource *source);
extern char *tablesync_table_definition(Oid relid);

/* Take the snapshot that all further queries see, at entry `least` or later. */
extern void tablesync_source_begin(TablesyncSource *source, uint64 least);

/* table_id: of which replicated table; 0: of all. */
extern List *tablesync_source_units(const TablesyncSource *source, uint32 table_id);

/* Have this member catch up to that source's entry at least, from that node if possible. */
extern void tablesync_order(const TablesyncSource *source, uint32 node);

/* ---------- tablesync_copy.c ---------- */

/*
 * Copy the rows visible to the connection's snapshot into relation `into`.
 * Initial sync, catch-up and repair all use this, and differ only in the
 * target (README.md).
 */
extern void tablesync_copy_rows(PGconn *conn, const TablesyncUnit *unit, Oid into);

/* The quoted names, separated by commas, and each between `before` and `after`. */
extern char *tablesync_column_list(List *columns, const char *before, const char *after);

/* ---------- tablesync_check.c ---------- */

/* The source's objects with their digests, for TablesyncSource.schema. */
extern char *tablesync_fetch_schema(const TablesyncSource *source);

/*
 * In the last transaction: ERROR, naming the objects, unless this server has
 * those of the source.
 */
extern void tablesync_check_schema(const TablesyncSource *source);

/* ---------- before a join ---------- */

extern void tablesync_check_programs(void);
extern void tablesync_check_databases(const TablesyncSource *source);
extern void tablesync_list_databases(TablesyncSource *source);
extern void tablesync_require_empty_databases(void);
extern bool tablesync_home_oid_is_taken(const TablesyncSource *source);
extern Oid	tablesync_free_database_oid(const TablesyncSource *source); /* here and there */

/* ERROR when the source's tables cannot come into this server, which is joining. */
extern void tablesync_check(TablesyncSource *source);

#endif							/* PGQ_TABLESYNC_SOURCE_H */
