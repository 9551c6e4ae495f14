# The programs that TAP tests start. run.sh builds them; they go to $(BUILD).

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/$(firstword $(shell cd $(here) && pwd -P | cksum))/test-tools
PG_CONFIG ?= pg_config

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../../src)
libdir := $(shell $(PG_CONFIG) --libdir)
compile = mkdir -p $(@D) && gcc -std=gnu23 -O1 -Wall -Wextra -Werror -o $@ $^

tools: $(addprefix $(BUILD)/,load pooled faults.so slow_reads.so unknown_statements.so neighbor.so sharder.so xid_limits.so hostile)

$(BUILD)/load $(BUILD)/pooled: $(BUILD)/%: $(here)%.c
	$(compile) -I$(shell $(PG_CONFIG) --includedir) -L$(libdir) -lpq -Wl,-rpath,$(libdir)

$(BUILD)/faults.so $(BUILD)/slow_reads.so: $(BUILD)/%.so: $(here)%.c
	$(compile) -shared -fPIC -ldl

$(BUILD)/unknown_statements.so $(BUILD)/neighbor.so $(BUILD)/sharder.so $(BUILD)/xid_limits.so: $(BUILD)/%.so: $(here)%.c
	$(compile) -Wno-unused-parameter -shared -fPIC -D_GNU_SOURCE -isystem $(shell $(PG_CONFIG) --includedir-server) -isystem $(shell $(PG_CONFIG) --includedir)

$(BUILD)/hostile: $(here)hostile.c $(wildcard $(src)/transport/*.c) $(src)/lib/crc32c.c \
		$(src)/lib/host_port.c $(src)/lib/lookup_thread.c
	$(compile) -I$(src) -luv -lssl -lcrypto -lpthread

.PHONY: tools
