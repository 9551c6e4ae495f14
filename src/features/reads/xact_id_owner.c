/*-------------------------------------------------------------------------
 *
 * xact_id_owner.c
 *		Proving which role owns a transaction id.
 *
 * While a transaction's origin cannot be reached, the answer "aborted" has to
 * be made true (node/raft_worker/xact_status.c). Only the transaction's own role, its
 * members and quorum_admin may cause that; but no other member has heard of
 * the transaction, so its id has to say it. Its text ends with a code over
 * number and role, with the key of causal tokens:
 *
 *		node-incarnation-counter-code		code: 16 hexadecimal digits
 *
 * The code can confirm a given role but does not reveal it, so ids may be
 * shown to others. Without it (the cluster had no key yet) an id can be
 * queried but not aborted.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/acl.h"

#include "features/reads/token.h"
#include "features/reads/read.h"
#include "lib/tuple_scan.h"
#include "node/node.h"
#include "lib/backend_util.h"

static void
make_code(RaftXactId xact_id, const char *role, const uint8 *key, char code[NODE_XACT_CODE_LEN])
{
	uint8		bytes[EVP_MAX_MD_SIZE];
	unsigned int len = 0;
	char		buf[64 + NAMEDATALEN];

	snprintf(buf, sizeof(buf), "xact %u %u " UINT64_FORMAT " %s", xact_id.node, xact_id.incarnation,
			 (uint64) xact_id.counter, role);
	code[0] = '\0';
	if (HMAC(EVP_sha256(), key, TOKEN_KEY_LEN, (const uint8 *) buf, strlen(buf), bytes, &len) == NULL)
		return;
	for (int i = 0; i < (NODE_XACT_CODE_LEN - 1) / 2; i++)
		sprintf(code + 2 * i, "%02x", bytes[i]);
}

/* node_xact_id_code. Empty outside a transaction: catalogs cannot be read there. */
void
xact_id_code(RaftXactId xact_id, char code[NODE_XACT_CODE_LEN])
{
	const uint8 *key = IsTransactionState() ? token_key_load() : NULL;

	code[0] = '\0';
	if (key != NULL)
		make_code(xact_id, GetUserNameFromId(GetOuterUserId(), false), key, code);
}

/* Is this the transaction of a role of this cluster; with only_mine, of one whose privileges we have? */
static bool
is_of_a_role(RaftXactId xact_id, const char *code, bool only_mine)
{
	const uint8 *key = token_key_load();

	if (key == NULL || strlen(code) != NODE_XACT_CODE_LEN - 1)
		return false;
	foreach_tuple(row, catalog_scan(AuthIdRelationId, InvalidOid))
	{
		Form_pg_authid role = tuple_form(Form_pg_authid, row);
		char		expected[NODE_XACT_CODE_LEN];

		if (only_mine && !has_privs_of_role(GetUserId(), role->oid))
			continue;
		make_code(xact_id, NameStr(role->rolname), key, expected);
		if (strlen(expected) == strlen(code) && CRYPTO_memcmp(expected, code, strlen(code)) == 0)
			return true;
	}
	return false;
}

bool
xact_id_may_abort(RaftXactId xact_id, const char *code)
{
	return is_quorum_admin() || is_of_a_role(xact_id, code, true);
}

/* Another cluster has another key. The id of a role that was renamed or dropped looks the same. */
bool
xact_id_may_be_foreign(RaftXactId xact_id, const char *code)
{
	return code[0] != '\0' && !is_of_a_role(xact_id, code, false);
}
