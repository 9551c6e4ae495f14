/*-------------------------------------------------------------------------
 *
 * plain_text.c
 *		See plain_text.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "lib/small_file.h"
#include "node/plain_text.h"
#include "node/version.h"

#define ENDED_PATH	SMALL_FILE_DIRECTORY "/" PLAIN_TEXT_ENDED_FILE

bool
plain_text_has_ended(void)
{
	return published_cluster_version() >= PGQ_V1_4 || access(ENDED_PATH, F_OK) == 0;
}

void
plain_text_set_ended(bool has_ended)
{
	if (!has_ended)
		small_file_remove(PLAIN_TEXT_ENDED_FILE);
	else if (access(ENDED_PATH, F_OK) != 0)
		(void) small_file_write(PLAIN_TEXT_ENDED_FILE, NULL, "", 0);
}
