/*-------------------------------------------------------------------------
 *
 * own_address.h
 *		The addresses in this server's settings.
 *
 * The postmaster works them out once. They do not change until it restarts.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_ADDRESS_H
#define PGQ_OWN_ADDRESS_H

#include "postgres.h"

#include "utils/guc.h"

#include "node/node.h"

#define DEFAULT_PEER_PORT	7432
#define DEFAULT_ADDRESS		"127.0.0.1:7432"
#define ANY_HOST			"0.0.0.0"

/* quorum.peers */
typedef struct PeerList
{
	int			count;
	int			own;			/* this server's entry, or -1 */
	bool		is_own_host_name;	/* it listens on its host name, and the
									 * other entries name other hosts */
	uint32		checksum;
	char		addresses[NODE_MAX_MEMBERS][NODE_ADDRESS_LEN];
} PeerList;

extern PeerList quorum_peers;

/*
 * Make host:port, of NODE_ADDRESS_LEN bytes, of what a person may write: with
 * blanks around it, without a port, or without a host, which stands for any.
 */
extern bool address_normalize(const char *text, int default_port, char *address);

/* For check hooks. The first replaces *value, unless it is empty, by its normal form. */
extern bool address_check_setting(char **value, int default_port);
extern bool address_check_list(char **value, void **extra, GucSource source);

/* Set quorum_address, quorum_listen_address and quorum_peers, and the default of quorum.node_name. */
extern void own_address_settle(const char *host_name, bool has_address, bool has_name);

#endif							/* PGQ_OWN_ADDRESS_H */
