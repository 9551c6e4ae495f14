/*-------------------------------------------------------------------------
 *
 * consistency.h
 *		The public header of src/features/consistency: all that other folders may use.
 *		See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CONSISTENCY_H
#define PGQ_CONSISTENCY_H

#include "postgres.h"

#include "features/consistency/idempotency.h"
#include "features/consistency/read.h"
#include "features/role_objects/role_quota.h"
#include "features/consistency/token.h"
#include "features/consistency/write.h"
#include "features/consistency/xact_status_sql.h"

#endif							/* PGQ_CONSISTENCY_H */
