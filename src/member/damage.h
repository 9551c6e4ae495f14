/*-------------------------------------------------------------------------
 *
 * damage.h
 *		Errors that suggest damaged files, and what this member has concluded from them.
 *
 * Any process leaves such an error in shared memory, under a spinlock. The scheduler looks for
 * the table that the error concerns, and publishes the conclusion (repair/damaged_files.c). A
 * crash forgets both, but the scheduler finds the conclusion again in the table quorum._damage.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_DAMAGE_H
#define PGQ_MEMBER_DAMAGE_H

#include "postgres.h"

#define CAUSE_DAMAGED_FILES 0x4000

/* The texts are in the encoding of the database. */
typedef struct DamageError
{
	Oid			database;		/* InvalidOid: there is no error */
	bool		names_relation; /* the message has the name or the file of a relation */
	char		message[256];
	char		place[1024];	/* the context of the error, and the statement */
} DamageError;

extern void damage_shmem_init(void);

/* Has PostgreSQL's own code for tables or indexes found a file to be corrupt, or missing? */
extern bool damage_is_shown_by(const ErrorData *edata);

/* Keeps the error if it is of that kind. Does not throw. */
extern void damage_note_error(const ErrorData *edata);

/* Copies one of the errors that wait, and removes it. With NULL, only says whether one waits. */
extern bool damage_take_error(DamageError *error);

/* The scheduler publishes these facts. Reading them takes no lock, as the HTTP thread needs. */
extern void damage_publish(bool has_damaged_files, bool deters_readers);
extern bool damage_is_in_files(void);
extern bool damage_deters_readers(void);

#endif							/* PGQ_MEMBER_DAMAGE_H */
