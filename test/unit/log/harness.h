/*-------------------------------------------------------------------------
 *
 * harness.h
 *		What the tests of the log share: small words for the API.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORAGE_HARNESS_H
#define STORAGE_HARNESS_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "disk_env.h"
#include "log/rlog.h"

#include "../../lib/tools/cases.h"

#define DIR_NAME	"log"
#define SEGMENT		4096

extern const Test tests_basic[];
extern const Test tests_crash[];
extern const Test tests_damage[];
extern const Test tests_newer[];
extern const Test tests_overlap[];

/* test_main.c */
extern RlogStatus make_log(DiskEnv *de);
extern Rlog *open_log(DiskEnv *de); /* NULL and a failed check when it cannot be */
extern RlogStatus try_open(DiskEnv *de, Rlog **log);
extern RlogStatus append(Rlog *log, uint64_t index, uint64_t term, uint32_t len);
extern RlogStatus round_of_io(Rlog *log);	/* RLOG_END: there was nothing to do */
extern void fill_payload(uint8_t *data, uint64_t index, uint64_t term, uint32_t len);
/* Is the record what append() made of these? */
extern bool is_record(const RlogRecord *rec, uint64_t index, uint64_t term, uint32_t len);
extern RlogReader *open_reader(DiskEnv *de);
extern char last_notice[RLOG_ERROR_LEN];
extern char last_error[RLOG_ERROR_LEN];

#endif							/* STORAGE_HARNESS_H */
