#!/bin/bash
# run.sh [WORKLOAD[,...] [FAULT[,...] [SECONDS [SEED]]]] - histories of clients on
# all nodes under faults, judged. Workloads: append serial row set bank pair lock lease
# election register saga two-phase merge booking watermark causal defaults.
# Faults, and groups of them: see test/lib/perl/FaultRun.pm (none, crashes, pauses,
# partitions, clocks, all, ...).
#	RUNS	how often, with seeds that follow
#	NODES, CLIENTS, LEVELS	of the cluster, in all, of reads
#	WITNESS	1: the last member is a witness, and the second has the highest priority
#	WRITERS	one: clients find the writer by a host list, and their default reads must be strong
#	CONF	settings of the servers
#	DEFAULTS	tables or peers: nobody sets anything (test/lib/perl/Defaults.pm)
set -euo pipefail

case ${DEFAULTS:-} in
	tables) workloads=defaults,serial,set,bank,pair,lock,booking ;;
	peers) workloads=defaults ;;
	*)
		workloads=append,serial,row,set,bank,pair,lock,register,saga,two-phase,merge,booking
		workloads+=,watermark,causal ;;
esac
export FAULT_WORKLOADS=${1:-$workloads}
[ -z "${2:-}" ] || export FAULT_FAULTS=$2
[ -z "${3:-}" ] || export FAULT_SECONDS=$3
[ -z "${4:-}" ] || export PGQ_SEED=$4
[ -z "${RUNS:-}" ] || export FAULT_RUNS=$RUNS
[ -z "${NODES:-}" ] || export FAULT_NODES=$NODES
[ -z "${WITNESS:-}" ] || export FAULT_WITNESS=$WITNESS
[ -z "${CLIENTS:-}" ] || export FAULT_CLIENTS=$CLIENTS
[ -z "${LEVELS:-}" ] || export FAULT_LEVELS=$LEVELS
[ -z "${WRITERS:-}" ] || export FAULT_WRITERS=$WRITERS
[ -z "${CONF:-}" ] || export FAULT_CONF=$CONF
export VERBOSE=${VERBOSE:-1}
exec "$(dirname "$0")/../../lib/tools/run.sh" tap test/t/random/090_fault_short.pl
