/*-------------------------------------------------------------------------
 *
 * ddl_ops.c
 *		The table of statements: one row for each kind of utility statement.
 *
 * A row says how the statement reaches the other members, what it names and
 * locks, how it is checked and which keys it takes. ddl_ops.h describes the
 * columns, and the steps are in statements/. A statement without a row is
 * refused.
 *
 * A row that has only DDL_REPLICATED is sent as it was written, takes no DDL
 * lock, and has the keys of the objects that PostgreSQL reports as changed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "ddl/statements/statements.h"

#define NAMES(type, field) .relation = offsetof(type, field)
#define CONDITIONAL(type, field) .conditional = offsetof(type, field)

static bool
always(Node *stmt)
{
	return true;
}

static char *
no_text(const DdlPlan *plan)
{
	return NULL;
}

static void
may_drop_anything(Node *stmt, IndexJobNeeds *needs)
{
	needs->drops = true;
}

static const DdlOps statements[] = {
	/* tables and other relations */
	[T_AlterTableStmt] = {
		DDL_REPLICATED,.route_of = alter_table_route,
		.jobs = alter_table_jobs,.search = alter_table_search,
		.check = alter_table_check,.make_plain = alter_table_make_plain,.prepare = alter_table_prepare,
		.permits = alter_table_permits,.reach = alter_table_reach,.before = alter_table_before,.analyze = alter_table_analyze,
		.text = alter_table_text,.computed = alter_table_computed,.done = alter_table_done,.sent = alter_table_sent,
		.adapt = alter_table_adapt,.skippable = object_skippable,
	},
	[T_CreateStmt] = {
		DDL_REPLICATED, CONDITIONAL(CreateStmt, if_not_exists),
		.jobs = create_table_jobs,.search = create_table_search,.check = create_table_check,
		.lockmode = ShareRowExclusiveLock,.permits = create_table_permits,.reach = create_table_reach,
		.keys = create_table_keys,.text = create_table_text,.sent = create_table_sent,.adapt = create_table_adapt,
	},
	[T_CreateForeignTableStmt] = {
		DDL_REPLICATED, CONDITIONAL(CreateForeignTableStmt, base.if_not_exists),
		.check = create_table_check,.reach = create_table_reach,.keys = create_table_keys,.text = create_table_text,
	},
	[T_CreateTableAsStmt] = {
		DDL_REPLICATED, CONDITIONAL(CreateTableAsStmt, if_not_exists),
		.search = create_as_search,.text = create_as_text,.sent = create_as_sent,.adapt = create_as_adapt,
	},
	[T_ViewStmt] = {DDL_REPLICATED,.search = create_view_search},
	[T_CreateSeqStmt] = {DDL_REPLICATED, CONDITIONAL(CreateSeqStmt, if_not_exists),.search = create_sequence_search},
	[T_AlterSeqStmt] = {DDL_REPLICATED, NAMES(AlterSeqStmt, sequence),.admits_writers = true,.adapt = alter_sequence_adapt},
	[T_CreateSchemaStmt] = {
		DDL_REPLICATED, CONDITIONAL(CreateSchemaStmt, if_not_exists),
		.jobs = create_schema_jobs,.check = create_schema_check,.reach = create_schema_reach,.text = create_schema_text,
	},
	[T_AlterTableMoveAllStmt] = {DDL_REPLICATED,.text = no_text},	/* tablespaces differ */

	/* parts of tables */
	[T_IndexStmt] = {
		DDL_REPLICATED, CONDITIONAL(IndexStmt, if_not_exists),.route_of = create_index_route,
		.jobs = create_index_jobs, NAMES(IndexStmt, relation),
		.check = create_index_check,.make_plain = create_index_make_plain,.lockmode = ShareLock,
		.text = create_index_text,.sent = create_index_sent,
		.adapt = create_index_adapt,.skippable = always,
	},
	[T_CreateTrigStmt] = {
		DDL_REPLICATED,.route_of = create_trigger_route,
		NAMES(CreateTrigStmt, relation),.check = create_trigger_check,.lockmode = ShareRowExclusiveLock,.privilege = ACL_TRIGGER,
		.skippable = always,
	},
	[T_RuleStmt] = {DDL_REPLICATED, NAMES(RuleStmt, relation),.skippable = always},
	[T_CreatePolicyStmt] = {DDL_REPLICATED, NAMES(CreatePolicyStmt, table),.skippable = always},
	[T_AlterPolicyStmt] = {DDL_REPLICATED, NAMES(AlterPolicyStmt, table),.skippable = always},
	[T_CreateStatsStmt] = {DDL_REPLICATED, CONDITIONAL(CreateStatsStmt, if_not_exists),.search = create_statistics_search,.light = true,.skippable = always},
	[T_AlterStatsStmt] = {DDL_REPLICATED,.search = alter_statistics_search,.light = true},

	/* objects of any type */
	[T_DropStmt] = {
		DDL_REPLICATED, CONDITIONAL(DropStmt, missing_ok),.route_of = drop_route,
		.jobs = drop_jobs,.search = drop_search,.check = drop_check,.make_plain = drop_make_plain,
		.permits = drop_permits,.reach = drop_reach,.keys = drop_keys,.excludes_all = drop_excludes_all,
		.text = drop_text,.done = drop_done,.skippable = drop_skippable,
	},
	[T_RenameStmt] = {
		DDL_REPLICATED,.route_of = object_route,
		.jobs = rename_jobs,.search = rename_search,.check = rename_check,
		.permits = object_permits,.reach = rename_reach,.done = rename_done,.skippable = object_skippable,
	},
	[T_AlterObjectSchemaStmt] = {
		DDL_REPLICATED,
		.jobs = set_schema_jobs,.search = set_schema_search,.prepare = set_schema_prepare,
		.reach = set_schema_reach,.skippable = object_skippable,
	},
	[T_AlterOwnerStmt] = {
		DDL_REPLICATED,.route_of = object_route,
		.search = owner_search,.admits_writers = true,.permits = object_permits,
	},
	[T_AlterObjectDependsStmt] = {DDL_REPLICATED, NAMES(AlterObjectDependsStmt, relation)},
	[T_CommentStmt] = {
		DDL_REPLICATED,.route_of = object_route,
		.search = description_search,.light = true,.unreported = description_unreported,.skippable = object_skippable,
	},
	[T_SecLabelStmt] = {
		DDL_REPLICATED,.route_of = object_route,
		.search = description_search,.light = true,.unreported = description_unreported,
	},

	/* roles and privileges */
	[T_GrantStmt] = {
		DDL_REPLICATED,.route_of = grant_route,
		.search = grant_search,.check = ddl_check_unmixed,.prepare = grant_prepare,.light = true,
		.keys = grant_keys,.unreported = grant_unreported,.excludes_all = grant_excludes_all,
		.skippable = grant_skippable,
	},
	[T_AlterDefaultPrivilegesStmt] = {DDL_REPLICATED,.prepare = grant_prepare,.keys = default_privileges_keys},
	[T_CreateRoleStmt] = {DDL_REPLICATED,.text = role_text,.unreported = role_members_keys},
	[T_AlterRoleStmt] = {DDL_REPLICATED,.text = role_text,.unreported = role_members_keys},
	[T_AlterRoleSetStmt] = {
		DDL_REPLICATED,.route_of = database_route,
		.text = ddl_text_with_current_values,.unreported = setting_keys,.unrestricted = always,
	},
	[T_DropOwnedStmt] = {DDL_REPLICATED,.jobs = may_drop_anything,.reach = owned_reach,.keys = owned_keys},
	[T_ReassignOwnedStmt] = {DDL_REPLICATED,.reach = owned_reach,.keys = owned_keys},
	[T_GrantRoleStmt] = {DDL_REPLICATED,.unreported = grant_role_keys},
	[T_DropRoleStmt] = {DDL_REPLICATED, CONDITIONAL(DropRoleStmt, missing_ok)},

	/* types and functions */
	[T_AlterEnumStmt] = {
		DDL_REPLICATED, CONDITIONAL(AlterEnumStmt, skipIfNewValExists),
		.jobs = alter_enum_jobs,.search = alter_enum_search,.admits_writers = true,
		.done = alter_enum_done,
	},
	[T_AlterDomainStmt] = {
		DDL_REPLICATED, CONDITIONAL(AlterDomainStmt, missing_ok),
		.search = alter_domain_search,.done = alter_domain_done,.sent = alter_domain_sent,.adapt = alter_domain_adapt,
	},
	[T_CreateFunctionStmt] = {
		DDL_REPLICATED,
		.check = create_function_check,.text = ddl_text_with_current_values,.unrestricted = create_function_unrestricted,
		.keys = create_function_keys,
	},
	[T_AlterFunctionStmt] = {DDL_REPLICATED,.text = ddl_text_with_current_values,.unrestricted = always},
	[T_DefineStmt] = {DDL_REPLICATED, CONDITIONAL(DefineStmt, if_not_exists),.keys = define_keys},
	[T_CompositeTypeStmt] = {DDL_REPLICATED},
	[T_CreateEnumStmt] = {DDL_REPLICATED},
	[T_CreateRangeStmt] = {DDL_REPLICATED},
	[T_CreateDomainStmt] = {DDL_REPLICATED},
	[T_AlterTypeStmt] = {DDL_REPLICATED},
	[T_AlterOperatorStmt] = {DDL_REPLICATED},
	[T_AlterCollationStmt] = {DDL_REPLICATED},
	[T_CreateCastStmt] = {DDL_REPLICATED},
	[T_CreateConversionStmt] = {DDL_REPLICATED},
	[T_CreateTransformStmt] = {DDL_REPLICATED},
	[T_CreateOpClassStmt] = {DDL_REPLICATED},
	[T_CreateOpFamilyStmt] = {DDL_REPLICATED},
	[T_AlterOpFamilyStmt] = {DDL_REPLICATED},
	[T_CreateAmStmt] = {DDL_REPLICATED},
	[T_CreatePLangStmt] = {DDL_REPLICATED},
	[T_AlterTSDictionaryStmt] = {DDL_REPLICATED},
	[T_AlterTSConfigurationStmt] = {DDL_REPLICATED},

	/* extensions, foreign data, event triggers, publications */
	[T_CreateExtensionStmt] = {
		DDL_REPLICATED, CONDITIONAL(CreateExtensionStmt, if_not_exists),.route_of = create_extension_route,
		.runs_script = true,.check = create_extension_check,.text = create_extension_text,
	},
	[T_AlterExtensionStmt] = {
		DDL_REPLICATED,.route_of = alter_extension_route,.runs_script = true,
		.jobs = may_drop_anything,.reach = alter_extension_reach,.text = alter_extension_text,
	},
	[T_AlterExtensionContentsStmt] = {DDL_REPLICATED},
	[T_CreateFdwStmt] = {DDL_REPLICATED},
	[T_AlterFdwStmt] = {DDL_REPLICATED},
	[T_CreateForeignServerStmt] = {DDL_REPLICATED, CONDITIONAL(CreateForeignServerStmt, if_not_exists)},
	[T_AlterForeignServerStmt] = {DDL_REPLICATED},
	[T_CreateUserMappingStmt] = {DDL_REPLICATED, CONDITIONAL(CreateUserMappingStmt, if_not_exists)},
	[T_AlterUserMappingStmt] = {DDL_REPLICATED},
	[T_DropUserMappingStmt] = {DDL_REPLICATED, CONDITIONAL(DropUserMappingStmt, missing_ok)},
	[T_ImportForeignSchemaStmt] = {DDL_REPLICATED,.text = no_text},	/* see ddl_is_part() */
	[T_CreateEventTrigStmt] = {DDL_REPLICATED},
	[T_AlterEventTrigStmt] = {DDL_REPLICATED},
	[T_CreatePublicationStmt] = {DDL_REPLICATED},
	[T_AlterPublicationStmt] = {DDL_REPLICATED},

	/* databases, and what is local to each server */
	[T_AlterDatabaseStmt] = {DDL_REPLICATED,.route_of = database_route},
	[T_AlterDatabaseSetStmt] = {
		DDL_REPLICATED,.route_of = database_route,
		.text = ddl_text_with_current_values,.unreported = setting_keys,.unrestricted = always,
	},
	[T_AlterDatabaseRefreshCollStmt] = {DDL_LOCAL},
	[T_CreatedbStmt] = {DDL_LOCAL},
	[T_DropdbStmt] = {DDL_LOCAL},
	[T_CreateTableSpaceStmt] = {DDL_LOCAL},
	[T_AlterTableSpaceOptionsStmt] = {DDL_LOCAL},
	[T_DropTableSpaceStmt] = {DDL_LOCAL},
	[T_AlterSystemStmt] = {DDL_LOCAL},
	[T_CreateSubscriptionStmt] = {DDL_LOCAL},
	[T_AlterSubscriptionStmt] = {DDL_LOCAL},
	[T_DropSubscriptionStmt] = {DDL_LOCAL},

	/* maintenance */
	[T_VacuumStmt] = {DDL_MAINTENANCE,.prepare = vacuum_prepare},
	[T_ReindexStmt] = {DDL_MAINTENANCE},
	[T_ClusterStmt] = {
		DDL_MAINTENANCE,.route_of = cluster_route,
		NAMES(ClusterStmt, relation),.permits = cluster_permits,.before = cluster_before,.text = cluster_text,
	},
	[T_RefreshMatViewStmt] = {
		DDL_REFRESH,
		NAMES(RefreshMatViewStmt, relation),.check = refresh_check,.before = refresh_before,.sent = refresh_sent,
	},

	/* rows */
	[T_CopyStmt] = {DDL_ROWS,.run = copy_run},
	[T_TruncateStmt] = {DDL_ROWS,.run = truncate_run,.privilege = ACL_TRUNCATE},
	[T_LockStmt] = {DDL_ROWS,.run = lock_table_run,.privilege = COMPAT_ACL_LOCK_TABLE},

	/* the session; statements that these run come here by themselves */
	[T_ExplainStmt] = {DDL_NONE,.route_of = explain_route,.adapt = explain_adapt},
	[T_TransactionStmt] = {DDL_NONE},
	[T_VariableSetStmt] = {DDL_NONE},
	[T_VariableShowStmt] = {DDL_NONE},
	[T_ConstraintsSetStmt] = {DDL_NONE},
	[T_DiscardStmt] = {DDL_NONE},
	[T_DeclareCursorStmt] = {DDL_NONE},
	[T_FetchStmt] = {DDL_NONE},
	[T_ClosePortalStmt] = {DDL_NONE},
	[T_PrepareStmt] = {DDL_NONE},
	[T_ExecuteStmt] = {DDL_NONE},
	[T_DeallocateStmt] = {DDL_NONE},
	[T_DoStmt] = {DDL_NONE},
	[T_CallStmt] = {DDL_NONE},
	[T_ListenStmt] = {DDL_NONE},
	[T_UnlistenStmt] = {DDL_NONE},
	[T_NotifyStmt] = {DDL_NONE},
	[T_CheckPointStmt] = {DDL_NONE},
	[T_LoadStmt] = {DDL_NONE},
};

const DdlOps *
ddl_ops(Node *stmt)
{
	static const DdlOps unknown = {DDL_UNKNOWN};

	return (size_t) nodeTag(stmt) < lengthof(statements) ? &statements[nodeTag(stmt)] : &unknown;
}

DdlRoute
ddl_route(Node *stmt)
{
	const DdlOps *ops = ddl_ops(stmt);

	return ops->route_of != NULL ? ops->route_of(stmt) : ops->route;
}

DdlPlan
ddl_plan(PlannedStmt *pstmt, const char *query)
{
	const DdlOps *ops = ddl_ops(pstmt->utilityStmt);
	DdlPlan		plan = {.ops = ops,.pstmt = pstmt,.stmt = pstmt->utilityStmt,.query = query};

	plan.route = ddl_route(plan.stmt);
	plan.lockmode = ops->lockmode != NoLock ? ops->lockmode : AccessExclusiveLock;
	plan.light = ops->light;
	plan.admits_writers = ops->admits_writers;
	return plan;
}
