# Tests of src/raft. Nothing is built inside the work tree: objects go to
# $(BUILD).
#
#	make check			tests, gcc -O2; TESTS="P12 P13" for some of them
#	make check-asan		the same under AddressSanitizer and UBSan (clang)
#	make check-valgrind
#	make mutants		breaks copies of the core, one way each, and shows that tests see it
#	make fuzz			libFuzzer on messages and on calls, FUZZ_SECONDS each
#	make bench			proposals a second through three cores in memory
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-raft
FUZZ_SECONDS ?= 30
TESTS ?=
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)

# as PostgreSQL compiles extensions, and stricter
WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wdeclaration-after-statement -Wendif-labels -Wformat-security
BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -DRAFT_SLOW_CHECKS -I$(src) -I$(here) $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

lib_src := $(wildcard $(src)/raft/*.c)
headers := $(wildcard $(src)/raft/*.h) $(wildcard $(here)*.h)
test_src := $(filter-out $(wildcard $(here)fuzz_*.c $(here)bench_*.c),$(wildcard $(here)*.c))
lib_o := $(notdir $(lib_src:.c=.o))
test_o := $(addprefix t_,$(notdir $(test_src:.c=.o)))

all: $(BUILD)/gcc/tests

$(BUILD)/gcc/%.o: $(src)/raft/%.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -c $< -o $@

$(BUILD)/gcc/t_%.o: $(here)%.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O1 -c $< -o $@

$(BUILD)/asan/%.o: $(src)/raft/%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/asan/t_%.o: $(here)%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/fuzz/%.o: $(src)/raft/%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -fsanitize=fuzzer-no-link -c $< -o $@

$(BUILD)/fuzz/%.o: $(here)%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -fsanitize=fuzzer-no-link -c $< -o $@

$(BUILD)/gcc/tests: $(addprefix $(BUILD)/gcc/,$(lib_o) $(test_o))
	$(CC) -o $@ $^

$(BUILD)/asan/tests: $(addprefix $(BUILD)/asan/,$(lib_o) $(test_o))
	$(CLANG) $(ASAN) -o $@ $^

$(BUILD)/fuzz/fuzz_%: $(addprefix $(BUILD)/fuzz/,$(lib_o)) $(BUILD)/fuzz/fuzz_%.o
	$(CLANG) $(ASAN) -fsanitize=fuzzer $(WRAP) -o $@ $^

$(BUILD)/fuzz/fuzz_calls: WRAP = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc

check: $(BUILD)/gcc/tests
	$(BUILD)/gcc/tests $(TESTS)

check-asan: $(BUILD)/asan/tests
	$(BUILD)/asan/tests $(TESTS)

check-valgrind: $(BUILD)/gcc/tests
	valgrind -q --leak-check=full --error-exitcode=9 $(BUILD)/gcc/tests $(TESTS)

fuzz: $(BUILD)/fuzz/fuzz_decode $(BUILD)/fuzz/fuzz_calls
	@set -e; for target in decode calls; do \
		mkdir -p $(BUILD)/corpus/$$target; \
		$(BUILD)/fuzz/fuzz_$$target --write-seeds $(BUILD)/corpus/$$target; \
		$(BUILD)/fuzz/fuzz_$$target -max_total_time=$(FUZZ_SECONDS) -max_len=4096 \
			-print_final_stats=1 -artifact_prefix=$(BUILD)/ $(BUILD)/corpus/$$target; \
	done

mutants: $(BUILD)/gcc/tests
	BUILD=$(BUILD) CC="$(CC) $(BASE) -O1 -Wno-error" $(here)mutants.sh $(TESTS)

bench: $(BUILD)/gcc/bench_core
	$(BUILD)/gcc/bench_core

$(BUILD)/gcc/bench_core: $(addprefix $(BUILD)/gcc/,$(lib_o)) $(here)bench_core.c
	$(CC) $(BASE) -O2 -o $@ $^

clean:
	rm -rf $(BUILD)

.PHONY: all bench check check-asan check-valgrind fuzz mutants clean
.SECONDARY:
