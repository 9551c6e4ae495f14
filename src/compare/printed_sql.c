/*-------------------------------------------------------------------------
 *
 * printed_sql.c
 *		Reducing SQL that PostgreSQL has printed to what all members have in common.
 *
 * Two members can print the same definition differently. Majors differ in qualifiers, quotes,
 * parentheses and a few noise words. A member that has joined has read the definition from a dump,
 * which moves casts and gives names to output columns. We leave all that out.
 *
 * The result is only ever hashed, so it need not be valid SQL. Leaving out too much can hide a
 * difference between members; keeping too much would make a correct schema change fail. So in doubt
 * we leave out.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "compare/object_digest.h"
#include "lib/own_table.h"

/* Advances over the prefix, if the text begins with it. */
static bool
skip(const char **at, const char *prefix)
{
	if (strncmp(*at, prefix, strlen(prefix)) != 0)
		return false;
	*at += strlen(prefix);
	return true;
}

static bool
is_word_byte(char c)
{
	return isalnum((unsigned char) c) || c == '_' || IS_HIGHBIT_SET(c);
}

/* Like skip(), but the words must not be the beginning of a longer one. */
static bool
skip_words(const char **at, const char *words)
{
	const char *end = *at;

	if (!skip(&end, words) || is_word_byte(*end))
		return false;
	*at = end;
	return true;
}

/* The end of the literal or the quoted name that begins here. A doubled quote continues it. */
static const char *
end_of_quoted(const char *at)
{
	const char	quote = *at;

	Assert(quote == '\'' || quote == '"');
	while (*at == quote)
	{
		const char *closing = strchr(at + 1, quote);

		at = closing != NULL ? closing + 1 : at + strlen(at);
	}
	return at;
}

static bool
begins_name(char c)
{
	return c == '"' || (is_word_byte(c) && !isdigit((unsigned char) c));
}

/* Reads a name or keyword, and returns it without its qualifiers and quotes. */
static char *
read_name(const char **at)
{
	const char *start;
	int			quotes;

	do
	{
		start = *at;
		quotes = *start == '"';
		if (quotes > 0)
			*at = end_of_quoted(start);
		while (is_word_byte(**at))
			(*at)++;
	} while (skip(at, "."));

	/*
	 * A user's view is bound to one of our tables, or to its stand-in, depending on when it was
	 * made.
	 */
	if (quotes == 0)
		(void) skip(&start, OWN_TABLE_PREFIX);
	return pnstrdup(start + quotes, Max(*at - start - 2 * quotes, 0));
}

/*
 * Reads the type of a cast, with its modifier, further words and brackets, as in "timestamp(3) with
 * time zone[]". Returns the first word of its name.
 */
static char *
read_type(const char **at)
{
	static const char *const words[] = {
		" varying", " precision", " year", " month", " day", " hour", " minute", " second", " to",
		" with time zone", " without time zone",
	};
	char	   *name = read_name(at);
	const char *before;

	do
	{
		const size_t modifier = **at == '(' ? strspn(*at + 1, "-0123456789,") : 0;

		before = *at;
		if (modifier > 0 && before[modifier + 1] == ')')
			*at += modifier + 2;
		for (int i = 0; i < lengthof(words); i++)
			(void) skip_words(at, words[i]);
		(void) skip(at, "[]");
	} while (*at != before);
	return name;
}

/* Advances over a noise word, a cast or an alias, if the text begins with one. */
static bool
skip_noise(const char **at, bool keeps_keywords, List **cast_types)
{
	if (skip(at, "::"))
	{
		char	   *type = read_type(at);

		if (strcmp(type, "text") != 0 && strcmp(type, "unknown") != 0)
			*cast_types = lappend(*cast_types, type);
		return true;
	}
	if (skip(at, " AS "))
	{
		/* Only keywords, such as MATERIALIZED, are printed in capitals without quotes. */
		if (!keeps_keywords || **at < 'A' || **at > 'Z')
			(void) read_name(at);
		return true;
	}
	return skip_words(at, " ON TRUE") || skip_words(at, " ON true") || skip_words(at, " NO INDENT");
}

/*
 * Appends the names, literals and operators of `sql` to `to`, without blanks, parentheses,
 * qualifiers and aliases.
 *
 * A dump and restore can move a cast, but keeps its type. So the types go to *cast_types, which the
 * caller treats as a set. The types text and unknown are left out, since a restore can turn one
 * into the other.
 *
 * The comparison of schemas also passes `layout`, which gets the same with parentheses and
 * qualifiers. The keywords after AS and ONLY then count too, which the digests in the log lack.
 */
void
printed_sql_append_essence(StringInfo to, StringInfo layout, const char *sql, List **cast_types)
{
	const char *at = sql;

	while (*at != '\0')
	{
		const char *start = at;
		bool		is_target = false;

		if (skip_noise(&at, layout != NULL, cast_types))
			continue;
		if (skip(&at, "UPDATE ") || skip(&at, "INTO ") || skip(&at, "DELETE FROM "))
		{
			if (skip(&at, "ONLY ") && layout != NULL)
				appendStringInfoString(to, "ONLY");
			appendStringInfo(to, "%c%s", *start, read_name(&at));
			is_target = true;
		}
		else if (*at == '\'')
		{
			at = end_of_quoted(at);
			appendBinaryStringInfo(to, start, (int) (at - start));
		}
		else if (begins_name(*at))
			appendStringInfoString(to, read_name(&at));
		else if (strchr(" \t\n()", *at++) == NULL)
			appendStringInfoChar(to, *start);
		if (layout != NULL && strchr(" \t\n", *start) == NULL)
		{
			/* as in read_name() */
			(void) (skip(&start, "quorum.") || skip(&start, OWN_TABLE_PREFIX));
			appendBinaryStringInfo(layout, start, (int) (at - start));
		}

		/* Only some releases print AS before the alias of a statement's target. */
		if (is_target)
			(void) skip(&at, " AS ");
	}
}

/*
 * Up to PostgreSQL 15, a view's query has two hidden relations named old and new. A relation or an
 * alias of such a name is printed as new_1, say, and a dump makes that name permanent. Later majors
 * also print columns without qualifiers, so we remove these words wherever they are names.
 */
char *
printed_sql_without_old_and_new(char *query)
{
	char	   *to = query;

	for (const char *at = query; *at != '\0';)
	{
		const char *start = at;

		if (skip(&at, "old") || skip(&at, "new"))
		{
			while (at[0] == '_' && isdigit((unsigned char) at[1]))
				at += 1 + strspn(at + 1, "0123456789");
			if (skip(&at, ".") || !is_word_byte(*at))
				continue;
		}
		at = *start == '\'' || *start == '"' ? end_of_quoted(start) : start + 1;
		while (is_word_byte(*start) && is_word_byte(*at))
			at++;
		to = (char *) memmove(to, start, at - start) + (at - start);
	}
	*to = '\0';
	return query;
}

/*
 * The qualified name of an object in a form that all majors share: without "pg_catalog.", and
 * without quotes around plain words. Each major has more keywords to quote, and more types that it
 * names without their schema.
 */
char *
printed_sql_plain_identity(Oid class_id, Oid object_id)
{
	static const char system_schema[] = "pg_catalog.";
	const ObjectAddress object = {class_id, object_id, 0};
	char	   *identity = getObjectIdentity(&object, false);
	char	   *to = identity;

	for (const char *at = identity; *at != '\0';)
	{
		const size_t word = *at == '"' ? strspn(at + 1, "abcdefghijklmnopqrstuvwxyz_") : 0;

		if (skip(&at, "pg_catalog." OWN_TABLE_PREFIX))
			to = (char *) memcpy(to, "quorum.", strlen("quorum.")) + strlen("quorum.");
		else if (*at == 'p' && strncmp(at, system_schema, strlen(system_schema)) == 0)
			at += strlen(system_schema);
		else if (word > 0 && at[word + 1] == '"')
		{
			memmove(to, at + 1, word);
			to += word;
			at += word + 2;
		}
		else
			*to++ = *at++;
	}
	*to = '\0';
	return identity;
}

/*
 * A dump changes the quotes, and the blanks after the commas, in a list such as that of
 * search_path. The digests in the log lack all other blanks too.
 */
char *
printed_sql_plain_option(char *option, bool keeps_blanks)
{
	char	   *to = option;

	for (const char *at = option; *at != '\0'; at++)
	{
		if (*at == ' ' ? keeps_blanks && to > option && to[-1] != ',' : *at != '"')
			*to++ = *at;
	}
	*to = '\0';
	return option;
}
