# Connections between members, on loopback. Targets: ../../lib/tools/unit.mk

subject = src/transport/*.c src/lib/crc32c.c src/lib/host_port.c src/lib/lookup_thread.c \
	src/lib/message.c
FLAGS = -Wdeclaration-after-statement
LIBS = -luv -lssl -lcrypto -lpthread

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk

# test_libraries.c makes allocations fail.
$(BUILD)/gcc/tests $(BUILD)/asan/tests: LIBS += -Wl,--wrap=calloc
