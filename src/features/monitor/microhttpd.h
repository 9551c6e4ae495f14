/*-------------------------------------------------------------------------
 *
 * microhttpd.h
 *		libmicrohttpd, loaded when it is needed.
 *
 * Not linked: a server without quorum.http_address starts without the library,
 * and the extension can be built where its headers are missing.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MICROHTTPD_H
#define PGQ_MICROHTTPD_H

#if __has_include(<microhttpd.h>)
#include <microhttpd.h>

#define HTTP_FUNCTIONS(F) \
	F(MHD_start_daemon) F(MHD_get_connection_info) F(MHD_suspend_connection) F(MHD_resume_connection) \
	F(MHD_create_response_from_buffer) F(MHD_add_response_header) F(MHD_queue_response) \
	F(MHD_destroy_response) F(MHD_lookup_connection_value)

/* Each is called as http_lib.MHD_...() */
#define HTTP_MEMBER(name) __typeof__(&name) name;
typedef struct HttpLibrary
{
	HTTP_FUNCTIONS(HTTP_MEMBER)
} HttpLibrary;

extern HttpLibrary http_lib;

#define HTTP_CAN_BE_BUILT 1
#endif

/* NULL: the library is available. Otherwise why not. */
extern const char *http_library_load(void);

#endif							/* PGQ_MICROHTTPD_H */
