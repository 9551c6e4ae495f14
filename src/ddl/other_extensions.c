/*-------------------------------------------------------------------------
 *
 * other_extensions.c
 *		See other_extensions.h.
 *
 * Each member runs an extension's script itself, and a script can read any
 * setting. Besides those of every statement (ddl_record.c) it gets the ones that
 * cannot keep a member from applying it, and what RESET search_path would give:
 * that is how scripts add their schema to the database's path. They are kept in
 * quorum._script_settings, since a server that joins runs the script much later.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "lib/stringinfo.h"
#include "utils/guc.h"

#include "ddl/ddl.h"
#include "ddl/other_extensions.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/databases/databases.h"
#include "pg/built_in_settings.h"
#include "pg/session_settings.h"

/* ---------- the settings of a script ---------- */

/* Before a name: only a superuser can have set it. A member of 1.3 ignores such a name. */
#define PRIVILEGED	'!'

/* Between script_settings_begin() and script_settings_end(). */
static const char *settings_in_force = NULL;

/* The path comes first, then names and values. */
char *
script_settings_pack(void)
{
	StringInfoData packed;

	initStringInfo(&packed);
	pack_string(&packed, GetConfigOptionResetString("search_path"));
	foreach_ptr(const char, name, list_concat(session_settings_changed(), ddl_sent_settings()))
	{
		/*
		 * Our own settings say how this session is replicated, and must not apply on other members.
		 */
		if (pg_strncasecmp(name, "quorum.", strlen("quorum.")) == 0)
			continue;
		pack_string(&packed, name);
		pack_string(&packed, GetConfigOptionByName(name, NULL, false));
	}

	/* PostGIS, for example, is installed only after SET pgaudit.log = none. */
	foreach_ptr(const char, privileged, foreign_settings_from(PGC_S_GLOBAL))
	{
		pack_string(&packed, psprintf("%c%s", PRIVILEGED, privileged));
		pack_string(&packed, GetConfigOption(privileged, false, false));
	}
	return packed.data;
}

void
script_settings_keep(const char *extension, const char *packed)
{
	(void) internal_sql_value("INSERT INTO quorum._script_settings VALUES ($1, $2) "
							  "ON CONFLICT (extension) DO UPDATE SET settings = $2",
							  SQL_TEXT(extension), SQL_TEXT(packed));
}

/*
 * The script has not run yet, so it has changed no setting. Nor has it created the tables that the
 * extension's hooks look for when they see our query: they must know that it is being created.
 */
void
script_settings_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	const bool	was_creating = creating_extension;
	const Oid	outer_extension = CurrentExtensionObject;

	if (access != OAT_POST_CREATE || class_id != ExtensionRelationId || !session_in_replicated_database() ||
		!OidIsValid(relid_by_name("quorum", "_script_settings")))
		return;

	/* Make the new row of pg_extension visible, so that we can read the name. */
	CommandCounterIncrement();
	creating_extension = true;
	CurrentExtensionObject = object_id;
	PG_TRY();
	{
		script_settings_keep(get_extension_name(object_id), settings_in_force != NULL ? settings_in_force : script_settings_pack());
	}
	PG_FINALLY();
	{
		creating_extension = was_creating;
		CurrentExtensionObject = outer_extension;
	}
	PG_END_TRY();
}

char *
script_settings_substitute(const Node *stmt)
{
	StringInfoData packed;
	char	   *kept;

	if (settings_in_force != NULL)
		return NULL;
	if (IsA(stmt, CreateExtensionStmt) &&
		(kept = internal_sql_value("SELECT settings FROM quorum._script_settings WHERE extension = $1",
								   SQL_TEXT(((const CreateExtensionStmt *) stmt)->extname))) != NULL)
		return kept;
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
script_settings_begin(const char *settings)
{
	const char *packed = settings;
	char	   *own_search_path = pstrdup(GetConfigOptionResetString("search_path"));
	char	   *search_path = unpack_string(&packed);

	while (*packed != '\0')
	{
		char	   *name = unpack_string(&packed);
		char	   *value = unpack_string(&packed);

		/* This server may lack it, or have a library that reserves it for superusers. */
		(void) set_config_option(name + (*name == PRIVILEGED), value,
								 *name == PRIVILEGED ? PGC_SUSET : PGC_USERSET,
								 PGC_S_SESSION, GUC_ACTION_SAVE, true, DEBUG1, false);
	}
	set_default_search_path(search_path);
	settings_in_force = settings;
	return own_search_path;
}

void
script_settings_end(const char *own_search_path)
{
	settings_in_force = NULL;
	set_default_search_path(own_search_path);
}
