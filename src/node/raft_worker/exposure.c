/*-------------------------------------------------------------------------
 *
 * exposure.c
 *		Finding the credentials that this member's base backups have, for quorum.health.
 *
 * The secret is moved out of their reach (secret_file.c). Keys and passwords cannot be, because
 * PostgreSQL and libpq read them where the administrator has put them. The Raft worker looks for
 * them, since it runs on witnesses too, and its report reaches all members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "libpq-fe.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "node/raft_worker/secret_file.h"
#include "node/raft_worker/worker.h"

#define REVIEW_US	INT64CONST(2000000)

static int64 review_us = 0;
static bool has_hidden = false; /* since the last reload */
static bool is_conninfo_exposed = false;

static bool
is_secret_exposed(const char *path)
{
	char		old_path[MAXPGPATH];
	char		place[MAXPGPATH];

	snprintf(old_path, sizeof(old_path), "%s" OLD_SECRET_SUFFIX, path);
	return (secret_file_find(path, place) && file_is_in_backups(place)) ||
		(secret_file_find(old_path, place) && file_is_in_backups(place));
}

/*
 * A password is where the connection string is written: in source, or in no file if that is NULL.
 */
static bool
exposes_credential(const char *conninfo, const char *source)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	bool		found = false;

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
	{
		if (o->val == NULL || o->val[0] == '\0')
			continue;
		if (strcmp(o->keyword, "password") == 0)
			found |= source != NULL && file_is_in_backups(source);
		else if (strcmp(o->keyword, "passfile") == 0 || strcmp(o->keyword, "sslkey") == 0)
			found |= file_is_in_backups(o->val);
	}
	PQconninfoFree(options);
	return found;
}

/* A line that a later one overrides is in the backups all the same, so we read the files. */
static bool
find_exposed_conninfo(void)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum exposure",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;
	bool		found = exposes_credential(quorum_copy_conninfo, NULL);

	(void) ParseConfigFile(ConfigFileName, false, NULL, 0, 0, DEBUG5, &head, &tail);
	(void) ParseConfigFile(PG_AUTOCONF_FILENAME, false, NULL, 0, 0, DEBUG5, &head, &tail);
	for (ConfigVariable *line = head; line != NULL; line = line->next)
		if (line->name != NULL && pg_strcasecmp(line->name, "quorum.copy_conninfo") == 0)
			found |= exposes_credential(line->value, line->filename);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
	return found;
}

/* The configuration files were read again. */
void
exposure_configure(void)
{
	has_hidden = false;
	review_us = 0;
}

/* Periodically, in every state. This also moves the secret once the extension has been updated. */
void
exposure_review(Worker *w)
{
	if (published_catalog_version() < PGQ_V1_4 || w->now_us < review_us)
		return;
	review_us = w->now_us + REVIEW_US;
	if (!has_hidden)
	{
		secret_files_hide();
		is_conninfo_exposed = find_exposed_conninfo();
		has_hidden = true;
	}
	w->exposed = is_conninfo_exposed ? EXPOSED_CONNINFO : 0;
	if (is_secret_exposed(SECRET_FILE) ||
		(quorum_secret_file[0] != '\0' && is_secret_exposed(quorum_secret_file)))
		w->exposed |= EXPOSED_SECRET;
	if (quorum_ssl == QUORUM_SSL_REQUIRE && quorum_secret_file[0] == '\0' &&
		file_is_in_backups(node_ssl_setting("ssl_key_file")))
		w->exposed |= EXPOSED_KEY;
	if (credentials_secret_is_cluster_id(w))
		w->exposed |= EXPOSED_CLUSTER_ID;
}
