/*-------------------------------------------------------------------------
 *
 * read_explain.c
 *		Adding the read level, log index and wait time to EXPLAIN ANALYZE.
 *
 * No hook lets an extension add to every form of EXPLAIN, notably EXPLAIN
 * EXECUTE, so we filter its output through a DestReceiver. Text format gets an
 * extra line; JSON, YAML and XML get extra members in the last plan's object.
 * SUMMARY off suppresses them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "executor/tuptable.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"

#include "compat.h"
#include "features/reads/read.h"
#include "node/node.h"

typedef struct ExplainReceiver
{
	DestReceiver pub;
	DestReceiver *to;
	TupleDesc	desc;
	uint64		noted_before;
	bool text;
} ExplainReceiver;

static void
find_reached(const ExplainReceiver *self, ReadReached *reached)
{
	if (read_noted(reached) != self->noted_before)
		return;
	memset(reached, 0, sizeof(*reached));
	reached->level = read_level_of_local();
	reached->index = node_applied_index();
}

static void
send_text(ExplainReceiver *self, const char *text)
{
	TupleTableSlot *slot = MakeSingleTupleTableSlot(self->desc, &TTSOpsVirtual);

	slot->tts_values[0] = CStringGetTextDatum(text);
	slot->tts_isnull[0] = false;
	ExecStoreVirtualTuple(slot);
	(void) self->to->receiveSlot(slot, self->to);
	ExecDropSingleTupleTableSlot(slot);
}

/* The members go in before this end of the output. NULL: it looks unfamiliar. */
static char *
insert_before(const char *whole, const char *end, const char *what)
{
	Size		len = strlen(whole);
	Size		end_len = strlen(end);

	if (len < end_len || strcmp(whole + len - end_len, end) != 0)
		return NULL;
	return psprintf("%.*s%s%s", (int) (len - end_len), whole, what, end);
}

static char *
add_members(const char *whole, const ReadReached *reached)
{
	const char *level = read_level_name(reached->level);
	double		waited_ms = (double) reached->waited_us / 1000;

	if (whole[0] == '[')
		return insert_before(whole, "\n  }\n]",
							 psprintf(",\n    \"Read Consistency\": \"%s\",\n    \"Read Index\": " UINT64_FORMAT
									  ",\n    \"Read Wait\": %.3f", level, reached->index, waited_ms));
	if (whole[0] == '<')
		return insert_before(whole, "\n  </Query>\n</explain>",
							 psprintf("\n    <Read-Consistency>%s</Read-Consistency>\n    <Read-Index>" UINT64_FORMAT
									  "</Read-Index>\n    <Read-Wait>%.3f</Read-Wait>", level, reached->index, waited_ms));
	if (whole[0] == '-')
		return psprintf("%s\n  Read Consistency: \"%s\"\n  Read Index: " UINT64_FORMAT
						"\n  Read Wait: %.3f", whole, level, reached->index, waited_ms);
	return NULL;
}

static bool
read_explain_receive(TupleTableSlot *slot, DestReceiver *dest)
{
	ExplainReceiver *self = (ExplainReceiver *) dest;
	ReadReached reached;
	char	   *changed = NULL;

	if (!self->text)
	{
		slot_getallattrs(slot);
		find_reached(self, &reached);
		if (!slot->tts_isnull[0])
			changed = add_members(TextDatumGetCString(slot->tts_values[0]), &reached);
		if (changed != NULL)
		{
			ExecClearTuple(slot);
			slot->tts_values[0] = CStringGetTextDatum(changed);
			slot->tts_isnull[0] = false;
			ExecStoreVirtualTuple(slot);
		}
	}
	return self->to->receiveSlot(slot, self->to);
}

static void
read_explain_startup(DestReceiver *dest, int operation, TupleDesc desc)
{
	ExplainReceiver *self = (ExplainReceiver *) dest;

	self->desc = desc;
	self->to->rStartup(self->to, operation, desc);
}

static void
read_explain_shutdown(DestReceiver *dest)
{
	ExplainReceiver *self = (ExplainReceiver *) dest;
	ReadReached reached;

	if (self->text)
	{
		find_reached(self, &reached);
		send_text(self, psprintf("Read Consistency: level=%s index=" UINT64_FORMAT " waited=%.3f ms",
								 read_level_name(reached.level), reached.index,
								 (double) reached.waited_us / 1000));
	}
	self->to->rShutdown(self->to);
}

static void
read_explain_destroy(DestReceiver *dest)
{
}

DestReceiver *
read_explain_begin(DestReceiver *dest, List *options)
{
	ExplainReceiver *self;
	ReadReached reached;
	bool		analyze = false;
	bool		summary = true;
	bool text = true;

	foreach_node(DefElem, option, options)
	{
		if (strcmp(option->defname, "analyze") == 0)
			analyze = defGetBoolean(option);
		else if (strcmp(option->defname, "summary") == 0)
			summary = defGetBoolean(option);
		else if (strcmp(option->defname, "format") == 0 && option->arg != NULL)
			text = strcmp(defGetString(option), "text") == 0;
	}
	if (!analyze || !summary)
		return dest;
	self = palloc0(sizeof(ExplainReceiver));
	self->pub.receiveSlot = read_explain_receive;
	self->pub.rStartup = read_explain_startup;
	self->pub.rShutdown = read_explain_shutdown;
	self->pub.rDestroy = read_explain_destroy;
	self->pub.mydest = dest->mydest;
	self->to = dest;
	self->text = text;

	self->noted_before = read_noted(&reached);
	return &self->pub;
}
