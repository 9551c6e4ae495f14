/*-------------------------------------------------------------------------
 *
 * role_objects_feature.c
 *		What the objects of roles register (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_authid.h"

#include "ddl/ddl.h"
#include "feature.h"
#include "features/role_objects/role_objects.h"
#include "features/role_objects/role_quota.h"
#include "rows/log_command.h"

static void
object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_DROP && class_id == AuthIdRelationId)
		role_objects_check_drop(object_id, ddl_running != NULL);
}

static void
schema_event(SchemaEvent event, Node *stmt)
{
	if (event == SCHEMA_CHANGE_SENT)
		role_objects_follow(stmt);
	else if (event == SCHEMA_CHANGE_LOCAL)
		role_objects_check_local(stmt);
}

const LogCommandInfo pass_tags_command = {"_pass_tags",.for_witness = true};

static const LogCommandInfo *const log_commands[] = {&pass_tags_command, NULL};

const Feature role_objects_feature = {
	.define_settings = role_quota_define_settings,
	.shmem_init = role_quota_shmem_init,
	.log_commands = log_commands,
	.object_access = object_access,
	.schema_event = schema_event,
};
