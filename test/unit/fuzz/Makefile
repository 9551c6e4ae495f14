# A bounded run of the fuzz targets with gcc's sanitizers: the corpus, then
# mutations of it. The targets themselves, and runs with libFuzzer, are in the
# folders of their subjects (make fuzz there).
#
#	make check [SECONDS_EACH=4] [SEED=n]

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/$(firstword $(shell cd $(here) && pwd -P | cksum))/test-fuzz
SECONDS_EACH ?= 4
SEED ?= 1
CC = gcc

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
test := $(abspath $(here)../..)
src := $(abspath $(here)../../../src)
targets := raft_decode storage_recovery transport_frame transport_handshake replication_wsread

FLAGS = -std=gnu23 -g -O1 -fno-strict-aliasing -fwrapv -fsanitize=address,undefined \
	-fno-sanitize-recover=all -fno-omit-frame-pointer -Wall -Wextra -Werror -I$(src)

raft_decode = -I$(test)/unit/raft $(test)/unit/raft/fuzz_decode.c $(test)/unit/raft/check.c \
	$(wildcard $(src)/raft/*.c)
storage_recovery = -I$(test)/unit/log -I$(test)/sim $(test)/unit/log/fuzz_recovery.c \
	$(test)/unit/log/disk_env.c $(test)/sim/sim_disk.c $(test)/sim/sim_rand.c \
	$(wildcard $(src)/log/*.c) $(src)/lib/crc32c.c
transport_libs = $(wildcard $(src)/transport/*.c) $(src)/lib/crc32c.c $(src)/lib/host_port.c \
	$(src)/lib/lookup_thread.c \
	-luv -lssl -lcrypto -lpthread
transport_frame = -I$(test)/unit/transport $(test)/unit/transport/fuzz_frame.c $(transport_libs)
transport_handshake = -I$(test)/unit/transport $(test)/unit/transport/fuzz_handshake.c \
	$(transport_libs)
replication_wsread = -I$(test)/unit/entry $(test)/unit/entry/fuzz_wsread.c \
	$(src)/entry/writeset_read.c $(src)/entry/certify.c $(src)/raft/buf.c

sources = $(filter %.c,$($(1)))

check: $(addprefix $(BUILD)/,$(targets))
	@passed=0; failed=0; \
	for target in $(targets); do \
		if $(BUILD)/$$target $(SECONDS_EACH) $(here)corpus/$$target $(SEED); then \
			passed=$$((passed + 1)); \
		else \
			echo "FAILED $$target"; failed=$$((failed + 1)); \
		fi; \
	done; \
	echo "$$passed passed, $$failed failed"; [ $$failed = 0 ]

.SECONDEXPANSION:
$(addprefix $(BUILD)/,$(targets)): $(BUILD)/%: $(here)driver.c $$(call sources,$$*) \
		$(wildcard $(src)/*/*.h $(test)/sim/*.h $(test)/unit/*/*.h)
	@mkdir -p $(@D)
	$(CC) $(FLAGS) -o $@ $(here)driver.c $($*)

clean:
	rm -rf $(BUILD)

.PHONY: check clean
