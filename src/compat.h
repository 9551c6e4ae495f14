/*-------------------------------------------------------------------------
 *
 * compat.h
 *		The only file that looks at PG_VERSION_NUM.
 *
 * Wrappers carry the shape of the newest major; older ones are adapted to it.
 * Each says which upstream change it hides.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_COMPAT_H
#define PGQ_COMPAT_H

#include "postgres.h"

#include "access/heapam.h"
#include "access/parallel.h"
#include "access/sysattr.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/tablecmds.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_relation.h"
#include "replication/origin.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinval.h"
#include "storage/sinvaladt.h"
#if PG_VERSION_NUM >= 180000
#include "storage/waiteventset.h"
#endif
#include "utils/acl.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/wait_event.h"
#if PG_VERSION_NUM >= 160000	/* varlena macros left postgres.h (d952373a98) */
#include "varatt.h"
#endif

#if PG_VERSION_NUM < 150002		/* XACT_FLAGS_PIPELINING */
#error "pg_quorum needs PostgreSQL 15.2 or later"
#endif

/*
 * That a new major compiles says little. 19 is reported to check foreign keys
 * without a plan, so rowlocks.c would miss the lock on the referenced row, and
 * another member could delete it.
 */
#if PG_VERSION_NUM >= 190000
#error "pg_quorum needs PostgreSQL 18 or earlier: on a later one, foreign keys may not hold across members"
#endif

/* What the library was built for: the minor version of the server may be newer. */
#define COMPAT_SERVER_VERSION PG_VERSION_NUM

/* 17: BackendId became ProcNumber (024c521117), PGPROC.lxid moved to vxid */
#if PG_VERSION_NUM < 170000
typedef int ProcNumber;

#define compat_my_procno() (MyProc->pgprocno)
#define compat_proc_procno(proc) ((proc)->pgprocno)
#define compat_proc_lxid(proc) ((proc)->lxid)
#define compat_proc_backend(proc) ((proc)->backendId)
#else
#define compat_my_procno() (MyProcNumber)
#define compat_proc_procno(proc) (GetNumberFromPGProc(proc))
#define compat_proc_lxid(proc) ((proc)->vxid.lxid)
#define compat_proc_backend(proc) ((proc)->vxid.procNumber)
#endif

/* The virtual transaction that a process is in, as one number. */
#define compat_proc_vxid(proc) \
	((uint64) (uint32) compat_proc_backend(proc) << 32 | compat_proc_lxid(proc))

/* 17: loops over a list that declare their variable with its type, and need no ListCell */
#if PG_VERSION_NUM < 170000
#define compat_foreach(type, var, list, element) \
	for (ForEachState var##__state = {(list), 0}; var##__state.i == 0; var##__state.i = -1) \
		for (type var; /* NOLINT(bugprone-macro-parentheses): a declarator */ \
			 var##__state.i < list_length(var##__state.l) && ((var) = (element), true); \
			 var##__state.i++)
#define compat_cell(var) list_nth_cell(var##__state.l, var##__state.i)
/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define foreach_ptr(type, var, list) \
	compat_foreach(type *, var, list, lfirst(compat_cell(var)))
#define foreach_node(type, var, list) \
	compat_foreach(type *, var, list, lfirst_node(type, compat_cell(var)))
/* NOLINTEND(bugprone-macro-parentheses) */
#define foreach_int(var, list) compat_foreach(int, var, list, lfirst_int(compat_cell(var)))
#define foreach_oid(var, list) compat_foreach(Oid, var, list, lfirst_oid(compat_cell(var)))
#undef foreach_delete_current
#define foreach_delete_current(list, var) \
	((List *) (var##__state.l = list_delete_nth_cell(list, var##__state.i--)))
#endif

/*
 * 16: the callbacks of tree walkers got prototypes (1c27d16e6e).  Before, they
 * are declared with an empty list of parameters, which C23 reads as "none".
 */
#if PG_VERSION_NUM < 160000
#define compat_walker(function) ((bool (*) (void)) (pg_funcptr_t) (function))
#define compat_mutator(function) ((Node *(*) (void)) (pg_funcptr_t) (function))
#define expression_tree_walker(node, walker, context) \
	expression_tree_walker(node, compat_walker(walker), context)
#define expression_tree_mutator(node, mutator, context) \
	expression_tree_mutator(node, compat_mutator(mutator), context)
#define query_tree_walker(query, walker, context, flags) \
	query_tree_walker(query, compat_walker(walker), context, flags)
#define query_tree_mutator(query, mutator, context, flags) \
	query_tree_mutator(query, compat_mutator(mutator), context, flags)
#define range_table_entry_walker(rte, walker, context, flags) \
	range_table_entry_walker(rte, compat_walker(walker), context, flags)
#define raw_expression_tree_walker(node, walker, context) \
	raw_expression_tree_walker(node, compat_walker(walker), context)
#define planstate_tree_walker(state, walker, context) \
	planstate_tree_walker(state, compat_walker(walker), context)
#endif

/* Subcommands of ALTER TABLE that not every major has get numbers that none uses. */
#if PG_VERSION_NUM < 170000
#define AT_SetExpression (AT_ReAddStatistics + 1)
#elif PG_VERSION_NUM >= 180000
#define AT_CheckNotNull (AT_ReAddStatistics + 1)
#endif

/*
 * Before 17, each asynchronous commit wakes the WAL writer while a full page is unflushed,
 * although it then finds that no flush is due. This is the pointer that the commit uses.
 */
#if PG_VERSION_NUM < 170000
#define compat_eager_walwriter_latch() (&ProcGlobal->walwriterLatch)
#else
#define compat_eager_walwriter_latch() ((Latch **) NULL)
#endif

/* 18: BackgroundWorkerList is doubly linked */
#if PG_VERSION_NUM >= 180000
#define compat_worker_iter dlist_iter
#define compat_worker_foreach dlist_foreach
#define compat_worker_container dlist_container
#else
#define compat_worker_iter slist_iter
#define compat_worker_foreach slist_foreach
#define compat_worker_container slist_container
#endif

/* 18: logLockFailure argument; several groups of fast-path slots */
#if PG_VERSION_NUM >= 180000
#define compat_lock_acquire_local(tag, mode, local) LockAcquireExtended(tag, mode, false, false, true, local, false)
#define compat_fast_path_groups() FastPathLockGroupsPerBackend
#define compat_fast_path_bits(proc) ((proc)->fpLockBits)
#else
#define compat_lock_acquire_local(tag, mode, local) LockAcquireExtended(tag, mode, false, false, true, local)
#define compat_fast_path_groups() 1
#define compat_fast_path_bits(proc) (&(proc)->fpLockBits)
#endif

/* 16: the fields of PgStat_TableStatus lost their prefix */
#if PG_VERSION_NUM >= 160000
#define compat_table_status_relid(status) ((status)->id)
#else
#define compat_table_status_relid(status) ((status)->t_id)
#endif

/* 16: a membership can be granted without SET */
#if PG_VERSION_NUM >= 160000
#define compat_can_set_role(member, role) member_can_set_role(member, role)
#else
#define compat_can_set_role(member, role) is_member_of_role(member, role)
#endif

/* 16: acquired_by argument (216a784829) */
static inline void
compat_replorigin_session_setup(RepOriginId node)
{
#if PG_VERSION_NUM >= 160000
	replorigin_session_setup(node, 0);
#else
	replorigin_session_setup(node);
#endif
}

/* 17: ShmemVariableCache was renamed */
#if PG_VERSION_NUM >= 170000
#define compat_transam_variables TransamVariables
#else
#define compat_transam_variables ShmemVariableCache
#endif

/* 17: a resource owner instead of a memory context (50c67c2019) */
static inline WaitEventSet *
compat_create_wait_event_set(int nevents)
{
#if PG_VERSION_NUM >= 170000
	return CreateWaitEventSet(NULL, nevents);
#else
	return CreateWaitEventSet(TopMemoryContext, nevents);
#endif
}

/* 16: missing_ok argument (ad86d159b6) */
#if PG_VERSION_NUM >= 160000
#define compat_build_attrmap_by_name(in, out) build_attrmap_by_name(in, out, false)
#else
#define compat_build_attrmap_by_name(in, out) build_attrmap_by_name(in, out)
#endif

/* 18: a deferrable primary key is reported as well on request (7d6e703f3c) */
#if PG_VERSION_NUM >= 180000
#define compat_primary_key_index(rel) RelationGetPrimaryKeyIndex(rel, false)
#else
#define compat_primary_key_index(rel) RelationGetPrimaryKeyIndex(rel)
#endif

/* 16: object ownership by class (afbfc02983) */
#if PG_VERSION_NUM >= 160000
#define compat_owns_relation(relid, role) object_ownercheck(RelationRelationId, relid, role)
#define compat_owns_schema(schema, role) object_ownercheck(NamespaceRelationId, schema, role)
#define compat_owns_type(type, role) object_ownercheck(TypeRelationId, type, role)
#define compat_owns_database(database, role) object_ownercheck(DatabaseRelationId, database, role)
#else
#define compat_owns_relation(relid, role) pg_class_ownercheck(relid, role)
#define compat_owns_schema(schema, role) pg_namespace_ownercheck(schema, role)
#define compat_owns_type(type, role) pg_type_ownercheck(type, role)
#define compat_owns_database(database, role) pg_database_ownercheck(database, role)
#endif

/*
 * 16: an UPDATE can affect only summarizing indexes (19d8e2308b). Sets
 * *indexes if any index needs a new entry, and *only_summarizing if only
 * summarizing indexes do.
 */
static inline TM_Result
compat_table_tuple_update(Relation rel, TupleTableSlot *old, TupleTableSlot *row, CommandId cid,
						  Snapshot snapshot, bool *indexes, bool *only_summarizing)
{
	TM_FailureData failure;
	LockTupleMode mode;
	TM_Result	result;

#if PG_VERSION_NUM >= 160000
	TU_UpdateIndexes which;

	result = table_tuple_update(rel, &old->tts_tid, row, cid, snapshot, InvalidSnapshot, true,
								&failure, &mode, &which);
	*indexes = which != TU_None;
	*only_summarizing = which == TU_Summarizing;
#else
	result = table_tuple_update(rel, &old->tts_tid, row, cid, snapshot, InvalidSnapshot, true,
								&failure, &mode, indexes);
	*only_summarizing = false;
#endif
	return result;
}

#if PG_VERSION_NUM >= 160000
#define compat_index_is_summarizing(info) ((info)->ii_Summarizing)
#define compat_simple_heap_update(rel, tid, tuple) simple_heap_update(rel, tid, tuple, &(TU_UpdateIndexes) {TU_All})
#define compat_insert_index_tuples(target, slot, estate, only_summarizing) \
	ExecInsertIndexTuples(target, slot, estate, false, false, NULL, NIL, only_summarizing)
#else
#define compat_index_is_summarizing(info) false
#define compat_simple_heap_update(rel, tid, tuple) simple_heap_update(rel, tid, tuple)
#define compat_insert_index_tuples(target, slot, estate, only_summarizing) \
	ExecInsertIndexTuples(target, slot, estate, false, false, NULL, NIL)
#endif

/* 18: where to count instrumentation (0fbceae841) */
#if PG_VERSION_NUM >= 180000
#define compat_index_beginscan(rel, index, snapshot, nkeys) \
	index_beginscan(rel, index, snapshot, NULL, nkeys, 0)
#else
#define compat_index_beginscan(rel, index, snapshot, nkeys) \
	index_beginscan(rel, index, snapshot, nkeys, 0)
#endif

/* 17: MAINTAIN allows VACUUM, CLUSTER, REINDEX, REFRESH, and LOCK TABLE in any mode (ecb0fd3372) */
#ifdef ACL_MAINTAIN
#define COMPAT_ACL_LOCK_TABLE (ACL_UPDATE | ACL_DELETE | ACL_TRUNCATE | ACL_MAINTAIN)
#define compat_may_maintain(relid, role) (pg_class_aclcheck(relid, role, ACL_MAINTAIN) == ACLCHECK_OK)
#else
#define COMPAT_ACL_LOCK_TABLE (ACL_UPDATE | ACL_DELETE | ACL_TRUNCATE)
#define compat_may_maintain(relid, role) compat_owns_relation(relid, role)
#endif

/* 18: attnotnull is also set by a constraint that is NOT VALID, and then old rows may have NULLs */
#if PG_VERSION_NUM >= 180000
#define compat_column_has_no_nulls(rel, attnum) \
	(TupleDescCompactAttr(RelationGetDescr(rel), (attnum) - 1)->attnullability == ATTNULLABLE_VALID)
#else
#define compat_column_has_no_nulls(rel, attnum) (TupleDescAttr(RelationGetDescr(rel), (attnum) - 1)->attnotnull)
#endif

/* 18: NOT NULL of a table is in pg_constraint (14e87ffa5); 17 has that for domains */
#if PG_VERSION_NUM < 170000
#define CONSTRAINT_NOTNULL 'n'
#endif

/* 18: generated columns can be virtual (83ea6c540) */
#if PG_VERSION_NUM < 180000
#define ATTRIBUTE_GENERATED_VIRTUAL 'v'
#endif

/* 18: VACUUM processes inheritance children, unless it says ONLY (62ddf7ee9) */
#define compat_vacuums_children(name) (PG_VERSION_NUM >= 180000 && (name)->inh)

/* 16: REINDEX DATABASE leaves out the system catalogs */
#define COMPAT_REINDEX_DATABASE_HAS_CATALOGS (PG_VERSION_NUM < 160000)

/* 16: run_as_table_owner argument (1e10d49b65) */
#if PG_VERSION_NUM >= 160000
#define compat_truncate(rels, relids, logged, restart) \
	ExecuteTruncateGuts(rels, relids, logged, DROP_RESTRICT, restart, false)
#else
#define compat_truncate(rels, relids, logged, restart) \
	ExecuteTruncateGuts(rels, relids, logged, DROP_RESTRICT, restart)
#endif

/* CREATE INDEX, catalogs only. 16: total_parts argument */
#if PG_VERSION_NUM >= 160000
#define compat_define_index_unbuilt(relid, stmt) \
	DefineIndex(relid, stmt, InvalidOid, InvalidOid, InvalidOid, -1, false, true, true, true, false)
#else
#define compat_define_index_unbuilt(relid, stmt) \
	DefineIndex(relid, stmt, InvalidOid, InvalidOid, InvalidOid, false, true, true, true, false)
#endif

/* Has a row the new one's value in any of these indexes? 18: one row can be exempt */
static inline bool
compat_find_duplicate(ResultRelInfo *result, TupleTableSlot *row, EState *estate, List *indexes, ItemPointer found)
{
#if PG_VERSION_NUM >= 180000
	ItemPointerData none;

	ItemPointerSetInvalid(&none);
	return !ExecCheckIndexConstraints(result, row, estate, found, &none, indexes);
#else
	return !ExecCheckIndexConstraints(result, row, estate, found, indexes);
#endif
}

/* Releases what an index keeps from one insertion to the next. 17: BRIN keeps buffers pinned (c1ec02be1d) */
#if PG_VERSION_NUM >= 170000
#define compat_index_insert_cleanup(index, info) index_insert_cleanup(index, info)
#else
#define compat_index_insert_cleanup(index, info) ((void) 0)
#endif

/*
 * Assign new, empty storage. 16: relfilenode became relfilenumber (b0a55e4329)
 */
#if PG_VERSION_NUM >= 160000
#define compat_set_new_storage(rel) RelationSetNewRelfilenumber(rel, (rel)->rd_rel->relpersistence)
#else
#define compat_set_new_storage(rel) RelationSetNewRelfilenode(rel, (rel)->rd_rel->relpersistence)
#endif

/* Was the relation given new storage in this transaction? 16: as above */
#if PG_VERSION_NUM >= 160000
#define compat_has_new_storage(rel) ((rel)->rd_firstRelfilelocatorSubid != InvalidSubTransactionId)
#else
#define compat_has_new_storage(rel) ((rel)->rd_firstRelfilenodeSubid != InvalidSubTransactionId)
#endif

/* The files of a relation in any database. 16: RelFileNode became RelFileLocator (b0a55e4329) */
#if PG_VERSION_NUM >= 160000
#define CompatLocator RelFileLocator
#define compat_mapped_file RelationMapOidToFilenumberForDatabase
#else
#define CompatLocator RelFileNode
#define compat_mapped_file RelationMapOidToFilenodeForDatabase
#endif
#if PG_VERSION_NUM >= 170000
#define compat_smgropen(locator) smgropen(locator, INVALID_PROC_NUMBER)
#else
#define compat_smgropen(locator) smgropen(locator, InvalidBackendId)
#endif

/* The length of a CopyFromState's defexprs. 16: one for each column (9f8377f7a2) */
#if PG_VERSION_NUM >= 160000
#define compat_copy_defaults(copy) (RelationGetDescr((copy)->rel)->natts)
#else
#define compat_copy_defaults(copy) ((copy)->num_defaults)
#endif

/* 16: range functions report errors softly */
#if PG_VERSION_NUM >= 160000
#define compat_range_serialize(type, lower, upper, empty) range_serialize(type, lower, upper, empty, NULL)
#else
#define compat_range_serialize range_serialize
#endif

/* 16: permissions beside the range table (a61b1f7482) */
static inline void
compat_check_insert_rights(ParseState *pstate, ParseNamespaceItem *item, List *columns)
{
	Bitmapset **inserted;

#if PG_VERSION_NUM >= 160000
	inserted = &item->p_perminfo->insertedCols;
	item->p_perminfo->requiredPerms |= ACL_INSERT;
#else
	inserted = &item->p_rte->insertedCols;
	item->p_rte->requiredPerms |= ACL_INSERT;
#endif
	foreach_int(column, columns)
		*inserted = bms_add_member(*inserted, column - FirstLowInvalidHeapAttributeNumber);
#if PG_VERSION_NUM >= 160000
	(void) ExecCheckPermissions(pstate->p_rtable, list_make1(item->p_perminfo), true);
#else
	(void) ExecCheckRTPerms(pstate->p_rtable, true);
#endif
}

/* 16: what a query needs of a relation is no part of its range table entry. For ExecutorCheckPerms_hook. */
#if PG_VERSION_NUM >= 160000
typedef struct RTEPermissionInfo CompatPermission;
#define COMPAT_RANGE_TABLE_PARAM	List *range_table,
#define COMPAT_RANGE_TABLE_ARG		range_table,
#else
typedef struct RangeTblEntry CompatPermission;
#define COMPAT_RANGE_TABLE_PARAM
#define COMPAT_RANGE_TABLE_ARG
#endif

/* 17: the statement as first argument (5bf748b86b) */
#if PG_VERSION_NUM >= 170000
#define compat_reindex_relation(relid, flags, params) reindex_relation(NULL, relid, flags, params)
#else
#define compat_reindex_relation(relid, flags, params) reindex_relation(relid, flags, params)
#endif

/* 16: settings' extra data in memory of their own (407b50f2d4) */
#if PG_VERSION_NUM >= 160000
#define compat_guc_malloc(size) guc_malloc(LOG, size)
#define compat_guc_free(pointer) guc_free(pointer)
#else
#define compat_guc_malloc(size) malloc(size)
#define compat_guc_free(pointer) free(pointer)
#endif

/* 16: the array is made for the caller */
#if PG_VERSION_NUM >= 160000
#define compat_get_guc_variables(count) get_guc_variables(count)
#else
#define compat_get_guc_variables(count) (*(count) = GetNumConfigOptions(), get_guc_variables())
#endif

/*
 * 16: pg_hba.conf can include files, and its tokens last until the file is freed. Before, they are
 * in a child of the current memory context.
 */
#if PG_VERSION_NUM >= 160000
#define compat_open_auth_file(name, elevel) open_auth_file(name, elevel, 0, NULL)
#define compat_tokenize_auth_file(name, file, lines, elevel) \
	tokenize_auth_file(name, file, lines, elevel, 0)
#define compat_free_auth_file(file) free_auth_file(file, 0)
#else
#define compat_open_auth_file(name, elevel) AllocateFile(name, "r")
#define compat_tokenize_auth_file(name, file, lines, elevel) \
	((void) tokenize_auth_file(name, file, lines, elevel))
#define compat_free_auth_file(file) ((void) FreeFile(file))
#endif

/*
 * 17: wait events of extensions have names (c9af054653). Before, PostgreSQL shows all of
 * the class alike, but keeps the number.
 */
static inline uint32
compat_wait_event(const char *name, int number)
{
#if PG_VERSION_NUM >= 170000
	return WaitEventExtensionNew(name);
#else
	return PG_WAIT_EXTENSION | (uint32) number;
#endif
}

/* 17: returns the number of bytes */
#if PG_VERSION_NUM >= 170000
#define pq_buffer_has_data() (pq_buffer_remaining_data() > 0)
#endif

/* Neither autovacuum nor a background worker. 17: backend ids became process numbers (024c521117) */
static inline bool
compat_vxid_is_client(VirtualTransactionId vxid)
{
#if PG_VERSION_NUM >= 170000
	PGPROC	   *proc = ProcNumberGetProc(vxid.procNumber);
#else
	PGPROC	   *proc = BackendIdGetProc(vxid.backendId);
#endif

	return proc != NULL && proc->procgloballist == &ProcGlobal->freeProcs;
}

/* 16: the wait queue of a lock is a dclist (5764f611e1) */
static inline void
compat_lock_queue_move_head(LOCK *lock, PGPROC *waiter)
{
#if PG_VERSION_NUM >= 160000
	dclist_move_head(&lock->waitProcs, &waiter->links);
#else
	SHMQueueDelete(&waiter->links);
	SHMQueueInsertAfter(&lock->waitProcs.links, &waiter->links);
#endif
}

/* 17: LockHeldByMe() can look for stronger modes */
#if PG_VERSION_NUM >= 170000
#define compat_lock_held_by_me(tag, mode) LockHeldByMe(tag, mode, false)
#else
#define compat_lock_held_by_me(tag, mode) LockHeldByMe(tag, mode)
#endif

/* 18: ExecutorRun without execute_once (3eea7a0c97) */
#if PG_VERSION_NUM >= 180000
#define COMPAT_EXECUTE_ONCE_PARAM
#define COMPAT_EXECUTE_ONCE_ARG
#define compat_portal_run(portal, count, dest, qc) PortalRun(portal, count, true, dest, dest, qc)
#else
#define COMPAT_EXECUTE_ONCE_PARAM , bool execute_once
#define COMPAT_EXECUTE_ONCE_ARG , execute_once
#define compat_portal_run(portal, count, dest, qc) PortalRun(portal, count, true, false, dest, dest, qc)
#endif

/* 16: object_aclcheck() for all kinds of objects (c727f511bd) */
static inline void
compat_check_server_usage(Oid serverid, const char *name)
{
#if PG_VERSION_NUM >= 160000
	AclResult	result = object_aclcheck(ForeignServerRelationId, serverid, GetUserId(), ACL_USAGE);
#else
	AclResult	result = pg_foreign_server_aclcheck(serverid, GetUserId(), ACL_USAGE);
#endif

	if (result != ACLCHECK_OK)
		aclcheck_error(result, OBJECT_FOREIGN_SERVER, name);
}

#if PG_VERSION_NUM >= 160000
#define compat_may_use_schema(oid) (object_aclcheck(NamespaceRelationId, oid, GetUserId(), ACL_USAGE) == ACLCHECK_OK)
#define compat_may_execute(oid) (object_aclcheck(ProcedureRelationId, oid, GetUserId(), ACL_EXECUTE) == ACLCHECK_OK)
#else
#define compat_may_use_schema(oid) (pg_namespace_aclcheck(oid, GetUserId(), ACL_USAGE) == ACLCHECK_OK)
#define compat_may_execute(oid) (pg_proc_aclcheck(oid, GetUserId(), ACL_EXECUTE) == ACLCHECK_OK)
#endif

/* The foreign key that ALTER CONSTRAINT makes ENFORCED or NOT ENFORCED, or NULL. 18: these are new */
#if PG_VERSION_NUM >= 180000
#define compat_enforced_constraint(command) \
	(castNode(ATAlterConstraint, (command)->def)->alterEnforceability ? castNode(ATAlterConstraint, (command)->def)->conname : NULL)
#else
#define compat_enforced_constraint(command) NULL
#endif

/*
 * 16: an invalidated slot has a cause. 18: acquiring one can be an error.
 * These are macros, so that only their users include replication/slot.h.
 */
#if PG_VERSION_NUM >= 160000
#define compat_slot_is_invalid(slot) ((slot)->data.invalidated != RS_INVAL_NONE)
#define compat_slot_set_invalid(slot) ((slot)->data.invalidated = RS_INVAL_WAL_REMOVED, (slot)->data.restart_lsn = InvalidXLogRecPtr)
#else
#define compat_slot_is_invalid(slot) (XLogRecPtrIsInvalid((slot)->data.restart_lsn) && !XLogRecPtrIsInvalid((slot)->data.invalidated_at))
#define compat_slot_set_invalid(slot) ((slot)->data.invalidated_at = (slot)->data.restart_lsn, (slot)->data.restart_lsn = InvalidXLogRecPtr)
#endif
#if PG_VERSION_NUM >= 180000
#define compat_slot_acquire(name) ReplicationSlotAcquire(name, false, false)
#else
#define compat_slot_acquire(name) ReplicationSlotAcquire(name, false)
#endif

/* 16: a standby can decode. Declares the xids up to `horizon` removed from the catalogs of this database. */
#if PG_VERSION_NUM >= 160000
#define compat_log_catalog_conflict(horizon) \
	do { \
		xl_btree_reuse_page record_ = {.locator = {.spcOid = MyDatabaseTableSpace,.dbOid = MyDatabaseId}, \
			.snapshotConflictHorizon = (horizon),.isCatalogRel = true}; \
		XLogBeginInsert(); \
		XLogRegisterData((char *) &record_, SizeOfBtreeReusePage); \
		(void) XLogInsert(RM_BTREE_ID, XLOG_BTREE_REUSE_PAGE); \
	} while (0)
#else
#define compat_log_catalog_conflict(horizon) ((void) 0)
#endif

/* 17: a decoded change has plain HeapTuples, without ReorderBufferTupleBuf */
#if PG_VERSION_NUM >= 170000
#define compat_change_new_tuple(change) ((change)->data.tp.newtuple)
#else
#define compat_change_new_tuple(change) (&(change)->data.tp.newtuple->tuple)
#endif

#endif							/* PGQ_COMPAT_H */
