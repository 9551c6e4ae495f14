/*-------------------------------------------------------------------------
 *
 * test_held.c
 *		The keys of prepared transactions, as the log grows, is cut and restarts.
 *
 *-------------------------------------------------------------------------
 */
#include "payload.h"

#include "entry/held.h"

#define LIMIT	2
#define ROW		7
#define READ	8
#define MARK	9

static HeldSet set;
static Payload scratch;

/* Valid until the next call. */
static const Payload *
two_phase_entry(WsPreparedAction action, const char *gid, uint64_t prepare_index)
{
	const WsKey keys[] = {{ROW, 1, true}, {READ, 1, false}, {MARK, 1 << 30, true}};

	scratch.len = 0;
	put_header(&scratch, keys, strcmp(gid, "keys") == 0 ? 3 : 0, 1);
	scratch.data[2] = WS_FLAG_PREPARED;
	put_u8(&scratch, 'R');
	put_u8(&scratch, (uint8_t) action);
	put_u8(&scratch, 0);
	put_u64(&scratch, prepare_index);
	put_varint(&scratch, LIMIT);
	put_string(&scratch, gid);
	put_string(&scratch, "owner");
	return &scratch;
}

static void
append_two_phase(uint64_t index, WsPreparedAction action, const char *gid, uint64_t prepare_index)
{
	const Payload *p = two_phase_entry(action, gid, prepare_index);

	held_appended(&set, index, p->data, p->len);
}

static const char *
verdict_on(const Payload *p)
{
	HeldConflict conflict;
	CertVerdict verdict = held_check(&set, 2000, p->data, p->len, &conflict);

	return verdict == CERT_PASSED ? "passed" : verdict == CERT_UNFINISHED ? "waits" : conflict.cause.reason;
}

static const char *
verdict_on_key(uint64_t key, bool exclusive)
{
	const WsKey use = {key, 1000, exclusive};

	scratch.len = 0;
	put_header(&scratch, &use, 1, 0);
	return verdict_on(&scratch);
}

#define IS(verdict, wanted) CHECK(strcmp(verdict, wanted) == 0)

static void
keys_are_held_until_the_decision(void)
{
	held_restart(&set, 1);
	append_two_phase(10, WS_PREPARE, "keys", 0);
	IS(verdict_on_key(ROW, false), HELD_KEY_IS_HELD);
	IS(verdict_on_key(READ, true), HELD_KEY_IS_HELD);
	IS(verdict_on_key(READ, false), "passed");
	IS(verdict_on_key(MARK, true), "passed");
	IS(verdict_on(two_phase_entry(WS_COMMIT_PREPARED, "keys", 9)), HELD_IS_DECIDED);
	IS(verdict_on(two_phase_entry(WS_COMMIT_PREPARED, "keys", 10)), "passed");
	append_two_phase(11, WS_COMMIT_PREPARED, "keys", 10);
	IS(verdict_on_key(ROW, true), "passed");
	IS(verdict_on(two_phase_entry(WS_ROLLBACK_PREPARED, "keys", 10)), HELD_IS_DECIDED);
	held_committed(&set, 11);
	CHECK(set.newest == NULL);
}

/* A session can read only the prepared transactions of its own database. */
static void
origin_passes_only_its_own_database(void)
{
	const WsKey use = {ROW, 1000, true};

	held_restart(&set, 1);
	append_two_phase(10, WS_PREPARE, "keys", 0);
	scratch.len = 0;
	put_header(&scratch, &use, 1, 0);
	scratch.data[3] = WS_FLAG_PASSES_HELD >> 8;
	IS(verdict_on(&scratch), "passed");
	scratch.data[12] = 5;		/* the database's number */
	IS(verdict_on(&scratch), HELD_KEY_IS_HELD);
}

static void
names_and_slots_are_limited(void)
{
	held_restart(&set, 1);
	append_two_phase(10, WS_PREPARE, "a", 0);
	IS(verdict_on(two_phase_entry(WS_PREPARE, "a", 0)), HELD_GID_IN_USE);
	IS(verdict_on(two_phase_entry(WS_PREPARE, "ab", 0)), "passed");
	append_two_phase(11, WS_PREPARE, "ab", 0);
	IS(verdict_on(two_phase_entry(WS_PREPARE, "c", 0)), HELD_TOO_MANY);
	append_two_phase(12, WS_ROLLBACK_PREPARED, "a", 10);
	IS(verdict_on(two_phase_entry(WS_PREPARE, "a", 0)), "passed");
}

static void
truncation_takes_entries_back(void)
{
	held_restart(&set, 1);
	append_two_phase(10, WS_PREPARE, "keys", 0);
	append_two_phase(11, WS_ROLLBACK_PREPARED, "keys", 10);
	held_committed(&set, 10);
	held_truncated(&set, 11);
	IS(verdict_on_key(ROW, true), HELD_KEY_IS_HELD);
	held_truncated(&set, 10);
	IS(verdict_on_key(ROW, true), "passed");
}

/* The tables still have entry 10, whose decision may be in the log's tail. */
static void
older_entries_are_restored(bool is_decided)
{
	const Payload *p;

	held_restart(&set, 20);
	if (is_decided)
		append_two_phase(20, WS_ROLLBACK_PREPARED, "keys", 10);
	held_committed(&set, 20);
	IS(verdict_on_key(ROW, true), "waits");
	p = two_phase_entry(WS_PREPARE, "keys", 0);
	CHECK(held_restore(&set, 10, p->data, p->len));
	set.lacks_below = 0;
	IS(verdict_on_key(ROW, true), is_decided ? "passed" : HELD_KEY_IS_HELD);
}

/* The tables' entry has a trailer or many records, and only its beginning is passed on. */
static void
heads_are_restored(int byte, uint8_t bits)
{
	(void) two_phase_entry(WS_PREPARE, "keys", 0);
	scratch.data[byte] |= bits;
	held_restart(&set, 20);
	CHECK(!held_restore(&set, 10, scratch.data, scratch.len));
	held_close_head(scratch.data);
	CHECK(held_restore(&set, 10, scratch.data, scratch.len));
	set.lacks_below = 0;
	IS(verdict_on_key(ROW, true), HELD_KEY_IS_HELD);
}

void
test_held(void)
{
	CASE(keys_are_held_until_the_decision());
	CASE(origin_passes_only_its_own_database());
	CASE(names_and_slots_are_limited());
	CASE(truncation_takes_entries_back());
	CASE(older_entries_are_restored(false));
	CASE(older_entries_are_restored(true));
	CASE(heads_are_restored(3, WS_FLAG_TRAILER >> 8));
	CASE(heads_are_restored(8, 200));
	held_restart(&set, 1);
	payload_free(&scratch);
}
