# Write sets and certification. Targets: ../../lib/tools/unit.mk

subject = src/entry/writeset_*.c src/entry/certify.c src/entry/held.c src/entry/recheck.c \
	src/raft/buf.c
shared = test/unit/entry/payload.c
FLAGS = -Wdeclaration-after-statement

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk
