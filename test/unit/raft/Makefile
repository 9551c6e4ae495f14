# The consensus core; TESTS="P12 P13" for some tests. Targets: ../../lib/tools/unit.mk, and
#
#	make mutants		breaks copies of the core, one way each, and shows that tests see it

subject = src/raft/*.c
shared = test/unit/raft/check.c
FLAGS = -DRAFT_SLOW_CHECKS -Wdeclaration-after-statement
ARGS = $(TESTS)

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk

$(BUILD)/fuzz/fuzz_calls: LIBS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc

mutants: $(BUILD)/gcc/tests
	BUILD=$(BUILD) CC="$(CC) $(BASE) -O1 -Wno-error" $(here)/mutants.sh $(TESTS)

.PHONY: mutants
