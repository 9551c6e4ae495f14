/*-------------------------------------------------------------------------
 *
 * own_archive.c
 *		Keeping a copy of a member out of that member's WAL archive.
 *
 * A base backup that starts without archive recovery continues its source's
 * timeline, so its WAL segments have the same names and other contents. A copy
 * that does get a timeline and becomes another member would archive a history
 * file, which recovery of the source then follows. Both have their source's
 * archive_command.
 *
 * The first kind gets a system identifier of its own, so that standbys, pg_rewind
 * and backup tools tell it from its source. A plain command looks at none, so
 * each server also notes its command in a file. A copy that starts with the command
 * that it finds there runs with archive_mode off, until it is restarted with
 * another. Archive recovery under the source's name succeeds the source, and
 * keeps its archive.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "port/pg_crc32c.h"
#include "utils/guc.h"

#include "features/standby/standby.h"
#include "lib/small_file.h"
#include "pg/system_identifier.h"
#include "settings.h"

#define ARCHIVE_FILE	"archive"
#define ARCHIVE_MAGIC	"PGQARCH1"

/* Checksums, since a command may contain a password. */
typedef struct ArchiveNote
{
	pg_crc32c	node_name;
	pg_crc32c	command;
	uint32		is_inherited;	/* by a copy; backup_label shows that only once */
} ArchiveNote;

/* Set in the postmaster. */
static bool lacks_archive = false;

static pg_crc32c
checksum_of(const char *first, const char *second)
{
	pg_crc32c	crc;

	INIT_CRC32C(crc);
	COMP_CRC32C(crc, first, strlen(first) + 1);
	COMP_CRC32C(crc, second, strlen(second));
	FIN_CRC32C(crc);
	return crc;
}

static ArchiveNote
current_note(void)
{
	ArchiveNote note = {
		.node_name = checksum_of(quorum_node_name, ""),
		.command = checksum_of(XLogArchiveCommand, GetConfigOption("archive_library", false, false)),
	};

	return note;
}

static bool
forks_timeline(void)
{
	return file_exists(BACKUP_LABEL_FILE) && !file_exists(STANDBY_SIGNAL_FILE) && !file_exists(RECOVERY_SIGNAL_FILE);
}

void
own_archive_identify(void)
{
	if (IsUnderPostmaster || process_shmem_requests_in_progress)
		return;
	if (forks_timeline() && file_exists(SMALL_FILE_DIRECTORY) && system_identifier_renew())
		ereport(LOG,
				(errmsg("pg_quorum: this copy of a member has the new system identifier " UINT64_FORMAT, GetSystemIdentifier())));
}

void
own_archive_check(void)
{
	ArchiveNote ours = current_note();
	ArchiveNote found;
	bool		is_standby = file_exists(STANDBY_SIGNAL_FILE);

	/* Standbys that archive are meant to share one with their primary. */
	if (!small_file_get(ARCHIVE_FILE, ARCHIVE_MAGIC, &found, sizeof(found)) ||
		(is_standby && XLogArchiveMode == ARCHIVE_MODE_ALWAYS))
		return;
	if (!found.is_inherited && forks_timeline())
	{
		found.is_inherited = true;
		if (!small_file_write(ARCHIVE_FILE, ARCHIVE_MAGIC, &found, sizeof(found)))
			ereport(FATAL,
					(errcode_for_file_access(),
					 errmsg("could not write file \"%s/%s\": %m", SMALL_FILE_DIRECTORY, ARCHIVE_FILE)));
	}
	if (XLogArchiveMode == ARCHIVE_MODE_OFF || found.command != ours.command ||
		(!found.is_inherited && found.node_name == ours.node_name))
		return;
	lacks_archive = true;
	SetConfigOption("archive_mode", "off", PGC_POSTMASTER, PGC_S_OVERRIDE);
	ereport(WARNING,
			(errcode(ERRCODE_CONFIG_FILE_ERROR),
			 errmsg("WAL is not archived, because this server is a copy of a member and has that member's archive_command"),
			 errdetail("The WAL of two servers in one archive would make it useless for both."),
			 errhint("Give this server an archive of its own, by another archive_command or archive_library, and restart it.")));
}

void
own_archive_note(void)
{
	static ArchiveNote noted;
	ArchiveNote ours = current_note();

	if (XLogArchiveMode != ARCHIVE_MODE_OFF && memcmp(&ours, &noted, sizeof(ours)) != 0 &&
		file_exists(SMALL_FILE_DIRECTORY) && small_file_write(ARCHIVE_FILE, ARCHIVE_MAGIC, &ours, sizeof(ours)))
		noted = ours;
}

void
own_archive_report(NodeReport *report)
{
	report->lacks_archive = lacks_archive;
}
