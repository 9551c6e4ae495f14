/*-------------------------------------------------------------------------
 *
 * session.h
 *		The public header of src/node: all that other folders may use. See
 *		README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SESSION_H
#define PGQ_SESSION_H

#include "postgres.h"

#include "membership/log_secrets.h"
#include "node/remote/member_conn.h"
#include "node/remote/member_role.h"
#include "node/node.h"
#include "node/readindex.h"
#include "node/report.h"
#include "node/shared_state.h"
#include "node/starting.h"
#include "node/stats.h"
#include "node/version.h"
#include "lib/wait_events.h"

#endif							/* PGQ_SESSION_H */
