/*-------------------------------------------------------------------------
 *
 * icu_locale.h
 *		One spelling for each locale of ICU.
 *
 * PostgreSQL 15 stores the name of such a locale as it is given, and pg_upgrade keeps it. Later
 * majors store its language tag: en-US for en_US, and de-u-co-phonebk for de@collation=phonebook.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_ICU_LOCALE_H
#define PGQ_PG_ICU_LOCALE_H

#include "postgres.h"

/* Only the majors that store tags have this. Its header would need those of ICU. */
[[gnu::weak]] extern char *icu_language_tag(const char *loc_str, int elevel);

/* The result can be compared only with others of the same major. */
static inline const char *
icu_locale_tag(const char *name)
{
	char	   *tag = icu_language_tag != NULL ? icu_language_tag(name, DEBUG1) : NULL;

	if (tag == NULL)
		tag = pstrdup(name);
	for (char *c = tag; *c != '\0'; c++)
		*c = *c == '_' ? '-' : (char) pg_ascii_tolower((unsigned char) *c);
	return tag;
}

#endif							/* PGQ_PG_ICU_LOCALE_H */
