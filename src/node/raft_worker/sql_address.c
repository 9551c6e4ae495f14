/*-------------------------------------------------------------------------
 *
 * sql_address.c
 *		How other members reach this member's SQL port.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/varlena.h"

#include "lib/address.h"
#include "node/raft_worker/worker.h"

/*
 * Does the SQL port listen on loopback addresses? Then members on this machine
 * connect there: on a Unix socket, Debian's pg_hba.conf asks for a role that is
 * named like the operating system's user.
 */
static bool
listens_on_loopback(void)
{
	char	   *list = pstrdup(ListenAddresses ? ListenAddresses : "");
	List	   *hosts = NIL;
	ListCell   *lc;
	bool		found = false;

	if (SplitGUCList(list, ',', &hosts))
		foreach(lc, hosts)
			found |= strcmp(lfirst(lc), "*") == 0 || strcmp(lfirst(lc), "0.0.0.0") == 0 ||
			node_is_loopback(lfirst(lc));
	list_free(hosts);
	pfree(list);
	return found;
}

/* The first directory of unix_socket_directories; empty when that is not to be used. */
void
tablesync_socket_dir(char *dir, Size size)
{
	const char *list = Unix_socket_directories ? Unix_socket_directories : "";
	char		first[MAXPGPATH];
	Size		len;

	dir[0] = '\0';
	if (listens_on_loopback())
		return;
	while (*list == ' ' || *list == '"')
		list++;
	len = strcspn(list, ",\"");
	while (len > 0 && list[len - 1] == ' ')
		len--;
	snprintf(first, sizeof(first), "%.*s", (int) Min(len, sizeof(first) - 1), list);
	if (first[0] == '\0' || first[0] == '/' || first[0] == '@')
		strlcpy(dir, first, size);
	else
		snprintf(dir, size, "%s/%s", DataDir, first);
}

/* How the member with that Raft address and these announcements is reached. */
void
tablesync_sql_address(const char *address, const char *socket_dir, uint32 port, const WireSqlLogin *login,
					  NodeSqlAddress *sql)
{
	char		host[NODE_ADDRESS_LEN];
	int			raft_port;

	sql->port = port;
	sql->certificate = (NodeSqlCertificate) login->certificate;
	credentials_sql_password(login, sql->password);
	if (!host_port_parse(address, host, &raft_port))
		sql->host[0] = '\0';
	else if (node_is_loopback(host) && socket_dir[0] != '\0')
		strlcpy(sql->host, socket_dir, sizeof(sql->host));
	else
		strlcpy(sql->host, host, sizeof(sql->host));
}
