/*-------------------------------------------------------------------------
 *
 * equal_indexes.c
 *		Making all members choose the same one of two equal indexes.
 *
 * A foreign key depends on the first suitable index in the order of OIDs. That order differs
 * between members after a REINDEX CONCURRENTLY or a join, and a later DROP INDEX ... CASCADE would
 * then remove the foreign key on some members only. So where there is a choice, a command follows
 * the statement, by which the other members adopt the origin's index.
 *
 * A partitioned index takes the first suitable index of a partition in the same way. There a member
 * that has taken the other index only has to exchange the names of the two (index_names.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/objectaddress.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "utils/builtins.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"
#include "rows/log_command.h"

static Bitmapset *
key_columns(const FormData_pg_index *index)
{
	Bitmapset  *columns = NULL;

	for (int i = 0; i < index->indnkeyatts; i++)
		columns = bms_add_member(columns, index->indkey.values[i]);
	return columns;
}

bool
equal_index_may_exist(Oid index_id)
{
	const FormData_pg_index *index = ddl_index_row(index_id);

	foreach_ptr(const FormData_pg_index, other,
				ddl_catalog_rows(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, 1,
								 &index->indrelid))
	{
		/* This comparison is coarse on purpose: a wrong "yes" costs only a needless command. */
		if (other->indexrelid != index_id && other->indisunique == index->indisunique && bms_equal(key_columns(other), key_columns(index)))
			return true;
	}
	return false;
}

void
equal_indexes_send(const List *changed)
{
	foreach_ptr(const ObjectAddress, object, changed)
	{
		const FormData_pg_constraint *key = object->classId != ConstraintRelationId ? NULL :
			ddl_catalog_row(ConstraintRelationId, ConstraintOidIndexId, object->objectId);

		if (key != NULL && key->contype == CONSTRAINT_FOREIGN && !OidIsValid(key->conparentid) &&
			equal_index_may_exist(key->conindid))
		{
			const char *index = qualified_rel_name(key->conindid);

			ddl_put_own_statement(log_command(LOG_USE_INDEX, "%s, %s, %s",
											  quote_literal_cstr(qualified_rel_name(key->conrelid)),
											  quote_literal_cstr(NameStr(key->conname)),
											  quote_literal_cstr(index)));
		}
	}
}
