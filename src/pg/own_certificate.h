/*-------------------------------------------------------------------------
 *
 * own_certificate.h
 *		Offering TLS on the SQL port of a server that has no certificate.
 *
 * If ssl is off, or if it is on and there are no certificate files, the postmaster makes a
 * certificate. No authority has signed it, but SCRAM can bind a login to it. Its key exists
 * only in memory and until the server stops, so no backup has it, and no two servers share it.
 *
 * PostgreSQL sets up TLS at its start and at each reload, from the variables behind the SSL
 * settings. We give those settings variables of our own, and fill PostgreSQL's just before it reads
 * them. So SHOW gives what the administrator has set, and no configuration file changes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_OWN_CERTIFICATE_H
#define PGQ_PG_OWN_CERTIFICATE_H

#include "postgres.h"

/* While the libraries are preloaded. False if this server does not listen on TCP. */
extern bool own_certificate_install(void);

/* From openssl_tls_init_hook: chooses the certificate that PostgreSQL is about to load. */
extern void own_certificate_choose(void);

/* The value of the setting ssl. EnableSSL is true even if that is off. */
extern bool ssl_setting_is_on(void);

#endif							/* PGQ_PG_OWN_CERTIFICATE_H */
