# The test of "make lint" itself.

check:
	@./selftest.sh

.PHONY: check
