#!/bin/bash
# deep.sh TARGET... - make these targets one after the other, also after a failure.
# Ends with a line for each, and with "N passed, N failed", which counts targets.
set -uo pipefail
cd "$(dirname "$0")/../../.." || exit 1

lines=()
failed=0
for target; do
	begun=$(date +%s)
	verdict=passed
	echo "--- make $target"
	make --no-print-directory "$target" || { verdict=FAILED; failed=$((failed + 1)); }
	lines+=("$target: $verdict after $(($(date +%s) - begun)) s")
done
printf '%s\n' "${lines[@]}" "$(($# - failed)) passed, $failed failed"
[ "$failed" = 0 ]
