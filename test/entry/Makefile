# Tests of the plain C part of src/entry: write sets and certification.
# Nothing is built inside the work tree: objects go to $(BUILD).
#
#	make check			tests, gcc -O2
#	make check-asan		tests under AddressSanitizer and UBSan (clang)
#	make fuzz			libFuzzer on write sets, FUZZ_SECONDS
#	make bench			nanoseconds of certification for each key
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-entry
FUZZ_SECONDS ?= 30
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)

# as PostgreSQL compiles extensions, and stricter
WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wdeclaration-after-statement -Wendif-labels -Wformat-security
BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -I$(src) -I$(here) $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

lib_src := $(src)/entry/writeset_read.c $(src)/entry/certify.c $(src)/raft/buf.c
headers := $(src)/entry/certify.h $(src)/entry/writeset.h $(src)/raft/raft.h \
	$(wildcard $(here)*.h)
test_src := $(here)main.c $(here)payload.c $(here)../tools/cases.c $(wildcard $(here)test_*.c)
lib_o := $(notdir $(lib_src:.c=.o))
test_o := $(notdir $(test_src:.c=.o))

vpath %.c $(src)/entry $(src)/raft $(here) $(here)../tools

all: $(BUILD)/gcc/tests $(BUILD)/gcc/bench

$(BUILD)/gcc/%.o: %.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -c $< -o $@

$(BUILD)/asan/%.o: %.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/fuzz/%.o: %.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -fsanitize=fuzzer-no-link -c $< -o $@

$(BUILD)/gcc/tests: $(addprefix $(BUILD)/gcc/,$(lib_o) $(test_o))
	$(CC) -o $@ $^

$(BUILD)/asan/tests: $(addprefix $(BUILD)/asan/,$(lib_o) $(test_o))
	$(CLANG) $(ASAN) -o $@ $^

$(BUILD)/gcc/bench: $(addprefix $(BUILD)/gcc/,$(lib_o) payload.o cases.o bench.o)
	$(CC) -o $@ $^

$(BUILD)/fuzz/fuzz_wsread: $(addprefix $(BUILD)/fuzz/,$(lib_o) fuzz_wsread.o)
	$(CLANG) $(ASAN) -fsanitize=fuzzer -o $@ $^

check: $(BUILD)/gcc/tests
	$(BUILD)/gcc/tests

check-asan: $(BUILD)/asan/tests
	$(BUILD)/asan/tests

bench: $(BUILD)/gcc/bench
	$(BUILD)/gcc/bench

fuzz: $(BUILD)/fuzz/fuzz_wsread
	@mkdir -p $(BUILD)/corpus
	$(BUILD)/fuzz/fuzz_wsread -max_total_time=$(FUZZ_SECONDS) -max_len=4096 \
		-print_final_stats=1 -artifact_prefix=$(BUILD)/ $(BUILD)/corpus

clean:
	rm -rf $(BUILD)

.PHONY: all check check-asan bench fuzz clean
.SECONDARY:
