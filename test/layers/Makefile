# Arrows between folders and files of src, and their layout.
#
#	make check

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))

check:
	@perl $(here)layers.pl $(here)../../src
	@perl $(here)circles.pl $(here)../../src
	@perl $(here)layout.pl $(here)../../src

check-asan clean:

.PHONY: check check-asan clean
