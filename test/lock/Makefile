# Tests of the plain C part of src/features/lock: lock entries and the lock state machine.
# Nothing is built inside the work tree: objects go to $(BUILD).
#
#	make check			tests, gcc -O2; SEEDS=n, SEED=n for the random ones
#	make check-asan		tests under AddressSanitizer and UBSan (clang)
#	make fuzz			libFuzzer on lock entries, FUZZ_SECONDS
#	make bench			nanoseconds of a grant and its release
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-lock
SEEDS ?= 300
SEED ?= 1
FUZZ_SECONDS ?= 30
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)

WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wendif-labels -Wformat-security
BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -I$(src) -I$(here) $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

lib := $(addprefix $(src)/features/lock/machine/,lock_payload.c locktable.c lockstate.c lockqueue.c locktime.c lockstate_io.c lockquota.c) \
	$(src)/entry/writeset_read.c
tests := $(here)main.c $(here)entries.c $(here)model.c $(here)../tools/cases.c $(wildcard $(here)test_*.c)
headers := $(wildcard $(src)/features/lock/machine/lockstate*.h) $(src)/features/lock/machine/lock_payload.h $(wildcard $(here)*.h)

all: $(BUILD)/tests

$(BUILD)/tests: $(lib) $(tests) $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 $(lib) $(tests) -o $@

$(BUILD)/tests-asan: $(lib) $(tests) $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) $(lib) $(tests) -o $@

$(BUILD)/bench: $(lib) $(here)bench.c $(here)entries.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 $(lib) $(here)entries.c $(here)bench.c -o $@

$(BUILD)/fuzz: $(lib) $(here)fuzz_entry.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -fsanitize=fuzzer $(lib) $(here)fuzz_entry.c -o $@

check: $(BUILD)/tests
	$(BUILD)/tests $(SEED) $(SEEDS)

check-asan: $(BUILD)/tests-asan
	$(BUILD)/tests-asan $(SEED) $(SEEDS)

fuzz: $(BUILD)/fuzz
	@mkdir -p $(BUILD)/corpus
	$(BUILD)/fuzz -max_total_time=$(FUZZ_SECONDS) -max_len=2048 -print_final_stats=1 \
		-artifact_prefix=$(BUILD)/ $(BUILD)/corpus

bench: $(BUILD)/bench
	$(BUILD)/bench

clean:
	rm -rf $(BUILD)

.PHONY: all check check-asan fuzz bench clean
