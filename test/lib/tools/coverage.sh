#!/bin/bash
# coverage.sh [WHAT...] - run tests as test/check does, and report which lines and functions of
# the library their servers have reached. shared_counts.c says how they count.
#	OUT		the folder for the report; by default it is kept with the builds
set -euo pipefail
# shellcheck source=test/lib/tools/lib.sh
. "$(dirname "$0")/lib.sh"

ensure_packages
require_packages lcov
out=${OUT:-$(build_dir)/coverage}
counts=$(new_work_dir coverage)
trap 'rm -rf "$counts"' EXIT
[ $# -gt 0 ] || set -- regress isolation pgtap tap

export PGQ_CHECKS=coverage PGQ_COUNTS=$counts/counters
bin=$("$repo/test/lib/tools/stage.sh" "$counts/stage")
status=0
"$repo/test/check" "$@" || status=$?
[ -s "$PGQ_COUNTS" ] || die "no server has left counts"

# gcov's files go to the path of the build, below GCOV_PREFIX.
GCOV_PREFIX=$counts LD_PRELOAD=$("$bin/pg_config" --pkglibdir)/pg_quorum.so "$bin/postgres" --version >/dev/null
tree=$(find "$counts" -type d -name tree -printf '/%P' -quit)
(cd "$tree" && find src -name '*.gcno' -exec cp --parents -t "$counts$tree" {} +)

mkdir -p "$out"
lcov --quiet --capture --directory "$counts$tree" --base-directory "$tree" --no-external --output-file "$out/lcov.info"
! grep -qE '^FNDA:(-|[0-9]{14})' "$out/lcov.info" || die "the counts in $out/lcov.info are damaged"
genhtml --quiet --prefix "$tree" --output-directory "$out" "$out/lcov.info"
awk -F '[:,]' -v tree="$tree/" '$1 == "SF" { file = substr($2, length(tree) + 1) } $1 == "FNDA" { calls[file " " $3] += $2 }
	END { for (name in calls) if (calls[name] == 0) print name }' "$out/lcov.info" | sort >"$out/unreached"
lcov --summary "$out/lcov.info" 2>&1 | grep -E 'lines|functions'
say "The report is $out/index.html. Functions that were never called are listed in $out/unreached."
exit $status
