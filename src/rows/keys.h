/*-------------------------------------------------------------------------
 *
 * keys.h
 *		Per-relation information for capturing rows: the table number, the
 *		columns to send, and how to compute keys. Cached per process.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KEYS_H
#define PGQ_KEYS_H

#include "postgres.h"

#include "access/attnum.h"
#include "executor/tuptable.h"
#include "fmgr.h"
#include "nodes/bitmapset.h"
#include "nodes/execnodes.h"
#include "nodes/lockoptions.h"
#include "utils/rel.h"

#include "entry/entry.h"
#include "rows/packed_value.h"

typedef enum RelKind
{
	REL_FREE,					/* temporary, unlogged, catalogs, ours, no
								 * storage */
	REL_ORDINARY,				/* permanent and not replicated */
	REL_REPLICATED
} RelKind;

/* How values of a type are hashed so that equal ones get equal hashes everywhere. */
typedef enum HashMethod
{
	HASH_NONE,					/* cannot be hashed */
	HASH_EXTENDED,				/* the type's 64-bit function */
	HASH_PLAIN,					/* its 32-bit one */
	HASH_TEXT,					/* the text form: types whose value is an OID */
	HASH_NAME,					/* the same without quotes */
	HASH_IMAGE,					/* the bytes: columns of a table without a key */
	HASH_FLOAT_IMAGE,			/* the same, but there is only one NaN */
	HASH_CASE_MAPPED,			/* the ASCII characters (key_portable.c) */
	HASH_CITEXT					/* the same, of the lower case */
} HashMethod;

typedef struct KeyColumn
{
	AttrNumber	attnum;			/* of the relation; 0 for an expression */
	HashMethod	method;
	Oid			collation;
	FmgrInfo	function;		/* hash, or output for the text form */
	bool		needs_settings; /* ... which depends on them */
	int16		typlen;
	bool		typbyval;
} KeyColumn;

/* A unique index whose values the keys of rows do not cover, or an exclusion constraint. */
typedef struct UniqueKey
{
	Oid			indexid;
	uint64		seed;			/* names the table and the index on all
								 * members */
	bool		inexact;		/* some columns are left out of its keys
								 * (HASH_NONE), or its seed is another's too */
	bool		nulls_distinct;
	bool		computed;		/* has expressions or a predicate */
	bool		user_code;		/* ... that call user-defined functions */
	bool		only_tried;		/* not unique: evaluated here because members
								 * will evaluate it */
	bool		may_be_given_up;	/* see invalid_index.c */
	int			ncolumns;
	KeyColumn  *columns;
	int			nattnums;		/* all columns that it references */
	AttrNumber *attnums;

	/* per transaction */
	IndexInfo  *info;			/* computed only */
	uint32		origins[2];		/* of exact and of inexact keys */
} UniqueKey;

typedef struct SendColumn
{
	AttrNumber	attnum;			/* of the relation, in the root's order */
	Oid			type;
	ValueForm	form;
	bool		is_key;
	bool		in_btree;
	bool		names_objects;	/* keys_names_objects() */
	int16		typlen;
	bool		typbyval;
	FmgrInfo	output;			/* text form */
} SendColumn;

typedef struct RelPlan
{
	Oid			relid;			/* hash key */
	uint64		generation;		/* see keys_plan_is_valid() */
	RelKind		kind;
	bool		asynchronous;	/* replicated, but REL_ORDINARY to sessions;
								 * table_id is set */
	struct ImageLayout *layout; /* of an asynchronous table; set at its first change */
	MemoryContext context;

	/* the rest is for REL_REPLICATED only */
	bool		no_late_changes;	/* checked by async_check_late_changes() */
	uint32		table_id;
	bool		is_leaf;		/* a partition */
	uint64		named_in;		/* last writeset_stretch() that named it */
	int			natts;
	SendColumn *send;
	bool		text_columns;	/* some are sent in text form, or may have
								 * such parts */
	bool		named_objects;	/* some of these are names of catalog objects */
	uint64		table_key;
	uint64		lockers_key;
	uint64		row_seed;
	uint64		identity_seed;
	bool		coarse;			/* identity cannot be hashed: exclusive table
								 * key */
	bool		keyless;		/* no identity index: the whole row is the
								 * identity */
	bool		has_primary_key;	/* as its identity */
	Oid			identity_index;
	int			nidentity;
	KeyColumn  *identity;
	int			nkey_attnums;	/* columns whose update takes the strongest
								 * row lock */
	AttrNumber *key_attnums;
	int			nuniques;
	UniqueKey  *uniques;
	struct RangePlan *ranges;	/* serializable/ranges.c, once needed */

	/* per transaction (writeset_serial) */
	uint64		serial;
	uint32		table_origin;
	uint32		member_origin;
	uint32		row_origin;
	uint32		identity_origin;
	EState	   *estate;			/* for expressions and predicates */
} RelPlan;

/* Never NULL. The relation must be open with some lock. */
extern RelPlan *keys_plan(Relation rel);

/*
 * The same by OID; opens the relation only where nothing is cached. The
 * relation is locked by the caller, or for the moment.
 */
extern RelKind keys_rel_kind(Oid relid);
extern RelKind keys_rel_kind_locking(Oid relid);
extern bool keys_is_asynchronous(Oid relid);

/*
 * Build an uncached plan, with table number 0, to encode rows of a table that
 * is not replicated yet. Release it with keys_forget_plan_of_new().
 */
extern RelPlan *keys_plan_of_new(Relation rel);
extern void keys_forget_plan_of_new(RelPlan *plan);

extern void keys_add_table(RelPlan *plan, uint64 snapshot_index);
extern void keys_add_lock(RelPlan *plan, TupleTableSlot *slot, LockTupleMode mode, uint64 snapshot_index);

/*
 * The row's lock name: number of the table, and the key, or its hash. A row
 * without a key is known by all its values. But the rows of such a table share one
 * name if the plan is coarse, and under quorum.row_locks = cluster, whose UPDATE
 * of many rows would otherwise exceed the quota.
 */
#define KEYS_ROW_NAME_LEN 40
extern void keys_row_name(RelPlan *plan, TupleTableSlot *row, char name[KEYS_ROW_NAME_LEN]);

/* The lock name of the row's value in a unique index. False: it collides with no other, or has no exact name. */
extern bool keys_value_name(RelPlan *plan, Oid indexid, TupleTableSlot *row, char name[KEYS_ROW_NAME_LEN]);

extern void keys_add_insert(RelPlan *plan, TupleTableSlot *row, uint64 snapshot_index);
extern void keys_add_delete(RelPlan *plan, TupleTableSlot *row, uint64 snapshot_index);

/*
 * Returns true if the old row's identity must be sent: an identity column
 * changed (by binary comparison), or the table has no identity index.
 */
extern bool keys_add_update(RelPlan *plan, TupleTableSlot *old_row,
							TupleTableSlot *new_row, uint64 snapshot_index);

/*
 * Evaluate a row's index expressions as other members will (apply_index.c), so
 * that errors are raised before the row is in the log. Capture does this for
 * every change; this entry point is for preexisting rows.
 */
extern void keys_try_row(RelPlan *plan, TupleTableSlot *row);

/* Of a transaction that will be proposed: waits for its place behind local ones with the same inexact keys. */
extern void keys_before_commit(void);

/* After that: ERROR if it has relied on a unique or exclusion index, by adding a value, and that is invalid here. */
extern void keys_rely_on_index(Oid index);
extern void keys_require_valid_indexes(void);

/* For names as PostgreSQL prints them: the same whichever of them it quotes. */
extern char *keys_without_quotes(const char *name);
extern uint64 keys_hash_name(const char *name, uint64 seed);

/*
 * The hash operator family of a base type, if it is a scalar whose equal values
 * have the same keys_hash_equal() on all members, whichever type of the family
 * they are of. That holds under deterministic collations. Otherwise InvalidOid.
 */
extern Oid	keys_equality_family(Oid type);
extern uint64 keys_hash_equal(Oid type, Datum value);

/* Is the type free of OIDs, so that its hash function can be used on all members? */
extern bool keys_hashes_alike(Oid type);

/* table_check.c: raise an error if the table cannot be replicated. */
extern void keys_check_table(Oid relid);

/* The key of the schema as a whole: exclusive for what has no keys of its own (ddl_keys.c). */
extern void keys_add_catalog(bool exclusive);

/* Exclusive table key by number, for what is being added or dropped. */
extern void keys_add_table_id(uint32 table_id, Oid relid);

/* The same, but it conflicts with row locks only if this transaction's lock of the table does. */
extern void keys_add_table_as_locked(uint32 table_id, Oid relid);

/*
 * The key that every SERIALIZABLE reader of a table has, and a mark on it: any
 * row may have changed. The keys of schema changes include the mark.
 */
extern uint64 keys_of_whole_table(uint32 table_id);
extern void keys_mark_table(uint32 table_id, Oid relid);

/* The key that all of a member's transactions on a table have, shared. */
extern uint64 keys_of_member(uint64 table_key, uint32 member);
#define KEYS_ANY_MEMBER	0		/* for entries that every DDL lock refuses,
								 * their own member's too */

/*
 * For statements that do not touch rows: conflicts with other schema changes,
 * but not with writers.
 */
extern void keys_add_table_light(uint32 table_id, Oid relid);

extern void keys_relation_invalidated(Oid relid);

/*
 * Do values of the type refer to objects of this server's catalogs (regclass, aclitem, pg_node_tree)?
 * Another member may be unable to read their text form.
 */
extern bool keys_names_objects(Oid type);
extern bool keys_relation_names_objects(Oid relid);	/* in any column */

/* Exceeds any possible distance between a snapshot index and certification. */
#define KEYS_ABOVE_ALL ((uint64) 1 << 30)

/* A transaction with such values is refused if a name is dropped or changed between now and its entry. */
extern void keys_add_names(bool changes);

/*
 * Do both rows have the same bytes there? A toasted value that an UPDATE has
 * kept is not fetched.
 */
extern bool keys_same_value(TupleTableSlot *a, TupleTableSlot *b, AttrNumber attnum);

#endif							/* PGQ_KEYS_H */
