/*-------------------------------------------------------------------------
 *
 * address.h
 *		Member addresses, as people write them and in their normal form.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ADDRESS_H
#define PGQ_ADDRESS_H

#include "postgres.h"

#include "utils/guc.h"

#include "lib/host_port.h"
#include "lib/member_limits.h"

StaticAssertDecl(NODE_ADDRESS_LEN == HOST_PORT_LEN, "the parser must take each address");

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

typedef struct HostPort
{
	char		host[NODE_ADDRESS_LEN];
	int			port;
} HostPort;

extern bool node_is_loopback(const char *host);
extern bool address_is_any_host(const char *host);

/* From the normal form, and to it. An address has NODE_ADDRESS_LEN bytes. */
extern HostPort address_split(const char *address);
extern bool address_format(const char *host, int port, char *address);

/* The first returns what is wrong with the text, or NULL. The second returns a place, or -1. */
extern const char *address_parse_list(const char *text, PeerList *list);
extern int	address_find(const PeerList *list, const char *address);

/*
 * Make host:port, of NODE_ADDRESS_LEN bytes, of what a person may write: with
 * blanks around it, without a port, or without a host, which stands for any.
 */
extern bool address_normalize(const char *text, int default_port, char *address);

/* For check hooks. The first replaces *value, unless it is empty, by its normal form. */
extern bool address_check_setting(char **value, int default_port);
extern bool address_check_list(char **value, void **extra, GucSource source);

#endif							/* PGQ_ADDRESS_H */
