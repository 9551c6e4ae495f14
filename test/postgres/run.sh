#!/bin/bash
# run.sh [FILE...] - PostgreSQL's own suites with every table replicated on three
# members (regress.pl), or some files of them.
#	SUITE	regress, isolation, serializable (serializable.pl); all when it is not set
#	OUT		keep outputs and differences of files that differ there
#	PG_CONFIG, PGQ_STAGE, ...	as for test/tools/run.sh
set -euo pipefail
. "$(dirname "$0")/../tools/lib.sh"

pg_config=$(find_pg_config)
version=$("$pg_config" --version | sed 's/^PostgreSQL //; s/[^0-9.].*//')
tests=$("$repo/test/postgres/fetch.sh" "${version%%.*}")

# The suites write beside their files. The library is for this server.
work=$(new_work_dir suites)
trap 'rm -rf "$work"' EXIT
cp -r "$tests/regress" "$tests/isolation" "$work/"
mkdir "$work/regress/lib"
gcc -O1 -g -fPIC -shared -I"$("$pg_config" --includedir-server)" -I"$("$pg_config" --includedir)" \
	"$work/regress/regress.c" -o "$work/regress/lib/regress.so"
ln -s "$("$pg_config" --pkglibdir)"/{refint,autoinc}.so "$work/regress/lib/"

export PGQ_PLAIN
PGQ_PLAIN=$(cache_dir)/plain/$version
mkdir -p "$PGQ_PLAIN"
chown -R "$server_user" "$work" "$PGQ_PLAIN"
[ -z "${OUT:-}" ] || { mkdir -p "$OUT"; chmod 0777 "$OUT"; }

export PGQ_PG_TESTS=$work PGQ_OUT=${OUT:-} PGQ_FILES="$*" VERBOSE=${VERBOSE-1}
status=0
for suite in ${SUITE:-regress isolation serializable}; do
	script=regress.pl
	[ "$suite" != serializable ] || script=serializable.pl
	PGQ_SUITE=$suite "$repo/test/tools/run.sh" tap "test/postgres/$script" || status=1
done
exit $status
