/*-------------------------------------------------------------------------
 *
 * whole_check.h
 *		Certifies a payload in one call, for tests that are not about the budget.
 *
 *-------------------------------------------------------------------------
 */
#ifndef WHOLE_CHECK_H
#define WHOLE_CHECK_H

#include "entry/certify.h"

/* True if the payload passes. The map is left with a budget that has no practical limit. */
static inline bool
whole_check(CertMap *map, const void *payload, size_t len, CertConflict *conflict)
{
	(void) cert_begin_iteration(map, UINT32_MAX);
	return cert_check_some(map, (RaftXactId) {0}, payload, len, conflict) == CERT_PASSED;
}

#endif							/* WHOLE_CHECK_H */
