# Tests of src/transport. Nothing is built inside the work tree: objects go to
# $(BUILD).
#
#	make check			tests, gcc -O2
#	make check-asan		tests under AddressSanitizer and UBSan (clang)
#	make fuzz			libFuzzer on frames and handshake, FUZZ_SECONDS each
#	make bench			round trips and throughput on loopback
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-transport
FUZZ_SECONDS ?= 30
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)

# as PostgreSQL compiles extensions, and stricter
WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wdeclaration-after-statement -Wendif-labels -Wformat-security
BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -I$(src) -I$(here) $(WARN)
LIBS = -luv -lssl -lcrypto -lpthread
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

lib_src := $(wildcard $(src)/transport/*.c) $(src)/lib/crc32c.c $(src)/lib/message.c
headers := $(wildcard $(src)/transport/*.h $(src)/lib/*.h) $(wildcard $(here)*.h)
test_src := $(wildcard $(here)test_*.c) $(here)harness.c $(here)certs.c $(here)../tools/cases.c
lib_o := $(notdir $(lib_src:.c=.o))
test_o := $(notdir $(test_src:.c=.o))

vpath %.c $(src)/transport $(src)/lib $(here) $(here)../tools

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
	$(CC) -o $@ $^ $(LIBS)

$(BUILD)/asan/tests: $(addprefix $(BUILD)/asan/,$(lib_o) $(test_o))
	$(CLANG) $(ASAN) -o $@ $^ $(LIBS)

$(BUILD)/gcc/bench: $(addprefix $(BUILD)/gcc/,$(lib_o) bench.o)
	$(CC) -o $@ $^ $(LIBS)

$(BUILD)/fuzz/fuzz_%: $(addprefix $(BUILD)/fuzz/,$(lib_o)) $(BUILD)/fuzz/fuzz_%.o
	$(CLANG) $(ASAN) -fsanitize=fuzzer -o $@ $^ $(LIBS)

check: $(BUILD)/gcc/tests
	$(BUILD)/gcc/tests

check-asan: $(BUILD)/asan/tests
	$(BUILD)/asan/tests

bench: $(BUILD)/gcc/bench
	$(BUILD)/gcc/bench

fuzz: $(BUILD)/fuzz/fuzz_frame $(BUILD)/fuzz/fuzz_handshake
	@set -e; for target in frame handshake; do \
		mkdir -p $(BUILD)/corpus/$$target; \
		$(BUILD)/fuzz/fuzz_$$target --write-seeds $(BUILD)/corpus/$$target; \
		$(BUILD)/fuzz/fuzz_$$target -max_total_time=$(FUZZ_SECONDS) -max_len=4096 \
			-print_final_stats=1 -artifact_prefix=$(BUILD)/ $(BUILD)/corpus/$$target; \
	done

clean:
	rm -rf $(BUILD)

.PHONY: all check check-asan bench fuzz clean
.SECONDARY:
