/*-------------------------------------------------------------------------
 *
 * secret.c
 *		Reading quorum.secret_file.
 *
 * All checks use the open descriptor rather than the name, to avoid a race
 * with replacing the file. We open it nonblocking, so that a FIFO cannot hang
 * the worker.
 *
 *-------------------------------------------------------------------------
 */
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "transport/tls.h"

bool
tp_file_is_private(const struct stat *st, const char *kind, const char *path, char *error)
{
	if (!S_ISREG(st->st_mode))
		snprintf(error, TP_TEXT_LEN, "%s file \"%.150s\" is not a regular file", kind, path);
	else if (st->st_uid != geteuid() && st->st_uid != 0)
		snprintf(error, TP_TEXT_LEN,
				 "%s file \"%.150s\" must be owned by the user that runs the server, or by root",
				 kind, path);
	else if ((st->st_mode &
			  (st->st_uid == geteuid() ? S_IRWXG | S_IRWXO : S_IWGRP | S_IXGRP | S_IRWXO)) != 0)
		snprintf(error, TP_TEXT_LEN,
				 "%s file \"%.130s\" has group or world access; "
				 "its permissions must be u=rw (0600) or less, or 0640 if root owns it",
				 kind, path);
	else
		return true;
	return false;
}

/* Returns the length of the secret, or 0 after an error. */
static size_t
read_secret(int fd, const char *path, uint8_t *secret, char *error)
{
	uint8_t		bytes[TP_SECRET_MAX_BYTES + 3]; /* newline, and one too many */
	ssize_t		n = read(fd, bytes, sizeof(bytes)); /* a regular file gives all at once */
	size_t		len = 0;

	/* Editors and echo end a file with a newline; openssl rand too. */
	if (n > 0 && bytes[n - 1] == '\n')
		n--;
	if (n > 0 && bytes[n - 1] == '\r')
		n--;

	if (n < 0)
		snprintf(error, TP_TEXT_LEN, "could not read secret file \"%.150s\": %s", path,
				 strerror(errno));
	else if (n > TP_SECRET_MAX_BYTES)
		snprintf(error, TP_TEXT_LEN, "secret file \"%.150s\" is longer than %d bytes", path,
				 TP_SECRET_MAX_BYTES);
	else if (n < TP_SECRET_MIN_BYTES)
		snprintf(error, TP_TEXT_LEN,
				 "the secret in file \"%.150s\" is shorter than %d bytes", path,
				 TP_SECRET_MIN_BYTES);
	else
		len = (size_t) n;
	memcpy(secret, bytes, len);
	OPENSSL_cleanse(bytes, sizeof(bytes));
	return len;
}

bool
tp_read_secret_file(const char *path, uint8_t *secret, size_t *len, char *error)
{
	int			fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct stat st;

	*len = 0;
	error[0] = '\0';
	if (fd < 0 || fstat(fd, &st) != 0)
		snprintf(error, TP_TEXT_LEN, "could not %s secret file \"%.150s\": %s",
				 fd < 0 ? "open" : "stat", path, strerror(errno));
	else if (tp_file_is_private(&st, "secret", path, error))
		*len = read_secret(fd, path, secret, error);
	if (fd >= 0)
		close(fd);
	return *len > 0;
}
