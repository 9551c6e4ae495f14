# Tests of src/log. Nothing is built inside the work tree: objects go to
# $(BUILD).
#
#	make check			tests, gcc -O2
#	make check-asan		tests under AddressSanitizer and UBSan (clang)
#	make fuzz			libFuzzer on recovery, FUZZ_SECONDS
#	make bench DIR=...	entries/s and MB/s against the raw rate of fdatasync
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-storage
FUZZ_SECONDS ?= 30
DIR ?= $(BUILD)
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)
sim := $(abspath $(here)../sim)

WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wdeclaration-after-statement -Wformat-security
BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -I$(src) -I$(here) -I$(sim) $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

lib := $(wildcard $(src)/log/*.c) $(src)/lib/crc32c.c
disk := $(sim)/sim_disk.c $(sim)/sim_rand.c $(here)disk_env.c
tests := $(wildcard $(here)test_*.c)
headers := $(wildcard $(src)/log/*.h) $(wildcard $(here)*.h) $(sim)/sim_disk.h $(sim)/sim_rand.h

check: $(BUILD)/tests
	@$(BUILD)/tests

check-asan: $(BUILD)/tests-asan
	@$(BUILD)/tests-asan

fuzz: $(BUILD)/fuzz
	@mkdir -p $(BUILD)/corpus
	$(BUILD)/fuzz -max_total_time=$(FUZZ_SECONDS) -max_len=20000 $(BUILD)/corpus

bench: $(BUILD)/bench
	@$(BUILD)/bench $(DIR)

$(BUILD)/tests: $(tests) $(disk) $(lib) $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -o $@ $(tests) $(disk) $(lib)

$(BUILD)/tests-asan: $(tests) $(disk) $(lib) $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -o $@ $(tests) $(disk) $(lib)

$(BUILD)/fuzz: $(here)fuzz_recovery.c $(disk) $(lib) $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -fsanitize=fuzzer -o $@ $(here)fuzz_recovery.c $(disk) $(lib)

$(BUILD)/bench: $(here)bench.c $(lib) $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -o $@ $(here)bench.c $(lib)

clean:
	rm -rf $(BUILD)

.PHONY: check check-asan fuzz bench clean
