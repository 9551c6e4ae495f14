#!/bin/bash
# run.sh - pg_quorum against the alternatives, side by side on this machine (bench.pl).
#	BENCH=manual	the parts of the README, the performance page and the sizing page, in a quarter of an hour; rewrites their tables
#	BENCH=full	all parts, for longer; also rewrites those of profiles.md
#	BENCH=tmpfs	data in /dev/shm: the protocol and CPU alone
#	PARTS		some of those named below
#	SECONDS_EACH	length of one measurement (2)
#	ROUNDS		measurements of each side (3; manual: 2; full and failover: 5)
#	SYNC_MB, SYNC_TABLES	the database of part sync (100, full: 1000; 200)
#	SCHEMA_TABLES, SCHEMA_FILES	see schema.pl
#	SHAPES		a pattern for the rows of part shapes
#	MIGRATIONS	see migrations.pl
#	BULK, BULK_ROWS	see bulk.pl
#	SIDES		a pattern for the sides of part patroni
#	ROUND_TRIP_MS	between the servers of part distance (60)
#	COLD, READ_US, DOWN_SECONDS	see cold.pl
#	DATABASES	see databases.pl
#	CLOUD_ROWS	see cloud.pl; that part needs root
#	CONF		more settings for the members
set -euo pipefail
. "$(dirname "$0")/lib.sh"

parts='cloud small memory writer databases members defaults reads strong notify sysbench'
parts+=' application orders slot larger cold sync serial failover distance schema'
parts+=' migrations prepared locks'
if [ "${BENCH:-}" = manual ]; then
	export ROUNDS=${ROUNDS:-2} SCHEMA_TABLES=${SCHEMA_TABLES:-50} SYNC_MB=${SYNC_MB:-60} SYNC_TABLES=${SYNC_TABLES:-50}
else
	parts+=' cost apply shapes bulk citus verify registers release'
fi
[ "${BENCH:-}" != full ] || parts+=' replay instructions counts own limits async galera scaling calls patroni'
parts=${PARTS:-$parts}
parts=${parts/goals/small}	# its name in 1.0

case "${BENCH:-} $parts" in
	tmpfs*) export PGQ_TMP=/dev/shm ;;&
	*instructions* | *serial* | *counts*) require_packages valgrind ;;&
	*sysbench*) require_packages sysbench ;;&
	*patroni*) require_packages patroni etcd-server python3-etcd python3-psycopg2 ;;&
	*own*) command -v perf >/dev/null || install_packages linux-perf ;;&
	*galera*)
		[ -x /usr/sbin/mariadbd ] && command -v sysbench >/dev/null ||
			install_packages mariadb-server galera-4 sysbench rsync lsof ;;
esac
bench_begin bench bench.pl
install -m 644 "$repo"/test/bench/order-entry/*.sql "$repo/contrib/citus/clusters.sql" \
	"$repo/test/lib/perl/ApplyShapes.pm" "$repo/test/bench/Migrations.pm" .
MEMORY_DIR=$(PGQ_TMP=/dev/shm new_work_dir memory)
export MEMORY_DIR
trap 'bench_clean_up; work=$MEMORY_DIR bench_clean_up' EXIT

# After a part has failed, the others are still measured and written. Citus, shapes, registers and
# release fail if a ratio misses its bound.
measure()
{
	install -m 644 "$repo/test/bench/$1.pl" .
	as_server env PATH="$bin:$PATH" perl "$1.pl" || echo "$1" >>failed
}

scripts='serial failover patroni distance schema migrations citus prepared shapes bulk registers'
scripts+=' cold databases release'
{
	PARTS=$(sed -E "s/cloud|locks|counts|calls|${scripts// /|}//g" <<<"$parts") measure bench
	# by itself: counting slows every system call down
	if [[ $parts == *calls* && $EUID = 0 ]]; then
		command -v perf >/dev/null || install_packages linux-perf >&2
		perf stat -a -I 50 -x, -o calls -e raw_syscalls:sys_enter,syscalls:sys_enter_fdatasync &
		PARTS=calls measure bench
		kill $!
	fi
	if [[ $parts == *failover* || $parts == *databases* || $parts == *distance* || $parts == *patroni* ]]; then
		install -m 644 "$repo"/test/bench/{Outage.pm,OneWriter.pm,Patroni.pm,pulse.py} "$repo/contrib/haproxy/haproxy.cfg" .
		gcc -O1 "$repo/test/long/fault/links.c" -o links
		gcc -O1 -shared -fPIC "$repo/test/lib/tools/faults.c" -o faults.so -ldl
	fi
	[[ $parts != *cold* ]] ||
		gcc -O2 -shared -fPIC "$repo/test/lib/tools/slow_reads.c" -o slow_reads.so -ldl
	if [[ $parts == *release* || $parts == *cloud* ]]; then
		release=$(awk '$NF == "rolling" { print $1 }' "$repo/test/releases")
		RELEASE_BIN=$(PGQ_REV=$release "$repo/test/lib/tools/stage.sh" "$work/release")
		export RELEASE_BIN
	fi
	for part in $scripts; do
		[[ ${parts/counts/serial} != *$part* ]] || PARTS=$parts measure "$part"
	done
	if [[ $parts == *cloud* && $EUID = 0 ]]; then
		require_packages iproute2 >&2
		gcc -std=gnu23 -O2 -shared -fPIC "$repo/test/bench/cloud/volume.c" -o volume.so
		gcc -std=gnu23 -O2 "$repo/test/bench/cloud/wire.c" -o wire
		install -m 644 "$repo/test/bench/cloud.pl" .
		"$repo/test/bench/cloud/zones.sh" runuser -u "$server_user" -- \
			env PATH="$bin:$PATH" perl cloud.pl || echo cloud >>failed
	elif [[ $parts == *cloud* ]]; then
		echo 'Part cloud is left out, since only root can create its network device.' >&2
	fi
	if [[ $parts == *locks* ]]; then
		[ "${BENCH:-}" = full ] || export KINDS=${KINDS:-quorum quorum-leader redlock} SECONDS_EACH=${SECONDS_EACH:-1}
		"$repo/test/bench/locks.sh" || echo locks >>failed
	fi
} | tee results | grep --line-buffered -v '^<!--'
if [[ ${BENCH:-} == @(manual|full) ]]; then
	perl "$repo/test/bench/write_pages.pl" \
		"$repo"/{doc/operating/{performance,sizing},test/bench/{profiles,README},README}.md <results
fi
[ ! -e failed ] || die "failed parts: $(xargs <failed)"
