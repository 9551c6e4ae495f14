/*-------------------------------------------------------------------------
 *
 * rlog_steps.c
 *		The queue of steps that rounds of I/O are made of.
 *
 *-------------------------------------------------------------------------
 */
#include "log/rlog_internal.h"

void
steps_init(StepQueue *queue)
{
	queue->head = NULL;
	queue->tail = &queue->head;
}

void
steps_push(StepQueue *queue, Step *step)
{
	RLOG_ASSERT(*queue->tail == NULL);
	RLOG_ASSERT(queue->tail != &step->next);

	step->next = NULL;
	*queue->tail = step;
	queue->tail = &step->next;
}

void
steps_move(StepQueue *to, StepQueue *from)
{
	RLOG_ASSERT(*to->tail == NULL);
	RLOG_ASSERT(*from->tail == NULL);

	if (from->head == NULL)
		return;
	*to->tail = from->head;
	to->tail = from->tail;
	steps_init(from);
}

Step *
steps_tail(const StepQueue *queue)
{
	RLOG_ASSERT((queue->head == NULL) == (queue->tail == &queue->head));

	if (queue->head == NULL)
		return NULL;
	return (Step *) ((char *) queue->tail - offsetof(Step, next));
}

Step *
step_new(StepQueue *queue, StepKind kind)
{
	Step	   *step = calloc(1, sizeof(Step));

	if (step == NULL)
		return NULL;
	step->kind = kind;
	steps_push(queue, step);
	return step;
}

/* Releases the payloads too. */
static void
step_free(Step *step)
{
	RLOG_ASSERT(step->nrecords <= step->records_size);
	RLOG_ASSERT(step->ndropped == 0 || step->kind == STEP_DROP);
	RLOG_ASSERT(step->nrecords == 0 || step->kind == STEP_WRITE);

	for (size_t i = 0; i < step->nrecords; i++)
	{
		RlogRecord *record = &step->records[i].record;

		if (record->release != NULL)
			record->release(record->release_arg);
	}
	for (size_t i = 0; i < step->ndropped; i++)
		segment_free(step->dropped[i]);
	free(step->dropped);
	free(step->records);
	free(step->bytes);
	free(step);
}

void
steps_free(StepQueue *queue)
{
	while (queue->head != NULL)
	{
		Step	   *step = queue->head;

		queue->head = step->next;
		step_free(step);
	}
	steps_init(queue);
}

void
segment_free(Segment *segment)
{
	free(segment->offsets);
	free(segment);
}
