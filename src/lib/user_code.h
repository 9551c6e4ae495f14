/*-------------------------------------------------------------------------
 *
 * user_code.h
 *		The door to users' code, and the guard behind it.
 *
 * Much of PostgreSQL runs code that an owner has chosen, with the rights of
 * the caller. Opening an index, a partitioned table or a domain, and
 * planning a query, evaluate immutable functions of their definitions. Parsing
 * a literal checks the domains in its type. So whatever the extension does
 * with a user's object or text is enclosed in user_code_begin() and
 * user_code_end().
 *
 * In the extension's processes (process_frame.h) a guard checks the result:
 * a function that no superuser owns is never entered with a superuser's rights.
 * Behind the door it then runs as the object's owner or, if that is a superuser,
 * as its own owner. Anywhere else it is an error. When such a function returns,
 * settings, temporary objects and cursors are as before; its advisory locks end
 * with the transaction. Ordinary sessions have no guard, and pay nothing for it.
 *
 * After an error the abort of the (sub)transaction restores everything.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_USER_CODE_H
#define PGQ_USER_CODE_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "fmgr.h"
#include "nodes/parsenodes.h"

typedef struct SavedRole
{
	Oid			user;
	int			sec_context;
	int			nest_level;
	bool		keep_settings;	/* no code of users runs */
} SavedRole;

/* ---------- the door ---------- */

/*
 * Continue as that role: as a security-restricted operation, with the safe
 * search_path, and as for the queries of foreign keys without FORCE ROW LEVEL
 * SECURITY. In the extension's processes this is cheap enough for each row.
 */
extern void user_code_begin(SavedRole *saved, Oid owner);

/*
 * Keep the current rights, for work that the owner might not be allowed, such
 * as creating its objects. Users' functions run as the owner. Built-in ones do
 * not, so users' text needs user_text.h.
 */
extern void user_code_begin_for(SavedRole *saved, Oid owner);

extern void user_code_end(const SavedRole *saved);

/* Like user_code_begin_for(), across transactions: until it is called with InvalidOid. */
extern void user_code_act_for(Oid owner);

extern Oid	user_code_owner_of(Oid relid);

/* Do these expressions call anything that is not built in? */
extern bool user_code_is_called(const List *expressions);

/* ---------- the guard (hooks.c) ---------- */

extern void user_code_define_settings(void);

/* The owner behind whose door this query has to be planned, or InvalidOid. */
extern Oid	user_code_planning_owner(const Query *query);

/* needs_fmgr_hook and fmgr_hook */
extern bool user_code_is_guarded(Oid function);
extern void user_code_guard(FmgrInfo *function);

extern void user_code_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);
extern void user_code_transaction_end(void);

#endif							/* PGQ_USER_CODE_H */
