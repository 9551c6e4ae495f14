/*-------------------------------------------------------------------------
 *
 * token.h
 *		Causal tokens: "everything up to this entry of this cluster's log".
 *
 * A token is text for the client to pass on, and authenticated, so that
 * a client cannot make a server wait for entries that will never exist. Binary
 * form, most significant byte first, 49 bytes and 12 for each mark; the text is
 * their base64url without padding:
 *
 *	u8	version		1
 *	8	cluster		first bytes of the cluster's id
 *	u64 index
 *	i64 physical, u32 logical, u32 node		clock timestamp (HLC)
 *	u32 node, u64 word		for each mark
 *	16	mac			HMAC-SHA256 of the above, cut, with the cluster's key
 *
 * A mark stands for changes of asynchronous tables that may not be in the log yet
 * (node/unsent.h). Once they are known to be, the index takes its place.
 *
 * The text of a later version begins with "A" too, and is at least as long.
 *
 * The key: 32 random bytes in quorum.token_key, written by an entry of the
 * log, hence the same on all members and of all leaders: tokens outlive
 * failover. The first session that commits makes it; of several the first in
 * the log counts.
 *
 * What a session keeps (token_session.c)
 * --------------------------------------
 *	required	highest index that it committed or was given by SET: causal and
 *				read_your_writes wait for that
 *	seen		the same, and what causal reads have shown: what its token says
 *	marks		at most one for each member; reads of asynchronous tables wait for them
 * They only grow, whatever happens to the setting: it is the text in which seen
 * is shown and reported.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TOKEN_H
#define PGQ_TOKEN_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "node/clock/clock_shmem.h"
#include "node/unsent.h"
#include "raft/raft.h"

#define TOKEN_KEY_LEN		32
#define TOKEN_CLUSTER_LEN	8
#define TOKEN_MAC_LEN		16
#define TOKEN_MAX_MARKS		NODE_MAX_MEMBERS

/* The length of the text without marks, and with as many as there can be. */
#define TOKEN_MIN_TEXT_LEN	66
#define TOKEN_TEXT_LEN		(TOKEN_MIN_TEXT_LEN + 16 * TOKEN_MAX_MARKS)

typedef struct CausalToken
{
	uint8		cluster[TOKEN_CLUSTER_LEN];
	uint64		index;
	HlcTimestamp timestamp;
	uint8		mac[TOKEN_MAC_LEN];
	int			nmarks;
	UnsentMark	marks[TOKEN_MAX_MARKS];
} CausalToken;

/* token.c: false: malformed / text has room for TOKEN_TEXT_LEN + 1 */
extern bool token_decode(const char *text, CausalToken *token);
extern bool token_is_newer(const char *text);
extern void token_encode(const CausalToken *token, const uint8 *key, char *text);
extern bool token_is_authentic(const CausalToken *token, const uint8 *key);

/* token_key.c: the cluster's key; NULL: not known (yet) here */
extern const uint8 *token_key_cached(void);
extern const uint8 *token_key_load(void);	/* in a transaction */
extern const uint8 *token_key_make(void);	/* in a transaction that may wait */

/* In a transaction of the home database: copies its key to shared memory, for the further databases. */
extern void token_key_share(void);
extern void token_key_shmem_init(void);

extern void token_key_relation_invalidated(Oid relid);

/* token_session.c */
extern void token_define_settings(void);

/* hooks.c: in PRE_COMMIT of a transaction with an entry; when that is committed; at the end */
extern void token_before_propose(void); /* may throw */
extern void token_entry_decided(uint64 index, RaftTimestamp timestamp);
extern void token_committed(void);
extern void token_aborted(void);

/*
 * The entry that reads have to wait for; 0: none. Tokens that were set where
 * they could not be checked are checked now: 22023.
 */
extern uint64 token_required(int64 deadline_us);

/*
 * At XACT_EVENT_COMMIT of a transaction that repeats one that had committed
 * before (idempotency.c), with an entry up to index: as if it were ours. The key
 * was loaded while tables could be read.
 */
extern void token_repeated(uint64 index);

/* A causal read has shown entries up to index. */
extern void token_saw(uint64 index);

/* The session has written or seen unsent changes. The second is for a caller that knows them to be sent. */
extern void token_add_mark(UnsentMark mark);
extern void token_drop_mark(uint32 node);

/* Those that reads have to wait for. Call token_required() first. */
extern const UnsentMark *token_marks(int *count);

/* Was this transaction given a token with changes of this member that its snapshot may lack? */
extern bool token_outdates_snapshot(void);

/* While tables can be read, in a transaction whose commit will give a token. */
extern void token_before_commit(void);

/* It locks or changes rows, and so can see versions that its snapshot lacks. They count when the transaction ends. */
extern void token_follows_updates(void);

/* ERROR if it is negative. */
extern int64 token_timeout_us(const Interval *interval);

/* reads_feature.c: commands of the log */
extern const struct LogCommandInfo set_token_key_command;

#endif							/* PGQ_TOKEN_H */
