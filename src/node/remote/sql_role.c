/*-------------------------------------------------------------------------
 *
 * sql_role.c
 *		Passing the quorum_member password between processes.
 *
 * The Raft worker derives the password from the cluster secret
 * (node/raft_worker/credentials.c), but has no database connection; the apply worker
 * alters the role (member_role.c). The password exists only in shared memory,
 * and changes at every server start.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/lwlock.h"

#include "node/shared_state.h"

/* Called by the Raft worker after reading the secret. */
void
node_sql_role_want(const char *password)
{
	if (pg_atomic_read_u32(&node_shared->sql_role_wanted) != 0 &&
		strcmp(node_shared->sql_password, password) == 0)
		return;
	LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(node_shared->sql_password, password, sizeof(node_shared->sql_password));
	LWLockRelease(node_shared->status_lock);
	pg_atomic_fetch_add_u32(&node_shared->sql_role_wanted, 1);
	node_wake_apply();
}

bool
node_sql_role_ready(void)
{
	uint32		wanted = pg_atomic_read_u32(&node_shared->sql_role_wanted);

	return wanted != 0 && pg_atomic_read_u32(&node_shared->sql_role_set) == wanted;
}

void
node_sql_own_password(char password[NODE_SQL_PASSWORD_LEN])
{
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	strlcpy(password, node_shared->sql_password, NODE_SQL_PASSWORD_LEN);
	LWLockRelease(node_shared->status_lock);
}
