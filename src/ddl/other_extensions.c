/*-------------------------------------------------------------------------
 *
 * other_extensions.c
 *		See other_extensions.h.
 *
 * Each member runs an extension's script itself, and a script can read any
 * setting. Besides those of every statement (ddl_record.c) it gets the ones that
 * cannot keep a member from applying it, and what RESET search_path would give:
 * that is how scripts add their schema to the database's path.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "lib/stringinfo.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "ddl/other_extensions.h"
#include "lib/internal_sql.h"
#include "node/version.h"
#include "pg/session_settings.h"
#include "rows/tables.h"

/* ---------- the settings of a script ---------- */

static bool settings_are_set = false;

/* The list is of strings in the form LENGTH:TEXT. The path comes first, then names and values. */
static void
pack_string(StringInfo packed, const char *string)
{
	appendStringInfo(packed, "%zu:%s", strlen(string), string);
}

static char *
unpack_string(const char **packed)
{
	char	   *colon;
	size_t		len = strtoul(*packed, &colon, 10);

	if (*colon != ':' || strnlen(colon + 1, len) < len)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the settings of an extension's script in the log are malformed")));
	*packed = colon + 1 + len;
	return pnstrdup(colon + 1, len);
}

char *
script_settings_pack(void)
{
	StringInfoData packed;
	ListCell   *lc;

	if (!cluster_version_at_least(PGQ_V1_1))
		return NULL;
	initStringInfo(&packed);
	pack_string(&packed, GetConfigOptionResetString("search_path"));
	foreach(lc, session_settings_changed())
	{
		const char *name = lfirst(lc);

		if (pg_strncasecmp(name, "quorum.", strlen("quorum.")) == 0)
			continue;
		pack_string(&packed, name);
		pack_string(&packed, GetConfigOptionByName(name, NULL, false));
	}
	return packed.data;
}

char *
script_settings_substitute(void)
{
	StringInfoData packed;

	if (settings_are_set)
		return NULL;
	initStringInfo(&packed);
	pack_string(&packed, internal_sql_value("SELECT concat_ws(', ', '\"$user\", public', string_agg(DISTINCT quote_ident(nspname), ', ')) "
											"FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace "
											"WHERE nspname NOT IN ('pg_catalog', 'public', 'quorum')"));
	return packed.data;
}

/* The caller has set the path itself, so this source changes only what RESET gives. */
static void
set_default_search_path(const char *path)
{
	SetConfigOption("search_path", path, PGC_USERSET, PGC_S_OVERRIDE);
}

char *
script_settings_begin(const char *packed)
{
	char	   *own_search_path = pstrdup(GetConfigOptionResetString("search_path"));
	char	   *search_path = unpack_string(&packed);

	while (*packed != '\0')
	{
		char	   *name = unpack_string(&packed);
		char	   *value = unpack_string(&packed);

		/* This server may lack it, or have a library that reserves it for superusers. */
		(void) set_config_option(name, value, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, DEBUG1, false);
	}
	set_default_search_path(search_path);
	settings_are_set = true;
	return own_search_path;
}

void
script_settings_end(const char *own_search_path)
{
	settings_are_set = false;
	set_default_search_path(own_search_path);
}

/* ---------- tables ---------- */

/* quorum._sequence_positions() leaves out the sequence, too. */
bool
extension_keeps_local(Oid relid)
{
	const char *name = get_rel_name(relid);
	Oid			extension;

	if (name == NULL || (strcmp(name, "job_run_details") != 0 && strcmp(name, "runid_seq") != 0))
		return false;
	extension = getExtensionOfObject(RelationRelationId, relid);
	if (!OidIsValid(extension) || strcmp(get_extension_name(extension), "pg_cron") != 0)
		return false;
	return tables_id_of_oid(get_relname_relid("job_run_details", get_rel_namespace(relid))) == 0;
}
