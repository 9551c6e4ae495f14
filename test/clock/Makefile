# Tests of the pure C part of src/clock. Nothing is built inside the work tree:
# objects go to $(BUILD).
#
#	make check			tests, gcc -O2
#	make check-asan		tests under AddressSanitizer and UBSan (clang)
#	make bench			what a tick costs
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-clock
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)

WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wendif-labels -Wformat-security
BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -I$(src) -I$(here) $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

sources := $(src)/lib/hlc.c $(here)test_hlc.c $(here)test_cluster.c $(here)harness.c $(here)../tools/cases.c
headers := $(src)/lib/hlc.h $(here)harness.h

all: $(BUILD)/tests

$(BUILD)/tests: $(sources) $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 $(sources) -o $@

$(BUILD)/tests-asan: $(sources) $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) $(sources) -o $@

$(BUILD)/bench: $(src)/lib/hlc.c $(here)bench.c $(src)/lib/hlc.h
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 $(src)/lib/hlc.c $(here)bench.c -o $@ -lpthread

check: $(BUILD)/tests
	$(BUILD)/tests

check-asan: $(BUILD)/tests-asan
	$(BUILD)/tests-asan

bench: $(BUILD)/bench
	$(BUILD)/bench

clean:
	rm -rf $(BUILD)

.PHONY: all check check-asan bench clean
