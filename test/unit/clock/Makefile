# The algorithm of the hybrid logical clock. Targets: ../../lib/tools/unit.mk

subject = src/lib/hlc.c
LIBS = -lpthread

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk
