/*-------------------------------------------------------------------------
 *
 * convert_files.c
 *		Staging the converted files of $PGDATA/pg_quorum, and installing them.
 *
 * Staging writes NAME.converted beside each file, and the log into a
 * directory inside the old one, which may be a mount point or a link. The
 * first release ignores both. Installing can be repeated after a crash.
 *
 * The first release's small files, in the byte order of the machine:
 *
 *		boot		text: the incarnation, and its complement
 *		member		u32 magic, u32 member id, 16 bytes cluster id, 64 bytes name
 *		instance	16 bytes
 *		forced		16 bytes cluster id, 256 bytes text
 *		lamport		today's header; for each counter 64 bytes name, i64 value
 *		clock		as today
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <sys/stat.h>

#include "storage/fd.h"
#include "utils/builtins.h"

#include "lib/result_row.h"
#include "upgrade/first_release/first_release.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(first_release_stage_files);
PG_FUNCTION_INFO_V1(first_release_install_files);

#define STAGED_SUFFIX			".converted"
#define MOVING_LOG_DIRECTORY	LOG_DIRECTORY "/moving"
#define OLD_MEMBER_MAGIC		0x314d5150
#define OLD_LAMPORT_MAGIC		"PGQLAMPT"
#define OLD_MEMBER_BYTES		(4 + 16 + 64)	/* after the magic */
#define FORCED_BYTES			(16 + 256)
#define OLD_COUNTER_BYTES		((Size) 64 + 8)
#define COUNTER_BYTES			(OLD_COUNTER_BYTES + 8) /* with an owner */
#define MAX_COUNTERS			1024
#define SECRET_BYTES			16

static const char *const small_files[] = {"boot", "member", "instance", "forced", "lamport", "secret"};

static char *
path_of(const char *name, const char *suffix)
{
	return psprintf(SMALL_FILE_DIRECTORY "/%s%s", name, suffix);
}

static void
remove_directory(const char *path)
{
	if (file_exists(path) && !rmtree(path, true))
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not remove directory \"%s\"", path)));
}

static void
remove_file(const char *path)
{
	if (file_exists(path))
		(void) durable_unlink(path, ERROR);
}

/* ---------- staging ---------- */

static void
stage_file(const char *name, const char *magic, const void *payload, Size len)
{
	if (!small_file_write(psprintf("%s" STAGED_SUFFIX, name), magic, payload, len))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", path_of(name, STAGED_SUFFIX))));
}

/* Files in today's format have other sizes, and are left alone. */
static bool
read_sized(const char *name, Size size, OldBytes *content)
{
	return old_file_read(path_of(name, ""), content) && old_left(content) == size;
}

static void
stage_identity(void)
{
	char		member[OLD_MEMBER_BYTES + 4] = {0}; /* with is_copy */
	OldBytes	file;
	uint32		magic = OLD_MEMBER_MAGIC;

	if (read_sized("member", sizeof(magic) + OLD_MEMBER_BYTES, &file) && memcmp(file.at, &magic, sizeof(magic)) == 0)
	{
		memcpy(member, file.at + sizeof(magic), OLD_MEMBER_BYTES);
		stage_file("member", "PGQMEMBR", member, sizeof(member));
	}
	if (read_sized("instance", RAFT_INSTANCE_LEN, &file))
	{
		convert_instance((uint8 *) unconstify(char *, file.at));
		stage_file("instance", "PGQINSTA", file.at, RAFT_INSTANCE_LEN);
	}
	if (read_sized("forced", FORCED_BYTES, &file))
		stage_file("forced", "PGQFORCE", file.at, FORCED_BYTES);
	if (old_file_read(path_of("boot", ""), &file) && isdigit((unsigned char) *file.at))
	{
		char	   *rest;
		uint32		incarnation = (uint32) strtoul(file.at, &rest, 10);

		if (strtoul(rest, NULL, 10) == (uint32) ~incarnation)
			stage_file("boot", "PGQSTART", &incarnation, sizeof(incarnation));
	}
}

/* The counters had no owners. A damaged file stays, and the server reports it as before. */
static void
stage_lamport_counters(void)
{
	char	   *counters = palloc0(COUNTER_BYTES * MAX_COUNTERS);
	char	   *old = palloc(OLD_COUNTER_BYTES * MAX_COUNTERS);
	Size		len;

	if (small_file_read("lamport", OLD_LAMPORT_MAGIC, old, OLD_COUNTER_BYTES * MAX_COUNTERS, &len) != SMALL_FILE_OK)
		return;
	for (Size i = 0; i < len / OLD_COUNTER_BYTES; i++)
		memcpy(counters + i * COUNTER_BYTES, old + i * OLD_COUNTER_BYTES, OLD_COUNTER_BYTES);
	stage_file("lamport", "PGQLAMP2", counters, len / OLD_COUNTER_BYTES * COUNTER_BYTES);
}

/*
 * Members on the loopback address did without credentials, and need a secret
 * now. All of them must arrive at the same one, and the only thing that they
 * are sure to agree on is the cluster's id.
 */
static void
stage_secret(const ConvertedLog *log)
{
	uint8		bytes[SECRET_BYTES];
	char		line[2 * SECRET_BYTES + 1];
	mode_t		mask;

	if (quorum_ssl == QUORUM_SSL_REQUIRE || (quorum_secret_file != NULL && quorum_secret_file[0] != '\0'))
		return;
	if (!log->is_alone || !pg_strong_random(bytes, sizeof(bytes)))
	{
		memcpy(bytes, log->cluster_id, sizeof(bytes));
		ereport(WARNING,
				(errmsg("the members had no secret, and now have one that users of quorum.status can guess"),
				 errhint("Put the same random line into the file pg_quorum/secret of every member.")));
	}
	line[hex_encode((const char *) bytes, sizeof(bytes), line)] = '\n';
	mask = umask(S_IRWXG | S_IRWXO);
	stage_file("secret", NULL, line, sizeof(line));
	umask(mask);
}

static void
discard_staged_files(void)
{
	remove_directory(STAGED_LOG_DIRECTORY);
	for (int i = 0; i < lengthof(small_files); i++)
		remove_file(path_of(small_files[i], STAGED_SUFFIX));
}

/*
 * stage_files(applied_index) returns the first index of the old and of the
 * converted log, and the next member id; NULL if there is no log.
 */
Datum
first_release_stage_files(PG_FUNCTION_ARGS)
{
	ConvertedLog log = {0};
	volatile bool has_log = false;

	discard_staged_files();
	PG_TRY();
	{
		stage_identity();
		stage_lamport_counters();
		has_log = convert_log(PG_GETARG_INT64(0), &log);
		if (has_log)
			stage_secret(&log);
	}
	PG_CATCH();
	{
		(void) rmtree(STAGED_LOG_DIRECTORY, true);	/* the disk may be full */
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (!has_log)
		PG_RETURN_NULL();

	return result_row(fcinfo,
					  SQL_INT8(log.old_first_index), SQL_INT8(log.first_index),
					  SQL_INT8(log.next_member_id));
}

/* ---------- installing ---------- */

/* The names of a log's files in that directory. */
static List *
log_files(const char *path)
{
	DIR		   *dir = AllocateDir(path);
	List	   *names = NIL;
	struct dirent *entry;

	while ((entry = ReadDir(dir, path)) != NULL)
		if (strncmp(entry->d_name, "log-", 4) == 0 || strcmp(entry->d_name, "meta") == 0 ||
			strcmp(entry->d_name, "spare") == 0)
			names = lappend(names, pstrdup(entry->d_name));
	FreeDir(dir);
	return names;
}

/*
 * Replaces the old log's files by the converted ones. Both have the same names, so after a crash
 * the files themselves would not show how far we had got. The name of the new files' directory
 * does: while it is "staged", the log directory has only old files, and once it is "moving", only
 * new ones.
 */
static void
install_log(void)
{
	if (file_exists(STAGED_LOG_DIRECTORY))
	{
		foreach_ptr(char, file, log_files(LOG_DIRECTORY))
			remove_file(psprintf(LOG_DIRECTORY "/%s", file));
		if (rename(STAGED_LOG_DIRECTORY, MOVING_LOG_DIRECTORY) != 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not rename \"%s\" to \"%s\": %m", STAGED_LOG_DIRECTORY, MOVING_LOG_DIRECTORY)));
		fsync_fname(LOG_DIRECTORY, true);
	}

	/* An earlier run has finished the work. */
	if (!file_exists(MOVING_LOG_DIRECTORY))
		return;
	foreach_ptr(char, file, log_files(MOVING_LOG_DIRECTORY))
		(void) durable_rename(psprintf(MOVING_LOG_DIRECTORY "/%s", file),
							  psprintf(LOG_DIRECTORY "/%s", file), ERROR);
	remove_directory(MOVING_LOG_DIRECTORY);
	fsync_fname(LOG_DIRECTORY, true);
}

/* install_files() is called once the converted catalog is committed. */
Datum
first_release_install_files(PG_FUNCTION_ARGS)
{
	install_log();
	for (int i = 0; i < lengthof(small_files); i++)
		if (file_exists(path_of(small_files[i], STAGED_SUFFIX)))
			(void) durable_rename(path_of(small_files[i], STAGED_SUFFIX), path_of(small_files[i], ""), ERROR);
	remove_directory(ARCHIVE_DIRECTORY);
	remove_directory(ARCHIVE_DIRECTORY ".fetched");
	PG_RETURN_VOID();
}
