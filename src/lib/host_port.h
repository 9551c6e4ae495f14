/*-------------------------------------------------------------------------
 *
 * host_port.h
 *		The parser of host:port and [ipv6]:port. Plain C, so that the transport can use it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HOST_PORT_H
#define PGQ_HOST_PORT_H

/* The size of the longest address, with its terminator. */
#define HOST_PORT_LEN	256

/*
 * `host` has HOST_PORT_LEN bytes, and gets the host without brackets. The port may be 0, which lets
 * a listener take any. Returns false if the address has another form.
 */
extern bool host_port_parse(const char *address, char *host, int *port);

#endif							/* PGQ_HOST_PORT_H */
