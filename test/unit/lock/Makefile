# Lock entries and the lock state machine; SEEDS=n, SEED=n for the random tests.
# Targets: ../../lib/tools/unit.mk

subject = $(addprefix src/features/lock/machine/,lock_payload.c locktable.c lockstate.c lockqueue.c locktime.c \
	lockstate_io.c lockquota.c lockidle.c) src/entry/writeset_read.c
shared = test/unit/lock/entries.c test/unit/lock/inspect.c
ARGS = $(or $(SEED),1) $(or $(SEEDS),300)
FUZZ_LEN = 2048

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk
