# The rules of the C tests. Nothing is built inside the work tree: objects go to $(BUILD).
#
#	make check [ARGS=...]	the tests, by gcc -O2
#	make check-asan		under AddressSanitizer and UBSan (clang)
#	make check-valgrind
#	make fuzz		libFuzzer on each fuzz_*.c, for FUZZ_SECONDS
#	make bench		bench*.c
#	make clean
#
# A folder's Makefile sets these, with paths from the top of the repository, and includes this file:
#	subject		what is tested
#	tests		the files of the test program; default: all others of the folder
#	shared		files that tests, fuzzers and benchmark all need
#	FLAGS, LIBS, ARGS, BENCH_ARGS, FUZZ_LEN

top := $(abspath $(dir $(lastword $(MAKEFILE_LIST)))../../..)
here := $(abspath $(dir $(firstword $(MAKEFILE_LIST))))
files = $(patsubst $(top)/%,%,$(sort $(wildcard $(addprefix $(top)/,$(1)))))
folder := test/unit/$(notdir $(here))

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/$(firstword $(shell cd $(here) && pwd -P | cksum))/test-$(notdir $(here))
FUZZ_SECONDS ?= 30
FUZZ_LEN ?= 4096
CC = gcc
CLANG = clang-22

# as PostgreSQL compiles extensions, and stricter
BASE = -std=gnu23 -g -fno-strict-aliasing -fwrapv -I$(top)/src -I$(here) -Wall -Wextra -Werror \
	-Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow -Wendif-labels -Wformat-security $(FLAGS)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

fuzzers := $(basename $(notdir $(call files,$(folder)/fuzz_*.c)))
bench := $(call files,$(folder)/bench*.c)
common := $(call files,$(subject) $(shared) test/lib/tools/cases.c)
tests := $(filter-out $(common) $(bench) $(folder)/fuzz_%,$(call files,$(or $(tests),$(folder)/*.c)))
objects = $(patsubst %.c,$(BUILD)/$(1)/%.o,$(2))

all: $(BUILD)/gcc/tests

$(BUILD)/gcc/%.o: $(top)/%.c
	@mkdir -p $(@D)
	$(CC) $(BASE) $(if $(filter src/%,$*),-O2,-O1) -MMD -MP -c $< -o $@

$(BUILD)/asan/%.o: $(top)/%.c
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -MMD -MP -c $< -o $@

$(BUILD)/fuzz/%.o: $(top)/%.c
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -fsanitize=fuzzer-no-link -MMD -MP -c $< -o $@

$(BUILD)/gcc/tests: $(call objects,gcc,$(common) $(tests))
	$(CC) -o $@ $^ $(LIBS)

$(BUILD)/asan/tests: $(call objects,asan,$(common) $(tests))
	$(CLANG) $(ASAN) -o $@ $^ $(LIBS)

$(BUILD)/gcc/bench: $(call objects,gcc,$(common)) $(addprefix $(top)/,$(bench))
	$(CC) $(BASE) -O2 -o $@ $^ $(LIBS)

$(BUILD)/fuzz/fuzz_%: $(call objects,fuzz,$(common)) $(BUILD)/fuzz/$(folder)/fuzz_%.o
	$(CLANG) $(ASAN) -fsanitize=fuzzer -o $@ $^ $(LIBS)

check: $(BUILD)/gcc/tests
	@$< $(ARGS)

check-asan: $(BUILD)/asan/tests
	@$< $(ARGS)

check-valgrind: $(BUILD)/gcc/tests
	valgrind -q --leak-check=full --error-exitcode=9 $< $(ARGS)

bench: $(BUILD)/gcc/bench
	@$< $(BENCH_ARGS)

fuzz: $(addprefix $(BUILD)/fuzz/,$(fuzzers))
	@set -e; for fuzzer in $(fuzzers); do \
		mkdir -p $(BUILD)/corpus/$$fuzzer; \
		! grep -qs -e --write-seeds $(here)/fuzz_common.h || $(BUILD)/fuzz/$$fuzzer --write-seeds $(BUILD)/corpus/$$fuzzer; \
		$(BUILD)/fuzz/$$fuzzer -max_total_time=$(FUZZ_SECONDS) -max_len=$(FUZZ_LEN) \
			-print_final_stats=1 -artifact_prefix=$(BUILD)/ $(BUILD)/corpus/$$fuzzer; \
	done

clean:
	rm -rf $(BUILD)

-include $(shell find $(BUILD) -name '*.d' 2>/dev/null)

.PHONY: all check check-asan check-valgrind bench fuzz clean
.SECONDARY:
