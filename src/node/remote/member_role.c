/*-------------------------------------------------------------------------
 *
 * member_role.c
 *		Management of the quorum_member role.
 *
 * The role is a superuser, because members read all of each other's tables,
 * run schema statements as their authors, and read password verifiers. This
 * grants nothing new: anyone who holds the cluster secret can already append
 * log entries. The password changes at every server start, is known only to
 * members, and is stored as a SCRAM verifier.
 *
 * Each member creates the role locally; it is not replicated. Setting the
 * password is idempotent, so it is simply repeated after a crash.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "fmgr.h"
#include "libpq/crypt.h"
#include "utils/acl.h"
#include "utils/builtins.h"

#include "executor/spi.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "node/remote/member_role.h"
#include "node/node.h"
#include "node/shared_state.h"

PG_FUNCTION_INFO_V1(quorum_member_proof);

/* Outside a cluster the role can be dropped or changed, so it is checked when membership begins. */
void
member_role_work(void)
{
	static bool is_checked = false; /* by this process, during the present membership */
	char		password[NODE_SQL_PASSWORD_LEN];
	uint32		version = pg_atomic_read_u32(&node_shared->sql_role_wanted);
	const bool	is_member = node_in_cluster();
	const char *stored;
	const char *why;
	SavedRole	saved;
	bool		exists;

	is_checked &= is_member;
	if (version == 0 ||
		(version == pg_atomic_read_u32(&node_shared->sql_role_set) && is_checked == is_member))
		return;

	/*
	 * We read the version before the password, so a concurrent change at
	 * worst causes the new password to be set twice.
	 */
	pg_read_barrier();
	node_sql_own_password(password);
	jobworker_start_xact();
	exists = OidIsValid(get_role_oid(MEMBER_ROLE, true));
	stored = get_role_password(MEMBER_ROLE, &why);
	internal_sql_begin(&saved);
	if (stored == NULL || plain_crypt_verify(MEMBER_ROLE, stored, password, &why) != STATUS_OK)
		internal_sql_run(psprintf("%s ROLE " MEMBER_ROLE " %s PASSWORD %s",
								  exists ? "ALTER" : "CREATE", exists ? "" : "LOGIN SUPERUSER",
								  quote_literal_cstr(encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256,
																	  MEMBER_ROLE, password))),
						 0, NULL, NULL, NULL, SPI_OK_UTILITY);
	internal_sql_end(&saved);
	jobworker_commit_xact();
	is_checked = is_member;
	explicit_bzero(password, sizeof(password));
	pg_atomic_write_u32(&node_shared->sql_role_set, version);
	node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

char *
member_proof(const char *password, const char *nonce)
{
	char	   *text = psprintf("pg_quorum member %s", nonce);
	uint8		mac[EVP_MAX_MD_SIZE];
	unsigned int len = 0;

	if (HMAC(EVP_sha256(), password, (int) strlen(password), (const uint8 *) text, strlen(text),
			 mac, &len) == NULL)
		ereport(ERROR, (errmsg("could not compute a keyed hash")));
	return as_hex(mac, len);
}

/*
 * _member_proof(nonce) - proves to a client that this server is a member.
 * Members of all versions begin with this call, and the privilege for it tells
 * them from a client that only has their application_name.
 */
Datum
quorum_member_proof(PG_FUNCTION_ARGS)
{
	char	   *nonce = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char		password[NODE_SQL_PASSWORD_LEN];

	node_require_loaded();
	frame_is_trusted = frame_active;
	node_sql_own_password(password);
	PG_RETURN_TEXT_P(cstring_to_text(member_proof(password, nonce)));
}
