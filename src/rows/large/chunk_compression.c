/*-------------------------------------------------------------------------
 *
 * chunk_compression.c
 *		See chunk_compression.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/toast_compression.h"
#include "utils/builtins.h"

#include "lib/bytes.h"
#include "node/status.h"
#include "rows/large/chunk_compression.h"
#include "rows/packed_value.h"

#define MARK		'Z'
#define HEAD_SIZE	5

bool
chunk_compression_is_possible(void)
{
	NodeStatus *status = node_status();
	bool		possible = status->nmembers > 0;

	for (int i = 0; i < status->nmembers; i++)
		possible = possible && (status->members[i].kind == RAFT_KIND_WITNESS || status->members[i].report.has_lz4);
	pfree(status);
	return possible;
}

bool
chunk_compress(const char *data, Size len, StringInfo to)
{
	text	   *plain = cstring_to_text_with_len(data, (int) len);
	struct varlena *compressed = lz4_compress_datum(plain);
	uint8		head[HEAD_SIZE] = {MARK};

	pfree(plain);
	if (compressed == NULL)
		return false;
	put_u32(head + 1, (uint32) len);
	resetStringInfo(to);
	appendBinaryStringInfo(to, (char *) head, sizeof(head));
	appendBinaryStringInfo(to, (char *) compressed + VARHDRSZ_COMPRESSED, (int) (VARSIZE(compressed) - VARHDRSZ_COMPRESSED));
	pfree(compressed);
	return (Size) to->len < len;
}

void
chunk_expand(const char *data, Size len, StringInfo to)
{
	struct varlena *compressed;
	struct varlena *plain;
	uint32		plain_len;

	/* A chunk that is not compressed begins with the type of a record, which is never MARK. */
	if (len < HEAD_SIZE || data[0] != MARK)
	{
		appendBinaryStringInfo(to, data, (int) len);
		return;
	}
	plain_len = get_u32((const uint8 *) data + 1);

	/* PostgreSQL's decompression takes a TOAST value, whose header has only so many bits for it. */
	if (plain_len == 0 || plain_len > VARLENA_EXTSIZE_MASK)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("a chunk in quorum.staged_rows is damaged"),
				 errhint("Rejoin this server to the cluster.")));
	compressed = value_from_compressed(data + HEAD_SIZE, len - HEAD_SIZE, plain_len, TOAST_LZ4_COMPRESSION_ID);
	plain = lz4_decompress_datum(compressed);
	appendBinaryStringInfo(to, VARDATA(plain), (int) (VARSIZE(plain) - VARHDRSZ));
	pfree(plain);
	pfree(compressed);
}
