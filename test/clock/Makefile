# The algorithm of the hybrid logical clock. Targets: ../tools/unit.mk

subject = src/lib/hlc.c
LIBS = -lpthread

include $(dir $(lastword $(MAKEFILE_LIST)))../tools/unit.mk
