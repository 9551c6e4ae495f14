/*-------------------------------------------------------------------------
 *
 * large_object.c
 *		Captures the changes of large objects. See large_object.h.
 *
 * Large objects fire no trigger, so each kind of change needs a way of its own into the write set.
 * The object access hook reports creation and removal. Statements that change owner, privileges or
 * comment are sent as their result. Their text would fail in a trial, or among the statements that
 * a catch-up runs, because the object need not exist there.
 *
 * No hook reports writes, so at COMMIT we search pg_largeobject for the tuples that this
 * transaction has inserted. We go backwards from the block that we last inserted into, skip
 * all-visible blocks, and stop when we have as many tuples as PostgreSQL's statistics have counted.
 * It is safe to read the snapshot index that late: an entry that changes the same page meets our
 * row lock when it is applied here, and the apply conflict aborts us.
 *
 * A "duplicate", a transaction that repeats an idempotency key, must have no effect. But nothing
 * keeps PostgreSQL's functions from running in it. So it may create and fill new objects, which are
 * dropped at COMMIT. A change of any other object is an error.
 *
 * There are three kinds of key:
 *
 * - One for each object. Every change has it exclusive.
 * - One for each role. A definition that names the role shares it. Statements that drop or rename
 *   the role, or dispose of its objects, have it exclusive.
 * - One for all objects. Every change shares it. It is exclusive when all objects are replaced, or
 *   when the objects' keys would exceed quorum.max_entry_size.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/visibilitymap.h"
#include "access/xact.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "commands/comment.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "node/databases/databases.h"
#include "rows/due_tables.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/writer/writer.h"
#include "pg/oid_counter.h"
#include "pg/tuple_counts.h"
#include "rows/capture.h"
#include "rows/cover.h"
#include "rows/ddl_record.h"
#include "rows/delivery.h"
#include "rows/large/large_object.h"
#include "rows/log_command.h"
#include "rows/writeset_build.h"
#include "rows/tables.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_resync_large_objects);

/* The search for the pages that this transaction has written. */
typedef struct PageSearch
{
	Relation	catalog;
	TupleTableSlot *slot;
	int64		left;			/* tuples to be found */
	bool		whole_objects;	/* pages may have been cut off */
	HTAB	   *objects;		/* then, those found so far */
	Oid			last_object;
	Oid			last_apart;
} PageSearch;

static bool
is_user_session(void)
{
	return node_is_loaded() && session_in_replicated_database() && !replication_is_applying();
}

/*
 * Are the large objects of this database still not replicated? If so, our lock makes a concurrent
 * add_database() wait for this transaction, and then send its changes with all others. We ask again
 * after locking, since add_database() may just have committed.
 */
static bool
database_stays_local(void)
{
	if (schema_is_whole_database())
		return false;
	LockRelationOid(LargeObjectMetadataRelationId, RowExclusiveLock);
	if (schema_is_whole_database())
		return false;
	xact.has_local_large_object = true;
	return true;
}

/* Do this session's changes of large objects go into the log? Raises an error if they should and cannot. */
static bool
is_replicated(void)
{
	if (!is_user_session())
		return false;

	/* A removed member would bring its changes along when it joins again. */
	if (node_is(MEMBER_REMOVED) && OidIsValid(tables_catalog_oid()) && internal_sql_value("SELECT 1 FROM quorum.replicated_database") != NULL)
		node_require(NEED_MEMBERSHIP);

	/* So would one that has yet to join. */
	if (member_is(MEMBER_AWAITING_PEERS) && quorum_replicate_ddl != QUORUM_DDL_OFF && !IsBinaryUpgrade)
		node_require(NEED_MEMBERSHIP);
	if (database_stays_local())
		return false;
	node_require(NEED_WRITE);
	writer_require();
	node_require(NEED_TABLES);
	mixed_replicated_change();
	return true;
}

/* Is it a local object, which this server keeps beside the cluster's? If so, warns. */
static bool
stays_apart(Oid object)
{
	if (!is_user_session() || !large_object_stays_apart(object) || !schema_is_whole_database())
		return false;

	/*
	 * A concurrent resync makes the object a replicated one. With this lock the resync either waits
	 * for us and sends our change, or has committed, which the second check sees.
	 */
	LockRelationOid(LargeObjectMetadataRelationId, RowExclusiveLock);
	if (!large_object_stays_apart(object))
		return false;
	xact.has_local_large_object = true;
	ereport(WARNING,
			(errmsg("large object %u changes on this server only", object),
			 errdetail("The server had it before its large objects were replicated."),
			 errhint("Remove it and create it again in another transaction, or call quorum.resync_large_objects() here.")));
	return true;
}

/* ---------- duplicates ---------- */

/*
 * Is the transaction a duplicate? Asking may add the record of the idempotency key, so it must
 * precede our first record.
 */
static bool
is_duplicate(void)
{
	return features_skip_schema(true);
}

/* Has this transaction made the object's current definition? */
static bool
is_own_object(Oid object)
{
	HeapTuple	tuple = internal_sql_find_row(LargeObjectMetadataRelationId,
											  LargeObjectMetadataOidIndexId, NULL, object);

	return tuple != NULL &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
}

static void
drop_transient_objects(void)
{
	List	   *objects = is_duplicate() ? xact.transient_objects : NIL;

	xact.transient_objects = NIL;
	foreach_oid(object, objects)
	{
		/* The duplicate may have removed the object itself, or rolled back to a savepoint. */
		if (is_own_object(object))
			large_object_drop(object);
		CommandCounterIncrement();
	}
}

static void
refuse_repeated_change(Oid object)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("large object %u cannot be changed again", object),
			 errdetail("The transaction repeats an idempotency key, so it must have no effect."),
			 errhint("Do not retry: the first transaction with this key is committed.")));
}

/* ---------- keys and records ---------- */

static void
add_key_of_all(bool exclusive)
{
	writeset_add_key(keys_seed(0, 'l'), exclusive, node_snapshot_index(), 0);
}

static uint64
key_of_object(Oid object)
{
	return keys_mix(keys_seed(0, 'o'), object);
}

static void
add_key_of_object(Oid object)
{
	bool		too_many = (Size) writeset_key_count() * WS_KEY_SIZE > (Size) quorum_max_entry_size_kb * 1024;

	add_key_of_all(too_many);
	if (!too_many)
		writeset_add_key(key_of_object(object), true, node_snapshot_index(),
						 writeset_origin(object, LargeObjectRelationId, KEY_OBJECT));
}

static void
add_key_of_role(Oid role, bool exclusive)
{
	if (OidIsValid(role))
		writeset_add_key(keys_hash_name(GetUserNameFromId(role, false), keys_seed_shared('r')), exclusive, node_snapshot_index(), 0);
}

void
large_object_share_role(Oid role)
{
	add_key_of_role(role, false);
}

static void
put_record(LargeObjectAction action, Oid object, int32 page, const char *data, Size len)
{
	writeset_begin(GetCurrentCommandId(false));
	writeset_put_byte('L');
	writeset_put_byte(action);
	writeset_put_varint(object);
	writeset_put_varint(page);
	writeset_put_varint(len);
	writeset_put_bytes(data, len);
	writeset_end();
}

static void
put_definition_of(HeapTuple tuple, TupleDesc desc)
{
	Form_pg_largeobject_metadata form = (Form_pg_largeobject_metadata) GETSTRUCT(tuple);
	bool		isnull;
	Datum		acl = heap_getattr(tuple, Anum_pg_largeobject_metadata_lomacl, desc, &isnull);
	const char *comment = GetComment(form->oid, LargeObjectRelationId, 0);
	const char *fields[] = {GetUserNameFromId(form->lomowner, false), isnull ? "" : OidOutputFunctionCall(F_ARRAY_OUT, acl),
	comment != NULL ? comment : ""};
	StringInfoData bytes;
	Oid		   *grantees;

	/*
	 * The record names the owner and the grantees, so they must still exist, under these names, at
	 * its place in the log.
	 */
	add_key_of_role(form->lomowner, false);
	for (int n = isnull ? 0 : aclmembers(DatumGetAclP(acl), &grantees); n > 0; n--)
	{
		add_key_of_role(grantees[n - 1], false);
		delivery_note(FACT_OBJECT_NAME);
	}

	/* Each field keeps its terminating zero, which separates it from the next. */
	initStringInfo(&bytes);
	for (int i = 0; i < lengthof(fields); i++)
		appendBinaryStringInfo(&bytes, fields[i], (int) strlen(fields[i]) + 1);
	put_record(LO_DEFINE, form->oid, 0, bytes.data, bytes.len);
	pfree(bytes.data);
}

static void
put_page(HeapTuple tuple, TupleDesc desc)
{
	Form_pg_largeobject form = (Form_pg_largeobject) GETSTRUCT(tuple);
	bool		isnull;
	Datum		value = heap_getattr(tuple, Anum_pg_largeobject_data, desc, &isnull);
	bytea	   *data = DatumGetByteaPP(value);

	put_record(LO_PAGE, form->loid, form->pageno, VARDATA_ANY(data), VARSIZE_ANY_EXHDR(data));
	if (PointerGetDatum(data) != value)
		pfree(data);
}

/* The rows of one of the two catalogs as they are now: those of an object, or all for InvalidOid. */
static void
put_rows(Oid relid, Oid object)
{
	Relation	catalog = table_open(relid, AccessShareLock);
	bool		pages = relid == LargeObjectRelationId;
	MemoryContext per_row = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum large object", ALLOCSET_DEFAULT_SIZES);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	/* The OID is the first column of both. SnapshotSelf shows an object that is just being created. */
	ScanKeyInit(&key, 1, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object));
	scan = systable_beginscan(catalog, pages ? LargeObjectLOidPNIndexId : LargeObjectMetadataOidIndexId, true, SnapshotSelf,
							  OidIsValid(object) ? 1 : 0, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		MemoryContext old = MemoryContextSwitchTo(per_row);

		CHECK_FOR_INTERRUPTS();
		if (pages)
			put_page(tuple, RelationGetDescr(catalog));
		else
			put_definition_of(tuple, RelationGetDescr(catalog));
		MemoryContextSwitchTo(old);
		MemoryContextReset(per_row);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	MemoryContextDelete(per_row);
}

/* ---------- creation, removal, statements ---------- */

static bool
creates_object(Oid function)
{
	return function == F_LO_CREAT || function == F_LO_CREATE || function == F_LO_FROM_BYTEA ||
		function == F_LO_IMPORT_TEXT || function == F_LO_IMPORT_TEXT_OID;
}

static void
capture_access(ObjectAccessType access, Oid object_id)
{
	if (is_duplicate())
	{
		if (access == OAT_POST_CREATE)
			append_oid_in(TopTransactionContext, &xact.transient_objects, object_id);
		else if (!is_own_object(object_id))
			refuse_repeated_change(object_id);
		return;
	}
	add_key_of_object(object_id);
	if (access == OAT_DROP)
		put_record(LO_DROP, object_id, 0, "", 0);
	else
	{
		/* A local object that has been removed may have had this OID. The new one is replicated. */
		large_object_unlist(object_id);
		put_rows(LargeObjectMetadataRelationId, object_id);
	}
}

/* A join may have begun or ended since they were created. Its table sync drops all that are not listed. */
static void
settle_local_objects(void)
{
	bool		joins = member_is(MEMBER_LOADING);
	bool		replicated;

	PushActiveSnapshot(GetTransactionSnapshot());
	replicated = is_replicated();
	foreach_oid(object, replicated || joins ? xact.local_objects : NIL)
	{
		if (!is_own_object(object))
			continue;
		if (replicated)
			capture_access(OAT_POST_CREATE, object);
		else
			(void) internal_sql_value("INSERT INTO quorum._own_large_object VALUES ($1) "
									  "ON CONFLICT DO NOTHING", SQL_OID(object));
	}
	PopActiveSnapshot();
}

void
large_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	/* Members that drew from the same numbers would keep choosing the same OID. */
	if (access == OAT_FUNCTION_EXECUTE && creates_object(object_id) && node_is_loaded() && member_may(NEED_MEMBERSHIP))
		oid_counter_enter_range(node_id());
	if (class_id != LargeObjectRelationId || (access != OAT_POST_CREATE && access != OAT_DROP))
		return;
	if (access == OAT_DROP && stays_apart(object_id))
		return;
	if (is_replicated())
		capture_access(access, object_id);
	else if (access == OAT_POST_CREATE && is_user_session())
		append_oid_in(TopTransactionContext, &xact.local_objects, object_id);
}

static List *
objects_of_statement(Node *stmt)
{
	if (IsA(stmt, GrantStmt) && castNode(GrantStmt, stmt)->objtype == OBJECT_LARGEOBJECT)
		return castNode(GrantStmt, stmt)->objects;
	if (IsA(stmt, AlterOwnerStmt) && castNode(AlterOwnerStmt, stmt)->objectType == OBJECT_LARGEOBJECT)
		return list_make1(castNode(AlterOwnerStmt, stmt)->object);
	if (IsA(stmt, CommentStmt) && castNode(CommentStmt, stmt)->objtype == OBJECT_LARGEOBJECT)
		return list_make1(castNode(CommentStmt, stmt)->object);
	return NIL;
}

/* The statement is repeated on the other members, where it must find the same objects of its roles. */
static void
add_keys_of_disposed_roles(Node *stmt)
{
	List	   *roles = IsA(stmt, DropRoleStmt) ? castNode(DropRoleStmt, stmt)->roles :
		IsA(stmt, DropOwnedStmt) ? castNode(DropOwnedStmt, stmt)->roles :
		IsA(stmt, ReassignOwnedStmt) ? castNode(ReassignOwnedStmt, stmt)->roles : NIL;

	foreach_node(RoleSpec, role, roles)
		if (role->roletype != ROLESPEC_PUBLIC)
			add_key_of_role(get_rolespec_oid(role, true), true);
	if (IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_ROLE)
		add_key_of_role(get_role_oid(castNode(RenameStmt, stmt)->subname, true), true);
}

/*
 * Runs GRANT, ALTER OWNER or COMMENT on large objects, and records the resulting definitions.
 * Returns false for any other statement, which the caller then runs as usual. For a duplicate the
 * statement is skipped.
 */
bool
large_object_run_utility(const Utility *u)
{
	List	   *objects = objects_of_statement(u->pstmt->utilityStmt);
	List	   *replicas = NIL;

	if (node_in_cluster())
		add_keys_of_disposed_roles(u->pstmt->utilityStmt);
	if (objects == NIL || !is_replicated())
		return false;
	if (is_duplicate())
		return true;

	foreach_ptr(Node, object, objects)
		if (!stays_apart(oidparse(object)))
			replicas = lappend_oid(replicas, oidparse(object));

	/*
	 * Read the snapshot indexes before the statement. The record has the whole definition, but the
	 * statement locks only the part that it changes, so a concurrent change of another part must
	 * conflict by key.
	 */
	foreach_oid(replica, replicas)
		add_key_of_object(replica);
	utility_execute(u);
	CommandCounterIncrement();
	foreach_oid(replica, replicas)
		put_rows(LargeObjectMetadataRelationId, replica);
	return true;
}

/* ---------- written pages ---------- */

/*
 * Each insertion or update of a page has left one tuple. A deleted page leaves none that we could
 * send, so after any deletion the objects are sent whole.
 */
static void
count_written(PageSearch *search)
{
	TupleCounts counts = tuple_counts_of(search->catalog);

	search->left = counts.inserted + counts.updated;
	search->whole_objects = counts.deleted > 0;
}

/*
 * Records a page that this transaction has written, or its whole object. lo_truncate() always
 * writes the last page, so an object that was only cut off is found as well.
 */
static void
note_own_tuple(PageSearch *search)
{
	HeapTuple	tuple = ExecFetchSlotHeapTuple(search->slot, false, NULL);
	Oid			object = ((Form_pg_largeobject) GETSTRUCT(tuple))->loid;
	bool		found = object == search->last_object;

	/* Skip a version that this transaction has replaced or deleted since. */
	if (!table_tuple_satisfies_snapshot(search->catalog, search->slot, SnapshotSelf))
		return;

	/*
	 * The pages of an object are mostly adjacent, so remembering the last object saves most
	 * lookups.
	 */
	if (object == search->last_apart || (!found && stays_apart(object)))
	{
		search->last_apart = object;
		return;
	}
	if (search->whole_objects)
		(void) hash_search(search->objects, &object, HASH_ENTER, &found);
	search->last_object = object;
	if (!found)
	{
		if (is_duplicate())
			refuse_repeated_change(object);

		/*
		 * PostgreSQL lets two transactions write different pages of an object, but they have the
		 * same key. On the one writer, make them commit in turn.
		 */
		cover_lock_twin(key_of_object(object), TWIN_EXCLUDES);
		add_key_of_object(object);

		/* PostgreSQL does not lock an object while it is written, so it may be gone by now. */
		if (!LargeObjectExists(object))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("large object %u was removed by another transaction", object)));
	}
	if (!search->whole_objects)
		put_page(tuple, RelationGetDescr(search->catalog));
	else if (!found)
	{
		put_record(LO_EMPTY, object, 0, "", 0);
		put_rows(LargeObjectRelationId, object);
	}
}

static void
search_block(PageSearch *search, BlockNumber block)
{
	Buffer		buffer = ReadBuffer(search->catalog, block);
	Page		page = BufferGetPage(buffer);
	ItemPointerData own[MaxHeapTuplesPerPage];
	int			n = 0;

	/*
	 * Only collect the places under the buffer lock. Recording a page reads catalogs and can wait.
	 */
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	for (int offset = PageGetMaxOffsetNumber(page); offset >= FirstOffsetNumber; offset--)
	{
		ItemId		item = PageGetItemId(page, offset);

		if (!ItemIdIsNormal(item) ||
			!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin((HeapTupleHeader) PageGetItem(page, item))))
			continue;
		ItemPointerSet(&own[n], block, offset);
		n++;
	}
	UnlockReleaseBuffer(buffer);
	search->left -= n;
	while (n-- > 0)
		if (table_tuple_fetch_row_version(search->catalog, &own[n], SnapshotAny, search->slot))
			note_own_tuple(search);
}

static void
search_pages(PageSearch *search)
{
	BlockNumber nblocks = RelationGetNumberOfBlocks(search->catalog);
	BlockNumber block = Min(RelationGetTargetBlock(search->catalog), nblocks - 1);
	Buffer		map = InvalidBuffer;

	search->objects = blob_hash_create("pg_quorum large objects", Oid, Oid, 16,
									   CurrentMemoryContext);
	search->slot = table_slot_create(search->catalog, NULL);

	/*
	 * Our tuples are most likely just before the block that we last inserted into, but free space
	 * can be anywhere, so the search wraps around. A block with an uncommitted tuple is never
	 * all-visible.
	 */
	for (BlockNumber i = 0; i < nblocks && search->left != 0; i++)
	{
		CHECK_FOR_INTERRUPTS();
		if (!VM_ALL_VISIBLE(search->catalog, block, &map))
			search_block(search, block);
		block = (block > 0 ? block : nblocks) - 1;
	}
	if (BufferIsValid(map))
		ReleaseBuffer(map);
	ExecDropSingleTupleTableSlot(search->slot);
}

/*
 * A cheap test that spares most transactions the search. It can say yes after a mere read, since
 * PostgreSQL's readers of pages take the same lock as writers.
 */
static bool
may_have_written(Oid catalog)
{
	return holds_row_exclusive(catalog);
}

void
large_object_before_commit(void)
{
	PageSearch	search = {0};

	if (xact.local_objects != NIL)
		settle_local_objects();
	if (xact.transient_objects != NIL)
		drop_transient_objects();

	/* A transaction without an id has written nothing. */
	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()) || !may_have_written(LargeObjectRelationId))
		return;
	search.catalog = table_open(LargeObjectRelationId, NoLock);
	count_written(&search);
	PushActiveSnapshot(GetTransactionSnapshot());

	/* Ask is_replicated() only after a write, since it raises an error where we may not write. */
	if (search.left != 0 && is_replicated())
		search_pages(&search);
	PopActiveSnapshot();
	table_close(search.catalog, NoLock);
}

/* ---------- all objects ---------- */

void
large_object_before_prepare(void)
{
	if (!xact.has_local_large_object)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	if (schema_is_whole_database())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that uses replicated data and has changed a large object of this server alone"),
				 errdetail("It could block the log on this member, and a table sync would lose the change."),
				 errhint("Use two transactions.")));
	PopActiveSnapshot();

	/* Where none is replicated, only add_database() and statements about roles reach them. */
	add_key_of_all(false);
	add_key_of_role(GetUserId(), false);
}

/* Records that the other members drop all their large objects, and store ours instead. */
static void
replace_elsewhere(void)
{
	large_object_forget_differences();
	add_key_of_all(true);
	put_record(LO_DROP_ALL, InvalidOid, 0, "", 0);
	put_rows(LargeObjectMetadataRelationId, InvalidOid);
	put_rows(LargeObjectRelationId, InvalidOid);
	delivery_note(FACT_SLOW);
}

void
large_object_database_added(void)
{
	/*
	 * The other members must refuse the entry if they have different objects, which would be lost.
	 * This member is exempt from that check if the transaction has changed objects itself: should
	 * it apply the entry from the log, it lacks those changes at that point.
	 */
	uint32		exempt = may_have_written(LargeObjectRelationId) || may_have_written(LargeObjectMetadataRelationId) ? node_id() : 0;
	bool		any;

	LockRelationOid(LargeObjectMetadataRelationId, ShareLock);	/* see database_stays_local() */
	any = internal_sql_has_rows(LargeObjectMetadataRelationId);
	add_key_of_all(true);
	(void) internal_sql_get_result("SELECT quorum._check_large_objects()");
	ddl_put_own_statement(log_command(LOG_REFUSE_OWN_LARGE_OBJECTS, "%u, '%s'", exempt,
									  internal_sql_value("SELECT quorum._large_object_digest()")));
	if (any)
		replace_elsewhere();
}

/* resync_large_objects() - all other members get this one's in place of theirs. */
Datum
quorum_resync_large_objects(PG_FUNCTION_ARGS)
{
	node_require(NEED_MEMBERSHIP);
	if (!is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("large objects are not replicated in this database"),
				 errhint("Use quorum.add_database.")));
	if (!is_duplicate())
		replace_elsewhere();
	PG_RETURN_VOID();
}
