# The version stands in the control file, and make next-version begins the next.

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))

check:
	@perl $(here)version.pl $(here)../../..

.PHONY: check
