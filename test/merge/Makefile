# The merge rules against a model, on random histories. Objects go to $(BUILD).
#
#	make check [SEEDS=n]
#	make mutants		deliberate bugs in merge.c, each of which must be caught

BUILD ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/pg_quorum/test-merge
SEEDS ?= 10000

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
src := $(abspath $(here)../../src)
compile = gcc -std=gnu11 -g -O1 -I$(src) $(here)histories.c $(src)/lib/hlc.c

check: $(BUILD)/histories
	$(BUILD)/histories $(SEEDS)

$(BUILD)/histories: $(here)histories.c $(src)/features/async/merge.c $(src)/lib/hlc.c $(wildcard $(src)/lib/*.h $(src)/features/async/*.h)
	@mkdir -p $(BUILD)
	$(compile) -Wall -Wextra -Wno-unused-parameter -Werror $(src)/features/async/merge.c -o $@

mutants:
	@mkdir -p $(BUILD)
	@while read -r edit; do \
		sed "$$edit" $(src)/features/async/merge.c >$(BUILD)/mutant.c && \
		$(compile) $(BUILD)/mutant.c -o $(BUILD)/mutant && \
		! $(BUILD)/mutant 1000 >/dev/null || { echo "survived: $$edit"; exit 1; }; \
	done <$(here)mutants.sed; echo "$$(wc -l <$(here)mutants.sed) mutants of the merge caught"

.PHONY: check mutants
