# The merge rules against a model, on SEEDS random histories. Targets: ../../lib/tools/unit.mk, and
#
#	make mutants		deliberate bugs in merge.c, each of which must be caught

subject = src/features/async/merge.c src/lib/hlc.c
FLAGS = -Wno-unused-parameter -Wno-shadow
ARGS = $(or $(SEEDS),10000)

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk

mutants: $(filter-out %/merge.o,$(call objects,gcc,$(common) $(tests)))
	@while read -r edit; do \
		sed "$$edit" $(top)/src/features/async/merge.c >$(BUILD)/mutant.c && \
		$(CC) $(BASE) -w -O1 $(BUILD)/mutant.c $^ -o $(BUILD)/mutant && \
		! $(BUILD)/mutant 1000 >/dev/null || { echo "survived: $$edit"; exit 1; }; \
	done <$(here)/mutants.sed; echo "$$(wc -l <$(here)/mutants.sed) mutants of the merge caught"

.PHONY: mutants
