/*-------------------------------------------------------------------------
 *
 * sql_role.c
 *		The password by which other members log in here, on its way from the Raft
 *		worker, which has the secret that it comes from (worker/credentials.c), to the
 *		apply worker, which can change a role (session/member_role.c).
 *
 * In shared memory only. A start of the server makes another one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/lwlock.h"

#include "session/shared_state.h"

/* The Raft worker: the secret was read. */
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

/*
 * The apply worker. The number is read first: should the password change in between,
 * the role gets the new one, counts as having the old one, and gets it once more.
 */
bool
node_sql_role_due(char password[NODE_SQL_PASSWORD_LEN], uint32 *version)
{
	*version = pg_atomic_read_u32(&node_shared->sql_role_wanted);
	if (*version == pg_atomic_read_u32(&node_shared->sql_role_set))
		return false;
	pg_read_barrier();
	node_sql_own_password(password);
	return true;
}

void
node_sql_role_done(uint32 version)
{
	pg_atomic_write_u32(&node_shared->sql_role_set, version);
}
