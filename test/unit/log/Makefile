# The log on disk. make bench DIR=... compares it with the raw rate of fdatasync there.
# Targets: ../../lib/tools/unit.mk

subject = src/log/*.c src/lib/crc32c.c
shared = test/sim/sim_disk.c test/sim/sim_rand.c test/unit/log/disk_env.c
FLAGS = -I$(top)/test/sim -Wdeclaration-after-statement
BENCH_ARGS = $(or $(DIR),$(BUILD))
FUZZ_LEN = 20000

include $(dir $(lastword $(MAKEFILE_LIST)))../../lib/tools/unit.mk
