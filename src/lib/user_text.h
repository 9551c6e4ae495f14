/*-------------------------------------------------------------------------
 *
 * user_text.h
 *		Parsing the definition of a user's object with a superuser's rights.
 *
 * A definition that has been accepted once must be accepted again, although its
 * owner may lack the privileges to issue it. So it runs behind
 * user_code_begin_for(), where users' functions have the owner's rights. That
 * leaves the literals in it: their input checks the constraints of domains,
 * which can call pg_read_file() just as well. Such constraints are hidden
 * meanwhile; the literals were checked when the object was first created.
 *
 * Both calls belong in the same transaction, so that no other sees a change.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_USER_TEXT_H
#define PGQ_USER_TEXT_H

/*
 * These have to be repeated for constraints that were created since. The second
 * hides all of users' domains, for as long as the functions, rows or privileges
 * that a check needs may be missing.
 */
extern void user_text_hide_checks(void);
extern void user_text_hide_all_checks(void);

extern void user_text_show_checks(void);

#endif							/* PGQ_USER_TEXT_H */
