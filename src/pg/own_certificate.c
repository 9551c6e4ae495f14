/*-------------------------------------------------------------------------
 *
 * own_certificate.c
 *		See own_certificate.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <openssl/ec.h>
#include <openssl/pem.h>

#include "postmaster/postmaster.h"

#include "compat.h"
#include "pg/built_in_settings.h"
#include "pg/client_socket.h"
#include "pg/memory_file.h"
#include "pg/own_certificate.h"

#ifndef USE_OPENSSL
#error "pg_quorum needs a PostgreSQL that was built with OpenSSL"
#endif

/* An SSL setting of type string. */
typedef struct TakenSetting
{
	char	   *configured;		/* the setting's variable now */
	char	  **effective;		/* the variable that PostgreSQL reads */
	const char *built_in;
} TakenSetting;

static List *taken_settings = NIL;
static bool ssl_configured = false;
static bool uses_installed = false; /* the last choice was the administrator's files */
static MemoryFile own_file;		/* the certificate and its key */

/* All TLS libraries support P-256, and its signatures cost a handshake little. */
static bool
write_certificate(BIO *pem)
{
	EVP_PKEY_CTX *generator = EVP_PKEY_CTX_new_id(EVP_PKEY_EC, NULL);
	EVP_PKEY   *key = NULL;
	X509	   *certificate = X509_new();
	X509_NAME  *name = certificate != NULL ? X509_get_subject_name(certificate) : NULL;
	uint64		serial;
	bool		is_written;

	/* The dates cover all time, so that neither a wrong clock nor a long uptime matters. */
	is_written = generator != NULL && name != NULL && pg_strong_random(&serial, sizeof(serial)) &&
		EVP_PKEY_keygen_init(generator) > 0 &&
		EVP_PKEY_CTX_set_ec_paramgen_curve_nid(generator, NID_X9_62_prime256v1) > 0 &&
		EVP_PKEY_keygen(generator, &key) > 0 &&
		ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial | 1) &&
		ASN1_TIME_set_string_X509(X509_getm_notBefore(certificate), "19700101000000Z") &&
		ASN1_TIME_set_string_X509(X509_getm_notAfter(certificate), "99991231235959Z") &&
		X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *) "pg_quorum",
								   -1, -1, 0) &&
		X509_set_issuer_name(certificate, name) && X509_set_pubkey(certificate, key) &&
		/* X.509 counts from 0; some clients read only version 3 */
		X509_set_version(certificate, 2) &&
		X509_sign(certificate, key, EVP_sha256()) > 0 &&
		PEM_write_bio_X509(pem, certificate) &&
		PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL);
	X509_free(certificate);
	EVP_PKEY_free(key);
	EVP_PKEY_CTX_free(generator);
	return is_written;
}

/* Without the file, PostgreSQL goes on to report that it cannot load a certificate. */
static bool
make_own_file(void)
{
	BIO		   *pem = BIO_new(BIO_s_secmem());
	char	   *content = NULL;
	const long	len = pem != NULL && write_certificate(pem) ? BIO_get_mem_data(pem, &content) : 0;
	const bool	is_made = len > 0 && memory_file_set(&own_file, content, len);

	if (!is_made)
		ereport(WARNING,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("pg_quorum could not make a certificate for this server"),
				 len > 0 ? errdetail("Could not create a file in memory, "
									 "or reach it by /proc/self/fd: %m.") :
				 errdetail("OpenSSL could not make or sign a key."),
				 errhint("Install a certificate, and set ssl to on.")));
	BIO_free(pem);
	return is_made;
}

/* A file that the administrator has named, or that was in use, has to be there, as without us. */
static bool
lacks_file(const char *setting_name)
{
	const struct config_string *setting = (struct config_string *) setting_named(setting_name);

	return !uses_installed && setting->gen.source == PGC_S_DEFAULT &&
		access(setting->boot_val, F_OK) != 0 && errno == ENOENT;
}

void
own_certificate_choose(void)
{
	const bool	is_needed = !ssl_configured ||
		(lacks_file("ssl_cert_file") && lacks_file("ssl_key_file"));
	const bool	uses_own = is_needed && (own_file.path[0] != '\0' || make_own_file());

	/*
	 * While ssl is off, its other settings may be invalid, and must not keep the server from
	 * starting.
	 */
	foreach_ptr(TakenSetting, taken, taken_settings)
	{
		const char *value = ssl_configured ? taken->configured : taken->built_in;

		if (uses_own && (taken->effective == &ssl_cert_file || taken->effective == &ssl_key_file))
			value = own_file.path;
		pfree(*taken->effective);
		*taken->effective = MemoryContextStrdup(TopMemoryContext, value);
	}
	uses_installed = !is_needed;
}

static void
take_setting(struct config_string *setting)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	TakenSetting *taken = palloc_object(TakenSetting);

	taken->configured = *setting->variable;
	taken->effective = setting->variable;
	taken->built_in = setting->boot_val;
	*taken->effective = pstrdup(taken->configured);
	setting->variable = &taken->configured;
	taken_settings = lappend(taken_settings, taken);
	MemoryContextSwitchTo(caller);
}

bool
own_certificate_install(void)
{
	if (!IsPostmasterEnvironment || ListenAddresses[0] == '\0')
		return false;
	foreach_setting(setting)
	{
		if (setting->group == CONN_AUTH_SSL && setting->vartype == PGC_STRING)
			take_setting((struct config_string *) setting);
	}
	ssl_configured = EnableSSL;
	((struct config_bool *) setting_named("ssl"))->variable = &ssl_configured;
	EnableSSL = true;
	own_certificate_choose();
	return true;
}

bool
ssl_setting_is_on(void)
{
	return ssl_configured;
}
