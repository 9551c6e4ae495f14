/*-------------------------------------------------------------------------
 *
 * ddl_skip.c
 *		Which failed schema statements a member may skip.
 *
 * The rows of a table that is not replicated are each server's own, so a
 * statement can fail on them here although it succeeded at its origin. That
 * leaves only this table different. Anything else that the log creates, changes
 * or drops must be the same on all members: there, a failure stops the member.
 *
 * The trial skips nothing, since the client can still be notified then.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "tcop/tcopprot.h"

#include "ddl/ddl_internal.h"

static bool
is_table_or_part(ObjectType type)
{
	return type == OBJECT_TABLE || type == OBJECT_COLUMN || type == OBJECT_TABCONSTRAINT || type == OBJECT_INDEX ||
		type == OBJECT_TRIGGER || type == OBJECT_RULE || type == OBJECT_POLICY;
}

/* Does it change nothing but tables that exist already? */
static bool
concerns_only_tables(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_IndexStmt:
		case T_CreateTrigStmt:
		case T_RuleStmt:
		case T_CreatePolicyStmt:
		case T_AlterPolicyStmt:
		case T_CreateStatsStmt:
			return true;
		case T_AlterTableStmt:
			return is_table_or_part(castNode(AlterTableStmt, stmt)->objtype);
		case T_RenameStmt:
			return is_table_or_part(castNode(RenameStmt, stmt)->renameType);
		case T_AlterObjectSchemaStmt:
			return is_table_or_part(castNode(AlterObjectSchemaStmt, stmt)->objectType);
		case T_CommentStmt:
			return is_table_or_part(castNode(CommentStmt, stmt)->objtype);

			/* With several objects, skipping would affect those that we have. */
		case T_DropStmt:
			return is_table_or_part(castNode(DropStmt, stmt)->removeType) &&
				list_length(castNode(DropStmt, stmt)->objects) == 1;
		case T_GrantStmt:
			return castNode(GrantStmt, stmt)->objtype == OBJECT_TABLE && castNode(GrantStmt, stmt)->targtype == ACL_TARGET_OBJECT &&
				list_length(castNode(GrantStmt, stmt)->objects) == 1;
		default:
			return false;
	}
}

/* Is the error about rows, or about a table or part of one that this member lacks? */
static bool
comes_from_table(Node *stmt, int sqlstate)
{
	switch (ERRCODE_TO_CATEGORY(sqlstate))
	{
		case ERRCODE_DATA_EXCEPTION:
		case ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION:
		case ERRCODE_PROGRAM_LIMIT_EXCEEDED:
		case ERRCODE_PLPGSQL_ERROR:
			return true;
		default:
			/* GRANT can lack only a role in this way. */
			return sqlstate == ERRCODE_UNDEFINED_TABLE || sqlstate == ERRCODE_UNDEFINED_COLUMN ||
				(sqlstate == ERRCODE_UNDEFINED_OBJECT && !IsA(stmt, GrantStmt));
	}
}

/* For a statement that names no replicated table, and has failed with this error. */
bool
ddl_may_be_skipped(const char *statement, int sqlstate)
{
	ListCell   *lc;

	if (sqlstate == ERRCODE_SYNTAX_ERROR)
		return false;
	foreach(lc, pg_parse_query(statement))
	{
		Node	   *stmt = lfirst_node(RawStmt, lc)->stmt;

		if (!concerns_only_tables(stmt) || !comes_from_table(stmt, sqlstate))
			return false;
	}
	return true;
}
