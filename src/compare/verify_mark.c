/*-------------------------------------------------------------------------
 *
 * verify_mark.c
 *		Applying the log entry that has the findings of quorum.verify().
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "fmgr.h"

#include "lib/internal_sql.h"
#include "copy/unverified.h"
#include "node/node.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_do_mark);

static void
report_here(uint64 index, Datum tables)
{
	Oid			types[] = {INT4ARRAYOID, INT8OID, INT8OID};
	Datum		values[] = {tables, Int64GetDatum(node_id()), Int64GetDatum((int64) index)};

	internal_sql_run("SELECT r.schema_name || '.' || r.table_name, d.key_ranges::text "
					 "FROM quorum.difference d JOIN quorum.replicated_table r USING (table_id) "
					 "WHERE table_id = ANY ($1) AND d.node_id = $2 AND d.log_index = $3",
					 3, types, values, NULL, SPI_OK_SELECT);
	for (uint64 i = 0; i < SPI_processed; i++)
		ereport(LOG,
				(errmsg("pg_quorum: table \"%s\" of this member differs from those of the other members as of entry "
						UINT64_FORMAT, internal_sql_text(i, 1), index),
				 errdetail("Key ranges: %s", internal_sql_text(i, 2)),
				 errhint("Use quorum.resync_table to repair it."),
				 errhidecontext(true)));
}

/*
 * _mark(log_index, tables, nodes, ...) - applies the findings of a comparison at log_index. The
 * second and third arguments say which tables were compared on which members. The other four are
 * parallel arrays, with an element for each difference: table, member, its name, and key ranges.
 */
Datum
quorum_do_mark(PG_FUNCTION_ARGS)
{
	Oid			types[] = {INT8OID, INT4ARRAYOID, INT8ARRAYOID, INT4ARRAYOID, INT8ARRAYOID,
	TEXTARRAYOID, TEXTARRAYOID};
	Datum		values[lengthof(types)];
	SavedRole	saved;

	logentry_require_applying("_mark");
	for (int i = 0; i < lengthof(types); i++)
		values[i] = PG_GETARG_DATUM(i);
	internal_sql_begin(&saved);

	/*
	 * Clear the marks of what was compared and found equal, and then set the new ones. The findings
	 * of two comparisons can enter the log in either order, so neither step overrides a later one.
	 */
	internal_sql_run("DELETE FROM quorum.difference d WHERE log_index <= $1 AND table_id = ANY ($2) AND node_id = ANY ($3) "
					 "AND NOT EXISTS (SELECT 1 FROM unnest($4, $5) AS s (t, n) WHERE t = d.table_id AND n = d.node_id)",
					 5, types, values, NULL, SPI_OK_DELETE);
	internal_sql_run("INSERT INTO quorum.difference (table_id, node_id, node_name, log_index, key_ranges) "
					 "SELECT t, n, m, $1, r::text[] FROM unnest($4, $5, $6, $7) AS d (t, n, m, r) "
					 "WHERE $2 IS NOT NULL AND $3 IS NOT NULL ON CONFLICT (table_id, node_id) DO UPDATE "
					 "SET log_index = excluded.log_index, key_ranges = excluded.key_ranges "
					 "WHERE difference.log_index <= excluded.log_index",
					 lengthof(types), types, values, NULL, SPI_OK_INSERT);
	CommandCounterIncrement();
	report_here((uint64) PG_GETARG_INT64(0), values[1]);
	internal_sql_end(&saved);
	unverified_note_marks(values[3]);
	unverified_note_compared(values[1], values[2]);
	PG_RETURN_VOID();
}
