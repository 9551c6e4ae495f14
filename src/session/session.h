/*-------------------------------------------------------------------------
 *
 * session.h
 *		The public header of src/session: all that other folders may use. See
 *		README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SESSION_H
#define PGQ_SESSION_H

#include "postgres.h"

#include "session/log_secrets.h"
#include "session/member_conn.h"
#include "session/member_role.h"
#include "session/node.h"
#include "session/readindex.h"
#include "session/report.h"
#include "session/shared_state.h"
#include "session/starting.h"
#include "session/stats.h"
#include "session/version.h"
#include "session/wait_events.h"

#endif							/* PGQ_SESSION_H */
