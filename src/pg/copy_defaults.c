/*-------------------------------------------------------------------------
 *
 * copy_defaults.c
 *		See copy_defaults.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/copyfrom_internal.h"
#include "executor/executor.h"

#include "compat.h"
#include "pg/copy_defaults.h"

void
copy_defaults_rewrite(CopyFromState copy, Node *(*rewrite) (Node *expression))
{
	for (int i = 0; i < compat_copy_defaults(copy); i++)
		if (copy->defexprs[i])
			copy->defexprs[i] = ExecInitExpr((Expr *) rewrite(copyObject((Node *) copy->defexprs[i]->expr)), NULL);
}

EState *
copy_defaults_executor(CopyFromState copy)
{
	return copy->qualexpr->parent->state;
}
