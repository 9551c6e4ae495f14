# Checkers, clients and links of the fault tests. Nothing is built inside the
# work tree: objects go to $(BUILD).
#
#	make check			the checkers, on the histories in t
#	make check-asan		the same under AddressSanitizer and UBSan (clang)
#	make tools			$(BUILD)/check, client (needs libpq), links
#	make clean

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/$(firstword $(shell cd $(here) && pwd -P | cksum))/test-fault
PG_CONFIG ?= pg_config
CC = gcc
CLANG = clang-22

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))

WARN = -Wall -Wextra -Werror -Wmissing-prototypes -Wpointer-arith -Wvla -Wshadow \
	-Wendif-labels -Wformat-security
BASE = -std=gnu23 -g -fno-strict-aliasing -fwrapv $(WARN)
ASAN = -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

checker_sources := $(addprefix $(here),main.c history.c lists.c check_register.c \
	check_append.c check_session.c check_sets.c check_lock.c check_grants.c check_services.c)
client_sources := $(addprefix $(here),client.c client_sql.c client_work.c client_locks.c client_services.c)

all: $(BUILD)/check

$(BUILD)/check: $(checker_sources) $(here)history.h
	@mkdir -p $(@D)
	$(CC) $(BASE) -O2 $(checker_sources) -o $@

$(BUILD)/check-asan: $(checker_sources) $(here)history.h
	@mkdir -p $(@D)
	$(CLANG) $(BASE) $(ASAN) $(checker_sources) -o $@

$(BUILD)/client: $(client_sources) $(here)client.h
	@mkdir -p $(@D)
	$(CC) $(BASE) -O1 -I"$$($(PG_CONFIG) --includedir)" $(client_sources) -o $@ \
		-L"$$($(PG_CONFIG) --libdir)" -lpq -lpthread -Wl,-rpath,"$$($(PG_CONFIG) --libdir)"

$(BUILD)/links: $(here)links.c
	@mkdir -p $(@D)
	$(CC) $(BASE) -O1 $< -o $@

check: $(BUILD)/check
	$(here)judge_all.sh $(BUILD)/check $(here)t

check-asan: $(BUILD)/check-asan
	$(here)judge_all.sh $(BUILD)/check-asan $(here)t

tools: $(BUILD)/check $(BUILD)/client $(BUILD)/links

clean:
	rm -rf $(BUILD)

.PHONY: all check check-asan tools clean
