/*-------------------------------------------------------------------------
 *
 * address.c
 *		The normal form of members' addresses, and lists of them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <arpa/inet.h>

#include "port/pg_crc32c.h"

#include "compat.h"
#include "lib/address.h"

#define BLANKS		" \t\r\n"
#define DIGITS		"0123456789"

bool
node_is_loopback(const char *host)
{
	return strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0 ||
		(strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host));
}

/* ---------- forms ---------- */

HostPort
address_split(const char *address)
{
	HostPort	parts = {.port = 0};

	(void) host_port_parse(address, parts.host, &parts.port);
	return parts;
}

/* In any spelling that the resolver takes, such as 0 and ::0. */
bool
address_is_any_host(const char *host)
{
	struct in_addr v4;
	struct in6_addr v6;

	return strcmp(host, "*") == 0 || (inet_aton(host, &v4) != 0 && v4.s_addr == INADDR_ANY) ||
		(inet_pton(AF_INET6, host, &v6) == 1 && IN6_IS_ADDR_UNSPECIFIED(&v6));
}

bool
address_format(const char *host, int port, char *address)
{
	return snprintf(address, NODE_ADDRESS_LEN, strchr(host, ':') != NULL ? "[%s]:%d" : "%s:%d",
					host, port) < NODE_ADDRESS_LEN;
}

/* Not a URL, a list, a variable that was not expanded, or text with invisible characters. */
static bool
is_plausible_host(const char *host)
{
	return strcmp(host, "*") == 0 ||
		strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS ".-_:%") ==
		strlen(host);
}

bool
address_normalize(const char *text, int default_port, char *address)
{
	char		word[NODE_ADDRESS_LEN];
	char		full[2 * NODE_ADDRESS_LEN];
	size_t		len;
	HostPort	parts;

	text += strspn(text, BLANKS);
	len = strcspn(text, BLANKS);
	if (len == 0 || len >= sizeof(word) || text[len + strspn(text + len, BLANKS)] != '\0')
		return false;
	strlcpy(word, text, len + 1);

	/*
	 * The cases are: only a port; only a host; an IPv6 address without brackets, which can have no
	 * port; and host with port.
	 */
	if (strspn(word + (word[0] == ':'), DIGITS) == len - (word[0] == ':'))
		snprintf(full, sizeof(full), "*:%s", word + (word[0] == ':'));
	else if (strchr(word, ':') == NULL || word[len - 1] == ']')
		snprintf(full, sizeof(full), "%s:%d", word, default_port);
	else if (word[0] != '[' && strchr(word, ':') != strrchr(word, ':') &&
			 strspn(word, DIGITS "abcdefABCDEF:.") == len)
		snprintf(full, sizeof(full), "[%s]:%d", word, default_port);
	else
		strlcpy(full, word, sizeof(full));
	return host_port_parse(full, parts.host, &parts.port) && parts.port != 0 &&
		is_plausible_host(parts.host) && address_format(parts.host, parts.port, address);
}

bool
address_check_setting(char **value, int default_port)
{
	char		address[NODE_ADDRESS_LEN];
	char	   *copy;

	if (*value == NULL || **value == '\0')
		return true;
	if (!address_normalize(*value, default_port, address))
	{
		GUC_check_errdetail("An address has the form host:port, with a port from 1 to 65535.");
		return false;
	}
	copy = compat_guc_malloc(strlen(address) + 1);
	if (copy == NULL)
		return false;
	memcpy(copy, address, strlen(address) + 1);
	compat_guc_free(*value);
	*value = copy;
	return true;
}

/* ---------- lists ---------- */

int
address_find(const PeerList *list, const char *address)
{
	for (int i = 0; i < list->count; i++)
	{
		if (pg_strcasecmp(list->addresses[i], address) == 0)
			return i;
	}
	return -1;
}

const char *
address_parse_list(const char *text, PeerList *list)
{
	char	   *copy = pstrdup(text);
	char	   *rest = NULL;

	list->count = 0;
	INIT_CRC32C(list->checksum);
	for (char *word = strtok_r(copy, "," BLANKS, &rest); word != NULL;
		 word = strtok_r(NULL, "," BLANKS, &rest))
	{
		char		address[NODE_ADDRESS_LEN];

		if (!address_normalize(word, DEFAULT_PEER_PORT, address) ||
			address_is_any_host(address_split(address).host))
			return psprintf("\"%s\" is not of the form host:port.", word);
		if (address_find(list, address) >= 0)
			return psprintf("\"%s\" appears twice.", word);
		if (list->count == NODE_MAX_MEMBERS)
			return psprintf("A cluster has %d members at most.", NODE_MAX_MEMBERS);
		strlcpy(list->addresses[list->count++], address, NODE_ADDRESS_LEN);

		/*
		 * Servers compare their lists by the checksum, and the case of a host name does not matter.
		 */
		for (char *c = address; *c != '\0'; c++)
			*c = (char) pg_ascii_tolower((unsigned char) *c);
		COMP_CRC32C(list->checksum, address, strlen(address) + 1);
	}
	return NULL;
}

bool
address_check_list(char **value, void **extra, GucSource source)
{
	PeerList	list;
	const char *wrong = address_parse_list(*value, &list);

	if (wrong != NULL)
		GUC_check_errdetail("%s", wrong);
	return wrong == NULL;
}
