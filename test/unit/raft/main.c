/*-------------------------------------------------------------------------
 *
 * main.c
 *		Runs the tests of the consensus core. Options: lib/tools/cases.h.
 *
 *-------------------------------------------------------------------------
 */
#include "harness.h"

static const Test *const all_tests[] = {
	tests_elections, tests_prevote, tests_replication, tests_commit, tests_membership,
	tests_joint, tests_reads, tests_early_commit, tests_transfer, tests_flow, tests_snapshot,
	tests_identity, tests_kinds, tests_codec, tests_random,
	tests_units_quorum, tests_units_conf, tests_units_progress, tests_units_log, NULL
};

static void
core_assert(const char *file, int line, const char *expr)
{
	fail_at(file, line, "the core's own assertion: %s", expr);
}

int
main(int argc, char **argv)
{
	raft_on_assert = core_assert;
	return run_tests(argc, argv, all_tests, harness_begin, harness_end);
}
