/*-------------------------------------------------------------------------
 *
 * host_port.c
 *		Taking an address apart. See host_port.h.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "lib/host_port.h"

/* Returns -1 unless the whole string is a decimal number from 0 to 65535. */
static int
parse_port(const char *digits)
{
	const size_t len = strspn(digits, "0123456789");
	const long	port = strtol(digits, NULL, 10);

	return len > 0 && len <= 5 && digits[len] == '\0' && port <= 65535 ? (int) port : -1;
}

bool
host_port_parse(const char *address, char *host, int *port)
{
	const char *start = address;
	const char *end;
	const char *colon;

	if (strlen(address) >= HOST_PORT_LEN)
		return false;
	if (address[0] == '[')
	{
		start = address + 1;
		end = strchr(start, ']');
		if (end == NULL || end[1] != ':')
			return false;
		colon = end + 1;
	}
	else
	{
		/* An IPv6 address needs brackets, or its last group could be taken for the port. */
		colon = strchr(address, ':');
		if (colon == NULL || strchr(colon + 1, ':') != NULL)
			return false;
		end = colon;
	}
	if (end == start)
		return false;
	for (const char *p = start; p < end; p++)
		if ((unsigned char) *p <= 0x20 || *p == 0x7F || *p == '[' || *p == ']' || *p == '/')
			return false;

	*port = parse_port(colon + 1);
	if (*port < 0)
		return false;
	memcpy(host, start, (size_t) (end - start));
	host[end - start] = '\0';
	return true;
}
