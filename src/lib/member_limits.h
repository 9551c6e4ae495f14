/*-------------------------------------------------------------------------
 *
 * member_limits.h
 *		How many members a cluster can have, and the sizes of the texts that describe one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_LIMITS_H
#define PGQ_MEMBER_LIMITS_H

#include "postgres.h"

#define NODE_MAX_MEMBERS	64
#define NODE_NAME_LEN		64
#define NODE_ADDRESS_LEN	256
#define NODE_DETAIL_LEN		256

#endif							/* PGQ_MEMBER_LIMITS_H */
