/*-------------------------------------------------------------------------
 *
 * follow_voters.c
 *		See follow_voters.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/register/follow_voters.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/node.h"
#include "node/remote/member_conn.h"

#define REGISTERS_PATIENCE_US	INT64CONST(20000000)
#define REGISTERS_MIN_ATTEMPTS	4	/* one step can outlast that patience */
#define REGISTERS_STEP_MS		600000

void
registers_follow_voters(int elevel)
{
	int64		deadline_us = node_monotonic_us() + REGISTERS_PATIENCE_US;
	Oid			config = relid_by_name("quorum", "register_config");
	bool		in_use = OidIsValid(config) && internal_sql_has_rows(config);
	int			attempts = 0;

	/* Each step is a transaction. The leader takes the same ones, and may be first. */
	while (in_use)
	{
		int			n;
		MemberAnswer *step = member_query_cluster("pg_quorum query", list_make1(quorum_node_name),
												  "SELECT quorum._register_reconfigure() OR old_voters <> new_voters "
												  "OR new_voters <> ARRAY(SELECT node_id FROM quorum.members WHERE is_voter ORDER BY 1) "
												  "FROM quorum.register_config", REGISTERS_STEP_MS, &n);
		bool		answered = n == 1 && step->rows != NULL;

		if (answered && (step->rows->n == 0 || strcmp(member_value(step->rows, 0, 0), "f") == 0))
			return;
		if (++attempts > REGISTERS_MIN_ATTEMPTS && node_monotonic_us() > deadline_us)
		{
			ereport(elevel,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("gave up waiting until the registers are carried over to the current voters"),
					 n == 1 && !answered ? errdetail_internal("%s", step->message) : 0,
					 errhint("It continues in the background, and needs half of the former voters; see quorum.members.")));
			return;
		}
		node_pause(10L);
	}
}
