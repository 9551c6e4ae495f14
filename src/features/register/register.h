/*-------------------------------------------------------------------------
 *
 * register.h
 *		Checking the registers after a start (register_check.c), taking turns to change one
 *		(register_turn.c), and carrying them over to new voters (follow_voters.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REGISTER_H
#define PGQ_REGISTER_H

#include "node/status.h"

/* May that member's acceptor have forgotten something? */
extern bool register_is_unchecked(const NodeStatus *status, int64 member);

/* Have this member compare its registers, as after a start. */
extern void register_check_again(void);

/* Until it has, or does not reach a member. */
extern void register_check_wait(int64 deadline_us);

typedef struct RegisterTurn RegisterTurn;

extern void register_turn_shmem_init(void);

/* Wait for this session's turn to change that register. NULL: the session goes on without one. */
extern RegisterTurn *register_turn_take(const text *name);
extern void register_turn_end(RegisterTurn *turn);

/* follow_voters.c: Feature.follow_voters */
extern void registers_follow_voters(const char *leaving);

#endif							/* PGQ_REGISTER_H */
