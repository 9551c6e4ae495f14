/*-------------------------------------------------------------------------
 *
 * tables.h
 *		Which relations are replicated, and under which cluster-wide number.
 *
 * A table is replicated if it has our capture trigger and
 * quorum.replicated_table lists it under the number in the trigger's argument.
 * The relation's trigger descriptor thus answers the question transactionally.
 * A trigger without a catalog row comes from a restored dump, since pg_dump
 * includes triggers but not our catalog; it does nothing, and the table is an
 * ordinary one. The reverse lookup uses only quorum.replicated_table.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLES_H
#define PGQ_TABLES_H

#include "postgres.h"

#include "nodes/plannodes.h"
#include "utils/rel.h"

#define CAPTURE_TRIGGER			"!pg_quorum_capture"
#define CAPTURE_TRUNCATE_TRIGGER "!pg_quorum_truncate"

/*
 * First number of the extension's own replicated tables, which tables.c lists.
 * They exist on every member from CREATE EXTENSION on, and the extension
 * script creates their triggers (quorum._replicate_own_table).
 * quorum.add_table never assigns numbers this high.
 */
#define TABLES_FIRST_OWN_ID		4000000001U
#define TABLES_REGISTER_CONFIG_ID	(TABLES_FIRST_OWN_ID + 3)
#define TABLES_STAGED_ROWS_ID	(TABLES_FIRST_OWN_ID + 4)

/* The table's number; that of its root for a partition. 0: not replicated. */
extern uint32 tables_id_of(Relation rel);

/*
 * Is it a replicated table that is written without a quorum (src/features/async)? Its capture
 * trigger has a second argument. Sessions and the log treat its rows as those of an
 * ordinary table, and its schema as that of a replicated one.
 */
extern bool tables_is_asynchronous(Relation rel);
extern bool tables_is_asynchronous_oid(Oid relid);

/* The top of its partition tree, which may be the relation itself. */
extern Oid	tables_root_of(Relation rel);

/* The relation and its partitions, but no inheritance children. Only the partitions get locked. */
extern List *tables_with_partitions(Oid relid, LOCKMODE mode);

/* NULL if the relation has no trigger of that name. */
extern const struct Trigger *tables_find_trigger(Relation rel, const char *name);

/*
 * Like tables_id_of(), but needs no lock on the relation. Returns 0 for the
 * extension's own tables, which follow different rules.
 */
extern uint32 tables_id_of_oid(Oid relid);

/*
 * This member's relation of that number (the root, of a partitioned table).
 * InvalidOid: unknown here. Needs a transaction. Cached, invalidated with
 * quorum.replicated_table.
 */
extern Oid	tables_oid_of(uint32 table_id);

/*
 * In the catalog of 1.3, quorum.idempotency is a view of the table
 * quorum._idempotency. Members know that table by the view's name. Returns the
 * table for such a view, and the argument for a table.
 */
extern Oid	tables_storage_of(Oid relid);

/* The inverse, whatever triggers the relation has; 0: none. Takes linear time. */
extern uint32 tables_registered_id(Oid relid);

/* Has any table had this number, or has an open transaction of this member taken it? */
extern bool tables_id_is_taken(uint32 table_id);

/* Its number stays taken. The caller invalidates the caches. */
extern void tables_unregister(uint32 table_id);

/* Without opening the table. */
extern bool tables_is_asynchronous_id(uint32 table_id);
extern List *tables_asynchronous_ids(void);

/*
 * The index whose columns are the row's identity, in keys and when rows are
 * looked up: the primary key, the index of REPLICA IDENTITY USING INDEX, or a
 * unique index on columns that are NOT NULL. InvalidOid: there is none, and a row
 * is known by all of its columns.
 */
extern Oid	tables_identity_index(Relation rel);

/*
 * Both run as SQL statements of 'X' records on the other members, and
 * directly where they were called: quorum._add_table(id, schema, name,
 * definition) and quorum._remove_table(id). tables_forget_caches() after any
 * change to quorum.replicated_table.
 */
extern void tables_forget_caches(void);
extern void tables_relation_invalidated(Oid relid);

/* OID of quorum.replicated_table; InvalidOid without the extension. */
extern Oid	tables_catalog_oid(void);

/* ---------- tables.c ---------- */

/* tables.c: no catalog access; InvalidOid when not looked up yet */
extern Oid	tables_catalog_oid_cached(void);
extern bool tables_is_own_namespace(Oid namespace_id);

/* own_table_or_view(), with the schema from a cache. */
extern bool tables_is_own(Oid relid);

#endif							/* PGQ_TABLES_H */
