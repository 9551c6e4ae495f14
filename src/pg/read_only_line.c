/*-------------------------------------------------------------------------
 *
 * read_only_line.c
 *		See read_only_line.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/string.h"
#include "lib/stringinfo.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/guc_tables.h"

#include "pg/built_in_settings.h"
#include "pg/read_only_line.h"

#define SETTING			"default_transaction_read_only"
#define OWN_VALUE		"tru"
#define OWN_ASSIGNMENT	SETTING " = '" OWN_VALUE "'"
#define OWN_LINE		OWN_ASSIGNMENT " # counts only if this member starts without pg_quorum\n"

/* ALTER SYSTEM uses the same name, and base backups leave that file out. */
#define TEMPORARY_FILE	PG_AUTOCONF_FILENAME ".tmp"

static GucBoolCheckHook former_check = NULL;

/* ---------- canceling the line ---------- */

char *
configured_value(const char *name, bool with_auto_file)
{
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;
	const char *last = NULL;
	char	   *result;

	/* PostgreSQL reports the errors of these files when it loads them. */
	(void) ParseConfigFile(ConfigFileName, true, NULL, 0, 0, DEBUG5, &head, &tail);
	if (with_auto_file)
		(void) ParseConfigFile(PG_AUTOCONF_FILENAME, true, NULL, 0, 0, DEBUG5, &head, &tail);
	for (const ConfigVariable *item = head; item != NULL; item = item->next)
	{
		if (!item->ignore && pg_strcasecmp(item->name, name) == 0 &&
			strcmp(item->value, OWN_VALUE) != 0)
			last = item->value;
	}
	result = last != NULL ? pstrdup(last) : NULL;
	FreeConfigVariables(head);
	return result;
}

/* The hook sees only a boolean, and not which line that came from, so it reads the files again. */
static bool
check_read_only(bool *value, void **extra, GucSource source)
{
	if (*value && source == PGC_S_FILE)
	{
		const char *configured = configured_value(SETTING, true);

		if (configured == NULL || !parse_bool(configured, value))
			*value = false;
	}
	return former_check == NULL || former_check(value, extra, source);
}

void
read_only_line_cancel(void)
{
	struct config_bool *setting = (struct config_bool *) setting_named(SETTING);

	Assert(setting->gen.vartype == PGC_BOOL);
	former_check = setting->check_hook;
	setting->check_hook = check_read_only;

	/* The files were loaded before this library. A server's argument outranks this call, too. */
	if (DefaultXactReadOnly)
		SetConfigOption(SETTING, "on", PGC_POSTMASTER, PGC_S_FILE);
}

/* ---------- writing the line ---------- */

/*
 * Appends the lines of postgresql.auto.conf to `others`, except ours. *has_line says whether the
 * file has that line, and *is_in_force whether it has its comment and no later line overrides it.
 */
static bool
read_lines(StringInfo others, bool *has_line, bool *is_in_force)
{
	FILE	   *file = AllocateFile(PG_AUTOCONF_FILENAME, "r");
	StringInfoData line;
	bool		is_read;

	*has_line = *is_in_force = false;
	if (file == NULL)
		return errno == ENOENT;
	initStringInfo(&line);
	while (pg_get_line_buf(file, &line))
	{
		const char *start = line.data + strspn(line.data, " \t");

		if (pg_strncasecmp(start, SETTING, strlen(SETTING)) == 0)
			*is_in_force = strcmp(start, OWN_LINE) == 0;
		if (strncmp(start, OWN_ASSIGNMENT, strlen(OWN_ASSIGNMENT)) == 0)
			*has_line = true;
		else
			appendStringInfo(others, line.data[line.len - 1] == '\n' ? "%s" : "%s\n", line.data);
	}
	is_read = !ferror(file);
	pfree(line.data);
	FreeFile(file);
	return is_read;
}

/* Does the file still have just these lines, besides ours? If not, errno is EBUSY. */
static bool
is_unchanged(const char *others)
{
	StringInfoData now;
	bool		ignored;
	bool		is_equal;

	initStringInfo(&now);
	is_equal = read_lines(&now, &ignored, &ignored) && strcmp(now.data, others) == 0;
	pfree(now.data);
	errno = EBUSY;
	return is_equal;
}

/*
 * A file that is written only in part would keep the server from starting, so the new one is
 * renamed into place. Other programs take no lock, and one may be writing the file at this moment.
 */
static bool
replace_file(const char *others, const char *own)
{
	FILE	   *file = AllocateFile(TEMPORARY_FILE, "w");
	bool		is_written;

	if (file == NULL)
		return false;
	is_written = fputs(others, file) >= 0 && fputs(own, file) >= 0;
	return FreeFile(file) == 0 && is_written && is_unchanged(others) &&
		durable_rename(TEMPORARY_FILE, PG_AUTOCONF_FILENAME, DEBUG1) == 0;
}

bool
read_only_line_set(bool is_wanted, bool may_wait)
{
	StringInfoData contents;
	bool		has_line;
	bool		is_in_force;
	bool		is_done;
	int			error;

	if (may_wait)
		LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	else if (!LWLockConditionalAcquire(AutoFileLock, LW_EXCLUSIVE))
	{
		errno = EBUSY;
		return false;
	}
	initStringInfo(&contents);
	is_done = read_lines(&contents, &has_line, &is_in_force);
	if (is_done && (is_wanted ? !is_in_force : has_line))
		is_done = replace_file(contents.data, is_wanted ? OWN_LINE : "");
	error = errno;
	pfree(contents.data);
	LWLockRelease(AutoFileLock);
	errno = error;
	return is_done;
}
