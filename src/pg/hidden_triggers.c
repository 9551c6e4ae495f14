/*-------------------------------------------------------------------------
 *
 * hidden_triggers.c
 *		See hidden_triggers.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/trigger.h"

#include "pg/hidden_triggers.h"

void
hidden_triggers_begin(Relation rel)
{
	FreeTriggerDesc(rel->trigdesc);
	rel->trigdesc = NULL;
	rel->rd_rel->relhastriggers = false;
	rel->rd_isvalid = false;
}
