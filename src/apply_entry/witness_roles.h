/*-------------------------------------------------------------------------
 *
 * witness_roles.h
 *		Statements on roles, on a witness.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WITNESS_ROLES_H
#define PGQ_WITNESS_ROLES_H

#include "postgres.h"

#include "entry/writeset.h"

extern void witness_follow_roles(const WsRecord *record);

#endif							/* PGQ_WITNESS_ROLES_H */
