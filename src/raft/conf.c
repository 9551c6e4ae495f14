/*-------------------------------------------------------------------------
 *
 * conf.c
 *		Configurations. See conf.h.
 *
 * Encoded form, little-endian:
 *
 *	offset	size
 *		0	4		magic "PQC" and version 1
 *		4	8		index
 *		12	4		next_id
 *		16	1		flags: 1 joint, 2 explicit leave
 *		17	1		reserved, 0
 *		18	2		number of members
 *	then for each member
 *		0	4		id
 *		4	4		0; anything else marks the format before 1.0
 *		8	1		flags: 1 voter, 2 voter_outgoing, 4 learner, 128 traits
 *		9	1		length of name
 *		10	2		length of address
 *		12	16		instance
 *		28			name, address
 *	and its traits, unless they are all zero
 *		0	1		kind
 *		1	1		length of zone
 *		2	4		priority
 *		6			zone
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "raft/conf.h"
#include "raft/raft_assert.h"
#include "lib/bytes.h"

#define CONF_HEAD	20
#define CONF_MEMBER 28
#define CONF_TRAITS 6
#define HAS_TRAITS	128

static const uint8_t conf_magic[4] = {'P', 'Q', 'C', 1};

const RaftMember *
raft_conf_find(const RaftConf *conf, uint32_t id)
{
	RAFT_ASSERT(conf->nmembers <= RAFT_MAX_MEMBERS);

	for (uint32_t i = 0; i < conf->nmembers; i++)
		if (conf->members[i].id == id)
			return &conf->members[i];
	return NULL;
}

bool
raft_conf_is_voter(const RaftConf *conf, uint32_t id)
{
	const RaftMember *m = raft_conf_find(conf, id);

	return m != NULL && (m->voter || m->voter_outgoing);
}

uint64_t
raft_member_rank(const RaftMember *m)
{
	if (m == NULL)
		return 0;
	RAFT_ASSERT(m->kind <= RAFT_KIND_READ_ONLY);
	RAFT_ASSERT(m->kind != RAFT_KIND_READ_ONLY || !m->voter);

	return m->kind == RAFT_KIND_DATA ? (uint64_t) m->priority + 1 : 0;
}

/* The highest entry that some data member of every majority of one half has applied. */
static uint64_t
applied_in_every_majority(const RaftConf *conf, const uint64_t *applied, bool outgoing)
{
	uint64_t	sorted[RAFT_MAX_MEMBERS];	/* of data members, descending */
	uint32_t	ndata = 0;
	uint32_t	voters = 0;
	uint32_t	may_fail;

	RAFT_ASSERT(conf->nmembers <= RAFT_MAX_MEMBERS);
	RAFT_ASSERT(conf->joint || !outgoing);

	for (uint32_t i = 0; i < conf->nmembers; i++)
	{
		uint32_t	at;

		if (!(outgoing ? conf->members[i].voter_outgoing : conf->members[i].voter))
			continue;
		voters++;
		if (conf->members[i].kind != RAFT_KIND_DATA)
			continue;
		for (at = ndata++; at > 0 && sorted[at - 1] < applied[i]; at--)
			sorted[at] = sorted[at - 1];
		sorted[at] = applied[i];
	}
	RAFT_ASSERT(ndata <= voters);
	if (ndata == 0)
		return 0;
	RAFT_ASSERT(sorted[0] >= sorted[ndata - 1]);
	may_fail = (voters - 1) / 2;

	/* With too few data members, no other could use the entries. */
	return sorted[may_fail < ndata ? may_fail : ndata - 1];
}

uint64_t
raft_witness_may_drop(const RaftConf *conf, const uint64_t *applied)
{
	uint64_t	incoming = applied_in_every_majority(conf, applied, false);
	uint64_t	outgoing = conf->joint ? applied_in_every_majority(conf, applied, true) : incoming;

	return incoming < outgoing ? incoming : outgoing;
}

bool
raft_conf_valid(const RaftConf *conf)
{
	uint32_t	last = 0;
	size_t		voters = 0,
				outgoing = 0;

	if (conf->nmembers > RAFT_MAX_MEMBERS)
		return false;
	foreach_member(m, conf)
	{
		if (m->id <= last || (conf->next_id != 0 && m->id >= conf->next_id))
			return false;
		if (m->voter && m->learner)
			return false;
		if (!m->voter && !m->learner && !m->voter_outgoing)
			return false;
		if (memchr(m->name, 0, RAFT_NAME_LEN) == NULL ||
			memchr(m->address, 0, RAFT_ADDRESS_LEN) == NULL ||
			memchr(m->zone, 0, RAFT_ZONE_LEN) == NULL)
			return false;
		if (m->kind > RAFT_KIND_READ_ONLY || (m->kind == RAFT_KIND_READ_ONLY && m->voter))
			return false;
		last = m->id;
		voters += m->voter;
		outgoing += m->voter_outgoing;
	}
	/* no members at all: a server that waits to be let in */
	if (conf->nmembers > 0 && voters == 0)
		return false;
	if (conf->joint != (outgoing > 0) || (conf->explicit_leave && !conf->joint))
		return false;
	return true;
}

static size_t
traits_size(const RaftMember *m)
{
	RAFT_ASSERT(m->kind <= RAFT_KIND_READ_ONLY);
	RAFT_ASSERT(memchr(m->zone, 0, RAFT_ZONE_LEN) != NULL);

	if (m->kind == RAFT_KIND_DATA && m->priority == 0 && m->zone[0] == '\0')
		return 0;
	return CONF_TRAITS + strlen(m->zone);
}

RaftBuf *
raft_conf_encode(const RaftConf *conf)
{
	size_t		len = CONF_HEAD;
	RaftBuf    *buf;
	uint8_t    *p;

	if (!raft_conf_valid(conf))
		return NULL;
	for (uint32_t i = 0; i < conf->nmembers; i++)
		len += CONF_MEMBER + strlen(conf->members[i].name) + strlen(conf->members[i].address) +
			traits_size(&conf->members[i]);

	buf = raft_buf_new(NULL, len);
	if (buf == NULL)
		return NULL;
	p = buf->data;
	memcpy(p, conf_magic, 4);
	put_u64(p + 4, conf->index);
	put_u32(p + 12, conf->next_id);
	p[16] = (uint8_t) ((conf->joint ? 1 : 0) | (conf->explicit_leave ? 2 : 0));
	p[17] = 0;
	put_u16(p + 18, (uint16_t) conf->nmembers);
	p += CONF_HEAD;
	foreach_member(m, conf)
	{
		size_t		nlen = strlen(m->name);
		size_t		alen = strlen(m->address);
		size_t		tlen = traits_size(m);

		RAFT_ASSERT(nlen < RAFT_NAME_LEN);
		RAFT_ASSERT(alen < RAFT_ADDRESS_LEN);
		put_u32(p, m->id);
		put_u32(p + 4, 0);
		p[8] = (uint8_t) ((m->voter ? 1 : 0) | (m->voter_outgoing ? 2 : 0) | (m->learner ? 4 : 0) |
						  (tlen > 0 ? HAS_TRAITS : 0));
		p[9] = (uint8_t) nlen;
		put_u16(p + 10, (uint16_t) alen);
		memcpy(p + 12, m->instance, RAFT_INSTANCE_LEN);
		memcpy(p + CONF_MEMBER, m->name, nlen);
		memcpy(p + CONF_MEMBER + nlen, m->address, alen);
		p += CONF_MEMBER + nlen + alen;
		if (tlen == 0)
			continue;
		p[0] = m->kind;
		p[1] = (uint8_t) (tlen - CONF_TRAITS);
		put_u32(p + 2, m->priority);
		memcpy(p + CONF_TRAITS, m->zone, tlen - CONF_TRAITS);
		p += tlen;
	}
	RAFT_ASSERT(p == buf->data + len);
	return buf;
}

static FormatVerdict
decode_traits(const uint8_t **pos, const uint8_t *end, RaftMember *m)
{
	const uint8_t *p = *pos;

	RAFT_ASSERT(p <= end);

	if (end - p < CONF_TRAITS)
		return FORMAT_DAMAGED;
	if (p[0] > RAFT_KIND_READ_ONLY)
		return FORMAT_NEWER;
	if (p[1] >= RAFT_ZONE_LEN || end - p - CONF_TRAITS < p[1] || memchr(p + CONF_TRAITS, 0, p[1]) != NULL)
		return FORMAT_DAMAGED;
	m->kind = p[0];
	m->priority = get_u32(p + 2);
	memcpy(m->zone, p + CONF_TRAITS, p[1]);
	*pos = p + CONF_TRAITS + p[1];
	RAFT_ASSERT(m->zone[p[1]] == '\0');
	return traits_size(m) > 0 ? FORMAT_OK : FORMAT_DAMAGED;
}

static FormatVerdict
decode_member(const uint8_t **pos, const uint8_t *end, RaftMember *m)
{
	const uint8_t *p = *pos;
	size_t		nlen,
				alen;
	bool		has_traits;

	RAFT_ASSERT(p <= end);

	if (end - p < CONF_MEMBER)
		return FORMAT_DAMAGED;
	m->id = get_u32(p);
	if (p[8] & ~(7 | HAS_TRAITS))
		return FORMAT_NEWER;
	if (get_u32(p + 4) != 0)
		return FORMAT_EARLIER;
	m->voter = (p[8] & 1) != 0;
	m->voter_outgoing = (p[8] & 2) != 0;
	m->learner = (p[8] & 4) != 0;
	has_traits = (p[8] & HAS_TRAITS) != 0;
	nlen = p[9];
	alen = get_u16(p + 10);
	memcpy(m->instance, p + 12, RAFT_INSTANCE_LEN);
	p += CONF_MEMBER;
	if (nlen >= RAFT_NAME_LEN || alen >= RAFT_ADDRESS_LEN ||
		(size_t) (end - p) < nlen + alen)
		return FORMAT_DAMAGED;
	if (memchr(p, 0, nlen + alen) != NULL)
		return FORMAT_DAMAGED;
	memcpy(m->name, p, nlen);
	memcpy(m->address, p + nlen, alen);
	*pos = p + nlen + alen;
	/* the caller has zeroed *m */
	RAFT_ASSERT(m->name[nlen] == '\0');
	RAFT_ASSERT(m->address[alen] == '\0');
	return has_traits ? decode_traits(pos, end, m) : FORMAT_OK;
}

static FormatVerdict
decode_conf(const void *data, size_t len, RaftConf *conf)
{
	const uint8_t *p = data;
	const uint8_t *end;

	memset(conf, 0, sizeof(*conf));
	if (data == NULL || len < 4 || memcmp(p, conf_magic, 3) != 0)
		return FORMAT_DAMAGED;
	if (p[3] > conf_magic[3])
		return FORMAT_NEWER;
	if (p[3] != conf_magic[3] || len < CONF_HEAD)
		return FORMAT_DAMAGED;
	if ((p[16] & ~3) || p[17] != 0)
		return FORMAT_NEWER;
	end = p + len;
	conf->index = get_u64(p + 4);
	conf->next_id = get_u32(p + 12);
	conf->joint = (p[16] & 1) != 0;
	conf->explicit_leave = (p[16] & 2) != 0;
	conf->nmembers = get_u16(p + 18);
	if (conf->nmembers > RAFT_MAX_MEMBERS)
		return FORMAT_DAMAGED;
	p += CONF_HEAD;
	for (uint32_t i = 0; i < conf->nmembers; i++)
	{
		FormatVerdict verdict = decode_member(&p, end, &conf->members[i]);

		if (verdict != FORMAT_OK)
			return verdict;
	}
	return p == end && raft_conf_valid(conf) ? FORMAT_OK : FORMAT_DAMAGED;
}

bool
raft_conf_decode(const void *data, size_t len, RaftConf *conf)
{
	return decode_conf(data, len, conf) == FORMAT_OK;
}

FormatVerdict
raft_conf_examine(const void *data, size_t len)
{
	RaftConf	conf;

	return decode_conf(data, len, &conf);
}

/* ---------- changes ---------- */

static RaftStatus
check_target(const RaftConf *target)
{
	uint32_t	last = 0;
	size_t		voters = 0;

	if (target->nmembers > RAFT_MAX_MEMBERS)
		return RAFT_INVALID;
	foreach_member(m, target)
	{
		if (m->id <= last || m->voter == m->learner)
			return RAFT_INVALID;
		last = m->id;
		voters += m->voter && m->kind == RAFT_KIND_DATA;
	}
	return voters > 0 ? RAFT_OK : RAFT_INVALID;
}

/* Insert a member that the target does not have but the old voters do. */
static bool
insert_outgoing(RaftConf *conf, const RaftMember *old)
{
	uint32_t	at = 0;

	RAFT_ASSERT(conf->joint);
	RAFT_ASSERT(old->voter);
	RAFT_ASSERT(raft_conf_find(conf, old->id) == NULL);

	if (conf->nmembers >= RAFT_MAX_MEMBERS)
		return false;
	while (at < conf->nmembers && conf->members[at].id < old->id)
		at++;
	memmove(&conf->members[at + 1], &conf->members[at],
			(conf->nmembers - at) * sizeof(RaftMember));
	conf->members[at] = *old;
	conf->members[at].voter = false;
	conf->members[at].learner = false;
	conf->members[at].voter_outgoing = true;
	conf->nmembers++;
	return true;
}

RaftStatus
raft_conf_change(const RaftConf *now, const RaftConf *target, RaftConf *next)
{
	size_t		changes = 0;
	RaftStatus	status = check_target(target);

	RAFT_ASSERT(next != now);
	RAFT_ASSERT_SLOW(raft_conf_valid(now));

	if (status != RAFT_OK)
		return status;
	if (now->joint)
		return RAFT_BUSY;

	*next = *target;
	next->joint = false;
	next->explicit_leave = false;
	if (next->next_id < now->next_id)
		next->next_id = now->next_id;
	foreach_member(m, next)
	{
		const RaftMember *old = raft_conf_find(now, m->id);

		m->voter_outgoing = false;
		if (m->id >= next->next_id)
			next->next_id = m->id + 1;
		/* an id belongs to one instance forever (P-34) */
		if (old != NULL && memcmp(old->instance, m->instance, RAFT_INSTANCE_LEN) != 0)
		{
			static const uint8_t none[RAFT_INSTANCE_LEN];

			if (memcmp(old->instance, none, RAFT_INSTANCE_LEN) != 0)
				return RAFT_INVALID;
		}
		/* a witness cannot get the state that it lacks from its log */
		if (old != NULL && (old->kind == RAFT_KIND_WITNESS) != (m->kind == RAFT_KIND_WITNESS))
			return RAFT_INVALID;
		changes += m->voter != (old != NULL && old->voter);
	}
	foreach_member(old, now)
	{
		changes += old->voter && raft_conf_find(target, old->id) == NULL;
		if (old->id >= next->next_id)
			next->next_id = old->id + 1;
	}

	if (changes > 1 || target->explicit_leave)
	{
		next->joint = true;
		next->explicit_leave = target->explicit_leave;
		foreach_member(old, now)
		{
			RaftMember *m;

			if (!old->voter)
				continue;
			m = (RaftMember *) raft_conf_find(next, old->id);
			if (m != NULL)
				m->voter_outgoing = true;
			else if (!insert_outgoing(next, old))
				return RAFT_INVALID;
		}
	}
	return raft_conf_valid(next) ? RAFT_OK : RAFT_INVALID;
}

void
raft_conf_leave(const RaftConf *joint, RaftConf *next)
{
	uint32_t	n = 0;

	RAFT_ASSERT(joint->joint);
	RAFT_ASSERT(next != joint);

	*next = *joint;
	next->joint = false;
	next->explicit_leave = false;
	for (uint32_t i = 0; i < joint->nmembers; i++)
	{
		if (!joint->members[i].voter && !joint->members[i].learner)
			continue;
		next->members[n] = joint->members[i];
		next->members[n].voter_outgoing = false;
		n++;
	}
	memset(&next->members[n], 0, (RAFT_MAX_MEMBERS - n) * sizeof(RaftMember));
	next->nmembers = n;
	RAFT_ASSERT(raft_conf_valid(next));
}

/* ---------- the stack ---------- */

bool
raft_confs_init(RaftConfStack *s, const RaftConf *committed)
{
	memset(s, 0, sizeof(*s));
	return raft_confs_reserve(s, 1) && raft_confs_reset(s, committed);
}

void
raft_confs_free(RaftConfStack *s)
{
	for (size_t i = 0; i < s->n; i++)
		free(s->confs[i]);
	free(s->confs);
	memset(s, 0, sizeof(*s));
}

bool
raft_confs_reserve(RaftConfStack *s, size_t extra)
{
	size_t		cap = s->cap > 0 ? s->cap : 8;
	RaftConf  **bigger;

	RAFT_ASSERT(s->n <= s->cap);

	if (s->n + extra <= s->cap)
		return true;
	while (cap < s->n + extra)
		cap *= 2;
	bigger = realloc(s->confs, cap * sizeof(*bigger));
	if (bigger == NULL)
		return false;
	s->confs = bigger;
	s->cap = cap;
	RAFT_ASSERT(s->n + extra <= s->cap);
	return true;
}

void
raft_confs_push(RaftConfStack *s, RaftConf *conf)
{
	RAFT_ASSERT(s->n < s->cap);
	RAFT_ASSERT(conf->index > s->confs[s->n - 1]->index);
	RAFT_ASSERT(raft_conf_valid(conf));

	s->confs[s->n++] = conf;
}

bool
raft_confs_truncate(RaftConfStack *s, uint64_t from)
{
	bool		popped = false;

	RAFT_ASSERT(s->n > 0);

	while (s->n > 1 && s->confs[s->n - 1]->index >= from)
	{
		free(s->confs[--s->n]);
		popped = true;
	}
	return popped;
}

bool
raft_confs_commit(RaftConfStack *s, uint64_t commit)
{
	size_t		keep = 0;

	RAFT_ASSERT(s->n > 0);

	while (keep + 1 < s->n && s->confs[keep + 1]->index <= commit)
		keep++;
	if (keep == 0)
		return false;
	for (size_t i = 0; i < keep; i++)
		free(s->confs[i]);
	memmove(s->confs, s->confs + keep, (s->n - keep) * sizeof(*s->confs));
	s->n -= keep;
	RAFT_ASSERT(s->confs[0]->index <= commit);
	RAFT_ASSERT(s->n == 1 || s->confs[1]->index > commit);
	return true;
}

bool
raft_confs_reset(RaftConfStack *s, const RaftConf *conf)
{
	RaftConf   *copy = malloc(sizeof(RaftConf));

	RAFT_ASSERT(s->cap > 0);
	RAFT_ASSERT(raft_conf_valid(conf));

	if (copy == NULL)
		return false;
	*copy = *conf;
	for (size_t i = 0; i < s->n; i++)
		free(s->confs[i]);
	s->n = 0;
	s->confs[s->n++] = copy;
	return true;
}
