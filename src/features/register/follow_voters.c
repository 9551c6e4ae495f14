/*-------------------------------------------------------------------------
 *
 * follow_voters.c
 *		Carrying registers over to the current voters when membership changes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/register/register.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/remote/member_conn.h"

#define REGISTERS_PATIENCE_US	INT64CONST(20000000)
#define REGISTERS_MIN_ATTEMPTS	4	/* one step can outlast that patience */
#define REGISTERS_STEP_MS		600000

/* Could the registers be carried over with that member, but never without it? The ids of removed ones do not return. */
static bool
is_needed(const char *member)
{
	return internal_sql_value("SELECT 1 FROM quorum.register_config JOIN quorum.status USING (cluster_id), "
							  "LATERAL (VALUES (old_voters, (cardinality(old_voters) + 1) / 2), "
							  "(nullif(new_voters, old_voters), cardinality(new_voters) / 2 + 1)) s(ids, needed), "
							  "LATERAL (SELECT count(*), count(*) FILTER (WHERE m.node_name <> $1) "
							  "FROM quorum.members m WHERE m.node_id = ANY (ids)) c(present, staying) "
							  "WHERE ids IS NOT NULL HAVING bool_and(present >= needed) AND bool_or(staying < needed)",
							  SQL_TEXT(member)) != NULL;
}

static void
give_up(const char *leaving, const char *cause)
{
	if (leaving != NULL && is_needed(leaving))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("member \"%s\" is needed until the registers are carried over to the current voters", leaving),
				 cause != NULL ? errdetail_internal("%s", cause) : 0,
				 errhint("Let the members log in to each other's SQL ports, and repeat the call. "
						 "If that member is lost, stop all but one, and call quorum.force_new_cluster there.")));
	ereport(leaving == NULL ? ERROR : WARNING,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("gave up waiting until the registers are carried over to the current voters"),
			 cause != NULL ? errdetail_internal("%s", cause) : 0,
			 errhint("It continues in the background, and needs half of the former voters; see quorum.members.")));
}

static void
carry_over(const char *leaving)
{
	int64		deadline_us = node_monotonic_us() + REGISTERS_PATIENCE_US;
	int			attempts = 0;

	/* Each step is a transaction. The leader takes the same ones, and may be first. */
	for (;;)
	{
		int			n;
		MemberAnswer *step = member_query_cluster("pg_quorum query", list_make1(quorum_node_name),
												  "SELECT quorum._register_reconfigure() OR old_voters <> new_voters "
												  "OR new_voters <> ARRAY(SELECT node_id FROM quorum.members WHERE is_voter ORDER BY 1) "
												  "OR cluster_id <> (SELECT cluster_id FROM quorum.status) "
												  "FROM quorum.register_config", REGISTERS_STEP_MS, &n);
		bool		answered = n == 1 && step->rows != NULL;

		if (answered && (step->rows->n == 0 || strcmp(member_value(step->rows, 0, 0), "f") == 0))
			return;
		if (++attempts > REGISTERS_MIN_ATTEMPTS && node_monotonic_us() > deadline_us)
		{
			give_up(leaving, n == 1 && !answered ? step->message : NULL);
			return;
		}
		node_pause(10L);
	}
}

void
registers_follow_voters(const char *leaving)
{
	Oid			config = relid_by_name("quorum", "register_config");

	if (!OidIsValid(config) || !internal_sql_has_rows(config))
		return;

	/* Carrying over leaves a new member without the values that a majority has anyway. */
	if (leaving == NULL)
		register_check_again();
	carry_over(leaving);
	if (leaving == NULL)
		register_check_wait(node_monotonic_us() + REGISTERS_PATIENCE_US);
}
