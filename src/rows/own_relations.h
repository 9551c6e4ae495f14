/*-------------------------------------------------------------------------
 *
 * own_relations.h
 *		Checks of statements that name the extension's relations, or prepared transactions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_RELATIONS_H
#define PGQ_OWN_RELATIONS_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* These two take a list of CompatPermission that PostgreSQL has accepted. */
extern bool own_rights_check(List *permissions, bool report);
extern void known_state_check(List *permissions);

/* False: no check below can fail. */
extern bool known_state_is_doubtful(void);

/* For a function whose answer only a running member knows. */
extern void known_state_check_call(const char *what);

/* Before pg_prepared_xacts is read, and before finishing what may be the cluster's. */
extern void known_state_check_listing(bool may_have_any);
extern void known_state_check_finish(void);

/*
 * ---------- own_statements.c: the changes of our tables and of the catalogs that are refused
 * ----------
 */

extern void own_statements_check_rows(List *permissions);
extern void own_statements_check_truncate(Oid relid);
extern void own_statements_check_definition(Oid relid);

/*
 * Is the present statement a client's, and not the extension's? For the second, the client has also
 * not asked to change our objects.
 */
extern bool own_statements_is_from_client(void);
extern bool own_statements_are_guarded(void);

/*
 * If a query that has started must not change this catalog on this member alone, the first has
 * row_updated called as a trigger for each row. The second raises 0A000.
 */
extern void own_statements_watch_catalog(EState *estate, Oid relid, PGFunction row_updated);
extern _Noreturn void own_statements_refuse_catalog(Oid relid);

/* The table that this relation is, stands in for or is an index of, if that is one of ours. */
extern Oid	own_table_of(Oid relid);

/*
 * From fmgr_hook. A function of ours may write the tables only if it passes that hook, as one with
 * a SET clause does. The call at the end does not throw.
 */
extern bool own_statements_must_see_call(Oid function);
extern void own_statements_call_begins(Oid function);
extern void own_statements_call_ends(void);

/* Is one of the running calls that have passed that hook of a function of ours? */
extern bool own_statements_in_own_function(void);

/* ---------- home_only.c: what a further database refuses with 0A000 ---------- */

/* Call it only in a further database. */
extern void home_only_check_relations(List *permissions);

/* Before a function is called. If home_only_function() is true, the planner must not inline it, or the check would be missed. */
extern void home_only_check_call(Oid function);
extern bool home_only_function(Oid function);

#endif							/* PGQ_OWN_RELATIONS_H */
