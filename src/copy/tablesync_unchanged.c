/*-------------------------------------------------------------------------
 *
 * tablesync_unchanged.c
 *		Catching up from a state of version 1.0, which has kept no schema statements.
 *
 * A catch-up normally runs the schema statements that the member has missed. Version 1.0 did not
 * keep them. Copying the rows alone is right only if no schema change was missed, and only a
 * comparison of the two schemas can tell.
 *
 * The usual comparison (schema_check.c) needs the catalog of version 1.1, which neither side may
 * have, and nothing says which objects are local to one server. So both sides run the plain query
 * below, and have to agree on every object. Otherwise the catch-up fails before it changes
 * anything.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "copy/tablesync_internal.h"

/*
 * Returns each object's name, and a digest of its definition and privileges. The digest leaves out
 * what can differ between equal objects: casts and parentheses, which move in a dump and restore,
 * and the privilege MAINTAIN, which exists from PostgreSQL 17 on.
 */
static const char *const objects_query =
"WITH o(classid, objid, objsubid, facts, acl) AS ("
"SELECT tableoid, oid, 0, concat_ws(' ', relkind, relpersistence, relowner::regrole, reloptions, relrowsecurity, relforcerowsecurity, "
"relreplident, pg_get_expr(relpartbound, oid), CASE WHEN relkind IN ('i', 'I') THEN pg_get_indexdef(oid) END, "
"(SELECT table_id || ' ' || asynchronous FROM quorum.replicated_table WHERE relid = c.oid), "
"ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND relkind = 'r' ORDER BY attnum), "
"ARRAY(SELECT inhparent::regclass FROM pg_inherits WHERE inhrelid = c.oid ORDER BY inhseqno), "
"(SELECT (seqstart, seqincrement, seqmin, seqmax, seqcycle) FROM pg_sequence WHERE seqrelid = c.oid)), relacl FROM pg_class c "
"UNION ALL SELECT c.tableoid, c.oid, attnum, concat_ws(' ', format_type(atttypid, atttypmod), attnotnull, attgenerated, "
"attcollation::regcollation, pg_get_expr(adbin, adrelid)), attacl FROM pg_class c JOIN pg_attribute ON attrelid = c.oid "
"LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) WHERE attnum > 0 AND NOT attisdropped AND relkind NOT IN ('i', 'I') "
"UNION ALL SELECT tableoid, oid, 0, concat_ws(' ', proowner::regrole, CASE WHEN prokind <> 'a' THEN pg_get_functiondef(oid) END), proacl FROM pg_proc "
"UNION ALL SELECT tableoid, oid, 0, concat_ws(' ', typowner::regrole, typbasetype::regtype, typnotnull, typdefault, "
"ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)), typacl FROM pg_type t WHERE typarray <> 0 "
"UNION ALL SELECT tableoid, oid, 0, pg_get_constraintdef(oid), NULL FROM pg_constraint WHERE contype <> 'n' AND conparentid = 0 "
"UNION ALL SELECT tableoid, oid, 0, concat(tgenabled, pg_get_triggerdef(oid)), NULL FROM pg_trigger WHERE NOT tgisinternal "
"UNION ALL SELECT tableoid, oid, 0, concat(ev_enabled, pg_get_ruledef(oid)), NULL FROM pg_rewrite "
"UNION ALL SELECT tableoid, oid, 0, concat(polcmd, polpermissive, polroles::regrole[], pg_get_expr(polqual, polrelid), "
"pg_get_expr(polwithcheck, polrelid)), NULL FROM pg_policy "
"UNION ALL SELECT tableoid, oid, 0, concat(evtevent, evtfoid::regproc, evtenabled, evttags), NULL FROM pg_event_trigger "
"UNION ALL SELECT tableoid, oid, 0, '', defaclacl FROM pg_default_acl "
"UNION ALL SELECT tableoid, oid, 0, nspowner::regrole::text, nspacl FROM pg_namespace "
"UNION ALL SELECT tableoid, oid, 0, extversion, NULL FROM pg_extension WHERE extname <> 'pg_quorum' "
"UNION ALL SELECT tableoid, oid, 0, concat(rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, "
"rolconnlimit, rolpassword, rolvaliduntil, ARRAY(SELECT DISTINCT roleid::regrole || ' ' || admin_option FROM pg_auth_members "
"WHERE member = a.oid ORDER BY 1)), NULL FROM pg_authid a WHERE rolname <> 'quorum_member' "
/* The other kinds count by their names. */
"UNION ALL SELECT DISTINCT classid, objid, 0, '', NULL::aclitem[] FROM pg_depend WHERE classid = ANY ('{pg_cast, pg_collation, "
"pg_operator, pg_opclass, pg_statistic_ext, pg_publication_rel, pg_ts_config, pg_ts_dict, pg_foreign_server, pg_user_mapping}'::regclass[])"
"), named(name, facts, acl) AS ("
"SELECT i.type || ' ' || identity, concat(facts, (SELECT description FROM pg_description "
"WHERE (classoid, objoid, objsubid) = (o.classid, o.objid, o.objsubid))), acl "
"FROM o, pg_identify_object(classid, objid, objsubid) i WHERE objid >= 16384 AND identity !~ '(^| on )(pg_toast|pg_temp|quorum\\M)' "
"AND NOT EXISTS (SELECT FROM pg_depend d WHERE (d.classid, d.objid, deptype) = (o.classid, o.objid, 'e')) "
"UNION ALL SELECT 'schema public', nspowner::regrole::text, nspacl FROM pg_namespace WHERE nspname = 'public' "
"UNION ALL SELECT 'the database', datdba::regrole::text, datacl FROM pg_database WHERE datname = current_database() "
"UNION ALL SELECT 'a setting of ' || CASE setrole WHEN 0 THEN 'the database' ELSE 'role ' || setrole::regrole END, unnest(setconfig), NULL "
"FROM pg_db_role_setting WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))"
") SELECT name, sha256(textsend(regexp_replace(facts, '::(character varying|[\\w\".]+)(\\[\\])?|[()\\s]', '', 'g') || "
"ARRAY(SELECT DISTINCT grantee::regrole || ' ' || privilege_type || is_grantable FROM aclexplode(acl) "
"WHERE privilege_type <> 'MAINTAIN' ORDER BY 1)::text))::text AS digest FROM named";

/* In a transaction. */
void
tablesync_require_unchanged(const TablesyncSource *source)
{
	MemberRows *there = member_query(source->conn, psprintf("SELECT json_agg(l) FROM (%s) l", objects_query));
	char	   *object = tablesync_query_here(psprintf("SELECT min(name) FROM (%s) here FULL JOIN "
													   "json_to_recordset(%s) there(name text, digest text) USING (name, digest) "
													   "WHERE here.name IS NULL OR there.name IS NULL",
													   objects_query, quote_literal_cstr(member_value(there, 0, 0))));

	if (object != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s is not as on member \"%s\"", object, source->sql.name),
				 errdetail("Version 1.0 keeps no schema changes for a member that is behind the log."),
				 errhint("Make it the same on this server, or replace the member.")));
}
