# Stories about the consensus core, in text (README.md); FILES="a.scn b.scn" for some.
# Targets: ../../lib/tools/unit.mk

subject = src/raft/*.c
shared = test/unit/raft/harness.c test/unit/raft/pool.c test/unit/raft/oracle.c \
	test/unit/raft/check.c
FLAGS = -DRAFT_SLOW_CHECKS -I$(top)/test/unit/raft
ARGS = $(or $(FILES),$(sort $(wildcard $(here)/cases/*.scn)))

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk
