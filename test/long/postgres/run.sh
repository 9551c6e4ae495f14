#!/bin/bash
# run.sh [FILE...] - PostgreSQL's own suites with every table replicated on three
# members (regress.pl), or some files of them.
#	SUITE	regress, isolation, serializable (serializable.pl); all when it is not set
#	SETTINGS	a run of the regression suite for each word, which is a list for
#				test/lib/perl/Settings.pm; or "each"
#	PGQ_SEED	a slice of the regression suite, under settings that are drawn by it
#	WRITERS	"one": the regression and isolation suites at the defaults of that mode
#	MAJOR	the third member runs that newer major; only the regression suite, and only alarms count
#	OUT		keep outputs and differences of files that differ there
#	PG_CONFIG, PGQ_STAGE, ...	as for test/lib/tools/run.sh
set -euo pipefail
. "$(dirname "$0")/../../lib/tools/lib.sh"

ensure_packages
require_packages bzip2
pg_config=$(find_pg_config)
version=$("$pg_config" --version | sed 's/^PostgreSQL //; s/[^0-9.].*//')
tests=$("$repo/test/long/postgres/fetch.sh" "${version%%.*}")

# The suites write beside their files. The library is for this server.
work=$(new_work_dir suites)
stage=
trap 'rm -rf "$work" "$stage"' EXIT
cp -r "$tests/regress" "$tests/isolation" "$work/"
mkdir "$work/regress/lib"
gcc -O1 -g -fPIC -shared -I"$("$pg_config" --includedir-server)" -I"$("$pg_config" --includedir)" \
	"$work/regress/regress.c" -o "$work/regress/lib/regress.so"
ln -s "$("$pg_config" --pkglibdir)"/{refint,autoinc}.so "$work/regress/lib/"

if [ -n "${MAJOR:-}" ]; then
	newer_config=$("$repo/test/lib/tools/find-postgres.sh" "$MAJOR")
	stage=$(PGQ_TMP=/tmp new_work_dir newer)	# too large for a PGQ_TMP in memory
	PGQ_NEWER=$(PG_CONFIG=$newer_config "$repo/test/lib/tools/stage.sh" "$stage/$MAJOR")
	export PGQ_NEWER

	# That member needs the functions of the same suite, whose source expects older headers.
	mkdir "$work/regress/newer"
	gcc -O1 -w -fPIC -shared -I"$("$newer_config" --includedir-server)" -I"$("$newer_config" --includedir)" \
		-include postgres.h -include varatt.h -include utils/array.h -DNUM_SPINLOCK_SEMAPHORES=128 -DNUM_ATOMICS_SEMAPHORES=64 \
		"$work/regress/regress.c" -o "$work/regress/newer/regress.so"
	ln -s "$("$newer_config" --pkglibdir)"/{refint,autoinc}.so "$work/regress/newer/"
	SUITE=regress
fi

export PGQ_PLAIN
PGQ_PLAIN=$(cache_dir)/plain/$version
mkdir -p "$PGQ_PLAIN"
chown -R "$server_user" "$work" "$PGQ_PLAIN"
[ -z "${OUT:-}" ] || { mkdir -p "$OUT"; chmod 0777 "$OUT"; }

export PGQ_PG_TESTS=$work PGQ_OUT=${OUT:-} PGQ_FILES="$*" VERBOSE=${VERBOSE-1}
export PGQ_RESULTS=$work/results
[ "${SETTINGS:-}" != each ] ||
	SETTINGS=$(perl -I"$repo/test/lib/perl" -MSettings -e 'print join " ", Settings::all()')
[ -z "${SETTINGS:-}${PGQ_SEED:-}" ] || SUITE=regress
case ${WRITERS:-all} in
	one) SUITE=${SUITE:-regress isolation} ;;
	all) ;;
	*) die "WRITERS must be one or all" ;;
esac
status=0
for suite in ${SUITE:-regress isolation serializable}; do
	script=regress.pl
	[ "$suite" != serializable ] || script=serializable.pl
	for settings in ${SETTINGS:-""}; do
		PGQ_SUITE=$suite PGQ_SETTINGS=$settings \
			"$repo/test/lib/tools/run.sh" tap "test/long/postgres/$script" || status=1
	done
done
awk '{ p += $2; f += $3 } END { printf "%d passed, %d failed\n", p, f }' "$PGQ_RESULTS"
exit $status
