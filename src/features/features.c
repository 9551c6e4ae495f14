/*-------------------------------------------------------------------------
 *
 * features.c
 *		The list of features.
 *
 * Its order is that of the calls, and that of the layers: a feature may include
 * the public headers of those before it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"

extern const Feature role_objects_feature;
extern const Feature clock_feature;
extern const Feature lock_feature;
extern const Feature async_feature;
extern const Feature reads_feature;
extern const Feature sequence_feature;
extern const Feature writer_feature;
extern const Feature databases_feature;
extern const Feature feed_feature;
extern const Feature subscription_feature;
extern const Feature two_phase_feature;
extern const Feature standby_feature;
extern const Feature register_feature;
extern const Feature maintenance_feature;
extern const Feature saga_feature;
extern const Feature history_feature;
extern const Feature settings_feature;
extern const Feature monitor_feature;
extern const Feature old_names_feature;

const Feature *const features[] = {
	&role_objects_feature,
	&clock_feature,
	&lock_feature,
	&async_feature,
	&reads_feature,				/* reads wait before sequence executes a COPY */
	&sequence_feature,
	&writer_feature,
	&databases_feature,			/* a new cluster needs its writer first */
	&feed_feature,
	&subscription_feature,		/* sees the records that sequence and feed add */
	&two_phase_feature,			/* waits for other servers, after locks are released */
	&standby_feature,			/* likewise, and without a time limit */
	&register_feature,
	&maintenance_feature,
	&saga_feature,
	&history_feature,
	&settings_feature,
	&monitor_feature,
	&old_names_feature,			/* in src/upgrade; needs the settings of the others */
	NULL
};
