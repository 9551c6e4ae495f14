/*-------------------------------------------------------------------------
 *
 * microhttpd.c
 *		See microhttpd.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <dlfcn.h>

#include "features/monitor/microhttpd.h"

#ifdef HTTP_CAN_BE_BUILT

HttpLibrary http_lib;

const char *
http_library_load(void)
{
	void	   *library = dlopen("libmicrohttpd.so.12", RTLD_NOW | RTLD_LOCAL);

	if (library == NULL)
		return dlerror();
#define HTTP_FIND(name) \
	if ((http_lib.name = (__typeof__(&name)) dlsym(library, #name)) == NULL) \
		return dlerror();
	HTTP_FUNCTIONS(HTTP_FIND)
		return NULL;
}

#else

const char *
http_library_load(void)
{
	return "pg_quorum was built without its headers";
}

#endif
