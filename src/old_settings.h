/*-------------------------------------------------------------------------
 *
 * old_settings.h
 *		Names that settings had in earlier releases.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OLD_SETTINGS_H
#define PGQ_OLD_SETTINGS_H

/* Call after all other settings are defined. */
extern void old_settings_define(void);

#endif							/* PGQ_OLD_SETTINGS_H */
