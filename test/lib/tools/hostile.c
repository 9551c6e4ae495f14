/*-------------------------------------------------------------------------
 *
 * hostile.c
 *		A member gone mad: it has the cluster's secret and a member's identity, and
 *		sends nonsense of every type of message, entries for the log among it.
 *
 *		hostile ADDRESS TARGET_ID SECRET_FILE INSTANCE_FILE CLUSTER_ID MEMBER_ID NAME TERM COUNT SEED
 *
 * Ends with 0 when all of it was taken, however often the other side hung up.
 *
 *-------------------------------------------------------------------------
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <uv.h>

#include "entry/writeset.h"
#include "raft/raft.h"
#include "transport/transport.h"

#define WIRE_FORWARD	2		/* worker.h, which only a server can include */
#define LAST_TYPE		21
#define GIVE_UP_S		30

#define POSTGRES_EPOCH_S	946684800	/* timestamps count from there, and one from the future is refused */
#define LONG_ENTRY		(3 * 1024 * 1024)
#define LONG_ENTRIES	3

#define INSTANCE_OFFSET	24		/* of the payload of a small file (lib/small_file.c) */

/* WireForward as lib/message.h encodes it, behind two bytes of length. */
typedef struct Forward
{
	uint64_t	term;
	RaftXactId	token;
	RaftTimestamp	stamp;
	int64_t		age_us;
} Forward;

static Transport *tp;
static uint32_t target;
static uint32_t self_id;
static uint64_t term;
static uint64_t state;
static bool up = false;
static bool released = false;

static uint64_t
next_random(void)
{
	state ^= state << 13;
	state ^= state >> 7;
	state ^= state << 17;
	return state;
}

static void
on_log(void *user, TpLogLevel level, const char *text)
{
	(void) user;
	(void) level;
	fprintf(stderr, "%s\n", text);
}

static uint64_t
on_entropy(void *user)
{
	(void) user;
	return next_random();
}

static TpRefusal
on_accept(void *user, const TpIdentity *who, TpPurpose purpose, const char *address, char *detail)
{
	(void) user, (void) who, (void) purpose, (void) address, (void) detail;
	return TP_ACCEPT;
}

static void
on_up(void *user, uint32_t id)
{
	(void) user, (void) id;
	up = true;
}

static void
on_down(void *user, uint32_t id, bool was_established, TpLoss loss, const char *why)
{
	(void) user, (void) id, (void) was_established, (void) loss, (void) why;
	up = false;
}

static void
on_refused(void *user, uint32_t id, TpRefusal why, bool by_us, const char *detail)
{
	(void) user, (void) id, (void) by_us;
	fprintf(stderr, "refused: %s (%s)\n", tp_refusal_text(why), detail);
}

static void
on_message(void *user, uint32_t id, TpMessage *msg)
{
	(void) user, (void) id, (void) msg;
}

/* Small numbers are more often understood than random ones. */
static size_t
fill(uint8_t *to, size_t size)
{
	size_t		len = next_random() % size;

	for (size_t i = 0; i < len; i++)
		to[i] = next_random() % 3 == 0 ? (uint8_t) next_random() : (uint8_t) (next_random() % 4);
	return len;
}

/* An entry whose header is right and whose records are not. */
static size_t
make_entry(uint8_t *to, size_t size)
{
	static const char types[] = "MPIUDTXCG";
	struct timespec now;
	Forward		forward = {.term = term, .token = {self_id, 1, next_random()}};
	uint8_t    *entry = to + 2 + sizeof(forward);

	clock_gettime(CLOCK_REALTIME, &now);
	forward.stamp = (RaftTimestamp) {((int64_t) now.tv_sec - POSTGRES_EPOCH_S) * 1000000 + now.tv_nsec / 1000, 0, self_id};
	to[0] = sizeof(forward);
	to[1] = 0;
	memcpy(to + 2, &forward, sizeof(forward));
	memset(entry, 0, WS_HEADER_SIZE);
	entry[0] = WS_VERSION;
	entry[1] = next_random() % 4 ? WS_KIND_TRANSACTION : WS_KIND_LOCK;
	entry[8] = (uint8_t) (1 + next_random() % 3);
	entry[WS_HEADER_SIZE] = (uint8_t) types[next_random() % (sizeof(types) - 1)];
	return 2 + sizeof(forward) + WS_HEADER_SIZE + 1 +
		fill(entry + WS_HEADER_SIZE + 1, size - 2 - sizeof(forward) - WS_HEADER_SIZE - 1);
}

static void
on_released(void *arg)
{
	(void) arg;
	released = true;
}

static void
run_until(const bool *flag, time_t end)
{
	while (!*flag && time(NULL) < end)
	{
		uv_run(uv_default_loop(), UV_RUN_NOWAIT);
		uv_sleep(1);
	}
}

/* One that is read over several iterations of the leader's loop, and is wrong at its very end. */
static void
send_long_entry(void)
{
	static uint8_t bytes[LONG_ENTRY];
	TpPart		part = {bytes, sizeof(bytes)};
	uint8_t    *entry = bytes + 2 + sizeof(Forward);
	uint32_t	nrecords;

	(void) make_entry(bytes, 200);
	entry[1] = WS_KIND_TRANSACTION;
	nrecords = (uint32_t) ((bytes + sizeof(bytes) - entry - WS_HEADER_SIZE) / 2);
	for (int i = 0; i < 4; i++)
		entry[8 + i] = (uint8_t) (nrecords >> (8 * i));
	for (uint8_t *record = entry + WS_HEADER_SIZE; record + 1 < bytes + sizeof(bytes); record += 2)
	{
		record[0] = 'M';
		record[1] = 1;
	}
	bytes[sizeof(bytes) - 1] = bytes[sizeof(bytes) - 2] = 0xff;
	released = tp_send(tp, target, WIRE_FORWARD, TP_BULK, &part, 1, on_released, NULL) != TP_SEND_OK;
}

static void
send_nonsense(void)
{
	uint8_t		bytes[1500];
	bool		entry = next_random() % 3 == 0;
	TpPart		part = {bytes, entry ? make_entry(bytes, sizeof(bytes)) : fill(bytes, sizeof(bytes))};

	(void) tp_send(tp, target, entry ? WIRE_FORWARD : (uint8_t) (next_random() % LAST_TYPE),
				   next_random() % 2 ? TP_URGENT : TP_BULK, &part, 1, NULL, NULL);
}

static void
read_file(const char *path, long offset, uint8_t *to, size_t len)
{
	FILE	   *file = fopen(path, "rb");

	if (file == NULL || fseek(file, offset, SEEK_SET) != 0 || fread(to, 1, len, file) != len)
	{
		perror(path);
		exit(2);
	}
	fclose(file);
}

int
main(int argc, char **argv)
{
	static const TpCallbacks callbacks = {
		.log = on_log, .entropy = on_entropy, .accept_peer = on_accept, .peer_up = on_up,
		.peer_down = on_down, .peer_refused = on_refused, .message = on_message,
	};
	uint8_t		secret[TP_SECRET_MAX_BYTES];
	char		error[TP_TEXT_LEN];
	size_t		secret_len;
	TpIdentity	self;
	TpConfig	config;
	time_t		end = time(NULL) + GIVE_UP_S;
	long		count;

	if (argc != 11)
		return 2;
	memset(&self, 0, sizeof(self));
	target = (uint32_t) atoi(argv[2]);
	if (!tp_read_secret_file(argv[3], secret, &secret_len, error))
	{
		fprintf(stderr, "%s\n", error);
		return 2;
	}
	read_file(argv[4], INSTANCE_OFFSET, self.instance_id, sizeof(self.instance_id));
	for (int i = 0, n = 0; argv[5][i] != '\0' && n < TP_ID_LEN; i++)
	{
		unsigned int byte;

		if (argv[5][i] != '-' && sscanf(argv[5] + i, "%2x", &byte) == 1)
		{
			self.cluster_id[n++] = (uint8_t) byte;
			i++;
		}
	}
	self_id = self.member_id = (uint32_t) atoi(argv[6]);
	snprintf(self.name, sizeof(self.name), "%s", argv[7]);
	term = strtoull(argv[8], NULL, 10);
	count = atol(argv[9]);
	state = strtoull(argv[10], NULL, 10) * 2 + 1;

	tp_config_default(&config);
	tp = tp_create(uv_default_loop(), &config, &callbacks, NULL);
	tp_set_secret(tp, secret, secret_len);
	tp_set_identity(tp, &self);
	if (!tp_peer_add(tp, target, argv[1]))
		return 2;
	/* first: after most of the rest the other side hangs up */
	for (int i = 0; i < LONG_ENTRIES; i++)
	{
		run_until(&up, end);
		send_long_entry();
		run_until(&released, end);
	}
	while (count > 0 && time(NULL) < end)
	{
		uv_run(uv_default_loop(), UV_RUN_NOWAIT);
		if (up)
		{
			send_nonsense();
			count--;
		}
		else
			uv_sleep(1);
	}
	for (int i = 0; i < 200; i++)
	{
		uv_run(uv_default_loop(), UV_RUN_NOWAIT);
		uv_sleep(1);
	}
	return count == 0 ? 0 : 1;
}
