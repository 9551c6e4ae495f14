/*-------------------------------------------------------------------------
 *
 * statement_summary.h
 *		What other folders ask about a schema statement (statements/summary.c).
 *
 * They do not take ALTER TABLE apart themselves.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STATEMENT_SUMMARY_H
#define PGQ_STATEMENT_SUMMARY_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* It points into the statement. What does not apply is zero. */
typedef struct StatementSummary
{
	const RoleSpec *new_owner;
	bool		builds_index;	/* CREATE INDEX, or a constraint with one */
	bool		index_computes; /* which may have expressions or a predicate */

	/* ALTER TABLE, and the same statement for other relations */
	RangeVar   *altered;
	bool		alters_type;
	List	   *added_columns;	/* of char * */
	List	   *column_options; /* of DefElem, if it only sets those of one
								 * column */
	const char *clusters_on;
	RangeVar   *attached_index;
	RangeVar   *partition;		/* a table that it attaches or detaches */
	bool		sets_replica_identity;
	bool		enables_trigger_always;
} StatementSummary;

/* Reads no catalogs. */
extern StatementSummary ddl_summarize(Node *stmt);

/* Returns the last of a statement's options that has this name, or NULL. */
extern DefElem *ddl_option(const List *options, const char *name);

/* The settings that it stores for a role, a database or a function: DefElems of VariableSetStmt. */
extern List *ddl_set_clauses(Node *stmt);

typedef struct NamedObject
{
	ObjectType	type;
	Node	   *name;
} NamedObject;

extern NamedObject ddl_object_of(Node *stmt);
extern bool ddl_is_function_type(ObjectType type);

/* The relation that a name in COMMENT, DROP and the like stands for or belongs to; NULL if none. */
extern RangeVar *ddl_relation_of_object(ObjectType type, Node *object);

/* The index of a statement that builds one on this table, analyzed. */
extern IndexStmt *ddl_index_of(const Node *statement, Oid relid);

/*
 * Lets rewrite() change the raw expressions by which ALTER TABLE fills existing rows. A new
 * column's default is still stored as written.
 */
extern void ddl_rewrite_row_values(Node *node, Oid relid, void (*rewrite) (Node *raw));

#endif							/* PGQ_STATEMENT_SUMMARY_H */
