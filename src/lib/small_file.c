/*-------------------------------------------------------------------------
 *
 * small_file.c
 *		Small checksummed files under $PGDATA/pg_quorum, replaced as a whole.
 *
 * Format, in the byte order of the machine:
 *
 *		offset	size
 *		0		8		magic
 *		8		4		version, 1
 *		12		4		length of the payload
 *		16		4		CRC32C of bytes 0-15 and of the payload
 *		20		4		zero
 *		24		...		payload
 *
 * This header is the same in every version. A file with the right checksum is
 * of a newer version if it has a higher version number, another last character
 * in its magic, or a longer payload than we ever write.
 *
 * Written to NAME.tmp, fsynced, renamed over NAME, directory fsynced: after a
 * crash at any point NAME is the old or the new content. So a damaged file is
 * a fault of the disk or of a user's hand, never a torn write. A failed
 * fsync is not retried on the same pages: the next attempt writes them again.
 *
 * A full disk has no block for NAME.tmp.  So small_file_update() keeps the
 * replaced file as the next NAME.tmp, and overwrites that in place.
 *
 * Callers ensure that only one process at a time writes a name.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_utils.h"
#include "port/pg_crc32c.h"
#include "port/pg_iovec.h"
#include "storage/fd.h"

#include "lib/format.h"
#include "lib/small_file.h"

#define SMALL_FILE_VERSION	1
#define MAX_FILE_BYTES		((off_t) 64 * 1024 * 1024)

typedef struct SmallFileHeader
{
	char		magic[SMALL_FILE_MAGIC_LEN];
	uint32		version;
	uint32		length;
	uint32		crc;
	uint32		zero;
} SmallFileHeader;

StaticAssertDecl(sizeof(SmallFileHeader) == 24, "file header has no padding");

static uint32
file_crc(const SmallFileHeader *header, const void *payload, Size len)
{
	pg_crc32c	crc;

	INIT_CRC32C(crc);
	COMP_CRC32C(crc, header, offsetof(SmallFileHeader, crc));
	COMP_CRC32C(crc, payload, len);
	FIN_CRC32C(crc);
	return crc;
}

static bool
ensure_directory(void)
{
	if (MakePGDirectory(SMALL_FILE_DIRECTORY) == 0)
		return fsync_fname_ext(".", true, false, LOG) == 0;
	if (errno == EEXIST)
		return true;
	ereport(LOG,
			(errcode_for_file_access(),
			 errmsg("could not create directory \"%s\": %m", SMALL_FILE_DIRECTORY)));
	return false;
}

/* The file is cut only after the write, so that the blocks that it has are used again. */
static bool
write_temporary(const char *tmp, const char *magic, const void *payload, Size len, int elevel)
{
	SmallFileHeader header = {.version = SMALL_FILE_VERSION,.length = (uint32) len};
	const Size	header_len = magic != NULL ? sizeof(header) : 0;
	const struct iovec parts[] = {{&header, header_len}, {unconstify(void *, payload), len}};
	int			fd;
	int			save;
	bool		ok;

	Assert(len <= PG_UINT32_MAX);
	Assert(magic == NULL || strlen(magic) == SMALL_FILE_MAGIC_LEN);

	if (magic != NULL)
	{
		memcpy(header.magic, magic, SMALL_FILE_MAGIC_LEN);
		header.crc = file_crc(&header, payload, len);
	}

	fd = BasicOpenFile(tmp, O_RDWR | O_CREAT | PG_BINARY);
	if (fd < 0)
	{
		save = errno;
		ereport(elevel,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", tmp)));
		errno = save;
		return false;
	}
	ok = pg_pwritev_with_retry(fd, parts, lengthof(parts), 0) >= 0 &&
		ftruncate(fd, (off_t) (header_len + len)) == 0;
	save = errno;
	if (!ok)
		ereport(elevel,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", tmp)));
	close(fd);
	errno = save;
	return ok;
}

bool
small_file_replace(const char *path, const char *magic, const void *payload, Size len)
{
	char		tmp[MAXPGPATH];

	snprintf(tmp, sizeof(tmp), "%s.tmp", path);

	/* durable_rename() fsyncs the file before the rename, and the directory after it. */
	return write_temporary(tmp, magic, payload, len, LOG) && durable_rename(tmp, path, LOG) == 0;
}

bool
small_file_write(const char *name, const char *magic, const void *payload, Size len)
{
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), SMALL_FILE_DIRECTORY "/%s", name);
	return ensure_directory() && small_file_replace(path, magic, payload, len);
}

bool
small_file_update(const char *name, const char *magic, const void *payload, Size len)
{
	char		path[MAXPGPATH];
	char		tmp[MAXPGPATH];
	char		old[MAXPGPATH];
	bool		is_linked;

	snprintf(path, sizeof(path), SMALL_FILE_DIRECTORY "/%s", name);
	snprintf(tmp, sizeof(tmp), SMALL_FILE_DIRECTORY "/%s.tmp", name);
	snprintf(old, sizeof(old), SMALL_FILE_DIRECTORY "/%s.old", name);

	/*
	 * A second link keeps the blocks of the present file from being freed.  A link that a crash or
	 * a failure has left may still be the present file, which must never be overwritten in place.
	 */
	(void) unlink(old);
	is_linked = link(path, old) == 0;
	if (!small_file_write(name, magic, payload, len))
		return false;

	/* The first version has no predecessor, and some file systems have no links. */
	if (!is_linked || rename(old, tmp) != 0)
		(void) write_temporary(tmp, magic, payload, len, DEBUG1);
	return true;
}

void
small_file_remove(const char *name)
{
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), SMALL_FILE_DIRECTORY "/%s", name);
	(void) unlink(path);
	strlcat(path, ".tmp", sizeof(path));
	(void) unlink(path);
}

/*
 * Is this one of the files that had another format before 1.0: the
 * incarnation and its complement as text, the member, or the Lamport counters?
 */
static bool
is_earlier_format(const char *buf)
{
	char	   *end;
	uint32		number = (uint32) strtoul(buf, &end, 10);

	if (end != buf && *end == ' ')
		return (uint32) strtoul(end, NULL, 10) == ~number;
	return strncmp(buf, "PQM1", 4) == 0 || strncmp(buf, "PGQLAMPT", SMALL_FILE_MAGIC_LEN) == 0;
}

/* Judge the bytes of a file, which are followed by a zero byte. */
static SmallFileResult
examine(const char *buf, Size size, const char *magic, Size max_len, const char **damage)
{
	SmallFileHeader header = {0};

	if (strncmp(buf, magic, SMALL_FILE_MAGIC_LEN) != 0 && is_earlier_format(buf))
		return SMALL_FILE_EARLIER;
	memcpy(&header, buf, Min(size, sizeof(header)));
	if (size < sizeof(header))
		*damage = "it is too short";
	else if (memcmp(header.magic, magic, SMALL_FILE_MAGIC_LEN - 1) != 0)
		*damage = "it has the wrong magic number";
	else if (header.length != size - sizeof(header))
		*damage = "its length is wrong";
	else if (header.crc != file_crc(&header, buf + sizeof(header), header.length))
		*damage = "its checksum is wrong";
	else if (header.version == 0)
		*damage = "it has no version";
	else if (header.version > SMALL_FILE_VERSION || header.length > max_len ||
			 memcmp(header.magic, magic, SMALL_FILE_MAGIC_LEN) != 0)
		return SMALL_FILE_NEWER;
	else
		return SMALL_FILE_OK;
	return SMALL_FILE_DAMAGED;
}

/* Read and judge a file. payload and len are set unless they are NULL. */
static SmallFileResult
load(const char *name, const char *magic, void *payload, Size max_len, Size *len, const char **damage)
{
	SmallFileResult result = SMALL_FILE_DAMAGED;
	char		path[MAXPGPATH];
	struct stat st;
	char	   *buf = NULL;
	FILE	   *in;
	Size		size = 0;
	int			fd;

	snprintf(path, sizeof(path), SMALL_FILE_DIRECTORY "/%s", name);
	fd = BasicOpenFile(path, O_RDONLY | PG_BINARY);
	if (fd < 0 && errno == ENOENT)
		return SMALL_FILE_ABSENT;

	in = fd >= 0 ? fdopen(fd, PG_BINARY_R) : NULL;

	/* A newer file may be longer than ours, and its checksum covers all of it. */
	if (in != NULL && fstat(fd, &st) == 0)
	{
		Size		wanted = Min(st.st_size, MAX_FILE_BYTES);

		buf = calloc(1, wanted + 1);
		if (buf != NULL)
			size = fread(buf, 1, wanted, in);
	}
	if (buf == NULL || ferror(in))
		*damage = strerror(errno);
	else
		result = examine(buf, size, magic, max_len, damage);
	if (result == SMALL_FILE_OK && payload != NULL)
	{
		*len = size - sizeof(SmallFileHeader);
		memcpy(payload, buf + sizeof(SmallFileHeader), *len);
	}
	if (in != NULL)
		(void) fclose(in);
	else if (fd >= 0)
		close(fd);
	free(buf);
	return result;
}

SmallFileResult
small_file_read(const char *name, const char *magic, void *payload, Size max_len, Size *len)
{
	const char *damage = NULL;
	SmallFileResult result = load(name, magic, payload, max_len, len, &damage);
	char		reason[MAXPGPATH];
	FormatVerdict verdict = small_file_describe_version(name, result, reason, sizeof(reason));

	if (result == SMALL_FILE_DAMAGED)
		ereport(LOG,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("file \"%s/%s\" cannot be used: %s", SMALL_FILE_DIRECTORY, name, damage),
				 errdetail("The file is damaged or unreadable.")));
	else if (verdict != FORMAT_OK)
		ereport(LOG,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s", reason),
				 errhint("%s", format_hint(verdict))));
	return result;
}

SmallFileResult
small_file_check(const char *name, const char *magic, Size max_len)
{
	const char *damage;

	return load(name, magic, NULL, max_len, NULL, &damage);
}

FormatVerdict
small_file_describe_version(const char *name, SmallFileResult result, char *reason, Size size)
{
	if (result != SMALL_FILE_NEWER && result != SMALL_FILE_EARLIER)
		return FORMAT_OK;
	snprintf(reason, size, "file \"%s/%s\" was %s", SMALL_FILE_DIRECTORY, name,
			 result == SMALL_FILE_NEWER ? WRITTEN_BY_NEWER : WRITTEN_BY_EARLIER);
	return result == SMALL_FILE_NEWER ? FORMAT_NEWER : FORMAT_EARLIER;
}
