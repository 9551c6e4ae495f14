/*-------------------------------------------------------------------------
 *
 * formation.h
 *		Becoming a member by quorum.peers.
 *
 * The Raft worker of a server without a cluster asks the peers and decides what
 * to do (raft_worker/discover.c). The set-up worker does it, by the functions
 * that an administrator would call (cluster/setup.c).
 *
 * A new cluster is "being founded" until a majority of the list votes, and takes
 * no writes of clients so long. Otherwise its first members could acknowledge a
 * write, lose their disks, and found another cluster.
 *
 * Shared state is NodeShared.formation, all atomics. The file pg_quorum/founding
 * carries `founding` over a restart; it is written before the log is.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FORMATION_H
#define PGQ_FORMATION_H

#include "postgres.h"

typedef enum FormationAction
{
	FORMATION_WAIT = 0,			/* quorum.status says why */
	FORMATION_CREATE,
	FORMATION_JOIN,
	FORMATION_JOIN_FOUNDING		/* a cluster that is being founded */
} FormationAction;

typedef enum Founding
{
	FOUNDING_OVER = 0,
	FOUNDING_CLOSED,			/* no server is to join yet */
	FOUNDING_OPEN
} Founding;

/* When shared memory is made. */
extern void formation_init(void);

/* Until the set-up has created the extension, the database would act as a plain one. */
extern void formation_note_extension(bool exists);
extern void formation_await_extension(void);

/* Has this client come in without it? Then what needs the cluster is refused, unless `setting` is off. */
extern bool formation_lacks_extension(void);
extern void formation_report_no_extension(const char *setting);

/* peer: the entry of quorum_peers to join through. */
extern void formation_decide(FormationAction action, int peer);
extern FormationAction formation_take_decision(int *peer);

/*
 * The name of the bootstrap superuser, which a new server has to share. The Raft worker cannot read
 * the catalog, so the apply worker publishes the name, in a transaction, before the others start.
 */
extern void formation_publish_superuser(void);
extern void formation_copy_superuser(char name[NAMEDATALEN]);

extern Founding formation_founding(void);
extern void formation_set_founding(Founding founding);

#endif							/* PGQ_FORMATION_H */
