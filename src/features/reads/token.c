/*-------------------------------------------------------------------------
 *
 * token.c
 *		Causal tokens: their bytes, text and authentication. See token.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

/* for SHA256_CTX; pg_config.h says the same in a server built with OpenSSL */
#ifndef OPENSSL_API_COMPAT
#define OPENSSL_API_COMPAT 0x10101000L
#endif
#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "features/reads/token.h"

#define TOKEN_VERSION	1

/* A mark has whole groups of three bytes, so the text always ends with two digits for one byte. */
#define HEAD_LEN		33
#define MARK_LEN		12
#define MARK_TEXT_LEN	16
#define TOKEN_MAX_LEN	(HEAD_LEN + TOKEN_MAX_MARKS * MARK_LEN + TOKEN_MAC_LEN)

static const char digits[] =
"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static uint8 *
token_put(uint8 *to, uint64 value, int bytes)
{
	for (int i = bytes - 1; i >= 0; i--)
		*to++ = (uint8) (value >> (8 * i));
	return to;
}

/* Advances *from. */
static uint64
token_get(const uint8 **from, int bytes)
{
	uint64		value = 0;

	for (int i = 0; i < bytes; i++)
		value = value << 8 | *(*from)++;
	return value;
}

/* Returns their number. */
static Size
signed_bytes(const CausalToken *token, uint8 *to)
{
	*to++ = TOKEN_VERSION;
	memcpy(to, token->cluster, TOKEN_CLUSTER_LEN);
	to = token_put(to + TOKEN_CLUSTER_LEN, token->index, 8);
	to = token_put(to, (uint64) token->timestamp.physical_us, 8);
	to = token_put(to, token->timestamp.logical, 4);
	to = token_put(to, token->timestamp.node, 4);
	for (int i = 0; i < token->nmarks; i++)
		to = token_put(token_put(to, token->marks[i].node, 4), token->marks[i].word, 8);
	return HEAD_LEN + token->nmarks * MARK_LEN;
}

/* The state of SHA-256 after one of HMAC's two padded keys. */
static void
hash_padded_key(SHA256_CTX *state, const uint8 *key, uint8 pad)
{
	uint8		block[SHA256_CBLOCK];

	memset(block, pad, sizeof(block));
	for (int i = 0; i < TOKEN_KEY_LEN; i++)
		block[i] ^= key[i];
	SHA256_Init(state);
	SHA256_Update(state, block, sizeof(block));
}

/*
 * HMAC (RFC 2104), with the precomputation of its section 4. Each commit makes
 * a token, and OpenSSL's own HMAC spends most of its time on allocating copies
 * of these two states.
 */
static void
make_mac(const uint8 *bytes, Size len, const uint8 *key, uint8 *mac)
{
	static SHA256_CTX inner;
	static SHA256_CTX outer;
	static uint8 hashed_key[TOKEN_KEY_LEN];
	static bool has_key = false;
	SHA256_CTX	state;
	uint8		digest[SHA256_DIGEST_LENGTH];

	if (!has_key || memcmp(key, hashed_key, TOKEN_KEY_LEN) != 0)
	{
		hash_padded_key(&inner, key, 0x36);
		hash_padded_key(&outer, key, 0x5c);
		memcpy(hashed_key, key, TOKEN_KEY_LEN);
		has_key = true;
	}
	state = inner;
	SHA256_Update(&state, bytes, len);
	SHA256_Final(digest, &state);
	state = outer;
	SHA256_Update(&state, digest, sizeof(digest));
	SHA256_Final(digest, &state);
	memcpy(mac, digest, TOKEN_MAC_LEN);
}

void
token_encode(const CausalToken *token, const uint8 *key, char *buf)
{
	uint8		bytes[TOKEN_MAX_LEN + 2];
	char		text[TOKEN_TEXT_LEN + 3];
	char	   *to = text;
	Size		len = signed_bytes(token, bytes);

	make_mac(bytes, len, key, bytes + len);
	len += TOKEN_MAC_LEN;
	bytes[len] = bytes[len + 1] = 0;
	for (const uint8 *from = bytes; from < bytes + len; from += 3)
	{
		uint32		bits = (uint32) from[0] << 16 | (uint32) from[1] << 8 | from[2];

		*to++ = digits[bits >> 18];
		*to++ = digits[bits >> 12 & 63];
		*to++ = digits[bits >> 6 & 63];
		*to++ = digits[bits & 63];
	}
	to[-2] = '\0';
	strlcpy(buf, text, TOKEN_TEXT_LEN + 1);
}

bool
token_decode(const char *text, CausalToken *token)
{
	const Size	len = strlen(text);
	uint8		bytes[TOKEN_MAX_LEN] = {0};
	uint32		bits = 0;
	int			nbits = 0;
	int			n = 0;
	const uint8 *at = bytes;

	if (len < TOKEN_MIN_TEXT_LEN || len > TOKEN_TEXT_LEN || (len - TOKEN_MIN_TEXT_LEN) % MARK_TEXT_LEN != 0)
		return false;
	for (Size i = 0; i < len; i++)
	{
		const char *digit = strchr(digits, text[i]);

		bits = bits << 6 | (uint32) (digit ? digit - digits : 0);
		if (digit == NULL)
			return false;
		nbits += 6;
		if (nbits >= 8)
		{
			nbits -= 8;
			bytes[n++] = (uint8) (bits >> nbits);
		}
	}
	/* one text for one token: what is left over is zero */
	if ((bits & ((1u << nbits) - 1)) != 0 || *at++ != TOKEN_VERSION)
		return false;
	memcpy(token->cluster, at, TOKEN_CLUSTER_LEN);
	at += TOKEN_CLUSTER_LEN;
	token->index = token_get(&at, 8);
	token->timestamp.physical_us = (int64) token_get(&at, 8);
	token->timestamp.logical = (uint32) token_get(&at, 4);
	token->timestamp.node = (uint32) token_get(&at, 4);
	token->nmarks = (int) ((len - TOKEN_MIN_TEXT_LEN) / MARK_TEXT_LEN);
	for (int i = 0; i < token->nmarks; i++)
	{
		token->marks[i].node = (uint32) token_get(&at, 4);
		token->marks[i].word = token_get(&at, 8);
	}
	memcpy(token->mac, at, TOKEN_MAC_LEN);
	return true;
}

/* We cannot authenticate it, so this judges by its looks alone. */
bool
token_is_newer(const char *text)
{
	size_t		len = strlen(text);

	return len >= TOKEN_MIN_TEXT_LEN && strspn(text, digits) == len && text[0] == digits[0] &&
		(strchr(digits, text[1]) - digits) >> 4 > TOKEN_VERSION;
}

bool
token_is_authentic(const CausalToken *token, const uint8 *key)
{
	uint8		bytes[TOKEN_MAX_LEN];
	uint8		mac[TOKEN_MAC_LEN];

	make_mac(bytes, signed_bytes(token, bytes), key, mac);
	return CRYPTO_memcmp(mac, token->mac, TOKEN_MAC_LEN) == 0;
}
