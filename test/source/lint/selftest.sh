#!/bin/bash
# selftest.sh - run.sh finds the bugs in new files and leaves old ones alone, in a
# small tree that has no history.
set -euo pipefail
# shellcheck source=test/lib/tools/lib.sh
. "$(dirname "$0")/../../lib/tools/lib.sh"

tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
cd "$repo"
cp --parents .clang-tidy test/source/lint/run.sh test/lib/tools/lib.sh "$tree"
cd "$tree"
mkdir src src/moved
printf '%s\n' test/source/lint/run.sh test/lib/tools/lib.sh src/old.c src/gone.c \
	>test/source/lint/exempt.list
bad_c='static int f(void) { int *p = 0; return *p; }'
passed=0
failed=0

# expect FAILURES FILE TEXT: with that one file more, so many fail.
expect()
{
	local last status=0

	echo "$3" >"$2"
	last=$(test/source/lint/run.sh 2>/dev/null) || status=$?
	rm "$2"
	if [[ $last == *", $1 failed" && $status = "$1" ]]; then
		passed=$((passed + 1))
	else
		say "$2: expected $1 failed, got \"$last\" and status $status"
		failed=$((failed + 1))
	fi
}

expect 0 src/new.c 'int f(void) { return 0; }'
expect 1 src/new.c "$bad_c"
expect 1 test/new.h '#define TWICE(x) x + x'
expect 1 test/no_suffix $'#!/bin/sh\nrm $1'
expect 0 src/old.c "$bad_c"
expect 0 src/moved/gone.c "$bad_c"

# A file that has passed is not taken on trust once a header makes it wrong.
printf '%s\n' '#include "value.h"' 'int f(void) { return 1 / VALUE; }' >src/divides.c
expect 0 src/value.h '#define VALUE 2'
expect 1 src/value.h '#define VALUE (1 - 1)'
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
