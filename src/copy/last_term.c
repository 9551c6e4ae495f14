/*-------------------------------------------------------------------------
 *
 * last_term.c
 *		See last_term.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/indexing.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "copy/last_term.h"
#include "node/node.h"
#include "node/raft_worker/former_member.h"

#define SQL_CLUSTER_OF(member)	SQL_ARG(UUIDOID, PointerGetDatum((member).cluster_id))

static const TableShape last_term_shape = {true, {UUIDOID, INT8OID, INT8OID}};

/* Without the executor, which refuses to delete from a published table that has no key. */
void
last_term_note(uint64 index, uint64 term)
{
	FormerMember self;
	bool		knows_cluster = former_member_read(&self);
	Datum		values[] = {PointerGetDatum(self.cluster_id), UInt64GetDatum(term), UInt64GetDatum(index)};
	bool		nulls[lengthof(values)] = {false};
	Oid			relid = relid_by_name("quorum", "_last_term");
	Relation	rel;

	/* After a dissolution the extension may be dropped, also while we wait for the lock. */
	if (!OidIsValid(relid) || (rel = try_table_open(relid, RowExclusiveLock)) == NULL)
		return;
	if (!knows_cluster || internal_sql_value("SELECT 1 FROM quorum._last_term WHERE cluster_id = $1 AND term = $2",
											 SQL_CLUSTER_OF(self), SQL_INT8(term)) == NULL)
	{
		(void) internal_sql_delete_rows(relid, RowExclusiveLock);
		if (knows_cluster)
			CatalogTupleInsert(own_table_check(rel, &last_term_shape),
							   own_table_form_tuple(rel, lengthof(values), values, nulls));
	}
	table_close(rel, NoLock);
}

bool
last_term_is_known(void)
{
	return internal_sql_value("SELECT 1 FROM quorum._last_term") != NULL;
}

/* The applied index can outlast a dissolution, and a DROP EXTENSION whose transaction creates it again. */
static bool
cluster_state_is_empty(void)
{
	return internal_sql_value("SELECT 1 FROM quorum._version UNION ALL SELECT 1 FROM quorum.replicated_table LIMIT 1") == NULL;
}

RaftTermRun
last_term_of_tables(void)
{
	FormerMember former;
	List	   *noted;

	if (node_applied_index() == 0 || !former_member_read(&former))
		return (RaftTermRun) {0};
	if (internal_sql_value("SELECT 1 FROM quorum._last_term WHERE cluster_id <> $1", SQL_CLUSTER_OF(former)) != NULL ||
		(former.is_copy && cluster_state_is_empty()))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the replicated tables of this server have gone on outside their cluster"),
				 errdetail("Its WAL goes past the point at which the original dissolved its cluster, began or joined another, or dropped the extension."),
				 errhint("Join with a new data directory or another backup, or recover to an earlier time.")));
	noted = internal_sql_column("SELECT unnest(ARRAY[first_index, term]) FROM quorum._last_term");
	if (noted == NIL)
		return (RaftTermRun) {0};
	return (RaftTermRun) {strtoull(linitial(noted), NULL, 10), strtoull(lsecond(noted), NULL, 10)};
}
