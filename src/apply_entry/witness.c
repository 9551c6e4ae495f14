/*-------------------------------------------------------------------------
 *
 * witness.c
 *		What a witness applies of a transaction.
 *
 * A witness has no schema. It keeps only the state that it needs to lead (locks,
 * whose entries are of their own kind, prepared transactions, the writer, and the cluster's version) and to be an
 * acceptor of registers. copy/tablesync_state.c lists the tables. Users' statements
 * go to witness_roles.c. All other records are skipped; they stay in its log for the data members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "apply_entry/apply_entry.h"
#include "apply_entry/witness_roles.h"
#include "rows/log_command.h"
#include "rows/tables.h"

static bool
is_for_witness(const WsRecord *rec)
{
	const LogCommandInfo *command;

	switch (rec->type)
	{
		case 'M':
			return true;
		case 'I':
		case 'U':
		case 'D':
			return rec->table_id == TABLES_REGISTER_CONFIG_ID;
		case 'X':
			command = log_command_find(rec->statement.data, rec->statement.len);
			return command != NULL && command->for_witness;
		default:
			return false;
	}
}

/* Like ws_read_record(). It deals with users' statements on its way. */
bool
witness_read_record(WsReader *rd, WsRecord *rec)
{
	while (ws_read_record(rd, rec))
	{
		if (rec->type == 'X' && rec->role.len > 0)
			witness_follow_roles(rec);
		else if (is_for_witness(rec))
			return true;
	}
	return false;
}
