/*-------------------------------------------------------------------------
 *
 * old_bytes.c
 *		Bounded reading of the first release's entries and files.
 *
 * Integers are little-endian, and a varint is LEB128. Row changes are
 *
 *		'I' varint table_id, tuple (new)
 *		'U' varint table_id, u8 has_old, [tuple (old key columns)], tuple (new)
 *		'D' varint table_id, tuple (old key columns)
 *
 * with tuples as in entry/writeset.h, except that generated columns are not
 * sent. The table of a partition's row is the root.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <sys/stat.h>

#include "storage/fd.h"

#include "upgrade/first_release/first_release.h"
#include "lib/bytes.h"

void
old_malformed(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("data is not in the format of the first release of pg_quorum")));
}

const char *
old_take(OldBytes *bytes, Size len)
{
	if (len > old_left(bytes))
		old_malformed();
	bytes->at += len;
	return bytes->at - len;
}

uint64
old_int(OldBytes *bytes, int width)
{
	return get_int(old_take(bytes, width), width);
}

uint64
old_varint(OldBytes *bytes)
{
	uint64		value = 0;

	for (int shift = 0; shift < 64; shift += 7)
	{
		uint64		byte = old_int(bytes, 1);

		value |= (byte & 0x7f) << shift;
		if (byte < 0x80)
			return value;
	}
	old_malformed();
}

/* A varint, and that many bytes. */
OldBytes
old_string(OldBytes *bytes)
{
	Size		len = old_varint(bytes);
	OldBytes	string;

	string.at = old_take(bytes, len);
	string.end = bytes->at;
	return string;
}

static void
read_old_tuple(OldBytes *bytes, WsTuple *tuple)
{
	uint64		natts = old_varint(bytes);

	if (natts > WS_MAX_COLUMNS)
		old_malformed();
	tuple->natts = (uint32) natts;
	for (WsColumn *column = tuple->cols; column < tuple->cols + natts; column++)
	{
		OldBytes	value = {NULL, NULL};

		column->kind = *old_take(bytes, 1);
		if (column->kind == 'b' || column->kind == 't')
			value = old_string(bytes);
		else if (column->kind != 'n' && column->kind != 'u')
			old_malformed();
		column->data = (const uint8 *) value.at;
		column->len = (uint32) old_left(&value);
	}
}

OldRow *
old_row_create(void)
{
	OldRow	   *row = palloc0_object(OldRow);

	row->old_tuple.cols = palloc_array(WsColumn, WS_MAX_COLUMNS);
	row->new_tuple.cols = palloc_array(WsColumn, WS_MAX_COLUMNS);
	return row;
}

void
old_row_read(OldBytes *bytes, OldRow *row)
{
	row->type = *old_take(bytes, 1);
	if (row->type != 'I' && row->type != 'U' && row->type != 'D')
		old_malformed();
	row->table_id = (uint32) old_varint(bytes);
	row->old_tuple.natts = row->new_tuple.natts = 0;
	if (row->type == 'D' || (row->type == 'U' && old_int(bytes, 1) != 0))
		read_old_tuple(bytes, &row->old_tuple);
	if (row->type != 'D')
		read_old_tuple(bytes, &row->new_tuple);
}

bool
old_file_read(const char *path, OldBytes *bytes)
{
	FILE	   *file = AllocateFile(path, PG_BINARY_R);
	struct stat status;
	char	   *content;

	if (file == NULL && errno == ENOENT)
		return false;
	if (file == NULL || fstat(fileno(file), &status) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\": %m", path)));
	content = palloc0(status.st_size + 1);	/* a text ends with a zero */
	if (fread(content, 1, status.st_size, file) != status.st_size)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read file \"%s\": %m", path)));
	FreeFile(file);
	bytes->at = content;
	bytes->end = content + status.st_size;
	return true;
}
