/*-------------------------------------------------------------------------
 *
 * former_log.c
 *		What a running server must forget when its cluster is dissolved.
 *
 * Its next cluster may have a shorter log, so a log index that is kept in
 * memory would make a process wait for an entry that does not come. Those in
 * shared memory are set up by node_init_index(). A process that keeps one
 * beyond a transaction keeps node_log_number() with it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/shared_state.h"

/* See node.h. The commit index goes first: the apply worker looks for what is between. */
void
node_forget_progress(void)
{
	pg_atomic_write_u64(&node_shared->commit_index, 0);
	pg_memory_barrier();
	for (int i = 0; i < node_shared->nindexes; i++)
		pg_atomic_write_u64(node_shared->indexes[i], 0);
	for (int i = 0; i < NODE_COMMIT_ORDER_RING; i++)
		pg_atomic_write_u64(&node_shared->commits[i].index, 0);
	pg_atomic_fetch_add_u32(&node_shared->log_number, 1);
}

void
node_init_index(pg_atomic_uint64 *index)
{
	if (node_shared->nindexes == lengthof(node_shared->indexes))
		elog(FATAL, "too many log indexes in shared memory");
	pg_atomic_init_u64(index, 0);
	node_shared->indexes[node_shared->nindexes++] = index;
}

uint32
node_log_number(void)
{
	return node_shared ? pg_atomic_read_u32(&node_shared->log_number) : 0;
}
