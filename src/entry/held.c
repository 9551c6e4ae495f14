/*-------------------------------------------------------------------------
 *
 * held.c
 *		See held.h.
 *
 * The set is a list: max_prepared_transactions bounds its length, and it is
 * empty in most clusters. An element stays until its decision is committed,
 * since truncating the log can take that back.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "entry/held.h"
#include "entry/recheck.h"
#include "lib/bytes.h"

struct HeldXact
{
	HeldXact   *older;
	uint64_t	index;			/* of the prepare entry */
	uint64_t	decided;		/* index of the decision, or 0 */
	uint8_t    *head;			/* the entry up to the end of its 'R' record; NULL
								 * if we have seen only the decision */
	WsReader	keys;			/* these two point into head */
	WsString	gid;
};

static HeldXact *
find_xact(const HeldSet *set, uint64_t index)
{
	HeldXact   *xact = set->newest;

	while (xact != NULL && xact->index != index)
		xact = xact->older;
	return xact;
}

/* NULL: out of memory. */
static HeldXact *
find_or_add_xact(HeldSet *set, uint64_t index)
{
	HeldXact   *xact = find_xact(set, index);

	if (xact != NULL || (xact = calloc(1, sizeof(HeldXact))) == NULL)
		return xact;
	xact->index = index;
	xact->older = set->newest;
	set->newest = xact;
	return xact;
}

static void
remove_xact(HeldXact **link)
{
	HeldXact   *xact = *link;

	*link = xact->older;
	free(xact->head);
	free(xact);
}

static bool
add_prepare_entry(HeldSet *set, uint64_t index, const WsReader *rd, const WsPrepared *record)
{
	HeldXact   *xact = find_or_add_xact(set, index);

	if (xact == NULL || xact->head != NULL)
		return xact != NULL;
	if ((xact->head = malloc(rd->pos)) == NULL)
		return false;
	memcpy(xact->head, rd->data, rd->pos);
	xact->keys = *rd;
	xact->keys.data = xact->head;
	xact->gid.data = (const char *) xact->head + (record->gid.data - (const char *) rd->data);
	xact->gid.len = record->gid.len;
	return true;
}

/* ---------- the log moves ---------- */

void
held_restart(HeldSet *set, uint64_t first)
{
	while (set->newest != NULL)
		remove_xact(&set->newest);
	set->lacks_below = first > 1 ? first : 0;
}

bool
held_restore(HeldSet *set, uint64_t index, const void *payload, size_t len)
{
	WsReader	rd;
	WsPrepared	record;

	return index >= set->lacks_below ||
		(ws_read_prepared(&rd, payload, len, &record) &&
		 add_prepare_entry(set, index, &rd, &record));
}

void
held_close_head(void *head)
{
	uint8_t    *header = head;

	put_u16(header + 2, get_u16(header + 2) & ~WS_FLAG_TRAILER);
	put_u32(header + 8, 1);
}

void
held_appended(HeldSet *set, uint64_t index, const void *payload, size_t len)
{
	WsReader	rd;
	WsPrepared	record;
	HeldXact   *xact;

	if (!ws_read_prepared(&rd, payload, len, &record))
		return;
	if (record.action == WS_PREPARE)
	{
		if (add_prepare_entry(set, index, &rd, &record))
			return;
	}
	else if ((xact = find_or_add_xact(set, record.prepare_index)) != NULL)
	{
		xact->decided = index;
		return;
	}
	held_restart(set, index + 1);	/* out of memory */
}

void
held_truncated(HeldSet *set, uint64_t from)
{
	for (HeldXact **link = &set->newest; *link != NULL;)
	{
		if ((*link)->decided >= from)
			(*link)->decided = 0;
		if ((*link)->index >= from)
			remove_xact(link);
		else
			link = &(*link)->older;
	}
	if (set->lacks_below > from)
		set->lacks_below = from;
}

void
held_committed(HeldSet *set, uint64_t index)
{
	for (HeldXact **link = &set->newest; *link != NULL;)
	{
		/* Otherwise held_restore() could bring it back. */
		if ((*link)->decided != 0 && (*link)->decided <= index && (*link)->index >= set->lacks_below)
			remove_xact(link);
		else
			link = &(*link)->older;
	}
}

/* ---------- verdicts ---------- */

const char *
held_holder(const char *reason)
{
	size_t		len = strlen(HELD_KEY_IS_HELD);

	return strncmp(reason, HELD_KEY_IS_HELD, len) == 0 ? reason + len : NULL;
}

bool
held_is_decision(const void *payload, size_t len)
{
	WsReader	rd;
	WsPrepared	record;

	return ws_read_prepared(&rd, payload, len, &record) && record.action != WS_PREPARE;
}

static bool
is_undecided(const HeldXact *xact)
{
	return xact != NULL && xact->head != NULL && xact->decided == 0;
}

static CertVerdict
held_refuse(HeldConflict *conflict, uint64_t index, const char *reason)
{
	conflict->cause.index = index;
	conflict->cause.reason = reason;
	return CERT_REFUSED;
}

/* The first decision counts. */
static CertVerdict
check_decision(const HeldSet *set, const WsPrepared *record, HeldConflict *conflict)
{
	const HeldXact *xact = find_xact(set, record->prepare_index);

	return is_undecided(xact) ? CERT_PASSED : held_refuse(conflict, xact != NULL ? xact->decided : 0, HELD_IS_DECIDED);
}

static CertVerdict
check_prepare(const HeldSet *set, const WsPrepared *record, HeldConflict *conflict)
{
	uint32_t	count = 0;

	for (const HeldXact *xact = set->newest; xact != NULL; xact = xact->older)
	{
		if (!is_undecided(xact))
			continue;
		if (xact->gid.len == record->gid.len && memcmp(xact->gid.data, record->gid.data, xact->gid.len) == 0)
			return held_refuse(conflict, xact->index, HELD_GID_IN_USE);
		count++;
	}
	return count < record->limit ? CERT_PASSED : held_refuse(conflict, 0, HELD_TOO_MANY);
}

/*
 * DDL locks and some commands of the extension cannot be refused, and change
 * nothing that a prepared transaction relies on.
 */
static bool
is_exempt(const WsReader *rd)
{
	return rd->kind != WS_KIND_TRANSACTION || rd->max_snapshot_index == INT64_MAX ||
		(rd->nrecords > 0 && rd->data[rd->pos] == 'G');
}

CertVerdict
held_check(const HeldSet *set, uint64_t index, const void *payload, size_t len, HeldConflict *conflict)
{
	WsReader	rd;
	WsPrepared	record;
	bool		has_record;
	uint64_t	passed;

	memset(conflict, 0, sizeof(*conflict));
	has_record = ws_read_prepared(&rd, payload, len, &record);
	if (!has_record && ((set->newest == NULL && set->lacks_below == 0) ||
						!ws_read_open(&rd, payload, len) || rd.nkeys == 0 || is_exempt(&rd)))
		return CERT_PASSED;
	if (set->lacks_below != 0)
		return CERT_UNFINISHED;
	if (has_record && record.action != WS_PREPARE)
		return check_decision(set, &record, conflict);
	if (has_record && check_prepare(set, &record, conflict) == CERT_REFUSED)
		return CERT_REFUSED;
	passed = (rd.flags & WS_FLAG_PASSES_HELD) != 0 ? recheck_lowest_snapshot(&rd) : 0;

	/*
	 * As if the holder were certified behind this entry. So its marks are not
	 * held, but this entry's marks count: a reader comes before the decision.
	 * Two prepared transactions can commit in either order, so both must pass.
	 * An origin can have passed only the holders of its own database.
	 */
	for (const HeldXact *xact = set->newest; xact != NULL; xact = xact->older)
	{
		if (is_undecided(xact) && (xact->index > passed || xact->keys.database != rd.database) &&
			(recheck_conflicts(&xact->keys, &rd, xact->index, &conflict->cause.key) ||
			 (has_record && recheck_conflicts(&rd, &xact->keys, index, &conflict->cause.key))))
		{
			conflict->gid = xact->gid;
			return held_refuse(conflict, xact->index, HELD_KEY_IS_HELD);
		}
	}
	return CERT_PASSED;
}
