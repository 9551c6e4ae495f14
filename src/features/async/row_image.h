/*-------------------------------------------------------------------------
 *
 * row_image.h
 *		Rows of asynchronous tables as text, column by column.
 *
 * A change may be merged long after it was made, under another schema and on
 * another major version. So values are sent as text, and columns by name.
 *
 *	image:	for each column its name, then 'n' for NULL or 't' and the text;
 *			an empty name ends it. Names and texts are zero-terminated.
 *			An image without columns means that there is no row.
 *	key:	for each column of the primary key "LENGTH:TEXT", as one string
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ROW_IMAGE_H
#define PGQ_ROW_IMAGE_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "utils/rel.h"

typedef struct ImageColumn
{
	char	   *name;
	AttrNumber	attnum;
	FmgrInfo	output;
	bool		has_method;		/* async_update.c has found that one is chosen */
} ImageColumn;

/* The columns of a table that are neither dropped nor generated. */
typedef struct ImageLayout
{
	uint32		schema;			/* hash of columns and constraints; equal on
								 * all members */
	bool		needs_settings; /* text may depend on search_path or
								 * lc_monetary */
	bool		names_objects;	/* text may be quoted otherwise by another
								 * major */
	List	   *code;			/* see row_code.h */
	int			nkeys;
	int			keys[INDEX_MAX_KEYS];	/* indexes into columns */
	int			ncolumns;
	ImageColumn columns[FLEXIBLE_ARRAY_MEMBER];
} ImageLayout;

/* Either may be NULL. */
static inline bool
row_image_same_value(const char *a, const char *b)
{
	return a && b ? strcmp(a, b) == 0 : a == b;
}

extern ImageLayout *row_image_layout(Relation rel);

/* The text of each column, whatever the session's settings are. */
extern const char **row_image_values(ImageLayout *layout, TupleTableSlot *slot);

/* Sets what that text is read back under, for the current GUC nest level. */
extern void row_image_fix_settings(void);

extern char *row_image_key(const ImageLayout *layout, const char **values);

/* Returns the next value of a key, or NULL at its end. */
extern char *row_image_next_key_value(const char **key);

/* Leaves out what equals "unless"; either may be NULL. Returns the number of columns. */
extern int	row_image_write(StringInfo to, const ImageLayout *layout, const char **values, const char **unless);

/* Steps over one column, or over the end of the image and returns false. */
extern bool row_image_next(const char **image, const char **name, const char **value);

#define foreach_image_column(name, value, image) \
	for (const char *name##_rest = (image), *name, *value; \
		 row_image_next(&name##_rest, &name, &value);)

/* One column of an image. The buffer's own final zero ends it. */
extern void row_image_append(StringInfo to, const char *name, const char *value);

#endif							/* PGQ_ROW_IMAGE_H */
