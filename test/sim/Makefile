# Deterministic simulation of src/raft and src/log. Nothing is built inside
# the work tree: objects go to $(BUILD).
#
#	make check			regressions, fixed seeds, then fresh ones (CHECK_SECONDS)
#	make check SEEDS=n [SEED=n] [STEPS=n]	n seeds from SEED on
#	make check-asan		fewer seeds under AddressSanitizer and UBSan (clang)
#	make run SEED=n		one seed with a trace on stdout
#	make soak HOURS=n	fresh seeds (or from SEED on) for n hours, goes on after failures
#	make mutants		each deliberate bug in mutants/ must be caught
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/$(firstword $(shell cd $(here) && pwd -P | cksum))/test-sim
# SEEDS=n: just that many seeds, from SEED (default 1) on
CHECK_FIRST ?= $(if $(filter-out 0,$(SEED)),$(SEED),1)
CHECK_SEEDS ?= $(or $(SEEDS),60)
CHECK_SECONDS ?= $(if $(SEEDS),0,60)
ASAN_SEEDS ?= 60
HOURS ?= 1
SEED ?= 0
STEPS ?= 0
MUTANT_SEEDS ?= 400
CC = gcc
CLANG = clang-22

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src ?= $(abspath $(here)../../src)

WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wdeclaration-after-statement -Wno-missing-field-initializers -Wformat-security
BASE = -std=gnu23 -g -fno-strict-aliasing -fwrapv -DRAFT_SLOW_CHECKS -I$(src) -I$(here) $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

lib_src := $(wildcard $(src)/raft/*.c) $(wildcard $(src)/log/*.c) $(src)/lib/crc32c.c
headers := $(wildcard $(src)/raft/*.h) $(wildcard $(src)/log/*.h) $(wildcard $(here)*.h)
sim_src := $(wildcard $(here)*.c) $(here)../unit/raft/check.c
lib_o := $(addprefix lib_,$(notdir $(lib_src:.c=.o)))
sim_o := $(notdir $(sim_src:.c=.o))

vpath %.c $(here) $(here)../unit/raft

all: $(BUILD)/gcc/sim

$(BUILD)/gcc/lib_%.o: $(src)/raft/%.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -c $< -o $@

$(BUILD)/gcc/lib_%.o: $(src)/log/%.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -c $< -o $@

$(BUILD)/gcc/lib_%.o: $(src)/lib/%.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -c $< -o $@

$(BUILD)/gcc/%.o: %.c $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -c $< -o $@

$(BUILD)/asan/lib_%.o: $(src)/raft/%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/asan/lib_%.o: $(src)/log/%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/asan/lib_%.o: $(src)/lib/%.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/asan/%.o: %.c $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -c $< -o $@

$(BUILD)/gcc/sim: $(addprefix $(BUILD)/gcc/,$(lib_o) $(sim_o))
	$(CC) -o $@ $^

$(BUILD)/asan/sim: $(addprefix $(BUILD)/asan/,$(lib_o) $(sim_o))
	$(CLANG) $(ASAN) -o $@ $^

check: $(BUILD)/gcc/sim
	$(BUILD)/gcc/sim check $(CHECK_FIRST) $(CHECK_SEEDS) $(CHECK_SECONDS) $(STEPS)

check-asan: $(BUILD)/asan/sim
	$(BUILD)/asan/sim check $(CHECK_FIRST) $(ASAN_SEEDS) 0 $(STEPS)

run: $(BUILD)/gcc/sim
	@$(BUILD)/gcc/sim run $(SEED) $(STEPS)

soak: $(BUILD)/gcc/sim
	nice $(BUILD)/gcc/sim soak $$(echo "$(HOURS) * 3600 / 1" | bc) $(SEED)

mutants: $(BUILD)/gcc/sim
	$(here)mutants/run.sh $(BUILD)/mutants $(MUTANT_SEEDS) $(TESTS)

clean:
	rm -rf $(BUILD)

.PHONY: all check check-asan run soak mutants clean
.SECONDARY:
