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

/* Which rows of a catalog belong to an object, and what counts in them. */
typedef struct Rows
{
	Oid			catalog;
	Oid			index;			/* its first column has the object's OID */
	AttrNumber	key;			/* that column's number in the catalog */
	const char *names;
	ObjectType	acl_type;		/* for the privileges that NULL stands for */

	/* Looked up at the first use, since the numbers depend on the major. */
	TupleDesc	descriptor;
	int			ncolumns;
	struct Column *columns;
} Rows;

/* What is known of an object or a part so far. */
typedef struct Description
{
	Oid			relid;			/* the relation whose columns its expressions use */
	StringInfoData facts;
	List	   *unordered;		/* more facts, as strings; repetitions do not count */
	bool		has_sql;		/* some of the facts are printed SQL */
} Description;

extern List *rows_of_pair(Rows *rows, Oid first, Oid second);

#define rows_of(rows, object_id)	rows_of_pair(rows, object_id, InvalidOid)
#define FORM(catalog, tuple)		((const FormData_##catalog *) GETSTRUCT((HeapTuple) (tuple)))

extern const char *name_of(Oid class_id, Oid object_id);
extern Description begin_description(Oid relid);
extern void put_fact(Description *description, const char *fact);
extern void put_printed(Description *description, Datum sql);
extern void put_definition(Description *description, Oid printer, Oid object_id);
extern void put_row(Description *description, const Rows *rows, HeapTuple tuple);
extern void add_row(Description *description, const char *name, const Rows *rows, HeapTuple tuple);
extern char *digest_of(Description *description);

#endif							/* PGQ_DESCRIPTION_H */
