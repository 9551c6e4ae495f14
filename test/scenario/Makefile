# Stories about the consensus core, in text (README.md); FILES="a.scn b.scn" for some. Targets: ../tools/unit.mk

subject = src/raft/*.c
shared = test/raft/harness.c test/raft/pool.c test/raft/oracle.c
FLAGS = -DRAFT_SLOW_CHECKS -I$(top)/test/raft
ARGS = $(or $(FILES),$(sort $(wildcard $(here)/cases/*.scn)))

include $(dir $(lastword $(MAKEFILE_LIST)))../tools/unit.mk
