/*-------------------------------------------------------------------------
 *
 * message.c
 *		Structs as messages (message.h has the format).
 *
 *-------------------------------------------------------------------------
 */
#include "lib/message.h"

#include <assert.h>
#include <string.h>

#include "lib/bytes.h"

#define HEAD	2

#ifdef PGQ_NEXT_FORMAT
static const uint8_t next_field[] = {'n', 'e', 'x', 't', 0xFF};
#define NEXT_LEN	sizeof(next_field)
#else
#define NEXT_LEN	0
#endif

/* Copies an integer from the machine's byte order to little-endian, or back. */
static void
copy_int(uint8_t *to, const uint8_t *from, size_t size)
{
	assert(size == 1 || size == 2 || size == 4 || size == 8);

	for (size_t i = 0; i < size; i++)
		to[i] = from[__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? i : size - 1 - i];
}

size_t
message_bound(const MessageFormat *format)
{
	size_t		len = HEAD + NEXT_LEN;

	for (size_t i = 0; i < format->nfields; i++)
		len += format->fields[i].size + (format->fields[i].kind == MESSAGE_TEXT ? 2 : 0);
	return len;
}

size_t
message_encode(const MessageFormat *format, const void *message, uint8_t *out)
{
	uint8_t    *p = out + HEAD;

	for (size_t i = 0; i < format->nfields; i++)
	{
		const MessageField *field = &format->fields[i];
		const uint8_t *at = (const uint8_t *) message + field->offset;
		size_t		len = field->size;

		if (field->kind == MESSAGE_TEXT)
		{
			len = strnlen((const char *) at, len);
			p = put_u16(p, (uint16_t) len);
		}
		if (field->kind == MESSAGE_INT)
			copy_int(p, at, len);
		else
			memcpy(p, at, len);
		p += len;
	}
#ifdef PGQ_NEXT_FORMAT
	memcpy(p, next_field, NEXT_LEN);
	p += NEXT_LEN;
#endif
	assert((size_t) (p - out) <= message_bound(format));
	put_u16(out, (uint16_t) (p - out - HEAD));
	return (size_t) (p - out);
}

const uint8_t *
message_decode(const MessageFormat *format, const uint8_t *data, size_t len, void *message)
{
	const uint8_t *p = data + HEAD;
	const uint8_t *end;

	memset(message, 0, format->size);
	if (len < HEAD || len - HEAD < get_u16(data))
		return NULL;
	end = p + get_u16(data);
	for (size_t i = 0; i < format->nfields && p < end; i++)
	{
		const MessageField *field = &format->fields[i];
		uint8_t    *at = (uint8_t *) message + field->offset;
		size_t		size = field->size;

		if (field->kind == MESSAGE_TEXT)
		{
			size_t		room = size - 1;

			if (end - p < 2)
				return NULL;
			size = get_u16(p);
			p += 2;
			if ((size_t) (end - p) < size)
				return NULL;
			memcpy(at, p, size < room ? size : room);
		}
		else if ((size_t) (end - p) < size)
			return NULL;
		else if (field->kind == MESSAGE_INT)
			copy_int(at, p, size);
		else
			memcpy(at, p, size);
		p += size;
	}
	return end;
}

bool
message_format_is_complete(const MessageFormat *format)
{
	size_t		at = 0;			/* covered up to here */

	while (format->size - at >= 8)
	{
		size_t		next = format->size;
		size_t		end = at;
		size_t		alignment = 1;

		for (size_t i = 0; i < format->nfields; i++)
		{
			const MessageField *field = &format->fields[i];

			if (field->offset >= at && field->offset < next)
			{
				next = field->offset;
				end = next + field->size;
				alignment = field->kind == MESSAGE_INT ? field->size : 1;
			}
		}
		if (end == at || next != (at + alignment - 1) / alignment * alignment)
			return false;
		at = end;
	}
	return true;
}
