/*-------------------------------------------------------------------------
 *
 * mode_choice.c
 *		See mode_choice.h.
 *
 * The founder asks for MEMBER_FOUNDING, and not whether quorum.peers is set. After pg_upgrade,
 * quorum.force_new_cluster() founds an existing cluster again, which has to keep its mode.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "member/mode_choice.h"
#include "member/state.h"

#define NEVER_HAD_TABLES \
	(MEMBER_STATE_BIT(MEMBER_AWAITING_PEERS) | MEMBER_STATE_BIT(MEMBER_EMPTY))

int			quorum_writers = CHOICE_AUTO;
int			quorum_databases = CHOICE_AUTO;

static bool
has_all_databases(bool is_by_peers)
{
	if (quorum_databases != CHOICE_AUTO)
		return quorum_databases == CHOICE_ALL;
	return is_by_peers && quorum_writers != CHOICE_ALL;
}

bool
choice_gives_one_writer(void)
{
	return choice_asks_for_one_writer() ||
		(quorum_writers == CHOICE_AUTO && member_is(MEMBER_FOUNDING));
}

bool
choice_gives_all_databases(void)
{
	return has_all_databases(member_is(MEMBER_FOUNDING));
}

bool
choice_expects_all_databases(bool has_peers)
{
	return has_all_databases(has_peers && member_first_of(NEVER_HAD_TABLES) != MEMBER_NO_STATE);
}
