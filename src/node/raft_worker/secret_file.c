/*-------------------------------------------------------------------------
 *
 * secret_file.c
 *		Keeping the cluster's secret out of base backups.
 *
 * A role with REPLICATION can copy the data directory, and the secret would make that role a
 * superuser on all members. Base backups leave out every file whose name begins with "pgsql_tmp",
 * and PostgreSQL deletes such files only in its own directories for temporary files. So a secret
 * that is in the data directory under the name NAME moves to a "hidden" file beside it:
 *
 *		NAME						a note that names the hidden file; or a secret that an
 *									administrator has put there since the last reload
 *		NAME.old					the same for the old secret, during a rotation
 *		pgsql_tmp.NAME				the secret; it also counts if NAME is missing
 *		pgsql_tmp.NAME.previous		the secret of the note NAME.old; removed when that note is gone
 *		pgsql_tmp.NAME.old			the administrator's; it counts if NAME.old is missing
 *
 * The note works as a symbolic link would, so administrators can rename or remove it as if it were
 * the secret. A real link would make pg_basebackup warn, and pgBackRest fail.
 *
 * Each file is replaced atomically, and the hidden file before its note. So after a crash a name
 * still leads to its secret, and the next start finishes the move.
 *
 * Version 1.3 knows no notes. Nothing moves until the extension is updated, since the member may
 * go back to that version until then.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_utils.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "node/raft_worker/secret_file.h"
#include "node/raft_worker/worker.h"

#define HIDDEN_PREFIX		PG_TEMP_FILE_PREFIX "."
#define PREVIOUS_SUFFIX		".previous"

/* The hidden file's name stands between these two. */
#define NOTE_BEGINNING		"This is not the secret. pg_quorum keeps the secret in the file "
#define NOTE_END \
	"\nbeside this one, which base backups leave out. Do not delete that file.\n"

/* A note is public. Padding makes it too long for any version to take it for a secret. */
#define NOTE_LEN			(TP_SECRET_MAX_BYTES + 16)

/* A secret as its file has it. */
typedef struct StoredSecret
{
	char		place[MAXPGPATH];
	uint8		bytes[TP_SECRET_MAX_BYTES];
	size_t		len;			/* 0 if it is missing or unusable */
} StoredSecret;

/* ---------- names ---------- */

static const char *
base_name(const char *path)
{
	const char *slash = last_dir_separator(path);

	return slash != NULL ? slash + 1 : path;
}

static void
hidden_name(const char *path, const char *suffix, char *hidden)
{
	const char *base = base_name(path);

	snprintf(hidden, MAXPGPATH, "%.*s" HIDDEN_PREFIX "%s%s", (int) (base - path), path, base,
			 suffix);
}

bool
file_is_in_backups(const char *path)
{
	char	   *data = realpath(DataDir, NULL);
	char	   *file = realpath(path, NULL);
	bool		is_in = data != NULL && file != NULL && path_is_prefix_of_path(data, file) &&
		strstr(file + strlen(data), "/" PG_TEMP_FILE_PREFIX) == NULL;

	free(data);
	free(file);
	return is_in;
}

/* ---------- reading ---------- */

/* If the file is a note, sets place to the file that the note names. */
static bool
read_note(const char *path, char *place)
{
	char		note[NOTE_LEN] = "";
	char	   *name = note + strlen(NOTE_BEGINNING);
	int			fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	bool		is_note;

	if (fd < 0)
		return false;
	is_note = pread(fd, note, sizeof(note) - 1, 0) > 0 &&
		strncmp(note, NOTE_BEGINNING, name - note) == 0;
	close(fd);
	if (is_note)
		snprintf(place, MAXPGPATH, "%.*s%.*s", (int) (base_name(path) - path), path,
				 (int) strcspn(name, "\r\n"), name);
	explicit_bzero(note, sizeof(note));
	return is_note;
}

bool
secret_file_find(const char *path, char *place)
{
	if (read_note(path, place))
		return file_exists(place);
	hidden_name(path, "", place);
	if (file_exists(path) || !file_exists(place))
		strlcpy(place, path, MAXPGPATH);
	return file_exists(place);
}

bool
secret_file_is_left_out(const char *path)
{
	char		place[MAXPGPATH];

	return !secret_file_find(path, place) &&
		(strcmp(path, SECRET_FILE) == 0 || file_is_in_backups(path));
}

bool
secret_file_read(const char *path, uint8 *bytes, size_t *len, char *error)
{
	char		place[MAXPGPATH];

	*len = 0;
	if (secret_file_find(path, place) || strcmp(place, path) == 0)
		return tp_read_secret_file(place, bytes, len, error);
	if (secret_file_is_left_out(path))
		snprintf(error, TP_TEXT_LEN,
				 "the secret is missing, since backups leave out its file \"%.130s\": "
				 "copy that file from another member, and reload", place);
	else
		snprintf(error, TP_TEXT_LEN,
				 "secret file \"%.90s\" only names the file that has the secret: "
				 "replace it by a copy of a member's \"%.60s\", and reload", path,
				 base_name(place));
	return false;
}

/* ---------- writing ---------- */

/* With mode 0600, also where the data directory is open to a group. */
static bool
write_private(const char *path, const void *content, size_t len, char *error)
{
	mode_t		mask = umask(S_IRWXG | S_IRWXO);
	bool		good = small_file_replace(path, NULL, content, len);

	if (!good)
		snprintf(error, TP_TEXT_LEN, "could not write file \"%.150s\": %s", path, strerror(errno));
	umask(mask);
	return good;
}

/* Writes the secret to place, and a note to path unless that is the same file. */
static bool
store(const char *path, const char *place, const uint8 *bytes, size_t len, char *error)
{
	char		content[NOTE_LEN];
	bool		good;

	/*
	 * The reader drops one line end, which must not take the last byte of a binary secret with it.
	 */
	memcpy(content, bytes, len);
	if (content[len - 1] == '\r')
		content[len++] = '\r';
	content[len++] = '\n';
	good = write_private(place, content, len, error);
	explicit_bzero(content, sizeof(content));
	if (!good || strcmp(place, path) == 0)
		return good;
	len = snprintf(content, sizeof(content), NOTE_BEGINNING "%.300s" NOTE_END, base_name(place));
	memset(content + len, ' ', sizeof(content) - len);
	content[sizeof(content) - 1] = '\n';
	return write_private(path, content, sizeof(content), error);
}

bool
secret_file_write(const char *path, const uint8 *bytes, size_t len, char *error)
{
	char		hidden[MAXPGPATH];

	hidden_name(path, "", hidden);
	return store(path, published_catalog_version() >= PGQ_V1_4 ? hidden : path, bytes, len, error);
}

/* ---------- moving what administrators have put there ---------- */

/* A link is left alone. So is an unusable secret, which the administrator has yet to correct. */
static void
read_movable(const char *path, StoredSecret *stored)
{
	char		error[TP_TEXT_LEN];
	struct stat st;

	stored->len = 0;
	if (secret_file_find(path, stored->place) && lstat(path, &st) == 0 && S_ISREG(st.st_mode) &&
		file_is_in_backups(path))
		(void) tp_read_secret_file(stored->place, stored->bytes, &stored->len, error);
}

/* False if it was to be moved, and could not be. */
static bool
move_secret(const char *path, const StoredSecret *stored, const char *hidden)
{
	char		error[TP_TEXT_LEN];

	if (stored->len == 0 || strcmp(stored->place, hidden) == 0)
		return true;
	if (!store(path, hidden, stored->bytes, stored->len, error))
	{
		ereport(LOG, (errmsg("could not move the secret out of the reach of base backups: %s",
							 error)));
		return false;
	}
	ereport(LOG, (errmsg("the secret of file \"%s\" is now in \"%s\", which base backups leave out",
						 path, hidden)));
	return true;
}

static void
hide(const char *path)
{
	char		old_path[MAXPGPATH];
	char		hidden[MAXPGPATH];
	char		previous[MAXPGPATH];
	StoredSecret current;
	StoredSecret old;

	snprintf(old_path, sizeof(old_path), "%s" OLD_SECRET_SUFFIX, path);
	hidden_name(path, "", hidden);
	hidden_name(path, PREVIOUS_SUFFIX, previous);

	/*
	 * After a rename, a note names the other's hidden file. So read both first, and free the old
	 * one's.
	 */
	read_movable(path, &current);
	read_movable(old_path, &old);
	if ((move_secret(old_path, &old, previous) || strcmp(old.place, hidden) != 0) &&
		move_secret(path, &current, hidden) && current.len > 0 && !file_exists(old_path))
		(void) unlink(previous);
	explicit_bzero(&current, sizeof(current));
	explicit_bzero(&old, sizeof(old));
}

/* SECRET_FILE moves even if it is not in use, since quorum.secret_file is often a copy of it. */
void
secret_files_hide(void)
{
	if (published_catalog_version() < PGQ_V1_4)
		return;
	hide(SECRET_FILE);
	if (quorum_secret_file[0] != '\0')
		hide(quorum_secret_file);
}

/*
 * Removes our secret when the cluster is dissolved; never the administrator's quorum.secret_file.
 */
void
secret_files_remove(void)
{
	static const char *const suffixes[] = {"", OLD_SECRET_SUFFIX, PREVIOUS_SUFFIX};
	char		hidden[MAXPGPATH];

	(void) unlink(SECRET_FILE);
	(void) unlink(SECRET_FILE OLD_SECRET_SUFFIX);
	for (int i = 0; i < lengthof(suffixes); i++)
	{
		hidden_name(SECRET_FILE, suffixes[i], hidden);
		(void) unlink(hidden);
	}
}
