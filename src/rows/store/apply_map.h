/*-------------------------------------------------------------------------
 *
 * apply_map.h
 *		Relations open for applying, conversion of rows, and row lookup.
 *
 * All of this is process-local and valid within one transaction.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_MAP_H
#define PGQ_APPLY_MAP_H

#include "postgres.h"

#include "access/genam.h"
#include "access/relscan.h"
#include "access/tableam.h"
#include "executor/executor.h"
#include "nodes/execnodes.h"
#include "utils/rel.h"

#include "rows/packed_value.h"
#include "entry/entry.h"

/* In the order of the log's columns: those of the root, for a partition. */
typedef struct ApplyColumn
{
	AttrNumber	attnum;			/* of this relation */
	int16		typlen;
	bool		typbyval;
	Oid			type;			/* never a domain: the origin has checked its
								 * constraints */
	int32		typmod;
	ValueForm	form;
	Oid			ioparam;
	FmgrInfo	input;			/* fn_oid invalid until needed */
} ApplyColumn;

/* The scan of an index for the row of one record after the other. */
typedef struct ApplyProbe
{
	IndexScanDesc scan;
	ScanKey		keys;
} ApplyProbe;

/* What searches in a table have shown (apply_search.c). It outlasts transactions. */
typedef struct SearchHabit
{
	Oid			relid;			/* hash key */
	int			winner;			/* the way that has found the last row */
	BlockNumber found_in;
	BlockNumber scanned_last;
	uint64		blocks_scanned;
	uint64		long_searches;	/* by an index */
	bool		was_searched;	/* else only its hot rows have hints */
	bool		has_hints;
} SearchHabit;

typedef struct ApplyRel
{
	Oid			relid;
	uint32		table_id;		/* that of the root, for a partition */
	bool		is_leaf;
	bool		is_heap;
	int			insert_options; /* for table_tuple_insert() */
	Relation	rel;
	EState	   *estate;			/* for index expressions */
	ResultRelInfo *info;		/* the indexes */
	List	   *checks;			/* apply_check.c's */

	int			ncolumns;		/* live ones */
	ApplyColumn *columns;

	TupleTableSlot *new_slot;	/* virtual */
	TupleTableSlot *key_slot;	/* virtual */
	TupleTableSlot *found_slot; /* of the table's kind */
	bool	   *sent;			/* which attributes key_slot has */
	int			nsent;

	/* for finding rows */
	ApplyProbe *probes;			/* one for each index */
	ItemPointerData found_last; /* by its key */
	bool		in_sequence;	/* that row followed the one before */
	bool		lacks_versions; /* any of equal rows will do (apply_search.c) */
	bool		found_is_hot;	/* it has many old versions */
	TableScanDesc scan;			/* continues where it was */
	BlockNumber nblocks;		/* it has at least these */
	SearchHabit *habit;			/* NULL: never searched */
} ApplyRel;

/* The relation that the record names; ERROR when it is not here. */
extern ApplyRel *apply_map_relation(const WsRecord *rec);

/* Any table of this member, rows in its own order of columns. */
extern ApplyRel *apply_map_open(Oid relid);

/* Records of table number 0 are of this relation, until another one is used. */
extern ApplyRel *apply_map_unnumbered(Oid relid);

/* 'P': from now on rec->leaf stands for the partition of that name. */
extern void apply_map_name_leaf(const WsRecord *rec);

/* Call for each new entry: partition numbers are local to an entry. */
extern void apply_map_forget_leaves(void);

extern int	apply_map_count(void);	/* open relations */

/* End the scans of all, before their snapshot goes away. */
extern void apply_map_end_scans(void);

/* Close all; the locks stay until the transaction ends. */
extern void apply_map_close(void);

/* After an abort, which has closed and freed everything. */
extern void apply_map_forget(void);

/*
 * Decode a row. Columns that were not sent are copied from `old`, or set to
 * NULL if there is none.
 */
extern void apply_map_row(ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *slot,
						  TupleTableSlot *old);

/* Decode only the columns that were sent. */
extern void apply_map_key(ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *slot);

/* "(a, b) = (1, x)" of the columns that were sent, for messages. */
extern char *apply_map_describe_key(ApplyRel *rel, const WsTuple *tuple);

/* ---------- apply_bulk.c ---------- */

/* As apply_bulk_begin() and apply_bulk_end(), for a relation that stays open. */
extern struct ApplyBulk *apply_bulk_open(ApplyRel *rel);
extern uint64 apply_bulk_close(struct ApplyBulk *bulk);

/* ---------- apply_find.c ---------- */

/* Which version is meant, if more than one with these values exists. */
typedef struct ApplyVersion
{
	bool		unknown;		/* raise an error rather than choose */
	CommandId	entry;			/* first command of this entry */
	CommandId	command;		/* where the record's own command began */
	bool		own;			/* it was made by this entry, */
	CommandId	first;			/* by a command from first on */
	CommandId	end;			/* and below end */
} ApplyVersion;

/* Sets *made_by if this transaction has made the row. */
extern bool apply_find_is_version(const TupleTableSlot *row, const ApplyVersion *version, CommandId *made_by);

/*
 * The row with these values (columns that were not sent do not matter) as of the
 * current command, into rel->found_slot. False: there is none.
 */
extern bool apply_find_row(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version,
						   Snapshot snapshot);

/* Before the snapshot goes away. */
extern void apply_find_end(ApplyRel *rel);

/* For apply_search.c: has it the values of rel->key_slot, as far as they were sent? */
extern bool apply_find_is_row(const ApplyRel *rel, const WsTuple *tuple, TupleTableSlot *row);

/* How many leading columns of the index were sent. */
extern int	apply_find_sent_keys(const ApplyRel *rel, Relation index);

/* Position rel->probes[i] before the entries that begin with these values. */
extern void apply_find_start_probe(ApplyRel *rel, int i, int nkeys, const Datum *values, const bool *isnull,
								   Snapshot snapshot);

/* ---------- apply_search.c ---------- */

/* As apply_find_row(), once rel->key_slot is filled. */
extern bool apply_search_row(ApplyRel *rel, const WsTuple *tuple, const ApplyVersion *version, Snapshot snapshot);

/* Likewise, by a hint alone. */
extern bool apply_search_by_hint(ApplyRel *rel, const WsTuple *tuple, Snapshot snapshot);
extern bool apply_search_has_block(ApplyRel *rel, uint64 block);

/* A row was stored, which may be searched for later. */
extern void apply_search_note_row(ApplyRel *rel, TupleTableSlot *row);

/* ---------- apply_hints.c ---------- */

/* Valid until the transaction ends. */
extern SearchHabit *apply_hints_habit(Oid relid);
extern SearchHabit *apply_hints_habit_if_any(Oid relid);

extern void apply_hints_add(SearchHabit *habit, uint32 hash, ItemPointer tid);

/* Remove and return one with this hash. Only for a table that has_hints. */
extern bool apply_hints_take(uint32 hash, ItemPointer tid);

/* ---------- apply_index.c ---------- */

extern void apply_index_open(ApplyRel *rel);

/* The row's values in index number i; false: the index leaves it out. */
extern bool apply_index_values(ApplyRel *rel, int i, TupleTableSlot *row, Datum *values, bool *isnull);

/*
 * Entries of a row that was stored, or updated when old is given. Uniqueness is
 * not checked: the log is the authority.
 */
extern void apply_index_row(ApplyRel *rel, TupleTableSlot *row, TupleTableSlot *old,
							bool only_summarizing);

/* The same for several rows that were inserted together. */
extern void apply_index_rows(ApplyRel *rel, TupleTableSlot **rows, int nrows);

/* The entry is complete: ERROR if a unique value occurs twice. */
extern void apply_index_entry_done(Snapshot snapshot);
extern bool apply_index_has_doubts(void);
extern bool apply_index_is_first_doubt(const ApplyRel *rel, ItemPointer row);
extern void apply_index_forget(void);

/* ---------- apply_check.c ---------- */

#ifdef USE_ASSERT_CHECKING
extern void apply_check_prepare(ApplyRel *rel);
extern void apply_check_row(ApplyRel *rel, TupleTableSlot *row);
#else
#define apply_check_prepare(rel) ((void) 0)
#define apply_check_row(rel, row) ((void) 0)
#endif

#endif							/* PGQ_APPLY_MAP_H */
