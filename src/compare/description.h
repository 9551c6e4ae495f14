/*-------------------------------------------------------------------------
 *
 * description.h
 *		Turning catalog rows into facts that are the same on all members.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DESCRIPTION_H
#define PGQ_DESCRIPTION_H

#include "postgres.h"

#include "access/htup_details.h"
#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"
#include "utils/snapshot.h"

/* Which rows of a catalog belong to an object, and what counts in them. */
typedef struct Rows
{
	Oid			catalog;
	Oid			index;			/* its first column has the object's OID */
	AttrNumber	key;			/* that column's number in the catalog */
	const char *names;			/* "?" precedes those that some majors lack */
	ObjectType	acl_type;		/* for the privileges that NULL stands for */

	/* Looked up at the first use, since the numbers depend on the major. */
	TupleDesc	descriptor;
	int			ncolumns;
	struct Column *columns;
} Rows;

/*
 * What all descriptions of one object share in the comparison of schemas (schema_digest.c). Those
 * digests are never stored, so they can cover more than the digests in the log.
 */
typedef struct Scrutiny
{
	Snapshot	snapshot;		/* for reading the catalogs */
	bool		omits_owner;	/* the owner and the privileges do not count */
	bool		has_printed;	/* PostgreSQL has printed SQL, which can lock */
	uint32		layout;			/* a checksum of what is equal within a major */
} Scrutiny;

/* What is known of an object or a part so far. */
typedef struct Description
{
	Scrutiny   *scrutiny;		/* NULL for a digest that goes into the log */
	Oid			relid;			/* the relation whose columns its expressions use */
	StringInfoData facts;
	List	   *unordered;		/* more facts, as strings; repetitions do not count */
	bool		has_sql;		/* some of the facts are printed SQL */
} Description;

/* Up to 1.3, two facts in the log's digests depended on the major. object_digests() sets this. */
extern bool digests_have_old_form;

#define has_old_form(description)	((description)->scrutiny == NULL && digests_have_old_form)

extern Description begin_description(Scrutiny *scrutiny, Oid relid);
extern char *digest_of(Description *description);

/* For a column or the like, whose digest then becomes a fact of `whole`. */
#define begin_detail(whole)	begin_description((whole)->scrutiny, (whole)->relid)

/* Copies of catalog rows. A second key that is zero matches every row. */
extern List *rows_of_pair(const Description *description, Rows *rows, Oid first, Oid second);
extern HeapTuple row_by_oid(const Description *description, Rows *rows, Oid index, Oid object_id);

#define rows_of(description, rows, object_id)	rows_of_pair(description, rows, object_id, 0)
#define FORM(catalog, tuple)	((const FormData_##catalog *) GETSTRUCT((HeapTuple) (tuple)))

extern const char *name_of(const Description *description, Oid class_id, Oid object_id);
extern const char *name_of_column(const Description *description, Oid relid, int number);

/* The order counts among the facts that are put, but not among those that are added. */
extern void put_fact(Description *description, const char *fact);
extern void put_printed(Description *description, Datum sql);
extern void put_definition(Description *description, Oid printer, Oid object_id);
extern void put_row(Description *description, const Rows *rows, HeapTuple tuple);
extern void put_layout(Description *description, const StringInfoData *layout);
extern void add_row(Description *description, const char *name, const Rows *rows, HeapTuple tuple);

/* object_digest.c. The first returns the object's row, and leaves out the parts of a relation. */
extern HeapTuple describe_whole(Description *description, Oid class_id, Oid object_id);
extern bool describe_part(Description *description, Oid class_id, Oid object_id);
extern bool describe_default(Description *description, Oid default_id);
extern bool has_own_comments(Oid class_id, Oid object_id);
extern void add_comments(Description *description, Oid class_id, Oid object_id);

#endif							/* PGQ_DESCRIPTION_H */
