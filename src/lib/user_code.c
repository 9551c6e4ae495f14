/*-------------------------------------------------------------------------
 *
 * user_code.c
 *		See user_code.h.
 *
 * Where the process stands is kept in its security context and in a setting.
 * PostgreSQL restores both after an error, and passes them to parallel workers.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/event_trigger.h"
#include "libpq/be-fsstubs.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "storage/lock.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/regproc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "lib/backend_util.h"
#include "lib/code_limit.h"
#include "lib/process_frame.h"
#include "lib/user_code.h"
#include "pg/call_wrapper.h"
#include "pg/open_cursors.h"

/* Flags of the security context, far above PostgreSQL's own. */
#define SECURITY_BEHIND_DOOR	0x10000
#define SECURITY_GUARDED_CALL	0x20000

#define SECURITY_CONFINED		(SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION)

#define ACTING_FOR_SETTING		"quorum.acting_for"

/* The role of user_code_begin_for(). There are no settings of type oid. */
static int	acting_for = InvalidOid;

static Datum call_guarded(PG_FUNCTION_ARGS);
static CallWrapper wrapper = {call_guarded};

/* What the outermost guarded call has created; in TopTransactionContext. */
static List *created = NIL;		/* ObjectAddress */

/* Has this transaction run anything that can take an advisory lock? */
static bool code_has_run = false;

void
user_code_define_settings(void)
{
	DefineCustomIntVariable(ACTING_FOR_SETTING, "Shows the role as which a process of pg_quorum runs users' functions.", NULL,
							&acting_for, InvalidOid, INT_MIN, INT_MAX, PGC_SUSET,
							GUC_NO_SHOW_ALL | GUC_NO_RESET_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE,
							NULL, NULL, NULL);
}

static bool
has_security_flag(int flag)
{
	Oid			user;
	int			context;

	GetUserIdAndSecContext(&user, &context);
	return (context & flag) != 0;
}

/* ---------- the door ---------- */

static void
save_role(SavedRole *saved)
{
	GetUserIdAndSecContext(&saved->user, &saved->sec_context);
	saved->nest_level = NewGUCNestLevel();
	saved->keep_settings = false;
}

void
user_code_begin(SavedRole *saved, Oid owner)
{
	save_role(saved);
	SetUserIdAndSecContext(owner, saved->sec_context | SECURITY_CONFINED | SECURITY_NOFORCE_RLS | SECURITY_BEHIND_DOOR);

	/* A nest level costs next to nothing as long as no setting is changed. */
	if (strcmp(namespace_search_path, SAFE_SEARCH_PATH) != 0)
		set_nested_option("search_path", SAFE_SEARCH_PATH);
}

static void
set_acting_for(Oid owner, GucSource source, GucAction action)
{
	char		value[16];

	snprintf(value, sizeof(value), "%d", (int) owner);
	(void) set_config_option(ACTING_FOR_SETTING, value, PGC_SUSET, source, action, true, 0, false);
}

void
user_code_begin_for(SavedRole *saved, Oid owner)
{
	save_role(saved);
	set_acting_for(owner, PGC_S_SESSION, GUC_ACTION_SAVE);
}

void
user_code_act_for(Oid owner)
{
	set_acting_for(owner, PGC_S_OVERRIDE, GUC_ACTION_SET);
}

void
user_code_end(const SavedRole *saved)
{
	AtEOXact_GUC(saved->keep_settings, saved->nest_level);
	SetUserIdAndSecContext(saved->user, saved->sec_context);
}

Oid
user_code_owner_of(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	Oid			owner;

	if (!HeapTupleIsValid(tuple))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation with OID %u does not exist", relid)));
	owner = ((Form_pg_class) GETSTRUCT(tuple))->relowner;
	ReleaseSysCache(tuple);
	return owner;
}

static bool
is_behind_door(void)
{
	return has_security_flag(SECURITY_BEHIND_DOOR) || acting_for != InvalidOid || frame_kind == FRAME_ROLE;
}

static bool
is_not_built_in(Oid function, void *context)
{
	return function >= FirstNormalObjectId;
}

static bool
find_user_code(Node *node, void *context)
{
	if (node == NULL)
		return false;
	/* A domain has constraints. */
	if (IsA(node, CoerceToDomain) || check_functions_in_node(node, is_not_built_in, context))
		return true;
	return expression_tree_walker(node, find_user_code, context);
}

bool
user_code_is_called(const List *expressions)
{
	return find_user_code((Node *) unconstify(List *, expressions), NULL);
}

/* A query of ours, or of another member that copies rows, names one table of a user at most. */
Oid
user_code_planning_owner(const Query *query)
{
	if (!frame_active || is_behind_door() || !superuser())
		return InvalidOid;
	foreach_node(RangeTblEntry, entry, query->rtable)
	{
		if (entry->rtekind == RTE_RELATION && entry->relid >= FirstNormalObjectId &&
			!own_table_or_view(entry->relid))
			return user_code_owner_of(entry->relid);
	}
	return InvalidOid;
}

/* ---------- what code leaves behind ---------- */

static void
note_created(Oid class_id, Oid object_id)
{
	ObjectAddress *object = append_new_in(TopTransactionContext, &created, ObjectAddress);

	ObjectAddressSet(*object, class_id, object_id);
}

void
user_code_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id)
{
	if (!frame_active)
		return;

	/* Unlike the guard, this sees the built-in functions in an expression. */
	if (access == OAT_FUNCTION_EXECUTE && is_behind_door())
		code_has_run = true;
	if (access == OAT_POST_CREATE && sub_id == 0 && has_security_flag(SECURITY_GUARDED_CALL))
		note_created(class_id, object_id);
}

/* False also if it is gone. */
static bool
is_temporary(const ObjectAddress *object)
{
	Relation	catalog;
	HeapTuple	tuple;
	bool		isnull;
	bool		temporary;

	if (!is_objectclass_supported(object->classId) || get_object_attnum_namespace(object->classId) == InvalidAttrNumber)
		return false;
	catalog = table_open(object->classId, AccessShareLock);
	tuple = get_catalog_object_by_oid(catalog, get_object_attnum_oid(object->classId), object->objectId);
	temporary = HeapTupleIsValid(tuple) &&
		isTempNamespace(DatumGetObjectId(heap_getattr(tuple, get_object_attnum_namespace(object->classId),
													  RelationGetDescr(catalog), &isnull)));
	table_close(catalog, AccessShareLock);
	return temporary;
}

/*
 * A security-restricted operation cannot create temporary tables, but it can
 * create temporary types, which would take the place of others in later
 * statements of any role. The rest of the temporary schema may be in use by us.
 */
static void
drop_temporary_objects(void)
{
	ObjectAddresses *objects = new_object_addresses();

	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach_ptr(ObjectAddress, object, created)
		if (is_temporary(object))
			add_exact_object_address(object, objects);
	performMultipleDeletions(objects, DROP_CASCADE, PERFORM_DELETION_INTERNAL | PERFORM_DELETION_QUIETLY);
	PopActiveSnapshot();
	free_object_addresses(objects);
	CommandCounterIncrement();
}

void
user_code_transaction_end(void)
{
	if (code_has_run)
		LockReleaseSession(USER_LOCKMETHOD);
	code_has_run = false;
	code_limit_set(0);
	created = NIL;
}

/* ---------- the guard ---------- */

/*
 * The owner of a function that the guard watches, or InvalidOid. Code in C is
 * a superuser's, whichever role has been given the function since.
 */
static Oid
guarded_owner(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Form_pg_proc form;
	Oid			owner = InvalidOid;

	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	if (form->prolang != ClanguageId && form->prolang != INTERNALlanguageId && !superuser_arg(form->proowner))
		owner = form->proowner;
	ReleaseSysCache(tuple);
	return owner;
}

/* The planner does not inline these, so each call passes user_code_guard(). */
bool
user_code_is_guarded(Oid function)
{
	return frame_active && OidIsValid(guarded_owner(function));
}

/* Without restrictions, code could go back to the role that has logged in. */
static bool
has_superusers_rights(void)
{
	return superuser() || (!InSecurityRestrictedOperation() && superuser_arg(GetAuthenticatedUserId()));
}

/* An event trigger is a superuser's choice, and fires for our own statements too. */
static Oid
role_to_run_as(FunctionCallInfo fcinfo)
{
	Oid			function = fcinfo->flinfo->fn_oid;
	Oid			owner = guarded_owner(function);

	if (CALLED_AS_EVENT_TRIGGER(fcinfo) && superuser())
		return owner;
	if (has_superusers_rights() && !is_behind_door() && !CALLED_AS_EVENT_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("pg_quorum does not run function %s with the rights of a superuser", format_procedure(function)),
				 errdetail("It belongs to role \"%s\", which is not a superuser.", GetUserNameFromId(owner, false)),
				 errhint("If the function can be trusted, make a superuser its owner.")));
	if (!superuser())
		return GetUserId();
	return acting_for != InvalidOid && !superuser_arg((Oid) acting_for) ? (Oid) acting_for : owner;
}

typedef struct GuardedCall
{
	FunctionCallInfo fcinfo;
	Datum		result;
} GuardedCall;

static void
invoke_guarded(void *arg)
{
	GuardedCall *call = arg;

	call->result = FunctionCallInvoke(call->fcinfo);
}

static Datum
call_guarded(PG_FUNCTION_ARGS)
{
	bool		outermost = !has_security_flag(SECURITY_GUARDED_CALL);
	SavedRole	saved;
	Oid			role;
	GuardedCall call = {fcinfo};
	List	   *our_cursors;

	call_wrapper_take_off(&wrapper, fcinfo);
	role = role_to_run_as(fcinfo);
	our_cursors = outermost ? open_cursors() : NIL;
	if (outermost)
		created = NIL;
	code_has_run = true;
	save_role(&saved);
	SetUserIdAndSecContext(role, saved.sec_context | SECURITY_CONFINED | SECURITY_GUARDED_CALL);
	code_limit_run(invoke_guarded, &call, false);

	/*
	 * Another role's code could read through these, and a cursor keeps its
	 * tables from being altered. PostgreSQL itself refuses PREPARE, LISTEN
	 * and WITH HOLD in a security-restricted operation.
	 */
	if (outermost)
	{
		open_cursors_close_others(our_cursors);
		AtEOXact_LargeObject(true);
	}
	user_code_end(&saved);
	if (outermost && created != NIL)
		drop_temporary_objects();
	return call.result;
}

void
user_code_guard(FmgrInfo *function)
{
	if (!user_code_is_guarded(function->fn_oid))
		return;

	/* It is confined already, or the whole process is its role's. */
	if (!has_superusers_rights() && (has_security_flag(SECURITY_GUARDED_CALL) || frame_kind == FRAME_ROLE))
		return;
	call_wrapper_put_on(&wrapper, function);
}
