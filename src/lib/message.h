/*-------------------------------------------------------------------------
 *
 * message.h
 *		Versioned encoding of structs as messages. Plain C.
 *
 * A table lists the fields of a struct. Encoded:
 *
 *		u16		length of the fields that follow
 *		...		the fields, in the table's order:
 *				INT		little-endian, of the member's size
 *				BYTES	as they are
 *				TEXT	u16 length, characters
 *		...		optional trailing data
 *
 * Members are upgraded one after the other, so a table only ever grows at its
 * end: a field that an older sender does not know is zero at the receiver, and
 * what a newer one adds is ignored. An obsolete field stays. A message whose
 * meaning changes gets a type of its own.
 *
 * PGQ_NEXT_FORMAT builds a server that adds a field to every message, as the
 * next version might; test/t/043_rolling_upgrade.pl has both in one cluster.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MESSAGE_H
#define PGQ_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef enum MessageFieldKind
{
	MESSAGE_INT,
	MESSAGE_BYTES,
	MESSAGE_TEXT				/* char[], zero-terminated */
} MessageFieldKind;

typedef struct MessageField
{
	uint16_t	offset;
	uint16_t	size;
	MessageFieldKind kind;
} MessageField;

typedef struct MessageFormat
{
	size_t		size;			/* of the struct */
	const MessageField *fields;
	size_t		nfields;
} MessageFormat;

#define MESSAGE_FIELD_(type, member, kind) {offsetof(type, member), sizeof(((type *) 0)->member), kind}
#define INT_FIELD(type, member)		MESSAGE_FIELD_(type, member, MESSAGE_INT)
#define BYTES_FIELD(type, member)	MESSAGE_FIELD_(type, member, MESSAGE_BYTES)
#define TEXT_FIELD(type, member)	MESSAGE_FIELD_(type, member, MESSAGE_TEXT)
#define XACT_ID_FIELDS(type, member) \
	INT_FIELD(type, member.node), INT_FIELD(type, member.incarnation), INT_FIELD(type, member.counter)
#define TIMESTAMP_FIELDS(type, member) \
	INT_FIELD(type, member.physical_us), INT_FIELD(type, member.logical), INT_FIELD(type, member.node)

#define MESSAGE_FORMAT(type, fields) \
	{sizeof(type), fields, sizeof(fields) / sizeof(fields[0])}

/* Upper bound of the encoded size. */
extern size_t message_bound(const MessageFormat *format);

/* Returns the encoded size. */
extern size_t message_encode(const MessageFormat *format, const void *message, uint8_t *out);

/*
 * Returns a pointer past the fields, or NULL if malformed. Initializes all of
 * *message.
 */
extern const uint8_t *message_decode(const MessageFormat *format, const uint8_t *data, size_t len, void *message);

/*
 * Does the format cover every struct member? Cannot see gaps as small as
 * padding.
 */
extern bool message_format_is_complete(const MessageFormat *format);

#endif							/* PGQ_MESSAGE_H */
