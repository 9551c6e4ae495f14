/*-------------------------------------------------------------------------
 *
 * consistency.h
 *		The public header of src/consistency: all that other folders may use.
 *		See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CONSISTENCY_H
#define PGQ_CONSISTENCY_H

#include "postgres.h"

#include "consistency/idempotency.h"
#include "consistency/read.h"
#include "consistency/role_quota.h"
#include "consistency/token.h"
#include "consistency/write.h"
#include "consistency/xact_status_sql.h"

#endif							/* PGQ_CONSISTENCY_H */
