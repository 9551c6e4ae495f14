/*-------------------------------------------------------------------------
 *
 * hba_rules.h
 *		Where pg_hba.conf has to count differently for a connection with TLS.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_HBA_RULES_H
#define PGQ_PG_HBA_RULES_H

#include "postgres.h"

#include "pg/client_socket.h"

/*
 * A server offers TLS even while ssl is off (own_certificate.h), and most clients take the offer.
 * That must not bring hostssl lines to life, nor lock out the clients of hostnossl lines. So if the
 * file has such lines, the postmaster keeps a copy in memory, in which hostssl lines are missing
 * and hostnossl reads "host". A backend loads that copy during the TLS handshake.
 *
 * Lines that name only `tls_role` can demand TLS: its hostssl lines stay, and so do its hostnossl
 * lines that reject.
 *
 * Call this from openssl_tls_init_hook, which runs whenever PostgreSQL loads pg_hba.conf.
 */
extern void hba_rules_reload(SSL_CTX *context, bool ssl_is_on, const char *tls_role);

/*
 * From ClientAuthentication_hook. If a line has admitted this TLS connection without a password,
 * the client has to pass SCRAM all the same, or else the session ends.
 */
extern void hba_rules_demand_scram(Port *port);

#endif							/* PGQ_PG_HBA_RULES_H */
