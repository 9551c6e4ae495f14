#!/bin/bash
# run.sh - pg_quorum against the alternatives, side by side on this machine (bench.pl).
#	BENCH=full	all parts, for longer; writes the tables into doc/operating/performance.md and doc/internals/profiles.md
#	BENCH=tmpfs	data in /dev/shm: the protocol and CPU alone
#	PARTS		some of those named below
#	SECONDS_EACH	length of one measurement (2)
#	ROUNDS		measurements of each side (3; full and failover: 5)
#	SYNC_MB, SYNC_TABLES	the database of part sync (100, full: 1000; 200)
#	SCHEMA_TABLES, SCHEMA_FILES	see schema.pl
#	SHAPES		a pattern for the rows of part shapes
#	SIDES		a pattern for the sides of part patroni
#	ROUND_TRIP_MS	between the servers of part distance (60)
#	CONF		more settings for the members
set -euo pipefail
. "$(dirname "$0")/lib.sh"

parts='small cost larger application members orders apply shapes prepared citus reads sync failover distance schema locks'
[ "${BENCH:-}" != full ] || parts+=' replay instructions own limits async galera scaling calls patroni'
parts=${PARTS:-$parts}
parts=${parts/goals/small}	# its name in 1.0

case "${BENCH:-} $parts" in
	tmpfs*) export PGQ_TMP=/dev/shm ;;&
	*instructions*) require_packages valgrind ;;&
	*patroni*) require_packages patroni etcd-server python3-etcd python3-psycopg2 ;;&
	*own*) command -v perf >/dev/null || install_packages linux-perf ;;&
	*galera*)
		[ -x /usr/sbin/mariadbd ] && command -v sysbench >/dev/null ||
			install_packages mariadb-server galera-4 sysbench rsync lsof ;;
esac
bench_begin bench bench.pl
install -m 644 "$repo"/test/bench/order-entry/*.sql .
{
	as_server env PATH="$bin:$PATH" PARTS="$(sed 's/locks//; s/calls//; s/failover//; s/patroni//; s/distance//; s/schema//; s/shapes//; s/prepared//; s/citus//' <<<"$parts")" perl bench.pl
	# by itself: counting slows every system call down
	if [[ $parts == *calls* && $EUID = 0 ]]; then
		command -v perf >/dev/null || install_packages linux-perf >&2
		perf stat -a -I 50 -x, -o calls -e raw_syscalls:sys_enter,syscalls:sys_enter_fdatasync &
		as_server env PATH="$bin:$PATH" PARTS=calls perl bench.pl
		kill $!
	fi
	if [[ $parts == *failover* || $parts == *distance* || $parts == *patroni* ]]; then
		install -m 644 "$repo"/test/bench/{Outage.pm,OneWriter.pm,Patroni.pm,pulse.py} "$repo/contrib/haproxy/haproxy.cfg" .
		gcc -O1 "$repo/test/fault/links.c" -o links
		gcc -O1 -shared -fPIC "$repo/test/tools/faults.c" -o faults.so -ldl
	fi
	for part in failover patroni distance schema; do
		[[ $parts == *$part* ]] || continue
		install -m 644 "$repo/test/bench/$part.pl" .
		as_server env PATH="$bin:$PATH" perl "$part.pl"
	done
	if [[ $parts == *locks* ]]; then
		[ "${BENCH:-}" = full ] || export KINDS=${KINDS:-quorum quorum-leader redlock} SECONDS_EACH=${SECONDS_EACH:-1}
		"$repo/test/bench/locks.sh"
	fi
	# Citus and shapes fail if a ratio is too high. The other parts are still measured and written.
	for part in citus prepared; do
		[[ $parts == *$part* ]] || continue
		install -m 644 "$repo/test/bench/$part.pl" "$repo/contrib/citus/clusters.sql" .
		as_server env PATH="$bin:$PATH" perl "$part.pl" || echo "$part" >>failed
	done
	if [[ $parts == *shapes* ]]; then
		install -m 644 "$repo/test/bench/shapes.pl" "$repo/test/perl/ApplyShapes.pm" .
		as_server env PATH="$bin:$PATH" perl shapes.pl || echo shapes >>failed
	fi
} | tee results | grep --line-buffered -v '^<!--'
[ "${BENCH:-}" != full ] ||
	perl -0pi -e 'BEGIN { %new = `cat results` =~ /<!-- (\w+) -->(.*?)<!-- end -->/gs }
		s{(<!-- (\w+) -->)(.*?)(<!-- end -->)}{$1 . ($new{$2} // $3) . $4}gse' "$repo/doc/operating/performance.md" "$repo/doc/internals/profiles.md"
[ ! -e failed ] || die "failed parts: $(xargs <failed)"
