/*-------------------------------------------------------------------------
 *
 * settings_feature.c
 *		What the cluster's settings register (feature.h), and the steps that SQL cannot take.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "feature.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "node/preload_guard.h"
#include "node/version.h"
#include "node/writer/writer_fitness.h"
#include "rows/log_command.h"

/* No hook and no log sees this statement, whose value may be a secret. */
static Datum
alter_system(const char *sql, bool is_trial)
{
	const RawStmt *raw = linitial_node(RawStmt, pg_parse_query(sql));
	AlterSystemStmt *stmt = castNode(AlterSystemStmt, raw->stmt);

	preload_guard_before_alter_system(stmt);
	if (!is_trial)
	{
		AlterSystemSetConfigFile(stmt);
		preload_guard_after_alter_system();
	}
	else if (stmt->setstmt->kind == VAR_SET_VALUE)
	{
		/* Unlike a start, ALTER SYSTEM looks up the object that a value names. Nothing is set. */
		(void) set_config_option(stmt->setstmt->name, ExtractSetVariableArgs(stmt->setstmt),
								 PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false, ERROR, false);
	}
	PG_RETURN_VOID();
}

/* A server cannot start with an invalid rule, so PostgreSQL reads the draft before it counts. */
static Datum
write_hba(const bytea *contents, bool is_trial)
{
	const int	len = VARSIZE_ANY_EXHDR(contents);
	char	   *const hba = HbaFileName;
	char	   *draft = psprintf("%s.%d.tmp", hba, getpid());
	const int	fd = OpenTransientFile(draft, O_WRONLY | O_CREAT | O_TRUNC);

	errno = fd < 0 ? errno : ENOSPC;	/* a short write sets none */
	if (fd < 0 || write(fd, VARDATA_ANY(contents), len) != len || CloseTransientFile(fd) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", draft)));
	PG_TRY();
	{
		HbaFileName = draft;
		(void) internal_sql_value("SELECT quorum._require_valid_hba()");
		if (!is_trial)
			(void) durable_rename(draft, hba, ERROR);
	}
	PG_FINALLY();
	{
		HbaFileName = hba;
		(void) unlink(draft);
	}
	PG_END_TRY();
	PG_RETURN_VOID();
}

static Datum
publish_drained(void)
{
	writer_publish_drained(published_catalog_version() < PGQ_V1_4 ? NIL :
						   internal_sql_oids("SELECT node_id FROM quorum._drained"));
	PG_RETURN_VOID();
}

SQL_FUNCTION(quorum_alter_system,
			 alter_system(text_to_cstring(PG_GETARG_TEXT_PP(0)), PG_GETARG_BOOL(1)))
SQL_FUNCTION(quorum_write_hba, write_hba(PG_GETARG_BYTEA_PP(0), PG_GETARG_BOOL(1)))
SQL_FUNCTION(quorum_publish_drained, publish_drained())

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLES_OPENED || (event == TABLES_SYNCED && session_in_home_database()))
		(void) publish_drained();
}

static const LogCommandInfo store_setting = {"_store_setting",.for_witness = true};
static const LogCommandInfo store_drain = {"_store_drain",.for_witness = true};
static const LogCommandInfo *const log_commands[] = {&store_setting, &store_drain, NULL};

const Feature settings_feature = {.log_commands = log_commands,.table_event = table_event};
