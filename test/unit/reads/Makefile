# How the Raft worker batches strong reads, on a simulated clock. Targets: ../../lib/tools/unit.mk

subject = src/node/raft_worker/readindex.c
FLAGS = -D_GNU_SOURCE -Wno-unused-parameter -isystem $(shell $(or $(PG_CONFIG),pg_config) --includedir-server)
# For the headers of a server with assertions. The function's later arguments differ between versions.
LIBS = -Wl,--defsym=ExceptionalCondition=assertion_failed

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk
