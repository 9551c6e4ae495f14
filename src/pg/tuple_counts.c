/*-------------------------------------------------------------------------
 *
 * tuple_counts.c
 *		See tuple_counts.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "pgstat.h"
#include "utils/guc_tables.h"
#include "utils/pgstat_internal.h"

#include "compat.h"
#include "pg/built_in_settings.h"
#include "pg/tuple_counts.h"

static TupleCounts
sum_of_levels(const PgStat_TableXactStatus *level)
{
	TupleCounts counts = {0};

	for (; level != NULL && !counts.truncated; level = level->upper)
	{
		counts.inserted += level->tuples_inserted;
		counts.updated += level->tuples_updated;
		counts.deleted += level->tuples_deleted;
		counts.truncated = level->truncdropped;
	}
	return counts;
}

TupleCountScan
tuple_counts_begin(void)
{
	TupleCountScan scan = {.level = pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel())};

	scan.next = scan.level->first;
	return scan;
}

bool
tuple_counts_next(TupleCountScan *scan, Oid *relid, TupleCounts *counts)
{
	while (scan->next != NULL || scan->level->prev != NULL)
	{
		const PgStat_TableXactStatus *table = scan->next;

		if (table == NULL)
		{
			scan->level = scan->level->prev;
			scan->next = scan->level->first;
			continue;
		}
		scan->next = table->next;
		if (table->parent->trans != table)
			continue;			/* an inner level has it, too */
		*relid = compat_table_status_relid(table->parent);
		*counts = sum_of_levels(table);
		return true;
	}
	return false;
}

TupleCounts
tuple_counts_of(Relation rel)
{
	return sum_of_levels(pgstat_should_count_relation(rel) ? rel->pgstat_info->trans : NULL);
}

static bool
keep_on(bool *newval, void **extra, GucSource source)
{
	if (!*newval && (source >= PGC_S_INTERACTIVE || !IsUnderPostmaster))
		ereport(WARNING,
				(errmsg("track_counts stays on"),
				 errdetail("pg_quorum needs the counts to find changes of replicated tables that fire no trigger.")));
	*newval = true;
	return true;
}

void
tuple_counts_install(void)
{
	struct config_bool *setting = (struct config_bool *) setting_named("track_counts");

	setting->check_hook = keep_on;
	if (!pgstat_track_counts)
		SetConfigOption("track_counts", "off", PGC_POSTMASTER, setting->gen.source);
}
