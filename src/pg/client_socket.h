/*-------------------------------------------------------------------------
 *
 * client_socket.h
 *		The backend's connection to its client: libpq/libpq.h.
 *
 * That header needs those of Kerberos, which the server's development packages
 * do not install. struct Port has the same layout without them, as libpq-be.h
 * promises.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CLIENT_SOCKET_H
#define PGQ_CLIENT_SOCKET_H

#include "postgres.h"

#undef ENABLE_GSS
#include "libpq/auth.h"
#include "libpq/libpq.h"

#endif							/* PGQ_CLIENT_SOCKET_H */
