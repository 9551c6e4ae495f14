/*-------------------------------------------------------------------------
 *
 * plain_text.h
 *		Whether this member may still talk in plain text to libraries before 1.4.
 *
 * That ends when the cluster's version is 1.4. The tables cannot be relied on to
 * say so: a new member has yet to copy them, a crash can lose their last
 * commits, and the Raft worker also runs when the database cannot be opened. So
 * the empty file pg_quorum/encrypted says it, too.
 *
 * The file is written before the version is published, and before a new member
 * has its log. It means nothing on a server without a cluster, which writes or
 * removes the file when it gets one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PLAIN_TEXT_H
#define PGQ_PLAIN_TEXT_H

#include "postgres.h"

#define PLAIN_TEXT_ENDED_FILE	"encrypted"

extern bool plain_text_has_ended(void);

/* Write or remove the file. On failure there is a LOG line, and the version alone decides. */
extern void plain_text_set_ended(bool has_ended);

#endif							/* PGQ_PLAIN_TEXT_H */
