# Stories about the consensus core, in text: see README.md. Nothing is built
# inside the work tree: objects go to $(BUILD).
#
#	make check [FILES="a.scn b.scn"]	gcc -O2
#	make check-asan				AddressSanitizer and UBSan (clang)

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-scenario
CC = gcc
CLANG = clang

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)
harness := $(abspath $(here)../raft)
FILES ?= $(sort $(wildcard $(here)cases/*.scn))

BASE = -std=gnu11 -g -fno-strict-aliasing -fwrapv -DRAFT_SLOW_CHECKS -I$(src) -I$(harness) \
	-Wall -Wextra -Werror -Wmissing-prototypes -Wvla -Wshadow
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

sources := $(here)scenario.c $(wildcard $(src)/raft/*.c) \
	$(addprefix $(harness)/,harness.c pool.c oracle.c)
headers := $(wildcard $(src)/raft/*.h) $(harness)/harness.h

check: $(BUILD)/scenario
	@$(BUILD)/scenario $(FILES)

check-asan: $(BUILD)/scenario-asan
	@$(BUILD)/scenario-asan $(FILES)

$(BUILD)/scenario: $(sources) $(headers)
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 -o $@ $(sources)

$(BUILD)/scenario-asan: $(sources) $(headers)
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) -o $@ $(sources)

clean:
	rm -rf $(BUILD)

.PHONY: check check-asan clean
