/*-------------------------------------------------------------------------
 *
 * address.c
 *		Parsing of member addresses: host:port or [ipv6]:port.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/shared_state.h"

bool
node_is_loopback(const char *host)
{
	return strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0 ||
		(strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host));
}

/* Do rows leave this machine unencrypted? For the log and quorum.health. */
bool
node_sends_clear_text(void)
{
	char		host[NODE_ADDRESS_LEN];
	int			port;

	return quorum_ssl == QUORUM_SSL_OFF &&
		node_parse_address(quorum_address, host, sizeof(host), &port) && !node_is_loopback(host);
}

bool
node_parse_address(const char *address, char *host, Size host_size, int *port)
{
	const char *colon;
	const char *begin = address;
	Size		len;
	char	   *end;
	long		value;

	if (address[0] == '[')
	{
		const char *bracket = strchr(address, ']');

		if (bracket == NULL || bracket[1] != ':')
			return false;
		begin = address + 1;
		len = bracket - begin;
		colon = bracket + 1;
	}
	else
	{
		colon = strrchr(address, ':');
		if (colon == NULL)
			return false;
		len = colon - address;
		if (memchr(address, ':', len) != NULL)
			return false;		/* a bare IPv6 address needs brackets */
	}
	if (len == 0 || len >= host_size || strlen(address) >= NODE_ADDRESS_LEN)
		return false;
	if (colon[1] < '0' || colon[1] > '9')
		return false;
	errno = 0;
	value = strtol(colon + 1, &end, 10);
	if (errno != 0 || *end != '\0' || value < 1 || value > 65535)
		return false;
	memcpy(host, begin, len);
	host[len] = '\0';
	*port = (int) value;
	return true;
}
