# Arrows between folders and files of src, and their layout.
#
#	make check
#	make report	lines, comments and assertions of each folder

here := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))

check:
	@perl $(here)layers.pl $(here)../../../src
	@perl $(here)circles.pl $(here)../../../src
	@perl $(here)sql_objects.pl $(here)../../../src
	@perl $(here)shared_memory.pl $(here)../../../src
	@perl $(here)versions.pl $(here)../../../src
	@perl $(here)pointers.pl $(here)../../../src
	@perl $(here)timers.pl $(here)../../../src
	@perl $(here)layout.pl $(here)../../../src
	@perl $(here)commands.pl $(here)../../../src
	@perl $(here)private.pl $(here)../../..
	@perl $(here)statements.pl $(here)../../../src $(or $(PG_CONFIG),pg_config)
	@perl $(here)states.pl $(here)../../..
	@perl $(here)words.pl $(here)../../..
	@perl $(here)wording.pl $(here)../../..
	@perl $(here)manual.pl $(here)../../..
	@perl $(here)length.pl $(here)../../..
	@perl $(here)readmes.pl $(here)../../..
	@perl $(here)setup.pl $(here)../..
	@perl $(here)targets.pl $(here)../../..
	@perl $(here)report.pl $(here)../../../src raft log
	@perl $(here)width.pl $(here)../../..

report:
	@perl $(here)report.pl $(here)../../../src

check-asan clean:

.PHONY: check report check-asan clean
