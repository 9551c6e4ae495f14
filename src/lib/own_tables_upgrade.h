/*-------------------------------------------------------------------------
 *
 * own_tables_upgrade.h
 *		Keeping the rows of the extension's tables through pg_upgrade.
 *
 * pg_upgrade copies no files of tables in pg_catalog. So when it starts the old server, the tables
 * go back to schema quorum, before pg_upgrade lists them. A chore returns them to pg_catalog in
 * whichever server runs next. Until then they work where they are.
 *
 * If the old server does not preload the library, the new one refuses to create the tables in
 * pg_catalog. pg_upgrade then fails, and loses nothing.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_TABLES_UPGRADE_H
#define PGQ_OWN_TABLES_UPGRADE_H

/*
 * For the chore: a query that has a row while the tables are away, and the one that returns them.
 */
#define OWN_TABLES_ARE_AWAY	"SELECT 1 WHERE to_regclass('quorum.pg_quorum__version') IS NOT NULL"
#define OWN_TABLES_RETURN	"SELECT quorum._place_tables(true)"

/* Before each query under pg_upgrade. Only the first call in a session does anything. */
extern void own_tables_show_to_pg_upgrade(void);

#endif							/* PGQ_OWN_TABLES_UPGRADE_H */
