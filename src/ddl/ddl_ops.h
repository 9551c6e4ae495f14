/*-------------------------------------------------------------------------
 *
 * ddl_ops.h
 *		The columns of the table of statements (ddl_ops.c), and the plan that
 *		their steps fill in.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_OPS_H
#define PGQ_DDL_OPS_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

#include "ddl/index_jobs/concurrent_index.h"

struct Utility;

/* How a statement reaches the other members. Those after DDL_LOCAL need a member. */
typedef enum DdlRoute
{
	DDL_UNKNOWN = 0,			/* it has no row, and is refused */
	DDL_NONE,					/* changes no schema, or only a temporary one */
	DDL_SKIPPED,				/* a dump's statement about our own triggers or extension */
	DDL_ROWS,					/* as changes of rows, or as keys */
	DDL_MAINTENANCE,			/* not at all: it changes no result */
	DDL_LOCAL,					/* not at all: it is about this server */
	DDL_REFRESH,				/* as the rows of a materialized view */
	DDL_CONCURRENTLY,			/* as an index job, after it has finished here */
	DDL_REPLICATED				/* as text in the transaction's write set */
} DdlRoute;

/* Which pending index jobs have to be done before a statement (index_job_settle.c). */
typedef struct IndexJobNeeds
{
	const char *renamed;		/* those that mention this name */
	List	   *tables;			/* those of these tables */
	bool		drops;			/* all that drop an index */
	const RangeVar *rebuilt;	/* it rebuilds the indexes of this table */
} IndexJobNeeds;

/* Of GRANT and REVOKE. That on several objects is the first of their effects in this order. */
typedef enum GrantEffect
{
	GRANT_CHANGES_RIGHTS = 0,
	GRANT_STORES_DEFAULTS,		/* where the catalog had NULL for them */
	GRANT_CHANGES_NOTHING
} GrantEffect;

/* One statement at its origin, from its examination to its record. */
typedef struct DdlPlan
{
	const struct DdlOps *ops;
	DdlRoute	route;
	const char *tag;			/* the command's name, for messages */
	PlannedStmt *pstmt;
	Node	   *stmt;			/* that of pstmt */
	const char *query;
	bool		lacks_text;		/* the query says something else */
	struct DdlPlan *outer;		/* the statement that runs this one */
	struct DdlIssuer *issuer;	/* role and settings before it ran */
	int			depth;			/* ddl_utility_depth while it runs */
	bool		unfinished;		/* a ddl_command_start or table_rewrite
								 * trigger runs */
	const char *ending_event;	/* until statement_triggers_returned() */
	bool		commits_next;	/* it is done, and was its whole transaction */
	bool		sent;			/* its record is written */
	char	   *forecast;		/* the text that other members run meanwhile (trial_stream.c) */
	bool		sent_as_own;	/* without the issuer's role and search path */
	List	   *settings;		/* for ddl_put_statement() */
	XLogRecPtr	wal_end;		/* of this process, before it ran */
	CommandId	first_command;
	GrantEffect effect;
	char	   *privilege_changes;	/* for PRIVILEGE_CHANGES, or NULL */
	bool		can_only_skip;	/* see ddl_await_cluster() */
	bool		was_concurrent; /* make_plain() has removed CONCURRENTLY */

	/* from the search */
	List	   *relids;			/* replicated tables it names, locked */
	List	   *table_ids;		/* their numbers, in the same order */
	List	   *reached;		/* others that it locks (ddl_reach.c) */
	List	   *rewound;		/* ids of asynchronous tables (async_settle.c) */
	List	   *named;			/* other permanent relations that it names */
	List	   *missing_schemas;	/* of the search path, before it ran */
	bool		replicated;		/* affects replicated tables or schemas */
	int			permanent;		/* relations that it names or creates */
	int			temporary;
	Oid			joins;			/* a table that it makes a replicated one */
	Oid			type;			/* one whose values or constraints it changes */
	Oid			searched_type;	/* relids has the tables that store it */
	LOCKMODE	lockmode;		/* these three begin as in DdlOps */
	bool		light;
	bool		admits_writers;
	bool		nowait;
	struct IndexJob *job;		/* DDL_CONCURRENTLY */
	char	   *job_objects;	/* for indexjob_follow() */
	bool		fills_view;		/* CREATE MATERIALIZED VIEW with data */
	List	   *dropped_temporary;	/* places in the list of what DROP names */
	bool		copies_temporary;	/* CREATE TABLE (LIKE ...) */
	List	   *index_sources;	/* the tables whose indexes it copies */
	struct StringInfoData *type_oids;	/* those that it draws (type_oids.h) */

	/* from the object access hook, while it runs */
	uint64		start_index;	/* snapshot index before it ran */
	uint64		change_index;	/* that at its first change, with its table locked */
	Oid			made;			/* the first relation that it created */
	List	   *changed;		/* of ObjectAddress: created and altered */
	bool		has_keys;
	bool		had_permanent;	/* among what it has altered or dropped */
	bool		replaces_permanent; /* a function */
	bool		calls_functions;	/* of users, or not immutable */

	/* rows that it has computed (ddl_rows.c) */
	bool		computes_rows;
	List	   *filled;			/* names of new columns whose defaults may differ */
	struct ObjectAddresses *new_columns;	/* these two: column_values.c */
	List	   *storage;
	List	   *computed;		/* replicated tables that have them */
	List	   *scripted;		/* relations to send whole: the script of an
								 * extension has changed them, or they were
								 * written while half altered (midway.c) */

	/* triggers within its script (script_statements.c) */
	int			event_triggers; /* those that are running */
	bool		needs_triggers; /* one has issued a schema statement */
} DdlPlan;

typedef void (*DdlStep) (DdlPlan *plan);

/* A kind of statement. Only the route is required; the steps run in this order. */
typedef struct DdlOps
{
	/* How it reaches the others; route_of() overrides that for one statement. */
	DdlRoute	route;
	DdlRoute	(*route_of) (Node *stmt);
	void		(*run) (DdlPlan *plan, struct Utility *u);	/* all of DDL_ROWS */

	/* Which index jobs it waits for. This step runs on every member. */
	void		(*jobs) (Node *stmt, IndexJobNeeds *needs);

	/* What it names: the offset of a RangeVar in the statement, or a step. */
	size_t		relation;
	DdlStep		search;

	/* The offset of the bool that says IF [NOT] EXISTS; 0 if it has none. */
	size_t		conditional;

	/* How it is checked. make_plain() removes CONCURRENTLY; it then returns the command's name. */
	DdlStep		check;
	const char *(*make_plain) (Node *stmt, bool always);
	DdlStep		prepare;

	/* What it locks, and who may besides a table's owner. */
	LOCKMODE	lockmode;		/* the strongest; 0: ACCESS EXCLUSIVE */
	bool		light;			/* leaves rows and writers alone: no DDL lock */
	bool		admits_writers; /* PostgreSQL does, but our keys do not */
	bool		runs_script;	/* of an extension, on each member */
	AclMode		privilege;
	bool		(*permits) (Node *stmt, Oid relid);
	DdlStep		reach;			/* the tables that it locks without naming
								 * them */
	DdlStep		before;			/* with the DDL locks held */
	DdlStep		analyze;		/* again after each ddl_command_start trigger */

	/* Its keys, besides those that ddl_keys.c finds: before it runs, and after. */
	DdlStep		keys;
	DdlStep		unreported;
	bool		(*excludes_all) (const DdlPlan *plan);	/* will it take the catalog's key? */

	/* What is sent. */
	char	   *(*text) (const DdlPlan *plan);	/* NULL from it: nothing */
	List	   *(*computed) (DdlPlan *plan);	/* tables whose rows follow */
	void		(*done) (Node *stmt);	/* on every member: our own catalog */
	DdlStep		sent;

	/*
	 * On the other members. adapt() leaves out checks that the origin has
	 * made, and missing tablespaces; it returns false if nothing is left to
	 * run. An unrestricted() statement is safe without
	 * SECURITY_RESTRICTED_OPERATION, under which it could not store "SET
	 * role". A skippable() one changes only existing tables (ddl_skip.c).
	 */
	bool		(*adapt) (Node *stmt);
	bool		(*unrestricted) (Node *stmt);
	bool		(*skippable) (Node *stmt);
} DdlOps;

#define DDL_STEP(plan, step) ((plan)->ops->step != NULL ? (plan)->ops->step(plan) : (void) 0)

/* The field of the plan's statement whose offset is in that column of its row. */
#define DDL_FIELD(type, plan, column) (*(type *) ((char *) (plan)->stmt + (plan)->ops->column))

/* Never NULL: an unknown statement has an empty row. */
extern const DdlOps *ddl_ops(Node *stmt);
extern DdlRoute ddl_route(Node *stmt);

/* A plan that has what the statement's row says. */
extern DdlPlan ddl_plan(PlannedStmt *pstmt, const char *query);

#endif							/* PGQ_DDL_OPS_H */
