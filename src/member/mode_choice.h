/*-------------------------------------------------------------------------
 *
 * mode_choice.h
 *		Which writers and databases a new cluster gets.
 *
 * The rule is that a whole database which is replicated behaves as on one server. So a cluster
 * from quorum.peers has one writer and all databases, and quorum.add_database() appoints one
 * writer. An explicit value of quorum.writers or quorum.databases wins over that rule.
 *
 * The settings never change a cluster that exists. Its mode is in quorum._writer and
 * quorum._databases. quorum._wants_all_databases() makes the same prediction in SQL.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MODE_CHOICE_H
#define PGQ_MODE_CHOICE_H

#include "postgres.h"

typedef enum ModeChoice
{
	CHOICE_AUTO,
	CHOICE_ALL,
	CHOICE_ONE					/* one writer, or only the home database */
} ModeChoice;

/* The settings, each a ModeChoice. features/writer and features/databases define them. */
extern int	quorum_writers;
extern int	quorum_databases;

/* Do the settings alone ask for one writer? Replicating all databases needs that. */
#define choice_asks_for_one_writer() \
	(quorum_writers == CHOICE_ONE || \
	 (quorum_writers == CHOICE_AUTO && quorum_databases == CHOICE_ALL))

/* What a cluster gets that this server founds now, by quorum.peers or by a call. */
extern bool choice_gives_one_writer(void);
extern bool choice_gives_all_databases(void);

/* Is a server that has yet to get its tables, and so to learn the mode, meant for all databases? */
extern bool choice_expects_all_databases(bool has_peers);

#endif							/* PGQ_MODE_CHOICE_H */
