/*-------------------------------------------------------------------------
 *
 * own_table.h
 *		Finding the extension's own tables, and safe access to them by column number.
 *
 * The table that the source calls quorum.NAME is pg_catalog.pg_quorum_NAME, and quorum.NAME is
 * its stand-in, a view (src/sqlsrc/README.md). In the catalog of 1.3, and around pg_upgrade, the
 * table itself is quorum.NAME. These functions work with either layout.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_TABLE_H
#define PGQ_OWN_TABLE_H

#include "postgres.h"

#include "access/htup.h"
#include "catalog/pg_type_d.h"
#include "utils/relcache.h"

#define OWN_TABLE_PREFIX	"pg_quorum_"

/* The table, index or view quorum.NAME, but never a stand-in. InvalidOid if there is none. */
extern Oid	own_table_oid(const char *name);

/* The reverse: the name of a relation, without the prefix that ours have in pg_catalog. */
extern char *own_table_name(Oid relid);

/* The table's qualified name, for SQL that needs a system column, which a stand-in lacks. */
extern char *own_table_in_sql(const char *name);

/* Is this a relation in schema quorum, or one of our tables or indexes in pg_catalog? */
extern bool own_table_or_view(Oid relid);

/* Of such a relation: is it a view other than a stand-in? */
extern bool own_table_is_true_view(Oid relid);

/* quorum.hlc has no fixed OID, so it is recognized by its size. */
#define HLC_COLUMN		PG_UINT32_MAX
#define SHAPE_MAX_COLUMNS	18

typedef struct TableShape
{
	bool		is_written;		/* else further columns do no harm */
	Oid			types[SHAPE_MAX_COLUMNS + 1]; /* up to the first InvalidOid */
} TableShape;

/*
 * ERROR unless the table has the columns that this library was built for. Call
 * it between opening the table and using a column number. Returns rel.
 */
extern Relation own_table_check(Relation rel, const TableShape *shape);

/* heap_form_tuple() for a checked table, which may have dropped columns at its end. */
extern HeapTuple own_table_form_tuple(Relation rel, int natts, const Datum *values, const bool *nulls);

#endif							/* PGQ_OWN_TABLE_H */
