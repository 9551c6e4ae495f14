/*-------------------------------------------------------------------------
 *
 * unchecked_input.c
 *		See unchecked_input.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "compat.h"
#include "pg/unchecked_input.h"

#define TCFLAGS_CHECKED_DOMAIN_CONSTRAINTS	0x080000	/* of typcache.c */

static List *unchecked = NIL;	/* of TypeCacheEntry */

Relation
unchecked_input_relation(Relation rel)
{
	Relation	plain = palloc(sizeof(RelationData));

	*plain = *rel;
	plain->rd_att = CreateTupleDescCopy(RelationGetDescr(rel));
	for (int i = 0; i < plain->rd_att->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(plain->rd_att, i);

		if (!att->attisdropped)
			att->atttypid = BYTEAOID;
	}
	return plain;
}

static List *find_domains(Oid type, List *found);

static List *
find_domains_in_columns(TupleDesc desc, List *found)
{
	for (int i = 0; i < desc->natts; i++)
		if (!TupleDescAttr(desc, i)->attisdropped)
			found = find_domains(TupleDescAttr(desc, i)->atttypid, found);
	return found;
}

/* The domains anywhere within a type, added to a list. */
static List *
find_domains(Oid type, List *found)
{
	check_stack_depth();
	if (OidIsValid(get_element_type(type)))
		return find_domains(get_element_type(type), found);
	switch (get_typtype(type))
	{
		case TYPTYPE_DOMAIN:
			/* The base type may contain further domains, as an array of one does. */
			found = lappend(found, lookup_type_cache(type, 0));
			return find_domains(getBaseType(type), found);
		case TYPTYPE_RANGE:
			return find_domains(get_range_subtype(type), found);
		case TYPTYPE_MULTIRANGE:
			return find_domains(get_multirange_range(type), found);
		case TYPTYPE_COMPOSITE:
			{
				TupleDesc	desc = lookup_rowtype_tupdesc(type, -1);

				found = find_domains_in_columns(desc, found);
				ReleaseTupleDesc(desc);
				return found;
			}
		default:
			return found;
	}
}

static void
hide_constraints(Datum arg, int cache, uint32 hash)
{
	foreach_ptr(TypeCacheEntry, entry, unchecked)
	{
		entry->domainData = NULL;
		entry->flags |= TCFLAGS_CHECKED_DOMAIN_CONSTRAINTS;
	}
}

void
unchecked_input_begin(Relation rel)
{
	static bool is_registered = false;

	/* Not by its row type; see keys_relation_names_objects(). */
	unchecked = find_domains_in_columns(RelationGetDescr(rel), NIL);
	if (unchecked == NIL)
		return;

	/* Not in hooks.c: these have to follow the callbacks of the type cache, which exists by now. */
	if (!is_registered)
	{
		CacheRegisterSyscacheCallback(TYPEOID, hide_constraints, (Datum) 0);
		CacheRegisterSyscacheCallback(CONSTROID, hide_constraints, (Datum) 0);
	}
	is_registered = true;
	hide_constraints((Datum) 0, 0, 0);
}

void
unchecked_input_end(void)
{
	foreach_ptr(TypeCacheEntry, entry, unchecked)
		entry->flags &= ~TCFLAGS_CHECKED_DOMAIN_CONSTRAINTS;
	unchecked = NIL;
}
