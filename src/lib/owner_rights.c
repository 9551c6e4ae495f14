/*-------------------------------------------------------------------------
 *
 * owner_rights.c
 *		See owner_rights.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "nodes/nodeFuncs.h"

#include "lib/backend_util.h"
#include "lib/owner_rights.h"

static bool
is_user_function(Oid function, void *context)
{
	return function >= FirstNormalObjectId;
}

static bool
find_user_code(Node *node, void *context)
{
	if (node == NULL)
		return false;
	/* a domain has constraints */
	if (IsA(node, CoerceToDomain) || check_functions_in_node(node, is_user_function, context))
		return true;
	return expression_tree_walker(node, find_user_code, context);
}

bool
owner_rights_needed(const List *expressions)
{
	return find_user_code((Node *) unconstify(List *, expressions), NULL);
}

void
owner_rights_begin(OwnerRights *saved, Relation rel)
{
	GetUserIdAndSecContext(&saved->user, &saved->sec_context);
	SetUserIdAndSecContext(rel->rd_rel->relowner,
						   saved->sec_context | SECURITY_RESTRICTED_OPERATION);
	saved->nest_level = NewGUCNestLevel();
	set_nested_option("search_path", SAFE_SEARCH_PATH);
}

void
owner_rights_end(const OwnerRights *saved)
{
	AtEOXact_GUC(false, saved->nest_level);
	SetUserIdAndSecContext(saved->user, saved->sec_context);
}
